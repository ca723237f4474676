//! Implements `client verify`, which checks Raft's properties against the nodes' log output alone.
//!
//! [`logs`] parses the lines, orders them by their marks, and returns a verdict for each run. [`audit`] tracks the
//! state of each process and compares its lines with those of the others, using the tables in `terms` and
//! `cross_checks`. [`property`] lists the checked properties.
//!
//! If a correct log is reported as a violation, add it to `tests/simulation/honest_logs.rs` before changing a rule.

pub mod audit;
mod cross_checks;
mod leader;
pub mod logs;
pub mod property;
mod roles;
mod terms;
