//! Answers queries using only this node's state: the status, a new session, or a page of strings or keys.
//!
//! An `Answer` is one line of a response.

use std::iter;
use std::time::Duration;

use crate::raft::Raft;
use crate::store::Store;
use crate::types::{ClientId, Distrust, Index, NodeId};
use crate::wire::client::{
    Answer, ErrorCode, Freshness, GET_PAGE, KEYS_PAGE, LOG_PAGE, NodeStatus, PAGE_BYTES, Request,
};
use crate::wire::status::MISSING_ENTRY;

/// The lines of a response. They are generated lazily, because a fully encoded page would use several times the memory.
pub type Lines = Box<dyn Iterator<Item = Answer> + Send>;

/// The fields of [`NodeStatus`] that the process measures itself, since neither the algorithm nor the store has them.
#[derive(Default)]
pub struct Metrics {
    /// Time since the last contact with a leader or, on a leader, with a majority.
    pub heard: Option<Duration>,
    pub uptime: Duration,
    /// The size on disk of the log that no snapshot covers yet.
    pub log_bytes: u64,
    /// The number of log syncs since startup.
    pub syncs: u64,
    /// The number of messages sent to peers since startup.
    pub sent: u64,
    pub sent_bytes: u64,
    /// The number of entries written to the log since startup.
    pub entries: u64,
    pub entries_per_second: u64,
    /// The recent peak number of messages and requests queued for one iteration of the raft loop.
    pub queue: u64,
}

/// Returns the response to `status`.
pub fn status(raft: &Raft, store: &Store, metrics: &Metrics) -> NodeStatus {
    let hello = raft.hello();
    let last = raft.log().last();
    let snapshot = raft.log().base();

    NodeStatus {
        node: hello.node,
        role: raft.role(),
        term: raft.current_term(),
        leader: raft.leader(),
        last,
        commit: raft.commit_index(),
        applied: store.last_applied(),
        leader_commit: raft.leader_commit(),
        snapshot,
        log_len: last.index - snapshot.index,
        log_bytes: metrics.log_bytes,
        snapshot_bytes: raft.snapshot().map_or(0, |meta| meta.bytes),
        keys: store.keys_len() as u64,
        peers: raft.connections(),
        progress: raft.progress(),
        heard: metrics.heard,
        size: hello.size,
        uptime: metrics.uptime,
        syncs: metrics.syncs,
        sent: metrics.sent,
        untrusted: Some(untrusted(raft)),
        entries: Some(metrics.entries),
        entries_per_second: Some(metrics.entries_per_second),
        sent_bytes: Some(metrics.sent_bytes),
        queue: Some(metrics.queue),
    }
}

/// Lists the nodes whose data directories this node does not trust, each with a one-word reason.
///
/// This node lists itself with `MISSING_ENTRY` while it waits for a committed entry that it has lost. That reason
/// replaces any other reason for this node, except `OtherCluster`.
fn untrusted(raft: &Raft) -> Vec<(NodeId, String)> {
    let own_id = raft.hello().node;
    let distrusted = raft.untrusted();
    let is_from_other_cluster = distrusted.contains(&(own_id, Distrust::OtherCluster));

    let mut reasons = Vec::new();
    for (id, distrust) in distrusted {
        reasons.push((id, distrust.name().to_owned()));
    }

    if raft.missing_entry().is_some() && !is_from_other_cluster {
        reasons.retain(|(id, _)| *id != own_id);
        reasons.push((own_id, MISSING_ENTRY.to_owned()));
    }
    reasons
}

/// Returns the response to `session`: the ID of a new session, under which a client numbers its writes so that retries
/// are detected. The ID consists of the last applied index and a random `nonce`.
pub fn session(applied: Index, nonce: u64) -> Answer {
    Answer::Session(ClientId { born: applied, nonce })
}

/// Returns the response to `log`, `get` or `keys`. `since_contact` is the time since the last contact with a leader or,
/// on a leader, with a majority.
pub fn page(request: &Request, store: &Store, since_contact: Option<Duration>) -> Lines {
    // Tells the client how up to date the result is.
    let seen = Freshness { applied: store.last_applied(), heard: since_contact };

    // Each `*_PAGE` constant is the maximum number of items in a page.
    match request {
        Request::Log { from, .. } => {
            let page = store.strings_from(*from, LOG_PAGE, PAGE_BYTES);
            let lines = page.strings.into_iter().map(|(id, text)| Answer::Entry { id, text });
            let end = Answer::End { next: page.next, commit: store.last_applied() };
            Box::new(lines.chain([end]))
        }

        Request::Get { key, from, .. } => {
            let Some(page) = store.get(key, *from, GET_PAGE, PAGE_BYTES) else {
                return single_line(Answer::NoKey { key: key.clone(), seen });
            };
            let lines = page.values.into_iter().map(Answer::Value);
            let end = Answer::EndOfValues { next: page.next, total: page.total, changed: page.changed, seen };
            Box::new(lines.chain([end]))
        }

        Request::Keys { from, .. } => {
            let page = store.keys(from.as_deref(), KEYS_PAGE);
            let lines = page.keys.into_iter().map(|(key, values)| Answer::Key { key, values });
            let end = Answer::EndOfKeys { next: page.next, seen };
            Box::new(lines.chain([end]))
        }

        _ => single_line(Answer::error(ErrorCode::BadRequest, "not a read")),
    }
}

/// Returns a response that consists only of `answer`.
pub(super) fn single_line(answer: Answer) -> Lines {
    Box::new(iter::once(answer))
}
