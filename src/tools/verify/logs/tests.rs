//! Tests of the reader and checker with unusual input: other programs' output, damaged lines and large numbers.
//!
//! `check_properties` runs the checker. Its verdict is `Violated` for a proven violation, and `Inconclusive` for one
//! that depends on a line without a valid mark.

use std::assert_matches;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use super::*;
use crate::event::mark::Marker;
use crate::event::{Event, EventKind};
use crate::test_util::{assert_linear_time, case_count, cpu_time};
use crate::text::random::Random;
use crate::text::round_trip_tests::corrupt;
use crate::tools::verify::audit::Audit;
use crate::tools::verify::property::Property;
use crate::tools::verify::terms::Terms;
use crate::types::EntryId;

const START: &str = "12:00:00.000 node_1 t0  FOLLOWER  START      node_1 of 3, settings, new disk 9f3a01c2d4e5f607";
const HEARTBEAT: &str = "12:00:09.000 node_1 t1  FOLLOWER  HEARTBEAT  received from leader node_2";

fn read(files: &[&str]) -> Logs {
    let mut reader = LogReader::new();
    for (number, text) in files.iter().enumerate() {
        assert!(reader.read(&format!("{}.log", number + 1), text.as_bytes()).is_ok());
    }
    reader.finish()
}

/// Appends marks to `lines` as if one process had printed them.
fn with_marks(lines: &[&str]) -> Vec<String> {
    let mut marker = Marker::default();
    lines.iter().map(|line| format!("{line} {}", marker.next(line))).collect()
}

fn events(logs: &Logs) -> Vec<String> {
    logs.lines.iter().map(|line| line.event.to_string()).collect()
}

#[test]
fn unmarked_copies_from_the_lab_container_do_not_affect_the_order() {
    let restart = "12:00:20.000 node_1 t1  FOLLOWER  START      node_1 of 3, settings, new disk 9f3a01c2d4e5f607";
    let lines = [START, HEARTBEAT, restart, &HEARTBEAT.replace("09.", "21."), &HEARTBEAT.replace("09.", "23.")];
    let expected = events(&read(&[&lines.join("\n")]));
    assert_eq!(expected, lines);

    let prefixes = [
        ("node_1  |", "lab     |"),
        ("13:00:00.000 node_1  |", "13:00:00.000 lab     |"),
        // podman-compose, without and with colours.
        ("[node_1] |", "[lab]    |"),
        ("\x1b[1;32m[node_1] |\x1b[0m", "\x1b[1;33m[lab]    |\x1b[0m"),
    ];
    for (node_prefix, lab_prefix) in prefixes {
        for position in 0..=4 {
            // Only the `lab` container has the last line.
            let mut file: Vec<String> = lines[..4].iter().map(|line| format!("{node_prefix} {line}\n")).collect();
            file.splice(position..position, lines[2..].iter().map(|line| format!("{lab_prefix} {line}\n")));
            assert_eq!(events(&read(&[&file.concat()])), expected, "{lab_prefix:?} at line {position}");
        }
    }
}

/// Returns the marked lines of a process of `node` that starts at `time`, such as `12:00`. It connects to node_1 or
/// node_2, whose disk is `peer_disk`.
fn process_lines(node: u64, time: &str, disk: u64, peer_disk: u64) -> Vec<String> {
    let peer = if node == 1 { 2 } else { 1 };
    let head = |second: u64| format!("{time}:0{second}.000 node_{node} t1  FOLLOWER ");
    with_marks(&[
        &format!("{} START      node_{node} of 3, settings, new disk {disk:016x}", head(0)),
        &format!("{} PEER       node_{peer} connected: node_{peer}:1234, disk {peer_disk:016x}", head(1)),
        &format!("{} CLIENT     not understood: \"世界\"", head(2)),
    ])
}

fn with_prefix(container: &str, lines: &[String]) -> String {
    lines.iter().map(|line| format!("{container:7} | {line}\n")).collect()
}

