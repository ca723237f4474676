//! Faults that a client orders, on real nodes: each has its effect, is in the log, and ends at its time.

use std::thread;
use std::time::{Duration, Instant};

use crate::common::{CALM, Lab, copy_program, started_by};

/// Orders a fault and expects `ok fault`.
#[track_caller]
fn order(lab: &Lab, node: usize, fault: &str) {
    let answer = lab.fault(node, fault).unwrap_or_else(|error| panic!("{fault}: {error}"));
    assert_eq!(answer, "ok fault", "{fault}");
}

/// Where this stands in a node's log for the last time.
fn place(lab: &Lab, node: usize, part: &str) -> usize {
    lab.lines(node).iter().rposition(|line| line.contains(part)).unwrap_or_else(|| lab.fail(&format!("no {part}")))
}

#[test]
fn a_delay_keeps_the_order_and_holds_back_nobody_else() {
    let lab = Lab::start_with(3, &CALM);
    let leader = lab.wait_for_leader();
    let [slow, quick] = lab.others(leader)[..] else { panic!() };
    order(&lab, leader, &format!("delay {slow} 700ms"));
    let texts: Vec<String> = (0..20).map(|n| format!("\"string {n}\"")).collect();
    texts.iter().for_each(|text| _ = lab.append(text.trim_matches('"')));
    let log = lab.wait_for_equal_logs();
    assert!(log.len() == 20 && log.iter().zip(&texts).all(|(line, text)| line.ends_with(text)), "{log:?}");
    // How much later than at the leader each string arrived; times are the nodes' own.
    let late = |node: usize| {
        let arrived = |node: usize, text: &String| {
            let mut events = lab.events(node).into_iter().map(|event| (event.at, event.to_string()));
            events
                .find(|(_, line)| line.contains(" APPEND ") && line.contains(text))
                .map_or(Duration::ZERO, |(at, _)| at)
        };
        texts.iter().map(|text| arrived(node, text).saturating_sub(arrived(leader, text))).collect::<Vec<_>>()
    };
    let (slow_ones, quick_ones) = (late(slow), late(quick));
    assert!(slow_ones.iter().all(|late| *late >= Duration::from_millis(690)), "{slow_ones:?}");
    assert!(quick_ones.iter().filter(|late| **late < slow_ones[0]).count() > 10, "{quick_ones:?}");
    assert!([leader, slow].iter().all(|node| lab.lines_with(*node, "TRUNCATE").is_empty()), "{}", lab.story());
    // When a delay ends, all delayed messages arrive.
    order(&lab, leader, &format!("delay {slow} 60s"));
    lab.append("on its way");
    order(&lab, leader, "heal");
    lab.wait_for_equal_logs();
    lab.judge();
}

#[test]
fn what_is_cut_in_one_direction_or_lost_does_not_arrive() {
    let lab = Lab::start_with(3, &CALM);
    let leader = lab.wait_for_leader();
    let [a, b] = lab.others(leader)[..] else { panic!() };
    // The followers hear the leader, but are not heard: their copies do not count.
    order(&lab, leader, &format!("cut --from {a} {b}"));
    let mut client = lab.open(leader);
    client.send("append \"nobody says yes\"").unwrap();
    [a, b].iter().for_each(|node| lab.wait_for_lines(*node, "nobody says yes", 1));
    assert!(lab.lines_with(leader, "REPLICATED 2@").is_empty());
    lab.wait_for_lines(leader, "no majority has answered", 1);
    order(&lab, leader, "heal");

    // And the other way: the follower is heard, but hears nothing.
    for (fault, share) in [("cut --to", ""), ("loss", " 100%")] {
        let leader = lab.wait_for_leader();
        let deaf = lab.others(leader)[0];
        let before = lab.lines_with(deaf, "follower -> pre-candidate").len();
        order(&lab, leader, &format!("{fault} {deaf}{share}"));
        lab.wait_for_lines(deaf, "follower -> pre-candidate", before + 1);
        for line in ["heal: everything passes again between this node and node_", "heal: there is nothing to heal"] {
            let before = lab.lines_with(leader, line).len();
            order(&lab, leader, "heal");
            lab.wait_for_lines(leader, line, before + 1);
        }
        lab.append("all is well");
        lab.wait_for_equal_logs();
    }
    lab.judge();
}

