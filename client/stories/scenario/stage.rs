//! The test harness of a scenario: collects the nodes' log lines, injects faults, and waits for conditions by polling
//! them, instead of relying on fixed delays.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raft_lab::event::{Event, Fact};
use raft_lab::types::{NodeId, Term};
use raft_lab::wire::client::NodeStatus;
use raft_lab::wire::fault::Fault;

use super::cast::Cast;
use super::narrator::{Narrator, shown};
use crate::reach::connection::Connection;
use crate::reach::faults::{heal, in_force, send_faults};
use crate::reach::feed::{FeedItem, WatchedLine};
use crate::reach::status;
use crate::terminal::options::{Audience, Options};
use crate::terminal::output::Failure;

/// How often a condition is checked.
pub const LOOK: Duration = Duration::from_millis(15);
/// How long one question to a node may take.
pub const ASK: Duration = Duration::from_secs(2);
/// How long a condition may take. No condition waits for an election timer.
const PATIENCE: Duration = Duration::from_secs(30);
/// The answers to clients are kept as lines, too, under this ID. No node has it.
pub const CLIENT: NodeId = NodeId(0);
/// The most lines that a scenario may hear.
const MAX_LINES: usize = 500_000;

/// Why a scenario ends early.
pub enum Stop {
    /// A claim does not hold, and why.
    Broken(String),
    /// The scenario could not be played.
    Failed(Failure),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Stop {
        Stop::Failed(failure)
    }
}

pub type Played<T = ()> = Result<T, Stop>;

/// The index of a line in [`Stage::heard`].
pub type LineIndex = usize;

pub struct Stage {
    pub narrator: Narrator,
    /// The heartbeat interval of the nodes.
    pub heartbeat: Duration,
    /// A leader steps down if no majority has answered for this long (check-quorum). `None`: it does not.
    pub check_quorum: Option<Duration>,
    /// The addresses of the nodes, and how long to wait for a condition.
    pub options: Options,
    pub cast: Cast,
    /// All lines, in the order of their arrival.
    heard: Vec<(NodeId, WatchedLine)>,
    /// The nodes that do not run, and how many lines there were before they died.
    pub dead: BTreeMap<NodeId, LineIndex>,
}

impl Stage {
    pub fn new(cast: Cast, narrator: Narrator, heartbeat: Duration) -> Stage {
        let options = Options { cluster: cast.cluster.clone(), timeout: PATIENCE, audience: Audience::Terminal };
        Stage { narrator, heartbeat, check_quorum: None, options, cast, heard: Vec::new(), dead: BTreeMap::new() }
    }

    fn all(&self) -> impl Iterator<Item = NodeId> {
        self.options.cluster.members().map(|(node, _)| node)
    }

    pub fn running(&self) -> Vec<NodeId> {
        self.all().filter(|node| !self.dead.contains_key(node)).collect()
    }

    pub fn address(&self, node: NodeId) -> &str {
        self.options.cluster.address(node).unwrap_or_default()
    }

    // ---- hear ----------------------------------------------------------------------------------

    /// Takes the lines that have arrived. Returns the index of the next one.
    pub fn now(&mut self) -> Played<LineIndex> {
        self.hear(Duration::ZERO)?;
        Ok(self.heard())
    }

    /// How many lines there are.
    pub fn heard(&self) -> LineIndex {
        self.heard.len()
    }

    /// Takes all lines that have arrived, and waits at most `limit` for the first.
    fn hear(&mut self, limit: Duration) -> Played {
        let mut limit = limit;
        while let Some(heard) = self.cast.hear(limit) {
            limit = Duration::ZERO;
            match heard {
                FeedItem::Line(node, line) => self.heard.push((node, line)),
                FeedItem::Earlier(_) | FeedItem::Found(_) => {}
                // A line that is no event. `verify` takes it for one that was cut off, and so accepts that lines are
                // missing.
                FeedItem::Lost(node, _) => {
                    self.heard
                        .push((node, WatchedLine::read(&format!("00:00:00.000 {node} was not heard from here on"))));
                }
                FeedItem::Ended(node, _) => {
                    if let Some(how) = self.cast.ended(node) {
                        let last = self.heard.iter().rev().find(|(of, _)| *of == node);
                        let last = last.map_or("no line was received".to_string(), |(_, line)| shown(line));
                        return Err(Failure::NotDone(format!("{node} {how}; its last line: {last}")).into());
                    }
                }
            }
            if self.heard.len() > MAX_LINES {
                return Err(Failure::NotDone(format!("the nodes logged more than {MAX_LINES} lines")).into());
            }
        }
        Ok(())
    }

