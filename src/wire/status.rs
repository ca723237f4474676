//! The response to `status`, which describes a node's state in one line: `status node=node_1 role=… term=4 …`.
//!
//! A client ignores unknown fields. Add a new field at the end, and make it optional, because a node that was written
//! from client/docs/protocol.md may not send it.

use std::str::Split;
use std::time::Duration;

use crate::text::{Field, FieldCodec, Fields, TextError, Tokens, Word, number};
use crate::types::field::parse_node_id;
use crate::types::{ClusterId, Distrust, EntryId, Index, MAX_CLUSTER_SIZE, NodeId, Role, Term};

/// Generates `NodeStatus` and its wire format from a list of fields. Each has a label on the wire, a name in the
/// struct, and a type, which determines the format of the value. The fields after `optional:` may be missing.
///
/// For example, `status! { "term=" term: Term, optional: "queue=" queue: u64, }` expands to:
///
/// ```text
/// pub struct NodeStatus { pub term: Term, pub queue: Option<u64> }
///
/// fn push_status(status: &NodeStatus, out: &mut String) {
///     status.term.push_field("term=", out);
///     if let Some(value) = &status.queue {
///         value.push_field("queue=", out);
///     }
/// }
///
/// fn read_status(fields: &Fields) -> Result<NodeStatus, TextError> {
///     let term = fields.read("term=")?;
///     let queue = fields.find("queue=")?;
///     Ok(NodeStatus { term, queue })
/// }
/// ```
///
/// In the macro, `$( … )+` repeats for each field, and `$(#[$doc])*` copies the field's doc comment.
macro_rules! status {
    (
        $($(#[$doc:meta])* $label:literal $field:ident: $type:ty,)+
        optional:
        $($(#[$optional_doc:meta])* $optional_label:literal $optional_field:ident: $optional_type:ty,)+
    ) => {
        /// The state of a node.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct NodeStatus {
            $($(#[$doc])* pub $field: $type,)+
            $($(#[$optional_doc])* pub $optional_field: Option<$optional_type>,)+
        }

        fn push_status(status: &NodeStatus, out: &mut String) {
            $(status.$field.push_field($label, out);)+
            $(if let Some(value) = &status.$optional_field {
                value.push_field($optional_label, out);
            })+
        }

        fn read_status(fields: &Fields) -> Result<NodeStatus, TextError> {
            $(let $field = fields.read($label)?;)+
            $(let $optional_field = fields.find($optional_label)?;)+
            Ok(NodeStatus { $($field,)+ $($optional_field,)+ })
        }
    };
}

status! {
    "node=" node: NodeId,
    "role=" role: Role,
    "term=" term: Term,
    "leader=" leader: Option<NodeId>,
    /// The last entry in the log, as `index@term`.
    "last=" last: EntryId,
    /// After a restart, `commit` and `applied` start at the snapshot, although a read from the node's own
    /// copy (a `local` read) may show later entries.
    "commit=" commit: Index,
    "applied=" applied: Index,
    /// The latest commit index received from a leader, or this node's own if that is higher.
    "leader-commit=" leader_commit: Index,
    /// The last entry in the snapshot, or `0@0` if there is no snapshot.
    "snapshot=" snapshot: EntryId,
    /// The number of log entries after the snapshot.
    "log-len=" log_len: u64,
    /// The size on disk of the log that no snapshot covers yet.
    "log-bytes=" log_bytes: u64,
    "snapshot-bytes=" snapshot_bytes: u64,
    /// The number of keys in the key/value store. The list that `append` writes to counts as one, unless empty.
    "keys=" keys: u64,
    /// Each peer, and whether this node is connected to it.
    "peers=" peers: Vec<(NodeId, bool)>,
    /// The `next_index` and `match_index` of each peer. Empty unless the node is the leader.
    "progress=" progress: Vec<(NodeId, Index, Index)>,
    /// The time since the node last heard from a leader or, if it is the leader, from a majority. `None` if that has
    /// not happened since startup.
    "heard=" heard: Option<Duration>,
    /// The number of nodes in the cluster.
    "size=" size: u64,
    /// The time since startup, to a tenth of a second.
    "uptime=" uptime: Duration,
    /// The number of log syncs (fdatasync) since startup.
    "syncs=" syncs: u64,
    /// The number of messages sent to peers since startup.
    "sent=" sent: u64,

    optional:
    /// The nodes that this node does not trust, for example because they have lost their data. A node lists itself
    /// to report a problem with its own data. Each node has a reason: the name of a [`Distrust`] variant, or a reason
    /// from a newer version.
    "untrusted=" untrusted: Vec<(NodeId, String)>,
    /// The number of entries written to the log since startup. All entries from one iteration of the Raft loop are
    /// written as one batch, with one sync.
    "entries=" entries: u64,
    /// The number of entries written per second, measured over at least the last second.
    "entries-per-second=" entries_per_second: u64,
    /// The number of bytes sent to peers since startup.
    "sent-bytes=" sent_bytes: u64,
    /// The peak number of messages and requests in the Raft loop's input queue, over at least the last second.
    "queue=" queue: u64,
    /// The duration of the disk sync in progress, to a tenth of a second, or zero if there is none. During a sync, the
    /// other fields show the state before it.
    "syncing=" syncing: Duration,
    /// The minimum and the maximum of the election timeout.
    "election-timeout-ms=" election_timeout: (Duration, Duration),
    /// Whether the node rejects all reads and writes, because its standard output is read too slowly.
    "busy=" busy: bool,
    /// The cluster's id, once the node has committed the entry that sets it.
    "cluster=" cluster: ClusterId,
    /// The committed entry that the node has lost, while it waits for that entry.
    "missing=" missing: EntryId,
    /// Whether the node runs with pre-vote and check-quorum.
    "pre-vote=" pre_vote: bool,
}

/// The encoder (`push`) and the parser (`take`) of all fields, for `Answer::Status` in `client.rs`. That variant holds
/// the status in a `Box`, so the two closures convert from and to one.
pub(super) const STATUS: FieldCodec<Box<NodeStatus>> = FieldCodec {
    push: |boxed_status, out: &mut String| push_status(boxed_status, out),
    take: |tokens: &mut Tokens| {
        let status = read_status(&Fields::new(tokens))?;
        Ok(Box::new(status))
    },
};

/// The text of the error with which a node rejects a request while its status has `busy=yes`.
pub(crate) const BUSY_REASON: &str = "the node's standard output is read too slowly; try again later";

impl NodeStatus {
    /// Returns true if the node reports that it is the leader.
    pub fn leads(&self) -> bool {
        self.leader == Some(self.node)
    }

    /// Returns true if the node reports that its log conflicts with the leader's.
    pub fn has_conflicting_log(&self) -> bool {
        self.distrusts_itself_for(Distrust::ConflictingLog)
    }

    /// Returns true if the node reports that it is waiting for a committed entry that it has lost.
    pub fn has_missing_entry(&self) -> bool {
        self.distrusts_itself_for(Distrust::MissingEntry)
    }

    /// Returns the reason if the node reports that it rejects all reads and writes.
    pub fn busy_reason(&self) -> Option<&'static str> {
        if self.busy == Some(true) { Some(BUSY_REASON) } else { None }
    }

    fn distrusts_itself_for(&self, expected: Distrust) -> bool {
        let Some(untrusted) = &self.untrusted else { return false };
        untrusted.iter().any(|(node, reason)| *node == self.node && reason == expected.name())
    }
}

/// Appends a comma-separated list, or `none` if it is empty.
fn push_list<T>(out: &mut String, items: &[T], format_item: impl Fn(&T) -> String) {
    if items.is_empty() {
        out.push_str("none");
        return;
    }

    let texts: Vec<String> = items.iter().map(format_item).collect();
    out.push_str(&texts.join(","));
}

/// Parses a list written by [`push_list`]. Each item is a node id and more parts, separated by colons. For the item
/// `node_2:8:7`, `parse_item` gets node 2 and an iterator over `8` and `7`. It may ignore trailing parts, which a newer
/// version may add.
fn parse_list<T>(word: &str, parse_item: impl Fn(NodeId, &mut Split<char>) -> Option<T>) -> Option<Vec<T>> {
    if word == "none" {
        return Some(Vec::new());
    }
    if word.split(',').count() > MAX_CLUSTER_SIZE as usize {
        return None;
    }

    let mut items = Vec::new();
    for text in word.split(',') {
        let mut parts = text.split(':');
        let node = parse_node_id(parts.next()?)?;
        let item = parse_item(node, &mut parts)?;
        items.push(item);
    }
    Some(items)
}

// The trait `Word` defines the format of a value: `push_value` writes it, `read` parses it, and `EXPECTED` describes it
// in error messages.

/// The value of `peers=`.
impl Word for Vec<(NodeId, bool)> {
    const EXPECTED: &'static str = "node_2:up,node_3:down or none";

    fn push_value(&self, out: &mut String) {
        push_list(out, self, |(node, is_up)| {
            let state = if *is_up { "up" } else { "down" };
            format!("{node}:{state}")
        });
    }

    fn read(word: &str) -> Option<Self> {
        parse_list(word, |node, parts| {
            let state = parts.next()?;
            Some((node, state == "up"))
        })
    }
}

/// The value of `progress=`.
impl Word for Vec<(NodeId, Index, Index)> {
    const EXPECTED: &'static str = "node_2:NEXT:MATCH,… or none";

    fn push_value(&self, out: &mut String) {
        push_list(out, self, |(node, next_index, match_index)| format!("{node}:{next_index}:{match_index}"));
    }

    fn read(word: &str) -> Option<Self> {
        parse_list(word, |node, parts| {
            let next_index = number(parts.next()?)?;
            let match_index = number(parts.next()?)?;
            Some((node, next_index, match_index))
        })
    }
}

/// The value of `untrusted=`.
impl Word for Vec<(NodeId, String)> {
    const EXPECTED: &'static str = "node_3:other-disk,… or none";

    fn push_value(&self, out: &mut String) {
        push_list(out, self, |(node, reason)| format!("{node}:{reason}"));
    }

    fn read(word: &str) -> Option<Self> {
        parse_list(word, |node, parts| {
            let reason = parts.next()?;
            Some((node, reason.to_owned()))
        })
    }
}

/// A duration to a tenth of a second, as in `uptime=`.
impl Word for Duration {
    const EXPECTED: &'static str = "seconds like 12.3";

    fn push_value(&self, out: &mut String) {
        let tenths = self.subsec_millis() / 100;
        out.push_str(&format!("{}.{tenths}", self.as_secs()));
    }

    fn read(word: &str) -> Option<Self> {
        parse_seconds(word, 1)
    }
}

/// A range in milliseconds, as in `election-timeout-ms=`.
impl Word for (Duration, Duration) {
    const EXPECTED: &'static str = "milliseconds like 6000-10000";

    fn push_value(&self, out: &mut String) {
        let (min, max) = self;
        out.push_str(&format!("{}-{}", min.as_millis(), max.as_millis()));
    }

    fn read(word: &str) -> Option<Self> {
        let (min, max) = word.split_once('-')?;
        let min = Duration::from_millis(number(min)?);
        let max = Duration::from_millis(number(max)?);
        Some((min, max))
    }
}

/// The time since an event, to a millisecond, as in `heard=`.
impl Word for Option<Duration> {
    const EXPECTED: &'static str = "seconds like 0.012, or never";

    fn push_value(&self, out: &mut String) {
        match self {
            Some(time) => out.push_str(&format!("{}.{:03}", time.as_secs(), time.subsec_millis())),
            None => out.push_str("never"),
        }
    }

    fn read(word: &str) -> Option<Self> {
        // The outer `Some` means that the word is valid.
        if word == "never" {
            return Some(None);
        }
        let time = parse_seconds(word, 3)?;
        Some(Some(time))
    }
}

/// Parses a number of seconds with exactly `decimal_places` digits after the point, at most 3.
fn parse_seconds(text: &str, decimal_places: usize) -> Option<Duration> {
    let (whole, fraction) = text.split_once('.')?;
    let is_valid = fraction.len() == decimal_places && fraction.bytes().all(|byte| byte.is_ascii_digit());
    if !is_valid {
        return None;
    }

    let seconds = number(whole)?;
    // Pad the fraction with zeros to three digits: `.3` is 300 ms.
    let millis = format!("{fraction:0<3}").parse().ok()?;
    Some(Duration::from_secs(seconds) + Duration::from_millis(millis))
}
