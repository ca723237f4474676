//! Tests `client export` and `client import` with real nodes. `src/tools/export/tests.rs` has the rules for damaged
//! directories and invalid files.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Output, Stdio};
use std::time::{Duration, Instant};

use crate::common::client_harness::{
    LEADER_STATUS, MockNode, assert_failure, assert_success, client_command, closed_pipe, reply_line, run_client,
    unused_address, utf8,
};
use crate::common::{TempDir, TestCluster, binary_path, clean_command};

fn client(cluster: &TestCluster, arguments: &[&str]) -> Output {
    run_client(&[&cluster.peer_list()], arguments)
}

fn start_import(cluster: &TestCluster, file: &Path) -> Child {
    let mut command = client_command(&[&cluster.peer_list()], &["import"]);
    command.arg(file).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn import(cluster: &TestCluster, file: &Path) -> Output {
    start_import(cluster, file).wait_with_output().unwrap()
}

fn write_file(dir: &TempDir, lines: &str) -> PathBuf {
    let path = dir.path().join("Zoë's backup.txt");
    fs::write(&path, format!("raft-lab export 1\n{lines}end\n")).unwrap();
    path
}

/// Returns the `string`, `key` and `value` lines of an export, without indexes and terms.
fn data_lines(export: &Output) -> String {
    assert_eq!(export.status.code(), Some(0), "{}", utf8(&export.stderr));

    let mut lines = String::new();
    for line in utf8(&export.stdout).lines() {
        match line.split_once(' ') {
            Some(("string", rest)) => lines += &format!("string {}\n", rest.split_once(' ').unwrap().1),
            Some(("key" | "value", _)) => lines += &format!("{line}\n"),
            _ => {}
        }
    }
    lines
}

/// The strings and the list each need several pages.
#[test]
fn import_and_both_exports_agree() {
    let strings: String = (0..4200).map(|number| format!("string \"{} 猫\"\n", number % 7)).collect();
    let values: String = (0..4200).map(|number| format!("value \"{number}\"\n")).collect();
    let lines = format!("{strings}string \"\"\nstring \"\\u{{1b}} \\\"#\\n\"\nkey \"-é\"\n{values}key \"empty\"\n");
    let dir = TempDir::new();
    let mut cluster = TestCluster::start(1);

    assert_success(&import(&cluster, &write_file(&dir, &lines)), "imported 4202 strings and 2 keys\n");
    let export = client(&cluster, &["export"]);
    assert!(data_lines(&export) == lines);
    assert!(utf8(&export.stderr).ends_with("exported 4202 strings and 2 keys\n"), "{}", utf8(&export.stderr));

    cluster.kill(1);
    let from_files = client(&cluster, &["export", cluster.data_dir(1).to_str().unwrap()]);
    assert!(from_files.status.success() && from_files.stdout == export.stdout, "{}", utf8(&from_files.stderr));
}

#[test]
fn repeated_import_writes_nothing_twice() {
    let lines: String = (0..3000).map(|number| format!("string \"é{}\"\n", number % 7)).collect();
    let dir = TempDir::new();
    let file = write_file(&dir, &lines);
    let mut cluster = TestCluster::start(3);
    let leader = cluster.wait_for_leader();

    let mut first = start_import(&cluster, &file);
    cluster.wait_until("the import has begun", || cluster.committed_strings(leader)?.pop());
    first.kill().unwrap();
    first.wait().unwrap();

    let twins = [start_import(&cluster, &file), start_import(&cluster, &file)];
    cluster.kill(leader);
    for twin in twins {
        let output = twin.wait_with_output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    assert!(data_lines(&client(&cluster, &["export"])) == lines);

    let already_done = "the file's 3000 strings and 0 keys were imported before, so nothing was written";
    assert_success(&import(&cluster, &file), &format!("{already_done}\n"));

    // The user may expect this import to undo the later write.
    cluster.append("later");
    assert_failure(&import(&cluster, &file), 1, &[already_done, "but the cluster also has other writes\nhelp: "]);
}

#[test]
fn repeated_import_does_not_pretend_to_undo_a_put() {
    let dir = TempDir::new();
    let file = write_file(&dir, "key \"é\"\nvalue \"cat\"\n");
    let cluster = TestCluster::start(1);
    assert_success(&import(&cluster, &file), "imported 0 strings and 1 key\n");

    let next_entry = cluster.next_entry_id(1);
    assert!(import(&cluster, &file).status.success());
    assert_eq!(cluster.next_entry_id(1), next_entry, "the repeated import has added an entry");

    client(&cluster, &["put", "é", "dog"]);
    assert_failure(
        &import(&cluster, &file),
        1,
        &["nothing was written, but the cluster also has other writes\nhelp: "],
    );
}

#[test]
fn import_refuses_a_bad_file_and_a_cluster_with_data() {
    let dir = TempDir::new();
    let cluster = TestCluster::start(1);
    cluster.wait_for_leader();

    let file = write_file(&dir, "string \"é\"\nstring é\n");
    assert_failure(&import(&cluster, &file), 1, &["backup.txt, line 3: expected a quoted", "nothing was imported"]);
    fs::write(&file, "raft-lab export 1\nstring \"é\"\n").unwrap();
    assert_failure(&import(&cluster, &file), 1, &["backup.txt is cut off", "\nhelp: "]);
    assert_failure(&client(&cluster, &["import", "-"]), 1, &["standard input is empty", "\nhelp: ", "-i"]);
    assert_eq!(data_lines(&client(&cluster, &["export"])), "");

    let file = write_file(&dir, "string \"é\"\n");
    cluster.append("SET 5");
    assert_failure(&import(&cluster, &file), 1, &["has the strings of the demo", "\nhelp: start a cluster"]);
    client(&cluster, &["put", "a", "--"]);
    let next_entry = cluster.next_entry_id(1);
    assert_failure(&import(&cluster, &file), 1, &["has other data; nothing was imported\nhelp: "]);
    assert_eq!(cluster.next_entry_id(1), next_entry, "the refused import has added an entry");
    assert_eq!(data_lines(&client(&cluster, &["export"])), "string \"SET 5\"\nkey \"a\"\n");
}

/// The other import has found the cluster empty too, and writes 0.1 s later.
#[test]
fn import_fails_if_another_import_replaces_a_value() {
    let mut written_at: Option<Instant> = None;
    let leader = MockNode::with_status(LEADER_STATUS, move |request| match (request, written_at) {
        ("keys", None) => reply_line("end-of-keys applied=1 heard=0.001"),
        ("keys", Some(_)) => reply_line("key \"é\" values=1\nend-of-keys applied=3 heard=0.001"),
        ("get \"é\"", Some(time)) => {
            let value = if time.elapsed() < Duration::from_millis(100) { "cat" } else { "dog" };
            reply_line(&format!("value \"{value}\"\nend-of-values next=2 total=1 changed=3@1 applied=3 heard=0.001"))
        }
        _ => {
            written_at.get_or_insert_with(Instant::now);
            reply_line("ok 2@1")
        }
    });
    let dir = TempDir::new();
    let file = write_file(&dir, "key \"é\"\nvalue \"cat\"\n");

    let output = run_client(&[&leader.address], &["import", file.to_str().unwrap()]);
    assert_failure(&output, 1, &["imported 0 strings and 1 key, but the cluster also has other writes\nhelp: "]);
}

#[test]
fn usual_slips_lead_to_the_right_command() {
    let dir = TempDir::new();
    let file = write_file(&dir, "");
    let redirect =
        "\nhelp: the arguments are data directories. To save a backup, redirect the output: client export > FILE";

    for (arguments, exit_code, advice) in [
        (&["export", "no such backup.txt"][..], 1, redirect),
        (&["export", file.to_str().unwrap()], 1, redirect),
        (&["export", "-"], 1, redirect),
        (&["export", "-o", "backup.txt"], 1, redirect),
        (&["export", "--output=backup.txt"], 2, "client export > FILE"),
        (&["import", "."], 1, "\nhelp: turn data directories into a file first: client export . > FILE"),
        (&["backup"], 2, "did you mean export?"),
        (&["dump"], 2, "did you mean export?"),
        (&["restore"], 2, "did you mean import?"),
    ] {
        assert_failure(&clean_command(binary_path("client")).args(arguments).output().unwrap(), exit_code, &[advice]);
    }
}

#[test]
#[ignore = "long"]
#[cfg(target_os = "linux")] // ulimit -v
fn endless_file_is_refused() {
    let long_text = "é".repeat(10_000);
    for (lines, problem) in [
        ("yes 'value \"x\"'".to_string(), "line 2: the key \"a\" exceeds a limit"),
        (format!("yes 'value \"{long_text}\"'"), "line 2: the key \"a\" exceeds a limit"),
        ("yes 'key \"a\"'".to_string(), "line 3: the key \"a\" appears twice"),
        (format!("yes 'string \"{long_text}\"'"), "the strings do not fit in memory"),
    ] {
        let input = format!("printf 'raft-lab export 1\\nkey \"a\"\\n'; {lines}");
        let script =
            format!("({input}) 2> /dev/null | (ulimit -c 0 && ulimit -v 65536 && exec \"$0\" import --check -)");

        let output = clean_command("sh").args(["-c", &script, &binary_path("client")]).output().unwrap();
        assert_failure(&output, 1, &[problem]);
    }
}

#[test]
fn check_needs_no_cluster() {
    let dir = TempDir::new();
    let file = write_file(&dir, "string \"é\"\n");

    let output = run_client(&[&unused_address()], &["import", "--check", file.to_str().unwrap()]);
    assert_success(&output, "the file is valid, and has 1 string and 0 keys\n");
}

#[test]
fn exit_code_tells_a_whole_export_from_a_doubtful_or_failed_one() {
    let mut cluster = TestCluster::start(1);
    for text in ["PAY 500", "später"] {
        cluster.append(text);
    }
    cluster.kill(1);
    let data_dir = cluster.data_dir(1);
    let arguments = ["export", data_dir.to_str().unwrap()];

    let cut_off = client_command(&[], &arguments).stdout(closed_pipe()).output().unwrap();
    assert_failure(&cut_off, 1, &["cannot write the export"]);
    let with_missing_dir = client(&cluster, &[arguments[0], arguments[1], "no such dir"]);
    assert_failure(&with_missing_dir, 1, &["cannot read the directory no such dir: ", "\nhelp: "]);
    assert!(with_missing_dir.stdout.is_empty());

    let wal = fs::read_to_string(data_dir.join("wal.1")).unwrap();
    fs::write(data_dir.join("wal.1"), wal.replace("PAY 500", "PAY 900")).unwrap();
    let output = client(&cluster, &arguments);
    let (stdout, stderr) = (utf8(&output.stdout), utf8(&output.stderr));
    assert_eq!(output.status.code(), Some(3), "{stderr}");
    assert!(!stdout.contains("PAY") && stdout.ends_with(" \"später\"\nend\n"), "{stdout}");
    for part in ["wal.1 is damaged: skipped line ", "no copy has entry ", "1 string and 0 keys, but check the"] {
        assert!(stderr.contains(part), "{stderr}");
    }
    assert_eq!(stderr.matches("\nhelp: look for these writes in another export").count(), 1, "{stderr}");
}

/// Only the file `committed` tells a log that was cut off from an interrupted write, and the restart overwrites it.
#[test]
fn restart_does_not_hide_that_the_log_was_cut_off() {
    for (cut_before, is_acknowledged) in [("spät", true), ("\n", true), ("spät", false)] {
        let mut cluster = TestCluster::start(1);
        let committed = cluster.data_dir(1).join("committed");
        let append_and_wait = |text| {
            let id = cluster.append(text).to_string();
            cluster.wait_until("the commit is saved", || {
                fs::read_to_string(&committed).ok().filter(|text| text.starts_with(&id))
            })
        };
        let earlier_commit = append_and_wait("früh");
        append_and_wait("spät");
        cluster.kill(1);

        // The log ends in the last line, or before it.
        let wal_path = cluster.data_dir(1).join("wal.1");
        let wal = fs::read_to_string(&wal_path).unwrap();
        let through_text = &wal[..wal.find("spät").unwrap() + "spät".len()];
        fs::write(&wal_path, &wal[..=through_text.rfind(cut_before).unwrap()]).unwrap();
        if !is_acknowledged {
            fs::write(&committed, earlier_commit).unwrap();
        }

        cluster.start_node(1);
        cluster.append("danach");
        cluster.kill(1);
        let output = client(&cluster, &["export", cluster.data_dir(1).to_str().unwrap()]);
        assert_eq!(utf8(&output.stderr).contains("no copy has entry 3 of"), is_acknowledged, "{output:?}");
        assert_eq!(output.status.code(), Some(if is_acknowledged { 3 } else { 0 }), "{output:?}");
    }
}

/// Returns a leader with the keys `a` and `b`. Before each of the first `busy_reads` reads of `busy_key`, a client
/// appends a string, and then writes that key.
fn leader_with_writer(busy_key: &'static str, busy_reads: u64) -> MockNode {
    let mut applied = 2;
    let mut reads = 0;

    MockNode::with_status(LEADER_STATUS, move |request| {
        let is_busy_key = request == format!("get \"{busy_key}\"");
        reads += u64::from(is_busy_key);
        if is_busy_key && reads <= busy_reads {
            applied += 2;
        }

        let freshness = format!("applied={applied} heard=0.001");
        let lines = if request == "keys" {
            format!("key \"a\" values=1\nkey \"b\" values=1\nend-of-keys {freshness}")
        } else if request == "log" {
            // One more string arrives after the last read of a key.
            let last = applied + 1;
            let strings: String = (1..=last).step_by(2).map(|index| format!("{index}@1 \"s\"\n")).collect();
            format!("{strings}end next={} commit={last}", last + 1)
        } else {
            let changed = if is_busy_key { applied } else { 1 };
            format!("value \"é{changed}\"\nend-of-values next=2 total=1 changed={changed}@1 {freshness}")
        };
        reply_line(&lines)
    })
}

#[test]
fn export_of_a_busy_cluster_has_one_state_or_a_warning() {
    let export = |busy_key, busy_reads| run_client(&[&leader_with_writer(busy_key, busy_reads).address], &["export"]);
    let state = |strings, a, b| {
        format!("{}key \"a\"\nvalue \"é{a}\"\nkey \"b\"\nvalue \"é{b}\"\n", "string \"s\"\n".repeat(strings))
    };

    // `b` is read after the write to `a`, but `a` may have changed before the write to `b`.
    assert_eq!(data_lines(&export("a", 9)), state(2, 4, 1));
    assert_eq!(data_lines(&export("b", 3)), state(4, 1, 8));

    let output = export("b", 4);
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    assert!(utf8(&output.stderr).contains("from different moments; pause the writers, or use `client export DIR`"));
    assert!(utf8(&output.stdout).ends_with("value \"é10\"\nend\n"), "{output:?}");
}

#[test]
#[cfg(unix)]
#[ignore = "needs python3"]
fn terminal_shows_the_progress() {
    use crate::common::terminal::Terminal;

    let dir = TempDir::new();
    let file = write_file(&dir, "string \"é\"\nkey \"a\"\n");
    let cluster = TestCluster::start(1);
    let data_dir = cluster.data_dir(1);
    let peer_list = cluster.peer_list();

    for (arguments, progress, last_line) in [
        (&["import", file.to_str().unwrap()][..], "2 of 2 writes done", "imported 1 string and 1 key"),
        (&["export"], "1 string read", "exported 1 string and 1 key"),
        (&["export", data_dir.to_str().unwrap()], "reading wal.1", "exported 1 string and 1 key"),
    ] {
        let setup =
            if arguments[0] == "export" { "stty cols 80 rows 24; exec > /dev/null" } else { "stty cols 80 rows 24" };
        let arguments = [&["--cluster", &peer_list], arguments].concat();
        let mut terminal = Terminal::start_with_setup(setup, &arguments);
        terminal.wait_for_row(0, &[last_line]);
        terminal.wait_for_exit();

        assert!(terminal.raw_output().contains(progress), "{}", terminal.raw_output());
        assert!(!terminal.rows().concat().contains(progress), "{:#?}", terminal.rows());
    }
}

/// `docker exec -it … > FILE` gives both streams one terminal, and copies its text into the file.
#[test]
#[cfg(unix)]
#[ignore = "needs python3"]
fn export_through_a_terminal_can_be_imported() {
    use crate::common::terminal::Terminal;
    use crate::storage::missing_entry::commit_on_all_nodes;

    let dir = TempDir::new();
    let file = dir.path().join("backup.txt");
    let mut cluster = TestCluster::start(3);
    commit_on_all_nodes(&cluster, "é");
    cluster.kill(1);

    // The logs of one node get a warning.
    let data_dir = cluster.data_dir(1);
    for arguments in [["--cluster", &cluster.peer_list(), "export"], ["export", "--", data_dir.to_str().unwrap()]] {
        let mut terminal = Terminal::start(&arguments);
        terminal.wait_for_row(0, &["# exported 1 string"]);
        terminal.close();

        fs::write(&file, terminal.raw_output()).unwrap();
        let check = run_client(&[], &["import", "--check", file.to_str().unwrap()]);
        assert_success(&check, "the file is valid, and has 1 string and 0 keys\n");
    }
}
