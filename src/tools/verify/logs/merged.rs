//! Merges the log output of all node processes into one sequence.
//!
//! The input may contain several *runs*: groups of processes that share no data directory and no connection.

use std::collections::BTreeMap;

use super::clusters::Belongs;
use super::ordering::{LogLine, concat_processes, resolve_midnight};
use super::parsed::{FilePlace, Hole};
use super::processes::ProcessLines;
use crate::event::{EventKind, order};
use crate::types::NodeId;

/// The merged contents of the input files.
#[derive(Clone, Debug, Default)]
pub struct Logs {
    /// The file names.
    pub files: Vec<String>,
    /// All lines, with causes before their effects and each process's lines in order.
    pub lines: Vec<LogLine>,
    /// The places where lines are missing or damaged.
    pub holes: Vec<Hole>,
    /// The number of skipped lines that did not come from a node.
    pub skipped: usize,
    /// The number of skipped duplicates.
    pub repeated: usize,
    /// The first place where lines are joined without newlines, and have no marks (checksum tags) at which to split
    /// them.
    pub run_on: Option<FilePlace>,
}

impl Logs {
    pub fn new(processes: Vec<ProcessLines>, memberships: Vec<Belongs>, holes: Vec<Hole>) -> Logs {
        let mut runs: BTreeMap<usize, BTreeMap<NodeId, Vec<(usize, ProcessLines)>>> = BTreeMap::new();
        for (process, Belongs { cluster, run }) in processes.into_iter().zip(memberships) {
            runs.entry(run).or_default().entry(process.node).or_default().push((cluster, process));
        }
        let mut logs = Logs { holes, ..Logs::default() };
        logs.holes.sort_by_key(Hole::place);
        for (run, nodes) in runs {
            let mut streams: Vec<Vec<LogLine>> =
                nodes.into_values().map(|processes| concat_processes(processes, run)).collect();
            resolve_midnight(&mut streams);
            let mut lines = streams.concat();
            order::sort(&mut lines, |line| Some(&line.event));
            logs.lines.append(&mut lines);
        }
        logs
    }

    /// Splits the output into runs, in file order. Two processes are in the same run if they used the same data
    /// directory, or are linked by peer connections. Skipped lines are counted in the first run.
    pub fn split(mut self) -> Vec<Logs> {
        let mut runs: BTreeMap<usize, Vec<LogLine>> = BTreeMap::new();
        for line in std::mem::take(&mut self.lines) {
            runs.entry(line.run).or_default().push(line);
        }
        let to_run = |lines: Vec<LogLine>| {
            let first = lines.iter().map(|line| line.place).min();
            (first, Logs { lines, files: self.files.clone(), ..Logs::default() })
        };
        let mut runs: Vec<_> = runs.into_values().map(to_run).collect();
        runs.sort_by_key(|(first, _)| *first);
        if runs.is_empty() {
            return vec![self];
        }
        let mut runs: Vec<Logs> = runs.into_iter().map(|(_, logs)| logs).collect();
        assign_holes(self.holes, &mut runs);
        (runs[0].skipped, runs[0].repeated) = (self.skipped, self.repeated);
        runs
    }

    /// Returns the nodes that have logged at least one line.
    pub fn nodes(&self) -> Vec<NodeId> {
        let mut nodes: Vec<NodeId> = self.lines.iter().map(|line| line.event.node).collect();
        nodes.sort();
        nodes.dedup();
        nodes
    }

    /// Returns the cluster members that have logged nothing.
    pub fn silent(&self) -> Vec<NodeId> {
        let nodes = self.nodes();
        (1..=self.size().unwrap_or(0)).map(NodeId).filter(|node| !nodes.contains(node)).collect()
    }

    /// Returns the cluster size, if any line shows it.
    pub fn size(&self) -> Option<u64> {
        self.lines.iter().find_map(|line| match line.event.fact {
            EventKind::Start { size, .. }
            | EventKind::VotedForItself { size, .. }
            | EventKind::Received { size, .. }
            | EventKind::Replicated { size, .. } => Some(size),
            _ => None,
        })
    }

    /// Formats `place` like `node_1.log:12`.
    pub fn format_place(&self, place: FilePlace) -> String {
        format!("{}:{}", self.files.get(place.file).map_or("?", String::as_str), place.line)
    }
}

/// Adds each hole to the run of its line. A line that cannot be parsed is in no run. Its hole joins the node's next
/// line in the file if a line is missing before that one, and otherwise the preceding line.
fn assign_holes(holes: Vec<Hole>, runs: &mut [Logs]) {
    let key = |node: NodeId, place: FilePlace| (place.file, node, place);
    let mut lines = BTreeMap::new();
    for (run, logs) in runs.iter().enumerate() {
        lines.extend(logs.lines.iter().map(|line| (key(line.event.node, line.place), (run, line.after_hole))));
    }
    for hole in holes {
        let own = key(hole.node(), hole.place());
        let (previous, next) = (lines.range(..=own).next_back(), lines.range(own..).next());
        let candidates = [next.filter(|(_, (_, after_hole))| *after_hole), previous, next].into_iter().flatten();
        let best = candidates.min_by_key(|((file, node, _), _)| (*file != own.0, *node != own.1));
        runs[best.map_or(0, |(_, (run, _))| *run)].holes.push(hole);
    }
}
