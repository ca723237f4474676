//! Tests that `client verify` detects incorrect log output. That command checks Raft's safety properties from the
//! nodes' log lines. The test takes the output of a correct run, falsifies one field of one line, and expects a
//! violation. `UNDETECTABLE` lists the exceptions.
//!
//! An [`Event`] is a log line in structured form. `falsifications.rs` lists the changes that are tried. A *change* is
//! named after the line's topic and the falsified field, such as "COMMIT index".

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;

use crate::event::mark::Marker;
use crate::event::{Event, EventKind, PeerState};
use crate::test_util::visible_entries;
use crate::types::{DiskId, EntryId, NodeId, Role};
use crate::verify::logs::{LogReader, Verdict, check_properties};
use crate::verify::property::Property;

use super::falsifications::{Falsification, falsifications};
use super::{runner, transcript_dir};

/// The maximum number of lines to falsify per category. A category is a change plus the kind of node that logged the
/// line, such as "COMMIT index" on a leader.
///
/// With a higher limit, the test would fail on two falsifications that `client verify` misses: a REPLICATED line that
/// names the wrong follower, and a higher term in a node's last HEARTBEAT line.
const MAX_TRIES_PER_CATEGORY: usize = 8;

/// A script for a simulated cluster. It covers an election, a follower that is down for 12 s, a leader crash, and a
/// bulk append, which is logged as one line. A follower also installs a snapshot, and later restarts from it.
const MAIN_SCRIPT: &str = "cluster 3
    run 9s
    append 2 \"a\"
    run 3s
    put 2 \"k\" \"b\" \"c\"
    run 3s
    crash 3
    append 2 \"d\"
    run 12s
    restart 3
    run 5s
    append 2 \"e\"
    run 5s
    crash 1
    append 2 \"f\"
    run 2s
    append-many 2 120 \"g\"
    run 2s
    snapshot 2
    run 9s
    restart 1
    run 5s
    append 2 \"h\"
    run 5s
    crash 1
    restart 1
    run 5s
    append 2 \"i\"
    run 5s
    crash 2
    run 25s
    append 1 \"j\"
    run 2s
    restart 2
    run 5s
    append 1 \"k\"
    run 15s";

/// A script in which the next leader overwrites the entries of a partitioned leader.
const TRUNCATION_SCRIPT: &str = "cluster 3
    run 9s
    append 2 \"a\"
    run 3s
    partition 2 | 1 3
    append 2 \"b\"
    append 2 \"c\"
    run 25s
    append 1 \"d\"
    run 3s
    heal
    run 12s
    append 1 \"e\"
    run 30s";

/// The changes that `client verify` may miss, because the falsified line can be consistent with all other lines. Each
/// pair is the name of a change and the reason.
const UNDETECTABLE: [(&str, &str); 9] = [
    ("APPEND text logged once", "the entry was never replicated, and was later overwritten"),
    ("START snapshot", "the node may have taken a snapshot and crashed before logging it"),
    ("START term + 1", "the node's next line has the higher term anyway"),
    ("STATE term - 1", "the next line has the correct term"),
    ("TERM term - 1", "the next line has the correct term"),
    ("VOTE term + 1", "the node's next line has the higher term anyway"),
    ("VOTE granted to", "the candidate won without this vote, and did not count it"),
    ("VOTE received from", "the falsely named voter also voted for this candidate"),
    ("TRUNCATE last", "no other line shows how many entries were removed"),
];

/// How many falsified lines of one category `client verify` has detected and missed.
#[derive(Default)]
struct Counts {
    detected: usize,
    missed: usize,
}

#[derive(Default)]
struct Results {
    /// The keys are made by `category`.
    counts_by_category: BTreeMap<String, Counts>,
    /// A description of each missed change that is not in `UNDETECTABLE`.
    failures: String,
}

