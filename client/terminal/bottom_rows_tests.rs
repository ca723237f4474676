//! Tests what a terminal shows after the updates of [`BottomRows`].

use raft_lab::text::random::Random;

use super::{BottomRows, Row};
use crate::emulator::Emulator;
use crate::terminal::screen::Screen;

/// An emulated terminal, and the program that prints to it.
struct Session {
    terminal: Emulator,
    bottom_rows: BottomRows,
    screen: Screen,
}

impl Session {
    fn new(width: usize, height: usize) -> Session {
        let screen = Screen { width, height: Some(height), is_rewritable: true, was_suspended: false };
        Session { terminal: Emulator::new(width, height), bottom_rows: BottomRows::with_input(), screen }
    }

    fn update(&mut self, finished: &[impl AsRef<str>], redrawable: &[impl AsRef<str>]) {
        let output = self.bottom_rows.update(&to_rows(finished), &to_rows(redrawable), self.screen);
        self.terminal.write(&output);
    }

    /// Shows a footer, below which the user types `sta`.
    fn with_typed_text(width: usize, height: usize) -> Session {
        let mut session = Session::new(width, height);
        session.update(&["first"], &["old footer"]);
        session.terminal.write("sta");
        session
    }
}

fn to_rows(texts: &[impl AsRef<str>]) -> Vec<Row> {
    texts.iter().map(|text| Row::without_colors(format!("{}\n", text.as_ref()))).collect()
}

/// Returns `count` rows of random letters, each of which is at most `max_width` columns wide.
fn random_rows(random: &mut Random, count: u64, max_width: u64) -> Vec<String> {
    let mut rows = Vec::new();
    for _ in 0..count {
        let length = 1 + random.below(max_width);
        let letters = (0..length).map(|_| ['a', 'é', 'я', '…'][random.below(4) as usize]);
        rows.push(letters.collect());
    }
    rows
}

/// The user types one character after each update. The screen starts empty and fills up. Some updates have more rows
/// than the screen, and some rows are wider than the screen. Sometimes the user clears the screen.
#[test]
fn typed_text_stays_below_all_rows() {
    for seed in 0..200 {
        let mut random = Random::from_seed(seed);
        let width = 20 + random.below(61);
        let height = 4 + random.below(21);
        let mut session = Session::new(width as usize, height as usize);
        let mut all_finished = Vec::new();
        let mut typed = String::new();

        for key in "start_node_3".chars() {
            let finished_count = [0, 1, 3, 30][random.below(4) as usize];
            let redrawable_count = random.below(4);
            let finished = random_rows(&mut random, finished_count, 3 * width);
            let redrawable = random_rows(&mut random, redrawable_count, width);

            session.update(&finished, &redrawable);
            session.terminal.write(&key.to_string());

            all_finished.extend(finished);
            typed.push(key);
            let expected = [all_finished.clone(), redrawable, vec![typed.clone()]].concat();
            assert_eq!(session.terminal.rows(), expected, "seed {seed}");

            if random.below(5) == 0 {
                session.terminal.clear();
                all_finished.clear();
            }
        }
    }
}

#[test]
fn wide_characters_do_not_overwrite_typed_text() {
    // Each of these needs three lines of 11 columns, because a wide character is never split.
    for row in ["語".repeat(11), "✅".repeat(11)] {
        let mut session = Session::with_typed_text(11, 5);
        session.update(&[&row], &["footer"]);
        assert_eq!(session.terminal.rows(), ["first", &row, "footer", "sta"]);
    }
}

#[test]
fn narrow_symbols_leave_no_empty_line() {
    let row = "┌──✓─✗──┐█●";
    let mut session = Session::with_typed_text(11, 5);
    session.update(&[row], &["footer"]);
    assert_eq!(session.terminal.rows(), ["first", row, "footer", "sta"]);
}

#[test]
fn row_with_several_lines_is_inserted_whole() {
    let mut session = Session::with_typed_text(20, 3);
    session.update(&["one\n  two"], &["footer"]);
    assert_eq!(session.terminal.rows(), ["first", "one", "  two", "footer", "sta"]);
}

#[test]
fn typed_text_stays_if_old_rows_cannot_be_replaced() {
    let screen = Session::new(20, 5).screen;
    for changed_screen in [Screen { width: 9, ..screen }, Screen { was_suspended: true, ..screen }] {
        let mut session = Session::with_typed_text(20, 5);
        session.screen = changed_screen;
        session.update(&["second"], &["footer"]);
        assert_eq!(session.terminal.rows(), ["first", "old footer", "second", "footer", "sta"]);
    }
}

/// In both cases, the typed text is erased instead.
#[test]
fn row_is_complete_if_it_is_too_high_or_the_size_is_unknown() {
    let row = "x".repeat(50);

    let mut low_screen = Session::with_typed_text(20, 3);
    low_screen.update(&[&row], &["footer"]);
    assert_eq!(low_screen.terminal.rows(), ["first", &row, "footer"]);

    let mut unknown_screen = Session::with_typed_text(20, 24);
    unknown_screen.screen = Screen { width: 80, height: None, ..unknown_screen.screen };
    unknown_screen.update(&[&row], &["footer"]);
    assert_eq!(unknown_screen.terminal.rows(), ["first", &row, "footer"]);
}
