//! Play: a simulated cluster that is driven by a script, called a *story*, one message at a time.
//!
//! The nodes run the real algorithm, state machine and wire format in virtual time. Nothing happens unless a line of
//! the story causes it, so a story always produces the same run. Each line is a command such as `crash 1` (see
//! [`COMMANDS`]), a claim (`claims/mod.rs`), a comment for the reader (`#`), or a quiz question (`?`). A story can also
//! set *goals*: claims that the user must make true in as few *moves* (deliveries, timeouts, crashes, …) as possible.
//!
//! ```
//! let run = raft_lab::play::story(
//!     "# The election timer of node_1 fires first, so it sends pre-vote requests.
//!      lab 3
//!      timer 1
//!      deliver 1->2
//!      ? One peer would vote for it. Is that enough? | yes: two of three | no
//!      deliver
//!      see 1: LEADER STATE",
//! );
//! assert_eq!(run.error, None); // Every line was parsed and executed.
//! assert_eq!(run.failed_claims(), Vec::<String>::new()); // No claim failed.
//! ```
//!
//! # Where to begin
//!
//! 1. `script.rs` parses a story into [`Instruction`]s, with `parse_instruction.rs` for each line.
//! 2. `playback.rs` plays them, checks the claims, and collects the output.
//! 3. `commands.rs` executes one instruction on the cluster, whose nodes and messages are in `state.rs`.
//! 4. `node_loop.rs` steps each node, `timers.rs` fires its timers, and `links.rs` delivers the messages.
//!
//! `client scenario` executes the same instructions against real processes. `tests/transcripts` drives the simulated
//! cluster through corner cases, with its own commands.

pub(crate) mod bugs;
mod claims;
mod clients;
mod commands;
mod disk;
mod entries;
mod goal;
mod help;
mod instruction;
mod judge;
mod lifecycle;
mod links;
mod members;
pub mod network;
mod node_loop;
mod output;
mod parse_instruction;
mod playback;
mod script;
mod state;
mod timers;
pub mod traffic;
mod variables;

// These tests are submodules, because they need the private state of the simulated cluster.
#[cfg(test)]
#[path = "../../../tests/search/mod.rs"]
pub(crate) mod search;
#[cfg(test)]
#[path = "../../../tests/transcripts/mod.rs"]
mod transcripts;

pub use claims::{Claim, Finding, OutputLine, claim_keywords};
pub use entries::EntryTracker;
pub use goal::Score;
pub use help::{COMMANDS, CommandHelp, Support};
pub use instruction::{Instruction, StubBehaviour};
pub use members::{Direction, Members, MessageSelection, ParseClaim};
pub use network::MessageRecord;
#[cfg(test)]
use output::run_line;
pub use output::{LineContent, PlayedStory, RunLine};
pub use playback::story;
pub use script::{Line, MAX_STORY_BYTES, Story, parse_story};
pub use state::ClientAnswer;
pub use variables::{FollowerIndexes, NodeVariables, Variables};

use crate::raft::Raft;
use crate::types::Persistent;
use state::VirtualCluster;

/// A simulated cluster whose nodes can be inspected. Tests compare the web page's explanations with them.
#[derive(Default)]
pub struct Inspector {
    cluster: VirtualCluster,
}

impl Inspector {
    pub fn execute(&mut self, instruction: &Instruction) -> Result<(), String> {
        self.cluster.execute_instruction(instruction)
    }

    /// Returns a pair for each node: its Raft state (`None` while the node is down), and the content of its disk.
    pub fn nodes(&self) -> impl Iterator<Item = (Option<&Raft>, &Persistent)> {
        self.cluster.nodes.values().map(|node| (node.raft.as_ref(), &node.synced))
    }
}
