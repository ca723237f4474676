//! Decides when a peer that cannot be reached is reported as `offline`. That happens at most once per outage, and only
//! if the line says something new:
//!
//! - Nodes do not start at exactly the same time, so a peer has a moment to appear.
//! - A peer that is stopped closes the connection, and the line `lost` has already said that.

use std::time::Instant;

use crate::event::Reason;

/// What the log output has said about a peer to which this node has no connection.
#[derive(Clone, Copy)]
pub enum Outage {
    /// Nothing, because this node has just started. The peer is expected by this time.
    Starting {
        until: Instant,
    },
    /// The peer has closed the connection.
    Closed,
    /// The connection is lost, but that does not explain why a new one fails.
    Unexplained,
    Reported,
}

impl Outage {
    /// Returns the outage that begins when a connection ends for this reason.
    pub fn after(reason: &Reason) -> Outage {
        if reason.is_closed_by_peer() { Outage::Closed } else { Outage::Unexplained }
    }

    /// Returns whether to report a failed attempt to connect. `peer_seems_stopped` is false if it has another cause,
    /// such as a wrong answer, or none from a process that accepts the connection.
    pub fn should_report(self, peer_seems_stopped: bool) -> bool {
        match self {
            Outage::Starting { until } => !peer_seems_stopped || Instant::now() >= until,
            Outage::Closed => !peer_seems_stopped,
            Outage::Unexplained => true,
            // Each report would make a node that has lost its data forget again that this peer has told it not to vote
            // (`trust/refusals.rs`).
            Outage::Reported => false,
        }
    }
}
