//! Renders the table of `client columns` as text: a time column, followed by one column per node.
//!
//! ```text
//! time (UTC)   node_1                                   node_2
//! 12:00:07.412 ┃ L t1 COMMIT 1@1 no-op                  │
//! 12:00:07.412                                          │ F t1 COMMIT 1@1 no-op
//! … 21 s                                                │
//! ```
//!
//! As in a sequence diagram, a vertical *lifeline* runs down a node's column while the node is running. Here, node_1
//! has stopped after the first row. `L t1` means leader in term 1. The last row is a *separator*, which shows that time
//! has passed.

use std::time::Duration;

use raft_lab::event::{Event, paint};
use raft_lab::text::{TimeOfDay, format_duration};
use raft_lab::types::Role;

use super::table::{Roles, Row, Table};
use super::time;
use crate::terminal::output::Failure;
use crate::terminal::palette;
use crate::terminal::width::{display_width, wrap};

/// The width of the time column, including its trailing space, in characters.
const TIME_WIDTH: usize = 13;
/// The minimum width of a node's column, in characters. It applies even if the terminal is too narrow.
const MIN_COLUMN_WIDTH: usize = 16;
/// The characters of a node's column that hold no text: the lifeline, and a space on each side of the text.
const COLUMN_OVERHEAD: usize = 3;
/// The header is repeated after this many rows.
const HEADER_INTERVAL_ROWS: usize = 50;
/// The buffer size at which the output is flushed.
const FLUSH_BYTES: usize = 64 * 1024;
/// The ANSI escape sequence for dim text.
const DIM: &str = "\x1b[2m";

/// Renders the table, and passes the text to `write` in chunks of complete lines.
pub fn print_table(
    table: &Table,
    width: usize,
    colors: bool,
    mut write: impl FnMut(&str) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut renderer = Renderer::new(table, width, colors);
    renderer.push_legend();

    for row in &table.rows {
        if row.is_visible {
            renderer.push_row(row);
        }
        // A hidden row can change a node's role too.
        row.update_roles(&mut renderer.roles);

        if renderer.text.len() >= FLUSH_BYTES {
            write(&renderer.text)?;
            renderer.text.clear();
        }
    }
    write(&renderer.text)
}

struct Renderer<'a> {
    table: &'a Table<'a>,
    column_width: usize,
    colors: bool,
    /// The output that has not been written yet.
    text: String,
    /// The current role of each column's node, or `None` while the node is stopped.
    roles: Roles,
    rendered_row_count: usize,
    /// The latest timestamp of the rows rendered so far.
    latest_time: Option<Duration>,
}

impl<'a> Renderer<'a> {
    fn new(table: &'a Table<'a>, width: usize, colors: bool) -> Renderer<'a> {
        let node_count = table.nodes.len();
        let width_per_node = width.saturating_sub(TIME_WIDTH) / node_count.max(1);

