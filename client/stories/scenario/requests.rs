//! Sends the client requests of a story. For example, the command `append 1 "SET 5"` sends a write to node 1.
//!
//! The [`Harness`] collects the nodes' log lines. Each reply is added to these lines, so that the story's assertions
//! can match it:
//!
//! ```text
//! client append "SET 5": ok 2@1
//! ```

use std::time::Duration;

use raft_lab::event::{Event, EventKind};
use raft_lab::play::Instruction;
use raft_lab::session::no_answer::NoAnswer;
use raft_lab::text::quote;
use raft_lab::types::NodeId;
use raft_lab::wire::client::{Answer, ErrorCode, Request};

use super::harness::{Harness, REQUEST_TIMEOUT, ScenarioResult};
use super::received_lines::CLIENT_ID;
use crate::log_output::feed::{FeedItem, WatchedLine};
use crate::net::connection::Connection;
use crate::net::pagination::ResponsePage;
use crate::os::thread::start_thread;

/// Sends a write to the node, and waits until the node appends the entry or replies. The wait is needed because the
/// story's next command may depend on the entry. `instruction` is the story command that asks for the write.
pub fn send_write(harness: &mut Harness, node: NodeId, instruction: &Instruction, request: Request) -> ScenarioResult {
    let since = harness.next_line_index()?;
    send_in_background(harness, node, instruction, request)?;

    let is_append = |event: &Event| matches!(event.kind, EventKind::Append { .. });
    harness.wait_until("the node to receive the request", |harness| {
        harness.lines.has_event(node, since, is_append) || harness.lines.has_client_reply_since(since)
    })
}

/// Sends a read to the node, and waits until the cluster is idle. `instruction` is the story command that asks for the
/// read.
pub fn send_read(harness: &mut Harness, node: NodeId, instruction: &Instruction, request: Request) -> ScenarioResult {
    send_in_background(harness, node, instruction, request)?;
    harness.wait_until_idle()
}

/// Sends a request from a separate thread, because the reply may arrive much later or never. The thread records the
/// reply as a log line from [`CLIENT_ID`].
fn send_in_background(harness: &Harness, node: NodeId, instruction: &Instruction, request: Request) -> ScenarioResult {
    let address = harness.address(node).to_string();
    let reply_timeout = harness.config.timeout;
    let request_text = instruction.request_text();
    let line_sender = harness.cluster_nodes.sender();

    start_thread("client", move || {
        let reply_text = match fetch_reply(&address, &request, reply_timeout) {
            Ok(reply) => format_reply(&reply),
            Err(error) => error.to_string(),
        };
        let line = WatchedLine::parse(&format!("client {request_text}: {reply_text}"));
        // An error means that the story has already ended.
        let _ = line_sender.send(FeedItem::Line(CLIENT_ID, line));
    })?;
    Ok(())
}

fn fetch_reply(address: &str, request: &Request, reply_timeout: Duration) -> Result<ResponsePage, NoAnswer> {
    let mut connection = Connection::open(address, REQUEST_TIMEOUT)?;
    ResponsePage::fetch(&mut connection, request, reply_timeout)
}

/// Formats a node's reply, which consists of the `items` that were read, and a final answer (`end`).
fn format_reply(reply: &ResponsePage) -> String {
    match &reply.end {
        Answer::Appended(id) => format!("ok {id}"),
        Answer::Redirect { leader, .. } => format!("redirect {leader}"),
        Answer::Error { code: ErrorCode::NoLeader, .. } => "no leader".to_string(),
        Answer::Error { code: ErrorCode::Unconfirmed, .. } => "unknown".to_string(),

        // `End` finishes a read of the log, and `EndOfValues` a read of a key.
        Answer::NoKey { .. } => "nothing".to_string(),
        Answer::End { .. } | Answer::EndOfValues { .. } if reply.items.is_empty() => "nothing".to_string(),
        Answer::End { .. } => reply.lines().join(", "),
        Answer::EndOfValues { .. } => {
            let quoted_values: Vec<String> = reply.strings().map(|text| quote(text)).collect();
            quoted_values.join(", ")
        }

        other => other.to_string(),
    }
}
