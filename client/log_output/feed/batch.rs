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
/// Under load, items pile up for this long between two reads, so that their senders need not wake this thread for each.
const READ_INTERVAL: Duration = Duration::from_millis(2);
/// A batch with more items indicates load. An election or a single append causes fewer.
const MAX_LEN_WITHOUT_LOAD: usize = 100;

/// A batch that is being collected.
pub struct Batch<T> {
    pub items: Vec<T>,
    /// How long to wait for the first item.
    timeout: Duration,
    first_item_at: Option<Instant>,
    /// Whether all senders were dropped.
    is_disconnected: bool,
}

impl<T> Batch<T> {
    pub fn new(timeout: Duration) -> Batch<T> {
        Batch { items: Vec::new(), timeout, first_item_at: None, is_disconnected: false }
    }

    /// Waits for more items, adds them, and returns them. Returns `None` when the batch has ended.
    pub fn receive_more(&mut self, receiver: &Receiver<T>) -> Option<&[T]> {
        let old_len = self.items.len();
        let is_too_old = self.first_item_at.is_some_and(|at| at.elapsed() >= MAX_BATCH_TIME);
        if old_len >= MAX_BATCH_LEN || is_too_old {
            return None;
        }
        if old_len > MAX_LEN_WITHOUT_LOAD {
            thread::sleep(READ_INTERVAL);
        }

        let timeout = if old_len == 0 { self.timeout } else { QUIET_PERIOD };
        match receiver.recv_timeout(timeout) {
            Ok(item) => self.items.push(item),
            Err(error) => {
                self.is_disconnected = error == RecvTimeoutError::Disconnected;
                return None;
            }
        }

        self.items.extend(receiver.try_iter().take(MAX_BATCH_LEN));
        self.first_item_at.get_or_insert_with(Instant::now);
        Some(&self.items[old_len..])
    }
}

/// Waits up to `timeout` for an item, and then collects items until there is a pause. Returns an empty batch on
/// timeout, and `None` if all senders were dropped.
pub fn receive_batch<T>(receiver: &Receiver<T>, timeout: Duration) -> Option<Vec<T>> {
    let mut batch = Batch::new(timeout);
    while batch.receive_more(receiver).is_some() {}

    if batch.items.is_empty() && batch.is_disconnected {
        return None;
    }
    Some(batch.items)
}
