//! The basic types of the algorithm: node ids, terms, log entries, roles, messages and persistent state.
//!
//! Section and figure numbers refer to the Raft paper (Ongaro & Ousterhout, 2014). Most types are plain data.
//!
//! - `ids.rs`: terms, log indexes, and the ids of entries, nodes and client sessions.
//! - `command.rs`: log entries, and the commands in them.
//! - `role.rs`: follower, candidate, leader.
//! - `message.rs`: the RPCs.
//! - `record.rs`: the persistent state, and the records that store it on disk.
//! - `identity.rs`: the ids of the nodes' disks, which reveal a node that has lost its data.
//! - `checksum.rs`: the running checksum of a log.
//! - `field.rs`: ids and checksums as text.

#[doc(hidden)]
pub mod checksum;
mod command;
#[doc(hidden)]
pub mod field;
mod identity;
mod ids;
pub mod message;
mod record;
mod role;

pub use crate::text::MAX_NUMBER;
pub use command::{
    Command, DiskRegistration, Entry, KeyWrite, LOG_KEY, MAX_KEY_BYTES, MAX_TEXT_BYTES, MAX_VALUES, VALUE_BYTES,
    WriteKind,
};
pub(crate) use command::{check_key, check_text};
pub use identity::{Disk, Distrust, Hello, Identity};
pub use ids::{ClientId, ClusterId, DiskId, EntryId, Index, MAX_CLUSTER_SIZE, NodeId, Session, Term, Token, majority};
pub use record::{Persistent, Record, SnapshotMeta};
pub use role::Role;
