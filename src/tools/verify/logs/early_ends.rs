//! Finds the processes whose lines end early. Marks cannot show that, because they reveal a gap only before a later
//! line. But the other nodes, the *witnesses*, go on logging the messages that they receive from such a process.
//!
//! A message is *unlogged* if its sender's lines do not account for it. That is decided by terms, entries and counts,
//! so the nodes' clocks may differ. Here node_2's lines end early:
//!
//! ```text
//! 12:00:01.000 node_2 t1  FOLLOWER  APPEND     2@1 "a" from leader node_1    its last line
//! 12:00:01.001 node_1 t1  LEADER    REPLICATED 2@1 on node_2: 2 of 3
//! 12:00:05.001 node_1 t1  LEADER    REPLICATED 3@1 on node_2: 2 of 3         unlogged
//! 12:00:09.001 node_1 t1  LEADER    REPLICATED 4@1 on node_2: 2 of 3         unlogged, and 4 s later
//! ```

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::time::Duration;

use super::ordering::LogLine;
use super::parsed::{FilePlace, Hole};
use crate::event::notice::EXTRA_HEARTBEAT;
use crate::event::{Event, EventKind, PeerState, Reason, Source};
use crate::types::{EntryId, MAX_CLUSTER_SIZE, NodeId, Term};

/// A killed process has not printed the lines for its last messages. So a witness may log unlogged ones for this long.
const MAX_UNLOGGED_TIME: Duration = Duration::from_secs(1);

/// Returns a hole for each process whose lines end early. `lines` has one run after another, each in merged order.
pub fn find(lines: &[LogLine]) -> Vec<Hole> {
    let mut holes = Vec::new();
    for run in lines.chunk_by(|a, b| a.run == b.run) {
        find_in_run(run, &mut holes);
    }
    holes
}

fn find_in_run(lines: &[LogLine], holes: &mut Vec<Hole>) {
    let mut senders: BTreeMap<NodeId, Sender> = BTreeMap::new();

    for line in lines {
        let event = &*line.event;
        let own = senders.entry(event.node).or_default();
        if line.is_first_of_process {
            holes.extend(own.hole_before_process(line));
        }
        own.record_own_line(line);

        if let Some(message) = received_message(event) {
            senders.entry(message.from).or_default().record_receipt(&message, line);
        }

        // The peer may have restarted, even if its START line is sorted after this one, or was never printed. What two
        // kills have lost must not add up.
        if let EventKind::Peer { peer, state: PeerState::Connected, .. } = event.kind {
            senders.entry(peer).or_default().unlogged_since.remove(&event.node);
        }
    }

    holes.extend(senders.iter().filter_map(|(node, sender)| sender.early_end(*node)));
}

/// A message that a witness has logged.
struct Message {
    from: NodeId,
    term: Term,
    content: Content,
}

enum Content {
    /// The message shows only that its sender has reached the term.
    Term,
    /// The sender has this entry: it has sent it as the leader, or acknowledged it as a follower.
    Entry(EntryId),
    Counted(Counted),
}

/// The messages that repeat within a term, and look alike.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Counted {
    Heartbeat,
    VoteReply,
}

fn received_message(event: &Event) -> Option<Message> {
    let message = |from: &NodeId, content| Some(Message { from: *from, term: event.term, content });

    match &event.kind {
        EventKind::Term { why: Reason::HigherTerm { node, term, .. }, .. } => {
            Some(Message { from: *node, term: *term, content: Content::Term })
        }
        EventKind::VoteReceived { from, .. } => message(from, Content::Counted(Counted::VoteReply)),
        EventKind::DenialReceived { by, .. } => message(by, Content::Counted(Counted::VoteReply)),
        EventKind::HeartbeatReceived { from } => message(from, Content::Counted(Counted::Heartbeat)),
        EventKind::Append { span, source: Source::Leader(leader) } => message(leader, Content::Entry(span.last)),
        EventKind::Replicated { last, on, .. } => message(on, Content::Entry(*last)),
        _ => None,
    }
}

/// What one node's own lines have shown so far, and what the witnesses have logged since the last of them.
#[derive(Default)]
struct Sender {
    last_place: Option<FilePlace>,
    highest_term: Term,
    highest_entry: EntryId,
    /// How many messages of each kind it has sent to each node in `highest_term`, and that node has not logged. They
    /// are on their way, or lost.
    unreceived: BTreeMap<(Counted, NodeId), u64>,
    heartbeat_interval: Duration,
    /// Whether it has sent an extra heartbeat for a read in `highest_term`.
    serves_reads: bool,

