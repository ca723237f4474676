//! Slow is not dead, with real nodes: a slow link, a reader of the log that stalls, a process that was stopped.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use crate::common::{Lab, PATIENCE};
use raft_lab::event::Fact;
use raft_lab::types::{NodeId, Role};
use raft_lab::verify::logs::LogReader;

/// One pause of the slow link.
const CHUNK_INTERVAL: Duration = Duration::from_millis(10);

/// A link to `target` that carries this many bytes per second. The bytes that come back are few. It lives as long as
/// the test's process.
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

/// The lines with which this node stood for election: there should be none.
fn election_lines(lab: &Lab, node: usize) -> Vec<String> {
    lab.lines(node)
        .into_iter()
        .filter(|line| line.contains("-> pre-candidate") || line.contains("leader -> "))
        .collect()
}

#[test]
#[ignore = "long"]
fn follower_on_slow_link_catches_up_without_election() -> io::Result<()> {
    let mut lab = Lab::prepare(3, &[]);
    let rate = Arc::new(AtomicU64::new(u64::MAX));
    let proxy = start_slow_proxy(lab.address(3), &rate)?;
    for node in [1, 2] {
        let mut command = lab.command(node);
        command.env("PEERS", lab.peers().replace(&lab.address(3).to_string(), &proxy.to_string()));
        lab.start_as(node, command);
    }
    let leader = lab.wait_for_leader();
    let text = "x".repeat(60_000);
    for _ in 0..16 {
        lab.append(&text);
    }
    // A message of 512 KiB takes three times as long as the longest election timeout, 800 ms.
    rate.store(200_000, Ordering::Relaxed);
    lab.start_node(3);
    lab.wait_until("node_3 has caught up", || lab.status(3).filter(|status| status.commit.max(1) >= 17));
    let election_lines_before = election_lines(&lab, 3).len() + election_lines(&lab, leader).len();

    // Now only its answers keep the leader in office.
    lab.kill(3 - leader);
    let before = lab.status(leader).map(|status| (status.role, status.term));
    let mut client = lab.connect(leader)?;
    client.send(&vec![format!("append \"{text}\""); 8].join("\n"))?;
    for _ in 0..8 {
        let reply = client.line()?;
        assert!(reply.starts_with("ok "), "{reply}\n{}", lab.story());
    }
    assert_eq!(lab.status(leader).map(|status| (status.role, status.term)), before, "{}", lab.story());
    assert_eq!(before.map(|(role, _)| role), Some(Role::Leader));
    assert_eq!(
        election_lines(&lab, 3).len() + election_lines(&lab, leader).len(),
        election_lines_before,
        "{}",
        lab.story()
    );
    assert_eq!(election_lines(&lab, 3), Vec::<String>::new(), "{}", lab.story());
    Ok(())
}

#[test]
fn nodes_survive_stalled_stdout_reader_and_sigstop() -> io::Result<()> {
    let mut lab = Lab::prepare(3, &[]);
    // Three nodes in one terminal.
    let (reader, writer) = io::pipe()?;
    for node in 1..=3 {
        let mut command = lab.command(node);
        command.stdout(Stdio::from(writer.try_clone()?));
        lab.start_as(node, command);
    }
    drop(writer);
    let leader = lab.wait_for_leader();
    // No one reads. These lines fill the pipe and wait; heartbeats go on.
    for number in 0..60 {
        lab.append(&format!("{number} {}", "x".repeat(900)));
    }
    let terms: Vec<_> = (1..=3).map(|node| lab.status(node).map(|status| status.term)).collect();
    // Longer than the election timeout, which was once the log's patience.
    thread::sleep(Duration::from_millis(1500));
    (1..=3).for_each(|node| assert_eq!(lab.ended(node), None, "{:?}", lab.errors(node)));
    assert_eq!((1..=3).map(|node| lab.status(node).map(|status| status.term)).collect::<Vec<_>>(), terms);

    // A stopped process learns nothing about its reader.
    #[cfg(unix)] // SIGSTOP
    {
        (1..=3).for_each(|node| lab.pause(node));
        thread::sleep(Duration::from_millis(1500));
        lab.resume_all(&[1, 2, 3]);
    }
    lab.append("after the stop");
    (1..=3).for_each(|node| assert_eq!(lab.ended(node), None, "{:?}", lab.errors(node)));

    // The reader comes back, and no line is missing.
    let (sender, lines) = mpsc::channel();
    thread::spawn(move || BufReader::new(reader).lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    let (mut text, mut commits) = (String::new(), 0);
    while commits < 3 {
        let line = lines.recv_timeout(PATIENCE).expect("each node logs the last commit");
        commits += usize::from(line.contains(" COMMIT ") && line.contains("after the stop"));
        text += &(line + "\n");
    }
    // A node that hears late commits several entries in one line: what counts is that its lines leave no entry out.
    let mut logs = LogReader::new();
    logs.read("the terminal", text.as_bytes()).unwrap();
    let logs = logs.finish().split().remove(0);
    assert!(logs.holes.is_empty(), "leader {leader}: {:?}", logs.holes);
    for node in 1..=3 {
        let lines = logs.lines.iter().filter(|line| line.event.node == NodeId(node));
        let commit_index = lines.fold(0, |commit_index, line| match &line.event.fact {
            Fact::Commit { span } => {
                assert_eq!(span.first.index, commit_index + 1, "node_{node}, leader {leader}: {}", line.event);
                span.last.index
            }
            _ => commit_index,
        });
        assert!(commit_index >= 61, "node_{node} commits through {commit_index}, leader {leader}");
    }
    Ok(())
}
