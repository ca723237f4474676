//! The checks after every step, by an observer who sees everything: what left a node, what its disk holds, what is
//! committed.
//!
//! The judge knows no algorithm. It checks that a node's messages follow from what is safe on its disk, and that each
//! committed entry is on a true majority of disks. [`Audit`] checks the five properties, and all else that lines can
//! show, from the nodes' events alone.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use crate::event::{Event, Fact, Span};
use crate::raft::Raft;
use crate::store::{Applied, Store};
use crate::text::hex;
use crate::types::message::MAX_APPEND_ENTRIES;
use crate::types::message::{Body, Message};
use crate::types::{Command, DiskId, Entry, EntryId, Identity, Index, NodeId, Role, SnapshotMeta, Term};
use crate::verify::audit::Audit;
use crate::verify::property::Violation;

use super::damage::Damage;
use super::disk::SimDisk;
use super::disk_tracker::{Ledger, Snapshots};
use super::io::Operation;
use super::profile::Profile;
use super::reads::{Answered, Versions};

/// Which check failed, and how.
#[derive(Clone, Debug)]
pub struct Failure {
    pub check: String,
    pub why: String,
}

pub type Checked = Result<(), Failure>;

pub fn fail<T>(check: &str, why: String) -> Result<T, Failure> {
    Err(Failure { check: check.to_owned(), why })
}

/// The observer.
#[derive(Default)]
pub struct Judge {
    /// Off: it judges only events and clients' answers, as a user could.
    pub sees_inside: bool,
    size: u64,
    audit: Audit,
    /// The highest index that a node acknowledged in a term.
    acknowledged: BTreeMap<(NodeId, Term), Index>,
    /// The sender of AppendEntries in each term, and its disk.
    pub leaders: BTreeMap<Term, (NodeId, DiskId)>,
    /// The committed entries, and the result of each one.
    pub committed: Vec<Entry>,
    results: Vec<Applied>,
    store: Store,
    /// Every applied string, and its place.
    strings: HashMap<Arc<str>, EntryId>,
    versions: Versions,
    pub ledger: Ledger,
    pub damages: Vec<Damage>,
    snapshots: Snapshots,
    /// Cluster and disks, after each entry that names some.
    identities: BTreeMap<Index, Identity>,
}

/// The strings of a change; all changes bring different strings.
fn strings_of(command: &Command) -> &[Arc<str>] {
    match command {
        Command::Append { text, .. } => std::slice::from_ref(text),
        Command::Write { write, .. } => &write.values,
        _ => &[],
    }
}

/// The same change, as if it had no session.
fn without_session(command: &Command) -> Command {
    match command {
        Command::Append { text, .. } => Command::Append { session: None, text: text.clone() },
        Command::Write { write, .. } => Command::Write { session: None, write: write.clone() },
        other => other.clone(),
    }
}

impl Judge {
    pub fn new(profile: &Profile, sees_inside: bool) -> Judge {
        Judge { sees_inside, size: profile.size, ..Judge::default() }
    }

    pub fn majority(&self) -> usize {
        self.size as usize / 2 + 1
    }

    /// A node has applied everything through `applied`: it knows exactly the disks that the committed log names there.
    /// As long as that names no cluster, a node may remember the disks that it has met.
    pub fn knows_disks(&self, node: NodeId, applied: Index, identity: &Identity) -> Checked {
        let least =
            self.identities.range(..=applied).next_back().map(|(_, identity)| identity.clone()).unwrap_or_default();
        let most = self.store.identity();
        let is_named = self.sees_inside && identity.cluster.is_some();
        if is_named && (identity.merged(&least) != *identity || most.merged(identity) != *most) {
            let why = format!("{node} has applied {applied} and knows {identity:?}, not {least:?} to {most:?}");
            return fail("identity follows the log", why);
        }
        Ok(())
    }

    /// A node has a snapshot with this text.
    pub fn snapshot(&mut self, node: NodeId, meta: SnapshotMeta) -> Checked {
        if self.sees_inside { self.snapshots.check(node, meta, &self.committed) } else { Ok(()) }
    }

    /// A node has everything: its state must be right, too.
    pub fn is_even(&self, node: NodeId, store: &Store) -> Checked {
        match self.sees_inside && *store != self.store {
            true => fail("state machines equal", format!("{node} has {store:?}, not {:?}", self.store)),
            false => Ok(()),
        }
    }

