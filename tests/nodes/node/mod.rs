//! Tests the `node` program: its settings, timers, log output, injected faults, XML-RPC and handling of bad input.

mod bad_input;
mod deadlines;
mod faults;
pub mod lab_client;
mod log_lines;
mod settings;
mod timers;
mod wrong_peers;
