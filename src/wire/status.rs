//! The state of a node: the line that answers `status`. It gets no more fields, because a released client refuses those
//! that it does not know. So a new fact has a request of its own, as `faults` has.

use std::str::Split;
use std::time::Duration;

use crate::text::{Field, Fields, Form, Word, number, values};
use crate::types::field::node_id;
use crate::types::{Distrust, EntryId, Index, MAX_CLUSTER_SIZE, NodeId, Role, Term};

/// Lists each field once: its name in the line, its name in the struct, and its type, which decides how the value
/// looks.
macro_rules! status {
    (
        $($(#[$doc:meta])* $name:literal $field:ident: $type:ty,)+
        later: $($(#[$later_doc:meta])* $later_name:literal $later:ident: $later_type:ty,)+
    ) => {
        /// The state of a node.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct NodeStatus {
            $($(#[$doc])* pub $field: $type,)+
            $($(#[$later_doc])* pub $later: Option<$later_type>,)+
        }

        /// The fields of the line.
        pub(super) const STATUS: Form<Box<NodeStatus>> = Form {
            push: |status, out| {
                $(status.$field.push_field($name, out);)+
                $(status.$later.iter().for_each(|value| value.push_field($later_name, out));)+
            },
            take: |tokens| {
                let fields = Fields::new(tokens);
                Ok(Box::new(NodeStatus { $($field: fields.read($name)?,)+ $($later: fields.find($later_name)?,)+ }))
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
    "commit=" commit: Index,
    "applied=" applied: Index,
    /// The highest commit index that this node has heard of.
    "leader-commit=" leader_commit: Index,
    /// The last entry in the snapshot (`0@0` without one).
    "snapshot=" snapshot: EntryId,
    /// How many entries the log holds after it.
    "log-len=" log_len: u64,
    /// Bytes of the log on disk that no snapshot covers yet, and of the snapshot.
    "log-bytes=" log_bytes: u64,
    "snapshot-bytes=" snapshot_bytes: u64,
    /// Keys that have a list; the lab's log is one of them once it has a string.
    "keys=" keys: u64,
    /// Each peer, and whether this node has a connection to it.
    "peers=" peers: Vec<(NodeId, bool)>,
    /// As leader: `next_index` and `match_index` of each peer; else nothing.
    "progress=" progress: Vec<(NodeId, Index, Index)>,
    /// How long ago it last heard a leader, or as leader a majority. `None`: not since it started.
    "heard=" heard: Option<Duration>,
    "size=" size: u64,
    /// How long the process has run; written in tenths of a second.
    "uptime=" uptime: Duration,
    /// How often the process has synced its log (fdatasync).
    "syncs=" syncs: u64,
    /// How many messages the process has sent to its peers.
    "sent=" sent: u64,
    // Nodes of the first released version do not send the fields that follow.
    later:
    /// The nodes that it does not trust, and why: the name of a [`Distrust`], `missing-entry` for the node itself, or a
    /// reason that only later versions know.
    "untrusted=" untrusted: Vec<(NodeId, String)>,
    /// How many entries the process has written to its log, and how many in a second, over the last second or more. All
    /// entries of one turn of its loop are one batch, with one sync.
    "entries=" entries: u64,
    "entries-per-second=" entries_per_second: u64,
    /// How many bytes the process has sent to its peers.
    "sent-bytes=" sent_bytes: u64,
    /// The most items (messages, requests) that waited for one turn of the loop, over the last second or more.
    "queue=" queue: u64,
}

/// The word with which a node lists itself in `untrusted=` while it waits for a committed entry that it has lost.
pub(crate) const MISSING_ENTRY: &str = "missing-entry";

impl NodeStatus {
    /// Does the node say that it leads?
    pub fn leads(&self) -> bool {
        self.leader == Some(self.node)
    }

    /// Does the node say that its log conflicts with the leader's?
    #[doc(hidden)]
    pub fn has_conflicting_log(&self) -> bool {
        self.lists_itself_as(Distrust::OtherCluster.name())
    }

    /// Does the node say that it waits for a committed entry that it has lost?
    #[doc(hidden)]
    pub fn has_missing_entry(&self) -> bool {
        self.lists_itself_as(MISSING_ENTRY)
    }

    fn lists_itself_as(&self, word: &str) -> bool {
        self.untrusted.iter().flatten().any(|(node, why)| *node == self.node && why == word)
    }
}

values! {
    Vec<(NodeId, bool)>: "node_2:up,node_3:down or none",
        |out, peers| push_list(out, peers, |(node, up)| format!("{node}:{}", if *up { "up" } else { "down" })),
        |word| list(word, |node, words| Some((node, words.next()? == "up")));
    Vec<(NodeId, Index, Index)>: "node_2:NEXT:MATCH,… or none",
        |out, progress| push_list(out, progress, |(node, next, matched)| format!("{node}:{next}:{matched}")),
        |word| list(word, |node, words| Some((node, number(words.next()?)?, number(words.next()?)?)));
    Vec<(NodeId, String)>: "node_3:other-disk,… or none",
        |out, untrusted| push_list(out, untrusted, |(node, why)| format!("{node}:{why}")),
        |word| list(word, |node, words| Some((node, words.next()?.to_owned())));
    Duration: "seconds like 12.3",
        |out, time| out.push_str(&format!("{}.{}", time.as_secs(), time.subsec_millis() / 100)),
        |word| decimal(word, 1);
    // How long ago something was.
    Option<Duration>: "seconds like 0.012, or never",
        |out, time| {
            let words = time.map(|time| format!("{}.{:03}", time.as_secs(), time.subsec_millis()));
            out.push_str(words.as_deref().unwrap_or("never"));
        },
        |word| if word == "never" { Some(None) } else { decimal(word, 3).map(Some) };
}

/// Appends the items with commas between them, or `none`.
fn push_list<T>(out: &mut String, items: &[T], text: impl Fn(&T) -> String) {
    let items: Vec<String> = items.iter().map(text).collect();
    out.push_str(&if items.is_empty() { "none".to_owned() } else { items.join(",") });
}

/// Reads such a list. `item` makes an item from a node and the words after it. It may leave words over: a later version
/// may write more.
fn list<T>(word: &str, item: impl Fn(NodeId, &mut Split<char>) -> Option<T>) -> Option<Vec<T>> {
    let item = |part: &str| {
        let mut words = part.split(':');
        item(node_id(words.next()?)?, &mut words)
    };
    match word {
        "none" => Some(Vec::new()),
        _ if word.split(',').count() > MAX_CLUSTER_SIZE as usize => None,
        _ => word.split(',').map(item).collect(),
    }
}

/// Seconds with this many digits after the point.
fn decimal(text: &str, digits: usize) -> Option<Duration> {
    let (seconds, fraction) = text.split_once('.')?;
    let strict = fraction.len() == digits && fraction.bytes().all(|byte| byte.is_ascii_digit());
    let millis = format!("{fraction:0<3}").parse().ok().filter(|_| strict)?;
    Some(Duration::from_secs(number(seconds)?) + Duration::from_millis(millis))
}
