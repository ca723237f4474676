//! Collects the nodes' output, and waits for lines that are late.
//!
//! A node prints its log lines in a separate thread, and the test reads them in another. So a test can get a reply, or
//! a later line of another node, before it has the line that caused it.
//!
//! - To check that a line is printed, call [`TestCluster::wait_for_log_lines`].
//! - Before counting lines, or checking that one is absent, call [`TestCluster::flush_log_lines`].
//!
//! The environment variable `LINE_DELAY_MS` delays every line, which exposes a test that does not wait.

use std::io::{BufRead, BufReader, Read};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use raft_lab::wire::client::Answer;

use super::{TestCluster, lock_lines};

pub fn line_delay_from_env() -> Duration {
    let Ok(millis) = std::env::var("LINE_DELAY_MS") else { return Duration::ZERO };
    Duration::from_millis(millis.parse().expect("LINE_DELAY_MS must be a whole number"))
}

/// Appends each line of `stream` to `lines`, `delay` after reading it. The returned thread ends after the last line.
pub fn collect_lines(
    stream: impl Read + Send + 'static,
    lines: &Arc<Mutex<Vec<String>>>,
    delay: Duration,
) -> JoinHandle<()> {
    // Read in a separate thread, so that the delay does not block the node's output.
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        for line in BufReader::new(stream).lines().map_while(Result::ok) {
            sender.send((Instant::now() + delay, line)).unwrap();
        }
    });

    let lines = lines.clone();
    thread::spawn(move || {
        for (due_at, line) in receiver {
            thread::sleep(due_at.saturating_duration_since(Instant::now()));
            lock_lines(&lines).push(line);
        }
    })
}

impl TestCluster {
    /// Waits until [`TestCluster::log_lines`] has every line that the running nodes have logged so far. It sends
    /// requests that log nothing. The nodes must print marks (a line number and a checksum on each line) and no
    /// colours, as they do by default.
    #[track_caller]
    pub fn flush_log_lines(&self) {
        for node in self.running_nodes() {
            let newest_line =
                self.wait_until(&format!("node {node} sends its recent lines"), || self.newest_line(node));
            self.wait_until(&format!("the line {newest_line:?}"), || {
                lock_lines(&self.nodes[node - 1].stdout_lines).iter().rposition(|line| *line == newest_line)
            });
        }
    }

    /// Asks the node for the last line that it has logged. It may not have printed that line yet.
    fn newest_line(&self, node: usize) -> Option<String> {
        // The raft loop answers `status` between two steps, so it has then logged the lines of all earlier steps.
        self.status(node)?;

        // The reply announces the number of past lines, and the lines follow. Skip all but the last one.
        let mut watcher = self.connect(node).ok()?;
        watcher.send("watch past marks").ok()?;
        let Ok(Answer::Watching { past, .. }) = Answer::decode(&watcher.read_line().ok()?) else { return None };
        for _ in 1..past {
            watcher.read_line().ok()?;
        }
        watcher.read_line().ok()
    }
}

#[test]
fn flush_waits_for_the_late_lines_of_all_nodes() {
    let mut cluster = TestCluster::new_stopped(2, &[]);
    for node in [1, 2] {
        cluster.line_delay = Duration::from_millis(300 * node as u64);
        cluster.start_node(node);
    }
    cluster.append("поздно");
    cluster.wait_for_equal_logs();

    cluster.flush_log_lines();
    for node in [1, 2] {
        let commits = cluster.log_lines_with(node, " COMMIT ");
        assert!(commits.iter().any(|line| line.contains("поздно")), "node {node}: {commits:?}");
    }
}
