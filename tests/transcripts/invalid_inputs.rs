//! Tests the inputs that a transcript cannot inject, because the decoder or the handshake rejects them first. A program
//! that uses the library with its own transport can still pass them to `Raft::step`.
//!
//! A transcript is a test script for a simulated cluster. These tests use its commands (`mod.rs`) for their setup.

use super::commands::Interpreter;
use crate::raft::ready::Input;
use crate::types::message::{Body, Message};
use crate::types::{Command, Entry, EntryId, Hello, NodeId, SnapshotMeta};

/// Runs the setup commands, and then passes an input from `sender` to node_2. Returns node_2's log lines. Panics if
/// node_2 sends a message, or changes its term, its leader or its log.
///
/// `make_input` receives the sender's handshake.
fn ignored_input(setup: &[&str], sender: u64, make_input: impl FnOnce(Hello) -> Input) -> Vec<String> {
    let mut interpreter = Interpreter::default();
    for command in setup {
        interpreter.run(command).unwrap();
    }
    let status = interpreter.run("status 2").unwrap();

    // A sender outside the cluster uses the handshake of the nearest member, with its own id.
    let nearest_member = NodeId(sender.clamp(1, 3));
    let input = make_input(Hello { node: NodeId(sender), ..interpreter.cluster.hello(nearest_member) });
    interpreter.run_and_show(|cluster| cluster.handle_inputs(NodeId(2), vec![input])).unwrap();
    let lines = std::mem::take(&mut interpreter.output);

    assert_eq!(interpreter.run("status 2").unwrap(), status, "{lines:?}");
    assert!(interpreter.cluster.in_flight.is_empty(), "{:?}", interpreter.cluster.in_flight);
    lines
}

#[test]
fn message_from_a_node_that_is_not_a_peer_is_ignored() {
    for sender in [0, 2, 4] {
        let message = Message { term: 1, body: Body::RequestVote { last: EntryId::ZERO, voter: None } };
        assert_eq!(
            ignored_input(&["cluster 3"], sender, |from| Input::Message { from, message }),
            [format!(
                "node_2 t0 FOLLOWER ERROR message from node_{sender}, which is not a peer in this cluster; ignored"
            )]
        );
    }
}

#[test]
fn partial_message_from_a_node_that_cannot_be_the_leader_is_ignored() {
    let with_leader = ["cluster 3", "elect 1"].as_slice();
    let without_leader = ["cluster 3", "elect 1", "crash 2", "restart 2"].as_slice();
    for (setup, sender) in [(with_leader, 3), (without_leader, 2), (without_leader, 4)] {
        let lines = ignored_input(setup, sender, |from| Input::Arriving { from, term: 1 });
        assert_eq!(lines, Vec::<String>::new(), "node_{sender}");
    }
}

#[test]
fn entries_that_cannot_follow_the_log_are_ignored() {
    let prev = EntryId::new(2, 2);
    // An index is skipped, the term decreases, or the term is later than the leader's.
    for id in [EntryId::new(4, 2), EntryId::new(3, 1), EntryId::new(3, 3)] {
        let entries = vec![Entry { id, command: Command::Noop }];
        let body = Body::AppendEntries { prev, commit: 2, heartbeat: false, round: 0, entries, sum: None };
        let message = Message { term: 2, body };
        assert_eq!(
            ignored_input(&["cluster 3", "elect 3", "elect 1"], 1, |from| Input::Message { from, message }),
            [format!("node_2 t2 FOLLOWER ERROR append-entries from node_1: entry {id} after 2@2 in t2; ignored")]
        );
    }
}

#[test]
fn impossible_snapshot_chunk_is_ignored() {
    // The snapshot is from a later term than its leader, or it is shorter than its chunk.
    for (last, bytes) in [(EntryId::new(5, 2), 10), (EntryId::new(5, 1), 4)] {
        let meta = SnapshotMeta { last, sum: 0, bytes, crc: 0 };
        let message = Message { term: 1, body: Body::InstallSnapshot { meta, offset: 0, data: "01234".into() } };
        let error = format!("install-snapshot from node_1: invalid chunk for the snapshot through {last}; ignored");
        assert_eq!(
            ignored_input(&["cluster 3", "elect 1"], 1, |from| Input::Message { from, message }),
            [format!("node_2 t1 FOLLOWER ERROR {error}")]
        );
    }
}
