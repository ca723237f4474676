//! Implements `client verify`, which checks Raft's properties against the nodes' log output alone.
//!
//! [`logs`] parses the lines, puts them in order, and returns a verdict on each property. [`audit`] does the checking:
//! it tracks the state of each node process, and compares that process's lines with those of the others, using the
//! tables in `terms` and `cross_checks`. [`property`] lists the checked properties.
//!
//! Pre-votes are not checked like votes: they are not binding, so a node may grant several. A process that printed
//! nothing cannot be checked at all.
//!
//! Each check has a row in `tests/nodes/commands/verify_checks.txt`. If the output of a correct cluster is reported as
//! a violation, add it to `tests/simulation/correct_logs.rs` before changing a check.

pub mod audit;
mod cross_checks;
mod leader;
pub mod logs;
pub mod property;
mod restarts;
mod roles;
mod terms;
