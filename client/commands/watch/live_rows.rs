//! Draws the rows of `client watch` on a terminal. A *group* is a row that counts repeated events, such as heartbeats.
//! A group is *open* while its count can still grow. Open groups stay at the bottom and are redrawn in place.
//!
//! This module never changes a terminal mode, so there is nothing to restore if the program is killed.

use raft_lab::event::{Event, EventKind, Source, paint};
use raft_lab::text::{TimeOfDay, format_duration};
use raft_lab::types::NodeId;

use super::rows::{HeartbeatGroup, RowBuilder, WatchRow};
use super::story_faults::{FaultGroup, parse_fault};
use crate::net::faults::join_nodes;
use crate::net::feed::WatchedLine;
use crate::terminal::screen::Screen;
use crate::terminal::width::{display_width, wrap};

/// The width of the time column, including its trailing space, in characters: `12:00:07 `.
const TIME_WIDTH: usize = 9;
/// The minimum width of a row's text. It applies even if the terminal is too narrow.
const MIN_TEXT_WIDTH: usize = 20;

#[derive(Default)]
pub struct LiveRows {
    row_builder: RowBuilder,
    colors: bool,
    /// A row that stays below all others.
    footer: Option<String>,
    /// The widths of the bottom rows, which the next `render` will redraw. Between renders, the cursor rests on the
    /// line below these rows. Typed input, messages on standard error and the shell prompt therefore start on an empty
    /// line.
    redrawable_widths: Vec<usize>,
}

impl LiveRows {
    pub fn new(colors: bool, footer: Option<String>) -> LiveRows {
        LiveRows { colors, footer, ..LiveRows::default() }
    }

    /// Adds a log line, which the next [`LiveRows::render`] will show.
    pub fn push(&mut self, line: &WatchedLine) {
        self.row_builder.push(line);
    }

    /// Processes a log line without showing it. This records the text of any appended entries, which a later TRUNCATE
    /// row may need to show.
    pub fn skip(&mut self, line: &WatchedLine) {
        self.row_builder.skip(line);
    }

    /// Adds a message from the client, as opposed to a node's log line.
    pub fn push_message(&mut self, message: &str) {
        self.row_builder.push_text_row(WatchRow::Message(message.to_string()));
    }

    /// Turns the open groups into finished rows, which are never redrawn. Call this before printing to standard error.
    pub fn finish_groups(&mut self) {
        self.row_builder.finish_groups();
    }

    /// Call this after the user has typed a line. The echo has moved the cursor down, so the open groups can no longer
    /// be redrawn in place. They stay on the screen as they are, and counting starts afresh.
    pub fn handle_typed_line(&mut self) {
        if !std::mem::take(&mut self.redrawable_widths).is_empty() {
            self.row_builder.discard_groups();
        }
    }

    /// Returns the text and escape sequences that update the terminal.
    pub fn render(&mut self, screen: Screen) -> String {
        let mut finished = String::new();
        self.row_builder.take_finished().iter().for_each(|row| self.write_row(&mut finished, row, screen.width));
        let (widths, redrawable): (Vec<usize>, Vec<String>) = self.redrawable_rows(screen).into_iter().unzip();
        let old_widths = std::mem::replace(&mut self.redrawable_widths, widths);
        // Append the new rows if there are no old rows to overwrite, or if overwriting is unsafe. It is unsafe after
        // the terminal has become narrower, because the old rows may have wrapped.
        if old_widths.is_empty() || !screen.is_rewritable || old_widths.iter().any(|columns| *columns > screen.width) {
            finished + &redrawable.concat()
        } else if finished.is_empty() && old_widths.len() == redrawable.len() {
            // Only the bottom rows have changed, so overwrite them in place. Save and restore the cursor position,
            // because the user may be in the middle of typing.
            format!("\x1b7\x1b[{}A\r\x1b[K{}\x1b8", old_widths.len(), redrawable.join("\x1b[K"))
        } else {
            // Move up, erase to the end of the screen, and print the new rows.
            format!("\x1b[{}A\r\x1b[J{finished}{}", old_widths.len(), redrawable.concat())
        }
    }