/// Nothing else moves: no heartbeat arrives, and no election timer fires.
#[test]
fn held_messages_move_when_somebody_says_so() {
    let lab = Lab::start_with(3, &CALM);
    let leader = lab.wait_for_leader();
    lab.append("before");
    lab.wait_for_equal_logs();
    let [a, b] = lab.others(leader)[..] else { panic!() };
    (1..=3).for_each(|node| order(&lab, node, "timer off"));
    order(&lab, leader, &format!("hold {a} {b}"));
    let in_force = lab.ask(leader, "faults").unwrap();
    assert_eq!(in_force, [&format!("fault hold {a} {b}"), "fault timer off", "end-of-faults"]);

    let mut client = lab.open(leader);
    client.send("append \"held\"").unwrap();
    lab.wait_for_lines(leader, "\"held\" from client", 1);
    assert!([a, b].iter().all(|node| lab.lines_with(*node, "\"held\"").is_empty()), "{}", lab.story());
    order(&lab, a, &format!("hold {leader}"));
    order(&lab, leader, &format!("pass {a}"));
    lab.wait_for_lines(a, "\"held\" from leader", 1);
    // Longer than an election timeout, and than a node waits for an answer.
    thread::sleep(Duration::from_millis(2200));
    assert!(lab.lines_with(leader, "COMMIT").iter().all(|line| !line.contains("\"held\"")), "{}", lab.story());
    order(&lab, a, &format!("pass {leader}"));
    assert!(client.line().unwrap().starts_with("ok "), "{}", lab.story());
    assert!(lab.lines_with(b, "\"held\"").is_empty(), "{}", lab.story());
    assert!((1..=3).all(|node| lab.lines_with(node, " lost: ").is_empty()), "{}", lab.story());
    assert!([a, b].iter().all(|node| lab.lines_with(*node, "pre-candidate").is_empty()), "{}", lab.story());

    // With its next heartbeat the leader notices that entries are lost. It sends each in a message of its own.
    client.send("append \"one\"\nappend \"two\"").unwrap();
    lab.wait_for_lines(leader, "\"two\" from client", 1);
    order(&lab, leader, &format!("lose {a}"));
    order(&lab, leader, "timer on");
    lab.wait_until("both entries arrive", || {
        order(&lab, leader, &format!("pass {a}"));
        order(&lab, a, &format!("pass {leader}"));
        lab.lines_with(a, "\"two\" from leader").pop()
    });
    order(&lab, a, &format!("flow {leader}"));
    let answer = client.line().unwrap();
    let Some(one) = answer.strip_prefix("ok ") else { lab.fail(&answer) };
    lab.wait_for_lines(leader, &format!("REPLICATED {one} on node_{a}: "), 1);

    (1..=3).for_each(|node| order(&lab, node, "heal"));
    let healed = format!("heal: everything passes again between this node and node_{a}, node_{b}");
    lab.wait_for_lines(leader, &healed, 1);
    lab.wait_for_lines(b, "heal: the timers go on", 1);
    assert_eq!(lab.ask(leader, "faults").unwrap(), ["end-of-faults"]);
    assert_eq!(lab.wait_for_equal_logs().len(), 4);
    lab.judge();
}

/// The candidate hears nothing, and connects again.
#[test]
fn a_held_vote_waits_as_long_as_its_candidate_lives() {
    let lab = Lab::start_with(3, &[CALM[0], CALM[1], ("PRE_VOTE", "off")]);
    let leader = lab.wait_for_leader();
    let [candidate, voter] = lab.others(leader)[..] else { panic!() };
    (1..=3).for_each(|node| order(&lab, node, "timer off"));
    [leader, voter].iter().for_each(|node| order(&lab, *node, &format!("hold {candidate}")));
    // A line that the voter sent before the hold may arrive after the request, and count as its answer. Then ask again.
    let mut asked: Option<Instant> = None;
    lab.wait_until("the candidate gives up the connection", || {
        let is_lost = !lab.lines_with(candidate, &format!("node_{voter} lost: no answer")).is_empty();
        if !is_lost && asked.is_none_or(|asked| asked.elapsed() > Duration::from_secs(8)) {
            order(&lab, candidate, "timeout");
            asked = Some(Instant::now());
        }
        is_lost.then_some(())
    });
    lab.wait_for_lines(candidate, &format!("node_{voter} connected"), 2);
    assert!(lab.lines_with(candidate, "candidate -> leader").is_empty(), "{}", lab.story());
    order(&lab, voter, &format!("pass {candidate}"));
    lab.wait_for_lines(candidate, "candidate -> leader", 1);
    (1..=3).for_each(|node| order(&lab, node, "heal"));
    lab.append("all is well");
    lab.wait_for_equal_logs();
    lab.judge();
}

