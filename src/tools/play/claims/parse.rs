//! Parses a claim.
//!
//! ```text
//! keyword   subject   words
//! see       2 3:      COMMIT "SET 5"
//! never               TRUNCATE "SET 5"
//! see       client:   redirect
//! never     judge:    election-safety
//! ```
//!
//! The subject selects the output lines to search: those of some nodes, of any node, or of the clients. `judge:` names
//! a Raft safety property instead. A claim that no line can ever match is an error, because it is probably a typo.

use std::sync::Arc;

use super::formats::{claim_keywords, validate_client_claim, validate_node_claim};
use super::{Claim, Subject, Word};
use crate::text::{Tokens, nearest, number, quote};
use crate::tools::play::judge;
use crate::tools::play::members::{Members, ParseClaim, error_text, split_words};
use crate::types::Role;
use crate::types::field::{parse_entry_id, parse_node_id};

/// Words that are ignored. They are allowed because users copy them from log lines.
const FILLER_WORDS: [&str; 5] = ["from", "to", "on", "for", "by"];
/// The maximum number of words in a claim. No log line has more.
const MAX_WORDS: usize = 20;

impl ParseClaim for Claim {
    /// Parses the text after the keyword `see` or `never`.
    fn parse(never: bool, text: &str, members: Members, strings: Option<&[Arc<str>]>) -> Result<Claim, String> {
        let (subject, words_text) = split_off_subject(text, members)?;
        if matches!(subject, Subject::Violation(_)) {
            return Ok(Claim { never, subject, words: Vec::new() });
        }

        let parser = WordParser { is_client: subject == Subject::Client, members, strings };
        let words = parser.parse_words(words_text)?;
        parser.validate(&words)?;
        Ok(Claim { never, subject, words })
    }
}

/// Parses the subject, and returns it with the text that follows it.
fn split_off_subject(text: &str, members: Members) -> Result<(Subject, &str), String> {
    let Some((before_colon, after_colon)) = text.split_once(':') else { return Ok((Subject::AnyNode, text)) };

    let names: Vec<&str> = before_colon.split([',', ' ', '\t']).filter(|name| !name.is_empty()).collect();
    let looks_like_node = |name: &str| number(name).is_some() || parse_node_id(name).is_some();
    let subject = match names[..] {
        ["*"] => Subject::Nodes(members.all()),
        ["client"] => Subject::Client,
        ["judge"] => Subject::Violation(judge::parse_property(after_colon.trim())?),
        [first_name, ..] if looks_like_node(first_name) => Subject::Nodes(members.some_nodes(&names)?),
        // The colon belongs to the words, as in `COMMIT "x: y"`.
        _ => return Ok((Subject::AnyNode, text)),
    };
    Ok((subject, after_colon))
}

/// Parses and validates the words of a claim.
struct WordParser<'a> {
    /// True if the subject is `client:`.
    is_client: bool,
    /// The nodes of the cluster.
    members: Members,
    /// The strings that the story has used so far, or `None` if any quoted string is allowed.
    strings: Option<&'a [Arc<str>]>,
}

