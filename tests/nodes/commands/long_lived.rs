//! Tests how long-running client processes handle four events: the cluster's data is replaced, the client's session
//! expires, the client is suspended, or a node restarts. `tests/simulation/long_lived/mod.rs` combines these events at
//! random.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::common::client_harness::{
    LEADER_STATUS, MockNode, Reply, SESSION_REPLY, assert_gave_up, assert_success, client_command, reply_line,
    run_client, utf8,
};
use crate::common::web::WebServer;
use crate::common::{KillOnDrop, SLOW_TIMERS, TempDir, TestCluster, copy_dir};

/// A client process that runs in the background. `output` collects both its standard output and its standard error.
struct BackgroundClient {
    child: KillOnDrop,
    output: Arc<Mutex<String>>,
    readers: Vec<JoinHandle<()>>,
}

impl BackgroundClient {
    fn start(cluster: &TestCluster, arguments: &[&str]) -> BackgroundClient {
        let mut command = client_command(&[&cluster.peer_list()], arguments);
        let mut child =
            KillOnDrop(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap());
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

    fn wait_for_output(&self, cluster: &TestCluster, part: &str) {
        cluster.wait_until(&format!("the client prints {part:?}"), || self.output().contains(part).then_some(()));
    }

    fn write_stdin(&mut self, lines: &str) {
        self.child.stdin.as_mut().unwrap().write_all(lines.as_bytes()).unwrap();
    }

    /// Closes standard input, waits for the process to exit, and checks its exit code. Returns its output.
    #[track_caller]
    fn finish_with_exit_code(mut self, cluster: &TestCluster, code: i32) -> String {
        drop(self.child.stdin.take());
        let status = cluster.wait_until("the client exits", || self.child.try_wait().unwrap());
        self.readers.drain(..).for_each(|reader| reader.join().unwrap());
        assert_eq!(status.code(), Some(code), "{}", self.output());
        self.output()
    }
}

/// Copies the data directory of a single-node cluster. The node is stopped during the copy.
fn take_backup(cluster: &mut TestCluster) -> TempDir {
    let backup = TempDir::new();
    cluster.kill(1);
    copy_dir(&cluster.data_dir(1), &backup.path().join("data"));
    cluster.start_node(1);
    cluster.start_election(1);
    backup
}

/// Restarts a single-node cluster from `backup`. If `backup` is `None`, the node starts as a new, empty cluster.
fn restart_from_backup(cluster: &mut TestCluster, backup: Option<&TempDir>) {
    cluster.kill(1);
    fs::remove_dir_all(cluster.data_dir(1)).unwrap();
    backup.inspect(|backup| copy_dir(&backup.path().join("data"), &cluster.data_dir(1)));
    cluster.start_node(1);
    cluster.start_election(1);
    cluster.wait_for_leader();
}

/// Evicts all existing sessions, by filling the node's session table with new ones. Each `put` opens a session with a
/// new id, which consists of a committed log index and a unique number.
fn evict_all_sessions(cluster: &TestCluster) {
    // As in src/store/limits.rs.
    const MAX_SESSIONS: usize = 1024;

    let (applied_index, mut connection) = (cluster.status(1).unwrap().applied, cluster.connect_or_fail(1));
    let puts: Vec<String> = (1..=MAX_SESSIONS).map(|n| format!("put {applied_index}-{n:016x} 1 \"crowd\"")).collect();
    connection.send(&puts.join("\n")).unwrap();
    puts.iter().for_each(|put| assert!(connection.read_line().unwrap().starts_with("ok "), "{put}"));
}

fn numbered_lines(prefix: &str, count: usize) -> String {
    (1..=count).map(|n| format!("{prefix} {n}\n")).collect()
}

#[test]
fn resume_appends_no_duplicates_if_session_expires() {
    let cluster = TestCluster::start(1);
    let mut first_run = BackgroundClient::start(&cluster, &["append", "-"]);
    first_run.write_stdin(&numbered_lines("line", 100));
    let output = first_run.finish_with_exit_code(&cluster, 0);
    let resume_token = output.split_once("--resume ").unwrap().1.lines().next().unwrap();
    let mut resumed_run = BackgroundClient::start(&cluster, &["append", "-", "--resume", resume_token]);
    // Of the 100 committed lines, the client skips 36. It resends the last 64, because the first run might have been
    // interrupted before it printed their replies.
    resumed_run.wait_for_output(&cluster, "skipping the first 36 lines");
    evict_all_sessions(&cluster);
    resumed_run.write_stdin(&numbered_lines("line", 110));
    let error = resumed_run.finish_with_exit_code(&cluster, 1);
    assert!(error.contains("client: \"line 37\"") && error.contains(" not confirmed: "), "{error}");
    assert_eq!(cluster.committed_strings(1).unwrap().len(), 100);
}

#[test]
fn append_survives_session_eviction_but_not_data_loss() {
    for arguments in [&["append", "-"][..], &["append", "-", "--key", "a"]] {
        // The cases without a backup restart with an empty cluster, which can reject the client's session in two ways.
        // Without an eviction, the session has a gap in its sequence numbers. After an eviction, the client has a
        // newer session, which the empty cluster treats as expired.
        for (has_backup, is_evicted) in [(true, false), (false, false), (false, true)] {
            let mut cluster = TestCluster::start(1);
            let mut append_client = BackgroundClient::start(&cluster, arguments);
            append_client.write_stdin("one\n");
            append_client.wait_for_output(&cluster, "\"one\"");
            let backup = has_backup.then(|| take_backup(&mut cluster));
            if is_evicted {
                evict_all_sessions(&cluster);
            }
            append_client.write_stdin("two\n");
            append_client.wait_for_output(&cluster, "\"two\"");
            restart_from_backup(&mut cluster, backup.as_ref());
            let last_index_before = cluster.append("other").index;
            append_client.write_stdin("three\n");
            let output = append_client.finish_with_exit_code(&cluster, 1);
            assert!(output.contains("\"three\" was not written"), "{output}");
            assert!(output.contains("the cluster has lost committed writes, including entry "), "{output}");
            // The rejected append occupies one log entry. A retry would add another.
            assert_eq!(
                cluster.status(1).unwrap().last.index,
                last_index_before + 1,
                "the client must not retry the append"
            );
        }
    }
}

#[test]
fn http_service_opens_new_session_after_data_loss() {
    for has_backup in [true, false] {
        let mut cluster = TestCluster::start(1);
        let web = WebServer::start(&cluster, &[]);
        let append =
            |value| web.post(1, "/keys/a", &format!(r#"{{"type": "APPEND", "value": "{value}"}}"#)).expect_status(204);
        append("one");
        let backup = has_backup.then(|| take_backup(&mut cluster));
        append("two");
        restart_from_backup(&mut cluster, backup.as_ref());
        append("three");
        let expected = if has_backup { r#"["one","three"]"# } else { r#"["three"]"# };
        assert_eq!(web.get(1, "/keys/a").expect_status(200).json().to_string(), expected);
    }
}

#[test]
fn log_follow_fails_only_if_printed_entries_are_lost() {
    let mut cluster = TestCluster::start(1);
    cluster.append("kept");
    let backup = take_backup(&mut cluster);
    let start_follow_clients = |cluster: &TestCluster, last_string: &str| {
        [&["log", "--follow"][..], &["log", "--follow", "--stale"]].map(|arguments| {
            let process = BackgroundClient::start(cluster, arguments);
            process.wait_for_output(cluster, last_string);
            process
        })
    };
    // Add five puts that the backup lacks. `log` does not print puts, so losing them in the restore must not be an
    // error. The clients must then print the new strings that reuse the puts' log indexes.
    (0..5).for_each(|_| assert_client_succeeds(&cluster, &["put", "a", "x"]));
    let [linearizable_client, stale_client] = start_follow_clients(&cluster, "kept");
    restart_from_backup(&mut cluster, Some(&backup));
    (0..5).for_each(|n| _ = cluster.append(&format!("lost {n}")));
    for process in [&linearizable_client, &stale_client] {
        process.wait_for_output(&cluster, "lost 4");
        let output = process.output();
        assert_eq!((output.matches("kept").count(), output.matches("\"lost").count()), (1, 5), "{output}");
    }

    // The second restore removes strings that the clients have already printed, so both clients must fail.
    restart_from_backup(&mut cluster, Some(&backup));
    assert!(linearizable_client.finish_with_exit_code(&cluster, 1).contains("this is a different log"));
    stale_client.wait_for_output(&cluster, "waiting: node_1 does not have entry ");
    (0..9).for_each(|n| _ = cluster.append(&format!("new {n}")));
    let output = stale_client.finish_with_exit_code(&cluster, 1);
    assert!(output.contains("this is a different log") && !output.contains("\"new"), "{output}");
}

fn assert_client_succeeds(cluster: &TestCluster, arguments: &[&str]) {
    let output = run_client(&[&cluster.peer_list()], arguments);
    assert!(output.status.success(), "{output:?}");
}

#[test]
#[ignore = "long"]
fn log_follow_switches_to_node_with_newer_entries() {
    let mut cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    cluster.append("first");
    cluster.wait_for_equal_logs();
    let stale_client = BackgroundClient::start(&cluster, &["log", "--follow", "--stale"]);
    let node_1_client = BackgroundClient::start(&cluster, &["log", "--follow", "--node", "1"]);
    [&stale_client, &node_1_client].into_iter().for_each(|process| process.wait_for_output(&cluster, "first"));
    assert_client_succeeds(&cluster, &["partition", "1"]);
    assert_client_succeeds(&cluster, &["append", "during the partition"]);
    stale_client.wait_for_output(&cluster, "during the partition");
    node_1_client.wait_for_output(&cluster, "waiting: node_1 knows no leader that reaches a majority");
    assert_client_succeeds(&cluster, &["heal"]);
    node_1_client.wait_for_output(&cluster, "during the partition");
    for node in 1..=3 {
        cluster.kill(node);
        assert_client_succeeds(&cluster, &["append", &format!("without node_{node}")]);
        stale_client.wait_for_output(&cluster, &format!("without node_{node}"));
        cluster.start_node(node);
    }
    node_1_client.wait_for_output(&cluster, "without node_3");
    for output in [stale_client.output(), node_1_client.output()] {
        assert_eq!(output.lines().filter(|line| line.ends_with('"')).count(), 5, "{output}");
    }
}

#[test]
#[ignore = "long"]
fn log_follow_times_out_only_with_explicit_timeout() {
    let mut cluster = TestCluster::new_stopped(1, &[]);
    let follow_client = BackgroundClient::start(&cluster, &["log", "--follow"]);
    assert_gave_up(&run_client(&[&cluster.peer_list()], &["log", "--follow", "--timeout", "32"]), &["within 32 s"]);
    cluster.start_node(1);
    cluster.append("late");
    follow_client.wait_for_output(&cluster, "late");
    assert_eq!(follow_client.output().matches("; waiting until Ctrl-C").count(), 1, "{}", follow_client.output());
}

#[test]
#[cfg(unix)] // SIGSTOP
#[ignore = "long"]
fn client_retries_after_suspension_beyond_timeout() {
    use crate::common::send_signal;

    let mut cluster = TestCluster::new_stopped(1, &[]);
    let append_client = BackgroundClient::start(&cluster, &["--timeout", "4", "append", "x"]);
    append_client.wait_for_output(&cluster, "no leader found yet");
    send_signal("STOP", &[append_client.child.id()]);
    cluster.start_node(1);
    cluster.wait_for_leader();
    thread::sleep(Duration::from_secs(4));
    send_signal("CONT", &[append_client.child.id()]);
    append_client.finish_with_exit_code(&cluster, 0);
}

#[test]
fn timeout_excludes_time_blocked_on_stdout() {
    let cluster = TestCluster::start(1);
    let dir = TempDir::new();
    let input = dir.path().join("input");
    fs::write(&input, numbered_lines(&"x".repeat(10_000), 150)).unwrap();
    let mut command = client_command(&[&cluster.peer_list()], &["--timeout", "3", "append", "-"]);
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

/// A node may reject a request before it has read all of it, for example if the client is suspended in the middle of a
/// line. The client must then send the request again.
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
