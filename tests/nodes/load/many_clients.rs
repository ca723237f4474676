//! Checks that clients cannot slow a node down or exhaust its memory. The tests open many connections that stay idle,
//! never read their replies, leave a long line unfinished, or keep reading a long list.
#![cfg(target_os = "linux")] // resource usage is read from /proc

use std::fs;
use std::io::{BufRead, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::common::{
    Connection, TEST_TIMEOUT, TestCluster, VERY_SLOW_TIMERS, as_user, chown_all, client_harness, copy_program,
    proc_status_value, replace_program, require_open_files, unprivileged_user, with_resource_limit,
};
use crate::node::lab_client::{SET_5_CALL, read_rpc_response};

/// The first line of a peer connection. A test sends it to pose as node 3.
const NODE_3_HANDSHAKE: &str = "hello node_3 of 3 disk=0000000000000003";
/// The election timeout is longer than in other tests, so that a busy machine causes no extra elections.
const RELAXED_TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "1000-1500"), ("HEARTBEAT_INTERVAL_MS", "200")];

fn send_request(connection: &mut Connection, line: &str) -> String {
    connection.send(line).and_then(|()| connection.read_line()).unwrap_or_else(|error| format!("{line}: {error}"))
}

#[test]
#[ignore = "needs prlimit"]
fn unfinished_long_lines_use_bounded_memory() {
    let mut cluster = TestCluster::new_stopped(1, &RELAXED_TIMERS);
    start_with_file_limit(&mut cluster, 1, "hard");
    cluster.wait_for_leader();
    let initial_kib = proc_status_value(&cluster, 1, "VmRSS");
    let connection_count = 1000;
    require_open_files(connection_count);
    let max_growth_kib = 68 * 1024 + max_idle_kib(connection_count);
    let partial_line = format!("append \"{}", "x".repeat(500_000));
    let mut connections = Vec::new();
    for _ in 0..connection_count {
        let mut connection = cluster.connect_or_fail(1);
        // The write may fail, because the node rejects the line once its memory for long lines is used up.
        let _ = connection.stream().set_write_timeout(Some(Duration::from_millis(50)));
        let _ = connection.send_bytes(partial_line.as_bytes());
        connections.push(connection);
        if connections.len() % 100 == 0 {
            let growth_kib = proc_status_value(&cluster, 1, "VmRSS").saturating_sub(initial_kib);
            assert!(growth_kib < max_growth_kib, "{} unfinished lines use {growth_kib} KiB", connections.len());
        }
    }
    println!(
        "{connection_count} unfinished lines: resident memory grew by {} KiB",
        proc_status_value(&cluster, 1, "VmRSS").saturating_sub(initial_kib)
    );
    assert!(
        send_request(&mut cluster.connect_or_fail(1), "append \"short\"").starts_with("ok "),
        "a short request must still succeed"
    );
    drop(connections);
    let long_request = format!("append \"{}\"", "y".repeat(60_000));
    cluster.wait_until("a long request succeeds", || {
        send_request(&mut cluster.connect_or_fail(1), &long_request).starts_with("ok ").then_some(())
    });
    cluster.assert_no_violations();
}

/// A limit on open files that allows a node about 90 client connections.
const LOW_FILE_LIMIT: &str = "200";

