//! Checks a simulated run for violations of Raft's safety properties, using [`Audit`], the checker of `client verify`.
//! For example, the script line `never judge: election-safety` asserts that no term has two leaders.

use std::sync::Arc;

use crate::event::Event;
use crate::text::nearest;
use crate::tools::verify::audit::Audit;
use crate::tools::verify::property::{Property, Violation};

/// Looks up a property by its short name, such as `election-safety`.
pub fn parse_property(name: &str) -> Result<Property, String> {
    if let Some(property) = Property::ALL.into_iter().find(|property| property.short_name() == name) {
        return Ok(property);
    }

    let known_names = Property::ALL.map(Property::short_name);
    let hint = match nearest(&name.to_lowercase(), known_names.into_iter()) {
        Some(suggestion) => format!("did you mean {suggestion}?"),
        None => format!("expected one of {}", known_names.join(", ")),
    };
    Err(format!("unknown property {name:?}; {hint}"))
}

/// Returns the first violation of `property`, if any: the indexes of the log lines involved, and an explanation. `run`
/// yields the index and the event of each log line.
pub fn first_violation<'a>(
    property: Property,
    run: impl Iterator<Item = (usize, &'a Event)>,
) -> Option<(Vec<usize>, String)> {
    let log: Vec<(usize, Arc<Event>)> = run.map(|(line_index, event)| (line_index, Arc::new(event.clone()))).collect();

    let mut audit = Audit::new();
    let mut violations = Vec::new();
    for (_, event) in &log {
        violations.extend(audit.observe(event));
    }
    violations.extend(audit.finish());
    let violation = violations.into_iter().find(|violation| violation.property == property)?;

    // A violation has an offending event, and possibly an earlier event that it contradicts.
    let Violation { earlier: earlier_event, event: offending_event, reason: explanation, .. } = violation;
    let mut line_indexes = Vec::new();
    if let Some(earlier_event) = earlier_event {
        line_indexes.extend(find_line_index(&log, &earlier_event));
    }
    line_indexes.extend(find_line_index(&log, &offending_event));
    Some((line_indexes, explanation))
}

/// Finds an event that the checker has returned. It compares pointers, because two lines can have equal events.
fn find_line_index(log: &[(usize, Arc<Event>)], wanted: &Arc<Event>) -> Option<usize> {
    let (line_index, _) = log.iter().find(|(_, event)| Arc::ptr_eq(event, wanted))?;
    Some(*line_index)
}
