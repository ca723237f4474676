//! Finds the cluster if the user has not specified its addresses. There are two places to look:
//!
//! - Docker Compose runs the nodes under the host names `node_1`, `node_2`, and so on.
//! - The command `client cluster` runs them as local processes, on consecutive ports of 127.0.0.1.
//!
//! One reply is enough, because a node's status contains the size of its cluster.

use std::thread;
use std::time::{Duration, Instant};

use raft_lab::session::no_answer::NoAnswerKind;
use raft_lab::settings::cluster::{Cluster, DEFAULT_SIZE};
use raft_lab::types::MAX_CLUSTER_SIZE;

use crate::net::status::{PolledNode, StopEarly, check_all_were_asked, poll_once, statuses_of};
use crate::terminal::container;
use crate::terminal::output::Failure;
use crate::terminal::runner::FIRST_LOCAL_PORT;

/// The timeout for a reply from a guessed address.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two attempts to reach nodes that are still starting.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Returns the addresses of the cluster. `configured` is the Compose cluster that the `CLUSTER_SIZE` variable implies,
/// if it is set. The first case that applies decides:
///
/// 1. This program runs in one of the project's containers, and `configured` is set: the result is `configured`.
/// 2. A Compose node replies: the result is `configured`, or else a Compose cluster of the size that the node reports.
/// 3. Outside a container, no Compose host name resolves: the result is the local cluster, or else an error.
/// 4. No node replies: the result is `configured`, or else a Compose cluster of the default size. This is not an error.
///    With `wait_for_startup`, discovery first retries until `timeout` expires.
pub fn discover_cluster(
    configured: Option<Cluster>,
    timeout: Duration,
    wait_for_startup: bool,
) -> Result<Cluster, Failure> {
    let is_in_container = container::in_project_container();
    let guessed_cluster = match &configured {
        Some(configured) if is_in_container => return Ok(configured.clone()),
        Some(configured) => configured.clone(),
        None => compose_cluster(MAX_CLUSTER_SIZE)?,
    };

    let deadline = Instant::now() + timeout;
    let cluster_size = loop {
        let polled_nodes = poll_once(&guessed_cluster, DISCOVERY_TIMEOUT, StopEarly::OnAnyReply);
        if let Some(status) = statuses_of(&polled_nodes).next() {
            break status.size;
        }
        check_all_were_asked(&polled_nodes)?;

        // If no host name resolves, Compose is not in use. That does not follow in a container, where the names of
        // stopped nodes also fail to resolve.
        if !is_in_container && polled_nodes.iter().all(has_unresolved_name) {
            // There is only one attempt, so its timeout grows with `--timeout`. It gets a tenth, so that a frozen node
            // does not use up the whole timeout.
            let local_timeout = DISCOVERY_TIMEOUT.max(timeout / 10);
            return discover_local(FIRST_LOCAL_PORT, local_timeout);
        }

        let should_retry = wait_for_startup && Instant::now() < deadline;
        if !should_retry {
            break DEFAULT_SIZE;
        }
        thread::sleep(RETRY_INTERVAL);
    };

    match configured {
        Some(configured) => Ok(configured),
        None => compose_cluster(cluster_size),
    }
}

/// Returns the addresses that Docker Compose uses for `size` nodes.
fn compose_cluster(size: u64) -> Result<Cluster, Failure> {
    Cluster::of_size(size).map_err(Failure::Usage)
}

fn has_unresolved_name(polled: &PolledNode) -> bool {
    matches!(&polled.status, Err(error) if error.kind == NoAnswerKind::NoSuchName)
}