#[test]
#[ignore = "needs prlimit"]
fn full_node_evicts_idle_clients_but_not_active_ones() {
    require_open_files(550);
    let mut cluster = TestCluster::new_stopped(3, &VERY_SLOW_TIMERS);
    start_with_file_limit(&mut cluster, 1, LOW_FILE_LIMIT);
    cluster.wait_until("node 1 reports its status", || cluster.status(1));
    // Connect about three times as many clients as the node allows. The node must serve each new client, and evict the
    // oldest idle client to make room.
    let mut clients: Vec<Connection> = Vec::new();
    for number in 0..300 {
        let mut client = cluster.connect_or_fail(1);
        let response = send_request(&mut client, "status");
        assert!(response.starts_with("status node="), "client {number}: {response}");
        clients.push(client);
    }
    assert_eq!(clients[0].read_line().ok().as_deref(), Some(""), "the oldest idle client must be disconnected");
    assert!(send_request(&mut clients[299], "status").starts_with("status node="));
    cluster.flush_log_lines();
    assert!(cluster.log_lines_with(1, "refused ").is_empty(), "{}", cluster.recent_output());
    // The node does not evict a client that has sent part of a line, so fill the node with clients in that state. The
    // number needed depends on timing, so add ten at a time until the node refuses a new client.
    let mut mid_line_clients: Vec<Connection> = Vec::new();
    let (output, refusal) = loop {
        for _ in 0..10 {
            let mut client = cluster.connect_or_fail(1);
            let _ = client.send_bytes(b"append \"");
            mid_line_clients.push(client);
        }
        // Give the node time to read the partial lines. Until it has, it treats those connections as idle, and would
        // evict one of them instead of refusing the next client.
        thread::sleep(Duration::from_millis(mid_line_clients.len() as u64));
        let response = send_request(&mut cluster.connect_or_fail(1), "status");
        if response.starts_with("error ") {
            let output = client_harness::run_client(
                &[&cluster.address(1).to_string()],
                &["--timeout", "2", "get", "a", "--stale"],
            );
            if String::from_utf8_lossy(&output.stderr).contains("too many clients") {
                break (output, response);
            }
        }
        assert!(mid_line_clients.len() < 250, "no client was refused: {response}");
    };
    // The `client` program, the raw reply and the log output must all report the cause.
    client_harness::assert_gave_up(&output, &["too many clients are connected"]);
    assert!(refusal.starts_with("error too-many-connections "), "{refusal}");
    println!("{} clients filled a node limited to {LOW_FILE_LIMIT} files: {refusal}", mid_line_clients.len());
    cluster.wait_for_log_lines(1, "connections: too many active client connections", 1);
    // The limit applies only to clients, so a peer can still connect.
    let mut peer = cluster.connect_or_fail(1);
    assert!(send_request(&mut peer, NODE_3_HANDSHAKE).starts_with("hello node_1 of 3 disk="));
    drop((mid_line_clients, clients));
    cluster.wait_until("the node accepts a new client", || cluster.status(1));
    cluster.assert_no_violations();
}

#[test]
#[ignore = "needs prlimit"]
fn requests_that_wait_for_a_majority_do_not_lock_out_new_clients() {
    require_open_files(600);
    let mut cluster = TestCluster::new_stopped(3, &[RELAXED_TIMERS[0], RELAXED_TIMERS[1], ("FAULTS", "on")]);
    (1..=3).for_each(|node| start_with_file_limit(&mut cluster, node, LOW_FILE_LIMIT));
    cluster.append("first");
    let leader = cluster.wait_for_leader();
    cluster.other_nodes(leader).into_iter().for_each(|node| cluster.kill(node));

    let send = |request: &str| {
        let mut client = cluster.connect_or_fail(leader);
        let _ = client.send(request);
        client
    };
    let mut oldest = send("append \"oldest\"");
    cluster.wait_for_log_lines(leader, "\"oldest\" from client", 1);

    // Each kind blocks the connection's thread in another place. A client that has left looks like one that has only
    // finished sending.
    let started_at = Instant::now();
    for request in ["append \"ä\"", "append \"ö\"\nstatus", "log"] {
        let _waiting: Vec<Connection> = (0..200).map(|_| send(request)).collect();
        (0..200).for_each(|_| drop(send(request)));

        cluster.wait_until("the leader reports its status", || cluster.status(leader));
        cluster.wait_until("the leader accepts a fault", || {
            cluster.inject_fault(leader, "heal").ok().filter(|reply| reply == "ok fault")
        });
    }
    cluster.wait_until("the leader accepts an append", || {
        let _client = send("append \"newest\"");
        cluster.log_lines_with(leader, "\"newest\" from client").pop()
    });

    assert!(started_at.elapsed() < Duration::from_secs(50), "the requests may have timed out instead");
    assert_eq!(oldest.read_line().unwrap(), "", "an evicted write gets no answer");
    assert_eq!(cluster.log_lines_with(leader, "ERROR"), [""; 0]);
}

