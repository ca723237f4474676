//! Formats the errors of `writer.rs`. They tell the user whether a failed write may still take effect. For example:
//!
//! ```text
//! "SET 5" and 2 more were not confirmed: the leader did not answer within 30 s …
//! note: 3 of 3 may still be committed
//! ```
//!
//! A [`Change`] is one write: an append to the log, or an update of a key. The parameter `pending` is the writer's
//! queue of the changes that are not confirmed as committed yet.

use raft_lab::session::change::Change;
use raft_lab::session::changes::Changes;
use raft_lab::session::exchange::Exchange;
use raft_lab::text::{quote, truncate_chars};
use raft_lab::types::LOG_KEY;

use crate::terminal::options::{Audience, Options};
use crate::terminal::output::Failure;
use crate::terminal::shell::quote_word;

/// The maximum number of characters of a change to show in an error message.
const PREVIEW_CHARS: usize = 60;

/// Returns an error that names the pending changes, gives `reason`, and states whether they may still be committed.
pub fn unconfirmed(pending: &Changes, reason: &str, audience: Audience) -> Failure {
    let Some(oldest_change) = pending.first() else { return Failure::Failed(reason.to_string()) };

    let pending_count = pending.pending_count();
    let mut changes = preview(oldest_change);
    if pending_count > 1 {
        changes += &format!(" and {} more", pending_count - 1);
    }

    // The number of changes that a node may have appended to its log.
    let accepted_count = if pending.may_be_committed() { pending.possibly_appended() } else { 0 };
    let verb = if pending_count == 1 { "was" } else { "were" };
    let verdict = if accepted_count == 0 { "not written" } else { "not confirmed" };
    let commit_possibility = describe_commit_possibility(accepted_count, pending_count);

    Failure::Failed(match audience {
        Audience::Terminal => format!("{changes} {verb} {verdict}: {reason}\nnote: {commit_possibility}"),
        // Like the server's own errors, this one starts with the verdict, and adds no line.
        Audience::Http => format!("{verdict}: {changes} ({commit_possibility}): {reason}"),
    })
}

/// States how many of the pending changes may still be committed.
fn describe_commit_possibility(accepted_count: usize, pending_count: usize) -> String {
    match (accepted_count, pending_count) {
        (0, 1) => "no node accepted it, so it is not in the log".to_string(),
        (0, _) => "no node accepted them, so they are not in the log".to_string(),
        (1, 1) => "it may still be committed".to_string(),
        _ => format!("{accepted_count} of {pending_count} may still be committed"),
    }
}

/// Returns the error for a change that the cluster has refused, because a key or the whole store would grow too large.
pub fn size_limit_reached(refused_change: &Change, reason: &str) -> Failure {
    Failure::WriteRejected(format!("not done: {}: {reason}", preview(refused_change)))
}

/// Returns the error for a change that has failed because the cluster has lost an earlier, committed change.
pub fn writes_lost(pending: &Changes, change: &Change, reason: &str, options: &Options) -> Failure {
    let command = verification_command(change, options);
    let problem = format!("{reason}. Its data was restored from a backup, or replaced");
    let help = format!("help: run `{command}` to see what is missing, and write it again");
    unconfirmed(pending, &format!("{problem}\n{help}"), options.audience)
}

/// Returns the error for a change whose session has expired. Without the session, the cluster cannot detect a
/// duplicate, so it is not safe to send the change again.
pub fn session_expired(pending: &Changes, change: &Change, options: &Options) -> Failure {
    let command = verification_command(change, options);
    let problem = "it may have been sent before, and the cluster no longer knows the session";
    let help = format!("help: check with `{command}` whether it was applied before you send it again");
    unconfirmed(pending, &format!("{problem}; {help}"), options.audience)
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

/// Returns the command with which the user can check whether the change was applied.
fn verification_command(change: &Change, options: &Options) -> String {
    // `LOG_KEY` is the key under which the appended strings are stored.
    let key: &str = match change {
        Change::Append(_) => LOG_KEY,
        Change::Write(write) => &write.key,
    };
    if key == LOG_KEY {
        return options.client_command("log");
    }

    // The key must not be taken for an option.
    let separator = if key.starts_with('-') { "-- " } else { "" };
    options.client_command(&format!("get {separator}{}", quote_word(key)))
}

#[cfg(test)]
mod tests {
    use raft_lab::settings::cluster::Cluster;
    use raft_lab::types::WriteKind;

    use super::*;
    use crate::terminal::options::DEFAULT_TIMEOUT;

    #[test]
    fn suggested_command_reads_the_same_key() {
        let cluster = Cluster::of_size(3).unwrap();
        let options = Options { cluster, timeout: DEFAULT_TIMEOUT, audience: Audience::Terminal };
        let command = verification_command(&Change::write(WriteKind::Put, r"--ü\$HOME", ["v"]), &options);
        assert!(command.ends_with(r" get -- '--ü\$HOME'"), "{command}");
    }
}
