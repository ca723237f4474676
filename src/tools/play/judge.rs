//! Checks a simulated run for violations of Raft's safety properties, using [`Audit`], the checker of `client verify`.
//! For example, the script line `never judge: election-safety` asserts that no term has two leaders.

use std::sync::Arc;

use crate::event::Event;
use crate::text::nearest;
use crate::tools::verify::audit::Audit;
use crate::tools::verify::property::Property;

/// Looks up a property by its short name, such as `election-safety`.
pub fn property(name: &str) -> Result<Property, String> {
    let properties = || Property::ALL.into_iter();
    properties().find(|property| property.short_name() == name).ok_or_else(|| {
        match nearest(&name.to_lowercase(), properties().map(Property::short_name)) {
            Some(suggestion) => format!("unknown property {name:?}; did you mean {suggestion}?"),
            None => format!(
                "unknown property {name:?}; expected one of {}",
                properties().map(Property::short_name).collect::<Vec<_>>().join(", ")
            ),
        }
    })
}

/// Returns the first violation of `property`, if any: the indexes of the log lines involved, and an explanation. `run`
/// yields the index and the event of each log line.
pub fn first_violation<'a>(
    property: Property,
    run: impl Iterator<Item = (usize, &'a Event)>,
) -> Option<(Vec<usize>, String)> {
    let (indexes, events): (Vec<usize>, Vec<Arc<Event>>) =
        run.map(|(index, event)| (index, Arc::new(event.clone()))).unzip();
    let mut audit = Audit::new();
    let mut violations = events.iter().flat_map(|event| audit.observe(event)).collect::<Vec<_>>();
    violations.extend(audit.finish());
    let violation = violations.into_iter().find(|violation| violation.property == property)?;
    let index_of = |line: &Arc<Event>| events.iter().position(|event| Arc::ptr_eq(event, line)).map(|i| indexes[i]);
    Some((violation.earlier.iter().chain([&violation.event]).filter_map(index_of).collect(), violation.why))
}
