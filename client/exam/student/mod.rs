//! Runs a student's unmodified Python file as three nodes, and checks the calls between them. There are two modes.
//!
//! `client cluster` runs the nodes in real time:
//! - `processes` starts the nodes. Each node loads `lab_network.py` before the student's file.
//! - `network` relays the nodes' calls, and `output` reads their output.
//! - `stopwatch` measures the time since the start.
//!
//! `client play` and `client exam` run the nodes in virtual time, which advances only when a script commands it:
//! - `world` controls the nodes. Each node loads the Python package `held` before the student's file. It
//!   holds the node's threads and clocks until the script lets them go on.
//! - `virtual_time_output` reads the nodes' output.
//! - `node_clocks` converts the recorded times to each node's own clock.
//!
//! Both modes use the remaining modules:
//! - `source` reads the student's file, `http_message` parses HTTP, and `traceback` parses Python exceptions.
//! - `history` records the run, `rules` checks it, and `page_writer` converts it for the web page.

pub mod history;
mod http_message;
pub mod network;
mod node_clocks;
pub mod output;
pub mod page_writer;
pub mod processes;
pub mod rules;
pub mod source;
pub mod stopwatch;
pub mod traceback;
mod virtual_time_output;
pub mod world;

use raft_lab::types::NodeId;

pub const ALL_NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
