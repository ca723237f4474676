//! The connection on which a client sends its requests (the *link*), and the test for whether its node is healthy.
//!
//! A silent connection proves nothing, because the node may just be slow. So while a reply is pending, `route.rs`
//! *probes* the node: it requests the node's status on a separate connection. If several probes find the node healthy
//! and the reply has still not arrived, the connection must be broken. `reply_limit.rs` says how many.

use std::time::Duration;

use super::probe::Probed;
use crate::types::Index;
use crate::wire::client::NodeStatus;

/// The interval between probes while a reply is pending. The first probe starts after this much silence.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// An open connection of type `C`, and what the client knows about the node at its other end.
pub(super) struct Link<C> {
    pub(super) connection: C,
    /// The position of the node's address in `Endpoints::all`.
    pub(super) endpoint_index: usize,
    /// The node's status at connection time, or from the latest probe that found it to be the leader.
    pub(super) status: NodeStatus,
    /// Whether the last request was a linearizable read.
    pub(super) is_linearizable_read: bool,
    /// When the node last sent data on this connection, or the client started to wait for it, whichever is later.
    pub(super) silent_since: Duration,
    /// Whether part of a reply has arrived.
    pub(super) is_receiving: bool,
    /// The node's last log index when a probe last found it healthy.
    last_index_when_healthy: Index,
}

impl<C> Link<C> {
    /// Reuses the connection of a successful probe.
    pub(super) fn new(endpoint_index: usize, probed: Probed<C>, now: Duration) -> Link<C> {
        Link {
            connection: probed.connection,
            endpoint_index,
            last_index_when_healthy: probed.status.last.index,
            status: probed.status,
            is_linearizable_read: false,
            silent_since: now,
            is_receiving: false,
        }
    }

    /// Returns the time from which the node's silence calls for probes.
    pub(super) fn overdue_at(&self) -> Duration {
        self.silent_since + CHECK_INTERVAL
    }

    /// Records a successful probe of the connected node, and returns whether the node is healthy.
    pub(super) fn record_probe(&mut self, probed: &Probed<C>) -> bool {
        let status = &probed.status;
        if status.leads() {
            // The node may have been re-elected since the connection was opened.
            self.status = status.clone();
        }

        // The node does not count as healthy if it has a reason for the delay: a long disk sync, or entries that the
        // leader already had at an earlier probe and has still not applied. The request may be among those.
        let is_in_long_sync = probed.syncing.is_some_and(|sync_time| sync_time >= CHECK_INTERVAL);
        let has_backlog = status.leads() && status.applied < self.last_index_when_healthy;
        if is_in_long_sync || has_backlog {
            return false;
        }

        self.last_index_when_healthy = status.last.index;
        true
    }
}
