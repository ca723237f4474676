//! Tests the inputs that a transcript cannot inject, because the decoder or the handshake rejects them first. A program
//! that uses the library with its own transport can still pass them to `Raft::step`.
//!
//! These tests use the transcript commands (`mod.rs`) for their setup.

use super::commands::Interpreter;
use crate::raft::ready::Input;
use crate::types::message::{Body, Message};
use crate::types::{Command, Entry, EntryId, Hello, NodeId, SnapshotMeta};

/// Runs the setup commands, and then passes an input from `sender` to node_2. Returns node_2's log lines. Panics if
/// node_2 sends a message, or changes its term, its leader or its log.
///
/// `make_input` receives the sender's *handshake*: the first line on a connection, which names the sender and its
/// cluster.
fn assert_ignored(setup: &[&str], sender: NodeId, make_input: impl FnOnce(Hello) -> Input) -> Vec<String> {
    let mut interpreter = Interpreter::default();
    for command in setup {
        interpreter.run(command).unwrap();
    }
    let status = interpreter.run("status 2").unwrap();

    // Only nodes 1 to 3 exist. Another sender borrows the handshake of one of them, so that only its id is wrong.
    let member = NodeId(sender.0.clamp(1, 3));
    let input = make_input(Hello { node: sender, ..interpreter.cluster.hello(member) });
    interpreter.run_and_show(|cluster| cluster.handle_inputs(NodeId(2), vec![input])).unwrap();
    let lines = std::mem::take(&mut interpreter.output);

    assert_eq!(interpreter.run("status 2").unwrap(), status, "{lines:?}");
    assert!(interpreter.cluster.in_flight.is_empty(), "{:?}", interpreter.cluster.in_flight);
    lines
}

#[test]
fn message_from_a_node_that_is_not_a_peer_is_ignored() {
    // Nodes 0 and 4 do not exist, and node 2 is the receiver itself.
    for sender in [0, 2, 4] {
        let message = Message { term: 1, body: Body::RequestVote { last: EntryId::ZERO, voter_disk: None } };
        assert_eq!(
            assert_ignored(&["cluster 3"], NodeId(sender), |from| Input::Message { from, message }),
            [format!(
                "node_2 t0 FOLLOWER ERROR message from node_{sender}, which is not a peer in this cluster; ignored"
            )]
        );
    }
}

/// `Input::PartialMessage` reports that a long message from the leader is partly received, so that the leader is alive.
#[test]
fn partial_message_from_a_node_that_cannot_be_the_leader_is_ignored() {
    let knows_leader = ["cluster 3", "elect 1"].as_slice();
    let has_forgotten_leader = ["cluster 3", "elect 1", "crash 2", "restart 2"].as_slice();
    let cases = [
        (knows_leader, 3),         // node_2 knows that another node leads this term
        (has_forgotten_leader, 2), // the receiver itself
        (has_forgotten_leader, 4), // not a member
    ];
    for (setup, sender) in cases {
        let lines = assert_ignored(setup, NodeId(sender), |from| Input::PartialMessage { from, term: 1 });
        assert_eq!(lines, Vec::<String>::new(), "node_{sender}");
    }
}

#[test]
fn entries_that_cannot_follow_the_log_are_ignored() {
    // Each of the two elections below adds one entry, so the log ends at index 2 in term 2.
    let prev = EntryId { index: 2, term: 2 };
    let skips_index = EntryId { index: 4, term: 2 };
    let has_lower_term = EntryId { index: 3, term: 1 };
    let has_later_term_than_leader = EntryId { index: 3, term: 3 };

    for id in [skips_index, has_lower_term, has_later_term_than_leader] {
        let entries = vec![Entry { id, command: Command::Noop }];
        let body = Body::AppendEntries { prev, commit: 2, heartbeat: false, round: 0, entries, checksum: None };
        let message = Message { term: 2, body };
        let setup = ["cluster 3", "elect 3", "elect 1"];
        assert_eq!(
            assert_ignored(&setup, NodeId(1), |from| Input::Message { from, message }),
            [format!("node_2 t2 FOLLOWER ERROR append-entries from node_1: entry {id} after 2@2 in t2; ignored")]
        );
    }
}

#[test]
fn impossible_snapshot_chunk_is_ignored() {
    let chunk = "01234";
    let has_later_term_than_leader =
        SnapshotMeta { last: EntryId { index: 5, term: 2 }, bytes: 10, checksum: 0, crc: 0 };
    let is_shorter_than_chunk = SnapshotMeta { last: EntryId { index: 5, term: 1 }, bytes: 4, checksum: 0, crc: 0 };

    for meta in [has_later_term_than_leader, is_shorter_than_chunk] {
        let message = Message { term: 1, body: Body::InstallSnapshot { meta, offset: 0, data: chunk.into() } };
        let last = meta.last;
        let error = format!("install-snapshot from node_1: invalid chunk for the snapshot through {last}; ignored");
        assert_eq!(
            assert_ignored(&["cluster 3", "elect 1"], NodeId(1), |from| Input::Message { from, message }),
            [format!("node_2 t1 FOLLOWER ERROR {error}")]
        );
    }
}
