//! Executes a story on real node processes, line by line.
//!
//! As in virtual time, the cluster only makes progress when the story says so. All timers are paused (with the fault
//! `timer off`), except during `run`. Messages are held at their senders (with the fault `hold`), unless the next
//! command delivers them all anyway.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use raft_lab::event::{Event, Fact};
use raft_lab::play::{Claim, Direction, Entries, Finding, Instruction, Line, Members};
use raft_lab::session::no_answer::NoAnswer;
use raft_lab::text::quote;
use raft_lab::types::{Command, EntryId, NodeId, Role, Term};
use raft_lab::wire::client::{Answer, ErrorCode, NodeStatus, Request};
use raft_lab::wire::fault::{Fault, Held};

use super::script::{Script, renumbered};
use super::stage::{ASK, CLIENT, LOOK, LineIndex, Played, Stage, Stop};
use crate::reach::connection::Connection;
use crate::reach::feed::{FeedItem, WatchedLine};
use crate::reach::pages::Page;
use crate::reach::status;
use crate::reach::thread::start_thread;
use crate::terminal::output::Failure;

/// After this time without a new line all messages have arrived.
const MOMENT: Duration = Duration::from_millis(150);
/// After this time without a new line the line that a claim needs will not come: nothing moves by itself.
const SILENCE: Duration = Duration::from_secs(5);
/// A node of a given cluster starts again by itself after this time. Then it is cut off until the story starts it.
const DOWN: Duration = Duration::from_secs(1);

pub struct Interpreter<'a> {
    stage: &'a mut Stage,
    members: Members,
    /// The last entry and the last term that a given cluster had before the story.
    past: EntryId,
    /// The first line after the beginning of the story.
    begins: LineIndex,
    entries: Entries,
    /// The lines before this one are in `entries`.
    learned: LineIndex,
    /// The links that the story has cut.
    cut: BTreeSet<Direction>,
    /// All messages wait in their senders.
    holds: bool,
    /// The nodes whose messages wait, in the order in which the story made them send.
    causes: Vec<NodeId>,
    /// The story has killed these nodes, and they receive nothing. But messages that they had sent before still wait in
    /// them. So their processes are killed only after the next `deliver`.
    dying: Vec<NodeId>,
}

