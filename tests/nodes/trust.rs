//! Which processes a cluster trusts, with real nodes: two with one number, and two lost disks.

use std::fs;
use std::process::Stdio;

use crate::common::{Lab, TempDir, free_port, played};

/// Nobody may hold an election while a test looks for one.
const TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "600-1000"), ("HEARTBEAT_INTERVAL_MS", "100")];

/// A second process with the number of a node, its own directory and port: its hello names it.
#[test]
fn two_processes_with_one_number_are_named() {
    let lab = Lab::start_with(3, &TIMERS);
    lab.append("a");
    lab.wait_for_trust();
    let leader = lab.wait_for_leader();
    let twin = leader % 3 + 1;
    let opinion = || lab.status(leader).map(|status| (status.term, status.leader));
    let before = opinion();
    let directory = TempDir::new();
    let mut command = lab.command(twin);
    command.env("DATA_DIR", directory.path()).env("LISTEN", format!("127.0.0.1:{}", free_port()));
    let mut process = command.stdout(Stdio::null()).spawn().unwrap_or_else(|error| panic!("{error}"));
    let name = format!("two processes claim to be node_{twin}");
    lab.wait_for_lines(leader, &name, 1);
    (0..20).for_each(|number| _ = lab.append(&format!("string {number}")));
    let said = lab.lines_with(leader, &name);
    let _ = process.kill().and_then(|()| process.wait());
    assert_eq!(said[0].matches(" at 127.0.0.1:").count(), 2, "both addresses: {}", said[0]);
    assert!(said.len() <= 4, "said {} times\n{}", said.len(), lab.story());
    assert_eq!(opinion(), before, "{}", lab.story());
    lab.wait_for_trust();
}

/// Two of three disks are lost: no command can help, and the answer says what can.
#[test]
fn of_two_lost_disks_one_must_come_back() {
    let mut lab = Lab::start_with(3, &TIMERS);
    lab.append("a");
    lab.wait_for_trust();
    let left = lab.wait_for_leader();
    let lost = lab.others(left);
    for node in &lost {
        lab.kill(*node);
        fs::rename(lab.data_dir(*node), lab.data_dir(*node).with_extension("kept")).unwrap_or_else(|e| panic!("{e}"));
    }
    lost.iter().for_each(|node| lab.start_node(*node));
    let help = "restore the old data directory of";
    lab.wait_until("the fix is named for both", || {
        let errors = lab.lines_with(left, " ERROR ");
        let named = |came: String| errors.iter().any(|line| line.contains(help) && line.contains(&came));
        lost.iter().all(|node| named(format!("node_{node} connected"))).then_some(())
    });
    let status = played::client(&[&lab.peers()], &["status"]);
    let shown = played::text(&status.stdout);
    for node in &lost {
        let row = format!("\nnode_{node} has a new disk, like most nodes, and is not trusted; ");
        assert!(shown.contains(&row), "{shown}");
    }
    assert_eq!(shown.matches(help).count(), 2, "{shown}");
    let answer = lab.ask(left, &format!("readmit node_{}", lost[0])).unwrap_or_default();
    assert!(answer.iter().any(|line| line.starts_with("error cannot-readmit ")), "{answer:?}");
    // One of them gets its own back, and the other one is readmitted.
    lab.kill(lost[0]);
    let own = lab.data_dir(lost[0]);
    let back = fs::remove_dir_all(&own).and_then(|()| fs::rename(own.with_extension("kept"), &own));
    back.unwrap_or_else(|error| panic!("{error}"));
    lab.start_node(lost[0]);
    lab.readmit(lost[1]);
    lab.append("b");
    assert_eq!(lab.wait_for_equal_logs().len(), 2);
    lab.wait_for_trust();
    lab.judge();
}

#[test]
#[cfg(unix)] // signals
fn help_of_append_names_paused_and_untrusted_nodes() {
    let mut lab = Lab::start_with(3, &TIMERS);
    lab.wait_for_trust();
    let append = |lab: &Lab| played::client(&[&lab.peers()], &["--timeout=2", "append", "x"]);
    [2, 3].into_iter().for_each(|node| lab.pause(node));
    played::gave_up(&append(&lab), &["If node_2 and node_3 are paused, "]);

    [2, 3].into_iter().for_each(|node| lab.kill(node));
    fs::remove_dir_all(lab.data_dir(2)).unwrap();
    lab.start_node(2);
    lab.wait_for_lines(1, "node_2 connected with unknown disk", 1);
    played::gave_up(&append(&lab), &["help: node_2 is not trusted; ", "If node_3 is stopped, type `start 3`"]);
}
