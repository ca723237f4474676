//! Checks a running cluster incrementally, processing each line once as it arrives.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::item::Marked;
use super::judge::{Judgement, Verdict};
use super::processes::FEW;
use super::runs::Clusters;
use crate::event::mark::{Life, Mark};
use crate::event::{Event, Fact};
use crate::tools::verify::audit::Audit;
use crate::tools::verify::property::Property;
use crate::types::NodeId;

/// An incremental checker for live log output. It can only confirm that all properties hold. After a violation or an
/// unexpected line, the caller must run [`judge`](super::judge()) on the complete output.
#[derive(Debug, Default)]
pub struct LiveJudge {
    audit: Audit,
    /// The number of lines that `audit` has observed.
    lines: usize,
    /// In a long run, each new line is compared with between `window` and `2 * window` earlier lines.
    most: usize,
    /// Replaces `audit` after `2 * window` lines, which bounds memory use.
    next: Audit,
    clusters: Clusters,
    /// The current process of each node.
    running: BTreeMap<NodeId, Running>,
    ended: BTreeSet<(NodeId, Life)>,
    in_doubt: bool,
}

#[derive(Debug)]
struct Running {
    life: Life,
    /// The process's index in [`Clusters`].
    process: usize,
    /// The sequence number of the last line.
    last: u64,
    /// The number of lines received.
    lines: usize,
    /// Whether the START line or [`MIN_LINES_WITHOUT_START`] lines have arrived, which rules out altered marks.
    is_sure: bool,
}

impl LiveJudge {
    pub fn new(most: usize) -> LiveJudge {
        LiveJudge { most, ..LiveJudge::default() }
    }

    /// Returns the number of lines that the verdict covers.
    pub fn lines(&self) -> usize {
        self.lines
    }

    /// Checks the next line, given as its text (including the mark) and the parsed event.
    pub fn take(&mut self, text: &str, event: &Arc<Event>) {
        let mark = Mark::split(text).map(|(text, mark)| Marked::new(text, mark));
        self.in_doubt |= !mark.is_some_and(|mark| self.follows(mark, event));
        if self.in_doubt {
            (self.audit, self.next) = Default::default();
            return;
        }
        self.in_doubt = !self.audit.observe(event).is_empty();
        self.lines += 1;
        if self.lines > self.most {
            self.next.observe(event);
        }
        if self.lines == 2 * self.most {
            (self.audit, self.lines) = (std::mem::take(&mut self.next), self.most);
        }
    }

    /// Updates the node's current process. Returns `false` unless the line continues that process or begins a new one.
    fn follows(&mut self, mark: Marked, event: &Event) -> bool {
        let node = event.node;
        if let Some(Running { life, is_sure, .. }) = self.running.get(&node)
            && *life != mark.life
        {
            if !is_sure {
                return false;
            }
            self.ended.insert((node, *life));
            self.running.remove(&node);
        }
        let is_new = !self.running.contains_key(&node);
        let running = self.running.entry(node).or_insert_with(|| {
            let process = self.clusters.add_process();
            Running { life: mark.life, process, last: 0, lines: 0, is_sure: mark.starts }
        });
        if mark.number <= running.last || self.ended.contains(&(node, mark.life)) {
            return false;
        }
        for audit in [&mut self.audit, &mut self.next] {
            if is_new && !matches!(event.fact, Fact::Start { .. }) {
                audit.end_process(node);
            } else if mark.number > running.last + 1 {
                audit.missed(node);
            }
        }
        running.last = mark.number;
        running.lines += 1;
        running.is_sure |= running.lines >= FEW;
        self.clusters.observe(running.process, event);
        true
    }

    /// Returns the verdicts so far if all properties hold, or `None` if the complete output must be checked.
    pub fn judgement(&mut self) -> Option<Judgement> {
        let is_plain = !self.in_doubt && self.running.values().all(|running| running.is_sure);
        if !is_plain || !self.clusters.are_one() || !self.audit.finish().is_empty() {
            return None;
        }
        let verdict = |property| match self.audit.judged(property) {
            0 => Verdict::NotSeen,
            times => Verdict::Holds(times),
        };
        Some(Judgement { verdicts: Property::ALL.map(|property| (property, verdict(property))).into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::effort::cases;
    use crate::text::random::Random;
    use crate::tools::verify::logs::strip::strip;
    use crate::tools::verify::logs::{LogReader, judge};

    const HONEST: [&str; 6] = [
        include_str!("../../../../tests/nodes/logs/lab.log"),
        include_str!("../../../../tests/nodes/logs/loopback.log"),
        include_str!("../../../../tests/nodes/logs/five-nodes.log"),
        include_str!("../../../../tests/nodes/logs/snapshots.log"),
        include_str!("../../../../tests/nodes/logs/readmitted.log"),
        include_str!("../../../../tests/nodes/logs/old-disk-put-back.log"),
    ];
    const WRONG: [&str; 5] = [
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
    fn late(lines: &[(String, Arc<Event>)], random: &mut Random) -> Vec<(String, Arc<Event>)> {
        let (node, by) = (NodeId(1 + random.below(3)), random.below(40) as usize);
        let mut numbered: Vec<_> = lines.iter().cloned().enumerate().collect();
        numbered.sort_by_key(|(number, (_, event))| if event.node == node { number + by } else { *number });
        numbered.into_iter().map(|(_, line)| line).collect()
    }

    /// For any contiguous slice of a log, a live verdict must equal that of [`judge`].
    #[test]
    fn it_says_what_the_judge_of_the_whole_log_says() {
        let (mut alone, mut honest) = (0, 0);
        for seed in 0..cases(60) {
            let random = &mut Random::from_seed(seed);
            let is_honest = random.below(2) == 0;
            let logs = if is_honest { &HONEST[..] } else { &WRONG };
            let log = read(logs[random.below(logs.len() as u64) as usize]);
            let (is_late, is_whole) = (random.below(4) == 0, random.below(4) > 0);
            let lines = if is_late { late(&log, random) } else { log };
            let first = if is_whole { 0 } else { random.below(lines.len() as u64) as usize };
            let end = first + 1 + random.below((lines.len() - first) as u64) as usize;
            let (mut live, mut whole) = (LiveJudge::new(usize::MAX / 2), LogReader::new());
            lines[first..end].iter().for_each(|(text, event)| live.take(text, event));
            let text: String = lines[first..end].iter().map(|(text, _)| format!("{text}\n")).collect();
            whole.read("log", text.as_bytes()).unwrap();
            let judgement = live.judgement();
            if let Some(judgement) = &judgement {
                let whole = judge(&whole.finish());
                assert_eq!(judgement.verdicts, whole.verdicts, "seed {seed}: lines {first} to {end}");
            }
            // A new disk cannot be assigned to the cluster until it has connected to a peer.
            if is_honest && is_whole && !is_late && end > 40 {
                honest += 1;
                alone += usize::from(judgement.is_some());
            }
        }
        assert!(honest > 10 && alone * 10 > honest * 9, "it has judged {alone} of {honest} honest runs alone");
    }

    /// Discarding old lines must not cause false violations.
    #[test]
    fn a_long_run_needs_no_more_memory() {
        for log in HONEST {
            let mut live = LiveJudge::new(50);
            for (text, event) in read(log) {
                live.take(&text, &event);
                assert!(live.lines() < 100 && !live.in_doubt, "{text}");
            }
            assert!(live.judgement().is_some());
        }
    }
}
