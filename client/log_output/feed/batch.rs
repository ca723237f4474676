//! Receives items from a channel in batches, so that the caller can sort the log lines of several nodes.
//!
//! Related lines from different nodes arrive a few milliseconds apart, and not always in order. Waiting for a short
//! pause keeps them in one batch.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

/// A batch ends after this period without a new item.
const QUIET_PERIOD: Duration = Duration::from_millis(30);
/// A batch also ends once it has at least this many items.
pub const MAX_BATCH_LEN: usize = 10_000;
/// A batch also ends once this much time has passed since its first item was received.
const MAX_BATCH_TIME: Duration = Duration::from_millis(300);

/// Waits up to `timeout` for an item, and then collects items until there is a pause. Returns an empty batch on
/// timeout, and `None` if all senders were dropped.
pub fn receive_batch<T>(receiver: &Receiver<T>, timeout: Duration) -> Option<Vec<T>> {
    let first_item = match receiver.recv_timeout(timeout) {
        Ok(item) => item,
        Err(RecvTimeoutError::Timeout) => return Some(Vec::new()),
        Err(RecvTimeoutError::Disconnected) => return None,
    };

    let started_at = Instant::now();
    let mut batch = vec![first_item];
    batch.extend(receiver.try_iter().take(MAX_BATCH_LEN));

    while batch.len() < MAX_BATCH_LEN && started_at.elapsed() < MAX_BATCH_TIME {
        let len_before_sleep = batch.len();
        thread::sleep(QUIET_PERIOD);
        batch.extend(receiver.try_iter().take(MAX_BATCH_LEN));
        if batch.len() == len_before_sleep {
            break;
        }
    }

    Some(batch)
}