    /// For each witness, the time of its first unlogged message.
    unlogged_since: BTreeMap<NodeId, Duration>,
    /// The first line that shows that this node went on.
    proof: Option<Proof>,
}

#[derive(Clone, Copy)]
struct Proof {
    witness: NodeId,
    place: FilePlace,
}

impl Sender {
    fn record_own_line(&mut self, line: &LogLine) {
        self.last_place = Some(line.place);
        self.unlogged_since.clear();
        self.proof = None;

        if line.event.term > self.highest_term {
            self.highest_term = line.event.term;
            self.unreceived.clear();
            self.serves_reads = false;
        }

        match &line.event.kind {
            EventKind::Start { last, settings, .. } => {
                self.record_entry(*last);
                if let Some((_, heartbeat_interval)) = settings.times() {
                    self.heartbeat_interval = heartbeat_interval;
                }
            }
            EventKind::Installed { last, .. } => self.record_entry(*last),
            EventKind::Append { span, .. } => self.record_entry(span.last),
            EventKind::VoteGranted { to, .. } | EventKind::VoteDenied { to, .. } => {
                self.record_send(Counted::VoteReply, *to);
            }
            EventKind::HeartbeatSent { to } => {
                for follower in to {
                    self.record_send(Counted::Heartbeat, *follower);
                }
            }
            EventKind::Client { text } if text == EXTRA_HEARTBEAT => {
                self.serves_reads = true;
                for follower in 1..=MAX_CLUSTER_SIZE {
                    self.record_send(Counted::Heartbeat, NodeId(follower));
                }
            }
            _ => {}
        }
    }

    fn record_entry(&mut self, entry: EntryId) {
        self.highest_entry = self.highest_entry.max(entry);
    }

    fn record_send(&mut self, kind: Counted, to: NodeId) {
        *self.unreceived.entry((kind, to)).or_default() += 1;
    }

    /// `line` is the line in which a witness has logged `message`.
    fn record_receipt(&mut self, message: &Message, line: &LogLine) {
        let witness = line.event.node;
        let is_logged = self.account_for(message, witness);
        if is_logged || self.proof.is_some() {
            return;
        }

        let since = *self.unlogged_since.entry(witness).or_insert(line.event.at);
        if line.event.at.saturating_sub(since) > self.max_unlogged_time(message) {
            self.proof = Some(Proof { witness, place: line.place });
        }
    }

    /// During a burst of reads, a leader logs only its regular heartbeats, but a follower may log the extra ones. So
    /// the unlogged ones must then lie as far apart as two regular ones, less a margin for late timers.
    fn max_unlogged_time(&self, message: &Message) -> Duration {
        let may_be_extra = self.serves_reads && matches!(message.content, Content::Counted(Counted::Heartbeat));
        if may_be_extra { MAX_UNLOGGED_TIME.max(self.heartbeat_interval / 10 * 9) } else { MAX_UNLOGGED_TIME }
    }

    /// Returns whether this node's lines account for `message`. A line accounts for a counted message only once.
    fn account_for(&mut self, message: &Message, witness: NodeId) -> bool {
        match message.term.cmp(&self.highest_term) {
            Ordering::Less => return true,
            Ordering::Greater => return false,
            Ordering::Equal => {}
        }

        match message.content {
            Content::Term => true,
            Content::Entry(entry) => entry <= self.highest_entry,
            Content::Counted(kind) => {
                let count = self.unreceived.entry((kind, witness)).or_default();
                let was_sent = *count > 0;
                *count = count.saturating_sub(1);
                was_sent
            }
        }
    }

    /// A node without any line has no hole, because it is reported as [silent](super::Logs::silent_nodes).
    fn early_end(&self, node: NodeId) -> Option<Hole> {
        let Proof { witness, place: witness_place } = self.proof?;
        Some(Hole::EndsEarly { node, place: self.last_place?, witness, witness_place })
    }

    /// Returns the hole before `first_line`, with which a process of this node begins.
    fn hole_before_process(&self, first_line: &LogLine) -> Option<Hole> {
        let node = first_line.event.node;
        if self.last_place.is_some() {
            return self.early_end(node);
        }

        // All lines of an earlier process are missing. A process without its START line already has a hole.
        let is_start = matches!(first_line.event.kind, EventKind::Start { .. });
        if self.proof.is_some() && is_start { Some(Hole::StartsLate { node, place: first_line.place }) } else { None }
    }
}
