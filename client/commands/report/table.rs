//! Formats an example as an HTML table: a column for the time, and one for each node.

use std::ops::RangeInclusive;

use raft_lab::event::{Event, EventKind};
use raft_lab::text::join_with_and;
use raft_lab::types::Role;
use raft_lab::wire::fault::{Fault, HoldAction};

use super::rows::{self, Row};
use crate::commands::columns::table::{self, Table};
use crate::commands::columns::time;
use crate::commands::verify::checklist::{Example, injected_fault};
use crate::page::markup::line_to_html;
use crate::terminal::output::pluralize;

const TIME_WIDTH_PERCENT: usize = 13;

/// What the background of a node's column shows. `client columns` ends a node's lifeline at its last line. But in a
/// report on a running cluster, that is no stop.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NodeState {
    /// The node has logged nothing yet.
    Unknown,
    Running(Role),
    Stopped,
}

impl NodeState {
    fn css_class(self) -> &'static str {
        match self {
            NodeState::Unknown => "unknown",
            NodeState::Running(Role::Follower) => "follower",
            NodeState::Running(Role::PreCandidate | Role::Candidate) => "candidate",
            NodeState::Running(Role::Leader) => "leader",
            NodeState::Stopped => "stopped",
        }
    }
}

struct TableWriter<'a> {
    table: &'a Table<'a>,
    example: &'a Example,
    /// The state of each column's node after the first `applied_count` lines of the run.
    states: Vec<NodeState>,
    applied_count: usize,
    /// The states that the previous row has shown.
    shown_states: Vec<NodeState>,
    html: String,
}