fn saved_text(input: &str) -> String {
    let mut reader = LogReader::keeping_text();
    assert!(reader.read("x", input.as_bytes()).is_ok());
    reader.finish().texts.join("\n")
}

/// Asserts that all 24 orders of the containers give the same saved run, in which node_3 has the `expected` lines.
fn assert_saved_in_any_order(node_3: &[String], lab: &[String], expected: &[String]) {
    let containers = [
        with_prefix("node_1", &process_lines(1, "11:00", 1, 2)),
        with_prefix("node_2", &process_lines(2, "11:00", 2, 1)),
        with_prefix("node_3", node_3),
        with_prefix("lab", lab),
    ];
    let first_saved = saved_text(&containers.concat());
    assert_eq!(Vec::from_iter(first_saved.lines().filter(|line| line.contains(" node_3 t"))), expected);

    for number in 0..24 {
        let mut remaining = containers.to_vec();
        let input = [number % 4, number / 4 % 3, number / 12, 0].map(|index| remaining.remove(index)).concat();
        assert_eq!(saved_text(&input), first_saved, "{input}");
    }
}

/// In the second round, the times of day suggest the wrong order.
#[test]
fn processes_of_a_wiped_node_have_the_order_of_its_own_container() {
    for times in [["11:00", "11:10", "11:20"], ["11:00", "10:50", "10:40"]] {
        let first = process_lines(3, times[0], 3, 1);
        let restarted = process_lines(3, times[1], 3, 1);
        let wiped = process_lines(3, times[2], 4, 1);

        let one_wipe = [&first[..], &wiped].concat();
        assert_saved_in_any_order(&one_wipe, &wiped, &one_wipe);
        // Compose has read the node's container before its last line.
        assert_saved_in_any_order(&one_wipe[..5], &wiped, &one_wipe);

        // Restart, stop all, wipe, start all. `lab` has been restarted too, so it does not repeat the last process.
        let all = [&first[..], &restarted, &wiped].concat();
        assert_saved_in_any_order(&all, &restarted, &all);
    }
}

/// The node's container was removed for the wipe, so only `lab` has the process before it.
#[test]
fn process_of_a_removed_container_is_ordered_by_time() {
    let restarted = process_lines(3, "11:10", 3, 1);
    let wiped = process_lines(3, "11:20", 4, 1);
    let all = [&restarted[..], &wiped].concat();
    assert_saved_in_any_order(&wiped, &restarted, &all);
    assert_saved_in_any_order(&wiped, &all, &all);
}

/// `up` shows the restarted process only through `lab`. Only `logs` has it from its own container.
#[test]
fn output_of_compose_up_may_be_followed_by_that_of_logs() {
    let first = process_lines(3, "11:00", 3, 1);
    let restarted = process_lines(3, "11:10", 3, 1);
    let wiped = process_lines(3, "11:20", 4, 1);
    let all = [&first[..], &restarted, &wiped].concat();

    let up = with_prefix("node_3", &first) + &with_prefix("lab", &restarted) + &with_prefix("node_3", &wiped);
    let logs = with_prefix("node_3", &all) + &with_prefix("lab", &restarted);
    assert_eq!(Vec::from_iter(saved_text(&(up + &logs)).lines()), all);
}

/// The output is cut, so the last lines of a restarted process are too few to be verified.
#[test]
fn unverified_lines_from_the_lab_container_do_not_join_a_later_process() {
    let restarted = process_lines(3, "11:10", 3, 1);
    let later = process_lines(3, "11:20", 3, 1);
    assert_saved_in_any_order(&later, &restarted[1..], &[&restarted[1..], &later].concat());
}

/// All nodes are wiped, so the `lab` container has only lines of the second run.
#[test]
fn runs_have_the_order_of_the_nodes_own_containers() {
    let runs = [process_lines(3, "11:00", 3, 1), process_lines(3, "11:10", 13, 11)];
    assert_saved_in_any_order(&runs.concat(), &runs[1], &runs.concat());
}

