//! A small terminal emulator, with which tests check what a user sees. It follows the VT102 User Guide, chapter 5.
//!
//! It knows only the escape sequences that move the cursor, or erase, insert or delete text. Any other sequence fails
//! the test, because it could leave the user's terminal in a changed state.

const ESCAPE: char = '\x1b';
/// Fills the second column of a wide character.
const WIDE_FILLER: char = '\0';

#[derive(Clone, Default)]
struct Line {
    cells: Vec<char>,
    /// Whether the text has reached the right edge, and continues on the next line.
    is_wrapped: bool,
}

#[derive(Clone, Copy, Default)]
struct Cursor {
    /// Counted from the top of the screen.
    line: usize,
    /// Equals the screen's width if the next character starts a new line.
    column: usize,
}

pub struct Emulator {
    width: usize,
    /// The lines that have left the screen at the top.
    scrollback: Vec<Line>,
    screen: Vec<Line>,
    cursor: Cursor,
    saved_cursor: Cursor,
}

impl Emulator {
    pub fn new(width: usize, height: usize) -> Emulator {
        let screen = vec![Line::default(); height];
        Emulator { width, scrollback: Vec::new(), screen, cursor: Cursor::default(), saved_cursor: Cursor::default() }
    }

    /// Processes a program's output. Ignores an incomplete escape sequence at its end.
    pub fn write(&mut self, output: &str) {
        let mut rest = output.chars();
        while let Some(character) = rest.next() {
            match character {
                ESCAPE => {
                    let Some(sequence) = first_sequence(rest.as_str()) else { return };
                    rest = rest.as_str()[sequence.len()..].chars();
                    self.apply(sequence);
                }
                '\r' => self.cursor.column = 0,
                '\n' => self.start_next_line(),
                _ => self.print(character),
            }
        }
    }

    /// Returns the scrollback and the screen, without the empty lines at the end. Lines that the terminal has wrapped
    /// are joined into one row, as they are if the user copies them.
    pub fn rows(&self) -> Vec<String> {
        let mut rows = vec![String::new()];
        for line in self.scrollback.iter().chain(&self.screen) {
            rows.last_mut().unwrap().extend(line.cells.iter().filter(|cell| **cell != WIDE_FILLER));
            if !line.is_wrapped {
                rows.push(String::new());
            }
        }

        while rows.last().is_some_and(String::is_empty) {
            rows.pop();
        }
        rows
    }

    /// Imitates a terminal's own command to clear the screen, such as Cmd-K, of which the program is not told. Only the
    /// cursor's line stays, and becomes the first.
    #[allow(dead_code, reason = "only some of the programs that include this file use it")]
    pub fn clear(&mut self) {
        let height = self.screen.len();
        self.scrollback.clear();
        self.screen = vec![self.screen[self.cursor.line].clone()];
        self.screen.resize(height, Line::default());
        self.cursor.line = 0;
    }

    fn print(&mut self, character: char) {
        // These are the wide characters that the tests use.
        let is_wide = matches!(character, '✅' | '\u{2e80}'..);
        let cells = if is_wide { vec![character, WIDE_FILLER] } else { vec![character] };

        if self.cursor.column + cells.len() > self.width {
            self.screen[self.cursor.line].is_wrapped = true;
            self.start_next_line();
        }

        let line = &mut self.screen[self.cursor.line].cells;
        let end = self.cursor.column + cells.len();
        line.resize(line.len().max(end), ' ');
        line[self.cursor.column..end].copy_from_slice(&cells);
        self.cursor.column = end;
    }

    fn start_next_line(&mut self) {
        self.move_down_or_scroll();
        self.cursor.column = 0;
    }

    fn move_down_or_scroll(&mut self) {
        if self.cursor.line + 1 < self.screen.len() {
            self.cursor.line += 1;
            return;
        }

        self.scrollback.push(self.screen.remove(0));
        self.screen.push(Line::default());
    }

    fn apply(&mut self, sequence: &str) {
        let Cursor { line, column } = self.cursor;
        let height = self.screen.len();

        // `[3A` has the count 3, and the name `[A`.
        let count = sequence.trim_matches(|c: char| !c.is_ascii_digit()).parse().unwrap_or(1);
        let name = if sequence.starts_with('[') { sequence.replace(char::is_numeric, "") } else { sequence.into() };

        match name.as_str() {
            "7" => self.saved_cursor = self.cursor,
            "8" => self.cursor = self.saved_cursor,
            "D" => self.move_down_or_scroll(),
            "M" if line == 0 => self.screen.insert(0, Line::default()),
            "M" => self.cursor.line -= 1,
            "[A" => self.cursor.line = line.saturating_sub(count),
            "[B" => self.cursor.line = (line + count).min(height - 1),
            // Erase to the end of the line, or of the screen. With a number, these would erase other text.
            "[K" if sequence == name => self.screen[line].cells.truncate(column),
            "[J" if sequence == name => {
                self.screen[line].cells.truncate(column);
                self.screen.truncate(line + 1);
            }
            // Insert or delete lines.
            "[L" => {
                self.screen.splice(line..line, vec![Line::default(); count]);
                self.cursor.column = 0;
            }
            "[M" => {
                self.screen.drain(line..(line + count).min(height));
                self.cursor.column = 0;
            }
            _ => panic!("unexpected escape sequence {sequence:?} after {:#?}", self.rows()),
        }

        // Lines that were pushed off the bottom are lost.
        self.screen.resize(height, Line::default());
    }
}

/// `text` follows an [`ESCAPE`]. Returns its start: either `[` and everything up to and including the next letter, or
/// a single character. Returns `None` if that is incomplete.
fn first_sequence(text: &str) -> Option<&str> {
    let last_index = if text.starts_with('[') { text.find(|c: char| c.is_ascii_alphabetic())? } else { 0 };
    text.get(..=last_index)
}