    /// Takes the lines that arrive within this time.
    pub fn pause(&mut self, time: Duration) -> Played {
        let end = Instant::now() + time;
        while let Some(left) = end.checked_duration_since(Instant::now()) {
            self.hear(left)?;
        }
        Ok(())
    }

    /// The lines from this index on, in the form that claims check.
    pub fn run(&self, since: LineIndex) -> impl Iterator<Item = (LineIndex, Option<&Event>, &str)> + Clone {
        let lines = self.heard.iter().enumerate().skip(since);
        let is_known = |(_, (by, line)): &(LineIndex, &(NodeId, WatchedLine))| *by == CLIENT || line.event().is_some();
        lines.filter(is_known).map(|(at, (_, line))| (at, line.event(), line.text()))
    }

    pub fn text(&self, at: LineIndex) -> &str {
        self.heard[at].1.text()
    }

    /// The first event of this node for which `is` is true, from this index on.
    pub fn find(&self, node: NodeId, since: LineIndex, is: impl Fn(&Event) -> bool) -> Option<LineIndex> {
        let mut events = self.run(since).filter_map(|(at, event, _)| Some((at, event?)));
        events.find(|(_, event)| event.node == node && is(event)).map(|(at, _)| at)
    }

    pub fn show(&self, mut lines: Vec<LineIndex>) -> Played {
        lines.sort_by_key(|at| (self.heard[*at].1.event().map(|event| event.at), *at));
        Ok(self.narrator.lines(&lines.iter().map(|at| &self.heard[*at].1).collect::<Vec<_>>())?)
    }

    // ---- ask -----------------------------------------------------------------------------------

    /// Waits until `attempt` has a result. `what` names the condition in the error after the time-out.
    pub fn need<T>(&mut self, what: &str, attempt: &dyn Fn(&Stage) -> Option<T>) -> Played<T> {
        let deadline = Instant::now() + self.options.timeout;
        loop {
            // After the deadline it looks a last time: the line may have come while this thread was not running.
            let late = Instant::now() > deadline;
            self.hear(LOOK)?;
            match attempt(self) {
                Some(found) => return Ok(found),
                None if late => return Err(Failure::NotDone(format!("timed out waiting for {what}")).into()),
                None => {}
            }
        }
    }

    /// A node's status; `None` if it does not answer.
    fn status(&self, node: NodeId) -> Option<NodeStatus> {
        status::connect(self.address(node), ASK).ok().map(|(_, status)| status)
    }

    /// The status of these nodes; `None` if one of them does not answer.
    pub fn statuses(&self, nodes: &[NodeId]) -> Option<Vec<NodeStatus>> {
        nodes.iter().map(|node| self.status(*node)).collect()
    }

    /// The leader and its term, once all running nodes follow it.
    pub fn leader(&self) -> Option<(NodeId, Term)> {
        let statuses = self.statuses(&self.running())?;
        let leader = status::leader(&statuses)?;
        let follows = |status: &NodeStatus| status.leader == Some(leader.node) && status.term == leader.term;
        statuses.iter().all(follows).then_some((leader.node, leader.term))
    }

    /// Waits until no running node has heard a leader, or as leader a majority, for this long.
    pub fn silence(&mut self, lasts: Duration) -> Played {
        let (nodes, what) = (self.running(), format!("{} s without a message of a leader", lasts.as_secs_f64()));
        let is_over = |status: &NodeStatus| status.heard.is_none_or(|heard| heard > lasts);
        self.need(&what, &|stage| stage.statuses(&nodes)?.iter().all(is_over).then_some(()))
    }

    // ---- act -----------------------------------------------------------------------------------

    /// Sends faults to nodes. An error: one of them has not carried them out.
    pub fn send_faults(&self, faults: &[(NodeId, Vec<Fault>)]) -> Result<(), Failure> {
        let mut done = send_faults(&self.options, faults).into_iter();
        let Some((node, Err(why))) = done.find(|(_, done)| done.is_err()) else { return Ok(()) };
        let help = why.why.is_stopped().then(|| format!("; help: {}", self.options.runner().start(&[node])));
        Err(Failure::NotDone(format!("{node}: {why}{}", help.unwrap_or_default())))
    }

