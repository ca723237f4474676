//! Tests the fault injection commands (`client fault`, `partition`, `heal` and `split-vote`) against node processes.

use std::process::{Child, Output, Stdio};
use std::thread;

use crate::common::{
    SLOW_TIMERS, SLOW_TIMERS_WITH_PRE_VOTE, TempDir, TestCluster, binary_path, clean_command, quick_or_long,
    shorten_client_path,
};
use raft_lab::event::EventKind;
use raft_lab::types::Role;

fn run_client(cluster: &TestCluster, arguments: &[&str]) -> Output {
    let mut command = clean_command(binary_path("client"));
    command.env("CLUSTER", cluster.peer_list()).args(arguments).stdin(Stdio::null());
    command.output().unwrap_or_else(|error| panic!("cannot run the client: {error}"))
}

/// Runs the client, and asserts that it succeeds with empty stderr. Returns stdout, with the client's path shortened to
/// `client`.
#[track_caller]
fn expect_success(cluster: &TestCluster, arguments: &[&str]) -> String {
    let output = run_client(cluster, arguments);
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!((output.status.code(), &*stderr), (Some(0), ""), "{arguments:?}: {stdout}");
    shorten_client_path(&stdout)
}

/// Runs the client, asserts that it exits with `code`, and returns stderr.
#[track_caller]
fn expect_failure(cluster: &TestCluster, arguments: &[&str], code: i32) -> String {
    let output = run_client(cluster, arguments);
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn faults_are_described_logged_and_shown_in_status() {
    let mut cluster = TestCluster::start(3);
    cluster.wait_for_leader();
    for (arguments, fault_text, description) in [
        (
            &["cut", "2", "3"][..],
            "cut 2 3",
            "messages to and from node_2, node_3 are dropped, until you run `client heal`",
        ),
        (&["cut", "--from", "node_2"], "cut --from 2", "messages from node_2 are dropped"),
        (&["cut", "2", "3", "--to"], "cut --to 2 3", "messages to node_2, node_3 are dropped"),
        (&["delay", "2", "20ms"], "delay 2 20ms", "messages to node_2 are delayed"),
        (&["loss", "3", "5%"], "loss 3 5%", "5% of the messages to node_3 are dropped"),
        (&["hold", "2", "3"], "hold 2 3", "messages to node_2, node_3 are held, until you run `client heal`"),
        (&["mark", "2"], "mark 2", "affects only the messages held so far"),
        (&["pass", "2"], "pass 2", "held for node_2 are delivered"),
        (&["lose", "2"], "lose 2", "held for node_2 are dropped"),
        (&["flow", "2"], "flow 2", "and no longer held"),
        (&["timer", "off"], "timer off", "the timers are paused, until you run `client heal`"),
        (&["timer", "on"], "timer on", "the timers are resumed"),
        (&["heal"], "heal", "faults are removed"),
        (&["timeout"], "timeout", "the election timer fires now"),
        (&["pause", "10ms"], "pause 10ms", "the node is frozen"),
        (&["crash", "--for", "100ms"], "crash --for 100ms", "restarts after that time"),
    ] {
        let stdout = expect_success(&cluster, &[&["fault", "1"], arguments].concat());
        let lines: Vec<_> = stdout.lines().collect();
        assert!(lines[0].starts_with(&format!("node_1: {fault_text}: ")) && lines[0].contains(description), "{stdout}");
        // The client does not know whether the nodes use pre-vote.
        assert!(!stdout.contains("pre-candidate"), "{stdout}");
        assert!(lines.len() == 2 && lines[1].starts_with(&format!("  the node logs \"FAULT {fault_text}")), "{stdout}");
        cluster.wait_until(fault_text, || {
            cluster.log_lines(1).iter().find(|line| line.contains(&format!(" FAULT      {fault_text}: "))).cloned()
        });
    }
    cluster.wait_until("node 1 has restarted", || cluster.status(1));
    for (arguments, expected_error) in [
        (&[][..], "fault expects a node"),
        (&["4", "heal"], "a number from 1 to 3, got \"4\""),
        (&["1"], "expected cut, delay, loss"),
        (&["1", "cut"], "expected a node like 2"),
        (&["1", "crsh"], "unknown fault \"crsh\"; did you mean crash?"),
        (&["1", "explode"], "fault: expected cut, delay, loss"),
        (&["1", "pause", "1h"], "fault: expected a whole number of ms or s, like 500ms or 5s, from 1ms to 3600s"),
        (&["1", "crash", "--for"], "--for needs a value: --for TIME"),
    ] {
        let error = expect_failure(&cluster, &[&["fault"], arguments].concat(), 2);
        assert!(error.contains(expected_error) && error.lines().count() == 1, "{arguments:?}: {error}");
    }
    let error = expect_failure(&cluster, &["fault", "1", "cut", "1"], 1);
    assert!(error.contains("cut 1 failed: refused: node_1 is this node itself"), "{error}");

    for fault_text in ["cut 2 3", "delay 2 500ms", "loss 3 5%", "timeout"] {
        expect_success(&cluster, &[&["fault", "1"], &fault_text.split(' ').collect::<Vec<_>>()[..]].concat());
    }
    let expected = "\nnode_1: cut 2 3: messages to and from node_2, node_3 are dropped, until you run `client heal`\n\
         node_1: delay 2 500ms: messages to node_2 are delayed by 500ms, until you run `client heal`\n\
         node_1: loss 3 5%: 5% of the messages to node_3 are dropped, until you run `client heal`\n";
    let status = expect_success(&cluster, &["status"]);
    assert!(status.contains(expected), "{status}");
    let json = expect_success(&cluster, &["status", "--json"]);
    assert!(json.contains(r#""faults":["cut 2 3","delay 2 500ms","loss 3 5%"]}"#), "{json}");
    expect_success(&cluster, &["heal"]);
    cluster.wait_until("the status shows no problem", || {
        (!expect_success(&cluster, &["status"]).contains(": ")).then_some(())
    });
    assert_eq!(expect_success(&cluster, &["status", "--json"]).matches(r#""faults":[]}"#).count(), 3);

    // Pause all timers, so that no node changes its role. The diagnosis in the last line of `client status` then
    // depends only on the links that are cut below.
    let leader = cluster.wait_until("there is a leader and all timers are paused", || {
        (1..=3).for_each(|node| _ = cluster.inject_fault(node, "timer on"));
        cluster.wait_for_leader();
        (1..=3).for_each(|node| _ = cluster.inject_fault(node, "timer off"));
        cluster.leader().filter(|_| !expect_success(&cluster, &["status"]).contains("Cannot commit"))
    });
    let (term, others) = (cluster.status(leader).unwrap().term, cluster.other_nodes(leader));
    others.iter().for_each(|node| _ = cluster.inject_fault(*node, &format!("cut --to {leader}")));
    let expected = format!(
        "\nCannot commit: node_{leader} is the leader of term {term}, but it is cut off from node_{}, node_{}.\n",
        others[0], others[1]
    );
    let status = expect_success(&cluster, &["status"]);
    assert!(status.ends_with(&expected), "{status}");
    assert!(!expect_success(&cluster, &["status", "--json"]).contains("Cannot commit"));
    others.iter().for_each(|node| cluster.kill(*node));
    let expected = "\nCannot commit: only 1 of 3 nodes is responding; a majority needs 2.\n";
    cluster.wait_until(expected, || expect_success(&cluster, &["status"]).ends_with(expected).then_some(()));
    // Given only the leader's address, the client cannot know whether the other two nodes are running. It must
    // therefore print no "Cannot commit" diagnosis.
    assert!(
        !expect_success(&cluster, &["--cluster", &cluster.address(leader).to_string(), "status"]).contains("commit:")
    );
}

/// The client must identify each node by the id in the node's status, not by its position in the address list.
#[test]
#[ignore = "long"]
fn commands_find_nodes_when_addresses_are_reordered() {
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    let leader = cluster.wait_for_leader();
    let addresses = [2, 3, 1].map(|node| cluster.address(node).to_string()).join(",");
    let run = |arguments: &[&str]| expect_success(&cluster, &[&["--cluster", &addresses], arguments].concat());
    run(&["fault", "1", "loss", "2", "5%"]);
    cluster.wait_for_log_lines(1, "FAULT      loss 2 5%: ", 1);
    run(&["append", "x", "--node", &leader.to_string()]);
    let stdout = run(&["partition", "1"]);
    assert!(stdout.contains("node_1 is cut off from node_2, node_3\n"), "{stdout}");
    run(&["heal"]);
    let output = run_client(&cluster, &["--cluster", &addresses, "log", "--node", "3"]);
    assert!(String::from_utf8_lossy(&output.stderr).starts_with("-- node_3's local copy"), "{output:?}");
    assert!(run(&["split-vote"]).contains(" voted for themselves"));
}

#[test]
fn fault_commands_fail_with_hint_when_faults_are_disabled() {
    let mut cluster = cluster_with_impatient_leader("500000-600000", &[("FAULTS", "off")]);
    let leader = cluster.wait_for_leader();
    let next_entry = cluster.next_entry_id(leader);
    for arguments in [&["fault", "1", "crash"][..], &["partition", "1"], &["heal"], &["split-vote"]] {
        let error = expect_failure(&cluster, arguments, 1);
        assert!(error.contains("start the node with FAULTS=on or --faults on"), "{error}");
    }
    assert_eq!(run_client(&cluster, &["split-vote"]).stdout, b"", "it must not explain what it cannot do");
    let output = run_client(&cluster, &["--cluster", &cluster.peer_list(), "scenario", "split-vote"]);
    let verdict = "FAIL split-vote: cannot run the story: node_1: ";
    assert!(String::from_utf8_lossy(&output.stdout).contains(verdict), "{output:?}");
    assert_eq!(cluster.leader(), Some(leader));
    assert_eq!(cluster.next_entry_id(leader), next_entry, "there was an election");
    let follower = leader % 3 + 1;
    cluster.kill(follower);
    let error = expect_failure(&cluster, &["split-vote"], 1);
    assert!(error.contains(&format!("help: start node_{follower}")), "{error}");
}

#[test]
fn partition_isolates_minority_until_healed() {
    let mut cluster = TestCluster::start_with(5, &SLOW_TIMERS_WITH_PRE_VOTE);
    cluster.append("together");
    cluster.wait_for_equal_logs();
    let old_leader = cluster.wait_for_leader();
    // The minority consists of the leader and one follower.
    let others = cluster.other_nodes(old_leader);
    let join_ids = |nodes: &[usize]| nodes.iter().map(usize::to_string).collect::<Vec<_>>().join(",");
    let (minority, majority) = ([old_leader, others[0]], &others[1..]);
    // A new partition must replace an earlier one completely, or the majority would lack this node. Isolating a
    // follower causes no election.
    expect_success(&cluster, &["partition", &join_ids(&majority[..1])]);
    let stdout = expect_success(&cluster, &["partition", &join_ids(&minority), &join_ids(majority)]);
    assert!(stdout.contains("no majority (cannot commit)") && stdout.contains(": majority (can elect"), "{stdout}");
    assert_eq!(stdout.matches(" is cut off from node_").count(), 5, "{stdout}");
    let new_leader = cluster.wait_until("the majority has a leader", || {
        majority.iter().copied().find(|node| cluster.status(*node).is_some_and(|status| status.role == Role::Leader))
    });
    cluster.wait_until("the old leader has stepped down", || {
        cluster
            .status(old_leader)
            .filter(|status| status.role != Role::Leader && status.term < cluster.status(new_leader).unwrap().term)
    });
    for node in minority {
        let count_connected = || cluster.status(node).map(|status| status.peers.iter().filter(|(_, up)| *up).count());
        cluster
            .wait_until("the node is connected only to its own side", || (count_connected() == Some(1)).then_some(()));
    }
    cluster.append("without two");
    assert_eq!(cluster.committed_strings(old_leader).map(|log| log.len()), Some(1));

    // Stop one node. `partition` must not count it towards a majority. `heal` must report it, and still heal the
    // others.
    cluster.kill(minority[1]);
    let partition_output = run_client(&cluster, &["partition", &join_ids(&[minority[0], minority[1], majority[0]])]);
    let stdout = String::from_utf8_lossy(&partition_output.stdout);
    assert!(
        stdout.contains("majority (but too few of its nodes are running") && !stdout.contains("can elect"),
        "{stdout}"
    );
    let output = run_client(&cluster, &["heal"]);
    let (stdout, error) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(stdout.matches(": healed").count(), 4, "{stdout}");
    assert!(error.contains(&format!("failed on node_{}: connection refused", minority[1])), "{error}");
    cluster.start_node(minority[1]);
    assert_eq!(cluster.wait_for_equal_logs().len(), 2);
    assert_eq!(expect_success(&cluster, &["heal"]).matches(": healed").count(), 5);
    cluster.assert_no_violations();

    for (arguments, expected_error) in
        [(&["1,2", "2,3"][..], "given twice"), (&[], "at least two groups"), (&["6"], "from 1 to 5")]
    {
        assert!(expect_failure(&cluster, &[&["partition"], arguments].concat(), 2).contains(expected_error));
    }
}

#[test]
#[ignore = "long"]
fn split_vote_works_with_two_candidates_and_two_voters() {
    let cluster = TestCluster::start_with(5, &SLOW_TIMERS);
    let leader = cluster.wait_for_leader();
    let others = cluster.other_nodes(leader);
    let stdout = expect_success(&cluster, &["split-vote", &format!("{},{}", others[1], others[3])]);
    let (split, _) = stdout.split_once("Each candidate has voted").expect(&stdout);
    assert_eq!(split.matches("VOTE       received from").count(), 2, "each candidate must receive one vote: {stdout}");
    assert!(stdout.lines().last().is_some_and(|line| line.contains(" won term ")), "{stdout}");
    let term =
        stdout.lines().find_map(|line| line.strip_prefix("Split vote in term ")?.split_once(':')?.0.parse().ok());
    let Some(term) = term else { cluster.fail(&format!("no split vote: {stdout}")) };
    cluster.flush_log_lines();
    let events: Vec<_> = cluster.all_events().into_iter().filter(|event| event.term == term).collect();
    assert_eq!(
        events.iter().filter(|event| matches!(event.kind, EventKind::VotedForItself { .. })).count(),
        2,
        "{stdout}"
    );
    assert!(events.iter().all(|event| event.role != Role::Leader), "{stdout}");
    assert!(cluster.log_lines_with(1, "heal: ").len() == 1, "expected exactly one heal: {stdout}");
    assert_few_faults_and_no_restart(&cluster);
    cluster.assert_no_violations();
    let leader = cluster.wait_for_leader();
    let leader_and_follower = format!("{leader},{}", cluster.other_nodes(leader)[0]);
    for (nodes, expected_error) in [
        ("1", "expected at least two nodes"),
        ("1,1", "given twice"),
        ("1,6", "from 1 to 5"),
        (&leader_and_follower, "is the leader; name two followers"),
    ] {
        assert!(expect_failure(&cluster, &["split-vote", nodes], 2).contains(expected_error));
    }
}

fn assert_few_faults_and_no_restart(cluster: &TestCluster) {
    cluster.flush_log_lines();
    let count = |topic: &str| cluster.all_events().iter().filter(|event| event.kind.topic() == topic).count();
    assert_eq!(count("START"), cluster.size(), "{}", cluster.recent_output());
    // Allow one FAULT line from `TestCluster::start_first_election`, and 25 from the `split-vote` command.
    assert!(count("FAULT") <= 1 + 25, "{}", cluster.recent_output());
}

/// All clusters run at the same time, so that the test waits only once.
#[test]
fn split_vote_stops_no_node_and_logs_few_faults() {
    let clusters = [(3, "off"), (3, "on"), (5, "off"), (5, "on")];
    thread::scope(|scope| {
        for (size, pre_vote) in clusters.into_iter().take(quick_or_long(2, 4)) {
            scope.spawn(move || check_log_output_of_split_vote(size, pre_vote));
        }
    });
}

fn check_log_output_of_split_vote(size: usize, pre_vote: &str) {
    let cluster = TestCluster::start_with(size, &[SLOW_TIMERS[0], SLOW_TIMERS[1], ("PRE_VOTE", pre_vote)]);
    cluster.append("before");
    let stdout = expect_success(&cluster, &["split-vote"]);
    assert_eq!(stdout.to_lowercase().contains("pre-"), pre_vote == "on", "{stdout}");
    let explanation = ["no heartbeat for", "not a real election timeout", "already voted for", "candidate -> leader"];
    assert!(explanation.iter().all(|part| stdout.replace('\n', " ").contains(part)), "{stdout}");
    assert!(["deliver", "> cut", "✓", "FAULT", " #"].iter().all(|part| !stdout.contains(part)), "{stdout}");
    (1..=size).for_each(|node| cluster.wait_for_log_lines(node, "heal: ", 1));
    assert_few_faults_and_no_restart(&cluster);

    // `client verify` lists the situations that it finds in log output. It must find a split vote, but no node failure.
    let dir = TempDir::new();
    let log = dir.path().join("run.log");
    std::fs::write(&log, (1..=size).flat_map(|node| cluster.marked_log_lines(node)).collect::<Vec<_>>().join("\n"))
        .unwrap();
    let report = expect_success(&cluster, &["verify", &log.display().to_string()]);
    for line in ["seen      split vote: ", "not seen  dead leader: ", "not seen  dead follower: "] {
        assert!(report.contains(line), "{report}");
    }
}

/// Starts a cluster that node_1 leads. Its election timeout is much shorter than that of its followers.
fn cluster_with_impatient_leader(follower_timeout_ms: &str, settings: &[(&str, &str)]) -> TestCluster {
    let mut cluster = TestCluster::new_stopped(3, settings);
    for node in 1..=3 {
        let mut command = cluster.node_command(node);
        command.env("ELECTION_TIMEOUT_MS", if node == 1 { "400-800" } else { follower_timeout_ms });
        cluster.start_node_with(node, command);
    }
    cluster.wait_until_all_nodes_trusted();
    cluster
}

fn assert_no_faults(cluster: &TestCluster) {
    let status = expect_success(cluster, &["status", "--json"]);
    assert_eq!(status.replace(' ', "").matches("\"faults\":[]").count(), cluster.size(), "{status}");
}

#[test]
#[ignore = "long"]
fn one_of_the_candidates_wins_after_the_split_vote() {
    let cluster = cluster_with_impatient_leader("2500-4000", &[]);
    let old_leader = cluster.wait_for_leader();
    let stdout = expect_success(&cluster, &["split-vote"]);
    assert!(stdout.contains(" won term ") && !stdout.contains(&format!("node_{old_leader} won term ")), "{stdout}");
    assert_no_faults(&cluster);
    cluster.assert_no_violations();
}

/// Kills the client, and waits until the nodes have removed its faults.
fn interrupt(mut client: Child, cluster: &TestCluster) {
    client.kill().and_then(|()| client.wait()).unwrap();
    for node in 1..=cluster.size() {
        cluster.wait_until("the node has no faults", || {
            cluster.request(node, "faults").ok().filter(|lines| lines == &["end-of-faults"])
        });
    }
    cluster.append("after the interruption");
}

fn spawn_client(cluster: &TestCluster, arguments: &[&str]) -> Child {
    let mut command = clean_command(binary_path("client"));
    command.env("CLUSTER", cluster.peer_list()).args(arguments);
    command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap()
}

#[test]
#[ignore = "long"]
fn interrupted_split_vote_heals_all_nodes() {
    let cluster = cluster_with_impatient_leader("100000-200000", &[]);
    let client = spawn_client(&cluster, &["split-vote"]);

    // The old leader's timers stay paused until a candidate times out.
    [2, 3].into_iter().for_each(|node| cluster.wait_for_log_lines(node, "heal: ", 1));
    assert!(cluster.request(1, "faults").unwrap().contains(&"fault timer off".to_string()));
    interrupt(client, &cluster);
}

#[test]
fn client_that_has_healed_leaves_later_faults_alone() {
    let cluster = TestCluster::start_with(1, &[("FAULTS", "on")]);
    cluster.wait_for_leader();
    let mut connection = cluster.connect_or_fail(1);
    for request in ["heal-on-close", "fault heal"] {
        assert_eq!(connection.send(request).and_then(|()| connection.read_line()).unwrap(), "ok fault");
    }
    cluster.inject_fault(1, "timer off").unwrap();

    // The node would heal before it closes its end.
    connection.stream().shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(connection.read_line().unwrap(), "");
    assert_eq!(cluster.request(1, "faults").unwrap(), ["fault timer off", "end-of-faults"]);
}

/// The crashed node is on its second connection by then.
#[test]
#[ignore = "long"]
fn interrupted_live_story_heals_all_nodes() {
    let cluster = cluster_with_impatient_leader("2500-4000", &[]);
    let dir = TempDir::new();
    let story = dir.path().join("lange Geschichte.txt");
    let endless_steps = "append 1 ä\ndeliver\n".repeat(200);
    std::fs::write(&story, format!("lab 3\ntimer 1\ndeliver\ncrash 3\n{endless_steps}")).unwrap();
    let client = spawn_client(&cluster, &["scenario", "--live", story.to_str().unwrap()]);

    cluster.wait_for_log_lines(2, "\"ä\"", 1);
    assert_ne!(cluster.request(3, "faults").unwrap(), ["end-of-faults"]);
    interrupt(client, &cluster);
}

#[test]
#[ignore = "long"]
fn split_vote_accepts_any_leader_after_the_timeout() {
    let cluster = cluster_with_impatient_leader("100000-200000", &[]);
    cluster.append("before");
    let stdout = expect_success(&cluster, &["--timeout=2", "split-vote"]);
    assert!(stdout.contains("No candidate has won in time") && stdout.contains("\nnode_1 won term "), "{stdout}");
    assert_no_faults(&cluster);
}

#[test]
#[ignore = "long"]
fn split_vote_with_pre_vote_needs_majority_of_followers() {
    let mut cluster = TestCluster::start_with(4, &SLOW_TIMERS_WITH_PRE_VOTE);
    cluster.wait_for_equal_logs();
    let stopped = cluster.other_nodes(cluster.wait_for_leader())[0];
    cluster.kill(stopped);
    let error = expect_failure(&cluster, &["split-vote"], 1);
    assert!(error.contains(&format!("to win a pre-vote; help: start node_{stopped}")), "{error}");
}

/// Without pre-vote, the isolated follower has a higher term. It deposes the leader, and may be the next one.
#[test]
#[ignore = "long"]
fn split_vote_works_while_a_follower_is_cut_off() {
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    cluster.wait_for_equal_logs();
    let leader = cluster.wait_for_leader();
    let isolated = cluster.other_nodes(leader)[0];

    expect_success(&cluster, &["partition", &isolated.to_string()]);
    cluster.wait_for_log_lines(isolated, "follower -> candidate", 1);
    let stdout = expect_success(&cluster, &["split-vote"]);

    assert!(stdout.contains("in different terms") && stdout.contains("Split vote in term "), "{stdout}");
    assert_no_faults(&cluster);
    cluster.assert_no_violations();
}

#[test]
fn status_names_a_stale_leader() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let old_leader = cluster.wait_for_leader();
    let new_leader = cluster.other_nodes(old_leader)[0];

    expect_success(&cluster, &["partition", &old_leader.to_string()]);
    let status = expect_success(&cluster, &["status"]);
    assert!(!status.contains("stale"), "{status}");

    cluster.inject_fault(new_leader, "timeout").unwrap();
    cluster.wait_for_log_lines(new_leader, "candidate -> leader", 1);
    let status = expect_success(&cluster, &["status"]);
    let expected =
        format!("node_{old_leader}: stale leader of term 1: it has not heard that node_{new_leader} leads term 2");
    assert_eq!(Vec::from_iter(status.lines().filter(|line| line.contains("stale"))), [expected], "{status}");

    let stdout = expect_success(&cluster, &["append", "für den neuen"]);
    assert_eq!(stdout, "ok 3@2 \"für den neuen\"\n");
}

/// Performs an exercise of client/docs/faults.md, with the commands from that page.
#[test]
fn exercise_makes_terms_grow() {
    let page = crate::common::manual::read("client/docs/faults.md");
    let (_, rest) = page.split_once("### See terms grow\n").unwrap();
    let section = rest.split("\n#").next().unwrap();
    let commands = Vec::from_iter(section.lines().filter_map(|line| line.strip_prefix("docker exec lab ")));
    let [cut_off, heal] = commands[..] else { panic!("{commands:?}") };
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    let leader = cluster.wait_for_leader();
    let term_of = |node| cluster.status(node).map(|status| status.term);
    let old_term = term_of(leader).unwrap();
    // The page calls the leader node_1.
    let (command, node) = cut_off.rsplit_once(' ').unwrap();
    let node = [vec![leader], cluster.other_nodes(leader)].concat()[node.parse::<usize>().unwrap() - 1];
    let run = |command: &str| expect_success(&cluster, &Vec::from_iter(command.split(' ').skip(1)));
    run(&format!("{command} {node}"));
    let grown_term = cluster.wait_until("the term of the isolated node has grown twice", || {
        term_of(node).filter(|term| *term >= old_term + 2)
    });
    run(heal);
    cluster.wait_until("the leader adopts that term", || term_of(leader).filter(|term| *term >= grown_term));
}
