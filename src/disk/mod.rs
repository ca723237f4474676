//! What a node keeps: one directory with a log, a snapshot that replaces the log's beginning, and a lock.
//!
//! - `wal.1`, `wal.2` …: the log as text, one record a line ([`log_text`] has the format, and what a crash may leave).
//!   Batches go to the file with the highest number.
//! - `snapshot.N`: the state machine as text ([`crate::store::snapshot`] has the format): everything before `wal.N`
//!   begins. The node's log is the snapshot with the highest number, if there is one, then `wal.N`,
//!   `wal.N+1` … Files with lower numbers are ignored and deleted; a start logs which ones.
//! - `snapshot.N.tmp`, `received.K.tmp` and other names with `.tmp`: unfinished files; the next start removes them and
//!   logs that.
//! - `format`: the number of the directory's format. `format.rs` brings an older one to today's.
//! - `committed`: through which entry the log is committed; a note for the next start (`committed.rs`).
//! - `lock`: held while the node runs; its content means nothing.
//!
//! Every log file begins with the record that names the node and its disk. Every later file goes on with an opening:
//! the base (the last entry of its snapshot), term and vote, the disks, and all entries after the base. So a log file
//! with its snapshot needs no older file.
//!
//! # How the log gets shorter
//!
//! 1. The loop closes the log file ([`Wal::seal`]): it writes `wal.N+1` with its opening and syncs it, then
//!    the directory.
//! 2. Another thread writes a copy of the state machine, which has applied all entries through the new base, as
//!    `snapshot.N+1.tmp` ([`Sealed::make`]), syncs it and reads it back.
//! 3. The loop renames it to `snapshot.N+1` and syncs the directory ([`Wal::publish`]).
//! 4. A thread deletes the files with lower numbers.
//!
//! If the disk has no room for the snapshot, all files stay. The next seal comes when the log has grown as much again,
//! or after a restart.
//!
//! [`Receiver`] stores a leader's snapshot in `received.K.tmp` and syncs it. Then the loop ([`Wal::install`]) writes
//! `wal.N+1` with its opening and syncs it and the directory. It renames the snapshot to `snapshot.N+1` and syncs the
//! directory. At last a thread deletes the files with lower numbers.
//!
//! # What a crash leaves, and what the next start does
//!
//! | time of the crash | what is there | what the next start does |
//! |---|---|---|
//! | in `append` | a last file that ends within the batch | cuts off the batch and logs that |
//! | in `seal` or `install` | a last file without a whole opening | removes that file and logs that |
//! | after `seal` | `wal.N+1`, but no `snapshot.N+1` | uses all files: the log before `wal.N+1` has its base |
//! | in `install`, before the rename | `wal.N+1`, whose base no file before it has | removes `wal.N+1` and logs that |
//! | after the rename | `snapshot.N+1`, perhaps older files | uses it and `wal.N+1`, deletes the others and logs that |
//!
//! Anything else is damage: a missing file, a bad record that is not at the end of the last file, a snapshot with a
//! wrong checksum, a base that differs from its snapshot.
//!
//! # What is promised
//!
//! - [`Wal::append`] returns once the batch is on the disk: one write, one `fdatasync`. After a failure, here or in any
//!   other step, nothing may be written and the node must end. (Only a snapshot may find no room: nothing depends on it
//!   yet.) After a failed sync the kernel may forget the pages that it could not write, and report success the next
//!   time.
//! - [`open()`] returns what was synced, and perhaps one more batch that was written whole. It writes and
//!   syncs that batch again before the node uses it. (A batch that a killed node left in the page cache is
//!   not on the disk yet; after a failed sync the cache may hold what the disk does not.)
//! - An unfinished last write is cut off and logged. Any other damage is an error: a node
//!   that has lost what it promised must not take part.
//!
//! # What this cannot detect
//!
//! Damage in the very last batch looks like an unfinished write and is cut off. Nor does this module detect a disk that
//! lies about a sync, or a log that was replaced by an older copy of itself. In these cases the algorithm notices if
//! the log lacks the entry in `committed` (`raft/missing_entry.rs`).

mod committed;
#[cfg(test)]
mod crash_tests;
mod directory;
mod error;
#[cfg(test)]
mod files_tests;
mod format;
pub mod log_text;
mod open;
mod record;
mod recover;
mod snapshots;
#[cfg(test)]
pub mod tests;
mod wal;

pub use error::DiskError;
pub use format::FORMAT;
pub use log_text::LogEnd;
pub use open::{Opened, open};
pub use record::Owner;
pub use recover::Recovered;
pub use snapshots::{Made, Received, Receiver, Sealed, SnapshotFile, Stored};
pub use wal::{Published, Wal};