/// Since Compose 2.39, `up` shows a restarted node only through the `lab` container.
#[test]
fn output_of_compose_up_keeps_its_order() {
    for peer_disks in [[1, 1, 1], [1, 11, 21]] {
        let first = process_lines(3, "23:50", 3, peer_disks[0]);
        let second = process_lines(3, "00:10", 13, peer_disks[1]);
        let third = process_lines(3, "00:05", 23, peer_disks[2]);
        let input = with_prefix("node_3", &first) + &with_prefix("lab", &second) + &with_prefix("lab", &third);
        let fourth = process_lines(3, "09:00", 33, 31);
        let saved = saved_text(&(input + &with_prefix("node_3", &fourth)));
        assert_eq!(Vec::from_iter(saved.lines()), [first, second, third, fourth].concat());
    }
}

#[test]
fn prefix_with_a_time_and_a_container_name_is_removed() {
    let lines = with_marks(&[START, HEARTBEAT]);
    for prefix in ["13:00:00.000 node_1 ", "2026-01-31 13:00:00.000 node_2  | ", "13:00:00.000\tnode_1\tstdout\t"] {
        let logs = read(&[&format!("{prefix}{}\n13:00:00.000 node_1 | other output\n{prefix}{}", lines[0], lines[1])]);
        assert_eq!((events(&logs), logs.holes), (vec![START.to_owned(), HEARTBEAT.to_owned()], vec![]), "{prefix}");
    }
}

#[test]
fn saved_text_keeps_the_gap_before_unmarked_lines_in_another_file() {
    let mut reader = LogReader::keeping_text();
    [HEARTBEAT, START].iter().for_each(|text| assert!(reader.read("x", text.as_bytes()).is_ok()));
    let logs = reader.finish();
    let text = logs.texts.join("\n");
    for holes in [logs.holes, read(&[&text]).holes] {
        assert_matches!(holes[..], [Hole::StartsLate { .. }], "{holes:?}\n{text}");
    }
}

#[test]
fn other_output_is_skipped() {
    let text = format!(
        "Attaching to node_1\n\nclient | ok 2@1 \"a | b\"\nnode_1 exited\nok 3@1 \"{HEARTBEAT}\"\n\x1b[\n{HEARTBEAT}\n"
    );
    let logs = read(&[&text]);
    assert_eq!((logs.lines.len(), logs.skipped), (1, 6));
    let binary = [b"\xfe\x00\xff".to_vec(), vec![b'x'; 200_000], b"\n".to_vec(), HEARTBEAT.into()].concat();
    let mut reader = LogReader::new();
    assert!(reader.read("x", &*binary).is_ok());
    assert_eq!(reader.finish().lines[0].place, FilePlace { file: 0, line: 2, part: 0 });
}

/// A line truncated at any position is never misparsed, and all other lines are still read.
#[test]
fn lines_truncated_by_a_kill() {
    let first_run =
        with_marks(&[START, HEARTBEAT, "12:00:09.000 node_1 t1  FOLLOWER  COMMIT     2@1 \"12:00:00.000 node_1 t0\""]);
    let second_run = with_marks(&[&START
        .replace("12:00:00.000", "12:00:10.000")
        .replace(", new disk", ", log through 2@1 sum=00000001, disk")]);
    for cut in (1..first_run[2].len()).filter(|cut| first_run[2].is_char_boundary(*cut)) {
        for separator in ["", "\n"] {
            let text =
                format!("{}\n{}\n{}{separator}{}\n", first_run[0], first_run[1], &first_run[2][..cut], second_run[0]);
            let logs = read(&[&text]);
            let only_truncated = logs.holes.iter().all(|hole| matches!(hole, Hole::CutOff { .. }));
            assert!(only_truncated && logs.lines.len() == 3, "{text}{:?}", logs.holes);
        }
    }
    let logs = read(&[&format!("{}\n{}", first_run[0], &first_run[1][..50])]);
    assert_matches!(logs.holes[..], [Hole::CutOff { place: FilePlace { line: 2, .. }, .. }], "{:?}", logs.holes);
}

