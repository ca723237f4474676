//! The help for the commands of a story. `client/play.md` has the same table, and a test compares the two.

use Support::{Differs, Same, Unsupported};

/// An example of a command, and what it does with each kind of node.
pub struct CommandHelp {
    pub usage: &'static str,
    /// `None`: virtual nodes do not have this command.
    pub in_virtual_time: Option<&'static str>,
    pub with_processes: Support,
    pub with_student: Support,
}

/// What a command does with other nodes than the virtual ones.
#[derive(Clone, Copy)]
pub enum Support {
    /// The same as in virtual time.
    Same,
    Differs(&'static str),
    Unsupported,
}

impl CommandHelp {
    /// What the command does with a student's nodes. `None`: they do not have it.
    pub fn for_student(&self) -> Option<&'static str> {
        match self.with_student {
            Same => self.in_virtual_time,
            Differs(text) => Some(text),
            Unsupported => None,
        }
    }
}

pub const COMMANDS: [CommandHelp; 21] = [
    CommandHelp {
        usage: "lab 3",
        in_virtual_time: Some(
            "three nodes start. After it you can write pre-vote=off, for the paper's plain protocol, and bug=1 to bug=7, for wrong nodes",
        ),
        with_processes: Differs("three processes start, without bugs"),
        with_student: Differs("your file starts as three nodes"),
    },
    CommandHelp {
        usage: "timer 2",
        in_virtual_time: Some(
            "time passes until the timer of node_2 fires: a leader sends heartbeats, any other node wants votes",
        ),
        with_processes: Differs("its timer fires; all others stand still"),
        with_student: Differs("the time of node_2 passes until it calls another node"),
    },
    CommandHelp {
        usage: "deliver",
        in_virtual_time: Some("all messages arrive, and then the messages that they cause"),
        with_processes: Same,
        with_student: Same,
    },
    CommandHelp {
        usage: "deliver 1->2",
        in_virtual_time: Some(
            "all messages from node_1 to node_2 arrive. 1->2.3 is only the third of them, and *->2 is everything for node_2",
        ),
        with_processes: Differs("the same, without 1->2.3"),
        with_student: Same,
    },
    CommandHelp {
        usage: "drop 1->2",
        in_virtual_time: Some("these messages are lost. The leader's next message brings lost entries again"),
        with_processes: Differs("the same, without 1->2.3"),
        with_student: Differs("these messages are lost, and their callers get an exception"),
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
            "a client asks node_1 for the committed strings. read 1 \"pets\" asks for the list of this key",
        ),
        with_processes: Same,
        with_student: Unsupported,
    },
    CommandHelp {
        usage: "put 1 \"pets\" \"cat\"",
        in_virtual_time: Some("a client asks node_1 to give this key a new list. append-to adds to its list"),
        with_processes: Same,
        with_student: Unsupported,
    },
    CommandHelp {
        usage: "crash 1",
        in_virtual_time: Some("node_1 dies; its disk stays"),
        with_processes: Differs("kill -9"),
        with_student: Differs("kill -9; its files stay"),
    },
    CommandHelp {
        usage: "restart 1",
        in_virtual_time: Some("node_1 starts again"),
        with_processes: Same,
        with_student: Differs("node_1 starts, with your file as it is now"),
    },
    CommandHelp {
        usage: "cut 1->2",
        in_virtual_time: Some("nothing passes from node_1 to node_2 any more"),
        with_processes: Same,
        with_student: Same,
    },
    CommandHelp {
        usage: "partition 1 | 2 3",
        in_virtual_time: Some("nothing passes between these parts"),
        with_processes: Same,
        with_student: Same,
    },
    CommandHelp {
        usage: "heal",
        in_virtual_time: Some("everything passes again. heal 1->2 heals one direction"),
        with_processes: Same,
        with_student: Same,
    },
    CommandHelp {
        usage: "snapshot 1",
        in_virtual_time: Some("node_1 replaces its committed entries by a snapshot"),
        with_processes: Unsupported,
        with_student: Unsupported,
    },
    CommandHelp {
        usage: "run 2s",
        in_virtual_time: Some("time passes: all timers run, and messages take no time"),
        with_processes: Differs("2 seconds pass"),
        with_student: Differs("time passes for all nodes, and messages arrive"),
    },
    CommandHelp {
        usage: "see 2 3: COMMIT \"SET 5\"",
        in_virtual_time: Some("a claim: node_2 and node_3 have each printed such a line"),
        with_processes: Differs("the same. The line may still come: it fails after 5 s without news"),
        with_student: Differs("a claim about its calls and prints: see 1: request_vote(1, 2) = True, or see 1: leads"),
    },
    CommandHelp {
        usage: "never 3: LEADER",
        in_virtual_time: Some("a claim: until now node_3 has printed no such line"),
        with_processes: Same,
        with_student: Differs("the same about calls and prints"),
    },
    CommandHelp {
        usage: "goal 6 see 3: LEADER",
        in_virtual_time: Some(
            "what the reader must reach after this line, and the fewest moves for it, if you know them",
        ),
        with_processes: Unsupported,
        with_student: Unsupported,
    },
    CommandHelp {
        usage: "vote 1 5 2",
        in_virtual_time: None,
        with_processes: Unsupported,
        with_student: Differs("somebody asks node_1 for its vote in term 5, for node_2"),
    },
    CommandHelp {
        usage: "play 2 refuses",
        in_virtual_time: None,
        with_processes: Unsupported,
        with_student: Differs(
            "the story itself plays node_2, which refuses its vote. With play 2 votes it grants it; with play 2 full it does so, too, and refuses each string",
        ),
    },
];
