//! Checks the log output of a running cluster incrementally, processing each line once as it arrives.
//!
//! The web page uses this to show a current verdict. An [`Audit`] finds the violations. This file passes the lines to
//! it, as long as they are intact and in order. It can tell from their marks. Line 1 has the type START.
//!
//! An audit grows with each line, so two overlapping audits take turns. With a `window` of 100 lines:
//!
//! ```text
//! line          1        101      201      301
//! first audit   |-----------------|
//! second audit           |-----------------|
//! third audit                     |-----------------|
//! ```
//!
//! The older of the two gives the verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::clusters::Clusters;
use super::parsed::MarkInfo;
use super::placement::MIN_LINES_WITHOUT_START;
use super::verdict::{Verdict, Verdicts};
use crate::event::mark::RunId;
use crate::event::{Event, EventKind};
use crate::tools::verify::audit::Audit;
use crate::tools::verify::property::Property;
use crate::types::NodeId;

/// An incremental checker for live log output. It can only confirm that all properties hold. After a violation or an
/// unexpected line, the caller must run the full check, [`check_properties`](super::check_properties), on the complete
/// output.
#[derive(Debug, Default)]
pub struct LiveChecker {
    /// The number of lines between the beginnings of two audits.
    window: usize,
    /// The audit that gives the verdict.
    audit: Audit,
    /// The number of lines that `audit` has observed.
    line_count: usize,
    /// Begins `window` lines after `audit`, and replaces it after another `window` lines.
    next_audit: Audit,

    /// Tracks whether all processes belong to one cluster. One audit cannot check the lines of several clusters.
    clusters: Clusters,
    /// The current process of each node.
    running: BTreeMap<NodeId, RunningProcess>,
    /// The processes that have exited, as (node, process ID).
    exited: BTreeSet<(NodeId, RunId)>,

    /// Set for good by a violation or an unexpected line.
    needs_full_check: bool,
}

#[derive(Debug)]
struct RunningProcess {
    /// The process ID that the marks of its lines yield.
    id: RunId,
    /// The process's index in [`Clusters`].
    index_in_clusters: usize,
    /// The sequence number of the last line.
    last_number: u64,
    /// The number of lines received.
    line_count: usize,
    /// Whether the process is known to be real: its START line or [`MIN_LINES_WITHOUT_START`] lines have arrived. Until
    /// then, its ID may come from an altered line, whose mark decodes to a random ID.
    is_confirmed: bool,
}

impl LiveChecker {
    /// Creates a checker whose verdict covers, in a long run, the latest `window` to `2 * window` lines.
    pub fn new(window: usize) -> LiveChecker {
        LiveChecker { window, ..LiveChecker::default() }
    }

    /// Returns the number of lines that the verdict covers.
    pub fn covered_line_count(&self) -> usize {
        self.line_count
    }

    /// Checks the next line, given as its text (including the mark) and the parsed event.
    pub fn observe(&mut self, text: &str, event: &Arc<Event>) {
        let is_expected = self.track_process(text, event);
        if !is_expected {
            self.needs_full_check = true;
        }

        if self.needs_full_check {
            // The audits are of no further use, so free their memory.
            self.audit = Audit::default();
            self.next_audit = Audit::default();
            return;
        }

        let violations = self.audit.observe(event);
        self.needs_full_check = !violations.is_empty();
        self.line_count += 1;

        if self.line_count > self.window {
            self.next_audit.observe(event);
        }
        if self.line_count == 2 * self.window {
            self.audit = std::mem::take(&mut self.next_audit);
            self.line_count = self.window;
        }
    }

    /// Records the line in its process, and tells the audits about any restart or gap before it. Returns whether the
    /// line is expected: it has a mark, and either continues the node's current process or begins a new one.
    fn track_process(&mut self, text: &str, event: &Event) -> bool {
        let Some(mark) = MarkInfo::of_line(text) else { return false };
        let node = event.node;

        // Another process ID means that the node has restarted, or that this line is altered. In the latter case, the
        // new process is never confirmed.
        if let Some(previous) = self.running.get(&node)
            && previous.id != mark.process_id
        {
            if !previous.is_confirmed {
                return false;
            }
            self.exited.insert((node, previous.id));
            self.running.remove(&node);
        }

        let is_new_process = !self.running.contains_key(&node);
        let process = self.running.entry(node).or_insert_with(|| RunningProcess {
            id: mark.process_id,
            index_in_clusters: self.clusters.add_process(),
            last_number: 0,
            line_count: 0,
            is_confirmed: mark.is_start,
        });

        let is_out_of_order = mark.number <= process.last_number;
        let has_exited = self.exited.contains(&(node, mark.process_id));
        if is_out_of_order || has_exited {
            return false;
        }

        // An audit notices a new process by itself only if it sees the START line.
        let is_start_line_missing = is_new_process && !matches!(event.kind, EventKind::Start { .. });
        let are_lines_missing = mark.number > process.last_number + 1;
        for audit in [&mut self.audit, &mut self.next_audit] {
            if is_start_line_missing {
                audit.end_process(node);
            } else if are_lines_missing {
                audit.record_gap(node);
            }
        }

        process.record_line(mark.number);
        self.clusters.observe(process.index_in_clusters, event);
        true
    }

