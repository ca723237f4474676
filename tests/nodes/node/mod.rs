//! Tests the `node` program: its settings, threads, timers, log output, injected faults, XML-RPC and bad input.

mod bad_input;
mod deadlines;
mod faults;
pub mod lab_client;
mod log_lines;
mod peer_lines;
mod settings;
#[cfg(target_os = "linux")]
mod threads;
mod timers;
mod wrong_peers;
