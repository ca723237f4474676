//! Three nodes and the messages between them, without time, disks and texts: so that a search can try a million of
//! them.
//!
//! It does what [`VirtualCluster`] does; `the_search_moves_and_judges_as_a_story_does` compares the two.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::hashing::{Mix, Names};
use crate::event::{Event, PeerState, Reason};
use crate::play::Direction;
use crate::play::bugs::Bug;
use crate::play::state::VirtualCluster;
use crate::policy::Window;
use crate::raft::ready::{Effect, Input, Ready};
use crate::raft::{Config, Raft};
use crate::types::message::{Body, Conflict, Kind, Message};
use crate::types::{ClusterId, Command, EntryId, Hello, NodeId, Persistent, Role};
use crate::wire::peer;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Move {
    Timer(NodeId),
    /// The message at this place arrives. It stays: it may arrive again.
    Arrives(usize),
    /// `unseen`: by its leader, since the link from there is cut until it has started again.
    Crash {
        id: NodeId,
        unseen: bool,
    },
    Restart(NodeId),
    Append(NodeId),
    Read(NodeId),
}

#[derive(Clone, Debug)]
pub struct Node {
    pub config: Config,
    /// `None` while it is down.
    pub raft: Option<Raft>,
    pub disk: Persistent,
    /// Its number under all names, once it is asked for.
    alike: OnceCell<Vec<u128>>,
}

#[derive(Debug)]
pub struct Envelope {
    pub link: Direction,
    pub hello: Hello,
    pub message: Message,
    alike: OnceCell<Vec<u64>>,
}

#[derive(Clone, Debug)]
pub struct Situation {
    pub nodes: BTreeMap<NodeId, Arc<Node>>,
    pub under_way: Vec<Arc<Envelope>>,
    pub window: Window,
    pub bug: Option<Bug>,
    /// What the nodes have printed since this was emptied.
    pub printed: Vec<Event>,
}

impl Situation {
    /// Where a story stands.
    pub fn of(cluster: &VirtualCluster) -> Situation {
        let node = |node: &crate::play::state::VirtualNode| Node {
            config: node.config.clone(),
            raft: node.raft.clone(),
            disk: node.synced.clone(),
            alike: OnceCell::new(),
        };
        let sent = cluster.in_flight.iter().map(|sent| Envelope {
            link: sent.link,
            hello: sent.hello,
            message: peer::decode(&sent.line).expect("a node has written it"),
            alike: OnceCell::new(),
        });
        Situation {
            nodes: cluster.nodes.iter().map(|(id, one)| (*id, node(one).into())).collect(),
            under_way: sent.map(Arc::new).collect(),
            window: cluster.window,
            bug: cluster.bug,
            printed: Vec::new(),
        }
    }

    fn node(&mut self, id: NodeId) -> &mut Node {
        let node = Arc::make_mut(self.nodes.get_mut(&id).expect("a node of this cluster"));
        node.alike = OnceCell::new();
        node
    }

    fn raft(&self, id: NodeId) -> Option<&Raft> {
        self.nodes[&id].raft.as_ref()
    }

    pub fn leads(&self, id: NodeId) -> bool {
        self.raft(id).is_some_and(|raft| raft.role() == Role::Leader)
    }

    /// Those that have not noticed that the node is down.
    pub fn unaware(&self, id: NodeId) -> Vec<NodeId> {
        let connected = |peer: &NodeId| *peer != id && self.raft(*peer).is_some_and(|raft| raft.is_connected(id));
        self.running().into_iter().filter(connected).collect()
    }

