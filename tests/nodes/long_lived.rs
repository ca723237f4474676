//! Tests long-running client processes. While they run, the cluster's data is replaced, their sessions expire, they are
//! suspended, or nodes restart. `tests/simulation/long_lived.rs` combines these events at random.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use raft_lab::store::limits::MAX_SESSIONS;

use crate::common::client_harness::{
    LEADER_STATUS, MockNode, Reply, SESSION_REPLY, assert_gave_up, assert_success, client_command, reply_line,
    run_client, utf8,
};
use crate::common::web::WebServer;
use crate::common::{LabCluster, SLOW_TIMERS, TempDir, copy_dir};

/// A client process that runs in the background. `output` collects both its standard output and its standard error.
struct BackgroundClient {
    child: Child,
    output: Arc<Mutex<String>>,
    readers: Vec<JoinHandle<()>>,
}

impl BackgroundClient {
    fn start(lab: &LabCluster, arguments: &[&str]) -> BackgroundClient {
        let mut command = client_command(&[&lab.peer_list()], arguments);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let output = Arc::new(Mutex::new(String::new()));
        let streams: [Box<dyn Read + Send>; 2] =
            [Box::new(child.stdout.take().unwrap()), Box::new(child.stderr.take().unwrap())];
        let readers = streams.map(|stream| {
            let (output, lines) = (output.clone(), BufReader::new(stream).lines().map_while(Result::ok));
            thread::spawn(move || lines.for_each(|line| *output.lock().unwrap() += &format!("{line}\n")))
        });
        BackgroundClient { child, output, readers: readers.into() }
    }

    fn output(&self) -> String {
        self.output.lock().unwrap().clone()
    }

    fn wait_for_output(&self, lab: &LabCluster, part: &str) {
        lab.wait_until(&format!("the client prints {part:?}"), || self.output().contains(part).then_some(()));
    }

    fn write_stdin(&mut self, lines: &str) {
        self.child.stdin.as_mut().unwrap().write_all(lines.as_bytes()).unwrap();
    }

    /// Closes standard input, waits for the process to exit, and checks its exit code. Returns its output.
    #[track_caller]
    fn assert_exit_code(mut self, lab: &LabCluster, code: i32) -> String {
        drop(self.child.stdin.take());
        let status = lab.wait_until("the client exits", || self.child.try_wait().unwrap());
        self.readers.drain(..).for_each(|reader| reader.join().unwrap());
        assert_eq!(status.code(), Some(code), "{}", self.output());
        self.output()
    }
}

impl Drop for BackgroundClient {
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait());
    }
}

/// Copies the data directory of a single-node cluster. The node is stopped during the copy.
fn take_backup(lab: &mut LabCluster) -> TempDir {
    let backup = TempDir::new();
    lab.kill(1);
    copy_dir(&lab.data_dir(1), &backup.path().join("data"));
    lab.start_node(1);
    backup
}

/// Restarts the node from `backup`. Without a backup, the node starts as a new, empty cluster.
fn restore(lab: &mut LabCluster, backup: Option<&TempDir>) {
    lab.kill(1);
    fs::remove_dir_all(lab.data_dir(1)).unwrap();
    backup.inspect(|backup| copy_dir(&backup.path().join("data"), &lab.data_dir(1)));
    lab.start_node(1);
    lab.wait_for_leader();
}

/// Fills the node's session table with new sessions. A session id consists of a committed log index and a unique
/// number.
fn evict_all_sessions(lab: &LabCluster) {
    let (applied_index, mut connection) = (lab.status(1).unwrap().applied, lab.connect_or_fail(1));
    let puts: Vec<String> = (1..=MAX_SESSIONS).map(|n| format!("put {applied_index}-{n:016x} 1 \"crowd\"")).collect();
    connection.send(&puts.join("\n")).unwrap();
    puts.iter().for_each(|put| assert!(connection.read_line().unwrap().starts_with("ok "), "{put}"));
}

fn numbered_lines(prefix: &str, count: usize) -> String {
    (1..=count).map(|n| format!("{prefix} {n}\n")).collect()
}

