//! Checks that clients cannot make a node slow or exhaust its memory. The tests use very many clients, idle clients,
//! clients that never read, unfinished long lines, and readers of a long list. A *slot* is one of the limited number of
//! client connections that a node accepts.
#![cfg(target_os = "linux")] // resource usage is read from /proc

use std::fs;
use std::io::{BufRead, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::os::unix::{fs::chown, process::CommandExt};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::common::{
    Connection, LabCluster, TEST_TIMEOUT, VERY_SLOW_TIMERS, client_harness, copy_program, proc_status_value,
    replace_program, with_resource_limit,
};
use crate::lab_client::{SET_5_CALL, read_rpc_response};

/// The handshake with which a test poses as node 3.
const HELLO: &str = "hello node_3 of 3 disk=0000000000000003";
/// The election timeout leaves some margin for a busy machine.
const RELAXED_TIMERS: [(&str, &str); 2] = [("ELECTION_TIMEOUT_MS", "1000-1500"), ("HEARTBEAT_INTERVAL_MS", "200")];

fn send_request(connection: &mut Connection, line: &str) -> String {
    connection.send(line).and_then(|()| connection.read_line()).unwrap_or_else(|error| format!("{line}: {error}"))
}

#[test]
#[ignore = "needs prlimit"]
fn unfinished_long_lines_use_bounded_memory() {
    let mut lab = LabCluster::new_stopped(1, &RELAXED_TIMERS);
    start_with_file_limit(&mut lab, 1, "hard");
    lab.wait_for_leader();
    let before = proc_status_value(&lab, 1, "VmRSS");
    let count = 1000;
    require_open_files(count);
    let partial_line = format!("append \"{}", "x".repeat(500_000));
    let mut connections = Vec::new();
    for _ in 0..count {
        let mut connection = lab.connect_or_fail(1);
        // The write may fail, because the node rejects the line once its memory for long lines is used up.
        let _ = connection.stream.set_write_timeout(Some(Duration::from_millis(50)));
        let _ = connection.send_bytes(partial_line.as_bytes());
        connections.push(connection);
        if connections.len() % 100 == 0 {
            let growth_kib = proc_status_value(&lab, 1, "VmRSS").saturating_sub(before);
            assert!(growth_kib < 100 * 1024, "{} unfinished lines use {growth_kib} KiB", connections.len());
        }
    }
    println!(
        "{count} unfinished lines: resident memory grew by {} KiB",
        proc_status_value(&lab, 1, "VmRSS").saturating_sub(before)
    );
    assert!(
        send_request(&mut lab.connect_or_fail(1), "append \"short\"").starts_with("ok "),
        "a short request must still succeed"
    );
    drop(connections);
    let long_request = format!("append \"{}\"", "y".repeat(60_000));
    lab.wait_until("a long request succeeds", || {
        send_request(&mut lab.connect_or_fail(1), &long_request).starts_with("ok ").then_some(())
    });
    lab.assert_no_violations();
}

/// A limit on open files that leaves a node about 90 slots.
const LOW_FILE_LIMIT: &str = "200";

#[test]
#[ignore = "needs prlimit"]
fn full_node_evicts_idle_clients_but_not_active_ones() {
    require_open_files(550);
    let mut lab = LabCluster::new_stopped(3, &VERY_SLOW_TIMERS);
    start_with_file_limit(&mut lab, 1, LOW_FILE_LIMIT);
    lab.wait_until("node 1 reports its status", || lab.status(1));
    // Connect three times as many clients as there are slots. Each must be served, which evicts the oldest ones.
    let mut clients: Vec<Connection> = Vec::new();
    for number in 0..300 {
        let mut client = lab.connect_or_fail(1);
        let response = send_request(&mut client, "status");
        assert!(response.starts_with("status node="), "client {number}: {response}");
        clients.push(client);
    }
    assert_eq!(clients[0].read_line().ok().as_deref(), Some(""), "the oldest idle client must be disconnected");
    assert!(send_request(&mut clients[299], "status").starts_with("status node="));
    assert!(lab.log_lines_with(1, "refused ").is_empty(), "{}", lab.recent_output());
    // A client in the middle of a line keeps its slot. The test cannot see when the node has read a partial line or
    // noticed a disconnect, so it adds such clients until a new one is refused.
    let mut mid_line_clients: Vec<Connection> = Vec::new();
    let (output, refusal) = loop {
        for _ in 0..10 {
            let mut client = lab.connect_or_fail(1);
            let _ = client.send_bytes(b"append \"");
            mid_line_clients.push(client);
        }
        // A connection counts as idle until the node has read from it. Without this delay, the next request might
        // always find an idle connection to evict.
        thread::sleep(Duration::from_millis(mid_line_clients.len() as u64));
        let response = send_request(&mut lab.connect_or_fail(1), "status");
        if response.starts_with("error ") {
            let output =
                client_harness::run_client(&[&lab.address(1).to_string()], &["--timeout", "2", "get", "a", "--stale"]);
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
    lab.wait_for_log_lines(1, "connections: too many active client connections", 1);
    // A peer can still connect.
    let mut peer = lab.connect_or_fail(1);
    assert!(send_request(&mut peer, HELLO).starts_with("hello node_1 of 3 disk="));
    drop((mid_line_clients, clients));
    lab.wait_until("a client slot is free", || lab.status(1));
    lab.assert_no_violations();
}

/// Python resends an XML-RPC call if the connection closes without a response, which would append the string twice.
#[test]
#[ignore = "needs prlimit"]
fn pending_xml_rpc_call_is_not_evicted() {
    require_open_files(300);
    let mut lab = LabCluster::new_stopped(3, &VERY_SLOW_TIMERS);
    (1..=3).for_each(|node| start_with_file_limit(&mut lab, node, LOW_FILE_LIMIT));
    lab.start_first_election();
    let leader = lab.wait_for_leader();
    let others: Vec<usize> = (1..=3).filter(|node| *node != leader).collect();
    others.iter().for_each(|node| lab.pause(*node));
    let mut rpc_client = lab.connect_or_fail(leader);
    assert!(rpc_client.send_bytes(SET_5_CALL.as_bytes()).is_ok());
    lab.wait_for_log_lines(leader, "APPEND     2@1 \"SET 5\" from client", 1);
    let _idle_clients: Vec<Connection> = (0..300)
        .map(|_| {
            let mut client = lab.connect_or_fail(leader);
            assert!(send_request(&mut client, "status").starts_with("status node="));
            client
        })
        .collect();
    lab.resume_all(&others);
    // The response is the HTTP status and the call's result. The result is 0 (false) if the leader has stepped down.
    let response = read_rpc_response(&mut rpc_client);
    assert!(["200 1", "200 0"].contains(&response.as_str()), "{response}");
}

/// Many clients read a long list in a loop. To print the latency and memory usage, run:
/// `READERS=400 STRINGS=65000 cargo test --profile long --test nodes many_list_readers -- --ignored --nocapture`
#[test]
#[ignore = "long, needs prlimit"]
fn leader_stays_responsive_with_many_list_readers() {
    let env_number = |name, default| std::env::var(name).ok().and_then(|value| value.parse().ok()).unwrap_or(default);
    let (readers, strings) = (env_number("READERS", 400), env_number("STRINGS", 63_000));
    require_open_files(readers);
    let lab = LabCluster::start_with(3, &VERY_SLOW_TIMERS);
    let leader = lab.wait_for_leader();
    let line = format!("append-to \"log\"{}", format!(" \"{}\"", "x".repeat(84)).repeat(700));
    let mut writer = lab.connect_or_fail(leader);
    for _ in 0..strings / 700 {
        let response = send_request(&mut writer, &line);
        assert!(response.starts_with("ok "), "{response}");
    }
    let leaders_before = lab.leaders_by_term();
    let (stop, pages, refused) = (AtomicBool::new(false), AtomicUsize::new(0), AtomicUsize::new(0));
    let (mut latencies, mut peak_kib) = (Vec::new(), 0);
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for reader in 0..readers {
            let (lab, stop, pages, refused) = (&lab, &stop, &pages, &refused);
            let read = move || {
                let request = ["get \"log\" local", "get \"log\"", "log"][reader % 3];
                let mut connection = lab.connect(leader).ok()?;
                let mut from = 1;
                while !stop.load(Ordering::Relaxed) {
                    let (base, suffix) = request.split_at(request.find(" local").unwrap_or(request.len()));
                    connection.send(&format!("{base} from={from}{suffix}")).ok()?;
                    let mut line = String::new();
                    while !line.starts_with("end") && !line.starts_with("error ") {
                        line.clear();
                        connection.reader.read_line(&mut line).ok().filter(|count| *count > 0)?;
                    }
                    let count = if line.starts_with("end") { pages } else { refused };
                    count.fetch_add(1, Ordering::Relaxed);
                    let next =
                        line.split_once("next=").and_then(|(_, rest)| rest.split_whitespace().next()?.parse().ok());
                    from = next.filter(|next| *next < strings as u64).unwrap_or(1);
                }
                Some(())
            };
            threads.push(thread::Builder::new().stack_size(128 * 1024).spawn_scoped(scope, read).unwrap());
        }
        let started_at = Instant::now();
        let mut status_client = lab.connect_or_fail(leader);
        while started_at.elapsed() < Duration::from_secs(6) {
            let sent_at = Instant::now();
            let response = send_request(&mut status_client, "status");
            assert!(response.starts_with("status node="), "{response}");
            latencies.push(sent_at.elapsed());
            peak_kib = proc_status_value(&lab, leader, "VmRSS").max(peak_kib);
            thread::sleep(Duration::from_millis(20));
        }
        stop.store(true, Ordering::Relaxed);
        let disconnected = threads.into_iter().map(|thread| thread.join().unwrap()).filter(Option::is_none).count();
        assert_eq!(disconnected, 0, "readers lost their connections");
    });
    latencies.sort();
    let (median, slowest) = (latencies[latencies.len() / 2], latencies[latencies.len() - 1]);
    let (pages, refused) = (pages.load(Ordering::Relaxed), refused.load(Ordering::Relaxed));
    println!(
        "{readers} readers of {strings} strings, {pages} pages in 6 s and {refused} refused; status latency: \
         median {median:?}, maximum {slowest:?}, {} requests; leader's resident memory: {peak_kib} KiB",
        latencies.len()
    );
    assert!(pages > readers, "only {pages} pages");
    assert_eq!(lab.leaders_by_term(), leaders_before, "unexpected election\n{}", lab.recent_output());
    assert!(peak_kib < 150 * 1024, "{peak_kib} KiB");
    // The limit is generous, because other tests run at the same time.
    assert!(median < Duration::from_secs(1), "{median:?}");
    lab.assert_no_violations();
}

/// Raises this process's limit on open files, and fails the test if the limit is too low for `connections`. This uses
/// `prlimit` from util-linux, because std cannot set the limit.
fn require_open_files(connections: usize) {
    let limits = || {
        let limits = fs::read_to_string("/proc/self/limits").unwrap_or_default();
        let line = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap_or_default().to_string();
        let mut numbers = line.split_whitespace().map_while(|number| number.parse::<usize>().ok());
        (numbers.next().unwrap_or(256), numbers.next().unwrap_or(256))
    };
    let (soft, hard) = limits();
    if soft < hard {
        let pid = std::process::id().to_string();
        let _ = Command::new("prlimit").args(["--pid", &pid, &format!("--nofile={hard}:{hard}")]).status();
    }
    // The other tests of this process open files, too.
    let needed = connections + 2000;
    assert!(limits().0 >= needed, "this test needs prlimit, and `ulimit -Hn` of at least {needed}");
}

/// Starts a node with a limit on open files. `limit` is a number, or "hard" for the hard limit.
fn start_with_file_limit(lab: &mut LabCluster, node: usize, limit: &str) {
    let limit = if limit == "hard" { "$(ulimit -Hn)" } else { limit };
    let command = with_resource_limit(&lab.node_command(node), &format!("ulimit -n {limit}"));
    lab.start_node_with(node, command);
}

#[test]
#[ignore = "needs prlimit"]
fn node_reports_reaching_thread_limit() {
    // The thread limit does not apply to root. If the test runs as root, it starts the node as another user.
    const UNPRIVILEGED_UID: u32 = 61_234;
    let user = Command::new("true").uid(UNPRIVILEGED_UID).status().is_ok().then_some(UNPRIVILEGED_UID);
    let as_user = |mut command: Command| {
        if let Some(user) = user {
            command.uid(user);
        }
        command
    };
    let mut lab = LabCluster::new_stopped(3, &RELAXED_TIMERS);
    let (command, data_dir) = (lab.node_command(1), lab.data_dir(1));
    // Copy the binary, because that user may have no access to the build directory.
    let program = data_dir.with_file_name("node");
    copy_program("node", &program);
    fs::create_dir_all(&data_dir).and_then(|()| chown(&data_dir, user, None)).unwrap();
    let node_command = as_user(replace_program(&program.display().to_string(), &[], &command));
    lab.start_node_with(1, node_command);
    (2..=3).for_each(|node| lab.start_node(node));
    lab.wait_for_log_lines(1, " connected: ", 2);
    let pid = lab.pid(1).to_string();
    let prlimit_status = as_user(Command::new("prlimit")).args(["--nproc=1:1", "--pid", &pid]).status();
    assert!(prlimit_status.is_ok_and(|status| status.success()));
    lab.kill(2);
    lab.start_node(2);
    lab.wait_for_log_lines(1, "node_2 offline: cannot start a thread: ", 1);
    let response = send_request(&mut lab.connect_or_fail(1), "status");
    assert!(response.starts_with("error too-many-connections cannot start a thread: "), "{response}");
}

fn check_idle_connections(connections: usize) {
    let mut lab = LabCluster::new_stopped(1, &[("ELECTION_TIMEOUT_MS", "2000-3000"), ("HEARTBEAT_INTERVAL_MS", "200")]);
    start_with_file_limit(&mut lab, 1, "hard");
    lab.wait_for_leader();
    lab.append("before");
    require_open_files(connections);
    let (initial_kib, threads) = (proc_status_value(&lab, 1, "VmRSS"), proc_status_value(&lab, 1, "Threads"));
    let wait_for_threads = |count: usize| {
        lab.wait_until("each connection has a thread", || {
            let current = proc_status_value(&lab, 1, "Threads");
            // Allow a margin of 8, because the initial count may include threads that served earlier requests.
            (current + 8 >= threads + count as u64).then_some(current.saturating_sub(threads))
        })
    };
    let (mut idle, mut extra_threads): (Vec<TcpStream>, u64) = (Vec::new(), 0);
    for number in 0..connections {
        match TcpStream::connect_timeout(&lab.address(1), TEST_TIMEOUT) {
            Ok(stream) => idle.push(stream),
            Err(error) => lab.fail(&format!("connection {number}: {error}")),
        }
        // Let the node catch up. If its accept queue overflowed, each connection would wait a second for a TCP retry.
        if idle.len() % 50 == 0 {
            extra_threads = wait_for_threads(idle.len());
        }
    }
    let growth_kib = proc_status_value(&lab, 1, "VmRSS").saturating_sub(initial_kib);
    println!(
        "{} idle connections: {extra_threads} more threads; \
         resident memory grew from {initial_kib} KiB by {growth_kib} KiB ({:.1} KiB each)",
        idle.len(),
        growth_kib as f64 / idle.len() as f64
    );
    assert!(growth_kib <= 32 * idle.len() as u64, "{growth_kib} KiB");
    // The node still serves requests, and keeps all idle connections open.
    lab.append("beside");
    for stream in &mut idle {
        assert!(stream.set_nonblocking(true).is_ok());
        let read = stream.read(&mut [0; 16]);
        assert!(read.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock), "{read:?}");
    }
    // Closing the connections must end their threads.
    drop(idle);
    let (closed_at, mut remaining) = (Instant::now(), extra_threads);
    // The C library frees thread stacks one at a time, which is slow on a busy machine. The timeout therefore restarts
    // whenever another 100 threads have exited.
    while remaining > 8 {
        let target = remaining.saturating_sub(100).max(8);
        let reached_target =
            || Some(proc_status_value(&lab, 1, "Threads").saturating_sub(threads)).filter(|current| *current <= target);
        remaining = lab.wait_until(&format!("at most {target} of {remaining} threads remain"), reached_target);
    }
    println!("the connection threads exited in {:?}", closed_at.elapsed());
    lab.append("after");
    assert_eq!(lab.wait_for_equal_logs().len(), 3);
    lab.assert_no_violations();
}

