//! Checks the specification of the extension for lost disks, and compares it with the real code. Read `spec.rs` first.
//!
//! The tests:
//!
//! - `exhaustive.rs`: no state within the bounds breaks an invariant.
//! - `counterexamples.rs`: without a rule that safety needs, some state does. The real `Raft` refuses those moves.
//! - `walks.rs`: after random moves, the real `Raft` is in the same state as the specification.
//!
//! They use:
//!
//! - `search.rs`, `bounds.rs` and `reductions.rs` to search, and `prefix.rs` to start near a counterexample;
//! - `real.rs` to make a move on real nodes, and `comparison.rs` to compare the results;
//! - `words.rs` to print moves, and `collections.rs` to store states compactly.
//!
//! The rules `ReplyOnlyToSameDisk` and `NoMessageAfterNewerHello` are in the transport, outside `Raft`, and so outside
//! the comparison. `src/node/peers/tests.rs` tests them on real sockets. The small part of the first rule that is in
//! `Raft` needs two messages in one step, so the transcript `replaced-candidate.txt` tests it.

mod bounds;
#[path = "../test_util/cases.rs"]
mod cases;
mod collections;
mod comparison;
mod counterexamples;
mod exhaustive;
mod prefix;
mod real;
mod reductions;
mod search;
mod spec;
mod walks;
mod words;
