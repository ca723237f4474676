//! Tests the note `step-down` of `client exam`: an election while a leader runs must end with exactly one leader. The
//! assignment does not have this rule, so a node that breaks it must keep its grade.

use super::{
    Variant, apply_change, assert_pass, find_reproduction_error, reference_node_named, run_exam, variant,
    variant_with_change,
};

/// Asserts that the node passes `votes` and gets the note, with all `texts` and a link that replays the election.
#[track_caller]
fn assert_only_note(node: &Variant, texts: &[&str]) {
    let checks = ["votes", "step-down"];
    let verdicts = run_exam([node], &checks, "");
    let report = &verdicts.report;
    assert_eq!(checks.map(|check| verdicts.verdict(node.name, check)), ["ok", "note"], "{report}");
    assert!(report.contains(".py: 1 passed; --only "), "{report}");

    for text in texts {
        assert!(report.contains(text), "expected {text:?} in:\n{report}");
    }
    assert_eq!(find_reproduction_error(&node.code, report, ""), None);
}

#[test]
#[ignore = "needs python3"]
fn leader_that_refuses_its_vote_and_keeps_leading_gets_only_a_note() {
    let texts = ["s two nodes lead\n", "Rule of Raft: A leader that learns of a newer term"];
    assert_only_note(&variant("as_in_template"), &texts);
}

#[test]
#[ignore = "needs python3"]
fn former_leader_that_keeps_sending_heartbeats_gets_a_note() {
    let texts = ["s no node leads\n", "◀ the latest heartbeat", "What stops the heartbeats"];
    assert_only_note(&variant("former_leader_beats"), &texts);
}

#[test]
#[ignore = "needs python3"]
fn exception_of_leader_is_named_with_each_verdict() {
    let raises = "      def request_vote(self, term, candidate_id):
+         if self.state == 'leader': print(self.voted[term])";
    // A candidate survives the error by default. This change lets the error end the thread of its timer.
    let ends_timer = "          print(f'stands for election in term {term}')
+         for n in {*CLUSTER} - {self.id}: ServerProxy(f'http://node_{n}:{PORT}').request_vote(term, self.id)";

    let ends_timer_node = variant_with_change("ends_timer", ends_timer);
    for (node, verdict) in
        [(reference_node_named("good"), "ok"), (variant("as_in_template"), "note"), (ends_timer_node, "-")]
    {
        let node = Variant { code: apply_change(&node.code, raises, node.name), ..node };
        let verdicts = run_exam([&node], &["step-down"], "");
        assert_eq!(verdicts.verdict(node.name, "step-down"), verdict, "{}", verdicts.report);
        assert!(verdicts.report.contains("raises KeyError (line "), "{}", verdicts.report);
    }
}

/// Two nodes lead for 33 s. Both then step down, and no node leads until the next election.
#[test]
#[ignore = "long, needs python3"]
fn election_may_have_two_leaders_and_then_none_before_it_ends() {
    let node = variant("as_in_template");
    let change = "-             if False:
+             if False in answers.values():
+                 time.sleep(33)";
    assert_pass(&[Variant { code: apply_change(&node.code, change, node.name), ..node }], "step-down");
}

#[test]
#[ignore = "long, needs python3"]
fn step_down_is_inconclusive_without_a_leader_or_a_second_election() {
    let verdicts = run_exam(&["term_not_taken", "elects_only_once"].map(variant), &["step-down"], "");
    assert_eq!(verdicts.checks_with("-").len(), 2, "{}", verdicts.report);
    for reason in ["s no node leads", "start an election while another node leads"] {
        assert!(verdicts.report.contains(reason), "{}", verdicts.report);
    }
}
