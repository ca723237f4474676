//! The transcript commands that ask a node about its own state: its `Raft` algorithm and its `KvStore`, the state
//! machine. They call the functions that a real node calls. `mod.rs` describes each command.

use super::commands::Interpreter;
use crate::raft::Raft;
use crate::requests::local_reads::LocalReads;
use crate::requests::queries::{self, Metrics};
use crate::store::KvStore;
use crate::wire::client::{Answer, Request};
use crate::wire::peer;

impl Interpreter {
    /// Runs a query. Returns `Ok(false)` for any other command.
    pub fn execute_query(&mut self, command: &str, words: &[&str]) -> Result<bool, String> {
        let query: fn(&Raft, &KvStore) -> String = match command {
            "local-read" => local_read,
            "untrusted" => untrusted,
            "saved-commit" => saved_commit,
            "hello" => hello,
            _ => return Ok(false),
        };

        for id in self.parse_nodes_or_all(words)? {
            let node = self.cluster.node(id);
            let raft = node.raft.as_ref().ok_or_else(|| format!("{id} is down"))?;
            self.output.push(format!("{id} {}", query(raft, &node.store)));
        }
        Ok(true)
    }
}

/// The reply to `client log --local`, which the node answers from its own state, without asking the leader.
fn local_read(raft: &Raft, store: &KvStore) -> String {
    // A long reply is split into pages. Only the first is shown.
    let request = Request::Log { from: 1, local: true };
    let time_since_leader_contact = None;
    let answers = LocalReads::default().page(&request, raft, store, time_since_leader_contact);

    let items = answers.filter_map(|answer| match answer {
        Answer::Entry { id, text } => Some(format!("{id} {text:?}")),
        Answer::Error { text, .. } => Some(text),
        _ => None,
    });
    format!("answers local read: {}", join_or(items, "nothing"))
}

/// The nodes that the reply to `client status` lists as untrusted, for example because they have lost their data.
fn untrusted(raft: &Raft, store: &KvStore) -> String {
    let status = queries::status(raft, store, &Metrics::default());
    let nodes = status.untrusted.unwrap_or_default();
    let items = nodes.iter().map(|(id, reason)| format!("{id} {reason}"));
    format!("lists as untrusted: {}", join_or(items, "nobody"))
}

/// Unlike in the Raft paper, a node saves its last committed entry in a file. This shows what it would save now.
fn saved_commit(raft: &Raft, _: &KvStore) -> String {
    match raft.commit_to_save() {
        Some(id) => format!("saves {id} in its file `committed`"),
        None => "does not change its file `committed`".to_string(),
    }
}

/// The handshake: the first line that the node sends on a connection to a peer.
fn hello(raft: &Raft, _: &KvStore) -> String {
    let mut line = "sends: ".to_string();
    peer::encode_hello(&raft.hello(), &mut line);
    line
}

/// Joins the items with commas, or returns `if_empty` if there are none.
fn join_or(items: impl Iterator<Item = String>, if_empty: &str) -> String {
    let items: Vec<String> = items.collect();
    if items.is_empty() { if_empty.to_string() } else { items.join(", ") }
}
