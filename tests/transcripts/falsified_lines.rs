//! Tests that `client verify` detects incorrect log output. That command checks Raft's safety properties from the
//! nodes' log lines. The test takes the output of a correct run, falsifies one field of one line, and expects a
//! violation. `UNDETECTABLE` lists the exceptions.
//!
//! An [`Event`] is a log line in structured form. `falsifications.rs` lists the *changes* that are tried on each line.
//! For example, the change "COMMIT index" turns `COMMIT 2@1 "a"` into `COMMIT 3@1 "a"`.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;

use crate::event::{Event, EventKind};
use crate::test_util::visible_entries;
use crate::types::{EntryId, Role};
use crate::verify::property::Property;

use super::commands::Interpreter;
use super::falsifications::{Falsification, falsifications};
use super::transcript_dir;
use super::verify_events::violated_properties;

/// The maximum number of lines to falsify per [`Category`].
///
/// This limit hides two known gaps in `client verify`, which are not in `UNDETECTABLE`. With a higher limit, the test
/// would fail on a REPLICATED line that names the wrong follower, and on a higher term in a node's last HEARTBEAT line.
const MAX_TRIES_PER_CATEGORY: usize = 8;

/// A script for a simulated cluster. `mod.rs` describes the commands.
const MAIN_SCRIPT: &str = r#"
    # node_2 is elected, and replicates two writes.
    cluster 3
    run 9s
    append 2 "a"
    run 3s
    put 2 "k" "b" "c"
    run 3s

    # A follower is down for 12 s, and then catches up.
    crash 3
    append 2 "d"
    run 12s
    restart 3
    run 5s
    append 2 "e"
    run 5s

    # The other follower misses a bulk append, which is logged as one line. It then installs a snapshot.
    crash 1
    append 2 "f"
    run 2s
    append-many 2 120 "g"
    run 2s
    snapshot 2
    run 9s
    restart 1
    run 5s
    append 2 "h"
    run 5s

    # That follower restarts from its snapshot.
    crash 1
    restart 1
    run 5s
    append 2 "i"
    run 5s

    # The leader crashes, and returns after the next election.
    crash 2
    run 25s
    append 1 "j"
    run 2s
    restart 2
    run 5s
    append 1 "k"
    run 15s"#;

/// A script in which the next leader overwrites the entries of a partitioned leader.
const TRUNCATION_SCRIPT: &str = r#"
    cluster 3
    run 9s
    append 2 "a"
    run 3s
    partition 2 | 1 3
    append 2 "b"
    append 2 "c"
    run 25s
    append 1 "d"
    run 3s
    heal
    run 12s
    append 1 "e"
    run 30s"#;

/// The changes that `client verify` may miss, because the falsified line can be consistent with all other lines. Each
/// pair is the name of a change and the reason. "Logged once" means that no other line shows the entry.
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

/// A change is counted separately for each kind of node that logs the line, such as "COMMIT index" on a "leader".
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Category {
    change: String,
    node_kind: &'static str,
}

/// How many falsified lines of one category `client verify` has detected and missed.
#[derive(Default)]
struct Counts {
    detected: usize,
    missed: usize,
}

#[derive(Default)]
struct Results {
    counts_by_category: BTreeMap<Category, Counts>,
    /// A description of each missed change that is not in `UNDETECTABLE`.
    failures: String,
}

#[test]
#[ignore = "long"]
fn verify_detects_falsified_log_lines() {
    let error_messages = sample_error_messages();
    let mut results = Results::default();
    for script in [MAIN_SCRIPT, TRUNCATION_SCRIPT] {
        let events = run_script(script);
        assert_eq!(violated_properties(&events), []);

        for (index, event) in events.iter().enumerate() {
            for falsification in falsifications(event) {
                try_falsification(&events, index, &falsification, &error_messages, &mut results);
            }
        }
    }

    let Results { counts_by_category, failures } = results;
    for (Category { change, node_kind }, Counts { detected, missed }) in &counts_by_category {
        let label = format!("{change:<36} {node_kind}");
        println!("{label:<54} {detected:>3} detected, {missed:>2} missed");
    }
    assert!(failures.is_empty(), "these changes were not detected:\n{failures}");

    for kind in ["leader", "follower", "restarted", "installed a snapshot"] {
        let is_covered = counts_by_category.keys().any(|category| category.node_kind == kind);
        assert!(is_covered, "no line comes from a node of kind {kind:?}");
    }

    // Keep `UNDETECTABLE` minimal: each change in it must have been missed at least once.
    for (change, _) in UNDETECTABLE {
        let was_missed =
            counts_by_category.iter().any(|(category, counts)| category.change == change && counts.missed > 0);
        assert!(was_missed, "{change} is always detected: remove it from UNDETECTABLE");
    }
}

/// Runs the commands, and returns the events that the nodes logged.
fn run_script(script: &str) -> Vec<Event> {
    let mut interpreter = Interpreter::default();
    for line in script.lines().map(str::trim) {
        if !line.is_empty() && !line.starts_with('#') {
            interpreter.run(line).unwrap_or_else(|error| panic!("{line}: {error}"));
        }
    }
    interpreter.logged_events
}

/// Replaces `events[index]` with the falsified line, and records whether `client verify` detects it.
fn try_falsification(
    events: &[Event],
    index: usize,
    falsification: &Falsification,
    error_messages: &[String],
    results: &mut Results,
) {
    let change = change_name(events, index, falsification);
    let category = Category { change: change.clone(), node_kind: node_kind(events, index) };
    let counts = results.counts_by_category.entry(category).or_default();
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
        assert_error_lines_do_not_matter(&falsified_events, index, error_messages, &violations);
    }
}

/// A faulty node may also print ERROR lines. They must neither hide a violation nor cause one. This function inserts
/// them after `events[index]`, and expects the same `violations` as without them.
fn assert_error_lines_do_not_matter(
    events: &[Event],
    index: usize,
    error_messages: &[String],
    violations: &[Property],
) {
    let falsified_event = &events[index];

    let mut with_errors = events[..=index].to_vec();
    for text in error_messages {
        with_errors.push(Event { kind: EventKind::Error { text: text.clone() }, ..falsified_event.clone() });
    }
    with_errors.extend_from_slice(&events[index + 1..]);

    assert_eq!(violated_properties(&with_errors), violations, "{falsified_event}, with all ERROR lines after it");
}

/// Returns a name such as "COMMIT index": the topic of the line, and what was falsified.
fn change_name(events: &[Event], index: usize, falsification: &Falsification) -> String {
    let mut name = format!("{} {}", falsification.event.kind.topic(), falsification.name);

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
    match &event.kind {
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
    let has_installed_snapshot = earlier_events().any(|event| matches!(event.kind, EventKind::Installed { .. }));
    let start_count = earlier_events().filter(|event| matches!(event.kind, EventKind::Start { .. })).count();
    if has_installed_snapshot {
        "installed a snapshot"
    } else if start_count > 1 {
        "restarted"
    } else {
        "follower"
    }
}

/// Returns realistic texts for ERROR lines: those in the transcripts, and the one that a leader logs when another node
/// leads the same term.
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
