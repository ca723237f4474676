//! Prints the output of `client watch`, one batch at a time.
//!
//! A *batch* is what has arrived from the nodes in a short time: log lines, and changes of the client's connections to
//! the nodes. The lines go to standard output. A change of a connection becomes a *notice* on standard error, like
//! `-- node_2 is back`. If the nodes log more than the output can take, a [`Throttle`] skips some lines.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_lab::event::EventKind;
use raft_lab::order;
use raft_lab::session::no_answer::NoAnswerKind;
use raft_lab::types::NodeId;

use super::live_rows::LiveRows;
use crate::log_output::feed::{self, FeedItem, WatchedLine};
use crate::log_output::throttle::{self, Throttle};
use crate::terminal::output::{Failure, print_stderr};
use crate::terminal::screen::Screen;

/// A pipe counts as too slow once [`Printer::lagging_print_time`] exceeds this. Lines are then skipped.
const SLOW_PIPE_THRESHOLD: Duration = Duration::from_secs(3);

pub enum Format {
    /// Condensed rows, for a terminal.
    ShortRows(Box<LiveRows>),
    /// The lines as the nodes have logged them. `omits_marks` makes them [brief](WatchedLine::brief).
    FullLines { colors: bool, omits_marks: bool },
}

pub struct Printer {
    pub format: Format,
    show_heartbeats: bool,
    show_connection_changes: bool,
    /// The nodes that were reported as lost, and have not reconnected since.
    lost_nodes: BTreeSet<NodeId>,
    throttle: Throttle,
    /// The time spent printing since the client began to lag behind the nodes. It is zero while the client keeps up.
    lagging_print_time: Duration,
}

impl Printer {
    pub fn new(format: Format, show_heartbeats: bool, show_connection_changes: bool) -> Printer {
        Printer {
            format,
            show_heartbeats,
            show_connection_changes,
            lost_nodes: BTreeSet::new(),
            throttle: Throttle::default(),
            lagging_print_time: Duration::ZERO,
        }
    }

    pub fn print_batch(&mut self, batch: Vec<FeedItem>) -> Result<(), Failure> {
        // A full batch is the sign that the client lags behind the nodes.
        let is_lagging = batch.len() >= feed::MAX_BATCH_LEN;

        let (mut lines, connection_changes) = self.filter_and_split(batch);
        let notices = self.record_connection_changes(connection_changes, &lines);

        order::sort(&mut lines, WatchedLine::event);
        self.skip_excess_lines(&mut lines);

        let text = self.format_lines(&mut lines, &notices);
        let print_time = self.throttle.print(&text)?;
        print_stderr(notices);

        if is_lagging {
            self.lagging_print_time += print_time;
        } else {
            self.lagging_print_time = Duration::ZERO;
        }
        Ok(())
    }

    /// Returns the log lines and the connection changes that are to be shown.
    fn filter_and_split(&self, batch: Vec<FeedItem>) -> (Vec<WatchedLine>, Vec<FeedItem>) {
        let mut lines = Vec::new();
        let mut connection_changes = Vec::new();

        for item in batch {
            if let FeedItem::Line(_, line) = item {
                if self.show_heartbeats || !line.is_heartbeat() {
                    lines.push(line);
                }
            } else if self.show_connection_changes || matches!(item, FeedItem::Missed { .. }) {
                connection_changes.push(item);
            }
        }
        (lines, connection_changes)
    }

    /// Updates `lost_nodes`, and returns the notices to print. `lines` are the log lines of the same batch.
    fn record_connection_changes(&mut self, changes: Vec<FeedItem>, lines: &[WatchedLine]) -> String {
        let lost_before_batch = self.lost_nodes.clone();

        let mut notices = String::new();
        for change in changes {
            match change {
                FeedItem::Disconnected { node, error, .. } => {
                    self.lost_nodes.insert(node);
                    let subject = if error.kind == NoAnswerKind::Closed { "it " } else { "" };
                    notices += &format!("-- lost contact with {node}: {subject}{error}\n");
                }
                FeedItem::Missed { node, count } => notices += &format!("-- {}\n", feed::missed_notice(node, count)),
                FeedItem::Connected(node) if self.lost_nodes.contains(&node) => {
                    self.lost_nodes.remove(&node);

                    // The notice is redundant if the user sees a START row below the notice "lost contact". A batch's
                    // rows are printed before its notices, so the loss must have been reported in an earlier batch.
                    let is_loss_printed = lost_before_batch.contains(&node);
                    let is_redundant = is_loss_printed && self.shows_short_rows() && has_start_line(lines, node);
                    if !is_redundant {
                        notices += &format!("-- {node} is back\n");
                    }
                }
                _ => {}
            }
        }
        notices
    }

    /// Removes the lines that exceed the rate limit, and reports their number. The limit always applies to short rows,
    /// but to full lines only if their reader is too slow.
    fn skip_excess_lines(&mut self, lines: &mut Vec<WatchedLine>) {
        let is_throttled = self.shows_short_rows() || self.lagging_print_time > SLOW_PIPE_THRESHOLD;
        if !is_throttled {
            return;
        }

        let skipped_count = self.throttle.skip_excess(lines, WatchedLine::text);
        if skipped_count == 0 {
            return;
        }

        let message = throttle::skipped_notice(skipped_count);
        match &mut self.format {
            Format::ShortRows(rows) => rows.push_message(&message),
            Format::FullLines { .. } => print_stderr(format!("-- {message}\n")),
        }
    }

    /// Returns the text for standard output. `notices` will be printed after it.
    fn format_lines(&mut self, lines: &mut [WatchedLine], notices: &str) -> String {
        match &mut self.format {
            Format::ShortRows(rows) => {
                for line in lines {
                    rows.push(line);
                }
                // Finish the rows that are still counting, such as heartbeats, so that they appear above the notices.
                if !notices.is_empty() {
                    rows.finish_groups();
                }
                rows.render(Screen::current())
            }
            Format::FullLines { colors, omits_marks } => {
                let mut text = String::new();
                for line in lines {
                    if *omits_marks {
                        *line = line.brief();
                    }
                    line.write_to(&mut text, *colors);
                }
                text
            }
        }
    }

    fn shows_short_rows(&self) -> bool {
        matches!(self.format, Format::ShortRows(_))
    }
}

fn has_start_line(lines: &[WatchedLine], node: NodeId) -> bool {
    let mut events = lines.iter().filter_map(WatchedLine::event);
    events.any(|event| event.node == node && matches!(event.kind, EventKind::Start { .. }))
}
