//! Tests the log output of node processes: each line must match the node's role, elections must be logged with correct
//! times, and repeated events must not flood the output.

use std::assert_matches;
use std::process::Stdio;
use std::time::Duration;

use raft_lab::event::{Event, EventKind, Reason};

use crate::common::{TestCluster, VERY_SLOW_TIMERS, clean_command};

/// Sends the same append three times to each follower. A follower logs the first redirect at once, and later logs one
/// summary line for the other two.
fn append_via_followers(cluster: &TestCluster, text: &str) {
    for follower in cluster.running_nodes().into_iter().filter(|node| cluster.leader() != Some(*node)) {
        (0..3).for_each(|_| drop(cluster.request(follower, &format!("append {text:?}"))));
    }
}

/// Triggers the node's election timeout until it becomes leader.
fn make_leader(cluster: &TestCluster, node: usize) {
    cluster.wait_until("the node is elected", || {
        let is_leader = cluster.leader() == Some(node);
        if !is_leader {
            cluster.inject_fault(node, "timeout").ok()?;
        }
        is_leader.then_some(())
    });
}

/// Runs the four scenarios that the course assignment shows: normal operation, a dead leader, a dead follower and a
/// split vote. `assert_no_violations` then checks each log line against the node's role.
#[test]
fn log_lines_match_node_role_in_required_scenarios() {
    let mut cluster = TestCluster::start_with(3, &VERY_SLOW_TIMERS);
    let old_leader = cluster.wait_for_leader();
    let [new_leader, follower] = cluster.other_nodes(old_leader)[..] else { panic!() };
    cluster.append("typical run");
    cluster.wait_for_equal_logs();

    append_via_followers(&cluster, "x");
    cluster.kill(old_leader);
    cluster.inject_fault(follower, "timer off").unwrap();
    make_leader(&cluster, new_leader);
    cluster.inject_fault(follower, "timer on").unwrap();
    cluster.append("dead leader");
    cluster.start_node(old_leader);
    cluster.wait_for_equal_logs();
    cluster.flush_log_lines();
    // Each redirect summary must show the role that the node had when it redirected the requests.
    for node in [new_leader, follower] {
        let summary = format!("redirected to node_{old_leader} (2 times since this was logged last)");
        let lines = cluster.log_lines_with(node, &summary);
        assert_matches!(&lines[..], [line] if line.contains(" FOLLOWER "), "{lines:?}\n{}", cluster.recent_output());
    }

    append_via_followers(&cluster, "y");
    cluster.kill(follower);
    cluster.append("dead follower");
    cluster.start_node(follower);
    cluster.wait_for_equal_logs();

    append_via_followers(&cluster, "z");
    let mut command = clean_command(crate::common::binary_path("client"));
    command.args(["--cluster", &cluster.peer_list(), "split-vote"]);
    let split_vote = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The command heals the candidates after the split vote. Start the next election without waiting for a timeout.
    for candidate in [old_leader, follower] {
        cluster.wait_for_log_lines(candidate, "heal: ", 1);
    }
    cluster.inject_fault(follower, "timeout").unwrap();
    let output = split_vote.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    cluster.wait_for_equal_logs();
    cluster.assert_no_violations();
}

#[test]
fn voter_logs_remaining_time_of_its_election_timer() {
    let mut cluster = TestCluster::new_stopped(3, &[("ELECTION_TIMEOUT_MS", "60000-60001")]);
    (1..=3).for_each(|node| cluster.start_node(node));
    cluster.start_first_election();
    let leader = cluster.wait_for_leader();
    for voter in cluster.other_nodes(leader) {
        cluster.wait_for_log_lines(voter, " TERM ", 1);
        let events = cluster.events(voter);
        let is_term_change = |event: &&Event| matches!(event.kind, EventKind::Term { .. });
        let (start_event, term_event) = (&events[0], events.iter().find(is_term_change).unwrap());
        let text = term_event.text().to_string();
        let remaining = text.strip_prefix(&format!("t0 -> t1: node_{leader} is at t1; my own timer had "));
        let remaining: f64 =
            remaining.and_then(|remaining| remaining.strip_suffix(" s left")?.parse().ok()).expect(&text);
        // The timer starts shortly after the START line, so the remaining and elapsed times must add up to at least the
        // 60 s timeout. Compute the elapsed time modulo one day, because timestamps wrap at midnight.
        let elapsed = (term_event.at + Duration::from_hours(24) - start_event.at).as_secs_f64() % 86_400.0;
        assert!(remaining <= 60.002 && remaining + elapsed >= 59.99, "{text} after {elapsed} s");
    }
    // Let one node miss the next election. It then gets the new term from the leader instead of a vote request, so its
    // TERM line must not mention its timer.
    let lagging = cluster.other_nodes(leader)[0];
    cluster.kill(lagging);
    let next_leader = cluster.other_nodes(leader)[1];
    cluster.kill(leader);
    cluster.start_node(leader);
    make_leader(&cluster, next_leader);
    cluster.start_node(lagging);
    cluster.wait_for_log_lines(lagging, " TERM ", 2);
    let last_term_line = cluster.log_lines_with(lagging, " TERM ").pop().unwrap();
    assert!(!last_term_line.contains("my own timer"), "{last_term_line}");
}

