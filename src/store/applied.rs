//! The result of applying an entry to the state machine.

use std::fmt;

use super::limits::{MAX_CACHED_RESULTS, MAX_KEYS, MAX_LIST_BYTES, MAX_LIST_VALUES, MAX_SESSIONS, MAX_STORE_BYTES};
use crate::types::{EntryId, VALUE_BYTES};

/// The result of applying a committed entry. `Display` formats it as a message for the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The write was applied by the given entry.
    Ok(EntryId),
    /// The request is a retry. The given earlier entry already applied it, so it was skipped.
    Duplicate(EntryId),
    /// The entry has no client request. It is a new leader's no-op, or records the ids of the nodes' data directories.
    Noop,
    /// The given entry allowed a node that lost its data to rejoin with a new data directory.
    Readmitted(EntryId),
    /// Entry `id` rejected the write, because the list would exceed [`MAX_LIST_BYTES`] or [`MAX_LIST_VALUES`], or the
    /// store would exceed [`MAX_KEYS`] or its memory limit, [`MAX_STORE_BYTES`]. Nothing changed, and a retry gets the
    /// same result.
    Full { id: EntryId },
    /// The request was rejected, because the session's next sequence number is `expected`.
    SequenceGap { expected: u64 },
    /// The request was rejected, because its session is evicted or unknown. It may have been applied earlier.
    SessionExpired,
    /// The request is a retry and was skipped. It was handled earlier, but its result is no longer cached.
    ResultForgotten,
}

impl fmt::Display for Applied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Applied::Ok(id) => write!(f, "applied as {id}"),
            Applied::Duplicate(id) => write!(f, "already applied as {id}"),
            Applied::Noop => f.write_str("no-op"),
            Applied::Readmitted(id) => write!(f, "readmitted by {id}"),
            Applied::Full { id } => write!(
                f,
                "refused by {id}: a limit is reached, and nothing was changed. Limits: {MAX_LIST_VALUES} strings \
                 and {MAX_LIST_BYTES} bytes per list; {MAX_KEYS} keys; {MAX_STORE_BYTES} bytes in all lists, \
                 counting {VALUE_BYTES} extra per string; help: replace a list with a shorter one. Keys cannot be \
                 deleted, so at the limit on keys, use an existing key"
            ),
            Applied::SequenceGap { expected } => {
                write!(
                    f,
                    "expected {expected}: a session's requests must be numbered without gaps; send {expected} first"
                )
            }
            Applied::SessionExpired => write!(
                f,
                "unknown session (it expired after {MAX_SESSIONS} newer ones, or belongs to another cluster). The \
                 write was not applied now, but may have been applied earlier; help: check the log, then open a new \
                 session"
            ),
            Applied::ResultForgotten => write!(
                f,
                "already applied, so not applied again; its index is unknown, because only a session's last \
                 {MAX_CACHED_RESULTS} answers are kept"
            ),
        }
    }
}
