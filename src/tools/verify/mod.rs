//! `client verify`: did the protocol hold in a run? Only the log lines of the nodes decide.
//!
//! [`logs`] reads the lines back, puts them in order by their marks, and judges each run. [`audit`] follows each
//! process and holds its lines against those of all others; `terms` and `cross_checks` are the tables for that.
//! [`property`] names what is judged. If an honest log is accused, add it to `tests/simulation/honest_logs.rs` before
//! you change a rule.

pub mod audit;
mod cross_checks;
mod leader;
pub mod logs;
pub mod property;
mod roles;
mod terms;
