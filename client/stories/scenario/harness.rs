//! The test harness for a *scenario*, which is a script of commands and assertions (*claims*) that runs on node
//! processes. The harness collects the nodes' log lines, injects faults, and polls for conditions.
//!
//! There are two kinds of cluster. A *temporary* cluster consists of child processes that are started for one scenario.
//! An *existing* cluster was started by the user, and keeps running afterwards.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raft_lab::event::{Event, EventKind};
use raft_lab::types::{NodeId, Term};
use raft_lab::wire::client::NodeStatus;
use raft_lab::wire::fault::Fault;

use super::narrator::{Narrator, truncate_line};
use super::nodes::ScenarioNodes;
use crate::net::connection::Connection;
use crate::net::faults::{heal_all_nodes, send_faults};
use crate::net::feed::{FeedItem, WatchedLine};
use crate::net::status::{self, query_active_faults};
use crate::terminal::options::{Audience, Options};
use crate::terminal::output::Failure;

/// The interval between checks of a condition.
pub const POLL_INTERVAL: Duration = Duration::from_millis(15);
/// The timeout for a single request to a node.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for checking whether a crashed node's port has closed. Windows takes 2 s to refuse a connection. Without
/// a short timeout, the node could restart during the check, and the crash would go unnoticed.
const PORT_PROBE_TIMEOUT: Duration = Duration::from_millis(100);
/// The timeout of [`Harness::wait_for`]. It need not grow with the nodes' election timeout, because a scenario never
/// waits for an election timer to expire.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Replies to client requests are stored among the log lines, with this id as their source. No node has the id 0.
pub const CLIENT_ID: NodeId = NodeId(0);
/// The maximum number of log lines in a scenario.
const MAX_LINES: usize = 500_000;

/// The reason why a scenario ended early.
pub enum ScenarioError {
    /// A claim failed. Contains the explanation.
    CheckFailed(String),
    /// The scenario could not be executed.
    CannotRun(Failure),
}

impl From<Failure> for ScenarioError {
    fn from(failure: Failure) -> ScenarioError {
        ScenarioError::CannotRun(failure)
    }
}

pub type ScenarioResult<T = ()> = Result<T, ScenarioError>;

/// An index into the log lines that the harness has received.
pub type LineIndex = usize;

pub struct Harness {
    pub narrator: Narrator,
    /// The heartbeat interval of the nodes.
    pub heartbeat_interval: Duration,
    /// The time after which a leader without replies from a majority steps down, or `None` if check-quorum is disabled.
    pub check_quorum_timeout: Option<Duration>,
    /// The addresses of the nodes, and the timeout of [`Harness::wait_for`].
    pub options: Options,
    pub cluster_nodes: ScenarioNodes,
    /// All log lines, in order of arrival.
    received: Vec<(NodeId, WatchedLine)>,
    /// The stopped nodes. Each value is the line index from which [`Harness::start`] searches for the node's next start
    /// event. [`Harness::kill`] stores the current line count, so that earlier start events are ignored. All other code
    /// stores 0.
    pub stopped_nodes: BTreeMap<NodeId, LineIndex>,
}

impl Harness {
    pub fn new(cluster_nodes: ScenarioNodes, narrator: Narrator, heartbeat_interval: Duration) -> Harness {
        let options =
            Options { cluster: cluster_nodes.cluster.clone(), timeout: WAIT_TIMEOUT, audience: Audience::Terminal };
        Harness {
            narrator,
            heartbeat_interval,
            check_quorum_timeout: None,
            options,
            cluster_nodes,
            received: Vec::new(),
            stopped_nodes: BTreeMap::new(),
        }
    }

