//! The output of a story. It has three kinds of lines:
//!
//! ```text
//! TIME story append 1 "SET 5"                 an echo of the story's line
//! TIME web append "SET 5": asked              a request of a client (named `web`), or the reply to it
//! TIME node_1 t1 LEADER APPEND … #14qztk      a node's log line, which ends with its mark
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use super::claims::Finding;
use super::goal::Score;
use super::network::MessageRecord;
use super::state::{ClientAnswer, TraceItem};
use super::variables::Variables;
use crate::event::mark::Marker;
use crate::event::{Event, EventKind};
use crate::text::TimeOfDay;
use crate::types::NodeId;

/// The result of playing a story.
#[derive(Debug, Default)]
pub struct PlayedStory {
    pub lines: Vec<RunLine>,
    /// The messages that stayed in flight after the story line that sent them.
    pub messages: Vec<MessageRecord>,
    /// Each change of the nodes' variables.
    pub variables: Vec<Variables>,
    /// The user's progress towards the goals, if the story has any.
    pub score: Option<Score>,
    /// The error for the line that could not be parsed or executed, if any. The run stops before that line.
    pub error: Option<String>,
}

/// One line of a run's output.
#[derive(Debug)]
pub struct RunLine {
    /// The 1-based number of the story line that produced this line, not counting blank lines.
    pub step: usize,
    /// The number of moves (see [`Score`]) made so far, including those of this line.
    pub moves: usize,
    /// The virtual time of day.
    pub at: Duration,
    /// The source and content of the line.
    pub content: LineContent,
    /// The formatted line: `TIME node_1 …` for a node, `TIME web …` for a client, or `TIME story …`.
    pub text: String,
}

/// The source and content of a [`RunLine`].
#[derive(Debug)]
pub enum LineContent {
    /// A node logged this event. The line's `text` ends with its [mark](crate::event::mark).
    Node(Event),
    /// A client sent a request (`answer` is `None`), or received the reply.
    Client { request: String, answer: Option<ClientAnswer> },
    /// An echo of the story line.
    Story(String),
    /// The text of a goal. It omits the minimum number of moves, which is in the [`Score`].
    Goal(String),
    /// A checked claim.
    Claim {
        /// The text of the claim.
        text: String,
        /// The result of the check. It refers to lines by their index in [`PlayedStory::lines`].
        finding: Finding,
        /// The reason for the failure, or `None` if the claim holds.
        failure: Option<String>,
    },
}

impl PlayedStory {
    /// Returns an error message, with line and reason, for each claim that does not hold.
    pub fn failed_claims(&self) -> Vec<String> {
        let mut failures = Vec::new();
        for line in &self.lines {
            if let LineContent::Claim { failure: Some(reason), .. } = &line.content {
                failures.push(reason.clone());
            }
        }
        failures
    }
}

/// Converts something that happened in the cluster to an output line. Returns `None` for a move or a message, which
/// print nothing. The caller must fill in `step` and `moves`.
///
/// `markers` holds each node's generator for the marks at the end of its lines.
pub(super) fn run_line(item: TraceItem, markers: &mut BTreeMap<NodeId, Marker>) -> Option<RunLine> {
    match item {
        TraceItem::Move | TraceItem::Sent { .. } | TraceItem::Delivered { .. } => None,
        TraceItem::Logged(event, log_line) => {
            let marker = markers.entry(event.node).or_default();
            if matches!(event.kind, EventKind::Start { .. }) {
                // A mark contains a line number, which begins again when the node restarts.
                *marker = Marker::default();
            }

            let mark = marker.next(&log_line);
            let text = format!("{log_line} {mark}");
            Some(RunLine { step: 0, moves: 0, at: event.at, content: LineContent::Node(event), text })
        }
        TraceItem::Client { at, request, answer } => {
            let status = match &answer {
                Some(answer) => answer.text.as_str(),
                None => "asked",
            };
            let text = format!("{} web {request}: {status}", TimeOfDay(at));
            Some(RunLine { step: 0, moves: 0, at, content: LineContent::Client { request, answer }, text })
        }
    }
}
