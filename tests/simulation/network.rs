//! The simulated network between the nodes: cut links, and the loss, duplication and delay of messages.

use std::ops::Range;

use crate::text::random::Random;
use crate::types::NodeId;

use super::profile::{Micros, Profile, between, chance_per_mille, pick};

/// The maximum number of messages in flight on one link. Further messages are dropped, to imitate a full send queue.
const MAX_IN_FLIGHT: usize = 128;

/// The state of all links. A link is one direction between two nodes. Each vector has one element per link, at the
/// position that [`Network::link_index`] returns.
#[derive(Debug)]
pub struct Network {
    size: usize,
    cut: Vec<bool>,
    /// The number of messages in flight on each link.
    pub in_flight: Vec<usize>,
    /// The arrival time of the latest message on each link.
    last_arrival: Vec<Micros>,
    /// Until this time, three in four messages are lost.
    pub heavy_loss_until: Micros,
    /// For each link, a time range and an extra delay. The delay applies to messages that are sent within the range.
    extra_delays: Vec<(Range<Micros>, Micros)>,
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
            extra_delays: vec![(0..0, 0); size * size],
        }
    }

    pub fn link_index(&self, from: NodeId, to: NodeId) -> usize {
        (from.0 as usize - 1) * self.size + to.0 as usize - 1
    }

    pub fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut[self.link_index(from, to)]
    }

    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        let link = self.link_index(from, to);
        self.cut[link] = true;
    }

    /// Adds `extra_delay` to the messages that are sent on one link during `period`. `from` and `to` are zero-based
    /// node indexes.
    pub fn set_extra_delay(&mut self, from: usize, to: usize, period: Range<Micros>, extra_delay: Micros) {
        self.extra_delays[from * self.size + to] = (period, extra_delay);
    }

    /// Cuts the links between each pair of nodes `a` and `b`, unless `is_connected(a, b)` or `is_connected(b, a)` is
    /// true. `a` and `b` are zero-based node indexes.
    pub fn cut_links_except(&mut self, is_connected: impl Fn(usize, usize) -> bool) {
        for a in 0..self.size {
            for b in 0..self.size {
                if a != b && !is_connected(a, b) && !is_connected(b, a) {
                    self.cut[a * self.size + b] = true;
                }
            }
        }
    }

    /// Lists the cut links. For example, `1>2` is the link from node_1 to node_2.
    pub fn describe_cuts(&self) -> String {
        let all_links = (0..self.size).flat_map(|a| (0..self.size).map(move |b| (a, b)));
        let cut = all_links.filter(|(a, b)| self.cut[a * self.size + b]);
        let names: Vec<String> = cut.map(|(a, b)| format!("{}>{}", a + 1, b + 1)).collect();
        names.join(" ")
    }

    pub fn heal(&mut self) {
        self.cut.fill(false);
        self.heavy_loss_until = 0;
        self.extra_delays.fill((0..0, 0));
    }

    /// Decides whether a message is lost, delivered or duplicated. Returns the delays of the original and of the
    /// duplicate. A copy that is not delivered has `None`.
    pub fn delivery_delays(
        &mut self,
        (from, to): (NodeId, NodeId),
        now: Micros,
        profile: &Profile,
        rng: &mut Random,
    ) -> [Option<Micros>; 2] {
        let link = self.link_index(from, to);
        let is_dropped = now < self.heavy_loss_until && rng.below(4) > 0;
        if self.cut[link]
            || is_dropped
            || chance_per_mille(rng, profile.loss_rate)
            || self.in_flight[link] >= MAX_IN_FLIGHT
        {
            return [None; 2];
        }
        let copies = if chance_per_mille(rng, profile.duplicate_rate) { 2 } else { 1 };
        self.in_flight[link] += copies;
        let (period, extra_delay) = &self.extra_delays[link];
        let mut first_delay = random_delay(profile, rng) + if period.contains(&now) { *extra_delay } else { 0 };
        if profile.in_order {
            first_delay = first_delay.max(self.last_arrival[link].saturating_sub(now));
            self.last_arrival[link] = now + first_delay;
        }
        [Some(first_delay), (copies == 2).then(|| random_delay(profile, rng))]
    }
}

/// Returns a random delay for one message. Some messages are stragglers, which may take much longer.
pub fn random_delay(profile: &Profile, rng: &mut Random) -> Micros {
    match chance_per_mille(rng, profile.straggler_rate) {
        true => between(rng, (profile.delay.0, profile.max_straggler_delay.max(profile.delay.1))),
        false => between(rng, profile.delay),
    }
}

/// Splits the nodes into two non-empty groups. Returns, for each node, whether it is in the first group.
pub fn random_partition(size: usize, rng: &mut Random) -> Vec<bool> {
    let mut in_first_group: Vec<bool> = (0..size).map(|_| rng.below(2) == 0).collect();
    let chosen_node = rng.below(size as u64) as usize;
    if in_first_group.iter().all(|flag| *flag == in_first_group[0]) {
        in_first_group[chosen_node] = !in_first_group[chosen_node];
    }
    // In a third of the cases, use a small first group instead: one node in a cluster of three, or two nodes in a
    // larger cluster.
    if size >= 3 && pick(rng, &[false, false, true]) {
        in_first_group =
            (0..size).map(|node| node == chosen_node || node == (chosen_node + 1) % size && size > 3).collect();
    }
    in_first_group
}