impl WordParser<'_> {
    fn parse_words(&self, text: &str) -> Result<Vec<Word>, String> {
        let mut words = Vec::new();
        for word in split_words(text) {
            if FILLER_WORDS.contains(&word) {
                continue;
            }

            let word = word.trim_end_matches([':', ',']);
            let parsed = if word.starts_with('"') { self.parse_quoted(word)? } else { self.parse_unquoted(word)? };
            words.push(parsed);
        }
        Ok(words)
    }

    /// Returns an error if no line can ever contain these words in this order.
    fn validate(&self, words: &[Word]) -> Result<(), String> {
        if words.is_empty() {
            return Err("expected words from a log line, like `see 1: LEADER STATE`".to_string());
        }
        if words.len() > MAX_WORDS {
            return Err(format!("a claim has at most {MAX_WORDS} words"));
        }

        let tokens: Vec<&str> = words.iter().map(Word::token).collect();
        if self.is_client { validate_client_claim(&tokens) } else { validate_node_claim(&tokens) }
    }

    /// Parses a string in quotation marks, such as `"SET 5"`.
    fn parse_quoted(&self, word: &str) -> Result<Word, String> {
        let string = Tokens::new(word).string("the string").map_err(error_text)?;
        let Some(allowed_strings) = self.strings else { return Ok(Word::Text(string.into())) };
        if let Some(known) = self.find_known_string(&string) {
            return Ok(Word::Text(known));
        }

        let candidates = allowed_strings.iter().map(Arc::as_ref);
        let hint = match nearest(&string, candidates) {
            Some(suggestion) => format!("did you mean {}?", quote(suggestion)),
            None => "append it first".to_string(),
        };
        Err(format!("the string {word} does not appear earlier in the story; {hint}"))
    }

    fn parse_unquoted(&self, word: &str) -> Result<Word, String> {
        let parsed = Word::parse(word);
        if parsed.is_node() {
            // Fails if the cluster has no such node.
            self.members.node(word)?;
            return Ok(parsed);
        }

        let keywords = self.keywords_and_roles();
        if matches!(parsed, Word::Entry(_) | Word::Term(_)) || keywords.contains(&word) {
            return Ok(parsed);
        }

        // A one-word string needs no quotation marks, as in `append 1 hello`.
        if let Some(known) = self.find_known_string(word) {
            return Ok(Word::Text(known));
        }

        let hint = self.suggest_correction(word, &keywords);
        Err(format!("{word} is not allowed in a claim; {hint}"))
    }

    fn keywords_and_roles(&self) -> Vec<&'static str> {
        let mut keywords = claim_keywords(self.is_client);
        for role in Role::ALL {
            keywords.extend([role.column(), role.name()]);
        }
        keywords
    }

    /// Suggests a correction for a word that is not allowed.
    fn suggest_correction(&self, word: &str, keywords: &[&str]) -> String {
        if let Some(string) = self.known_strings().iter().find(|string| contains_word(string, word)) {
            return format!("write strings in quotation marks: {}", quote(string));
        }
        if number(word).is_some() {
            return "write a node before a colon (see 1: LEADER), an entry like 2@1, and a term like t2".to_string();
        }

        let keywords_of_other_subject = claim_keywords(!self.is_client);
        if keywords_of_other_subject.contains(&word) {
            return "use the prefix `client:` if and only if the claim is about a reply to a client".to_string();
        }

        for spelling in [word.to_string(), word.to_uppercase(), word.to_lowercase()] {
            if let Some(suggestion) = nearest(&spelling, keywords.iter().copied()) {
                return format!("did you mean {suggestion}?");
            }
        }
        "remove it; client/docs/stories.md lists the allowed words".to_string()
    }

    fn find_known_string(&self, string: &str) -> Option<Arc<str>> {
        self.known_strings().iter().find(|known| known.as_ref() == string).cloned()
    }

    fn known_strings(&self) -> &[Arc<str>] {
        self.strings.unwrap_or_default()
    }
}

impl Word {
    /// Classifies an unquoted word: `2@1` is an entry id, and `t2` is a term.
    pub(super) fn parse(word: &str) -> Word {
        if let Some(id) = parse_entry_id(word) {
            Word::Entry(id)
        } else if let Some(term) = word.strip_prefix('t').and_then(number) {
            Word::Term(term)
        } else {
            Word::Other(word.to_string())
        }
    }
}

/// Returns whether `word` is one of the words in `string`, ignoring the punctuation around both.
fn contains_word(string: &str, word: &str) -> bool {
    let punctuation = ['\'', ':', ','];
    let word = word.trim_matches(punctuation);
    string.split_whitespace().any(|part| part.trim_matches(punctuation) == word)
}
