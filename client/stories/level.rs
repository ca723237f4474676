//! Defines the levels of the web UI, and finds the level that a submitted story belongs to.
//!
//! A *level* is a puzzle: an unfinished story with a goal. The user solves it by appending moves, and saves the
//! solution as a link that contains the whole story.
//!
//! ```text
//! # Twins: From this level on, all three nodes share a bug. Goal: elect two leaders in the same term.
//! lab 3 pre-vote=off bug=1
//! goal 6 see judge: election-safety
//! ```
//!
//! The first line of this level is a comment with its title. The second creates the cluster. The third is the goal: a
//! violation of Election Safety, which takes at least 6 moves.
//!
//! A story is matched to a level by its commands and goals only. A saved link therefore still matches after the level's
//! comments are edited.

use raft_lab::play::{Instruction, Line, Story};
use raft_lab::text::quote_excerpt;

use super::{NamedStory, story_title};

/// `level!("gone")` expands to `NamedStory { name: "gone", text: include_str!("levels/gone.txt") }`.
macro_rules! level {
    ($name:literal) => {
        NamedStory { name: $name, text: include_str!(concat!("levels/", $name, ".txt")) }
    };
}

/// The levels, in order of difficulty. Each level states the minimum number of moves that reaches its goal. The
/// exhaustive search in `tests/search` verifies these numbers.
///
/// Do not change a level's commands, because saved links would no longer match. Comments may change.
pub const LEVELS: &[NamedStory] = &[
    level!("nobody-wins"),
    level!("two-at-once"),
    level!("gone"),
    level!("twins"),
    level!("in-the-wild"),
    level!("the-plug"),
    level!("never-heard"),
    level!("half-drawn"),
    level!("wilder"),
    level!("by-a-hair"),
];

/// Returns the explanation that is shown once the level is solved. It is kept out of the level's text, because every
/// link to a solution contains that text.
pub fn solution_explanation(level_name: &str) -> Option<&'static str> {
    // Each line has the form `level name: explanation`.
    let lessons = include_str!("lessons.txt");
    lessons.lines().find_map(|line| line.strip_prefix(level_name)?.strip_prefix(": "))
}

/// A parsed entry of [`LEVELS`].
#[derive(Debug)]
pub struct Level {
    pub name: &'static str,
    /// The level's commands, including its goals.
    commands: Vec<Line>,
}

impl Level {
    fn parse(level: &NamedStory) -> Level {
        Level { name: level.name, commands: parse_commands(level.text) }
    }

    /// Returns true if a story's commands consist of this level's commands, followed by moves that add no goal.
    fn is_continued_by(&self, story_commands: &[Line]) -> bool {
        let starts_with_level = common_prefix_len(&self.commands, story_commands) == self.commands.len();
        starts_with_level && count_goals(&self.commands) == count_goals(story_commands)
    }

    /// Returns the minimum number of moves, which the goal in the level's last line states.
    pub fn min_moves(&self) -> Option<u64> {
        match self.commands.last()?.instruction {
            Instruction::Goal(min_moves, _) => min_moves,
            _ => None,
        }
    }
}

/// Returns the level that the story belongs to. The error explains why the story matches no level.
pub fn find_level(story: &str) -> Result<Level, String> {
    let story_commands = parse_commands(story);
    let first_line = story.lines().map(str::trim).find(|line| !line.is_empty()).unwrap_or_default();
    if count_goals(&story_commands) == 0 {
        return Err(explain_missing_goal(first_line));
    }

    if let Some(level) = LEVELS.iter().map(Level::parse).find(|level| level.is_continued_by(&story_commands)) {
        return Ok(level);
    }

    let closest = closest_level(first_line, &story_commands).ok_or("there are no levels")?;
    Err(explain_difference(&closest, &story_commands))
}

/// Parses a story, and returns all lines except comments and multiple-choice questions.
fn parse_commands(story: &str) -> Vec<Line> {
    let mut lines = Story::parse(story).lines;
    lines.retain(|line| !matches!(line.instruction, Instruction::Comment(_) | Instruction::Question(..)));
    lines
}

/// Returns the error for a story that has no goal and starts with `first_line`.
fn explain_missing_goal(first_line: &str) -> String {
    let has_title = first_line.starts_with('#');
    if !has_title {
        return "not a level: the story has no goal".to_string();
    }

    let title = story_title(first_line);
    let is_title_of_level = LEVELS.iter().any(|level| story_title(level.text) == title);
    if is_title_of_level {
        format!("the link is incomplete: the goal of the level {} is missing", quote_excerpt(title))
    } else {
        format!("not a level: this is the story {}", quote_excerpt(title))
    }
}

