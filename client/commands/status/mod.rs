//! `client status`: queries all nodes in parallel, and prints a table with one row per node.
//!
//! Notes on single nodes follow the table (`notes.rs`). If the cluster as a whole has a problem, the last line names
//! it. With `--json`, the command prints only JSON (`json.rs`).
//!
//! Each node is described by a [`PolledNode`], which holds its status or the reason why it has not answered, and its
//! active faults.

mod diagnosis;
mod json;
mod notes;
mod setup_mistakes;
mod table;
mod trust;

use raft_lab::wire::client::NodeStatus;

use crate::net::advice::{UnreachableNodes, heal_hint, join_sentences, majority_help, specific_help};
use crate::net::connection::is_other_service;
use crate::net::status::{PolledNode, SizeMismatch, node_failures, poll_all, statuses_of};
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, ignore_closed_output, print_ignoring_closed_output, print_raw};
use diagnosis::{AbsentNodes, NodeReport, find_commit_problem};
use setup_mistakes::describe_cluster_mismatch;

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
  peers up   Number of other nodes that it is connected to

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

    let mut nodes = poll_all(options)?;
    for node in &mut nodes {
        node.query_faults();
    }

    // With one address, the user asks about that node alone.
    let has_several_addresses = nodes.len() > 1;
    if has_several_addresses && let Some(mismatch) = SizeMismatch::find(options, statuses_of(&nodes)) {
        mismatch.warn(options);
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

    if let Some(problem) = find_cluster_problem(options, nodes) {
        print_ignoring_closed_output(&format!("{problem}\n"))?;
    }
    Ok(())
}

/// Returns the last line of the report, if the answers show that the nodes are not one cluster or cannot commit.
fn find_cluster_problem(options: &Options, nodes: &[PolledNode]) -> Option<String> {
    if let Some(setup_mistake) = describe_cluster_mismatch(nodes) {
        return Some(setup_mistake);
    }

    let mut answers = Vec::new();
    for node in nodes {
        if let Ok(status) = &node.status {
            answers.push(NodeReport { status, active_faults: node.faults.as_deref().unwrap_or_default() });
        }
    }
    // Without any answer, there is nothing to diagnose.
    let first_status = answers.first()?.status;

    let absent = classify_absent_nodes(nodes, first_status.size);
    let hint = recovery_hint(options, nodes);
    find_commit_problem(&answers, absent, hint.as_deref())
}

/// Determines what is known about the nodes that have not answered.
fn classify_absent_nodes(nodes: &[PolledNode], cluster_size: u64) -> AbsentNodes {
    let lacks_addresses = nodes.len() < cluster_size as usize;
    // If another kind of server has answered at a node's address, the node itself was not asked.
    let has_wrong_address = nodes.iter().any(|node| node.status.as_ref().is_err_and(is_other_service));
    if lacks_addresses || has_wrong_address {
        return AbsentNodes::NotQueried;
    }

    let are_all_stopped = node_failures(nodes).all(|(_, error_kind)| error_kind.is_stopped());
    if are_all_stopped { AbsentNodes::Stopped } else { AbsentNodes::MaybeRunning }
}

/// Tells the user how to bring back the unreachable nodes, and how to remove injected faults, if there are any. The
/// diagnosis shows this hint only if some node reaches a majority, and the cluster is still blocked.
fn recovery_hint(options: &Options, nodes: &[PolledNode]) -> Option<String> {
    let unreachable = UnreachableNodes::new(node_failures(nodes));
    let statuses: Vec<&NodeStatus> = statuses_of(nodes).collect();
    let restart_hint = unreachable.hint_after_data_loss(options.runner(), &statuses);

    let fault_hint = if nodes.iter().any(has_faults) { Some(heal_hint(options)) } else { None };
    join_sentences(&[restart_hint, fault_hint])
}

fn has_faults(node: &PolledNode) -> bool {
    node.faults.as_ref().is_some_and(|faults| !faults.is_empty())
}

/// Returns the error for the case that no node has answered.
fn no_answer_failure(options: &Options, nodes: &[PolledNode]) -> Failure {
    // Some errors, such as an answer from another service, have a help text of their own. Otherwise, suggest starting
    // the nodes.
    let mut errors = nodes.iter().filter_map(|node| node.status.as_ref().err());
    let help = match errors.find_map(specific_help) {
        Some(help) => help.to_string(),
        None => {
            let unreachable = UnreachableNodes::new(node_failures(nodes));
            majority_help(options, &unreachable, &[])
        }
    };

    let addresses: Vec<&str> = options.cluster.members().map(|(_, address)| address).collect();
    Failure::Failed(format!("no node answered at {}\n{help}", addresses.join(", ")))
}
