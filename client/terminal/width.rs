//! Measures the size of the terminal and the width of text, and wraps text to fit.
//!
//! Under Docker, a terminal may report a width of zero, for two reasons:
//!
//! - The option `-t` sets the terminal's size only shortly after the program starts. So it is worth waiting briefly.
//! - docker-compose 1.29 allocates a terminal even if the output is redirected to a file. Its width stays zero.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::process::{Command, Stdio};
use std::sync::Once;
use std::time::Duration;
use std::{mem, thread};

/// The wait for a non-zero width lasts at most 10 × 100 ms = 1 s.
const MAX_POLLS: u32 = 10;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the terminal's width in columns, or `None` if standard output is not a terminal of known width. The first
/// call may block briefly.
pub fn terminal_width() -> Option<u64> {
    wait_once_for_width();
    stty_columns().filter(|columns| *columns > 0)
}

/// Returns true if standard output is a terminal, except for one whose width stays zero.
pub fn is_interactive() -> bool {
    if !io::stdout().is_terminal() {
        return false;
    }
    wait_once_for_width();
    stty_columns() != Some(0)
}

/// Waits while the terminal reports a width of zero, up to [`MAX_POLLS`] times. Later calls return immediately.
fn wait_once_for_width() {
    static FIRST_CALL: Once = Once::new();
    FIRST_CALL.call_once(|| {
        for _ in 0..MAX_POLLS {
            if stty_columns() != Some(0) {
                return;
            }
            thread::sleep(POLL_INTERVAL);
        }
    });
}

fn stty_columns() -> Option<u64> {
    terminal_size().map(|size| u64::from(size.columns))
}

/// A size as the terminal reports it. Either number is zero if it was never set.
#[derive(Default)]
pub struct TerminalSize {
    pub rows: u16,
    pub columns: u16,
}

/// Reads the terminal's size by running `stty`, because the standard library has no API for it. Never waits for a
/// non-zero width. Returns `None` if standard output is not a terminal, or `stty` fails.
pub fn terminal_size() -> Option<TerminalSize> {
    if !io::stdout().is_terminal() {
        return None;
    }

    // `stty size` would be simpler. But the `stty` of uutils, which Ubuntu 26.04 has, then also sets the terminal's
    // modes, and that suspends a background job.
    let mut stty = Command::new("stty");
    stty.arg("-a");
    // Ask for English. uutils reads `LANG`, and the others `LC_ALL`.
    stty.env("LANG", "C").env("LC_ALL", "C");

    let terminal = File::open("/dev/tty").ok()?;
    let output = stty.stdin(terminal).stderr(Stdio::null()).output().ok()?;
    let settings = String::from_utf8(output.stdout).ok()?;
    Some(TerminalSize { rows: stty_number(&settings, "rows")?, columns: stty_number(&settings, "columns")? })
}

/// Finds a number in the output of `stty -a`, such as `rows 24;` on Linux, or `24 rows;` on macOS.
fn stty_number(settings: &str, name: &str) -> Option<u16> {
    let setting = settings.split(';').find(|setting| setting.contains(name))?;
    setting.split_whitespace().find_map(|word| word.parse().ok())
}

/// Wraps the text at spaces into rows of at most `width` columns. A word that is longer than a row is split.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut rows = Rows::default();
    for word in text.split(' ') {
        // Separate the word from the previous one, by a space or by a new row.
        if rows.current_width > 0 {
            let width_with_word = rows.current_width + 1 + display_width(word);
            if width_with_word > width {
                rows.finish_row();
            } else {
                rows.push_char(' ');
            }
        }

        for c in word.chars() {
            if rows.current_width + char_display_width(c) > width {
                rows.finish_row();
            }
            rows.push_char(c);
        }
    }

    rows.finish_row();
    rows.finished
}

/// The rows that [`wrap`] has produced so far.
#[derive(Default)]
struct Rows {
    finished: Vec<String>,
    current: String,
    /// The number of columns that `current` occupies.
    current_width: usize,
}

impl Rows {
    fn push_char(&mut self, c: char) {
        self.current.push(c);
        self.current_width += char_display_width(c);
    }

    fn finish_row(&mut self) {
        let row = mem::take(&mut self.current);
        self.finished.push(row);
        self.current_width = 0;
    }
}

/// Returns the number of columns that `text` occupies in a terminal.
pub fn display_width(text: &str) -> usize {
    text.chars().map(char_display_width).sum()
}

/// Returns an upper bound for the number of lines that a terminal fills with `line`, which has no newline.
pub fn max_line_count(line: &str, screen_width: usize) -> usize {
    let mut line_count = 1;
    let mut used_columns = 0;
    for c in line.chars() {
        let width = max_char_width(c);
        if used_columns + width > screen_width {
            line_count += 1;
            used_columns = 0;
        }
        used_columns += width;
    }
    line_count
}

/// Like [`char_display_width`], but if in doubt, returns the larger number.
fn max_char_width(c: char) -> usize {
    match c {
        '\t' => 8,
        // Box drawing, blocks and shapes, with which programs print tables.
        '\u{2500}'..='\u{25fc}' | '✓' | '✗' => 1,
        // From here on, narrow symbols such as ☆ are mixed with wide emoji such as ✅.
        '\u{2300}'.. => 2,
        _ => char_display_width(c),
    }
}

/// Returns the number of columns that a character occupies: two for East Asian characters and emoji, and zero for
/// combining accents and other zero-width characters. This is an approximation, because the standard library has no
/// Unicode width table.
fn char_display_width(c: char) -> usize {
    match c {
        '\u{300}'..='\u{36f}' => 0,     // combining accents
        '\u{200b}'..='\u{200d}' => 0,   // zero-width space, non-joiner and joiner
        '\u{fe00}'..='\u{fe0f}' => 0,   // variation selectors
        '\u{1100}'..='\u{115f}' => 2,   // Korean letters
        '\u{2e80}'..='\u{a4cf}' => 2,   // most of Chinese and Japanese
        '\u{ac00}'..='\u{d7a3}' => 2,   // Korean syllables
        '\u{f900}'..='\u{faff}' => 2,   // compatibility ideographs
        '\u{fe30}'..='\u{fe6f}' => 2,   // East Asian punctuation
        '\u{ff00}'..='\u{ff60}' => 2,   // full-width ASCII
        '\u{ffe0}'..='\u{ffe6}' => 2,   // full-width signs
        '\u{1f300}'..='\u{1f64f}' => 2, // emoji: pictographs and faces
        '\u{1f680}'..='\u{1f6ff}' => 2, // emoji: transport
        '\u{1f900}'..='\u{1faff}' => 2, // emoji: later additions
        '\u{20000}'..='\u{3fffd}' => 2, // rare ideographs
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_is_found_in_the_settings_of_linux_and_macos() {
        let linux = "speed 38400 baud; rows 24;\ncolumns 0; line = 0;\nintr = ^C; min = 1; time = 0;\n-parenb cs8";
        let macos = "speed 9600 baud; 24 rows; 0 columns;\nlflags: icanon isig\ncchars: discard = ^O; min = 1;";
        for settings in [linux, macos] {
            assert_eq!((stty_number(settings, "rows"), stty_number(settings, "columns")), (Some(24), Some(0)));
        }
        assert_eq!(stty_number("speed 9600 baud; line = 0;", "rows"), None);
    }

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
