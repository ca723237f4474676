//! `client watch`: merges the live events of all nodes into one ordered stream.
//!
//! On a terminal, `rows` condenses the events (using `story_faults` and `uncommitted`), and `live_rows` draws the
//! result, starting at the election that `election` finds. `restart_filter` implements `--restarted`.

mod election;
mod live_rows;
mod restarted;
mod rows;
mod story_faults;
mod uncommitted;

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::event::{Fact, order};
use raft_lab::types::NodeId;

use crate::reach::feed::{self, FeedItem, WatchedLine, gather};
use crate::reach::throttle::{self, Throttle};
use crate::terminal::options::{Arguments, Command, Needs, Options};
use crate::terminal::output::{Failure, report};
use crate::terminal::screen::Screen;
use crate::terminal::{palette, width};
pub use live_rows::LiveRows;
use restarted::Restarted;

pub const COMMAND: Command = Command {
    usage: "watch [OPTIONS]",
    summary: "Follow the events of all nodes in one stream",
    help: "Follow the events of all nodes in one stream, until Ctrl-C. Events are sorted by
time, but a cause always comes before its effect. Lost and restored connections
to the nodes are reported on standard error.

On a terminal, the output starts at the last election and uses a short format:
  - F, P, C and L mean follower, pre-candidate, candidate and leader.
  - Heartbeats are counted in a single row.
  - An event that two nodes log, such as a vote, is shown once.

A pipe or file receives new events only, as full log lines:
  client watch > run.log

Under heavy load, a terminal or a slow pipe skips APPEND, REPLICATED and COMMIT
lines, and a message says how many.

Options:
  --no-heartbeats   Hide heartbeats
  --restarted       Used by Compose. Print only the full lines of nodes that
                    are restarted from now on; COLOR=always adds colours
",
    flags: &[("--no-heartbeats", None), ("--restarted", None)],
    run: Needs::OnNodes(run),
};

/// The most lines that wait to be printed. If the output is read more slowly, the lines wait in the sockets, and a node
/// closes the connection of a client that is too slow.
const QUEUE: usize = 10_000;
/// While a node is lost, the lines of the others are held back for at most this many pauses: if it comes back, its
/// START belongs before them.
const MOST_PAUSES: usize = 5;
/// How long a terminal waits at the start for the earlier lines of a node that is slow or stopped.
const EARLIER_PATIENCE: Duration = Duration::from_millis(1500);
/// A pipe is too slow if printing has taken this long in a row of full batches.
const SLOW_PIPE: Duration = Duration::from_secs(3);

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.no_words("watch")?;
    let (sender, news) = sync_channel(QUEUE);
    let mut restarted = arguments.has("--restarted").then(Restarted::default);
    // A restart is recognized by comparison with a node's earlier lines.
    feed::watch(options.cluster.members(), restarted.is_some(), &sender)?;
    drop(sender);
    // On a terminal the rows are short, for a person. A program gets each line as it came.
    let colors = if restarted.is_some() { palette::of_nodes() } else { palette::wanted() };
    let mut rows = (width::is_seen() && restarted.is_none()).then(|| LiveRows::new(colors, None));
    let mut first = rows.as_mut().map(|rows| from_last_election(&news, options.cluster.size(), rows));
    let heartbeats = !arguments.has("--no-heartbeats");
    let (mut lost, mut throttle, mut printing) = (BTreeSet::new(), Throttle::default(), Duration::ZERO);
    while let Some(mut batch) = first.take().or_else(|| gather(&news, Duration::MAX)) {
        let is_behind = batch.len() >= feed::BATCH;
        if !lost.is_empty() && !is_behind {
            batch.extend(until_quiet(&news));
        }
        if let Some(restarted) = &mut restarted {
            batch.retain(|item| matches!(item, FeedItem::Line(_, line) if restarted.selects(line)));
        }
        let (mut lines, mut others) = (Vec::new(), Vec::new());
        for one in batch {
            match one {
                FeedItem::Line(_, line) if heartbeats || !line.is_heartbeat() => lines.push(line),
                FeedItem::Line(..) => {}
                other => others.push(other),
            }
        }
        // On a terminal the START row already says that the node is back.
        let seen = |node| rows.is_some() && lines.iter().any(|line| starts(line, node));
        let notes: String = others.into_iter().filter_map(|news| note(news, &mut lost, seen)).collect();
        order::sort(&mut lines, WatchedLine::event);
        if (rows.is_some() || printing > SLOW_PIPE)
            && let count @ 1.. = throttle.apply(&mut lines, WatchedLine::event)
        {
            match &mut rows {
                Some(rows) => rows.say(&throttle::skipped(count)),
                None => report(format!("-- {}\n", throttle::skipped(count))),
            }
        }
        let mut text = String::new();
        match &mut rows {
            Some(rows) => {
                lines.iter().for_each(|line| rows.push(line));
                // The last rows of a lost node come before the message.
                if !notes.is_empty() {
                    rows.make_way();
                }
                text = rows.write(Screen::now());
            }
            None => lines.iter().for_each(|line| line.push(&mut text, colors)),
        }
        let took = throttle.print(&text)?;
        printing = if is_behind { printing + took } else { Duration::ZERO };
        report(notes);
    }
    Ok(())
}

/// The first items of the feed, after the lines that the nodes remember since the last election.
fn from_last_election(news: &Receiver<FeedItem>, nodes: u64, rows: &mut LiveRows) -> Vec<FeedItem> {
    let deadline = Instant::now() + EARLIER_PATIENCE;
    let (mut earlier, mut items, mut heard) = (Vec::new(), Vec::new(), BTreeSet::new());
    while (heard.len() as u64) < nodes
        && let Some(left) = deadline.checked_duration_since(Instant::now())
        && let Ok(item) = news.recv_timeout(left)
    {
        match item {
            FeedItem::Earlier(lines) => earlier.extend(lines.iter().map(|line| WatchedLine::read(line))),
            FeedItem::Found(node) | FeedItem::Lost(node, _) => {
                heard.insert(node);
                items.push(item);
            }
            _ => items.push(item),
        }
    }
    earlier.retain(|line| line.event().is_some());
    order::sort(&mut earlier, WatchedLine::event);
    let shown = earlier.split_off(election::last_election(&earlier));
    earlier.iter().for_each(|line| rows.skip(line));
    shown.into_iter().filter_map(|line| Some(FeedItem::Line(line.event()?.node, line))).chain(items).collect()
}

/// Takes lines until there is a pause. If a node comes back, the others log that before this program is connected to
/// it. But its START belongs before their lines.
fn until_quiet(news: &Receiver<FeedItem>) -> Vec<FeedItem> {
    let mut all = Vec::new();
    for _ in 0..MOST_PAUSES {
        let known = all.len();
        thread::sleep(2 * feed::RETRY);
        all.extend(news.try_iter().take(QUEUE));
        if all.len() == known || all.len() >= feed::BATCH {
            break;
        }
    }
    all
}

/// The message on standard error, if a node is lost or back.
fn note(news: FeedItem, lost: &mut BTreeSet<NodeId>, seen: impl Fn(NodeId) -> bool) -> Option<String> {
    match news {
        FeedItem::Lost(node, why) => {
            lost.insert(node);
            Some(format!("-- {node} is lost: {why}\n"))
        }
        FeedItem::Found(node) if lost.remove(&node) && !seen(node) => Some(format!("-- {node} is back\n")),
        _ => None,
    }
}

fn starts(line: &WatchedLine, node: NodeId) -> bool {
    line.event().is_some_and(|event| event.node == node && matches!(event.fact, Fact::Start { .. }))
}

#[cfg(test)]
mod tests;
