//! Claims: the assertions in a *story*, a script that drives a simulated cluster. A claim is about the nodes' log
//! output, such as `see 2 3: COMMIT "SET 5"` or `never TRUNCATE "SET 5"`.
//!
//! A log line has the columns time, node, term, role and *topic* (the kind of event, such as `COMMIT`), and then a
//! message. It matches if it contains all words of the claim in order. A string or an entry id also matches a line
//! whose range of entries includes that entry (see [`Entries`]).
//!
//! A claim may only use the stable words in [`LINE_FORMATS`]. Users keep stories for years, so other wording may have
//! changed. The restriction also catches typos, which would make `never` always true.
//!
//! A `judge:` claim runs a safety checker on the whole run. `see judge: election-safety` holds if the run violates that
//! Raft property.

#[path = "claim_words.rs"]
mod claim_words;

use std::sync::Arc;

use super::entries::{Entries, Sought};
use super::judge;
use super::members::{Members, ReadClaim, error_text, words};
use crate::event::Event;
use crate::text::{Tokens, nearest, number, quote};
use crate::tools::verify::property::Property;
use crate::types::field::{node_id, parse_entry_id};
use crate::types::{EntryId, NodeId, Role, Term};

/// The words that a claim may use, for each kind of log line. `node_1`, `t1` and `leader` stand for any node, term and
/// role. `values` marks where entry ids and strings are allowed.
const LINE_FORMATS: [&str; 24] = [
    "START",
    "STATE leader -> leader",
    "TERM t1 -> t1 node_1",
    "VOTE voted node_1",
    "VOTE pre-vote granted node_1 t1",
    "VOTE pre-vote denied node_1",
    "VOTE pre-vote received node_1",
    "VOTE pre-vote refused node_1",
    "HEARTBEAT sent node_1",
    "HEARTBEAT received leader node_1",
    "APPEND values client",
    "APPEND values leader node_1",
    "APPEND values no-op",
    "REPLICATED values node_1",
    "COMMIT values no-op",
    "TRUNCATE values leader node_1",
    "PEER node_1 connected",
    "PEER node_1 lost",
    "PEER node_1 offline",
    "SNAPSHOT values made",
    "SNAPSHOT values installed leader node_1",
    "FAULT",
    "DISK",
    "ERROR",
];
/// The columns before the topic.
const COLUMNS: &str = "node_1 t1 LEADER";
/// A client's output line consists of one of these requests, its strings, and one of [`REPLIES`].
const REQUESTS: [&str; 4] = ["append", "put", "append-to", "read"];
const REPLIES: [&str; 5] = ["ok entry", "redirect node_1", "no leader", "unknown", "nothing"];
/// Words that are ignored. They are allowed because users copy them from log lines.
const FILLER_WORDS: [&str; 5] = ["from", "to", "on", "for", "by"];
/// The maximum number of words in a claim. No log line has more.
const MAX_WORDS: usize = 20;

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

#[derive(Clone, Debug, PartialEq, Eq)]
enum Word {
    /// An entry id, such as `2@1`.
    Entry(EntryId),
    Term(Term),
    /// A string that a client writes or reads.
    Text(Arc<str>),
    /// A keyword, a role or a node name.
    Other(String),
}

/// The result of checking a claim. Lines are identified by their index in the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The claim holds, and these lines are the evidence.
    Holds(Vec<usize>),
    /// A `see` claim failed: node `by` (or any node or client, if `None`) has no matching line. `nearest` is the line
    /// that matches the most words of the claim.
    Missing { by: Option<NodeId>, nearest: Option<usize> },
    /// A `never` claim failed: the forbidden line appeared, at this index.
    Came(usize),
    /// A `see judge:` claim failed: it expects a violation, but the run kept this property.
    Kept(Property),
    /// A `never judge:` claim failed: these lines violate the property, and the text explains how.
    Broken(Vec<usize>, String),
}

