//! What the log lines of real nodes tell a student: none contradicts its role, and they show why one node was elected.

use std::time::Duration;

use raft_lab::event::{Event, Fact, Reason};

use crate::common::{Lab, PATIENT};

/// A client asks each follower three times. The first refusal gets a line, and the others are counted.
fn ask_the_followers(lab: &Lab, text: &str) {
    for follower in lab.running().into_iter().filter(|node| lab.leader() != Some(*node)) {
        (0..3).for_each(|_| drop(lab.ask(follower, &format!("append {text:?}"))));
    }
}

/// Lets the timer of this node fire until it leads.
fn elect(lab: &Lab, node: usize) {
    lab.wait_until("the node is elected", || {
        let leads = lab.leader() == Some(node);
        if !leads {
            lab.fault(node, "timeout").ok()?;
        }
        leads.then_some(())
    });
}

#[test]
fn no_line_of_the_four_runs_contradicts_its_role() {
    let mut lab = Lab::start_with(3, &PATIENT);
    let old = lab.wait_for_leader();
    let [new, other] = lab.others(old)[..] else { panic!() };
    lab.append("typical run");
    lab.wait_for_equal_logs();

    ask_the_followers(&lab, "x");
    lab.kill(old);
    lab.fault(other, "timer off").unwrap();
    elect(&lab, new);
    lab.fault(other, "timer on").unwrap();
    lab.append("dead leader");
    lab.start_node(old);
    lab.wait_for_equal_logs();
    for node in [new, other] {
        let counted = format!("redirected to node_{old} (2 times since this was logged last)");
        let lines = lab.lines_with(node, &counted);
        assert!(matches!(&lines[..], [line] if line.contains(" FOLLOWER ")), "{lines:?}\n{}", lab.story());
    }

    ask_the_followers(&lab, "y");
    lab.kill(other);
    lab.append("dead follower");
    lab.start_node(other);
    lab.wait_for_equal_logs();

    ask_the_followers(&lab, "z");
    let mut split = std::process::Command::new(crate::common::program("client"));
    let split = split.args(["--cluster", &lab.peers(), "split-vote"]).output().unwrap();
    assert!(split.status.success(), "{split:?}");
    lab.wait_for_equal_logs();
    lab.judge();
}

#[test]
fn a_voter_says_how_much_time_its_own_timer_had_left() {
    let mut lab = Lab::prepare(3, &[("ELECTION_TIMEOUT_MS", "60000-60001")]);
    (1..=3).for_each(|node| lab.start_node(node));
    lab.elect();
    let leader = lab.wait_for_leader();
    for voter in lab.others(leader) {
        lab.wait_for_lines(voter, " TERM ", 1);
        let events = lab.events(voter);
        let is_term = |event: &&Event| matches!(event.fact, Fact::Term { .. });
        let (start, term) = (&events[0], events.iter().find(is_term).unwrap());
        let text = term.text().to_string();
        let left = text.strip_prefix(&format!("t0 -> t1: node_{leader} is at t1; my own timer had "));
        let left: f64 = left.and_then(|left| left.strip_suffix(" s left")?.parse().ok()).expect(&text);
        // The timer is set a moment after the START line, when the disk has synced.
        let waited = (term.at + Duration::from_secs(86_400) - start.at).as_secs_f64() % 86_400.0;
        assert!(left <= 60.002 && left + waited >= 59.99, "{text} after {waited} s");
    }
    // A node that learns the term from the leader has missed the election.
    let late = lab.others(leader)[0];
    lab.kill(late);
    let next = lab.others(leader)[1];
    lab.kill(leader);
    lab.start_node(leader);
    elect(&lab, next);
    lab.start_node(late);
    lab.wait_for_lines(late, " TERM ", 2);
    let last = lab.lines_with(late, " TERM ").pop().unwrap();
    assert!(!last.contains("my own timer"), "{last}");
}

#[test]
fn the_silence_before_an_election_is_the_difference_of_two_timestamps() {
    let mut lab = Lab::start_with(3, &PATIENT);
    let leader = lab.wait_for_leader();
    lab.append("x");
    lab.wait_for_equal_logs();
    // No regular heartbeat follows the read, and the followers' timers wait for the test.
    (1..=3).for_each(|node| drop(lab.fault(node, "timer off").unwrap()));
    std::thread::sleep(Duration::from_millis(600));
    let follower = lab.others(leader)[0];
    let beats = lab.lines_with(follower, " HEARTBEAT ").len();
    lab.ask(leader, "log").unwrap();
    lab.wait_for_lines(follower, " HEARTBEAT ", beats + 1);
    lab.wait_for_lines(leader, "CLIENT     read: sending an extra heartbeat", 1);
    lab.kill(leader);
    lab.wait_for_lines(follower, " lost: ", 1);
    lab.fault(follower, "timeout").unwrap();
    let is_timeout = |event: &Event| matches!(event.fact, Fact::State { why: Reason::NoHeartbeat { .. }, .. });
    let events = lab.wait_until("the timeout is logged", || {
        let events = lab.events(follower);
        let timeout = events.iter().rposition(|event| is_timeout(event) && event.term > 0)?;
        Some(events[..=timeout].to_vec())
    });
    let [before @ .., timeout] = &events[..] else { panic!() };
    let heard = before.iter().rfind(|event| event.fact.is_heartbeat()).unwrap();
    let millis = (timeout.at + Duration::from_secs(86_400) - heard.at).as_millis() % 86_400_000;
    let silence = format!("no heartbeat for {}.{:03} s", millis / 1000, millis % 1000);
    assert!(timeout.to_string().ends_with(&silence), "{heard}\n{timeout}");

    // Reads at a high rate do not fill the log output.
    let lab = Lab::start_with(3, &PATIENT);
    let leader = lab.wait_for_leader();
    let mut client = lab.open(leader);
    for _ in 0..200 {
        client.send("get \"none\"\n").and_then(|()| client.line()).unwrap();
    }
    lab.append("last");
    lab.wait_for_lines(leader, "\"last\"", 1);
    assert!((1..50).contains(&lab.lines_with(leader, " read: ").len()), "{}", lab.story());
}

#[test]
fn each_node_logs_a_retry_once_with_both_ids() {
    let mut lab = Lab::start_with(3, &PATIENT);
    let leader = lab.wait_for_leader();
    lab.wait_for_equal_logs();
    let session = lab.ask(leader, "session").unwrap()[0].rsplit(' ').next().unwrap().to_string();
    let append = |lab: &Lab, number| lab.ask(leader, &format!("append {session} {number} \"x\"")).unwrap().remove(0);
    let first = append(&lab, 1);
    assert_eq!(append(&lab, 1), first);
    let [late, restarted] = lab.others(leader)[..] else { panic!() };
    let retry = lab.status(leader).unwrap().last;
    let line = format!("CLIENT     {retry} \"x\" is skipped: a retry, already applied as {}", &first["ok ".len()..]);
    (1..=3).for_each(|node| lab.wait_for_lines(node, &line, 1));
    // A node that was down logs it when it catches up, but not what it has logged before.
    lab.kill(late);
    append(&lab, 5);
    lab.start_node(late);
    lab.wait_for_lines(late, "is skipped: its session must send request 2 first", 1);
    lab.kill(restarted);
    lab.start_node(restarted);
    lab.append("last");
    for node in 1..=3 {
        lab.wait_until("the last commit is logged", || {
            lab.lines_with(node, " COMMIT ").iter().any(|line| line.contains("\"last\"")).then_some(())
        });
        assert_eq!(lab.lines_with(node, &line).len(), 1, "{}", lab.story());
    }
    lab.judge();
}