/// The answer is out before, too.
#[test]
fn the_line_of_a_fault_comes_before_its_effect() {
    let mut lab = Lab::start_with(3, &CALM);
    let follower = lab.others(lab.wait_for_leader())[0];
    lab.append("heard");
    lab.wait_for_equal_logs();
    order(&lab, follower, "timeout");
    lab.wait_for_lines(follower, "follower -> pre-candidate", 1);
    let fired = place(&lab, follower, "FAULT      timeout: the election timer fires now");
    assert!(fired < place(&lab, follower, "follower -> pre-candidate"), "{}", lab.story());
    order(&lab, follower, "crash");
    assert_eq!(lab.wait_for_end(follower).code(), Some(137));
    let last = lab.lines(follower).pop().unwrap_or_default();
    assert!(last.ends_with("FAULT      crash: the process dies, as by kill -9"), "{last}");
    assert!(lab.errors(follower).is_empty(), "{}", lab.story());
}

#[test]
fn a_pause_is_as_if_stopped() {
    let lab = Lab::start(3);
    let paused = lab.wait_for_leader();
    lab.append("before");
    let began = Instant::now();
    order(&lab, paused, "pause 4s");
    assert!(began.elapsed() < Duration::from_secs(4), "the answer is out before");
    // The system accepts a caller, and the caller hears nothing until the pause is over.
    let mut caller = lab.open(paused);
    caller.send("status").unwrap();
    assert!(caller.line().unwrap().starts_with("status node="));
    assert!(began.elapsed() >= Duration::from_secs(4), "it has answered in its sleep");
    lab.append("behind");
    assert_eq!(lab.wait_for_equal_logs().len(), 2);
    let begin = place(&lab, paused, "FAULT      pause 4s: the node does nothing");
    assert_eq!(place(&lab, paused, "FAULT      the pause is over after 4."), begin + 1, "nothing happened meanwhile");
    assert_ne!(lab.leaders().last().map(|(_, leader)| leader.0 as usize), Some(paused), "{}", lab.story());
    lab.judge();
}

/// On Unix the process stays. On Linux it needs no program file: a new build may have replaced it.
#[test]
fn a_crash_for_a_while_keeps_the_promises_and_no_other_fault() {
    let mut lab = Lab::prepare(3, &[]);
    let file = lab.data_dir(1).with_file_name("program").with_extension(std::env::consts::EXE_EXTENSION);
    copy_program("node", &file);
    for node in 1..=3 {
        let command = started_by(&file.display().to_string(), &[], &lab.command(node));
        lab.start_as(node, command);
    }
    let leader = lab.wait_for_leader();
    lab.append("kept");
    if cfg!(target_os = "linux") {
        std::fs::remove_file(&file).unwrap();
    }
    let term = lab.status(leader).unwrap().term;
    let [a, b] = lab.others(leader)[..] else { panic!() };
    order(&lab, leader, &format!("cut {a} {b}"));
    let began = Instant::now();
    order(&lab, leader, "crash --for 3s");
    // The port is closed, and free, though the process is there.
    lab.wait_until("the port is closed", || lab.connect(leader).is_err().then_some(()));
    assert!(std::net::TcpListener::bind(lab.address(leader)).is_ok() || began.elapsed() > Duration::from_secs(3));
    lab.append("without it");
    let status = lab.wait_until("it is back", || lab.status(leader));
    assert!(began.elapsed() >= Duration::from_secs(3) && status.uptime < began.elapsed());
    assert!(status.term >= term);
    #[cfg(unix)] // on Windows the node restarts in a new process
    assert_eq!(lab.ended(leader), None);
    assert_eq!(lab.wait_for_equal_logs().len(), 2, "the cut is gone");
    let start = place(&lab, leader, " START ");
    assert_eq!(start, place(&lab, leader, "FAULT      crash --for 3s: the process dies") + 1);
    assert!(place(&lab, leader, "the crash is over: back from the disk after 3.000 s") > start);
    // It can crash again, and it still ends with its standard input, even while it is away.
    order(&lab, leader, "crash --for 100ms");
    lab.wait_for_lines(leader, " START ", 3);
    lab.wait_until("it is back", || lab.status(leader));
    order(&lab, leader, "crash --for 60s");
    lab.wait_until("the port is closed", || lab.connect(leader).is_err().then_some(()));
    // On Windows this is the code of the first process. `stop` also waits until the last one has closed its output.
    assert_eq!(lab.stop(leader).code(), Some(if cfg!(windows) { 137 } else { 0 }));
    lab.judge();
}
