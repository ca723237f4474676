//! The words that a claim may use. A claim such as `see t3 VOTE granted node_2` matches a line that contains its words
//! in order:
//!
//! ```text
//! time         node   term role      topic      message
//! 12:00:07.416 node_1 t3   FOLLOWER  VOTE       granted to node_2
//! ```
//!
//! Only the stable words in the *formats* below are allowed. Users keep their scripts for years, and other wording may
//! change. The restriction also catches typos, which would make a `never` claim always true.
//!
//! The functions here take a claim as *tokens*: its words, with each node, term, role, entry id and string replaced by
//! a placeholder. The tokens of the claim above are `t1 VOTE granted node_1`.

use std::iter::Peekable;
use std::str::Split;

// The placeholders. A token matches an equal word of a format. An entry id or a string also matches `VALUES`.
pub(super) const ANY_NODE: &str = "node_1";
pub(super) const ANY_TERM: &str = "t1";
/// A role in upper case, as in the role column.
pub(super) const ANY_ROLE_COLUMN: &str = "LEADER";
/// A role in lower case, as in a message.
pub(super) const ANY_ROLE_NAME: &str = "leader";
pub(super) const ANY_ENTRY: &str = "entry";
pub(super) const ANY_STRING: &str = "text";
/// Occurs only in formats. It stands for any number of *values*: entry ids and strings.
const VALUES: &str = "values";

/// The format of the columns before the topic, without the time.
const COLUMNS: &str = "node_1 t1 LEADER";
/// The format of each kind of log line, from the topic on. A claim may leave out any word, so one format can cover
/// several lines: `VOTE pre-vote denied node_1` also allows `VOTE denied node_2`.
pub(super) const LINE_FORMATS: [&str; 24] = [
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

/// A client's output line consists of one of these requests, its strings, and one of [`REPLIES`].
const REQUESTS: [&str; 4] = ["append", "put", "append-to", "read"];
const REPLIES: [&str; 5] = ["ok entry", "redirect node_1", "no leader", "unknown", "nothing"];

/// Where a claim may have its entry ids and strings, relative to its other words.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ValuePosition {
    /// For a node's line, where values are compared with the entries that the line is about, not with its text.
    Anywhere,
    /// For a client's line, where values are compared with the text.
    AsInFormat,
}

/// Returns the keywords allowed in a claim about a node, or about a client if `is_client` is set. Roles, numbers and
/// strings are not included.
pub fn claim_keywords(is_client: bool) -> Vec<&'static str> {
    let formats = if is_client { [REQUESTS.as_slice(), REPLIES.as_slice()].concat() } else { LINE_FORMATS.to_vec() };
    let placeholders = [ANY_NODE, ANY_TERM, ANY_ROLE_NAME, ANY_ENTRY, VALUES];

    let mut keywords: Vec<&str> = formats.into_iter().flat_map(|format| format.split(' ')).collect();
    keywords.retain(|word| !placeholders.contains(word));
    keywords.sort_unstable();
    keywords.dedup();
    keywords
}

/// Returns an error if no log line of a node can contain these tokens in this order.
pub(super) fn validate_node_claim(tokens: &[&str]) -> Result<(), String> {
    // `LEADER` matches the role column, but `leader` matches a word in the message, which often refers to another
    // node. A claim with `leader` but no topic or `->` probably means `LEADER`.
    let is_about_message = tokens.iter().any(|token| *token == "->" || is_topic(token));
    if tokens.contains(&ANY_ROLE_NAME) && !is_about_message {
        return Err("write LEADER in upper case for the node's own role".to_string());
    }

    let formats: Vec<String> = if tokens.iter().all(|token| fits_any_topic(token)) {
        // Without a topic, only the columns can match. `LEADER t1` is invalid: the term comes before the role.
        vec![format!("{COLUMNS} {VALUES}")]
    } else {
        LINE_FORMATS.iter().map(|format| format!("{COLUMNS} {format}")).collect()
    };

    require_matching_format(&formats, tokens, ValuePosition::Anywhere, "a node prints")
}

/// Returns an error if no output line of a client can contain these tokens in this order.
pub(super) fn validate_client_claim(tokens: &[&str]) -> Result<(), String> {
    let mut formats = Vec::new();
    for request in REQUESTS {
        for reply in REPLIES {
            formats.push(format!("{request} {VALUES} {reply}"));
        }
    }

    require_matching_format(&formats, tokens, ValuePosition::AsInFormat, "a client receives")
}

/// Fails unless one of `formats` matches. The error shows the format that has the most `tokens`, with example values.
fn require_matching_format(
    formats: &[String],
    tokens: &[&str],
    value_position: ValuePosition,
    source: &str,
) -> Result<(), String> {
    if formats.iter().any(|format| matches_format(format, tokens, value_position)) {
        return Ok(());
    }

    let closest = formats.iter().max_by_key(|format| count_shared_tokens(format, tokens)).cloned().unwrap_or_default();
    let example = closest.replace(VALUES, "\"SET 5\"").replace(ANY_ENTRY, "2@1");
    Err(format!("no line that {source} has these words in this order; closest format: {example}"))
}

/// Returns true if `token` can appear in the topic column.
pub(super) fn is_topic(token: &str) -> bool {
    LINE_FORMATS.iter().any(|format| format.split(' ').next() == Some(token))
}

/// Returns true if `token` does not narrow down the topic of a line.
pub(super) fn fits_any_topic(token: &str) -> bool {
    [ANY_NODE, ANY_TERM, ANY_ROLE_COLUMN, ANY_STRING, ANY_ENTRY].contains(&token)
}

/// Returns whether `format` contains `tokens` in order. `value_position` says whether the order also applies to entry
/// ids and strings.
pub(super) fn matches_format(format: &str, tokens: &[&str], value_position: ValuePosition) -> bool {
    let mut unread_words = format.split(' ').peekable();
    for token in tokens {
        let is_found = if is_value(token) && value_position == ValuePosition::Anywhere {
            format.contains(VALUES)
        } else {
            advance_to_match(&mut unread_words, token)
        };
        if !is_found {
            return false;
        }
    }
    true
}

fn is_value(token: &str) -> bool {
    token == ANY_STRING || token == ANY_ENTRY
}

/// Consumes words of a format until one matches `token`. Returns false if none does.
fn advance_to_match(unread_words: &mut Peekable<Split<char>>, token: &str) -> bool {
    while let Some(&word) = unread_words.peek() {
        if word == VALUES && is_value(token) {
            // Leave this word unread, because it can match further values.
            return true;
        }

        unread_words.next();
        if word == token {
            return true;
        }
    }
    false
}

fn count_shared_tokens(format: &str, tokens: &[&str]) -> usize {
    let is_in_format = |token: &str| format.split(' ').any(|word| word == token);
    tokens.iter().filter(|token| is_in_format(token)).count()
}
