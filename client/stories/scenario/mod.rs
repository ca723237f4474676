//! Runs a story on node processes instead of in the simulator. A story is a script of commands and assertions. `client
//! scenario`, `client split-vote` and the web UI's *Split vote* button use this module.
//!
//! `runnable_story` validates the story, and `interpreter` executes it. `nodes` starts the nodes or connects to them.
//! `harness` collects their log lines, injects faults and waits for conditions. `narrator` prints the progress. `split`
//! generates the story for a split vote.

pub mod harness;
pub mod interpreter;
pub mod narrator;
pub mod nodes;
pub mod runnable_story;
pub mod split;
