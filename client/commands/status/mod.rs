//! `client status`: queries all nodes in parallel, and prints a table with one row per node.
//!
//! Notes on single nodes follow the table (`notes.rs`). If the cluster as a whole has a problem, the last line names
//! it. With `--json`, the command prints only JSON (`json.rs`).
//!
//! Each node is described by a [`PolledNode`], which holds its status or the reason why it has not answered, and its
//! active faults.

mod json;
mod missing_connections;
mod notes;
mod table;
mod trust;

use crate::net::diagnosis::{diagnose, find_outage};
use crate::net::error::{Error, Help};
use crate::net::status::{PolledNode, SizeMismatch, node_failures, poll_all, statuses_of};
use crate::terminal::advice::{recovery_hint, warn_of_size_mismatch};
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, ignore_closed_output, print_ignoring_closed_output, print_raw};

pub const COMMAND: Command = Command {
    usage: "status [--json]",
    summary: "Show the role, term and log position of each node",
    help: "Show the role, term and log position of each node.

Columns:
  last       Last entry in the node's log, as index@term
  commit     Highest index that the node knows to be committed
  applied    Highest index that the node has applied
  lag        Number of entries behind the highest known commit index
  snapshot   Last entry in the node's snapshot, if any node has one
  peers up   Number of other nodes that it is connected to, even frozen ones

Lines below the table report stale leaders, active faults, slow disks, busy
nodes, missing entries, nodes that others cannot connect to, and nodes that the
others ignore, for example because they lost their data (see `client readmit`).
Not every loss of data is reported. At 20 or more entries per second, an extra
line shows the leader's throughput and batch sizes.

If the answers show that the nodes are not one cluster, or that it cannot
commit, the last line says why: for example no majority, a leader that is cut
off, or an election in progress.

Options:
  --json   Print a JSON array with one object per node

JSON fields:
  State           node, up, role, term, leader, peers, peers_up, untrusted,
                  faults, uptime_seconds, heard_seconds (time since the last
                  contact with the leader or, on a leader, with a majority)
  Log             last_index, last_term, commit_index, last_applied,
                  leader_commit_index, lag, log_len (entries after the
                  snapshot), log_bytes, keys
  Disk            syncing_seconds (duration of the current sync, or 0.0; during
                  a sync, the other fields show the state before it)
  Snapshot        snapshot_index, snapshot_term, snapshot_bytes
  Since start     entries_written, syncs, messages_sent, bytes_sent
  Recent load     entries_per_second, queue_most (longest queue)
  Leader only     next_index, match_index
  Busy node only  busy (why the node rejects all reads and writes)
  No answer       node, up, error

The exit code is 1 if no node answered, or if the client could not ask them all.
",
    flags: &[("--json", None)],
    action: Action::WithCluster(run),
};

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.expect_no_positional("status")?;

    let mut nodes = poll_all(&options.net_config())?;
    for node in &mut nodes {
        node.query_faults();
    }

    // With one address, the user asks about that node alone.
    let has_several_addresses = nodes.len() > 1;
    if has_several_addresses && let Some(mismatch) = SizeMismatch::find(&options.cluster, statuses_of(&nodes)) {
        warn_of_size_mismatch(mismatch);
    }

    if arguments.has("--json") {
        let report = json::nodes_to_json(&nodes);
        ignore_closed_output(print_raw(&format!("{report:#}\n")))?;
    } else {
        print_text_report(options, &nodes)?;
    }

    if nodes.iter().all(|node| node.status.is_err()) {
        return Err(no_answer_failure(options, &nodes));
    }
    Ok(())
}

fn print_text_report(options: &Options, nodes: &[PolledNode]) -> Result<(), Failure> {
    let table = table::format_table(nodes);
    let notes = notes::collect_notes(options, nodes);
    print_ignoring_closed_output(&format!("{table}{notes}"))?;

    let outage = find_outage(&options.cluster, node_failures(nodes), nodes);
    let hint = recovery_hint(&outage).unwrap_or("Check the connections, and see the lines above".to_string());
    if let Some(problem) = diagnose(nodes, Some(&hint)) {
        print_ignoring_closed_output(&format!("{problem}\n"))?;
    }
    Ok(())
}

/// Returns the error for the case that no node has answered.
fn no_answer_failure(options: &Options, nodes: &[PolledNode]) -> Failure {
    // Some errors, such as an answer from another service, have a help text of their own.
    let help = match node_failures(nodes).find_map(|(_, kind)| kind.help()) {
        Some(text) => Help::Text(text.to_string()),
        None => Help::EndOutage(find_outage(&options.cluster, node_failures(nodes), nodes)),
    };

    let addresses: Vec<&str> = options.cluster.members().map(|(_, address)| address).collect();
    Error::new(format!("no node answered at {}", addresses.join(", "))).with_help(help).into()
}
