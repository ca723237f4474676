//! The main loop of `client cluster`. The [`Supervisor`] owns the node processes, prints their log output, and stops
//! and restarts them on request.
//!
//! It runs in the main thread. Other threads send it events through one channel: the nodes' log lines, the commands
//! that the user types on the console, such as `stop 3`, and the requests of the cluster's web page.

use std::io::{self, IsTerminal};
use std::mem;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use raft_lab::order;
use raft_lab::types::NodeId;

use super::config::ClusterConfig;
use super::instructions;
use super::output::ClusterOutput;
use crate::local_node::Process;
use crate::log_output::feed::{Batch, FeedItem, WatchedLine};
use crate::os::console::{self, Console, ConsoleCommand};
use crate::page::note;
use crate::page::tape::Tape;
use crate::server::ClusterPage;
use crate::server::restart::StartNodeFn;
use crate::terminal::output::Failure;
use crate::terminal::screen::in_background;

/// How often to call [`Supervisor::ensure_restartable`] while no node is running. The check must be repeated, because
/// the supervisor is not notified when the user closes the web page.
const RESTARTABLE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long a request from the web page waits for a node to start.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// How long `quit` waits for the nodes' remaining log output.
const QUIT_TIMEOUT: Duration = Duration::from_secs(5);

/// An event for the main thread.
pub enum SupervisorEvent {
    /// A log line from a node, or the exit of its process.
    Node(FeedItem),
    Console(ConsoleCommand),
    /// The web page asks to start `node`, and waits on `reply_sender` for a message to show.
    StartRequest {
        node: NodeId,
        reply_sender: SyncSender<String>,
    },
}

impl From<FeedItem> for SupervisorEvent {
    fn from(item: FeedItem) -> SupervisorEvent {
        SupervisorEvent::Node(item)
    }
}

impl SupervisorEvent {
    fn log_line(&self) -> Option<(NodeId, &WatchedLine)> {
        match self {
            SupervisorEvent::Node(FeedItem::Line(node, line)) => Some((*node, line)),
            _ => None,
        }
    }
}

/// Returns a callback that asks the main thread to start a node. The web server calls it.
pub fn start_node_callback(sender: SyncSender<SupervisorEvent>) -> StartNodeFn {
    const SHUTTING_DOWN: &str = "client cluster is shutting down";

    Box::new(move |node| {
        let (reply_sender, reply_receiver) = sync_channel(1);
        let request = SupervisorEvent::StartRequest { node, reply_sender };
        sender.send(request).map_err(|_| SHUTTING_DOWN.to_string())?;
        reply_receiver.recv_timeout(START_TIMEOUT).map_err(|_| SHUTTING_DOWN.to_string())
    })
}

/// Prints the nodes' output, and executes commands from the console and the web page.
pub struct Supervisor {
    config: ClusterConfig,

    /// The latest process of each node. Dropping a process kills it.
    processes: Vec<Process>,
    /// The number of started processes whose `Exited` event has not been handled yet. That event follows the last log
    /// line of a process, so all output has been handled when this is zero.
    pending_exit_count: usize,
    /// The sending end of the supervisor's own channel, for the output of restarted nodes.
    sender: SyncSender<SupervisorEvent>,

    console: Console,
    /// False after the end of standard input. The cluster keeps running, but the user can no longer type commands.
    is_console_open: bool,
    /// Set by `quit`: the time at which to stop waiting for the nodes' remaining output.
    quit_deadline: Option<Instant>,

    output: ClusterOutput,
    help_text: String,
    /// The merged log output that the web page displays. `None` if the web page is not served.
    page_log: Option<Arc<Tape>>,
}

impl Supervisor {
    /// Starts the nodes, prints the instructions for the user, and starts reading the console. `page` is the web page,
    /// or the reason why it could not be served.
    pub fn start(
        config: ClusterConfig,
        page: Result<ClusterPage, String>,
        sender: SyncSender<SupervisorEvent>,
    ) -> Result<Supervisor, Failure> {
        let mut processes = Vec::new();
        for (node, _) in config.cluster.members() {
            let process = Process::start(node, config.node_arguments(node), sender.clone())?;
            processes.push(process);
        }

        let mut output = ClusterOutput::new(&config, instructions::footer(&page));
        for process in &processes {
            let node = process.node;
            let address = config.cluster.address(node).unwrap_or_default();
            output.push_message(&format!("{node} runs at {address}, process {}", process.pid()));
        }
        let help_text = instructions::help_text(&config, &page);
        output.push_message(&help_text);

        // Call `is_terminal` before the console thread starts reading standard input. On Windows, the call blocks while
        // another thread is reading from the same pipe.
        if io::stdin().is_terminal() && in_background() {
            output.push_message("running in the background; use fg to type commands");
        }

        let console_sender = sender.clone();
        let console = Console::listen(move |command| console_sender.send(SupervisorEvent::Console(command)).is_ok())?;
        output.flush(&console)?;

        Ok(Supervisor {
            config,
            pending_exit_count: processes.len(),
            processes,
            sender,
            console,
            is_console_open: true,
            quit_deadline: None,
            output,
            help_text,
            page_log: page.ok().map(|page| page.tape),
        })
    }

