//! Parses the text of a story. Each line is one [`Instruction`]:
//!
//! ```text
//! lab 3                     creates a cluster of three nodes
//! timer 1                   fires the timer of node_1
//! never 2: LEADER           a claim about the output so far
//! goal 6 see 3: LEADER      a goal that takes at least 6 moves
//! ```

use std::sync::Arc;

use super::claims::Claim;
use super::goal::MAX_GOALS;
use super::instruction::Instruction;
use super::members::{Members, ParseClaim};
use crate::text::quote_excerpt;

/// The maximum size of a story, in bytes.
pub const MAX_STORY_BYTES: usize = 64 * 1024;

/// A parsed story.
#[derive(Debug)]
pub struct Story<C = Claim> {
    pub lines: Vec<Line<C>>,
    /// The first parse error, if any. Parsing stops at that line.
    pub error: Option<String>,
}

/// A parsed, non-blank line of a story.
#[derive(Debug)]
pub struct Line<C = Claim> {
    /// The 1-based line number in the story's text.
    pub number: usize,
    /// The text of the line, trimmed.
    pub text: String,
    /// The instruction parsed from the text.
    pub instruction: Instruction<C>,
}

impl Story {
    /// Parses a story for raft-lab's own nodes.
    pub fn parse(text: &str) -> Story {
        parse_story(text)
    }
}

/// Parses a story. The claim type `C` is generic because stories also run against a node written by a student, which
/// prints different log lines.
pub fn parse_story<C: ParseClaim>(text: &str) -> Story<C> {
    if text.len() > MAX_STORY_BYTES {
        let error = format!("the story is too long: the limit is {MAX_STORY_BYTES} bytes");
        return Story { lines: Vec::new(), error: Some(error) };
    }

    let mut parser = StoryParser::default();
    let mut lines = Vec::new();
    for (number, line_text) in (1..).zip(text.lines()) {
        let line_text = line_text.trim();
        if line_text.is_empty() {
            continue;
        }

        match parser.parse_line(line_text) {
            Ok(instruction) => lines.push(Line { number, text: line_text.to_string(), instruction }),
            Err(reason) => return Story { lines, error: Some(line_error(number, line_text, &reason)) },
        }
    }
    Story { lines, error: None }
}

/// Remembers what the earlier lines have declared, because that determines what a later line may say.
#[derive(Default)]
struct StoryParser {
    /// The nodes that `lab` has created.
    members: Members,
    /// The strings and keys in the clients' requests. A claim may refer to them.
    strings: Vec<Arc<str>>,
    goal_count: usize,
    /// True once a goal has stated its minimum number of moves. From then on, `snapshot` is an error.
    has_min_moves: bool,
}

impl StoryParser {
    fn parse_line<C: ParseClaim>(&mut self, text: &str) -> Result<Instruction<C>, String> {
        let instruction = Instruction::parse(text, self.members, &self.strings)?;

        match instruction {
            Instruction::Lab { size, .. } => self.members = Members(size),
            Instruction::Goal(min_moves, _) => self.add_goal(min_moves)?,
            Instruction::Snapshot(_) if self.has_min_moves => {
                return Err("`snapshot` is not allowed after a goal, because it is not a move".to_string());
            }
            _ => {}
        }
        self.strings.extend(instruction.strings());
        Ok(instruction)
    }

    fn add_goal(&mut self, min_moves: Option<u64>) -> Result<(), String> {
        if self.goal_count == MAX_GOALS {
            return Err(format!("a story has at most {MAX_GOALS} goals"));
        }

        self.goal_count += 1;
        self.has_min_moves |= min_moves.is_some();
        Ok(())
    }
}

impl<C> Line<C> {
    /// Formats an error message that quotes this line.
    pub fn error_message(&self, reason: &str) -> String {
        line_error(self.number, &self.text, reason)
    }
}

fn line_error(number: usize, text: &str, reason: &str) -> String {
    format!("line {number}, {}: {reason}", quote_excerpt(text))
}
