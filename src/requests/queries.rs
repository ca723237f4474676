//! Answers the requests that change nothing: `status`, `session`, and the reads `log`, `get` and `keys`.
//!
//! The state machine (`KvStore`) maps each key to a list of strings. `get` reads one list, `keys` lists the keys, and
//! `log` reads the strings that clients have added with `append`.

use std::iter;
use std::time::Duration;

use crate::raft::Raft;
use crate::store::KvStore;
use crate::types::{ClientId, Index};
use crate::wire::client::{
    Answer, ErrorCode, Freshness, GET_PAGE, KEYS_PAGE, LOG_PAGE, NodeStatus, PAGE_BYTES, Request,
};

/// The lines of a response, one `Answer` each. They are generated lazily, because a fully encoded response would use
/// several times the memory.
pub type Lines = Box<dyn Iterator<Item = Answer> + Send>;

/// The fields of [`NodeStatus`] that the process measures itself, since neither the algorithm nor the store has them.
#[derive(Default)]
pub struct Metrics {
    /// Time since the last contact with a leader or, on a leader, with a majority.
    pub since_contact: Option<Duration>,
    pub uptime: Duration,
    /// The size on disk of the log that no snapshot covers yet.
    pub log_bytes: u64,
    /// The number of log syncs since startup.
    pub syncs: u64,
    /// The number of messages sent to peers since startup.
    pub sent_messages: u64,
    pub sent_bytes: u64,
    /// The number of entries written to the log since startup.
    pub entries_appended: u64,
    pub entries_per_second: u64,
    /// The recent peak number of messages and requests queued for one iteration of the raft loop.
    pub max_inbox_len: u64,
    /// Whether the node rejects all reads and writes.
    pub busy: bool,
}

/// Returns the response to `status`.
pub fn status(raft: &Raft, store: &KvStore, metrics: &Metrics) -> NodeStatus {
    // The hello has this node's id and the cluster size.
    let hello = raft.hello();
    let last = raft.log().last();
    // The last entry that the snapshot covers.
    let snapshot = raft.log().base();
    let untrusted = raft.untrusted().into_iter().map(|(node, reason)| (node, reason.name().to_owned())).collect();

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
        keys: store.key_count() as u64,
        peers: raft.connections(),
        progress: raft.progress(),
        heard: metrics.since_contact,
        size: hello.size,
        uptime: metrics.uptime,
        syncs: metrics.syncs,
        sent: metrics.sent_messages,
        untrusted: Some(untrusted),
        entries: Some(metrics.entries_appended),
        entries_per_second: Some(metrics.entries_per_second),
        sent_bytes: Some(metrics.sent_bytes),
        queue: Some(metrics.max_inbox_len),
        // The raft loop cannot answer during a sync. `slow_disk.rs` does that.
        syncing: Some(Duration::ZERO),
        election_timeout: Some(raft.election_timeout()),
        busy: Some(metrics.busy),
        cluster: hello.cluster,
        missing: raft.missing_entry(),
        pre_vote: Some(raft.uses_pre_vote()),
    }
}

/// Returns the response to `session`: the id of a new session, under which a client numbers its writes so that retries
/// are detected. `nonce` is a random number that makes the id unique.
pub fn session(last_applied: Index, nonce: u64) -> Answer {
    // `born` is a log index that precedes all writes of the session.
    Answer::Session(ClientId { born: last_applied, nonce })
}

/// Answers a read, such as `log` or `get`. A long result is split into pages (`wire/client.rs`).
///
/// `since_contact` is the time since the last contact with a leader or, on a leader, with a majority.
pub fn page(request: &Request, store: &KvStore, since_contact: Option<Duration>) -> Lines {
    // Tells the client how up to date the result is.
    let freshness = Freshness { applied: store.last_applied(), heard: since_contact };

    // Each `*_PAGE` constant is the maximum number of items in a page.
    match request {
        Request::Log { from, .. } => {
            let page = store.strings_from(*from, LOG_PAGE, PAGE_BYTES);
            let lines = page.strings.into_iter().map(|(id, text)| Answer::Entry { id, text });
            // `commit` tells the client how far it can read. Only applied entries can be read, so this is not the
            // algorithm's commit index, which may be higher.
            let end = Answer::End { next: page.next, commit: store.last_applied() };
            Box::new(lines.chain([end]))
        }

        Request::Get { key, from, .. } => {
            let Some(page) = store.get(key, *from, GET_PAGE, PAGE_BYTES) else {
                return single_line(Answer::NoKey { key: key.clone(), freshness });
            };
            let lines = page.values.into_iter().map(Answer::Value);
            let end =
                Answer::EndOfValues { next: page.next, total: page.total, last_write: page.last_write, freshness };
            Box::new(lines.chain([end]))
        }

        Request::Keys { from, .. } => {
            let page = store.keys(from.as_deref(), KEYS_PAGE);
            let lines = page.keys.into_iter().map(|(key, values)| Answer::Key { key, values });
            let end = Answer::EndOfKeys { next: page.next, freshness };
            Box::new(lines.chain([end]))
        }

        Request::LastSeq { client } => {
            let state = store.session_states().get(client);
            single_line(Answer::LastSeq(state.map_or(0, |state| state.last_seq)))
        }

        _ => single_line(Answer::error(ErrorCode::BadRequest, "not a read")),
    }
}

/// Returns a response that consists only of `answer`.
pub(super) fn single_line(answer: Answer) -> Lines {
    Box::new(iter::once(answer))
}
