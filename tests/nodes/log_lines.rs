//! What the log lines of real nodes tell a student: none contradicts its role, and they show why one node was elected.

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
        (leads || lab.fault(node, "timeout").is_err()).then_some(())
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
