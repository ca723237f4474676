//! A *claim* is an assertion in a story. `see` asserts that the output so far has a matching line, and `never` that it
//! has none:
//!
//! ```text
//! see 2 3: COMMIT "SET 5"       node_2 and node_3 have each logged that they committed this string
//! never TRUNCATE "SET 5"        no node has logged that it removed this string from its log
//! see client: redirect          a client has received a redirect
//! see judge: election-safety    the safety checker finds a violation of this Raft property
//! ```
//!
//! The part before the colon is the *subject*. A line matches if it contains the remaining words in order. `pattern.rs`
//! lists the exceptions.
//!
//! `parse.rs` parses a claim, and accepts only the words listed in `formats.rs`. `check.rs` checks a claim against a
//! run, and uses `pattern.rs` to match each line. `sentence.rs` describes a claim in English.

mod check;
mod finding;
mod formats;
mod output_line;
mod parse;
mod pattern;
mod sentence;

use std::sync::Arc;

pub use finding::Finding;
pub use formats::claim_keywords;
pub use output_line::OutputLine;

use crate::tools::verify::property::Property;
use crate::types::field::parse_node_id;
use crate::types::{EntryId, NodeId, Role, Term};

/// The cost of passing one line to the safety checker, compared with matching one word against it.
const SAFETY_CHECK_COST: usize = 8;

/// An assertion that a run contains a matching line (`see`), or contains none (`never`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// True for `never`, false for `see`.
    never: bool,
    subject: Subject,
    words: Vec<Word>,
}

/// Selects the lines that a claim applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Subject {
    AnyNode,
    /// With `see`, each of these nodes must print a matching line.
    Nodes(Vec<NodeId>),
    Client,
    /// The whole run, which is checked for a violation of this property.
    Violation(Property),
}

/// A word of a claim, after the subject.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Word {
    /// An entry id, such as `2@1` for index 2 and term 1.
    Entry(EntryId),
    /// A term, such as `t1`.
    Term(Term),
    /// A string that a client writes or reads.
    Text(Arc<str>),
    /// A keyword, a role or a node name.
    Other(String),
}

impl Claim {
    /// Returns this claim with its indexes and terms offset by `base`: the cluster's highest index and term when the
    /// story starts.
    ///
    /// A story is written for a new cluster. On one that has reached index 10 and term 5, `2@1` becomes `12@6`.
    pub fn offset_by(&self, base: EntryId) -> Claim {
        let words = self.words.iter().map(|word| word.offset_by(base)).collect();
        Claim { never: self.never, subject: self.subject.clone(), words }
    }

    /// Returns the cost of checking the claim against one line: 1 per word, or 8 for a `judge:` claim.
    pub(crate) fn cost(&self) -> usize {
        if self.is_about_violation() { SAFETY_CHECK_COST } else { self.words.len() }
    }

    /// Returns true for a `judge:` claim, which runs the safety checker.
    pub fn is_about_violation(&self) -> bool {
        matches!(self.subject, Subject::Violation(_))
    }
}

impl Word {
    fn offset_by(&self, base: EntryId) -> Word {
        match self {
            Word::Entry(id) => Word::Entry(EntryId::new(id.index + base.index, id.term + base.term)),
            Word::Term(term) => Word::Term(term + base.term),
            Word::Text(_) | Word::Other(_) => self.clone(),
        }
    }

    /// Returns the general form of this word, which is compared with the known line formats. A keyword stands for
    /// itself. Any other word becomes a placeholder: for example, `t7` and `t8` both become `ANY_TERM`.
    fn token(&self) -> &str {
        match self {
            Word::Entry(_) => formats::ANY_ENTRY,
            Word::Text(_) => formats::ANY_STRING,
            Word::Term(_) => formats::ANY_TERM,
            Word::Other(_) if self.is_node() => formats::ANY_NODE,
            Word::Other(word) if Role::ALL.iter().any(|role| role.column() == word) => formats::ANY_ROLE_COLUMN,
            Word::Other(word) if Role::ALL.iter().any(|role| role.name() == word) => formats::ANY_ROLE_NAME,
            Word::Other(keyword) => keyword,
        }
    }

    /// Returns true for a node name, such as `node_2`.
    fn is_node(&self) -> bool {
        matches!(self, Word::Other(word) if parse_node_id(word).is_some())
    }
}

#[cfg(test)]
mod tests;
