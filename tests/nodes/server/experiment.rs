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
struct Settled {
    leader: usize,
    term: u64,
    commit: u64,
}

impl Experiment {
    /// Waits until the nodes that run have one leader, see who is gone, and have all entries.
    fn settled(&self, what: &str) -> Settled {
        let running = self.lab.running();
        self.lab.wait_until(what, || {
            let statuses = running.iter().map(|node| self.lab.status(*node)).collect::<Option<Vec<_>>>()?;
            let leader = statuses.iter().find(|status| status.role == Role::Leader)?;
            let is_up = |node: u64| running.contains(&(node as usize));
            let agree = statuses.iter().all(|status| {
                let indexes = [status.last.index, status.applied, status.commit, status.leader_commit];
                (status.leader, status.term) == (Some(leader.node), leader.term)
                    && indexes == [leader.commit; 4]
                    && status.peers.iter().all(|(node, up)| *up == is_up(node.0))
            });
            let known = leader.progress.iter().filter(|(node, ..)| is_up(node.0));
            let is_known =
                known.into_iter().all(|(_, next, matched)| (*next, *matched) == (leader.commit + 1, leader.commit));
            let settled = Settled { leader: leader.node.0 as usize, term: leader.term, commit: leader.commit };
            (agree && is_known && leader.commit > 0).then_some(settled)
        })
    }

    /// A PUT or an APPEND is one entry more, on all nodes, in the same term.
    fn write(&self, node: usize, kind: &str, value: &str, before: Settled, list: &str) -> Settled {
        self.web.post(node, "/keys/a", &format!(r#"{{"type": "{kind}", "value": {value}}}"#)).expect(204);
        let after = self.settled("the write is everywhere");
        assert_eq!(after, Settled { commit: before.commit + 1, ..before });
        self.lists(list);
        after
    }

    #[track_caller]
    fn lists(&self, list: &str) {
        for node in self.lab.running() {
            assert_eq!(self.web.get(node, "/keys/a").expect(200).body, format!("{list}\n"), "node {node}");
        }
    }
}

#[test]
fn the_reports_experiment() {
    let lab = Lab::start_with(3, &CALM);
    let web = Web::start(&lab, &["--timeout", "20"]);
    let mut experiment = Experiment { lab, web };

    // Tasks 2.1 to 2.3: one leader, the same for all; the log holds the no-op of its term. (The report's log_len fell
    // back after the APPEND, because PySyncObj compacted.)
    let first = experiment.settled("the first leader");
    let old = first.leader;
    let put = experiment.write(old, "PUT", r#"["cat", "dog"]"#, first, r#"["cat","dog"]"#);
    let appended = experiment.write(old, "APPEND", r#"["mouse"]"#, put, r#"["cat","dog","mouse"]"#);
    // Task 2.4: a GET changes nothing at all.
    experiment.web.get(old, "/keys/a?consistency=linearizable").expect(200);
    assert_eq!(experiment.settled("as before"), appended);

    // Task 3.1: without its leader the cluster elects another in a newer term, which begins with a no-op.
    experiment.lab.kill(old);
    let second = experiment.settled("another leader");
    let noops = second.commit - appended.commit;
    assert!(noops >= 1 && noops <= second.term - first.term, "a no-op for each term that had a leader: {noops}");
    // Task 3.2: a PUT on the new leader; the old one comes back as a follower and gets what it missed.
    let third = experiment.write(second.leader, "PUT", r#"["bird"]"#, second, r#"["bird"]"#);
    experiment.lab.start_node(old);
    // Task 3.3: neither the PUT nor the restart began an election.
    assert_eq!(experiment.settled("the old leader has caught up"), third);
    experiment.lists(r#"["bird"]"#);

    // Task 3.4: first a follower stops. The leader and the other are a majority, so nothing changes.
    let [stopped, last] = experiment.lab.others(third.leader)[..] else { panic!() };
    experiment.lab.kill(stopped);
    assert_eq!(experiment.settled("two of three"), third);
    // Then the leader stops: the last node has no quorum and no leader. (In the report it calls itself the leader. Here
    // a leader without a majority steps down, and a pre-vote comes before the term is raised.)
    experiment.lab.kill(third.leader);
    let alone = experiment.lab.wait_until("it is alone, and would stand for election", || {
        Some(experiment.web.status(last)).filter(|status| number(status, "state") == 1)
    });
    assert_eq!((member(&alone, "leader"), member(&alone, "has_quorum")), (Some(Json::Null), Some(Json::Bool(false))));
    assert_eq!((number(&alone, "raft_term"), number(&alone, "commit_idx")), (third.term, third.commit));

    // Task 3.5: GET reads its own committed state; PUT and APPEND find no leader.
    let hasty = Web::start(&experiment.lab, &["--timeout", "0.3"]);
    for kind in ["PUT", "APPEND"] {
        let refused = hasty.post(last, "/keys/a", &format!(r#"{{"type":"{kind}","value":["x"]}}"#)).expect(503);
        assert_eq!(member(&refused.json(), "may_still_happen"), Some(Json::Bool(false)), "{}", refused.body);
    }
    hasty.get(last, "/keys/a?consistency=linearizable").expect(503);
    experiment.lists(r#"["bird"]"#);

    // Task 3.6: all come back, elect a leader in a newer term, and have the same entries.
    experiment.lab.start_node(stopped);
    experiment.lab.start_node(third.leader);
    let after = experiment.settled("all three are back");
    assert!(after.term > third.term && after.commit > third.commit, "the no-op of the new leader: {after:?}");
    experiment.write(stopped, "APPEND", r#"["fish"]"#, after, r#"["bird","fish"]"#);
}
