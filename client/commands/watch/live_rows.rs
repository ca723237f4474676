//! Draws rows on a terminal. Rows whose counts can still grow stay at the bottom and are redrawn in place.
//!
//! None of the escape sequences changes a terminal mode, so the terminal stays usable even if the program is killed.

use raft_lab::event::{Event, Fact, Source, paint};
use raft_lab::text::{TimeOfDay, lasting};
use raft_lab::types::NodeId;

use super::rows::{Heartbeats, RowBuilder, WatchRow};
use super::story_faults::{StoryFaults, fault_of};
use crate::net::faults::join_nodes;
use crate::net::feed::WatchedLine;
use crate::terminal::screen::Screen;
use crate::terminal::width::{columns_of, wrap};

/// The width of the time and the space after it, in characters: `12:00:07 `.
const TIME_WIDTH: usize = 9;
/// A row has at least this much text, however narrow the terminal is.
const MIN_TEXT_WIDTH: usize = 20;

#[derive(Default)]
pub struct LiveRows {
    rows: RowBuilder,
    colors: bool,
    /// A row that stays below all others.
    footer: Option<String>,
    /// The widths of the rows that will be rewritten. The cursor is in the line below them: so the prompt after Ctrl-C,
    /// messages on standard error and what the user types have a line of their own.
    redrawable_widths: Vec<usize>,
}

impl LiveRows {
    pub fn new(colors: bool, footer: Option<String>) -> LiveRows {
        LiveRows { colors, footer, ..LiveRows::default() }
    }

    /// Takes a line for the next [`LiveRows::render`].
    pub fn push(&mut self, line: &WatchedLine) {
        self.rows.push(line);
    }

    /// Takes a line that is not shown. A later row may need its strings.
    pub fn skip(&mut self, line: &WatchedLine) {
        self.rows.skip(line);
    }

    /// Takes a message of this program.
    pub fn push_message(&mut self, message: &str) {
        self.rows.push_text(WatchRow::Message(message.to_string()));
    }

    /// Ends the counts, because a message follows on standard error.
    pub fn finish_groups(&mut self) {
        self.rows.finish_groups();
    }

    /// The user has typed a line, so the cursor has moved. The rows above that line stay as they are.
    pub fn handle_typed_line(&mut self) {
        if !std::mem::take(&mut self.redrawable_widths).is_empty() {
            self.rows.discard_groups();
        }
    }

    /// The text that brings the terminal up to date.
    pub fn render(&mut self, screen: Screen) -> String {
        let mut finished = String::new();
        self.rows.take_finished().iter().for_each(|row| self.push_row(&mut finished, row, screen.width));
        let (widths, redrawable): (Vec<usize>, Vec<String>) = self.redrawable_rows(screen).into_iter().unzip();
        let old_widths = std::mem::replace(&mut self.redrawable_widths, widths);
        // In a terminal that is narrower now they may take more lines, so they are not rewritten.
        if old_widths.is_empty() || !screen.is_rewritable || old_widths.iter().any(|columns| *columns > screen.width) {
            finished + &redrawable.concat()
        } else if finished.is_empty() && old_widths.len() == redrawable.len() {
            // The cursor returns to its place, after what the user is typing.
            format!("\x1b7\x1b[{}A\r\x1b[K{}\x1b8", old_widths.len(), redrawable.join("\x1b[K"))
        } else {
            format!("\x1b[{}A\r\x1b[J{finished}{}", old_widths.len(), redrawable.concat())
        }
    }

    fn push_row(&self, out: &mut String, row: &WatchRow, width: usize) {
        let (event, row_text) = match row {
            WatchRow::Event { nodes, event } => (event, row_text(nodes, event)),
            WatchRow::Truncate { event, entries, reason } => {
                let (role, term) = (event.role.letter(), event.term);
                (event, format!("{} {role} t{term} TRUNCATE {entries}: {reason}", event.node))
            }
            WatchRow::Heartbeats(heartbeats) => (&heartbeats.event, heartbeats_text(heartbeats)),
            WatchRow::Faults(faults) => (&faults.last, faults_text(faults)),
            WatchRow::Text(text) => return out.push_str(&format!("{text}\n")),
            // The terminal wraps a message, so that a path or a command in it can be copied.
            WatchRow::Message(text) => return out.push_str(&format!("-- {text}\n")),
        };
        // A long row goes on in the next lines, after the column of times.
        let lines = wrap(&row_text, width.saturating_sub(TIME_WIDTH).max(MIN_TEXT_WIDTH));
        out.push_str(&self.with_time(event, &lines.join(&format!("\n{:TIME_WIDTH$}", ""))));
    }

    /// The rows that will be rewritten, with their widths. Each is cut to one line.
    fn redrawable_rows(&self, Screen { width, is_rewritable }: Screen) -> Vec<(usize, String)> {
        if !is_rewritable || width <= TIME_WIDTH {
            return Vec::new();
        }
        let faults = self.rows.faults().map(|faults| (&faults.last, faults_text(faults)));
        let heartbeats = self.rows.heartbeats().iter().map(|group| (&group.event, heartbeats_text(group)));
        let groups = faults.into_iter().chain(heartbeats).map(|(event, row_text)| {
            let text = wrap(&row_text, width - TIME_WIDTH).swap_remove(0);
            (TIME_WIDTH + columns_of(&text), self.with_time(event, &text))
        });
        let footer = self.footer.iter().map(|footer| wrap(&format!("-- {footer}"), width).swap_remove(0));
        groups.chain(footer.map(|text| (columns_of(&text), text + "\n"))).collect()
    }

    fn with_time(&self, event: &Event, row_text: &str) -> String {
        let row = format!("{} {row_text}", &TimeOfDay(event.at).to_string()[..TIME_WIDTH - 1]);
        if !self.colors {
            return row + "\n";
        }
        let mut painted = String::new();
        paint::push_line(&mut painted, event, &row);
        painted
    }
}

/// `node_1, node_3 F t2 APPEND 5@2 "SET 5"`
fn row_text(nodes: &[NodeId], event: &Event) -> String {
    let row_text = format!("{} {}", join_nodes(nodes), event.in_short());
    match event.fact {
        // A follower gets all its entries from the leader, so the row does not say it.
        Fact::Append { source: Source::Leader(leader), .. } => {
            row_text.strip_suffix(&format!(" from leader {leader}")).unwrap_or(&row_text).to_string()
        }
        Fact::Term { from, .. } => row_text.replacen(&format!("t{from} -> t{}: ", event.term), "", 1),
        _ => row_text,
    }
}

/// `node_3 L t2 HEARTBEAT 23 in 44 s, sent to node_1, node_2`
fn heartbeats_text(heartbeats: &Heartbeats) -> String {
    let Heartbeats { event, count, duration, .. } = heartbeats;
    let (row_text, topic) = (event.in_short(), event.fact.topic());
    let topic_with_count = format!("{topic} {count} in {},", lasting(*duration));
    format!("{} {}", event.node, if *count > 1 { row_text.replacen(topic, &topic_with_count, 1) } else { row_text })
}

/// `node_1, node_2, node_3 FAULT 74 lines, last: heal`
fn faults_text(StoryFaults { nodes, last, count }: &StoryFaults) -> String {
    match fault_of(last) {
        Some(fault) if *count > 1 => {
            format!("{} FAULT {count} lines, last: {fault}", join_nodes(&Vec::from_iter(nodes.clone())))
        }
        _ => row_text(&[last.node], last),
    }
}
