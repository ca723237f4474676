//! Checks that nodes do not mistake slowness for failure. The tests throttle a link between nodes, and stop reading
//! the nodes' standard output.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use crate::common::sample::multibyte_text;
use crate::common::{SLOW_TIMERS, TEST_TIMEOUT, TestCluster};
use raft_lab::event::EventKind;
use raft_lab::types::{NodeId, Role};
use raft_lab::verify::logs::LogReader;

/// A throttled link sleeps for this interval after each chunk of data, so it forwards 100 chunks per second.
const CHUNK_INTERVAL: Duration = Duration::from_millis(10);

/// Starts a proxy for `target`, and returns the proxy's address. Traffic to `target` is limited to `bytes_per_second`.
/// Replies are not throttled, because they are small. The proxy runs until the test process exits.
fn start_slow_proxy(target: SocketAddr, bytes_per_second: &Arc<AtomicU64>) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let rate = bytes_per_second.clone();
    thread::spawn(move || {
        for inbound in listener.incoming().flatten() {
            let Ok(outbound) = TcpStream::connect(target) else { continue };
            let (Ok(inbound_clone), Ok(outbound_clone)) = (inbound.try_clone(), outbound.try_clone()) else { continue };
            let rate = rate.clone();
            thread::spawn(move || forward(inbound, outbound, || (rate.load(Ordering::Relaxed) / 100) as usize));
            thread::spawn(move || forward(outbound_clone, inbound_clone, || 64 * 1024));
        }
    });
    Ok(address)
}

fn forward(mut from: TcpStream, mut to: TcpStream, chunk_size: impl Fn() -> usize) {
    let mut buffer = [0; 64 * 1024];
    loop {
        let chunk_size = chunk_size().clamp(1, buffer.len());
        match from.read(&mut buffer[..chunk_size]) {
            Ok(count @ 1..) if to.write_all(&buffer[..count]).is_ok() => {}
            _ => break,
        }
        if chunk_size < buffer.len() {
            thread::sleep(CHUNK_INTERVAL);
        }
    }
    let _ = from.shutdown(std::net::Shutdown::Both);
    let _ = to.shutdown(std::net::Shutdown::Both);
}

/// Returns the log lines in which the node became a pre-candidate or stepped down as leader.
fn election_lines(cluster: &TestCluster, node: usize) -> Vec<String> {
    cluster.flush_log_lines();
    cluster
        .log_lines(node)
        .into_iter()
        .filter(|line| line.contains("-> pre-candidate") || line.contains("leader -> "))
        .collect()
}

#[test]
#[ignore = "long"]
fn follower_on_slow_link_catches_up_without_election() -> io::Result<()> {
    // Without check-quorum, the leader would stay even if the follower sent no keep-alive.
    let mut cluster = TestCluster::new_stopped(3, &[("PRE_VOTE", "on")]);
    let rate = Arc::new(AtomicU64::new(u64::MAX));
    let proxy = start_slow_proxy(cluster.address(3), &rate)?;
    for node in [1, 2] {
        let mut command = cluster.node_command(node);
        command.env("PEERS", cluster.peer_list().replace(&cluster.address(3).to_string(), &proxy.to_string()));
        cluster.start_node_with(node, command);
    }
    let texts = [20, 15_000, 60_000, 60_000, 60_000].map(multibyte_text);
    for text in texts.iter().cycle().take(25) {
        cluster.append(text);
    }
    // Throttle the link to 200 kB/s. A 512 KiB message then takes about 2.6 s, which is three times the maximum
    // election timeout of 800 ms.
    rate.store(200_000, Ordering::Relaxed);
    cluster.start_node(3);
    // The log has 26 entries: the leader's no-op and the 25 strings.
    cluster.wait_until("node_3 has caught up", || cluster.status(3).filter(|status| status.commit.max(1) >= 26));

    // On a busy machine, a slow sync of the long strings may have changed the leader.
    let leader = cluster.wait_for_leader();
    let election_lines_before = election_lines(&cluster, 3).len() + election_lines(&cluster, leader).len();

    // Kill whichever of nodes 1 and 2 is the follower, so that the leader needs node_3 for its majority.
    cluster.kill(3 - leader);
    let role_and_term_before = cluster.status(leader).map(|status| (status.role, status.term));
    let mut client = cluster.connect(leader)?;
    client.send(&texts.map(|text| format!("append \"{text}\"\n")).concat().repeat(3))?;
    for _ in 0..15 {
        let reply = client.read_line()?;
        assert!(reply.starts_with("ok "), "{reply}\n{}", cluster.recent_output());
    }
    assert_eq!(
        cluster.status(leader).map(|status| (status.role, status.term)),
        role_and_term_before,
        "{}",
        cluster.recent_output()
    );
    assert_eq!(role_and_term_before.map(|(role, _)| role), Some(Role::Leader));
    assert_eq!(
        election_lines(&cluster, 3).len() + election_lines(&cluster, leader).len(),
        election_lines_before,
        "{}",
        cluster.recent_output()
    );
    assert_eq!(election_lines(&cluster, 3), Vec::<String>::new(), "{}", cluster.recent_output());
    assert_eq!(cluster.wait_for_equal_logs().len(), 25 + 15);
    Ok(())
}

