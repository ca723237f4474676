//! Converts the events of a student's nodes into lines for the web page. The page shows one column of lines per node,
//! called a *lane*. The nodes run either in real time or in virtual time. In virtual time, each node has its own clock.
//!
//! Each line has a text and JSON members, whose names the page's JavaScript defines:
//! - `kind` is the type of the line, `call` is the text to display, and `words` is the string that a client appends, if
//!   the call has one.
//! - `shows` and `needs` are lists of keys. The page draws an arrow from a line that has a key in `shows` to each line
//!   that has the same key in `needs`.
//!
//! A call usually gets two lines: the request in the caller's lane, and the response in the callee's lane. The role and
//! the term of a lane are inferred from the calls. A *leader poll* is a call of `is_leader()`.
//!
//! A time named `at` is in seconds since the start of the run (see `node_clocks.rs`).

use std::collections::BTreeMap;
use std::time::Duration;

use raft_lab::http::xml_rpc::Value;
use raft_lab::text::{TimeOfDay, cut, quote};
use raft_lab::types::{EntryId, NodeId};
use raft_lab::wire::fault::Fault;

use super::history::{Caller, History, LineRef, RecordedCall, RunEvent};
use super::node_clocks::NodeClocks;
use super::rules::Violation;
use crate::page::causes::{append_request_key, cause_key, fault_cause_keys};
use crate::page::details::millis_of_day;
use crate::page::event_kinds::fault_members;
use crate::page::line::{Lane, TapeLine};
use crate::page::note::{self, WriteState};
use crate::terminal::json::{Json, Members, members};

/// Identical calls from one node within this many seconds are shown as one line. For example, the heartbeats to both
/// followers are merged.
const REPEATED_CALL_WINDOW: f64 = 1.0;
/// Identical exceptions of one node within this many seconds are shown as one line.
const REPEATED_EXCEPTION_WINDOW: f64 = 30.0;
/// The maximum length of [`PageWriter::appended_strings`].
const MAX_TRACKED_STRINGS: usize = 100;
const MAX_SHOWN_STRING_CHARS: usize = 120;
const MAX_SHOWN_EXCEPTION_CHARS: usize = 200;
/// The page draws an arrow from a request to each response within this period.
const RESPONSE_ARROW_MILLIS: u64 = 60_000;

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
    /// An exception that was returned to the caller as an XML-RPC fault.
    FaultResponse,
    /// An exception in a node's output.
    PrintedException,
}

struct ShownLine {
    text: String,
    at: f64,
}

/// Builds the result of the rule checks for the page. Each of the `violations` comes from
/// [`PageWriter::violation_json`].
pub fn verdict_json(violations: Vec<Json>, remark: &str) -> Json {
    members! { lab: true, judged: true, broken: violations, remark: remark }.into()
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
                    self.track_appended_string(call);
                    self.push_client_line(call, WriteState::Pending);
                    self.push_request_line(call);
                }
                RunEvent::CallEnded(number) => {
                    let Some(call) = history.call_mut(number) else { continue };
                    self.push_response_line(call);
                    self.push_client_line(call, write_outcome(call));
                }
                RunEvent::ResponseLost(number) => {
                    let Some(call) = history.call_mut(number) else { continue };
                    self.push_no_response_line(at, call);
                }
                RunEvent::Inactive(node, text) => {
                    self.push_line(at, node, &format!("{node} {text}"), members! { kind: "silent", text: &*text });
                }
                RunEvent::Printed(node, text) => {
                    let data = members! { kind: "printed", text: &*text };
                    self.push_line(at, node, &format!("{node} prints {text}"), data);
                }
                RunEvent::Started(node) => self.restart_lane(at, node),
                RunEvent::Stopped(node) => {
                    let error = note::process_exit_error("has exited");
                    self.lines.push(note::node_disconnected(self.line_time(at, node), node, &error));
                }
                RunEvent::Raised(node, exception) => self.push_exception_line(at, node, &exception.text),
                RunEvent::FaultInjected(node, fault) => self.push_fault_line(at, node, &fault),
            }
        }
        std::mem::take(&mut self.lines)
    }

    /// Converts a violation to JSON for the page, with references to the first and the last line of its evidence.
    pub fn violation_json(&self, Violation { rule, message, evidence }: &Violation) -> Json {
        let lines: Vec<&LineRef> = evidence.iter().filter_map(|evidence| evidence.page_line.as_ref()).collect();
        let last_line = lines.last().map(|line| self.line_ref_json(line));
        let earlier_line = if lines.len() > 1 { Some(self.line_ref_json(lines[0])) } else { None };

        // A rule has two lines: a requirement, and a hint in the form of a question. The page uses the first sentence
        // of the requirement as the title.
        let (requirement, question) = rule.split_once('\n').unwrap_or((rule, ""));
        let title = requirement.split(". ").next().unwrap_or_default().trim_end_matches('.');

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
}

