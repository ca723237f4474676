//! Runs a student's own node, one unchanged Python file, as three processes, and judges their calls.
//!
//! - In real time, for `client cluster`: `processes` starts the nodes, `lab_network.py` runs in them before the file,
//!   `network` passes on their calls, `output` reads what they print.
//! - In held time, which passes only when a story says so, for `client play` and `client exam`: `world` controls the
//!   nodes, the Python modules in `held/` run in them before the file, `held_output` reads what they print.
//! - For both: `message` reads HTTP, `traceback` an exception. `history` has what has happened, `rules` judges it, and
//!   `page_writer` shows it.

mod held_output;
pub mod history;
mod message;
pub mod network;
pub mod output;
pub mod page_writer;
pub mod processes;
pub mod rules;
pub mod stopwatch;
mod traceback;
pub mod world;

use raft_lab::types::NodeId;

pub const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
