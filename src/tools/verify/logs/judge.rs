//! Checks the complete log output of a cluster, and returns a verdict for each Raft property.
//!
//! A line is *verified* if it ends with a valid checksum tag, called a mark. An `Audit` finds the violations in the
//! lines of one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::merged::Logs;
use super::ordering::LogLine;
use crate::event::{Event, EventKind};
use crate::tools::verify::audit::Audit;
use crate::tools::verify::property::{Property, Violation};

/// The verdict on one property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No violation was found. Contains the number of checks.
    Holds(u64),
    /// The log output contains no event that the property applies to.
    NotSeen,
    /// Inconclusive: a violation was found, but it depends on an unverified line, which may have been edited.
    Unjudged(Broken),
    /// The property is violated.
    Broken(Broken),
}

/// The first violation of a property. `line` and `earlier` are indexes into [`Logs::lines`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// The explanation for the user.
    pub why: String,
    pub line: usize,
    /// The line that `line` contradicts, or `None` if `line` is a violation by itself.
    pub earlier: Option<usize>,
    /// The number of further violations.
    pub more: usize,
}

/// The verdicts on all properties.
#[derive(Debug)]
pub struct Verdicts {
    pub verdicts: BTreeMap<Property, Verdict>,
}

impl Verdicts {
    /// Returns whether no property is proven to be violated ([`Verdict::Broken`]).
    pub fn holds(&self) -> bool {
        !self.verdicts.values().any(|verdict| matches!(verdict, Verdict::Broken(_)))
    }

    /// Returns the properties with an inconclusive verdict ([`Verdict::Unjudged`]), each with its first violation.
    pub fn inconclusive(&self) -> impl Iterator<Item = (Property, &Broken)> {
        self.verdicts.iter().filter_map(|(property, verdict)| match verdict {
            Verdict::Unjudged(broken) => Some((*property, broken)),
            _ => None,
        })
    }
}

/// The audit results for each property.
#[derive(Default)]
struct Findings {
    /// The first violation, and the number of further ones.
    violations: BTreeMap<Property, (Violation, usize)>,
    check_counts: BTreeMap<Property, u64>,
}

/// Checks all properties. Only verified lines can prove a violation. A violation that depends on an unverified line is
/// reported as [`Verdict::Unjudged`].
pub fn check_properties(logs: &Logs) -> Verdicts {
    // `is_sure` is true for a verified line.
    let all_verified = logs.lines.iter().all(|line| line.is_sure);
    let verified_findings = audit(&logs.lines, |line| line.is_sure);
    let mut all_findings = if all_verified { Findings::default() } else { audit(&logs.lines, |_| true) };
    let check_counts = if all_verified { &verified_findings.check_counts } else { &all_findings.check_counts };
    let mut violations = verified_findings.violations;
    let index_of = |event: &Arc<Event>| logs.lines.iter().position(|line| Arc::ptr_eq(&line.event, event));
    let to_broken = |(Violation { earlier, event, why, .. }, more): (Violation, usize)| Broken {
        why,
        line: index_of(&event).unwrap_or(0),
        earlier: earlier.as_ref().and_then(index_of),
        more,
    };
    let mut verdict = |property: &Property| {
        if let Some(found) = violations.remove(property) {
            return Verdict::Broken(to_broken(found));
        }
        if let Some(found) = all_findings.violations.remove(property) {
            return Verdict::Unjudged(to_broken(found));
        }
        check_counts.get(property).filter(|count| **count > 0).map_or(Verdict::NotSeen, |count| Verdict::Holds(*count))
    };
    Verdicts { verdicts: Property::ALL.iter().map(|property| (*property, verdict(property))).collect() }
}

/// Audits each cluster separately, since only lines from the same cluster can contradict each other.
fn audit(lines: &[LogLine], is_included: fn(&LogLine) -> bool) -> Findings {
    let mut audits: BTreeMap<usize, Audit> = BTreeMap::new();
    let mut findings = Findings::default();
    // `Audit::finish` repeats some checks, so count each line only once per property.
    let mut counted = BTreeSet::new();
    let mut record = |mut violations: Vec<Violation>| {
        violations.retain(|violation| counted.insert((violation.property, Arc::as_ptr(&violation.event))));
        for violation in violations {
            findings.violations.entry(violation.property).and_modify(|(_, more)| *more += 1).or_insert((violation, 0));
        }
    };
    for line in lines {
        let audit = audits.entry(line.cluster).or_default();
        if line.is_first && !(is_included(line) && matches!(line.event.fact, EventKind::Start { .. })) {
            audit.end_process(line.event.node);
        } else if line.after_hole {
            audit.record_gap(line.event.node);
        }
        if is_included(line) {
            record(audit.observe(&line.event));
        }
    }
    for audit in audits.values_mut() {
        record(audit.finish());
    }
    for (property, audit) in
        Property::ALL.into_iter().flat_map(|property| audits.values().map(move |audit| (property, audit)))
    {
        *findings.check_counts.entry(property).or_default() += audit.times_checked(property);
    }
    findings
}
