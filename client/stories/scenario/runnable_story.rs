//! Parses a story, and checks that it can run on node processes. Some commands work only in the simulator. A story
//! starts like this, where `lab 3` creates three nodes:
//!
//! ```text
//! # Dead leader: what happens when the leader crashes and later restarts
//! lab 3
//! timer 1
//! ```

use raft_lab::play::{self, Instruction, Line, Story};

/// A parsed story that can run on node processes.
pub struct RunnableStory {
    /// The name of the built-in story, or of the user's file.
    pub name: String,
    /// The comment at the start of the story.
    pub description: String,
    /// The number of nodes.
    pub size: u64,
    /// The pre-vote setting that the story names or that its claims need, or `None` if it works with either.
    pub pre_vote: Option<bool>,
    /// If set, an existing cluster keeps its leader. Otherwise the leader is deposed before the story starts.
    pub keeps_leader: bool,
    /// The lines to execute, without the description.
    pub lines: Vec<Line>,
    /// The simulator's error for the command after `lines`, if the story cannot run to its end.
    pub error_after_lines: Option<String>,
}

impl RunnableStory {
    /// Parses a story, and validates it by running it in the simulator. Rejects the commands that work only in the
    /// simulator.
    pub fn parse(name: &str, text: &str) -> Result<RunnableStory, String> {
        let Story { mut lines, error: parse_error } = Story::parse(text);
        if let Some(error) = parse_error {
            return Err(error);
        }

        // A command may be impossible only because an earlier claim has failed: for example, an expected message was
        // never sent. Such a story runs up to that command, so that the user sees the failed claim.
        let played = play::story(text);
        if let Some(error) = &played.error
            && played.failed_claims().is_empty()
        {
            return Err(error.clone());
        }

        if let Some(line) = lines.iter().find(|line| needs_simulator(&line.instruction)) {
            return Err(line.error_message("not supported with real processes; use client play"));
        }

        let mut instructions = lines.iter().map(|line| &line.instruction);
        let lab_command = instructions.find(|instruction| matches!(instruction, Instruction::Lab { .. }));
        let Some(&Instruction::Lab { size, pre_vote, .. }) = lab_command else {
            return Err("a story must start with a command like `lab 3`".to_string());
        };

        let needs_pre_vote = pre_vote.is_none() && played.failed_claims().is_empty() && fails_without_pre_vote(&lines);
        let pre_vote = if needs_pre_vote { Some(true) } else { pre_vote };

        let last_played_step = played.lines.last().map_or(0, |line| line.step);
        lines.truncate(last_played_step);

        let description = take_leading_comment(&mut lines).unwrap_or_default();
        Ok(RunnableStory {
            name: name.to_string(),
            description,
            size,
            pre_vote,
            keeps_leader: false,
            lines,
            error_after_lines: played.error,
        })
    }
}

/// Returns true if a claim fails in the simulator once `lab` turns pre-vote off.
fn fails_without_pre_vote(lines: &[Line]) -> bool {
    let mut text = String::new();
    for line in lines {
        text += &line.text;
        if matches!(line.instruction, Instruction::Lab { .. }) {
            text += " pre-vote=off";
        }
        text.push('\n');
    }
    !play::story(&text).failed_claims().is_empty()
}

/// Returns true if node processes cannot execute the instruction.
fn needs_simulator(instruction: &Instruction) -> bool {
    match instruction {
        // Only simulated nodes can have a deliberate bug.
        Instruction::Lab { bug, .. } => bug.is_some(),
        // A position selects a single message. For example, `deliver 1->2.3` delivers the third from node 1 to node 2.
        Instruction::Deliver(selection) | Instruction::Drop(selection) => selection.position.is_some(),
        Instruction::Duplicate(_) | Instruction::Snapshot(_) | Instruction::Goal(..) => true,
        _ => false,
    }
}

/// If the first line is a comment, removes the line and returns the comment.
fn take_leading_comment(lines: &mut Vec<Line>) -> Option<String> {
    let Instruction::Comment(comment) = &lines.first()?.instruction else { return None };
    let comment = comment.clone();
    lines.remove(0);
    Some(comment)
}
