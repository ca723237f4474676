//! Unit tests for `client watch`, which shows the log output of a Raft cluster on a terminal. They check how log lines
//! are condensed into terminal rows, how the rows are redrawn, and how the start of the last election is found.

use super::election::find_last_election_start;
use super::live_rows::LiveRows;
use crate::emulator::Emulator;
use crate::log_output::feed::WatchedLine;
use crate::terminal::screen::Screen;
use crate::terminal::width::display_width;

/// Log output of three nodes. The leader crashes, a new leader appends an entry, and the old leader restarts.
///
/// Each line has the time, node, term, role, topic and message, and ends with `#`, a line number and a checksum. `3@2`
/// is the entry at index 3 from term 2.
const SAMPLE_LOG: &str = r#"
23:47:21.906 node_2 t1  LEADER    HEARTBEAT  sent to node_1, node_3 #17mtbv
23:47:21.906 node_1 t1  FOLLOWER  HEARTBEAT  received from leader node_2 #12bzmj
23:47:21.906 node_3 t1  FOLLOWER  HEARTBEAT  received from leader node_2 #12jfvg
23:47:23.906 node_2 t1  LEADER    HEARTBEAT  sent to node_1, node_3 #18vemm
23:47:23.906 node_1 t1  FOLLOWER  HEARTBEAT  received from leader node_2 #13qciy
23:47:23.906 node_3 t1  FOLLOWER  HEARTBEAT  received from leader node_2 #13edcf
23:47:25.906 node_2 t1  LEADER    HEARTBEAT  sent to node_1, node_3 #19qxgp
23:47:25.906 node_1 t1  FOLLOWER  HEARTBEAT  received from leader node_2 #14fuyn
23:47:25.906 node_3 t1  FOLLOWER  HEARTBEAT  received from leader node_2 #14fsyj
23:47:26.965 node_1 t1  FOLLOWER  PEER       node_2 lost: closed by it #15acij
23:47:26.965 node_3 t1  FOLLOWER  PEER       node_2 lost: closed by it #15xdpw
23:47:27.116 node_3 t1  FOLLOWER  PEER       node_2 offline: 127.0.0.1:27002: connection refused #16msaq
23:47:27.134 node_1 t1  FOLLOWER  PEER       node_2 offline: 127.0.0.1:27002: connection refused #16cinz
23:47:34.955 node_1 t1  PRE-CAND  STATE      follower -> pre-candidate: no heartbeat for 9.049 s #17nfvs
23:47:34.956 node_3 t1  FOLLOWER  VOTE       pre-vote granted to node_1 for t2 #17bupc
23:47:34.956 node_1 t1  PRE-CAND  VOTE       pre-vote received from node_3: 2 of 3 #18msqp
23:47:34.956 node_1 t2  CANDIDATE STATE      pre-candidate -> candidate: 2 of 3 would vote for it #19hxnw
23:47:34.956 node_1 t2  CANDIDATE VOTE       voted for node_1 (itself): 1 of 3 #20iafm
23:47:34.967 node_3 t2  FOLLOWER  TERM       t1 -> t2: node_1 is at t2; my own timer had 0.412 s left #18beyf
23:47:34.967 node_3 t2  FOLLOWER  VOTE       granted to node_1 #19gyct
23:47:34.968 node_1 t2  CANDIDATE VOTE       received from node_3: 2 of 3 #21xujq
23:47:34.968 node_1 t2  LEADER    STATE      candidate -> leader: 2 of 3 votes #22ebwi
23:47:34.968 node_1 t2  LEADER    APPEND     2@2 no-op: opens term 2 #23wdeq
23:47:34.968 node_1 t2  LEADER    HEARTBEAT  sent to node_3 #24jjka
23:47:34.968 node_3 t2  FOLLOWER  HEARTBEAT  received from leader node_1 #20magu
23:47:34.968 node_3 t2  FOLLOWER  APPEND     2@2 no-op from leader node_1 #21hixt
23:47:34.969 node_1 t2  LEADER    REPLICATED 1@1..2@2 on node_3: 2 of 3 #25njyz
23:47:34.969 node_1 t2  LEADER    COMMIT     2@2 no-op #26ujxx
23:47:34.969 node_3 t2  FOLLOWER  COMMIT     2@2 no-op #22dmex
23:47:36.969 node_1 t2  LEADER    HEARTBEAT  sent to node_3 #27bjdc
23:47:36.969 node_3 t2  FOLLOWER  HEARTBEAT  received from leader node_1 #23egfh
23:47:38.969 node_1 t2  LEADER    HEARTBEAT  sent to node_3 #28tuvd
23:47:38.969 node_3 t2  FOLLOWER  HEARTBEAT  received from leader node_1 #24yhgn
23:47:39.956 node_1 t2  LEADER    APPEND     3@2 "while node_2 is down" from client #29ankw
23:47:39.956 node_3 t2  FOLLOWER  APPEND     3@2 "while node_2 is down" from leader node_1 #25gpwj
23:47:39.957 node_1 t2  LEADER    REPLICATED 3@2 on node_3: 2 of 3 #30tmti
23:47:39.957 node_1 t2  LEADER    COMMIT     3@2 "while node_2 is down" #31ifvn
23:47:39.957 node_3 t2  FOLLOWER  COMMIT     3@2 "while node_2 is down" #26cbym
23:47:40.969 node_1 t2  LEADER    HEARTBEAT  sent to node_3 #32fffu
23:47:40.969 node_3 t2  FOLLOWER  HEARTBEAT  received from leader node_1 #27jemg
23:47:43.039 node_2 t1  FOLLOWER  START      node_2 of 3, election timeout 6-10 s, heartbeat every 2 s, log through 1@1 sum=59322ebd, disk f168b3329d96f4ac #1zqgv
23:47:43.041 node_2 t1  FOLLOWER  PEER       node_1 connected: 127.0.0.1:27001, disk d2a778244297454a #2wwyi
23:47:43.042 node_1 t2  LEADER    PEER       node_2 connected: 127.0.0.1:27002, disk f168b3329d96f4ac #34zinq
23:47:43.042 node_2 t2  FOLLOWER  TERM       t1 -> t2: node_1 is at t2 #4eddy
23:47:43.043 node_2 t2  FOLLOWER  APPEND     2@2 no-op from leader node_1 #5vjxz
23:47:43.043 node_2 t2  FOLLOWER  APPEND     3@2 "while node_2 is down" from leader node_1 #6hyph
23:47:43.043 node_2 t2  FOLLOWER  COMMIT     1@1 no-op #7cyfm
23:47:43.043 node_2 t2  FOLLOWER  COMMIT     2@2 no-op #8rigj
23:47:43.043 node_2 t2  FOLLOWER  COMMIT     3@2 "while node_2 is down" #9zbup
23:47:43.044 node_1 t2  LEADER    REPLICATED 1@1..3@2 on node_2: 3 of 3 #35cgte
23:47:44.969 node_1 t2  LEADER    HEARTBEAT  sent to node_2, node_3 #36qupa
23:47:44.969 node_2 t2  FOLLOWER  HEARTBEAT  received from leader node_1 #10achw
23:47:44.969 node_3 t2  FOLLOWER  HEARTBEAT  received from leader node_1 #30xmdc
23:47:46.969 node_1 t2  LEADER    HEARTBEAT  sent to node_2, node_3 #37tbka
23:47:46.969 node_2 t2  FOLLOWER  HEARTBEAT  received from leader node_1 #11rtub
23:47:46.969 node_3 t2  FOLLOWER  HEARTBEAT  received from leader node_1 #31wyqr
"#;

