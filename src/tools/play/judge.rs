//! Checks a simulated run for violations of Raft's safety properties. This implements assertions such as
//! `never judge: election-safety`. It uses [`Audit`], the checker behind `client verify`.

use std::sync::Arc;

use crate::event::Event;
use crate::text::nearest;
use crate::tools::verify::audit::Audit;
use crate::tools::verify::property::Property;

/// Looks up a property by its short name, such as `election-safety`.
pub fn property(name: &str) -> Result<Property, String> {
    let all = || Property::ALL.into_iter();
    all().find(|property| property.short() == name).ok_or_else(|| {
        match nearest(&name.to_lowercase(), all().map(Property::short)) {
            Some(suggestion) => format!("unknown property {name:?}; did you mean {suggestion}?"),
            None => format!(
                "unknown property {name:?}; expected one of {}",
                all().map(Property::short).collect::<Vec<_>>().join(", ")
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
        run.map(|(place, event)| (place, Arc::new(event.clone()))).unzip();
    let mut audit = Audit::new();
    let mut violations = events.iter().flat_map(|event| audit.observe(event)).collect::<Vec<_>>();
    violations.extend(audit.finish());
    let found = violations.into_iter().find(|violation| violation.property == property)?;
    let place = |line: &Arc<Event>| events.iter().position(|event| Arc::ptr_eq(event, line)).map(|at| indexes[at]);
    Some((found.earlier.iter().chain([&found.event]).filter_map(place).collect(), found.why))
}
