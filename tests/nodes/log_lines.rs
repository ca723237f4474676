//! Tests the log output of real nodes: each line must match the node's role, elections must be logged with correct
//! times, and repeated events must not flood the output.

use std::time::Duration;

use raft_lab::event::{Event, EventKind, Reason};

use crate::common::{LabCluster, VERY_SLOW_TIMERS};

/// Sends three appends to each follower. A follower logs the first redirect, and later logs a count of the others.
fn append_via_followers(lab: &LabCluster, text: &str) {
    for follower in lab.running_nodes().into_iter().filter(|node| lab.leader() != Some(*node)) {
        (0..3).for_each(|_| drop(lab.request(follower, &format!("append {text:?}"))));
    }
}

/// Triggers the node's election timeout until it becomes leader.
fn make_leader(lab: &LabCluster, node: usize) {
    lab.wait_until("the node is elected", || {
        let is_leader = lab.leader() == Some(node);
        if !is_leader {
            lab.inject_fault(node, "timeout").ok()?;
        }
        is_leader.then_some(())
    });
}

/// Performs the four runs of the lab assignment: a typical run, a dead leader, a dead follower and a split vote.
#[test]
fn log_lines_match_node_role_in_all_four_lab_runs() {
    let mut lab = LabCluster::start_with(3, &VERY_SLOW_TIMERS);
    let old_leader = lab.wait_for_leader();
    let [new_leader, follower] = lab.other_nodes(old_leader)[..] else { panic!() };
    lab.append("typical run");
    lab.wait_for_equal_logs();

    append_via_followers(&lab, "x");
    lab.kill(old_leader);
    lab.inject_fault(follower, "timer off").unwrap();
    make_leader(&lab, new_leader);
    lab.inject_fault(follower, "timer on").unwrap();
    lab.append("dead leader");
    lab.start_node(old_leader);
    lab.wait_for_equal_logs();
    for node in [new_leader, follower] {
        let summary = format!("redirected to node_{old_leader} (2 times since this was logged last)");
        let lines = lab.log_lines_with(node, &summary);
        assert!(matches!(&lines[..], [line] if line.contains(" FOLLOWER ")), "{lines:?}\n{}", lab.recent_output());
    }

    append_via_followers(&lab, "y");
    lab.kill(follower);
    lab.append("dead follower");
    lab.start_node(follower);
    lab.wait_for_equal_logs();

    append_via_followers(&lab, "z");
    let mut command = std::process::Command::new(crate::common::binary_path("client"));
    let output = command.args(["--cluster", &lab.peer_list(), "split-vote"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    lab.wait_for_equal_logs();
    lab.assert_no_violations();
}

#[test]
fn voter_logs_remaining_time_of_its_election_timer() {
    let mut lab = LabCluster::new_stopped(3, &[("ELECTION_TIMEOUT_MS", "60000-60001")]);
    (1..=3).for_each(|node| lab.start_node(node));
    lab.start_first_election();
    let leader = lab.wait_for_leader();
    for voter in lab.other_nodes(leader) {
        lab.wait_for_log_lines(voter, " TERM ", 1);
        let events = lab.events(voter);
        let is_term = |event: &&Event| matches!(event.fact, EventKind::Term { .. });
        let (start_event, term_event) = (&events[0], events.iter().find(is_term).unwrap());
        let text = term_event.text().to_string();
        let remaining = text.strip_prefix(&format!("t0 -> t1: node_{leader} is at t1; my own timer had "));
        let remaining: f64 =
            remaining.and_then(|remaining| remaining.strip_suffix(" s left")?.parse().ok()).expect(&text);
        // The timer starts shortly after the START line, once the disk has synced. Timestamps wrap at midnight.
        let waited = (term_event.at + Duration::from_secs(86_400) - start_event.at).as_secs_f64() % 86_400.0;
        assert!(remaining <= 60.002 && remaining + waited >= 59.99, "{text} after {waited} s");
    }
    // A node that gets the new term from the leader has missed the election, so it must not mention its timer.
    let lagging = lab.other_nodes(leader)[0];
    lab.kill(lagging);
    let next_leader = lab.other_nodes(leader)[1];
    lab.kill(leader);
    lab.start_node(leader);
    make_leader(&lab, next_leader);
    lab.start_node(lagging);
    lab.wait_for_log_lines(lagging, " TERM ", 2);
    let last = lab.log_lines_with(lagging, " TERM ").pop().unwrap();
    assert!(!last.contains("my own timer"), "{last}");
}

#[test]
fn logged_time_without_heartbeat_matches_timestamps() {
    let mut lab = LabCluster::start_with(3, &VERY_SLOW_TIMERS);
    let leader = lab.wait_for_leader();
    lab.append("x");
    lab.wait_for_equal_logs();
    // Stop all timers, so that the read causes the last heartbeat, and no follower times out on its own.
    (1..=3).for_each(|node| drop(lab.inject_fault(node, "timer off").unwrap()));
    std::thread::sleep(Duration::from_millis(600));
    let follower = lab.other_nodes(leader)[0];
    let heartbeats = lab.log_lines_with(follower, " HEARTBEAT ").len();
    lab.request(leader, "log").unwrap();
    lab.wait_for_log_lines(follower, " HEARTBEAT ", heartbeats + 1);
    lab.wait_for_log_lines(leader, "CLIENT     read: sending an extra heartbeat", 1);
    lab.kill(leader);
    lab.wait_for_log_lines(follower, " lost: ", 1);
    lab.inject_fault(follower, "timeout").unwrap();
    let is_timeout = |event: &Event| matches!(event.fact, EventKind::State { why: Reason::NoHeartbeat { .. }, .. });
    let events = lab.wait_until("the timeout is logged", || {
        let events = lab.events(follower);
        let timeout = events.iter().rposition(|event| is_timeout(event) && event.term > 0)?;
        Some(events[..=timeout].to_vec())
    });
    let [before @ .., timeout] = &events[..] else { panic!() };
    let last_heartbeat = before.iter().rfind(|event| event.fact.is_heartbeat()).unwrap();
    // Timestamps wrap at midnight.
    let millis = (timeout.at + Duration::from_secs(86_400) - last_heartbeat.at).as_millis() % 86_400_000;
    let expected = format!("no heartbeat for {}.{:03} s", millis / 1000, millis % 1000);
    assert!(timeout.to_string().ends_with(&expected), "{last_heartbeat}\n{timeout}");
}

#[test]
fn frequent_reads_do_not_flood_log_output() {
    let lab = LabCluster::start_with(3, &VERY_SLOW_TIMERS);
    let leader = lab.wait_for_leader();
    let mut client = lab.connect_or_fail(leader);
    for _ in 0..200 {
        client.send("get \"none\"\n").and_then(|()| client.read_line()).unwrap();
    }
    lab.append("last");
    lab.wait_for_log_lines(leader, "\"last\"", 1);
    assert!((1..50).contains(&lab.log_lines_with(leader, " read: ").len()), "{}", lab.recent_output());
}

#[test]
fn each_node_logs_retry_once_with_both_entry_ids() {
    let mut lab = LabCluster::start_with(3, &VERY_SLOW_TIMERS);
    let leader = lab.wait_for_leader();
    lab.wait_for_equal_logs();
    let session = lab.request(leader, "session").unwrap()[0].rsplit(' ').next().unwrap().to_string();
    let append =
        |lab: &LabCluster, number| lab.request(leader, &format!("append {session} {number} \"x\"")).unwrap().remove(0);
    let first = append(&lab, 1);
    assert_eq!(append(&lab, 1), first);
    let [lagging, restarted] = lab.other_nodes(leader)[..] else { panic!() };
    let retry = lab.status(leader).unwrap().last;
    let line = format!("CLIENT     {retry} \"x\" is skipped: a retry, already applied as {}", &first["ok ".len()..]);
    (1..=3).for_each(|node| lab.wait_for_log_lines(node, &line, 1));
    // A node logs a skipped request when it catches up. After a restart, it must not log an earlier one again.
    lab.kill(lagging);
    append(&lab, 5);
    lab.start_node(lagging);
    lab.wait_for_log_lines(lagging, "is skipped: its session must send request 2 first", 1);
    lab.kill(restarted);
    lab.start_node(restarted);
    lab.append("last");
    for node in 1..=3 {
        lab.wait_until("the last commit is logged", || {
            lab.log_lines_with(node, " COMMIT ").iter().any(|line| line.contains("\"last\"")).then_some(())
        });
        assert_eq!(lab.log_lines_with(node, &line).len(), 1, "{}", lab.recent_output());
    }
    lab.assert_no_violations();
}