/// [`SAMPLE_LOG`] as it appears on a terminal with 80 columns. Each role is abbreviated to its first letter.
const EXPECTED_ROWS: &str = r#"23:47:25 node_2 L t1 HEARTBEAT 3 in 4.0 s, sent to node_1, node_3
23:47:26 node_1, node_3 F t1 PEER node_2 lost: closed by it
23:47:27 node_1, node_3 F t1 PEER node_2 offline: 127.0.0.1:27002: connection
         refused
23:47:34 node_1 P t1 STATE follower -> pre-candidate: no heartbeat for 9.049 s
23:47:34 node_3 F t1 VOTE pre-vote granted to node_1 for t2
23:47:34 node_1 C t2 STATE pre-candidate -> candidate: 2 of 3 would vote for it
23:47:34 node_3 F t2 TERM node_1 is at t2; my own timer had 0.412 s left
23:47:34 node_3 F t2 VOTE granted to node_1
23:47:34 node_1 L t2 STATE candidate -> leader: 2 of 3 votes
23:47:34 node_1 L t2 APPEND 2@2 no-op: opens term 2
23:47:34 node_3 F t2 APPEND 2@2 no-op
23:47:34 node_1 L t2 REPLICATED 1@1..2@2 on node_3: 2 of 3
23:47:34 node_1 L t2 COMMIT 2@2 no-op
23:47:34 node_3 F t2 COMMIT 2@2 no-op
23:47:38 node_1 L t2 HEARTBEAT 2 in 2.0 s, sent to node_3
23:47:39 node_1 L t2 APPEND 3@2 "while node_2 is down" from client
23:47:39 node_3 F t2 APPEND 3@2 "while node_2 is down"
23:47:39 node_1 L t2 REPLICATED 3@2 on node_3: 2 of 3
23:47:39 node_1 L t2 COMMIT 3@2 "while node_2 is down"
23:47:39 node_3 F t2 COMMIT 3@2 "while node_2 is down"
23:47:43 node_2 F t1 START node_2 of 3, …, log through 1@1 sum=59322ebd
23:47:43 node_2 F t2 APPEND 2@2..3@2 2 entries no-op … "while node_2 is down"
23:47:43 node_2 F t2 COMMIT 1@1..3@2 3 entries no-op … "while node_2 is down"
23:47:43 node_1 L t2 REPLICATED 1@1..3@2 on node_2: 3 of 3
23:47:46 node_1 L t2 HEARTBEAT 2 in 2.0 s, sent to node_2, node_3
"#;

