//! Tests the console of `client cluster`, at which the user types commands such as `stop 1`, in a pseudo-terminal.

use std::fs;

use super::terminal::start_cluster;
use crate::common::{TEST_TIMEOUT, TempDir, binary_path, clean_command, poll, send_signal, wait_until};

/// Returns a shell command that replaces `stty` with `script`. Within the script, `stty` is still the real program.
#[cfg(target_os = "linux")]
fn replace_stty(script: &str) -> String {
    let file = r#""$TMPDIR/stty""#;
    let real_path = "PATH=${PATH#*:}";
    format!("cat > {file} <<'END'\n#!/bin/sh\n{real_path}\n{script}\nEND\nchmod +x {file}; PATH=\"$TMPDIR:$PATH\"")
}

/// Unless it prints all settings, the `stty` of uutils sets the terminal's modes. That suspends a background job.
#[test]
#[ignore = "needs python3"]
#[cfg(target_os = "linux")] // elsewhere a background job stops when it reads the terminal
fn cluster_runs_in_background_with_the_stty_of_uutils() {
    let uutils = replace_stty(r#"stty "$@"; [ "$1" = -a ] || stty "$(stty -g)""#);
    let job_control = r#"set -m; "$@" & until [ -e "$TMPDIR/fg" ]; do sleep 0.05; done; fg; exit"#;
    let dir = TempDir::new();
    let (mut terminal, _) = start_cluster(&format!("{uutils}; {job_control}"), &dir);
    terminal.wait_for_row(0, &["-- running in the background"]);
    terminal.wait_for_row(0, &[" COMMIT "]);

    fs::write(dir.path().join("fg"), "").unwrap();
    terminal.type_keys("quit\n");
    terminal.wait_for_exit();
}

#[test]
#[ignore = "needs python3"]
fn cluster_keeps_half_typed_command_visible() {
    let dir = TempDir::new();
    let (mut terminal, address) = start_cluster(r#"until [ -e "$TMPDIR/typed" ]; do sleep 0.05; done"#, &dir);

    // Type before the client starts, so that the echo cannot appear in the middle of an update of the screen.
    terminal.type_keys("sto");
    terminal.wait_for_row(0, &["sto"]);
    fs::write(dir.path().join("typed"), "").unwrap();
    terminal.wait_for_row(0, &[" COMMIT "]);

    // The rows of these strings do not fit on one screen.
    let strings = (1..=30).map(|number| format!("héllo {number}"));
    let append = clean_command(binary_path("client")).args(["--cluster", &address, "append"]).args(strings).output();
    assert!(append.unwrap().status.success());
    terminal.wait_for_row(0, &[" COMMIT ", "héllo 30"]);

    terminal.wait_until("the typed text below the footer", |rows| {
        let [.., footer, input] = rows else { return None };
        (footer.starts_with("-- page: ") && input == "sto").then_some(())
    });
    terminal.type_keys("p 1\n");
    terminal.wait_for_row(0, &["-- node_1 is stopped"]);
    terminal.wait_until("the footer", |rows| rows[rows.len() - 1].starts_with("-- page: ").then_some(()));

    terminal.type_keys("quit\n");
    terminal.wait_for_exit();
    terminal.wait_until("no footer after quit", |rows| (rows[rows.len() - 1] == "quit").then_some(()));
}

/// The client runs `stty` before each update. Here, the user presses Enter at exactly that moment.
#[test]
#[ignore = "needs python3"]
#[cfg(target_os = "linux")] // elsewhere the update does not wait for the thread that reads the terminal
fn command_stays_visible_if_it_is_entered_just_before_an_update() {
    let slow_stty = r#"while [ -e "$TMPDIR/hold" ]; do touch "$TMPDIR/held"; sleep 0.01; done; stty "$@""#;
    let dir = TempDir::new();
    let (mut terminal, address) = start_cluster(&replace_stty(slow_stty), &dir);
    terminal.wait_for_row(0, &[" COMMIT "]);

    fs::write(dir.path().join("hold"), "").unwrap();
    let append = clean_command(binary_path("client")).args(["--cluster", &address, "append", "héllo"]).output();
    assert!(append.unwrap().status.success());
    wait_until("an update begins", || dir.path().join("held").exists(), |exists| *exists);
    terminal.type_keys("quit\n");
    wait_until("the echo", || terminal.raw_output(), |output| output.ends_with("quit\r\n"));
    fs::remove_file(dir.path().join("hold")).unwrap();

    terminal.wait_for_exit();
    terminal.wait_until("the update as the last row, without a footer", |rows| {
        rows[rows.len() - 1].contains("héllo").then_some(())
    });
    assert!(terminal.rows().iter().any(|row| row == "quit"), "{:#?}", terminal.rows());
}

#[test]
#[ignore = "needs python3"]
fn cluster_reads_commands_after_ctrl_d() {
    let dir = TempDir::new();
    let (mut terminal, _) = start_cluster("exec 2>/dev/null", &dir);
    terminal.wait_for_row(0, &[" COMMIT "]);

    terminal.type_keys("\x04\x04");
    terminal.wait_for_row(0, &["-- to stop the cluster, type quit"]);
    terminal.type_keys("stop 1\n");
    terminal.wait_for_row(0, &["-- node_1 is stopped; to restart it, type start 1"]);
    assert_eq!(terminal.raw_output().matches("type quit").count(), 1, "{:#?}", terminal.rows());

    // After text, two presses of Ctrl-D act like Enter. The text no longer counts, so it must leave the input line.
    terminal.type_keys("sta\x04\x04");
    let answer_row = terminal.wait_for_row(0, &["-- invalid command \"sta\""]);
    terminal.wait_until("an empty input line", |rows| {
        let has_footer_last = rows.len() > answer_row + 1 && rows[rows.len() - 1].starts_with("-- page: ");
        (has_footer_last && rows.iter().any(|row| row == "sta")).then_some(())
    });

    terminal.type_keys("quit\n");
    terminal.wait_for_exit();
}

/// Each read of a closed terminal returns no data, just like Ctrl-D. The client survives here, because it ignores
/// SIGHUP, and prints to a file.
#[test]
#[ignore = "needs python3"]
fn cluster_stops_reading_a_closed_terminal() {
    let dir = TempDir::new();
    let (mut terminal, address) = start_cluster(r#"trap '' HUP; exec > "$TMPDIR/run.log" 2>&1; echo $$"#, &dir);
    let read_log = || fs::read_to_string(dir.path().join("run.log")).unwrap_or_default();
    let log = wait_until("the first commit", read_log, |log| log.contains(" COMMIT "));
    let pid = log.lines().next().unwrap();

    terminal.close();
    let crash = clean_command(binary_path("client")).args(["--cluster", &address, "fault", "1", "crash"]).output();

    // Without a console and without nodes, the client exits by itself.
    let log = poll(TEST_TIMEOUT, read_log, |log| log.contains("all nodes have exited"));
    if !log.contains("all nodes have exited") {
        send_signal("KILL", &[pid]);
        panic!("the client still waits for commands: {crash:?}\n{log}");
    }
    assert!(!log.contains("type quit"), "{log}");
}