#[test]
#[ignore = "needs prlimit"]
fn faults_of_a_running_story_survive_a_full_node() {
    require_open_files(300);
    let mut cluster = TestCluster::new_stopped(1, &[("FAULTS", "on")]);
    start_with_file_limit(&mut cluster, 1, LOW_FILE_LIMIT);
    cluster.wait_for_leader();
    let mut story = cluster.connect_or_fail(1);
    for request in ["heal-on-close", "fault timer off"] {
        assert_eq!(send_request(&mut story, request), "ok fault");
    }

    let mut clients = Vec::new();
    for _ in 0..200 {
        let mut client = cluster.connect_or_fail(1);
        assert!(send_request(&mut client, "status").starts_with("status node="));
        clients.push(client);
    }

    assert_eq!(clients[0].read_line().unwrap(), "", "a newer connection than the story's must have been evicted");
    assert_eq!(send_request(&mut story, "faults"), "fault timer off");
}

/// The node must not evict a connection whose XML-RPC call is still pending. Python's XML-RPC client would resend the
/// call, and the string would be appended twice.
#[test]
#[ignore = "needs prlimit"]
fn pending_xml_rpc_call_is_not_evicted() {
    require_open_files(300);
    let mut cluster = TestCluster::new_stopped(3, &VERY_SLOW_TIMERS);
    (1..=3).for_each(|node| start_with_file_limit(&mut cluster, node, LOW_FILE_LIMIT));
    cluster.start_first_election();
    let leader = cluster.wait_for_leader();
    let followers: Vec<usize> = (1..=3).filter(|node| *node != leader).collect();
    let entry = cluster.next_entry_id(leader);
    followers.iter().for_each(|node| cluster.pause(*node));
    let mut rpc_client = cluster.connect_or_fail(leader);
    assert!(rpc_client.send_bytes(SET_5_CALL.as_bytes()).is_ok());
    cluster.wait_for_log_lines(leader, &format!("APPEND     {entry} \"SET 5\" from client"), 1);
    let _idle_clients: Vec<Connection> = (0..300)
        .map(|_| {
            let mut client = cluster.connect_or_fail(leader);
            assert!(send_request(&mut client, "status").starts_with("status node="));
            client
        })
        .collect();
    cluster.resume_all(&followers);
    // `read_rpc_response` returns the HTTP status and the call's boolean result. Accept 0 (false) too, because the
    // leader may have stepped down while its followers were paused.
    let response = read_rpc_response(&mut rpc_client);
    assert!(["200 1", "200 0"].contains(&response.as_str()), "{response}");
}

