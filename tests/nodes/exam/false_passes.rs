//! Tests that `client exam` does not pass a node whose bug appears in only one part of a check.

use super::{
    Variant, apply_change, assert_fails, assert_pass, reference_node_named, run_exam, variant, variant_with_change,
};

#[test]
#[ignore = "needs python3"]
fn election_must_succeed_with_either_peer_stopped() {
    let ascending = variant("election_ends_at_stopped_node");
    let descending = Variant { code: ascending.code.replace("[1, 2, 3]", "[3, 2, 1]"), ..ascending.clone() };

    for (node, skipped_voter) in [(ascending, "node_3"), (descending, "node_2")] {
        let report = run_exam([&node], &["survives"], "").report;
        let failure = format!("FAIL  survives: both others were stopped. Now {skipped_voter} is back");
        assert!(report.contains(&failure), "{report}");
    }
}

/// Makes the node start another program when it becomes a candidate in `term`. The exam then aborts the run.
fn aborting_in_term(node: Variant, term: u64) -> Variant {
    let change = format!(
        "      def elect(self):
+         if self.term + 1 == {term}:
+             import subprocess
+             try: subprocess.run('true')
+             except Exception: pass"
    );
    Variant { code: apply_change(&node.code, &change, node.name), ..node }
}

/// In `votes`, the node's own election follows the exam's last vote request, which is in term 7 unless the node fails.
#[test]
#[ignore = "needs python3"]
fn aborted_run_neither_passes_nor_hides_a_failure() {
    let abort = "node_1 starts another program";
    let cases = [
        (reference_node_named("good"), 8, "votes", "-", abort),
        (reference_node_named("good"), 2, "majority", "-", abort),
        (variant("vote_by_candidate"), 6, "votes", "FAIL", "votes twice in term 5"),
        (variant("heartbeat_clears_vote"), 8, "votes", "FAIL", "votes twice in term 1"),
    ];

    for (node, term, check, verdict, reason) in cases {
        let node = aborting_in_term(node, term);
        let verdicts = run_exam([&node], &[check], "");
        assert_eq!(verdicts.verdict(node.name, check), verdict, "{}", verdicts.report);
        assert!(verdicts.report.contains(reason), "{}", verdicts.report);
    }
}

#[test]
#[ignore = "needs python3"]
fn leader_that_grants_its_vote_must_not_keep_leading() {
    let node = variant("never_steps_down");
    assert_fails(
        &node,
        "votes",
        &["s two nodes lead", "request_vote(2, ", "◀ the leader grants its vote", "a vote request with a newer term"],
    );

    // This node counts only its own elections, so a follower's first election is in the leader's term.
    let change = "-             self.term += 1\n+             self.term = self.count = getattr(self, 'count', 0) + 1";
    let lagging_term = Variant { code: apply_change(&node.code, change, node.name), ..node.clone() };
    assert_fails(&lagging_term, "votes", &["s two nodes lead"]);

    // Two of these nodes lead for 20 s.
    let change = "-             if False:
+             self.refusals = getattr(self, 'refusals', 0) + 1 if False in answers.values() else 0
+             if self.refusals > 10:";
    assert_pass(&[Variant { code: apply_change(&node.code, change, node.name), ..node }], "votes");
}

#[test]
#[ignore = "needs python3"]
fn non_leader_fails_only_if_it_returns_true() {
    let node = variant("follower_confirms");
    assert_fails(&node, "honest-answers", &["although the node does not lead", "return on a follower?"]);

    let answers = [("number", "return 1"), ("exception", "raise KeyError"), ("silence", "time.sleep(1e6)")];
    let nodes = answers.map(|(name, answer)| Variant {
        code: node.code.replace("return True  # dropped", answer),
        ..reference_node_named(name)
    });
    assert_pass(&nodes, "honest-answers");
}

/// The node does not catch the exam's refusal to start the program, so it holds no election after the abort.
#[test]
#[ignore = "needs python3"]
fn abort_does_not_cause_a_failure() {
    let change = "      def elect(self):\n+         if self.term == 1: __import__('subprocess').run('true')";
    let verdicts = run_exam([&variant_with_change("aborts", change)], &["majority"], "");
    assert_eq!(verdicts.verdict("aborts", "majority"), "-", "{}", verdicts.report);
    assert!(verdicts.report.contains("node_1 starts another program"), "{}", verdicts.report);
}
