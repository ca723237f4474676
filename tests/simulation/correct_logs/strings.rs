//! Tests that a user's keys and strings do not confuse the reader of log output, whatever they look like.

use std::time::Duration;

use super::read_files;
use crate::event::mark::Marker;
use crate::event::notice::{NotLeader, Notice};
use crate::event::{EntryText, Event, EventKind, Source, Span};
use crate::simulation::profile::pick;
use crate::test_util::{case_count, quick_or_long};
use crate::text::quote;
use crate::text::random::Random;
use crate::types::{Command, Entry, EntryId, KeyWrite, NodeId, Role, WriteKind};
use crate::verify::logs::{LogReader, Logs};

const START: &str = "12:00:00.000 node_1 t1  FOLLOWER  START      node_1 of 3, settings, new disk 9f3a01c2d4e5f607";

/// Texts that have a meaning in a log line, or that the reader repairs.
const PIECES: [&str; 18] = [
    "\\", "\\", "\\", "\"", "\"", " ", "  ", "\u{a0}", "“", "’", " … ", " ?", r"\u{ad}", "\u{ad}", " #14qztk",
    " CLIENT ", "lab | ", START,
];

fn random_text(rng: &mut Random) -> String {
    (0..rng.below(4)).map(|_| pick(rng, &PIECES)).collect()
}

fn random_entry(index: u64, rng: &mut Random) -> Entry {
    let command = if rng.one_in(2) {
        Command::Append { session: None, text: random_text(rng).into() }
    } else {
        let key = random_text(rng).into();
        let values = (0..rng.below(3)).map(|_| random_text(rng).into()).collect();
        Command::Write {
            session: None,
            write: KeyWrite { kind: WriteKind::Put, key, values, legacy_quoting: false }.into(),
        }
    };
    Entry { id: EntryId::new(index, 1), command }
}

/// Returns one of the events that show a user's text.
fn random_event_kind(rng: &mut Random) -> EventKind {
    let first = random_entry(2, rng);
    let last = random_entry(3, rng);
    let entry = EntryText::of(&last.command);

    match rng.below(5) {
        0 => EventKind::Append { span: Span::of(&first, &first, 7), source: Source::Leader(NodeId(2)) },
        1 => EventKind::Commit { span: Span::of(&first, &last, 7) },
        2 => EventKind::Client { text: Notice::SkippedRetry { id: last.id, entry, first: first.id }.to_string() },
        3 => EventKind::Client { text: format!("{entry} {}", NotLeader::NoLeader) },
        _ => EventKind::Error { text: format!("got {} after {entry}", quote(&random_text(rng))) },
    }
}

fn with_marks(events: &[Event]) -> Vec<String> {
    let mut marker = Marker::default();
    events.iter().map(|event| format!("{event} {}", marker.next(&event.to_string()))).collect()
}

fn read(text: String) -> Logs {
    read_files(LogReader::new(), &[text]).finish()
}

#[test]
fn intact_lines_are_read_as_printed() {
    for seed in 0..case_count(quick_or_long(4, 20)) {
        let mut rng = Random::from_seed(seed);
        let mut events = vec![START.parse::<Event>().unwrap()];
        for second in 1..50 {
            let at = events[0].at + Duration::from_secs(second);
            let kind = random_event_kind(&mut rng);
            events.push(Event { at, node: NodeId(1), term: 1, role: Role::Follower, kind });
        }

        let marked = with_marks(&events);
        let unmarked: Vec<String> = events.iter().map(Event::to_string).collect();
        for (label, text) in [
            ("unchanged", marked.join("\n")),
            ("with Compose's prefix", format!("node_1  | {}", marked.join("\nnode_1  | "))),
            ("with a topic in the prefix", format!("CLIENT-PC {}", marked.join("\nCLIENT-PC "))),
            ("without newlines", marked.concat()),
            ("with a comment after each line", marked.join("  ◀ why?\n")),
            ("without marks", unmarked.join("\n")),
        ] {
            let logs = read(text);
            assert_eq!(logs.holes, [], "seed {seed}, {label}:\n{}", marked.join("\n"));
            assert_eq!(Vec::from_iter(logs.lines.iter().map(|line| line.event.to_string())), unmarked, "seed {seed}");
        }
    }
}

/// The reader tries whether an editor has replaced `'` with `’`. For an intact line, that guess yields a random process
/// ID. In a run with many processes, it sometimes yields the ID of one of them.
#[test]
fn typographic_quotes_do_not_damage_the_lines_of_another_process() {
    let mut lines = Vec::new();
    for process in 0..200 {
        let mut events = vec![START.parse::<Event>().unwrap()];
        events[0].at += Duration::from_secs(process);
        for number in 0..30 {
            let kind = EventKind::Client { text: format!("append \"it’s {number}\" {}", NotLeader::NoLeader) };
            events.push(Event { kind, ..events[0] });
        }
        lines.extend(with_marks(&events));
    }

    let logs = read(lines.join("\n"));
    assert_eq!((logs.holes, logs.lines.len()), (vec![], lines.len()));
}