fn parse_lines(text: &str) -> Vec<WatchedLine> {
    text.trim_start().lines().map(WatchedLine::parse).collect()
}

/// Returns a renderer without colours and without a footer.
fn plain_renderer() -> LiveRows {
    LiveRows::new(false)
}

impl LiveRows {
    fn push_and_render(&mut self, lines: &[WatchedLine], width: usize) -> String {
        lines.iter().for_each(|line| self.push(line));
        self.render(Screen { width, height: Some(24), is_rewritable: true, was_suspended: false })
    }
}

/// Updates `terminal_rows` as a terminal would if it received `output`.
fn apply_output(terminal_rows: &mut Vec<String>, output: &str) {
    let mut terminal = Emulator::new(80, 24);
    for row in terminal_rows.iter() {
        terminal.write(&format!("{row}\n"));
    }

    terminal.write(output);
    *terminal_rows = terminal.rows();
}

#[test]
fn leader_crash_and_restart_fit_on_one_screen() {
    let (mut live_rows, mut terminal_rows) = (plain_renderer(), Vec::new());
    apply_output(&mut terminal_rows, &live_rows.push_and_render(&parse_lines(SAMPLE_LOG), 80));
    assert_eq!(terminal_rows.join("\n") + "\n", EXPECTED_ROWS);
    assert!(terminal_rows.iter().all(|row| display_width(row) <= 80));
    let rows_since_election = terminal_rows.iter().skip_while(|row| !row.contains("no heartbeat")).count();
    assert!(rows_since_election < 24, "{rows_since_election} rows and the cursor do not fit on a 24-row screen");
}

#[test]
fn heartbeats_share_one_row_when_lines_arrive_one_by_one() {
    let (mut live_rows, mut terminal_rows) = (plain_renderer(), Vec::new());
    for line in parse_lines(SAMPLE_LOG) {
        apply_output(&mut terminal_rows, &live_rows.push_and_render(&[line], 80));
        let trailing_heartbeats = terminal_rows.iter().rev().take_while(|row| row.contains("HEARTBEAT")).count();
        assert!(trailing_heartbeats <= 1, "{terminal_rows:#?}");
    }
    let heartbeat_rows =
        |rows: &[String]| rows.iter().filter(|row| row.contains("HEARTBEAT")).cloned().collect::<Vec<_>>();
    let expected_rows: Vec<String> = EXPECTED_ROWS.lines().map(str::to_string).collect();
    assert_eq!(heartbeat_rows(&terminal_rows), heartbeat_rows(&expected_rows));
}

#[test]
fn output_for_dumb_terminal_has_no_control_codes() {
    let mut live_rows = LiveRows::with_input(false, "footer".to_string());
    let dumb_screen = Screen { width: 80, height: Some(24), is_rewritable: false, was_suspended: false };
    let mut output = String::new();
    for line in parse_lines(SAMPLE_LOG) {
        live_rows.push(&line);
        output.push_str(&live_rows.render(dumb_screen));
    }
    // The last heartbeat row cannot be redrawn, so it must not be printed while its count can still grow.
    assert!(!output.contains(['\x1b', '\r']) && !output.contains("node_2, node_3\n"), "{output}");
    live_rows.finish_groups();
    output.push_str(&live_rows.render(dumb_screen));
    assert!(
        output.ends_with("HEARTBEAT 2 in 2.0 s, sent to node_2, node_3\n"),
        "the last heartbeat row is missing: {output}"
    );
}