/// Many clients read a long list in a loop. To print the latency and memory usage, run:
/// `READERS=400 STRINGS=65000 cargo test --profile long --test nodes many_list_readers -- --ignored --nocapture`
#[test]
#[ignore = "long, needs prlimit"]
fn leader_stays_responsive_with_many_list_readers() {
    let env_number = |name, default| std::env::var(name).ok().and_then(|value| value.parse().ok()).unwrap_or(default);
    let (reader_count, string_count) = (env_number("READERS", 400), env_number("STRINGS", 63_000));
    require_open_files(reader_count);
    let cluster = TestCluster::start_with(3, &VERY_SLOW_TIMERS);
    let leader = cluster.wait_for_leader();
    let append_request = format!("append-to \"log\"{}", format!(" \"{}\"", "x".repeat(84)).repeat(700));
    let mut writer = cluster.connect_or_fail(leader);
    for _ in 0..string_count / 700 {
        let response = send_request(&mut writer, &append_request);
        assert!(response.starts_with("ok "), "{response}");
    }
    cluster.flush_log_lines();
    let leaders_before = cluster.leaders_by_term();
    let (stop, pages_read, pages_refused) = (AtomicBool::new(false), AtomicUsize::new(0), AtomicUsize::new(0));
    let (mut latencies, mut peak_kib) = (Vec::new(), 0);
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for reader in 0..reader_count {
            let (cluster, stop, pages_read, pages_refused) = (&cluster, &stop, &pages_read, &pages_refused);
            let read_in_loop = move || {
                let request = ["get \"log\" local", "get \"log\"", "log"][reader % 3];
                let mut connection = cluster.connect(leader).ok()?;
                let mut page_start = 1;
                while !stop.load(Ordering::Relaxed) {
                    let (command, local_option) = request.split_at(request.find(" local").unwrap_or(request.len()));
                    connection.send(&format!("{command} from={page_start}{local_option}")).ok()?;
                    let mut line = String::new();
                    while !line.starts_with("end") && !line.starts_with("error ") {
                        line.clear();
                        connection.reader.read_line(&mut line).ok().filter(|count| *count > 0)?;
                    }
                    let counter = if line.starts_with("end") { pages_read } else { pages_refused };
                    counter.fetch_add(1, Ordering::Relaxed);
                    let next_start =
                        line.split_once("next=").and_then(|(_, rest)| rest.split_whitespace().next()?.parse().ok());
                    page_start = next_start.filter(|start| *start < string_count as u64).unwrap_or(1);
                }
                Some(())
            };
            threads.push(thread::Builder::new().stack_size(128 * 1024).spawn_scoped(scope, read_in_loop).unwrap());
        }
        let started_at = Instant::now();
        let mut status_client = cluster.connect_or_fail(leader);
        while started_at.elapsed() < Duration::from_secs(6) {
            let sent_at = Instant::now();
            let response = send_request(&mut status_client, "status");
            assert!(response.starts_with("status node="), "{response}");
            latencies.push(sent_at.elapsed());
            peak_kib = proc_status_value(&cluster, leader, "VmRSS").max(peak_kib);
            thread::sleep(Duration::from_millis(20));
        }
        stop.store(true, Ordering::Relaxed);
        let disconnected = threads.into_iter().map(|thread| thread.join().unwrap()).filter(Option::is_none).count();
        assert_eq!(disconnected, 0, "readers lost their connections");
    });
    latencies.sort();
    let (median, slowest) = (latencies[latencies.len() / 2], latencies[latencies.len() - 1]);
    let (pages_read, pages_refused) = (pages_read.load(Ordering::Relaxed), pages_refused.load(Ordering::Relaxed));
    println!(
        "{reader_count} readers of {string_count} strings, {pages_read} pages in 6 s and {pages_refused} refused; status latency: \
         median {median:?}, maximum {slowest:?}, {} requests; leader's resident memory: {peak_kib} KiB",
        latencies.len()
    );
    assert!(pages_read > reader_count, "only {pages_read} pages");
    cluster.flush_log_lines();
    assert_eq!(cluster.leaders_by_term(), leaders_before, "unexpected election\n{}", cluster.recent_output());
    assert!(peak_kib < 150 * 1024, "{peak_kib} KiB");
    // Allow a whole second, because other tests load the machine at the same time.
    assert!(median < Duration::from_secs(1), "{median:?}");
    cluster.assert_no_violations();
}

/// Returns the memory that idle connections may use. Each has a thread, whose stack takes whole pages. A page has 4 KiB
/// on x86, and up to 64 KiB on ARM.
fn max_idle_kib(connection_count: usize) -> u64 {
    const PAGES_PER_CONNECTION: u64 = 8;

    let output = Command::new("getconf").arg("PAGESIZE").output().expect("this test needs getconf");
    let page_bytes: u64 = String::from_utf8_lossy(&output.stdout).trim().parse().unwrap();
    connection_count as u64 * PAGES_PER_CONNECTION * page_bytes / 1024
}

