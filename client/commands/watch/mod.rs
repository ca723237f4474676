//! `client watch`: merges the live events of all nodes into one ordered stream.
//!
//! One thread per node sends [`FeedItem`]s into a channel: the node's log lines, and changes of the connection to it.
//! The main thread receives them in batches, and the `printer` module sorts and prints each batch.
//!
//! On a terminal, the output is condensed. The `election` module finds the line to start at, `rows` turns the events
//! into short rows, and `live_rows` draws them. The `restarts` module implements `--restarted`.

mod election;
mod heartbeats;
mod live_rows;
mod merge;
mod printer;
mod restarts;
mod rows;
mod story_faults;
mod uncommitted;

use std::env;
use std::sync::mpsc::{Receiver, sync_channel};

use raft_lab::event::Event;
use raft_lab::order;
use raft_lab::settings::cluster::Cluster;

use crate::log_output::batches::BatchReceiver;
use crate::log_output::feed::{self, BacklogMode, FeedItem, WatchedLine};
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::Failure;
use crate::terminal::{palette, width};
pub use live_rows::LiveRows;
use printer::{Format, Printer};

pub const COMMAND: Command = Command {
    usage: "watch [OPTIONS]",
    summary: "Follow the events of all nodes in one stream",
    help: "Follow the events of all nodes in one stream, until Ctrl-C. Events are sorted by
time, but a cause comes before its effect, unless the client reconnects to a
node more than 2 s after its peers. Lost and restored connections to the nodes
are reported on standard error.

On a terminal, the output starts at the last election and uses a short format:
  - F, C and L mean follower, candidate and leader, and P pre-candidate.
  - Heartbeats are counted in a single row.
  - An event that two nodes log, such as a vote, is shown once.

A pipe or file receives full log lines, but only of new events. To save a whole
run for `client verify`, see client/docs/verify.md.

Under heavy load, a terminal or a slow pipe skips APPEND, REPLICATED and COMMIT
lines, and a message says how many.

Options:
  --no-heartbeats   Hide heartbeats
  --restarted       Used by Compose. Print only the full lines of nodes that
                    are restarted from now on; obeys COLOR=always and MARKS=off
",
    flags: &[("--no-heartbeats", None), ("--restarted", None)],
    action: Action::WithCluster(run),
};

/// The maximum number of lines waiting to be printed. When the queue is full, the client stops reading from its
/// sockets. If that lasts too long, the node closes the connection.
const QUEUE_CAPACITY: usize = 10_000;

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.expect_no_positional("watch")?;
    let only_restarted = arguments.has("--restarted");
    let show_heartbeats = !arguments.has("--no-heartbeats");
    let show_connection_changes = !only_restarted;

    let receiver = start_watching(&options.cluster, only_restarted)?;
    let mut batches = BatchReceiver::new(receiver);
    let mut printer = Printer::new(choose_format(only_restarted), show_heartbeats, show_connection_changes);

    // A terminal first gets the lines since the last election, which may be older than this command. They are in the
    // first batch, which waits for the recent lines of all nodes.
    if let Format::ShortRows(rows) = &mut printer.format
        && let Some(first_batch) = batches.receive_first(options.cluster.size())
    {
        let shown_items = start_at_last_election(first_batch, rows);
        printer.print_batch(shown_items)?;
    }

    while let Some(batch) = batches.receive() {
        printer.print_batch(batch)?;
    }
    Ok(())
}

/// Starts one thread per node, and returns the channel that the threads send to.
fn start_watching(cluster: &Cluster, only_restarted: bool) -> Result<Receiver<FeedItem>, Failure> {
    let (sender, receiver) = sync_channel(QUEUE_CAPACITY);
    if only_restarted {
        restarts::watch(cluster, &sender)?;
    } else {
        feed::watch_nodes(cluster.members(), BacklogMode::OneItem, &sender)?;
    }
    Ok(receiver)
}

/// A terminal gets short rows. A pipe or file gets the full log lines.
fn choose_format(only_restarted: bool) -> Format {
    let is_terminal = width::is_interactive();

    if only_restarted {
        // These lines appear among the nodes' own output in Compose, so they follow the nodes' settings.
        let omits_marks = env::var("MARKS").is_ok_and(|marks| marks == "off");
        return Format::FullLines { colors: palette::nodes_use_colors(), omits_marks };
    }

    let colors = palette::use_colors();
    if is_terminal {
        Format::ShortRows(Box::new(LiveRows::new(colors)))
    } else {
        Format::FullLines { colors, omits_marks: false }
    }
}

/// Replaces the backlogs in the first batch with their lines from the start of the last election onwards.
fn start_at_last_election(batch: Vec<FeedItem>, rows: &mut LiveRows) -> Vec<FeedItem> {
    let mut backlog = Vec::new();
    let mut other_items = Vec::new();
    for item in batch {
        match item {
            FeedItem::Backlog(texts) => backlog.extend(texts.iter().map(|text| WatchedLine::parse(text))),
            _ => other_items.push(item),
        }
    }
    // Drop the lines that could not be parsed.
    backlog.retain(|line| line.event().is_some());
    order::sort(&mut backlog, WatchedLine::event);

    let events: Vec<&Event> = backlog.iter().filter_map(WatchedLine::event).collect();
    let since_election = match election::find_last_election_start(&events) {
        Some(election_start) => backlog.split_off(election_start),
        None => Vec::new(),
    };

    // The earlier lines are not shown, but `rows` needs them. For example, it shows the text of a truncated entry.
    for line in &backlog {
        rows.observe(line);
    }

    let mut shown_items = Vec::new();
    for line in since_election {
        let Some(event) = line.event() else { continue };
        shown_items.push(FeedItem::Line(event.node, line));
    }
    shown_items.extend(other_items);
    shown_items
}

#[cfg(test)]
mod tests;
