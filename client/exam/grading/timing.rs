//! Lets a check of the autograder wait for elections and heartbeats. Students' nodes do not all use the timing that the
//! course assignment specifies, so fixed time limits would fail correct but slow nodes. The limits here adapt to the
//! timing that the [`Trial`], one run of the nodes, has observed so far. Times are in virtual seconds.

use std::collections::BTreeMap;
use std::ops::Range;

use raft_lab::types::NodeId;

use super::result::CheckError;
use super::trial::Trial;
use crate::exam::student::history::RecordedCall;

/// The minimum time allowed for electing a leader: three times the assignment's longest election timeout.
pub const LEADER_WAIT_SECS: f64 = 30.0;
/// The longest election timeout that the checks tolerate. The assignment specifies 10 s, but longer is not a failure.
const MAX_ELECTION_TIMEOUT_SECS: f64 = 45.0;

// Elections.
impl Trial<'_> {
    /// Waits until there is exactly one leader. Returns `None` on timeout.
    pub fn wait_for_leader(&mut self) -> Result<Option<NodeId>, CheckError> {
        let found = self.wait_with_election_limit(|trial| trial.leaders().len() == 1)?;
        if !found {
            // A node may have won since the last periodic poll, so poll once more.
            self.record_elapsed_time()?;
        }

        let [leader] = self.leaders()[..] else { return Ok(None) };
        Ok(Some(leader))
    }

    /// Waits up to [`Self::leader_wait_secs`] for the condition to hold. Returns false on timeout. The limit is
    /// recomputed every second, because it changes once the nodes' election timeout has been observed.
    pub fn wait_with_election_limit(&mut self, condition: impl Fn(&Trial) -> bool) -> Result<bool, CheckError> {
        let started_at = self.now();
        while !self.wait_until(1.0, &condition)? {
            if self.now() > started_at + self.leader_wait_secs() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the time allowed for electing a leader.
    pub fn leader_wait_secs(&self) -> f64 {
        match self.observed_election_timeout() {
            // Allow three elections.
            Some(timeout) => (3.0 * timeout).clamp(LEADER_WAIT_SECS, 3.0 * MAX_ELECTION_TIMEOUT_SECS),
            // No election has started yet. Allow enough time for the first one to start. The case above then applies.
            None => MAX_ELECTION_TIMEOUT_SECS,
        }
    }

    /// Estimates the nodes' election timeout as the time of the first vote request. In virtual time, each node has its
    /// own clock, so this uses the clock of the candidate.
    pub fn observed_election_timeout(&self) -> Option<f64> {
        let clocks = &self.world.page_writer.clocks;
        let vote_requests = self.vote_requests();
        let local_time = |call: &RecordedCall| call.calling_node().map(|node| clocks.local_time(node, call.at));
        vote_requests.into_iter().filter_map(local_time).min_by(f64::total_cmp)
    }
}

/// Heartbeats that are older than this many seconds are not measured.
const GAP_WINDOW_SECS: f64 = 40.0;
/// The number of latest gaps that [`Trial::longest_observed_gap`] considers.
const RECENT_GAPS: usize = 10;

// Measuring the heartbeats. A *gap* is the time between two consecutive heartbeats to the same follower.
impl Trial<'_> {
    /// Returns the gaps of the last [`GAP_WINDOW_SECS`], oldest first.
    pub fn heartbeat_gaps(&self) -> Vec<f64> {
        let mut gaps = Vec::new();
        let mut last_heartbeat_at = BTreeMap::new();
        for heartbeat in self.calls_since(self.now() - GAP_WINDOW_SECS, RecordedCall::is_heartbeat) {
            let link = (heartbeat.calling_node(), heartbeat.to);
            if let Some(previous_at) = last_heartbeat_at.get(&link) {
                gaps.push(heartbeat.at - previous_at);
            }
            last_heartbeat_at.insert(link, heartbeat.at);
        }
        gaps
    }

    pub fn longest_observed_gap(&self) -> Option<f64> {
        self.heartbeat_gaps().into_iter().rev().take(RECENT_GAPS).reduce(f64::max)
    }
}

/// An append can trigger an early heartbeat, so fewer gaps than this may underestimate the heartbeat interval.
const MIN_RELIABLE_GAPS: usize = 6;
/// The longest heartbeat interval in the assignment's code templates.
const LONGEST_TEMPLATE_INTERVAL: f64 = 5.0;
/// The longest heartbeat interval that the time limits adapt to.
const LONGEST_TOLERATED_INTERVAL: f64 = LEADER_WAIT_SECS / 2.0;

// Time limits. A limit that is too short would fail a correct node, so these methods overestimate the interval.
impl Trial<'_> {
    /// Returns the time that a check allows for the leader's next heartbeat.
    pub fn allowed_heartbeat_interval(&self) -> f64 {
        let mut interval = self.longest_observed_gap().unwrap_or_default();
        if self.heartbeat_gaps().len() < MIN_RELIABLE_GAPS {
            interval = interval.max(LONGEST_TEMPLATE_INTERVAL);
        }
        interval.min(LONGEST_TOLERATED_INTERVAL)
    }

    /// Returns the time that a leader may take to replicate an entry: two heartbeat intervals plus a margin.
    pub fn replication_secs(&self) -> f64 {
        2.0 * self.allowed_heartbeat_interval() + 1.0
    }

    /// Sleeps for [`Self::replication_secs`]. A check must do so before it stops a node after an append, because the
    /// assignment promises that no node stops during replication.
    pub fn sleep_for_two_heartbeats(&mut self) -> Result<(), CheckError> {
        self.sleep(self.replication_secs())
    }
}

/// The heartbeat interval that the assignment specifies.
const SPECIFIED_INTERVAL: f64 = 2.0;
/// The part of a heartbeat interval in which the last round is over, and the next one is not imminent.
const QUIET_PART_OF_INTERVAL: Range<f64> = 0.2..0.6;

// Finding a quiet moment between two *rounds*. A round has one heartbeat per follower. Here an overestimate of the
// interval could select a moment just before the next round.
impl Trial<'_> {
    /// Waits until the leader is between two rounds. Checks call this before they append an entry or stop a node, so
    /// that a race with a heartbeat fails only `mid-round`, the check for that race.
    pub fn wait_until_between_heartbeats(&mut self) -> Result<(), CheckError> {
        // Look at least ten times per heartbeat interval, for at most 10 s.
        for _ in 0..50 {
            if self.is_between_heartbeats() {
                break;
            }
            let interval = self.allowed_heartbeat_interval().min(SPECIFIED_INTERVAL);
            self.sleep(0.1 * interval)?;
        }
        Ok(())
    }

    fn is_between_heartbeats(&self) -> bool {
        // A stopped follower can inflate the measured gap, so assume no more than the assignment's interval.
        let Some(gap) = self.longest_observed_gap() else { return false };
        let interval = gap.min(SPECIFIED_INTERVAL);

        let recent_heartbeats = self.calls_since(self.now() - interval, RecordedCall::is_heartbeat);
        let Some(last_heartbeat) = recent_heartbeats.last() else { return false };
        let quiet_secs = QUIET_PART_OF_INTERVAL.start * interval..QUIET_PART_OF_INTERVAL.end * interval;
        quiet_secs.contains(&(self.now() - last_heartbeat.at))
    }
}
