//! `client cluster FILE.py`: runs a student's Python file as three nodes in real time, and serves a web page that shows
//! the calls between them. In the terminal, it prints the nodes' output, and reads commands such as `stop 1`.
//!
//! `student_nodes` implements the actions of the page. `monitor` sends the calls to the page, and reports violations of
//! Raft's rules.

mod monitor;
mod student_nodes;

use std::path;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex};

use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;

use crate::exam::student::ALL_NODES;
use crate::exam::student::network::Network;
use crate::exam::student::output::OutputReader;
use crate::exam::student::processes::{Processes, Python};
use crate::exam::student::source::read_source;
use crate::os::console::{self, ConsoleCommand};
use crate::server::{self, ClusterPage};
use crate::terminal::options::Arguments;
use crate::terminal::output::{Failure, print, print_raw, repeat_on_terminal};
use crate::terminal::palette;
use student_nodes::StudentNodes;

/// Starts the page, the nodes and the console, and returns when the user quits.
pub fn run_cluster(file: &str, arguments: &Arguments) -> Result<(), Failure> {
    let usage_error = |error| Failure::Usage(format!("{file}: {error}"));
    let path = path::absolute(file).map_err(usage_error)?;
    // Fail early if the file is unreadable.
    read_source(&path).map_err(usage_error)?;
    let use_colours = palette::parse_color_flag(arguments)?;
    let python = Python::require("cluster FILE")?;

    // A message on this channel makes the client quit.
    let (quit_sender, quit_receiver) = sync_channel(1);
    let network = Network::open()?;
    let output_reader = printing_output_reader(use_colours, quit_sender.clone());
    let processes = Processes::new(&python, path.clone(), &network, &Arc::new(output_reader))?;
    let nodes = StudentNodes { network, processes: Arc::new(Mutex::new(processes)) };

    let page = serve_page(&nodes, arguments)?;

    let commands = "stop 1 (kill node 1), start 1 (reload the file and restart it), quit";
    let help = format!(
        "client  | commands to type here: {commands}\n\
         client  | the page of this run, for a browser: {}\n",
        page.address
    );
    let version = &python.version;
    let first_line = format!("client  | Python {version} runs {file} unchanged, as three nodes, with your permissions");
    print_message(&format!("{first_line}\n{help}"))?;

    nodes.start(&ALL_NODES)?;
    let nodes_for_console = nodes.clone();
    console::listen(move |command| run_command(command, &nodes_for_console, &quit_sender, &help))?;

    // The tape is the buffer of lines that the page shows.
    monitor::run_until_quit(&nodes, &path, &page.tape, &quit_receiver)
}

/// The page's buttons act on `nodes`. The button that starts a node has a callback of its own.
fn serve_page(nodes: &StudentNodes, arguments: &Arguments) -> Result<ClusterPage, Failure> {
    let cluster = Cluster::of_size(3).map_err(Failure::Usage)?;
    let nodes_for_start_button = nodes.clone();
    let start_node = Box::new(move |node| match nodes_for_start_button.start(&[node]) {
        Ok(()) => Ok("restarted with the current version of the file".to_string()),
        Err(error) => Err(error.message().to_string()),
    });
    server::serve_cluster(&cluster, arguments, start_node, Box::new(nodes.clone()))
}

/// Returns a reader that prints each line of a node's output after the node's name. If printing fails, for example on a
/// closed pipe, the client quits.
fn printing_output_reader(use_colours: bool, quit_sender: SyncSender<()>) -> OutputReader {
    OutputReader::new(Box::new(move |node: NodeId, line: Option<&str>| {
        let prefix = format!("{node}  |");
        let prefix = if use_colours { palette::paint(node, &prefix) } else { prefix };
        let text = match line {
            Some(line) => format!("{prefix} {line}\n"),
            // The node's output has ended.
            None => format!("client  | {node} has exited; type start {} to reload the file and restart it\n", node.0),
        };

        if print_raw(&text).is_err() {
            let _ = quit_sender.try_send(());
        }
    }))
}

/// Runs a command that the user has typed. Returns true to keep reading commands, and false to stop.
fn run_command(command: ConsoleCommand, nodes: &StudentNodes, quit_sender: &SyncSender<()>, help: &str) -> bool {
    match command {
        ConsoleCommand::Quit => {
            let is_quitting = quit_sender.send(()).is_ok();
            !is_quitting
        }
        ConsoleCommand::CtrlD => print_message(&format!("client  | {}\n", console::CTRL_D_HELP)).is_ok(),
        ConsoleCommand::Eof => false,
        ConsoleCommand::Stop(node) if nodes.network.is_running(node) => {
            nodes.processes().stop(node);
            true
        }
        ConsoleCommand::Start(node) if ALL_NODES.contains(&node) => match nodes.start(&[node]) {
            Ok(()) => true,
            Err(error) => print_message(&format!("client  | {}\n", error.message())).is_ok(),
        },
        _ => print_message(help).is_ok(),
    }
}

/// Prints a message that the user must see. If only standard error is a terminal, the message appears there too.
fn print_message(text: &str) -> Result<(), Failure> {
    repeat_on_terminal(text);
    print(text)
}
