//! Tests the error handling and `--raw` of `client columns`, which shows log output with one column for each node. The
//! tests of the layout are in `client/commands/columns/tests.rs`.

use std::fs;
use std::process::Stdio;

use crate::common::client_harness::*;
use crate::common::marks::add_marks;
use crate::common::{TempDir, quick_or_long};

const PEER_LINE: &str = "12:00:00.000 node_2 t1  FOLLOWER  PEER       node_1 connected: a:1\n";

fn run_columns(arguments: &[&str]) -> std::process::Output {
    run_client(&[], &[&["columns"], arguments].concat())
}

/// Returns `count` heartbeat log lines. Their timestamps are 1 ms apart, because the client drops identical lines.
fn heartbeat_lines(count: usize) -> String {
    let time = |ms: usize| format!("12:00:{:02}.{:03}", ms / 1000, ms % 1000);
    let line = |ms| format!("{} node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1\n", time(ms));
    (1000..1000 + count).map(line).collect()
}

#[test]
fn columns_reports_invalid_input_with_hints() {
    let dir = TempDir::new();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let (log, not_a_log) = (path("node_2.log"), path("other.txt"));
    fs::write(&log, PEER_LINE.to_string() + &heartbeat_lines(2)).unwrap();
    fs::write(&not_a_log, "hello\nworld\n").unwrap();

    // Without a file, the command looks for `runs/`, which the project's directory has after `client cluster`.
    let without_input = client_command(&[], &["columns"]).current_dir(dir.path()).output().unwrap();
    assert_failure(&without_input, 2, &["columns expects files with log output, or - for standard input"]);

    assert_failure(&run_columns(&[&path("none")]), 2, &["cannot read", "none: "]);
    assert_failure(&run_columns(&[&not_a_log]), 1, &["other.txt contains no log lines"]);
    assert_failure(
        &run_columns(&[&log, "--from", "13:00"]),
        1,
        &["nothing to show: the log output covers 12:00:00.000 to 12:00:01.001"],
    );
    assert_failure(
        &run_columns(&[&log, "--to", "noon"]),
        2,
        &["--to: expected a time of day like 12:00:07", "\"noon\""],
    );
    assert_failure(
        &run_columns(&[&log, "--width", "10"]),
        2,
        &["--width: expected a number from 40 to 1000, got \"10\""],
    );
    assert_failure(
        &run_columns(&[&log, "--color=blue"]),
        2,
        &["--color: expected auto, always or never, got \"blue\""],
    );
    assert_failure(
        &run_columns(&[&log, "--no-heartbeats", "--html", &path("no/page.html")]),
        1,
        &["cannot write ", "page.html: "],
    );
}

#[test]
#[ignore = "long"]
fn html_with_too_many_rows_is_refused_with_a_hint() {
    let dir = TempDir::new();
    let [log, html_path] = ["node_2.log", "page.html"].map(|name| dir.path().join(name).display().to_string());
    fs::write(&log, PEER_LINE.to_string() + &heartbeat_lines(20_000)).unwrap();

    let row_limit_error = [
        "20001 rows",
        "limit is 20000",
        "\nhelp: use --no-heartbeats (remaining rows: 1)",
        "12:00:00.000 and 12:00:20.999",
    ];
    assert_failure(&run_columns(&[&log, "--html", &html_path]), 1, &row_limit_error);
    assert!(fs::read(&html_path).is_err(), "the HTML file must not be created");
    let expected = format!("{html_path}: 1 row, 12:00:00.000 to 12:00:00.000\n");
    assert_success_with_path(&run_columns(&[&log, "--html", &html_path, "--no-heartbeats"]), &expected);
}

/// Imitates `client columns … | head -1`.
#[test]
fn columns_exits_successfully_when_stdout_is_closed() {
    let dir = TempDir::new();
    let log = dir.path().join("node_2.log");
    // The output must not fit into the pipe's buffer.
    fs::write(&log, heartbeat_lines(quick_or_long(4000, 20_000))).unwrap();
    let mut command = client_command(&[], &["columns", log.to_str().unwrap()]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert_eq!((output.status.code(), utf8(&output.stderr)), (Some(0), ""));
}

/// The saved output of a correct run, in which nodes are restarted.
const RUN: &str = include_str!("../logs/lab.log");

/// Returns the standard output and the standard error of `columns --raw`.
fn save_raw(input: &str) -> (String, String) {
    let dir = TempDir::new();
    let log = dir.path().join("run.log");
    fs::write(&log, input).unwrap();
    let output = run_columns(&["--raw", log.to_str().unwrap()]);
    assert!(output.status.success(), "{output:?}");
    (utf8(&output.stdout).to_owned(), utf8(&output.stderr).to_owned())
}

fn verify_exit_code(input: &str) -> Option<i32> {
    super::verify::run_verify(&["-"], input).0
}

/// Returns the nodes' lines in [`RUN`] without prefixes, grouped by node as `docker compose logs` prints them.
fn lines_by_node() -> Vec<&'static str> {
    let mut lines =
        Vec::from_iter(RUN.lines().filter_map(|line| Some(line.strip_prefix("node_")?.split_once("| ")?.1)));
    lines.sort_by_key(|line| line.split(' ').nth(1));
    lines
}

