//! Checks that a student's nodes start, and diagnoses common reasons why they do not.
//!
//! A node is *serving* once it answers `is_leader()`, which the exam calls on each node periodically.
//! [`NodeState::Listening`] means less: only that the node's port is open.
//!
//! A check controls the nodes through a [`Trial`]. A failure includes a script that reproduces it. In a script, `lab 3`
//! starts three nodes, and `see leader` asserts that there is a leader. That assertion ends the script for nodes that
//! do not serve, because a node cannot count as the leader until it answers `is_leader()`.

use std::path::Path;

use raft_lab::text::escape_free_text;
use raft_lab::types::NodeId;

use super::directory::unreadable_reason;
use super::problem::Problem;
use super::result::{CheckError, CheckResult, fail, inconclusive};
use super::trial::Trial;
use crate::exam::student::history::{Caller, NodeState, RecordedCall};
use crate::exam::student::rules::{RULE_SERVE_ON_PORT, STDLIB_ONLY_HINT};
use crate::exam::student::source::read_source;
use crate::exam::student::world::World;

/// The time that a node may take to start serving, in seconds on its own virtual clock.
const STARTUP_TIMEOUT_SECS: f64 = 15.0;
/// Makes [`diagnose_startup`] look at the source code only.
const NO_EXCEPTION: &str = "";

// Each rule has two lines: a requirement of the course assignment, and a hint in the form of a question.
const RULE_ONE_FILE: &str = "The node is one Python file.
  Is it in an archive, or does its name not end with .py?";
const RULE_ACCEPT_CONNECTIONS: &str =
    "Each node serves is_leader() by XML-RPC, on port 1234 of every address (0.0.0.0).
  Which thread calls serve_forever()? Is it started, and does a loop or a sleep come before that call?";
const RULE_NO_INPUT: &str = "A node gets no keyboard input. Its number is sys.argv[1].
  Why does it call input()?";

/// Checks that each node starts and replies to `is_leader()`.
pub fn check_nodes_start(world: &mut World) -> CheckResult {
    // An archive or an unreadable file cannot be tested.
    if let Some(reason) = unreadable_reason(&world.file) {
        return inconclusive(reason, "");
    }
    // The path is a directory only if `submissions.rs` found no Python file in the student's directory.
    if world.file.is_dir() {
        let no_script = Vec::new();
        return fail(RULE_ONE_FILE, "the folder holds no Python file".to_string(), Vec::new(), no_script);
    }

    // A file that is correct for a newer Python can fail in any way, so each failure names the version.
    let mut result = run_until_serving(world);
    if let Err(CheckError::Fail(failure)) = &mut result {
        failure.message = format!("with Python {}, {}", world.python.version, failure.message);
    }
    result
}

fn run_until_serving(world: &mut World) -> CheckResult {
    let source_diagnosis = diagnose_startup(world, NO_EXCEPTION);
    let result = Trial::start(world, &[]).and_then(|mut trial| wait_until_serving(&mut trial));

    match (result, source_diagnosis) {
        (Ok(()), _) => Ok("each node answers is_leader()".to_string()),
        // Prefer the diagnosis to an inconclusive result. For example, a program for a different assignment may use a
        // feature that the simulator does not support. The diagnosis then names the real problem.
        (Err(CheckError::Inconclusive { .. }), Some(diagnosis)) => {
            let script = vec!["lab 3".to_string()];
            fail(RULE_SERVE_ON_PORT, diagnosis, Vec::new(), script)
        }
        (Err(error), _) => Err(error),
    }
}

/// Starts three nodes and executes `setup_commands`, such as `crash 3`. Then waits until all running nodes answer
/// calls. If they do not, the result is inconclusive, because [`check_nodes_start`] reports that failure.
pub fn start_serving_nodes<'a>(world: &'a mut World, setup_commands: &[&str]) -> Result<Trial<'a>, CheckError> {
    let mut trial = Trial::start(world, setup_commands)?;
    wait_until_serving(&mut trial).map_err(|error| error.into_inconclusive(""))?;
    Ok(trial)
}

/// Waits until all running nodes answer `is_leader()`. Fails if a node does not, or listens only on localhost.
pub fn wait_until_serving(trial: &mut Trial) -> Result<(), CheckError> {
    trial.wait_until(STARTUP_TIMEOUT_SECS, |trial| {
        unresponsive_node(trial).is_none() || trial.exited_node().is_some()
    })?;

    for node in trial.active_nodes() {
        if let Some(violation) = trial.world.history.check_localhost_only(node) {
            return trial.fail_with_violation(violation);
        }
    }

    if let Some(node) = trial.exited_node() {
        return explain_why_not_serving(trial, node);
    }
    match unresponsive_node(trial) {
        Some(node) => explain_why_not_serving(trial, node),
        None => Ok(()),
    }
}

fn unresponsive_node(trial: &Trial) -> Option<NodeId> {
    trial.active_nodes().into_iter().find(|node| trial.latest_leader_poll(*node).is_none())
}

