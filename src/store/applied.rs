//! The result of an entry.

use std::fmt;

use super::limits::{MAX_KEPT_BYTES, MAX_KEYS, MAX_LIST_BYTES, MAX_LIST_VALUES, MAX_SESSIONS, SESSION_ANSWERS};
use crate::types::{EntryId, VALUE_BYTES};

/// The result of a committed entry. `Display` says it in words, for the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// Done: the strings are in their list, by this entry.
    Ok(EntryId),
    /// A retry: this earlier entry did it already. Not done again.
    Repeated(EntryId),
    /// The entry of a new leader; nothing to do.
    Noop,
    /// The node is trusted with its new disk, by this entry.
    Readmitted(EntryId),
    /// Refused by this entry, and a retry gets the same answer: the list would have grown beyond [`MAX_LIST_BYTES`] or
    /// [`MAX_LIST_VALUES`], or all lists beyond [`MAX_KEYS`] or [`MAX_KEPT_BYTES`]. Nothing changed.
    Full { id: EntryId },
    /// Refused: not the session's next number, which is `expected`. Not applied.
    Gap { expected: u64 },
    /// Refused: the store has forgotten the session, so it cannot say whether this number was applied before. Not
    /// applied now.
    Expired,
    /// A retry of a number whose answer is forgotten: it was applied, but its entry is not known any more. Not applied
    /// again.
    Forgotten,
}

impl Applied {
    /// Why the entry has changed nothing, for the log output. `None`: it was applied, or had nothing to apply.
    pub(crate) fn why_skipped(self) -> Option<String> {
        Some(match self {
            Applied::Ok(_) | Applied::Noop | Applied::Readmitted(_) => return None,
            Applied::Repeated(_) => format!("a retry, {self}"),
            Applied::Forgotten => "a retry, already applied as an earlier entry".to_string(),
            Applied::Full { .. } => "a limit of the key/value store is reached".to_string(),
            Applied::Gap { expected } => format!("its session must send request {expected} first"),
            Applied::Expired => "its session has expired, or is unknown".to_string(),
        })
    }
}

impl fmt::Display for Applied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Applied::Ok(id) => write!(f, "applied as {id}"),
            Applied::Repeated(id) => write!(f, "already applied as {id}"),
            Applied::Noop => f.write_str("no-op"),
            Applied::Readmitted(id) => write!(f, "readmitted by {id}"),
            Applied::Full { id } => write!(
                f,
                "refused by {id}: a limit is reached, and nothing was changed. Limits: {MAX_LIST_VALUES} strings \
                 and {MAX_LIST_BYTES} bytes per list; {MAX_KEYS} keys; {MAX_KEPT_BYTES} bytes in all lists, \
                 counting {VALUE_BYTES} extra per string; help: replace a list with a shorter one"
            ),
            Applied::Gap { expected } => {
                write!(
                    f,
                    "expected {expected}: a session's requests must be numbered without gaps; send {expected} first"
                )
            }
            Applied::Expired => write!(
                f,
                "unknown session (it expired after {MAX_SESSIONS} newer ones, or belongs to another cluster). The \
                 write was not applied now, but may have been applied earlier; help: check the log, then open a new \
                 session"
            ),
            Applied::Forgotten => write!(
                f,
                "already applied, so not applied again; its index is unknown, because only a session's last \
                 {SESSION_ANSWERS} answers are kept"
            ),
        }
    }
}
