//! Matches one output line against the words of a claim, such as `see t1 COMMIT "SET 5"`.
//!
//! ```text
//! time         node   term role      topic      message
//! 12:00:07.416 node_2 t1   FOLLOWER  COMMIT     2@1 "SET 5"
//! ```
//!
//! A line matches if it contains all words of the claim in order, with these exceptions for a node's line:
//!
//! - A string or an entry id (`2@1`) need not appear literally. It matches if the line is about a range of log entries
//!   that includes that entry.
//! - A leading term, such as the `t1` above, must be in the term column, and a topic in the topic column.
//! - `VOTE granted` means a real vote, although `VOTE pre-vote granted` contains these words too.

use super::Word;
use super::formats::{fits_any_topic, is_topic};
use super::output_line::OutputLine;
use crate::event::{Event, EventKind};
use crate::text::quote;
use crate::tools::play::entries::{EntryQuery, EntryTracker};
use crate::tools::play::members::split_words;

/// The words of a claim, prepared for matching many lines.
pub(super) struct Pattern<'a> {
    words: Vec<PatternWord<'a>>,
    /// The words that narrow down the kind of line, such as `VOTE` and `granted`.
    keywords: Vec<&'a str>,
    /// Tells which log entries a line is about.
    entries: &'a EntryTracker,
}

struct PatternWord<'a> {
    word: &'a Word,
    /// If the word is a string, the log entries that contain it. Otherwise empty.
    entries_with_string: EntryQuery<'a>,
    /// True if only node names precede the word. A term in this position refers to the term column. A later term
    /// refers to the line's message.
    is_at_term_column: bool,
}

impl<'a> Pattern<'a> {
    pub fn new(claim_words: &'a [Word], entries: &'a EntryTracker) -> Pattern<'a> {
        let mut words = Vec::with_capacity(claim_words.len());
        let mut is_at_term_column = true;
        for word in claim_words {
            let entries_with_string = match word {
                Word::Text(string) => entries.query_for(string),
                _ => EntryQuery::default(),
            };
            words.push(PatternWord { word, entries_with_string, is_at_term_column });

            if !word.is_node() {
                is_at_term_column = false;
            }
        }

        let keywords = claim_words.iter().map(Word::token).filter(|token| !fits_any_topic(token)).collect();
        Pattern { words, keywords, entries }
    }

    /// Returns whether all words match `line`.
    pub fn matches(&self, line: &OutputLine) -> bool {
        if let Some(event) = line.event
            && !self.accepts_kind(&event.kind)
        {
            return false;
        }

        let mut unread_words = split_words(line.text);
        for word in &self.words {
            if !self.match_word(word, line.event, &mut unread_words) {
                return false;
            }
        }
        true
    }

    /// Counts the words that match `line`, so that a failed claim can show the closest line. Entry ids and strings
    /// count double, because they identify what the claim is about.
    pub fn similarity(&self, line: &OutputLine) -> u32 {
        let mut unread_words = split_words(line.text);
        let mut similarity = 0;
        for word in &self.words {
            if self.match_word(word, line.event, &mut unread_words) {
                similarity += match word.word {
                    Word::Entry(_) | Word::Text(_) => 2,
                    Word::Term(_) | Word::Other(_) => 1,
                };
            }
        }
        similarity
    }

    /// Returns whether the keywords allow an event of this kind.
    fn accepts_kind(&self, kind: &EventKind) -> bool {
        // A pre-vote matches only a claim that says `pre-vote`, or one that fits any kind of line, such as `see t1`.
        let accepts_pre_vote = self.keywords.is_empty() || self.keywords.contains(&"pre-vote");
        if is_about_pre_vote(kind) && !accepts_pre_vote {
            return false;
        }

        // If the claim names a topic, it must be the topic of this event.
        let topic = kind.topic();
        self.keywords.iter().all(|keyword| *keyword == topic || !is_topic(keyword))
    }

    /// Matches one word, either against the line's event or against the part of its text that is still unread. A match
    /// in the text advances `unread_words`. A client's line has no event.
    fn match_word<'line>(
        &self,
        pattern_word: &PatternWord,
        event: Option<&Event>,
        unread_words: &mut (impl Iterator<Item = &'line str> + Clone),
    ) -> bool {
        let PatternWord { word, entries_with_string, is_at_term_column } = pattern_word;
        match (word, event) {
            (Word::Entry(id), Some(event)) => self.entries.is_about(event, *id),
            (Word::Entry(id), None) => skip_past(unread_words, &id.to_string()),

            (Word::Text(_), Some(event)) => self.entries.event_matches(event, entries_with_string),
            (Word::Text(string), None) => skip_past(unread_words, &quote(string)),

            (Word::Term(term), Some(event)) if *is_at_term_column => event.term == *term,
            (Word::Term(term), _) => skip_past(unread_words, &format!("t{term}")),

            (Word::Other(word), _) => skip_past(unread_words, word),
        }
    }
}

/// Returns true for the VOTE lines that say `pre-vote`. A pre-vote is a trial vote before a node increases its term.
fn is_about_pre_vote(kind: &EventKind) -> bool {
    match kind {
        EventKind::VoteGranted { pre_vote: is_pre_vote, .. }
        | EventKind::VoteDenied { pre_vote: is_pre_vote, .. }
        | EventKind::VoteReceived { pre_vote: is_pre_vote, .. }
        | EventKind::DenialReceived { pre_vote: is_pre_vote, .. } => *is_pre_vote,
        // The node starts another round of pre-votes.
        EventKind::PreVoteRetried { .. } => true,
        _ => false,
    }
}

/// Advances `unread_words` past the next occurrence of `wanted`. If there is none, returns false and consumes nothing.
fn skip_past<'line>(unread_words: &mut (impl Iterator<Item = &'line str> + Clone), wanted: &str) -> bool {
    let mut lookahead = unread_words.clone();
    let is_found = lookahead.any(|word| word.trim_end_matches([':', ',']) == wanted);
    if is_found {
        *unread_words = lookahead;
    }
    is_found
}