/// If the terminal becomes narrower, a row may wrap onto a second line, and overwriting it would leave stale text.
#[test]
fn possibly_wrapped_rows_are_not_redrawn() {
    let use_colours = true;
    let (mut live_rows, mut output) = (LiveRows::new(use_colours), String::new());
    let heartbeat = |second| {
        format!("12:00:0{second}.000 node_1 t1  LEADER    HEARTBEAT  sent to node_2, node_3, node_4, node_5 #1abcd")
    };
    for (second, width) in [(1, 80), (3, 60), (5, 60), (7, 5)] {
        output.push_str(&live_rows.push_and_render(&parse_lines(&heartbeat(second)), width));
        output.push('|');
    }
    let dim_green_row = |text: &str| format!("\x1b[32m\x1b[2m{text}\x1b[0m\n");
    let expected = [
        // 80 columns: the first row is printed.
        dim_green_row("12:00:01 node_1 L t1 HEARTBEAT sent to node_2, node_3, node_4, node_5"),
        // 60 columns: the first row may have wrapped, so a new row is printed below it.
        dim_green_row("12:00:03 node_1 L t1 HEARTBEAT 2 in 2.0 s, sent to node_2,"),
        // Still 60 columns: the cursor moves up, and the row is overwritten.
        format!(
            "\x1bM\x1b7\r\x1b[K{}\x1b8\x1b[1B",
            dim_green_row("12:00:05 node_1 L t1 HEARTBEAT 3 in 4.0 s, sent to node_2,")
        ),
        // 5 columns: no row fits.
        String::new(),
    ];
    assert_eq!(output, expected.join("|") + "|");
}

/// Two leaders send heartbeats, and each gets its own row. node_1 is the isolated old leader. The input has no lines
/// from the new leader, node_2, so its row counts the heartbeats that its follower node_3 receives.
#[test]
fn heartbeats_are_counted_per_leader() {
    let (mut live_rows, mut terminal_rows) = (plain_renderer(), Vec::new());
    let log = "12:00:01.000 node_1 t1  LEADER    HEARTBEAT  sent to nobody
12:00:02.000 node_3 t2  FOLLOWER  HEARTBEAT  received from leader node_2
12:00:03.000 node_1 t1  LEADER    HEARTBEAT  sent to nobody
12:00:04.000 node_3 t2  FOLLOWER  HEARTBEAT  received from leader node_2
12:00:04.000 node_4 t2  FOLLOWER  HEARTBEAT  received from leader node_2";
    parse_lines(log)
        .into_iter()
        .for_each(|line| apply_output(&mut terminal_rows, &live_rows.push_and_render(&[line], 80)));
    let expected = [
        "12:00:03 node_1 L t1 HEARTBEAT 2 in 2.0 s, sent to nobody",
        "12:00:04 node_3 F t2 HEARTBEAT 2 in 2.0 s, received from leader node_2",
    ];
    assert_eq!(terminal_rows, expected);
    let new_lines = "12:00:05.000 node_3 t2  FOLLOWER  PEER       node_2 lost: closed by it\nthread 'x' panicked";
    apply_output(&mut terminal_rows, &live_rows.push_and_render(&parse_lines(new_lines), 80));
    let new_rows = ["12:00:05 node_3 F t2 PEER node_2 lost: closed by it", "thread 'x' panicked"];
    assert_eq!(terminal_rows, [expected, new_rows].concat());
}

