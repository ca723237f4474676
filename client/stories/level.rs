//! Defines the levels of the web UI, and finds the level that a submitted story belongs to.
//!
//! A *story* is a text script for a simulated cluster. A *level* is a puzzle: an unfinished story with a goal. The user
//! solves it by appending commands (*moves*), and saves the solution as a link that contains the whole story.
//!
//! A story is matched to a level by its commands and goals only. A saved link therefore still matches after the level's
//! comments are edited.

use raft_lab::play::{Instruction, Line, Story};
use raft_lab::text::shorten;

use super::{NamedStory, story_title};

macro_rules! level {
    ($name:literal) => {
        ($name, include_str!(concat!("levels/", $name, ".txt")))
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
pub fn lesson(name: &str) -> Option<&'static str> {
    include_str!("lessons.txt").lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

/// Returns the name of the level that the story belongs to, and the level's minimum number of moves. The error explains
/// why the story matches no level.
pub fn find_level(text: &str) -> Result<(&'static str, Option<u64>), String> {
    let submitted = parse_commands(text);
    let first_line = text.lines().map(str::trim).find(|line| !line.is_empty()).unwrap_or_default();
    if count_goals(&submitted) == 0 {
        let has_level_title = LEVELS
            .iter()
            .any(|(_, level_text)| first_line.starts_with('#') && story_title(level_text) == story_title(first_line));
        return Err(match story_title(first_line) {
            title if has_level_title => {
                format!("the link is incomplete: the goal of the level {} is missing", shorten(title))
            }
            title if first_line.starts_with('#') => format!("not a level: this is the story {}", shorten(title)),
            _ => "not a level: the story has no goal".to_string(),
        });
    }
    let levels = || LEVELS.iter().map(|(name, text)| (*name, story_title(text), parse_commands(text)));
    let matches_submitted = |level_commands: &[Line]| {
        common_prefix_len(level_commands, &submitted) == level_commands.len()
            && count_goals(level_commands) == count_goals(&submitted)
    };
    if let Some((name, _, level_commands)) = levels().find(|(.., level_commands)| matches_submitted(level_commands)) {
        let min_moves = |line: &Line| if let Instruction::Goal(min_moves, _) = line.says { min_moves } else { None };
        return Ok((name, level_commands.last().and_then(min_moves)));
    }
    // Explain how the story differs from the closest level: the one with the same title, or else the one with the
    // longest common prefix.
    let similarity = |(_, title, level_commands): &(_, &str, Vec<Line>)| {
        (first_line.starts_with(&format!("# {title}:")), common_prefix_len(level_commands, &submitted))
    };
    let (name, _, level_commands) = levels().max_by_key(similarity).ok_or("there are no levels")?;
    let first_difference = &submitted[common_prefix_len(&level_commands, &submitted).min(submitted.len() - 1)];
    Err(match level_commands.get(common_prefix_len(&level_commands, &submitted)) {
        Some(line) => {
            format!(
                "not the level {name}: it has {} instead of {}",
                shorten(&first_difference.words),
                shorten(&line.words)
            )
        }
        None => format!("not the level {name}: it has an extra goal"),
    })
}

/// Parses a story, and returns all lines except comments and multiple-choice questions.
fn parse_commands(text: &str) -> Vec<Line> {
    let lines = Story::read(text).lines.into_iter();
    lines.filter(|line| !matches!(line.says, Instruction::Words(_) | Instruction::Question(..))).collect()
}

fn count_goals(lines: &[Line]) -> usize {
    lines.iter().filter(|line| matches!(line.says, Instruction::Goal(..))).count()
}

/// Returns the number of leading lines that `left` and `right` have in common. Two goals count as equal even if they
/// state a different minimum number of moves.
fn common_prefix_len(left: &[Line], right: &[Line]) -> usize {
    let is_same = |(left, right): &(&Line, &Line)| match (&left.says, &right.says) {
        (Instruction::Goal(_, left), Instruction::Goal(_, right)) => left == right,
        (left, right) => left == right,
    };
    left.iter().zip(right).take_while(is_same).count()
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
        for ((name, _), fragment) in LEVELS.iter().zip(links) {
            let story = link::decode_fragment(fragment, &[LEVELS]).unwrap();
            assert_eq!(find_level(&story).map(|(level_name, _)| level_name), Ok(*name), "{fragment}");
            let (first_line, rest) = story.split_once('\n').unwrap();
            let edited = format!("{}\n{rest}", first_line.replace(": ", ": Once more. "));
            assert_eq!(find_level(&edited).map(|(level_name, _)| level_name), Ok(*name));
        }
    }

    #[test]
    fn error_explains_why_a_story_is_not_a_level() {
        let twins = LEVELS.iter().find(|(name, _)| *name == "twins").expect("the level exists").1;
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
        let twins = LEVELS.iter().find(|(name, _)| *name == "twins").expect("the level exists").1;
        assert_eq!(
            find_level(&twins.replace("goal 6", "goal 60")),
            Ok(("twins", Some(6))),
            "the minimum number of moves must come from the level, not from the submitted story"
        );
    }
}
