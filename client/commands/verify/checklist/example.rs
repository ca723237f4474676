//! An *example* is a part of a run that shows one of the assignment's four [topics](Topic).

use std::ops::RangeInclusive;

use raft_lab::event::{EventKind, PeerState};
use raft_lab::verify::logs::LogLine;

use super::evidence::{is_client_append, is_election_win, is_heartbeat_sent};
use super::processes::Process;

/// README.md lists these under the same names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    TypicalRun,
    SplitVote,
    DeadLeader,
    DeadFollower,
}

impl Topic {
    pub const ALL: [Topic; 4] = [Topic::TypicalRun, Topic::SplitVote, Topic::DeadLeader, Topic::DeadFollower];

    pub fn name(self) -> &'static str {
        match self {
            Topic::TypicalRun => "typical run",
            Topic::SplitVote => "split vote",
            Topic::DeadLeader => "dead leader",
            Topic::DeadFollower => "dead follower",
        }
    }
}

/// The best example of a topic in a run, or the reason why there is none.
pub type Finding = Result<Example, String>;

pub struct Example {
    /// The example's lines, as indexes into `Logs::lines`.
    pub positions: RangeInclusive<usize>,
    /// What happened, with the nodes and the terms.
    pub sentence: String,
    /// The lines that prove the sentence.
    pub key_positions: Vec<usize>,
    /// The most serious one.
    pub flaw: Option<Flaw>,
    /// The processes that only [imitate](Process::imitates_stopped_node) a stopped node.
    pub stand_ins: Vec<Process>,
}

impl Example {
    /// Returns true if the example lacks something that the assignment asks for.
    pub fn is_partial(&self) -> bool {
        self.flaw == Some(Flaw::NoReturn)
    }
}

/// What makes an example less than complete, from the least to the most serious. So the smallest `Option<Flaw>` belongs
/// to the most complete example.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Flaw {
    FewStrings,
    OtherNodeDown,
    NoAppend,
    Interrupted,
    EarlyReturn,
    NoDeniedVote,
    NoReturn,
}

impl Flaw {
    pub fn describe(self) -> &'static str {
        match self {
            Flaw::FewStrings => "it has fewer strings than the demo",
            Flaw::OtherNodeDown => "another node is down too",
            Flaw::NoAppend => "nothing was appended while the node was down",
            Flaw::Interrupted => "a fault or another election interrupts it",
            Flaw::EarlyReturn => "the old leader restarted before the election",
            Flaw::NoDeniedVote => "no node denies a vote, so the candidates may have been cut off",
            Flaw::NoReturn => "the node has not returned as a follower",
        }
    }
}

/// Returns the position of the last heartbeat up to the line `cause`, or 0 if there is none.
pub fn start_before(lines: &[LogLine], cause: usize) -> usize {
    lines[..=cause].iter().rposition(is_heartbeat_sent).unwrap_or(0)
}

/// Returns the position of an example's last line. After the line `outcome`, the example includes the next heartbeat,
/// which shows that the cluster works. It ends earlier if another experiment begins.
pub fn end_after(lines: &[LogLine], outcome: usize) -> usize {
    let term = lines[outcome].event.term;
    // The heartbeat that a new leader sends at once is a part of its election.
    let mut heartbeats_to_come = if is_election_win(&lines[outcome]) { 2 } else { 1 };
    let mut end = outcome;

    for (position, line) in lines.iter().enumerate().skip(outcome + 1) {
        let is_lost_peer = matches!(line.event.kind, EventKind::Peer { state: PeerState::Lost, .. });
        if is_lost_peer || line.event.term > term {
            break;
        }

        let is_fault = matches!(line.event.kind, EventKind::Fault { .. });
        let is_start = matches!(line.event.kind, EventKind::Start { .. });
        let begins_something = is_heartbeat_sent(line) || is_client_append(line) || is_fault || is_start;
        if heartbeats_to_come == 0 && begins_something {
            break;
        }

        if is_heartbeat_sent(line) {
            heartbeats_to_come -= 1;
        }
        // A FAULT line at the very end belongs to the next experiment.
        if !is_fault {
            end = position;
        }
    }
    end
}
