//! Formats the output of transcript commands: log lines, replies to clients, and the state of the nodes. A transcript
//! is a test script for a simulated cluster.

use std::sync::Arc;

use super::commands::Interpreter;
use crate::event::Event;
use crate::play::Direction;
use crate::play::clients::format_list;
use crate::play::state::{Envelope, TraceItem, VirtualCluster};
use crate::types::{Entry, EntryId, LOG_KEY, NodeId, Record, Role};

/// Collapses each group of more than 20 consecutive similar lines to its first and last line. Lines are similar if
/// their first four words match: node, term, role and topic.
fn collapse_repeated_lines(lines: &[String], indent: &str) -> Vec<String> {
    let groups = lines.chunk_by(|line, next| line.split_whitespace().take(4).eq(next.split_whitespace().take(4)));
    groups
        .flat_map(|group| match group {
            [first, omitted @ .., last] if group.len() > 20 => {
                vec![first.clone(), format!("{indent}({} more such lines)", omitted.len()), last.clone()]
            }
            _ => group.to_vec(),
        })
        .collect()
}

impl Interpreter {
    /// Runs `action` on the cluster, and adds the resulting log lines, replies and blocked disk writes to the output.
    pub fn run_and_show(
        &mut self,
        indent: &str,
        action: impl FnOnce(&mut VirtualCluster) -> Result<(), String>,
    ) -> Result<(), String> {
        let waiting_before = self.nodes_waiting_for_disk();
        action(&mut self.cluster)?;
        let waiting_after = self.nodes_waiting_for_disk();
        // Report each node that was already waiting for its disk, and has now queued another input.
        for (id, old_count) in &waiting_before {
            if waiting_after.iter().any(|(other_id, new_count)| other_id == id && new_count > old_count) {
                self.output.push(format!("{indent}({id} waits for its disk; it takes this later)"));
            }
        }
        let first_new_line = self.output.len();
        for item in std::mem::take(&mut self.cluster.trace) {
            match item {
                TraceItem::Logged(event, line) => {
                    self.record_event(&event);
                    self.output.push(format!("{indent}{}", strip_time_and_padding(&line)));
                }
                TraceItem::Client { request, answer: Some(answer), .. } => {
                    self.output.push(format!("{indent}{request}: {}", answer.words));
                }
                TraceItem::Client { .. } | TraceItem::Move => {}
            }
        }
        let lines = self.output.split_off(first_new_line);
        self.output.extend(collapse_repeated_lines(&lines, indent));
        // Report each node that has started to wait for its disk, with the records that it is writing.
        for (id, _) in waiting_after.iter().filter(|(id, _)| !waiting_before.iter().any(|(other_id, _)| other_id == id))
        {
            let batch = self.cluster.nodes[id].pending_sync.as_ref().and_then(|unsynced| unsynced.batch());
            let records: Vec<String> = batch.iter().flat_map(|batch| &batch.records).map(format_record).collect();
            self.output.push(format!("{indent}{id} writes, and waits for its disk: {}", records.join(", ")));
        }
        Ok(())
    }

    /// Returns each node that has a pending sync, with the number of its queued inputs.
    fn nodes_waiting_for_disk(&self) -> Vec<(NodeId, usize)> {
        let nodes = self.cluster.nodes.iter().filter(|(_, node)| node.pending_sync.is_some());
        nodes.map(|(id, node)| (*id, node.inbox.len())).collect()
    }

    /// Records the event. Panics if it violates a safety property.
    fn record_event(&mut self, event: &Event) {
        if let Some(violation) = self.checker.observe(&Arc::new(event.clone())).first() {
            panic!("{violation}\n  {event}");
        }
        self.logged_events.push(event.clone());
    }

    /// Removes and returns the events that have not been shown yet, each with its formatted line.
    pub fn take_events(&mut self) -> Vec<(Event, String)> {
        let mut events = Vec::new();
        for item in std::mem::take(&mut self.cluster.trace) {
            if let TraceItem::Logged(event, line) = item {
                self.record_event(&event);
                events.push((event, strip_time_and_padding(&line)));
            }
        }
        events
    }

    pub fn show_status(&mut self, id: NodeId) {
        let Some(raft) = self.cluster.raft(id) else { return self.output.push(format!("{id} is down")) };
        let leader = match (raft.role(), raft.leader()) {
            (Role::Follower, Some(leader)) => format!(" of {leader}"),
            _ => String::new(),
        };
        let (role, term, last, commit) = (raft.role(), raft.current_term(), raft.log().last(), raft.commit_index());
        self.output.push(format!("{id} t{term} {role}{leader}, log through {last}, committed through {commit}"));
    }

