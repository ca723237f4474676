//! Runs a story (`src/tools/play/mod.rs`) on node processes instead of in the simulator. `client scenario`,
//! `client split-vote` and the web UI's *Split vote* button use this module.
//!
//! Begin with `interpreter`, which executes a story line by line.

// Parsing and executing a story.
pub mod interpreter;
pub mod runnable_story;

// The interpreter's parts.
mod claims;
mod faults;
mod renumber;
mod requests;
mod timers;

// Controlling the nodes, collecting their log lines, and printing the progress.
mod fault_connections;
pub mod harness;
pub mod narrator;
pub mod nodes;
mod received_lines;

// Forcing a split vote with a generated story.
pub mod split_vote;
mod split_vote_plan;