    fn write_row(&self, out: &mut String, row: &WatchRow, width: usize) {
        let (event, row_text) = match row {
            WatchRow::Event { nodes, event } => (event, event_text(nodes, event)),
            WatchRow::Truncate { event, entries, reason } => {
                let (role, term) = (event.role.letter(), event.term);
                (event, format!("{} {role} t{term} TRUNCATE {entries}: {reason}", event.node))
            }
            WatchRow::Heartbeats(heartbeats) => (&heartbeats.event, heartbeats_text(heartbeats)),
            WatchRow::Faults(faults) => (&faults.last, faults_text(faults)),
            WatchRow::Text(text) => return out.push_str(&format!("{text}\n")),
            // Do not wrap a message, because it may contain a path or command that the user wants to copy.
            WatchRow::Message(text) => return out.push_str(&format!("-- {text}\n")),
        };
        // Indent continuation lines past the time column.
        let lines = wrap(&row_text, width.saturating_sub(TIME_WIDTH).max(MIN_TEXT_WIDTH));
        out.push_str(&self.prefix_with_time(event, &lines.join(&format!("\n{:TIME_WIDTH$}", ""))));
    }

    /// Returns the width and text of each open group and of the footer. Each is truncated to one line.
    fn redrawable_rows(&self, Screen { width, is_rewritable }: Screen) -> Vec<(usize, String)> {
        if !is_rewritable || width <= TIME_WIDTH {
            return Vec::new();
        }
        let faults = self.row_builder.faults().map(|faults| (&faults.last, faults_text(faults)));
        let heartbeats = self.row_builder.heartbeats().iter().map(|group| (&group.event, heartbeats_text(group)));
        let groups = faults.into_iter().chain(heartbeats).map(|(event, row_text)| {
            let text = wrap(&row_text, width - TIME_WIDTH).swap_remove(0);
            (TIME_WIDTH + display_width(&text), self.prefix_with_time(event, &text))
        });
        let footer = self.footer.iter().map(|footer| wrap(&format!("-- {footer}"), width).swap_remove(0));
        groups.chain(footer.map(|text| (display_width(&text), text + "\n"))).collect()
    }

    fn prefix_with_time(&self, event: &Event, row_text: &str) -> String {
        let row = format!("{} {row_text}", &TimeOfDay(event.at).to_string()[..TIME_WIDTH - 1]);
        if !self.colors {
            return row + "\n";
        }
        let mut painted = String::new();
        paint::push_line(&mut painted, event, &row);
        painted
    }
}

/// Formats an event, like `node_1, node_3 F t2 APPEND 5@2 "SET 5"`.
fn event_text(nodes: &[NodeId], event: &Event) -> String {
    let row_text = format!("{} {}", join_nodes(nodes), event.short_text());
    match event.fact {
        // Remove "from leader …" to shorten the row. A follower gets all its entries from the leader anyway.
        EventKind::Append { source: Source::Leader(leader), .. } => {
            row_text.strip_suffix(&format!(" from leader {leader}")).unwrap_or(&row_text).to_string()
        }
        // Remove the prefix "t1 -> t2: ", because the row already shows the new term.
        EventKind::Term { from, .. } => row_text.replacen(&format!("t{from} -> t{}: ", event.term), "", 1),
        _ => row_text,
    }
}

/// Formats a group of heartbeats, like `node_3 L t2 HEARTBEAT 23 in 44 s, sent to node_1, node_2`.
fn heartbeats_text(heartbeats: &HeartbeatGroup) -> String {
    let HeartbeatGroup { event, count, duration, .. } = heartbeats;
    let (row_text, topic) = (event.short_text(), event.fact.topic());
    let topic_with_count = format!("{topic} {count} in {},", format_duration(*duration));
    format!("{} {}", event.node, if *count > 1 { row_text.replacen(topic, &topic_with_count, 1) } else { row_text })
}

/// Formats a group of injected faults, like `node_1, node_2, node_3 FAULT 74 lines, last: heal`.
fn faults_text(FaultGroup { nodes, last, count }: &FaultGroup) -> String {
    match parse_fault(last) {
        Some(fault) if *count > 1 => {
            format!("{} FAULT {count} lines, last: {fault}", join_nodes(&Vec::from_iter(nodes.clone())))
        }
        _ => event_text(&[last.node], last),
    }
}
