//! Handles `GET /keys/KEY`, which returns the list of strings under a key, and `GET /keys`, which lists all keys.
//! Both respond with a JSON array, such as `["cat","dog"]`.
//!
//! By default, the leader answers. A local read returns one node's own copy of the data, which may be stale. The
//! `Raft-…` response headers report how fresh the data is.

use std::thread;
use std::time::{Duration, Instant};

use raft_lab::http::Response;
use raft_lab::session::endpoints::Target;
use raft_lab::session::no_answer::NoAnswer;
use raft_lab::text::quote;
use raft_lab::types::{LOG_KEY, MAX_KEY_BYTES};
use raft_lab::wire::client::{Answer, Freshness, NodeStatus};

use super::request_limit::MAX_RUNNING;
use super::response::{describe_error, error_response, json_response, node_down_response, retry_later_response};
use super::store::Store;
use crate::net::error::Error;
use crate::net::pagination::{CHANGING_LIST_HELP, PageReader, ResponsePage};

/// The query for a local read from the port's node.
pub const LOCAL_QUERY: &str = "consistency=local";

/// The maximum total size of the strings in one response. The server allows 160 connections, so buffered responses use
/// at most 1.25 GiB. Only two lists can be larger than this: the list under `LOG_KEY`, and the list of all keys.
const MAX_RESPONSE_BYTES: usize = 8 * 1024 * 1024;
/// The first delay before a lagging node is asked for its status again. Each further delay is 50% longer.
const FIRST_POLL_DELAY: Duration = Duration::from_micros(500);

/// Handles `GET /keys/KEY`. `target` is the leader, or the node for a local read.
pub fn get_list(store: &Store, target: Target, key: &str) -> Result<Response, Response> {
    if key.len() > MAX_KEY_BYTES {
        return Err(error_response(400, format!("a key must have 1 to {MAX_KEY_BYTES} bytes, got {}", key.len())));
    }
    read_within_limit(store, target, |reader| reader.read_list(&key.into(), MAX_RESPONSE_BYTES))
}

/// Handles `GET /keys`.
pub fn list_keys(store: &Store, target: Target) -> Result<Response, Response> {
    read_within_limit(store, target, |reader| reader.read_keys(MAX_RESPONSE_BYTES).map(Some))
}

/// Calls [`read_and_respond`]. A linearizable read first waits for its turn.
fn read_within_limit(
    store: &Store,
    target: Target,
    fetch_list: impl FnOnce(&mut PageReader) -> Result<Option<ResponsePage>, Error>,
) -> Result<Response, Response> {
    let read = || read_and_respond(store, target, fetch_list);
    if target != Target::Leader {
        return read();
    }

    let Some(result) = store.read_limit.run(read) else {
        let reason = format!("{MAX_RUNNING} other reads are waiting for the leader; help: try again later");
        return Err(failed_linearizable_read_response(&reason));
    };
    result
}

/// `fetch_list` reads the pages of the list, and joins them into one. It stops early once they exceed
/// `MAX_RESPONSE_BYTES`, and returns `None` if the list keeps changing between two pages.
fn read_and_respond(
    store: &Store,
    target: Target,
    fetch_list: impl FnOnce(&mut PageReader) -> Result<Option<ResponsePage>, Error>,
) -> Result<Response, Response> {
    let idle_reader = store.readers.take(|reader| reader.target() == target);
    let mut reader = idle_reader.unwrap_or_else(|| PageReader::new(&store.config, target));

    // A local read reports how far the node lags behind the leader, which requires the node's status. The status that a
    // reused connection has cached may be old, so request a new one.
    let mut status = None;
    if reader.reads_local_copy {
        // An HTTP client gets the error of a local read at once.
        reader.disable_retries();
        let result = status_after_recent_write(store, &mut reader);
        status = Some(result.map_err(|error| failed_read_response(target, error))?);
    }

    let list = fetch_list(&mut reader).map_err(|error| failed_read_response(target, error))?;
    let Some(list) = list else {
        return Err(retry_later_response(&format!(
            "the list changes faster than it can be read; {CHANGING_LIST_HELP}"
        )));
    };

    let node_name = reader.cached_status().map(|cached| cached.node.to_string()).unwrap_or_default();
    check_complete(&list, &node_name)?;
    let freshness = freshness_of(&list)?;

    let mut response = list_response(&list);
    if let Some(status) = status {
        response = with_lag_headers(response, &status, freshness);
    }

    // Reuse the connection. After an error, the early returns above close it instead.
    store.readers.put(reader);
    Ok(with_source_headers(response, &node_name, freshness))
}

