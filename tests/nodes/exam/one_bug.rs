//! Tests that a bug in a student's node does not fail checks of `client exam` that have another subject.

use super::{assert_pass, run_exam, variant, variant_with_change};

/// The leader's first heartbeat comes after it has answered `is_leader()`, and it answers the client just as a round
/// begins. A check that does not wait between two rounds therefore stops a follower, or appends, during one.
#[test]
#[ignore = "long, needs python3"]
fn race_with_heartbeats_fails_only_mid_round() {
    let checks = ["same-log", "honest-answers", "one-follower", "mid-round"];
    let verdicts = run_exam([&variant("answers_as_round_begins")], &checks, "");
    let results = checks.map(|check| verdicts.verdict("answers_as_round_begins", check));
    assert_eq!(results, ["ok", "ok", "ok", "FAIL"], "{}", verdicts.report);
}

/// With this node's interval, the check's wait for two heartbeats ends while the leader is waiting for a reply.
#[test]
#[ignore = "needs python3"]
fn reply_in_flight_does_not_make_mid_round_inconclusive() {
    assert_pass(&[variant("schedules_first")], "mid-round");
}

#[test]
#[ignore = "needs python3"]
fn leader_that_relies_on_its_last_heartbeat_fails_honest_answers() {
    let report = run_exam([&variant("trusts_last_heartbeat")], &["honest-answers"], "").report;
    let failure = "FAIL  honest-answers: the client gets True, although both followers are stopped";
    assert!(report.contains(failure) && report.contains("leader_receive_log('SET 5') = True"), "{report}");
}

/// Each node has a line for each event. The result is inconclusive if the bug prevents an event, or skips its line.
#[test]
#[ignore = "long, needs python3"]
fn output_does_not_fail_for_other_bugs() {
    let raises_in_vote =
        "+         raise KeyError\n          print(f'node {candidate_id} asks for a vote in term {term}: {granted}')";
    let cases = [
        (variant("string_to_one"), "ok"),
        (variant("forgets_return"), "ok"),
        (variant("string_never_sent"), "-"),
        (variant_with_change("raises_in_vote", raises_in_vote), "-"),
        (variant("string_not_printed"), "FAIL"),
    ];
    let verdicts = run_exam(cases.iter().map(|(node, _)| node), &["output"], "");
    for (node, expected) in &cases {
        assert_eq!(verdicts.verdict(node.name, "output"), *expected, "{}: {}", node.name, verdicts.report);
    }
    for reason in ["needs a leader that replicates strings", "raises KeyError", "no follower prints the string"] {
        assert!(verdicts.report.contains(reason), "{reason}: {}", verdicts.report);
    }
}