/// Returns an error that names the first step that `node` has not completed: keep running, open port 1234, accept a
/// connection, answer the call.
fn explain_why_not_serving(trial: &mut Trial, node: NodeId) -> Result<(), CheckError> {
    let accepts_connections = trial.world.node_or_default(node).has_accepted_connection;

    match trial.world.history.nodes.get(&node) {
        None | Some(NodeState::Stopped) => fail_with_symptom(trial, node, RULE_SERVE_ON_PORT, "exits unexpectedly"),
        Some(NodeState::Starting) => {
            if let Some(port) = trial.world.any_tcp_port(node) {
                return inconclusive(format!("{node} listens on port {port}; the assignment requires 1234"), "");
            }
            fail_with_symptom(trial, node, RULE_SERVE_ON_PORT, "does not answer is_leader(): port 1234 is not open")
        }
        Some(NodeState::Listening(_) | NodeState::LocalhostOnly | NodeState::Stub(_)) => {
            if !accepts_connections {
                let symptom = "does not answer is_leader(): port 1234 is open, but accepts no connection";
                return fail_with_symptom(trial, node, RULE_ACCEPT_CONNECTIONS, symptom);
            }
            // The call may have reached the node, and raised an exception there.
            if let Some(problem) = last_exam_call(trial, node).and_then(Problem::from_failed_call) {
                let message = with_diagnosis(problem.text, trial.world, NO_EXCEPTION);
                return trial.fail(problem.rule, message, problem.evidence, "see leader");
            }
            fail_with_symptom(trial, node, RULE_SERVE_ON_PORT, "does not answer is_leader()")
        }
    }
}

fn last_exam_call<'a>(trial: &'a Trial, node: NodeId) -> Option<&'a RecordedCall> {
    trial.world.history.calls.iter().rfind(|call| call.to == node && call.from == Caller::Examiner)
}

/// Fails with the message "`node` `symptom`", followed by a diagnosis if there is one.
fn fail_with_symptom(trial: &mut Trial, node: NodeId, rule: &'static str, symptom: &str) -> Result<(), CheckError> {
    let exception = trial.find_last_exception(|source| source == node);
    let exception = escape_free_text(exception.map_or(NO_EXCEPTION, |last| &last.exception.text));
    let message = with_diagnosis(format!("{node} {symptom}"), trial.world, &exception);

    // `input()` raises this in the exam and in a container, but works in the student's terminal.
    let rule = if exception.contains("EOF when reading") { RULE_NO_INPUT } else { rule };

    // `Trial::fail` adds the last exception to the evidence. Without one, show the last call instead.
    let mut evidence = Vec::new();
    if exception.is_empty() {
        evidence.extend(last_exam_call(trial, node).map(|call| call.evidence_line()));
        // If the node has exited, its last output line may explain why.
        if trial.exited_node().is_some() {
            evidence.extend(trial.last_printed_line(node));
        }
    }
    trial.fail(rule, message, evidence, "see leader")
}

fn with_diagnosis(message: String, world: &World, exception: &str) -> String {
    match diagnose_startup(world, exception) {
        Some(diagnosis) => format!("{message}: {diagnosis}"),
        None => message,
    }
}

/// Returns a likely reason why the file does not run, based on its source code and on the exception that the node has
/// raised, such as `SyntaxError …`.
fn diagnose_startup(world: &World, exception: &str) -> Option<String> {
    let source = read_source(&world.file).ok()?;
    let source = String::from_utf8_lossy(&source);
    let required_methods = ["is_leader", "request_vote", "heartbeat", "leader_receive_log"];
    let syntax_errors = ["SyntaxError", "IndentationError", "TabError"];

    if source.trim_start().starts_with('{') && source.contains("\"cells\"") {
        Some("the file is a notebook. Export it as a Python script".to_string())
    } else if syntax_errors.iter().any(|error| exception.starts_with(error)) {
        Some("the file has a syntax error".to_string())
    } else if let Some(name) = needed_neighbour_file(world, exception) {
        Some(format!("the assignment allows only one file, but the node needs {name}"))
    } else if exception.starts_with("ModuleNotFoundError") {
        Some(STDLIB_ONLY_HINT.to_string())
    } else if source.trim().is_empty() {
        Some("the file is empty".to_string())
    } else if !required_methods.iter().any(|method| source.contains(method)) {
        Some("the file has none of the assignment's four calls. Is it for another assignment?".to_string())
    } else {
        None
    }
}

/// Returns the name of a file that the node has not found, although it lies next to the student's file. The exception
/// looks like `FileNotFoundError (line 3): [Errno 2] No such file or directory: 'dir/name'`.
fn needed_neighbour_file<'a>(world: &World, exception: &'a str) -> Option<&'a str> {
    let path = exception.strip_prefix("FileNotFoundError")?.split('\'').nth(1)?;
    let name = Path::new(path).file_name()?.to_str()?;
    if world.file.with_file_name(name).exists() { Some(name) } else { None }
}
