//! `client cluster FILE.py`: runs a student's Python file as three nodes in real time, and serves a web page that shows
//! the calls between them.

mod student_nodes;

use std::fs;
use std::path::{self, Path};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex};

use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;

use crate::exam::student::ALL_NODES;
use crate::exam::student::network::Network;
use crate::exam::student::output::OutputReader;
use crate::exam::student::page_writer::{PageWriter, verdict_json};
use crate::exam::student::processes::{Processes, Python};
use crate::net::console::{self, ConsoleCommand};
use crate::page::tape::Tape;
use crate::server;
use crate::terminal::json::Json;
use crate::terminal::options::Arguments;
use crate::terminal::output::{Failure, print, repeat_on_terminal};
use crate::terminal::palette;
use student_nodes::{PAGE_UPDATE_INTERVAL, StudentNodes};

/// The number of page updates between two checks for violations of Raft's rules.
const PAGE_UPDATES_PER_RULE_CHECK: u32 = 20;

/// A rule violation that has already been reported.
struct KnownViolation {
    /// The time of detection, in seconds since the cluster started.
    found_at: f64,
    message: String,
    page_json: Json,
}

pub fn run_cluster(file: &str, arguments: &Arguments) -> Result<(), Failure> {
    let usage_error = |error| Failure::Usage(format!("{file}: {error}"));
    let path = path::absolute(file).and_then(|path| fs::read(&path).map(|_| path)).map_err(usage_error)?;
    let (use_colours, python) = (palette::parse_color_flag(arguments)?, Python::require("cluster FILE")?);
    let (quit_sender, quit_receiver) = sync_channel(1);
    let quit_on_error = quit_sender.clone();
    // `line` is `None` when the node has exited. If printing fails, for example on a closed pipe, the client quits.
    let print_output = move |node: NodeId, line: Option<&str>| {
        let prefix = format!("{node}  |");
        let prefix = if use_colours { palette::paint(node, &prefix) } else { prefix };
        let exit_message =
            || format!("client  | {node} has exited; type start {} to reload the file and restart it\n", node.0);
        if print(&line.map_or_else(exit_message, |line| format!("{prefix} {line}\n"))).is_err() {
            let _ = quit_on_error.try_send(());
        }
    };
    let (network, output) = (Network::open()?, OutputReader::new(Box::new(print_output)));
    let source_path = path.clone();
    let processes = Arc::new(Mutex::new(Processes::new(&python, path, &network, &Arc::new(output))?));
    let (nodes, cluster) = (StudentNodes { network, processes }, Cluster::of_size(3).map_err(Failure::Usage)?);
    let (nodes_for_page, success_message) =
        (nodes.clone(), |_| "restarted with the current version of the file".to_string());
    let start_node = Box::new(move |node| {
        nodes_for_page.start(&[node], &[]).map(success_message).map_err(|error| error.message().to_string())
    });
    let page = server::serve_cluster(&cluster, arguments, start_node, Box::new(nodes.clone()))?;
    let help = format!(
        "client  | commands to type here: stop 1 (kill node 1), start 1 (reload the file and restart it), quit
client  | the page of this run, for a browser: {}\n",
        page.address
    );
    let version = &python.version;
    let banner =
        format!("client  | Python {version} runs {file} unchanged, as three nodes, with your permissions\n{help}");
    print_message(&banner)?;
    nodes.start(&ALL_NODES, &[])?;
    let nodes_for_console = nodes.clone();
    // The handler returns true to keep reading commands, and false to stop.
    console::listen(move |command| match command {
        ConsoleCommand::Quit => quit_sender.send(()).is_err(),
        ConsoleCommand::Eof => false,
        ConsoleCommand::Stop(node) if nodes_for_console.network.is_running(node) => {
            nodes_for_console.processes().stop(node);
            true
        }
        ConsoleCommand::Start(node) if ALL_NODES.contains(&node) => match nodes_for_console.start(&[node], &[]) {
            Ok(()) => true,
            Err(error) => print_message(&format!("client  | {}\n", error.message())).is_ok(),
        },
        _ => print_message(&help).is_ok(),
    })?;
    monitor_until_quit(&nodes, &source_path, &page.tape, &quit_receiver)
}

/// Prints a message for the user, who must see it even if standard output is redirected.
fn print_message(text: &str) -> Result<(), Failure> {
    repeat_on_terminal(text);
    print(text)
}

/// Runs until the user quits. Sends the nodes' calls and any rule violations to the web page, which reads them from
/// `tape`. Also prints the violations to the terminal.
fn monitor_until_quit(
    nodes: &StudentNodes,
    file: &Path,
    tape: &Tape,
    quit_receiver: &Receiver<()>,
) -> Result<(), Failure> {
    let mut page_writer = PageWriter::new(nodes.network.clock.started_at());
    let mut known_violations: Vec<KnownViolation> = Vec::new();
    let (mut last_source, mut file_changed_at) = (Vec::new(), 0.0);
    loop {
        for _ in 0..PAGE_UPDATES_PER_RULE_CHECK {
            if quit_receiver.recv_timeout(PAGE_UPDATE_INTERVAL).is_ok() {
                return Ok(());
            }
            tape.push(page_writer.drain_lines(&mut nodes.network.history()));
        }
        let (current_source, now) = (fs::read(file).unwrap_or_default(), nodes.network.clock.now());
        if current_source != last_source {
            (last_source, file_changed_at) = (current_source, now);
        }
        let history = nodes.network.history();
        let (found_violations, inactivity_violation, mut page_remark) =
            (history.check_real_time_run(now), history.check_inactivity(now), history.warnings());
        // The student may have edited the file. Once all nodes have restarted with the new version, discard the
        // violations that were found before the edit.
        let all_restarted_since_edit = history.started_at.values().all(|started_at| *started_at > file_changed_at);
        drop(history);
        known_violations.retain(|known| !all_restarted_since_edit || known.found_at > file_changed_at);
        for violation in found_violations {
            if known_violations.iter().any(|known| known.message == violation.message) {
                continue;
            }
            let rule = violation.rule.replace('\n', "\nclient  | ");
            print(&format!("client  | ✗ {}\nclient  |   {rule}\n", violation.message))?;
            let page_json = page_writer.violation_json(&violation);
            known_violations.push(KnownViolation { found_at: now, message: violation.message, page_json });
        }
        // Inactivity is not added to `known_violations`, so the page shows it only while it lasts.
        let inactivity_json = inactivity_violation.map(|violation| page_writer.violation_json(&violation));
        let violations = known_violations.iter().map(|known| known.page_json.clone()).chain(inactivity_json).collect();
        if !ALL_NODES.iter().any(|node| nodes.network.is_running(*node)) {
            page_remark = "no node is running; see their output above".to_string();
        }
        tape.set_verdict(&verdict_json(violations, &page_remark));
    }
}
