//! Goals and scoring, which turn a story into a puzzle.
//!
//! A goal has the form `goal [MIN_MOVES] CLAIM`. The claim starts with `see`. The user must make it true by adding
//! commands, in as few moves (see [`Score`]) as possible.
//!
//! ```text
//! lab 3 pre-vote=off
//! timer 1                       setup: a move before the first goal does not count
//! goal 2 see 1: LEADER STATE    node_1 must become leader, which takes at least 2 moves
//! deliver 1->2                  move 1
//! deliver 2->1                  move 2 reaches the goal
//! ```
//!
//! Several goals must be reached in order. The exception is a claim that the safety checker finds a violation, such as
//! `see judge: election-safety`: an earlier violation counts too.

use std::fmt;
use std::ops::Range;

use super::claims::Claim;

/// The maximum number of goals in a story. More would take too long to check.
pub const MAX_GOALS: usize = 5;

#[derive(Debug)]
pub struct Goal {
    pub claim: Claim,
    /// The number of output lines before the goal.
    pub line_index: usize,
    /// The minimum number of moves to reach this goal and all earlier ones, if the story gives it.
    pub min_moves: Option<u64>,
}

/// The user's progress. A move is a timer firing, a message delivery, a crash, a restart, or a client request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Score {
    /// The number of moves made since the first goal.
    pub moves: u64,
    /// The number of moves it took to reach all goals, or `None` if they have not all been reached.
    pub moves_to_reach: Option<u64>,
    /// The `MIN_MOVES` of the last goal, if the story gives it.
    pub min_moves: Option<u64>,
}

impl Score {
    /// Computes the score, or returns `None` if there are no goals.
    ///
    /// - `setup_moves` is the number of moves before the first goal.
    /// - `move_counts` has the [`RunLine::moves`](super::RunLine::moves) of each output line, and then the total.
    /// - `holds` checks a claim against a range of output lines.
    pub fn of(
        goals: &[Goal],
        setup_moves: usize,
        move_counts: &[usize],
        holds: impl Fn(&Claim, Range<usize>) -> bool,
    ) -> Option<Score> {
        let min_moves = goals.last()?.min_moves;
        let [moves_by_line @ .., total_moves] = move_counts else { unreachable!("the total is missing") };
        let without_setup = |moves: usize| moves.saturating_sub(setup_moves) as u64;

        let final_line = line_reaching_last_goal(goals, moves_by_line.len(), &holds);
        let moves_to_reach = final_line.map(|line| without_setup(moves_by_line[line]));
        Some(Score { moves: without_setup(*total_moves), moves_to_reach, min_moves })
    }
}

/// Returns the index of the output line that reaches the last goal, or `None` if any goal is not reached.
fn line_reaching_last_goal(
    goals: &[Goal],
    line_count: usize,
    holds: impl Fn(&Claim, Range<usize>) -> bool,
) -> Option<usize> {
    // The line that has reached the previous goal.
    let mut reached_at = None;
    for goal in goals {
        let start = goal.first_line_to_search(reached_at);
        let needed_lines = shortest_prefix(start..line_count, |lines| holds(&goal.claim, lines))?;
        // A `see` claim needs at least one line, so the range is not empty.
        let matching_line = needed_lines.end - 1;
        // A violation may come before the previous goal is reached. The moves for that goal still count.
        reached_at = reached_at.max(Some(matching_line));
    }
    reached_at
}

impl Goal {
    /// Returns the index of the first output line that counts for this goal.
    fn first_line_to_search(&self, previous_goal_reached_at: Option<usize>) -> usize {
        if self.claim.is_about_violation() {
            // The safety checker needs the whole run.
            return 0;
        }

        match previous_goal_reached_at {
            Some(line) => self.line_index.max(line + 1),
            None => self.line_index,
        }
    }
}

/// Returns the shortest prefix of `lines` for which `holds` is true, or `None` if it is false even for all `lines`.
fn shortest_prefix(lines: Range<usize>, holds: impl Fn(Range<usize>) -> bool) -> Option<Range<usize>> {
    if !holds(lines.clone()) {
        return None;
    }

    // A binary search. It relies on goals being `see` claims: unlike `never`, they stay true when lines are added.
    let mut too_early_end = lines.start;
    let mut sufficient_end = lines.end;
    while sufficient_end - too_early_end > 1 {
        let middle = usize::midpoint(too_early_end, sufficient_end);
        if holds(lines.start..middle) {
            sufficient_end = middle;
        } else {
            too_early_end = middle;
        }
    }
    Some(lines.start..sufficient_end)
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(moves_to_reach) = self.moves_to_reach else {
            return write!(f, "not reached; {} so far", format_moves(self.moves));
        };

        write!(f, "reached with {}", format_moves(moves_to_reach))?;
        match self.min_moves {
            Some(min_moves) if moves_to_reach <= min_moves => write!(f, ", the fewest"),
            Some(min_moves) => write!(f, "; it can be done with {min_moves}"),
            None => Ok(()),
        }
    }
}

fn format_moves(count: u64) -> String {
    if count == 1 { "1 move".to_string() } else { format!("{count} moves") }
}

#[cfg(test)]
mod tests {
    use super::Score;
    use crate::tools::play::story;