    /// A line of a node's log.
    pub fn logged(&mut self, event: &Event) -> Checked {
        if let Fact::Replicated { last, on, .. } = &event.fact
            && self.sees_inside
            && self.acknowledged.get(&(*on, event.term)).is_none_or(|index| *index < last.index)
        {
            return fail("acks truthful", format!("{} counts {last} on {on}, which never said so", event.node));
        }
        if let Fact::Error { text } = &event.fact
            && self.is_false_alarm(text)
            && !self.damages.iter().any(|damage| damage.explains_error(event.node, text))
        {
            return fail("no false alarm", format!("{}: {text}", event.node));
        }
        let wrong = self.audit.observe(&Arc::new(event.clone()));
        self.contradicts(wrong)
    }

    /// Simulated nodes are honest, and simulated disks lose nothing that was synced. So an ERROR line must name a disk
    /// that was exchanged, or a snapshot that the simulation has broken.
    fn is_false_alarm(&self, text: &str) -> bool {
        let is_exchanged = |word| hex(word, 16).is_some_and(|id| self.ledger.was_exchanged(DiskId(id)));
        !text.contains(": simulated;") && !text.split([' ', ',', ':', ';']).any(is_exchanged)
    }

    /// All lines are there.
    pub fn ends(&mut self) -> Checked {
        let wrong = self.audit.finish();
        self.contradicts(wrong)
    }

    fn contradicts(&self, wrong: Vec<Violation>) -> Checked {
        let is_explained = |violation: &Violation| self.damages.iter().any(|damage| damage.explains(violation));
        let Some(violation) = wrong.iter().find(|violation| !is_explained(violation)) else { return Ok(()) };
        let mut why = format!("{violation}\n    event:   {:?}", violation.event);
        if let Some(earlier) = &violation.earlier {
            why.push_str(&format!("\n    earlier: {earlier:?}"));
        }
        fail(&violation.property.to_string(), why)
    }

    /// The output of an iteration is limited by its input.
    pub fn iterated(&self, node: NodeId, inputs: usize, operations: &VecDeque<Operation>) -> Checked {
        if !self.sees_inside {
            return Ok(());
        }
        let (mut messages, mut followers) = (0, Vec::new());
        for operation in operations {
            messages += usize::from(matches!(operation, Operation::Send(..)));
            match operation {
                Operation::EndOfStep => followers.clear(),
                Operation::Send(to, Message { body: Body::AppendEntries { .. }, .. }, _) => {
                    if followers.contains(to) {
                        return fail("one AppendEntries", format!("{node} sends {to} two AppendEntries in a step"));
                    }
                    followers.push(*to);
                }
                _ => {}
            }
        }
        if messages > inputs + 3 * self.size as usize {
            return fail("bounded queues", format!("{node} answers {inputs} inputs with {messages} messages"));
        }
        Ok(())
    }

    /// The commit index was `before`. It never goes back within a life, and a leader moves it only to an entry of its
    /// own term (§5.4.2).
    pub fn commit_index_moved(&self, node: NodeId, before: Index, raft: &Raft) -> Checked {
        let (after, term) = (raft.commit_index(), raft.current_term());
        if self.sees_inside && after < before {
            return fail("commit index grows", format!("the commit index of {node} falls from {before} to {after}"));
        }
        match raft.log().id(after) {
            Some(id) if self.sees_inside && after > before && raft.role() == Role::Leader && id.term != term => {
                fail("commit rule 5.4.2", format!("{node}, leader of t{term}, commits by counting {id}"))
            }
            _ => Ok(()),
        }
    }

    /// A message leaves `node`. Does its disk hold what the message says? (Design rule 3.)
    pub fn left(&mut self, node: NodeId, to: NodeId, message: &Message, role: Role, disks: &[SimDisk]) -> Checked {
        if !self.sees_inside {
            return Ok(());
        }
        let disk = &disks[node.0 as usize - 1];
        let durable = &disk.durable;
        if message.term != durable.current_term {
            let why = format!("{node} speaks of t{}, its disk of t{}", message.term, durable.current_term);
            return fail("message before its record", why);
        }
        match &message.body {
            Body::RequestVote { last, .. } => {
                let held = durable.last();
                // A node that has heard of a leader in the same step may have another log now, and cannot win any more.
                if *last != held && role == Role::Candidate {
                    let why = format!("{node} asks for votes with {last}, its disk ends at {held}");
                    return fail("message before its record", why);
                }
                self.voted(node, message.term, node, disk)
            }
            Body::RequestVoteReply { granted: true } => self.voted(node, message.term, to, disk),
            Body::AppendEntries { prev, commit, entries, .. } => {
                self.append_left(node, message.term, (*prev, *commit, entries), disks)
            }
            Body::Matched { index, .. } => self.acknowledges(node, to, message.term, *index, disks),
            _ => Ok(()),
        }
    }