impl Interpreter<'_> {
    /// Plays the story to its end. Returns the last term that the nodes had before the story.
    pub fn play(script: &Script, stage: &mut Stage) -> Played<Term> {
        let mut interpreter = Interpreter {
            stage,
            members: Members(script.size),
            past: EntryId::ZERO,
            begins: 0,
            entries: Entries::default(),
            learned: 0,
            cut: BTreeSet::new(),
            holds: false,
            causes: Vec::new(),
            dying: Vec::new(),
        };
        for (line, after) in script.lines.iter().zip(1..) {
            let mut next = script.lines[after..].iter().filter(|line| !matches!(line.says, Instruction::Words(_)));
            let flows =
                next.next().is_none_or(|next| matches!(next.says, Instruction::DeliverAll | Instruction::Run(_)));
            let real = |text: &String| renumbered(text, interpreter.past);
            match &line.says {
                Instruction::Words(words) => interpreter.stage.narrator.tells(&real(words))?,
                Instruction::Question(question, answers) => {
                    interpreter.stage.narrator.asks(&real(question), &Vec::from_iter(answers.iter().map(real)))?
                }
                Instruction::Claim(claim) => interpreter.claim(claim, line)?,
                Instruction::Lab { .. } => interpreter.begin(script.keeps_leader)?,
                says => {
                    interpreter.stage.narrator.command('>', &line.words)?;
                    interpreter.act(says, flows)?;
                }
            }
        }
        Ok(interpreter.past.term)
    }

    /// Carries out one line. `flows`: the next line lets all messages arrive, so they need not wait.
    fn act(&mut self, says: &Instruction, flows: bool) -> Played {
        let is_cause = !matches!(
            says,
            Instruction::DeliverAll | Instruction::Run(_) | Instruction::Crash(_) | Instruction::Cut(_)
        );
        if is_cause && !flows {
            self.hold(true)?;
        }
        if let Instruction::Timer(node) | Instruction::Write(node, _) = says
            && !self.causes.contains(node)
        {
            self.causes.push(*node);
        }
        if let Instruction::Write(node, command) = says {
            self.entries.ask(*node, command, says.strings());
        }
        match says {
            Instruction::Timer(node) => self.timer(*node),
            Instruction::DeliverAll => self.deliver_all(),
            Instruction::Run(time) => {
                self.deliver_all()?;
                self.set_timers(&self.stage.running(), true)?;
                self.stage.pause(*time)?;
                self.set_timers(&self.stage.running(), false)?;
                self.settle()
            }
            Instruction::Deliver((links, _)) => {
                self.release(Held::Pass, links)?;
                self.settle()
            }
            Instruction::Drop((links, _)) => self.release(Held::Lose, links),
            Instruction::Write(node, Command::Append { text, .. }) => {
                self.write(*node, says, Request::Append { session: None, text: text.clone() })
            }
            Instruction::Write(node, Command::Write { write, .. }) => {
                self.write(*node, says, Request::Write { session: None, write: write.clone() })
            }
            Instruction::Read(node, None) => {
                self.ask(*node, says, Request::Log { from: self.past.index + 1, local: false })?;
                self.settle()
            }
            Instruction::Read(node, Some(key)) => {
                self.ask(*node, says, Request::Get { key: key.clone(), from: 1, local: false })?;
                self.settle()
            }
            Instruction::Crash(nodes) => self.crash(nodes),
            Instruction::Restart(nodes) => self.restart(nodes),
            Instruction::Cut(links) => self.cut(links),
            Instruction::Heal(links) => self.heal(links),
            Instruction::Partition(apart) => {
                let mut together = self.members.links();
                together.retain(|link| !apart.contains(link));
                self.heal(&together)?;
                self.cut(apart)
            }
            // `play` has handled the first ones, and `Script::read` has refused the others. No line writes anything
            // else.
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

    /// Switches all timers off, and notes where the story begins in the log of a given cluster.
    fn begin(&mut self, keeps_leader: bool) -> Played {
        self.stage.catch_up()?;
        self.set_timers(&self.stage.running(), false)?;
        self.connected()?;
        self.settle()?;
        if !keeps_leader {
            self.depose()?;
        }
        let statuses = self.statuses()?;
        let last = |of: fn(&NodeStatus) -> u64| statuses.iter().map(of).max().unwrap_or_default();
        self.past = EntryId { index: last(|status| status.last.index), term: last(|status| status.term) };
        self.begins = self.stage.now()?;
        Ok(())
    }

    fn leader(&mut self) -> Played<Option<NodeId>> {
        Ok(status::leader(&self.statuses()?).map(|status| status.node))
    }

    /// Makes the leader of a given cluster a follower. A restart is the last resort: in the log output it looks like
    /// the dead-leader run.
    fn depose(&mut self) -> Played {
        if let (Some(leader), Some(quiet)) = (self.leader()?, self.stage.check_quorum) {
            self.stage
                .narrator
                .say(&format!("A story begins without a leader. Waiting until {leader} steps down …"))?;
            self.stage.silence(quiet + MOMENT)?;
            self.send_faults(&[leader], |_| vec![Fault::Timeout])?;
        }
        if let Some(leader) = self.leader()? {
            self.stage
                .narrator
                .say(&format!("A story begins without a leader. {leader} does not step down, so it is restarted."))?;
            self.stage.kill(&[leader], Some(DOWN))?;
            self.stage.start(&[leader])?;
            self.set_timers(&[leader], false)?;
            self.connected()?;
        }
        self.settle()
    }

    // ---- faults --------------------------------------------------------------------------------

    fn send_faults(&self, nodes: &[NodeId], faults: impl Fn(NodeId) -> Vec<Fault>) -> Played {
        let faults: Vec<_> =
            nodes.iter().map(|node| (*node, faults(*node))).filter(|(_, faults)| !faults.is_empty()).collect();
        Ok(self.stage.send_faults(&faults)?)
    }

    fn set_timers(&self, nodes: &[NodeId], runs: bool) -> Played {
        self.send_faults(nodes, |_| vec![Fault::Timer { runs }])
    }

    /// Lets all messages arrive, with those that they cause. The messages of the first node in `causes` arrive first:
    /// so an election with several candidates ends as in virtual time.
    fn deliver_all(&mut self) -> Played {
        let causes = std::mem::take(&mut self.causes);
        while self.holds && causes.len() > 1 {
            let before = self.stage.now()?;
            let mut links = self.members.links();
            self.held(Held::Mark, &links)?;
            for node in &causes {
                let (theirs, others) = links.into_iter().partition(|link| link.0 == *node || link.1 == *node);
                links = others;
                self.held(Held::Pass, &theirs)?;
                self.settle()?;
            }
            if !self.has_moved(before) {
                break;
            }
        }
        self.hold(false)?;
        self.settle()?;
        self.kill_dying()
    }

    /// Sends the fault `what` for the messages that wait on these links.
    fn held(&self, what: Held, links: &[Direction]) -> Played {
        self.send_faults(&[&self.stage.running()[..], &self.dying].concat(), |node| {
            let peers: Vec<NodeId> = links.iter().filter(|link| link.0 == node).map(|link| link.1).collect();
            if peers.is_empty() { Vec::new() } else { vec![Fault::Held { what, peers }] }
        })
    }

    /// Lets all messages wait from now on, or lets them arrive.
    fn hold(&mut self, holds: bool) -> Played {
        if std::mem::replace(&mut self.holds, holds) == holds {
            return Ok(());
        }
        self.held(if holds { Held::Hold } else { Held::Flow }, &self.members.links())
    }

    /// The messages that wait on these links now arrive, or are lost. Several senders must first mark them. Otherwise
    /// an answer that one of them causes could arrive as well.
    fn release(&self, what: Held, links: &[Direction]) -> Played {
        if links.iter().any(|link| link.0 != links[0].0) {
            self.held(Held::Mark, links)?;
        }
        self.held(what, links)
    }

    /// From now on some percent of the messages on these links are lost.
    fn lose(&self, links: &[Direction], percent: u8) -> Played {
        self.send_faults(&self.stage.running(), |node| {
            let peers = links.iter().filter(|link| link.0 == node).map(|link| link.1);
            peers.map(|peer| Fault::Loss { peer, percent }).collect()
        })
    }

    fn cut(&mut self, links: &[Direction]) -> Played {
        self.cut.extend(links);
        self.lose(links, 100)?;
        if self.holds { self.release(Held::Lose, links) } else { Ok(()) }
    }

    fn heal(&mut self, links: &[Direction]) -> Played {
        let mut healed: Vec<Direction> = links.iter().filter(|link| self.cut.remove(link)).copied().collect();
        healed.retain(|link| self.is_open(link, &[]));
        self.lose(&healed, 0)?;
        self.connected()
    }

    /// Can messages pass on this link, once the nodes in `back` have started again?
    fn is_open(&self, link: &Direction, back: &[NodeId]) -> bool {
        // The processes of some nodes run, although the story has killed them.
        let runs = |node| self.dying.contains(node) || !self.stage.cast.is_own() && self.stage.dead.contains_key(node);
        let seems_dead = |node| !back.contains(node) && runs(node);
        !self.cut.contains(link) && !seems_dead(&link.0) && !seems_dead(&link.1)
    }

    /// The links from these nodes and to them.
    fn links_of(&self, nodes: &[NodeId]) -> Vec<Direction> {
        let is_theirs = |link: &Direction| nodes.contains(&link.0) || nodes.contains(&link.1);
        self.members.links().into_iter().filter(is_theirs).collect()
    }

    fn links_to(&self, nodes: &[NodeId]) -> Vec<Direction> {
        self.members.links().into_iter().filter(|link| nodes.contains(&link.1)).collect()
    }

    fn crash(&mut self, nodes: &[NodeId]) -> Played {
        if !self.holds {
            return self.kill(nodes);
        }
        self.lose(&self.links_to(nodes), 100)?;
        self.release(Held::Lose, &self.links_to(nodes))?;
        self.dying.extend(nodes);
        self.stage.dead.extend(nodes.iter().map(|node| (*node, 0)));
        Ok(())
    }

    /// Kills the processes of the nodes that the story has killed.
    fn kill_dying(&mut self) -> Played {
        let dying = std::mem::take(&mut self.dying);
        if dying.is_empty() {
            return Ok(());
        }
        self.kill(&dying)?;
        let open: Vec<Direction> = self.links_to(&dying).into_iter().filter(|link| self.is_open(link, &[])).collect();
        self.lose(&open, 0)
    }

    /// Kills these nodes. In a given cluster they start again by themselves, and are cut off until the story starts
    /// them.
    fn kill(&mut self, nodes: &[NodeId]) -> Played {
        if self.stage.cast.is_own() {
            return self.stage.kill(nodes, None);
        }
        self.stage.narrator.answers("(the process is back after 1 s, but isolated; `restart` replaces it)")?;
        let mut links = self.links_of(nodes);
        self.lose(&links, 100)?;
        self.stage.kill(nodes, Some(DOWN))?;
        self.stage.start(nodes)?;
        self.set_timers(nodes, false)?;
        // Only the new processes have lost their faults.
        links.retain(|link| nodes.contains(&link.0));
        self.lose(&links, 100)?;
        self.stage.dead.extend(nodes.iter().map(|node| (*node, 0)));
        Ok(())
    }

    fn restart(&mut self, nodes: &[NodeId]) -> Played {
        if nodes.iter().any(|node| self.dying.contains(node)) {
            self.kill_dying()?;
        }
        let (open, closed): (Vec<Direction>, Vec<Direction>) =
            self.links_of(nodes).into_iter().partition(|link| self.is_open(link, nodes));
        if !self.stage.cast.is_own() {
            // Nodes of a given cluster run already, but are cut off. The others see that a node is back only when it
            // connects again, so its process must start again.
            self.lose(&open, 0)?;
            self.stage.kill(nodes, Some(DOWN))?;
        }
        self.stage.start(nodes)?;
        // A node that starts again has no faults.
        self.set_timers(nodes, false)?;
        if self.holds {
            self.held(Held::Hold, &self.links_of(nodes))?;
        }
        self.lose(&closed, 100)?;
        self.connected()
    }

    // ---- time ----------------------------------------------------------------------------------

    fn statuses(&mut self) -> Played<Vec<NodeStatus>> {
        let nodes = self.stage.running();
        self.stage.need("the nodes to answer", &|stage| stage.statuses(&nodes))
    }

    /// Waits until no new line comes. If the nodes answer late, the machine is busy, and this waits longer.
    fn settle(&mut self) -> Played {
        let deadline = Instant::now() + self.stage.options.timeout;
        loop {
            let before = self.stage.now()?;
            self.stage.pause(MOMENT)?;
            let asked = Instant::now();
            self.statuses()?;
            let in_time = asked.elapsed() < MOMENT;
            if in_time && !self.has_moved(before) {
                return Ok(());
            }
            if Instant::now() > deadline {
                let why = "the cluster does not become idle. Stop other clients while a story runs";
                return Err(Failure::NotDone(why.to_string()).into());
            }
        }
    }

    /// Has a line come, from this index on, that does more than confirm a fault?
    fn has_moved(&self, since: LineIndex) -> bool {
        self.stage.run(since).any(|(_, event, _)| event.is_none_or(|event| !matches!(event.fact, Fact::Fault { .. })))
    }

    /// Waits until all nodes that can hear each other are connected.
    fn connected(&mut self) -> Played {
        let (nodes, cut) = (self.stage.running(), &self.cut);
        self.stage.need("the nodes to connect", &|stage| {
            let is_fine = |status: &NodeStatus| {
                let node = status.node;
                let is_cut = |peer| cut.contains(&(node, peer)) || cut.contains(&(peer, node));
                status.peers.iter().all(|(peer, up)| *up || !nodes.contains(peer) || is_cut(*peer))
            };
            stage.statuses(&nodes)?.iter().all(is_fine).then_some(())
        })
    }

    fn timer(&mut self, node: NodeId) -> Played {
        let since = self.stage.now()?;
        if self.statuses()?.iter().any(|status| status.node == node && status.leads()) {
            self.set_timers(&[node], true)?;
            // A leader without a connection sends no heartbeat, so this wait has a time limit.
            let (beats, end) = (
                |event: &Event| matches!(event.fact, Fact::HeartbeatSent { .. }),
                Instant::now() + self.stage.heartbeat * 2,
            );
            while self.stage.find(node, since, beats).is_none() && Instant::now() < end {
                self.stage.pause(LOOK)?;
            }
            return self.set_timers(&[node], false);
        }
        // Voters refuse a pre-vote for two heartbeats after they have heard a leader (thesis §9.6).
        self.stage.silence(self.stage.heartbeat * 2)?;
        self.send_faults(&[node], |_| vec![Fault::Timeout])?;
        let stands = |event: &Event| event.role != Role::Follower && !matches!(event.fact, Fact::Fault { .. });
        self.stage.need("the node to start an election", &|stage| stage.find(node, since, stands)).map(drop)
    }

    // ---- clients and claims --------------------------------------------------------------------

    /// Sends a write to the node, and waits until the node has it: the next line of the story may need the entry.
    fn write(&mut self, node: NodeId, says: &Instruction, request: Request) -> Played {
        let since = self.stage.now()?;
        self.ask(node, says, request)?;
        let has = |event: &Event| event.node == node && matches!(event.fact, Fact::Append { .. });
        self.stage.need("the node to receive the request", &|stage| {
            stage.run(since).any(|(_, event, _)| event.is_none_or(has)).then_some(())
        })
    }

    /// Sends a request to the node, in a thread: the answer may come much later, or never.
    fn ask(&mut self, node: NodeId, says: &Instruction, request: Request) -> Played {
        let (address, patience) = (self.stage.address(node).to_string(), self.stage.options.timeout);
        let (name, sender) = (says.request(), self.stage.cast.sender());
        start_thread("client", move || {
            let ask = || Page::ask(&mut Connection::open(&address, ASK)?, &request, patience);
            let line = WatchedLine::read(&format!("client {name}: {}", heard(ask())));
            let _ = sender.send(FeedItem::Line(CLIENT, line));
        })?;
        Ok(())
    }

    fn claim(&mut self, claim: &Claim, line: &Line) -> Played {
        let claim = claim.after(self.past);
        // Some claims also need the lines before the story.
        let begins = if claim.asks_judge() { 0 } else { self.begins };
        let deadline = Instant::now() + self.stage.options.timeout;
        let mut last_line = Instant::now();
        let finding = loop {
            let late = Instant::now() > deadline.min(last_line + SILENCE);
            let before = self.stage.heard();
            self.stage.pause(LOOK)?;
            if self.stage.heard() > before {
                last_line = Instant::now();
            }
            self.stage.run(self.learned).filter_map(|line| line.1).for_each(|event| self.entries.learn(event));
            self.learned = self.stage.heard();
            match claim.judge(self.stage.run(begins), &self.entries) {
                Finding::Missing { .. } | Finding::Kept(_) if !late => {}
                finding => break finding,
            }
        };
        match finding.why(|at| self.stage.text(at)) {
            Some(why) if self.past == EntryId::ZERO => Err(Stop::Broken(line.wrong(&why))),
            Some(why) => Err(Stop::Broken(line.wrong(&format!("expected that {}: {why}", claim.in_words())))),
            None => {
                self.stage.narrator.holds(&claim.in_words())?;
                self.stage.show(finding.lines().collect())
            }
        }
    }
}

/// The answer to a client, in the words of claims.
fn heard(page: Result<Page, NoAnswer>) -> String {
    let page = match page {
        Ok(page) => page,
        Err(why) => return why.to_string(),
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