#[test]
fn quoted_start_line_is_ignored() {
    let append_line = format!("12:00:01.000 node_1 t1  LEADER    APPEND     2@1 \"{START}\" from client");
    let client_line = format!("12:00:02.000 node_1 t1  LEADER    CLIENT     not understood: \"{START}");
    let lines = [START, &append_line, &client_line];
    assert_eq!(events(&read(&[&(with_marks(&lines).join("\n") + "\nok 3@1 \"" + START)])), lines);
    assert_eq!(events(&read(&[&lines.join("\n")])), lines);
}

/// An altered line keeps its position and is reported as a hole, but cannot prove a violation.
#[test]
fn altered_lines_prove_no_violation() {
    let vote = |to: u64| format!("12:00:01.000 node_1 t1  FOLLOWER  VOTE       granted to node_{to}");
    let lines = with_marks(&[START, &vote(2), &vote(2), HEARTBEAT]);
    let verdict = |text: &str| {
        check_properties(&read(&[text])).verdicts.remove(&crate::tools::verify::property::Property::OneVote)
    };
    let altered_text = lines.join("\n").replacen("to node_2", "to node_3", 1);
    assert_matches!(verdict(&altered_text), Some(Verdict::Inconclusive(_)));
    assert_matches!(read(&[&altered_text]).holes[..], [Hole::Changed { place: FilePlace { line: 2, .. }, .. }]);
    let double_vote = with_marks(&[START, &vote(2), &vote(3)]).join("\n");
    assert_matches!(verdict(&double_vote), Some(Verdict::Violated(_)));
    let unmarked = format!("{START}\n{}\n{}", vote(2), vote(3));
    assert_matches!(verdict(&unmarked), Some(Verdict::Inconclusive(_)));
}

/// The verified lines after an altered START line must not continue the previous process, which had a higher term.
#[test]
fn altered_start_line_begins_a_new_process() {
    let peer = "12:00:00.010 node_1 t0  FOLLOWER  PEER       node_2 connected: node_2:1234, disk 00000000000000a2";
    let restart = START.replace("9f3a", "0000");
    let lines = [with_marks(&[START, peer, HEARTBEAT]), with_marks(&[&[&*restart][..], &[peer; 8]].concat())];
    let logs = read(&[&lines.concat().join("\n").replace("new disk 0000", "new disk 1111")]);
    assert_matches!(logs.holes[..], [Hole::Changed { place: FilePlace { line: 4, .. }, .. }], "{:?}", logs.holes);
    assert_eq!(check_properties(&logs).verdicts[&Property::MonotonicTerm], Verdict::Holds(12));
}

/// Large numbers in a line cause no large allocations, and the run time is linear in the number of lines.
#[test]
fn memory_is_bounded_and_time_is_linear() {
    let huge_commit = "12:00:00.000 node_1 t1  FOLLOWER  COMMIT     1@1..9007199254740991@1 9007199254740991 entries no-op … no-op sum=00000001";
    assert!(check_properties(&read(&[huge_commit])).holds());
    assert_linear_time(|size| {
        let count = 200 * size as u64;
        let mut lines = vec![START.to_owned()];
        let line = |index: u64| {
            format!(
                "12:00:00.000 node_1 t{0}  FOLLOWER  APPEND     {index}@{0} \"x\" from leader node_2",
                1 + index / 100
            )
        };
        lines.extend((1..count).map(line));
        let text = with_marks(&lines.iter().map(String::as_str).collect::<Vec<_>>()).join("\n");
        let started = cpu_time();
        assert!(check_properties(&read(&[&text])).holds());
        cpu_time() - started
    });
}

/// Returns the marked output of a follower that starts with the entries up to `2@1`, appends one entry for each of
/// `terms`, and commits `2@1`.
fn follower_output(terms: &[u64]) -> String {
    let line = |text: String| format!("12:00:00.000 node_1 t99999 FOLLOWER  {text}");
    let start = "START      node_1 of 3, settings, log through 2@1 sum=00000001, disk 9f3a01c2d4e5f607".to_owned();
    let appends =
        terms.iter().zip(3..).map(|(term, index)| format!("APPEND     {index}@{term} \"ü\" from leader node_2"));
    let commit = "COMMIT     2@1 \"世界\"".to_owned();
    let lines: Vec<String> = [start].into_iter().chain(appends).chain([commit]).map(line).collect();
    with_marks(&lines.iter().map(String::as_str).collect::<Vec<_>>()).join("\n")
}

