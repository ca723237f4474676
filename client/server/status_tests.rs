//! Tests for the names and explanations of the status fields.

use std::time::Duration;

use raft_lab::settings::cluster::Cluster;
use raft_lab::types::{EntryId, NodeId};
use raft_lab::wire::client::{Answer, NodeStatus};

use super::*;

/// The status of a leader that has committed a put and an append, and has a snapshot up to index 4. This example is the
/// second status in task 2 of the report for the university assignment.
const LEADER: &str = "status node=node_2 role=leader term=1 leader=node_2 last=6@1 commit=6 applied=6 leader-commit=6 \
    snapshot=4@1 log-len=2 log-bytes=200 snapshot-bytes=300 keys=1 peers=node_1:up,node_3:down \
    progress=node_1:7:6,node_3:5:4 heard=0.012 size=3 uptime=618.9 syncs=4 sent=9 untrusted=none \
    entries=0 entries-per-second=0 sent-bytes=0 queue=0 syncing=0.0 election-timeout-ms=6000-10000 busy=no";
/// The status of a pre-candidate that has no connection to either peer.
const ISOLATED: &str = "status node=node_1 role=pre-candidate term=8 leader=none last=7@8 commit=6 applied=5 \
    leader-commit=6 snapshot=0@0 log-len=7 log-bytes=200 snapshot-bytes=0 keys=1 peers=node_2:down,node_3:down \
    progress=none heard=never size=3 uptime=12.0 syncs=4 sent=9 untrusted=none \
    entries=0 entries-per-second=0 sent-bytes=0 queue=0 syncing=0.0 election-timeout-ms=6000-10000 busy=no";

fn parse_status(line: &str) -> NodeStatus {
    match Answer::decode(line) {
        Ok(Answer::Status(status)) => *status,
        other => panic!("{other:?}"),
    }
}

/// Returns the status as JSON, and the name and explanation of each field.
fn json_and_explanations(status: &NodeStatus) -> (String, Vec<(String, String)>) {
    let cluster = Cluster::of_size(3).unwrap();
    let view = StatusView { status: status.clone(), cluster: &cluster };
    let explanations = view.fields().map(|field| (field.name, field.explanation));
    (view.json().to_string(), explanations.collect())
}

fn explanation(status: &NodeStatus, name: &str) -> String {
    let (_, fields) = json_and_explanations(status);
    fields
        .into_iter()
        .find(|(field_name, _)| field_name == name)
        .map(|(_, explanation)| explanation)
        .unwrap_or_else(|| panic!("no {name}"))
}

#[test]
fn field_names_and_order_match_the_assignment() {
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(
        json_and_explanations(&parse_status(LEADER)).0,
        format!(
            "{{\"version\":\"{version}\",\"revision\":\"deprecated\",\"self\":\"node_2:1234\",\"state\":2,\
             \"leader\":\"node_2:1234\",\"has_quorum\":true,\"partner_nodes_count\":2,\
             \"partner_node_status_server_node_1:1234\":2,\"partner_node_status_server_node_3:1234\":0,\
             \"readonly_nodes_count\":0,\"log_len\":2,\"last_applied\":6,\"commit_idx\":6,\"raft_term\":1,\
             \"next_node_idx_count\":2,\"next_node_idx_server_node_1:1234\":7,\"next_node_idx_server_node_3:1234\":5,\
             \"match_idx_count\":2,\"match_idx_server_node_1:1234\":6,\"match_idx_server_node_3:1234\":4,\
             \"leader_commit_idx\":6,\"uptime\":618,\"self_code_version\":0,\"enabled_code_version\":0,\
             \"syncing_seconds\":0.0}}"
        )
    );
    let isolated = json_and_explanations(&parse_status(ISOLATED)).0;
    for expected in
        ["\"state\":1,\"leader\":null,\"has_quorum\":false,", "\"next_node_idx_count\":0,\"match_idx_count\":0,"]
    {
        assert!(isolated.contains(expected), "{expected} is not in {isolated}");
    }
}

#[test]
fn explanations_reflect_the_current_state() {
    let leader = parse_status(LEADER);
    assert_eq!(
        explanation(&leader, "log_len"),
        "log_len is 2 although commit_idx is 6: entries up to 4 are in the snapshot"
    );
    for (name, expected) in [
        ("state", "2, leader: at least 2 of 3 nodes voted for node_2 in term 1"),
        ("leader", "last heard from a majority 0.0 s ago"),
        ("has_quorum", "true: node_2 and its connected partners are 2 of 3 nodes, and 2 are a majority"),
        ("partner_node_status_server_node_3:1234", "0: node_2 has no connection to node_3"),
        ("commit_idx", "node_2 knows that entries up to 6 are committed"),
        ("next_node_idx_server_node_1:1234", "the next entry to send to node_1 is 7, and the log ends at 6"),
        ("next_node_idx_server_node_3:1234", "the next entry to send to node_3 is 5, but node_3 is not connected"),
        ("match_idx_server_node_3:1234", "node_3 has acknowledged entries up to 4; the leader's log ends at 6"),
        ("leader_commit_idx", "its own commit_idx"),
    ] {
        let explanation = explanation(&leader, name);
        assert!(explanation.contains(expected), "{name}: {explanation}");
    }
    let isolated = parse_status(ISOLATED);
    for (name, expected) in [
        ("state", "before it leaves term 8"),
        ("leader", "it has not heard from one since it started"),
        ("has_quorum", "false: node_1 and its connected partners are 1 of 3 nodes, and a majority needs 2"),
        ("log_len", "all entries from 1 to 7 are in the log, none is in a snapshot yet; 1 at its end"),
        ("commit_idx", "entries up to 6 are committed; the rest of its log, up to 7@8, may or may not be committed"),
        ("last_applied", "1 behind commit_idx"),
        ("next_node_idx_count", "node_1 is a pre-candidate"),
        ("match_idx_count", "node_1 is a pre-candidate"),
    ] {
        let explanation = explanation(&isolated, name);
        assert!(explanation.contains(expected), "{name}: {explanation}");
    }
}