    fn all_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.options.cluster.members().map(|(node, _)| node)
    }

    pub fn running_nodes(&self) -> Vec<NodeId> {
        self.all_nodes().filter(|node| !self.stopped_nodes.contains_key(node)).collect()
    }

    pub fn address(&self, node: NodeId) -> &str {
        self.options.cluster.address(node).unwrap_or_default()
    }

    // ---- log lines -----------------------------------------------------------------------------

    /// Receives all pending lines, and returns the index that the next line will have.
    pub fn checkpoint(&mut self) -> ScenarioResult<LineIndex> {
        self.receive(Duration::ZERO)?;
        Ok(self.line_count())
    }

    pub fn line_count(&self) -> LineIndex {
        self.received.len()
    }

    /// Receives all pending lines, waiting at most `timeout` for the first.
    fn receive(&mut self, timeout: Duration) -> ScenarioResult {
        let mut timeout = timeout;
        while let Some(item) = self.cluster_nodes.receive(timeout) {
            timeout = Duration::ZERO;
            match item {
                FeedItem::Line(node, line) => self.received.push((node, line)),
                FeedItem::Backlog(_) | FeedItem::Connected(_) => {}
                // Lines may be lost while the node is disconnected, so insert an unparsable line. The log checker
                // (`client verify`) takes it for a truncated line, and then tolerates missing lines at this point.
                FeedItem::Disconnected(node, ..) => {
                    self.received
                        .push((node, WatchedLine::parse(&format!("00:00:00.000 {node} was disconnected here"))));
                }
                FeedItem::Exited(node, _) => {
                    if let Some(exit_reason) = self.cluster_nodes.reap_exited(node) {
                        let last_line = self.received.iter().rev().find(|(source, _)| *source == node);
                        let last_line =
                            last_line.map_or("no line was received".to_string(), |(_, line)| truncate_line(line));
                        return Err(Failure::Failed(format!("{node} {exit_reason}; its last line: {last_line}")).into());
                    }
                }
            }
            if self.received.len() > MAX_LINES {
                return Err(Failure::Failed(format!("the nodes logged more than {MAX_LINES} lines")).into());
            }
        }
        Ok(())
    }

    /// Receives lines for the given duration.
    pub fn receive_for(&mut self, duration: Duration) -> ScenarioResult {
        let deadline = Instant::now() + duration;
        while let Some(remaining) = deadline.checked_duration_since(Instant::now()) {
            self.receive(remaining)?;
        }
        Ok(())
    }

    /// Returns the index, event and text of each line from `since` onwards. The event is `None` for a reply to a client
    /// request. Node lines that cannot be parsed are omitted.
    pub fn lines_since(&self, since: LineIndex) -> impl Iterator<Item = (LineIndex, Option<&Event>, &str)> + Clone {
        let lines = self.received.iter().enumerate().skip(since);
        let is_checkable =
            |(_, (source, line)): &(LineIndex, &(NodeId, WatchedLine))| *source == CLIENT_ID || line.event().is_some();
        lines.filter(is_checkable).map(|(index, (_, line))| (index, line.event(), line.text()))
    }

    pub fn line_text(&self, index: LineIndex) -> &str {
        self.received[index].1.text()
    }

    /// Returns the index of the first event from `since` onwards that `node` logged and that matches `predicate`.
    pub fn find_event(&self, node: NodeId, since: LineIndex, predicate: impl Fn(&Event) -> bool) -> Option<LineIndex> {
        let mut events = self.lines_since(since).filter_map(|(index, event, _)| Some((index, event?)));
        events.find(|(_, event)| event.node == node && predicate(event)).map(|(index, _)| index)
    }

    pub fn print_lines(&self, mut lines: Vec<LineIndex>) -> ScenarioResult {
        lines.sort_by_key(|index| (self.received[*index].1.event().map(|event| event.at), *index));
        Ok(self.narrator.print_log_lines(&lines.iter().map(|index| &self.received[*index].1).collect::<Vec<_>>())?)
    }

    // ---- status and waiting --------------------------------------------------------------------

    /// Waits until `poll` returns a value. `description` describes the condition in the timeout error.
    pub fn wait_for<T>(&mut self, description: &str, poll: &dyn Fn(&Harness) -> Option<T>) -> ScenarioResult<T> {
        let deadline = Instant::now() + self.options.timeout;
        loop {
            // Check the deadline before polling, so that the last poll happens after the deadline. Otherwise, a pause
            // of this thread could cause a timeout although the condition has become true.
            let timed_out = Instant::now() > deadline;
            self.receive(POLL_INTERVAL)?;
            match poll(self) {
                Some(value) => return Ok(value),
                None if timed_out => return Err(Failure::Failed(format!("timed out waiting for {description}")).into()),
                None => {}
            }
        }
    }

    /// Returns the node's status, or `None` if it does not reply.
    fn status(&self, node: NodeId) -> Option<NodeStatus> {
        status::connect_with_status(self.address(node), REQUEST_TIMEOUT).ok().map(|(_, status)| status)
    }

    /// Returns the status of each node in `nodes`, or `None` if any of them does not reply.
    pub fn statuses(&self, nodes: &[NodeId]) -> Option<Vec<NodeStatus>> {
        nodes.iter().map(|node| self.status(*node)).collect()
    }

    /// Returns the leader and its term, provided that all running nodes follow it.
    pub fn leader(&self) -> Option<(NodeId, Term)> {
        let statuses = self.statuses(&self.running_nodes())?;
        let leader = status::find_leader_status(&statuses)?;
        let follows = |status: &NodeStatus| status.leader == Some(leader.node) && status.term == leader.term;
        statuses.iter().all(follows).then_some((leader.node, leader.term))
    }

    /// Waits until every running node's last leader contact is older than `duration`. For a follower, this is the last
    /// message from a leader. For a leader, it is the last reply from a majority.
    pub fn wait_for_leader_silence(&mut self, duration: Duration) -> ScenarioResult {
        let (nodes, description) =
            (self.running_nodes(), format!("{} s without a message from a leader", duration.as_secs_f64()));
        let is_silent = |status: &NodeStatus| status.heard.is_none_or(|elapsed| elapsed > duration);
        self.wait_for(&description, &|harness| harness.statuses(&nodes)?.iter().all(is_silent).then_some(()))
    }

    // ---- faults and node lifecycle -------------------------------------------------------------

    /// Injects faults into nodes. Fails if any node does not apply them.
    pub fn send_faults(&self, faults: &[(NodeId, Vec<Fault>)]) -> Result<(), Failure> {
        let mut results = send_faults(&self.options, faults).into_iter();
        let Some((node, Err(error))) = results.find(|(_, result)| result.is_err()) else { return Ok(()) };
        let help = error.why.is_stopped().then(|| format!("; help: {}", self.options.runner().start_hint(&[node])));
        Err(Failure::Failed(format!("{node}: {error}{}", help.unwrap_or_default())))
    }

    /// Removes the faults from all running nodes.
    pub fn heal(&self) -> Result<(), Failure> {
        let faults: Vec<_> = self.running_nodes().into_iter().map(|node| (node, vec![Fault::Heal])).collect();
        self.send_faults(&faults)
    }

    /// Kills nodes, like `kill -9`. The harness cannot start the nodes of an existing cluster, so it tells each of them
    /// to restart itself after the delay `back_after`, if that is set.
    pub fn kill(&mut self, nodes: &[NodeId], back_after: Option<Duration>) -> ScenarioResult {
        for node in nodes {
            let line_count_at_kill = self.checkpoint()?;
            match self.cluster_nodes.is_temporary() {
                true => self.cluster_nodes.kill(*node),
                false => self.send_faults(&[(*node, vec![Fault::Crash { back_after }])])?,
            }
            self.stopped_nodes.insert(*node, line_count_at_kill);
        }
        // Wait until each node's port is closed and all of its output has arrived. `has_process` stays true until the
        // last line of the process has been received.
        let has_exited = |harness: &Harness, node: &NodeId| {
            !harness.cluster_nodes.has_process(*node)
                && Connection::open(harness.address(*node), PORT_PROBE_TIMEOUT).is_err()
        };
        self.wait_for("the killed nodes to exit", &|harness| {
            nodes.iter().all(|node| has_exited(harness, node)).then_some(())
        })
    }

    /// Restarts killed nodes with their existing data, and waits until they are running.
    pub fn start(&mut self, nodes: &[NodeId]) -> ScenarioResult {
        nodes.iter().try_for_each(|node| self.cluster_nodes.start(*node))?;
        let is_start_event = |event: &Event| matches!(event.fact, EventKind::Start { .. });
        self.wait_for("the restarted nodes to answer", &|harness| {
            harness.statuses(nodes)?;
            nodes.iter().try_for_each(|node| {
                harness.find_event(*node, *harness.stopped_nodes.get(node)?, is_start_event).map(drop)
            })
        })?;
        self.stopped_nodes.retain(|node, _| !nodes.contains(node));
        Ok(())
    }

    /// Starts all nodes of a temporary cluster. In an existing cluster, removes any faults left by an earlier run.
    pub fn set_up(&mut self) -> ScenarioResult {
        let nodes = self.running_nodes();
        if !self.cluster_nodes.is_temporary() {
            let query_faults =
                |node| query_active_faults(&mut Connection::open(self.address(node), REQUEST_TIMEOUT).ok()?);
            let has_no_faults =
                |node: &NodeId| query_faults(*node).is_some_and(|active_faults| active_faults.is_empty());
            return if nodes.iter().all(has_no_faults) { Ok(()) } else { Ok(self.heal()?) };
        }
        nodes.iter().try_for_each(|node| self.cluster_nodes.start(*node))?;
        self.wait_for("all nodes to answer", &|harness| harness.statuses(&nodes)).map(drop)
    }

    /// Waits until all running nodes are in the same term, follow the leader if there is one, and have all entries.
    ///
    /// Call this before pausing the timers. A node may still lag after a recent partition, and it cannot catch up
    /// without heartbeats.
    pub fn wait_until_caught_up(&mut self) -> ScenarioResult {
        let nodes = self.running_nodes();
        let statuses = self.wait_for("all nodes to answer", &|harness| harness.statuses(&nodes))?;
        let log_end = |status: &NodeStatus| (status.last.term, status.last.index);
        let newest_log_end = statuses.iter().map(log_end).max().unwrap_or_default();
        let have_caught_up = |statuses: &[NodeStatus]| {
            let leader = status::find_leader_status(statuses).map(|leader| leader.node);
            let follows = |status: &NodeStatus| leader.is_none() || status.leader == leader;
            statuses
                .iter()
                .all(|status| status.term == statuses[0].term && log_end(status) >= newest_log_end && follows(status))
        };
        if have_caught_up(&statuses) {
            return Ok(());
        }
        self.heal()?;
        self.wait_for("all nodes to catch up", &|harness| {
            harness.statuses(&nodes).filter(|statuses| have_caught_up(statuses))
        })
        .map(drop)
    }

    /// Stops a temporary cluster, or removes the faults from an existing one. Returns the narrator, and the log output
    /// of each node.
    pub fn tear_down(mut self) -> (Narrator, BTreeMap<NodeId, String>) {
        if !self.cluster_nodes.is_temporary() {
            heal_all_nodes(&self.options);
        }
        let nodes: Vec<NodeId> = self.all_nodes().collect();
        nodes.iter().for_each(|node| self.cluster_nodes.kill(*node));
        // Ignore errors, so that they do not hide the result of the scenario.
        let _ = self.wait_for("the nodes to exit", &|harness| {
            nodes.iter().all(|node| !harness.cluster_nodes.has_process(*node)).then_some(())
        });
        let mut logs: BTreeMap<NodeId, String> = BTreeMap::new();
        for (node, line) in self.received.iter().filter(|(node, _)| *node != CLIENT_ID) {
            logs.entry(*node).or_default().push_str(&format!("{}\n", line.text()));
        }
        (self.narrator, logs)
    }
}
