//! The response to `status`, which describes a node's state.
//!
//! Do not add fields, because a released client rejects unknown ones. Add a separate request instead, like `faults`.

use std::str::Split;
use std::time::Duration;

use crate::text::{Field, FieldCodec, Fields, Word, impl_word, number};
use crate::types::field::node_id;
use crate::types::{Distrust, EntryId, Index, MAX_CLUSTER_SIZE, NodeId, Role, Term};

/// Generates `NodeStatus` and its wire format from a list of fields. Each has a name on the wire, a name in the struct,
/// and a type, which determines the format of the value. The fields after `later:` were added after the first release,
/// and are therefore optional.
macro_rules! status {
    (
        $($(#[$doc:meta])* $name:literal $field:ident: $type:ty,)+
        later: $($(#[$opt_doc:meta])* $opt_name:literal $opt_field:ident: $opt_type:ty,)+
    ) => {
        /// The state of a node.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct NodeStatus {
            $($(#[$doc])* pub $field: $type,)+
            $($(#[$opt_doc])* pub $opt_field: Option<$opt_type>,)+
        }

        /// The encoder (`push`) and the parser (`take`) of the fields.
        pub(super) const STATUS: FieldCodec<Box<NodeStatus>> = FieldCodec {
            push: |status, out| {
                $(status.$field.push_field($name, out);)+
                $(status.$opt_field.iter().for_each(|value| value.push_field($opt_name, out));)+
            },
            take: |tokens| {
                let fields = Fields::new(tokens);
                Ok(Box::new(NodeStatus { $($field: fields.read($name)?,)+ $($opt_field: fields.find($opt_name)?,)+ }))
            },
        };
    };
}

status! {
    "node=" node: NodeId,
    "role=" role: Role,
    "term=" term: Term,
    "leader=" leader: Option<NodeId>,
    "last=" last: EntryId,
    /// After a restart, `commit` and `applied` start at the snapshot, although a `local` read may show later entries.
    "commit=" commit: Index,
    "applied=" applied: Index,
    /// The highest commit index that this node knows of.
    "leader-commit=" leader_commit: Index,
    /// The last entry in the snapshot, or `0@0` if there is no snapshot.
    "snapshot=" snapshot: EntryId,
    /// The number of log entries after the snapshot.
    "log-len=" log_len: u64,
    /// The size on disk of the log that no snapshot covers yet.
    "log-bytes=" log_bytes: u64,
    "snapshot-bytes=" snapshot_bytes: u64,
    /// The number of keys in the key/value store. The string log counts as one key, unless it is empty.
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
    // The first released version does not send the following fields.
    later:
    /// The nodes that this node does not trust, for example because they have lost their data. Each has a reason: the
    /// name of a [`Distrust`] variant, `missing-entry` (only for this node), or a reason from a newer version.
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
}

/// The reason that a node reports for itself in `untrusted=` while it waits for a committed entry that it has lost.
pub(crate) const MISSING_ENTRY: &str = "missing-entry";

impl NodeStatus {
    /// Returns true if the node reports that it is the leader.
    pub fn leads(&self) -> bool {
        self.leader == Some(self.node)
    }

    /// Returns true if the node reports that its log conflicts with the leader's.
    #[doc(hidden)]
    pub fn has_conflicting_log(&self) -> bool {
        // A node reports such a conflict by listing itself with the reason `OtherCluster`.
        self.distrusts_itself_for(Distrust::OtherCluster.name())
    }

    /// Returns true if the node reports that it is waiting for a committed entry that it has lost.
    #[doc(hidden)]
    pub fn has_missing_entry(&self) -> bool {
        self.distrusts_itself_for(MISSING_ENTRY)
    }

    fn distrusts_itself_for(&self, expected: &str) -> bool {
        self.untrusted.iter().flatten().any(|(node, reason)| *node == self.node && reason == expected)
    }
}

// The formats of the field values, each one word on the wire. Each row has a type, a description of its format for
// error messages, an encoder, and a parser.
impl_word! {
    Vec<(NodeId, bool)>: "node_2:up,node_3:down or none",
        |out, peers| push_list(out, peers, |(node, up)| format!("{node}:{}", if *up { "up" } else { "down" })),
        |word| parse_list(word, |node, parts| Some((node, parts.next()? == "up")));
    Vec<(NodeId, Index, Index)>: "node_2:NEXT:MATCH,… or none",
        |out, progress| push_list(out, progress, |(node, next, matched)| format!("{node}:{next}:{matched}")),
        |word| parse_list(word, |node, parts| Some((node, number(parts.next()?)?, number(parts.next()?)?)));
    Vec<(NodeId, String)>: "node_3:other-disk,… or none",
        |out, untrusted| push_list(out, untrusted, |(node, reason)| format!("{node}:{reason}")),
        |word| parse_list(word, |node, parts| Some((node, parts.next()?.to_owned())));
    Duration: "seconds like 12.3",
        |out, time| out.push_str(&format!("{}.{}", time.as_secs(), time.subsec_millis() / 100)),
        |word| parse_seconds(word, 1);
    // The time since an event.
    Option<Duration>: "seconds like 0.012, or never",
        |out, time| {
            let text = time.map(|time| format!("{}.{:03}", time.as_secs(), time.subsec_millis()));
            out.push_str(text.as_deref().unwrap_or("never"));
        },
        |word| if word == "never" { Some(None) } else { parse_seconds(word, 3).map(Some) };
}

/// Appends a comma-separated list, or `none` if it is empty.
fn push_list<T>(out: &mut String, items: &[T], format_item: impl Fn(&T) -> String) {
    let items: Vec<String> = items.iter().map(format_item).collect();
    out.push_str(&if items.is_empty() { "none".to_owned() } else { items.join(",") });
}

/// Parses a list written by [`push_list`]. `parse_rest` parses the colon-separated parts after each node id. It may
/// ignore trailing parts, which a newer version may add.
fn parse_list<T>(word: &str, parse_rest: impl Fn(NodeId, &mut Split<char>) -> Option<T>) -> Option<Vec<T>> {
    let parse_item = |item: &str| {
        let mut parts = item.split(':');
        parse_rest(node_id(parts.next()?)?, &mut parts)
    };
    match word {
        "none" => Some(Vec::new()),
        _ if word.split(',').count() > MAX_CLUSTER_SIZE as usize => None,
        _ => word.split(',').map(parse_item).collect(),
    }
}

/// Parses a number of seconds with exactly `digits` decimal places.
fn parse_seconds(text: &str, digits: usize) -> Option<Duration> {
    let (seconds, fraction) = text.split_once('.')?;
    let is_valid = fraction.len() == digits && fraction.bytes().all(|byte| byte.is_ascii_digit());
    let millis = format!("{fraction:0<3}").parse().ok().filter(|_| is_valid)?;
    Some(Duration::from_secs(number(seconds)?) + Duration::from_millis(millis))
}
