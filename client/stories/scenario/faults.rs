//! Executes the commands of a story that deliver messages, cut links and crash nodes.
//!
//! A [`Link`] is a pair `(from, to)`, and carries the messages in that direction. The nodes are real processes, so
//! links are controlled with faults that the [`Harness`] injects into the sending node:
//!
//! - [`Fault::Loss`] drops messages. A link is *blocked* while it drops all of them.
//! - [`Fault::Held`] controls a queue of outgoing messages. After `Hold`, the node keeps them in this queue. `Pass`
//!   delivers and `Lose` drops the queued messages, or only those from before a `Mark`. `Flow` ends the holding.
//!
//! The command `crash` has three cases:
//!
//! - In a temporary cluster, the process is killed.
//! - In an existing cluster, the harness could not start the process again. So the node restarts itself, and is
//!   *isolated* to make it appear stopped: its links are blocked.
//! - While messages are held, killing the node would lose those that it sent before the crash. So at first only the
//!   links to it are blocked. It is killed in one of the above ways by the next `deliver_all`, or before its restart.

use std::collections::BTreeSet;
use std::mem;

use raft_lab::play::{Direction as Link, Members};
use raft_lab::types::NodeId;
use raft_lab::wire::client::NodeStatus;
use raft_lab::wire::fault::{Fault, HoldAction};

use super::harness::{Harness, ScenarioResult};
use super::timers;

/// The faults that a story has injected so far.
pub struct StoryFaults {
    /// All links of the cluster.
    all_links: Vec<Link>,
    /// The links that the story has cut.
    cut_links: BTreeSet<Link>,
    /// Whether the nodes currently hold their outgoing messages.
    is_holding: bool,
    /// The nodes that received a `timer` or write command since all messages were last delivered, in command order.
    pending_senders: Vec<NodeId>,
    /// The nodes that the story has crashed, but whose processes are still running because they may hold messages.
    pending_kills: Vec<NodeId>,
}

impl StoryFaults {
    pub fn new(cluster_size: u64) -> StoryFaults {
        StoryFaults {
            all_links: Members(cluster_size).links(),
            cut_links: BTreeSet::new(),
            is_holding: false,
            pending_senders: Vec::new(),
            pending_kills: Vec::new(),
        }
    }

    fn links_to(&self, nodes: &[NodeId]) -> Vec<Link> {
        self.all_links.iter().copied().filter(|(_, to)| nodes.contains(to)).collect()
    }

    fn links_from_or_to(&self, nodes: &[NodeId]) -> Vec<Link> {
        self.all_links.iter().copied().filter(|(from, to)| nodes.contains(from) || nodes.contains(to)).collect()
    }

    // ---- holding and delivering messages -------------------------------------------------------

    /// Makes all nodes hold their outgoing messages.
    pub fn start_holding(&mut self, harness: &Harness) -> ScenarioResult {
        if self.is_holding {
            return Ok(());
        }
        self.is_holding = true;
        self.apply_to_held_messages(harness, HoldAction::Hold, &self.all_links)
    }

    /// Makes all nodes deliver their held messages, and all later ones.
    fn stop_holding(&mut self, harness: &Harness) -> ScenarioResult {
        if !self.is_holding {
            return Ok(());
        }
        self.is_holding = false;
        self.apply_to_held_messages(harness, HoldAction::Flow, &self.all_links)
    }

    /// Records that the story makes `node` send messages. This determines the order of delivery in `deliver_all`.
    pub fn record_sender(&mut self, node: NodeId) {
        if !self.pending_senders.contains(&node) {
            self.pending_senders.push(node);
        }
    }

    /// Delivers all held messages, and all messages that are sent in response.
    pub fn deliver_all(&mut self, harness: &mut Harness) -> ScenarioResult {
        // If several nodes are candidates, the order of delivery decides the election. A story must have the same
        // result here as in the simulator, so the order must not be left to chance.
        let senders = mem::take(&mut self.pending_senders);
        if self.is_holding && senders.len() > 1 {
            self.deliver_in_rounds(harness, &senders)?;
        }

        self.stop_holding(harness)?;
        harness.wait_until_idle()?;
        self.kill_pending_nodes(harness)
    }

    /// Delivers the held messages in rounds, until a round has no effect. Each round visits the `senders` in order, and
    /// delivers the messages from and to each of them. For the senders 2 and 1 in a cluster of three, that is first
    /// 1->2, 2->1, 2->3 and 3->2, and then 1->3 and 3->1.
    fn deliver_in_rounds(&self, harness: &mut Harness, senders: &[NodeId]) -> ScenarioResult {
        loop {
            let round_start = harness.next_line_index()?;
            // Limit this round to the messages that are held now. Replies to them wait for the next round.
            self.apply_to_held_messages(harness, HoldAction::Mark, &self.all_links)?;

            let mut unvisited_links = self.all_links.clone();
            for &node in senders {
                let (node_links, other_links): (Vec<Link>, Vec<Link>) =
                    unvisited_links.into_iter().partition(|&(from, to)| from == node || to == node);
                unvisited_links = other_links;

                self.apply_to_held_messages(harness, HoldAction::Pass, &node_links)?;
                harness.wait_until_idle()?;
            }

            if !harness.lines.has_activity_since(round_start) {
                return Ok(());
            }
        }
    }

