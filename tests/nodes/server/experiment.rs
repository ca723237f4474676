//! The experiment of the course's report, tasks 2 and 3, over HTTP with real processes: put, append, get, stop the
//! leader, put on the new one, restart the old one, get from it, stop two, get without a majority, restart. Where this
//! lab behaves otherwise than the report's PySyncObj, the test says why. `client/server/status_tests.rs` has the status
//! fields.

use crate::common::web::json::Json;
use crate::common::web::{Web, member, number};
use crate::common::{CALM, Lab};
use raft_lab::types::Role;

struct Experiment {
    lab: Lab,
    web: Web,
}

/// What all nodes that run agree on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct StableState {
    leader: usize,
    term: u64,
    commit: u64,
}

impl Experiment {
    /// Waits until the nodes that run have one leader, see who is gone, and have all entries.
    fn wait_until_stable(&self, description: &str) -> StableState {
        let running = self.lab.running();
        self.lab.wait_until(description, || {
            let statuses = running.iter().map(|node| self.lab.status(*node)).collect::<Option<Vec<_>>>()?;
            let leader = statuses.iter().find(|status| status.role == Role::Leader)?;
            let is_up = |node: u64| running.contains(&(node as usize));
            let agree = statuses.iter().all(|status| {
                let indexes = [status.last.index, status.applied, status.commit, status.leader_commit];
                (status.leader, status.term) == (Some(leader.node), leader.term)
                    && indexes == [leader.commit; 4]
                    && status.peers.iter().all(|(node, up)| *up == is_up(node.0))
            });
            let live_progress = leader.progress.iter().filter(|(node, ..)| is_up(node.0));
            let is_replicated = live_progress
                .into_iter()
                .all(|(_, next, matched)| (*next, *matched) == (leader.commit + 1, leader.commit));
            let state = StableState { leader: leader.node.0 as usize, term: leader.term, commit: leader.commit };
            (agree && is_replicated && leader.commit > 0).then_some(state)
        })
    }

    /// A PUT or an APPEND is one entry more, on all nodes, in the same term.
    fn write(&self, node: usize, kind: &str, value: &str, before: StableState, expected_list: &str) -> StableState {
        self.web.post(node, "/keys/a", &format!(r#"{{"type": "{kind}", "value": {value}}}"#)).expect(204);
        let after = self.wait_until_stable("the write is everywhere");
        assert_eq!(after, StableState { commit: before.commit + 1, ..before });
        self.assert_list_on_all_nodes(expected_list);
        after
    }

    #[track_caller]
    fn assert_list_on_all_nodes(&self, expected_list: &str) {
        for node in self.lab.running() {
            assert_eq!(self.web.get(node, "/keys/a").expect(200).body, format!("{expected_list}\n"), "node {node}");
        }
    }
}

#[test]
fn key_value_assignment_tasks_2_and_3() {
    let lab = Lab::start_with(3, &CALM);
    let web = Web::start(&lab, &["--timeout", "20"]);
    let mut experiment = Experiment { lab, web };

    // Tasks 2.1 to 2.3: one leader, the same for all; the log holds the no-op of its term. (The report's log_len fell
    // back after the APPEND, because PySyncObj compacted.)
    let initial = experiment.wait_until_stable("the first leader");
    let old_leader = initial.leader;
    let after_put = experiment.write(old_leader, "PUT", r#"["cat", "dog"]"#, initial, r#"["cat","dog"]"#);
    let after_append = experiment.write(old_leader, "APPEND", r#"["mouse"]"#, after_put, r#"["cat","dog","mouse"]"#);
    // Task 2.4: a GET changes nothing at all.
    experiment.web.get(old_leader, "/keys/a?consistency=linearizable").expect(200);
    assert_eq!(experiment.wait_until_stable("as before"), after_append);

    // Task 3.1: without its leader the cluster elects another in a newer term, which begins with a no-op.
    experiment.lab.kill(old_leader);
    let after_failover = experiment.wait_until_stable("another leader");
    let noops = after_failover.commit - after_append.commit;
    assert!(
        noops >= 1 && noops <= after_failover.term - initial.term,
        "a no-op for each term that had a leader: {noops}"
    );
    // Task 3.2: a PUT on the new leader; the old one comes back as a follower and gets what it missed.
    let after_second_put = experiment.write(after_failover.leader, "PUT", r#"["bird"]"#, after_failover, r#"["bird"]"#);
    experiment.lab.start_node(old_leader);
    // Task 3.3: neither the PUT nor the restart began an election.
    assert_eq!(experiment.wait_until_stable("the old leader has caught up"), after_second_put);
    experiment.assert_list_on_all_nodes(r#"["bird"]"#);

    // Task 3.4: first a follower stops. The leader and the other are a majority, so nothing changes.
    let [stopped, survivor] = experiment.lab.others(after_second_put.leader)[..] else { panic!() };
    experiment.lab.kill(stopped);
    assert_eq!(experiment.wait_until_stable("two of three"), after_second_put);
    // Then the leader stops: the last node has no quorum and no leader. (In the report it calls itself the leader. Here
    // a leader without a majority steps down, and a pre-vote comes before the term is raised.)
    experiment.lab.kill(after_second_put.leader);
    let survivor_status = experiment.lab.wait_until("it is alone, and would stand for election", || {
        Some(experiment.web.status(survivor)).filter(|status| number(status, "state") == 1)
    });
    assert_eq!(
        (member(&survivor_status, "leader"), member(&survivor_status, "has_quorum")),
        (Some(Json::Null), Some(Json::Bool(false)))
    );
    assert_eq!(
        (number(&survivor_status, "raft_term"), number(&survivor_status, "commit_idx")),
        (after_second_put.term, after_second_put.commit)
    );

    // Task 3.5: GET reads its own committed state; PUT and APPEND find no leader.
    let short_timeout_web = Web::start(&experiment.lab, &["--timeout", "0.3"]);
    for kind in ["PUT", "APPEND"] {
        let response =
            short_timeout_web.post(survivor, "/keys/a", &format!(r#"{{"type":"{kind}","value":["x"]}}"#)).expect(503);
        assert_eq!(member(&response.json(), "may_still_happen"), Some(Json::Bool(false)), "{}", response.body);
    }
    short_timeout_web.get(survivor, "/keys/a?consistency=linearizable").expect(503);
    experiment.assert_list_on_all_nodes(r#"["bird"]"#);

    // Task 3.6: all come back, elect a leader in a newer term, and have the same entries.
    experiment.lab.start_node(stopped);
    experiment.lab.start_node(after_second_put.leader);
    let after_restart = experiment.wait_until_stable("all three are back");
    assert!(
        after_restart.term > after_second_put.term && after_restart.commit > after_second_put.commit,
        "the no-op of the new leader: {after_restart:?}"
    );
    experiment.write(stopped, "APPEND", r#"["fish"]"#, after_restart, r#"["bird","fish"]"#);
}
