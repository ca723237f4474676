//! The verdict on each property, with the lines that contradict each other.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::run::Logs;
use super::turn::LogLine;
use crate::event::{Event, Fact};
use crate::tools::verify::audit::Audit;
use crate::tools::verify::property::{Property, Violation};

/// The verdict on one property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Nothing contradicts it; how often there was something to judge it by.
    Holds(u64),
    /// The logs show nothing that it could be judged by.
    NotSeen,
    /// A line contradicts it that may not be as a node wrote it.
    Unjudged(Broken),
    Broken(Broken),
}

/// The first contradiction. Lines are given by their index in [`Logs::lines`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    pub why: String,
    pub line: usize,
    /// The line that it contradicts, if one line alone does not show it.
    pub earlier: Option<usize>,
    /// How many contradictions follow.
    pub more: usize,
}

/// The verdicts on all properties.
#[derive(Debug)]
pub struct Judgement {
    pub verdicts: BTreeMap<Property, Verdict>,
}

impl Judgement {
    /// Nothing is contradicted.
    pub fn holds(&self) -> bool {
        !self.verdicts.values().any(|verdict| matches!(verdict, Verdict::Broken(_)))
    }

    /// The properties that only doubtful lines contradict, each with the first contradiction.
    pub fn unjudged(&self) -> impl Iterator<Item = (Property, &Broken)> {
        self.verdicts.iter().filter_map(|(property, verdict)| match verdict {
            Verdict::Unjudged(broken) => Some((*property, broken)),
            _ => None,
        })
    }
}

/// The first violation of each property, how many there are of it, and how often it was judged.
#[derive(Default)]
struct Found {
    violations: BTreeMap<Property, (Violation, usize)>,
    judged: BTreeMap<Property, u64>,
}

/// Judges the lines with a right mark. A contradiction that needs other lines breaks no property: it is
/// [`Verdict::Unjudged`].
pub fn judge(logs: &Logs) -> Judgement {
    let all_sure = logs.lines.iter().all(|line| line.is_sure);
    let sure = audit(logs.lines.iter().filter(|line| line.is_sure));
    let mut all = if all_sure { Found::default() } else { audit(logs.lines.iter()) };
    let judged = if all_sure { &sure.judged } else { &all.judged };
    let mut violations = sure.violations;
    let number = |event: &Arc<Event>| logs.lines.iter().position(|line| Arc::ptr_eq(&line.event, event));
    let broken = |(Violation { earlier, event, why, .. }, more): (Violation, usize)| Broken {
        why,
        line: number(&event).unwrap_or(0),
        earlier: earlier.as_ref().and_then(number),
        more,
    };
    let mut verdict = |property: &Property| {
        if let Some(found) = violations.remove(property) {
            return Verdict::Broken(broken(found));
        }
        if let Some(found) = all.violations.remove(property) {
            return Verdict::Unjudged(broken(found));
        }
        judged.get(property).filter(|times| **times > 0).map_or(Verdict::NotSeen, |times| Verdict::Holds(*times))
    };
    Judgement { verdicts: Property::ALL.iter().map(|property| (*property, verdict(property))).collect() }
}

/// Audits each cluster alone: only lines of one cluster can contradict each other.
fn audit<'a>(lines: impl Iterator<Item = &'a LogLine>) -> Found {
    let mut audits: BTreeMap<usize, Audit> = BTreeMap::new();
    let mut found = Found::default();
    let mut keep = |violations: Vec<Violation>| {
        for violation in violations {
            found.violations.entry(violation.property).and_modify(|(_, more)| *more += 1).or_insert((violation, 0));
        }
    };
    for line in lines {
        let audit = audits.entry(line.cluster).or_default();
        if line.is_first && !matches!(line.event.fact, Fact::Start { .. }) {
            audit.end_process(line.event.node);
        } else if line.after_hole {
            audit.missed(line.event.node);
        }
        keep(audit.observe(&line.event));
    }
    for audit in audits.values_mut() {
        keep(audit.finish());
    }
    for (property, audit) in
        Property::ALL.into_iter().flat_map(|property| audits.values().map(move |audit| (property, audit)))
    {
        *found.judged.entry(property).or_default() += audit.judged(property);
    }
    found
}