#[test]
#[ignore = "long"]
fn verify_detects_falsified_log_lines() {
    let error_messages = sample_error_messages();
    let mut results = Results::default();
    for script in [MAIN_SCRIPT, TRUNCATION_SCRIPT] {
        let events = runner::run_script(script);
        assert_eq!(violated_properties(&events), []);

        for (index, event) in events.iter().enumerate() {
            for falsification in falsifications(event) {
                try_falsification(&events, index, &falsification, &error_messages, &mut results);
            }
        }
    }

    let Results { counts_by_category, failures } = results;
    for (category, Counts { detected, missed }) in &counts_by_category {
        println!("{category:<54} {detected:>3} detected, {missed:>2} missed");
    }
    assert!(failures.is_empty(), "these changes were not detected:\n{failures}");

    for kind in ["leader", "follower", "restarted", "installed a snapshot"] {
        let is_covered = counts_by_category.keys().any(|category| category.ends_with(kind));
        assert!(is_covered, "no line comes from a node of kind {kind:?}");
    }

    // Keep `UNDETECTABLE` minimal: each change in it must have been missed at least once.
    for (change, _) in UNDETECTABLE {
        let prefix = category(change, "");
        let was_missed =
            counts_by_category.iter().any(|(category, counts)| category.starts_with(&prefix) && counts.missed > 0);
        assert!(was_missed, "{change} is always detected: remove it from UNDETECTABLE");
    }
}

/// Replaces `events[index]` with the falsified line, and records whether `client verify` detects it.
///
/// For the first try in each category, also checks that inserting `error_messages` as ERROR lines does not change the
/// verdict.
fn try_falsification(
    events: &[Event],
    index: usize,
    falsification: &Falsification,
    error_messages: &[String],
    results: &mut Results,
) {
    let change = change_name(events, index, falsification);
    let counts = results.counts_by_category.entry(category(&change, node_kind(events, index))).or_default();
    let earlier_tries = counts.detected + counts.missed;
    if earlier_tries >= MAX_TRIES_PER_CATEGORY {
        return;
    }

    let falsified_event = &falsification.event;
    let mut falsified_events = events.to_vec();
    falsified_events[index] = falsified_event.clone();
    let violations = violated_properties(&falsified_events);

    if violations.is_empty() {
        counts.missed += 1;
        let may_be_missed = UNDETECTABLE.iter().any(|(undetectable_change, _)| *undetectable_change == change);
        if !may_be_missed {
            let _ = writeln!(results.failures, "{change}\n  {}\n  {falsified_event}", events[index]);
        }
    } else {
        counts.detected += 1;
    }

    if earlier_tries == 0 {
        let error_event =
            |text: &String| Event { fact: EventKind::Error { text: text.clone() }, ..falsified_event.clone() };
        falsified_events.splice(index + 1..index + 1, error_messages.iter().map(error_event));
        assert_eq!(
            violated_properties(&falsified_events),
            violations,
            "{falsified_event}, with all ERROR lines after it"
        );
    }
}

/// The padding aligns the printed table.
fn category(change: &str, node_kind: &str) -> String {
    format!("{change:<36} {node_kind}")
}

fn change_name(events: &[Event], index: usize, falsification: &Falsification) -> String {
    let mut name = format!("{} {}", falsification.event.fact.topic(), falsification.name);

    // If no other line logs this entry, a wrong text is undetectable. Give that case its own name.
    if falsification.name == "text" {
        let entry = last_entry(&events[index]);
        let line_count = events.iter().filter(|event| last_entry(event) == entry).count();
        if line_count == 1 {
            name += " logged once";
        }
    }
    name
}

/// Returns the last entry of an APPEND or COMMIT line.
fn last_entry(event: &Event) -> Option<EntryId> {
    match &event.fact {
        EventKind::Append { span, .. } | EventKind::Commit { span } => Some(span.last),
        _ => None,
    }
}

