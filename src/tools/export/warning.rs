//! What an export reports besides the data.

use std::fmt;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use crate::disk::salvage::DamagedFile;
use crate::text::quote;
use crate::types::{EntryId, Index};

pub enum Warning {
    Damaged(DamagedFile),
    /// No copy has these entries of the log in `dir`.
    Gap {
        dir: Arc<Path>,
        indexes: RangeInclusive<Index>,
    },
    /// The log in `dir` is damaged at its end, and the other copies do not rule out that it had further writes.
    LostEnd {
        dir: Arc<Path>,
    },
    /// The node of `dir` has removed the damaged end of its log, and the other copies do not rule out that it had a
    /// committed write.
    RemovedEnd {
        dir: Arc<Path>,
    },
    /// Each log file has lost its first line, which names the node and the size of the cluster.
    UnknownNodes,
    /// Only `count` of the cluster's `size` nodes have left a log.
    Minority {
        count: usize,
        size: usize,
    },
    /// The node of `dir` has committed another log up to `entry` than the one that the copies give.
    Mismatch {
        dir: Arc<Path>,
        entry: EntryId,
    },
    /// The export has this many strings and keys from `dir` that the most up-to-date log lacks.
    OnlyIn {
        dir: Arc<Path>,
        count: usize,
    },
    /// The export has a comment with other values for this key.
    OtherValues {
        key: Arc<str>,
    },
    /// Clients have written to the keys of a running cluster during each attempt to read them.
    ChangingKeys,
    /// This many keys are only comments, because a new cluster would refuse them.
    BeyondLimits {
        count: usize,
    },
}

impl Warning {
    /// Returns whether the export may lack a committed write, or may have one that was never committed.
    pub fn makes_data_uncertain(&self) -> bool {
        // If damage has destroyed something that no other copy has, there is also another warning.
        !matches!(self, Warning::Damaged(_))
    }

    /// Returns what the user should do, unless that is nothing, or the warning itself says it.
    pub fn help(&self) -> Option<&'static str> {
        let help = match self {
            Warning::Damaged(_) | Warning::ChangingKeys => return None,
            Warning::Gap { .. } | Warning::LostEnd { .. } | Warning::RemovedEnd { .. } | Warning::Mismatch { .. } => {
                "look for these writes in another export, or in the APPEND lines of the log output, and add them to \
                 the file. The damaged files are text too, but any character in them may be wrong"
            }
            Warning::UnknownNodes | Warning::Minority { .. } => {
                "a minority can miss the newest writes. If you have the directories of other nodes, name those too"
            }
            Warning::OnlyIn { .. } => {
                "delete the marked lines that you do not want. They are writes of a second cluster or a conflicting \
                 log, or were never committed"
            }
            Warning::OtherValues { .. } => {
                "to use those values, remove their #. If they are a whole list, also delete the list above them"
            }
            Warning::BeyondLimits { .. } => "to import those keys, remove their #, and delete other keys",
        };
        Some(help)
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Warning::Damaged(file) => write!(f, "{} is damaged: {}", file.path.display(), file.problem),
            Warning::Gap { dir, indexes } if indexes.start() == indexes.end() => {
                write!(f, "no copy has entry {} of the log in {}", indexes.start(), dir.display())
            }
            Warning::Gap { dir, indexes } => {
                let first = indexes.start();
                let last = indexes.end();
                write!(f, "no copy has the entries {first} to {last} of the log in {}", dir.display())
            }
            Warning::LostEnd { dir } => {
                write!(f, "the log in {} has lost its end, so the newest writes may be missing", dir.display())
            }
            Warning::RemovedEnd { dir } => write!(
                f,
                "the node of {} has removed the damaged end of its log at a start, so writes may be missing",
                dir.display()
            ),
            Warning::UnknownNodes => {
                write!(f, "the copies do not show whether they are of a majority, so check for your last writes")
            }
            Warning::Minority { count, size } => {
                write!(f, "the copies have logs of only {count} of {size} nodes, so check for your last writes")
            }
            Warning::Mismatch { dir, entry } => write!(
                f,
                "the copies do not match the log that {} has committed through {entry}, so writes may be missing",
                dir.display()
            ),
            Warning::OnlyIn { dir, count } => {
                write!(f, "strings and keys that the newest log lacks: {count}, marked \"only in {}\"", dir.display())
            }
            Warning::OtherValues { key } => {
                write!(f, "the copies have other values for the key {}; they are included as comments", quote(key))
            }
            Warning::ChangingKeys => write!(
                f,
                "the keys kept changing, so they may be from different moments; pause the writers, or use \
                 `client export DIR`, which also works while the nodes run"
            ),
            Warning::BeyondLimits { count } => {
                write!(f, "keys that exceed the limits of a new cluster: {count}; they are included as comments")
            }
        }
    }
}