#[test]
fn nodes_survive_stalled_stdout_reader() -> io::Result<()> {
    let mut cluster = TestCluster::new_stopped(3, &SLOW_TIMERS);
    // All three nodes write to one pipe, as they would to a shared terminal.
    let (reader, writer) = io::pipe()?;
    for node in 1..=3 {
        let mut command = cluster.node_command(node);
        command.stdout(Stdio::from(writer.try_clone()?));
        cluster.start_node_with(node, command);
    }
    drop(writer);
    cluster.start_first_election();
    let leader = cluster.wait_for_leader();
    // Fill the pipe, which the test does not read yet, with long log lines. The nodes must keep sending heartbeats.
    for number in 0..60 {
        cluster.append(&format!("{number} {}", multibyte_text(900)));
    }
    let terms: Vec<_> = (1..=3).map(|node| cluster.status(node).map(|status| status.term)).collect();
    // Leave the output blocked for longer than the election timeout. No node may exit or change its term.
    thread::sleep(Duration::from_millis(2500));
    (1..=3).for_each(|node| assert_eq!(cluster.take_exit_status(node), None, "{:?}", cluster.stderr_lines(node)));
    assert_eq!((1..=3).map(|node| cluster.status(node).map(|status| status.term)).collect::<Vec<_>>(), terms);

    cluster.append("after the stall");
    (1..=3).for_each(|node| assert_eq!(cluster.take_exit_status(node), None, "{:?}", cluster.stderr_lines(node)));

    // Read the pipe now. No line may be missing.
    let (sender, lines) = mpsc::channel();
    thread::spawn(move || BufReader::new(reader).lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    // Track nodes instead of counting lines, because a retried append can have a second entry.
    let (mut text, mut pending_nodes) = (String::new(), vec![1, 2, 3]);
    while !pending_nodes.is_empty() {
        let line = lines.recv_timeout(TEST_TIMEOUT).expect("each node logs the last commit");
        if line.contains(" COMMIT ") && line.contains("after the stall") {
            pending_nodes.retain(|node| !line.contains(&format!(" node_{node} t")));
        }
        text += &(line + "\n");
    }
    // A node whose output was blocked may merge several commits into one line. So check only that its COMMIT lines
    // together cover every entry.
    let mut logs = LogReader::new();
    logs.read("the terminal", text.as_bytes()).unwrap();
    let logs = logs.finish().split().remove(0);
    assert!(logs.holes.is_empty(), "leader {leader}: {:?}", logs.holes);
    for node in 1..=3 {
        let lines = logs.lines.iter().filter(|line| line.event.node == NodeId(node));
        let commit_index = lines.fold(0, |commit_index, line| match &line.event.kind {
            EventKind::Commit { span } => {
                assert_eq!(span.first.index, commit_index + 1, "node_{node}, leader {leader}: {}", line.event);
                span.last.index
            }
            _ => commit_index,
        });
        assert!(commit_index >= 61, "node_{node} commits through {commit_index}, leader {leader}");
    }
    Ok(())
}
