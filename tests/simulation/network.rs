//! The links between the nodes: which are cut, and when a message arrives, if it does.

use std::ops::Range;

use crate::text::random::Random;
use crate::types::NodeId;

use super::profile::{Micros, Profile, between, chance, pick};

/// The most messages under way from one node to another; a sender's queue drops the rest.
const MAX_IN_FLIGHT: usize = 128;

/// The links, each direction separately.
#[derive(Debug)]
pub struct Network {
    size: usize,
    cut: Vec<bool>,
    pub in_flight: Vec<usize>,
    /// When the last message of each link arrives.
    last_arrival: Vec<Micros>,
    /// Until when most messages are lost.
    pub heavy_loss_until: Micros,
    /// For each link: the time in which messages take longer, and by how much.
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

    pub fn link(&self, from: NodeId, to: NodeId) -> usize {
        (from.0 as usize - 1) * self.size + to.0 as usize - 1
    }

    pub fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut[self.link(from, to)]
    }

    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        let link = self.link(from, to);
        self.cut[link] = true;
    }

    /// Messages from one node to another take longer in this time.
    pub fn add_delay(&mut self, from: usize, to: usize, period: Range<Micros>, extra_delay: Micros) {
        self.extra_delays[from * self.size + to] = (period, extra_delay);
    }

    /// Cuts both directions between any two nodes that may not hear each other.
    pub fn keep_links(&mut self, is_connected: impl Fn(usize, usize) -> bool) {
        for a in 0..self.size {
            for b in 0..self.size {
                if a != b && !is_connected(a, b) && !is_connected(b, a) {
                    self.cut[a * self.size + b] = true;
                }
            }
        }
    }

    /// The cut links, in words.
    pub fn describe_cuts(&self) -> String {
        let all = (0..self.size).flat_map(|a| (0..self.size).map(move |b| (a, b)));
        let cut = all.filter(|(a, b)| self.cut[a * self.size + b]);
        let names: Vec<String> = cut.map(|(a, b)| format!("{}>{}", a + 1, b + 1)).collect();
        names.join(" ")
    }

    pub fn heal(&mut self) {
        self.cut.fill(false);
        self.heavy_loss_until = 0;
        self.extra_delays.fill((0..0, 0));
    }

    /// The delay of each copy of a message: no copy, one or two.
    pub fn delivery_delays(
        &mut self,
        (from, to): (NodeId, NodeId),
        now: Micros,
        profile: &Profile,
        rng: &mut Random,
    ) -> [Option<Micros>; 2] {
        let link = self.link(from, to);
        let is_dropped = now < self.heavy_loss_until && rng.below(4) > 0;
        if self.cut[link] || is_dropped || chance(rng, profile.loss_rate) || self.in_flight[link] >= MAX_IN_FLIGHT {
            return [None; 2];
        }
        let copies = if chance(rng, profile.duplicate_rate) { 2 } else { 1 };
        self.in_flight[link] += copies;
        let (period, extra_delay) = &self.extra_delays[link];
        let mut first = delay(profile, rng) + if period.contains(&now) { *extra_delay } else { 0 };
        if profile.in_order {
            first = first.max(self.last_arrival[link].saturating_sub(now));
            self.last_arrival[link] = now + first;
        }
        [Some(first), (copies == 2).then(|| delay(profile, rng))]
    }
}

/// How long one message takes.
pub fn delay(profile: &Profile, rng: &mut Random) -> Micros {
    match chance(rng, profile.straggler_rate) {
        true => between(rng, (profile.delay.0, profile.max_straggler_delay.max(profile.delay.1))),
        false => between(rng, profile.delay),
    }
}

/// Two groups at random, neither empty: for each node, whether it is in the first group.
pub fn random_partition(size: usize, rng: &mut Random) -> Vec<bool> {
    let mut in_first_group: Vec<bool> = (0..size).map(|_| rng.below(2) == 0).collect();
    let chosen = rng.below(size as u64) as usize;
    if in_first_group.iter().all(|flag| *flag == in_first_group[0]) {
        in_first_group[chosen] = !in_first_group[chosen];
    }
    // Now and then the classic: the smallest minority with the leader in it.
    if size >= 3 && pick(rng, &[false, false, true]) {
        in_first_group = (0..size).map(|node| node == chosen || node == (chosen + 1) % size && size > 3).collect();
    }
    in_first_group
}