/// Discovers a cluster started by `client cluster`, whose node 1 listens on `first_port`. The ports above `first_port`
/// may belong to another cluster, so a reply counts only if node N is on the Nth port.
fn discover_local(first_port: u16, timeout: Duration) -> Result<Cluster, Failure> {
    let guessed_cluster = loopback_cluster(first_port, MAX_CLUSTER_SIZE)?;
    let polled_nodes = poll_once(&guessed_cluster, timeout, StopEarly::OnReplyWithListedId);

    for polled in &polled_nodes {
        let Ok(status) = &polled.status else { continue };
        let is_at_own_port = guessed_cluster.address(status.node) == Some(&polled.address);
        if is_at_own_port {
            return loopback_cluster(first_port, status.size);
        }
    }

    check_all_were_asked(&polled_nodes)?;
    Err(no_cluster_error(first_port))
}

/// Returns the addresses that `client cluster` uses: `size` consecutive ports on 127.0.0.1.
pub fn loopback_cluster(first_port: u16, size: u64) -> Result<Cluster, Failure> {
    let mut addresses = Vec::new();
    for offset in 0..size {
        let port = u64::from(first_port) + offset;
        addresses.push(format!("127.0.0.1:{port}"));
    }

    Cluster::parse_in_order(&addresses.join(",")).map_err(Failure::Usage)
}

fn no_cluster_error(first_port: u16) -> Failure {
    Failure::Failed(format!(
        "no cluster found, so nothing was sent
  node_1: name does not resolve
  127.0.0.1:{first_port}: no node answers
help: with Docker, run `docker compose up`, then `docker exec lab client …`
help: without Docker, if `client cluster` is already running, type `start N` in
      its terminal. Otherwise run `client cluster` in another terminal
help: if the nodes use other ports, list them in --cluster or CLUSTER"
    ))
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;

    const STATUS_REPLY: &str = "status node=node_1 role=leader term=3 leader=node_1 last=7@3 commit=7 applied=7 \
                        leader-commit=7 snapshot=0@0 log-len=7 log-bytes=420 snapshot-bytes=0 keys=1 \
                        peers=node_2:up,node_3:down progress=node_2:8:6,node_3:8:0 heard=0.250 \
                        size=3 uptime=12.3 syncs=4 sent=9\n";

    /// Spawns a server that replies as node 1 of a three-node cluster, and returns its port.
    ///
    /// The port is chosen below the ephemeral range, because discovery also probes the neighbouring ports. macOS and
    /// Windows assign ephemeral ports in sequence, so the neighbours of an ephemeral port could belong to other tests.
    fn spawn_fake_node_1() -> u16 {
        // Ports are 20 apart, and the first depends on the process id, to avoid clashes between concurrent test runs.
        let mut ports = (10_000 + (std::process::id() % 50) as u16 * 20..12_000).step_by(20);
        let listener = ports.find_map(|port| TcpListener::bind(("127.0.0.1", port)).ok()).unwrap();
        let port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                BufReader::new(&stream).read_line(&mut String::new()).unwrap();
                (&stream).write_all(STATUS_REPLY.as_bytes()).unwrap();
            }
        });
        port
    }

    #[test]
    fn local_discovery_requires_node_at_its_own_port() {
        let cluster = discover_local(spawn_fake_node_1(), DISCOVERY_TIMEOUT)
            .unwrap_or_else(|error| panic!("{}", error.message()));
        assert_eq!(cluster.size(), 3);
        // Start discovery one port lower, so that it expects node 2 on the fake node's port. It finds node 1 there, and
        // must ignore the reply.
        let error = discover_local(spawn_fake_node_1() - 1, DISCOVERY_TIMEOUT).unwrap_err();
        assert!(error.message().contains("`client cluster` in another terminal"), "{}", error.message());
    }

    /// A running `client cluster` has no open node port while all its nodes are stopped.
    #[test]
    fn error_without_any_answer_allows_for_stopped_nodes() {
        let error = no_cluster_error(FIRST_LOCAL_PORT);
        for part in ["127.0.0.1:26001: no node answers\n", "is already running, type `start N`"] {
            assert!(error.message().contains(part), "{}", error.message());
        }
    }
}
