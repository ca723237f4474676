//! Converts the events of a student's nodes into lines for the web page. The page shows one column of lines per node,
//! called a *lane*. The nodes run either in real time or in virtual time. In virtual time, each node has its own clock.
//!
//! Each line has JSON members, whose names the page's JavaScript defines:
//! - `kind` is the type of the line, `call` is the text to display, and `words` is the string that a client appends, if
//!   the call has one.
//! - `shows` and `needs` are lists of keys. The page draws an arrow from a line that has a key in `shows` to each line
//!   that has the same key in `needs`.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_lab::http::xml_rpc::Value;
use raft_lab::text::{TimeOfDay, cut, quote};
use raft_lab::types::{EntryId, NodeId};

use super::history::{Caller, History, LineRef, RecordedCall, RunEvent};
use super::rules::Violation;
use super::traceback::PrintedException;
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
const FOLLOWER: &str = "FOLLOWER";

/// Converts times in the [`History`] to each virtual-time node's own clock. Empty if the nodes run in real time.
#[derive(Default)]
pub struct Clocks(BTreeMap<NodeId, Vec<ClockSample>>);

struct ClockSample {
    /// The time of an event in [`History`], on the clock that all nodes share.
    at: f64,
    /// The time on the node's own clock.
    local: f64,
    /// The time shown on the page. It is `local`, increased if necessary to be 1 ms later than the node's previous
    /// sample. The page identifies a line by its time and text, so the times must be distinct.
    displayed: f64,
}

impl Clocks {
    /// Records that the node's own clock showed `local` at the history time `at`.
    pub fn add_sample(&mut self, node: NodeId, at: f64, local: f64) {
        let samples = self.0.entry(node).or_default();
        let min_displayed = samples.last().map_or(local, |last| last.displayed + 0.001);
        samples.push(ClockSample { at, local, displayed: local.max(min_displayed) });
    }

    fn latest_sample(&self, node: NodeId, at: f64) -> Option<&ClockSample> {
        let samples = self.0.get(&node)?;
        samples[..samples.partition_point(|sample| sample.at <= at)].last()
    }

    /// Converts the history time `at` to the node's own clock.
    pub fn local_time(&self, node: NodeId, at: f64) -> f64 {
        self.latest_sample(node, at).map_or(at, |sample| sample.local)
    }

    fn displayed_time(&self, node: NodeId, at: f64) -> f64 {
        self.latest_sample(node, at).map_or(at, |sample| sample.displayed)
    }
}

