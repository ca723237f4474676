//! Tests the faults that a client can inject into real nodes. Each fault must take effect, be logged, and end on time.
//! `client/docs/faults.md` describes the fault commands.

use std::thread;
use std::time::{Duration, Instant};

use crate::common::{LabCluster, SLOW_TIMERS, copy_program, replace_program};

/// Injects a fault, and asserts that the node accepts it.
#[track_caller]
fn inject(lab: &LabCluster, node: usize, fault: &str) {
    let reply = lab.inject_fault(node, fault).unwrap_or_else(|error| panic!("{fault}: {error}"));
    assert_eq!(reply, "ok fault", "{fault}");
}

/// Returns the index of the node's last log line that contains `part`.
fn last_line_index(lab: &LabCluster, node: usize, part: &str) -> usize {
    lab.log_lines(node)
        .iter()
        .rposition(|line| line.contains(part))
        .unwrap_or_else(|| lab.fail(&format!("no log line contains {part}")))
}

#[test]
fn delay_preserves_order_and_affects_only_one_peer() {
    let lab = LabCluster::start_with(3, &SLOW_TIMERS);
    let leader = lab.wait_for_leader();
    let [slow, fast] = lab.other_nodes(leader)[..] else { panic!() };
    inject(&lab, leader, &format!("delay {slow} 700ms"));
    let texts: Vec<String> = (0..20).map(|n| format!("\"string {n}\"")).collect();
    texts.iter().for_each(|text| _ = lab.append(text.trim_matches('"')));
    let log = lab.wait_for_equal_logs();
    assert!(log.len() == 20 && log.iter().zip(&texts).all(|(line, text)| line.ends_with(text)), "{log:?}");
    // Returns how much later than the leader a node appended each string, according to the log timestamps.
    let delays = |node: usize| {
        let appended_at = |node: usize, text: &String| {
            let mut events = lab.events(node).into_iter().map(|event| (event.at, event.to_string()));
            events
                .find(|(_, line)| line.contains(" APPEND ") && line.contains(text))
                .map_or(Duration::ZERO, |(at, _)| at)
        };
        texts.iter().map(|text| appended_at(node, text).saturating_sub(appended_at(leader, text))).collect::<Vec<_>>()
    };
    let (slow_delays, fast_delays) = (delays(slow), delays(fast));
    assert!(slow_delays.iter().all(|delay| *delay >= Duration::from_millis(690)), "{slow_delays:?}");
    assert!(fast_delays.iter().filter(|delay| **delay < slow_delays[0]).count() > 10, "{fast_delays:?}");
    assert!(
        [leader, slow].iter().all(|node| lab.log_lines_with(*node, "TRUNCATE").is_empty()),
        "{}",
        lab.recent_output()
    );
    // When a delay ends, all delayed messages arrive.
    inject(&lab, leader, &format!("delay {slow} 60s"));
    lab.append("on its way");
    inject(&lab, leader, "heal");
    lab.wait_for_equal_logs();
    lab.assert_no_violations();
}

#[test]
fn one_way_cut_and_loss_drop_messages() {
    let lab = LabCluster::start_with(3, &SLOW_TIMERS);
    let leader = lab.wait_for_leader();
    let [a, b] = lab.other_nodes(leader)[..] else { panic!() };
    // The leader drops the followers' acknowledgements, so the entry does not count as replicated.
    inject(&lab, leader, &format!("cut --from {a} {b}"));
    let mut client = lab.connect_or_fail(leader);
    client.send("append \"nobody says yes\"").unwrap();
    [a, b].iter().for_each(|node| lab.wait_for_log_lines(*node, "nobody says yes", 1));
    assert!(lab.log_lines_with(leader, "REPLICATED 2@").is_empty());
    lab.wait_for_log_lines(leader, "no majority has answered", 1);
    inject(&lab, leader, "heal");

    // In the other direction, the leader's messages to one follower are dropped, so that follower times out.
    for (fault, loss_rate) in [("cut --to", ""), ("loss", " 100%")] {
        let leader = lab.wait_for_leader();
        let follower = lab.other_nodes(leader)[0];
        let before = lab.log_lines_with(follower, "follower -> pre-candidate").len();
        inject(&lab, leader, &format!("{fault} {follower}{loss_rate}"));
        lab.wait_for_log_lines(follower, "follower -> pre-candidate", before + 1);
        for line in ["heal: everything passes again between this node and node_", "heal: there is nothing to heal"] {
            let before = lab.log_lines_with(leader, line).len();
            inject(&lab, leader, "heal");
            lab.wait_for_log_lines(leader, line, before + 1);
        }
        lab.append("all is well");
        lab.wait_for_equal_logs();
    }
    lab.assert_no_violations();
}

