//! Tests the tables of `client report`. The tests of the whole command are in `tests/nodes/commands/report.rs`.

use std::time::Duration;

use raft_lab::text::TimeOfDay;
use raft_lab::verify::logs::LogReader;

use super::*;

/// The four examples by hand, after a trial in which node_3 is stopped and started.
const BY_HAND: &str = include_str!("../../../tests/nodes/logs/four-runs.log");
/// The output of `client demo`, and of `client scenario --live four-runs`.
const LIVE: &str = include_str!("../../../tests/nodes/logs/four-runs-live.log");

fn choose(text: &str) -> Choice {
    let mut reader = LogReader::new();
    reader.read("läuft.log", text.as_bytes()).unwrap();

    let mut choice = Choice::default();
    choice.offer(&reader.finish(), "läuft.log");
    choice
}

fn rows(text: &str, topic: Topic) -> Vec<String> {
    let choice = choose(text);
    choice.get(topic).unwrap().table_html.lines().filter(|line| line.starts_with("<tr>")).map(String::from).collect()
}

fn rows_with<'a>(rows: &'a [String], part: &str) -> Vec<&'a String> {
    rows.iter().filter(|row| row.contains(part)).collect()
}

#[test]
fn heartbeats_share_a_row() {
    let rows = rows(BY_HAND, Topic::DeadLeader);
    let expected = "<tr><td>22:59:38.034 to 22:59:54.034</td>\
                    <td class=\"leader\">L t4 HEARTBEAT sent to node_2 (9 times)</td>\
                    <td class=\"follower\">F t4 HEARTBEAT received from leader node_1 (9 times)</td>\
                    <td class=\"stopped\"></td></tr>";
    assert_eq!(rows_with(&rows, " times)"), [expected]);

    let last_cell = "<td class=\"follower\">F t4 HEARTBEAT received from leader node_1</td></tr>";
    assert!(rows[rows.len() - 1].ends_with(last_cell), "the old leader must get a heartbeat: {rows:#?}");
}

#[test]
fn faults_share_a_row_but_crashes_stay() {
    let split_vote = rows(BY_HAND, Topic::SplitVote);
    let [faults] = rows_with(&split_vote, "FAULT")[..] else { panic!("{split_vote:#?}") };
    assert!(faults.contains("forced election timeouts. This row stands for 14 FAULT lines"), "{faults}");

    let dead_leader = rows(LIVE, Topic::DeadLeader);
    assert_eq!([rows_with(&dead_leader, "FAULT").len(), rows_with(&dead_leader, "FAULT crash").len()], [3, 2]);
}

#[test]
fn node_is_stopped_from_the_report_of_a_peer_until_its_return() {
    for (text, column) in [(BY_HAND, 3), (LIVE, 1)] {
        let rows = rows(text, Topic::DeadLeader);
        let is_stopped = |row: &String| row.split("<td class=").nth(column).is_some_and(|it| it.starts_with("\"stop"));

        let first = rows.iter().position(|row| row.contains(" lost: ")).unwrap();
        let restart = rows.iter().rposition(|row| row.contains(" START ")).unwrap();
        assert_eq!(Vec::from_iter((0..rows.len()).filter(|&it| is_stopped(&rows[it]))), Vec::from_iter(first..restart));
        assert_eq!(rows_with(&rows, "<i>stopped</i>"), [&rows[first]]);
    }

    // The output of a running cluster ends too.
    let until_first_commit = BY_HAND.split_inclusive('\n').take_while(|line| !line.contains("ADD 1"));
    let rows = rows(&String::from_iter(until_first_commit), Topic::TypicalRun);
    assert!(rows_with(&rows, "stopped").is_empty() && rows_with(&rows, "marks off").is_empty(), "{rows:#?}");
}

#[test]
fn middle_of_a_long_table_is_left_out_except_for_the_main_events() {
    let load = |leader: &str| vec![format!("{leader}  LEADER    CLIENT     get \"grün\" failed"); 300];
    let mut events = vec!["node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1".to_string()];
    events.extend(load("node_1 t1"));
    events.push("node_2 t2  LEADER    STATE      candidate -> leader: 2 of 3 votes".to_string());
    events.extend(load("node_2 t2"));
    let time = |index: usize| TimeOfDay(Duration::from_secs(index as u64));
    let text: String = events.iter().enumerate().map(|(index, event)| format!("{} {event}\n", time(index))).collect();

    let rows = rows(&text, Topic::DeadLeader);
    let omissions = rows_with(&rows, "Left out: ");
    assert_eq!([rows.len(), omissions.len()], [124, 2], "{rows:#?}");
    assert!(rows[50].contains("<td>00:00:50.000</td>") && rows[50].contains("Left out: 230 lines, up to 00:04:39"));
    assert!(rows[72].contains("candidate -> leader") && rows[73].contains("Left out: 250 lines"), "{rows:#?}");
}

/// A student can ask for the report at any moment, and can save any part of the output.
#[test]
fn every_beginning_and_end_of_a_run_gives_a_page() {
    for text in [BY_HAND, LIVE] {
        let lines: Vec<&str> = text.split_inclusive('\n').collect();
        for cut in (1..lines.len()).step_by(23) {
            for part in [&lines[..cut], &lines[cut..]] {
                let page = page::format_page(&choose(&part.concat()), &[]);
                assert!(page.is_ascii() && page.matches("<h2>").count() == 4, "line {cut}: {page}");
            }
        }
    }
}