#[test]
fn rows_are_merged_only_without_losing_information() {
    let log = r#"12:00:00.000 node_1 t0  FOLLOWER  START      node_1 of 3, election timeout 6-10 s, heartbeat every 2 s, new disk
12:00:00.001 node_2 t0  FOLLOWER  START      node_2 of 3, election timeout 6-10 s, heartbeat every 2 s, new disk
12:00:09.000 node_1 t1  LEADER    APPEND     2@1 "one" from client
12:00:09.000 node_1 t1  LEADER    APPEND     3@1 "two" from client
12:00:09.001 node_2 t1  FOLLOWER  APPEND     2@1 "one" from leader node_1
12:00:09.001 node_2 t1  FOLLOWER  APPEND     3@1 "two" from leader node_1
12:00:09.002 node_1 t1  LEADER    COMMIT     3@1 "two"
12:00:09.002 node_2 t1  FOLLOWER  COMMIT     3@1 "two"
12:00:09.002 node_1 t1  LEADER    CLIENT     "x" is asked again
12:00:09.003 node_3 t1  FOLLOWER  COMMIT     3@1 "two"
12:00:19.000 node_1 t1  FOLLOWER  FAULT      healed
12:00:29.000 node_2 t1  FOLLOWER  FAULT      healed"#;
    let expected = r#"12:00:00 node_1 F t0 START node_1 of 3, …, new disk
12:00:00 node_2 F t0 START node_2 of 3, …, new disk
12:00:09 node_1 L t1 APPEND 2@1 "one" from client
12:00:09 node_1 L t1 APPEND 3@1 "two" from client
12:00:09 node_2 F t1 APPEND 2@1..3@1 2 entries "one" … "two"
12:00:09 node_1 L t1 COMMIT 3@1 "two"
12:00:09 node_2, node_3 F t1 COMMIT 3@1 "two"
12:00:09 node_1 L t1 CLIENT "x" is asked again
12:00:19 node_1 F t1 FAULT healed
12:00:29 node_2 F t1 FAULT healed
"#;
    assert_eq!(plain_renderer().push_and_render(&parse_lines(log), 80), expected);
}

/// Renders the lines one at a time, and returns the rows that the terminal then shows.
fn render_line_by_line(text: &str) -> Vec<String> {
    let (mut live_rows, mut terminal_rows) = (plain_renderer(), Vec::new());
    parse_lines(text)
        .into_iter()
        .for_each(|line| apply_output(&mut terminal_rows, &live_rows.push_and_render(&[line], 80)));
    terminal_rows
}

#[test]
fn last_election_starts_at_its_first_timeout() {
    // Returns the first 39 characters of the election's first line: its time, node, term, role and topic.
    let election_start = |text: &str| {
        let lines = parse_lines(text);
        let events: Vec<_> = lines.iter().filter_map(WatchedLine::event).collect();
        lines.get(find_last_election_start(&events)?).map(|line| line.text()[..39].to_string())
    };
    let timeout_line = Some("23:47:34.955 node_1 t1  PRE-CAND  STATE");
    assert_eq!(election_start(SAMPLE_LOG).as_deref(), timeout_line);
    let earlier_election =
        "23:47:01.000 node_2 t1  CANDIDATE STATE      follower -> candidate: no heartbeat for 7.000 s
23:47:01.000 node_2 t1  CANDIDATE VOTE       voted for node_2 (itself): 1 of 3";
    assert_eq!(election_start(&format!("{earlier_election}{SAMPLE_LOG}")).as_deref(), timeout_line);
    // A late vote in the previous election must be ignored, even if it is logged after the last heartbeat.
    let late_vote =
        "23:47:26.000 node_3 t1  FOLLOWER  TERM       t0 -> t1: node_2 is at t1; my own timer had 4.494 s left
23:47:26.000 node_3 t1  FOLLOWER  VOTE       granted to node_2\n23:47:26.965 node_1";
    assert_eq!(election_start(&SAMPLE_LOG.replace("23:47:26.965 node_1", late_vote)).as_deref(), timeout_line);
    // A restart of the winner would erase its log output. The election must then be found from a voter's lines alone.
    let voter_lines: Vec<&str> = SAMPLE_LOG.lines().filter(|line| line.get(13..19) == Some("node_3")).collect();
    assert_eq!(election_start(&voter_lines.join("\n")).as_deref(), Some("23:47:34.956 node_3 t1  FOLLOWER  VOTE "));
    // The winner restarted before the election. Its START line then separates the two elections, as a heartbeat would.
    let start_line = "23:47:27.900 node_1 t1  FOLLOWER  START      node_1 of 3, other settings, empty log\n";
    let log_with_restart =
        format!("{earlier_election}\n{start_line}{}", &SAMPLE_LOG[SAMPLE_LOG.find("23:47:34.955").unwrap()..]);
    assert_eq!(election_start(&log_with_restart).as_deref(), timeout_line);
    let heartbeat_lines: Vec<&str> = SAMPLE_LOG.lines().filter(|line| line.contains("HEARTBEAT")).collect();
    assert_eq!(election_start(&heartbeat_lines.join("\n")), None);
}

