//! Runs the checks of `client verify` on the events of a simulated cluster. That command checks Raft's safety
//! properties from the text that real nodes print. An [`Event`] is one such line in structured form, so the events must
//! first be turned into realistic output.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::event::mark::Marker;
use crate::event::{Event, EventKind, PeerState, Reason};
use crate::types::{DiskId, NodeId};
use crate::verify::logs::{LogReader, Verdict, check_properties};
use crate::verify::property::Property;

/// Returns the safety properties that `client verify` would report as violated.
pub fn violated_properties(events: &[Event]) -> Vec<Property> {
    let text = format_log_output(&with_peer_lines(events));

    let mut reader = LogReader::new();
    let name_in_reports = "story.log";
    reader.read(name_in_reports, text.as_bytes()).unwrap();
    let logs = reader.finish();
    assert!(logs.holes.is_empty(), "{:?}", logs.holes);

    let verdicts = check_properties(&logs).verdicts.into_iter();
    verdicts.filter(|(_, verdict)| matches!(verdict, Verdict::Violated(_))).map(|(property, _)| property).collect()
}

/// A real node logs a PEER line when it connects to a peer, with the id of the peer's disk. `client verify` tells from
/// these ids which processes belong to one cluster. The simulated nodes do not log their connections. So whenever a
/// node starts, this function adds a PEER line for both ends of each of its connections.
fn with_peer_lines(events: &[Event]) -> Vec<Event> {
    let mut all_events = Vec::new();
    let mut last_events: BTreeMap<NodeId, &Event> = BTreeMap::new();
    let mut disks: BTreeMap<NodeId, DiskId> = BTreeMap::new();

    for event in events {
        let node = event.node;
        all_events.push(event.clone());
        last_events.insert(node, event);

        let EventKind::Start { disk: Some(disk), .. } = event.kind else {
            assert!(disks.contains_key(&node), "a node's first line must be a START line with a disk: {event}");
            continue;
        };
        disks.insert(node, disk);

        for (&peer, &last_event_of_peer) in &last_events {
            if peer != node {
                let node_connects = connected_event(event, peer, disks[&peer]);
                let peer_connects = connected_event(last_event_of_peer, node, disk);
                all_events.extend([node_connects, peer_connects]);
            }
        }
    }
    all_events
}

/// Returns a PEER line with the same time, node, term and role as `last_event`.
fn connected_event(last_event: &Event, peer: NodeId, peer_disk: DiskId) -> Event {
    let why = Reason::from("simulated".to_owned());
    let kind = EventKind::Peer { peer, state: PeerState::Connected, why, disk: Some(peer_disk) };
    Event { kind, ..last_event.clone() }
}

/// Formats the events as a node does. `client verify` finds holes by the marks.
fn format_log_output(events: &[Event]) -> String {
    let mut markers: BTreeMap<NodeId, Marker> = BTreeMap::new();
    let mut text = String::new();
    for event in events {
        let marker = markers.entry(event.node).or_default();
        if matches!(event.kind, EventKind::Start { .. }) {
            // The line numbers begin again when a node restarts.
            *marker = Marker::default();
        }

        let line = event.to_string();
        let mark = marker.next(&line);
        let _ = writeln!(text, "{line} {mark}");
    }
    text
}
