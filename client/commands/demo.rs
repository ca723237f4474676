//! `client demo`: waits for a leader, and appends a few strings.

use std::io::{self, IsTerminal};
use std::thread;
use std::time::Duration;

use raft_lab::session::change::Change;
use raft_lab::session::endpoints::Whom;
use raft_lab::text::quote;

use crate::commands::append::cut_off;
use crate::commands::log;
use crate::reach::leader::ClusterConnection;
use crate::reach::writer::Writer;
use crate::terminal::options::{Arguments, Command, Needs, Options};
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
    // `docker compose run --rm client` also runs `demo --at-start`, but on a terminal.
    run: Needs::Depends(|arguments| match arguments.has("--at-start") && io::stdin().is_terminal() {
        true => Needs::Help,
        false => Needs::OnStartingNodes(run),
    }),
};

/// The strings of the demonstration.
const TEXTS: [&str; 5] = ["SET 5", "ADD 1", "MULTIPLY 7", "SUBTRACT 2", "SHOW"];

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.no_words("demo")?;
    let at_start = arguments.has("--at-start");
    let pause = arguments.seconds("--pause", true)?.unwrap_or(Duration::from_secs(1));
    wait_for_leader(options)?;
    if at_start && let Some(line) = log::find(options, TEXTS[0])? {
        print_line(format_args!("The log already has the sample strings, starting at {line}."))?;
        let again = options.runner().client("demo");
        return print_line(format_args!("Nothing was appended. To append them again: {again}"));
    }
    let mut writer = Writer::new(options, Whom::Leader);
    let mut done = Vec::new();
    let shown = TEXTS.iter().try_for_each(|text| {
        print_line(format_args!("append {}", quote(text)))?;
        let id = writer.write(Change::Append((*text).into()))?;
        done.push(id);
        match id {
            Some(id) => print_line(format_args!("ok {id}: a majority of the nodes has it on disk"))?,
            None => print_line("ok")?,
        }
        thread::sleep(pause);
        Ok(())
    });
    if let Err(why) = shown {
        let tally = format!("appended: {} of the {} strings", done.len(), TEXTS.len());
        return Err(cut_off(why, &tally, done.len() == TEXTS.len()));
    }
    print_line("The leader's log:")?;
    log::run(options, &Arguments::default())?;
    print_line("The demo is finished.")
}

fn wait_for_leader(options: &Options) -> Result<(), Failure> {
    let places: Vec<_> = options.cluster.members().map(|(_, address)| address).collect();
    print_line(format_args!("Waiting for a leader among {} …", places.join(", ")))?;
    let status = ClusterConnection::new(options, Whom::Leader).leader_status()?;
    print_line(format_args!("{} is the leader of term {}.", status.node, status.term))
}