// The lines for calls.
impl PageWriter {
    fn track_appended_string(&mut self, call: &RecordedCall) {
        let Some(text) = call.appended_text() else { return };
        self.appended_strings.push(text.to_string());
        if self.appended_strings.len() > MAX_TRACKED_STRINGS {
            self.appended_strings.remove(0);
        }
    }

    /// Adds a line that shows the client's append and its outcome. Does nothing in real time, where the web server adds
    /// the line.
    fn push_client_line(&mut self, call: &RecordedCall, outcome: WriteState) {
        if call.from != Caller::Client || !self.is_virtual_time() {
            return;
        }

        let Some(text) = call.appended_text() else { return };
        let quoted_string = quote(&cut(text, MAX_SHOWN_STRING_CHARS));
        self.lines.push(note::line_for_write(self.last_line_time, &quoted_string, outcome));
    }

    /// Shows a request in the caller's lane, and updates the role of that lane.
    fn push_request_line(&mut self, call: &RecordedCall) {
        let Some(from) = call.calling_node() else { return };
        if call.is_leader_poll() {
            return;
        }
        let LineRef { at, text, .. } = call.request_line(from);
        if self.should_skip_repeat(from, RepeatKind::Call, &text, at) {
            return;
        }

        if call.is_vote_request() {
            let lane = self.lane_mut(from);
            lane.role = CANDIDATE;
            lane.term = lane.term.max(requested_term(call));
        } else if call.implies_leadership() {
            self.show_as_leader(at, from, &format!("{from} leads"));
        }

        let quoted_string = self.quote_carried_string(call);
        let sent_at_millis = millis_of_day(self.wall_time(at));
        let shows = vec![cause_key(&text, sent_at_millis, sent_at_millis + RESPONSE_ARROW_MILLIS)];
        let needs = if quoted_string.is_empty() { Vec::new() } else { vec![append_request_key(&quoted_string)] };
        let data = members! {
            kind: request_kind(call, &quoted_string),
            call: &*call.request_text(),
            words: &*quoted_string,
            votes: 1,
            shows: shows,
            needs: needs,
        };
        self.push_line(at, from, &text, data);
    }

    /// Shows how a call has ended, normally in the callee's lane.
    fn push_response_line(&mut self, call: &RecordedCall) {
        let LineRef { at, text, .. } = call.response_line();
        let calling_node = call.calling_node();

        if call.exception_message().is_some() {
            if self.should_skip_repeat(call.to, RepeatKind::FaultResponse, &text, at) {
                return;
            }
        } else if call.is_leader_poll() {
            // Nodes are polled every second, so show the reply only when the node becomes the leader.
            if call.returned_truthy() {
                self.show_as_leader(at, call.to, &text);
            }
            return;
        }
        if calling_node.is_some() && call.response.is_none() {
            self.push_no_response_line(at, call);
            return;
        }

        self.update_callee_lane(call);

        let quoted_string = self.quote_carried_string(call);
        let kind = response_kind(call, &quoted_string);
        let data = match calling_node {
            Some(from) => members! {
                kind: kind,
                call: &*call.response_text(),
                peer: from.0,
                words: &*quoted_string,
                yes: call.is_accepted(),
                needs: vec![self.cause_at(&call.request_line(from).text, call.at)],
            },
            // The call came from the client, so the arrow starts at the client's `append` line.
            None => members! {
                kind: kind,
                call: &*format!("{} = {}", call.request_text(), call.response_text()),
                peer: 0_u64,
                words: &*quoted_string,
                yes: call.returned_truthy(),
                needs: vec![append_request_key(&quoted_string)],
            },
        };
        self.push_line(at, call.to, &text, data);
    }

    /// Shows a missing response in the caller's lane, because the callee may be down.
    fn push_no_response_line(&mut self, at: f64, call: &RecordedCall) {
        let Some(from) = call.calling_node() else { return };
        let text = format!("{} of {}: no answer", call.request_text(), call.to);
        let data = members! { kind: "passes", call: &*text, peer: call.to, words: "" };
        self.push_line(at, from, &format!("{from} {text}"), data);
    }

    /// Shows the callee as a follower if it has granted its vote, or has accepted the call of a leader.
    fn update_callee_lane(&mut self, call: &RecordedCall) {
        let lane = self.lane_mut(call.to);
        if call.is_vote_request() && call.returned_truthy() {
            lane.role = FOLLOWER;
            lane.term = lane.term.max(requested_term(call));
        } else if call.calling_node().is_some() && call.implies_leadership() && call.is_accepted() {
            lane.role = FOLLOWER;
        }
    }

