//! Tests the nodes' log output under load.
//!
//! A node normally prints one APPEND line and one COMMIT line for each entry. If its standard output is read too
//! slowly, it merges the lines of several entries. A leader whose output stays blocked must exit. `client watch`
//! relays the output, and must either keep up or report how many lines it skips.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::ops::Range;
use std::process::Stdio;
use std::sync::mpsc::sync_channel;
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::event::mark::Mark;
use raft_lab::event::{EntryText, Event, EventKind};
use raft_lab::verify::logs::{LogReader, Verdict, check_properties};

use crate::common::proxy::Proxy;
#[cfg(unix)]
use crate::common::terminal::Terminal;
use crate::common::{
    KillOnDrop, TEST_TIMEOUT, TestCluster, VERY_SLOW_TIMERS, client_harness, quick_or_long, wait_until,
};

const NO_SNAPSHOTS_SLOW_TIMERS: [(&str, &str); 3] =
    [("SNAPSHOT_LOG_BYTES", "1073741824"), VERY_SLOW_TIMERS[0], VERY_SLOW_TIMERS[1]];

/// Appends the string `item<number>` for each number, as fast as the leader accepts them.
pub fn append_items(cluster: &TestCluster, numbers: Range<usize>) {
    let mut connection = cluster.connect_or_fail(cluster.wait_for_leader());
    for batch in numbers.collect::<Vec<_>>().chunks(500) {
        let lines: Vec<_> = batch.iter().map(|number| format!("append \"item{number}\"")).collect();
        connection.send(&lines.join("\n")).unwrap();
        for _ in batch {
            let reply = connection.read_line().unwrap();
            assert!(reply.starts_with("ok "), "{reply}");
        }
    }
}

