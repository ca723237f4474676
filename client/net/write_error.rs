//! The error of a write. Besides the cause, it says whether the write may still take effect.

use std::sync::Arc;

use raft_lab::session::change::Change;
use raft_lab::session::changes::Changes;
use raft_lab::session::exchange::Exchange;
use raft_lab::settings::cluster::Cluster;
use raft_lab::text::{quote, truncate_chars};
use raft_lab::types::LOG_KEY;

use super::error::{Error, Help};

/// The maximum number of characters of a change to show in an error message.
const PREVIEW_CHARS: usize = 60;

pub enum WriteError {
    /// The cluster has refused the change for this reason, and will never apply it.
    Rejected(String),
    /// `pending` is `None` if all changes were confirmed before the failure.
    Failed { pending: Option<PendingChanges>, cause: Box<Error> },
}

/// The changes that are not confirmed as committed.
pub struct PendingChanges {
    /// Such as `"SET 5" and 2 more`.
    pub preview: String,
    pub count: usize,
    /// How many of them a node may have appended to its log.
    pub accepted_count: usize,
}

impl PendingChanges {
    pub fn verdict(&self) -> &'static str {
        if self.accepted_count == 0 { "not written" } else { "not confirmed" }
    }

    /// States how many of the changes may still be committed.
    pub fn commit_possibility(&self) -> String {
        match (self.accepted_count, self.count) {
            (0, 1) => "no node accepted it, so it is not in the log".to_string(),
            (0, _) => "no node accepted them, so they are not in the log".to_string(),
            (1, 1) => "it may still be committed".to_string(),
            (accepted_count, count) => format!("{accepted_count} of {count} may still be committed"),
        }
    }
}

impl WriteError {
    pub fn may_be_committed(&self) -> bool {
        matches!(self, WriteError::Failed { pending: Some(pending), .. } if pending.accepted_count > 0)
    }

    /// `changes` is the writer's queue.
    pub(super) fn failed(changes: &Changes, cause: Error) -> WriteError {
        let cause = Box::new(cause);
        let Some(oldest_change) = changes.first() else { return WriteError::Failed { pending: None, cause } };

        let count = changes.pending_count();
        let mut preview = preview(oldest_change);
        if count > 1 {
            preview += &format!(" and {} more", count - 1);
        }

        let accepted_count = if changes.may_be_committed() { changes.possibly_appended() } else { 0 };
        WriteError::Failed { pending: Some(PendingChanges { preview, count, accepted_count }), cause }
    }

    /// Returns the error for a change that would make a key or the whole store too large.
    pub(super) fn size_limit_reached(refused_change: &Change, reason: &str) -> WriteError {
        WriteError::Rejected(format!("not done: {}: {reason}", preview(refused_change)))
    }

    /// Returns the error for a change whose session has expired. Without the session, the cluster cannot detect a
    /// duplicate, so it is not safe to send the change again.
    pub(super) fn session_expired(changes: &Changes, change: &Change, reason: &str, cluster: &Cluster) -> WriteError {
        let (problem, purpose) = if changes.has_lost_writes() {
            let problem = format!("{reason}. Its data was restored from a backup, or replaced");
            (problem, "to see what is missing, and write it again")
        } else {
            let problem = "it may have been sent before, and the cluster no longer knows the session".to_string();
            (problem, "to see whether it was applied, before you send it again")
        };

        let key: Arc<str> = match change {
            Change::Append(_) => LOG_KEY.into(),
            Change::Write(write) => write.key.clone(),
        };
        let help = Help::ReadKey { cluster: cluster.clone(), key, purpose };
        WriteError::failed(changes, Error::new(problem).with_help(help))
    }
}

/// Formats the change for an error message, truncated to [`PREVIEW_CHARS`] characters.
fn preview(change: &Change) -> String {
    match change {
        Change::Append(text) => quote(&truncate_chars(text, PREVIEW_CHARS)),
        Change::Write(_) => {
            let mut text = String::new();
            change.format_into(&mut text);
            truncate_chars(&text, PREVIEW_CHARS)
        }
    }
}
