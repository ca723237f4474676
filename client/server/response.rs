//! Builds the HTTP server's responses that have a JSON body.
//!
//! `members!` lists the members of a JSON object: `members! { error: "no leader" }` is sent as `{"error":"no leader"}`.

use raft_lab::http::Response;
use raft_lab::types::NodeId;

use super::pool::WriteError;
use crate::json::{Json, members};
use crate::net::advice::RESOURCE_ERROR_HELP;
use crate::net::connection::is_resource_error;
use crate::terminal::output::Failure;

/// Returns a response with a single-line JSON body.
pub fn json_response(status: u16, body: impl Into<Json>) -> Response {
    response_with_json_headers(status, format!("{}\n", body.into()))
}

/// Returns a response with a pretty-printed JSON body, with one member per line.
pub fn pretty_json_response(status: u16, body: &Json) -> Response {
    response_with_json_headers(status, format!("{body:#}\n"))
}

fn response_with_json_headers(status: u16, body: String) -> Response {
    Response::new(status, body)
        .with("Content-Type", "application/json")
        .with("Cache-Control", "no-store")
        .with("X-Content-Type-Options", "nosniff")
}

/// Returns a response with the body `{"error": reason}`.
pub fn error_response(status: u16, reason: impl Into<String>) -> Response {
    json_response(status, members! { error: reason.into() })
}

pub fn retry_later_response(reason: &str) -> Response {
    error_response(503, reason).with("Retry-After", 1)
}

/// Returns 507 (Insufficient Storage) if the cluster has rejected the write, and 503 (Service Unavailable) if the
/// cluster has not confirmed it.
pub fn failed_write_response(error: &WriteError) -> Response {
    if let Failure::WriteRejected(reason) = &error.failure {
        return error_response(507, reason);
    }

    let body = members! { error: error.failure.message(), may_still_happen: error.may_be_committed };
    let response = json_response(503, body);
    if error.may_be_committed {
        // Do not suggest a retry, because it could apply the write twice.
        return response;
    }
    response.with("Retry-After", 1)
}

/// Returns the response for a request whose node is unreachable, or could not be asked.
pub fn node_down_response(node: NodeId, reason: &str) -> Response {
    let message = if is_resource_error(reason) {
        format!("the web server could not ask {node}: {reason}; {RESOURCE_ERROR_HELP}")
    } else {
        format!("{node} does not answer: {reason}; help: start it if it is stopped, or use the port of another node")
    };

    let body = members! { error: message, node: Json::string(node), why: reason };
    json_response(503, body).with("Retry-After", 1)
}
