//! Tests the notes of `client exam` for state that a student's node keeps from one election to the next. More such
//! nodes are in `changes.txt`.

use std::fs;

use super::virtual_time::run_with_story;
use super::{REFERENCE_NODE, assert_pass, client_command, decode_story_link, run_exam, variant, variant_with_change};
use crate::common::TempDir;

/// Asserts that the node gets the note with `texts`. Returns the story of the note's link.
#[track_caller]
fn assert_note(name: &str, check: &str, texts: &[&str]) -> String {
    let verdicts = run_exam([&variant(name)], &[check], "");
    let report = &verdicts.report;
    assert_eq!(verdicts.verdict(name, check), "note", "{report}");
    for text in texts {
        assert!(report.contains(text), "expected {text:?} in:\n{report}");
    }

    let command = report.lines().find(|line| line.starts_with("  See it: ")).unwrap();
    decode_story_link(command.rsplit(' ').next().unwrap())
}

fn claim_holds_after(story: &str, claim: &str, code: &str) -> bool {
    let dir = TempDir::new();
    fs::write(dir.path().join("мой узел.py"), code).unwrap();

    let mut command = client_command();
    command.current_dir(dir.path()).args(["play", "мой узел.py", "-"]).env("HELD_SEED", "");
    run_with_story(&mut command, &format!("{story}\n{claim}\n")).status.success()
}

#[test]
#[ignore = "needs python3"]
fn votes_of_an_earlier_election_must_not_count() {
    for name in ["keeps_count", "refuses_and_keeps_voters"] {
        let texts = [
            "leads again while both others are stopped",
            "the exam stops node_2 and node_3",
            "Does each election count its votes anew?",
        ];
        let story = assert_note(name, "alone", &texts);

        assert!(story.contains("\ncrash 2 3\n"), "{story}");
        assert!(claim_holds_after(&story, "see leader 1", &variant(name).code), "{story}");
        assert!(!claim_holds_after(&story, "see leader 1", REFERENCE_NODE), "{story}");
    }
}

#[test]
#[ignore = "needs python3"]
fn former_leader_must_be_able_to_lead_again() {
    let texts = ["does not lead with regular heartbeats again", "is not reset", "threads can only be started once"];
    assert_note("thread_started_twice", "step-down", &texts);
    assert_note("one_round_only", "step-down", &["request_vote(6, 1) = True", "node_1  is_leader() = True"]);
}

#[test]
#[ignore = "needs python3"]
fn note_shows_the_call_at_which_the_leader_has_stepped_down() {
    let stepped_down = "◀ it has stepped down";
    let granted_vote = "exam → node_1  request_vote(5, 2) = True";
    assert_note("keeps_count", "alone", &[granted_vote, stepped_down]);
    assert_note("timer_stays_off", "step-down", &[granted_vote, stepped_down]);
    assert_note("refuses_and_keeps_voters", "alone", &["node_2 → node_1  heartbeat('') = True", stepped_down]);
}

#[test]
#[ignore = "needs python3"]
fn heartbeats_that_stop_in_the_first_term_are_not_blamed_on_stepping_down() {
    let verdicts = run_exam([&variant("beats_once")], &["step-down"], "");
    let report = &verdicts.report;
    assert_eq!(verdicts.verdict("beats_once", "step-down"), "-", "{report}");
    assert!(report.contains("keeps sending heartbeats") && report.contains("what repeats them?"), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn exception_in_is_leader_does_not_count_as_stepping_down() {
    let change = "      def is_leader(self):\n+         if self.voted.get(5) == 2: raise KeyError";
    let verdicts = run_exam([&variant_with_change("raises", change)], &["step-down"], "");
    let report = &verdicts.report;
    assert_eq!(verdicts.verdict("raises", "step-down"), "-", "{report}");
    assert!(report.contains("no longer answers is_leader()") && report.contains("raises KeyError"), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn leader_is_made_to_step_down_between_two_rounds() {
    assert_pass(&[variant("round_stops_timer")], "step-down");
}

#[test]
#[ignore = "needs python3"]
fn former_leader_may_wait_longer_than_for_its_first_election() {
    assert_pass(&[variant("slow_former_leader")], "step-down");
}

#[test]
#[ignore = "needs python3"]
fn candidate_must_not_repeat_its_last_vote() {
    assert_note("keeps_old_vote", "old-term", &["is a candidate in term 6, but votes for another node"]);
}