pub fn format_table(table: &Table, example: &Example) -> String {
    let states = vec![NodeState::Unknown; table.nodes.len()];
    let shown_states = states.clone();
    let mut writer = TableWriter { table, example, states, applied_count: 0, shown_states, html: String::new() };

    for row in rows::fold(&table.logs.lines, example) {
        writer.advance_through(*row.positions().end());
        match row {
            Row::Line(position) => writer.push_line(position),
            Row::Heartbeats(positions) => writer.push_heartbeats(positions),
            Row::Faults(first) => writer.push_faults(first),
            Row::Omitted(positions) => writer.push_omitted(positions),
        }
    }

    // A word processor may ignore the page's style, but keeps these attributes.
    let attributes = r#"border="1" cellspacing="0" cellpadding="2" width="100%" translate="no""#;
    let node_width = (100 - TIME_WIDTH_PERCENT) / table.nodes.len();
    let headings: String = table.nodes.iter().map(|node| format!(r#"<th width="{node_width}%">{node}</th>"#)).collect();
    let head = format!(r#"<thead><tr><th width="{TIME_WIDTH_PERCENT}%">time (UTC)</th>{headings}</tr></thead>"#);
    format!("<table {attributes}>\n{head}\n<tbody>\n{}</tbody>\n</table>\n", writer.html)
}

impl TableWriter<'_> {
    fn advance_through(&mut self, position: usize) {
        for row in &self.table.rows[self.applied_count..=position] {
            self.states[row.column] = NodeState::Running(row.line.event.role);

            if row.shows_stop
                && let EventKind::Peer { peer, .. } = &row.line.event.kind
                && let Ok(column) = self.table.nodes.binary_search(peer)
            {
                self.states[column] = NodeState::Stopped;
            }
        }
        self.applied_count = position + 1;

        for stand_in in &self.example.stand_ins {
            if (stand_in.first_position..=stand_in.last_position).contains(&position) {
                self.states[self.table.rows[stand_in.first_position].column] = NodeState::Stopped;
            }
        }
    }

    fn push_line(&mut self, position: usize) {
        let row = &self.table.rows[position];
        let mut cells = vec![String::new(); self.states.len()];
        cells[row.column] = format_line(row);
        self.push_cells(&self.format_time(position), cells);
    }

    /// Shows the last heartbeat of each node, and how many it has logged.
    fn push_heartbeats(&mut self, positions: RangeInclusive<usize>) {
        let mut times = self.format_time(*positions.start());
        let mut cells = Vec::new();
        let mut has_repeats = false;

        for column in 0..self.states.len() {
            let rows = self.table.rows[positions.clone()].iter();
            let mut heartbeats = rows.filter(|row| row.column == column && row.is_heartbeat);
            let mut cell = heartbeats.next_back().map(format_line).unwrap_or_default();

            let earlier_count = heartbeats.count();
            if earlier_count > 0 {
                cell += &format!(" ({} times)", earlier_count + 1);
                has_repeats = true;
            }
            cells.push(cell);
        }

        if has_repeats {
            times += &format!(" to {}", self.format_time(*positions.end()));
        }
        self.push_cells(&times, cells);
    }

    fn push_faults(&mut self, first: usize) {
        let lines = &self.table.logs.lines;
        let positions = first..=*self.example.positions.end();
        let faults: Vec<usize> = positions.filter(|&position| rows::is_folded_fault(&lines[position])).collect();

        let mut effects = Vec::new();
        for effect in faults.iter().filter_map(|&position| describe_fault(&lines[position].event)) {
            if !effects.contains(&effect) {
                effects.push(effect);
            }
        }

        let count = pluralize(faults.len(), "FAULT line");
        let last_time = self.format_time(faults[faults.len() - 1]);
        let mut text = format!("This row stands for {count}, up to {last_time}.");
        if !effects.is_empty() {
            text = format!("Injected faults: {}. {text}", join_with_and(&effects));
        }
        self.push_note(first, &text);
    }

    fn push_omitted(&mut self, positions: RangeInclusive<usize>) {
        let first = *positions.start();
        let last_time = self.format_time(*positions.end());
        self.push_note(first, &format!("Left out: {}, up to {last_time}.", pluralize(positions.count(), "line")));
    }

    fn push_note(&mut self, position: usize, text: &str) {
        let time = self.format_time(position);
        let column_count = self.states.len();
        self.html += &format!("<tr><td>{time}</td><td colspan=\"{column_count}\"><i>{text}</i></td></tr>\n");
    }

    /// `cells` has the HTML for each node.
    fn push_cells(&mut self, time: &str, cells: Vec<String>) {
        self.html += &format!("<tr><td>{time}</td>");
        for (column, cell) in cells.iter().enumerate() {
            let state = self.states[column];
            let has_just_stopped = state == NodeState::Stopped && self.shown_states[column] != state;
            let content = if has_just_stopped && cell.is_empty() { "<i>stopped</i>" } else { cell };
            self.html += &format!("<td class=\"{}\">{content}</td>", state.css_class());
        }
        self.html += "</tr>\n";

        self.shown_states.clone_from(&self.states);
    }

    fn format_time(&self, position: usize) -> String {
        time::format_with_day(self.table.rows[position].line.event.at, self.table.log_start)
    }
}

fn format_line(row: &table::Row) -> String {
    let mut event = row.line.event.brief().into_owned();
    if let EventKind::Start { marks_off, .. } = &mut event.kind {
        // `brief` says so, but the run may well have marks.
        *marks_off = false;
    }

    let html = line_to_html(&format!("{}{}", row.hole_notice(), event.short_text()));
    match event.kind {
        EventKind::State { .. } | EventKind::Start { .. } => format!("<b>{html}</b>"),
        _ => html,
    }
}

/// Returns `None` for a line that ends a fault.
fn describe_fault(event: &Event) -> Option<&'static str> {
    match injected_fault(event)? {
        Fault::Timer { enabled: false } => Some("paused timers"),
        Fault::Timeout => Some("forced election timeouts"),
        Fault::Held { action: HoldAction::Hold, .. } => Some("held-back messages"),
        Fault::Held { action: HoldAction::Lose, .. } | Fault::Cut { .. } | Fault::Loss { percent: 1.., .. } => {
            Some("dropped messages")
        }
        Fault::Delay { by, .. } if !by.is_zero() => Some("delayed messages"),
        Fault::Pause { .. } => Some("a paused node"),
        _ => None,
    }
}
