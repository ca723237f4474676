//! Formats a claim as an English sentence. For example, `see 2: t7 VOTE denied node_3` becomes "node_2 denied its vote
//! to node_3 in term 7".

use super::{Claim, Subject, Word};
use crate::text::{join_with_and, quote};

/// In [`PHRASES`], this stands for an entry id or a string.
const VALUE: &str = "$";
/// In [`PHRASES`], this stands for a node.
const NODE: &str = "%";

/// The words of common claims (without a leading term), and their English phrases.
const PHRASES: [(&str, &str); 20] = [
    // A claim that has only a term, such as `see t1`.
    ("", "logged a line"),
    ("PRE-CAND", "became pre-candidate"),
    ("CANDIDATE", "became candidate"),
    ("LEADER", "became leader"),
    ("LEADER STATE", "became leader"),
    ("LEADER STATE candidate -> leader", "became leader"),
    ("leader -> follower", "stepped down"),
    ("STATE leader -> follower", "stepped down"),
    ("VOTE voted %", "voted for itself"),
    ("VOTE granted %", "voted for %"),
    ("VOTE denied %", "denied its vote to %"),
    ("VOTE received", "received a vote"),
    ("HEARTBEAT received leader %", "received a heartbeat from %"),
    ("FOLLOWER HEARTBEAT received leader %", "received a heartbeat from %"),
    ("APPEND $", "appended $"),
    ("REPLICATED $ %", "learned that % stores $"),
    ("COMMIT $", "committed $"),
    ("TRUNCATE $", "removed $"),
    ("TRUNCATE", "removed an entry"),
    ("append $ ok", "got a confirmation for $"),
];

impl Claim {
    pub fn to_sentence(&self) -> String {
        let never = if self.never { " never" } else { "" };
        let subject = match &self.subject {
            Subject::Violation(property) => return format!("the run{never} violated \"{property}\""),
            Subject::AnyNode if self.never => "no node".to_string(),
            Subject::AnyNode => "a node".to_string(),
            Subject::Nodes(nodes) => format!("{}{never}", join_with_and(nodes)),
            Subject::Client => format!("the client{never}"),
        };

        match self.words.as_slice() {
            [Word::Term(term), other_words @ ..] => format!("{subject} {} in term {term}", describe(other_words)),
            words => format!("{subject} {}", describe(words)),
        }
    }
}

/// Returns the phrase for `words`. For example, `VOTE granted node_3` has the key `VOTE granted %`, and becomes "voted
/// for node_3". If [`PHRASES`] has none, repeats the words: "logged TERM t6 -> t7".
fn describe(words: &[Word]) -> String {
    let key_parts: Vec<&str> = words.iter().map(Word::as_key_part).collect();
    let key = key_parts.join(" ");
    for (phrase_key, phrase) in PHRASES {
        if phrase_key == key {
            return fill_placeholders(phrase, words);
        }
    }

    let texts: Vec<String> = words.iter().map(Word::to_text).collect();
    format!("logged {}", texts.join(" "))
}

/// Replaces [`VALUE`] and [`NODE`] in `phrase` with the word of that kind in `words`.
fn fill_placeholders(phrase: &str, words: &[Word]) -> String {
    let mut parts = Vec::new();
    for part in phrase.split(' ') {
        let is_placeholder = part == VALUE || part == NODE;
        if is_placeholder && let Some(word) = words.iter().find(|word| word.as_key_part() == part) {
            parts.push(word.to_text());
        } else {
            parts.push(part.to_string());
        }
    }
    parts.join(" ")
}

impl Word {
    /// Returns the form that this word has in the left column of [`PHRASES`].
    fn as_key_part(&self) -> &str {
        match self {
            Word::Entry(_) | Word::Text(_) => VALUE,
            // No row has a term, so this matches none of them.
            Word::Term(_) => "t",
            Word::Other(_) if self.is_node() => NODE,
            Word::Other(keyword) => keyword,
        }
    }

    /// Formats the word as it is written in a claim.
    fn to_text(&self) -> String {
        match self {
            Word::Entry(id) => id.to_string(),
            Word::Text(string) => quote(string),
            Word::Term(term) => format!("t{term}"),
            Word::Other(word) => word.clone(),
        }
    }
}
