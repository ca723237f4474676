//! `client watch`: merges the live events of all nodes into one ordered stream.
//!
//! On a terminal, the output is condensed. The `election` module finds the line to start at, `rows` turns the events
//! into short rows, and `live_rows` draws them. The `restarts` module implements `--restarted`.

mod election;
mod live_rows;
mod restarts;
mod rows;
mod story_faults;
mod uncommitted;

use std::collections::BTreeSet;
use std::env;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use raft_lab::event::{EventKind, order};
use raft_lab::types::NodeId;

use crate::net::batches::Batches;
use crate::net::feed::{self, FeedItem, WatchedLine};
use crate::net::throttle::{self, Throttle};
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print_stderr};
use crate::terminal::screen::Screen;
use crate::terminal::{palette, width};
pub use live_rows::LiveRows;

pub const COMMAND: Command = Command {
    usage: "watch [OPTIONS]",
    summary: "Follow the events of all nodes in one stream",
    help: "Follow the events of all nodes in one stream, until Ctrl-C. Events are sorted by
time, but a cause comes before its effect, unless the client reconnects to a
node more than 2 s after its peers. Lost and restored connections to the nodes
are reported on standard error.

On a terminal, the output starts at the last election and uses a short format:
  - F, P, C and L mean follower, pre-candidate, candidate and leader.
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
/// Output to a pipe is throttled once the client has spent this much time printing while it lags behind the nodes.
const SLOW_PIPE_THRESHOLD: Duration = Duration::from_secs(3);

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.expect_no_positional("watch")?;
    let (sender, incoming) = sync_channel(QUEUE_CAPACITY);
    let only_restarted = arguments.has("--restarted");
    match only_restarted {
        true => restarts::watch(&options.cluster, &sender)?,
        false => feed::watch_nodes(options.cluster.members(), false, &sender)?,
    }
    drop(sender);
    // A terminal gets short rows. A pipe or file gets the full log lines.
    let colors = if only_restarted { palette::nodes_use_colors() } else { palette::use_colors() };
    let omits_marks = only_restarted && env::var("MARKS").is_ok_and(|marks| marks == "off");
    let mut rows = (width::is_interactive() && !only_restarted).then(|| LiveRows::new(colors, None));
    let mut batches = Batches::new(incoming);
    let mut initial_batch = rows
        .as_mut()
        .and_then(|rows| Some(start_at_last_election(batches.receive_first(options.cluster.size())?, rows)));
    let show_heartbeats = !arguments.has("--no-heartbeats");
    let (mut disconnected, mut throttle, mut lagging_print_time) =
        (BTreeSet::new(), Throttle::default(), Duration::ZERO);
    while let Some(mut batch) = initial_batch.take().or_else(|| batches.receive()) {
        let is_lagging = batch.len() >= feed::MAX_BATCH_LEN;
        if only_restarted {
            batch.retain(|item| matches!(item, FeedItem::Line(..)));
        }
        let (mut lines, mut other_items) = (Vec::new(), Vec::new());
        for feed_item in batch {
            match feed_item {
                FeedItem::Line(_, line) if show_heartbeats || !line.is_heartbeat() => lines.push(line),
                FeedItem::Line(..) => {}
                other => other_items.push(other),
            }
        }
        // Omit the notice "node_N is back" if the terminal will show that node's START row below "node_N is lost".
        let reported_lost = disconnected.clone();
        let has_start_row = |node| {
            rows.is_some() && reported_lost.contains(&node) && lines.iter().any(|line| is_start_line_of(line, node))
        };
        let notices: String = other_items
            .into_iter()
            .filter_map(|item| connection_notice(item, &mut disconnected, has_start_row))
            .collect();
        order::sort(&mut lines, WatchedLine::event);
        if (rows.is_some() || lagging_print_time > SLOW_PIPE_THRESHOLD)
            && let count @ 1.. = throttle.skip_excess(&mut lines, WatchedLine::text)
        {
            match &mut rows {
                Some(rows) => rows.push_message(&throttle::skipped_notice(count)),
                None => print_stderr(format!("-- {}\n", throttle::skipped_notice(count))),
            }
        }
        if omits_marks {
            lines.iter_mut().for_each(WatchedLine::remove_mark);
        }
        let mut text = String::new();
        match &mut rows {
            Some(rows) => {
                lines.iter().for_each(|line| rows.push(line));
                // Finish the open groups, such as heartbeat counts, so that they appear above the notices.
                if !notices.is_empty() {
                    rows.finish_groups();
                }
                text = rows.render(Screen::current());
            }
            None => lines.iter().for_each(|line| line.write_to(&mut text, colors)),
        }
        let elapsed = throttle.print(&text)?;
        lagging_print_time = if is_lagging { lagging_print_time + elapsed } else { Duration::ZERO };
        print_stderr(notices);
    }
    Ok(())
}

/// Replaces the backlogs in the first batch with their lines from the start of the last election onwards. A backlog
/// consists of the lines that a node logged before the client connected.
fn start_at_last_election(batch: Vec<FeedItem>, rows: &mut LiveRows) -> Vec<FeedItem> {
    let (mut backlog, mut items) = (Vec::new(), Vec::new());
    for item in batch {
        match item {
            FeedItem::Backlog(lines) => backlog.extend(lines.iter().map(|line| WatchedLine::parse(line))),
            _ => items.push(item),
        }
    }
    backlog.retain(|line| line.event().is_some());
    order::sort(&mut backlog, WatchedLine::event);
    let shown = backlog.split_off(election::find_last_election_start(&backlog));
    backlog.iter().for_each(|line| rows.skip(line));
    shown.into_iter().filter_map(|line| Some(FeedItem::Line(line.event()?.node, line))).chain(items).collect()
}

/// Updates `disconnected`, and returns a notice for standard error if a node has disconnected or reconnected.
fn connection_notice(
    item: FeedItem,
    disconnected: &mut BTreeSet<NodeId>,
    has_start_row: impl Fn(NodeId) -> bool,
) -> Option<String> {
    match item {
        FeedItem::Disconnected(node, reason, _) => {
            disconnected.insert(node);
            Some(format!("-- {node} is lost: {reason}\n"))
        }
        FeedItem::Connected(node) if disconnected.remove(&node) && !has_start_row(node) => {
            Some(format!("-- {node} is back\n"))
        }
        _ => None,
    }
}

fn is_start_line_of(line: &WatchedLine, node: NodeId) -> bool {
    line.event().is_some_and(|event| event.node == node && matches!(event.fact, EventKind::Start { .. }))
}

#[cfg(test)]
mod tests;
