//! Parses a story, and checks that it can run on node processes. A story is a script of commands and assertions for a
//! cluster. Some commands work only in the simulator.

use raft_lab::play::{self, Instruction, Line, Story};
use raft_lab::text::number;
use raft_lab::types::EntryId;
use raft_lab::types::field::parse_entry_id;

/// A parsed story that can run on node processes.
pub struct RunnableStory {
    /// The name of the built-in story, or of the user's file.
    pub name: String,
    /// The comment at the start of the story.
    pub description: String,
    /// The number of nodes.
    pub size: u64,
    /// The pre-vote setting that the story requires, or `None` if it works with either.
    pub pre_vote: Option<bool>,
    /// If set, an existing cluster keeps its leader. Otherwise the leader is deposed before the story starts.
    pub keeps_leader: bool,
    pub lines: Vec<Line>,
}

impl RunnableStory {
    /// Parses a story, and validates it by running it in the simulator. Rejects the commands that work only in the
    /// simulator.
    pub fn parse(name: &str, text: &str) -> Result<RunnableStory, String> {
        let Story { mut lines, wrong: parse_error } = Story::read(text);
        if let Some(error) = parse_error.or_else(|| play::story(text).wrong) {
            return Err(error);
        }
        let is_unsupported = |line: &&Line| match &line.says {
            Instruction::Lab { bug, .. } => bug.is_some(),
            Instruction::Deliver((_, position)) | Instruction::Drop((_, position)) => position.is_some(),
            instruction => {
                matches!(instruction, Instruction::Duplicate(_) | Instruction::Snapshot(_) | Instruction::Goal(..))
            }
        };
        if let Some(line) = lines.iter().find(is_unsupported) {
            return Err(line.error_message("not supported with real processes; use client play"));
        }
        // The command `lab` creates the cluster. For example, `lab 3` creates three nodes.
        let cluster_settings = lines.iter().find_map(|line| match line.says {
            Instruction::Lab { size, pre_vote, .. } => Some((size, pre_vote)),
            _ => None,
        });
        let (size, pre_vote) = cluster_settings.ok_or("a story must start with a command like `lab 3`")?;
        let mut description = String::new();
        if let Some(Instruction::Words(comment)) = lines.first().map(|line| &line.says) {
            description = comment.clone();
            lines.remove(0);
        }
        Ok(RunnableStory { name: name.to_string(), description, size, pre_vote, keeps_leader: false, lines })
    }
}

/// Shifts each term in `text` by `base.term`, and each log index by `base.index`. Recognises the forms `term 2`, `t2`,
/// `index 2`, and `2@1` (index 2, term 1).
///
/// A story's comments are written for a new cluster. After the shift, they describe a cluster whose log already ends at
/// `base`.
pub fn offset_terms_and_indexes(text: &str, base: EntryId) -> String {
    let mut previous_token = "";
    let words = text.split(' ').map(|token| {
        let word = token.trim_matches(|c: char| c.is_ascii_punctuation() && c != '"');
        let renumbered = match (std::mem::replace(&mut previous_token, token), number(word)) {
            ("term" | "Term", Some(term)) => (base.term + term).to_string(),
            ("index" | "Index", Some(index)) => (base.index + index).to_string(),
            _ if let Some(term) = word.strip_prefix('t').and_then(number) => format!("t{}", base.term + term),
            _ if let Some(id) = parse_entry_id(word) => {
                EntryId::new(base.index + id.index, base.term + id.term).to_string()
            }
            _ => return token.to_string(),
        };
        token.replacen(word, &renumbered, 1)
    });
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_terms_and_indexes_are_renumbered() {
        let text = "In term 2, node_2 (t2) has 3@1 at index 3: \"t1\", 2 of 3. A new term: 2 votes.";
        let expected = "In term 7, node_2 (t7) has 13@6 at index 13: \"t1\", 2 of 3. A new term: 2 votes.";
        assert_eq!(offset_terms_and_indexes(text, EntryId::new(10, 5)), expected);
        assert_eq!(offset_terms_and_indexes(text, EntryId::ZERO), text);
    }
}
