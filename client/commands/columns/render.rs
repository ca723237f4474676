//! Renders the table as text: a time column, followed by one column per node.

use raft_lab::event::paint;
use raft_lab::text::{TimeOfDay, lasting};
use raft_lab::types::Role;

use super::table::{Roles, Row, Table};
use super::time;
use crate::terminal::output::Failure;
use crate::terminal::palette;
use crate::terminal::width::{columns_of, wrap};

/// The time and the space after it, in characters.
const TIME: usize = 13;
/// The least width of a column, in characters, however narrow the terminal is.
const MIN_COLUMN: usize = 16;
/// After this many rows the names of the nodes appear again.
const NAMES_AGAIN: usize = 50;
/// How many bytes are printed at once.
const BATCH: usize = 64 * 1024;

/// Gives the table to `out`, in pieces of whole lines.
pub fn show(
    table: &Table,
    width: usize,
    colors: bool,
    mut out: impl FnMut(&str) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut roles: Roles = vec![None; table.nodes.len()];
    let column = (width.saturating_sub(TIME) / roles.len().max(1)).max(MIN_COLUMN);
    let mut screen = Screen { text: String::new(), column, colors };
    let mut before = None;
    screen.legend();
    for (number, row) in table.rows.iter().scan(0, |shown, row| {
        *shown += usize::from(row.shown);
        Some((*shown, row))
    }) {
        if row.shown {
            if number % NAMES_AGAIN == 1 {
                screen.names(table);
            }
            // The clocks of the nodes differ a little, so a row may have an earlier time than the row before it.
            let at = row.line.event.at.max(before.unwrap_or_default());
            if let Some(before) = before.replace(at) {
                if time::day(before) != time::day(at) {
                    screen.between(&roles, "midnight");
                    screen.between(&roles, &format!("day {}", time::day(at) - time::day(table.start) + 1));
                }
                let quiet = at.saturating_sub(before);
                if quiet > table.quiet {
                    screen.between(&roles, &format!("… {}", lasting(quiet)));
                }
            }
            screen.row(&roles, row);
        }
        row.change(&mut roles);
        if screen.text.len() >= BATCH {
            out(&std::mem::take(&mut screen.text))?;
        }
    }
    out(&screen.text)
}

struct Screen {
    text: String,
    column: usize,
    colors: bool,
}

impl Screen {
    fn paint(&self, code: &str, text: &str) -> String {
        if self.colors && !code.is_empty() { format!("{code}{text}{}", paint::RESET) } else { text.to_string() }
    }

    /// Ends a line, and removes the spaces at its end.
    fn end(&mut self) {
        self.text.truncate(self.text.trim_end_matches(' ').len());
        self.text.push('\n');
    }

    fn legend(&mut self) {
        self.text.push_str(&" ".repeat(TIME));
        for role in Role::ALL {
            let name = format!("{} {} {role}", lifeline(role), role.letter());
            self.text.push_str(&self.paint(paint::of_role(role), &name));
            self.text.push_str("   ");
        }
        self.end();
    }

    fn names(&mut self, table: &Table) {
        self.text.push_str(&format!("{:<TIME$}", "time (UTC)"));
        for node in &table.nodes {
            let name = format!("{:<width$}", node.to_string(), width = self.column);
            self.text.push_str(&if self.colors { palette::paint(*node, &name) } else { name });
        }
        self.end();
    }

    /// Adds a row that belongs to no node.
    fn between(&mut self, roles: &Roles, what: &str) {
        let what = self.paint("\x1b[2m", &pad(what, TIME - 1));
        self.text.push_str(&what);
        self.text.push(' ');
        for role in roles {
            self.idle(*role);
        }
        self.end();
    }

    fn idle(&mut self, role: Option<Role>) {
        match role {
            Some(role) => self.text.push_str(&self.paint(paint::of_role(role), &lifeline(role).to_string())),
            None => self.text.push(' '),
        }
        self.text.push_str(&" ".repeat(self.column - 1));
    }

    fn row(&mut self, roles: &Roles, row: &Row) {
        let event = &row.line.event;
        let hole = if row.line.after_hole { "(lines are missing before this one) " } else { "" };
        let said = format!("{hole}{}", event.in_short());
        // Three characters are for the lifeline and the spaces around the text.
        let pieces = wrap(&said, self.column - 3);
        let code = paint::of_fact(&event.fact).unwrap_or_default();
        let ink = paint::of_role(event.role);
        for (number, piece) in pieces.iter().enumerate() {
            let time = if number == 0 { TimeOfDay(event.at).to_string() } else { String::new() };
            self.text.push_str(&format!("{time:<TIME$}"));
            for (column, role) in roles.iter().enumerate() {
                if column != row.column {
                    self.idle(*role);
                    continue;
                }
                let fill = " ".repeat(self.column - 2 - columns_of(piece));
                let lifeline = self.paint(ink, &lifeline(event.role).to_string());
                // Bold, dim and red are added to the role's colour.
                let piece = self.paint(&format!("{ink}{code}"), piece);
                self.text.push_str(&format!("{lifeline} {piece}{fill}"));
            }
            self.end();
        }
    }
}

/// The vertical line in the column of a running node. Each role has another one, for terminals without colours.
fn lifeline(role: Role) -> char {
    match role {
        Role::Follower => '│',
        Role::PreCandidate => '┊',
        Role::Candidate => '╎',
        Role::Leader => '┃',
    }
}

fn pad(text: &str, width: usize) -> String {
    format!("{text}{}", " ".repeat(width.saturating_sub(columns_of(text))))
}
