//! Tests the commands of `client/commands`. `tests/nodes/exam.rs` tests the exam, and `tests/nodes/server.rs` tests
//! `client web`.

mod bench;
mod cluster;
mod columns;
mod fault;
mod first_day;
mod keys;
mod play;
mod quoted;
mod resume;
mod scenario;
#[cfg(unix)] // pseudo-terminals
mod terminal;
mod verify;
mod written;
