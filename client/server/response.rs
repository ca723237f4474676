//! Builds HTTP responses with a JSON body.

use raft_lab::http::Response;
use raft_lab::types::NodeId;

use crate::terminal::json::{Json, members};
use crate::terminal::output::Failure;

/// Returns a response with a single-line JSON body.
pub fn json(status: u16, body: impl Into<Json>) -> Response {
    json_text(status, format!("{}\n", body.into()))
}

/// Returns a response with a pretty-printed JSON body, with one member per line.
pub fn pretty_json(status: u16, body: &Json) -> Response {
    json_text(status, format!("{body:#}\n"))
}

fn json_text(status: u16, body: String) -> Response {
    Response::new(status, body)
        .with("Content-Type", "application/json")
        .with("Cache-Control", "no-store")
        .with("X-Content-Type-Options", "nosniff")
}

/// Returns a response with the body `{"error": reason}`.
pub fn error(status: u16, reason: impl Into<String>) -> Response {
    json(status, members! { error: Json::String(reason.into()) })
}

/// Returns the response for a failed write: 507 if the cluster rejected the write, and 503 if the write was not
/// confirmed. `may_still_happen` is true if an unconfirmed write may still be committed.
pub fn write_failed(failure: &Failure, may_still_happen: bool) -> Response {
    if let Failure::Refused(reason) = failure {
        return error(507, reason);
    }
    let response = json(503, members! { error: failure.message(), may_still_happen: may_still_happen });
    // If the write may still be committed, a retry could apply it twice.
    if may_still_happen { response } else { response.with("Retry-After", 1) }
}

/// Returns the response for a request whose node is unreachable.
pub fn node_down(node: NodeId, reason: &str) -> Response {
    let error =
        format!("{node} does not answer: {reason}; help: start it if it is stopped, or use the port of another node");
    json(503, members! { error: error, node: Json::string(node), why: reason }).with("Retry-After", 1)
}
