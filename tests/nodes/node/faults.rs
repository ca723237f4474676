//! Tests the faults that a client can inject into node processes. Each fault must take effect, be logged, and end on
//! time. `client fault --help` describes the fault commands. The `heal` command clears a node's network faults and
//! resumes its timers.

use std::thread;
use std::time::{Duration, Instant};

use crate::common::{SLOW_TIMERS, SLOW_TIMERS_WITH_PRE_VOTE, TestCluster, copy_program, replace_program};

/// Injects a fault, and asserts that the node accepts it.
#[track_caller]
fn inject(cluster: &TestCluster, node: usize, fault: &str) {
    let reply = cluster.inject_fault(node, fault).unwrap_or_else(|error| panic!("{fault}: {error}"));
    assert_eq!(reply, "ok fault", "{fault}");
}

/// Returns the index of the node's last log line that contains `part`.
fn last_line_index(cluster: &TestCluster, node: usize, part: &str) -> usize {
    cluster.flush_log_lines();
    cluster
        .log_lines(node)
        .iter()
        .rposition(|line| line.contains(part))
        .unwrap_or_else(|| cluster.fail(&format!("no log line contains {part}")))
}

#[test]
fn delay_preserves_order_and_affects_only_one_peer() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader();
    let [delayed_follower, normal_follower] = cluster.other_nodes(leader)[..] else { panic!() };
    inject(&cluster, leader, &format!("delay {delayed_follower} 700ms"));
    let texts: Vec<String> = (0..20).map(|n| format!("\"string {n}\"")).collect();
    texts.iter().for_each(|text| _ = cluster.append(text.trim_matches('"')));
    let log = cluster.wait_for_equal_logs();
    assert!(log.len() == 20 && log.iter().zip(&texts).all(|(line, text)| line.ends_with(text)), "{log:?}");
    cluster.flush_log_lines();
    // For each string, returns the time between the leader's append and `node`'s append, according to the log
    // timestamps.
    let append_lags = |node: usize| {
        let appended_at = |node: usize, text: &String| {
            let mut events = cluster.events(node).into_iter().map(|event| (event.at, event.to_string()));
            events
                .find(|(_, line)| line.contains(" APPEND ") && line.contains(text))
                .map_or(Duration::ZERO, |(at, _)| at)
        };
        texts.iter().map(|text| appended_at(node, text).saturating_sub(appended_at(leader, text))).collect::<Vec<_>>()
    };
    let (delayed_lags, normal_lags) = (append_lags(delayed_follower), append_lags(normal_follower));
    assert!(delayed_lags.iter().all(|lag| *lag >= Duration::from_millis(690)), "{delayed_lags:?}");
    assert!(normal_lags.iter().filter(|lag| **lag < delayed_lags[0]).count() > 10, "{normal_lags:?}");
    assert!(
        [leader, delayed_follower].iter().all(|node| cluster.log_lines_with(*node, "TRUNCATE").is_empty()),
        "{}",
        cluster.recent_output()
    );
    // Healing a long delay must deliver the messages that are still delayed.
    inject(&cluster, leader, &format!("delay {delayed_follower} 60s"));
    cluster.append("on its way");
    inject(&cluster, leader, "heal");
    cluster.wait_for_equal_logs();
    cluster.assert_no_violations();
}

#[test]
fn one_way_cut_and_loss_drop_messages() {
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS_WITH_PRE_VOTE);
    let leader = cluster.wait_for_leader();
    let [follower_a, follower_b] = cluster.other_nodes(leader)[..] else { panic!() };
    // Drop the followers' acknowledgements. The followers receive the entry, but the leader must not count it as
    // replicated.
    inject(&cluster, leader, &format!("cut --from {follower_a} {follower_b}"));
    let entry = cluster.next_entry_id(leader);
    let mut client = cluster.connect_or_fail(leader);
    client.send("append \"nobody says yes\"").unwrap();
    [follower_a, follower_b].iter().for_each(|node| cluster.wait_for_log_lines(*node, "nobody says yes", 1));
    cluster.wait_for_log_lines(leader, "no majority has answered", 1);
    cluster.flush_log_lines();
    assert!(cluster.log_lines_with(leader, &format!("REPLICATED {entry} ")).is_empty(), "{}", cluster.recent_output());
    inject(&cluster, leader, "heal");

    // Now drop the leader's messages to one follower. That follower's election timer must fire.
    for (fault, loss_rate) in [("cut --to", ""), ("loss", " 100%")] {
        let leader = cluster.wait_for_leader();
        let follower = cluster.other_nodes(leader)[0];
        cluster.flush_log_lines();
        let count_before = cluster.log_lines_with(follower, "follower -> pre-candidate").len();
        inject(&cluster, leader, &format!("{fault} {follower}{loss_rate}"));
        cluster.wait_for_log_lines(follower, "follower -> pre-candidate", count_before + 1);
        // Heal twice. The second `heal` must report that no fault is left.
        for line in ["heal: faults cleared on links to node_", "heal: there is nothing to heal"] {
            let count_before = cluster.log_lines_with(leader, line).len();
            inject(&cluster, leader, "heal");
            cluster.wait_for_log_lines(leader, line, count_before + 1);
        }
        cluster.append("all is well");
        cluster.wait_for_equal_logs();
    }
    cluster.assert_no_violations();
}

