//! `client readmit`: makes the cluster trust a node again after its disk was lost and replaced.

use std::thread;
use std::time::Duration;

use raft_lab::session::endpoints::Target;
use raft_lab::session::exchange::Exchange;
use raft_lab::session::question::IdempotentRequest;
use raft_lab::types::NodeId;
use raft_lab::wire::client::{Answer, ErrorCode, Request};

use crate::net::faults::parse_node;
use crate::net::leader::ClusterConnection;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print_line, print_stderr};

pub const COMMAND: Command = Command {
    usage: "readmit N",
    summary: "Accept a node again after it has lost its disk",
    help: "Accept node N again after it has lost its data directory. Such a node has
forgotten its votes and entries, so the other nodes ignore it and log an ERROR.
Start the node with an empty directory, then run:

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
    let [argument] = &arguments.positional[..] else {
        let count = arguments.positional.len();
        return Err(Failure::Usage(format!("readmit expects one node, like 3 or node_3, got {count} arguments")));
    };
    let node = parse_node(options, "readmit", argument)?;
    let leader = ClusterConnection::new(options, Target::Leader);
    let mut readmission = Readmission { node, leader, may_be_committed: false, link: LeaderLink::Unknown };
    loop {
        // While the node is not connected, poll the leader's status instead of resending the readmit request. The
        // leader logs every readmit request, so resending would flood its log output.
        if let LeaderLink::NotConnectedTo(_) = readmission.link {
            readmission.poll_link_and_sleep()?;
            continue;
        }
        match readmission.send_request()? {
            Answer::Appended(id) => {
                return print_line(format_args!("ok {id} {node} is trusted again, with its new disk"));
            }
            // The remaining arms handle the only other answer, `ErrorCode::NotRefused`. It means that the leader has no
            // reason to distrust the node.
            _ if readmission.may_be_committed => {
                return print_line(format_args!("ok {node} is trusted again, with its new disk, or was before"));
            }
            _ => match readmission.link {
                LeaderLink::Established => {
                    return print_line(format_args!("ok {node} is trusted already: there is nothing to do"));
                }
                // The leader gives the same answer if the node has not connected with its new disk yet. Check the
                // connection, then send the request again.
                _ => readmission.poll_link_and_sleep()?,
            },
        }
    }
}

/// The state of an attempt to readmit `node`.
struct Readmission {
    node: NodeId,
    leader: ClusterConnection,
    /// True if an earlier readmit request had an unknown outcome.
    may_be_committed: bool,
    link: LeaderLink,
}

/// The state of the node's connection to the leader at the last poll.
#[derive(PartialEq)]
enum LeaderLink {
    Unknown,
    Established,
    /// The node was not connected. Contains the leader's ID.
    NotConnectedTo(NodeId),
}

impl Readmission {
    /// Sends the readmit request to the leader. Returns `Answer::Appended`, or `ErrorCode::NotRefused` if there is
    /// nothing to readmit.
    fn send_request(&mut self) -> Result<Answer, Failure> {
        let mut request = IdempotentRequest::new(Request::Readmit { node: self.node }, |answer| {
            matches!(answer, Answer::Appended(_) | Answer::Error { code: ErrorCode::NotRefused, .. })
        });
        let answer = self.leader.run(&mut request);
        self.may_be_committed |= request.may_be_committed();
        Ok(answer.map_err(|failure| self.explain_failure(failure))?.end)
    }

    /// Updates `self.link` from the leader's status, then sleeps for [`STATUS_POLL_INTERVAL`].
    fn poll_link_and_sleep(&mut self) -> Result<(), Failure> {
        let node = self.node;
        let status = self.leader.leader_status().map_err(|failure| self.explain_failure(failure))?;
        let link = match status.node == node || status.peers.contains(&(node, true)) {
            true => LeaderLink::Established,
            false => LeaderLink::NotConnectedTo(status.node),
        };
        if link != LeaderLink::Established && self.link != link {
            print_stderr(format_args!("-- waiting for {node} to connect to the leader, {}\n", status.node));
        }
        self.link = link;
        thread::sleep(STATUS_POLL_INTERVAL);
        Ok(())
    }

    fn explain_failure(&self, failure: Failure) -> Failure {
        let Failure::Failed(reason) = failure else { return failure };
        let node = self.node;
        Failure::Failed(match self.link {
            LeaderLink::NotConnectedTo(leader) if self.leader.is_answering() => format!(
                "cannot readmit {node}: it is not connected to the leader, {leader}\nhelp: {}, then try again",
                self.leader.options.runner().start_hint(&[node])
            ),
            _ if self.may_be_committed => {
                format!("{node} may still be readmitted, and it is safe to try again: {reason}")
            }
            _ => format!("cannot readmit {node}: {reason}"),
        })
    }
}