// `ReadClaim` is the trait through which the story parser parses a claim.
impl ReadClaim for Claim {
    /// Parses a claim such as `2 3: COMMIT "SET 5"`, `*: STATE`, `client: redirect`, `STATE` or
    /// `judge: election-safety`.
    fn read(never: bool, text: &str, members: Members, strings: Option<&[Arc<str>]>) -> Result<Claim, String> {
        // The text before the first colon is the subject only if it names nodes, `client` or `judge`.
        let (before, after) = text.split_once(':').unwrap_or(("", text));
        let names: Vec<&str> = before.split([',', ' ', '\t']).filter(|word| !word.is_empty()).collect();
        let is_name = |word: &str| number(word).is_some() || node_id(word).is_some();
        let (subject, text) = match names[..] {
            ["*"] => (Subject::Nodes(members.all()), after),
            ["client"] => (Subject::Client, after),
            ["judge"] => {
                return Ok(Claim {
                    never,
                    subject: Subject::Violation(judge::property(after.trim())?),
                    words: Vec::new(),
                });
            }
            [first, ..] if is_name(first) => (Subject::Nodes(members.some_nodes(&names)?), after),
            _ => (Subject::AnyNode, text),
        };
        let words = words(text).filter(|word| !FILLER_WORDS.contains(word));
        let parser = WordParser { is_client: subject == Subject::Client, members, strings };
        let words = words.map(|word| parser.parse(word)).collect::<Result<Vec<_>, _>>()?;
        match words.len() {
            0 => return Err("expected words from a log line, like `see 1: LEADER STATE`".to_string()),
            1..=MAX_WORDS => {}
            _ => return Err(format!("a claim has at most {MAX_WORDS} words")),
        }
        let claim = Claim { never, subject, words };
        claim.validate()?;
        Ok(claim)
    }
}

impl Claim {
    /// Returns an error if no line can ever contain these words in this order.
    fn validate(&self) -> Result<(), String> {
        let tokens: Vec<&str> = self.words.iter().map(Word::token).collect();
        let is_client = self.subject == Subject::Client;
        // `LEADER` matches the role column, but `leader` matches a word in the message, which often refers to another
        // node. A claim with `leader` but no topic or `->` probably means `LEADER`.
        if !is_client && tokens.contains(&"leader") && !tokens.iter().any(|token| *token == "->" || is_topic(token)) {
            return Err("write LEADER in upper case for the node's own role".to_string());
        }
        let formats: Vec<String> = match is_client {
            true => {
                REQUESTS.iter().flat_map(|request| REPLIES.map(|reply| format!("{request} values {reply}"))).collect()
            }
            // Without a topic, only the columns can match. `LEADER t1` is invalid: the term comes before the role.
            false if tokens.iter().all(|token| fits_any_topic(token)) => vec![format!("{COLUMNS} values")],
            false => LINE_FORMATS.iter().map(|format| format!("{COLUMNS} {format}")).collect(),
        };
        if formats.iter().any(|format| matches_format(format, &tokens, is_client)) {
            return Ok(());
        }
        let count_shared =
            |format: &&String| tokens.iter().filter(|token| format.split(' ').any(|word| word == **token)).count();
        let source = if is_client { "a client receives" } else { "a node prints" };
        let nearest = formats
            .iter()
            .max_by_key(count_shared)
            .map_or("", |format| format)
            .replace("values", "\"SET 5\"")
            .replace("entry", "2@1");
        Err(format!("no line that {source} has these words in this order; closest format: {nearest}"))
    }

    /// Returns this claim with its indexes and terms offset by `base`, the last log entry when the story starts.
    pub fn offset_by(&self, base: EntryId) -> Claim {
        let shift = |word: &Word| match word {
            Word::Entry(id) => Word::Entry(EntryId::new(id.index + base.index, id.term + base.term)),
            Word::Term(term) => Word::Term(term + base.term),
            other => other.clone(),
        };
        Claim { words: self.words.iter().map(shift).collect(), ..self.clone() }
    }

    /// Returns the cost of checking the claim against one line: 1 per word, or 8 for a `judge:` claim.
    pub fn cost(&self) -> usize {
        if self.is_about_violation() { 8 } else { self.words.len() }
    }

    /// Returns true for a `judge:` claim, which runs the safety checker.
    pub fn is_about_violation(&self) -> bool {
        matches!(self.subject, Subject::Violation(_))
    }

