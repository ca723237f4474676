//! Handles `POST /keys/KEY`, which replaces or extends the list of strings that is stored under a key. Two examples of
//! a request body:
//!
//! ```text
//! {"type": "PUT", "value": ["cat", "dog"]}
//! {"type": "APPEND", "value": "mouse"}
//! ```

use std::sync::Arc;
use std::time::{Duration, Instant};

use raft_lab::http::Response;
use raft_lab::session::change::Change;
use raft_lab::session::endpoints::Target;
use raft_lab::text::quote_excerpt;
use raft_lab::types::{EntryId, KeyWrite, LOG_KEY, MAX_KEY_BYTES, MAX_TEXT_BYTES, MAX_VALUES, WriteKind};

use super::request_limit::MAX_RUNNING;
use super::response::{describe_write_error, error_response, failed_write_response};
use super::store::Store;
use super::write_order::{CompletedWait, Ticket};
use crate::json::Json;
use crate::net::write_error::WriteError;

/// Sends the write to `target`, which is the leader or one specific node, and responds once the write is committed.
/// The server retries as needed, and the write is still applied only once.
pub fn write(store: &Store, target: Target, key: &str, body: &[u8]) -> Result<Response, Response> {
    let key_write = parse_write(key, body).map_err(invalid_body_response)?;
    check_limits(&key_write)?;

    // Do not send a request that a node would reject as invalid.
    let change = Change::Write(Arc::new(key_write));
    change.check().map_err(|reason| error_response(400, reason))?;

    let entry_id = if target == Target::Leader {
        write_in_order(store, key, change)?
    } else {
        write_within_limit(store, || send(store, target, change, None))?
    };

    let mut response = Response::new(204, String::new());
    if let Some(entry_id) = entry_id {
        store.recent_write.record(entry_id.index, Instant::now());
        response = response.with("Raft-Entry", entry_id);
    }
    Ok(response)
}

