//! The notes below the table of `client status`. Each is one line, such as:
//!
//! ```text
//! node_2: slow disk: a sync started 3.5 s ago; the row shows the earlier state
//! ```

use raft_lab::wire::client::{NodeStatus, SLOW_SYNC};

use super::missing_connections::{describe_missing_connections, poll_missing_connections};
use super::trust::format_trust_warnings;
use crate::commands::fault::describe_fault;
use crate::net::diagnosis::describe_cluster_mismatch;
use crate::net::status::{PolledNode, find_leader_status, statuses_of};
use crate::terminal::options::Options;

/// The leader's throughput and batch sizes are shown only at or above this rate.
const MIN_ENTRIES_PER_SECOND_TO_SHOW_LOAD: u64 = 20;

/// Returns all notes.
///
/// If a connection between two nodes is missing, this function waits briefly, and asks the affected nodes again.
pub fn collect_notes(options: &Options, nodes: &[PolledNode]) -> String {
    let mut notes = String::new();

    // If the nodes were set up as different clusters, they reject each other. These notes would then blame the network
    // or a loss of data, and compare unrelated terms.
    let is_one_cluster = describe_cluster_mismatch(nodes).is_none();
    if is_one_cluster {
        let missing_connections = poll_missing_connections(nodes);
        notes += &describe_missing_connections(&missing_connections);
        notes += &format_trust_warnings(options, nodes);
        notes += &describe_stale_leaders(nodes);
    }

    notes += &describe_injected_faults(options, nodes);

    if let Some(leader) = find_leader_status(statuses_of(nodes))
        && let Some(load) = describe_load_if_high(leader)
    {
        notes += &load;
    }

    notes += &describe_slow_or_busy_nodes(nodes);
    notes
}

/// Returns a line for each leader that a leader of a later term has replaced.
fn describe_stale_leaders(nodes: &[PolledNode]) -> String {
    let mut lines = String::new();
    let Some(newest) = find_leader_status(statuses_of(nodes)) else { return lines };

    for status in statuses_of(nodes) {
        if status.leads() && status.term < newest.term {
            lines += &format!(
                "{}: stale leader of term {}: it has not heard that {} leads term {}\n",
                status.node, status.term, newest.node, newest.term
            );
        }
    }
    lines
}

/// Returns a line for each active fault, such as a link that the user has cut with `client fault`.
fn describe_injected_faults(options: &Options, nodes: &[PolledNode]) -> String {
    let mut lines = String::new();
    for polled in nodes {
        let Some(faults) = &polled.faults else { continue };
        for fault in faults {
            lines += &describe_fault(options, polled.node, fault);
        }
    }
    lines
}

/// Returns a line with the leader's throughput and batch sizes, unless the load is low.
fn describe_load_if_high(leader: &NodeStatus) -> Option<String> {
    let entries_per_second = leader.entries_per_second?;
    let longest_queue = leader.queue?;
    let entries_written = leader.entries?;
    let bytes_sent = leader.sent_bytes?;

    if entries_per_second < MIN_ENTRIES_PER_SECOND_TO_SHOW_LOAD {
        return None;
    }

    // `max(1)` avoids a division by zero.
    let entries_per_sync = entries_written as f64 / leader.syncs.max(1) as f64;
    let bytes_per_entry = bytes_sent / entries_written.max(1);
    let node = leader.node;
    Some(format!(
        "{node}: {entries_per_second} entries/s, {entries_per_sync:.1} entries per sync, \
         {bytes_per_entry} bytes sent per entry, longest queue {longest_queue}\n"
    ))
}

/// Returns a line for each node that is in a long disk sync, and for each node that rejects all reads and writes.
fn describe_slow_or_busy_nodes(nodes: &[PolledNode]) -> String {
    let mut lines = String::new();
    for status in statuses_of(nodes) {
        let node = status.node;

        if let Some(sync_duration) = status.syncing
            && sync_duration > SLOW_SYNC
        {
            let seconds = sync_duration.as_secs_f64();
            lines +=
                &format!("{node}: slow disk: a sync started {seconds:.1} s ago; the row shows the earlier state\n");
        }

        if let Some(reason) = status.busy_reason() {
            lines += &format!("{node}: busy: {reason}\n");
        }
    }
    lines
}