    /// Checks the claim against the run so far. `run` yields each line's index, event and text. Client lines have no
    /// event.
    pub fn check<'a>(
        &self,
        run: impl Iterator<Item = (usize, Option<&'a Event>, &'a str)> + Clone,
        entries: &Entries,
    ) -> Finding {
        if let Subject::Violation(property) = self.subject {
            let events = run.filter_map(|(index, event, _)| Some((index, event?)));
            return match judge::first_violation(property, events) {
                None if self.never => Finding::Holds(Vec::new()),
                None => Finding::Kept(property),
                Some((lines, reason)) if self.never => Finding::Broken(lines, reason),
                Some((lines, _)) => Finding::Holds(lines),
            };
        }
        // The nodes that still lack a matching line. `None` stands for any node, or for the client.
        let mut missing = match &self.subject {
            Subject::Nodes(nodes) => nodes.iter().copied().map(Some).collect(),
            Subject::AnyNode | Subject::Client | Subject::Violation(_) => vec![None],
        };
        let entry_sets: Vec<Sought> = self.words.iter().map(|word| word.matching_entries(entries)).collect();
        // Maps a line to the node that printed it, in the form that `missing` uses. Returns `None` if the claim does
        // not apply to the line.
        let source_of = |event: Option<&Event>| match (&self.subject, event) {
            (Subject::AnyNode, Some(_)) | (Subject::Client, None) => Some(None),
            (Subject::Nodes(nodes), Some(event)) if nodes.contains(&event.node) => Some(Some(event.node)),
            _ => None,
        };
        let words = || self.words.iter().zip(&entry_sets);
        let tokens: Vec<&str> = self.words.iter().map(Word::token).filter(|token| !fits_any_topic(token)).collect();
        let mut evidence = Vec::new();
        for (index, event, text) in run.clone() {
            let Some(source) = source_of(event) else { continue };
            if !topic_can_match(&tokens, event, text) || !words().all(matcher(event, text, entries)) {
                continue;
            }
            if self.never {
                return Finding::Came(index);
            }
            if let Some(position) = missing.iter().position(|node| *node == source) {
                missing.remove(position);
                evidence.push(index);
            }
        }
        let Some(missing) = missing.first().filter(|_| !self.never) else { return Finding::Holds(evidence) };
        // Find the closest line. Entry ids and strings count double, because they identify what the claim is about.
        let weight = |(word, _): (&Word, &Sought)| if matches!(word, Word::Entry(_) | Word::Text(_)) { 2 } else { 1 };
        let subject_lines = run.filter(|(_, event, _)| source_of(*event) == Some(*missing));
        let scored = subject_lines.map(|(index, event, text)| {
            let mut matches_word = matcher(event, text, entries);
            (words().filter(|word| matches_word(*word)).map(weight).sum::<u32>(), index)
        });
        let nearest = scored.max().filter(|(score, _)| *score > 0).map(|(_, index)| index);
        Finding::Missing { by: *missing, nearest }
    }
}

/// Returns whether the line's topic is compatible with a claim's `tokens` (see [`Word::token`]). `VOTE` without
/// `pre-vote` does not match a pre-vote line.
fn topic_can_match(tokens: &[&str], event: Option<&Event>, text: &str) -> bool {
    let Some(topic) = event.map(|event| event.fact.topic()) else { return true };
    let is_pre_vote = topic == "VOTE" && text.contains(" pre-vote ");
    let accepts_pre_vote = tokens.is_empty() || tokens.contains(&"pre-vote");
    (!is_pre_vote || accepts_pre_vote) && tokens.iter().all(|token| *token == topic || !is_topic(token))
}

/// Returns true for words that do not narrow down the topic: a node, a term, a role column, a string or an entry id.
fn fits_any_topic(token: &str) -> bool {
    ["node_1", "t1", "LEADER", "text", "entry"].contains(&token)
}

/// Returns true if `word` can appear in the TOPIC column.
fn is_topic(word: &str) -> bool {
    LINE_FORMATS.iter().any(|format| format.split(' ').next() == Some(word))
}