#[test]
fn first_decreasing_term_in_a_log_is_a_violation() {
    for seed in 0..case_count(60) {
        let mut random = Random::from_seed(seed);
        let terms: Vec<u64> = (0..=random.below(5)).map(|_| 1 + random.below(4)).collect();
        println!("seed {seed}: terms {terms:?}");
        let (logs, (sender, receiver)) = (read(&[&follower_output(&terms)]), mpsc::channel());
        thread::spawn(move || _ = sender.send(check_properties(&logs)));
        let verdicts = receiver.recv_timeout(Duration::from_secs(30)).expect("the check must end").verdicts;
        let violating_line = match &verdicts[&Property::LogMatching] {
            Verdict::Violated(violation) => Some(violation.line),
            _ => None,
        };
        // Line 0 is START, so the second term of the pair at `position` is on line `position + 2`.
        assert_eq!(violating_line, terms.windows(2).position(|pair| pair[0] > pair[1]).map(|position| position + 2));
    }
}

/// The check of each new term searches the log backwards for the last committed entry.
#[test]
fn time_is_linear_in_the_number_of_terms() {
    let line = Arc::new(HEARTBEAT.parse().unwrap());
    assert_linear_time(|size| {
        let mut terms = Terms::default();
        terms.commits.record(&line, EntryId::new(1, 1));
        let started = cpu_time();
        for n in 2..150 * size as u64 {
            assert_eq!(terms.record_term_start(&line, EntryId::new(n, n), EntryId::new(n - 1, n - 1)), None);
        }
        cpu_time() - started
    });
}

#[test]
fn malformed_input_does_not_panic() {
    let mut random = Random::from_seed(1);
    let start = &with_marks(&[START])[0];
    let samples =
        [START, start, HEARTBEAT, "12:00:09.000 node_1 t1  LEADER    COMMIT     9@1 \"a\"", "\x1b[3", "node_1 | "];
    for _ in 0..300 {
        let mut text = Vec::new();
        for _ in 0..random.below(20) {
            let mut line: Vec<u8> = samples[random.below(samples.len() as u64) as usize].into();
            corrupt(&mut line, &mut random);
            line.truncate(random.below(200) as usize);
            text.extend(line);
            text.extend((random.below(5) > 0).then_some(b'\n'));
        }
        check_properties(&read(&[&String::from_utf8_lossy(&text)]));
    }
}

/// node_1 votes for node_2 in term 2, but node_2 is killed before logging its candidacy. node_2 then restarts with an
/// empty log and becomes a candidate in term 2 again. The vote is checked against that empty log only if node_2 still
/// has the disk ID that node_1 saw.
#[test]
fn node_with_new_disk_is_a_different_candidate() {
    let voter = with_marks(&[
        START,
        "12:00:00.010 node_1 t0  FOLLOWER  PEER       node_2 connected: node_2:1234, disk 00000000000000a2",
        "12:00:07.000 node_1 t1  FOLLOWER  TERM       t0 -> t1: node_3 is at t1",
        "12:00:07.001 node_1 t1  FOLLOWER  APPEND     1@1 no-op from leader node_3",
        "12:00:16.999 node_1 t1  FOLLOWER  PEER       node_2 lost: closed by it",
        "12:00:17.000 node_1 t2  FOLLOWER  TERM       t1 -> t2: node_2 is at t2",
        "12:00:17.000 node_1 t2  FOLLOWER  VOTE       granted to node_2",
    ]);
    for (disk, expect_violation) in [("00000000000000b2", false), ("00000000000000a2", true)] {
        let candidate = with_marks(&[
            &format!("12:01:00.000 node_2 t0  FOLLOWER  START      node_2 of 3, settings, new disk {disk}"),
            "12:01:08.000 node_2 t2  CANDIDATE STATE      follower -> candidate: no heartbeat for 8.000 s",
            "12:01:08.000 node_2 t2  CANDIDATE VOTE       voted for node_2 (itself): 1 of 3",
        ]);
        let verdicts = check_properties(&read(&[&voter.join("\n"), &candidate.join("\n")])).verdicts;
        let is_violated = matches!(verdicts[&Property::UpToDateVote], Verdict::Violated(_));
        assert_eq!(is_violated, expect_violation, "disk {disk}: {verdicts:?}");
    }
}