    /// Unless the lane already shows a leader, changes its role, and adds the line `text`.
    fn show_as_leader(&mut self, at: f64, node: NodeId, text: &str) {
        let lane = self.lane_mut(node);
        if lane.role != LEADER {
            lane.role = LEADER;
            self.push_line(at, node, text, members! { kind: "state", call: "leads" });
        }
    }

    /// Returns the longest appended string that this call carries, in quotes, or an empty string if there is none.
    fn quote_carried_string(&self, call: &RecordedCall) -> String {
        let carried_strings = self.appended_strings.iter().filter(|text| !text.is_empty() && call.contains_text(text));
        let Some(longest) = carried_strings.max_by_key(|text| text.len()) else { return String::new() };
        quote(&cut(longest, MAX_SHOWN_STRING_CHARS))
    }
}

// The lines for other events, and the helpers for all lines.
impl PageWriter {
    /// Forgets the node's role, term and recent lines, and shows its start.
    fn restart_lane(&mut self, at: f64, node: NodeId) {
        self.lanes.remove(&node);
        self.last_shown.retain(|(other, _), _| *other != node);

        // The page expects the same members as for the start of a Rust node. Those that do not apply to a student's
        // node get dummy values. `lab` marks a student's node, and `held` means virtual time.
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
        if self.should_skip_repeat(node, RepeatKind::PrintedException, exception, at) {
            return;
        }

        let data = members! { kind: "raised", call: &*cut(exception, MAX_SHOWN_EXCEPTION_CHARS), words: "" };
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

    /// Returns true if the line repeats a recent one, and should be skipped. Otherwise records the line as shown.
    fn should_skip_repeat(&mut self, node: NodeId, kind: RepeatKind, text: &str, at: f64) -> bool {
        let window = if kind == RepeatKind::Call { REPEATED_CALL_WINDOW } else { REPEATED_EXCEPTION_WINDOW };
        let at = self.clocks.displayed_time(node, at);
        if let Some(last) = self.last_shown.get(&(node, kind))
            && last.text == text
            && at < last.at + window
        {
            return true;
        }

        self.last_shown.insert((node, kind), ShownLine { text: text.to_string(), at });
        false
    }

    fn lane_mut(&mut self, node: NodeId) -> &mut Lane {
        self.lanes.entry(node).or_insert(Lane { node: node.0, term: 0, role: FOLLOWER })
    }

    /// Returns a key for the `needs` member. It refers to the event `name` at time `at`.
    fn cause_at(&self, name: &str, at: f64) -> Json {
        let millis = millis_of_day(self.wall_time(at));
        cause_key(name, millis, millis)
    }

    /// Returns the time that the page shows for an event of `node` at time `at`.
    fn line_time(&self, at: f64, node: NodeId) -> Duration {
        self.wall_time(self.clocks.displayed_time(node, at))
    }

    fn wall_time(&self, at: f64) -> Duration {
        self.start_time + Duration::from_secs_f64(at)
    }

    /// Only virtual-time nodes have their own clocks, so any clock sample implies virtual time.
    fn is_virtual_time(&self) -> bool {
        self.clocks.has_samples()
    }
}

/// Returns the `kind` of a request's line. `carried_string` is empty if the call carries no appended string.
fn request_kind(call: &RecordedCall, carried_string: &str) -> &'static str {
    if call.is_vote_request() {
        "voteSelf"
    } else if carried_string.is_empty() {
        "beatSent" // an empty heartbeat
    } else {
        "passes" // a call that passes on an appended string
    }
}

/// Like [`request_kind`], for the line of the response.
fn response_kind(call: &RecordedCall, carried_string: &str) -> &'static str {
    if call.exception_message().is_some() {
        "raised"
    } else if call.is_vote_request() {
        if call.returned_truthy() { "granted" } else { "denied" }
    } else if carried_string.is_empty() && call.is_accepted() {
        "beatHeard" // an empty heartbeat was accepted
    } else {
        "took" // any other response
    }
}

/// Returns the outcome of a call that has ended, for the client's line.
fn write_outcome(call: &RecordedCall) -> WriteState {
    if call.returned_truthy() {
        WriteState::Done(None)
    } else {
        WriteState::Failed(format!("{} says {}", call.to, call.response_text()))
    }
}

/// Returns the term of a vote request, or 0 if the first parameter is not a valid term.
fn requested_term(call: &RecordedCall) -> u64 {
    let Some(Value::Int(term)) = call.request.params.first() else { return 0 };
    u64::try_from(*term).unwrap_or_default()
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
