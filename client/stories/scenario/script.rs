//! Reads a story, and checks that processes can play it.

use raft_lab::play::{self, Instruction, Line, Story};

/// A story that processes can play: [`Script::read`] has played it in virtual time, and refuses commands that processes
/// cannot carry out.
pub struct Script {
    /// The name of the story, or the file that the user has named.
    pub name: String,
    /// The comment at its beginning.
    pub sentence: String,
    pub size: u64,
    /// `None`: it can be played with pre-vote and without.
    pub pre_vote: Option<bool>,
    pub lines: Vec<Line>,
}

impl Script {
    pub fn read(name: &str, text: &str) -> Result<Script, String> {
        let Story { mut lines, wrong } = Story::read(text);
        if let Some(why) = wrong.or_else(|| play::story(text).wrong) {
            return Err(why);
        }
        let impossible = |line: &&Line| match &line.says {
            Instruction::Lab { bug, .. } => bug.is_some(),
            Instruction::Deliver((_, place)) | Instruction::Drop((_, place)) => place.is_some(),
            says => matches!(says, Instruction::Duplicate(_) | Instruction::Snapshot(_) | Instruction::Goal(..)),
        };
        if let Some(line) = lines.iter().find(impossible) {
            return Err(line.wrong("not supported with real processes; use client play"));
        }
        let lab = lines.iter().find_map(|line| match line.says {
            Instruction::Lab { size, pre_vote, .. } => Some((size, pre_vote)),
            _ => None,
        });
        let (size, pre_vote) = lab.ok_or("a story must start with a lab command, like: lab 3")?;
        let mut sentence = String::new();
        if let Some(Instruction::Words(words)) = lines.first().map(|line| &line.says) {
            sentence = words.clone();
            lines.remove(0);
        }
        Ok(Script { name: name.to_string(), sentence, size, pre_vote, lines })
    }
}