/// Parses the request body. The error says what is wrong with it.
fn parse_write(key: &str, body: &[u8]) -> Result<KeyWrite, String> {
    let mut kind = None;
    let mut values = None;
    for (name, json) in Json::parse_object(body)? {
        match name.as_str() {
            "type" => kind = Some(parse_kind(json)?),
            "value" => values = Some(parse_values(json)?),
            _ => return Err(format!("{} is unknown", quote_excerpt(&name))),
        }
    }

    let Some(kind) = kind else { return Err(r#""type" is missing"#.to_string()) };
    let Some(values) = values else { return Err(r#""value" is missing"#.to_string()) };

    Ok(KeyWrite { kind, key: key.into(), values, legacy_quoting: false })
}

fn parse_kind(json: Json) -> Result<WriteKind, String> {
    let Json::String(word) = json else { return Err(format!(r#""type" is {}"#, json.describe_type())) };

    match word.as_str() {
        "PUT" => Ok(WriteKind::Put),
        "APPEND" => Ok(WriteKind::Append),
        _ => Err(format!(r#""type" is {}"#, quote_excerpt(&word))),
    }
}

/// Parses a list of strings, or a single string.
fn parse_values(json: Json) -> Result<Vec<Arc<str>>, String> {
    match json {
        Json::Array(items) => items.into_iter().map(parse_list_item).collect(),
        Json::String(text) => Ok(vec![Arc::from(text)]),
        _ => Err(format!(r#""value" is {}"#, json.describe_type())),
    }
}

fn parse_list_item(item: Json) -> Result<Arc<str>, String> {
    match item {
        Json::String(text) => Ok(Arc::from(text)),
        _ => Err(format!(r#""value" holds {}"#, item.describe_type())),
    }
}

fn invalid_body_response(problem: String) -> Response {
    let expected = r#"{"type": "PUT" or "APPEND", "value": ["…", …] or "…"}"#;
    error_response(400, format!("the body: {problem}; expected {expected}"))
}

/// Rejects a write that is too large (413), or that would replace the append-only list under `LOG_KEY` (403).
fn check_limits(write: &KeyWrite) -> Result<(), Response> {
    let value_count = write.values.len();
    if value_count > MAX_VALUES {
        let reason = format!("expected at most {MAX_VALUES} strings in one request, got {value_count}");
        return Err(error_response(413, reason));
    }

    // If the key itself is too long, `Change::check` later reports the invalid key with status 400.
    let is_key_too_long = write.key.len() > MAX_KEY_BYTES;
    let bytes = write.bytes();
    if bytes > MAX_TEXT_BYTES && !is_key_too_long {
        let reason = format!("expected at most {MAX_TEXT_BYTES} bytes of key and strings, got {bytes}");
        return Err(error_response(413, reason));
    }

    if write.kind == WriteKind::Put && write.key.as_ref() == LOG_KEY {
        let reason = format!("the key {LOG_KEY:?} is append-only; use APPEND, or another key");
        return Err(error_response(403, reason));
    }
    Ok(())
}

/// Waits for a turn, and then calls `write`.
fn write_within_limit(
    store: &Store,
    write: impl FnOnce() -> Result<Option<EntryId>, Response>,
) -> Result<Option<EntryId>, Response> {
    let Some(result) = store.write_limit.run(write) else {
        return Err(not_written(&format!(
            "{MAX_RUNNING} other writes are waiting for the leader; help: try again later"
        )));
    };
    result
}

/// Sends a write to the leader. If earlier writes to the same key are stalled, for example by an election, first waits
/// until they have ended. Otherwise they could overwrite this newer write.
fn write_in_order(store: &Store, key: &str, change: Change) -> Result<Option<EntryId>, Response> {
    // The ticket comes first, because the wait for a turn counts towards being stalled, and towards the timeout.
    let ticket = store.write_order.register(key);
    write_within_limit(store, || wait_and_send_to_leader(store, change, &ticket))
}

fn wait_and_send_to_leader(store: &Store, change: Change, ticket: &Ticket) -> Result<Option<EntryId>, Response> {
    let timeout = store.config.timeout;
    let Ok(wait) = ticket.wait(timeout) else { return Err(not_written(&describe_long_wait(timeout, timeout))) };

    send(store, Target::Leader, change, wait)
}

/// Fails with 507 (Insufficient Storage) if the cluster rejects the write, and with 503 if it does not confirm it.
fn send(
    store: &Store,
    target: Target,
    change: Change,
    wait: Option<CompletedWait>,
) -> Result<Option<EntryId>, Response> {
    let error = match store.writers.write(target, change, wait.map(|wait| wait.deadline)) {
        Ok(entry_id) => return Ok(entry_id),
        Err(WriteError::Rejected(reason)) => return Err(error_response(507, reason)),
        Err(error) => error,
    };

    let reason = match wait {
        Some(wait) => describe_error_after_wait(&error, wait, store.config.timeout),
        None => describe_write_error(&error),
    };
    Err(failed_write_response(&reason, error.may_be_committed()))
}

fn not_written(reason: &str) -> Response {
    failed_write_response(&format!("not written: {reason}"), false)
}

/// Describes the error of a write that has waited for earlier writes, so that the user learns about the wait.
fn describe_error_after_wait(error: &WriteError, wait: CompletedWait, timeout: Duration) -> String {
    let has_timed_out = Instant::now() >= wait.deadline;
    let was_long_wait = wait.duration >= timeout / 2;
    if has_timed_out && was_long_wait && error.may_be_committed() {
        // Omit the cause. It would blame the leader, which has received the write, but had too little time.
        return format!("not confirmed (it may still be committed): {}", describe_long_wait(timeout, wait.duration));
    }

    let seconds = wait.duration.as_secs_f64();
    let reason = describe_write_error(error);
    format!("the write waited {seconds:.1} s for an earlier write to this key, and then failed: {reason}")
}

/// Explains that a write has spent most of its timeout waiting for earlier writes.
fn describe_long_wait(timeout: Duration, waited: Duration) -> String {
    let timeout_seconds = timeout.as_secs_f64();
    let waited_seconds = waited.as_secs_f64();
    format!(
        "the write did not finish within {timeout_seconds} s, because it waited {waited_seconds:.1} s for an earlier \
         write to this key; help: wait for the response to one write before you send the next. If the earlier write \
         has failed too, see GET /admin/cluster"
    )
}
