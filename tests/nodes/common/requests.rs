//! Sends requests to a cluster's nodes, and waits until the replies show a state such as an elected leader.
//!
//! A request is one line of text, such as `status`.

use std::io::{self, Read};
use std::net::Shutdown;

use raft_lab::text::quote;
use raft_lab::types::{EntryId, Role};
use raft_lab::wire::client::{Answer, NodeStatus};

use super::{Connection, TestCluster};

impl TestCluster {
    pub fn connect(&self, node: usize) -> io::Result<Connection> {
        Connection::open(self.address(node))
    }

    /// Like [`TestCluster::connect`], but fails the test on an error.
    pub fn connect_or_fail(&self, node: usize) -> Connection {
        self.connect(node).unwrap_or_else(|error| self.fail(&format!("connect to node {node}: {error}")))
    }

    /// Sends `lines` on a new connection, shuts down its write half, and returns all lines of the reply.
    pub fn request(&self, node: usize, lines: &str) -> io::Result<Vec<String>> {
        let mut connection = self.connect(node)?;
        connection.send(lines)?;
        connection.stream().shutdown(Shutdown::Write)?;

        let mut reply = String::new();
        connection.reader.read_to_string(&mut reply)?;
        Ok(reply.lines().map(str::to_string).collect())
    }

    /// Asks the node to simulate a fault, such as a crash, and returns the reply line. Unlike [`TestCluster::request`],
    /// does not wait for the node to close the connection, because the fault may pause the node.
    pub fn inject_fault(&self, node: usize, fault: &str) -> io::Result<String> {
        let mut connection = self.connect(node)?;
        connection.send(&format!("fault {fault}"))?;
        connection.read_line()
    }

    /// Returns the first line of the reply, or `None` if there is none or the request fails.
    fn first_reply_line(&self, node: usize, request: &str) -> Option<String> {
        self.request(node, request).ok()?.into_iter().next()
    }

    pub fn status(&self, node: usize) -> Option<NodeStatus> {
        match Answer::decode(&self.first_reply_line(node, "status")?) {
            Ok(Answer::Status(status)) => Some(*status),
            _ => None,
        }
    }

    /// Returns the status of each running node that replies.
    fn available_statuses(&self) -> Vec<NodeStatus> {
        self.running_nodes().into_iter().filter_map(|node| self.status(node)).collect()
    }

    /// Returns the id that the next entry of `leader` gets. A test cannot hard-code it, because every election
    /// changes the term, and every new leader adds an entry.
    pub fn next_entry_id(&self, leader: usize) -> EntryId {
        let status = self.wait_until("the leader reports its status", || self.status(leader));
        EntryId::new(status.last.index + 1, status.term)
    }

    /// Returns the node that reports itself as the leader of the newest term.
    pub fn leader(&self) -> Option<usize> {
        let statuses = self.available_statuses();
        let newest_term = statuses.iter().map(|status| status.term).max()?;
        let leader = statuses.iter().find(|status| status.term == newest_term && status.role == Role::Leader)?;
        Some(leader.node.0 as usize)
    }

    /// Waits for a leader that a majority follows.
    pub fn wait_for_leader(&self) -> usize {
        self.wait_until("a majority follows a leader", || {
            let leader = self.leader()?;
            let reported_leaders = self.available_statuses().into_iter().filter_map(|status| status.leader);
            let supporter_count = reported_leaders.filter(|reported| reported.0 as usize == leader).count();
            (supporter_count > self.size() / 2).then_some(leader)
        })
    }

    /// Waits until every node is up and trusted.
    ///
    /// This extends the Raft paper: a node that has lost its disk has forgotten its votes and entries, so the others
    /// must ignore it. To notice that, the cluster registers each node's disk, after which the node is trusted. Only
    /// then can the cluster tolerate the loss of a disk (see `client/docs/data.md`).
    pub fn wait_until_all_nodes_trusted(&self) {
        self.wait_until_true("every node is up and trusted", || {
            (1..=self.size()).all(|node| self.reports_all_up_and_trusted(node))
        });
    }

