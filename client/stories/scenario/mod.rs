//! Plays a story with real nodes, for `client scenario`, `client split-vote` and the page's button *Split vote*.
//!
//! `script` reads the story, and `interpreter` carries out its lines. `cast` starts the nodes. `stage` collects their
//! log lines, sends faults and waits. `narrator` prints what happens. `split` writes the story of a split vote.

pub mod cast;
pub mod interpreter;
pub mod narrator;
pub mod script;
pub mod split;
pub mod stage;