/// Returns the node's status, once the node has applied the server's recent write or the wait for that has ended.
/// It does not wait for a node that knows no leader, because such a node is probably cut off.
fn status_after_recent_write(store: &Store, reader: &mut PageReader) -> Result<NodeStatus, Error> {
    let Some(write) = store.recent_write.get() else { return reader.request_status() };

    let mut delay = FIRST_POLL_DELAY;
    loop {
        let status = reader.request_status()?;
        let time_left = write.wait_until.saturating_duration_since(Instant::now());
        if status.applied >= write.index || status.leader.is_none() || time_left.is_zero() {
            return Ok(status);
        }

        thread::sleep(delay.min(time_left));
        delay += delay / 2;
    }
}

/// Fails if the node was not ready to send the list, or if the list was too large to fetch.
fn check_complete(list: &ResponsePage, node_name: &str) -> Result<(), Response> {
    // `list.end` is the last line of the node's answer: either an end marker or an error.
    if let Some(reason) = list.end.why_not_ready() {
        let help = "try again, or use the port of another node";
        return Err(retry_later_response(&format!("{node_name} is not ready: {reason}; help: {help}")));
    }

    if list.size_bytes > MAX_RESPONSE_BYTES {
        let help = "use `client get`, `client log` or `client keys`";
        let reason = format!("the response is larger than {MAX_RESPONSE_BYTES} bytes; help: {help}");
        return Err(error_response(501, reason));
    }
    Ok(())
}

/// Returns how up to date the node was when it answered.
fn freshness_of(list: &ResponsePage) -> Result<Freshness, Response> {
    match list.end {
        Answer::EndOfValues { freshness, .. } => Ok(freshness),
        Answer::EndOfKeys { freshness, .. } => Ok(freshness),
        Answer::NoKey { freshness, .. } => Ok(freshness),
        _ => Err(error_response(503, "the node sent an unexpected answer")),
    }
}

/// Returns the list as a JSON array, or status 404 if the key does not exist.
fn list_response(list: &ResponsePage) -> Response {
    // A missing `LOG_KEY` counts as an empty list, because the store creates that key only on the first append.
    if let Answer::NoKey { key, .. } = &list.end
        && key.as_ref() != LOG_KEY
    {
        return error_response(404, format!("no such key: {}; GET /keys lists all keys", quote(key)));
    }

    let strings: Vec<&str> = list.strings().map(|text| text.as_ref()).collect();
    json_response(200, strings)
}

/// Adds two log indexes. A client can compare them with `Raft-Applied-Index`, to see how stale a local read is.
fn with_lag_headers(response: Response, status: &NodeStatus, freshness: Freshness) -> Response {
    // The status was requested before the read, so the node may have applied further entries since.
    let leader_commit_index = status.leader_commit.max(freshness.applied);
    let last_log_index = status.last.index.max(freshness.applied);

    response.with("Raft-Leader-Commit-Index", leader_commit_index).with("Raft-Last-Log-Index", last_log_index)
}

/// Adds the headers that say which node has answered, and how up to date that node was.
fn with_source_headers(response: Response, node_name: &str, freshness: Freshness) -> Response {
    let seconds_since_leader_contact = match freshness.heard {
        Some(elapsed) => format!("{:.3}", elapsed.as_secs_f64()),
        None => "never".to_string(),
    };

    response
        .with("Raft-Node", node_name)
        .with("Raft-Applied-Index", freshness.applied)
        .with("Raft-Heard-Leader-Seconds", seconds_since_leader_contact)
}

fn failed_read_response(target: Target, error: Error) -> Response {
    match target {
        Target::Node(node) => node_down_response(node, &NoAnswer { kind: error.kind, message: error.summary }),
        _ => failed_linearizable_read_response(&describe_error(&error)),
    }
}

fn failed_linearizable_read_response(reason: &str) -> Response {
    let hint = format!("Without a majority, ?{LOCAL_QUERY} reads this node's copy, which may be stale");
    retry_later_response(&format!("{reason}. {hint}"))
}