/// Returns the level with the same title as the story, or else the one that shares the most leading commands with it.
fn closest_level(first_line: &str, story_commands: &[Line]) -> Option<Level> {
    for level in LEVELS {
        let title = story_title(level.text);
        if first_line.starts_with(&format!("# {title}:")) {
            return Some(Level::parse(level));
        }
    }
    LEVELS.iter().map(Level::parse).max_by_key(|level| common_prefix_len(&level.commands, story_commands))
}

/// Describes the first difference between `level` and a story that does not continue it. The story must not be empty.
fn explain_difference(level: &Level, story_commands: &[Line]) -> String {
    let name = level.name;
    let common_len = common_prefix_len(&level.commands, story_commands);
    let Some(expected) = level.commands.get(common_len) else {
        // The story has all commands of the level, so only the number of goals can differ.
        return format!("not the level {name}: it has an extra goal");
    };

    // If the story ends before the difference, quote its last command.
    let last_index = story_commands.len() - 1;
    let found = &story_commands[common_len.min(last_index)];
    format!("not the level {name}: it has {} instead of {}", quote_excerpt(&found.text), quote_excerpt(&expected.text))
}

fn count_goals(commands: &[Line]) -> usize {
    commands.iter().filter(|line| matches!(line.instruction, Instruction::Goal(..))).count()
}

/// Returns the number of leading commands that `left` and `right` have in common.
fn common_prefix_len(left: &[Line], right: &[Line]) -> usize {
    left.iter().zip(right).take_while(|(left, right)| is_same_command(left, right)).count()
}

/// Two goals count as the same even if they state a different minimum number of moves.
fn is_same_command(left: &Line, right: &Line) -> bool {
    match (&left.instruction, &right.instruction) {
        (Instruction::Goal(_, left_condition), Instruction::Goal(_, right_condition)) => {
            left_condition == right_condition
        }
        _ => left.instruction == right.instruction,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stories::link;

    /// Students save links and teachers collect them, so a link must still match its level after the description is
    /// edited.
    #[test]
    fn saved_links_still_match_their_levels() {
        let links: Vec<&str> = include_str!("links.txt").lines().collect();
        assert_eq!(links.len(), LEVELS.len());
        for (level, fragment) in LEVELS.iter().zip(links) {
            let story = link::decode_fragment(fragment, &[LEVELS]).unwrap();
            assert_eq!(find_level(&story).map(|found| found.name), Ok(level.name), "{fragment}");
            let (first_line, rest) = story.split_once('\n').unwrap();
            let edited = format!("{}\n{rest}", first_line.replace(": ", ": Once more. "));
            assert_eq!(find_level(&edited).map(|found| found.name), Ok(level.name));
        }
    }

    #[test]
    fn error_explains_why_a_story_is_not_a_level() {
        let twins = LEVELS.iter().find(|level| level.name == "twins").expect("the level exists").text;
        for (story, expected) in [
            ("lab 3\ntimer 1".to_string(), "the story has no goal"),
            ("# Figure 8: x\nlab 3".to_string(), "not a level: this is the story \"Figure 8\""),
            ("# Twins: x\nlab 3".to_string(), "the link is incomplete"),
            (twins.replace("bug=1", "bug=2"), "not the level twins: it has \"lab 3 pre-vote=off bug=2\" instead of"),
            (twins.replace("goal", "timer 1\ngoal"), "not the level twins: it has \"timer 1\" instead of \"goal 6 see"),
            (
                twins.replace("judge: election-safety", "1: LEADER"),
                "not the level twins: it has \"goal 6 see 1: LEADER\"",
            ),
            (format!("{twins}goal see LEADER"), "not the level twins: it has an extra goal"),
        ] {
            let error = find_level(&story).unwrap_err();
            assert!(error.contains(expected), "{story}: {error}");
        }
    }

    #[test]
    fn min_moves_come_from_level_not_from_story() {
        let twins = LEVELS.iter().find(|level| level.name == "twins").expect("the level exists").text;
        assert_eq!(
            find_level(&twins.replace("goal 6", "goal 60")).map(|level| (level.name, level.min_moves())),
            Ok(("twins", Some(6))),
            "the minimum number of moves must come from the level, not from the submitted story"
        );
    }
}
