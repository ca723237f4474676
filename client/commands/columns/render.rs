//! Renders the table as text: a time column, followed by one column per node. As in a sequence diagram, a vertical
//! *lifeline* runs down a node's column while the node is running.

use raft_lab::event::paint;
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
/// The header is repeated after this many rows.
const HEADER_INTERVAL_ROWS: usize = 50;
/// The buffer size at which the output is flushed.
const FLUSH_BYTES: usize = 64 * 1024;

/// Renders the table, and passes the text to `write` in chunks of complete lines.
pub fn print_table(
    table: &Table,
    width: usize,
    colors: bool,
    mut write: impl FnMut(&str) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut roles: Roles = vec![None; table.nodes.len()];
    let column_width = (width.saturating_sub(TIME_WIDTH) / roles.len().max(1)).max(MIN_COLUMN_WIDTH);
    let mut renderer = Renderer { text: String::new(), column_width, colors };
    let mut previous_time = None;
    renderer.push_legend();
    for (row_number, row) in table.rows.iter().scan(0, |visible_count, row| {
        *visible_count += usize::from(row.visible);
        Some((*visible_count, row))
    }) {
        if row.visible {
            if row_number % HEADER_INTERVAL_ROWS == 1 {
                renderer.push_header(table);
            }
            // Clamp the time so that it never goes backwards. The nodes' clocks differ slightly, so a row may have an
            // earlier timestamp than the previous row.
            let at = row.line.event.at.max(previous_time.unwrap_or_default());
            if let Some(previous_time) = previous_time.replace(at) {
                if time::day_index(previous_time) != time::day_index(at) {
                    renderer.push_separator(&roles, "midnight");
                    renderer.push_separator(
                        &roles,
                        &format!("day {}", time::day_index(at) - time::day_index(table.start) + 1),
                    );
                }
                let gap = at.saturating_sub(previous_time);
                if gap > table.gap_threshold {
                    renderer.push_separator(&roles, &format!("… {}", format_duration(gap)));
                }
            }
            renderer.push_row(&roles, row);
        }
        row.update_roles(&mut roles);
        if renderer.text.len() >= FLUSH_BYTES {
            write(&std::mem::take(&mut renderer.text))?;
        }
    }
    write(&renderer.text)
}

struct Renderer {
    text: String,
    column_width: usize,
    colors: bool,
}

impl Renderer {
    fn paint(&self, style: &str, text: &str) -> String {
        if self.colors && !style.is_empty() { format!("{style}{text}{}", paint::RESET) } else { text.to_string() }
    }

    /// Ends a line, and removes the spaces at its end.
    fn end_line(&mut self) {
        self.text.truncate(self.text.trim_end_matches(' ').len());
        self.text.push('\n');
    }

    fn push_legend(&mut self) {
        self.text.push_str(&" ".repeat(TIME_WIDTH));
        for role in Role::ALL {
            let legend_entry = format!("{} {} {role}", lifeline(role), role.letter());
            self.text.push_str(&self.paint(paint::of_role(role), &legend_entry));
            self.text.push_str("   ");
        }
        self.end_line();
    }

    fn push_header(&mut self, table: &Table) {
        self.text.push_str(&format!("{:<TIME_WIDTH$}", "time (UTC)"));
        for node in &table.nodes {
            let name = format!("{:<width$}", node.to_string(), width = self.column_width);
            self.text.push_str(&if self.colors { palette::paint(*node, &name) } else { name });
        }
        self.end_line();
    }

    /// Adds a row with a dimmed label in the time column, such as "midnight" or the length of a gap.
    fn push_separator(&mut self, roles: &Roles, label: &str) {
        let label = self.paint("\x1b[2m", &pad(label, TIME_WIDTH - 1));
        self.text.push_str(&label);
        self.text.push(' ');
        for role in roles {
            self.push_empty_cell(*role);
        }
        self.end_line();
    }

    /// Adds a cell without text. It contains only the lifeline, or nothing if the node is stopped.
    fn push_empty_cell(&mut self, role: Option<Role>) {
        match role {
            Some(role) => self.text.push_str(&self.paint(paint::of_role(role), &lifeline(role).to_string())),
            None => self.text.push(' '),
        }
        self.text.push_str(&" ".repeat(self.column_width - 1));
    }

    fn push_row(&mut self, roles: &Roles, row: &Row) {
        let event = &row.line.event;
        let missing_lines_note = if row.line.after_hole { "(lines are missing before this one) " } else { "" };
        let message = format!("{missing_lines_note}{}", event.short_text());
        // Reserve three characters of the column: one for the lifeline, and a space on each side of the text.
        let wrapped = wrap(&message, self.column_width - 3);
        let style = paint::of_fact(&event.fact).unwrap_or_default();
        let role_color = paint::of_role(event.role);
        for (line_number, segment) in wrapped.iter().enumerate() {
            let time = if line_number == 0 { TimeOfDay(event.at).to_string() } else { String::new() };
            self.text.push_str(&format!("{time:<TIME_WIDTH$}"));
            for (column, role) in roles.iter().enumerate() {
                if column != row.column {
                    self.push_empty_cell(*role);
                    continue;
                }
                let padding = " ".repeat(self.column_width - 2 - display_width(segment));
                let lifeline = self.paint(role_color, &lifeline(event.role).to_string());
                // The event's style (bold, dim or red) is applied on top of the role's colour.
                let segment = self.paint(&format!("{role_color}{style}"), segment);
                self.text.push_str(&format!("{lifeline} {segment}{padding}"));
            }
            self.end_line();
        }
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

fn pad(text: &str, width: usize) -> String {
    format!("{text}{}", " ".repeat(width.saturating_sub(display_width(text))))
}