#[test]
fn expired_resumed_session_appends_no_duplicates() {
    let lab = LabCluster::start(1);
    let mut first = BackgroundClient::start(&lab, &["append", "-"]);
    first.write_stdin(&numbered_lines("line", 100));
    let output = first.assert_exit_code(&lab, 0);
    let session = output.split_once("--resume ").unwrap().1.lines().next().unwrap();
    let mut second = BackgroundClient::start(&lab, &["append", "-", "--resume", session]);
    // The client skips all but the last 64 lines, which it resends because their replies may not have been printed.
    second.wait_for_output(&lab, "skipping the first 36 lines");
    evict_all_sessions(&lab);
    second.write_stdin(&numbered_lines("line", 110));
    assert!(second.assert_exit_code(&lab, 1).contains("not confirmed: \"line 37\""));
    assert_eq!(lab.committed_strings(1).unwrap().len(), 100);
}

#[test]
fn append_survives_session_eviction_but_not_data_loss() {
    for arguments in [&["append", "-"][..], &["append", "-", "--key", "a"]] {
        // The last two cases restart with an empty cluster, which rejects the session for different reasons. The
        // original session has a gap in its sequence numbers. A session opened after the eviction counts as expired.
        for (has_backup, is_evicted) in [(true, false), (false, false), (false, true)] {
            let mut lab = LabCluster::start(1);
            let mut append = BackgroundClient::start(&lab, arguments);
            append.write_stdin("one\n");
            append.wait_for_output(&lab, "\"one\"");
            let backup = has_backup.then(|| take_backup(&mut lab));
            if is_evicted {
                evict_all_sessions(&lab);
            }
            append.write_stdin("two\n");
            append.wait_for_output(&lab, "\"two\"");
            restore(&mut lab, backup.as_ref());
            let before = lab.append("other").index;
            append.write_stdin("three\n");
            let output = append.assert_exit_code(&lab, 1);
            assert!(output.contains("\"three\" (no node accepted it"), "{output}");
            assert!(output.contains("the cluster has lost committed writes, including entry "), "{output}");
            assert_eq!(lab.status(1).unwrap().last.index, before + 1, "the client must not retry the append");
        }
    }
}