#[derive(Default)]
pub struct PageWriter {
    pub clocks: Clocks,
    /// The time of the last line.
    pub last_line_time: Duration,
    /// The wall-clock time at which the run started.
    start_time: Duration,
    lanes: BTreeMap<NodeId, Lane>,
    /// The text and the time of the last line of each [`RepeatKind`] in each node's lane.
    last_shown: BTreeMap<(NodeId, RepeatKind), (String, f64)>,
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
                    history.call_mut(number).into_iter().for_each(|call| self.on_call_started(call))
                }
                RunEvent::CallEnded(number) => {
                    let Some(call) = history.call_mut(number) else { continue };
                    self.on_call_ended(call);
                    let failure = || WriteState::Failed(format!("{} says {}", call.to, call.response_text()));
                    self.push_client_line(
                        call,
                        if call.returned_truthy() { WriteState::Done(None) } else { failure() },
                    );
                }
                RunEvent::ResponseLost(number) => {
                    history.call_mut(number).into_iter().for_each(|call| self.on_response_lost(call, at));
                }
                RunEvent::Inactive(node, text) => {
                    self.push_line(at, node, &format!("{node} {text}"), members! { kind: "silent", text: &*text });
                }
                RunEvent::Printed(node, text) => {
                    let data = members! { kind: "printed", text: &*text };
                    self.push_line(at, node, &format!("{node} prints {text}"), data);
                }
                RunEvent::Started(node) => {
                    self.lanes.remove(&node);
                    self.last_shown.retain(|(other, _), _| *other != node);
                    let (no_entry, needs) = (EntryId::default(), vec![self.cause_at(&format!("start of {node}"), at)]);
                    let is_virtual_time = self.is_virtual_time();
                    // The page expects the same members as for the start of a Rust node. Those that do not apply to a
                    // student's node get dummy values. `held` means virtual time.
                    let data = members! { kind: "start", lab: true, held: is_virtual_time, size: 3, low: 0, high: 0,
                    faults: true, newDisk: true, snapshot: no_entry, last: no_entry, needs: needs };
                    self.push_line(at, node, &format!("{node} starts"), data);
                }
                RunEvent::Stopped(node) => {
                    let stopped_at = self.wall_time(self.clocks.displayed_time(node, at));
                    self.lines.push(note::node_disconnected(stopped_at, node, &note::process_exit_error("has exited")));
                }
                RunEvent::Raised(node, PrintedException { text, .. }) => {
                    if !self.should_skip_repeat(node, RepeatKind::PrintedException, &text, at) {
                        let data = members! { kind: "raised", call: &*cut(&text, 200), words: "" };
                        self.push_line(at, node, &format!("{node} prints {text}"), data);
                    }
                }
                RunEvent::Fault(node, fault) => {
                    let mut data = fault_members(&fault);
                    data.extend(
                        members! { needs: fault_cause_keys(&fault, node, millis_of_day(self.wall_time(at))).to_vec() },
                    );
                    self.push_line(at, node, &format!("{node} fault: {fault}"), data);
                }
            }
        }
        std::mem::take(&mut self.lines)
    }

    /// Converts a violation to JSON for the page, with references to the first and the last line of its evidence.
    pub fn violation_json(&self, Violation { rule, message, evidence }: &Violation) -> Json {
        let lines: Vec<_> = evidence.iter().filter_map(|evidence| evidence.page_line.as_ref()).collect();
        let format_line = |line_ref: &&LineRef| {
            let at = self.wall_time(self.clocks.displayed_time(line_ref.lane, line_ref.at));
            Json::string(format_args!("{} {}", TimeOfDay(at), line_ref.text))
        };
        let earlier = lines.first().filter(|_| lines.len() > 1).map(format_line);
        // A rule has two lines: a requirement, and a hint in the form of a question. The page uses the first sentence
        // of the requirement as the title (`property`).
        let (property, question) = rule.split_once('\n').unwrap_or((rule, ""));
        let property = property.split(". ").next().unwrap_or_default().trim_end_matches('.');
        members! { property: property, why: &**message, line: lines.last().map(format_line), earlier: earlier,
        question: question.trim() }
        .into()
    }

    fn wall_time(&self, at: f64) -> Duration {
        self.start_time + Duration::from_secs_f64(at)
    }

    /// Returns a key for the `needs` member. It refers to the event `name` at time `at`.
    fn cause_at(&self, name: &str, at: f64) -> Json {
        let at = millis_of_day(self.wall_time(at));
        cause_key(name, at, at)
    }

    fn lane_mut(&mut self, node: NodeId) -> &mut Lane {
        self.lanes.entry(node).or_insert(Lane { node: node.0, term: 0, role: FOLLOWER })
    }

    fn push_line(&mut self, at: f64, node: NodeId, text: &str, data: Members) {
        let (lane, time) = (*self.lane_mut(node), self.wall_time(self.clocks.displayed_time(node, at)));
        self.last_line_time = time;
        self.lines.push(TapeLine::synthetic(time, lane, text, data));
    }

    /// Returns the longest appended string that this call carries, in quotes, or an empty string if there is none.
    fn quote_carried_string(&self, call: &RecordedCall) -> String {
        let carried_strings = self.appended_strings.iter().filter(|text| !text.is_empty() && call.contains_text(text));
        carried_strings.max_by_key(|text| text.len()).map_or(String::new(), |text| quote(&cut(text, 120)))
    }

    fn on_call_started(&mut self, call: &RecordedCall) {
        self.appended_strings.extend(call.appended_text().map(str::to_string));
        self.appended_strings.drain(..self.appended_strings.len().saturating_sub(MAX_TRACKED_STRINGS));
        self.push_client_line(call, WriteState::Pending);
        let Some(from) = call.calling_node().filter(|_| !call.is_leader_poll()) else { return };
        let LineRef { at, text, .. } = call.request_line(from);
        if self.should_skip_repeat(from, RepeatKind::Call, &text, at) {
            return;
        }
        let quoted_string = self.quote_carried_string(call);
        // `voteSelf` is a vote request, `beatSent` an empty heartbeat, and `passes` a call with an appended string.
        let kind = match (call.is_vote_request(), quoted_string.is_empty()) {
            (true, _) => "voteSelf",
            (_, true) => "beatSent",
            _ => "passes",
        };
        let lane = self.lane_mut(from);
        if call.is_vote_request() {
            (lane.role, lane.term) = ("CANDIDATE", lane.term.max(requested_term(call)));
        } else if call.implies_leadership() && std::mem::replace(&mut lane.role, "LEADER") != "LEADER" {
            self.push_line(at, from, &format!("{from} leads"), members! { kind: "state", call: "leads" });
        }
        let sent_at_millis = millis_of_day(self.wall_time(at));
        let needs = Vec::from_iter((!quoted_string.is_empty()).then(|| append_request_key(&quoted_string)));
        // The key in `shows` is valid for 60 s, so that the page draws an arrow to each response in that period.
        let data = members! { kind: kind, call: &*call.request_text(), words: &*quoted_string, votes: 1,
        shows: vec![cause_key(&text, sent_at_millis, sent_at_millis + 60_000)], needs: needs };
        self.push_line(at, from, &text, data);
    }

    /// Returns true if the line repeats a recent one, and should be skipped. Otherwise records the line as shown.
    fn should_skip_repeat(&mut self, node: NodeId, kind: RepeatKind, text: &str, at: f64) -> bool {
        let window = if kind == RepeatKind::Call { REPEATED_CALL_WINDOW } else { REPEATED_EXCEPTION_WINDOW };
        let at = self.clocks.displayed_time(node, at);
        let is_repeat = self
            .last_shown
            .get(&(node, kind))
            .is_some_and(|(last_text, shown_at)| last_text == text && at < shown_at + window);
        if !is_repeat {
            self.last_shown.insert((node, kind), (text.to_string(), at));
        }
        is_repeat
    }

    fn on_call_ended(&mut self, call: &RecordedCall) {
        let exception = call.exception_message();
        if call.is_leader_poll() && exception.is_none() {
            // Nodes are polled every second, so show the reply only when the node becomes the leader.
            if call.returned_truthy() && std::mem::replace(&mut self.lane_mut(call.to).role, "LEADER") != "LEADER" {
                let LineRef { at, text, .. } = call.response_line();
                self.push_line(at, call.to, &text, members! { kind: "state", call: "leads" });
            }
            return;
        }
        let quoted_string = self.quote_carried_string(call);
        let (from, to) = (call.calling_node(), call.to);
        let LineRef { at, text, .. } = call.response_line();
        if exception.is_some() && self.should_skip_repeat(to, RepeatKind::FaultResponse, &text, at) {
            return;
        }
        let cause = match from {
            // Show a missing response in the caller's lane, because the callee may be down.
            Some(_) if call.response.is_none() => return self.on_response_lost(call, at),
            Some(from) => self.cause_at(&call.request_line(from).text, call.at),
            // The call came from the client, so the arrow starts at the client's `append` line.
            None => append_request_key(&quoted_string),
        };
        let response = call.response_text();
        let response = if from.is_some() { response } else { format!("{} = {response}", call.request_text()) };
        // `beatHeard` means that the node accepted an empty heartbeat. `took` covers all remaining responses.
        let kind =
            match (call.is_vote_request(), call.returned_truthy(), quoted_string.is_empty() && call.is_accepted()) {
                _ if exception.is_some() => "raised",
                (true, true, _) => "granted",
                (true, false, _) => "denied",
                (_, _, true) => "beatHeard",
                _ => "took",
            };
        let lane = self.lane_mut(to);
        if kind == "granted" {
            (lane.role, lane.term) = (FOLLOWER, lane.term.max(requested_term(call)));
        } else if from.is_some() && call.implies_leadership() && call.is_accepted() {
            lane.role = FOLLOWER;
        }
        let data = members! { kind: kind, call: &*response, peer: from.map_or(0, |from| from.0), words: &*quoted_string,
        yes: if from.is_some() { call.is_accepted() } else { call.returned_truthy() }, needs: vec![cause] };
        self.push_line(at, to, &text, data);
    }

    /// Adds a line that shows the client's append and its outcome. Does nothing in real time, where the web server adds
    /// the line.
    fn push_client_line(&mut self, call: &RecordedCall, outcome: WriteState) {
        if let Some(text) = call.appended_text().filter(|_| call.from == Caller::Client && self.is_virtual_time()) {
            self.lines.push(note::line_for_write(self.last_line_time, &quote(&cut(text, 120)), outcome));
        }
    }

    /// Only virtual-time nodes have their own clocks, so any clock sample implies virtual time.
    fn is_virtual_time(&self) -> bool {
        !self.clocks.0.is_empty()
    }

    /// Adds the line for a call that got no response.
    fn on_response_lost(&mut self, call: &RecordedCall, at: f64) {
        let Some(from) = call.calling_node() else { return };
        let text = format!("{} of {}: no answer", call.request_text(), call.to);
        let data = members! { kind: "passes", call: &*text, peer: call.to, words: "" };
        self.push_line(at, from, &format!("{from} {text}"), data);
    }
}

/// Returns the term of a vote request, or 0 if the first parameter is not a valid term.
fn requested_term(call: &RecordedCall) -> u64 {
    if let Some(Value::Int(term)) = call.request.params.first() { u64::try_from(*term).unwrap_or_default() } else { 0 }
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