    /// Returns the verdicts so far if all properties hold, or `None` if the complete output must be checked.
    pub fn verdicts(&mut self) -> Option<Verdicts> {
        let are_all_confirmed = self.running.values().all(|process| process.is_confirmed);
        if self.needs_full_check || !are_all_confirmed || !self.clusters.is_single_cluster() {
            return None;
        }

        // Some violations only show when the lines of all processes are compared. This does not end the audit.
        let final_violations = self.audit.finish();
        if !final_violations.is_empty() {
            return None;
        }

        let mut verdicts = BTreeMap::new();
        for property in Property::ALL {
            let check_count = self.audit.times_checked(property);
            verdicts.insert(property, Verdict::without_violation(check_count));
        }
        Some(Verdicts { verdicts })
    }
}

impl RunningProcess {
    fn record_line(&mut self, number: u64) {
        self.last_number = number;
        self.line_count += 1;
        if self.line_count >= MIN_LINES_WITHOUT_START {
            self.is_confirmed = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::mark::Mark;
    use crate::test_util::case_count;
    use crate::text::random::Random;
    use crate::tools::verify::logs::strip::strip;
    use crate::tools::verify::logs::{LogReader, check_properties};

    const CORRECT_LOGS: [&str; 6] = [
        include_str!("../../../../tests/nodes/logs/lab.log"),
        include_str!("../../../../tests/nodes/logs/loopback.log"),
        include_str!("../../../../tests/nodes/logs/five-nodes.log"),
        include_str!("../../../../tests/nodes/logs/snapshots.log"),
        include_str!("../../../../tests/nodes/logs/readmitted.log"),
        include_str!("../../../../tests/nodes/logs/old-disk-put-back.log"),
    ];
    const FAULTY_LOGS: [&str; 5] = [
        include_str!("../../../../client/wrong/forgotten-vote.log"),
        include_str!("../../../../client/wrong/lost-entry.log"),
        include_str!("../../../../client/wrong/minority-leader.log"),
        include_str!("../../../../client/wrong/old-entries.log"),
        include_str!("../../../../client/wrong/two-votes.log"),
    ];

    /// Parses `log` into lines and their events, in file order.
    fn read(log: &str) -> Vec<(String, Arc<Event>)> {
        let event = |line: &str| Some((strip(line).into_owned(), Arc::new(Event::read(Mark::strip(&strip(line)))?)));
        log.lines().filter_map(event).collect()
    }

    /// Delays the lines of one random node, preserving each node's own order.
    fn delay_one_node(lines: &[(String, Arc<Event>)], random: &mut Random) -> Vec<(String, Arc<Event>)> {
        let (node, delay) = (NodeId(1 + random.below(3)), random.below(40) as usize);
        let mut numbered: Vec<_> = lines.iter().cloned().enumerate().collect();
        numbered.sort_by_key(|(number, (_, event))| if event.node == node { number + delay } else { *number });
        numbered.into_iter().map(|(_, line)| line).collect()
    }

    /// For any contiguous slice of a log, a live verdict must equal that of [`check_properties`].
    #[test]
    fn live_verdict_matches_full_check() {
        let (mut conclusive_runs, mut correct_runs) = (0, 0);
        for seed in 0..case_count(60) {
            let random = &mut Random::from_seed(seed);
            let is_correct = random.below(2) == 0;
            let logs = if is_correct { &CORRECT_LOGS[..] } else { &FAULTY_LOGS };
            let log = read(logs[random.below(logs.len() as u64) as usize]);
            let (is_delayed, is_from_start) = (random.below(4) == 0, random.below(4) > 0);
            let lines = if is_delayed { delay_one_node(&log, random) } else { log };
            let first = if is_from_start { 0 } else { random.below(lines.len() as u64) as usize };
            let end = first + 1 + random.below((lines.len() - first) as u64) as usize;
            let (mut live, mut full) = (LiveChecker::new(usize::MAX / 2), LogReader::new());
            lines[first..end].iter().for_each(|(text, event)| live.observe(text, event));
            let text: String = lines[first..end].iter().map(|(text, _)| format!("{text}\n")).collect();
            full.read("log", text.as_bytes()).unwrap();
            let judgement = live.verdicts();
            if let Some(judgement) = &judgement {
                let full = check_properties(&full.finish());
                assert_eq!(judgement.verdicts, full.verdicts, "seed {seed}: lines {first} to {end}");
            }
            // A node with a new data directory cannot be assigned to the cluster until it has connected to a peer.
            // Count only the slices that are long enough for that.
            if is_correct && is_from_start && !is_delayed && end > 40 {
                correct_runs += 1;
                conclusive_runs += usize::from(judgement.is_some());
            }
        }
        assert!(
            correct_runs > 10 && conclusive_runs * 10 > correct_runs * 9,
            "only {conclusive_runs} of {correct_runs} correct runs had a live verdict"
        );
    }

    /// Discarding old lines must not cause false violations.
    #[test]
    fn memory_is_bounded_in_long_runs() {
        for log in CORRECT_LOGS {
            let mut live = LiveChecker::new(50);
            for (text, event) in read(log) {
                live.observe(&text, &event);
                assert!(live.covered_line_count() < 100 && !live.needs_full_check, "{text}");
            }
            assert!(live.verdicts().is_some());
        }
    }
}