/// `hold` queues the messages to a peer. `pass` delivers the queued messages, `lose` drops them, and `flow` delivers
/// them and ends the hold. The timers are off for most of the test, so no heartbeat or election interferes.
#[test]
fn held_messages_arrive_only_when_released() {
    let lab = LabCluster::start_with(3, &SLOW_TIMERS);
    let leader = lab.wait_for_leader();
    lab.append("before");
    lab.wait_for_equal_logs();
    let [a, b] = lab.other_nodes(leader)[..] else { panic!() };
    (1..=3).for_each(|node| inject(&lab, node, "timer off"));
    inject(&lab, leader, &format!("hold {a} {b}"));
    let active_faults = lab.request(leader, "faults").unwrap();
    assert_eq!(active_faults, [&format!("fault hold {a} {b}"), "fault timer off", "end-of-faults"]);

    let mut client = lab.connect_or_fail(leader);
    client.send("append \"held\"").unwrap();
    lab.wait_for_log_lines(leader, "\"held\" from client", 1);
    assert!([a, b].iter().all(|node| lab.log_lines_with(*node, "\"held\"").is_empty()), "{}", lab.recent_output());
    inject(&lab, a, &format!("hold {leader}"));
    inject(&lab, leader, &format!("pass {a}"));
    lab.wait_for_log_lines(a, "\"held\" from leader", 1);
    // Wait longer than both the election timeout and the timeout for a peer's reply.
    thread::sleep(Duration::from_millis(2200));
    assert!(
        lab.log_lines_with(leader, "COMMIT").iter().all(|line| !line.contains("\"held\"")),
        "{}",
        lab.recent_output()
    );
    inject(&lab, a, &format!("pass {leader}"));
    assert!(client.read_line().unwrap().starts_with("ok "), "{}", lab.recent_output());
    assert!(lab.log_lines_with(b, "\"held\"").is_empty(), "{}", lab.recent_output());
    assert!((1..=3).all(|node| lab.log_lines_with(node, " lost: ").is_empty()), "{}", lab.recent_output());
    assert!([a, b].iter().all(|node| lab.log_lines_with(*node, "pre-candidate").is_empty()), "{}", lab.recent_output());

    // The leader detects the lost entries with its next heartbeat, and resends each in a separate message.
    client.send("append \"one\"\nappend \"two\"").unwrap();
    lab.wait_for_log_lines(leader, "\"two\" from client", 1);
    inject(&lab, leader, &format!("lose {a}"));
    inject(&lab, leader, "timer on");
    lab.wait_until("both entries arrive", || {
        inject(&lab, leader, &format!("pass {a}"));
        inject(&lab, a, &format!("pass {leader}"));
        lab.log_lines_with(a, "\"two\" from leader").pop()
    });
    inject(&lab, a, &format!("flow {leader}"));
    let reply = client.read_line().unwrap();
    let Some(entry_id) = reply.strip_prefix("ok ") else { lab.fail(&reply) };
    lab.wait_for_log_lines(leader, &format!("REPLICATED {entry_id} on node_{a}: "), 1);

    (1..=3).for_each(|node| inject(&lab, node, "heal"));
    let healed = format!("heal: everything passes again between this node and node_{a}, node_{b}");
    lab.wait_for_log_lines(leader, &healed, 1);
    lab.wait_for_log_lines(b, "heal: the timers go on", 1);
    assert_eq!(lab.request(leader, "faults").unwrap(), ["end-of-faults"]);
    assert_eq!(lab.wait_for_equal_logs().len(), 4);
    lab.assert_no_violations();
}

/// The candidate gets no reply, so it reconnects to the voter. The held vote must still arrive when it is released.
#[test]
fn held_vote_survives_reconnection_of_candidate() {
    let lab = LabCluster::start_with(3, &[SLOW_TIMERS[0], SLOW_TIMERS[1], ("PRE_VOTE", "off")]);
    let leader = lab.wait_for_leader();
    let [candidate, voter] = lab.other_nodes(leader)[..] else { panic!() };
    (1..=3).for_each(|node| inject(&lab, node, "timer off"));
    [leader, voter].iter().for_each(|node| inject(&lab, *node, &format!("hold {candidate}")));
    // A message that the voter sent before the hold may arrive after the vote request and count as a reply. The
    // connection then stays open, so start another election.
    let mut triggered_at: Option<Instant> = None;
    lab.wait_until("the candidate drops its connection to the voter", || {
        let is_lost = !lab.log_lines_with(candidate, &format!("node_{voter} lost: no answer")).is_empty();
        if !is_lost && triggered_at.is_none_or(|triggered_at| triggered_at.elapsed() > Duration::from_secs(8)) {
            inject(&lab, candidate, "timeout");
            triggered_at = Some(Instant::now());
        }
        is_lost.then_some(())
    });
    lab.wait_for_log_lines(candidate, &format!("node_{voter} connected"), 2);
    assert!(lab.log_lines_with(candidate, "candidate -> leader").is_empty(), "{}", lab.recent_output());
    inject(&lab, voter, &format!("pass {candidate}"));
    lab.wait_for_log_lines(candidate, "candidate -> leader", 1);
    (1..=3).for_each(|node| inject(&lab, node, "heal"));
    lab.append("all is well");
    lab.wait_for_equal_logs();
    lab.assert_no_violations();
}

