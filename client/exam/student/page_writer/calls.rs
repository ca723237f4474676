//! Shows the calls of a student's nodes on the web page.
//!
//! A call usually gets two lines, with an arrow from the first to the second:
//!
//! ```text
//! node_1 request_vote(5, 1)           in the caller's lane
//! node_2 request_vote(5, 1) = True    in the callee's lane
//! ```
//!
//! A student's node does not report its role or its term, so both are inferred from the calls.
//!
//! The page's JavaScript defines the JSON members of a line:
//! - `kind` is the type of the line, and `call` is the text to display.
//! - `words` is the client's string that the call carries, or empty.
//! - `peer` is the number of the other node, or 0 for the client. `yes` is true if the call has succeeded.
//! - `shows` and `needs` are lists of keys. An arrow leads from a key in `shows` to each matching key in `needs`.

use raft_lab::http::xml_rpc::Value;
use raft_lab::text::{quote, truncate_chars};
use raft_lab::types::NodeId;

use super::{CANDIDATE, FOLLOWER, LEADER, PageWriter, RepeatKind};
use crate::exam::student::history::{Caller, LineRef, RecordedCall};
use crate::json::members;
use crate::page::causes::{append_request_key, cause_key};
use crate::page::details::millis_of_day;
use crate::page::note::{self, WriteState};

/// The maximum length of [`PageWriter::appended_strings`].
const MAX_TRACKED_STRINGS: usize = 100;
const MAX_SHOWN_STRING_CHARS: usize = 120;
/// Repeated requests share one line. Arrows lead from that line to the responses to the requests within this period.
const RESPONSE_ARROW_MILLIS: u64 = 60_000;

impl PageWriter {
    pub(super) fn on_call_started(&mut self, call: &RecordedCall) {
        if let Some(text) = call.appended_text() {
            self.track_appended_string(text);
        }
        if self.needs_client_line(call) {
            self.push_client_line(call, WriteState::Pending);
        }
        if let Some(caller) = call.calling_node()
            && !call.is_leader_poll()
        {
            self.push_request_line(caller, call);
        }
    }

    pub(super) fn on_call_ended(&mut self, call: &RecordedCall) {
        let LineRef { at, text, .. } = call.response_line();
        let has_raised_exception = call.exception_message().is_some();
        if has_raised_exception {
            if !self.is_repeat(at, call.to, RepeatKind::ErrorResponse, &text) {
                self.remember_shown(at, call.to, RepeatKind::ErrorResponse, &text);
                self.push_response_line(call);
            }
        } else if call.is_leader_poll() {
            // `is_leader()` is polled every second, so show the reply only when the node becomes the leader.
            if call.returned_truthy() {
                self.announce_if_new_leader(at, call.to, &text);
            }
        } else if call.calling_node().is_some() && call.response.is_none() {
            self.push_no_response_line(at, call);
        } else {
            self.push_response_line(call);
        }

        if self.needs_client_line(call) {
            self.push_client_line(call, append_outcome(call));
        }
    }

    fn track_appended_string(&mut self, text: &str) {
        self.appended_strings.push(text.to_string());
        if self.appended_strings.len() > MAX_TRACKED_STRINGS {
            self.appended_strings.remove(0);
        }
    }

    /// In real time, the web server adds the client's lines itself.
    fn needs_client_line(&self, call: &RecordedCall) -> bool {
        call.from == Caller::Client && self.is_virtual_time()
    }

    /// Shows the client's request to append a string, and its outcome so far.
    fn push_client_line(&mut self, call: &RecordedCall, outcome: WriteState) {
        let Some(text) = call.appended_text() else { return };
        let quoted_string = quote(&truncate_chars(text, MAX_SHOWN_STRING_CHARS));
        self.lines.push(note::line_for_write(self.last_line_time, &quoted_string, outcome));
    }

