//! Finds contradictions in the log output of one cluster.
//!
//! The audit tracks each process separately: its term, last entry, commit index and received votes. Statements about a
//! term, entry or disk go into shared tables (`Terms`, `CrossChecks`), so lines of different processes may arrive in
//! any order. Timestamps and free text are never used as evidence. After a violation or a gap in the lines, the audit
//! discards most of its state for that process and rebuilds it from the following lines.

use std::collections::{BTreeMap, BTreeSet};

use super::cross_checks::{CrossChecks, Disk, Meant, OnlyDisks, Passage};
use super::leader::{Connected, Leading};
use super::property::{KnownLine, Property, Violation};
use super::roles;
use super::terms::{Terms, against};
use crate::event::{Event, Fact, PeerState, Reason, Source, Span};
use crate::types::{DiskId, EntryId, Index, NodeId, Role, majority};

/// The state of a process, reconstructed from its lines so far. `None` means unknown.
#[derive(Debug)]
struct KnownProcess {
    disk: Disk,
    start: Option<KnownLine>,
    last: KnownLine,
    /// Whether lines are missing after `last_line`.
    in_hole: bool,
    /// Whether no line is missing since this disk entered the current term. If so, unlogged events did not happen.
    is_whole: bool,
    end: Option<EntryId>,
    base: Option<Index>,
    committed: Option<Index>,
    /// The highest commit index that the process has logged, and the line that shows it.
    kept: Option<(Index, KnownLine)>,
    connected: Connected,
    /// Each peer's disk, as of the latest connection to that peer.
    met: BTreeMap<NodeId, DiskId>,
    /// The nodes that voted for this process in the current term.
    votes: BTreeSet<NodeId>,
    leading: Option<Leading>,
}

/// Checks the log lines of one cluster for violations, one line at a time.
#[derive(Debug, Default)]
pub struct Audit {
    size: Option<u64>,
    terms: Terms,
    cross_checks: CrossChecks,
    processes: BTreeMap<NodeId, KnownProcess>,
    /// The processes that have exited, by disk.
    ended: BTreeMap<Disk, Vec<KnownProcess>>,
    /// The number of [`DiskKey::Unnamed`] keys assigned so far.
    unnamed: u64,
    /// How many times each property was checked.
    judged: BTreeMap<Property, u64>,
}

impl KnownProcess {
    fn new(disk: Disk, line: &KnownLine) -> KnownProcess {
        KnownProcess {
            disk,
            start: None,
            last: line.clone(),
            in_hole: true,
            is_whole: false,
            end: None,
            base: None,
            committed: None,
            kept: None,
            connected: Connected::new(),
            met: BTreeMap::new(),
            votes: BTreeSet::new(),
            leading: None,
        }
    }

    /// Discards everything except the disk, the START line, the term and `max_commit`.
    fn forget(&mut self) {
        let (start, kept) = (self.start.take(), self.kept.take());
        *self = KnownProcess { start, kept, ..KnownProcess::new(self.disk, &self.last) };
    }

    /// Returns the peer's disk, if known, for attributing a vote or replica that this process counts.
    fn disk_of(&self, peer: NodeId) -> Option<Meant> {
        match self.start.as_ref().map(|line| &line.fact) {
            Some(Fact::Start { disk: None, .. }) => Some(Meant::Only),
            _ => self.connected.get(&peer).copied().flatten().map(Meant::Named),
        }
    }

    fn commits(&mut self, line: &KnownLine, index: Index) {
        self.committed = Some(index);
        if self.kept.as_ref().is_none_or(|(kept, _)| *kept < index) {
            self.kept = Some((index, line.clone()));
        }
    }
}

/// Creates a violation that `line` shows by itself.
fn alone(property: Property, line: &KnownLine, why: String) -> Violation {
    Violation { property, earlier: None, event: line.clone(), why }
}

impl Audit {
    pub fn new() -> Audit {
        Audit::default()
    }

    /// Records that lines of `node` are missing before its next one.
    pub fn missed(&mut self, node: NodeId) {
        self.processes.get_mut(&node).into_iter().for_each(KnownProcess::forget);
    }

    /// Returns how many times `property` was checked.
    pub fn judged(&self, property: Property) -> u64 {
        self.judged.get(&property).copied().unwrap_or(0)
    }

