//! The instructions of a story. `parse_instruction.rs` parses them.
//!
//! In the examples below, a number is a node, and `1->2` is the one-way link from node_1 to node_2.

use std::sync::Arc;
use std::time::Duration;

use super::bugs::Bug;
use super::claims::Claim;
use super::members::{Direction, MessageSelection};
use crate::text::quote;
use crate::types::{Command, NodeId};

/// One line of a story. Simulated nodes, real processes and a student's Python nodes each execute it in their own way.
///
/// `C` is the type of an assertion about the output. It is generic because a student's nodes print different output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Instruction<C = Claim> {
    /// A comment for the reader (`#`).
    Comment(String),
    /// A quiz question for the reader (`?`) and its possible answers. The first answer is the correct one.
    Question(String, Vec<String>),
    /// `lab 3`: creates a cluster of `size` nodes, optionally with a deliberate `bug`.
    Lab {
        size: u64,
        /// `None` if the story does not specify it. The simulated cluster then enables pre-vote.
        pre_vote: Option<bool>,
        bug: Option<Bug>,
    },
    /// `timer 1`: fires this node's next timer.
    Timer(NodeId),
    /// `run 2s`: lets this much time pass.
    Run(Duration),
    /// `deliver`: delivers all messages, and then the messages that they cause.
    DeliverAll,
    /// `deliver 1->2`: delivers the selected messages in flight.
    Deliver(MessageSelection),
    /// `drop 1->2`
    Drop(MessageSelection),
    /// `duplicate 1->2`
    Duplicate(MessageSelection),
    /// `append 1 "SET 5"` or `put 1 "pets" "cat"`: a client appends a string to the log, or modifies a key.
    Write(NodeId, Command),
    /// `read 1 "pets"`: a client reads the list stored under this key. Without a key, it reads the strings that
    /// `append` has added.
    Read(NodeId, Option<Arc<str>>),
    /// `crash 1 2`
    Crash(Vec<NodeId>),
    /// `restart 1 2`
    Restart(Vec<NodeId>),
    /// `snapshot 1`: these nodes replace their committed entries with a snapshot.
    Snapshot(Vec<NodeId>),
    /// `cut 1->2`: blocks these links.
    Cut(Vec<Direction>),
    /// `heal 1->2`: restores these links.
    Heal(Vec<Direction>),
    /// `partition 1 | 2 3`: cuts these links, and heals all others.
    Partition(Vec<Direction>),
    /// `see 1: LEADER` or `never 2: LEADER`: an assertion about the output so far.
    Claim(C),
    /// `goal 6 see 3: LEADER`: an assertion that the user must make true by adding commands. The first field is the
    /// minimum number of moves (deliveries, timeouts, …) that this takes, if the story gives it.
    Goal(Option<u64>, C),
    /// `vote 1 5 2`: sends a vote request. Here, node_2 asks node_1 for its vote in term 5.
    Vote { voter: NodeId, term: u64, candidate: NodeId },
    /// `play 2 votes`: replaces this node with a stub that has the given behaviour.
    Play(NodeId, StubBehaviour),
}

/// The behaviour of a stub node (see [`Instruction::Play`]). A stub replies to every heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StubBehaviour {
    /// Grants its vote.
    Votes,
    /// Denies its vote.
    Refuses,
    /// Grants its vote, but rejects every string.
    Full,
}

impl<C> Instruction<C> {
    /// Formats the client's request, such as `append "SET 5"`, `put "pets" "cat"` or `read`.
    pub fn request_text(&self) -> String {
        match self {
            Instruction::Write(_, Command::Append { text, .. }) => format!("append {}", quote(text)),
            Instruction::Write(_, command) => command.display_text(),
            Instruction::Read(_, Some(key)) => format!("read {}", quote(key)),
            _ => "read".to_string(),
        }
    }

    /// Returns all strings in the client's request, including the key.
    pub fn strings(&self) -> Vec<Arc<str>> {
        match self {
            Instruction::Write(_, Command::Append { text, .. }) => vec![text.clone()],
            Instruction::Write(_, Command::Write { write, .. }) => {
                let mut strings = vec![write.key.clone()];
                strings.extend(write.values.iter().cloned());
                strings
            }
            Instruction::Read(_, Some(key)) => vec![key.clone()],
            _ => Vec::new(),
        }
    }
}