    pub fn running(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|(_, node)| node.raft.is_some()).map(|(id, _)| *id).collect()
    }

    fn input(&mut self, id: NodeId, input: Input) {
        let mut next = Some(input);
        while let Some(input) = next.take() {
            let Some(raft) = &mut self.node(id).raft else { return };
            let ready = raft.step(Duration::ZERO, vec![input]);
            next = self.handle(id, ready);
        }
    }

    /// Carries it out, but for the next step.
    fn handle(&mut self, id: NodeId, ready: Ready) -> Option<Input> {
        let (overtaking, unsynced) = ready.split_at_sync();
        overtaking.into_iter().for_each(|(to, message)| self.send(id, to, message));
        for record in unsynced.batch().iter().flat_map(|batch| &batch.records) {
            self.node(id).disk.apply(record.clone()).expect("it can follow");
        }
        let mut next = None;
        for effect in unsynced.after_sync() {
            match effect {
                Effect::Send(to, message) => self.send(id, to, message),
                Effect::Log(event) => self.printed.push(event),
                Effect::Step(input) => next = Some(input),
                _ => {}
            }
        }
        next
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: Message) {
        if let Some(raft) = self.raft(from).filter(|_| self.raft(to).is_some()) {
            // What it knows of the cluster once that is on its disk.
            let hello = Hello { cluster: self.nodes[&from].disk.identity.cluster, ..raft.hello() };
            self.under_way.push(Envelope { link: (from, to), hello, message, alike: OnceCell::new() }.into());
        }
    }

    pub fn make(&mut self, one: Move) {
        match one {
            Move::Timer(id) => {
                self.input(id, if self.leads(id) { Input::HeartbeatDue } else { Input::ElectionTimeout });
            }
            Move::Arrives(place) => {
                let Envelope { link, hello, message, .. } = &*self.under_way[place].clone();
                self.input(link.1, Input::Message { from: *hello, message: message.clone() });
            }
            Move::Append(id) => {
                let command = Command::Append { session: None, text: format!("SET {}", id.0).into() };
                self.input(id, Input::Propose { token: 0, command });
            }
            Move::Read(id) => self.input(id, Input::Read { token: 0 }),
            Move::Crash { id, unseen } => {
                let forgets_vote = self.bug == Some(Bug::ForgetsVote);
                let node = self.node(id);
                node.raft = None;
                node.config.new_disk = false;
                if forgets_vote {
                    node.disk.voted_for = None;
                }
                // What a dead node has sent to it waits until it is back.
                let running = self.running();
                self.under_way.retain(|sent| sent.link.1 != id || !running.contains(&sent.link.0));
                let notices = |peer: &NodeId| !(unseen && self.leads(*peer));
                for peer in self.running().into_iter().filter(notices).collect::<Vec<_>>() {
                    self.input(peer, Input::Peer { peer: id, state: PeerState::Lost, why: Reason::Closed });
                }
            }
            Move::Restart(id) => {
                let unaware = self.unaware(id);
                let (window, node) = (self.window, self.node(id));
                let (mut raft, ready) = Raft::new(node.config.clone(), node.disk.clone(), None, Duration::ZERO);
                raft.set_window(window);
                node.raft = Some(raft);
                if let Some(input) = self.handle(id, ready) {
                    self.input(id, input);
                }
                let peers: Vec<NodeId> = self.running().into_iter().filter(|peer| *peer != id).collect();
                let hears = |link: &Direction| !unaware.contains(&link.0);
                let links = peers.iter().flat_map(|peer| [(id, *peer), (*peer, id)]);
                for (one, other) in
                    links.clone().filter(|(one, other)| hears(&(*one, *other)) && hears(&(*other, *one)))
                {
                    let hello = self.raft(other).expect("it runs").hello();
                    self.input(one, Input::Hello { hello });
                }
                for (one, other) in links.filter(hears) {
                    let why = Reason::Closed;
                    self.input(one, Input::Peer { peer: other, state: PeerState::Connected, why });
                }
            }
        }
    }

    /// Of messages that are the same one is enough, since it can arrive again. `silent`: nobody looks at what nodes
    /// print; then those that can change nothing go, too.
    pub fn forget(&mut self, names: &[Names], silent: bool) {
        let mut known = BTreeSet::new();
        let all = std::mem::take(&mut self.under_way);
        let mut counts = |sent: &Arc<Envelope>| {
            known.insert(self.message(sent, names, silent)[0]) && !(silent && self.is_dead(sent))
        };
        let left = all.into_iter().filter(|sent| counts(sent)).collect();
        self.under_way = left;
    }

    /// Does the leader find news in the round of this message?
    fn is_news(&self, Envelope { link, message, .. }: &Envelope) -> bool {
        let (leader, peer, round) = match message.body {
            Body::AppendEntries { round, .. } => (link.0, link.1, round),
            Body::Rejected { round, .. } => (link.1, link.0, round),
            _ => return false,
        };
        // A right node has what it has acknowledged.
        self.bug.is_some() && self.raft(leader).is_some_and(|raft| raft.is_new_round(message.term, peer, round))
    }

    /// A message under way, as a number under each name.
    pub fn message(&self, sent: &Envelope, names: &[Names], silent: bool) -> Vec<u64> {
        // Right nodes agree on one cluster.
        let cluster = sent.hello.cluster.filter(|_| self.bug.is_some());
        let all = || names.iter().map(|names| sent.likeness(cluster, names, silent)).collect();
        sent.alike.get_or_init(all).iter().map(|alike| alike ^ u64::from(self.is_news(sent))).collect()
    }

    /// The numbers of the nodes and of the messages, to compare two situations.
    pub fn numbers(&self) -> (Vec<u128>, Vec<u64>) {
        let disks = self.nodes.values().map(|node| node.config.disk.0).collect();
        let names = [Names { of: (1..=self.nodes.len() as u64).collect(), disks }];
        let mut messages: Vec<u64> = self.under_way.iter().map(|sent| self.message(sent, &names, false)[0]).collect();
        messages.sort_unstable();
        (self.nodes.values().map(|node| node.likenesses(&names)[0]).collect(), messages)
    }

    /// An answer that can change nothing, now or later: its term is over, or nobody waits for it. Terms never fall, and
    /// a node takes a role once in a term: a candidate that has won or given up asks no more. (Wrong nodes may believe
    /// old answers.)
    fn is_dead(&self, Envelope { link, message, .. }: &Envelope) -> bool {
        let node = &self.nodes[&link.1];
        let Some(raft) = &node.raft else { return false };
        let (role, term) = (raft.role(), raft.current_term());
        let ends_with_its_term = message.body.kind() == Kind::Answer && node.config.rules.is_stale(message, term + 1);
        ends_with_its_term
            && message.term <= term
            && match message.body {
                _ if message.term < term => true,
                Body::RequestVoteReply { granted } => !granted || role != Role::Candidate,
                Body::Matched { .. } | Body::Rejected { .. } => role != Role::Leader,
                Body::TermIsOver => true,
                _ => false,
            }
    }
}

