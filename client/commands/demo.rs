//! `client demo`: waits for a leader and appends five sample strings.

use std::env;
use std::io::{self, IsTerminal};
use std::thread;
use std::time::Duration;

use raft_lab::session::change::Change;
use raft_lab::session::endpoints::Target;
use raft_lab::session::route::PROBE_TIMEOUT;
use raft_lab::text::quote;
use raft_lab::wire::client::NodeStatus;

use crate::commands::append::report_output_failure;
use crate::commands::log;
use crate::net::connection::Connection;
use crate::net::leader::ClusterConnection;
use crate::net::writer::Writer;
use crate::terminal::container;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print_line};

pub const COMMAND: Command = Command {
    usage: "demo [OPTIONS]",
    summary: "Wait for a leader and append five sample strings",
    help: "Wait for a leader, append five sample strings, and print the replicated log.
Each run appends the strings again.

Options:
  --pause SECONDS   Time between two strings (default 1)
  --at-start        Used by Compose at startup. Without a terminal, append the
                    strings unless they are already in the log. On a terminal,
                    only print `client --help`
",
    flags: &[("--pause", Some("SECONDS")), ("--at-start", None)],
    // Compose runs `demo --at-start` both for `docker compose up` and for `docker compose run --rm client`. Only the
    // latter has a terminal, and it should print the help instead of running the demo.
    action: Action::Dynamic(|arguments| match arguments.has("--at-start") && io::stdin().is_terminal() {
        true => Action::Help,
        false => Action::WithStartingCluster(run),
    }),
};

const SAMPLE_STRINGS: [&str; 5] = ["SET 5", "ADD 1", "MULTIPLY 7", "SUBTRACT 2", "SHOW"];

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.expect_no_positional("demo")?;
    let at_start = arguments.has("--at-start");
    let allow_zero = true;
    let pause = arguments.seconds("--pause", allow_zero)?.unwrap_or(Duration::from_secs(1));
    let addresses: Vec<_> = options.cluster.members().map(|(_, address)| address).collect();
    print_line(format_args!("Waiting for a leader among {} …", addresses.join(", ")))?;
    let status = wait_for_leader(options)?;
    print_line(format_args!("{} is the leader of term {}.", status.node, status.term))?;
    if at_start && let Some(entry) = log::find_entry(options, SAMPLE_STRINGS[0])? {
        print_line(format_args!("The log already has the sample strings, starting at {entry}."))?;
        let demo_command = options.client_command("demo");
        print_line(format_args!("Nothing was appended. To append them again: {demo_command}"))?;
        return print_next_steps(options);
    }
    let mut writer = Writer::new(options, Target::Leader);
    let mut appended_ids = Vec::new();
    let result = SAMPLE_STRINGS.iter().try_for_each(|text| {
        print_line(format_args!("append {}", quote(text)))?;
        let id = writer.write(Change::Append((*text).into()))?;
        appended_ids.push(id);
        match id {
            Some(id) => print_line(format_args!("ok {id}: the leader has committed it"))?,
            None => print_line("ok")?,
        }
        thread::sleep(pause);
        Ok(())
    });
    if let Err(failure) = result {
        let summary = format!("appended: {} of the {} strings", appended_ids.len(), SAMPLE_STRINGS.len());
        return Err(report_output_failure(failure, &summary, appended_ids.len() == SAMPLE_STRINGS.len()));
    }
    print_line("The leader's log:")?;
    log::run(options, &Arguments::default())?;
    print_next_steps(options)
}

/// Waits for a leader. Suppresses the progress messages, because it is normal for a new cluster to have no leader.
fn wait_for_leader(options: &Options) -> Result<NodeStatus, Failure> {
    let mut connection = ClusterConnection::new(options, Target::Leader);
    connection.is_quiet = true;
    connection.leader_status()
}

/// Prints the current leader, the URL of the web page, and suggested next commands.
fn print_next_steps(options: &Options) -> Result<(), Failure> {
    let (leader, runner) = (wait_for_leader(options)?.node, options.runner());
    print_line(format_args!("The demo is finished, and the cluster keeps running. The leader is {leader}."))?;
    // Print the URL only if Compose's `web` service is reachable. Compose sets `HTTP_PORTS` to that service's range of
    // host ports, and the URL uses the first port.
    let host_ports = env::var("HTTP_PORTS").ok().filter(|_| container::in_project_container());
    if let Some(host_ports) = host_ports.filter(|_| Connection::open("web:8080", PROBE_TIMEOUT).is_ok()) {
        print_line(format_args!(
            "The web page: http://localhost:{}/",
            host_ports.split('-').next().unwrap_or_default()
        ))?;
    }
    print_line(format_args!(
        "To append a string, run `{}` in a second terminal.",
        options.client_command("append hello")
    ))?;
    print_line(format_args!("To see an election, {}.", runner.action_hint("stop", &[leader])))
}
