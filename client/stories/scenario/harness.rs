//! The test harness for a scenario. It collects the nodes' log lines, injects faults, and polls for conditions.
//!
//! The cluster is either temporary or existing (`nodes.rs`).

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raft_lab::event::EventKind;
use raft_lab::types::{EntryId, NodeId, Term};
use raft_lab::wire::client::{Answer, NodeStatus, Request};
use raft_lab::wire::fault::Fault;

use super::fault_connections::{FaultConnections, FaultError};
use super::narrator::{Narrator, truncate_line};
use super::nodes::ScenarioNodes;
use super::received_lines::{LineIndex, ReceivedLines};
use crate::log_output::feed::FeedItem;
use crate::net::Config;
use crate::net::connection::Connection;
use crate::net::status::{connect_with_status, find_leader_status, query_active_faults};
use crate::terminal::output::Failure;
use crate::terminal::runner::Runner;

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
/// All messages are assumed to have been delivered once no node has logged a line for this duration.
pub const SETTLE_TIME: Duration = Duration::from_millis(150);
/// A killed node of an existing cluster restarts itself after this delay.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// A scenario fails if it receives more log lines than this, because all of them are kept in memory.
const MAX_LINES: usize = 500_000;

/// The reason why a scenario ended early.
pub enum ScenarioError {
    /// A claim failed. Contains the explanation.
    CheckFailed(String),
    /// The scenario could not be executed.
    CannotRun(Failure),
}

impl ScenarioError {
    fn cannot_run(reason: String) -> ScenarioError {
        ScenarioError::CannotRun(Failure::Failed(reason))
    }
}

impl From<Failure> for ScenarioError {
    fn from(failure: Failure) -> ScenarioError {
        ScenarioError::CannotRun(failure)
    }
}

pub type ScenarioResult<T = ()> = Result<T, ScenarioError>;

/// A leader that all running nodes follow.
pub struct Leader {
    pub node: NodeId,
    pub term: Term,
}

pub struct Harness {
    /// Prints the progress of the scenario.
    pub narrator: Narrator,
    /// The heartbeat interval of the nodes.
    pub heartbeat_interval: Duration,
    /// The time after which a leader without replies from a majority steps down (check-quorum). `None` if it would not
    /// step down, or the scenario cannot wait that long.
    pub check_quorum_timeout: Option<Duration>,
    /// The addresses of the nodes, and the timeout of [`Harness::wait_for`].
    pub config: Config,
    pub cluster_nodes: ScenarioNodes,
    /// The log lines that have been received so far.
    pub lines: ReceivedLines,
    /// The stopped nodes. Each value is the index of the first log line that can report the node's restart.
    stopped_nodes: BTreeMap<NodeId, LineIndex>,
    fault_connections: RefCell<FaultConnections>,
}

impl Harness {
    /// Creates a harness, which assumes that all nodes are running.
    pub fn new(cluster_nodes: ScenarioNodes, narrator: Narrator, heartbeat_interval: Duration) -> Harness {
        let config = Config::quiet(&cluster_nodes.cluster, WAIT_TIMEOUT);
        Harness {
            narrator,
            heartbeat_interval,
            check_quorum_timeout: None,
            config,
            cluster_nodes,
            lines: ReceivedLines::default(),
            stopped_nodes: BTreeMap::new(),
            fault_connections: RefCell::default(),
        }
    }

    /// Starts all nodes of a temporary cluster. In an existing cluster, removes any faults left by an earlier run.
    pub fn set_up(&mut self) -> ScenarioResult {
        let nodes = self.running_nodes();
        if self.cluster_nodes.is_temporary() {
            for &node in &nodes {
                self.cluster_nodes.start(node)?;
            }
            self.wait_for("all nodes to answer", |harness| harness.statuses(&nodes))?;
        } else if nodes.iter().any(|&node| self.may_have_faults(node)) {
            self.heal()?;
        }
        Ok(())
    }

    /// Stops a temporary cluster, or removes the faults from an existing one. Returns the narrator, and the log output
    /// of each node.
    pub fn tear_down(mut self) -> (Narrator, BTreeMap<NodeId, String>) {
        let nodes: Vec<NodeId> = self.all_nodes().collect();
        if !self.cluster_nodes.is_temporary() {
            // This includes the nodes that count as stopped, because they may only be isolated.
            let _ = self.send_fault(&nodes, Fault::Heal);
        }

        // Only child processes are killed, so this does not affect an existing cluster.
        for &node in &nodes {
            self.cluster_nodes.kill(node);
        }

        let have_all_exited = |harness: &Harness| nodes.iter().all(|&node| !harness.cluster_nodes.has_process(node));
        // Ignore errors, so that they do not hide the result of the scenario.
        let _ = self.wait_until("the nodes to exit", have_all_exited);

        (self.narrator, self.lines.text_by_node())
    }

