//! Formats a claim (an assertion about the nodes' log output) as an English sentence. For example,
//! `see 2: t7 VOTE denied node_3` becomes "node_2 denied its vote to node_3 in term 7".

use super::{Claim, Subject, Word};
use crate::text::{join_with_and, quote};

/// Patterns of common claims (without the term) and their phrases. `$` is an entry id or a string, and `%` a node.
const PHRASES: [(&str, &str); 20] = [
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
    #[doc(hidden)]
    pub fn to_sentence(&self) -> String {
        let never = if self.never { " never" } else { "" };
        let subject = match &self.subject {
            Subject::Violation(property) => return format!("the run{never} violated \"{property}\""),
            Subject::AnyNode => (if self.never { "no node" } else { "a node" }).to_string(),
            Subject::Nodes(nodes) => join_with_and(nodes) + never,
            Subject::Client => format!("the client{never}"),
        };
        let (term_suffix, words) = match &self.words[..] {
            [Word::Term(term), rest @ ..] => (format!(" in term {term}"), rest),
            words => (String::new(), words),
        };
        let pairs = words.iter().map(|word| match word {
            Word::Entry(id) => ("$", id.to_string()),
            Word::Text(text) => ("$", quote(text)),
            Word::Term(term) => ("t", format!("t{term}")),
            // `token` returns "node_1" for any node name.
            Word::Other(other) => (if word.token() == "node_1" { "%" } else { other }, other.clone()),
        });
        let (pattern, values): (Vec<&str>, Vec<String>) = pairs.unzip();
        let Some((_, phrase)) = PHRASES.iter().find(|(key, _)| *key == pattern.join(" ")) else {
            return format!("{subject} logged {}{term_suffix}", values.join(" "));
        };
        // Fill each `$` or `%` in the phrase with the word of the claim that matched it in the pattern.
        let position_of = |word| pattern.iter().position(|kind| *kind == word && ["$", "%"].contains(kind));
        let phrase: Vec<&str> = phrase.split(' ').map(|word| position_of(word).map_or(word, |i| &values[i])).collect();
        format!("{subject} {}{term_suffix}", phrase.join(" "))
    }
}
