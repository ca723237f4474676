//! Converts the times in the history of a run to each node's own clock.
//!
//! In virtual time, each of a student's nodes has its own clock. The history orders the events of all nodes on one
//! shared clock, the *history time*. A *sample* records both times for one event. In real time there are no samples,
//! and the times stay unchanged. All times are in seconds.

use std::collections::BTreeMap;

use raft_lab::types::NodeId;

/// The web page identifies a line by its time and text, so the displayed times of a node must be distinct.
const MIN_DISPLAYED_GAP: f64 = 0.001;

#[derive(Default)]
pub struct NodeClocks {
    /// The samples of each node, oldest first.
    samples: BTreeMap<NodeId, Vec<ClockSample>>,
}

struct ClockSample {
    /// The history time.
    at: f64,
    /// The time on the node's own clock.
    local: f64,
    /// The time shown on the page: `local`, but at least [`MIN_DISPLAYED_GAP`] after the node's previous sample.
    displayed: f64,
}

impl NodeClocks {
    /// Records that the node's own clock showed `local` at the history time `at`.
    pub fn add_sample(&mut self, node: NodeId, at: f64, local: f64) {
        let samples = self.samples.entry(node).or_default();
        let displayed = match samples.last() {
            Some(last) => local.max(last.displayed + MIN_DISPLAYED_GAP),
            None => local,
        };
        samples.push(ClockSample { at, local, displayed });
    }

    pub fn has_samples(&self) -> bool {
        !self.samples.is_empty()
    }

    /// Returns what the node's own clock showed at its last sample up to the history time `at`. The result is exact if
    /// `at` is the time of one of the node's events.
    pub fn local_time(&self, node: NodeId, at: f64) -> f64 {
        self.latest_sample(node, at).map_or(at, |sample| sample.local)
    }

    /// Like [`NodeClocks::local_time`], but returns the time that the web page shows.
    pub fn displayed_time(&self, node: NodeId, at: f64) -> f64 {
        self.latest_sample(node, at).map_or(at, |sample| sample.displayed)
    }

    /// Returns the node's last sample that is not later than `at`.
    fn latest_sample(&self, node: NodeId, at: f64) -> Option<&ClockSample> {
        let samples = self.samples.get(&node)?;
        let count = samples.partition_point(|sample| sample.at <= at);
        samples[..count].last()
    }
}