/// Returns a closure that matches the words of a claim against a line, one per call and in order.
fn matcher<'a>(event: Option<&'a Event>, text: &'a str, entries: &'a Entries) -> impl FnMut((&Word, &Sought)) -> bool {
    let (mut rest, mut in_columns) = (words(text), true);
    move |(word, entry_set)| {
        let mut consume = |word: &str| {
            let mut after = rest.clone();
            let found = after.any(|other| other.trim_end_matches([':', ',']) == word);
            if found {
                rest = after;
            }
            found
        };
        let is_term_column = in_columns;
        in_columns &= word.token() == "node_1";
        match (word, event) {
            (Word::Entry(id), Some(event)) => entries.is_about(event, *id),
            (Word::Text(_), Some(event)) => entries.event_matches(event, entry_set),
            // A term at the start or after the node matches the TERM column. A later one matches the line's message.
            (Word::Term(term), Some(event)) if is_term_column => event.term == *term,
            (Word::Entry(id), None) => consume(&id.to_string()),
            (Word::Text(text), None) => consume(&quote(text)),
            (Word::Term(term), _) => consume(&format!("t{term}")),
            (Word::Other(word), _) => consume(word),
        }
    }
}

impl Finding {
    /// Returns the lines that decide the claim, or else the closest line.
    pub fn lines(&self) -> impl Iterator<Item = usize> {
        let (evidence, line) = match self {
            Finding::Holds(lines) | Finding::Broken(lines, _) => (&lines[..], None),
            Finding::Missing { nearest, .. } => (&[][..], *nearest),
            Finding::Kept(_) => (&[][..], None),
            Finding::Came(line) => (&[][..], Some(*line)),
        };
        evidence.iter().copied().chain(line)
    }

    /// Returns the reason why the claim fails, or `None` if it holds. `text` looks up a line by its index.
    pub fn failure_reason<'a>(&self, text: impl Fn(usize) -> &'a str) -> Option<String> {
        let hint = |nearest: Option<usize>| nearest.map_or(String::new(), |i| format!("; closest line: {}", text(i)));
        match self {
            Finding::Holds(_) => None,
            Finding::Missing { by: None, nearest } => Some(format!("no matching line{}", hint(*nearest))),
            Finding::Missing { by: Some(node), nearest } => {
                Some(format!("{node} logged no matching line{}", hint(*nearest)))
            }
            Finding::Came(line) => Some(format!("found a matching line: {}", text(*line))),
            Finding::Kept(property) => Some(format!("nothing breaks {}", property.short_name())),
            Finding::Broken(_, reason) => Some(reason.clone()),
        }
    }
}

impl Word {
    fn parse(word: &str) -> Word {
        // `parse_entry_id` parses an entry id whose index and term are both at least 1.
        match (parse_entry_id(word), word.strip_prefix('t').and_then(number)) {
            (Some(id), _) => Word::Entry(id),
            (_, Some(term)) => Word::Term(term),
            _ => Word::Other(word.to_string()),
        }
    }

    /// Returns the entries that contain this string. The result is empty for any other kind of word.
    fn matching_entries<'a>(&self, entries: &'a Entries) -> Sought<'a> {
        if let Word::Text(text) = self { entries.query_for(text) } else { Sought::default() }
    }

    /// Returns the word or placeholder that represents this word in [`LINE_FORMATS`].
    fn token(&self) -> &str {
        match self {
            Word::Entry(_) => "entry",
            Word::Text(_) => "text",
            Word::Term(_) => "t1",
            Word::Other(word) if node_id(word).is_some() => "node_1",
            Word::Other(word) if Role::ALL.iter().any(|role| role.column() == word) => "LEADER",
            Word::Other(word) if Role::ALL.iter().any(|role| role.name() == word) => "leader",
            Word::Other(word) => word,
        }
    }
}

