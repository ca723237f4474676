//! Formats the output of transcript commands: log lines, replies to clients, and the state of the nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::commands::Interpreter;
use crate::event::Event;
use crate::play::Direction;
use crate::play::clients::format_list;
use crate::play::state::{Envelope, TraceItem, VirtualCluster};
use crate::types::{Entry, EntryId, LOG_KEY, NodeId, Record, Role};

impl Interpreter {
    /// Runs `action` on the cluster, and adds the resulting log lines, replies and blocked disk writes to the output.
    pub fn run_and_show(
        &mut self,
        action: impl FnOnce(&mut VirtualCluster) -> Result<(), String>,
    ) -> Result<(), String> {
        self.run_and_show_indented("", action)
    }

    pub fn run_and_show_indented(
        &mut self,
        indent: &str,
        action: impl FnOnce(&mut VirtualCluster) -> Result<(), String>,
    ) -> Result<(), String> {
        let queues_before = self.queue_lengths_of_waiting_nodes();
        action(&mut self.cluster)?;
        let queues_after = self.queue_lengths_of_waiting_nodes();

        // Report each node that was already waiting for its disk, and has now queued another input.
        for (id, old_length) in &queues_before {
            if queues_after.get(id).is_some_and(|new_length| new_length > old_length) {
                self.output.push(format!("{indent}({id} waits for its disk; it takes this later)"));
            }
        }

        self.show_log_lines_and_replies(indent);

        // Report each node that has started to wait for its disk.
        for id in queues_after.keys() {
            if !queues_before.contains_key(id) {
                self.show_pending_write(*id, indent);
            }
        }
        Ok(())
    }

    /// Returns each node that waits for its disk, with the number of its queued inputs. After `hold-disk`, a node waits
    /// at its next write, and queues its inputs until the transcript syncs that write.
    fn queue_lengths_of_waiting_nodes(&self) -> BTreeMap<NodeId, usize> {
        let nodes = self.cluster.nodes.iter().filter(|(_, node)| node.pending_sync.is_some());
        nodes.map(|(id, node)| (*id, node.inbox.len())).collect()
    }

    fn show_log_lines_and_replies(&mut self, indent: &str) {
        let mut lines = Vec::new();
        for item in std::mem::take(&mut self.cluster.trace) {
            match item {
                TraceItem::Logged(event, line) => {
                    self.record_event(&event);
                    lines.push(format!("{indent}{}", strip_time_and_padding(&line)));
                }
                TraceItem::Client { request, answer: Some(answer), .. } => {
                    lines.push(format!("{indent}{request}: {}", answer.text));
                }
                // A request without a reply is not shown. A `Move` only counts towards the score in `client play`.
                _ => {}
            }
        }
        self.output.extend(collapse_repeated_lines(&lines, indent));
    }

    fn show_pending_write(&mut self, id: NodeId, indent: &str) {
        let batch = self.cluster.nodes[&id].pending_sync.as_ref().and_then(|unsynced| unsynced.batch());
        let records: Vec<String> = match batch {
            Some(batch) => batch.records.iter().map(format_record).collect(),
            None => Vec::new(),
        };
        self.output.push(format!("{indent}{id} writes, and waits for its disk: {}", records.join(", ")));
    }

    /// Records the event. Panics if it violates a safety property.
    fn record_event(&mut self, event: &Event) {
        let violations = self.checker.observe(&Arc::new(event.clone()));
        if let Some(violation) = violations.first() {
            panic!("{violation}\n  {event}");
        }
        self.logged_events.push(event.clone());
    }

    /// Removes and returns the events that have not been shown yet, each with its formatted line. Discards the
    /// replies to clients.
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
        let Some(raft) = self.cluster.raft(id) else {
            self.output.push(format!("{id} is down"));
            return;
        };