    /// Shows a request in the caller's lane, and updates the role of that lane.
    fn push_request_line(&mut self, from: NodeId, call: &RecordedCall) {
        let LineRef { at, text, .. } = call.request_line(from);
        if self.is_repeat(at, from, RepeatKind::Call, &text) {
            return;
        }
        self.remember_shown(at, from, RepeatKind::Call, &text);

        if call.is_vote_request() {
            let lane = self.lane_mut(from);
            lane.role = CANDIDATE;
            lane.term = lane.term.max(requested_term(call));
        } else if call.is_leader_only_call() {
            self.announce_if_new_leader(at, from, &format!("{from} leads"));
        }

        // Arrows lead from this line to the responses, and to this line from the client's request for the string.
        let quoted_string = self.quote_carried_string(call);
        let sent_at_millis = millis_of_day(self.wall_time(at));
        let shows = vec![cause_key(&text, sent_at_millis, sent_at_millis + RESPONSE_ARROW_MILLIS)];
        let needs = if quoted_string.is_empty() { Vec::new() } else { vec![append_request_key(&quoted_string)] };
        let data = members! {
            kind: request_kind(call, &quoted_string),
            call: call.request_text().as_str(),
            words: quoted_string.as_str(),
            // A candidate starts with its own vote. The page ignores this member for other requests.
            votes: 1,
            shows: shows,
            needs: needs,
        };
        self.push_line(at, from, &text, data);
    }

    /// Shows a response in the callee's lane, and updates the role of that lane.
    fn push_response_line(&mut self, call: &RecordedCall) {
        self.update_callee_lane(call);

        let quoted_string = self.quote_carried_string(call);
        let kind = response_kind(call, &quoted_string);
        let data = match call.calling_node() {
            // Another node has called, so the arrow starts at its request. Any value but False counts as success.
            Some(from) => members! {
                kind: kind,
                call: call.response_text().as_str(),
                peer: from.0,
                words: quoted_string.as_str(),
                yes: call.is_accepted(),
                needs: vec![self.cause_at(&call.request_line(from).text, call.at)],
            },
            // The call came from the client, so the arrow starts at the client's `append` line. As in
            // `append_outcome`, only a truthy value counts as success.
            None => members! {
                kind: kind,
                call: format!("{} = {}", call.request_text(), call.response_text()).as_str(),
                peer: 0_u64,
                words: quoted_string.as_str(),
                yes: call.returned_truthy(),
                needs: vec![append_request_key(&quoted_string)],
            },
        };

        let LineRef { at, text, .. } = call.response_line();
        self.push_line(at, call.to, &text, data);
    }

    /// Shows a missing response in the caller's lane, because the callee may be down.
    pub(super) fn push_no_response_line(&mut self, at: f64, call: &RecordedCall) {
        let Some(from) = call.calling_node() else { return };
        let text = format!("{} of {}: no answer", call.request_text(), call.to);
        // To the page, the kind `passes` with a `peer` means that the peer has not replied.
        let data = members! { kind: "passes", call: text.as_str(), peer: call.to, words: "" };
        self.push_line(at, from, &format!("{from} {text}"), data);
    }

    /// Shows the callee as a follower if it has granted its vote, or has accepted the call of a leader.
    fn update_callee_lane(&mut self, call: &RecordedCall) {
        let lane = self.lane_mut(call.to);
        if call.is_vote_request() && call.returned_truthy() {
            lane.role = FOLLOWER;
            lane.term = lane.term.max(requested_term(call));
        } else if call.calling_node().is_some() && call.is_leader_only_call() && call.is_accepted() {
            lane.role = FOLLOWER;
        }
    }

    /// Unless the lane already shows a leader, changes its role, and adds the line `text`.
    fn announce_if_new_leader(&mut self, at: f64, node: NodeId, text: &str) {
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
        quote(&truncate_chars(longest, MAX_SHOWN_STRING_CHARS))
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
fn append_outcome(call: &RecordedCall) -> WriteState {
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