#[test]
fn logged_time_since_last_heartbeat_matches_timestamps() {
    let mut cluster = TestCluster::start_with(3, &VERY_SLOW_TIMERS);
    let leader = cluster.wait_for_leader();
    cluster.append("x");
    cluster.wait_for_equal_logs();
    // Stop all timers, so that there are no periodic heartbeats or spontaneous elections. The `log` read below then
    // triggers the follower's last heartbeat.
    (1..=3).for_each(|node| drop(cluster.inject_fault(node, "timer off").unwrap()));
    // A node does not log extra heartbeats during a burst of them. A gap of more than 500 ms ends any burst.
    std::thread::sleep(Duration::from_millis(600));
    let follower = cluster.other_nodes(leader)[0];
    cluster.flush_log_lines();
    let heartbeat_count = cluster.log_lines_with(follower, " HEARTBEAT ").len();
    cluster.request(leader, "log").unwrap();
    cluster.wait_for_log_lines(follower, " HEARTBEAT ", heartbeat_count + 1);
    cluster.wait_for_log_lines(leader, "CLIENT     read: sending an extra heartbeat", 1);
    cluster.kill(leader);
    cluster.wait_for_log_lines(follower, " lost: ", 1);
    cluster.inject_fault(follower, "timeout").unwrap();
    let is_timeout = |event: &Event| matches!(event.kind, EventKind::State { why: Reason::NoHeartbeat { .. }, .. });
    let events = cluster.wait_until("the timeout is logged", || {
        let events = cluster.events(follower);
        let timeout = events.iter().rposition(|event| is_timeout(event) && event.term > 0)?;
        Some(events[..=timeout].to_vec())
    });
    let [earlier_events @ .., timeout] = &events[..] else { panic!() };
    let last_heartbeat = earlier_events.iter().rfind(|event| event.kind.is_heartbeat()).unwrap();
    // Compute the difference modulo one day, because timestamps wrap at midnight.
    let millis = (timeout.at + Duration::from_hours(24) - last_heartbeat.at).as_millis() % 86_400_000;
    let expected = format!("no heartbeat for {}.{:03} s", millis / 1000, millis % 1000);
    assert!(timeout.to_string().ends_with(&expected), "{last_heartbeat}\n{timeout}");
}

#[test]
fn frequent_reads_do_not_flood_log_output() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader();
    let mut client = cluster.connect_or_fail(leader);
    for _ in 0..200 {
        client.send("get \"none\"\n").and_then(|()| client.read_line()).unwrap();
    }
    cluster.append("last");
    cluster.wait_for_log_lines(leader, "\"last\"", 1);
    assert!((1..50).contains(&cluster.log_lines_with(leader, " read: ").len()), "{}", cluster.recent_output());
}

#[test]
fn retried_append_is_logged_once_with_both_entry_ids() {
    let mut cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader();
    cluster.wait_for_equal_logs();
    let session = cluster.request(leader, "session").unwrap()[0].rsplit(' ').next().unwrap().to_string();
    let append = |cluster: &TestCluster, seq| {
        cluster.request(leader, &format!("append {session} {seq} \"x\"")).unwrap().remove(0)
    };
    let first_reply = append(&cluster, 1);
    assert_eq!(append(&cluster, 1), first_reply);
    let [lagging, restarted] = cluster.other_nodes(leader)[..] else { panic!() };
    let retry_entry = cluster.status(leader).unwrap().last;
    let retry_message = format!(
        "CLIENT     {retry_entry} \"x\" is skipped: a retry, already applied as {}",
        &first_reply["ok ".len()..]
    );
    (1..=3).for_each(|node| cluster.wait_for_log_lines(node, &retry_message, 1));
    // Sequence number 5 is out of order, so the nodes skip the request. A lagging node must log the skip when it
    // catches up. A restarted node must not log the earlier retry a second time.
    cluster.kill(lagging);
    append(&cluster, 5);
    cluster.start_node(lagging);
    cluster.wait_for_log_lines(lagging, "is skipped: out of order (expected request 2 of this session)", 1);
    cluster.kill(restarted);
    cluster.start_node(restarted);
    cluster.append("last");
    for node in 1..=3 {
        cluster.wait_until("the last commit is logged", || {
            cluster.log_lines_with(node, " COMMIT ").iter().any(|line| line.contains("\"last\"")).then_some(())
        });
        assert_eq!(cluster.log_lines_with(node, &retry_message).len(), 1, "{}", cluster.recent_output());
    }
    cluster.assert_no_violations();
}
