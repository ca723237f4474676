//! How a transcript shows a cluster, in words.

use std::sync::Arc;

use super::commands::Script;
use crate::event::Event;
use crate::play::Direction;
use crate::play::clients::format_list;
use crate::play::state::{Envelope, TraceItem, VirtualCluster};
use crate::types::{Entry, EntryId, LOG_KEY, NodeId, Record, Role};

/// Of more than 20 lines in a row with the same node, term, role and topic, a transcript has the first and the last.
fn shortened(lines: &[String], indent: &str) -> Vec<String> {
    let runs = lines.chunk_by(|one, next| one.split_whitespace().take(4).eq(next.split_whitespace().take(4)));
    runs.flat_map(|run| match run {
        [first, between @ .., last] if run.len() > 20 => {
            vec![first.clone(), format!("{indent}({} more such lines)", between.len()), last.clone()]
        }
        _ => run.to_vec(),
    })
    .collect()
}

impl Script {
    /// Does something to the cluster, and shows what comes of it.
    pub fn act(
        &mut self,
        indent: &str,
        deed: impl FnOnce(&mut VirtualCluster) -> Result<(), String>,
    ) -> Result<(), String> {
        let before = self.waiting();
        deed(&mut self.cluster)?;
        let after = self.waiting();
        for (id, inputs) in &before {
            if after.iter().any(|(same, more)| same == id && more > inputs) {
                self.out.push(format!("{indent}({id} waits for its disk; it takes this later)"));
            }
        }
        let start = self.out.len();
        for item in std::mem::take(&mut self.cluster.trace) {
            match item {
                TraceItem::Logged(event, line) => {
                    self.note(&event);
                    self.out.push(format!("{indent}{}", unpadded(&line)));
                }
                TraceItem::Client { request, answer: Some(answer), .. } => {
                    self.out.push(format!("{indent}{request}: {}", answer.words));
                }
                TraceItem::Client { .. } | TraceItem::Move => {}
            }
        }
        let lines = self.out.split_off(start);
        self.out.extend(shortened(&lines, indent));
        for (id, _) in after.iter().filter(|(id, _)| !before.iter().any(|(same, _)| same == id)) {
            let batch = self.cluster.nodes[id].pending_sync.as_ref().and_then(|unsynced| unsynced.batch());
            let records: Vec<String> = batch.iter().flat_map(|batch| &batch.records).map(record_text).collect();
            self.out.push(format!("{indent}{id} writes, and waits for its disk: {}", records.join(", ")));
        }
        Ok(())
    }

    /// The nodes that wait for their disks, and how many inputs wait for them.
    fn waiting(&self) -> Vec<(NodeId, usize)> {
        let nodes = self.cluster.nodes.iter().filter(|(_, node)| node.pending_sync.is_some());
        nodes.map(|(id, node)| (*id, node.inbox.len())).collect()
    }

    fn note(&mut self, event: &Event) {
        if let Some(violation) = self.judge.observe(&Arc::new(event.clone())).first() {
            panic!("{violation}\n  {event}");
        }
        self.logged.push(event.clone());
    }

    /// The events that were not shown yet, each as it is shown.
    pub fn events(&mut self) -> Vec<(Event, String)> {
        let mut events = Vec::new();
        for item in std::mem::take(&mut self.cluster.trace) {
            if let TraceItem::Logged(event, line) = item {
                self.note(&event);
                events.push((event, unpadded(&line)));
            }
        }
        events
    }

    pub fn show_status(&mut self, id: NodeId) {
        let Some(raft) = self.cluster.raft(id) else { return self.out.push(format!("{id} is down")) };
        let leader = match (raft.role(), raft.leader()) {
            (Role::Follower, Some(leader)) => format!(" of {leader}"),
            _ => String::new(),
        };
        let (role, term, last, commit) = (raft.role(), raft.current_term(), raft.log().last(), raft.commit_index());
        self.out.push(format!("{id} t{term} {role}{leader}, log through {last}, committed through {commit}"));
    }

