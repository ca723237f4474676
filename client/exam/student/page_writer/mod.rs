//! Converts the events of a student's nodes into lines for the web page. The submodule `calls` writes the lines for
//! calls, and this file those for all other events.
//!
//! A line is a `TapeLine`: a text, and JSON members whose names the page's JavaScript defines. `kind` is the type of
//! the line. Depending on the kind, the text to display is in `call` or in `text`. `words` is the log entry that a call
//! carries, or empty.
//!
//! The page draws arrows from causes to effects. `page/causes.rs` explains the keys that link them.
//!
//! There are three kinds of time:
//! - `at` is the time of an event in the history, in seconds since the start of the run.
//! - The *wall time* is `at` plus the time at which the run started. The page's arrows use it.
//! - The *line time* is what the page shows. In real time, it is the wall time. In virtual time, each node has its own
//!   clock, and that clock's reading takes the place of `at` (`displayed_time` in `node_clocks.rs`).

mod calls;

use std::collections::BTreeMap;
use std::time::Duration;

use raft_lab::text::{TimeOfDay, truncate_chars};
use raft_lab::types::{EntryId, NodeId};
use raft_lab::wire::fault::Fault;

use super::history::{History, LineRef, RunEvent};
use super::node_clocks::NodeClocks;
use super::rules::Violation;
use crate::json::{Json, Members, members};
use crate::page::causes::{cause_key, fault_cause_keys};
use crate::page::details::millis_of_day;
use crate::page::event_kinds::fault_members;
use crate::page::line::{Lane, TapeLine};
use crate::page::note;

/// Identical calls from one node within this many seconds are shown as one line. For example, the heartbeats to both
/// followers are merged.
const REPEATED_CALL_WINDOW: f64 = 1.0;
/// Identical exceptions of one node within this many seconds are shown as one line.
const REPEATED_EXCEPTION_WINDOW: f64 = 30.0;
const MAX_SHOWN_EXCEPTION_CHARS: usize = 200;

const FOLLOWER: &str = "FOLLOWER";
const CANDIDATE: &str = "CANDIDATE";
const LEADER: &str = "LEADER";

#[derive(Default)]
pub struct PageWriter {
    pub clocks: NodeClocks,
    /// The time of the last line.
    pub last_line_time: Duration,
    /// The wall-clock time at which the run started.
    start_time: Duration,
    lanes: BTreeMap<NodeId, Lane>,
    /// The last line of each [`RepeatKind`] in each node's lane.
    last_shown: BTreeMap<(NodeId, RepeatKind), ShownLine>,
    /// The strings that the client has appended most recently. Calls between nodes are searched for these strings.
    appended_strings: Vec<String>,
    lines: Vec<TapeLine>,
}

/// The kinds of lines whose repetitions are suppressed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RepeatKind {
    Call,
    /// An exception that was returned to the caller as an XML-RPC error. This is not an injected [`Fault`].
    ErrorResponse,
    /// An exception in a node's output.
    PrintedException,
}

struct ShownLine {
    text: String,
    /// The line time, in seconds since the start of the run.
    displayed_time: f64,
}

impl PageWriter {
    pub fn new(start_time: Duration) -> PageWriter {
        PageWriter { last_line_time: start_time, start_time, ..PageWriter::default() }
    }

    /// Removes the new events from the history, and returns their lines.
    pub fn drain_lines(&mut self, history: &mut History) -> Vec<TapeLine> {
        for (at, event) in std::mem::take(&mut history.events) {
            match event {
                RunEvent::CallStarted(number) => {
                    let Some(call) = history.call_mut(number) else { continue };
                    self.on_call_started(call);
                }
                RunEvent::CallEnded(number) => {
                    let Some(call) = history.call_mut(number) else { continue };
                    self.on_call_ended(call);
                }
                RunEvent::ResponseLost(number) => {
                    let Some(call) = history.call_mut(number) else { continue };
                    self.push_no_response_line(at, call);
                }
                RunEvent::Inactive(node, text) => {
                    // `text` says for how long the node has called no other node.
                    self.push_line(
                        at,
                        node,
                        &format!("{node} {text}"),
                        members! { kind: "silent", text: text.as_str() },
                    );
                }
                RunEvent::Printed(node, text) => {
                    let data = members! { kind: "printed", text: text.as_str() };
                    self.push_line(at, node, &format!("{node} prints {text}"), data);
                }
                RunEvent::Started(node) => self.restart_lane(at, node),
                RunEvent::Stopped(node) => {
                    // The page shows a stopped node as a lost connection, whose reason is the exit.
                    let error = note::process_exit_error("has exited");
                    self.lines.push(note::node_disconnected(self.line_time(at, node), node, &error));
                }
                RunEvent::ExceptionPrinted(node, exception) => self.push_exception_line(at, node, &exception.text),
                RunEvent::FaultInjected(node, fault) => self.push_fault_line(at, node, &fault),
            }
        }
        std::mem::take(&mut self.lines)
    }