    pub fn show_log(&mut self, id: NodeId) {
        let node = self.cluster.node(id);
        let (base, entries, summary) = match &node.raft {
            Some(raft) => {
                let log = raft.log();
                let durable = log.durable();
                let summary = format!("committed through {}, on disk through {durable}", raft.commit_index());
                (log.base(), log.range(log.base().index + 1, log.last().index).cloned().collect(), summary)
            }
            None => (node.synced.base, node.synced.entries.clone(), "down".to_string()),
        };
        let snapshot = (base != EntryId::ZERO).then(|| format!("snapshot through {base}"));
        let parts: Vec<String> = snapshot.into_iter().chain(format_entries(&entries)).collect();
        let parts = if parts.is_empty() { "empty".to_string() } else { parts.join(", ") };
        self.output.push(format!("{id}: {parts} ({summary})"));
    }

    /// Shows the term, the vote and the log range that are synced to disk.
    pub fn show_disk(&mut self, id: NodeId) {
        let synced = &self.cluster.node(id).synced;
        let voted_for = synced.voted_for.map_or("nobody".to_string(), |node| node.to_string());
        let snapshot = match synced.base {
            EntryId::ZERO => String::new(),
            base => format!(", snapshot through {base}"),
        };
        let (term, last) = (synced.current_term, synced.last());
        let line = format!("{id} has on disk: t{term}, vote for {voted_for}{snapshot}, log through {last}");
        self.output.push(line);
    }

    pub fn show_snapshot(&mut self, id: NodeId) {
        match &self.cluster.node(id).snapshot {
            None => self.output.push(format!("{id} has no snapshot")),
            Some(snapshot) => {
                let lines: Vec<String> = snapshot.text.lines().map(|line| format!("    {line}")).collect();
                self.output.extend(lines);
            }
        }
    }

    pub fn show_message_count(&mut self, links: &[Direction]) {
        let messages: Vec<&Envelope> =
            self.cluster.in_flight.iter().filter(|envelope| links.contains(&envelope.link)).collect();
        let bytes: usize = messages.iter().map(|envelope| envelope.line.len()).sum();
        self.output.push(format!("{} under way, {} KiB", messages.len(), bytes / 1024));
    }

    /// Shows the appended strings, which the state machine stores under `LOG_KEY`.
    pub fn show_appended_strings(&mut self, id: NodeId) {
        let list = format_list(&self.cluster.node(id).store, LOG_KEY);
        self.output.push(format!("{id} lists: {list}"));
    }

    /// Shows each key except `LOG_KEY`, with the list of strings that is stored under it.
    pub fn show_keys(&mut self, id: NodeId) {
        let store = &self.cluster.node(id).store;
        let keys: Vec<String> =
            store.lists().keys().map(|key| format!("{key:?} = {}", format_list(store, key))).collect();
        let keys = if keys.is_empty() { "no keys".to_string() } else { keys.join(", ") };
        self.output.push(format!("{id} has: {keys}"));
    }
}

/// Removes the time from a log line of the form `TIME NODE TERM ROLE TOPIC text`, and reduces the padding between the
/// columns to single spaces.
fn strip_time_and_padding(line: &str) -> String {
    let (mut words, mut rest) = (Vec::new(), line);
    for _ in 0..5 {
        let (word, tail) = rest.trim_start().split_once(' ').unwrap_or((rest.trim_start(), ""));
        words.push(word);
        rest = tail;
    }
    format!("{} {}", words[1..].join(" "), rest.trim_start())
}

fn format_record(record: &Record) -> String {
    match record {
        Record::Vote { term, voted_for: Some(node) } => format!("t{term} with the vote for {node}"),
        Record::Vote { term, voted_for: None } => format!("t{term} without a vote"),
        Record::Entry(entry) => format_entry(entry),
        Record::Truncate { from } => format!("cut from {from}"),
        Record::Identity(identity) => {
            let disks: Vec<String> =
                identity.disks.iter().map(|(node, disk)| format!("{node} has disk {}", disk.id)).collect();
            disks.join(", ")
        }
        Record::Base { id, .. } => format!("all through {id} is in the snapshot"),
    }
}

/// Formats a short log entry by entry. For a long log, shows only the first and the last entry id of each term.
fn format_entries(entries: &[Entry]) -> Vec<String> {
    if entries.len() <= 12 {
        return entries.iter().map(format_entry).collect();
    }
    let entries_by_term = entries.chunk_by(|a, b| a.id.term == b.id.term);
    entries_by_term.map(|chunk| format!("{}..{}", chunk[0].id, chunk[chunk.len() - 1].id)).collect()
}

fn format_entry(entry: &Entry) -> String {
    format!("{} {}", entry.id, entry.command.display_text())
}