    /// Checks the next line and returns the violations it reveals. Each process's lines must be passed in order.
    pub fn observe(&mut self, line: &KnownLine) -> Vec<Violation> {
        if line.term == 0 && matches!(line.fact, Fact::Error { .. }) {
            // A node that cannot read its disk exits without knowing its term.
            return Vec::new();
        }
        self.count(line);
        let foreign = roles::is_foreign(line).map(|why| alone(Property::LineAgrees, line, why));
        let mut wrong: Vec<Violation> = foreign.into_iter().collect();
        wrong.extend(self.moves_on(line));
        let leaders = [Some(line.node).filter(|_| line.role == Role::Leader), roles::named_leader(&line.fact)];
        wrong.extend(leaders.into_iter().flatten().filter_map(|leader| self.terms.leads(line, leader)));
        if let Some(mut process) = self.processes.remove(&line.node) {
            wrong.extend(self.votes(line, &mut process));
            wrong.extend(self.leads(line, &mut process));
            wrong.extend(self.entries(line, &mut process));
            if !wrong.is_empty() {
                process.forget();
            }
            self.processes.insert(line.node, process);
        }
        wrong
    }

    /// Returns the violations that can only be detected once the lines of all processes have been observed.
    pub fn finish(&self) -> Vec<Violation> {
        let mut of_disk: BTreeMap<Disk, Vec<&KnownProcess>> = BTreeMap::new();
        let running = self.processes.values().filter(|process| process.start.is_some());
        for process in self.ended.values().flatten().chain(running) {
            of_disk.entry(process.disk).or_default().push(process);
        }
        let lost =
            of_disk.values().flat_map(|processes| processes.windows(2).filter_map(|pair| lost(pair[0], pair[1])));
        let mut only = OnlyDisks::new();
        for (disk, processes) in &of_disk {
            only.entry(processes[0].last.node).and_modify(|only| *only = None).or_insert(Some(*disk));
        }
        lost.chain(self.cross_checks.finish(&self.terms, &only)).chain(self.terms.finish()).collect()
    }

    /// Records that the next line of `node` comes from a different process.
    pub fn end_process(&mut self, node: NodeId) {
        if let Some(process) = self.processes.remove(&node).filter(|process| process.start.is_some()) {
            self.ended.entry(process.disk).or_default().push(process);
        }
    }

    /// Updates the process's term and role from `line`. A START line begins a new process.
    fn moves_on(&mut self, line: &KnownLine) -> Option<Violation> {
        if let Fact::Start { size, new_disk, snapshot, last, disk, .. } = line.fact {
            self.size = Some(size);
            let before =
                self.processes.get(&line.node).map(|process| process.disk).filter(|_| !new_disk && disk.is_none());
            self.end_process(line.node);
            let disk = disk.map(Disk::Named).or(before).unwrap_or_else(|| self.unnamed_disk());
            if self.ended.contains_key(&disk) {
                self.judges(Property::KeptOnDisk);
            }
            let mut process = KnownProcess {
                start: Some(line.clone()),
                in_hole: false,
                is_whole: new_disk,
                end: Some(last),
                base: Some(snapshot.index),
                ..KnownProcess::new(disk, line)
            };
            process.commits(line, snapshot.index);
            self.processes.insert(line.node, process);
            return None;
        }
        if !self.processes.contains_key(&line.node) {
            let disk = self.unnamed_disk();
            self.processes.insert(line.node, KnownProcess::new(disk, line));
        }
        let process = self.processes.get_mut(&line.node)?;
        let before = std::mem::replace(&mut process.last, line.clone());
        let in_hole = std::mem::take(&mut process.in_hole);
        if line.term > before.term {
            if !in_hole {
                let passage =
                    Passage { is_whole: process.is_whole, to: line.term, end: process.end, line: before.clone() };
                self.cross_checks.passes(process.disk, passage);
            }
            process.is_whole = !in_hole;
            process.votes.clear();
        }
        if line.term > before.term || line.role != Role::Leader {
            process.leading = None;
        }
        let why = || format!("{} is at t{} after t{}", line.node, line.term, before.term);
        (line.term < before.term).then(|| against(&before, Property::TermsGrow, line, why()))
    }

    fn unnamed_disk(&mut self) -> Disk {
        self.unnamed += 1;
        Disk::Unnamed(self.unnamed)
    }

