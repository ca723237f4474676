//! Runs a story (a text script for a cluster) on real nodes, for `client scenario`, `client split-vote` and the *Split
//! vote* button of the web UI.
//!
//! `script` parses the story, and `interpreter` executes it. `nodes` starts the nodes or connects to them. `harness`
//! collects their log lines, injects faults and waits for conditions. `narrator` prints the progress. `split` generates
//! the story for a split vote.

pub mod harness;
pub mod interpreter;
pub mod narrator;
pub mod nodes;
pub mod script;
pub mod split;