/// A node logs only the first reason why a peer is offline. So only node 1 gets the fault: if node 2 cut the link
/// first, node 1 could report a closed connection instead.
#[test]
fn cut_is_logged_as_the_reason_why_a_peer_is_offline() {
    let cluster = TestCluster::start(2);
    cluster.wait_for_log_lines(1, "node_2 connected", 1);
    inject(&cluster, 1, "cut 2");
    cluster.wait_for_log_lines(1, "node_2 offline: cut by a fault", 1);
}

/// Tests the commands that control message delivery by hand:
///
/// - `hold` starts queueing the messages to a peer.
/// - `pass` delivers the queued messages.
/// - `lose` drops the queued messages.
/// - `flow` delivers the queued messages and stops queueing.
///
/// The timers are off for most of the test, so that no heartbeat or election interferes.
#[test]
fn held_messages_wait_for_a_delivery_command() {
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    let leader = cluster.wait_for_leader();
    cluster.append("before");
    cluster.wait_for_equal_logs();
    let [follower_a, follower_b] = cluster.other_nodes(leader)[..] else { panic!() };
    (1..=3).for_each(|node| inject(&cluster, node, "timer off"));
    inject(&cluster, leader, &format!("hold {follower_a} {follower_b}"));
    let active_faults = cluster.request(leader, "faults").unwrap();
    assert_eq!(active_faults, [&format!("fault hold {follower_a} {follower_b}"), "fault timer off", "end-of-faults"]);

    let mut client = cluster.connect_or_fail(leader);
    client.send("append \"held\"").unwrap();
    cluster.wait_for_log_lines(leader, "\"held\" from client", 1);
    cluster.flush_log_lines();
    assert!(
        [follower_a, follower_b].iter().all(|node| cluster.log_lines_with(*node, "\"held\"").is_empty()),
        "{}",
        cluster.recent_output()
    );
    inject(&cluster, follower_a, &format!("hold {leader}"));
    inject(&cluster, leader, &format!("pass {follower_a}"));
    cluster.wait_for_log_lines(follower_a, "\"held\" from leader", 1);
    // The follower's acknowledgement is now held. Wait longer than the election timeout and the peer reply timeout, to
    // check that nothing is committed and no timeout fires.
    thread::sleep(Duration::from_millis(2200));
    cluster.flush_log_lines();
    assert!(
        cluster.log_lines_with(leader, "COMMIT").iter().all(|line| !line.contains("\"held\"")),
        "{}",
        cluster.recent_output()
    );
    inject(&cluster, follower_a, &format!("pass {leader}"));
    assert!(client.read_line().unwrap().starts_with("ok "), "{}", cluster.recent_output());
    cluster.flush_log_lines();
    assert!(cluster.log_lines_with(follower_b, "\"held\"").is_empty(), "{}", cluster.recent_output());
    assert!((1..=3).all(|node| cluster.log_lines_with(node, " lost: ").is_empty()), "{}", cluster.recent_output());
    assert!(
        [follower_a, follower_b].iter().all(|node| cluster.log_lines_with(*node, "-> candidate").is_empty()),
        "{}",
        cluster.recent_output()
    );

    // Drop the messages that carry two new entries. The leader detects the loss with its next heartbeat, and resends
    // each entry in a separate message, so keep delivering messages until both entries arrive.
    client.send("append \"one\"\nappend \"two\"").unwrap();
    cluster.wait_for_log_lines(leader, "\"two\" from client", 1);
    inject(&cluster, leader, &format!("lose {follower_a}"));
    inject(&cluster, leader, "timer on");
    cluster.wait_until("both entries arrive", || {
        inject(&cluster, leader, &format!("pass {follower_a}"));
        inject(&cluster, follower_a, &format!("pass {leader}"));
        cluster.log_lines_with(follower_a, "\"two\" from leader").pop()
    });
    inject(&cluster, follower_a, &format!("flow {leader}"));
    let reply = client.read_line().unwrap();
    let Some(entry_id) = reply.strip_prefix("ok ") else { cluster.fail(&reply) };
    cluster.wait_for_log_lines(leader, &format!("REPLICATED {entry_id} on node_{follower_a}: "), 1);

    (1..=3).for_each(|node| inject(&cluster, node, "heal"));
    let heal_message = format!("heal: faults cleared on links to node_{follower_a}, node_{follower_b}");
    cluster.wait_for_log_lines(leader, &heal_message, 1);
    cluster.wait_for_log_lines(follower_b, "heal: timers resumed", 1);
    assert_eq!(cluster.request(leader, "faults").unwrap(), ["end-of-faults"]);
    assert_eq!(cluster.wait_for_equal_logs().len(), 4);
    cluster.assert_no_violations();
}

