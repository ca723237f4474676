//! How long the client waits for a reply, before it considers the connection broken.
//!
//! A wait is measured in *healthy probes*: status requests that have found the node able to reply (`link.rs`). On a
//! slow network, every attempt could exceed a fixed limit. So like TCP's retransmission timer (RFC 6298 §5.5), the
//! limit grows to twice the longest recent wait: 6 probes, then 12, and so on.

use std::time::Duration;

use super::link::CHECK_INTERVAL;

/// The connection is considered broken once this many probes have found the node healthy, but no reply has arrived.
/// With a fast disk this takes 3 s.
const PROBES_UNTIL_BROKEN: u32 = 6;

/// The same limit for a linearizable read (7 s). It is higher because a leader looks idle while it waits for a round
/// trip to its followers.
const PROBES_UNTIL_BROKEN_READ: u32 = 14;

/// After a slow attempt, these limits grow, but not beyond this cap unless the timeout is long. 22 probes take 11 s, so
/// a request gets all of the 10 s that a node allows for receiving it.
const PROBE_LIMIT_CAP: u32 = 22;

#[derive(Default)]
pub(super) struct ReplyLimit {
    /// The length of the current wait.
    pub healthy_probes: u32,
    /// The longest recent wait, on this or an earlier connection.
    longest_wait: u32,
}

impl ReplyLimit {
    /// Returns whether the node should have replied by now. `timeout` is the time after which the client gives up.
    pub fn is_reached(&self, is_linearizable_read: bool, timeout: Duration) -> bool {
        let normal_limit = if is_linearizable_read { PROBES_UNTIL_BROKEN_READ } else { PROBES_UNTIL_BROKEN };

        let probes_in_half_the_timeout = timeout.div_duration_f32(2 * CHECK_INTERVAL) as u32;
        let cap = PROBE_LIMIT_CAP.max(probes_in_half_the_timeout);
        let raised_limit = (2 * self.longest_wait).min(cap);

        self.healthy_probes >= normal_limit.max(raised_limit)
    }

    /// Call this when data arrives, or a probe makes the client leave the node. A connection that just fails says
    /// nothing about how slow the node is.
    pub fn end_wait(&mut self) {
        self.longest_wait = self.longest_wait.max(self.healthy_probes);
        self.healthy_probes = 0;
    }
}