    /// Plays the story `text`, asserts that it has no error, and returns its score.
    fn score(text: &str) -> Option<Score> {
        let run = story(text);
        assert_eq!(run.error, None, "{text}");
        run.score
    }

    #[test]
    fn moves_count_from_the_goal_until_it_is_reached() {
        let lab = "lab 3 pre-vote=off\n";
        // The columns are the story, the expected `moves_to_reach`, and the expected `moves` (0 to skip that check).
        for (text, reached, moves) in [
            ("goal 9 see 1: LEADER STATE\ntimer 1\ndeliver 1->2\ndeliver 2->1\ntimer 1", Some(3), 4),
            // The goal is reached before `deliver` has delivered all messages.
            ("goal 9 see 1: LEADER STATE\ntimer 1\ndeliver", Some(4), 13),
            ("timer 1\ngoal 9 see 1: LEADER STATE\ndeliver 1->2\ndeliver 2->1", Some(2), 2),
            ("goal 9 see *: CANDIDATE\ntimer 1\ntimer 2", None, 2),
            ("goal 9 see *: CANDIDATE\ntimer 1\ntimer 2\ntimer 3\ntimer 3", Some(3), 4),
            // Lines before the goal do not count.
            ("timer 1\ntimer 2\ngoal 9 see 1: CANDIDATE STATE", None, 0),
            // The first goal must be reached before the second one counts.
            ("goal see 2: CANDIDATE\ngoal 9 see 1: CANDIDATE\ntimer 1\ntimer 2", None, 2),
            ("goal see 2: CANDIDATE\ngoal 9 see 1: CANDIDATE\ntimer 2\ntimer 1", Some(2), 2),
            // Two crashes, a restart and a timer are 4 moves. `cut`, `heal` and `drop` are not moves.
            ("goal 9 see 1: START\ncut 1->2\nheal\ncrash 1 2\nrestart 1\ntimer 3\ndrop 3->1", Some(3), 4),
            ("goal 9 see COMMIT \"x\"\ntimer 1\ndeliver\nappend 1 \"x\"\ndeliver", Some(17), 0),
        ] {
            let actual = score(&format!("{lab}{text}")).unwrap();
            assert_eq!((actual.moves_to_reach, actual.min_moves), (reached, Some(9)), "{text}");
            assert!(moves == 0 || actual.moves == moves, "{text}: {actual:?}");
        }
        assert_eq!(score("lab 3\ntimer 1"), None);
    }

    #[test]
    fn a_judge_goal_is_reached_at_the_first_violation() {
        let two_leaders = "timer 1\ntimer 2\ndeliver 1->3\ndeliver 3->1\ndeliver 2->3.1\ndeliver 3->2\ntimer 2";
        let actual =
            score(&format!("lab 3 pre-vote=off bug=1\ngoal see judge: election-safety\n{two_leaders}")).unwrap();
        assert_eq!((actual.moves_to_reach, actual.moves, actual.min_moves), (Some(6), 7, None));
        let late = score(&format!("lab 3 pre-vote=off bug=1\n{two_leaders}\ngoal see judge: election-safety\ntimer 1"))
            .unwrap();
        assert_eq!(late.moves_to_reach, Some(0));
        let claims = "never judge: election-safety\nsee judge: leader-completeness";
        let failures = story(&format!("lab 3 pre-vote=off bug=1\n{two_leaders}\n{claims}")).failed_claims();
        assert!(failures[0].ends_with("node_1 and node_2 are both leaders of term 1"), "{failures:?}");
        assert!(failures[1].ends_with("nothing breaks leader-completeness"), "{failures:?}");
    }

    #[test]
    fn an_early_violation_does_not_shorten_the_goals_before_it() {
        let goals = "lab 3 pre-vote=off bug=1\ngoal see 3: START\ngoal see judge: election-safety";
        let two_leaders = "timer 1\ntimer 2\ndeliver 1->3\ndeliver 3->1\ndeliver 2->3.1\ndeliver 3->2";
        let moves = format!("{two_leaders}\ncrash 1 3\nrestart 1\nrestart 3");
        assert_eq!(score(&format!("{goals}\n{moves}")).unwrap().moves_to_reach, Some(10));

        // node_1 restarts after the violation, but before the first goal is reached.
        assert_eq!(score(&format!("{goals}\ngoal see 1: START\n{moves}")).unwrap().moves_to_reach, None);
    }

    #[test]
    fn an_invalid_goal_is_an_error_with_a_hint() {
        for (text, expected) in [
            ("goal 6", "expected a claim after `goal`, like `goal see 3: LEADER`"),
            ("goal never LEADER", "expected a claim after `goal`"),
            ("goal six see LEADER", "expected a number of moves before `see`, got \"six\""),
            ("goal see judge: Election Safty", "did you mean election-safety?"),
            ("goal see judge: x", "expected one of one-vote, "),
            ("goal see 1: LEEDER", "did you mean LEADER?"),
            (
                "goal 6 see LEADER\ntimer 1\nsnapshot 1",
                "`snapshot` is not allowed after a goal, because it is not a move",
            ),
            (&"goal see LEADER\n".repeat(6), "a story has at most 5 goals"),
        ] {
            let error = story(&format!("lab 3\n{text}")).error.unwrap_or_default();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