/// Starts a node with a limit on open files. `limit` is a number, or "hard" for the hard limit.
fn start_with_file_limit(cluster: &mut TestCluster, node: usize, limit: &str) {
    let limit = if limit == "hard" { "$(ulimit -Hn)" } else { limit };
    let command = with_resource_limit(&cluster.node_command(node), &format!("ulimit -n {limit}"));
    cluster.start_node_with(node, command);
}

#[test]
#[ignore = "needs prlimit"]
fn node_reports_reaching_thread_limit() {
    let user = unprivileged_user();
    let mut cluster = TestCluster::new_stopped(3, &RELAXED_TIMERS);
    let (command, data_dir) = (cluster.node_command(1), cluster.data_dir(1));
    // Copy the binary, because the unprivileged user may have no access to the build directory.
    let binary_copy = data_dir.with_file_name("node");
    copy_program("node", &binary_copy);
    fs::create_dir_all(&data_dir).unwrap();
    chown_all(data_dir.parent().unwrap(), user);
    let node_command = as_user(user, replace_program(&binary_copy.display().to_string(), &[], &command));
    cluster.start_node_with(1, node_command);
    (2..=3).for_each(|node| cluster.start_node(node));
    cluster.wait_for_log_lines(1, " connected: ", 2);
    let pid = cluster.pid(1).to_string();
    let prlimit_status = as_user(user, Command::new("prlimit")).args(["--nproc=1:1", "--pid", &pid]).status();
    assert!(prlimit_status.is_ok_and(|status| status.success()));
    // Node 1 logs only the first reason why a peer is offline, so it must not reconnect before node 2 listens again.
    cluster.pause(1);
    cluster.kill(2);
    cluster.start_node(2);
    cluster.wait_until("node 2 answers", || cluster.status(2));
    cluster.resume_all(&[1]);
    cluster.wait_for_log_lines(1, "node_2 offline: cannot start a thread: ", 1);
    let response = send_request(&mut cluster.connect_or_fail(1), "status");
    assert!(response.starts_with("error too-many-connections cannot start a thread: "), "{response}");
}

fn check_idle_connections_use_little_memory(connection_count: usize) {
    let mut cluster =
        TestCluster::new_stopped(1, &[("ELECTION_TIMEOUT_MS", "2000-3000"), ("HEARTBEAT_INTERVAL_MS", "200")]);
    start_with_file_limit(&mut cluster, 1, "hard");
    cluster.wait_for_leader();
    cluster.append("before");
    require_open_files(connection_count);
    let (initial_kib, initial_threads) =
        (proc_status_value(&cluster, 1, "VmRSS"), proc_status_value(&cluster, 1, "Threads"));
    let wait_for_threads = |count: usize| {
        cluster.wait_until("each connection has a thread (see `ulimit -u` and systemd's TasksMax)", || {
            let thread_count = proc_status_value(&cluster, 1, "Threads");
            // Accept up to 8 threads too few. `initial_threads` may include threads of earlier requests, which have
            // exited since.
            (thread_count + 8 >= initial_threads + count as u64).then_some(thread_count.saturating_sub(initial_threads))
        })
    };
    let (mut idle_streams, mut extra_threads): (Vec<TcpStream>, u64) = (Vec::new(), 0);
    for number in 0..connection_count {
        match TcpStream::connect_timeout(&cluster.address(1), TEST_TIMEOUT) {
            Ok(stream) => idle_streams.push(stream),
            Err(error) => cluster.fail(&format!("connection {number}: {error}")),
        }
        // Wait for the node after every 50 connections, so that its accept queue does not overflow. An overflow would
        // delay each new connection by a second, until TCP retries.
        if idle_streams.len() % 50 == 0 {
            extra_threads = wait_for_threads(idle_streams.len());
        }
    }
    let growth_kib = proc_status_value(&cluster, 1, "VmRSS").saturating_sub(initial_kib);
    println!(
        "{} idle connections: {extra_threads} more threads; \
         resident memory grew from {initial_kib} KiB by {growth_kib} KiB ({:.1} KiB each)",
        idle_streams.len(),
        growth_kib as f64 / idle_streams.len() as f64
    );
    assert!(growth_kib <= max_idle_kib(connection_count), "{growth_kib} KiB");
    // The node still serves requests, and keeps all idle connections open.
    cluster.append("beside");
    for stream in &mut idle_streams {
        assert!(stream.set_nonblocking(true).is_ok());
        let read_result = stream.read(&mut [0; 16]);
        assert!(read_result.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock), "{read_result:?}");
    }
    // Closing the connections must end their threads.
    drop(idle_streams);
    let (closed_at, mut remaining) = (Instant::now(), extra_threads);
    // Wait for 100 threads at a time, so that each wait gets its own timeout. One timeout for all threads could expire
    // on a busy machine, because the C library frees thread stacks one by one.
    while remaining > 8 {
        let target = remaining.saturating_sub(100).max(8);
        let reached_target = || {
            Some(proc_status_value(&cluster, 1, "Threads").saturating_sub(initial_threads))
                .filter(|extra| *extra <= target)
        };
        remaining = cluster.wait_until(&format!("at most {target} of {remaining} threads remain"), reached_target);
    }
    println!("the connection threads exited in {:?}", closed_at.elapsed());
    cluster.append("after");
    assert_eq!(cluster.wait_for_equal_logs().len(), 3);
    cluster.assert_no_violations();
}

