//! Adjusts the terms and log indexes in the comments of a story.
//!
//! The comments are written for a new cluster, but a story can also run on a cluster that has been in use. If that
//! cluster is in term 5 and its log ends at index 10, then "3@1 in term 2" must be printed as "13@6 in term 7".

use raft_lab::text::number;
use raft_lab::types::EntryId;
use raft_lab::types::field::parse_entry_id;

/// Adds `base.term` to each term in `text`, and `base.index` to each log index. Recognises the forms `term 2`, `t2`,
/// `index 2`, and `2@1` (index 2, term 1).
pub fn offset_terms_and_indexes(text: &str, base: EntryId) -> String {
    let mut new_tokens = Vec::new();
    let mut previous_token = "";
    for token in text.split(' ') {
        // A token is a word with its punctuation, such as `(t2)`. Quotation marks count as part of the word, so that a
        // client's string such as `"t1"` is not taken for a term.
        let word = token.trim_matches(|c: char| c.is_ascii_punctuation() && c != '"');
        let new_token = match offset_word(word, previous_token, base) {
            Some(new_word) => token.replacen(word, &new_word, 1),
            None => token.to_string(),
        };

        new_tokens.push(new_token);
        previous_token = token;
    }
    new_tokens.join(" ")
}

/// Returns `word` with `base` added, or `None` if the word is not a term, an index or an entry id.
fn offset_word(word: &str, previous_token: &str, base: EntryId) -> Option<String> {
    // `term 2` or `index 2`
    if let Some(value) = number(word) {
        match previous_token {
            "term" | "Term" => return Some((base.term + value).to_string()),
            "index" | "Index" => return Some((base.index + value).to_string()),
            _ => {}
        }
    }

    // `t2`
    if let Some(term) = word.strip_prefix('t').and_then(number) {
        return Some(format!("t{}", base.term + term));
    }

    // `2@1`
    let id = parse_entry_id(word)?;
    Some(EntryId::new(base.index + id.index, base.term + id.term).to_string())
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