/// The vote is held back, so the candidate gets no reply and reconnects to the voter. The vote must still arrive when
/// it is released.
#[test]
fn held_vote_survives_reconnection_of_candidate() {
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    let leader = cluster.wait_for_leader();
    let [candidate, voter] = cluster.other_nodes(leader)[..] else { panic!() };
    (1..=3).for_each(|node| inject(&cluster, node, "timer off"));
    [leader, voter].iter().for_each(|node| inject(&cluster, *node, &format!("hold {candidate}")));
    // Trigger an election, and repeat it if the candidate is still connected after 8 s. The connection stays open if an
    // earlier message from the voter arrives after the vote request, because the candidate treats that message as a
    // reply.
    let mut triggered_at: Option<Instant> = None;
    cluster.wait_until("the candidate drops its connection to the voter", || {
        let is_disconnected = !cluster.log_lines_with(candidate, &format!("node_{voter} lost: no answer")).is_empty();
        if !is_disconnected && triggered_at.is_none_or(|triggered_at| triggered_at.elapsed() > Duration::from_secs(8)) {
            inject(&cluster, candidate, "timeout");
            triggered_at = Some(Instant::now());
        }
        is_disconnected.then_some(())
    });
    cluster.wait_for_log_lines(candidate, &format!("node_{voter} connected"), 2);
    cluster.flush_log_lines();
    assert!(cluster.log_lines_with(candidate, "candidate -> leader").is_empty(), "{}", cluster.recent_output());
    inject(&cluster, voter, &format!("pass {candidate}"));
    cluster.wait_for_log_lines(candidate, "candidate -> leader", 1);
    (1..=3).for_each(|node| inject(&cluster, node, "heal"));
    cluster.append("all is well");
    cluster.wait_for_equal_logs();
    cluster.assert_no_violations();
}

/// The node must log a fault, and reply to the fault command, before the fault takes effect.
#[test]
fn fault_is_logged_before_its_effect() {
    let mut cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let follower = cluster.other_nodes(cluster.wait_for_leader())[0];
    cluster.append("heard");
    cluster.wait_for_equal_logs();
    inject(&cluster, follower, "timeout");
    cluster.wait_for_log_lines(follower, "follower -> candidate", 1);
    let fault_line = last_line_index(&cluster, follower, "FAULT      timeout: the election timer fires now");
    assert!(fault_line < last_line_index(&cluster, follower, "follower -> candidate"), "{}", cluster.recent_output());
    inject(&cluster, follower, "crash");
    assert_eq!(cluster.wait_for_exit(follower).code(), Some(137));
    let last_line = cluster.log_lines(follower).pop().unwrap_or_default();
    assert!(last_line.ends_with("FAULT      crash: the process dies, as by kill -9"), "{last_line}");
    assert!(cluster.stderr_lines(follower).is_empty(), "{}", cluster.recent_output());
}

