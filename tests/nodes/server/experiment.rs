//! Runs tasks 2 and 3 of the key/value assignment over HTTP, against node processes. The tasks cover writes
//! and reads, a leader failure, and the loss of the majority.
//!
//! The course's report on these tasks used the PySyncObj library. Comments note where our results differ from that
//! report. The status fields are tested in `client/server/status_tests.rs`.

use crate::common::web::json::Json;
use crate::common::web::{WebServer, json_member, json_number};
use crate::common::{SLOW_TIMERS, TestCluster};
use raft_lab::types::Role;

struct Experiment {
    cluster: TestCluster,
    web: WebServer,
}

/// The state on which all running nodes agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct StableState {
    leader: usize,
    term: u64,
    commit: u64,
}

impl Experiment {
    /// Waits until the running nodes have the same leader, have detected all stopped nodes, and have applied all
    /// entries.
    fn wait_until_stable(&self, description: &str) -> StableState {
        let running = self.cluster.running_nodes();
        self.cluster.wait_until(description, || {
            let statuses = running.iter().map(|node| self.cluster.status(*node)).collect::<Option<Vec<_>>>()?;
            let leader = statuses.iter().find(|status| status.role == Role::Leader)?;
            let is_up = |node: u64| running.contains(&(node as usize));
            let statuses_agree = statuses.iter().all(|status| {
                let indexes = [status.last.index, status.applied, status.commit, status.leader_commit];
                (status.leader, status.term) == (Some(leader.node), leader.term)
                    && indexes == [leader.commit; 4]
                    && status.peers.iter().all(|(node, up)| *up == is_up(node.0))
            });
            let progress_of_running_nodes = leader.progress.iter().filter(|(node, ..)| is_up(node.0));
            let is_replicated = progress_of_running_nodes
                .into_iter()
                .all(|(_, next, matched)| (*next, *matched) == (leader.commit + 1, leader.commit));
            let state = StableState { leader: leader.node.0 as usize, term: leader.term, commit: leader.commit };
            (statuses_agree && is_replicated && leader.commit > 0).then_some(state)
        })
    }

    /// Sends a PUT or an APPEND for the key `a` to `node`. Asserts that the write adds one entry on all nodes without
    /// an election, and that the key's value is then `expected_list`. Returns the new state.
    fn write_and_verify(
        &self,
        node: usize,
        request_type: &str,
        value: &str,
        before: StableState,
        expected_list: &str,
    ) -> StableState {
        self.web
            .post(node, "/keys/a", &format!(r#"{{"type": "{request_type}", "value": {value}}}"#))
            .expect_status(204);
        let after = self.wait_until_stable("all nodes have the write");
        assert_eq!(after, StableState { commit: before.commit + 1, ..before });
        self.assert_list_on_all_nodes(expected_list);
        after
    }

    #[track_caller]
    fn assert_list_on_all_nodes(&self, expected_list: &str) {
        for node in self.cluster.running_nodes() {
            assert_eq!(
                self.web.get(node, "/keys/a?consistency=local").expect_status(200).body,
                format!("{expected_list}\n"),
                "node {node}"
            );
        }
    }
}

#[test]
fn key_value_store_survives_failover_and_quorum_loss() {
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    let web = WebServer::start(&cluster, &["--timeout", "20"]);
    let mut experiment = Experiment { cluster, web };

    // Tasks 2.1 to 2.3: elect a leader, and send a PUT and an APPEND. Each write adds one log entry. In the course's
    // report, the log became shorter after the APPEND, because PySyncObj compacted it.
    let initial = experiment.wait_until_stable("the first leader is elected");
    let old_leader = initial.leader;
    let after_put = experiment.write_and_verify(old_leader, "PUT", r#"["cat", "dog"]"#, initial, r#"["cat","dog"]"#);
    let after_append =
        experiment.write_and_verify(old_leader, "APPEND", r#"["mouse"]"#, after_put, r#"["cat","dog","mouse"]"#);
    // Task 2.4: a GET changes no state.
    experiment.web.get(old_leader, "/keys/a").expect_status(200);
    assert_eq!(experiment.wait_until_stable("the cluster is stable after the read"), after_append);

    // Task 3.1: kill the leader. The cluster elects a new leader in a later term, and that leader commits a no-op.
    experiment.cluster.kill(old_leader);
    let after_failover = experiment.wait_until_stable("a new leader is elected");
    let noop_count = after_failover.commit - after_append.commit;
    assert!(
        noop_count >= 1 && noop_count <= after_failover.term - initial.term,
        "expected at least one no-op, and at most one per new term, got {noop_count}"
    );
    // Task 3.2: send a PUT to the new leader. Then restart the old leader, which becomes a follower and catches up.
    let after_second_put =
        experiment.write_and_verify(after_failover.leader, "PUT", r#"["bird"]"#, after_failover, r#"["bird"]"#);
    experiment.cluster.start_node(old_leader);
    // Task 3.3: neither the PUT nor the restart has caused an election.
    assert_eq!(experiment.wait_until_stable("the old leader has caught up"), after_second_put);
    experiment.assert_list_on_all_nodes(r#"["bird"]"#);

    // Task 3.4: stop a follower. The other two nodes are still a majority, so nothing changes.
    let [stopped_follower, survivor] = experiment.cluster.other_nodes(after_second_put.leader)[..] else { panic!() };
    experiment.cluster.kill(stopped_follower);
    assert_eq!(experiment.wait_until_stable("the two remaining nodes are stable"), after_second_put);
    // Then stop the leader. The surviving follower has no quorum and no leader, and each failed election raises
    // its term.
    experiment.cluster.kill(after_second_put.leader);
    let survivor_status = experiment.cluster.wait_until("the survivor is a candidate", || {
        // The status field `state` is 1 for a candidate.
        Some(experiment.web.node_status(survivor)).filter(|status| json_number(status, "state") == 1)
    });
    assert_eq!(
        (json_member(&survivor_status, "leader"), json_member(&survivor_status, "has_quorum")),
        (Some(Json::Null), Some(Json::Bool(false)))
    );
    assert!(json_number(&survivor_status, "raft_term") > after_second_put.term);
    assert_eq!(json_number(&survivor_status, "commit_idx"), after_second_put.commit);

    // Task 3.5: PUT, APPEND and GET fail, because there is no leader. A local read still returns the
    // survivor's committed state.
    let short_timeout_web = WebServer::start(&experiment.cluster, &["--timeout", "0.3"]);
    for request_type in ["PUT", "APPEND"] {
        let response = short_timeout_web
            .post(survivor, "/keys/a", &format!(r#"{{"type":"{request_type}","value":["x"]}}"#))
            .expect_status(503);
        assert_eq!(json_member(&response.json(), "may_still_happen"), Some(Json::Bool(false)), "{}", response.body);
    }
    short_timeout_web.get(survivor, "/keys/a").expect_status(503);
    experiment.assert_list_on_all_nodes(r#"["bird"]"#);

    // Task 3.6: restart both stopped nodes. The cluster elects a leader in a later term, and all logs are equal again.
    experiment.cluster.start_node(stopped_follower);
    experiment.cluster.start_node(after_second_put.leader);
    let after_restart = experiment.wait_until_stable("all three nodes are running again");
    assert!(
        after_restart.term > after_second_put.term && after_restart.commit > after_second_put.commit,
        "expected a new term and its no-op: {after_restart:?}"
    );
    experiment.write_and_verify(stopped_follower, "APPEND", r#"["fish"]"#, after_restart, r#"["bird","fish"]"#);
}