impl Node {
    /// Its number under each name.
    pub fn likenesses(&self, names: &[Names]) -> &[u128] {
        self.alike.get_or_init(|| names.iter().map(|names| self.likeness(names)).collect())
    }

    fn likeness(&self, names: &Names) -> u128 {
        let mut mix = Mix::new();
        mix.add(names.node(self.config.id));
        match &self.raft {
            Some(raft) => raft.likeness(names, &mut mix),
            None => {
                let Persistent { current_term, voted_for, base: _, base_sum: _, entries, identity } = &self.disk;
                mix.add(4 << 60 | current_term << 8 | voted_for.map_or(0, |node| names.node(node)));
                entries.iter().for_each(|entry| mix.add(names.entry(entry)));
                mix.add(names.identity(identity));
            }
        }
        mix.end()
    }
}

impl Envelope {
    fn likeness(&self, cluster: Option<ClusterId>, names: &Names, silent: bool) -> u64 {
        let Envelope { link, hello: _, message, alike: _ } = self;
        let mut mix = Mix::new();
        mix.add(message.term << 16 | names.cluster(cluster) << 8 | names.node(link.0) << 4 | names.node(link.1));
        let mut say = |kind: u64, id: EntryId| mix.add(kind << 60 | id.term << 30 | id.index);
        match &message.body {
            Body::RequestVote { last, voter: _ } => say(1, *last),
            Body::RequestVoteReply { granted } => mix.add(2 << 60 | u64::from(*granted)),
            Body::AppendEntries { prev, commit, heartbeat, round: _, entries, sum: _ } => {
                say(3, *prev);
                // It is only printed.
                mix.add(u64::from(*heartbeat && !silent) << 63 | commit);
                entries.iter().for_each(|entry| mix.add(names.entry(entry)));
            }
            Body::Matched { index, round: _ } => mix.add(4 << 60 | index),
            Body::Rejected { prev, conflict, round: _ } => {
                say(5, *prev);
                mix.add(conflict.index());
                mix.add(if let Conflict::Term(first) = conflict { first.term } else { 0 });
            }
            Body::TermIsOver => mix.add(6 << 60),
            // Wrong nodes can found two clusters. The disk is the receiver's own.
            Body::Refused { disk: _ } => mix.add(7 << 60),
            other => unreachable!("{other:?} in a search"),
        }
        // The last bit is for news.
        mix.end() as u64 & !1
    }
}