/// Returns the events of a follower that starts in `term` with a log through `last`, and then logs `texts`, each with
/// its term.
fn process_events(term: u64, last: EntryId, texts: &[(u64, String)]) -> Vec<Arc<Event>> {
    let start = format!("START      node_1 of 3, settings, log through {last} sum=00000001, disk 9f3a01c2d4e5f607");
    let line = |(term, text): &(u64, String)| format!("12:00:00.000 node_1 t{term:<2} FOLLOWER  {text}");
    [(term, start)].iter().chain(texts).map(|text| Arc::new(line(text).parse().unwrap())).collect()
}

fn has_lost_state<'a>(processes: impl IntoIterator<Item = &'a Vec<Arc<Event>>>) -> bool {
    let mut audit = Audit::new();
    for event in processes.into_iter().flatten() {
        audit.observe(event);
        // After a gap, the next line need not continue the log.
        audit.record_gap(event.node);
    }
    audit.finish().iter().any(|violation| matches!(violation.event.kind, EventKind::Start { .. }))
}

#[test]
fn restart_check_agrees_with_comparing_all_pairs() {
    const ENTRIES: &str = "no-op … \"ü\" sum=00000001";
    let random_process = |random: &mut Random| {
        let (term, index) = (2 + random.below(2), 1 + random.below(5));
        let (last_term, end_term) = (if random.below(3) == 0 { term } else { 1 }, term + random.below(5) / 4);
        let (appended, committed) = (2 + random.below(4), 2 + random.below(4));
        let mut texts = vec![
            (
                end_term,
                format!("APPEND     1@1..{appended}@{end_term} {appended} entries {ENTRIES} from leader node_2"),
            ),
            (end_term, format!("COMMIT     1@1..{committed}@1 {committed} entries {ENTRIES}")),
        ];
        texts.retain(|_| random.below(2) == 0);
        process_events(term, EntryId::new(index, last_term), &texts)
    };
    let mut counts = [0, 0];
    for seed in 0..case_count(2000) {
        let random = &mut Random::from_seed(seed);
        let processes = [(); 4].map(|()| random_process(random));
        let expected = (0..4).any(|a| (0..a).any(|b| has_lost_state([&processes[a], &processes[b]])));
        assert_eq!(has_lost_state(&processes), expected, "seed {seed}: {processes:#?}");
        counts[usize::from(expected)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 200), "runs without and with a loss: {counts:?}");
}

/// The last two processes differ only in the log that they start with. Only the first and the last conflict.
#[test]
fn loss_is_found_among_processes_that_append_nothing_of_their_term() {
    let commit = |term, index| [(term, format!("COMMIT     {index}@1 no-op"))];
    let processes = [(2, 3, commit(2, 2)), (3, 3, commit(3, 1)), (4, 3, commit(4, 3)), (4, 1, commit(4, 3))];
    assert!(has_lost_state(&processes.map(|(term, last, texts)| process_events(term, EntryId::new(last, 1), &texts))));
}

#[test]
fn time_is_linear_in_the_number_of_restarts() {
    assert_linear_time(|size| {
        let processes: Vec<_> = (1..500 * size as u64).map(|n| process_events(1, EntryId::new(n, 1), &[])).collect();
        let started = cpu_time();
        assert!(!has_lost_state(&processes));
        cpu_time() - started
    });
}