    /// Delivers the messages that are currently held on `links`.
    pub fn deliver_held(&self, harness: &Harness, links: &[Link]) -> ScenarioResult {
        self.limit_to_current_messages(harness, links)?;
        self.apply_to_held_messages(harness, HoldAction::Pass, links)
    }

    /// Drops the messages that are currently held on `links`.
    pub fn drop_held(&self, harness: &Harness, links: &[Link]) -> ScenarioResult {
        self.limit_to_current_messages(harness, links)?;
        self.apply_to_held_messages(harness, HoldAction::Lose, links)
    }

    /// Limits the next delivery or drop on `links` to the messages that are held now. This matters only for several
    /// senders. They do not act at the same instant, so a slow sender could also deliver its reply to a fast sender's
    /// message.
    fn limit_to_current_messages(&self, harness: &Harness, links: &[Link]) -> ScenarioResult {
        let senders: BTreeSet<NodeId> = links.iter().map(|&(from, _)| from).collect();
        if senders.len() > 1 {
            self.apply_to_held_messages(harness, HoldAction::Mark, links)?;
        }
        Ok(())
    }

    /// Tells the sender of each link to apply `action` to its messages on that link.
    fn apply_to_held_messages(&self, harness: &Harness, action: HoldAction, links: &[Link]) -> ScenarioResult {
        // The harness counts the nodes in `pending_kills` as stopped, but they can still deliver their messages.
        let mut senders = harness.running_nodes();
        senders.extend(&self.pending_kills);

        let mut faults_by_node = Vec::new();
        for sender in senders {
            let peers = receivers_of(sender, links);
            if !peers.is_empty() {
                faults_by_node.push((sender, vec![Fault::Held { action, peers }]));
            }
        }
        harness.send_faults(&faults_by_node)
    }

    // ---- cutting and healing links -------------------------------------------------------------

    /// Blocks `links`, and drops the messages that are held on them.
    pub fn cut(&mut self, harness: &Harness, links: &[Link]) -> ScenarioResult {
        self.cut_links.extend(links);
        block(harness, links)?;
        if self.is_holding {
            self.drop_held(harness, links)?;
        }
        Ok(())
    }

    /// Undoes [`StoryFaults::cut`] for `links`. The links of an isolated node stay blocked.
    pub fn heal(&mut self, harness: &mut Harness, links: &[Link]) -> ScenarioResult {
        let isolated_nodes = self.isolated_nodes(harness);
        let mut links_to_unblock = Vec::new();
        for &link in links {
            let was_cut = self.cut_links.remove(&link);
            if was_cut && self.should_be_open(link, &isolated_nodes) {
                links_to_unblock.push(link);
            }
        }

        unblock(harness, &links_to_unblock)?;
        self.wait_until_connected(harness)
    }

    /// Cuts `links_to_cut`, and heals all other links.
    pub fn partition(&mut self, harness: &mut Harness, links_to_cut: &[Link]) -> ScenarioResult {
        let mut other_links = self.all_links.clone();
        other_links.retain(|link| !links_to_cut.contains(link));

        self.heal(harness, &other_links)?;
        self.cut(harness, links_to_cut)
    }

    fn should_be_open(&self, link: Link, isolated_nodes: &[NodeId]) -> bool {
        let (from, to) = link;
        !self.cut_links.contains(&link) && !isolated_nodes.contains(&from) && !isolated_nodes.contains(&to)
    }

    /// Returns the nodes that the story has crashed, but whose processes are running.
    fn isolated_nodes(&self, harness: &Harness) -> Vec<NodeId> {
        let mut nodes = self.pending_kills.clone();
        if !harness.cluster_nodes.is_temporary() {
            // These have restarted themselves.
            nodes.extend(harness.stopped_nodes());
        }
        nodes
    }

    /// Waits until every pair of running nodes is connected, unless a link between them is cut.
    pub fn wait_until_connected(&self, harness: &mut Harness) -> ScenarioResult {
        let running_nodes = harness.running_nodes();
        harness.wait_until_statuses("the nodes to connect", |statuses| {
            statuses.iter().all(|status| self.has_expected_connections(status, &running_nodes))
        })
    }

    fn has_expected_connections(&self, status: &NodeStatus, running_nodes: &[NodeId]) -> bool {
        let node = status.node;
        for &(peer, is_connected) in &status.peers {
            let is_cut = self.cut_links.contains(&(node, peer)) || self.cut_links.contains(&(peer, node));
            let should_be_connected = running_nodes.contains(&peer) && !is_cut;
            if should_be_connected && !is_connected {
                return false;
            }
        }
        true
    }