        let role = match (raft.role(), raft.leader()) {
            (Role::Follower, Some(leader)) => format!("{} of {leader}", Role::Follower),
            (role, _) => role.to_string(),
        };
        let term = raft.current_term();
        let last = raft.log().last();
        let commit_index = raft.commit_index();
        self.output.push(format!("{id} t{term} {role}, log through {last}, committed through {commit_index}"));
    }

    /// Shows the log in the node's memory, or the log on its disk if the node is down.
    pub fn show_log(&mut self, id: NodeId) {
        let node = self.cluster.node(id);
        let Some(raft) = &node.raft else {
            let content = format_log(node.synced.base, &node.synced.entries);
            self.output.push(format!("{id}: {content} (down)"));
            return;
        };

        let log = raft.log();
        let entries: Vec<Entry> = log.range(log.base().index + 1, log.last().index).cloned().collect();
        let content = format_log(log.base(), &entries);
        let summary = format!("committed through {}, on disk through {}", raft.commit_index(), log.durable_index());
        self.output.push(format!("{id}: {content} ({summary})"));
    }

    /// Shows the term, the vote and the log range that are synced to disk.
    pub fn show_disk(&mut self, id: NodeId) {
        let synced = &self.cluster.node(id).synced;
        let voted_for = synced.voted_for.map_or("nobody".to_string(), |node| node.to_string());
        let snapshot = match synced.base {
            EntryId::ZERO => String::new(),
            base => format!(", snapshot through {base}"),
        };
        let term = synced.current_term;
        let last = synced.last();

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

    /// Shows each key with the list of strings that is stored under it. `KvStore::lists` does not include `LOG_KEY`.
    pub fn show_keys(&mut self, id: NodeId) {
        let store = &self.cluster.node(id).store;
        let keys: Vec<String> =
            store.lists().keys().map(|key| format!("{key:?} = {}", format_list(store, key))).collect();
        let keys = if keys.is_empty() { "no keys".to_string() } else { keys.join(", ") };
        self.output.push(format!("{id} has: {keys}"));
    }
}

/// Collapses each group of more than 20 consecutive similar lines to its first and last line.
fn collapse_repeated_lines(lines: &[String], indent: &str) -> Vec<String> {
    let mut collapsed = Vec::new();
    for group in lines.chunk_by(|line, next| are_similar(line, next)) {
        match group {
            [first, omitted @ .., last] if group.len() > 20 => {
                collapsed.push(first.clone());
                collapsed.push(format!("{indent}({} more such lines)", omitted.len()));
                collapsed.push(last.clone());
            }
            _ => collapsed.extend_from_slice(group),
        }
    }
    collapsed
}

/// Compares the first four words. In a log line, they are the node, the term, the role and the topic.
fn are_similar(line: &str, other: &str) -> bool {
    line.split_whitespace().take(4).eq(other.split_whitespace().take(4))
}

/// Removes the time from a log line of the form `TIME NODE TERM ROLE TOPIC text`, and reduces the padding between the
/// columns to single spaces.
fn strip_time_and_padding(line: &str) -> String {
    let (_time, rest) = split_first_column(line.trim_start());
    let (node, rest) = split_first_column(rest);
    let (term, rest) = split_first_column(rest);
    let (role, rest) = split_first_column(rest);
    let (topic, text) = split_first_column(rest);
    format!("{node} {term} {role} {topic} {text}")
}

fn split_first_column(text: &str) -> (&str, &str) {
    let (column, rest) = text.split_once(' ').unwrap_or((text, ""));
    (column, rest.trim_start())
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

/// `base` is the last entry in the snapshot, and `entries` are the entries after it.
fn format_log(base: EntryId, entries: &[Entry]) -> String {
    let mut parts = Vec::new();
    if base != EntryId::ZERO {
        parts.push(format!("snapshot through {base}"));
    }
    parts.extend(format_entries(entries));

    if parts.is_empty() { "empty".to_string() } else { parts.join(", ") }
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
