//! Words the errors of `net` for the command line, with the commands that fix them. For example:
//!
//! ```text
//! client: "SET 5" was not written: no leader was found within 30 s
//!   Cannot commit: only 1 of 3 nodes is responding; a majority needs 2.
//! help: if node_2 and node_3 are stopped, run `docker container start node_2 node_3`
//! note: no node accepted it, so it is not in the log
//! ```

use raft_lab::settings::cluster::Cluster;
use raft_lab::types::LOG_KEY;

use super::output::{Failure, print_stderr};
use super::runner::{Runner, client_command};
use super::shell::quote_word;
use crate::net::error::{Details, Error, Help, Outage};
use crate::net::node_list::nodes_with_verb;
use crate::net::status::SizeMismatch;
use crate::net::write_error::WriteError;

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Failed(describe_error(&error))
    }
}

impl From<WriteError> for Failure {
    fn from(error: WriteError) -> Failure {
        match error {
            WriteError::Rejected(reason) => Failure::WriteRejected(reason),
            WriteError::Failed { pending: None, cause } => Failure::from(*cause),
            WriteError::Failed { pending: Some(pending), cause } => {
                let verb = if pending.count == 1 { "was" } else { "were" };
                let outcome = format!("{} {verb} {}", pending.preview, pending.verdict());
                let cause = describe_error(&cause);
                Failure::Failed(format!("{outcome}: {cause}\nnote: {}", pending.commit_possibility()))
            }
        }
    }
}

pub fn describe_error(error: &Error) -> String {
    let mut text = error.headline();

    match &error.details {
        Details::Diagnosis(diagnosis) => text += &format!("\n  {diagnosis}"),
        Details::Findings(findings) => {
            for finding in findings {
                text += &format!("\n  {finding}");
            }
        }
    }

    if let Some(help) = &error.help {
        text += &format!("\n{}", help_line(help));
    }
    if let Some(alternative) = error.alternative {
        text += &format!(". {alternative}");
    }
    text
}

fn help_line(help: &Help) -> String {
    match help {
        Help::Text(text) => text.clone(),
        Help::EndOutage(outage) => outage_help(outage),
        Help::SlowDisk(node) => format!(
            "help: the disk of {node} is slow. Increase --timeout, or stop the node and then move its data to a faster \
             disk"
        ),
        Help::ReadKey { cluster, key, purpose } => format!("help: run `{}` {purpose}", read_command(cluster, key)),
    }
}

fn outage_help(outage: &Outage) -> String {
    let cluster = &outage.cluster;
    if outage.stopped.len() == cluster.size() as usize {
        let how_to_start = match Runner::infer(cluster) {
            // A plain `up` would replace containers that were started with other settings, such as five nodes.
            Runner::Compose => "If the cluster is stopped, run `docker compose up -d --no-recreate`",
            Runner::ClientCluster => "Run `client cluster`; if it is already running, type `start N` in its terminal",
            Runner::Local | Runner::Other => "Check the addresses, or start the nodes",
        };
        return format!("help: no node is reachable. {how_to_start}");
    }

    let Some(mut hint) = recovery_hint(outage) else { return status_help(cluster) };
    if outage.has_untrusted_node || outage.has_log_problem {
        // Starting the other nodes may not be enough, and `client status` names the repair.
        return format!("{}. {hint}", status_help(cluster));
    }

    hint[..1].make_ascii_lowercase();
    format!("help: {hint}")
}

/// Tells the user how to bring back the unreachable nodes, and how to remove the faults, if there are any.
pub fn recovery_hint(outage: &Outage) -> Option<String> {
    let runner = Runner::infer(&outage.cluster);
    let mut sentences = Vec::new();

    if let Some(nodes_are) = nodes_with_verb(&outage.stopped) {
        let how_to_start = runner.start_hint(&outage.stopped);
        if outage.has_log_problem {
            // That problem may come from backups of different ages. Starting the nodes with the older ones can then
            // elect a leader without the newest entries (see `client/docs/data.md`).
            sentences.push(format!("Unless you have just restored a backup, {how_to_start}"));
        } else {
            sentences.push(format!("If {nodes_are} stopped, {how_to_start}"));
        }
    }

    if let Some(nodes_are) = nodes_with_verb(&outage.timed_out) {
        let how_to_unpause = match runner {
            Runner::Compose => runner.action_hint("unpause", &outage.timed_out),
            _ => "use `kill -CONT`".to_string(),
        };
        sentences.push(format!("If {nodes_are} paused, {how_to_unpause}, or wait until the `pause` fault ends"));
    }

    if outage.has_faults {
        sentences.push(format!("To remove all faults, run `{}`", client_command(&outage.cluster, "heal")));
    }

    if sentences.is_empty() { None } else { Some(sentences.join(". ")) }
}

pub fn status_help(cluster: &Cluster) -> String {
    format!("help: for details, run `{}`", client_command(cluster, "status"))
}

/// Returns the command that shows the list of `key`.
fn read_command(cluster: &Cluster, key: &str) -> String {
    if key == LOG_KEY {
        return client_command(cluster, "log");
    }

    // The key must not be taken for an option.
    let separator = if key.starts_with('-') { "-- " } else { "" };
    client_command(cluster, &format!("get {separator}{}", quote_word(key)))
}

pub fn warn_of_size_mismatch(mismatch: SizeMismatch) {
    print_stderr(format_args!("warning: {mismatch}\n"));
}

#[cfg(test)]
mod tests {
    use raft_lab::session::no_answer::NoAnswerKind::{self, NoSuchName, Refused, TimedOut};
    use raft_lab::types::NodeId;

    use super::*;
    use crate::net::diagnosis::find_outage;

    fn help(size: u64, failures: &[(u64, NoAnswerKind)]) -> String {
        let failures = failures.iter().map(|&(node, kind)| (NodeId(node), kind));
        outage_help(&find_outage(&Cluster::of_size(size).unwrap(), failures, &[]))
    }

    #[test]
    fn help_suggests_unpause_after_timeout() {
        let help = help(3, &[(2, TimedOut), (3, NoSuchName)]);
        assert!(help.contains("start node_3`. If node_2 is paused, run `docker container unpause node_2`"), "{help}");
        assert!(!help.contains("heal"), "{help}");
    }

    #[test]
    fn help_suggests_starting_each_stopped_node() {
        assert_eq!(
            help(3, &[(2, Refused), (3, Refused)]),
            "help: if node_2 and node_3 are stopped, run `docker container start node_2 node_3`"
        );
        assert_eq!(help(2, &[(1, Refused)]), "help: if node_1 is stopped, run `docker container start node_1`");
        assert!(
            help(2, &[(1, Refused), (2, Refused)])
                .ends_with("If the cluster is stopped, run `docker compose up -d --no-recreate`")
        );
        assert_eq!(help(3, &[]), "help: for details, run `docker exec lab client status`");
    }

    #[test]
    fn suggested_command_reads_the_same_key() {
        let command = read_command(&Cluster::of_size(3).unwrap(), r"--ü\$HOME");
        assert!(command.ends_with(r" get -- '--ü\$HOME'"), "{command}");
    }
}
