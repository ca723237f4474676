//! Runs a student's unmodified Python file as three nodes, and checks the calls between them.
//!
//! - Real time, for `client cluster`: `processes` starts the nodes, each of which loads `lab_network.py` before the
//!   student's file. `network` relays their calls, and `output` reads their output.
//! - Virtual time, for `client play` and `client exam`: the nodes are *held*, meaning that their time advances only on
//!   a command of a *story* (a script). `world` controls them, each loads the Python modules in `held/` before the
//!   student's file, and `held_output` reads their output.
//! - Both modes: `http_message` parses HTTP, and `traceback` parses exceptions. `history` records the run, `rules`
//!   checks it, and `page_writer` converts it for the web page.

mod held_output;
pub mod history;
mod http_message;
pub mod network;
pub mod output;
pub mod page_writer;
pub mod processes;
pub mod rules;
pub mod stopwatch;
mod traceback;
pub mod world;

use raft_lab::types::NodeId;

pub const ALL_NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
