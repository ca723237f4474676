//! Lists the ways to falsify a log line of a three-node cluster, for the test in `falsified_lines.rs`.
//!
//! An [`Event`] is a log line in structured form, and its `kind` is what the line reports. A *falsification* makes one
//! statement of the line wrong, such as the candidate in a line about a granted vote.
//!
//! In the example lines below, `5@2` is the entry with index 5 and term 2. `sum=` is a checksum of the Raft log, and
//! is falsified by inverting its bits.

use crate::event::{EntryText, Event, EventKind, Source, Span};
use crate::types::{EntryId, NodeId};

pub struct Falsification {
    /// What was changed, such as "term + 1". For a wrong node, it is the words before the node, such as "granted to".
    pub name: &'static str,
    pub event: Event,
}

/// A falsified `EventKind`, after the name of its falsification.
type NamedKind = (&'static str, EventKind);

/// Falsifies the term of any line. The rest is falsified only for the kinds of line that this file lists.
pub fn falsifications(event: &Event) -> Vec<Falsification> {
    let mut all = vec![Falsification { name: "term + 1", event: Event { term: event.term + 1, ..event.clone() } }];
    if event.term > 0 {
        all.push(Falsification { name: "term - 1", event: Event { term: event.term - 1, ..event.clone() } });
    }

    // Each function returns nothing for the kinds of line that it does not cover.
    for falsify in [falsify_start, falsify_vote_or_heartbeat, falsify_replication, falsify_snapshot] {
        for (name, kind) in falsify(event.kind.clone()) {
            all.push(Falsification { name, event: Event { kind, ..event.clone() } });
        }
    }
    all
}

/// `START node_1 of 3, …, snapshot through 4@2, log through 7@2 sum=1f3c09aa`
fn falsify_start(kind: EventKind) -> Vec<NamedKind> {
    let EventKind::Start { size, settings, new_disk, snapshot, last, checksum, disk, marks_off } = kind else {
        return Vec::new();
    };
    // The log can be shortened, or the snapshot extended, only if there is an entry after the snapshot.
    if last.index <= snapshot.index {
        return Vec::new();
    }

    // The line does not show the terms of these two entries, so use the term of the last one.
    let earlier_last = EntryId::new(last.index - 1, last.term);
    let later_snapshot = EntryId::new(snapshot.index + 1, last.term);

    let wrong_last = EventKind::Start {
        last: earlier_last,
        snapshot,
        checksum,
        size,
        settings: settings.clone(),
        new_disk,
        disk,
        marks_off,
    };
    let wrong_sum = EventKind::Start {
        checksum: invert(checksum),
        snapshot,
        last,
        size,
        settings: settings.clone(),
        new_disk,
        disk,
        marks_off,
    };
    let wrong_snapshot =
        EventKind::Start { snapshot: later_snapshot, last, checksum, size, settings, new_disk, disk, marks_off };
    vec![("last", wrong_last), ("sum", wrong_sum), ("snapshot", wrong_snapshot)]
}

fn falsify_vote_or_heartbeat(kind: EventKind) -> Vec<NamedKind> {
    let mut facts = Vec::new();
    match kind {
        // `VOTE granted to node_1`. `pre_vote: false` selects real votes, as opposed to the trial votes before an
        // election.
        EventKind::VoteGranted { pre_vote: false, to: candidate, term } => {
            for wrong_node in other_nodes(candidate) {
                facts.push(("granted to", EventKind::VoteGranted { pre_vote: false, to: wrong_node, term }));
            }
        }
        // `VOTE received from node_2: 2 of 3`
        EventKind::VoteReceived { pre_vote: false, from: voter, votes, size } => {
            for wrong_node in other_nodes(voter) {
                facts.push((
                    "received from",
                    EventKind::VoteReceived { pre_vote: false, from: wrong_node, votes, size },
                ));
            }
        }
        // `HEARTBEAT sent to node_2, node_3`
        EventKind::HeartbeatSent { to: followers } => {
            let all_but_first = followers[1..].to_vec();
            facts.push(("sent to", EventKind::HeartbeatSent { to: all_but_first }));
        }
        // `HEARTBEAT received from leader node_1`
        EventKind::HeartbeatReceived { from: leader } => {
            for wrong_node in other_nodes(leader) {
                facts.push(("received from", EventKind::HeartbeatReceived { from: wrong_node }));
            }
        }
        _ => {}
    }
    facts
}

fn falsify_replication(kind: EventKind) -> Vec<NamedKind> {
    let mut facts = Vec::new();
    match kind {
        // `APPEND 2@1 "a" from leader node_1`, or `… from client`
        EventKind::Append { span, source } => {
            for (name, wrong_span) in falsify_span(&span) {
                facts.push((name, EventKind::Append { span: wrong_span, source }));
            }
            if let Source::Leader(leader) = source {
                for wrong_node in other_nodes(leader) {
                    facts.push(("from", EventKind::Append { span: span.clone(), source: Source::Leader(wrong_node) }));
                }
            }
        }
        // `REPLICATED 2@1..3@1 on node_2: 2 of 3`, which means 2 `copies` in a cluster of `size` 3
        EventKind::Replicated { first, last, on, copies, size } => {
            for wrong_node in other_nodes(on) {
                facts.push(("on", EventKind::Replicated { first, last, on: wrong_node, copies, size }));
            }
            let shifted = EventKind::Replicated { first: next_id(first), last: next_id(last), on, copies, size };
            facts.push(("entry", shifted));
        }
        // `COMMIT 2@1 "a"`
        EventKind::Commit { span } => {
            for (name, wrong_span) in falsify_span(&span) {
                facts.push((name, EventKind::Commit { span: wrong_span }));
            }
        }
        // `TRUNCATE 2@1..4@1: leader node_2 has 2@2 there`. The text after the colon is `why`.
        EventKind::Truncate { first, last, why } => {
            // `last` moves along with `first`, so that a range of one entry stays valid.
            let shifted = EventKind::Truncate { first: next_id(first), last: next_id(last), why: why.clone() };
            facts.push(("first", shifted));
            facts.push(("last", EventKind::Truncate { first, last: next_id(last), why }));
        }
        _ => {}
    }
    facts
}

fn falsify_snapshot(kind: EventKind) -> Vec<NamedKind> {
    let mut facts = Vec::new();
    match kind {
        // `SNAPSHOT made through 4@1 sum=842536c7: 320 bytes, 4 entries leave the log`
        EventKind::Compacted { last, checksum, bytes, entries } => {
            facts.push(("sum", EventKind::Compacted { last, checksum: invert(checksum), bytes, entries }));
        }
        // `SNAPSHOT installed through 4@1 sum=842536c7 from leader node_1: 320 bytes`
        EventKind::Installed { last, checksum, bytes, from } => {
            facts.push(("sum", EventKind::Installed { last, checksum: invert(checksum), bytes, from }));
            for wrong_node in other_nodes(from) {
                facts.push(("from", EventKind::Installed { last, checksum, bytes, from: wrong_node }));
            }
            facts.push(("index", EventKind::Installed { last: next_id(last), checksum, bytes, from }));
        }
        _ => {}
    }
    facts
}

/// A span is `2@1 "a"`, or `2@1..9@1 8 entries "a" … "h" sum=1f3c09aa`. In the second example, "a" is `first_text` and
/// "h" is `last_text`.
fn falsify_span(span: &Span) -> Vec<(&'static str, Span)> {
    let mut spans = Vec::new();

    spans.push(("index", Span { first: next_id(span.first), last: next_id(span.last), ..span.clone() }));
    if span.first.term > 1 {
        let first = EntryId::new(span.first.index, span.first.term - 1);
        let last = EntryId::new(span.last.index, span.last.term - 1);
        spans.push(("entry's term", Span { first, last, ..span.clone() }));
    }

    let wrong_text = || EntryText::Text("falsified".into());
    if span.first == span.last {
        spans.push(("text", Span { first_text: wrong_text(), last_text: wrong_text(), ..span.clone() }));
    } else {
        spans.push(("first of range", Span { first_text: wrong_text(), ..span.clone() }));
        spans.push(("last of range", Span { last_text: wrong_text(), ..span.clone() }));
    }

    if let Some(checksum) = span.checksum {
        spans.push(("sum", Span { checksum: Some(!checksum), ..span.clone() }));
    }
    spans
}

fn other_nodes(node: NodeId) -> impl Iterator<Item = NodeId> {
    (1..=3).map(NodeId).filter(move |other| *other != node)
}

fn next_id(id: EntryId) -> EntryId {
    EntryId::new(id.index + 1, id.term)
}

fn invert(checksum: Option<u32>) -> Option<u32> {
    checksum.map(|bits| !bits)
}
