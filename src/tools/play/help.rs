//! Help texts for the commands of a story.
//!
//! A story can run against three kinds of nodes: simulated nodes in virtual time, real raft-lab processes, or the
//! Python node that a student has written. A test compares [`COMMANDS`] with the table in `client/docs/stories.md`.

use Support::{Differs, Same, Unsupported};

/// An example of a command, and what it does with each kind of node.
pub struct CommandHelp {
    /// An example of the command.
    pub usage: &'static str,
    /// What the command does with simulated nodes, or `None` if they do not support it.
    pub in_virtual_time: Option<&'static str>,
    /// How it behaves with real raft-lab processes.
    pub with_processes: Support,
    /// How it behaves with a student's nodes.
    pub with_student: Support,
}

/// How a command behaves with real processes or a student's nodes, compared with simulated nodes.
#[derive(Clone, Copy)]
pub enum Support {
    /// It behaves as with simulated nodes.
    Same,
    /// It behaves differently, as this text describes.
    Differs(&'static str),
    Unsupported,
}

impl CommandHelp {
    /// Returns the description for a student's nodes, or `None` if they do not support the command.
    pub fn for_student(&self) -> Option<&'static str> {
        match self.with_student {
            Same => self.in_virtual_time,
            Differs(text) => Some(text),
            Unsupported => None,
        }
    }
}

pub const COMMANDS: [CommandHelp; 22] = [
    CommandHelp {
        usage: "lab 3",
        in_virtual_time: Some(
            "starts three nodes with pre-vote. Add pre-vote=off for the paper's basic protocol, or one of bug=1 to \
             bug=7 for buggy nodes",
        ),
        with_processes: Differs("starts three processes, without bugs"),
        with_student: Differs("starts your file as three nodes"),
    },
    CommandHelp {
        usage: "timer 2",
        in_virtual_time: Some(
            "time passes until node_2's timer fires: a leader sends heartbeats, any other node requests votes",
        ),
        with_processes: Differs("its timer fires; all others are paused"),
        with_student: Differs("node_2's clock runs until it calls another node"),
    },
    CommandHelp {
        usage: "deliver",
        in_virtual_time: Some("delivers all messages, and then the messages that they cause"),
        with_processes: Same,
        with_student: Same,
    },
    CommandHelp {
        usage: "deliver 1->2",
        in_virtual_time: Some(
            "delivers all messages from node_1 to node_2. 1->2.3 selects only the third, and *->2 all messages to \
             node_2",
        ),
        with_processes: Differs("the same, without 1->2.3"),
        with_student: Same,
    },
    CommandHelp {
        usage: "drop 1->2",
        in_virtual_time: Some("drops these messages"),
        with_processes: Differs("the same, without 1->2.3"),
        with_student: Differs("drops these messages; their callers get an exception"),
    },
    CommandHelp {
        usage: "duplicate 1->2",
        in_virtual_time: Some("these messages will arrive twice"),
        with_processes: Unsupported,
        with_student: Unsupported,
    },
    CommandHelp {
        usage: "append 1 \"SET 5\"",
        in_virtual_time: Some("a client asks node_1 to append this string"),
        with_processes: Same,
        with_student: Same,
    },
    CommandHelp {
        usage: "read 1",
        in_virtual_time: Some(
            "a client asks node_1 for the committed strings. read 1 \"pets\" reads the list of that key",
        ),
        with_processes: Same,
        with_student: Unsupported,
    },
    CommandHelp {
        usage: "put 1 \"pets\" \"cat\"",
        in_virtual_time: Some("a client asks node_1 to replace the list of this key"),
        with_processes: Same,
        with_student: Unsupported,
    },
    CommandHelp {
        usage: "append-to 1 \"pets\" \"dog\"",
        in_virtual_time: Some("a client asks node_1 to add to the list of this key"),
        with_processes: Same,
        with_student: Unsupported,
    },
    CommandHelp {
        usage: "crash 1",
        in_virtual_time: Some("node_1 crashes; its disk is kept"),
        with_processes: Differs("kill -9"),
        with_student: Differs("kill -9; its files are kept"),
    },
    CommandHelp {
        usage: "restart 1",
        in_virtual_time: Some("restarts node_1"),
        with_processes: Same,
        with_student: Differs("restarts node_1 with the current version of your file"),
    },
    CommandHelp {
        usage: "cut 1->2",
        in_virtual_time: Some("blocks all messages from node_1 to node_2"),
        with_processes: Same,
        with_student: Same,
    },
    CommandHelp {
        usage: "partition 1 | 2 3",
        in_virtual_time: Some("blocks all messages between these groups"),
        with_processes: Same,
        with_student: Same,
    },
    CommandHelp {
        usage: "heal",
        in_virtual_time: Some("restores all links. heal 1->2 restores one direction"),
        with_processes: Same,
        with_student: Same,
    },
    CommandHelp {
        usage: "snapshot 1",
        in_virtual_time: Some("node_1 replaces its committed entries with a snapshot"),
        with_processes: Unsupported,
        with_student: Unsupported,
    },
    CommandHelp {
        usage: "run 2s",
        in_virtual_time: Some("time passes: all timers run, and messages arrive instantly"),
        with_processes: Differs("2 seconds pass"),
        with_student: Differs("time passes for all nodes, and messages arrive"),
    },
    CommandHelp {
        usage: "see 2 3: COMMIT \"SET 5\"",
        in_virtual_time: Some("a claim: node_2 and node_3 have each printed a matching line"),
        with_processes: Differs("the same, but waits for the line: it fails after 5 s without a new line"),
        with_student: Differs("a claim about calls and output: see 1: request_vote(1, 2) = True, or see 1: leads"),
    },
    CommandHelp {
        usage: "never 3: LEADER",
        in_virtual_time: Some("a claim: node_3 has printed no matching line so far"),
        with_processes: Same,
        with_student: Differs("the same, for calls and output"),
    },
    CommandHelp {
        usage: "goal 6 see 3: LEADER",
        in_virtual_time: Some(
            "what the player must reach after this line, with the minimum number of moves if you know it",
        ),
        with_processes: Unsupported,
        with_student: Unsupported,
    },
    CommandHelp {
        usage: "vote 1 5 2",
        in_virtual_time: None,
        with_processes: Unsupported,
        with_student: Differs("asks node_1 to vote for node_2 in term 5"),
    },
    CommandHelp {
        usage: "play 2 refuses",
        in_virtual_time: None,
        with_processes: Unsupported,
        with_student: Differs(
            "a stub replaces node_2, and denies every vote. With play 2 votes, the stub grants every vote and accepts \
             every string. With play 2 full, it grants every vote, but rejects every string",
        ),
    },
];