#[test]
#[ignore = "needs prlimit"]
fn thousand_idle_connections_use_little_memory() {
    check_idle_connections(1_000);
}

#[test]
#[ignore = "long, needs prlimit"]
fn ten_thousand_idle_connections_use_little_memory() {
    check_idle_connections(10_000);
}

/// The client requests the whole log repeatedly. The node must limit its memory usage and keep serving other clients.
#[test]
#[ignore = "long"]
fn node_disconnects_client_that_never_reads() {
    let lab = LabCluster::start_two_of_three();
    let leader = lab.wait_for_leader();
    for number in 0..12 {
        lab.append(&format!("{number} {}", "x".repeat(60_000)));
    }
    let initial_kib = proc_status_value(&lab, leader, "VmRSS");
    let mut stalled_client = lab.connect_or_fail(leader);
    // This client subscribes to the log output, and never reads either.
    let mut watcher = lab.connect_or_fail(leader);
    assert!(watcher.send("watch").is_ok());
    let requests = "log\n".repeat(64);
    let deadline = Instant::now() + 2 * TEST_TIMEOUT;
    let (mut requested, mut peak_kib, mut appends) = (0, 0, 0);
    assert!(stalled_client.stream.set_write_timeout(Some(Duration::from_millis(100))).is_ok());
    // Send requests until the node closes the connection. The replies far exceed the socket buffers.
    loop {
        match stalled_client.stream.write(requests.as_bytes()) {
            // Each request has 4 bytes.
            Ok(bytes) => requested += bytes / 4,
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            Err(_) => break,
        }
        if requested > 1000 || appends == 0 {
            lab.append(&format!("beside it {appends}"));
            appends += 1;
            std::thread::sleep(Duration::from_millis(100));
        }
        peak_kib = proc_status_value(&lab, leader, "VmRSS").max(peak_kib);
        if Instant::now() > deadline {
            lab.fail("the client that never reads is still connected");
        }
    }
    println!(
        "{requested} pages of 256 KiB requested but not read: resident memory grew by {} KiB",
        peak_kib.saturating_sub(initial_kib)
    );
    assert!(peak_kib < initial_kib + 64 * 1024, "{peak_kib} KiB resident, {initial_kib} before");
    assert!(appends > 0);
    assert_eq!(lab.wait_for_equal_logs().len(), 13 + appends);
    lab.assert_no_violations();
}
