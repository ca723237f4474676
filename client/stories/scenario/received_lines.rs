//! Stores the log lines that arrive from the nodes during a scenario, and searches them.
//!
//! A node's log line is parsed into an [`Event`], whose field `kind` says what has happened. The replies to the
//! scenario's client requests are stored among the log lines. They have no event.

use std::collections::BTreeMap;

use raft_lab::event::{Event, EventKind};
use raft_lab::play::OutputLine;
use raft_lab::types::NodeId;

use crate::log_output::feed::WatchedLine;

/// The source of the lines that record a reply to a client request. No node has the id 0.
pub const CLIENT_ID: NodeId = NodeId(0);

/// The position of a line in [`ReceivedLines`].
pub type LineIndex = usize;

/// The lines of all nodes, in order of arrival.
#[derive(Default)]
pub struct ReceivedLines {
    lines: Vec<ReceivedLine>,
}

struct ReceivedLine {
    /// The node that logged the line, or [`CLIENT_ID`].
    source: NodeId,
    /// The text, and its event if the text can be parsed.
    content: WatchedLine,
}

impl ReceivedLines {
    pub fn push(&mut self, source: NodeId, content: WatchedLine) {
        self.lines.push(ReceivedLine { source, content });
    }

    /// Records that the connection to `node` has closed, so that some of its lines may be lost.
    pub fn record_gap(&mut self, node: NodeId) {
        // This line cannot be parsed. The log checker (`client verify`) takes it for a truncated line, and then
        // tolerates missing lines at this point.
        let text = format!("00:00:00.000 {node} was disconnected here");
        self.push(node, WatchedLine::parse(&text));
    }

    /// Returns the number of lines, which is also the index that the next line will have.
    pub fn count(&self) -> usize {
        self.lines.len()
    }

    pub fn text(&self, index: LineIndex) -> &str {
        self.lines[index].content.text()
    }

    pub fn last_from(&self, node: NodeId) -> Option<&WatchedLine> {
        let line = self.lines.iter().rfind(|line| line.source == node)?;
        Some(&line.content)
    }

    /// Returns the lines from `since` onwards. Node lines that cannot be parsed are omitted. So is a leader's line about
    /// its missing majority, because a story must have the same result as in the simulator, which lacks that line.
    pub fn events_and_replies_since(&self, since: LineIndex) -> impl Iterator<Item = OutputLine<'_>> + Clone {
        let is_in_stories = |event: &Event| !matches!(event.kind, EventKind::NoMajority { .. });
        let numbered_lines = self.lines.iter().enumerate().skip(since);
        numbered_lines
            .filter(move |(_, line)| line.source == CLIENT_ID || line.content.event().is_some_and(is_in_stories))
            .map(|(index, line)| OutputLine { index, event: line.content.event(), text: line.content.text() })
    }

    pub fn events_since(&self, since: LineIndex) -> impl Iterator<Item = &Event> {
        self.lines.iter().skip(since).filter_map(|line| line.content.event())
    }

    /// Returns true if `node` has logged an event that matches `predicate`, in the line `since` or later.
    pub fn has_event(&self, node: NodeId, since: LineIndex, predicate: impl Fn(&Event) -> bool) -> bool {
        self.events_since(since).any(|event| event.node == node && predicate(event))
    }

    pub fn has_client_reply_since(&self, since: LineIndex) -> bool {
        self.events_and_replies_since(since).any(|line| line.event.is_none())
    }

    /// Returns true if there is an event or a client reply in the line `since` or later. Ignores the events that only
    /// confirm an injected fault.
    pub fn has_activity_since(&self, since: LineIndex) -> bool {
        let is_activity = |event: &Event| !matches!(event.kind, EventKind::Fault { .. });
        self.events_since(since).any(is_activity) || self.has_client_reply_since(since)
    }

    /// Returns the lines at `indexes`, sorted by the time of their event, and then by arrival. Lines without an event
    /// come first.
    pub fn sorted_by_time(&self, mut indexes: Vec<LineIndex>) -> Vec<&WatchedLine> {
        let time_of = |index: LineIndex| self.lines[index].content.event().map(|event| event.at);
        indexes.sort_by_key(|&index| (time_of(index), index));
        indexes.iter().map(|&index| &self.lines[index].content).collect()
    }

    /// Returns the whole log output of each node.
    pub fn text_by_node(&self) -> BTreeMap<NodeId, String> {
        let mut logs: BTreeMap<NodeId, String> = BTreeMap::new();
        for line in &self.lines {
            if line.source != CLIENT_ID {
                let log = logs.entry(line.source).or_default();
                log.push_str(line.content.text());
                log.push('\n');
            }
        }
        logs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claims_do_not_see_the_line_about_a_missing_majority() {
        let mut lines = ReceivedLines::default();
        for text in ["no majority (1 of 3): cannot commit", "node_2 lost: closed by it"] {
            lines.push(NodeId(1), WatchedLine::parse(&format!("12:00:00.000 node_1 t1  LEADER    PEER       {text}")));
        }

        assert_eq!(lines.events_since(0).count(), 2);
        assert_eq!(Vec::from_iter(lines.events_and_replies_since(0).map(|line| line.index)), [1]);
    }
}