    fn votes(&mut self, line: &KnownLine, process: &mut KnownProcess) -> Option<Violation> {
        match &line.fact {
            Fact::VotedForItself { size, .. } => {
                self.size = Some(*size);
                process.votes.insert(line.node);
                self.cross_checks.votes(line, process.disk, line.node, None, process.end)
            }
            Fact::Granted { pre: false, to, .. } => {
                let met = process.met.get(to).copied();
                self.cross_checks.votes(line, process.disk, *to, met, process.end)
            }
            Fact::Denied {
                pre: false,
                why: Reason::Voted { candidate: to } | Reason::VotedForItself { node: to },
                ..
            } => self.cross_checks.votes(line, process.disk, *to, None, None),
            Fact::Received { pre: false, from, .. } => {
                process.votes.insert(*from);
                self.cross_checks.counts_vote(line, *from, process.disk_of(*from)?);
                None
            }
            _ => None,
        }
    }

    /// Checks that a leader was elected by a majority (§5.2), then checks its actions as the leader.
    fn leads(&mut self, line: &KnownLine, process: &mut KnownProcess) -> Option<Violation> {
        if let Fact::Peer { peer, state, disk, .. } = line.fact {
            process.met.extend(disk.map(|disk| (peer, disk)));
            process.connected.remove(&peer);
            process.connected.extend((state == PeerState::Connected).then_some((peer, disk)));
        }
        let size = self.size.filter(|_| line.role == Role::Leader)?;
        let disk = if let Fact::Replicated { on, .. } = &line.fact { process.disk_of(*on) } else { None };
        if let Some(leading) = &mut process.leading {
            match &line.fact {
                Fact::Replicated { last, on, .. } => {
                    disk.into_iter().for_each(|disk| self.cross_checks.counts_copy(line, *on, disk, *last));
                }
                Fact::Commit { .. } => self.judges(Property::CommitByMajority),
                _ => {}
            }
            return leading.observe(line, size, &process.connected, process.base);
        }
        let Fact::State { why, .. } = &line.fact else {
            let why = format!("{} leads t{}, but no line shows its election", line.node, line.term);
            return process.is_whole.then(|| alone(Property::ElectedByMajority, line, why));
        };
        self.judges(Property::ElectedByMajority);
        process.leading = Some(Leading::new(line, &process.connected));
        let own = process.is_whole.then_some(process.votes.len());
        let votes = own.or(why.votes().map(|(votes, _)| votes))?;
        let why = format!(
            "{} leads t{}, but its lines show {votes} of {size} votes (pre-votes do not count)",
            line.node, line.term
        );
        (votes < majority(size as usize)).then(|| alone(Property::ElectedByMajority, line, why))
    }

    fn judges(&mut self, property: Property) {
        *self.judged.entry(property).or_default() += 1;
    }

    /// Checks the entries in `line` against the node's own log and the logs of all other nodes.
    fn entries(&mut self, line: &KnownLine, process: &mut KnownProcess) -> Vec<Violation> {
        let found = match &line.fact {
            Fact::Start { snapshot, last, sum, .. } => {
                let snapshot = Some(*snapshot).filter(|snapshot| snapshot.index > 0);
                let sums = if last.index > 0 { self.terms.sums_to(line, *last, *sum) } else { None };
                [sums, snapshot.and_then(|snapshot| self.terms.commits(line, snapshot)), None]
            }
            Fact::Append { span, source } => {
                [self.appends(line, process, span, *source), self.terms.shows(line, span, Property::LogMatching), None]
            }
            Fact::Truncate { first, last, .. } => [self.removes(line, process, *first, *last), None, None],
            Fact::Commit { span } => {
                let shown = self.terms.shows(line, span, Property::StateMachineSafety);
                let known = self.terms.commits(line, span.first).or_else(|| self.terms.commits(line, span.last));
                [commits(line, process, span), shown, known]
            }
            Fact::Compacted { last, sum, .. } => {
                process.base = Some(last.index);
                let early = process.committed.is_some_and(|committed| committed < last.index);
                let why = format!("{} takes a snapshot through {last}, which it has not committed", line.node);
                let early = early.then(|| alone(Property::StateMachineSafety, line, why));
                [early, self.terms.sums_to(line, *last, *sum), self.terms.commits(line, *last)]
            }
            Fact::Installed { last, sum, .. } => {
                // Entries after the snapshot are kept only if the log contains the snapshot's last entry (§7).
                process.end = process.end.and_then(|end| match end.index > last.index {
                    true => self.terms.holds(end, *last).map(|stays| if stays { end } else { *last }),
                    false => Some(*last),
                });
                process.base = Some(last.index);
                process.commits(line, last.index);
                [None, self.terms.sums_to(line, *last, *sum), self.terms.commits(line, *last)]
            }
            _ => [None, None, None],
        };
        found.into_iter().flatten().collect()
    }

