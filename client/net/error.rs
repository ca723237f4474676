//! The error of a request to the cluster. `client/terminal/advice.rs` words it for the command line, and
//! `client/server/response.rs` for an HTTP client.

use std::sync::Arc;
use std::time::Duration;

use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;

pub struct Error {
    pub kind: NoAnswerKind,
    /// What has happened, such as `no leader was found`.
    pub summary: String,
    /// The timeout, if it has expired.
    pub timeout: Option<Duration>,
    pub details: Details,
    pub help: Option<Box<Help>>,
    /// A sentence from the caller, about another way to get the data.
    pub alternative: Option<&'static str>,
}

pub enum Details {
    /// Why the cluster cannot commit, in the words of `client status`.
    Diagnosis(String),
    /// What was found at each address, if anything.
    Findings(Vec<String>),
}

/// What the user can do about an error.
pub enum Help {
    /// A `help:` line that is the same for all callers.
    Text(String),
    /// Bring back the nodes, or remove the faults.
    EndOutage(Outage),
    /// Wait longer for the disk of this node, or replace it.
    SlowDisk(NodeId),
    /// Read this key. `purpose` completes the sentence.
    ReadKey { cluster: Cluster, key: Arc<str>, purpose: &'static str },
}

/// What the user can undo if a cluster does not serve requests.
///
/// The two groups of nodes are guesses: a node that is disconnected from the network can be in either.
pub struct Outage {
    pub cluster: Cluster,
    /// The nodes that refused the connection or whose names do not resolve, which suggests that they are stopped.
    pub stopped: Vec<NodeId>,
    /// The nodes whose requests timed out, which suggests that they are paused.
    pub timed_out: Vec<NodeId>,
    pub has_faults: bool,
    pub has_untrusted_node: bool,
    /// Whether a node is missing a committed entry, or has a conflicting log.
    pub has_log_problem: bool,
}

impl Outage {
    /// Returns whether every node seems to be stopped or paused.
    pub fn is_total(&self) -> bool {
        self.stopped.len() + self.timed_out.len() == self.cluster.size() as usize
    }
}

impl Error {
    pub fn new(summary: impl Into<String>) -> Error {
        Error::from(NoAnswer::from(summary.into()))
    }

    pub fn with_help(self, help: Help) -> Error {
        Error { help: Some(Box::new(help)), ..self }
    }

    /// Returns the summary with the timeout, such as `no leader was found within 30 s`.
    pub fn headline(&self) -> String {
        match self.timeout {
            Some(timeout) => format!("{} within {} s", self.summary, timeout.as_secs_f64()),
            None => self.summary.clone(),
        }
    }
}

impl From<NoAnswer> for Error {
    fn from(NoAnswer { kind, message }: NoAnswer) -> Error {
        let help = kind.help().map(|text| Box::new(Help::Text(text.to_string())));
        Error { kind, summary: message, timeout: None, details: Details::Findings(Vec::new()), help, alternative: None }
    }
}