    pub fn show_log(&mut self, id: NodeId) {
        let node = self.cluster.node(id);
        let (base, entries, what) = match &node.raft {
            Some(raft) => {
                let log = raft.log();
                let durable = log.durable();
                let what = format!("committed through {}, on disk through {durable}", raft.commit_index());
                (log.base(), log.range(log.base().index + 1, log.last().index).cloned().collect(), what)
            }
            None => (node.synced.base, node.synced.entries.clone(), "down".to_string()),
        };
        let snapshot = (base != EntryId::ZERO).then(|| format!("snapshot through {base}"));
        let words: Vec<String> = snapshot.into_iter().chain(entries_text(&entries)).collect();
        let words = if words.is_empty() { "empty".to_string() } else { words.join(", ") };
        self.out.push(format!("{id}: {words} ({what})"));
    }

    /// Term and vote on the disk.
    pub fn show_disk(&mut self, id: NodeId) {
        let synced = &self.cluster.node(id).synced;
        let voted_for = synced.voted_for.map_or("nobody".to_string(), |node| node.to_string());
        let snapshot = match synced.base {
            EntryId::ZERO => String::new(),
            base => format!(", snapshot through {base}"),
        };
        let (term, last) = (synced.current_term, synced.last());
        let line = format!("{id} has on disk: t{term}, vote for {voted_for}{snapshot}, log through {last}");
        self.out.push(line);
    }

    /// The text of the node's snapshot.
    pub fn show_snapshot(&mut self, id: NodeId) {
        match &self.cluster.node(id).snapshot {
            None => self.out.push(format!("{id} has no snapshot")),
            Some(snapshot) => {
                let lines: Vec<String> = snapshot.text.lines().map(|line| format!("    {line}")).collect();
                self.out.extend(lines);
            }
        }
    }

    pub fn show_count(&mut self, links: &[Direction]) {
        let there: Vec<&Envelope> = self.cluster.in_flight.iter().filter(|sent| links.contains(&sent.link)).collect();
        let bytes: usize = there.iter().map(|sent| sent.line.len()).sum();
        self.out.push(format!("{} under way, {} KiB", there.len(), bytes / 1024));
    }

    /// The strings of the lab's log.
    pub fn show_list(&mut self, id: NodeId) {
        let list = format_list(&self.cluster.node(id).store, LOG_KEY);
        self.out.push(format!("{id} lists: {list}"));
    }

    /// The other keys.
    pub fn show_keys(&mut self, id: NodeId) {
        let store = &self.cluster.node(id).store;
        let keys: Vec<String> =
            store.lists().keys().map(|key| format!("{key:?} = {}", format_list(store, key))).collect();
        let keys = if keys.is_empty() { "no keys".to_string() } else { keys.join(", ") };
        self.out.push(format!("{id} has: {keys}"));
    }
}

/// TIME NODE TERM ROLE TOPIC text: the first goes, the next four lose their padding.
fn unpadded(line: &str) -> String {
    let (mut words, mut rest) = (Vec::new(), line);
    for _ in 0..5 {
        let (word, behind) = rest.trim_start().split_once(' ').unwrap_or((rest.trim_start(), ""));
        words.push(word);
        rest = behind;
    }
    format!("{} {}", words[1..].join(" "), rest.trim_start())
}

fn record_text(record: &Record) -> String {
    match record {
        Record::Vote { term, voted_for: Some(node) } => format!("t{term} with the vote for {node}"),
        Record::Vote { term, voted_for: None } => format!("t{term} without a vote"),
        Record::Entry(entry) => entry_text(entry),
        Record::Truncate { from } => format!("cut from {from}"),
        Record::Identity(identity) => {
            let disks: Vec<String> =
                identity.disks.iter().map(|(node, disk)| format!("{node} has disk {}", disk.id)).collect();
            disks.join(", ")
        }
        Record::Base { id, .. } => format!("all through {id} is in the snapshot"),
    }
}

/// All entries, or for long logs the beginning and the end of each term.
fn entries_text(entries: &[Entry]) -> Vec<String> {
    if entries.len() <= 12 {
        return entries.iter().map(entry_text).collect();
    }
    let terms = entries.chunk_by(|a, b| a.id.term == b.id.term);
    terms.map(|chunk| format!("{}..{}", chunk[0].id, chunk[chunk.len() - 1].id)).collect()
}

fn entry_text(entry: &Entry) -> String {
    format!("{} {}", entry.id, entry.command.display_text())
}
