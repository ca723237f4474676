//! Adds the likely reason to a [`Problem`]. "No vote request reaches another node" does not tell a student where to
//! look, but an exception that the node has printed does, and so does a wrong address.

use raft_lab::types::NodeId;

use super::description::Problem;
use super::run::Run;
use crate::exam::student::history::{Caller, NodeState, RUN_START, RecordedException, UnknownHostLookup};
use crate::exam::student::rules::EvidenceLine;
use crate::exam::student::traceback::{PrintedException, is_network_error};

/// A call up to this many seconds before a host lookup may belong to the same loop over the nodes.
const SAME_LOOP_WINDOW: f64 = 1.0;

// Each rule has two lines: a requirement of the assignment, and a hint in the form of a question.
const RULE_NO_EXCEPTION: &str = "A node keeps its timers running, and answers each call.
  An exception skips the code after it, and ends its thread unless it is caught. Why does that line raise one?";
pub const RULE_TOLERATE_CRASHES: &str = "Nodes may go offline at any time, and the others continue.
  A call to a stopped node raises an exception. What does the calling thread do next?";
const RULE_ADDRESSES: &str = "A node reaches the others at http://node_1:1234 to http://node_3:1234.
  Which URL does ServerProxy get?";

impl Problem {
    /// For the problem that a call has not been made. Adds a wrong address or an exception, if there is one.
    pub(super) fn with_reason_for_missing_call(mut self, run: &Run) -> Problem {
        // A wrong address explains a network error, but no other exception.
        let exception = most_serious_exception(run, self.node);
        if exception.is_some_and(|recorded| !is_network_error(recorded.exception.summary())) {
            return self.with_printed_exception(run);
        }
        let Some(wrong_address) = describe_wrong_address(run) else { return self.with_printed_exception(run) };

        self.rule = RULE_ADDRESSES;
        self.text.push_str(&format!("; {wrong_address}"));
        if let Some(recorded) = exception {
            self.evidence.push(exception_line(recorded));
        }
        self
    }

    /// If [`most_serious_exception`] finds an exception, adds it to the text and the evidence, and replaces the
    /// problem's rule by the rule for that exception.
    pub(super) fn with_printed_exception(mut self, run: &Run) -> Problem {
        let Some(recorded) = most_serious_exception(run, self.node) else { return self };

        let summary = recorded.exception.summary();
        self.rule = rule_for_exception(summary);
        self.text.push_str(&format!("; the code raises {summary}"));
        self.detail = summary.to_string();
        self.evidence.push(exception_line(recorded));
        self
    }
}

fn describe_wrong_address(run: &Run) -> Option<String> {
    let history = run.history;
    if let Some(UnknownHostLookup { at, node, host }) = &history.unknown_host {
        // An unknown host is harmless if the node has stopped, or if it reaches the others too. For example, a loop
        // over `range(4)` calls node_0, and then the real nodes.
        let is_serving = matches!(history.nodes.get(node), Some(NodeState::Listening(_)));
        let reaches_others = history.peer_calls((at - SAME_LOOP_WINDOW)..).any(|call| call.from == Caller::Node(*node));
        if is_serving && !reaches_others {
            return Some(format!("{node} looks for the unknown host {host}"));
        }
    }

    if let Some(warning) = &history.wrong_port_warning {
        return Some(warning.clone());
    }

    if history.peer_calls(RUN_START..).next().is_some() {
        return None;
    }
    let call_to_itself = history.calls.iter().find(|call| call.from == Caller::Node(call.to))?;
    Some(format!("{} calls only itself", call_to_itself.to))
}

/// Searches the exceptions of `node`, or of all running nodes if `node` is `None`. Considers only those printed since a
/// node's last start, and ignores caught network errors.
fn most_serious_exception<'a>(run: &Run<'a>, node: Option<NodeId>) -> Option<&'a RecordedException> {
    let exceptions = run.history.exceptions.iter().filter(|recorded| match node {
        // This node may have stopped since, because the exception may be the reason why it has exited.
        Some(node) => node == recorded.node && run.has_started_by(node, recorded.at),
        None => run.has_run_since(recorded.node, recorded.at),
    });
    // Of equally serious exceptions, `max_by_key` returns the latest.
    let most_serious = exceptions.max_by_key(|recorded| Severity::of(&recorded.exception))?;

    // A correct node may print the network errors that it catches.
    if Severity::of(&most_serious.exception) == Severity::CaughtNetworkError { None } else { Some(most_serious) }
}

fn exception_line(recorded: &RecordedException) -> EvidenceLine {
    EvidenceLine::printed(recorded.at, recorded.node, &recorded.exception.text)
}

pub fn rule_for_exception(summary: &str) -> &'static str {
    if is_network_error(summary) { RULE_TOLERATE_CRASHES } else { RULE_NO_EXCEPTION }
}

/// How serious a printed exception is, from least to most. An uncaught exception ends its thread.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    CaughtNetworkError,
    CaughtOther,
    UncaughtNetworkError,
    UncaughtOther,
}

impl Severity {
    fn of(exception: &PrintedException) -> Severity {
        if is_network_error(&exception.text) {
            if exception.ends_thread { Severity::UncaughtNetworkError } else { Severity::CaughtNetworkError }
        } else if exception.ends_thread {
            Severity::UncaughtOther
        } else {
            Severity::CaughtOther
        }
    }
}
