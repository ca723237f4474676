//! Executes a *story* on node processes, line by line. A story is a script of commands and assertions (*claims*).
//!
//! There are two kinds of cluster. A *temporary* cluster consists of child processes that are started for one story. An
//! *existing* cluster was started by the user, and keeps running afterwards.
//!
//! A story must have the same result here as in the simulator, so the cluster may make progress only when a command
//! tells it to. The interpreter injects two faults for this purpose:
//!
//! - `timer off` pauses all timers. They are resumed only for the story commands `run` and `timer`.
//! - `hold` makes each node queue its outgoing messages until the story delivers or drops them. The interpreter skips
//!   this fault if the next command delivers all messages anyway.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use raft_lab::event::{Event, EventKind};
use raft_lab::play::{Claim, Direction, Entries, Finding, Instruction, Line, Members};
use raft_lab::session::no_answer::NoAnswer;
use raft_lab::text::quote;
use raft_lab::types::{Command, EntryId, NodeId, Role, Term};
use raft_lab::wire::client::{Answer, ErrorCode, NodeStatus, Request};
use raft_lab::wire::fault::{Fault, Held};

use super::harness::{CLIENT_ID, Harness, LineIndex, POLL_INTERVAL, REQUEST_TIMEOUT, ScenarioError, ScenarioResult};
use super::runnable_story::{RunnableStory, offset_terms_and_indexes};
use crate::net::connection::Connection;
use crate::net::feed::{FeedItem, WatchedLine};
use crate::net::pages::ResponsePage;
use crate::net::status;
use crate::net::thread::start_thread;
use crate::terminal::output::Failure;

/// All messages are assumed to have been delivered once no node has logged a line for this duration.
const SETTLE_TIME: Duration = Duration::from_millis(150);
/// A claim that waits for a log line fails once no node has logged anything for this duration. Waiting longer would not
/// help, because the timers are paused.
const CLAIM_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// The interpreter cannot start the nodes of an existing cluster, so a killed node restarts itself after this delay.
const RESTART_DELAY: Duration = Duration::from_secs(1);

pub struct Interpreter<'a> {
    harness: &'a mut Harness,
    members: Members,
    /// The highest log index and term in the cluster before the story. A story is written for a new cluster, so these
    /// values are added to the indexes and terms that it mentions.
    story_base: EntryId,
    /// The index of the first log line after the start of the story.
    story_start_line: LineIndex,
    /// Tracks which log entries the story's writes have created. Claims use it to identify entries.
    entries: Entries,
    /// The index of the first log line that has not been passed to `entries` yet.
    next_untracked_line: LineIndex,
    /// The one-way links between nodes that the story has cut.
    cut_links: BTreeSet<Direction>,
    /// Whether the nodes currently hold their outgoing messages.
    is_holding: bool,
    /// The nodes that received a `timer` or write command since all messages were last delivered, in command order.
    pending_senders: Vec<NodeId>,
    /// The nodes that the story has crashed, but whose processes have not been killed yet. Such a process may still
    /// hold messages from before the crash, and killing it would lose them. It receives no messages, and is killed
    /// after the next `deliver_all`.
    pending_kills: Vec<NodeId>,
}