    /// Handles events until one of these happens:
    ///
    /// - After `quit`, all nodes have exited, or [`QUIT_TIMEOUT`] has passed.
    /// - Without `quit`, all nodes have exited, and either all have failed, or the user cannot restart them. This is an
    ///   error.
    /// - The output cannot be written. This is an error too.
    pub fn run(mut self, events: &Receiver<SupervisorEvent>) -> Result<(), Failure> {
        loop {
            let timeout = self.time_until_quit().unwrap_or(RESTARTABLE_CHECK_INTERVAL);
            let batch = self.receive_and_print_batch(events, timeout)?;
            self.handle_batch(batch);
            self.output.flush(&self.console)?;

            let have_all_nodes_exited = self.pending_exit_count == 0;
            if have_all_nodes_exited {
                if self.is_quitting() {
                    return Ok(());
                }
                self.ensure_restartable()?;
            } else if self.time_until_quit() == Some(Duration::ZERO) {
                let seconds = QUIT_TIMEOUT.as_secs();
                let message = format!("stopped waiting for the nodes after {seconds} s; lines may be missing");
                self.output.push_message(&message);
                return self.output.flush(&self.console);
            }
        }
    }

    fn is_quitting(&self) -> bool {
        self.quit_deadline.is_some()
    }

    fn time_until_quit(&self) -> Option<Duration> {
        self.quit_deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()))
    }

    /// Collects events until there is a pause. A pipe or file gets each line at once, because Ctrl-C may come at any
    /// moment.
    fn receive_and_print_batch(
        &mut self,
        events: &Receiver<SupervisorEvent>,
        timeout: Duration,
    ) -> Result<Vec<SupervisorEvent>, Failure> {
        let mut batch = Batch::new(timeout);
        while let Some(new_events) = batch.receive_more(events) {
            self.output.print_full_lines(new_events.iter().filter_map(SupervisorEvent::log_line))?;
        }
        Ok(batch.items)
    }

    fn handle_batch(&mut self, batch: Vec<SupervisorEvent>) {
        // Collect consecutive log lines, so that they can be sorted. Pass them on before any other event, so that a
        // message such as `node_3 is stopped` appears after that node's last lines.
        let mut lines = Vec::new();
        for event in batch {
            if let SupervisorEvent::Node(FeedItem::Line(node, line)) = event {
                lines.push((node, line));
            } else {
                self.forward_lines(mem::take(&mut lines));
                self.handle_event(event);
            }
        }
        self.forward_lines(lines);
    }

    /// Sorts the lines by time, because the nodes' output is read by separate threads. Then passes them to the page
    /// and to the terminal.
    fn forward_lines(&mut self, mut lines: Vec<(NodeId, WatchedLine)>) {
        order::sort(&mut lines, |(_, line)| line.event());

        if let Some(page_log) = &self.page_log {
            // A line without an event could not be parsed. It may be a panic message, for example.
            let parsed_lines = lines.iter().filter(|(_, line)| line.event().is_some());
            let texts = parsed_lines.map(|(_, line)| line.text()).collect();
            page_log.push_live(texts);
        }

        self.output.push_rows(lines);
    }

    /// Handles any event other than a log line.
    fn handle_event(&mut self, event: SupervisorEvent) {
        match event {
            SupervisorEvent::Node(FeedItem::Exited { node, pid }) => self.on_process_exit(node, pid),
            // The other items are about network connections. A child process never sends them.
            SupervisorEvent::Node(_) => {}
            SupervisorEvent::Console(command) => self.on_console_command(command),
            SupervisorEvent::StartRequest { node, reply_sender } => self.on_start_request(node, reply_sender),
        }
    }

    fn on_process_exit(&mut self, node: NodeId, pid: u32) {
        self.pending_exit_count -= 1;
        if self.is_quitting() {
            return;
        }

        let Some(process) = self.find_process(node) else { return };
        if process.pid() != pid {
            // An old process has exited, and the node has already been restarted.
            return;
        }
        // `is_running` is only the supervisor's own record, which `kill` and `reap` update. If it is still true, the
        // process has exited by itself. `reap` collects the exit status.
        let was_killed = !process.is_running();
        let exit_reason = process.reap();

        // Add a line to the page's log, so that the page shows the node as down.
        if let Some(page_log) = &self.page_log {
            let error = note::process_exit_error(&exit_reason);
            page_log.push_note(|now| note::node_disconnected(now, node, &error));
        }

        let mut message = if was_killed { format!("{node} is stopped") } else { format!("{node} {exit_reason}") };
        if self.is_console_open {
            message += &format!("; to restart it, type start {}", node.0);
        }
        self.output.push_message(&message);
    }

    fn on_console_command(&mut self, command: ConsoleCommand) {
        if self.is_quitting() {
            return;
        }

        match command {
            ConsoleCommand::Stop(node) => {
                let message = self.stop_node(node);
                self.output.push_message(&message);
            }
            ConsoleCommand::Start(node) => {
                let message = self.restart_node(node);
                self.output.push_message(&message);
            }
            ConsoleCommand::Help => self.output.push_message(&self.help_text),
            ConsoleCommand::NotACommand(message) => self.output.push_message(&message),
            ConsoleCommand::Quit => self.begin_quit(),
            ConsoleCommand::Eof => self.is_console_open = false,
        }
    }

    fn on_start_request(&mut self, node: NodeId, reply_sender: SyncSender<String>) {
        if self.is_quitting() {
            return;
        }

        let message = self.restart_node(node);
        self.output.push_message(&message);
        // Ignore a send error, which means that the web request has already timed out.
        let _ = reply_sender.try_send(message);
    }

    /// Kills the node if it is running. Returns the message for the user.
    fn stop_node(&mut self, node: NodeId) -> String {
        let Some(process) = self.find_process(node) else { return self.no_such_node_message(node) };
        if !process.is_running() {
            return console::not_running_message(node);
        }

        process.kill();
        format!("killing {node}")
    }

    /// Starts a new process for the node, unless it is running. Returns the message for the user.
    fn restart_node(&mut self, node: NodeId) -> String {
        let arguments = self.config.node_arguments(node);
        let sender = self.sender.clone();

        let Some(process) = self.find_process(node) else { return self.no_such_node_message(node) };
        if process.is_running() {
            return format!("{node} is already running, process {}", process.pid());
        }

        // Wait for the old process to exit, because it may still hold its port and its data directory.
        process.reap();
        let new_process = match Process::start(node, arguments, sender) {
            Ok(new_process) => new_process,
            Err(failure) => return failure.message().to_string(),
        };

        let pid = new_process.pid();
        *process = new_process;
        self.pending_exit_count += 1;
        format!("{node} restarted, process {pid}")
    }

    fn find_process(&mut self, node: NodeId) -> Option<&mut Process> {
        self.processes.iter_mut().find(|process| process.node == node)
    }

    fn no_such_node_message(&self, node: NodeId) -> String {
        console::no_such_node_message(node, self.processes.len())
    }

    /// Closes the nodes' standard input, which makes them flush their log output and exit.
    fn begin_quit(&mut self) {
        self.quit_deadline = Some(Instant::now() + QUIT_TIMEOUT);
        self.output.remove_footer();
        for process in &mut self.processes {
            process.close_stdin();
        }
    }

    /// Called when no node is running. Fails if both the console and the web page are closed, because the user then
    /// cannot restart a node. Also fails if every node has exited with an error.
    fn ensure_restartable(&self) -> Result<(), Failure> {
        let is_page_open = self.page_log.as_ref().is_some_and(|page_log| page_log.has_reader());
        let can_user_restart = self.is_console_open || is_page_open;
        let have_all_nodes_failed = self.processes.iter().all(Process::has_failed);
        if can_user_restart && !have_all_nodes_failed {
            return Ok(());
        }

        let mut message = "all nodes have exited".to_string();
        if !self.config.is_data_dir_empty() {
            message += &format!("; their data is in {}", self.config.data_dir.display());
        }
        Err(Failure::Failed(message))
    }
}