    /// Ends the faults of all running nodes.
    pub fn heal(&self) -> Result<(), Failure> {
        let heal: Vec<_> = self.running().into_iter().map(|node| (node, vec![Fault::Heal])).collect();
        self.send_faults(&heal)
    }

    /// Kills nodes as `kill -9` does. If the user named the cluster, each starts again by itself after this time.
    pub fn kill(&mut self, nodes: &[NodeId], back_after: Option<Duration>) -> Played {
        for node in nodes {
            let died = self.now()?;
            match self.cast.is_own() {
                true => self.cast.kill(*node),
                false => self.send_faults(&[(*node, vec![Fault::Crash { back_after }])])?,
            }
            self.dead.insert(*node, died);
        }
        // `cast.has` is true until the last line of the process has come.
        let gone = |stage: &Stage, node: &NodeId| !stage.cast.has(*node) && stage.status(*node).is_none();
        self.need("the killed nodes to exit", &|stage| nodes.iter().all(|node| gone(stage, node)).then_some(()))
    }

    /// Starts dead nodes, with their old disks.
    pub fn start(&mut self, nodes: &[NodeId]) -> Played {
        nodes.iter().try_for_each(|node| self.cast.start(*node))?;
        let started = |event: &Event| matches!(event.fact, Fact::Start { .. });
        self.need("the restarted nodes to answer", &|stage| {
            stage.statuses(nodes)?;
            nodes.iter().try_for_each(|node| stage.find(*node, *stage.dead.get(node)?, started).map(drop))
        })?;
        self.dead.retain(|node, _| !nodes.contains(node));
        Ok(())
    }

    /// Starts all own nodes for the first time. In a given cluster it ends the faults of an earlier play.
    pub fn open(&mut self) -> Played {
        let nodes = self.running();
        if !self.cast.is_own() {
            let faults = |node| in_force(&mut Connection::open(self.address(node), ASK).ok()?);
            let is_healthy = |node: &NodeId| faults(*node).is_some_and(|all| all.is_empty());
            return if nodes.iter().all(is_healthy) { Ok(()) } else { Ok(self.heal()?) };
        }
        nodes.iter().try_for_each(|node| self.cast.start(*node))?;
        self.need("all nodes to answer", &|stage| stage.statuses(&nodes)).map(drop)
    }

    /// Waits until all running nodes are in one term, follow the leader if there is one, and have all entries. Right
    /// after a partition they do not, and without their timers they never would.
    pub fn catch_up(&mut self) -> Played {
        let nodes = self.running();
        let statuses = self.need("all nodes to answer", &|stage| stage.statuses(&nodes))?;
        let end = |status: &NodeStatus| (status.last.term, status.last.index);
        let newest = statuses.iter().map(end).max().unwrap_or_default();
        let have_caught_up = |all: &[NodeStatus]| {
            let leader = status::leader(all).map(|leader| leader.node);
            let follows = |one: &NodeStatus| leader.is_none() || one.leader == leader;
            all.iter().all(|one| one.term == all[0].term && end(one) >= newest && follows(one))
        };
        if have_caught_up(&statuses) {
            return Ok(());
        }
        self.heal()?;
        self.need("all nodes to catch up", &|stage| stage.statuses(&nodes).filter(|all| have_caught_up(all))).map(drop)
    }

    /// Ends own nodes, and heals given ones. Returns all lines of each node.
    pub fn close(mut self) -> (Narrator, BTreeMap<NodeId, String>) {
        if !self.cast.is_own() {
            heal(&self.options);
        }
        let nodes: Vec<NodeId> = self.all().collect();
        nodes.iter().for_each(|node| self.cast.kill(*node));
        // A failure here must not hide the result of the scenario.
        let _ = self.need("the nodes to exit", &|stage| nodes.iter().all(|node| !stage.cast.has(*node)).then_some(()));
        let mut logs: BTreeMap<NodeId, String> = BTreeMap::new();
        for (node, line) in self.heard.iter().filter(|(node, _)| *node != CLIENT) {
            logs.entry(*node).or_default().push_str(&format!("{}\n", line.text()));
        }
        (self.narrator, logs)
    }
}
