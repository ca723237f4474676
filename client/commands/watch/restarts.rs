//! `client watch --restarted`: streams the log output that `docker compose up` does not show.
//!
//! Since version 2.39, Compose stops showing a container's output once the container has been stopped and restarted
//! manually. To work around this, a helper container that keeps running uses this command to print the log lines of
//! restarted nodes.
//!
//! Until a node is restarted, this module only keeps an idle connection to it. When that connection fails, the module
//! reconnects and checks whether the node now runs in a new process.
//!
//! The lines come from the running node, which keeps them in its backlog. So a node that fails to start shows nothing.
//! Its first lines are also lost if it catches up on more than about 20,000 log entries before this module reconnects
//! (`STARTUP_HISTORY_BYTES` in `src/node/limits.rs`).

use std::collections::BTreeMap;
use std::sync::mpsc::SyncSender;
use std::thread;
use std::time::Duration;

use raft_lab::event::mark::{Mark, RunId};
use raft_lab::event::notice::Notice;
use raft_lab::event::{Event, EventKind};
use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;
use raft_lab::wire::client::{Answer, Request};

use crate::log_output::feed::{self, BacklogMode, FeedItem, IDLE_TIMEOUT, RECONNECT_DELAY, WatchedLine};
use crate::net::connection::Connection;
use crate::os::thread::start_thread;
use crate::terminal::output::{Failure, print_line};

/// A node that has restarted itself says so among its first lines. This many lines are searched for that notice.
const STARTUP_LINES: u64 = 100;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The process in which a node is running.
struct Process {
    node: NodeId,
    /// Distinguishes the process from the node's earlier processes.
    run_id: RunId,
    /// Whether the node restarted itself after an injected crash (`fault crash --for`). Its container keeps running in
    /// that case, so Compose still shows its output, and this module must not repeat it.
    is_self_restart: bool,
}

/// Starts one thread per node. Each thread waits until its node is restarted, and then sends the node's log lines to
/// `sender`.
pub fn watch(cluster: &Cluster, sender: &SyncSender<FeedItem>) -> Result<(), Failure> {
    for (node, address) in cluster.members() {
        let address = address.to_string();
        let sender = sender.clone();
        start_thread("watch", move || stream_after_restart(node, &address, &sender))?;
    }
    Ok(())
}

fn stream_after_restart(expected_node: NodeId, address: &str, sender: &SyncSender<FeedItem>) {
    let node = wait_for_restart(expected_node, address);

    // Ignore a write error here. The main thread reports the same error when it prints the next line.
    let _ = print_line(format_args!("{node} was restarted. Its log output continues here."));

    feed::watch_node(node, address, BacklogMode::Lines, sender);
}

/// Blocks until the node at `address` has been restarted, and returns its ID.
///
/// Each round of the loop connects, notes which process answers, and waits until the connection breaks.
fn wait_for_restart(mut expected_node: NodeId, address: &str) -> NodeId {
    let mut run_id_by_node = BTreeMap::new();

    loop {
        match connect_and_identify(address) {
            Some((mut idle_connection, process)) if process.node == expected_node => {
                let previous_run_id = run_id_by_node.insert(process.node, process.run_id);
                let is_new_process = previous_run_id.is_some_and(|previous| previous != process.run_id);
                if is_new_process && !process.is_self_restart {
                    return process.node;
                }
                wait_until_broken(&mut idle_connection);
            }
            // A different node answers, which can happen because Docker reassigns IP addresses. Watch that node from
            // now on, if the next connection reaches it too.
            Some((_, process)) => expected_node = process.node,
            None => {}
        }
        thread::sleep(RECONNECT_DELAY);
    }
}

/// Connects to the node, and identifies its current process. The returned connection is idle.
fn connect_and_identify(address: &str) -> Option<(Connection, Process)> {
    // Request the status first. A node replies only after it has logged its startup lines, so they are available below.
    let mut idle_connection = Connection::open(address, REQUEST_TIMEOUT).ok()?;
    let node = query_node_id(&mut idle_connection)?;
    let oldest_lines = fetch_oldest_lines(node, address)?;

    // The checksum in a line's mark also encodes the run ID, so any line of a process reveals it.
    let oldest_line = oldest_lines.first()?;
    let (text, mark) = Mark::split(oldest_line.text())?;
    let run_id = mark.run_id(text);

    let is_self_restart = oldest_lines.iter().filter_map(WatchedLine::event).any(reports_self_restart);
    Some((idle_connection, Process { node, run_id, is_self_restart }))
}

fn query_node_id(connection: &mut Connection) -> Option<NodeId> {
    match connection.request(&Request::Status, REQUEST_TIMEOUT) {
        Ok(Answer::Status(status)) => Some(status.node),
        _ => None,
    }
}

/// Reads up to [`STARTUP_LINES`] lines from the start of the node's backlog, over a connection of its own. Returns
/// `None` after an error or a timeout, or if another node answers.
fn fetch_oldest_lines(node: NodeId, address: &str) -> Option<Vec<WatchedLine>> {
    let mut connection = Connection::open(address, REQUEST_TIMEOUT).ok()?;
    let request_with_backlog = Request::Watch { past: true, marks: true };
    let answer = connection.request(&request_with_backlog, REQUEST_TIMEOUT).ok()?;

    let Answer::Watching { node: answering_node, past: backlog_len } = answer else { return None };
    if answering_node != node {
        return None;
    }

    let mut lines = Vec::new();
    for _ in 0..backlog_len.min(STARTUP_LINES) {
        let Ok(Some(text)) = connection.receive_line(REQUEST_TIMEOUT) else { return None };
        lines.push(WatchedLine::parse(text));
    }
    Some(lines)
}

fn reports_self_restart(event: &Event) -> bool {
    let EventKind::Fault { text } = &event.kind else { return false };
    matches!(Notice::parse(text), Some((Notice::CrashEnded { .. }, _)))
}

/// Blocks for as long as the connection is idle and the node still answers.
fn wait_until_broken(connection: &mut Connection) {
    // `Ok(None)` is a timeout. The connection may have broken without being closed, so test it with a request.
    while let Ok(None) = connection.receive_line(IDLE_TIMEOUT) {
        if query_node_id(connection).is_none() {
            return;
        }
    }
}