#[test]
fn paused_node_does_nothing_until_pause_ends() {
    // Only node 1 can become the leader until it is paused, because the timers of the other nodes are off.
    let mut cluster = TestCluster::new_stopped(3, &[]);
    let paused_leader = 1;
    for follower in [2, 3] {
        cluster.start_node(follower);
        cluster.wait_until("the timers are off", || cluster.inject_fault(follower, "timer off").ok());
    }
    cluster.start_node(paused_leader);
    cluster.append("before");
    cluster.wait_for_equal_logs();

    let started_at = Instant::now();
    inject(&cluster, paused_leader, "pause 4s");
    assert!(started_at.elapsed() < Duration::from_secs(4), "the reply must be sent before the pause");
    for follower in [2, 3] {
        inject(&cluster, follower, "timer on");
    }

    // The kernel accepts the connection, but the node does not reply until the pause is over.
    let mut client = cluster.connect_or_fail(paused_leader);
    client.send("status").unwrap();
    assert!(client.read_line().unwrap().starts_with("status node="));
    assert!(started_at.elapsed() >= Duration::from_secs(4), "the node replied while it was paused");
    cluster.append("behind");
    assert_eq!(cluster.wait_for_equal_logs().len(), 2);
    let pause_line = last_line_index(&cluster, paused_leader, "FAULT      pause 4s: the node is frozen");
    assert_eq!(
        last_line_index(&cluster, paused_leader, "FAULT      the pause is over after 4."),
        pause_line + 1,
        "the node logged while paused"
    );

    let paused_term = cluster.events(paused_leader)[pause_line].term;
    let next_leader = cluster.leaders_by_term().into_iter().find(|(term, _)| *term > paused_term);
    let Some((_, next_leader)) = next_leader else { cluster.fail("the other nodes have elected no leader") };
    assert_ne!(next_leader.0 as usize, paused_leader, "{}", cluster.recent_output());
    cluster.assert_no_violations();
}

/// `crash --for` makes the node crash and restart after a delay. On Unix, the restart reuses the process. On Linux, the
/// test also deletes the node's binary, because the restart must work after a new build has replaced that file.
#[test]
fn timed_crash_keeps_data_and_clears_other_faults() {
    let mut cluster = TestCluster::new_stopped(3, &[]);
    let binary = cluster.data_dir(1).with_file_name("program").with_extension(std::env::consts::EXE_EXTENSION);
    copy_program("node", &binary);
    for node in 1..=3 {
        let command = replace_program(&binary.display().to_string(), &[], &cluster.node_command(node));
        cluster.start_node_with(node, command);
    }
    let leader = cluster.wait_for_leader();
    cluster.append("kept");
    if cfg!(target_os = "linux") {
        std::fs::remove_file(&binary).unwrap();
    }
    let term = cluster.status(leader).unwrap().term;
    let [follower_a, follower_b] = cluster.other_nodes(leader)[..] else { panic!() };
    inject(&cluster, leader, &format!("cut {follower_a} {follower_b}"));
    let started_at = Instant::now();
    inject(&cluster, leader, "crash --for 3s");
    // The node must release its port, although its process still exists.
    cluster.wait_until("the port is closed", || cluster.connect(leader).is_err().then_some(()));
    assert!(
        std::net::TcpListener::bind(cluster.address(leader)).is_ok() || started_at.elapsed() > Duration::from_secs(3)
    );
    cluster.append("without it");
    let status = cluster.wait_until("the node has restarted", || cluster.status(leader));
    assert!(started_at.elapsed() >= Duration::from_secs(3) && status.uptime < started_at.elapsed());
    assert!(status.term >= term);
    #[cfg(unix)] // on Windows the node restarts in a new process
    assert_eq!(cluster.take_exit_status(leader), None);
    assert_eq!(cluster.wait_for_equal_logs().len(), 2, "the crash must clear the cut");
    let start_line = last_line_index(&cluster, leader, " START ");
    assert_eq!(start_line, last_line_index(&cluster, leader, "FAULT      crash --for 3s: the node is killed") + 1);
    assert!(last_line_index(&cluster, leader, "the crash is over: back from the disk after 3.000 s") > start_line);
    // A restarted node must accept further crashes. Finally, `stop` closes the node's standard input, which must end
    // the process even while it is waiting to restart.
    inject(&cluster, leader, "crash --for 100ms");
    cluster.wait_for_log_lines(leader, " START ", 3);
    cluster.wait_until("the node has restarted", || cluster.status(leader));
    inject(&cluster, leader, "crash --for 60s");
    cluster.wait_until("the port is closed", || cluster.connect(leader).is_err().then_some(()));
    // On Windows, each restart creates a new process. `stop` waits for the last one to close its output, but returns
    // the exit code of the first one, which crashed with code 137.
    assert_eq!(cluster.stop(leader).code(), Some(if cfg!(windows) { 137 } else { 0 }));
    cluster.assert_no_violations();
}
