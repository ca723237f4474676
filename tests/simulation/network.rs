//! The simulated network between the nodes: cut links, and the loss, duplication and delay of messages.
//!
//! This module only decides whether and when a message arrives. `messages.rs` delivers it. A node given as a `usize` is
//! a zero-based index: 0 is node_1.

use std::ops::Range;

use crate::text::random::Random;
use crate::types::NodeId;

use super::node::to_node_index;
use super::profile::{Micros, Profile, between, chance_per_mille};

/// The maximum number of messages in flight on one link. Further messages are dropped, to imitate a full send queue.
const MAX_IN_FLIGHT: usize = 128;

/// The state of all links. Each vector has one element per link, at the position that [`Network::link_index`] returns.
#[derive(Debug)]
pub struct Network {
    /// The number of nodes.
    size: usize,
    cut: Vec<bool>,
    /// The number of messages in flight on each link.
    pub in_flight: Vec<usize>,
    /// The arrival time of the latest message on each link.
    last_arrival: Vec<Micros>,
    /// Until this time, three in four messages are lost.
    pub heavy_loss_until: Micros,
    extra_delays: Vec<ExtraDelay>,
}

/// Delays the messages that are sent on a link during `period`.
#[derive(Clone, Debug, Default)]
struct ExtraDelay {
    period: Range<Micros>,
    delay: Micros,
}

impl Network {
    pub fn new(size: u64) -> Network {
        let size = size as usize;
        Network {
            size,
            cut: vec![false; size * size],
            in_flight: vec![0; size * size],
            last_arrival: vec![0; size * size],
            heavy_loss_until: 0,
            extra_delays: vec![ExtraDelay::default(); size * size],
        }
    }

    pub fn link_index(&self, from: NodeId, to: NodeId) -> usize {
        self.link_between(to_node_index(from), to_node_index(to))
    }

    /// Like `link_index`, for nodes that are given by index.
    fn link_between(&self, from: usize, to: usize) -> usize {
        from * self.size + to
    }

    pub fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut[self.link_index(from, to)]
    }

    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        let link = self.link_index(from, to);
        self.cut[link] = true;
    }

    /// Adds `extra_delay` to the messages that are sent on one link during `period`.
    pub fn set_extra_delay(&mut self, from: usize, to: usize, period: Range<Micros>, extra_delay: Micros) {
        let link = self.link_between(from, to);
        self.extra_delays[link] = ExtraDelay { period, delay: extra_delay };
    }

    /// Cuts the links between each pair of nodes `a` and `b`, unless `is_connected(a, b)` or `is_connected(b, a)` is
    /// true.
    pub fn keep_only_links(&mut self, is_connected: impl Fn(usize, usize) -> bool) {
        for a in 0..self.size {
            for b in 0..self.size {
                if a != b && !is_connected(a, b) && !is_connected(b, a) {
                    let link = self.link_between(a, b);
                    self.cut[link] = true;
                }
            }
        }
    }

    /// Lists the cut links. For example, `1>2` is the link from node_1 to node_2.
    pub fn describe_cuts(&self) -> String {
        let mut names = Vec::new();
        for from in 0..self.size {
            for to in 0..self.size {
                if self.cut[self.link_between(from, to)] {
                    names.push(format!("{}>{}", from + 1, to + 1));
                }
            }
        }
        names.join(" ")
    }

    pub fn heal(&mut self) {
        self.cut.fill(false);
        self.heavy_loss_until = 0;
        self.extra_delays.fill(ExtraDelay::default());
    }

    /// Decides what happens to a message that is sent on `link` now. Returns the delay of each copy that will arrive:
    /// none if the message is lost, and two if it is duplicated. The copies are counted as in flight.
    pub fn delivery_delays(&mut self, link: usize, now: Micros, profile: &Profile, rng: &mut Random) -> Vec<Micros> {
        if self.is_message_lost(link, now, profile, rng) {
            return Vec::new();
        }
        let is_duplicated = chance_per_mille(rng, profile.duplicate_rate);

        let mut delay = random_delay(profile, rng);
        let extra = &self.extra_delays[link];
        if extra.period.contains(&now) {
            delay += extra.delay;
        }
        if profile.in_order {
            // Do not overtake the previous message.
            let arrival_at = self.last_arrival[link].max(now + delay);
            self.last_arrival[link] = arrival_at;
            delay = arrival_at - now;
        }

        let mut delays = vec![delay];
        if is_duplicated {
            // The duplicate gets only an ordinary delay. A profile with `in_order` has no duplicates.
            delays.push(random_delay(profile, rng));
        }
        self.in_flight[link] += delays.len();
        delays
    }

    fn is_message_lost(&self, link: usize, now: Micros, profile: &Profile, rng: &mut Random) -> bool {
        if now < self.heavy_loss_until {
            let gets_through = rng.one_in(4);
            if !gets_through {
                return true;
            }
        }
        self.cut[link] || chance_per_mille(rng, profile.loss_rate) || self.in_flight[link] >= MAX_IN_FLIGHT
    }
}

/// Returns a random delay for one message. Some messages are stragglers, which may take much longer.
pub fn random_delay(profile: &Profile, rng: &mut Random) -> Micros {
    let (min, mut max) = profile.delay;
    if chance_per_mille(rng, profile.straggler_rate) {
        max = max.max(profile.max_straggler_delay);
    }
    between(rng, (min, max))
}

/// Splits the nodes into two non-empty groups. Returns, for each node, whether it is in the first group.
pub fn random_partition(size: usize, rng: &mut Random) -> Vec<bool> {
    // Make all random choices first. Each of the two cases below uses only some of them.
    let mut in_first_group: Vec<bool> = (0..size).map(|_| rng.one_in(2)).collect();
    let chosen_node = rng.below(size as u64) as usize;
    let wants_small_group = size >= 3 && rng.below(3) == 2;

    if wants_small_group {
        // One node in a cluster of three, or two nodes in a larger cluster.
        let next_node = (chosen_node + 1) % size;
        return (0..size).map(|node| node == chosen_node || (size > 3 && node == next_node)).collect();
    }

    let is_one_group_empty = !in_first_group.contains(&true) || !in_first_group.contains(&false);
    if is_one_group_empty {
        in_first_group[chosen_node] = !in_first_group[chosen_node];
    }
    in_first_group
}
