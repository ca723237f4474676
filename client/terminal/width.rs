//! Measures the width of the terminal and of text, and wraps text to fit.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::process::{Command, Stdio};
use std::sync::Once;
use std::thread;
use std::time::Duration;

/// Returns the terminal's width in columns, or `None` if standard output is not a terminal of known width. The first
/// call may block briefly (see [`wait_for_width`]).
pub fn terminal_width() -> Option<u64> {
    wait_for_width().filter(|columns| *columns > 0)
}

/// Like [`terminal_width`], but never waits.
pub fn terminal_width_without_waiting() -> Option<u64> {
    stty_columns().filter(|columns| *columns > 0)
}

/// Returns true if standard output is an interactive terminal. A terminal of width zero does not count, because
/// docker-compose 1.29 allocates one when the output is redirected to a file.
pub fn is_interactive() -> bool {
    io::stdout().is_terminal() && wait_for_width() != Some(0)
}

/// Returns the terminal width. The first call waits up to 1 s for a non-zero width, because Docker's `-t` option sets
/// the terminal's size only shortly after the program starts.
fn wait_for_width() -> Option<u64> {
    static INITIAL_WAIT: Once = Once::new();
    INITIAL_WAIT.call_once(|| {
        (0..10).take_while(|_| stty_columns() == Some(0)).for_each(|_| thread::sleep(Duration::from_millis(100)));
    });
    stty_columns()
}

/// Reads the terminal width by running `stty`, because the standard library has no API for it.
fn stty_columns() -> Option<u64> {
    if !io::stdout().is_terminal() {
        return None;
    }
    let terminal = File::open("/dev/tty").ok()?;
    let output = Command::new("stty").arg("size").stdin(terminal).stderr(Stdio::null()).output().ok()?;
    let size = String::from_utf8(output.stdout).ok()?;
    size.split_whitespace().nth(1)?.parse().ok()
}

/// Wraps the text at spaces into rows of at most `width` columns. A word that is longer than a row is split.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut rows = Vec::new();
    let (mut row, mut row_width) = (String::new(), 0);
    for word in text.split(' ') {
        let word_width = display_width(word);
        if row_width > 0 && row_width + 1 + word_width > width {
            rows.push(std::mem::take(&mut row));
            row_width = 0;
        } else if row_width > 0 {
            row.push(' ');
            row_width += 1;
        }
        for c in word.chars() {
            let char_width = char_display_width(c);
            if row_width + char_width > width {
                rows.push(std::mem::take(&mut row));
                row_width = 0;
            }
            row.push(c);
            row_width += char_width;
        }
    }
    rows.push(row);
    rows
}

pub fn display_width(text: &str) -> usize {
    text.chars().map(char_display_width).sum()
}

/// Returns the number of columns that a character occupies: two for East Asian characters and emoji, and zero for
/// combining accents and other zero-width characters. This is an approximation, because the standard library has no
/// Unicode width table.
fn char_display_width(c: char) -> usize {
    match c {
        '\u{300}'..='\u{36f}' | '\u{200b}'..='\u{200d}' | '\u{fe00}'..='\u{fe0f}' => 0,
        '\u{1100}'..='\u{115f}'
        | '\u{2e80}'..='\u{a4cf}'
        | '\u{ac00}'..='\u{d7a3}'
        | '\u{f900}'..='\u{faff}'
        | '\u{fe30}'..='\u{fe6f}'
        | '\u{ff00}'..='\u{ff60}'
        | '\u{ffe0}'..='\u{ffe6}'
        | '\u{1f300}'..='\u{1f64f}'
        | '\u{1f680}'..='\u{1f6ff}'
        | '\u{1f900}'..='\u{1faff}'
        | '\u{20000}'..='\u{3fffd}' => 2,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrap_breaks_at_spaces_and_inside_long_words() {
        assert_eq!(wrap("granted to node_1", 10), ["granted to", "node_1"]);
        assert_eq!(wrap("abcdefgh ij", 5), ["abcde", "fgh", "ij"]);
        assert_eq!(wrap("a  b", 10), ["a  b"]);
        assert_eq!(wrap("世界 🎉", 4), ["世界", "🎉"]);
        for row in wrap("one \"世界世界世界 and\" a-very-long-word-that-has-no-space e\u{301}e\u{301}", 7) {
            assert!(display_width(&row) <= 7, "{row:?}");
        }
    }
}