    fn voted(&mut self, node: NodeId, term: Term, candidate: NodeId, disk: &SimDisk) -> Checked {
        if disk.durable.voted_for != Some(candidate) {
            let why = format!("{node} votes for {candidate} in t{term}, its disk says {:?}", disk.durable.voted_for);
            return fail("message before its record", why);
        }
        self.ledger.voted(node, disk.id, term, candidate)
    }

    /// Only a node that a true majority elected sends AppendEntries, and only from its own log.
    fn append_left(
        &mut self,
        node: NodeId,
        term: Term,
        (prev, commit, entries): (EntryId, Index, &[Entry]),
        disks: &[SimDisk],
    ) -> Checked {
        let disk = &disks[node.0 as usize - 1];
        if !self.leaders.contains_key(&term) {
            let own = disk.durable.voted_for == Some(node) && self.ledger.vote_counts(disk.id, term);
            let votes = usize::from(own) + self.ledger.votes_for(node, term);
            if votes < self.majority() {
                return fail("elected by a majority", format!("{node} leads t{term} with {votes} true votes"));
            }
            self.leaders.insert(term, (node, disk.id));
        }
        if self.leaders[&term] != (node, disk.id) {
            return fail(
                "elected by a majority",
                format!("{node} leads t{term}, and so does {:?}", self.leaders[&term]),
            );
        }
        if entries.len() > MAX_APPEND_ENTRIES {
            return fail("bounded queues", format!("{node} sends {} entries at once", entries.len()));
        }
        let held = |index: Index| disk.entry(index);
        if !disk.has(prev) || !entries.iter().all(|entry| held(entry.id.index) == Some(entry)) {
            return fail("sends its own log", format!("{node} sends entries after {prev} that it does not have"));
        }
        let known = self.committed.len() as Index;
        if commit > known {
            let newly: Option<Vec<Entry>> = (known + 1..=commit).map(|index| held(index).cloned()).collect();
            let Some(newly) = newly else {
                return fail("commit by majority", format!("{node} tells commit {commit}, behind its log"));
            };
            newly.iter().try_for_each(|entry| self.commit(node, entry, disks))?;
        }
        Ok(())
    }

    /// An acknowledgement: the log on disk equals the leader's through `index`.
    fn acknowledges(&mut self, node: NodeId, to: NodeId, term: Term, index: Index, disks: &[SimDisk]) -> Checked {
        let durable = &disks[node.0 as usize - 1].durable;
        if index > durable.last().index {
            let why = format!("{node} acknowledges {index}, its disk ends at {}", durable.last());
            return fail("message before its record", why);
        }
        let highest = self.acknowledged.entry((node, term)).or_default();
        *highest = index.max(*highest);
        let Some(mine) = durable.entry(index) else { return Ok(()) };
        let leader = &disks[to.0 as usize - 1];
        if leader.durable.current_term == term && self.leaders.get(&term) == Some(&(to, leader.id)) {
            // The leader may have lost unsynced entries in a crash. Then it leads no more in this term, and an entry of
            // the next may be under way to the disk.
            let theirs = leader.entry(index).filter(|theirs| theirs.id.term <= term);
            if theirs.is_some_and(|theirs| theirs != mine) {
                return fail("acks truthful", format!("{node} acknowledges {}, {to} has another entry there", mine.id));
            }
        }
        Ok(())
    }

    /// A node prints that entries are committed. They must be on its disk, and in its file `committed` unless
    /// that write has failed.
    pub fn reports_commit(&mut self, raft: &Raft, span: &Span, disks: &[SimDisk]) -> Checked {
        let node = raft.hello().node;
        let SimDisk { durable, committed, failed_commit, .. } = &disks[node.0 as usize - 1];
        for entry in raft.log().range(span.first.index.max(raft.log().base().index + 1), span.last.index) {
            self.commit(node, entry, disks)?;
            if self.sees_inside && durable.entry(entry.id.index) != Some(entry) {
                return fail("message before its record", format!("{node} applies {}, not on its disk", entry.id));
            }
        }
        if self.sees_inside && failed_commit.or(*committed).is_none_or(|saved| saved.last.index < span.last.index) {
            return fail("commit is saved", format!("{node} commits {}, but has saved {committed:?}", span.last));
        }
        Ok(())
    }