impl Interpreter<'_> {
    /// Runs the story to its end. Returns the highest term in the cluster before the story.
    pub fn run_story(story: &RunnableStory, harness: &mut Harness) -> ScenarioResult<Term> {
        let mut interpreter = Interpreter {
            harness,
            members: Members(story.size),
            story_base: EntryId::ZERO,
            story_start_line: 0,
            entries: Entries::default(),
            next_untracked_line: 0,
            cut_links: BTreeSet::new(),
            is_holding: false,
            pending_senders: Vec::new(),
            pending_kills: Vec::new(),
        };
        for (line, next_index) in story.lines.iter().zip(1..) {
            let mut later_lines =
                story.lines[next_index..].iter().filter(|line| !matches!(line.says, Instruction::Words(_)));
            let next_delivers_all = later_lines
                .next()
                .is_none_or(|next| matches!(next.says, Instruction::DeliverAll | Instruction::Run(_)));
            let renumber = |text: &String| offset_terms_and_indexes(text, interpreter.story_base);
            match &line.says {
                Instruction::Words(comment) => interpreter.harness.narrator.print_comment(&renumber(comment))?,
                Instruction::Question(question, answers) => interpreter
                    .harness
                    .narrator
                    .ask_question(&renumber(question), &Vec::from_iter(answers.iter().map(renumber)))?,
                Instruction::Claim(claim) => interpreter.check_claim(claim, line)?,
                // The command `lab N` starts every story, and stands for a new cluster of N nodes.
                Instruction::Lab { .. } => interpreter.prepare(story.keeps_leader)?,
                instruction => {
                    interpreter.harness.narrator.print_command('>', &line.words)?;
                    interpreter.execute(instruction, next_delivers_all)?;
                }
            }
        }
        Ok(interpreter.story_base.term)
    }

    /// Executes one instruction. `next_delivers_all` is true if the next instruction delivers all messages. In that
    /// case, the nodes need not hold the messages that this instruction causes.
    fn execute(&mut self, instruction: &Instruction, next_delivers_all: bool) -> ScenarioResult {
        let may_send = !matches!(
            instruction,
            Instruction::DeliverAll | Instruction::Run(_) | Instruction::Crash(_) | Instruction::Cut(_)
        );
        if may_send && !next_delivers_all {
            self.set_holding_messages(true)?;
        }
        if let Instruction::Timer(node) | Instruction::Write(node, _) = instruction
            && !self.pending_senders.contains(node)
        {
            self.pending_senders.push(*node);
        }
        if let Instruction::Write(node, command) = instruction {
            self.entries.record_write(*node, command, instruction.strings());
        }
        match instruction {
            Instruction::Timer(node) => self.fire_timer(*node),
            Instruction::DeliverAll => self.deliver_all(),
            Instruction::Run(duration) => {
                self.deliver_all()?;
                self.set_timers_enabled(&self.harness.running_nodes(), true)?;
                self.harness.receive_for(*duration)?;
                self.set_timers_enabled(&self.harness.running_nodes(), false)?;
                self.wait_until_idle()
            }
            Instruction::Deliver((links, _)) => {
                self.deliver_or_drop_held(Held::Pass, links)?;
                self.wait_until_idle()
            }
            Instruction::Drop((links, _)) => self.deliver_or_drop_held(Held::Lose, links),
            Instruction::Write(node, Command::Append { text, .. }) => {
                self.send_write_and_wait(*node, instruction, Request::Append { session: None, text: text.clone() })
            }
            Instruction::Write(node, Command::Write { write, .. }) => {
                self.send_write_and_wait(*node, instruction, Request::Write { session: None, write: write.clone() })
            }
            Instruction::Read(node, None) => {
                self.send_request(*node, instruction, Request::Log { from: self.story_base.index + 1, local: false })?;
                self.wait_until_idle()
            }
            Instruction::Read(node, Some(key)) => {
                self.send_request(*node, instruction, Request::Get { key: key.clone(), from: 1, local: false })?;
                self.wait_until_idle()
            }
            Instruction::Crash(nodes) => self.crash(nodes),
            Instruction::Restart(nodes) => self.restart(nodes),
            Instruction::Cut(links) => self.cut(links),
            Instruction::Heal(links) => self.heal(links),
            Instruction::Partition(cut_links) => {
                let mut open_links = self.members.links();
                open_links.retain(|link| !cut_links.contains(link));
                self.heal(&open_links)?;
                self.cut(cut_links)
            }
            // `run_story` handles comments, questions, claims and `lab` itself. The arms above cover every
            // kind of `Write` that a story can contain. `RunnableStory::parse` rejects the remaining instructions.
            Instruction::Words(_)
            | Instruction::Question(..)
            | Instruction::Claim(_)
            | Instruction::Goal(..)
            | Instruction::Lab { .. }
            | Instruction::Write(..)
            | Instruction::Duplicate(_)
            | Instruction::Snapshot(_)
            | Instruction::Vote(..)
            | Instruction::Play(..) => Ok(()),
        }
    }

    /// Makes the cluster behave like a new one, after [`Harness::set_up`] has removed its faults. Waits until all nodes
    /// have caught up, pauses all timers, and deposes the leader unless `keeps_leader` is set. Then records
    /// `story_base` and `story_start_line`.
    fn prepare(&mut self, keeps_leader: bool) -> ScenarioResult {
        self.harness.wait_until_caught_up()?;
        self.set_timers_enabled(&self.harness.running_nodes(), false)?;
        self.wait_until_connected()?;
        self.wait_until_idle()?;
        if !keeps_leader {
            self.depose_leader()?;
        }
        let statuses = self.statuses()?;
        let max_of = |field: fn(&NodeStatus) -> u64| statuses.iter().map(field).max().unwrap_or_default();
        self.story_base = EntryId { index: max_of(|status| status.last.index), term: max_of(|status| status.term) };
        self.story_start_line = self.harness.checkpoint()?;
        Ok(())
    }

    fn leader(&mut self) -> ScenarioResult<Option<NodeId>> {
        Ok(status::find_leader_status(&self.statuses()?).map(|status| status.node))
    }

    /// Makes the leader, if any, step down. If check-quorum is enabled, waits until the leader has had no replies for
    /// long enough, and fires its election timer. Restarts the leader only as a last resort, because a restart looks
    /// like a crash in the log output.
    fn depose_leader(&mut self) -> ScenarioResult {
        if let (Some(leader), Some(quorum_timeout)) = (self.leader()?, self.harness.check_quorum_timeout) {
            self.harness
                .narrator
                .print_paragraph(&format!("A story begins without a leader. Waiting until {leader} steps down …"))?;
            self.harness.wait_for_leader_silence(quorum_timeout + SETTLE_TIME)?;
            self.send_faults(&[leader], |_| vec![Fault::Timeout])?;
        }
        if let Some(leader) = self.leader()? {
            self.harness.narrator.print_paragraph(&format!(
                "A story begins without a leader. {leader} does not step down, so it is restarted."
            ))?;
            self.harness.kill(&[leader], Some(RESTART_DELAY))?;
            self.harness.start(&[leader])?;
            self.set_timers_enabled(&[leader], false)?;
            self.wait_until_connected()?;
        }
        self.wait_until_idle()
    }

    // ---- faults --------------------------------------------------------------------------------

    fn send_faults(&self, nodes: &[NodeId], faults: impl Fn(NodeId) -> Vec<Fault>) -> ScenarioResult {
        let faults: Vec<_> =
            nodes.iter().map(|node| (*node, faults(*node))).filter(|(_, faults)| !faults.is_empty()).collect();
        Ok(self.harness.send_faults(&faults)?)
    }

    fn set_timers_enabled(&self, nodes: &[NodeId], enabled: bool) -> ScenarioResult {
        self.send_faults(nodes, |_| vec![Fault::Timer { runs: enabled }])
    }

    /// Delivers all held messages, and all messages that are sent in response.
    ///
    /// If several nodes are candidates, the order of delivery decides the election. To get the simulator's result, the
    /// messages are then delivered in rounds. Each round visits the nodes in `pending_senders` in order, and delivers
    /// the messages from and to each node.
    fn deliver_all(&mut self) -> ScenarioResult {
        let pending_senders = std::mem::take(&mut self.pending_senders);
        while self.is_holding && pending_senders.len() > 1 {
            let since = self.harness.checkpoint()?;
            let mut links = self.members.links();
            // Limit this round to the messages that are held now. Replies to them wait for the next round.
            self.apply_to_held_messages(Held::Mark, &links)?;
            for node in &pending_senders {
                let (node_links, other_links) = links.into_iter().partition(|link| link.0 == *node || link.1 == *node);
                links = other_links;
                self.apply_to_held_messages(Held::Pass, &node_links)?;
                self.wait_until_idle()?;
            }
            if !self.has_activity_since(since) {
                break;
            }
        }
        self.set_holding_messages(false)?;
        self.wait_until_idle()?;
        self.kill_pending_nodes()
    }

    /// Applies `action` to the held messages on `links`.
    fn apply_to_held_messages(&self, action: Held, links: &[Direction]) -> ScenarioResult {
        self.send_faults(&[&self.harness.running_nodes()[..], &self.pending_kills].concat(), |node| {
            let peers: Vec<NodeId> = links.iter().filter(|link| link.0 == node).map(|link| link.1).collect();
            if peers.is_empty() { Vec::new() } else { vec![Fault::Held { what: action, peers }] }
        })
    }

    /// Starts holding all messages, or delivers the held messages and stops holding.
    fn set_holding_messages(&mut self, is_holding: bool) -> ScenarioResult {
        if std::mem::replace(&mut self.is_holding, is_holding) == is_holding {
            return Ok(());
        }
        self.apply_to_held_messages(if is_holding { Held::Hold } else { Held::Flow }, &self.members.links())
    }

    /// Delivers (`Held::Pass`) or drops (`Held::Lose`) the messages that are currently held on `links`.
    fn deliver_or_drop_held(&self, action: Held, links: &[Direction]) -> ScenarioResult {
        // Several senders do not apply `action` at the same instant, so a slow sender could also deliver its reply to a
        // fast sender's message. `Held::Mark` prevents this by limiting `action` to the messages that are held now.
        if links.iter().any(|link| link.0 != links[0].0) {
            self.apply_to_held_messages(Held::Mark, links)?;
        }
        self.apply_to_held_messages(action, links)
    }

    /// Sets the percentage of messages that are dropped on `links`.
    fn set_loss(&self, links: &[Direction], percent: u8) -> ScenarioResult {
        self.send_faults(&self.harness.running_nodes(), |node| {
            let peers = links.iter().filter(|link| link.0 == node).map(|link| link.1);
            peers.map(|peer| Fault::Loss { peer, percent }).collect()
        })
    }

    fn cut(&mut self, links: &[Direction]) -> ScenarioResult {
        self.cut_links.extend(links);
        self.set_loss(links, 100)?;
        if self.is_holding { self.deliver_or_drop_held(Held::Lose, links) } else { Ok(()) }
    }

    fn heal(&mut self, links: &[Direction]) -> ScenarioResult {
        let mut healed_links: Vec<Direction> =
            links.iter().filter(|link| self.cut_links.remove(link)).copied().collect();
        healed_links.retain(|link| self.should_carry_messages(link, &[]));
        self.set_loss(&healed_links, 0)?;
        self.wait_until_connected()
    }

    /// Returns true if the link should carry messages once the nodes in `restarting` have restarted.
    fn should_carry_messages(&self, link: &Direction, restarting: &[NodeId]) -> bool {
        // A crashed node must stay isolated if its process is running. That is the case if the kill is still pending,
        // or if the node belongs to an existing cluster and has restarted itself.
        let has_crashed_but_is_running = |node| {
            self.pending_kills.contains(node)
                || !self.harness.cluster_nodes.is_temporary() && self.harness.stopped_nodes.contains_key(node)
        };
        let is_isolated = |node| !restarting.contains(node) && has_crashed_but_is_running(node);
        !self.cut_links.contains(link) && !is_isolated(&link.0) && !is_isolated(&link.1)
    }

    /// Returns the links from and to `nodes`.
    fn links_of(&self, nodes: &[NodeId]) -> Vec<Direction> {
        let touches_nodes = |link: &Direction| nodes.contains(&link.0) || nodes.contains(&link.1);
        self.members.links().into_iter().filter(touches_nodes).collect()
    }

    fn links_to(&self, nodes: &[NodeId]) -> Vec<Direction> {
        self.members.links().into_iter().filter(|link| nodes.contains(&link.1)).collect()
    }

    /// Executes the story's crash command. If messages are being held, only isolates the nodes (see `pending_kills`).
    fn crash(&mut self, nodes: &[NodeId]) -> ScenarioResult {
        if !self.is_holding {
            return self.kill(nodes);
        }
        self.set_loss(&self.links_to(nodes), 100)?;
        self.deliver_or_drop_held(Held::Lose, &self.links_to(nodes))?;
        self.pending_kills.extend(nodes);
        self.harness.stopped_nodes.extend(nodes.iter().map(|node| (*node, 0)));
        Ok(())
    }

    /// Kills the processes of the nodes in `pending_kills`.
    fn kill_pending_nodes(&mut self) -> ScenarioResult {
        let pending_kills = std::mem::take(&mut self.pending_kills);
        if pending_kills.is_empty() {
            return Ok(());
        }
        self.kill(&pending_kills)?;
        let open_links: Vec<Direction> =
            self.links_to(&pending_kills).into_iter().filter(|link| self.should_carry_messages(link, &[])).collect();
        self.set_loss(&open_links, 0)
    }

    /// Kills the processes of `nodes`. A node of an existing cluster restarts itself, so its links are cut to make it
    /// appear stopped until the story's `restart` command.
    fn kill(&mut self, nodes: &[NodeId]) -> ScenarioResult {
        if self.harness.cluster_nodes.is_temporary() {
            return self.harness.kill(nodes, None);
        }
        self.harness.narrator.print_output("(the node restarts after 1 s, but is isolated until `restart`)")?;
        let mut links = self.links_of(nodes);
        self.set_loss(&links, 100)?;
        self.harness.kill(nodes, Some(RESTART_DELAY))?;
        self.harness.start(nodes)?;
        self.set_timers_enabled(nodes, false)?;
        // The restart has cleared the faults of the killed nodes, so cut their outgoing links again. Their incoming
        // links are still cut at the peers.
        links.retain(|link| nodes.contains(&link.0));
        self.set_loss(&links, 100)?;
        self.harness.stopped_nodes.extend(nodes.iter().map(|node| (*node, 0)));
        Ok(())
    }

    fn restart(&mut self, nodes: &[NodeId]) -> ScenarioResult {
        if nodes.iter().any(|node| self.pending_kills.contains(node)) {
            self.kill_pending_nodes()?;
        }
        let (open_links, blocked_links): (Vec<Direction>, Vec<Direction>) =
            self.links_of(nodes).into_iter().partition(|link| self.should_carry_messages(link, nodes));
        if !self.harness.cluster_nodes.is_temporary() {
            // In an existing cluster, the nodes have already restarted themselves, and are isolated. Their peers notice
            // a restart only when a new connection is opened, so restore the links and restart the processes again.
            self.set_loss(&open_links, 0)?;
            self.harness.kill(nodes, Some(RESTART_DELAY))?;
        }
        self.harness.start(nodes)?;
        // A restart clears a node's faults, so inject them again.
        self.set_timers_enabled(nodes, false)?;
        if self.is_holding {
            self.apply_to_held_messages(Held::Hold, &self.links_of(nodes))?;
        }
        self.set_loss(&blocked_links, 100)?;
        self.wait_until_connected()
    }

    // ---- timers and waiting --------------------------------------------------------------------

    fn statuses(&mut self) -> ScenarioResult<Vec<NodeStatus>> {
        let nodes = self.harness.running_nodes();
        self.harness.wait_for("the nodes to answer", &|harness| harness.statuses(&nodes))
    }

    /// Waits until the nodes log nothing for [`SETTLE_TIME`] and also answer a status request within that time. A slow
    /// answer means that the machine is overloaded, so the nodes may be silent although they still have work to do.
    fn wait_until_idle(&mut self) -> ScenarioResult {
        let deadline = Instant::now() + self.harness.options.timeout;
        loop {
            let since = self.harness.checkpoint()?;
            self.harness.receive_for(SETTLE_TIME)?;
            let polled_at = Instant::now();
            self.statuses()?;
            let is_responsive = polled_at.elapsed() < SETTLE_TIME;
            if is_responsive && !self.has_activity_since(since) {
                return Ok(());
            }
            if Instant::now() > deadline {
                let reason = "the cluster does not become idle. Stop other clients while a story runs";
                return Err(Failure::Failed(reason.to_string()).into());
            }
        }
    }

    /// Returns true if there is a log line from index `since` onwards. Ignores the lines that confirm an injected
    /// fault.
    fn has_activity_since(&self, since: LineIndex) -> bool {
        self.harness
            .lines_since(since)
            .any(|(_, event, _)| event.is_none_or(|event| !matches!(event.fact, EventKind::Fault { .. })))
    }

    /// Waits until every pair of running nodes is connected, unless a link between them is cut.
    fn wait_until_connected(&mut self) -> ScenarioResult {
        let (nodes, cut_links) = (self.harness.running_nodes(), &self.cut_links);
        self.harness.wait_for("the nodes to connect", &|harness| {
            let is_fully_connected = |status: &NodeStatus| {
                let node = status.node;
                let is_cut = |peer| cut_links.contains(&(node, peer)) || cut_links.contains(&(peer, node));
                status.peers.iter().all(|(peer, up)| *up || !nodes.contains(peer) || is_cut(*peer))
            };
            harness.statuses(&nodes)?.iter().all(is_fully_connected).then_some(())
        })
    }

    /// Triggers a heartbeat if the node is the leader, and otherwise an election timeout.
    fn fire_timer(&mut self, node: NodeId) -> ScenarioResult {
        let since = self.harness.checkpoint()?;
        if self.statuses()?.iter().any(|status| status.node == node && status.leads()) {
            self.set_timers_enabled(&[node], true)?;
            // A leader with no connected peer sends no heartbeat, so this wait needs a deadline.
            let (is_heartbeat, deadline) = (
                |event: &Event| matches!(event.fact, EventKind::HeartbeatSent { .. }),
                Instant::now() + self.harness.heartbeat_interval * 2,
            );
            while self.harness.find_event(node, since, is_heartbeat).is_none() && Instant::now() < deadline {
                self.harness.receive_for(POLL_INTERVAL)?;
            }
            return self.set_timers_enabled(&[node], false);
        }
        // Wait until the pre-vote can succeed. A node denies pre-votes for two heartbeat intervals after it receives a
        // message from a leader (Ongaro's thesis, §9.6).
        self.harness.wait_for_leader_silence(self.harness.heartbeat_interval * 2)?;
        self.send_faults(&[node], |_| vec![Fault::Timeout])?;
        let is_campaigning =
            |event: &Event| event.role != Role::Follower && !matches!(event.fact, EventKind::Fault { .. });
        self.harness
            .wait_for("the node to start an election", &|harness| harness.find_event(node, since, is_campaigning))
            .map(drop)
    }

    // ---- clients and claims --------------------------------------------------------------------

    /// Sends a write to the node, and waits until the node appends the entry or replies. The wait is needed because the
    /// story's next command may depend on the entry.
    fn send_write_and_wait(&mut self, node: NodeId, instruction: &Instruction, request: Request) -> ScenarioResult {
        let since = self.harness.checkpoint()?;
        self.send_request(node, instruction, request)?;
        let is_append = |event: &Event| event.node == node && matches!(event.fact, EventKind::Append { .. });
        self.harness.wait_for("the node to receive the request", &|harness| {
            harness.lines_since(since).any(|(_, event, _)| event.is_none_or(is_append)).then_some(())
        })
    }

    /// Sends a request from a separate thread, because the reply may arrive much later or never. The reply is recorded
    /// as a log line from [`CLIENT_ID`].
    fn send_request(&mut self, node: NodeId, instruction: &Instruction, request: Request) -> ScenarioResult {
        let (address, timeout) = (self.harness.address(node).to_string(), self.harness.options.timeout);
        let (request_text, sender) = (instruction.request(), self.harness.cluster_nodes.sender());
        start_thread("client", move || {
            let fetch = || ResponsePage::fetch(&mut Connection::open(&address, REQUEST_TIMEOUT)?, &request, timeout);
            let line = WatchedLine::parse(&format!("client {request_text}: {}", format_response(fetch())));
            let _ = sender.send(FeedItem::Line(CLIENT_ID, line));
        })?;
        Ok(())
    }

    fn check_claim(&mut self, claim: &Claim, line: &Line) -> ScenarioResult {
        let claim = claim.offset_by(self.story_base);
        // A claim about a safety violation runs the safety checker, which also needs the log lines from before the
        // story.
        let first_line = if claim.is_about_violation() { 0 } else { self.story_start_line };
        let deadline = Instant::now() + self.harness.options.timeout;
        let mut last_line_at = Instant::now();
        let finding = loop {
            let timed_out = Instant::now() > deadline.min(last_line_at + CLAIM_IDLE_TIMEOUT);
            let count_before = self.harness.line_count();
            self.harness.receive_for(POLL_INTERVAL)?;
            if self.harness.line_count() > count_before {
                last_line_at = Instant::now();
            }
            self.harness
                .lines_since(self.next_untracked_line)
                .filter_map(|line| line.1)
                .for_each(|event| self.entries.learn(event));
            self.next_untracked_line = self.harness.line_count();
            match claim.check(self.harness.lines_since(first_line), &self.entries) {
                // The expected line or violation has not appeared yet, so keep polling.
                Finding::Missing { .. } | Finding::Kept(_) if !timed_out => {}
                finding => break finding,
            }
        };
        match finding.failure_reason(|index| self.harness.line_text(index)) {
            Some(reason) if self.story_base == EntryId::ZERO => {
                Err(ScenarioError::CheckFailed(line.error_message(&reason)))
            }
            Some(reason) => Err(ScenarioError::CheckFailed(
                line.error_message(&format!("expected that {}: {reason}", claim.to_sentence())),
            )),
            None => {
                self.harness.narrator.print_passed_claim(&claim.to_sentence())?;
                self.harness.print_lines(finding.lines().collect())
            }
        }
    }
}

/// Formats a node's response to a client request. Claims about clients are matched against this text.
fn format_response(page: Result<ResponsePage, NoAnswer>) -> String {
    let page = match page {
        Ok(page) => page,
        Err(reason) => return reason.to_string(),
    };
    match &page.end {
        Answer::Appended(id) => format!("ok {id}"),
        Answer::Redirect { leader, .. } => format!("redirect {leader}"),
        Answer::Error { code: ErrorCode::NoLeader, .. } => "no leader".to_string(),
        Answer::Error { code: ErrorCode::Unconfirmed, .. } => "unknown".to_string(),
        Answer::NoKey { .. } => "nothing".to_string(),
        Answer::End { .. } | Answer::EndOfValues { .. } if page.items.is_empty() => "nothing".to_string(),
        Answer::End { .. } => page.lines().join(", "),
        Answer::EndOfValues { .. } => page.strings().map(|text| quote(text)).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}
