//! Rejoins a log line that a terminal or a mail program has wrapped into several *fragments*, such as these two:
//!
//! ```text
//! 07:51:51.107 node_1 t1  FOLLOWER  HEARTBEAT  received fr
//! om leader node_3 #7siis
//! ```
//!
//! A complete line ends with a mark, such as `#7siis`. The reader collects fragments in a [`PendingLine`] until they
//! end with one. A line that was not wrapped is simply complete after its first fragment.

use super::parsed::FilePlace;
use super::repair::{normalize_punctuation, restore_ellipses};
use crate::event::mark::Mark;

/// The maximum length of a log line.
pub const MAX_LINE_BYTES: usize = 64 * 1024;
/// The maximum number of fragments in a wrapped line.
const MAX_FRAGMENTS: usize = 64;

/// One line of an input file.
#[derive(Debug)]
pub struct Fragment {
    /// The text without colours, and without any prefix such as Compose's `node_1  | `.
    pub text: String,
    /// The number of characters before the colours and the prefix were removed.
    pub width: usize,
}

/// The beginning of a line whose mark has not been read yet, and the following input lines that may continue it.
#[derive(Debug)]
pub struct PendingLine {
    pub place: FilePlace,
    /// Never empty.
    pub fragments: Vec<Fragment>,
    /// Whether the line was printed by the `lab` container, which repeats the lines of restarted nodes.
    pub is_from_lab_container: bool,
}

impl PendingLine {
    pub fn is_too_long(&self) -> bool {
        let total_bytes: usize = self.fragments.iter().map(|fragment| fragment.text.len()).sum();
        self.fragments.len() > MAX_FRAGMENTS || total_bytes > MAX_LINE_BYTES
    }

    /// Returns each text that the fragments may have had originally, provided that it ends with a mark. The result is
    /// empty if the line is still incomplete. Whether a mark is valid for its text is checked later.
    ///
    /// `max_line_width` is the width of the file's longest line so far.
    pub fn complete_texts(&self, max_line_width: usize) -> Vec<String> {
        let mut texts = Vec::new();
        let Some((last, leading)) = self.fragments.split_last() else { return texts };
        if !may_complete_mark(last) {
            return texts;
        }

        for joined in possible_joins(leading, last, max_line_width) {
            // An editor or a shell may have changed characters. Each repair is `None` if it finds nothing to undo.
            let with_ascii_punctuation = normalize_punctuation(&joined);
            let with_ellipses = restore_ellipses(&joined);

            for text in [Some(joined), with_ascii_punctuation, with_ellipses].into_iter().flatten() {
                let ends_with_mark = Mark::split(&text).is_some();
                if ends_with_mark && !texts.contains(&text) {
                    texts.push(text);
                }
            }
        }
        texts
    }
}

/// Returns whether the last word of `fragment` may be a mark, or the rest of a mark that was wrapped.
fn may_complete_mark(fragment: &Fragment) -> bool {
    let text = fragment.text.trim_end();
    match text.rsplit_once(char::is_whitespace) {
        Some((_, last_word)) => last_word.contains('#'),
        // A single word may continue a mark whose `#` is in an earlier fragment.
        None => true,
    }
}

/// Joins the fragments in each way that may restore the spaces at the line breaks.
fn possible_joins(leading: &[Fragment], last: &Fragment, max_line_width: usize) -> Vec<String> {
    let Some(max_fragment_width) = leading.iter().map(|fragment| fragment.width).max() else {
        // The line was not wrapped.
        return vec![last.text.clone()];
    };

    // Copying from a terminal drops each fragment's trailing spaces. Restore them by padding to the terminal width.
    // That is unknown, so try three estimates: the widest fragment, the same if it has lost one space, and the widest
    // line of the file.
    let mut joins = Vec::new();
    for terminal_width in [max_fragment_width, max_fragment_width + 1, max_line_width] {
        joins.push(join_with_padding(leading, last, terminal_width));
    }

    // A mail program breaks a line at a space. It drops that space, or keeps it at the end of the fragment.
    let texts: Vec<&str> = leading.iter().chain([last]).map(|fragment| fragment.text.as_str()).collect();
    joins.push(texts.join(" "));
    joins.push(texts.concat());
    joins
}

/// Joins the fragments, padding all but the last with spaces to `terminal_width`.
fn join_with_padding(leading: &[Fragment], last: &Fragment, terminal_width: usize) -> String {
    let mut text = String::new();
    for fragment in leading {
        let padding = terminal_width.saturating_sub(fragment.width).min(MAX_LINE_BYTES);
        text.push_str(&fragment.text);
        text.extend(std::iter::repeat_n(' ', padding));
    }
    text.push_str(&last.text);
    text
}
