//! `client watch --restarted`: streams the log output that `docker compose up` does not show.
//!
//! Since version 2.39, Compose stops showing a container's output once the container has been stopped and restarted
//! manually. To work around this, a helper container that keeps running uses this command to print the log lines of
//! restarted nodes.
//!
//! Until a node is restarted, this module only keeps an idle connection to it. When that connection fails, the module
//! reconnects and checks whether the node now runs in a new process.
//!
//! The lines come from the running node, so a node that fails to start shows nothing. Its first lines are also lost if
//! it catches up on more than about 20,000 strings before this module reconnects (`STARTUP_HISTORY_BYTES` in
//! `src/node/limits.rs`).

use std::collections::BTreeMap;
use std::sync::mpsc::SyncSender;
use std::thread;
use std::time::Duration;

use raft_lab::event::EventKind;
use raft_lab::event::mark::{Mark, RunId};
use raft_lab::event::notice::Notice;
use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;
use raft_lab::wire::client::{Answer, Request};

use crate::net::connection::Connection;
use crate::net::feed::{self, FeedItem, IDLE_TIMEOUT, RECONNECT_DELAY, WatchedLine};
use crate::net::thread::start_thread;
use crate::terminal::output::{Failure, print_line};

/// How many of a node's oldest buffered lines to search for the notice that the node has restarted itself.
const STARTUP_LINES: u64 = 100;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The process in which a node is running.
struct Process {
    node: NodeId,
    run_id: RunId,
    /// Whether the node restarted itself after an injected crash (`fault crash --for`). Its container keeps running in
    /// that case, so Compose still shows its output, and this module must not repeat it.
    is_self_restart: bool,
}

/// Starts one thread per node. Each thread waits until its node is restarted, and then sends the node's log lines to
/// `sender`.
pub fn watch(cluster: &Cluster, sender: &SyncSender<FeedItem>) -> Result<(), Failure> {
    for (node, address) in cluster.members() {
        let (address, sender) = (address.to_string(), sender.clone());
        start_thread("watch", move || {
            let node = wait_for_restart(node, &address);
            // Ignore a write error here. The main thread reports the same error when it prints the next line.
            let _ = print_line(format_args!("{node} was restarted. Its log output continues here."));
            feed::watch_node(node, &address, true, &sender);
        })?;
    }
    Ok(())
}

/// Blocks until the node at `address` has been restarted, and returns its ID.
fn wait_for_restart(mut node: NodeId, address: &str) -> NodeId {
    let mut run_ids = BTreeMap::new();
    loop {
        // A different node may answer at this address, because Docker can reassign IP addresses. Accept a changed node
        // ID only after two consecutive connections have returned it.
        if let Some((mut idle_connection, process)) = connect_and_identify(address)
            && std::mem::replace(&mut node, process.node) == node
        {
            let is_new_process =
                run_ids.insert(node, process.run_id).is_some_and(|previous| previous != process.run_id);
            if is_new_process && !process.is_self_restart {
                return node;
            }
            // Wait until the connection fails. Send a status request after each idle period, because a connection can
            // break without being closed.
            while matches!(idle_connection.receive_line(IDLE_TIMEOUT), Ok(None))
                && query_node_id(&mut idle_connection).is_some()
            {}
        }
        thread::sleep(RECONNECT_DELAY);
    }
}

/// Connects to the node, and identifies its current process by a run ID. The run ID is derived from the checksum at the
/// end of the node's oldest buffered log line. The returned connection is idle.
fn connect_and_identify(address: &str) -> Option<(Connection, Process)> {
    let mut idle_connection = Connection::open(address, REQUEST_TIMEOUT).ok()?;
    // Request the status first. A node replies only after it has logged its startup lines, so they are available below.
    let node = query_node_id(&mut idle_connection)?;
    let mut log_connection = Connection::open(address, REQUEST_TIMEOUT).ok()?;
    let line_count = match log_connection.request(&Request::Watch { past: true, marks: true }, REQUEST_TIMEOUT).ok()? {
        Answer::Watching { node: watched, past } if watched == node => past.min(STARTUP_LINES),
        _ => return None,
    };
    let read_line = |_| Some(WatchedLine::parse(log_connection.receive_line(REQUEST_TIMEOUT).ok()??));
    let lines: Vec<WatchedLine> = (0..line_count).map(read_line).collect::<Option<_>>()?;
    let (text, mark) = Mark::split(lines.first()?.text())?;
    let mut event_kinds = lines.iter().filter_map(|line| Some(&line.event()?.fact));
    let is_crash_ended_notice = |text: &str| matches!(Notice::parse(text), Some((Notice::CrashEnded { .. }, _)));
    let is_self_restart =
        event_kinds.any(|fact| matches!(fact, EventKind::Fault { text } if is_crash_ended_notice(text)));
    Some((idle_connection, Process { node, run_id: mark.run_id(text), is_self_restart }))
}

fn query_node_id(connection: &mut Connection) -> Option<NodeId> {
    match connection.request(&Request::Status, REQUEST_TIMEOUT) {
        Ok(Answer::Status(status)) => Some(status.node),
        _ => None,
    }
}