    /// Converts a violation to JSON for the page, with references to the first and the last line of its evidence.
    pub fn violation_json(&self, Violation { rule, message, evidence }: &Violation) -> Json {
        let lines: Vec<&LineRef> = evidence.iter().filter_map(|item| item.page_line.as_ref()).collect();
        let last_line = lines.last().map(|line| self.line_ref_json(line));
        let earlier_line = if lines.len() > 1 { Some(self.line_ref_json(lines[0])) } else { None };

        // A rule's text has two parts: a requirement, and a hint in the form of a question. The page uses the first
        // sentence of the requirement as the title.
        let (requirement, question) = rule.split_once('\n').unwrap_or((rule, ""));
        let title = requirement.split(". ").next().unwrap_or_default().trim_end_matches('.');

        // The page also shows violations of Raft's safety properties, so it calls the title `property`.
        Json::from(members! {
            property: title,
            why: message.as_str(),
            line: last_line,
            earlier: earlier_line,
            question: question.trim(),
        })
    }

    fn line_ref_json(&self, line: &LineRef) -> Json {
        let time = TimeOfDay(self.line_time(line.at, line.lane));
        Json::string(format_args!("{time} {}", line.text))
    }

    /// Forgets the node's role, term and recent lines, and shows its start.
    fn restart_lane(&mut self, at: f64, node: NodeId) {
        self.lanes.remove(&node);
        self.last_shown.retain(|(other, _), _| *other != node);

        // The page expects the same members as for the start of raft-lab's own node. `lab` marks a student's node, and
        // `held` means virtual time. The members from `size` to `last` are the same for every student's node.
        let data = members! {
            kind: "start",
            lab: true,
            held: self.is_virtual_time(),
            size: 3,
            low: 0,
            high: 0,
            faults: true,
            newDisk: true,
            snapshot: EntryId::default(),
            last: EntryId::default(),
            needs: vec![self.cause_at(&format!("start of {node}"), at)],
        };
        self.push_line(at, node, &format!("{node} starts"), data);
    }

    fn push_exception_line(&mut self, at: f64, node: NodeId, exception: &str) {
        if self.is_repeat(at, node, RepeatKind::PrintedException, exception) {
            return;
        }
        self.remember_shown(at, node, RepeatKind::PrintedException, exception);

        let data =
            members! { kind: "raised", call: truncate_chars(exception, MAX_SHOWN_EXCEPTION_CHARS).as_str(), words: "" };
        self.push_line(at, node, &format!("{node} prints {exception}"), data);
    }

    fn push_fault_line(&mut self, at: f64, node: NodeId, fault: &Fault) {
        let causes = fault_cause_keys(fault, node, millis_of_day(self.wall_time(at)));
        let mut data = fault_members(fault);
        data.extend(members! { needs: causes.to_vec() });
        self.push_line(at, node, &format!("{node} fault: {fault}"), data);
    }

    fn push_line(&mut self, at: f64, node: NodeId, text: &str, data: Members) {
        let lane = *self.lane_mut(node);
        let time = self.line_time(at, node);
        self.last_line_time = time;
        self.lines.push(TapeLine::synthetic(time, lane, text, data));
    }

    /// Returns true if the node's last line of this kind has the same text, and is recent.
    fn is_repeat(&self, at: f64, node: NodeId, kind: RepeatKind, text: &str) -> bool {
        let Some(last) = self.last_shown.get(&(node, kind)) else { return false };
        let window = if kind == RepeatKind::Call { REPEATED_CALL_WINDOW } else { REPEATED_EXCEPTION_WINDOW };
        last.text == text && self.clocks.displayed_time(node, at) < last.displayed_time + window
    }

    fn remember_shown(&mut self, at: f64, node: NodeId, kind: RepeatKind, text: &str) {
        let displayed_time = self.clocks.displayed_time(node, at);
        self.last_shown.insert((node, kind), ShownLine { text: text.to_string(), displayed_time });
    }

    fn lane_mut(&mut self, node: NodeId) -> &mut Lane {
        self.lanes.entry(node).or_insert(Lane { node: node.0, term: 0, role: FOLLOWER })
    }

    /// Returns a key for the `needs` member, which refers to the cause `name` at the time `at`.
    fn cause_at(&self, name: &str, at: f64) -> Json {
        let millis = millis_of_day(self.wall_time(at));
        cause_key(name, millis, millis)
    }

    fn line_time(&self, at: f64, node: NodeId) -> Duration {
        self.wall_time(self.clocks.displayed_time(node, at))
    }

    fn wall_time(&self, at: f64) -> Duration {
        self.start_time + Duration::from_secs_f64(at)
    }

    /// Only nodes in virtual time have a clock of their own, and thus samples.
    fn is_virtual_time(&self) -> bool {
        self.clocks.has_samples()
    }
}

/// Builds the result of the rule checks for the page. Each of the `violations` comes from
/// [`PageWriter::violation_json`].
pub fn verdict_json(violations: Vec<Json>, remark: &str) -> Json {
    // `lab` marks a student's nodes, and `judged` says that the rules have been checked.
    members! { lab: true, judged: true, broken: violations, remark: remark }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rule_title_is_its_first_sentence() {
        for (rule, title) in
            [("At 0.0.0.0. Not at localhost.\n  Why?", "At 0.0.0.0"), ("One vote.\n  Why?", "One vote")]
        {
            let violation = Violation { rule, message: "it votes twice".to_string(), evidence: Vec::new() };
            let json = PageWriter::new(Duration::ZERO).violation_json(&violation).to_string();
            assert!(json.contains(&format!(r#""property":"{title}","#)), "{json}");
            assert!(json.contains(r#""question":"Why?""#), "{json}");
        }
    }
}
