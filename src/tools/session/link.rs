//! The connection on which a client sends its requests (the *link*), and the test for whether it is broken.
//!
//! A silent connection proves nothing, because the node may just be slow. So while a reply is pending, `route.rs`
//! probes the node on a separate connection. If several probes find the node healthy and the reply has still not
//! arrived, the connection must be broken.

use std::time::Duration;

use super::probe::ProbeReply;
use crate::types::Index;
use crate::wire::client::NodeStatus;

/// The interval between probes while a reply is pending. The first probe starts after this much silence.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The connection is considered broken once this many probes have found the node healthy, but no reply has arrived.
/// With a fast disk this takes 3 s.
const PROBES_UNTIL_BROKEN: u32 = 6;

/// The same limit for a linearizable read (7 s). It is higher because a leader looks idle while it waits for a round
/// trip to its followers.
const PROBES_UNTIL_BROKEN_READ: u32 = 14;

/// After a slow attempt, these limits grow, but not beyond this cap unless the timeout is long. 22 probes take 11 s, so
/// a request gets all of the 10 s that a node allows for receiving it.
const PROBE_LIMIT_CAP: u32 = 22;

/// An open connection of type `C`, and what the client knows about the node at its other end.
pub(super) struct Link<C> {
    pub(super) connection: C,
    /// The position of the node's address in `Endpoints::all`.
    pub(super) endpoint_index: usize,
    /// The node's status at connection time, or from the latest probe that found it to be the leader.
    pub(super) status: NodeStatus,
    /// The time before which the link is not given up merely to confirm its cluster.
    pub(super) keep_until: Duration,
    /// Whether the last request was a linearizable read.
    pub(super) is_linearizable_read: bool,
    /// Whether part of a reply has arrived.
    pub(super) is_receiving: bool,
    /// The number of probes that have found the node healthy since it last sent data on this connection.
    pub(super) healthy_probes: u32,
    /// The node's last log index when a probe last found it healthy.
    last_index_when_healthy: Index,
}

impl<C> Link<C> {
    /// Reuses the connection of a successful probe.
    pub(super) fn new(endpoint_index: usize, probe_reply: ProbeReply<C>, keep_until: Duration) -> Link<C> {
        Link {
            connection: probe_reply.connection,
            endpoint_index,
            last_index_when_healthy: probe_reply.status.last.index,
            status: probe_reply.status,
            keep_until,
            is_linearizable_read: false,
            is_receiving: false,
            healthy_probes: 0,
        }
    }

    /// Records a successful probe of the connected node.
    pub(super) fn record_probe(&mut self, probe_reply: &ProbeReply<C>) {
        let status = &probe_reply.status;
        if status.leads() {
            // The node may have been re-elected since the connection was opened.
            self.status = status.clone();
        }

        // The node does not count as healthy if it has a reason for the delay: a long disk sync, or entries that the
        // leader already had at an earlier probe and has still not applied. The request may be among those.
        let is_in_long_sync = probe_reply.sync_time() >= CHECK_INTERVAL;
        let has_backlog = status.leads() && status.applied < self.last_index_when_healthy;
        if is_in_long_sync || has_backlog {
            return;
        }

        self.healthy_probes += 1;
        self.last_index_when_healthy = status.last.index;
    }

    /// Returns whether the node should have replied by now.
    ///
    /// `peak_healthy_probes` is the highest `healthy_probes` of a recent attempt, on this or an earlier connection.
    /// `timeout` is the time after which the client gives up altogether.
    pub(super) fn is_broken(&self, peak_healthy_probes: u32, timeout: Duration) -> bool {
        let normal_limit = if self.is_linearizable_read { PROBES_UNTIL_BROKEN_READ } else { PROBES_UNTIL_BROKEN };

        // On a slow network, every attempt could exceed a fixed limit. So allow twice as many probes as the slowest
        // recent attempt took (6, then 12, and so on), up to a cap.
        let probes_in_half_the_timeout = timeout.div_duration_f32(2 * CHECK_INTERVAL) as u32;
        let cap = PROBE_LIMIT_CAP.max(probes_in_half_the_timeout);
        let raised_limit = (2 * peak_healthy_probes).min(cap);

        self.healthy_probes >= normal_limit.max(raised_limit)
    }
}
