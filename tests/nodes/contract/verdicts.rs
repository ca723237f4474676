//! Tests the verdicts of stored stories. Students hand in links to their solutions, and teachers store stories
//! with claims. A verdict that was right in one release must be the same in all later ones.

use super::programs::{client_command, expect_exit};

/// Returns the link that a student hands in after making these `moves` in the puzzle Wilder.
fn wilder_link(moves: &str) -> String {
    let opening = "lab.3.pre-vote_3Doff.bug_3D6..goal.9.see.judge_3A.leader-completeness";
    let escaped = moves.replace('.', "_2E").replace('"', "_22").replace("->", "-to-");
    format!("http://localhost:12341/#story.{opening}..{}", escaped.replace("; ", "..").replace(' ', "."))
}

#[track_caller]
fn assert_wilder_grade(moves: &str, expected: &str) {
    let table = expect_exit(0, client_command(&["play", "--check", "-"]), &format!("Zoë {}\n", wilder_link(moves)));
    let words = Vec::from_iter(table.split_whitespace());
    assert!(words.join(" ").contains(&format!("wilder {expected}")), "expected {expected:?} in:\n{table}");
}

/// node_1 and node_3 both lead term 2. node_3 commits 2@2, and node_1 wins term 4 with a log that ends at 1@2.
#[test]
fn wilder_is_solved_when_the_second_leader_is_elected_again() {
    let until_candidacy = "timer 1; deliver 1->3; duplicate 3->1; timer 1; timer 3; deliver 3->2; deliver 2->3; \
        deliver 3->1.1; append 3 \"SET 5\"; deliver 3->2; deliver 2->3; deliver 3->2; deliver 2->3; timer 2; \
        deliver 2->1; timer 1";

    assert_wilder_grade(until_candidacy, "not reached");
    assert_wilder_grade(&format!("{until_candidacy}; deliver 3->1.1"), "reached with 16 moves");
    assert_wilder_grade(&format!("{until_candidacy}; deliver 3->1.1; deliver 1->2"), "reached with 16 moves");
}

/// The two leaders of term 3 start it at different indexes. node_3 commits 1@3, which node_1 lacks in term 5.
#[test]
fn wilder_is_solved_after_a_term_with_two_different_starts() {
    let moves = "timer 1; deliver 1->2; duplicate 2->1; deliver 2->1.1; timer 3; timer 3; deliver 3->1.2; timer 1; \
        deliver 2->1.1; timer 3; deliver 3->2.3; deliver 2->3; deliver 3->2.3; deliver 2->3; timer 2; deliver 2->1; \
        timer 1; deliver 1->2; deliver 2->1";
    assert_wilder_grade(moves, "reached with 25 moves");
}

/// Asserts that the story's last claim holds, and that `client verify` gives this `reason` for the nodes' lines.
#[track_caller]
fn assert_violation(story: &str, reason: &str) {
    let output = expect_exit(0, client_command(&["play", "-"]), &story.replace("; ", "\n"));
    assert!(output.ends_with(": holds\n"), "{output}");

    let report = expect_exit(1, client_command(&["verify", "-"]), &output);
    let words = Vec::from_iter(report.split_whitespace());
    assert!(words.join(" ").contains(reason), "expected {reason:?} in:\n{report}");
}

#[test]
fn leader_without_a_commit_is_found_after_a_term_with_two_leaders() {
    assert_violation(
        "lab 3 pre-vote=off bug=2; timer 2; timer 3; deliver 2->1; append 2 \"a\"; deliver 1->2; deliver 2->1.1; \
         timer 1; deliver 1->2; deliver 1->3; timer 3; deliver 3->1; see judge: leader-completeness",
        "the leader of term 3 lacks the committed entry 2@1: its log ended before index 2",
    );
}

/// The value is a backslash and five letters and braces. It only looks like the escape of a soft hyphen.
#[test]
fn leader_without_a_commit_is_found_after_a_backslash_in_a_key_write() {
    assert_violation(
        r#"lab 3 pre-vote=off bug=6; timer 1; deliver 1->2; duplicate 2->1; deliver 2->1.1; timer 3; timer 3
           deliver 3->1.2; timer 1; deliver 2->1.1; timer 3; deliver 3->2.3; deliver 2->3; deliver 3->2.3; deliver 2->3
           timer 2; put 1 "k" "\\u{ad}"; deliver 2->1.1; timer 1; deliver 1->3; deliver 3->1
           see judge: leader-completeness"#,
        "lacks the committed entry",
    );
}

/// node_1 commits "a" at index 2. node_2 commits "b" there, in a line that shows only the indexes 1 and 3.
#[test]
fn conflicting_commit_is_found_inside_a_span() {
    assert_violation(
        "lab 3 pre-vote=off bug=2; timer 1; timer 2; append 2 \"b\"; append 2 \"c\"; crash 2; append 1 \"a\"; deliver; \
         restart 2; timer 2; deliver; see judge: state-machine-safety",
        "the entries that node_2 committed through index 2 differ from those that node_1 committed",
    );
}
