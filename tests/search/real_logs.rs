//! Compares the verdicts of `judge`, the checker of `client play` and `client verify`, with the nodes' real logs.
//!
//! The checker sees only what the nodes print. If no line is missing, it must still report Log Matching, State Machine
//! Safety and Leader Completeness exactly if the real logs violate them. That is hardest after a term with two leaders.

use std::collections::{BTreeMap, BTreeSet};

use crate::event::EntryText;
use crate::play::{Inspector, LineContent, Story, judge, story};
use crate::raft::Raft;
use crate::test_util::{case_count, quick_or_long};
use crate::text::random::Random;
use crate::types::{EntryId, Role, Term};
use crate::verify::property::Property;

const PROPERTIES: [Property; 3] = [Property::LogMatching, Property::StateMachineSafety, Property::LeaderCompleteness];

/// The beginnings of the stories. Each elects two leaders in one term, with another bug.
const OPENINGS: [&str; 4] = [
    "lab 3 pre-vote=off bug=1; timer 1; timer 2; deliver 1->3; deliver 3->1; deliver 2->3.1; deliver 3->2",
    "lab 3 pre-vote=off bug=2; timer 1; timer 2",
    "lab 3 pre-vote=off bug=4; timer 1; deliver 1->2; crash 2; restart 2; timer 3; deliver 2->1; deliver 3->2; \
     deliver 2->3",
    // These two leaders start their term at different indexes.
    "lab 3 pre-vote=off bug=6; timer 1; deliver 1->2; duplicate 2->1; deliver 2->1.1; timer 3; timer 3; \
     deliver 3->1.2; timer 1; deliver 2->1.1; timer 3; deliver 3->2.3; deliver 2->3",
];

type Log = Vec<(EntryId, EntryText)>;

/// Every log that a node has had during a story.
#[derive(Default)]
struct RealLogs {
    stored: Vec<Log>,
    /// The committed part of a log, and the term that its node was in.
    committed: Vec<(Term, Log)>,
    /// A leader's term, and its log at its election.
    elected: Vec<(Term, Log)>,
}

fn push_new<T: PartialEq>(items: &mut Vec<T>, item: T) {
    if !items.contains(&item) {
        items.push(item);
    }
}

impl RealLogs {
    fn observe(&mut self, raft: &Raft) {
        let entries = raft.log().range(1, raft.log().last().index);
        let log: Log = entries.map(|entry| (entry.id, EntryText::of(&entry.command))).collect();
        let term = raft.current_term();

        if raft.role() == Role::Leader {
            let older_entries = log.iter().filter(|(id, _)| id.term < term);
            push_new(&mut self.elected, (term, older_entries.cloned().collect()));
        }
        push_new(&mut self.committed, (term, log[..raft.commit_index() as usize].to_vec()));
        push_new(&mut self.stored, log);
    }

    fn violated_properties(&self) -> BTreeSet<Property> {
        let mut violated = BTreeSet::new();

        let mut prefix_by_id = BTreeMap::new();
        for log in &self.stored {
            for (position, (id, _)) in log.iter().enumerate() {
                let prefix = &log[..=position];
                if *prefix_by_id.entry(id).or_insert(prefix) != prefix {
                    violated.insert(Property::LogMatching);
                }
            }
        }

        for (commit_term, committed) in &self.committed {
            if self.committed.iter().any(|(_, other)| !other.starts_with(committed) && !committed.starts_with(other)) {
                violated.insert(Property::StateMachineSafety);
            }
            if self.elected.iter().any(|(term, log)| term > commit_term && !log.starts_with(committed)) {
                violated.insert(Property::LeaderCompleteness);
            }
        }
        violated
    }
}

/// Returns a few commands, which may be impossible now. Each is a single move, so that no state goes unobserved.
fn random_commands(random: &mut Random) -> String {
    let node = 1 + random.below(3);
    let peer = 1 + (node + random.below(2)) % 3;
    match random.below(10) {
        0 | 1 => format!("timer {node}\n"),
        2 => format!("crash {node}\nrestart {node}\n"),
        3 => format!("append {node} \"é{}\"\n", random.below(100)),
        4 => format!("put {node} \"k\" \"\\u{{202e}}{}\"\n", random.below(100)),
        5 | 6 => format!("deliver {node}->{peer}.{}\n", 1 + random.below(3)),
        // A commit needs several round trips.
        _ => format!("deliver {node}->{peer}.1\ndeliver {peer}->{node}.1\n").repeat(4),
    }
}

/// Returns a story that continues an opening at random, and the properties that the real logs violate in it.
fn random_story(seed: u64) -> (String, BTreeSet<Property>) {
    let mut random = Random::from_seed(seed);
    let mut commands = OPENINGS[seed as usize % OPENINGS.len()].replace("; ", "\n") + "\n";
    for _ in 0..10 + random.below(40) {
        commands += &random_commands(&mut random);
    }
    let parsed = Story::parse(&commands);
    assert_eq!(parsed.error, None);

    let mut cluster = Inspector::default();
    let mut real_logs = RealLogs::default();
    let mut text = String::new();
    for line in parsed.lines {
        if cluster.execute(&line.instruction).is_err() {
            continue;
        }

        text += &format!("{}\n", line.text);
        for raft in cluster.nodes().filter_map(|(raft, _)| raft) {
            real_logs.observe(raft);
        }
    }
    (text, real_logs.violated_properties())
}

#[test]
fn verdicts_agree_with_the_real_logs() {
    let mut violation_counts = BTreeMap::new();
    for seed in 0..case_count(quick_or_long(80, 200)) {
        let (text, violated) = random_story(seed);
        let played = story(&text);
        assert_eq!(played.error, None, "seed {seed}");

        for property in PROPERTIES {
            let events = played.lines.iter().filter_map(|line| match &line.content {
                LineContent::Node(event) => Some(event),
                _ => None,
            });
            let report = judge::first_violation(property, events.enumerate());

            let is_violated = violated.contains(&property);
            assert_eq!(report.is_some(), is_violated, "seed {seed}, {property}: {report:?}\n{text}");
            *violation_counts.entry(property).or_insert(0) += u64::from(is_violated);
        }
    }
    assert!(violation_counts.values().all(|count| *count >= 5), "too few violations: {violation_counts:?}");
}