/// A restart resets commitIndex, although the entries may be committed and on all disks.
#[test]
fn restarted_node_does_not_call_its_entries_uncommitted() {
    let restarted = NodeStatus { commit: 0, applied: 0, leader_commit: 0, ..parse_status(ISOLATED) };

    assert_eq!(explanation(&restarted, "commit_idx"), "0: node_1 has not learned of a commit since it started");

    let with_snapshot = NodeStatus { commit: 4, applied: 4, snapshot: EntryId::new(4, 1), ..restarted.clone() };
    for status in [restarted, with_snapshot] {
        assert!(explanation(&status, "last_applied").contains("a GET here can still show"), "{status:?}");
    }
}

/// The leader may have stopped.
#[test]
fn follower_does_not_claim_that_its_leader_is_running() {
    let heard = Some(Duration::from_secs(5));
    let follower = NodeStatus { role: Role::Follower, leader: Some(NodeId(2)), heard, ..parse_status(ISOLATED) };

    let expected = "node_1 believes that node_2 is the leader, and last heard from it 5.0 s ago";
    assert_eq!(explanation(&follower, "leader"), expected);
}

/// The other two nodes may have a leader, and commit entries.
#[test]
fn isolated_node_claims_nothing_about_the_others() {
    let isolated = NodeStatus { applied: 6, ..parse_status(ISOLATED) };
    assert!(explanation(&isolated, "leader").ends_with("it has not heard from one since it started"));
    assert!(explanation(&isolated, "has_quorum").ends_with("and a majority needs 2"));
    assert!(explanation(&isolated, "last_applied").starts_with("6: the same as commit_idx"));

    let never_connected = NodeStatus { term: 0, ..isolated };
    assert_eq!(explanation(&never_connected, "raft_term"), "0: node_1 knows of no election yet");
}

#[test]
fn leader_has_no_quorum_without_replies_or_with_a_hung_disk() {
    let cluster = Cluster::of_size(3).unwrap();
    let explain_quorum = |contact_age_ms, sync_duration_ms, election_timeout_ms| {
        let status = NodeStatus {
            heard: Some(Duration::from_millis(contact_age_ms)),
            syncing: Some(Duration::from_millis(sync_duration_ms)),
            election_timeout: Some((Duration::from_millis(election_timeout_ms), Duration::MAX)),
            ..parse_status(LEADER)
        };
        let view = StatusView { status, cluster: &cluster };
        assert!(view.explain_quorum().starts_with(&view.has_quorum().to_string()));
        view.explain_quorum()
    };
    assert!(explain_quorum(5900, 900, 6000).starts_with("true"));
    assert!(explain_quorum(700, 0, 600).contains("but it has not heard from a majority for 0.7 s"));
    assert!(explain_quorum(1200, 1200, 6000).ends_with("but it has been waiting for its disk for 1.2 s"));
}

/// Each field has a well-formed explanation for every combination of role, leader and indexes.
#[test]
fn explanations_are_well_formed_in_every_state() {
    for role in Role::ALL {
        for leader in [None, Some(NodeId(1)), Some(NodeId(2))] {
            for (snapshot, last, commit) in [(0, 0, 0), (0, 3, 2), (3, 3, 3), (4, 6, 6), (1, 9, 1)] {
                let mut node_status = parse_status(if role == Role::Leader { LEADER } else { ISOLATED });
                (node_status.role, node_status.leader) = (role, leader);
                node_status.snapshot = EntryId::new(snapshot, 1);
                node_status.last = EntryId::new(last, 1);
                (node_status.log_len, node_status.commit, node_status.applied) = (last - snapshot, commit, commit);
                for (name, explanation) in json_and_explanations(&node_status).1 {
                    assert!(
                        explanation.len() > 10 && !explanation.ends_with('.') && !explanation.contains("  "),
                        "{name}: {explanation}"
                    );
                }
            }
        }
    }
}

#[test]
fn connection_between_followers_is_no_sign_of_life() {
    let peers = vec![(NodeId(2), true), (NodeId(3), true)];
    let follower = NodeStatus { role: Role::Follower, leader: Some(NodeId(2)), peers, ..parse_status(ISOLATED) };

    assert!(explanation(&follower, "partner_node_status_server_node_3:1234").contains("frozen or unplugged"));
    assert!(!explanation(&follower, "partner_node_status_server_node_2:1234").contains("Followers"));
}
