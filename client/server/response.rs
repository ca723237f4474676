//! Builds the HTTP server's responses that have a JSON body, and words the errors of `net` for an HTTP client, which
//! may have neither Docker nor a shell.
//!
//! `members!` lists the members of a JSON object: `members! { error: "no leader" }` is sent as `{"error":"no leader"}`.

use raft_lab::http::Response;
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::types::NodeId;

use crate::json::{Json, members};
use crate::net::error::{Details, Error, Help};
use crate::net::write_error::WriteError;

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

/// Describes the error in one line.
pub fn describe_error(error: &Error) -> String {
    let mut text = error.headline();

    let is_cluster_down = matches!(error.help.as_deref(), Some(Help::EndOutage(outage)) if outage.is_total());
    match &error.details {
        Details::Diagnosis(diagnosis) => text += &format!(". {}", diagnosis.trim_suffix(".")),
        Details::Findings(_) if is_cluster_down => text += "; no node is reachable",
        Details::Findings(findings) => {
            for finding in findings {
                text += &format!("; {finding}");
            }
        }
    }

    match error.help.as_deref() {
        Some(Help::Text(help)) => text += &format!("; {help}"),
        Some(Help::EndOutage(_)) => text += "; help: see GET /admin/cluster",
        Some(Help::SlowDisk(node)) => {
            text += &format!("; help: the disk of {node} is slow. Try again, or move its data to a faster disk");
        }
        Some(Help::ReadKey { purpose, .. }) => text += &format!("; help: read the list {purpose}"),
        None => {}
    }
    text
}

/// Like the server's own errors, the text starts with the verdict, such as `not written`.
pub fn describe_write_error(error: &WriteError) -> String {
    match error {
        WriteError::Rejected(reason) => reason.clone(),
        WriteError::Failed { pending: None, cause } => describe_error(cause),
        WriteError::Failed { pending: Some(pending), cause } => {
            let cause = describe_error(cause);
            format!("{}: {} ({}): {cause}", pending.verdict(), pending.preview, pending.commit_possibility())
        }
    }
}

/// Returns the response for a write that the cluster has not confirmed.
pub fn failed_write_response(reason: &str, may_be_committed: bool) -> Response {
    let response = json_response(503, members! { error: reason, may_still_happen: may_be_committed });
    if may_be_committed {
        // Do not suggest a retry, because it could apply the write twice.
        return response;
    }
    response.with("Retry-After", 1)
}

/// Returns the response for a request whose node is unreachable, or could not be asked.
pub fn node_down_response(node: NodeId, reason: &NoAnswer) -> Response {
    let message = if reason.kind == NoAnswerKind::OutOfResources {
        format!("the web server could not ask {node}: {}", describe_error(&reason.clone().into()))
    } else {
        format!("{node} does not answer: {reason}; help: start it if it is stopped, or use the port of another node")
    };

    let body = members! { error: message, node: Json::string(node), why: Json::string(reason) };
    json_response(503, body).with("Retry-After", 1)
}