    fn reports_all_up_and_trusted(&self, node: usize) -> bool {
        let Some(status) = self.status(node) else { return false };
        let Some(untrusted_nodes) = status.untrusted else { return false };
        untrusted_nodes.is_empty() && status.peers.iter().all(|(_, is_up)| *is_up)
    }

    /// Makes the cluster trust `node` again after the node has lost its disk.
    pub fn readmit(&self, node: usize) {
        let mut may_have_succeeded = false;
        self.wait_until("the node is readmitted", || {
            let reply = self.first_reply_line(self.leader()?, &format!("readmit node_{node}"))?;

            // `unknown` means that the request may have been committed.
            if reply.starts_with("unknown ") {
                may_have_succeeded = true;
            }

            // After a committed request, the node is trusted again, so a retry gets `not-refused`: nothing to readmit.
            let has_succeeded_earlier = may_have_succeeded && reply.starts_with("error not-refused ");
            (reply.starts_with("ok ") || has_succeeded_earlier).then_some(())
        });
    }

    /// Appends a string exactly once, retrying as needed, and returns the id of its entry.
    pub fn append(&self, text: &str) -> EntryId {
        let session = self.open_session();
        let sequence_number = 1;
        let request = format!("append {session} {sequence_number} {}", quote(text));
        self.wait_until(&format!("{request} is committed"), || {
            self.running_nodes().into_iter().find_map(|node| self.try_append(node, &request))
        })
    }

    /// Returns the id of a new session.
    pub fn open_session(&self) -> String {
        self.wait_until("a session is opened", || {
            self.running_nodes().into_iter().find_map(|node| self.try_open_session(node))
        })
    }

    fn try_open_session(&self, node: usize) -> Option<String> {
        let reply = self.first_reply_line(node, "session")?;
        reply.strip_prefix("session ").map(str::to_string)
    }

    fn try_append(&self, node: usize, request: &str) -> Option<EntryId> {
        match Answer::decode(&self.first_reply_line(node, request)?) {
            Ok(Answer::Appended(id)) => Some(id),
            _ => None,
        }
    }

    /// Returns the committed strings in the node's local copy of the log. A *string* is an entry that a client has
    /// appended. Each has the format `2@1 "SET 5"`: the index, the term and the text.
    pub fn committed_strings(&self, node: usize) -> Option<Vec<String>> {
        let mut strings = Vec::new();
        let mut next_index = 1;
        loop {
            // The node sends one page of strings at a time. The last line says where the next page starts.
            let mut page = self.request(node, &format!("log from={next_index} local")).ok()?;
            let last_line = page.pop()?;
            let Ok(Answer::End { next, commit }) = Answer::decode(&last_line) else { return None };

            strings.append(&mut page);
            let is_last_page = next > commit;
            if is_last_page {
                return Some(strings);
            }
            next_index = next;
        }
    }

    /// Waits until all running nodes have applied the same entries. Returns their [`TestCluster::committed_strings`].
    pub fn wait_for_equal_logs(&self) -> Vec<String> {
        self.wait_until("all nodes have the same log", || self.common_log())
    }

    /// Returns `None` unless all running nodes have applied their whole log, and have the same committed strings.
    fn common_log(&self) -> Option<Vec<String>> {
        let mut statuses = Vec::new();
        for node in self.running_nodes() {
            statuses.push(self.status(node)?);
        }

        let last_entry = statuses.first()?.last;
        if !statuses.iter().all(|status| status.last == last_entry && status.applied == last_entry.index) {
            return None;
        }

        let mut logs = Vec::new();
        for status in &statuses {
            logs.push(self.committed_strings(status.node.0 as usize)?);
        }

        let reference_log = logs.pop()?;
        logs.iter().all(|log| *log == reference_log).then_some(reference_log)
    }
}
