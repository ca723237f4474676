//! A *probe* opens a connection to an endpoint, and requests the node's status. This file decides when the next probe
//! of an endpoint starts, and how long it may take.
//!
//! The probes of one endpoint can overlap. A probe that takes long may have lost its connection, so another one starts.
//! It may also just be slow, so it keeps running. For example, on a network that needs 5 s for a probe:
//!
//! ```text
//! 0 s   probe 1 starts, with a timeout of 3 s
//! 3 s   probe 1 times out; probe 2 starts, with twice that timeout
//! 6 s   probe 2 is still running; probe 3 starts
//! 8 s   probe 2 succeeds
//! ```
//!
//! This file does no I/O. The caller runs each [`Probe`], and a point in time is a `Duration` on the caller's clock.

use std::time::Duration;

use crate::wire::client::NodeStatus;

/// The initial timeout for connecting to a node and receiving its `status`. A frozen node accepts the connection, but
/// never replies.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The upper bound for the timeout of later attempts. It also limits the overlap: a frozen node gets a new probe every
/// 3 s, so about 60 / 3 = 20 are in flight at once.
const MAX_ATTEMPT_TIMEOUT: Duration = Duration::from_mins(1);

/// Returns the timeout for the next attempt to reach a node, if the previous attempt took `latency`.
pub fn next_attempt_timeout(latency: Duration) -> Duration {
    (2 * latency).clamp(PROBE_TIMEOUT, MAX_ATTEMPT_TIMEOUT)
}

/// An instruction to connect to an address and request the node's status.
#[derive(Clone, Debug)]
pub struct Probe {
    pub address: String,
    pub(super) timeout: Duration,
    pub(super) started_at: Duration,
    /// The position of the endpoint in the client's list.
    pub(super) endpoint: usize,
    /// Probes are numbered from 1, in the order in which they start.
    pub(super) id: u64,
}

impl Probe {
    pub fn timeout(&self) -> Duration {
        self.timeout
    }
}

/// The result of a successful probe, including its connection of type `C`, which is still open.
pub struct ProbeReply<C> {
    pub connection: C,
    pub status: NodeStatus,
}

impl<C> ProbeReply<C> {
    /// Returns how long the node's current disk sync has been running, or zero if the node reports none.
    pub(super) fn sync_time(&self) -> Duration {
        self.status.syncing.unwrap_or_default()
    }
}

/// The timing of one endpoint's probes.
#[derive(Default)]
pub(super) struct ProbeSchedule {
    /// The start time of the newest probe. `None` makes the next probe due immediately.
    pub(super) last_started_at: Option<Duration>,
    /// The id of the newest probe, while it is in flight.
    pub(super) in_flight: Option<u64>,
    /// The probes up to this id (inclusive) are outdated: the client no longer wants their results.
    pub(super) outdated_up_to: u64,
    /// The duration of the last completed probe.
    pub(super) latency: Duration,
}

impl ProbeSchedule {
    /// Returns when the next probe is due, if probes normally start every `interval`.
    pub(super) fn next_due_at(&self, interval: Duration) -> Duration {
        let Some(last_started_at) = self.last_started_at else { return Duration::ZERO };

        let delay = if self.in_flight.is_some() { PROBE_TIMEOUT } else { interval };
        last_started_at + delay
    }

    /// Returns the timeout for a probe that is due now.
    pub(super) fn next_timeout(&self) -> Duration {
        // If the previous probe is still in flight, it has already taken `PROBE_TIMEOUT`.
        let latency = if self.in_flight.is_some() { self.latency.max(PROBE_TIMEOUT) } else { self.latency };
        next_attempt_timeout(latency)
    }

    /// Records that `probe` has ended, which makes all older probes outdated.
    pub(super) fn record_end(&mut self, now: Duration, probe: &Probe) {
        if self.in_flight == Some(probe.id) {
            self.in_flight = None;
        }
        self.outdated_up_to = probe.id;
        self.latency = now.saturating_sub(probe.started_at);
    }

    /// Returns whether the last completed probe took less than the initial timeout.
    pub(super) fn was_quick(&self) -> bool {
        self.latency < PROBE_TIMEOUT
    }
}