    fn appends(
        &mut self,
        line: &KnownLine,
        process: &mut KnownProcess,
        span: &Span,
        source: Source,
    ) -> Option<Violation> {
        let end = process.end.replace(span.last)?;
        if span.first.index != end.index + 1 {
            let why = format!("{} appends {}, but its log ends at {end}", line.node, span.first);
            let follows = matches!(source, Source::Leader(_));
            return Some(alone(if follows { Property::LogMatching } else { Property::LeaderAppendOnly }, line, why));
        }
        if span.first.term == end.term { None } else { self.terms.begins(line, span.first, end) }
    }

    fn removes(
        &mut self,
        line: &KnownLine,
        process: &mut KnownProcess,
        first: EntryId,
        last: EntryId,
    ) -> Option<Violation> {
        let end = process.end.replace(EntryId::ZERO).unwrap_or(last);
        process.end = self.terms.id_at(end, first.index - 1);
        if let Some(leads) = self.terms.leader(line.term, line.node) {
            let why = format!("the leader of t{} removes {first}", line.term);
            return Some(against(leads, Property::LeaderAppendOnly, line, why));
        }
        if let Some((_, earlier)) = process.kept.as_ref().filter(|(kept, _)| *kept >= first.index) {
            let why = format!("{first} is removed, but {} had logged it as committed", line.node);
            return Some(against(earlier, Property::StateMachineSafety, line, why));
        }
        let why = format!("{} removes {first} in the entry's own term, although the leader has it", line.node);
        (first.term == line.term).then(|| alone(Property::LogMatching, line, why))
    }

    fn count(&mut self, line: &Event) {
        let leads = line.role == Role::Leader;
        let properties: &[Property] = match &line.fact {
            Fact::VotedForItself { .. } => &[Property::OneVote],
            Fact::Granted { pre: false, .. } => &[Property::OneVote, Property::UpToDateVote],
            Fact::State { .. } if leads => &[Property::ElectionSafety, Property::LeaderCompleteness],
            Fact::Append { .. } if leads => &[Property::LogMatching, Property::LeaderAppendOnly],
            Fact::Append { .. } => &[Property::LogMatching],
            Fact::Commit { .. } => &[Property::CommitGrows, Property::StateMachineSafety],
            Fact::HeartbeatSent { .. } => &[Property::Heartbeats],
            _ => &[],
        };
        [Property::TermsGrow, Property::LineAgrees]
            .iter()
            .chain(properties)
            .for_each(|property| self.judges(*property));
    }
}

/// Checks that a node commits only entries of its own log, and in order.
fn commits(line: &KnownLine, process: &mut KnownProcess, span: &Span) -> Option<Violation> {
    let (first, last) = (span.first, span.last);
    let before = process.committed;
    let earlier = process.kept.as_ref().map(|(_, line)| line.clone());
    process.commits(line, last.index);
    if let Some(end) = process.end.filter(|end| end.index < last.index) {
        let why = format!("{} commits {last}, but its log ends at {end}", line.node);
        return Some(alone(Property::StateMachineSafety, line, why));
    }
    let before = before.filter(|before| first.index != before + 1)?;
    let why = format!("{} commits {first} after {before}", line.node);
    let property = if first.index <= before { Property::CommitGrows } else { Property::StateMachineSafety };
    Some(Violation { property, earlier, event: line.clone(), why })
}

/// Checks that no persistent state was lost between two processes on the same disk. Timestamps cannot prove which ran
/// first, so a violation is reported only if both orders are impossible.
fn lost(one: &KnownProcess, other: &KnownProcess) -> Option<Violation> {
    let contradicts = |before: &KnownProcess, after: &KnownProcess| {
        let start = after.start.as_ref()?;
        let Fact::Start { last, .. } = start.fact else { return None };
        let at = |line, why| Some(against(line, Property::KeptOnDisk, start, why));
        if start.term < before.last.term {
            return at(
                &before.last,
                format!("{} starts at t{}, but was at t{}", start.node, start.term, before.last.term),
            );
        }
        if let Some((kept, line)) = before.kept.as_ref().filter(|(kept, _)| *kept > last.index) {
            return at(line, format!("its log ends at {last}, but it had committed entry {kept}"));
        }
        // Only the leader of a later term could have truncated this entry.
        let end = before.end.filter(|end| end.term == start.term && end.index > last.index)?;
        at(&before.last, format!("its log ends at {last}, but {end} of the current term was on its disk"))
    };
    contradicts(one, other).filter(|_| contradicts(other, one).is_some())
}