/// Returns whether `format` contains `tokens` (see [`Word::token`]) in order. Unless `values_in_order` is set, strings
/// and entry ids may appear anywhere.
fn matches_format(format: &str, tokens: &[&str], values_in_order: bool) -> bool {
    let mut rest = format.split(' ').peekable();
    let mut consume = |token: &str| {
        let is_value = matches!(token, "text" | "entry");
        if is_value && !values_in_order {
            return format.contains("values");
        }
        loop {
            match rest.peek() {
                None => return false,
                Some(&"values") if is_value => return true,
                Some(word) if *word == token => return rest.next().is_some(),
                Some(_) => _ = rest.next(),
            }
        }
    };
    tokens.iter().all(|token| consume(token))
}

/// Returns the keywords allowed in a claim about a node, or about a client if `is_client` is set. Roles, numbers and
/// strings are not included.
pub fn claim_keywords(is_client: bool) -> Vec<&'static str> {
    let formats = if is_client { [&REQUESTS[..], &REPLIES].concat() } else { LINE_FORMATS.to_vec() };
    let all_words = formats.into_iter().flat_map(|format| format.split(' '));
    let mut words: Vec<&str> =
        all_words.filter(|word| !matches!(*word, "t1" | "values" | "entry" | "node_1" | "leader")).collect();
    words.sort_unstable();
    words.dedup();
    words
}

/// Parses and validates the words of a claim.
struct WordParser<'a> {
    is_client: bool,
    members: Members,
    /// The strings that the story has used so far, or `None` if any string is allowed.
    strings: Option<&'a [Arc<str>]>,
}

impl WordParser<'_> {
    fn known_strings(&self) -> &[Arc<str>] {
        self.strings.unwrap_or_default()
    }

    fn find_string(&self, string: &str) -> Option<Word> {
        self.known_strings().iter().find(|known| ***known == *string).cloned().map(Word::Text)
    }

    fn parse(&self, word: &str) -> Result<Word, String> {
        let word = word.trim_end_matches([':', ',']);
        if word.starts_with('"') {
            let string = Tokens::new(word).string("the string").map_err(error_text)?;
            if self.strings.is_none() {
                return Ok(Word::Text(string.into()));
            }
            return self.find_string(&string).ok_or_else(|| {
                let suggestion = nearest(&string, self.known_strings().iter().map(|known| &**known));
                let help = suggestion
                    .map_or("append it first".to_string(), |suggestion| format!("did you mean {}?", quote(suggestion)));
                format!("the string {word} does not appear earlier in the story; {help}")
            });
        }
        let roles = Role::ALL.iter().flat_map(|role| [role.column(), role.name()]);
        let keywords: Vec<&str> = claim_keywords(self.is_client).into_iter().chain(roles).collect();
        let parsed = Word::parse(word);
        if node_id(word).is_some() {
            self.members.node(word)?;
        } else if matches!(parsed, Word::Other(_)) && !keywords.contains(&word) {
            // A one-word string needs no quotation marks, as in `append 1 hello`.
            return self
                .find_string(word)
                .ok_or_else(|| format!("{word} is not allowed in a claim; {}", self.hint(word, &keywords)));
        }
        Ok(parsed)
    }

    /// Suggests a correction for a word that is not allowed.
    fn hint(&self, word: &str, keywords: &[&str]) -> String {
        let spellings = [word.to_string(), word.to_uppercase(), word.to_lowercase()];
        let trim = |word: &str| word.trim_matches(['\'', ':', ',']).to_string();
        let contains_word = |string: &&Arc<str>| string.split_whitespace().any(|part| trim(part) == trim(word));
        let string = self.known_strings().iter().find(contains_word);
        match spellings.iter().find_map(|word| nearest(word, keywords.iter().copied())) {
            _ if let Some(string) = string => format!("write strings in quotation marks: {}", quote(string)),
            _ if number(word).is_some() => {
                "write a node before a colon (see 1: LEADER), an entry like 2@1, and a term like t2".to_string()
            }
            _ if claim_keywords(!self.is_client).contains(&word) => {
                "use the prefix `client:` if and only if the claim is about a reply to a client".to_string()
            }
            Some(suggestion) => format!("did you mean {suggestion}?"),
            None => "remove it; client/docs/stories.md lists the allowed words".to_string(),
        }
    }
}

#[cfg(test)]
#[path = "claims_tests.rs"]
mod tests;
