//! The logic of `client export` and `client import`, which save all strings and keys in a text file, and write such a
//! file into a new cluster.
//!
//! # The file
//!
//! ```text
//! raft-lab export 1
//! encoding "é"
//! string 2@1 "SET 5"
//! string 9@1 "naïve" # only in rescue/node_3
//! key "a"
//! value "cat"
//! end
//! ```
//!
//! The first line has the version. Users keep these files as backups, so every later release must read this version.
//! `end` shows that the file is complete. It has no count or checksum, so that the file can be edited. The line
//! `encoding` is present if some text is not ASCII. A program that garbles such text also garbles that line, which
//! makes the file invalid.
//!
//! `write.rs` produces the file, and `import.rs` parses it.
//!
//! # Export from data directories
//!
//! The directories may be damaged, of different ages, or of different clusters. The steps are:
//!
//! 1. `disk/salvage.rs` reads every record and snapshot that has a valid checksum.
//! 2. `copies.rs` turns each directory's records into a log, and groups the logs by cluster.
//! 3. `fill.rs` completes each log with the entries and snapshots of the other copies.
//! 4. `replay.rs` applies each completed log to the node's state machine, which skips retries and refused writes.
//! 5. `merge.rs` takes the state of the most up-to-date log, and adds the writes that only other logs have.
//! 6. `losses.rs` warns of the entries that may be missing.
//!
//! # What it can get wrong
//!
//! - Some losses cause no warning. The copies look complete if all are old, or have lost the end of their logs together
//!   with the file `committed`.
//! - Writes that were never acknowledged can appear, and the strings of conflicting logs or of two clusters can be in
//!   an unexpected order.
//! - A snapshot remembers only the latest writes of recent sessions. So a retried string can appear twice, marked
//!   `only in`.
//! - Suppose that two conflicting logs have an equal string at the same index and term, and one has it in a snapshot.
//!   The export may then have that string only once.
//! - A later write to a key can hide that a conflicting log had other values for that key.

mod copies;
mod fill;
mod import;
mod limits;
mod losses;
mod merge;
mod replay;
#[cfg(test)]
mod tests;
mod warning;
mod write;

use std::path::{Path, PathBuf};

pub use crate::disk::salvage::ReadError;
use crate::disk::salvage::{self, Found};
pub use import::{Import, ParseError};
pub use warning::Warning;
pub use write::Export;

/// Exports the data directories in `roots` and below them. Calls `on_file` before it reads a file that may be large.
pub fn from_directories(roots: &[PathBuf], on_file: &dyn Fn(&Path)) -> Result<Export, ReadError> {
    let mut export = Export::default();

    let Found { mut directories, skipped } = salvage::read_all(roots, on_file)?;
    export.skipped_dirs = skipped;
    for directory in &mut directories {
        export.warnings.extend(directory.damaged_files.drain(..).map(Warning::Damaged));
    }

    merge::add_clusters(&mut export, &copies::group_by_cluster(directories));
    export.exclude_keys_beyond_limits();
    Ok(export)
}
