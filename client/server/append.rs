//! Handles `POST /page/append`, with which the web page appends a string to the replicated log.
//!
//! The server queues the string, and responds immediately. It records the request and its outcome on the tape.

use std::sync::Arc;
use std::time::Instant;

use raft_lab::http::Response;
use raft_lab::text::{quote, quote_excerpt, truncate_chars, unpoisoned};

use super::controls::{Controls, QueuedAppend};
use super::nodes::APPEND_TIMEOUT;
use super::response::error_response;
use crate::os::thread::start_thread;
use crate::page::note::{self, WriteState};

/// The maximum number of queued appends from the page. Further appends are rejected.
const MAX_QUEUED_APPENDS: usize = 100;

/// The maximum number of characters of an appended string that are recorded on the tape.
const MAX_RECORDED_CHARS: usize = 120;

/// Waiting for the outcome would occupy one of the browser's few connections, so this only queues the string. A single
/// thread sends the queued strings in order.
pub fn enqueue_append(controls: &Arc<Controls>, text: Arc<str>) -> Result<Response, Response> {
    let mut queue = unpoisoned(controls.append_queue.lock());
    if queue.len() >= MAX_QUEUED_APPENDS {
        let reason =
            format!("{MAX_QUEUED_APPENDS} strings are already waiting for a leader or a majority; help: start a node");
        return Err(error_response(503, reason));
    }

    // The sending thread ends when the queue becomes empty, so start a new one. That thread needs the lock on the
    // queue, so it cannot look at the queue before the string has been pushed.
    if queue.is_empty() {
        let controls = controls.clone();
        let started = start_thread("send", move || drain_append_queue(&controls));
        started.map_err(|failure| error_response(503, failure.message()))?;
    }

    record_on_tape(controls, &text, WriteState::Pending);
    queue.push_back(QueuedAppend { text, queued_at: Instant::now() });
    Ok(Response::new(204, String::new()))
}

/// Sends the queued strings until the queue is empty. A string that has been queued for `APPEND_TIMEOUT` fails unsent.
///
/// Each string stays in the queue until its outcome is known. Otherwise `enqueue_append` could find the queue empty,
/// and start a second thread.
fn drain_append_queue(controls: &Controls) {
    let mut oldest = unpoisoned(controls.append_queue.lock()).front().cloned();

    while let Some(QueuedAppend { text, queued_at }) = oldest {
        if queued_at.elapsed() < APPEND_TIMEOUT {
            append_and_record(controls, &text);
        } else {
            let reason = "not sent: earlier strings timed out".to_string();
            record_on_tape(controls, &text, WriteState::Failed(reason));
        }

        let mut queue = unpoisoned(controls.append_queue.lock());
        queue.pop_front();
        oldest = queue.front().cloned();
    }
}

/// Appends the string, waits for the outcome, and records the outcome on the tape.
fn append_and_record(controls: &Controls, text: &Arc<str>) {
    let state = match controls.nodes.append(text) {
        Ok(entry_id) => WriteState::Done(entry_id),
        Err(reason) => WriteState::Failed(format!("not confirmed: {}", quote_excerpt(&reason))),
    };
    record_on_tape(controls, text, state);
}

fn record_on_tape(controls: &Controls, text: &str, state: WriteState) {
    let quoted_text = quote(&truncate_chars(text, MAX_RECORDED_CHARS));
    controls.tape.push_note(|now| note::line_for_write(now, &quoted_text, state));
}