        Renderer {
            table,
            column_width: width_per_node.max(MIN_COLUMN_WIDTH),
            colors,
            text: String::new(),
            roles: vec![None; node_count],
            rendered_row_count: 0,
            latest_time: None,
        }
    }

    /// Adds the line that explains the lifeline and the letter of each role, like `┃ L leader`.
    fn push_legend(&mut self) {
        self.push_spaces(TIME_WIDTH);
        for role in Role::ALL {
            // This role exists only with pre-vote.
            if role == Role::PreCandidate && !self.table.has_role(role) {
                continue;
            }

            let legend_entry = format!("{} {} {role}", lifeline(role), role.letter());
            self.push_styled(paint::of_role(role), &legend_entry);
            self.push_spaces(3);
        }
        self.end_line();
    }

    /// Adds the row, after the header and the separators that are due before it.
    fn push_row(&mut self, row: &Row) {
        if self.rendered_row_count.is_multiple_of(HEADER_INTERVAL_ROWS) {
            self.push_header();
        }
        self.advance_time(row.line.event.at);

        self.push_message(row);
        self.rendered_row_count += 1;
    }

    fn push_header(&mut self) {
        self.text.push_str(&pad("time (UTC)", TIME_WIDTH));
        for node in &self.table.nodes {
            let name = pad(&node.to_string(), self.column_width);
            let cell = if self.colors { palette::paint(*node, &name) } else { name };
            self.text.push_str(&cell);
        }
        self.end_line();
    }

    /// Advances `latest_time` to `row_time`. Adds separators if that passes midnight, or skips a long time.
    fn advance_time(&mut self, row_time: Duration) {
        let previous_time = self.latest_time.unwrap_or(row_time);
        // Never go backwards. The nodes' clocks differ slightly, so a row may have an earlier timestamp than the
        // previous row.
        let new_time = row_time.max(previous_time);
        self.latest_time = Some(new_time);

        if time::day_index(new_time) != time::day_index(previous_time) {
            let day = time::day_of_log(new_time, self.table.log_start);
            self.push_separator("midnight");
            self.push_separator(&format!("day {day}"));
        }

        let gap = new_time - previous_time;
        if gap > self.table.gap_threshold {
            self.push_separator(&format!("… {}", format_duration(gap)));
        }
    }

    /// Adds a line with a dimmed label in the time column, and only lifelines in the other columns.
    fn push_separator(&mut self, label: &str) {
        self.push_styled(DIM, &pad(label, TIME_WIDTH - 1));
        self.push_spaces(1);
        for column in 0..self.roles.len() {
            self.push_empty_cell(column);
        }
        self.end_line();
    }

    /// Adds the row's message, wrapped to the width of its node's column. Only the first line shows the time.
    fn push_message(&mut self, row: &Row) {
        let event = &row.line.event;
        let message = format!("{}{}", row.hole_notice(), event.short_text());
        let message_lines = wrap(&message, self.text_width());

        for (index, message_line) in message_lines.iter().enumerate() {
            let time = if index == 0 { TimeOfDay(event.at).to_string() } else { String::new() };
            self.text.push_str(&pad(&time, TIME_WIDTH));

            for column in 0..self.roles.len() {
                if column == row.column {
                    self.push_text_cell(event, message_line);
                } else {
                    self.push_empty_cell(column);
                }
            }
            self.end_line();
        }
    }

    /// Adds a cell with the lifeline and one line of the event's message.
    fn push_text_cell(&mut self, event: &Event, text: &str) {
        // The kind of event may add a style to the role's colour: bold, dim or red.
        let role_color = paint::of_role(event.role);
        let event_style = paint::of_kind(&event.kind).unwrap_or_default();
        let unused_width = self.text_width() - display_width(text);

        self.push_lifeline(event.role);
        self.push_spaces(1);
        self.push_styled(&format!("{role_color}{event_style}"), text);
        self.push_spaces(unused_width + 1);
    }

    /// Adds a cell without text. It contains only the lifeline, or nothing if the node is stopped.
    fn push_empty_cell(&mut self, column: usize) {
        match self.roles[column] {
            Some(role) => self.push_lifeline(role),
            None => self.push_spaces(1),
        }
        self.push_spaces(self.column_width - 1);
    }

    fn text_width(&self) -> usize {
        self.column_width - COLUMN_OVERHEAD
    }

    fn push_lifeline(&mut self, role: Role) {
        self.push_styled(paint::of_role(role), &lifeline(role).to_string());
    }

    /// `style` consists of ANSI escape sequences, and may be empty.
    fn push_styled(&mut self, style: &str, text: &str) {
        if self.colors && !style.is_empty() {
            self.text.push_str(&format!("{style}{text}{}", paint::RESET));
        } else {
            self.text.push_str(text);
        }
    }

    fn push_spaces(&mut self, count: usize) {
        self.text.extend(std::iter::repeat_n(' ', count));
    }

    /// Ends a line, and removes the spaces at its end.
    fn end_line(&mut self) {
        let trimmed_len = self.text.trim_end_matches(' ').len();
        self.text.truncate(trimmed_len);
        self.text.push('\n');
    }
}

/// Returns the character that draws the lifeline. Each role has its own, so that roles are visible without colours.
fn lifeline(role: Role) -> char {
    match role {
        Role::Follower => '│',
        Role::PreCandidate => '┊',
        Role::Candidate => '╎',
        Role::Leader => '┃',
    }
}

/// Appends spaces until the text is `width` columns wide.
fn pad(text: &str, width: usize) -> String {
    let missing_width = width.saturating_sub(display_width(text));
    format!("{text}{}", " ".repeat(missing_width))
}
