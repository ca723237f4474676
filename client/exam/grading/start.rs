//! Checks that the nodes start, and diagnoses common reasons why they do not.

use std::fs;
use std::path::Path;

use super::result::{CheckResult, Objection, fail, unknown};
use super::submissions::is_zip;
use super::trial::Trial;
use crate::exam::student::history::{Exchange, NodeState, Who};
use crate::exam::student::rules::{ONLY_PYTHON, STARTS};
use crate::exam::student::world::World;

/// How many seconds a node may take until it serves, by its own clock.
const SERVES: f64 = 15.0;
const HANDED_IN: &str = "The node is one Python file.
  Is it in an archive, or does its name not end with .py?";

const ACCEPTS: &str = "Each node serves is_leader() by XML-RPC, on port 1234 of every address (0.0.0.0).
  Which thread calls serve_forever()? Is it started, and does a loop or a sleep come before that call?";

pub fn starts(world: &mut World) -> CheckResult {
    // If a student's folder has no Python file, `submissions` lists the folder itself.
    if world.file.is_dir() {
        return fail(HANDED_IN, "the folder holds no Python file".to_string(), Vec::new(), Vec::new());
    }
    if is_zip(&world.file) {
        return unknown("handed in as .zip: unpack it");
    }
    let hint = hint(world, "");
    match (Trial::begin(world, &[]).and_then(|mut trial| serves(&mut trial)), hint) {
        // A file that is no node may do something that the held world does not allow. Then the hint is the better
        // reason.
        (Err(Objection::Unknown(_)), Some(what)) => fail(STARTS, what, Vec::new(), vec!["lab 3".to_string()]),
        (verdict, _) => verdict,
    }
}

/// Starts three nodes, carries out these lines of a story, and waits until the running nodes serve.
pub fn serving<'a>(world: &'a mut World, lines: &[&str]) -> Result<Trial<'a>, Objection> {
    let mut trial = Trial::begin(world, lines)?;
    match serves(&mut trial) {
        Err(Objection::Fail(_)) => unknown("a node does not start"),
        verdict => verdict.map(|_| trial),
    }
}

/// Waits until all running nodes answer `is_leader()`.
pub fn serves(trial: &mut Trial) -> CheckResult {
    let silent = |trial: &Trial| trial.nodes().into_iter().find(|node| trial.leader_answer(*node).is_none());
    trial.wait(SERVES, |trial| silent(trial).is_none() || trial.ended().is_some())?;
    let hidden = trial.nodes().into_iter().find_map(|node| trial.world.history.hidden(node));
    if let Some(found) = hidden {
        return trial.fail(found.rule, found.what, found.proof, "");
    }
    let Some(node) = trial.ended().or_else(|| silent(trial)) else {
        return Ok("each node answers is_leader()".to_string());
    };
    let accepts = trial.world.node(node).accepts;
    let history = &trial.world.history;
    let asked = history.calls.iter().rev().find(|call| call.to == node && call.from == Who::Examiner);
    let (rule, does) = match history.nodes.get(&node) {
        None | Some(NodeState::Stopped) => (STARTS, "exits unexpectedly"),
        Some(NodeState::Starting) if let Some(port) = trial.world.port(node) => {
            return unknown(format!("{node} listens on port {port}; the lab requires 1234"));
        }
        Some(NodeState::Starting) => (STARTS, "does not answer is_leader(): it never opens port 1234"),
        _ if !accepts => (ACCEPTS, "does not answer is_leader(): port 1234 is open, but nothing calls serve_forever()"),
        _ if asked.is_some_and(Exchange::returned_nothing) => {
            (STARTS, "returns nothing from is_leader(): it must return True or False")
        }
        _ => (STARTS, "does not answer is_leader()"),
    };
    let exception = trial.exception(|own| own == node);
    let hint = hint(trial.world, exception.as_ref().map_or("", |step| &step.text));
    // The last line of a node may say why it has ended. That of a running node is about something else.
    let last_line = trial.last_line(node).filter(|_| trial.ended().is_some());
    let proof = asked.map(|call| call.proof_line("")).into_iter().chain(last_line).filter(|_| exception.is_none());
    let what = format!("{node} {does}{}", hint.map_or(String::new(), |hint| format!(": {hint}")));
    trial.fail(rule, what, proof.collect(), "see leader")
}

/// Why the file does not run, if the file itself or the printed exception shows it.
fn hint(world: &World, exception: &str) -> Option<String> {
    let text = fs::read(&world.file).ok()?;
    let (text, exception) = (String::from_utf8_lossy(&text), exception.split_once(" prints: ").unwrap_or_default().1);
    let calls = ["is_leader", "request_vote", "heartbeat", "leader_receive_log"];
    let errors = ["SyntaxError", "IndentationError", "TabError"];
    if text.trim_start().starts_with('{') && text.contains("\"cells\"") {
        Some("the file is a notebook. Export it as a Python script".to_string())
    } else if errors.iter().any(|error| exception.starts_with(error)) {
        Some(format!("Python {} cannot read the file", world.python.version))
    } else if let Some(name) = missing_file(exception).filter(|name| world.file.with_file_name(name).exists()) {
        Some(format!("the lab allows only one file, but the node needs {name}"))
    } else if exception.starts_with("ModuleNotFoundError") {
        Some(ONLY_PYTHON.to_string())
    } else if !calls.iter().any(|call| text.contains(call)) {
        Some("the file has none of the lab's four calls. Is it for another lab?".to_string())
    } else {
        None
    }
}

/// The name in `FileNotFoundError (line 3): [Errno 2] No such file or directory: 'folder/name'`.
fn missing_file(exception: &str) -> Option<String> {
    let path = exception.strip_prefix("FileNotFoundError")?.split('\'').nth(1)?;
    Some(Path::new(path).file_name()?.to_str()?.to_string())
}