    // ---- crashing and restarting nodes ---------------------------------------------------------

    /// Crashes the nodes. If messages are being held, their processes are killed later.
    pub fn crash(&mut self, harness: &mut Harness, nodes: &[NodeId]) -> ScenarioResult {
        if !self.is_holding {
            return self.kill(harness, nodes);
        }

        let incoming_links = self.links_to(nodes);
        block(harness, &incoming_links)?;
        self.drop_held(harness, &incoming_links)?;

        self.pending_kills.extend(nodes);
        harness.mark_stopped(nodes);
        Ok(())
    }

    /// Kills the processes of the nodes in `pending_kills`, and unblocks the links that no longer have to isolate them.
    fn kill_pending_nodes(&mut self, harness: &mut Harness) -> ScenarioResult {
        let nodes = mem::take(&mut self.pending_kills);
        if nodes.is_empty() {
            return Ok(());
        }
        self.kill(harness, &nodes)?;

        let isolated_nodes = self.isolated_nodes(harness);
        let mut links_to_unblock = self.links_to(&nodes);
        links_to_unblock.retain(|&link| self.should_be_open(link, &isolated_nodes));
        unblock(harness, &links_to_unblock)
    }

    fn kill(&self, harness: &mut Harness, nodes: &[NodeId]) -> ScenarioResult {
        if harness.cluster_nodes.is_temporary() { harness.kill(nodes) } else { self.kill_and_isolate(harness, nodes) }
    }

    /// Kills nodes of an existing cluster. They restart themselves, but stay isolated until the story restarts them.
    fn kill_and_isolate(&self, harness: &mut Harness, nodes: &[NodeId]) -> ScenarioResult {
        harness.narrator.print_output("(the node restarts after 1 s, but is isolated until `restart`)")?;
        let links = self.links_from_or_to(nodes);
        block(harness, &links)?;

        harness.kill(nodes)?;
        harness.restart(nodes)?;

        // The restart has cleared the faults of the killed nodes, so inject them again. The incoming links are still
        // blocked at the peers.
        timers::pause(harness, nodes)?;
        let outgoing_links: Vec<Link> = links.into_iter().filter(|(from, _)| nodes.contains(from)).collect();
        block(harness, &outgoing_links)?;

        harness.mark_stopped(nodes);
        Ok(())
    }

    /// Restarts crashed nodes, and waits until they are connected.
    pub fn restart(&mut self, harness: &mut Harness, nodes: &[NodeId]) -> ScenarioResult {
        if nodes.iter().any(|node| self.pending_kills.contains(node)) {
            self.kill_pending_nodes(harness)?;
        }

        let mut still_isolated = self.isolated_nodes(harness);
        still_isolated.retain(|node| !nodes.contains(node));
        let links = self.links_from_or_to(nodes);
        let (open_links, blocked_links): (Vec<Link>, Vec<Link>) =
            links.iter().partition(|&&link| self.should_be_open(link, &still_isolated));

        if !harness.cluster_nodes.is_temporary() {
            // In an existing cluster, the nodes have already restarted themselves, and are isolated. Their peers notice
            // a restart only when a new connection is opened, so restore the links and restart the processes again.
            unblock(harness, &open_links)?;
            harness.kill(nodes)?;
        }
        harness.restart(nodes)?;

        // A restart clears a node's faults, so inject them again.
        timers::pause(harness, nodes)?;
        if self.is_holding {
            self.apply_to_held_messages(harness, HoldAction::Hold, &links)?;
        }
        block(harness, &blocked_links)?;

        self.wait_until_connected(harness)
    }
}

fn block(harness: &Harness, links: &[Link]) -> ScenarioResult {
    set_loss_percent(harness, links, 100)
}

fn unblock(harness: &Harness, links: &[Link]) -> ScenarioResult {
    set_loss_percent(harness, links, 0)
}

/// Sets the percentage of messages that are dropped on `links`. Skips the links whose sender is stopped.
fn set_loss_percent(harness: &Harness, links: &[Link], percent: u8) -> ScenarioResult {
    let mut faults_by_node = Vec::new();
    for sender in harness.running_nodes() {
        let peers = receivers_of(sender, links);
        if !peers.is_empty() {
            let faults = peers.into_iter().map(|peer| Fault::Loss { peer, percent }).collect();
            faults_by_node.push((sender, faults));
        }
    }
    harness.send_faults(&faults_by_node)
}

/// Returns the nodes to which `sender` has a link in `links`.
fn receivers_of(sender: NodeId, links: &[Link]) -> Vec<NodeId> {
    links.iter().filter(|&&(from, _)| from == sender).map(|&(_, to)| to).collect()
}