#[test]
#[ignore = "needs prlimit"]
fn one_thousand_idle_connections_use_little_memory() {
    check_idle_connections_use_little_memory(1_000);
}

#[test]
#[ignore = "long, needs prlimit"]
fn ten_thousand_idle_connections_use_little_memory() {
    check_idle_connections_use_little_memory(10_000);
}

/// A client keeps requesting the whole log, but never reads the replies. The node must limit its memory usage, keep
/// serving other clients, and eventually disconnect this client.
#[test]
#[ignore = "long"]
fn node_disconnects_client_that_never_reads() {
    let cluster = TestCluster::start_two_of_three();
    let leader = cluster.wait_for_leader();
    for number in 0..12 {
        cluster.append(&format!("{number} {}", "x".repeat(60_000)));
    }
    let initial_kib = proc_status_value(&cluster, leader, "VmRSS");
    let stalled_client = cluster.connect_or_fail(leader);
    // A second client subscribes to the node's log output. It never reads from its connection either.
    let mut watcher = cluster.connect_or_fail(leader);
    assert!(watcher.send("watch").is_ok());
    let requests = "log\n".repeat(64);
    let deadline = Instant::now() + 2 * TEST_TIMEOUT;
    let (mut requests_sent, mut peak_kib, mut appends) = (0, 0, 0);
    assert!(stalled_client.stream().set_write_timeout(Some(Duration::from_millis(100))).is_ok());
    // Send requests until the node closes the connection. The replies far exceed the socket buffers.
    loop {
        match stalled_client.stream().write(requests.as_bytes()) {
            // Count the requests written. "log\n" is 4 bytes long.
            Ok(bytes) => requests_sent += bytes / 4,
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            Err(_) => break,
        }
        if requests_sent > 1000 || appends == 0 {
            cluster.append(&format!("beside it {appends}"));
            appends += 1;
            std::thread::sleep(Duration::from_millis(100));
        }
        peak_kib = proc_status_value(&cluster, leader, "VmRSS").max(peak_kib);
        if Instant::now() > deadline {
            cluster.fail("the client that never reads is still connected");
        }
    }
    println!(
        "{requests_sent} pages of 256 KiB requested but not read: resident memory grew by {} KiB",
        peak_kib.saturating_sub(initial_kib)
    );
    assert!(peak_kib < initial_kib + 64 * 1024, "{peak_kib} KiB resident, {initial_kib} before");
    assert!(appends > 0);
    // The log started with 13 strings: one from `start_two_of_three`, and the 12 long ones.
    assert_eq!(cluster.wait_for_equal_logs().len(), 13 + appends);
    cluster.assert_no_violations();
}