    /// A node writes the file `committed`, which must never be ahead of the log on disk.
    pub fn saves_commit(&mut self, raft: &Raft, last: EntryId, disks: &[SimDisk]) -> Checked {
        let node = raft.hello().node;
        let mut new_entries = raft.log().range(self.committed.len() as Index + 1, last.index);
        new_entries.try_for_each(|entry| self.commit(node, entry, disks))?;
        if self.sees_inside && !disks[node.0 as usize - 1].durable.has(last) {
            return fail("saved commit is durable", format!("{node} saves {last} as committed, not on its disk"));
        }
        Ok(())
    }

    /// A node writes an identity, so the entries that name its disks must be committed. The node may crash before it
    /// says so.
    pub fn writes_identity(&mut self, raft: &Raft, identity: &Identity, disks: &[SimDisk]) -> Checked {
        for entry in raft.log().range(self.committed.len() as Index + 1, raft.commit_index()) {
            let known = self.store.identity();
            if identity.cluster.is_some() && known.merged(identity) != *known {
                self.commit(raft.hello().node, entry, disks)?;
            }
        }
        Ok(())
    }

    /// An entry is committed: the same for all, and new ones only on a true majority of disks.
    fn commit(&mut self, node: NodeId, entry: &Entry, disks: &[SimDisk]) -> Checked {
        let at = entry.id.index as usize - 1;
        if let Some(known) = self.committed.get(at) {
            return match known == entry || !self.sees_inside {
                true => Ok(()),
                false => fail("one history", format!("{node} commits {}, but {} is committed", entry.id, known.id)),
            };
        }
        if self.sees_inside {
            let copies = self.ledger.copies(entry, disks);
            if copies < self.majority() {
                let why = format!("{node} commits {}, which {copies} of {} disks hold", entry.id, self.size);
                return fail("commit by majority", why);
            }
        }
        self.committed.push(entry.clone());
        if let Command::Readmit { node, disk } = entry.command {
            self.ledger.readmitted(node, disk, entry.id.term);
        }
        let result = self.store.apply(entry);
        if matches!(entry.command, Command::Names(_) | Command::Readmit { .. }) {
            self.identities.insert(entry.id.index, self.store.identity().clone());
        }
        if let Applied::Ok(id) = result {
            self.versions.wrote(entry);
            for text in strings_of(&entry.command) {
                if let Some(first) = self.strings.insert(text.clone(), id) {
                    return fail("exactly once", format!("{text:?} is written twice: {first} and {id}"));
                }
            }
        }
        self.results.push(result);
        Ok(())
    }

    /// A client got "ok" for its change, by this entry.
    pub fn was_done(&self, id: EntryId, command: &Command) -> Checked {
        let at = id.index as usize - 1;
        let entry = self.committed.get(at).filter(|entry| entry.id == id);
        let same = entry.is_some_and(|entry| without_session(&entry.command) == without_session(command));
        match same && self.results[at] == Applied::Ok(id) {
            true => Ok(()),
            false => {
                fail("acknowledged", format!("{} is answered ok {id}, there is {entry:?}", command.display_text()))
            }
        }
    }

    /// The answer to a read that must see everything through `prefix`. Was that the state there? Returns the prefix of
    /// the answer.
    pub fn prefix_of(&self, key: &str, from: Index, prefix: Index, answered: &Answered) -> Result<Index, Failure> {
        let right = match answered {
            _ if !self.sees_inside => true,
            Answered::List(list) => self.versions.is_state(key, prefix, list.as_ref()),
            Answered::Log(strings) => {
                let all = self.store.strings();
                let (start, end) = (all.position_of(from), all.position_of(prefix + 1));
                all.iter_from(start).take(end.saturating_sub(start)).eq(strings)
            }
        };
        match right {
            true => Ok(prefix),
            false => fail("linearizable", format!("a read of {key:?} that knew {prefix} gives {answered:?}")),
        }
    }
}