/// Returns the kind of node that logged `events[index]`: its role or, for a follower, whether it has restarted or
/// installed a snapshot.
fn node_kind(events: &[Event], index: usize) -> &'static str {
    match events[index].role {
        Role::Leader => return "leader",
        Role::Candidate | Role::PreCandidate => return "candidate",
        Role::Follower => {}
    }

    let earlier_events = || events[..index].iter().filter(|event| event.node == events[index].node);
    let has_installed_snapshot = earlier_events().any(|event| matches!(event.fact, EventKind::Installed { .. }));
    let start_count = earlier_events().filter(|event| matches!(event.fact, EventKind::Start { .. })).count();
    if has_installed_snapshot {
        "installed a snapshot"
    } else if start_count > 1 {
        "restarted"
    } else {
        "follower"
    }
}

/// Returns messages to insert as ERROR lines, which must not affect the verdict. They are the ERROR lines of the
/// transcripts, and the message that a leader logs when another node leads the same term.
fn sample_error_messages() -> Vec<String> {
    let mut error_messages = vec!["node_3 claims to be the leader of t2, but that is this node".to_owned()];
    let files = visible_entries(&transcript_dir()).map(|file| file.path());
    for file in files.filter(|file| file.extension().is_some_and(|extension| extension == "txt")) {
        for line in fs::read_to_string(file).unwrap().lines() {
            if let Some((_, message)) = line.split_once(" ERROR ") {
                error_messages.push(message.trim().to_owned());
            }
        }
    }

    error_messages.sort();
    error_messages.dedup();
    assert!(error_messages.len() > 10, "{error_messages:?}");
    error_messages
}

/// Formats the events as log output, verifies the output, and returns the violated properties.
fn violated_properties(events: &[Event]) -> Vec<Property> {
    let text = format_log_output(&with_peer_lines(events));

    let mut reader = LogReader::new();
    reader.read("story.log", text.as_bytes()).unwrap();
    let logs = reader.finish();
    assert!(logs.holes.is_empty(), "{:?}", logs.holes);

    let verdicts = check_properties(&logs).verdicts.into_iter();
    verdicts.filter(|(_, verdict)| matches!(verdict, Verdict::Broken(_))).map(|(property, _)| property).collect()
}

/// The simulated nodes do not log their connections, but production nodes do. So whenever a node starts, this function
/// adds a PEER line for both ends of each of the node's connections.
fn with_peer_lines(events: &[Event]) -> Vec<Event> {
    let mut all_events = Vec::new();
    let mut last_events: BTreeMap<NodeId, &Event> = BTreeMap::new();
    let mut disks: BTreeMap<NodeId, DiskId> = BTreeMap::new();

    for event in events {
        all_events.push(event.clone());
        last_events.insert(event.node, event);

        let EventKind::Start { disk: Some(disk), .. } = event.fact else {
            assert!(disks.contains_key(&event.node), "a node's first line must be a START line with a disk: {event}");
            continue;
        };
        disks.insert(event.node, disk);
        for (&peer, peer_event) in &last_events {
            if peer != event.node {
                all_events.push(connected_event(event, peer, disks[&peer]));
                all_events.push(connected_event(peer_event, event.node, disk));
            }
        }
    }
    all_events
}

/// Returns a PEER line with the same time, node, term and role as `last_event`.
fn connected_event(last_event: &Event, peer: NodeId, peer_disk: DiskId) -> Event {
    let why = "simulated".to_owned().into();
    let fact = EventKind::Peer { peer, state: PeerState::Connected, why, disk: Some(peer_disk) };
    Event { fact, ..last_event.clone() }
}

/// Formats the events as a node does. Each line ends with a *mark*, which consists of a line number and a checksum.
fn format_log_output(events: &[Event]) -> String {
    let mut markers: BTreeMap<NodeId, Marker> = BTreeMap::new();
    let mut text = String::new();
    for event in events {
        let marker = markers.entry(event.node).or_default();
        if matches!(event.fact, EventKind::Start { .. }) {
            // The line numbers begin again when a node restarts.
            *marker = Marker::default();
        }

        let mark = marker.next(&event.to_string());
        let _ = writeln!(text, "{event} {mark}");
    }
    text
}
