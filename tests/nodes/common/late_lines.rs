//! Collects the nodes' output, and waits for lines that are late.
//!
//! A node first *logs* a line, which only queues it. Another thread of the node *prints* it, and a thread of the test
//! reads it. So a line can be late: for example, a test may have the reply to an append, but not yet the COMMIT line.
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
    // The first thread reads each line at once, so that the delay does not block the node's output.
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        for line in BufReader::new(stream).lines().map_while(Result::ok) {
            sender.send((Instant::now() + delay, line)).unwrap();
        }
    });

    // The second thread holds each line back until it is due.
    let lines = lines.clone();
    thread::spawn(move || {
        for (due_at, line) in receiver {
            thread::sleep(due_at.saturating_duration_since(Instant::now()));
            lock_lines(&lines).push(line);
        }
    })
}

impl TestCluster {
    /// Waits until [`TestCluster::log_lines`] has every line that the running nodes have logged so far. The call itself
    /// makes the nodes log nothing.
    ///
    /// It asks each node for its last line, and waits until the same text is printed. The answer has a mark and no
    /// colours, so the nodes must print their lines that way too, as they do by default.
    #[track_caller]
    pub fn flush_log_lines(&self) {
        for node in self.running_nodes() {
            let newest_line =
                self.wait_until(&format!("node {node} sends its recent lines"), || self.newest_line(node));
            self.wait_until_true(&format!("the line {newest_line:?}"), || {
                lock_lines(&self.nodes[node - 1].stdout_lines).contains(&newest_line)
            });
        }
    }

    /// Asks the node for the last line that it has logged. It may not have printed that line yet.
    fn newest_line(&self, node: usize) -> Option<String> {
        // Wait for the node's Raft loop, and discard the reply. The loop answers `status` between two steps, so by then
        // the lines of all earlier steps are logged.
        self.status(node)?;

        // `watch` requests the log lines. The option `past` includes the recent ones, and `marks` adds their marks.
        let mut watcher = self.connect(node).ok()?;
        watcher.send("watch past marks").ok()?;
        let reply = watcher.read_line().ok()?;
        let Ok(Answer::Watching { past: recent_line_count, .. }) = Answer::decode(&reply) else { return None };

        // The recent lines follow the reply. Skip all but the last one.
        let skipped_count = recent_line_count.saturating_sub(1);
        for _ in 0..skipped_count {
            watcher.read_line().ok()?;
        }
        watcher.read_line().ok()
    }
}

#[test]
fn flush_waits_for_the_late_lines_of_all_nodes() {
    let mut cluster = TestCluster::new_stopped(2, &[]);
    // Node 2's lines arrive later than node 1's, so it is not enough to wait for the first node.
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
