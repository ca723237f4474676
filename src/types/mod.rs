//! The basic types of the algorithm: node ids, terms, log entries, roles, messages and persistent state.
//!
//! Section and figure numbers refer to the Raft paper (Ongaro & Ousterhout, 2014). Most types are plain data.
//! `field.rs` formats and parses ids and checksums, and `sum.rs` computes the running checksum of a log.

mod command;
#[doc(hidden)]
pub mod field;
mod identity;
mod ids;
pub mod message;
mod record;
mod role;
#[doc(hidden)]
pub mod sum;

pub use crate::text::MAX_NUMBER;
// `Names` holds the cluster id and the disk ids that a log entry registers. `VALUE_BYTES` is the overhead per string.
pub use command::{
    Command, Entry, KeyWrite, LOG_KEY, MAX_KEY_BYTES, MAX_TEXT_BYTES, MAX_VALUES, Names, VALUE_BYTES, WriteKind,
};
// `Distrust` is the reason why a node does not trust a peer.
pub use identity::{Disk, Distrust, Hello, Identity};
// A `Token` identifies a pending client request.
pub use ids::{ClientId, ClusterId, DiskId, EntryId, Index, MAX_CLUSTER_SIZE, NodeId, Session, Term, Token, majority};
pub use record::{Persistent, Record, SnapshotMeta};
pub use role::Role;
