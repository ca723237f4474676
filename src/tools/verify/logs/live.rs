//! The verdict on a run that goes on: each line is judged once, when it comes.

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

/// Judges lines that come as the nodes print them. It only ever says that all properties hold: if a line contradicts
/// another one, or is not as expected, [`judge`](super::judge()) must look at the whole log.
#[derive(Debug, Default)]
pub struct LiveJudge {
    audit: Audit,
    /// How many lines `audit` has taken.
    lines: usize,
    /// In a long run, a new line is compared with at least this many earlier lines, and with fewer than twice as many.
    most: usize,
    /// It replaces `audit` when that has taken `2 * most` lines, so the memory does not grow with the run.
    next: Audit,
    clusters: Clusters,
    /// The process that each node runs.
    running: BTreeMap<NodeId, Running>,
    ended: BTreeSet<(NodeId, Life)>,
    /// The whole log must be judged.
    in_doubt: bool,
}

#[derive(Debug)]
struct Running {
    life: Life,
    /// Its number in [`Clusters`].
    process: usize,
    /// The number of its last line.
    last: u64,
    /// How many of its lines have come.
    lines: usize,
    /// Its START line has come, or [`FEW`] other lines: too many to be changed lines.
    is_sure: bool,
}

impl LiveJudge {
    pub fn new(most: usize) -> LiveJudge {
        LiveJudge { most, ..LiveJudge::default() }
    }

    /// How many lines the verdict is about.
    pub fn lines(&self) -> usize {
        self.lines
    }

    /// Takes the next line: its text with the mark, and what it says.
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

    /// Is it a later line of its node's process, or the first one of a new process?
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

    /// The verdict on the lines so far, if all properties hold. `None`: the whole log must be judged.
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

    /// The lines with their events, in the order in which they came.
    fn read(log: &str) -> Vec<(String, Arc<Event>)> {
        let event = |line: &str| Some((strip(line).into_owned(), Arc::new(Event::read(Mark::strip(&strip(line)))?)));
        log.lines().filter_map(event).collect()
    }

    /// Each node's lines come in their order, but those of one node later than they should.
    fn late(lines: &[(String, Arc<Event>)], random: &mut Random) -> Vec<(String, Arc<Event>)> {
        let (node, by) = (NodeId(1 + random.below(3)), random.below(40) as usize);
        let mut numbered: Vec<_> = lines.iter().cloned().enumerate().collect();
        numbered.sort_by_key(|(number, (_, event))| if event.node == node { number + by } else { *number });
        numbered.into_iter().map(|(_, line)| line).collect()
    }

    /// Wherever a log is cut, at its beginning and at its end: a live verdict is the same as that of [`judge`].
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
            // Until a new disk has met the others, nobody knows that it is of this cluster.
            if is_honest && is_whole && !is_late && end > 40 {
                honest += 1;
                alone += usize::from(judgement.is_some());
            }
        }
        assert!(honest > 10 && alone * 10 > honest * 9, "it has judged {alone} of {honest} honest runs alone");
    }

    /// It forgets old lines, and accuses nobody for that.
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
