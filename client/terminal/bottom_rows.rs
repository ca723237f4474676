//! Adds rows to a terminal whose last rows are redrawn in place, without erasing what the user is typing:
//!
//! ```text
//! 23:47:39 node_1 L t2 COMMIT 3@2 "hello"      a *finished* row, which is printed only once
//! 23:47:46 node_1 L t2 HEARTBEAT 2 in 2.0 s    a *redrawable* row, which the next update replaces
//! sta                                          the *input line*, on which the cursor rests
//! ```
//!
//! The terminal echoes typed text by itself. The program cannot read that text before the user presses Enter, so it
//! cannot print the text again. Instead, it inserts new rows above the input line. This has two limits, which affect
//! only the screen, and not the command that the program reads:
//!
//! - The typed text must fit on one line.
//! - If a key is pressed in the middle of an update, its echo can appear in the wrong place. If that key is Enter,
//!   the update can erase the command.
//!
//! This module never changes a terminal mode, so there is nothing to restore if the program is killed.

use super::screen::Screen;
use super::width::{display_width, max_line_count};

// The escape sequences of the VT102 terminal. The functions at the end of this file return those that take a number.
const SAVE_CURSOR: &str = "\x1b7";
const RESTORE_CURSOR: &str = "\x1b8";
pub const ERASE_TO_END_OF_LINE: &str = "\x1b[K";
const ERASE_TO_END_OF_SCREEN: &str = "\x1b[J";
/// Moves the cursor down by one line. On the last line, it scrolls the screen. Unlike a newline, it keeps the column.
const MOVE_DOWN_OR_SCROLL: &str = "\x1bD";
/// Moves the cursor up by one line. On the first line, it moves all text down instead, and adds an empty line.
const MOVE_UP_OR_SCROLL: &str = "\x1bM";

/// Text that ends with a newline. A finished row may take several lines of the terminal. A redrawable row takes one.
pub struct Row {
    /// The text without colours, for measuring it.
    pub plain: String,
    /// The text to print, which may have colours.
    pub painted: String,
}

impl Row {
    pub fn without_colors(text: String) -> Row {
        Row { painted: text.clone(), plain: text }
    }

    /// Returns the number of lines to reserve for this row on the screen.
    fn height(&self, screen_width: usize) -> usize {
        self.plain.lines().map(|line| max_line_count(line, screen_width)).sum()
    }
}

/// Knows which redrawable rows are now directly above the input line.
#[derive(Default)]
pub struct BottomRows {
    /// Whether the program reads commands. If it does not, an update may erase the input line.
    reads_input: bool,
    /// The width of each redrawable row, in columns.
    widths: Vec<usize>,
}

impl BottomRows {
    pub fn with_input() -> BottomRows {
        BottomRows { reads_input: true, widths: Vec::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.widths.is_empty()
    }

    /// Leaves the redrawable rows on the screen as they are. The next update prints below them.
    pub fn forget(&mut self) {
        self.widths.clear();
    }

    /// Returns the output that replaces the previous redrawable rows with `finished`, followed by `redrawable`.
    pub fn update(&mut self, finished: &[Row], redrawable: &[Row], screen: Screen) -> String {
        let old_count = self.replaceable_count(screen);
        self.widths = redrawable.iter().map(|row| display_width(row.plain.trim_end_matches('\n'))).collect();

        // Usually no row is added or removed, and only a count has changed.
        if old_count > 0 && finished.is_empty() && redrawable.len() == old_count {
            return overwrite_in_place(redrawable);
        }

        let new_rows: Vec<&Row> = finished.iter().chain(redrawable).collect();
        if self.reads_input && can_insert(&new_rows, screen) {
            insert_above_input(old_count, &new_rows, screen.width)
        } else {
            erase_and_print(old_count, &new_rows)
        }
    }

    /// Returns the number of redrawable rows on the screen, or 0 if their position is no longer known.
    fn replaceable_count(&self, screen: Screen) -> usize {
        // If the terminal has become narrower, a row may have wrapped onto a second line.
        let may_have_wrapped = self.widths.iter().any(|&width| width > screen.width);
        if may_have_wrapped || screen.was_suspended || !screen.is_rewritable {
            return 0;
        }
        self.widths.len()
    }
}

fn overwrite_in_place(rows: &[Row]) -> String {
    let mut lines = "\r".to_string();
    for row in rows {
        lines += ERASE_TO_END_OF_LINE;
        lines += &row.painted;
    }
    format!("{}{}{}", move_to_old_rows(rows.len()), keeping_cursor(&lines), move_down(rows.len()))
}

/// Moves the cursor from the input line to the first of the `count` rows above it. If the user has cleared the screen,
/// those rows are gone, and the input line is at the top. It then moves down to make room for them.
fn move_to_old_rows(count: usize) -> String {
    MOVE_UP_OR_SCROLL.repeat(count)
}

/// A row can be inserted only if it fits on the screen together with the input line, so the size must be known.
fn can_insert(rows: &[&Row], screen: Screen) -> bool {
    let Some(screen_height) = screen.height else { return false };
    screen.is_rewritable && rows.iter().all(|row| row.height(screen.width) < screen_height)
}

/// Deletes the `old_count` lines above the input line, and inserts `rows` there. The cursor stays after the typed text.
fn insert_above_input(old_count: usize, rows: &[&Row], screen_width: usize) -> String {
    let mut output = String::new();

    // The input line moves up to the cursor.
    if old_count > 0 {
        output += &move_to_old_rows(old_count);
        output += &keeping_cursor(&delete_lines(old_count));
    }

    // Insert one row at a time, because all of them together may not fit on the screen.
    for row in rows {
        let height = row.height(screen_width);

        // Make room below the input line, which would otherwise be pushed off the screen.
        output += &MOVE_DOWN_OR_SCROLL.repeat(height);
        output += &move_up(height);

        // The input line moves down, and the cursor follows it.
        output += &keeping_cursor(&format!("{}\r{}", insert_lines(height), row.painted));
        output += &move_down(height);
    }
    output
}

/// Erases the input line and the `old_count` lines above it, and prints `rows` from there. If `old_count` is 0, the
/// output has no escape sequence, and so suits any terminal.
fn erase_and_print(old_count: usize, rows: &[&Row]) -> String {
    let mut output = String::new();
    if old_count > 0 {
        output += &format!("{}\r{ERASE_TO_END_OF_SCREEN}", move_up(old_count));
    }

    for row in rows {
        output += &row.painted;
    }
    output
}

/// Returns `output`, followed by a move back to the cursor's previous position.
fn keeping_cursor(output: &str) -> String {
    format!("{SAVE_CURSOR}{output}{RESTORE_CURSOR}")
}

fn move_up(count: usize) -> String {
    format!("\x1b[{count}A")
}

fn move_down(count: usize) -> String {
    format!("\x1b[{count}B")
}

/// Inserts empty lines at the cursor. The cursor's line and all lines below it move down.
fn insert_lines(count: usize) -> String {
    format!("\x1b[{count}L")
}

/// Deletes lines, starting with the cursor's. The lines below them move up.
fn delete_lines(count: usize) -> String {
    format!("\x1b[{count}M")
}

#[cfg(test)]
#[path = "bottom_rows_tests.rs"]
mod tests;
