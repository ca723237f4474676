//! `client cluster FILE.py`: runs a student's Python file as three nodes in real time, and serves a web page that shows
//! the calls between them. In the terminal, it prints the nodes' output, and reads commands such as `stop 1`.
//!
//! `student_nodes` implements the actions of the page. `monitor` sends the calls to the page, and reports violations of
//! Raft's rules. `printer` prints the nodes' output and the client's messages.

mod monitor;
mod printer;
mod student_nodes;

use std::path;
use std::sync::mpsc::{Receiver, SyncSender, channel, sync_channel};
use std::sync::{Arc, Mutex};

use raft_lab::settings::cluster::Cluster;

use crate::exam::student::ALL_NODES;
use crate::exam::student::network::Network;
use crate::exam::student::output::OutputReader;
use crate::exam::student::processes::{ProcessEvent, Processes, Python};
use crate::exam::student::source::read_source;
use crate::os::console::{self, Console, ConsoleCommand};
use crate::os::thread::start_thread;
use crate::server::{self, ClusterPage};
use crate::terminal::options::Arguments;
use crate::terminal::output::Failure;
use crate::terminal::palette;
use printer::{Printer, print_message};
use student_nodes::StudentNodes;

/// Confirms a restart, in the terminal and on the page.
const RESTARTED: &str = "restarted with the current version of the file";

/// Starts the page, the nodes and the console, and returns when the user quits.
pub fn run_cluster(file: &str, arguments: &Arguments) -> Result<(), Failure> {
    let usage_error = |error| Failure::Usage(format!("{file}: {error}"));
    let path = path::absolute(file).map_err(usage_error)?;
    // Fail early if the file is unreadable.
    read_source(&path).map_err(usage_error)?;
    let use_colours = palette::parse_color_setting(arguments)?;
    let python = Python::require("cluster FILE")?;

    // A message on this channel makes the client quit.
    let (quit_sender, quit_receiver) = sync_channel(1);
    let printer = Printer { use_colours, quit_sender: quit_sender.clone() };
    let line_printer = printer.clone();
    let output_reader = OutputReader::new(Box::new(move |node, line| line_printer.node_line(node, line)));

    let (event_sender, event_receiver) = channel();
    let network = Network::open()?;
    let processes = Processes::new(&python, path.clone(), &network, &Arc::new(output_reader), event_sender)?;
    let nodes = StudentNodes { network, processes: Arc::new(Mutex::new(processes)) };

    let page = serve_page(&nodes, arguments)?;
    let help = help_text(&page);
    let version = &python.version;
    print_message(&format!("Python {version} runs {file} unchanged, as three nodes, with your permissions\n{help}"))?;

    nodes.start(&ALL_NODES)?;
    let nodes_for_events = nodes.clone();
    start_thread("process-events", move || report_events(event_receiver, &nodes_for_events, &printer))?;

    let nodes_for_console = nodes.clone();
    Console::listen(move |command| run_command(command, &nodes_for_console, &quit_sender, &help))?;

    monitor::run_until_quit(&nodes, &path, &page.tape, &quit_receiver)
}

/// The page's buttons act on `nodes`. The button that starts a node has a callback of its own.
fn serve_page(nodes: &StudentNodes, arguments: &Arguments) -> Result<ClusterPage, Failure> {
    let cluster = Cluster::of_size(3).map_err(Failure::Usage)?;
    let nodes_for_start_button = nodes.clone();
    let start_node = Box::new(move |node| match nodes_for_start_button.start(&[node]) {
        Ok(()) => Ok(RESTARTED.to_string()),
        Err(error) => Err(error.message().to_string()),
    });
    server::serve_python_cluster(cluster, arguments, start_node, Box::new(nodes.clone()))
}

fn help_text(page: &ClusterPage) -> String {
    format!(
        "commands to type here: stop 1 (kill node 1), start 1 (reload the file and restart it), quit\n\
         append strings on the page; client append and client status do not work with Python nodes\n\
         the page of this run, for a browser: {}",
        page.url_with_hint()
    )
}

/// Tells the user about restarts and exits. This needs its own thread: printing blocks if nobody reads the output, and
/// the console must still take `quit` then.
fn report_events(events: Receiver<ProcessEvent>, nodes: &StudentNodes, printer: &Printer) {
    for event in events {
        match event {
            ProcessEvent::Restarted(node) => printer.message(&format!("{node} {RESTARTED}")),
            ProcessEvent::Exited { node, pid } => {
                // A restart holds the lock of `processes`, so this check waits until the new process exists.
                let stays_stopped = nodes.processes().is_latest_process(node, pid);
                if stays_stopped {
                    let advice = format!("type start {} to reload the file and restart it", node.0);
                    printer.message(&format!("{node} has exited; {advice}"));
                }
            }
        }
    }
}

/// Runs a command that the user has typed. Returns true to keep reading commands, and false to stop.
fn run_command(command: ConsoleCommand, nodes: &StudentNodes, quit_sender: &SyncSender<()>, help: &str) -> bool {
    match command {
        ConsoleCommand::Quit => {
            let is_quitting = quit_sender.send(()).is_ok();
            !is_quitting
        }
        ConsoleCommand::Eof => false,
        ConsoleCommand::Stop(node) | ConsoleCommand::Start(node) if !ALL_NODES.contains(&node) => {
            print_message(&console::no_such_node_message(node, ALL_NODES.len())).is_ok()
        }
        ConsoleCommand::Stop(node) if nodes.network.is_running(node) => {
            nodes.processes().stop(node);
            true
        }
        ConsoleCommand::Stop(node) => print_message(&console::not_running_message(node)).is_ok(),
        ConsoleCommand::Start(node) => match nodes.start(&[node]) {
            Ok(()) => true,
            Err(error) => print_message(error.message()).is_ok(),
        },
        ConsoleCommand::Help => print_message(help).is_ok(),
        ConsoleCommand::NotACommand(message) => print_message(&message).is_ok(),
    }
}
