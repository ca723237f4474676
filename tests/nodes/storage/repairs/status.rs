//! Reads the output of `client status`, and checks it as step 1 of "A lost disk" does.

use std::collections::{BTreeMap, BTreeSet};

pub struct Status {
    /// The leader that each node names, by the node's number. A node that names none is left out.
    leaders: BTreeMap<usize, String>,
    warnings: Vec<String>,
    size: usize,
}

impl Status {
    pub fn parse(output: &str, size: usize) -> Status {
        let mut lines = output.lines().skip(1);

        let mut leaders = BTreeMap::new();
        for (node, row) in (1..=size).zip(&mut lines) {
            let leader = row.split_whitespace().nth(3).unwrap_or_default();
            if leader.starts_with("node_") {
                leaders.insert(node, leader.to_owned());
            }
        }

        // After a burst of writes, one line reports the load.
        let warnings = lines.filter(|line| !line.contains(" entries/s, ")).map(str::to_owned).collect();
        Status { leaders, warnings, size }
    }

    pub fn is_healthy_except(&self, suspects: &[usize]) -> bool {
        let other_nodes = (1..=self.size).filter(|node| !suspects.contains(node));
        let leaders = BTreeSet::from_iter(other_nodes.map(|node| self.leaders.get(&node)));
        let name_same_leader = leaders.len() == 1 && !leaders.contains(&None);

        let is_allowed = |warning: &String| {
            suspects.iter().any(|node| warning.starts_with(&format!("node_{node} has a new disk and is not trusted")))
        };
        name_same_leader && self.warnings.iter().all(is_allowed)
    }
}
