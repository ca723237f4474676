//! The client's request logic: node selection, retries and exactly-once writes. This module does no I/O: `client/net`
//! drives it with sockets and a clock, and `tests/simulation` with simulated ones.
//!
//! Finding a node:
//!
//! - [`route`]: which node to contact, how long to wait, and when to resend.
//! - [`endpoints`]: the state of each node address.
//! - `probe`: a status request to one address, and its timing.
//! - `selection`: selects the leader, or the best node for a read that needs no leader.
//! - `own_cluster`: keeps requests for the leader away from the nodes of another cluster.
//! - `link`: the connection to the selected node, and the test for whether it is broken.
//! - [`no_answer`]: the error for a request that a node did not answer or did not execute.
//!
//! Client operations, which produce requests and interpret the replies:
//!
//! - [`exchange`]: the trait `Exchange`, which every operation implements.
//! - [`changes`]: sends a queue of writes, so that each is applied exactly once. [`change`] defines a single write.
//! - `loss_check`: checks that the cluster still has a write that it has committed.
//! - [`idempotent`]: sends one idempotent request, such as a read.
//! - `log_reader`: reads the log page by page.
//!
//! # Retries
//!
//! - While a reply is pending, the client polls the status of all nodes twice per second.
//! - It resends a write or a linearizable read only if
//!   - the leader rejects it,
//!   - the connection closes,
//!   - another node becomes the leader of a newer term, or
//!   - the leader looks healthy for 3 s without answering. That time is 7 s for a linearizable read, and grows with
//!     further attempts. A leader that waits for its disk does not look healthy, so it gets no duplicates.
//! - Each write has a session id and a sequence number, which a retry reuses. A retry may add a second log entry, but
//!   the nodes apply only the first. [`changes`] explains what happens if the session has expired, or the cluster was
//!   restored from a backup.
//!
//! # Command-line options
//!
//! - `--stale` reads a node's own copy of the data. It moves to another node if one is not ready, busy or silent, and
//!   skips a node whose log conflicts with the leader's.
//! - `log --follow --stale` moves to the node that has applied the most entries after a second without new strings.
//! - `--node` names one node, and never uses another.
//! - `append - --resume` continues an interrupted command. `client/commands/append/resume.rs` lists what it checks.
//!
//! # Timeouts
//!
//! - A command gives up after `--timeout` without progress. Time does not count while a reply is arriving, or while the
//!   client is suspended (Ctrl-Z) or waits for its own input or output (`| less`).
//! - The first attempt to reach a node may take 3 s, and each further one twice as long as the last, up to a minute. So
//!   a slow network or name server only delays a command. The commands `bench` and `scenario` measure time, so they
//!   need a fast network.
//! - A frozen node accepts connections, but never replies. It must not hold up `status`, the commands that inject
//!   faults, or a read of a node's own copy over HTTP. Once another node has answered, these wait only for a tenth of
//!   the timeout, or for the first attempt if that is longer.
//! - A node must receive each request within 10 s (`LINE_TIMEOUT` in `src/node/limits.rs`), whatever the timeout. A
//!   string of 64 KiB therefore needs a bandwidth of at least 7 kB/s.

pub mod change;
pub mod changes;
pub mod endpoints;
pub mod exchange;
pub mod idempotent;
mod link;
#[doc(hidden)]
pub mod log_reader;
mod loss_check;
pub mod no_answer;
mod own_cluster;
mod probe;
pub mod route;
mod selection;

#[cfg(test)]
mod tests;
