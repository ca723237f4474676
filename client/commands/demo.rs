//! `client demo`: waits for a leader and appends five sample strings.
//!
//! It then suggests what to try next.
//!
//! `demo --at-start` is the default command of Docker Compose's service `client`, so it runs in two situations:
//!
//! - `docker compose up` runs it without a terminal. It appends the strings, unless an earlier run has done so.
//! - `docker compose run --rm client` runs it on a terminal. It only prints the client's help.

use std::env;
use std::io::{self, IsTerminal};
use std::thread;
use std::time::Duration;

use raft_lab::session::change::Change;
use raft_lab::session::endpoints::Target;
use raft_lab::session::route::PROBE_TIMEOUT;
use raft_lab::text::quote;
use raft_lab::types::EntryId;
use raft_lab::wire::client::NodeStatus;

use crate::commands::append::report_early_end;
use crate::commands::log;
use crate::net::Config;
use crate::net::cluster_connection::ClusterConnection;
use crate::net::connection::Connection;
use crate::net::writer::Writer;
use crate::terminal::container;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print_line};

pub const COMMAND: Command = Command {
    usage: "demo [OPTIONS]",
    summary: "Wait for a leader and append five sample strings",
    help: "Wait for a leader, and append five sample strings.
Each run appends the strings again.

Options:
  --pause SECONDS   Time between two strings (default 1)
  --at-start        Used by Compose at startup. Without a terminal, append the
                    strings unless they are already in the log. On a terminal,
                    only print `client --help`
",
    flags: &[("--pause", Some("SECONDS")), ("--at-start", None)],
    action: Action::Dynamic(choose_action),
};

pub const SAMPLE_STRINGS: [&str; 5] = ["SET 5", "ADD 1", "MULTIPLY 7", "SUBTRACT 2", "SHOW"];
const DEFAULT_PAUSE: Duration = Duration::from_secs(1);
/// The address of the web page's server within the network of Docker Compose.
const COMPOSE_WEB_ADDRESS: &str = "web:8080";

/// Called by the argument parser, before it looks for the nodes.
fn choose_action(arguments: &Arguments) -> Action {
    let is_compose_run = arguments.has("--at-start") && io::stdin().is_terminal();
    if is_compose_run { Action::Help } else { Action::WaitForCluster(run) }
}

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.expect_no_positional("demo")?;
    let pause = arguments.seconds("--pause")?.unwrap_or(DEFAULT_PAUSE);

    let addresses: Vec<&str> = options.cluster.members().map(|(_, address)| address).collect();
    print_line(format_args!("Waiting for a leader among {} …", addresses.join(", ")))?;
    let leader = wait_for_leader(options)?;
    print_line(format_args!("{} is the leader of term {}.", leader.node, leader.term))?;

    // The log survives a restart, so do not append the strings again each time that Compose starts the cluster.
    if arguments.has("--at-start") {
        let first_sample_entry = log::find_entry(options, SAMPLE_STRINGS[0])?;
        if let Some(entry) = first_sample_entry {
            let demo_command = options.client_command("demo");
            print_line(format_args!("The log already has the sample strings, starting at {entry}."))?;
            print_line(format_args!("Nothing was appended. To append them again: {demo_command}"))?;
            return print_next_steps(options);
        }
    }

    let mut writer = Writer::new(&options.net_config(), Target::Leader);
    append_samples(&mut writer, pause)?;
    print_next_steps(options)
}

/// Waits for a leader. Suppresses the progress messages, because it is normal for a new cluster to have no leader.
fn wait_for_leader(options: &Options) -> Result<NodeStatus, Failure> {
    let config = Config::quiet(&options.cluster, options.timeout);
    let status = ClusterConnection::new(&config, Target::Leader).leader_status()?;
    Ok(status)
}

/// Appends the sample strings one by one, and pauses after each. After a failure, reports how many were appended.
fn append_samples(writer: &mut Writer, pause: Duration) -> Result<(), Failure> {
    for (appended_before, text) in SAMPLE_STRINGS.into_iter().enumerate() {
        let entry_id =
            announce_and_append(writer, text).map_err(|failure| report_interruption(failure, appended_before))?;

        let confirmation = match entry_id {
            Some(id) => format!("ok {id}: the leader has committed it"),
            None => "ok".to_string(),
        };
        // The string is committed now, so it counts even if the confirmation cannot be printed.
        print_line(confirmation).map_err(|failure| report_interruption(failure, appended_before + 1))?;

        thread::sleep(pause);
    }
    Ok(())
}

/// Waits until the string is committed. Returns the ID of its log entry, or `None` if the write was retried and the
/// cluster no longer remembers the ID from the first attempt.
fn announce_and_append(writer: &mut Writer, text: &str) -> Result<Option<EntryId>, Failure> {
    print_line(format_args!("append {}", quote(text)))?;
    let entry_id = writer.write(Change::Append(text.into()))?;
    Ok(entry_id)
}

/// Prints `cause` and the number of appended strings. The returned failure only carries the exit code: 0 if all strings
/// were appended and `cause` is a closed standard output, and otherwise 1.
fn report_interruption(cause: Failure, appended_count: usize) -> Failure {
    let total_count = SAMPLE_STRINGS.len();
    let summary = format!("appended: {appended_count} of the {total_count} strings");
    let all_appended = appended_count == total_count;
    report_early_end(cause, &summary, all_appended)
}

/// Prints the current leader, the URL of the web page, and suggested next commands.
fn print_next_steps(options: &Options) -> Result<(), Failure> {
    let leader = wait_for_leader(options)?.node;
    print_line(format_args!("The demo is finished, and the cluster keeps running. The leader is {leader}."))?;

    if let Some(url) = find_web_page_url() {
        print_line(format_args!("The web page: {url}"))?;
    }

    let append_command = options.client_command("append hello");
    print_line(format_args!("To append a string, run `{append_command}` in a second terminal."))?;

    let stop_leader_hint = options.runner().action_hint("stop", &[leader]);
    print_line(format_args!("To see an election, {stop_leader_hint}."))
}

/// Returns the URL of the web page on the Docker host, if the demo runs in Compose and reaches its `web` service.
fn find_web_page_url() -> Option<String> {
    if !container::in_project_container() {
        return None;
    }
    // Compose sets this variable to the service's range of host ports, such as `12341-12343`.
    let host_ports = env::var("HTTP_PORTS").ok()?;

    if Connection::open(COMPOSE_WEB_ADDRESS, PROBE_TIMEOUT).is_err() {
        return None;
    }

    let first_port = host_ports.split('-').next().unwrap_or_default();
    Some(format!("http://localhost:{first_port}/"))
}
