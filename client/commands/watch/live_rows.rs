//! Draws the rows of `client watch` and `client cluster` on a terminal:
//!
//! ```text
//! 23:47:39 node_1 L t2 COMMIT 3@2 "while node_2 is down"
//! 23:47:46 node_1 L t2 HEARTBEAT 2 in 2.0 s, sent to node_2, node_3
//! ```
//!
//! The second row above is a group (`rows.rs`). Open groups stay at the bottom and are redrawn in place. Finished rows
//! are printed only once. This module formats the rows, and [`BottomRows`] puts them on the screen.

use raft_lab::event::{Event, EventKind, Source, paint};
use raft_lab::text::{TimeOfDay, format_duration};
use raft_lab::types::NodeId;

use super::heartbeats::HeartbeatGroup;
use super::rows::{RowBuilder, WatchRow};
use super::story_faults::{FaultGroup, parse_fault};
use crate::log_output::feed::WatchedLine;
use crate::net::node_list::join_nodes;
use crate::terminal::bottom_rows::{BottomRows, Row};
use crate::terminal::screen::Screen;
use crate::terminal::width::wrap;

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
    /// The open groups and the footer that are now on the screen. The next `render` redraws them.
    ///
    /// Until then, the cursor rests on the line below them. Typed input, messages on standard error and the shell
    /// prompt therefore get a line of their own.
    bottom_rows: BottomRows,
}

impl LiveRows {
    pub fn new(colors: bool) -> LiveRows {
        LiveRows { colors, ..LiveRows::default() }
    }

    /// For a program that reads commands. The user types them below `footer`.
    pub fn with_input(colors: bool, footer: String) -> LiveRows {
        LiveRows { colors, footer: Some(footer), bottom_rows: BottomRows::with_input(), ..LiveRows::default() }
    }

    /// Adds a log line, which the next [`LiveRows::render`] will show.
    pub fn push(&mut self, line: &WatchedLine) {
        self.row_builder.push(line);
    }

    /// Processes a log line without showing it. This records the text of any appended entries, which a later TRUNCATE
    /// row may need to show.
    pub fn observe(&mut self, line: &WatchedLine) {
        if let Some(event) = line.event() {
            self.row_builder.observe(event);
        }
    }

    /// Adds a message from the client, as opposed to a node's log line.
    pub fn push_message(&mut self, message: &str) {
        self.row_builder.push_text_row(WatchRow::Message(message.to_string()));
    }

    pub fn remove_footer(&mut self) {
        self.footer = None;
    }

    /// Turns the open groups into finished rows, which are never redrawn. Call this before printing to standard error.
    pub fn finish_groups(&mut self) {
        self.row_builder.finish_groups();
    }

    /// Call this after the user has typed a line. The echo has moved the cursor down, so the open groups can no longer
    /// be redrawn in place. They stay on the screen as they are, and counting starts afresh.
    pub fn handle_typed_line(&mut self) {
        if !self.bottom_rows.is_empty() {
            self.bottom_rows.forget();
            self.row_builder.discard_groups();
        }
    }

    /// Returns the text and escape sequences that update the terminal.
    pub fn render(&mut self, screen: Screen) -> String {
        let mut finished = Vec::new();
        for row in self.row_builder.take_finished() {
            finished.push(self.format_finished_row(&row, screen.width));
        }

        let redrawable = self.redrawable_rows(screen);
        self.bottom_rows.update(&finished, &redrawable, screen)
    }

    fn format_finished_row(&self, row: &WatchRow, screen_width: usize) -> Row {
        match row {
            WatchRow::Event { nodes, event } => self.format_wrapped(event, &event_text(nodes, event), screen_width),
            WatchRow::Truncate { event, entries, reason } => {
                let role = event.role.letter();
                let text = format!("{} {role} t{} TRUNCATE {entries}: {reason}", event.node, event.term);
                self.format_wrapped(event, &text, screen_width)
            }
            WatchRow::Heartbeats(group) => {
                self.format_wrapped(&group.last_event, &heartbeats_text(group), screen_width)
            }
            WatchRow::Faults(group) => self.format_wrapped(&group.last_event, &faults_text(group), screen_width),
            WatchRow::UnparsedLine(text) => Row::without_colors(format!("{text}\n")),
            // Do not wrap a message, because it may contain a path or command that the user wants to copy.
            WatchRow::Message(text) => Row::without_colors(format!("-- {text}\n")),
        }
    }

