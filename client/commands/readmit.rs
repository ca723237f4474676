//! `client readmit`: makes the cluster trust a node again after its disk was lost and replaced.

use std::thread;
use std::time::Duration;

use raft_lab::session::endpoints::Whom;
use raft_lab::session::exchange::Exchange;
use raft_lab::session::question::Question;
use raft_lab::types::NodeId;
use raft_lab::wire::client::{Answer, ErrorCode, Request};

use crate::reach::faults::member;
use crate::reach::leader::ClusterConnection;
use crate::terminal::options::{Arguments, Command, Needs, Options};
use crate::terminal::output::{Failure, print_line, report};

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
    run: Needs::OnNodes(run),
};

/// The pause between two requests for the leader's status. A node that has just come back may be connected, but the
/// leader learns a little later which disk it has.
const SETTLE: Duration = Duration::from_millis(500);

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    let [given] = &arguments.words[..] else {
        let words = arguments.words.len();
        return Err(Failure::Usage(format!("readmit expects one node, like 3 or node_3, got {words} arguments")));
    };
    let node = member(options, "readmit", given)?;
    let leader = ClusterConnection::new(options, Whom::Leader);
    let mut request = ReadmitRequest { node, leader, may_be_done: false, connected: Connected::Unknown };
    loop {
        // Each request leaves a line in the leader's log, but a request for its status does not.
        if let Connected::NotTo(_) = request.connected {
            request.look()?;
            continue;
        }
        match request.ask()? {
            Answer::Appended(id) => {
                return print_line(format_args!("ok {id} {node} is trusted again, with its new disk"));
            }
            // The only other answer is `not-refused`.
            _ if request.may_be_done => {
                return print_line(format_args!("ok {node} is trusted again, with its new disk, or was before"));
            }
            _ => match request.connected {
                Connected::Yes => {
                    return print_line(format_args!("ok {node} is trusted already: there is nothing to do"));
                }
                // Perhaps the node is not connected yet, and the leader does not know its disk.
                _ => request.look()?,
            },
        }
    }
}

struct ReadmitRequest {
    node: NodeId,
    leader: ClusterConnection,
    /// An earlier attempt got no answer, or no clear one.
    may_be_done: bool,
    connected: Connected,
}

/// Was the node connected to the leader a moment ago?
#[derive(PartialEq)]
enum Connected {
    Unknown,
    Yes,
    /// It was not connected to this leader.
    NotTo(NodeId),
}

impl ReadmitRequest {
    /// Sends the request to the leader, which answers `ok` or `not-refused`.
    fn ask(&mut self) -> Result<Answer, Failure> {
        let mut question = Question::new(Request::Readmit { node: self.node }, |answer| {
            matches!(answer, Answer::Appended(_) | Answer::Error { code: ErrorCode::NotRefused, .. })
        });
        let answer = self.leader.run(&mut question);
        self.may_be_done |= question.may_be_committed();
        Ok(answer.map_err(|failure| self.gave_up(failure))?.end)
    }

    /// Asks the leader whether the node is connected to it, and pauses.
    fn look(&mut self) -> Result<(), Failure> {
        let node = self.node;
        let status = self.leader.leader_status().map_err(|failure| self.gave_up(failure))?;
        let connected = match status.node == node || status.peers.contains(&(node, true)) {
            true => Connected::Yes,
            false => Connected::NotTo(status.node),
        };
        if connected != Connected::Yes && self.connected != connected {
            report(format_args!("-- waiting for {node} to connect to the leader, {}\n", status.node));
        }
        self.connected = connected;
        thread::sleep(SETTLE);
        Ok(())
    }

    fn gave_up(&self, failure: Failure) -> Failure {
        let Failure::NotDone(why) = failure else { return failure };
        let node = self.node;
        Failure::NotDone(match self.connected {
            Connected::NotTo(leader) if self.leader.is_answering() => format!(
                "cannot readmit {node}: it is not connected to the leader, {leader}\nhelp: {}, then try again",
                self.leader.options.runner().start(&[node])
            ),
            _ if self.may_be_done => format!("{node} may still be readmitted, and it is safe to try again: {why}"),
            _ => format!("cannot readmit {node}: {why}"),
        })
    }
}
