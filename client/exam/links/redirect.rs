//! Recovers the original link from a *redirect*. A mail filter replaces each link in an email by a link to its own
//! server, which contains the original link, the *target*. Outlook writes the target `http://a/#b` like this:
//!
//! ```text
//! https://filter.example/?url=http%3A%2F%2Fa%2F%23b&data=…
//! ```

use super::table::CELL_SEPARATORS;
use crate::stories::link::decode_escapes;

/// The maximum number of nested redirects that are unwrapped. An email may pass through several filters.
pub const MAX_NESTED_REDIRECTS: usize = 8;
/// The characters that end a redirect in an email, a table or a web page.
const LINK_TERMINATORS: [char; 7] = [' ', '\t', '"', '<', '>', ')', ']'];
/// In a redirect, the target directly follows one of these.
const SEPARATORS_BEFORE_TARGET: [&str; 3] = ["=", "/", "__"];

/// Replaces each redirect in the line by the original link.
pub fn unwrap_redirects(line: &str) -> String {
    line.split_inclusive(LINK_TERMINATORS).map(unwrap_word).collect()
}

/// Replaces a redirect in `word` by its target, and keeps the text around it, such as the brackets in `(LINK)`.
fn unwrap_word(word: &str) -> String {
    let Some(link_start) = word.find("http") else { return word.to_string() };
    let link_end = link_start + link_length(&word[link_start..]);

    let mut link = word[link_start..link_end].to_string();
    for _ in 0..MAX_NESTED_REDIRECTS {
        let Some(target) = redirect_target(&link) else { break };
        link = target;
    }
    format!("{}{link}{}", &word[..link_start], &word[link_end..])
}

/// Returns the length of the link at the start of `word`, without the further cells of a row such as `LINK,Ada`. A
/// redirect may contain commas and semicolons itself, so a cell starts only after its last `=`.
fn link_length(word: &str) -> usize {
    let word = word.trim_end_matches(LINK_TERMINATORS);
    let last_part = word.rfind('=').unwrap_or(word.len());
    word[last_part..].find(CELL_SEPARATORS).map_or(word.len(), |offset| last_part + offset)
}

/// Returns the target of a redirect, or `None` if `link` is not a redirect.
pub fn redirect_target(link: &str) -> Option<String> {
    // Filters escape the `#` of the target, so a link with a literal `#` is not a redirect.
    if link.contains('#') {
        return None;
    }

    // The target is a URL parameter, so it ends at the next `&`.
    let target_start = find_target_start(link)?;
    let encoded_target = link[target_start..].split('&').next()?;
    decode_escapes(encoded_target.as_bytes(), b'%').filter(|target| target.contains("://"))
}

/// Returns the offset of the first link that is embedded in `link`, and that may lead to a student's solution.
fn find_target_start(link: &str) -> Option<usize> {
    // Start behind the `http` of the redirect itself.
    let mut search_start = link.find("://")? + 1;
    if let Some(parameter_start) = find_solution_parameter(link) {
        search_start = search_start.max(parameter_start);
    }

    for (offset, _) in link.char_indices().skip_while(|(offset, _)| *offset < search_start) {
        let (before, after) = link.split_at(offset);
        let starts_link = after.starts_with("http") || after.starts_with("file");
        if starts_link && SEPARATORS_BEFORE_TARGET.iter().any(|separator| before.ends_with(separator)) {
            return Some(offset);
        }
    }
    None
}

/// A redirect may have links in several parameters, as in `?from=http…&url=http…%23story.…`. A link to a solution
/// contains the word `story`. Returns the offset of the last `&` before that word.
fn find_solution_parameter(link: &str) -> Option<usize> {
    let story_offset = link.find("story")?;
    link[..story_offset].rfind('&')
}