    // ---- nodes and their status ----------------------------------------------------------------

    fn all_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.config.cluster.members().map(|(node, _)| node)
    }

    pub fn running_nodes(&self) -> Vec<NodeId> {
        self.all_nodes().filter(|node| !self.stopped_nodes.contains_key(node)).collect()
    }

    pub fn stopped_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.stopped_nodes.keys().copied()
    }

    pub fn address(&self, node: NodeId) -> &str {
        self.config.cluster.address(node).unwrap_or_default()
    }

    /// Returns the status of each node in `nodes`, or `None` if any of them does not reply.
    pub fn statuses(&self, nodes: &[NodeId]) -> Option<Vec<NodeStatus>> {
        let mut statuses = Vec::new();
        for &node in nodes {
            let (_connection, status) = connect_with_status(self.address(node), REQUEST_TIMEOUT).ok()?;
            statuses.push(status);
        }
        Some(statuses)
    }

    /// Returns true if the node is waiting for its disk, or does not answer within [`SETTLE_TIME`]. During a long sync,
    /// a node logs nothing, but still answers `status`.
    fn is_busy(&self, node: NodeId) -> bool {
        let Ok(mut connection) = Connection::open(self.address(node), REQUEST_TIMEOUT) else { return true };
        let Ok(answer) = connection.request(&Request::Disk, SETTLE_TIME) else { return true };
        matches!(answer, Answer::Disk { syncing } if !syncing.is_zero())
    }

    /// Returns the leader, provided that all running nodes follow it.
    pub fn agreed_leader(&self) -> Option<Leader> {
        let statuses = self.statuses(&self.running_nodes())?;
        let leader = find_leader_status(&statuses)?;

        let all_follow = statuses.iter().all(|status| status.leader == Some(leader.node) && status.term == leader.term);
        if all_follow { Some(Leader { node: leader.node, term: leader.term }) } else { None }
    }

    // ---- receiving log lines -------------------------------------------------------------------

    /// Receives all pending lines, and returns the index that the next line will have. Call it before an action, to
    /// search only the lines that follow the action.
    pub fn next_line_index(&mut self) -> ScenarioResult<LineIndex> {
        self.receive(Duration::ZERO)?;
        Ok(self.lines.count())
    }

    /// Receives lines for the given duration.
    pub fn receive_for(&mut self, duration: Duration) -> ScenarioResult {
        let deadline = Instant::now() + duration;
        while let Some(remaining) = deadline.checked_duration_since(Instant::now()) {
            self.receive(remaining)?;
        }
        Ok(())
    }

    /// Receives all pending lines, waiting at most `timeout` for the first.
    pub fn receive(&mut self, mut timeout: Duration) -> ScenarioResult {
        while let Some(item) = self.cluster_nodes.receive(timeout) {
            timeout = Duration::ZERO;
            match item {
                FeedItem::Line(node, line) => self.lines.push(node, line),
                FeedItem::Disconnected { node, .. } | FeedItem::Missed { node, .. } => self.lines.record_gap(node),
                FeedItem::Exited { node, .. } => self.on_process_exit(node)?,
                FeedItem::Backlog(_) | FeedItem::Connected(_) => {}
            }

            if self.lines.count() > MAX_LINES {
                return Err(ScenarioError::cannot_run(format!("the nodes logged more than {MAX_LINES} lines")));
            }
        }
        Ok(())
    }

    /// Reaps the node's child process. Fails if the process has exited without being killed by the harness.
    fn on_process_exit(&mut self, node: NodeId) -> ScenarioResult {
        let Some(exit_reason) = self.cluster_nodes.reap_exited(node) else { return Ok(()) };

        let last_line = match self.lines.last_from(node) {
            Some(line) => truncate_line(line),
            None => "no line was received".to_string(),
        };
        Err(ScenarioError::cannot_run(format!("{node} {exit_reason}; its last line: {last_line}")))
    }

    // ---- waiting -------------------------------------------------------------------------------

    /// Waits until `poll` returns a value, and receives log lines in the meantime. `description` describes the
    /// condition in the timeout error.
    pub fn wait_for<T>(&mut self, description: &str, poll: impl Fn(&Harness) -> Option<T>) -> ScenarioResult<T> {
        let deadline = Instant::now() + self.config.timeout;
        loop {
            // Check the deadline before polling, so that the last poll happens after the deadline. Otherwise, a pause
            // of this thread could cause a timeout although the condition has become true.
            let timed_out = Instant::now() > deadline;
            self.receive(POLL_INTERVAL)?;

            if let Some(value) = poll(self) {
                return Ok(value);
            }
            if timed_out {
                return Err(ScenarioError::cannot_run(format!("timed out waiting for {description}")));
            }
        }
    }

    /// Like [`Harness::wait_for`], for a condition that is true or false.
    pub fn wait_until(&mut self, description: &str, condition: impl Fn(&Harness) -> bool) -> ScenarioResult {
        self.wait_for(description, |harness| if condition(harness) { Some(()) } else { None })
    }

    /// Waits until all running nodes reply with their status, and these statuses satisfy `condition`.
    pub fn wait_until_statuses(
        &mut self,
        description: &str,
        condition: impl Fn(&[NodeStatus]) -> bool,
    ) -> ScenarioResult {
        let nodes = self.running_nodes();
        self.wait_until(description, |harness| harness.statuses(&nodes).is_some_and(|statuses| condition(&statuses)))
    }

    /// Waits until all running nodes reply, and returns their statuses.
    pub fn wait_for_statuses(&mut self) -> ScenarioResult<Vec<NodeStatus>> {
        let nodes = self.running_nodes();
        self.wait_for("the nodes to answer", |harness| harness.statuses(&nodes))
    }

    /// Waits until the nodes log nothing for [`SETTLE_TIME`] and also answer a status request within that time. A slow
    /// answer means that the machine is overloaded, so the nodes may be silent although they still have work to do.
    pub fn wait_until_idle(&mut self) -> ScenarioResult {
        let deadline = Instant::now() + self.config.timeout;
        loop {
            let since = self.next_line_index()?;
            self.receive_for(SETTLE_TIME)?;

            let has_busy_node = self.running_nodes().into_iter().any(|node| self.is_busy(node));

            let polled_at = Instant::now();
            self.wait_for_statuses()?;
            let is_responsive = polled_at.elapsed() < SETTLE_TIME;

            // Include the lines that follow a sync which has just ended.
            self.receive(POLL_INTERVAL)?;
            if is_responsive && !has_busy_node && !self.lines.has_activity_since(since) {
                return Ok(());
            }
            if Instant::now() > deadline {
                let reason = "the cluster does not become idle. Stop other clients while a story runs";
                return Err(ScenarioError::cannot_run(reason.to_string()));
            }
        }
    }

    /// Waits until every running node's last leader contact is older than `duration`. For a follower, this is the last
    /// message from a leader. For a leader, it is the last reply from a majority.
    ///
    /// Call this with the timers paused. Another client's reads still cause heartbeats, so the silence may never come.
    /// In that case, this returns shortly after `duration`.
    pub fn wait_for_leader_silence(&mut self, duration: Duration) -> ScenarioResult {
        let description = format!("{} s without a message from a leader", duration.as_secs_f64());
        let has_recent_contact = |status: &NodeStatus| status.heard.is_some_and(|elapsed| elapsed <= duration);
        let give_up_at = Instant::now() + duration + SETTLE_TIME;
        self.wait_until_statuses(&description, |statuses| {
            Instant::now() > give_up_at || !statuses.iter().any(has_recent_contact)
        })
    }

    /// Waits until all running nodes are in the same term, follow the leader if there is one, and have all entries. If
    /// a node lags, removes all faults first.
    ///
    /// Call this before pausing the timers. A node may still lag after a recent partition, and it cannot catch up
    /// without heartbeats.
    pub fn wait_until_caught_up(&mut self) -> ScenarioResult {
        let nodes = self.running_nodes();
        let statuses = self.wait_for("all nodes to answer", |harness| harness.statuses(&nodes))?;
        let newest_entry = statuses.iter().map(|status| status.last).max().unwrap_or_default();
        if have_caught_up(&statuses, newest_entry) {
            return Ok(());
        }

        self.heal()?;
        self.wait_until_statuses("all nodes to catch up", |statuses| have_caught_up(statuses, newest_entry))
    }

    // ---- faults --------------------------------------------------------------------------------

    /// Injects a list of faults into each of the given nodes. Fails if any node does not apply them.
    pub fn send_faults(&self, faults_by_node: &[(NodeId, Vec<Fault>)]) -> ScenarioResult {
        let result = self.fault_connections.borrow_mut().inject(&self.config, faults_by_node);
        let Err(FaultError { node, cause }) = result else { return Ok(()) };

        let mut message = format!("{node}: {cause}");
        if cause.kind.is_stopped() {
            let how_to_start = Runner::infer(&self.config.cluster).start_hint(&[node]);
            message.push_str(&format!("; help: {how_to_start}"));
        }
        Err(ScenarioError::cannot_run(message))
    }

    /// Fails unless all running nodes accept faults. Injects none.
    pub fn check_faults_are_on(&self) -> ScenarioResult {
        let empty_lists: Vec<_> = self.running_nodes().into_iter().map(|node| (node, Vec::new())).collect();
        self.send_faults(&empty_lists)
    }

    /// Injects the same fault into all `nodes`.
    pub fn send_fault(&self, nodes: &[NodeId], fault: Fault) -> ScenarioResult {
        let faults_by_node: Vec<_> = nodes.iter().map(|&node| (node, vec![fault.clone()])).collect();
        self.send_faults(&faults_by_node)
    }

    /// Removes the faults from all running nodes.
    pub fn heal(&self) -> ScenarioResult {
        self.send_fault(&self.running_nodes(), Fault::Heal)
    }

    /// Returns true unless the node confirms that it has no active fault.
    fn may_have_faults(&self, node: NodeId) -> bool {
        let Ok(mut connection) = Connection::open(self.address(node), REQUEST_TIMEOUT) else { return true };
        let Some(active_faults) = query_active_faults(&mut connection) else { return true };
        !active_faults.is_empty()
    }

    // ---- killing and restarting ----------------------------------------------------------------

    /// Kills nodes, like `kill -9`. The harness cannot start the nodes of an existing cluster, so it tells each of them
    /// to restart itself after [`RESTART_DELAY`].
    pub fn kill(&mut self, nodes: &[NodeId]) -> ScenarioResult {
        for &node in nodes {
            let first_line_after_kill = self.next_line_index()?;
            if self.cluster_nodes.is_temporary() {
                self.cluster_nodes.kill(node);
            } else {
                self.send_fault(&[node], Fault::Crash { back_after: Some(RESTART_DELAY) })?;
            }
            self.stopped_nodes.insert(node, first_line_after_kill);
        }

        self.wait_until("the killed nodes to exit", |harness| nodes.iter().all(|&node| harness.has_exited(node)))
    }

    /// Returns true if the node's port is closed, and the last log line of its child process (if any) has arrived.
    fn has_exited(&self, node: NodeId) -> bool {
        if self.cluster_nodes.has_process(node) {
            return false;
        }

        // On a busy machine, a node that restarts itself may be back before its closed port is noticed.
        self.has_logged_restart(node) || Connection::open(self.address(node), PORT_PROBE_TIMEOUT).is_err()
    }

    /// Treats the nodes as stopped without killing them, so that the harness no longer waits for them.
    pub fn mark_stopped(&mut self, nodes: &[NodeId]) {
        // There is no kill to compare with, so the search for a restart begins at line 0.
        for &node in nodes {
            self.stopped_nodes.insert(node, 0);
        }
    }

    /// Restarts killed nodes with their existing data, and waits until they are running. The nodes of an existing
    /// cluster restart themselves.
    pub fn restart(&mut self, nodes: &[NodeId]) -> ScenarioResult {
        for &node in nodes {
            self.cluster_nodes.start(node)?;
        }

        self.wait_until("the restarted nodes to answer", |harness| {
            let all_answer = harness.statuses(nodes).is_some();
            all_answer && nodes.iter().all(|&node| harness.has_logged_restart(node))
        })?;
        self.stopped_nodes.retain(|node, _| !nodes.contains(node));
        Ok(())
    }

    fn has_logged_restart(&self, node: NodeId) -> bool {
        let Some(&since) = self.stopped_nodes.get(&node) else { return false };
        self.lines.has_event(node, since, |event| matches!(event.kind, EventKind::Start { .. }))
    }
}

/// Returns true if all nodes are in the same term, follow the leader if there is one, and have a log that is at least
/// as up-to-date (§5.4.1) as one that ends with `newest_entry`.
fn have_caught_up(statuses: &[NodeStatus], newest_entry: EntryId) -> bool {
    let have_same_term = statuses.iter().all(|status| status.term == statuses[0].term);
    let are_up_to_date = statuses.iter().all(|status| status.last >= newest_entry);
    let follow_leader = match find_leader_status(statuses) {
        Some(leader) => statuses.iter().all(|status| status.leader == Some(leader.node)),
        None => true,
    };
    have_same_term && are_up_to_date && follow_leader
}