#[test]
fn http_service_opens_new_session_after_data_loss() {
    for has_backup in [true, false] {
        let mut lab = LabCluster::start(1);
        let web = WebServer::start(&lab, &[]);
        let append =
            |value| web.post(1, "/keys/a", &format!(r#"{{"type": "APPEND", "value": "{value}"}}"#)).expect_status(204);
        append("one");
        let backup = has_backup.then(|| take_backup(&mut lab));
        append("two");
        restore(&mut lab, backup.as_ref());
        append("three");
        let expected = if has_backup { r#"["one","three"]"# } else { r#"["three"]"# };
        assert_eq!(web.get(1, "/keys/a").expect_status(200).json().to_string(), expected);
    }
}

#[test]
fn follow_fails_only_if_printed_entries_are_lost() {
    let mut lab = LabCluster::start(1);
    lab.append("kept");
    let backup = take_backup(&mut lab);
    let follow = |lab: &LabCluster, last: &str| {
        [&["log", "--follow"][..], &["log", "--follow", "--stale"]].map(|arguments| {
            let process = BackgroundClient::start(lab, arguments);
            process.wait_for_output(lab, last);
            process
        })
    };
    // The backup lacks only these puts, which `log` does not print. After the restore, new strings reuse their indexes.
    (0..5).for_each(|_| assert_client_succeeds(&lab, &["put", "a", "x"]));
    let [linearizable, stale] = follow(&lab, "kept");
    restore(&mut lab, Some(&backup));
    (0..5).for_each(|n| _ = lab.append(&format!("lost {n}")));
    for process in [&linearizable, &stale] {
        process.wait_for_output(&lab, "lost 4");
        let output = process.output();
        assert_eq!((output.matches("kept").count(), output.matches("\"lost").count()), (1, 5), "{output}");
    }

    // This restore removes strings that the clients have already printed.
    restore(&mut lab, Some(&backup));
    assert!(linearizable.assert_exit_code(&lab, 1).contains("this is a different log"));
    stale.wait_for_output(&lab, "waiting: node_1 does not have entry ");
    (0..9).for_each(|n| _ = lab.append(&format!("new {n}")));
    let output = stale.assert_exit_code(&lab, 1);
    assert!(output.contains("this is a different log") && !output.contains("\"new"), "{output}");
}

fn assert_client_succeeds(lab: &LabCluster, arguments: &[&str]) {
    let output = run_client(&[&lab.peer_list()], arguments);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn follow_switches_to_node_with_newer_entries() {
    let mut lab = LabCluster::start_with(3, &SLOW_TIMERS);
    lab.append("first");
    lab.wait_for_equal_logs();
    let stale = BackgroundClient::start(&lab, &["log", "--follow", "--stale"]);
    let pinned = BackgroundClient::start(&lab, &["log", "--follow", "--node", "1"]);
    [&stale, &pinned].into_iter().for_each(|process| process.wait_for_output(&lab, "first"));
    assert_client_succeeds(&lab, &["partition", "1"]);
    assert_client_succeeds(&lab, &["append", "during the partition"]);
    stale.wait_for_output(&lab, "during the partition");
    pinned.wait_for_output(&lab, "waiting: node_1 has no contact with a majority");
    assert_client_succeeds(&lab, &["heal"]);
    pinned.wait_for_output(&lab, "during the partition");
    for node in 1..=3 {
        lab.kill(node);
        assert_client_succeeds(&lab, &["append", &format!("without node_{node}")]);
        stale.wait_for_output(&lab, &format!("without node_{node}"));
        lab.start_node(node);
    }
    pinned.wait_for_output(&lab, "without node_3");
    for output in [stale.output(), pinned.output()] {
        assert_eq!(output.lines().filter(|line| line.ends_with('"')).count(), 5, "{output}");
    }
}

#[test]
#[ignore = "long"]
fn follow_times_out_only_with_explicit_timeout() {
    let mut lab = LabCluster::new_stopped(1, &[]);
    let follow = BackgroundClient::start(&lab, &["log", "--follow"]);
    assert_gave_up(&run_client(&[&lab.peer_list()], &["log", "--follow", "--timeout", "32"]), &["within 32 s"]);
    lab.start_node(1);
    lab.append("late");
    follow.wait_for_output(&lab, "late");
    assert_eq!(follow.output().matches("(waiting until Ctrl-C)").count(), 1, "{}", follow.output());
}

#[test]
#[cfg(unix)] // SIGSTOP
fn client_retries_after_suspension_beyond_timeout() {
    use crate::common::send_signal;

    let mut lab = LabCluster::new_stopped(1, &[]);
    let append = BackgroundClient::start(&lab, &["--timeout", "4", "append", "x"]);
    append.wait_for_output(&lab, "no leader yet");
    send_signal("STOP", &[append.child.id()]);
    lab.start_node(1);
    lab.wait_for_leader();
    thread::sleep(Duration::from_secs(4));
    send_signal("CONT", &[append.child.id()]);
    append.assert_exit_code(&lab, 0);
}

#[test]
fn timeout_excludes_time_blocked_on_stdout() {
    let lab = LabCluster::start(1);
    let dir = TempDir::new();
    let input = dir.path().join("input");
    fs::write(&input, numbered_lines(&"x".repeat(10_000), 150)).unwrap();
    let mut command = client_command(&[&lab.peer_list()], &["--timeout", "3", "append", "-"]);
    let process = command.stdin(fs::File::open(input).unwrap()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    thread::sleep(Duration::from_secs(5));
    let output = process.unwrap().wait_with_output().unwrap();
    assert_eq!(
        (output.status.code(), utf8(&output.stdout).lines().count()),
        (Some(0), 150),
        "{}",
        utf8(&output.stderr)
    );
}

/// A node may stop reading a request before its end, for example if the client is suspended in the middle of a line.
#[test]
fn client_resends_request_that_node_did_not_fully_read() {
    let mut replies = [
        "error bad-request timed out after 10 s waiting for the end of the line",
        "error bad-request too many long requests at the same time; try again later",
        "ok 2@1",
    ]
    .into_iter();
    let node = MockNode::with_status(LEADER_STATUS, move |line| match line {
        "session" => Reply::Text(SESSION_REPLY.to_string()),
        _ => reply_line(replies.next().unwrap()),
    });
    assert_success(&run_client(&[&node.address], &["append", "x"]), "ok 2@1 \"x\"\n");
}