    /// Formats a row that may take several lines. Its continuation lines are indented past the time column.
    fn format_wrapped(&self, event: &Event, text: &str, screen_width: usize) -> Row {
        let text_width = screen_width.saturating_sub(TIME_WIDTH).max(MIN_TEXT_WIDTH);
        let line_break = format!("\n{}", " ".repeat(TIME_WIDTH));
        let wrapped_text = wrap(text, text_width).join(&line_break);
        self.add_time_and_color(event, &wrapped_text)
    }

    /// Returns the open groups and the footer, or nothing if this screen cannot redraw them.
    fn redrawable_rows(&self, screen: Screen) -> Vec<Row> {
        if !screen.is_rewritable || screen.width <= TIME_WIDTH {
            return Vec::new();
        }

        let mut rows = Vec::new();
        if let Some(group) = self.row_builder.open_faults() {
            rows.push(self.format_truncated(&group.last_event, &faults_text(group), screen.width));
        }
        for group in self.row_builder.open_heartbeats() {
            rows.push(self.format_truncated(&group.last_event, &heartbeats_text(group), screen.width));
        }
        if let Some(footer) = &self.footer {
            let text = truncate(&format!("-- {footer}"), screen.width);
            rows.push(Row::without_colors(text + "\n"));
        }
        rows
    }

    fn format_truncated(&self, event: &Event, text: &str, screen_width: usize) -> Row {
        let truncated = truncate(text, screen_width - TIME_WIDTH);
        self.add_time_and_color(event, &truncated)
    }

    /// Puts the event's time before `text`, and a newline after it. Colours the result if colours are enabled.
    fn add_time_and_color(&self, event: &Event, text: &str) -> Row {
        let full_time = TimeOfDay(event.at).to_string();
        let time_without_millis = &full_time[.."12:00:07".len()];
        let plain = format!("{time_without_millis} {text}\n");
        if !self.colors {
            return Row::without_colors(plain);
        }

        let mut painted = String::new();
        paint::push_line(&mut painted, event, &plain);
        Row { plain, painted }
    }
}

/// Returns the part of `text` that fits on the first line if it is wrapped to `width` columns.
fn truncate(text: &str, width: usize) -> String {
    wrap(text, width).into_iter().next().unwrap_or_default()
}

/// Formats an event, like `node_1, node_3 F t2 APPEND 5@2 "SET 5"`.
fn event_text(nodes: &[NodeId], event: &Event) -> String {
    let text = format!("{} {}", join_nodes(nodes), event.short_text());

    match event.kind {
        // Remove "from leader …" to shorten the row. A follower gets all its entries from the leader anyway.
        EventKind::Append { source: Source::Leader(leader), .. } => {
            let source_text = format!(" from leader {leader}");
            text.trim_suffix(&source_text).to_string()
        }
        // Remove "t1 -> t2: ", because the row already shows the new term.
        EventKind::Term { from: old_term, .. } => {
            let term_change = format!("t{old_term} -> t{}: ", event.term);
            text.replacen(&term_change, "", 1)
        }
        _ => text,
    }
}

/// Formats a group of heartbeats, like `node_3 L t2 HEARTBEAT 23 in 44 s, sent to node_1, node_2`.
fn heartbeats_text(group: &HeartbeatGroup) -> String {
    let event = &group.last_event;
    let mut text = event.short_text();

    if group.count > 1 {
        // Insert the count after the topic, which is the word HEARTBEAT.
        let topic = event.kind.topic();
        let topic_with_count = format!("{topic} {} in {},", group.count, format_duration(group.duration));
        text = text.replacen(topic, &topic_with_count, 1);
    }
    format!("{} {text}", event.node)
}

/// Formats a group of injected faults, like `node_1, node_2, node_3 FAULT 74 lines, last: heal`. A group with a single
/// fault looks like an ordinary event.
fn faults_text(group: &FaultGroup) -> String {
    let event = &group.last_event;

    if group.count > 1
        && let Some(last_fault) = parse_fault(event)
    {
        let nodes: Vec<NodeId> = group.nodes.iter().copied().collect();
        return format!("{} FAULT {} lines, last: {last_fault}", join_nodes(&nodes), group.count);
    }
    event_text(&[event.node], event)
}
