//! `client readmit`: makes the cluster trust a node again after its disk was lost and replaced.
//!
//! The other nodes ignore a node that comes back with another disk (`src/types/identity.rs`), because it has forgotten
//! its votes and entries. This command asks the leader to commit a log entry that accepts the new disk.
//!
//! The leader learns the new ID only when the node connects to it. Until then, it answers that it has no reason to
//! distrust the node, just as it does for a healthy node. After that answer, the command therefore waits until the two
//! are connected, and asks a second time.

use std::thread;
use std::time::Duration;

use raft_lab::session::endpoints::Target;
use raft_lab::session::exchange::Exchange;
use raft_lab::session::idempotent::IdempotentRequest;
use raft_lab::types::{EntryId, NodeId};
use raft_lab::wire::client::{Answer, ErrorCode, Request};

use crate::net::cluster_connection::ClusterConnection;
use crate::net::error::Error;
use crate::net::node_list::parse_node;
use crate::net::status::is_connected_to;
use crate::terminal::advice::describe_error;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print_line, print_stderr};
use crate::terminal::runner::Runner;

pub const COMMAND: Command = Command {
    usage: "readmit N",
    summary: "Accept a node again after it has lost its disk",
    help: "Accept node N again after it has lost its data directory. Such a node has
forgotten its votes and entries, so the other nodes ignore it and log an ERROR.
Before you reset a directory, see \"A lost disk\" in client/docs/data.md.
Start the node with an empty directory, never with a backup or a copy. Then run:

  client readmit 3
  ok 12@4 node_3 is trusted again, with its new disk

A majority of the cluster must be running, not counting node N. The node then
receives the whole log, and votes again from the next term. It is safe to repeat
the command.
",
    flags: &[],
    action: Action::WithCluster(run),
};

/// The delay after each request for the leader's status. The delay also gives the leader time to receive the disk ID of
/// a node that has only just connected.
const STATUS_POLL_INTERVAL: Duration = Duration::from_millis(500);

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    let [node_word] = &arguments.positional[..] else {
        let count = arguments.positional.len();
        return Err(Failure::Usage(format!("readmit expects one node, like 3 or node_3, got {count} arguments")));
    };
    let node = parse_node(&options.cluster, "readmit", node_word).map_err(|error| options.usage_error(error))?;

    let connection = ClusterConnection::new(&options.net_config(), Target::Leader);
    let mut readmission = Readmission { node, connection, may_be_committed: false, link: LeaderLink::Unknown };
    let success_message = readmission.repeat_until_trusted()?;
    print_line(success_message)
}

/// The state of an attempt to readmit `node`.
struct Readmission {
    node: NodeId,
    /// The client's connection to the leader.
    connection: ClusterConnection,
    /// True if a readmit request got no definite answer, so the leader may have committed it anyway.
    may_be_committed: bool,
    /// Whether `node` was connected to the leader when the client last checked.
    link: LeaderLink,
}

/// The state of the connection between the node to readmit and the leader.
#[derive(PartialEq)]
enum LeaderLink {
    /// The client has not checked yet.
    Unknown,
    Established,
    Missing {
        leader: NodeId,
    },
}

/// The leader's answer to a readmit request.
enum Decision {
    /// The leader has committed the readmission as this log entry.
    Readmitted(EntryId),
    NothingToReadmit,
}

impl Readmission {
    /// Sends readmit requests until the node is known to be trusted. Returns the message for the user.
    fn repeat_until_trusted(&mut self) -> Result<String, Failure> {
        let node = self.node;
        loop {
            let decision = self.send_request()?;
            if let Decision::Readmitted(entry_id) = decision {
                return Ok(format!("ok {entry_id} {node} is trusted again, with its new disk"));
            }

            // The leader has answered that it has no reason to distrust the node. There are three possible causes.

            // 1. An earlier request, whose answer was lost, may have readmitted the node.
            if self.may_be_committed {
                return Ok(format!("ok {node} is trusted again, with its new disk (or was already trusted)"));
            }
            // 2. The leader has seen the node's disk, and accepts it.
            if self.link == LeaderLink::Established {
                return Ok(format!("ok {node} is trusted already: there is nothing to do"));
            }
            // 3. The node may not have connected with its new disk yet. Ask again once it is connected.
            self.wait_for_link()?;
        }
    }

    /// Sends the readmit request to the leader.
    fn send_request(&mut self) -> Result<Decision, Failure> {
        // `connection.run` finds the leader, and resends the request until it gets one of these answers or fails.
        let is_final_answer =
            |answer: &Answer| matches!(answer, Answer::Appended(_) | Answer::Error { code: ErrorCode::NotRefused, .. });
        let mut request = IdempotentRequest::new(Request::Readmit { node: self.node }, is_final_answer);

        let result = self.connection.run(&mut request);
        if request.may_be_committed() {
            self.may_be_committed = true;
        }

        let reply = result.map_err(|error| self.explain_failure(&error))?;
        // `end` is the last line of a reply, and here its only line.
        match reply.end {
            Answer::Appended(entry_id) => Ok(Decision::Readmitted(entry_id)),
            // The only other final answer is the error `NotRefused`.
            _ => Ok(Decision::NothingToReadmit),
        }
    }

    /// Waits until the node is connected to the leader. Polls the leader's status instead of resending the readmit
    /// request, because the leader logs every readmit request, and resending would flood its log output.
    fn wait_for_link(&mut self) -> Result<(), Failure> {
        while self.link != LeaderLink::Established {
            self.update_link()?;
            thread::sleep(STATUS_POLL_INTERVAL);
        }
        Ok(())
    }

    /// Updates `self.link` from the leader's status. If the link is missing, tells the user, but only once while the
    /// leader stays the same.
    fn update_link(&mut self) -> Result<(), Failure> {
        let status = self.connection.leader_status().map_err(|error| self.explain_failure(&error))?;
        let node = self.node;
        let leader = status.node;

        if node == leader || is_connected_to(&status, node) {
            self.link = LeaderLink::Established;
            return Ok(());
        }

        let new_link = LeaderLink::Missing { leader };
        if self.link != new_link {
            print_stderr(format_args!("-- waiting for {node} to connect to the leader, {leader}\n"));
            self.link = new_link;
        }
        Ok(())
    }

    /// Rewords a failed request, such as a timeout, to say what it means for the readmission.
    fn explain_failure(&self, error: &Error) -> Failure {
        let reason = describe_error(error);
        let node = self.node;

        // If the leader still answers, the time has run out because the node has not connected.
        if let LeaderLink::Missing { leader } = self.link
            && self.connection.is_answering()
        {
            let start_hint = Runner::infer(&self.connection.config.cluster).start_hint(&[node]);
            return Failure::Failed(format!(
                "cannot readmit {node}: it is not connected to the leader, {leader}\nhelp: {start_hint}, then try again"
            ));
        }

        if self.may_be_committed {
            Failure::Failed(format!("{node} may still be readmitted, and it is safe to try again: {reason}"))
        } else {
            Failure::Failed(format!("cannot readmit {node}: {reason}"))
        }
    }
}
