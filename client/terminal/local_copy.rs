//! Describes where the result of a local read comes from, and how far behind it is. For example:
//!
//! ```text
//! -- node_2's local copy (follower of node_1, term 3): applied through 17, heard from its leader just now
//! -- it is at least 2 entries behind: index 19 is committed
//! -- not shown: 1 entry (through index 20) not yet known to be committed
//! ```

use std::time::Duration;

use raft_lab::types::{Index, Role};
use raft_lab::wire::client::{Answer, Freshness, NodeStatus};

/// A contact that is more recent than this is described as "just now".
const JUST_NOW: Duration = Duration::from_millis(50);

/// Returns the lines shown above. `status` is from the node that has served the read, and `last_line` ends its reply.
pub fn describe(status: &NodeStatus, last_line: &Answer) -> String {
    let Freshness { applied: last_applied, heard: since_contact } = freshness_of_reply(status, last_line);

    let NodeStatus { node, term, .. } = status;
    let role = describe_role(status);
    let contact = describe_contact(status, since_contact);
    let source = format!("-- {node}'s local copy ({role}, term {term}): applied through {last_applied}, {contact}\n");

    source + &describe_lag(status, last_applied)
}

/// Returns how up to date a reply is: the last index that the node had applied, and the time since it had heard from
/// the cluster. Any information that the last line does not include is taken from `status`, which may be older.
fn freshness_of_reply(status: &NodeStatus, last_line: &Answer) -> Freshness {
    match last_line {
        Answer::EndOfValues { freshness, .. }
        | Answer::EndOfKeys { freshness, .. }
        | Answer::NoKey { freshness, .. } => *freshness,
        // This line ends a page of the log.
        Answer::End { commit, .. } => Freshness { applied: *commit, heard: status.heard },
        _ => Freshness { applied: status.applied, heard: status.heard },
    }
}

fn describe_role(status: &NodeStatus) -> String {
    match status.leader {
        Some(leader) if status.role != Role::Leader => format!("{} of {leader}", status.role),
        _ => status.role.to_string(),
    }
}

/// Describes when a leader last heard from a majority, or when another node last heard from a leader. `since_contact`
/// is `None` if that has not happened yet.
fn describe_contact(status: &NodeStatus, since_contact: Option<Duration>) -> String {
    let is_leader = status.role == Role::Leader;
    let Some(elapsed) = since_contact else {
        if is_leader {
            return "has not heard from a majority yet".to_string();
        }
        return "has not heard from a leader since it started".to_string();
    };

    let sender = if is_leader {
        "a majority"
    } else if status.leader.is_some() {
        "its leader"
    } else {
        "a leader"
    };

    if elapsed < JUST_NOW {
        format!("heard from {sender} just now")
    } else {
        format!("heard from {sender} {:.1} s ago", elapsed.as_secs_f64())
    }
}

/// Describes the entries that a local read omits because they come after `last_applied`. One line counts those known to
/// be committed, and a second line counts the rest. A line is left out if its count is zero. In the example at the top,
/// `last_applied` is 17, `commit_index` is 19, and `last_index` is 20.
fn describe_lag(status: &NodeStatus, last_applied: Index) -> String {
    let commit_index = status.leader_commit.max(last_applied);
    let last_index = status.last.index;

    let mut lines = String::new();
    if commit_index > last_applied {
        let entries = format_entry_count(commit_index - last_applied);
        lines += &format!("-- it is at least {entries} behind: index {commit_index} is committed\n");
    }
    if last_index > commit_index {
        let entries = format_entry_count(last_index - commit_index);
        lines += &format!("-- not shown: {entries} (through index {last_index}) not yet known to be committed\n");
    }
    lines
}

fn format_entry_count(count: u64) -> String {
    if count == 1 { "1 entry".to_string() } else { format!("{count} entries") }
}