#[test]
fn raw_prints_each_line_once_in_order_without_prefix_or_colour() {
    let lines = lines_by_node();
    let with_prefix = |prefix: &str| String::from_iter(lines.iter().map(|line| format!("{prefix}{line}\x1b[0m\r\n")));
    let input =
        format!("Attaching to lab\n{}{}", with_prefix("\x1b[36mnode_1  |\x1b[0m \x1b[2m"), with_prefix("lab  | "));
    let (saved, warning) = save_raw(&input);
    assert_eq!(warning, "");
    let mut saved_lines = Vec::from_iter(saved.lines());
    assert!(saved_lines.is_sorted_by_key(|line| &line[..8]), "{saved}");
    saved_lines.sort_by_key(|line| line.split(' ').nth(1));
    assert_eq!(saved_lines, lines);
    assert_eq!(verify_exit_code(&saved), Some(0));
}

#[test]
fn raw_keeps_damaged_lines_so_that_verify_gives_the_same_result() {
    let lines = lines_by_node();
    let last = lines.iter().rposition(|line| line.contains(" node_1 t")).unwrap();
    let restart = lines.iter().position(|line| line.contains(" START ") && line.contains("log through")).unwrap();
    let partial_line = &lines[restart - 1][..30];
    for (index, damaged, exit_code) in [
        (last, lines[last].replacen(" t", " ü", 1), 3),
        (last, lines[last].replacen(" t", " t9", 1), 3),
        (last, lines[last][..30].to_owned(), 0),
        (last - 1, lines[last - 1][..30].to_owned(), 3),
        (0, lines[0].replace("START", "“START”"), 3),
        // The node was killed in the middle of a line.
        (restart, format!("{partial_line}{}", lines[restart]), 0),
    ] {
        let input = [&lines[..index], &[&*damaged], &lines[index + 1..]].concat().join("\n");
        let (saved, warning) = save_raw(&input);
        assert_eq!(warning.contains("may have been altered"), exit_code == 3, "{damaged}: {warning}");
        let expected = if index == restart { format!("{partial_line}\n{}", lines[restart]) } else { damaged };
        assert!(format!("\n{saved}").contains(&format!("\n{expected}\n")), "{expected} is not in\n{saved}");
        assert_eq!([verify_exit_code(&input), verify_exit_code(&saved)], [Some(exit_code); 2], "{expected}");
    }
}

#[test]
fn raw_warns_about_altered_lines_and_names_powershell_only_for_garbled_text() {
    let run = add_marks(
        r#"12:00:00.000 node_2 t0  FOLLOWER  START      node_2 of 3, election timeout 6-10 s, heartbeat every 2 s, new disk
12:00:01.000 node_2 t1  FOLLOWER  APPEND     1@1 "really??" from leader node_1
12:00:02.000 node_2 t1  FOLLOWER  APPEND     2@1 "Grüße" from leader node_1
"#,
    );
    assert_eq!(save_raw(&run), (run.clone(), "warning: there is no log output from node_1, node_3\n".to_string()));
    for (text, is_garbled) in
        [("Gr????e", true), ("Gr├╝├ƒe", true), ("GrÃ¼ÃŸe", true), ("Größe", false), ("Привет?", false), ("AÇÃO", false)]
    {
        let altered = run.replace("Grüße", text);
        let (saved, warning) = save_raw(&altered);
        assert_eq!(saved, altered);
        assert!(warning.starts_with("warning: 1 saved line may have been altered"), "{warning}");
        assert!(warning.contains("run.log:3; "), "{warning}");
        assert_eq!(warning.contains("PowerShell"), is_garbled, "{text}: {warning}");
    }
}

#[test]
fn raw_warns_if_compose_has_left_out_two_of_five_nodes() {
    let start = |node| {
        format!(
            "12:00:00.000 node_{node} t0  FOLLOWER  START      node_{node} of 5, election timeout 6-10 s, new disk\n"
        )
    };
    let run = add_marks(&[1, 2, 3].map(start).concat());

    let (saved, warning) = save_raw(&run);
    assert_eq!(saved, run);
    assert!(warning.contains("no log output from node_4, node_5\n"), "{warning}");
}

#[test]
fn raw_rejects_filters() {
    for flag in ["--from=12:00", "--to=12:00", "--no-heartbeats", "--html=-"] {
        assert_failure(&run_columns(&["--raw", flag, "-"]), 2, &[" cannot be used with --raw"]);
    }
}