#[test]
fn voters_term_changes_are_listed_before_their_merged_vote_row() {
    let log = "12:00:07.001 node_2 t1  FOLLOWER  TERM       t0 -> t1: node_1 is at t1; my own timer had 1.304 s left
12:00:07.001 node_2 t1  FOLLOWER  VOTE       granted to node_1
12:00:07.002 node_1 t1  LEADER    STATE      candidate -> leader: 2 of 3 votes
12:00:07.003 node_3 t1  FOLLOWER  TERM       t0 -> t1: node_1 is at t1; my own timer had 0.020 s left
12:00:07.003 node_3 t1  FOLLOWER  VOTE       granted to node_1";
    let expected = "12:00:07 node_2 F t1 TERM node_1 is at t1; my own timer had 1.304 s left
12:00:07 node_3 F t1 TERM node_1 is at t1; my own timer had 0.020 s left
12:00:07 node_2, node_3 F t1 VOTE granted to node_1
12:00:07 node_1 L t1 STATE candidate -> leader: 2 of 3 votes
";
    assert_eq!(plain_renderer().push_and_render(&parse_lines(log), 80), expected);
}

/// A scripted scenario injects many faults, so they are merged into one row. Faults that a user injects are not merged.
/// `watch` assumes that a script has started when a node gets a `hold` fault after a `timer off` fault.
#[test]
fn only_scripted_faults_are_merged_into_one_row() {
    let log = "12:00:01.000 node_1 t1  FOLLOWER  FAULT      loss 2 30%: of what this node says to node_2, 30% is lost
12:00:01.500 node_1 t1  FOLLOWER  FAULT      hold 2: what this node says to node_2 waits
12:00:02.000 node_2 t1  FOLLOWER  FAULT      timer off: the timers stand still
12:00:02.100 node_2 t1  FOLLOWER  FAULT      hold 1 3: what this node says to node_1, node_3 waits
12:00:02.200 node_1 t1  FOLLOWER  FAULT      timeout: the election timer fires now
12:00:02.200 node_1 t1  PRE-CAND  STATE      follower -> pre-candidate: no heartbeat for 4.019 s
12:00:03.900 node_2 t1  FOLLOWER  FAULT      pass 1: what waits for node_1 arrives now
12:00:05.000 node_2 t1  FOLLOWER  FAULT      heal: timers resumed
12:00:09.000 node_2 t1  FOLLOWER  FAULT      heal: there is nothing to heal
12:00:19.000 node_2 t1  FOLLOWER  FAULT      hold 1: what this node says to node_1 waits
12:00:19.100 node_2 t1  FOLLOWER  FAULT      pass 1: what waits for node_1 arrives now";
    let expected = [
        "12:00:01 node_1 F t1 FAULT loss 2 30%: of what this node says to node_2, 30% is",
        "         lost",
        "12:00:01 node_1 F t1 FAULT hold 2: what this node says to node_2 waits",
        "12:00:02 node_2 F t1 FAULT timer off: the timers stand still",
        "12:00:02 node_1 F t1 FAULT timeout: the election timer fires now",
        "12:00:02 node_1 P t1 STATE follower -> pre-candidate: no heartbeat for 4.019 s",
        "12:00:05 node_2 FAULT 3 lines, last: heal",
        "12:00:09 node_2 F t1 FAULT heal: there is nothing to heal",
        "12:00:19 node_2 F t1 FAULT hold 1: what this node says to node_1 waits",
        "12:00:19 node_2 F t1 FAULT pass 1: what waits for node_1 arrives now",
    ];
    assert_eq!(render_line_by_line(log), expected);
}

#[test]
fn truncation_row_shows_text_of_removed_entries() {
    let log = r#"12:00:01.000 node_1 t1  LEADER    APPEND     2@1 "a" from client
12:00:01.000 node_1 t1  LEADER    APPEND     3@1 "b" from client
12:00:09.000 node_2 t2  LEADER    COMMIT     3@2 "c"
12:00:10.000 node_1 t2  FOLLOWER  TRUNCATE   2@1..3@1: leader node_2 has 2@2 there
12:00:10.000 node_3 t2  FOLLOWER  TRUNCATE   7@1: leader node_2 has 7@2 there"#;
    let expected = [
        r#"12:00:10 node_1 F t2 TRUNCATE 2@1..3@1 2 entries "a" … "b": leader node_2 has"#,
        "         2@2 there",
        "12:00:10 node_3 F t2 TRUNCATE 7@1: leader node_2 has 7@2 there",
    ];
    assert_eq!(render_line_by_line(log)[3..], expected);
}