/// The reply to the fault command is also sent before the fault takes effect.
#[test]
fn fault_is_logged_before_its_effect() {
    let mut lab = LabCluster::start_with(3, &SLOW_TIMERS);
    let follower = lab.other_nodes(lab.wait_for_leader())[0];
    lab.append("heard");
    lab.wait_for_equal_logs();
    inject(&lab, follower, "timeout");
    lab.wait_for_log_lines(follower, "follower -> pre-candidate", 1);
    let fault_line = last_line_index(&lab, follower, "FAULT      timeout: the election timer fires now");
    assert!(fault_line < last_line_index(&lab, follower, "follower -> pre-candidate"), "{}", lab.recent_output());
    inject(&lab, follower, "crash");
    assert_eq!(lab.wait_for_exit(follower).code(), Some(137));
    let last = lab.log_lines(follower).pop().unwrap_or_default();
    assert!(last.ends_with("FAULT      crash: the process dies, as by kill -9"), "{last}");
    assert!(lab.stderr_lines(follower).is_empty(), "{}", lab.recent_output());
}

#[test]
fn paused_node_does_nothing_until_pause_ends() {
    let lab = LabCluster::start(3);
    let paused = lab.wait_for_leader();
    lab.append("before");
    let started_at = Instant::now();
    inject(&lab, paused, "pause 4s");
    assert!(started_at.elapsed() < Duration::from_secs(4), "the reply must be sent before the pause");
    // The kernel accepts the connection, but the node does not reply until the pause is over.
    let mut client = lab.connect_or_fail(paused);
    client.send("status").unwrap();
    assert!(client.read_line().unwrap().starts_with("status node="));
    assert!(started_at.elapsed() >= Duration::from_secs(4), "the node replied while it was paused");
    lab.append("behind");
    assert_eq!(lab.wait_for_equal_logs().len(), 2);
    let pause_line = last_line_index(&lab, paused, "FAULT      pause 4s: the node does nothing");
    assert_eq!(
        last_line_index(&lab, paused, "FAULT      the pause is over after 4."),
        pause_line + 1,
        "the node logged while paused"
    );
    assert_ne!(
        lab.leaders_by_term().last().map(|(_, leader)| leader.0 as usize),
        Some(paused),
        "{}",
        lab.recent_output()
    );
    lab.assert_no_violations();
}

/// On Unix, the node restarts within the same process. On Linux, this must work without the original binary, because a
/// new build may have replaced it.
#[test]
fn timed_crash_keeps_data_and_clears_other_faults() {
    let mut lab = LabCluster::new_stopped(3, &[]);
    let binary = lab.data_dir(1).with_file_name("program").with_extension(std::env::consts::EXE_EXTENSION);
    copy_program("node", &binary);
    for node in 1..=3 {
        let command = replace_program(&binary.display().to_string(), &[], &lab.node_command(node));
        lab.start_node_with(node, command);
    }
    let leader = lab.wait_for_leader();
    lab.append("kept");
    if cfg!(target_os = "linux") {
        std::fs::remove_file(&binary).unwrap();
    }
    let term = lab.status(leader).unwrap().term;
    let [a, b] = lab.other_nodes(leader)[..] else { panic!() };
    inject(&lab, leader, &format!("cut {a} {b}"));
    let started_at = Instant::now();
    inject(&lab, leader, "crash --for 3s");
    // The node must release its port, although its process still exists.
    lab.wait_until("the port is closed", || lab.connect(leader).is_err().then_some(()));
    assert!(std::net::TcpListener::bind(lab.address(leader)).is_ok() || started_at.elapsed() > Duration::from_secs(3));
    lab.append("without it");
    let status = lab.wait_until("the node has restarted", || lab.status(leader));
    assert!(started_at.elapsed() >= Duration::from_secs(3) && status.uptime < started_at.elapsed());
    assert!(status.term >= term);
    #[cfg(unix)] // on Windows the node restarts in a new process
    assert_eq!(lab.exit_status(leader), None);
    assert_eq!(lab.wait_for_equal_logs().len(), 2, "the crash must clear the cut");
    let start_line = last_line_index(&lab, leader, " START ");
    assert_eq!(start_line, last_line_index(&lab, leader, "FAULT      crash --for 3s: the process dies") + 1);
    assert!(last_line_index(&lab, leader, "the crash is over: back from the disk after 3.000 s") > start_line);
    // The node can crash again. Closing its standard input stops it, even while it is waiting to restart.
    inject(&lab, leader, "crash --for 100ms");
    lab.wait_for_log_lines(leader, " START ", 3);
    lab.wait_until("the node has restarted", || lab.status(leader));
    inject(&lab, leader, "crash --for 60s");
    lab.wait_until("the port is closed", || lab.connect(leader).is_err().then_some(()));
    // On Windows, this is the exit code of the first process. `stop` also waits until the last process has closed its
    // output.
    assert_eq!(lab.stop(leader).code(), Some(if cfg!(windows) { 137 } else { 0 }));
    lab.assert_no_violations();
}
