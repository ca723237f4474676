//! Lists the ways to falsify a log line of a three-node cluster, for the test in `falsified_lines.rs`.
//!
//! An [`Event`] is a log line in structured form, and its `fact` is what the line reports. A *falsification* makes one
//! statement of the line wrong, such as the candidate in a line about a granted vote.

use crate::event::{EntryText, Event, EventKind, Source, Span};
use crate::types::{EntryId, NodeId};

pub struct Falsification {
    /// What was changed, such as "term + 1" or "granted to".
    pub name: &'static str,
    pub event: Event,
}

pub fn falsifications(event: &Event) -> Vec<Falsification> {
    let mut all = vec![Falsification { name: "term + 1", event: Event { term: event.term + 1, ..event.clone() } }];
    if event.term > 0 {
        all.push(Falsification { name: "term - 1", event: Event { term: event.term - 1, ..event.clone() } });
    }

    for (name, fact) in falsified_facts(&event.fact) {
        all.push(Falsification { name, event: Event { fact, ..event.clone() } });
    }
    all
}

/// Returns falsified copies of the fact, each with the name of its falsification. A `sum` is a checksum of the log, and
/// `!sum` inverts its bits.
fn falsified_facts(fact: &EventKind) -> Vec<(&'static str, EventKind)> {
    let mut facts = Vec::new();
    match fact.clone() {
        EventKind::Start { size, settings, new_disk, snapshot, last, sum, disk } if last.index > snapshot.index => {
            let start = |snapshot, last, sum| EventKind::Start {
                size,
                settings: settings.clone(),
                new_disk,
                snapshot,
                last,
                sum,
                disk,
            };
            facts.push(("last", start(snapshot, EntryId::new(last.index - 1, last.term), sum)));
            facts.push(("sum", start(snapshot, last, !sum)));
            facts.push(("snapshot", start(EntryId::new(snapshot.index + 1, last.term), last, sum)));
        }
        // `pre: false` selects real votes, as opposed to pre-votes.
        EventKind::Granted { pre: false, to, term } => {
            for other in other_nodes(to) {
                facts.push(("granted to", EventKind::Granted { pre: false, to: other, term }));
            }
        }
        EventKind::Received { pre: false, from, votes, size } => {
            for other in other_nodes(from) {
                facts.push(("received from", EventKind::Received { pre: false, from: other, votes, size }));
            }
        }
        EventKind::HeartbeatSent { to } => facts.push(("sent to", EventKind::HeartbeatSent { to: to[1..].to_vec() })),
        EventKind::HeartbeatReceived { from } => {
            for other in other_nodes(from) {
                facts.push(("received from", EventKind::HeartbeatReceived { from: other }));
            }
        }
        EventKind::Append { span, source } => {
            for (name, span) in falsified_spans(&span) {
                facts.push((name, EventKind::Append { span, source }));
            }
            if let Source::Leader(leader) = source {
                for other in other_nodes(leader) {
                    facts.push(("from", EventKind::Append { span: span.clone(), source: Source::Leader(other) }));
                }
            }
        }
        EventKind::Replicated { first, last, on, copies, size } => {
            let replicated = |first, last, on| EventKind::Replicated { first, last, on, copies, size };
            for other in other_nodes(on) {
                facts.push(("on", replicated(first, last, other)));
            }
            facts.push(("entry", replicated(next_id(first), next_id(last), on)));
        }
        EventKind::Commit { span } => {
            for (name, span) in falsified_spans(&span) {
                facts.push((name, EventKind::Commit { span }));
            }
        }
        EventKind::Truncate { first, last, why } => {
            facts.push(("first", EventKind::Truncate { first: next_id(first), last: next_id(last), why: why.clone() }));
            facts.push(("last", EventKind::Truncate { first, last: next_id(last), why }));
        }
        EventKind::Compacted { last, sum, bytes, entries } => {
            facts.push(("sum", EventKind::Compacted { last, sum: !sum, bytes, entries }));
        }
        EventKind::Installed { last, sum, bytes, from } => {
            let installed = |last, sum, from| EventKind::Installed { last, sum, bytes, from };
            facts.push(("sum", installed(last, !sum, from)));
            for other in other_nodes(from) {
                facts.push(("from", installed(last, sum, other)));
            }
            facts.push(("index", installed(next_id(last), sum, from)));
        }
        _ => {}
    }
    facts
}

/// Returns falsified copies of the entry range in an APPEND or COMMIT line, each with the name of its falsification.
fn falsified_spans(span: &Span) -> Vec<(&'static str, Span)> {
    let mut spans = Vec::new();

    let with_ids = |first: EntryId, last: EntryId| Span { first, last, ..span.clone() };
    spans.push(("index", with_ids(next_id(span.first), next_id(span.last))));
    if span.first.term > 1 {
        let in_previous_term = |id: EntryId| EntryId::new(id.index, id.term - 1);
        spans.push(("entry's term", with_ids(in_previous_term(span.first), in_previous_term(span.last))));
    }

    // `opening` and `closing` are the texts of the first and the last entry.
    let falsified_text = || EntryText::Text("falsified".into());
    if span.first == span.last {
        spans.push(("text", Span { opening: falsified_text(), closing: falsified_text(), ..span.clone() }));
    } else {
        spans.push(("first of range", Span { opening: falsified_text(), ..span.clone() }));
        spans.push(("last of range", Span { closing: falsified_text(), ..span.clone() }));
    }

    if let Some(sum) = span.sum {
        spans.push(("sum", Span { sum: Some(!sum), ..span.clone() }));
    }
    spans
}

fn other_nodes(node: NodeId) -> impl Iterator<Item = NodeId> {
    (1..=3).map(NodeId).filter(move |other| *other != node)
}

fn next_id(id: EntryId) -> EntryId {
    EntryId::new(id.index + 1, id.term)
}
