//! Checks the complete log output of a cluster, and returns a verdict for each Raft property.
//!
//! An [`Audit`] finds the violations in the lines of one cluster. This file passes the lines to it, and decides what a
//! violation proves. An unverified line (`placement.rs`) may have been edited, so a violation that depends on one
//! proves nothing. There are therefore two passes: a violation in the verified lines alone is proven, and one that
//! appears only with all lines is inconclusive.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::merged::Logs;
use super::ordering::LogLine;
use crate::event::{Event, EventKind};
use crate::tools::verify::audit::Audit;
use crate::tools::verify::property::{Property, Violation};

/// The checks of these properties identify an entry by its ID, wherever the checksum of its log is unknown.
const PROPERTIES_THAT_COMPARE_ENTRIES: [Property; 3] =
    [Property::LogMatching, Property::StateMachineSafety, Property::LeaderCompleteness];

/// The verdict on one property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No violation was found. Contains the number of checks.
    Holds(u64),
    /// The log output contains no event that the property applies to.
    NotSeen,
    /// Inconclusive: a violation was found, but it depends on an unverified line, which may have been edited.
    Inconclusive(ViolationReport),
    /// No violation was found, but one may be hidden: a term has had two leaders, so one ID can stand for two entries.
    AmbiguousEntries,
    /// The property is violated.
    Violated(ViolationReport),
}

impl Verdict {
    /// Returns the verdict on a property that was checked `check_count` times, and never violated.
    pub(super) fn without_violation(check_count: u64) -> Verdict {
        if check_count == 0 { Verdict::NotSeen } else { Verdict::Holds(check_count) }
    }
}

/// The first violation of a property. `line` and `earlier` are indexes into [`Logs::lines`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViolationReport {
    /// The explanation for the user.
    pub reason: String,
    pub line: usize,
    /// The line that `line` contradicts, or `None` if `line` is a violation by itself.
    pub earlier: Option<usize>,
    /// The number of further violations.
    pub further_count: usize,
}

/// The verdicts on all properties.
#[derive(Debug)]
pub struct Verdicts {
    pub verdicts: BTreeMap<Property, Verdict>,
}

impl Verdicts {
    /// Returns whether no property is proven to be violated.
    pub fn holds(&self) -> bool {
        !self.verdicts.values().any(|verdict| matches!(verdict, Verdict::Violated(_)))
    }

    /// Returns the properties with an inconclusive verdict, each with its first violation.
    pub fn inconclusive(&self) -> impl Iterator<Item = (Property, &ViolationReport)> {
        self.verdicts.iter().filter_map(|(property, verdict)| match verdict {
            Verdict::Inconclusive(report) => Some((*property, report)),
            _ => None,
        })
    }
}

/// Checks all properties. Only verified lines can prove a violation. A violation that depends on an unverified line is
/// reported as [`Verdict::Inconclusive`].
pub fn check_properties(logs: &Logs) -> Verdicts {
    let lines = &logs.lines;
    let are_all_verified = lines.iter().all(|line| line.is_verified);

    let mut in_verified_lines = run_audits(lines, Scope::VerifiedLines);
    // If all lines are verified, a second pass would find nothing new.
    let mut in_all_lines = if are_all_verified { Findings::default() } else { run_audits(lines, Scope::AllLines) };
    let check_counts = if are_all_verified { in_verified_lines.check_counts } else { in_all_lines.check_counts };

    let has_term_with_two_leaders = in_verified_lines.violations.contains_key(&Property::ElectionSafety);

    let mut verdicts = BTreeMap::new();
    for property in Property::ALL {
        let proven = in_verified_lines.violations.remove(&property);
        let suspected = in_all_lines.violations.remove(&property);

        let verdict = if let Some(violations) = proven {
            Verdict::Violated(violations.into_report(lines))
        } else if let Some(violations) = suspected {
            Verdict::Inconclusive(violations.into_report(lines))
        } else if has_term_with_two_leaders && PROPERTIES_THAT_COMPARE_ENTRIES.contains(&property) {
            Verdict::AmbiguousEntries
        } else {
            let check_count = check_counts.get(&property).copied().unwrap_or(0);
            Verdict::without_violation(check_count)
        };
        verdicts.insert(property, verdict);
    }
    Verdicts { verdicts }
}

/// The lines that an audit gets to see.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    VerifiedLines,
    AllLines,
}

/// The input may hold the lines of several clusters. Audits each separately, since they cannot contradict each other.
fn run_audits(lines: &[LogLine], scope: Scope) -> Findings {
    let mut audit_by_cluster: BTreeMap<usize, Audit> = BTreeMap::new();
    let mut findings = Findings::default();

    for line in lines {
        let audit = audit_by_cluster.entry(line.cluster).or_default();
        let violations = audit_line(audit, line, scope);
        findings.record(violations);
    }

    for audit in audit_by_cluster.values() {
        let final_violations = audit.finish();
        findings.record(final_violations);

        for property in Property::ALL {
            *findings.check_counts.entry(property).or_default() += audit.times_checked(property);
        }
    }
    findings
}

/// Tells `audit` about any restart or gap before `line`, and then has it check the line if that is in `scope`.
fn audit_line(audit: &mut Audit, line: &LogLine, scope: Scope) -> Vec<Violation> {
    let node = line.event.node;
    let is_in_scope = scope == Scope::AllLines || line.is_verified;

    // `is_first_of_process` marks the first available line of a process. The audit notices a new process by itself only
    // if it sees START.
    let sees_start_line = is_in_scope && matches!(line.event.kind, EventKind::Start { .. });
    if line.is_first_of_process && !sees_start_line {
        audit.end_process(node);
    } else if line.after_hole {
        audit.record_gap(node);
    }

    if is_in_scope { audit.observe(&line.event) } else { Vec::new() }
}

/// The results of the audits of all clusters.
#[derive(Default)]
struct Findings {
    violations: BTreeMap<Property, Violations>,
    /// How many times each property was checked.
    check_counts: BTreeMap<Property, u64>,
    /// For which properties a line is already counted in `violations`. A line is identified by its event's address.
    counted_lines: BTreeMap<*const Event, [bool; Property::ALL.len()]>,
}

impl Findings {
    fn record(&mut self, violations: Vec<Violation>) {
        for violation in violations {
            let property = violation.property;

            // `Audit::finish` repeats some checks, so count each line only once per property.
            let is_counted = self.counted_lines.entry(Arc::as_ptr(&violation.event)).or_default();
            if is_counted[property as usize] {
                continue;
            }
            is_counted[property as usize] = true;

            if let Some(known) = self.violations.get_mut(&property) {
                known.further_count += 1;
            } else {
                self.violations.insert(property, Violations { first: violation, further_count: 0 });
            }
        }
    }
}

/// The violations of one property.
struct Violations {
    first: Violation,
    further_count: usize,
}

impl Violations {
    fn into_report(self, lines: &[LogLine]) -> ViolationReport {
        let line = index_of(&self.first.event, lines).unwrap_or(0);
        let earlier = self.first.earlier.and_then(|event| index_of(&event, lines));
        ViolationReport { reason: self.first.reason, line, earlier, further_count: self.further_count }
    }
}

fn index_of(event: &Arc<Event>, lines: &[LogLine]) -> Option<usize> {
    lines.iter().position(|line| Arc::ptr_eq(&line.event, event))
}
