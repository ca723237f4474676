//! Handles `GET /page/log/NODE/INDEX`, with which the web page reads committed strings for which it has no log line.
//!
//! The response is one page of the node's local copy, so the read causes no heartbeat and no log line:
//!
//! ```text
//! {"entries":[{"i":2,"t":1,"w":"\"SET 5\""}],"next":4,"committed":3}
//! ```
//!
//! `entries` has each entry from INDEX to before `next` that has added a string. The local copy ends at the index
//! `committed`. After a restart, that is above the node's commitIndex until the node hears from a leader.

use std::sync::Arc;
use std::time::Duration;

use raft_lab::event::EntryText;
use raft_lab::http::Response;
use raft_lab::session::no_answer::NoAnswer;
use raft_lab::settings::cluster::Cluster;
use raft_lab::types::{Command, EntryId, Index, KeyWrite, LOG_KEY, NodeId, WriteKind};
use raft_lab::wire::client::{Answer, Request};

use super::response::{error_response, json_response, node_down_response, retry_later_response};
use crate::json::{Json, members};
use crate::net::Config;
use crate::net::pagination::ResponsePage;
use crate::net::status::poll_node;

/// Short, because a waiting read occupies one of the browser's six connections to this server.
const TIMEOUT: Duration = Duration::from_secs(3);

pub fn read(cluster: &Cluster, node: NodeId, from: Index) -> Result<Response, Response> {
    if cluster.address(node).is_none() {
        return Err(error_response(404, cluster.not_a_member_error(node)));
    }

    let page = fetch_page(cluster, node, from).map_err(|reason| node_down_response(node, &reason))?;
    match page.end {
        Answer::End { next, commit } => {
            Ok(json_response(200, members! { entries: entries_json(page.items), next: next, committed: commit }))
        }
        Answer::Error { text, .. } => Err(retry_later_response(&text)),
        _ => Err(retry_later_response("the node sent an unexpected answer")),
    }
}

fn fetch_page(cluster: &Cluster, node: NodeId, from: Index) -> Result<ResponsePage, NoAnswer> {
    // The poll finds the node even if the addresses are not listed in the order of the ids.
    let polled_node = poll_node(&Config::quiet(cluster, TIMEOUT), node)?;
    polled_node.status?;

    let mut connection = polled_node.connection.ok_or(NoAnswer::from("the connection was closed"))?;
    ResponsePage::fetch(&mut connection, &Request::Log { from, local: true }, TIMEOUT)
}

/// Returns an object for each entry. The node sends a line for each string, and an entry can have several.
fn entries_json(lines: Vec<Answer>) -> Vec<Json> {
    let mut entries: Vec<(EntryId, Vec<Arc<str>>)> = Vec::new();
    for line in lines {
        let Answer::Entry { id, text } = line else { continue };
        match entries.last_mut() {
            Some((last_id, strings)) if *last_id == id => strings.push(text),
            _ => entries.push((id, vec![text])),
        }
    }

    entries
        .into_iter()
        .map(|(id, strings)| members! { i: id.index, t: id.term, w: entry_text(strings) }.into())
        .collect()
}

/// Formats the strings of an entry as a log line does. Only an `append-to` can add several.
fn entry_text(strings: Vec<Arc<str>>) -> String {
    let command = if let [text] = &strings[..] {
        Command::Append { session: None, text: text.clone() }
    } else {
        let write = KeyWrite { kind: WriteKind::Append, key: LOG_KEY.into(), values: strings, legacy_quoting: false };
        Command::Write { session: None, write: Arc::new(write) }
    };
    EntryText::of(&command).to_string()
}
