//! Checks that a student's nodes start, and diagnoses common reasons why they do not.
//!
//! A failure includes a script that reproduces it. In a script, `lab 3` starts three nodes, and `see leader` asserts
//! that there is a leader.

use std::fs;
use std::path::Path;

use raft_lab::text::plain;

use super::directory::obstacle;
use super::problem::Problem;
use super::result::{CheckError, CheckResult, fail, inconclusive};
use super::trial::Trial;
use crate::exam::student::history::{Caller, NodeState};
use crate::exam::student::rules::{RULE_SERVE_ON_PORT, STDLIB_ONLY_HINT};
use crate::exam::student::world::World;

/// The time that a node may take to start serving, in seconds on its own virtual clock.
const STARTUP_TIMEOUT: f64 = 15.0;
// Each rule has two lines: a requirement of the course assignment, and a hint in the form of a question.
const RULE_ONE_FILE: &str = "The node is one Python file.
  Is it in an archive, or does its name not end with .py?";

const RULE_ACCEPT_CONNECTIONS: &str =
    "Each node serves is_leader() by XML-RPC, on port 1234 of every address (0.0.0.0).
  Which thread calls serve_forever()? Is it started, and does a loop or a sleep come before that call?";

/// Checks that each node starts and replies to `is_leader()`.
pub fn check_nodes_start(world: &mut World) -> CheckResult {
    if let Some(reason) = obstacle(&world.file) {
        return inconclusive(reason);
    }
    // The path is a directory only if `submissions.rs` found no Python file in the student's directory.
    if world.file.is_dir() {
        return fail(RULE_ONE_FILE, "the folder holds no Python file".to_string(), Vec::new(), Vec::new());
    }
    let hint = diagnose_startup(world, "");
    match (Trial::start(world, &[]).and_then(|mut trial| wait_until_serving(&mut trial)), hint) {
        // Prefer the hint to an inconclusive result. For example, a program for a different assignment may use a
        // feature that the simulator does not support. The hint then names the real problem.
        (Err(CheckError::Inconclusive(..)), Some(message)) => {
            fail(RULE_SERVE_ON_PORT, message, Vec::new(), vec!["lab 3".to_string()])
        }
        (result, _) => result,
    }
}

/// Starts three nodes and executes `setup_commands`, such as `crash 3`. Then waits until all running nodes answer
/// calls. If they do not, the result is inconclusive, because [`check_nodes_start`] reports that failure.
pub fn start_serving_nodes<'a>(world: &'a mut World, setup_commands: &[&str]) -> Result<Trial<'a>, CheckError> {
    let mut trial = Trial::start(world, setup_commands)?;
    wait_until_serving(&mut trial).map_err(|error| error.into_inconclusive(""))?;
    Ok(trial)
}

/// Waits until all running nodes answer `is_leader()`.
pub fn wait_until_serving(trial: &mut Trial) -> CheckResult {
    let unresponsive_node =
        |trial: &Trial| trial.active_nodes().into_iter().find(|node| trial.latest_leader_poll(*node).is_none());
    trial.wait_until(STARTUP_TIMEOUT, |trial| unresponsive_node(trial).is_none() || trial.exited_node().is_some())?;
    let localhost_violation =
        trial.active_nodes().into_iter().find_map(|node| trial.world.history.check_localhost_only(node));
    if let Some(violation) = localhost_violation {
        return trial.fail_with_violation(violation);
    }
    let Some(node) = trial.exited_node().or_else(|| unresponsive_node(trial)) else {
        return Ok("each node answers is_leader()".to_string());
    };
    let accepts_connections = trial.world.node(node).has_accepted_connection;
    let history = &trial.world.history;
    let last_request = history.calls.iter().rev().find(|call| call.to == node && call.from == Caller::Examiner);
    let (rule, problem) = match history.nodes.get(&node) {
        None | Some(NodeState::Stopped) => (RULE_SERVE_ON_PORT, "exits unexpectedly"),
        Some(NodeState::Starting) if let Some(port) = trial.world.any_tcp_port(node) => {
            return inconclusive(format!("{node} listens on port {port}; the assignment requires 1234"));
        }
        Some(NodeState::Starting) => (RULE_SERVE_ON_PORT, "does not answer is_leader(): port 1234 is not open"),
        _ if !accepts_connections => {
            (RULE_ACCEPT_CONNECTIONS, "does not answer is_leader(): port 1234 is open, but accepts no connection")
        }
        _ if let Some(Problem { rule, text, evidence, .. }) = last_request.and_then(Problem::of_call) => {
            let hint = diagnose_startup(trial.world, "").map_or(String::new(), |hint| format!(": {hint}"));
            return trial.fail(rule, text + &hint, evidence, "see leader");
        }
        _ => (RULE_SERVE_ON_PORT, "does not answer is_leader()"),
    };
    let exception = trial.find_last_exception(|source| source == node).map(|(_, _, exception)| plain(&exception.text));
    let hint = diagnose_startup(trial.world, exception.as_deref().unwrap_or_default());
    // Show the node's last output line only if the node has exited, because the line may then explain why.
    let last_line = trial.last_printed_line(node).filter(|_| trial.exited_node().is_some());
    let evidence =
        last_request.map(|call| call.evidence_line("")).into_iter().chain(last_line).filter(|_| exception.is_none());
    let message = format!("{node} {problem}{}", hint.map_or(String::new(), |hint| format!(": {hint}")));
    trial.fail(rule, message, evidence.collect(), "see leader")
}

/// Returns a hint about why the file does not run, based on its source code and on `exception`. `exception` has the
/// form `SyntaxError …`, or is empty if the node raised none.
fn diagnose_startup(world: &World, exception: &str) -> Option<String> {
    let source = fs::read(&world.file).ok()?;
    let source = String::from_utf8_lossy(&source);
    let required_methods = ["is_leader", "request_vote", "heartbeat", "leader_receive_log"];
    let syntax_errors = ["SyntaxError", "IndentationError", "TabError"];
    if source.trim_start().starts_with('{') && source.contains("\"cells\"") {
        Some("the file is a notebook. Export it as a Python script".to_string())
    } else if syntax_errors.iter().any(|error| exception.starts_with(error)) {
        Some(format!("Python {} cannot read the file", world.python.version))
    } else if let Some(name) = missing_file(exception).filter(|name| world.file.with_file_name(name).exists()) {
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

/// Extracts `name` from `FileNotFoundError (line 3): [Errno 2] No such file or directory: 'dir/name'`.
fn missing_file(exception: &str) -> Option<String> {
    let path = exception.strip_prefix("FileNotFoundError")?.split('\'').nth(1)?;
    Some(Path::new(path).file_name()?.to_str()?.to_string())
}