/// Returns an iterator over the lines of `pipe`. The pipe is read only as fast as the caller consumes the lines. The
/// iterator ends after a timeout, so that a test cannot hang.
fn read_lines_lazily(pipe: impl Read + Send + 'static) -> impl Iterator<Item = String> + Send {
    let ((sender, lines), deadline) = (sync_channel(100), Instant::now() + 4 * TEST_TIMEOUT);
    thread::spawn(move || BufReader::new(pipe).lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    std::iter::from_fn(move || lines.recv_timeout(deadline.checked_duration_since(Instant::now())?).ok())
}

fn start_watch(cluster: &TestCluster, output: Stdio) -> KillOnDrop {
    let mut command = client_harness::client_command(&[&cluster.peer_list()], &["watch"]);
    KillOnDrop(command.stdout(output).stderr(Stdio::piped()).spawn().unwrap())
}

/// Kills a `client watch` process, and returns the number of lines that it has reported as skipped.
fn stop_and_count_skipped(mut watch: KillOnDrop) -> usize {
    let messages = read_lines_lazily(watch.stderr.take().unwrap());
    drop(watch);
    messages.filter_map(|line| line.strip_prefix("-- skipped ")?.split(' ').next()?.parse::<usize>().ok()).sum()
}

/// Returns two lists of item numbers: the items that have their own APPEND line, and the items that have their own
/// COMMIT line. Merged lines are ignored.
fn items_with_own_line(events: &[Event]) -> [Vec<usize>; 2] {
    ["APPEND", "COMMIT"].map(|topic| {
        let item_number = |event: &Event| match &event.kind {
            EventKind::Append { span, .. } | EventKind::Commit { span } if span.count() == 1 => match &span.last_text {
                EntryText::Text(text) => text.strip_prefix("item")?.parse().ok(),
                _ => None,
            },
            _ => None,
        };
        events.iter().filter(|event| event.kind.topic() == topic).filter_map(item_number).collect()
    })
}

#[test]
fn every_node_logs_append_and_commit_of_each_entry() {
    let item_count = quick_or_long(600, 2000);
    let mut cluster = TestCluster::start_with(3, &NO_SNAPSHOTS_SLOW_TIMERS);
    let lagging = cluster.other_nodes(cluster.wait_for_leader())[0];
    cluster.kill(lagging);
    append_items(&cluster, 0..item_count);
    cluster.start_node(lagging);
    let expected: Vec<usize> = (0..item_count).collect();
    for node in 1..=3 {
        cluster.wait_for_log_lines(node, &format!("\"item{}\"", item_count - 1), 2);
        assert!(items_with_own_line(&cluster.events(node)) == [expected.clone(), expected.clone()], "node_{node}");
    }
    cluster.assert_no_violations();
}

/// Makes a follower commit 140,000 entries at once. The third node stays down, so the leader cannot advance its commit
/// index until the lagging follower has caught up. A single message then commits all entries on that follower.
#[test]
#[ignore = "long"]
fn follower_logs_each_entry_of_huge_commit() {
    const ITEM_COUNT: usize = 140_000;
    let mut cluster = TestCluster::new_stopped(3, &NO_SNAPSHOTS_SLOW_TIMERS);
    let start_without_output = |cluster: &mut TestCluster, node| {
        let mut command = cluster.node_command(node);
        command.stdout(Stdio::null());
        cluster.start_node_with(node, command);
    };
    (1..=3).for_each(|node| start_without_output(&mut cluster, node));
    cluster.start_first_election();
    cluster.wait_until_all_nodes_trusted();
    let leader = cluster.wait_for_leader();
    let [lagging, other_follower] = cluster.other_nodes(leader)[..] else { panic!() };
    cluster.kill(lagging);
    append_items(&cluster, 0..ITEM_COUNT);
    [leader, other_follower].into_iter().for_each(|node| cluster.kill(node));
    start_without_output(&mut cluster, leader);
    let (mut command, file) = (cluster.node_command(lagging), cluster.data_dir(lagging).with_file_name("late.log"));
    command.stdout(File::create(&file).unwrap());
    cluster.start_node_with(lagging, command);
    cluster.wait_until("the follower has caught up", || {
        cluster.status(lagging).filter(|status| status.applied > ITEM_COUNT as u64)
    });
    let last_item = format!("\"item{}\"", ITEM_COUNT - 1);
    let is_complete = |text: &String| text.matches(&last_item).count() == 2;
    let text = cluster
        .wait_until("the follower has logged the last commit", || fs::read_to_string(&file).ok().filter(is_complete));
    assert_eq!(text.matches("\"item").count(), 2 * ITEM_COUNT);
}

/// Followers must learn the new commit index after each burst of appends. The heartbeat interval is longer than the
/// whole test, so the leader has to send an extra message for that.
#[test]
fn followers_commit_last_entry_of_burst_without_heartbeat() {
    let cluster =
        TestCluster::start_with(3, &[("ELECTION_TIMEOUT_MS", "500000-600000"), ("HEARTBEAT_INTERVAL_MS", "200000")]);
    let leader = cluster.wait_for_leader();
    let mut connection = cluster.connect_or_fail(leader);
    for burst in 0..quick_or_long(2, 10) {
        // Alternate between sending 40 strings one by one and sending them in one batch.
        let (batch_count, batch_size) = if burst % 2 == 0 { (40, 1) } else { (1, 40) };
        let mut reply = String::new();
        for _ in 0..batch_count {
            connection.send(&vec!["append \"x\""; batch_size].join("\n")).unwrap();
            (0..batch_size).for_each(|_| reply = connection.read_line().unwrap());
        }
        let last_id = reply.strip_prefix("ok ").expect(&reply);
        for follower in cluster.other_nodes(leader) {
            cluster.wait_until("the follower has committed the last entry", || {
                let saved_id = fs::read_to_string(cluster.data_dir(follower).join("committed")).ok()?;
                let last_string = cluster.committed_strings(follower)?.pop()?;
                [saved_id, last_string].iter().all(|text| text.starts_with(&format!("{last_id} "))).then_some(())
            });
        }
    }
}

/// The test appends many strings before it starts to read the node's standard output. The node must merge its pending
/// lines, so that each covers a range of entries. Otherwise their number would exceed `LOG_BUSY_THRESHOLD`, and the
/// appends would fail with a `busy` error.
#[test]
#[ignore = "long"]
fn log_lines_are_merged_only_while_stdout_lags() -> io::Result<()> {
    const ITEM_COUNT: usize = 100_000;
    let mut cluster = TestCluster::new_stopped(1, &NO_SNAPSHOTS_SLOW_TIMERS);
    let (reader, writer) = io::pipe()?;
    let mut command = cluster.node_command(1);
    command.stdout(writer);
    cluster.start_node_with(1, command);
    cluster.start_first_election();
    append_items(&cluster, 0..ITEM_COUNT);

    let (mut lines, mut text) = (read_lines_lazily(reader), String::new());
    let mut read_through_line_with = |part: &str| {
        let found = lines.by_ref().inspect(|line| text.extend([line, "\n"])).any(|line| line.contains(part));
        assert!(found, "no line contains {part}");
    };
    read_through_line_with(&format!("\"item{}\"", ITEM_COUNT - 1));
    read_through_line_with("DISK       standard output has caught up");
    append_items(&cluster, ITEM_COUNT..ITEM_COUNT + 500);
    let last_item = format!("\"item{}\"", ITEM_COUNT + 499);
    (0..2).for_each(|_| read_through_line_with(&last_item));

    let events: Vec<Event> = text.lines().map(|line| Mark::strip(line).parse().unwrap()).collect();
    let phases: Vec<_> = events.split(|event| event.text().to_string().starts_with("standard output")).collect();
    let [before_lag, during_lag, after_lag] = phases[..] else {
        panic!("{} lines about standard output", phases.len() - 1)
    };
    let [appended, committed] = items_with_own_line(before_lag);
    assert!(committed.len() >= 50_000 && appended.iter().copied().eq(0..appended.len()), "{}", appended.len());
    assert!(during_lag.iter().any(|event| matches!(&event.kind, EventKind::Append { span, .. } if span.count() > 1)));
    assert!(items_with_own_line(after_lag).iter().all(|items| items.iter().copied().eq(ITEM_COUNT..ITEM_COUNT + 500)));
    let mut logs = LogReader::new();
    logs.read("the pipe", text.as_bytes()).unwrap();
    let logs = logs.finish();
    let verdicts = check_properties(&logs).verdicts;
    assert!(logs.holes.is_empty() && !verdicts.values().any(|verdict| matches!(verdict, Verdict::Violated(_))));
    Ok(())
}

#[test]
#[ignore = "long"]
fn leader_with_blocked_output_is_reported_and_exits() -> io::Result<()> {
    let mut cluster = TestCluster::new_stopped(3, &NO_SNAPSHOTS_SLOW_TIMERS);
    let (_unread_end, pipe) = io::pipe()?;
    for node in 1..=3 {
        let mut command = cluster.node_command(node);
        command.stdout(if node == 1 { pipe.try_clone()?.into() } else { Stdio::null() });
        cluster.start_node_with(node, command);
    }
    cluster.start_election(1);
    assert_eq!(cluster.wait_for_leader(), 1);
    append_items(&cluster, 0..65_000);
    // Fill the node's output queue until it replies "busy". More appends would not fill it, because the node now merges
    // their lines. Send fault commands instead: each prints one line and needs no disk sync.
    while !cluster.request(1, "session\n")?[0].starts_with("error busy ") {
        assert_eq!(cluster.request(1, &"fault timer on\n".repeat(500))?, ["ok fault"; 500]);
    }

    let (peers, cause) = (cluster.peer_list(), "standard output is read too slowly");
    let run_client = |arguments: &[&str]| client_harness::run_client(&[&peers], arguments);
    let status = run_client(&["status"]);
    let last_line = client_harness::utf8(&status.stdout).lines().last().unwrap();
    assert!(last_line.starts_with("Cannot commit: node_1 ") && last_line.contains(cause), "{status:?}");
    assert!(client_harness::utf8(&run_client(&["status", "--json"]).stdout).contains(cause));
    client_harness::assert_success(&run_client(&["--timeout=10", "keys", "--stale"]), "\"log\" values=65000\n");
    client_harness::assert_gave_up(
        &run_client(&["--timeout=3", "append", "x"]),
        &["the leader is busy, and", cause, "client status"],
    );
    assert!(run_client(&["heal"]).status.success());

    assert!(run_client(&["--timeout=90", "append", "x"]).status.success());
    assert_eq!(cluster.wait_for_exit(1).code(), Some(1));
    assert!(
        cluster.stderr_lines(1).concat().contains("standard output has been blocked for 30 s"),
        "{:?}",
        cluster.stderr_lines(1)
    );
    Ok(())
}

/// The nodes print colour codes, as they do under Docker Compose. `count_item_lines` checks that the watchers receive
/// the lines without colour codes.
#[test]
#[ignore = "long, needs python3"]
fn fast_watchers_get_all_lines_and_slow_ones_report_skipped_lines() -> io::Result<()> {
    const ITEM_COUNT: usize = 10_000;
    let cluster = TestCluster::start_with(3, &[("COLOR", "always"), VERY_SLOW_TIMERS[0], VERY_SLOW_TIMERS[1]]);
    #[cfg(unix)] // `Terminal` needs a pseudo-terminal
    let terminal = Terminal::start(&["--cluster", &cluster.peer_list(), "watch"]);
    let file = cluster.data_dir(1).with_file_name("watch.log");
    let (file_watch, mut pipe_watch) =
        (start_watch(&cluster, File::create(&file)?.into()), start_watch(&cluster, Stdio::piped()));
    let mut pipe_lines = read_lines_lazily(pipe_watch.stdout.take().unwrap());
    let read_file = || fs::read_to_string(&file).unwrap_or_default();
    // Wait until every watcher is connected to all nodes.
    for node_prefix in (1..=3).map(|node| format!(" node_{node} t")) {
        wait_until("the file has a line of the node", read_file, |text| text.contains(&node_prefix));
        assert!(pipe_lines.any(|line| line.contains(&node_prefix)));
    }
    #[cfg(unix)]
    terminal.wait_for_row(0, &["HEARTBEAT"]);

    append_items(&cluster, 0..ITEM_COUNT);
    cluster.append("the end");
    // Each string has six lines: APPEND and COMMIT on each of three nodes.
    let lines_in_file =
        cluster.wait_until("the file has the last commits", || count_item_lines(read_file().lines().map(String::from)));
    assert_eq!((lines_in_file, stop_and_count_skipped(file_watch)), (6 * ITEM_COUNT, 0));
    // Act as a slow watcher: start reading the pipe only now, and read at most 4,000 lines per second.
    let received = count_item_lines(pipe_lines.enumerate().map(|(number, line)| {
        thread::sleep(Duration::from_millis(if number % 100 == 0 { 25 } else { 0 }));
        line
    }));
    let received = received.expect("the slow watcher gets the last commits");
    let skipped = stop_and_count_skipped(pipe_watch);
    assert!(skipped > 0 && received + skipped >= 6 * ITEM_COUNT, "{received} lines, {skipped} skipped");
    #[cfg(unix)]
    {
        let notice_row = terminal.wait_for_row(0, &["-- skipped ", " lines to keep up"]);
        terminal.wait_for_row(notice_row, &["L t", " COMMIT ", "\"the end\""]);
    }
    Ok(())
}

/// `docker compose up` stops showing a container's output once the container is restarted manually. `client watch
/// --restarted` fills that gap: it prints a node's output only from the node's next restart on.
#[test]
fn watch_restarted_receives_lines_only_after_a_restart() -> io::Result<()> {
    let mut cluster = TestCluster::start(1);
    let proxy = Proxy::start(cluster.address(1));
    let mut command = client_harness::client_command(&[&proxy.address()], &["watch", "--restarted"]);
    let mut watch = KillOnDrop(command.stdout(Stdio::piped()).spawn()?);
    let mut lines = read_lines_lazily(watch.stdout.take().unwrap());
    // Follow the client's progress by counting the connections that it closes. It closes one each time it has
    // identified the node's process, and one each time the node becomes unreachable. Each outage therefore adds two.
    let wait_for_closed_connections = |count| {
        cluster.wait_until("the client has closed the expected number of connections", || {
            (proxy.connections_closed_by_client() >= count).then_some(())
        });
    };
    wait_for_closed_connections(1);
    append_items(&cluster, 0..2000);
    cluster.wait_for_log_lines(1, "\"item1999\"", 2);
    let printed_bytes = cluster.marked_log_lines(1).concat().len();
    assert!(proxy.bytes_from_server() < printed_bytes / 2, "{} of {printed_bytes} bytes", proxy.bytes_from_server());

    // A lost connection and `crash --for` must not count as restarts, because Compose still shows the node's output.
    proxy.cut();
    proxy.repair();
    wait_for_closed_connections(3);
    cluster.inject_fault(1, "crash --for 100ms")?;
    wait_for_closed_connections(5);
    cluster.stop(1);

    let old_line_count = cluster.log_lines(1).len();
    cluster.start_node(1);
    cluster.append("after the restart");
    cluster.wait_for_log_lines(1, "after the restart", 2);
    assert_eq!(lines.next().unwrap(), "node_1 was restarted. Its log output continues here.");
    let expected = &cluster.marked_log_lines(1)[old_line_count..];
    assert_eq!(lines.take(expected.len()).collect::<Vec<_>>(), expected);
    Ok(())
}

/// Counts the lines that contain a string from [`append_items`], until all three nodes have logged the COMMIT of "the
/// end". Returns `None` if the lines end before that. Also asserts that no line contains a colour code.
fn count_item_lines(lines: impl Iterator<Item = String>) -> Option<usize> {
    let mut count = 0;
    let mut pending_nodes = vec![1, 2, 3];
    for line in lines {
        assert!(!line.contains('\x1b') && !line.contains("\\u{1b}"), "{line}");
        count += usize::from(line.contains("\"item"));

        if line.contains(" COMMIT ") && line.contains("\"the end\"") {
            pending_nodes.retain(|node| !line.contains(&format!(" node_{node} t")));
        }
        if pending_nodes.is_empty() {
            return Some(count);
        }
    }
    None
}

/// Each request gets another line, and there are more of them than a busy node has pending.
#[test]
#[ignore = "long"]
fn rejected_requests_do_not_make_a_node_with_blocked_output_busy() -> io::Result<()> {
    let mut cluster = TestCluster::new_stopped(3, &NO_SNAPSHOTS_SLOW_TIMERS);
    let (_unread_end, pipe) = io::pipe()?;
    let mut command = cluster.node_command(1);
    command.stdout(pipe);
    cluster.start_node_with(1, command);
    cluster.wait_until("the node answers", || cluster.status(1));

    for batch in 0..170 {
        let requests: String = (0..1000).map(|number| format!("append \"ü {batch} {number}\"\n")).collect();
        let replies = cluster.request(1, &requests)?;
        assert!(replies[999].starts_with("error no-leader "), "batch {batch}: {}", replies[999]);
    }
    Ok(())
}
