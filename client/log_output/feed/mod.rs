//! Streams live log output from several nodes into one channel, using one thread and one connection per node.
//! `client watch`, `client scenario` and the web page use it.
//!
//! A node first sends its *backlog*, which is its buffer of recent log lines, and then each new line:
//!
//! ```text
//! client: watch past marks
//! node:   ok watching node_2 past=1                                                    (the backlog has one line)
//! node:   11:35:42.569 node_2 t1  LEADER    COMMIT     7@1 "hello" #45sudh             (the backlog)
//! node:   …
//! node:   11:35:42.666 node_2 t1  LEADER    HEARTBEAT  sent to node_1, node_3 #47qhfm  (a new line)
//! ```
//!
//! In the request, `past` asks for the backlog, and `marks` for the line number and checksum that end each line.

mod backlog;
mod batch;
mod line;

use std::sync::mpsc::SyncSender;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use raft_lab::session::endpoints::next_attempt_timeout;
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::types::NodeId;
use raft_lab::wire::client::{Answer, Request};

use crate::net::connection::Connection;
use crate::os::thread::start_thread;
use crate::terminal::options::DEFAULT_TIMEOUT;
use crate::terminal::output::{Failure, pluralize};
use backlog::{count_lines_between, count_old_lines};
pub use batch::{Batch, MAX_BATCH_LEN, receive_batch};
pub use line::{WatchedLine, parse_and_sort_lines};

/// The delay before reconnecting to an unreachable node.
pub const RECONNECT_DELAY: Duration = Duration::from_millis(100);
/// The client reconnects after this period without data from a node. A network failure does not close the connection,
/// so silence is the only sign of it.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A log line or a change of a node's connection state. `L` is the line type: use `String` for unparsed lines.
pub enum FeedItem<L = WatchedLine> {
    /// A line that the node has logged.
    Line(NodeId, L),
    /// The lines that a node logged before the watch began. Sent only with [`BacklogMode::OneItem`].
    Backlog(Vec<String>),
    /// This many lines were lost at a reconnect, because they were no longer in the node's backlog.
    Missed { node: NodeId, count: u64 },
    /// The client has connected to the node. This item is sent after the node's backlog.
    Connected(NodeId),
    /// The client has no connection to the node. Lines may be lost until the client reconnects.
    Disconnected { node: NodeId, error: NoAnswer, lost_at: SystemTime },
    /// The node's process has exited: its standard output and standard error are closed. Sent only for child processes
    /// of this program.
    Exited { node: NodeId, pid: u32 },
}

/// How a node's backlog is sent to the channel.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BacklogMode {
    /// One [`FeedItem::Line`] per line, like new output.
    Lines,
    /// One [`FeedItem::Backlog`] with the lines from before the watch began. This applies only to the first backlog,
    /// and only if no attempt to open a connection has failed before it.
    OneItem,
}

/// Spawns one thread per node, which sends the node's log lines to `sender`.
///
/// A thread exits at its first send after the receiver is dropped. While its node is unreachable, the thread has
/// nothing to send, so it may outlive the receiver.
pub fn watch_nodes<'a, L: From<String> + Send + 'static>(
    nodes: impl Iterator<Item = (NodeId, &'a str)>,
    backlog_as: BacklogMode,
    sender: &SyncSender<FeedItem<L>>,
) -> Result<(), Failure> {
    for (node, address) in nodes {
        let address = address.to_string();
        let sender = sender.clone();
        start_thread("watch", move || watch_node(node, &address, backlog_as, &sender))?;
    }
    Ok(())
}

/// Like [`watch_nodes`], but for one node and in the current thread.
pub fn watch_node<L: From<String>>(
    node: NodeId,
    address: &str,
    backlog_as: BacklogMode,
    sender: &SyncSender<FeedItem<L>>,
) {
    Watcher::new(node, address, backlog_as, IDLE_TIMEOUT).watch(sender);
}

/// Formats the notice for [`FeedItem::Missed`].
pub fn missed_notice(node: NodeId, count: u64) -> String {
    format!("skipped {} from {node} at a reconnect", pluralize(count as usize, "line"))
}

/// Streams the log output of one node, and reconnects whenever the connection is lost.
struct Watcher {
    address: String,
    started_at: Instant,
    idle_timeout: Duration,
    /// How long the last connection attempt took. A slow attempt gives the next one a longer timeout.
    last_connect_duration: Duration,

    /// The node id that the items carry. It starts as the id in the user's address list, which may be wrong.
    node: NodeId,
    /// The unexpected id that was last reported. Docker may have reassigned the address while the client was
    /// connecting, so this id replaces `node` only if the next report repeats it.
    unconfirmed_id: Option<NodeId>,

    /// How to send the next backlog. Only the first can be sent as one item.
    backlog_as: BacklogMode,
    /// The most recent line from the node. After a reconnect, only the backlog lines that follow it are new.
    last_line: String,
    /// A reconnect does not reset this time.
    last_line_at: Instant,
    /// The state that the receiver was last told about, if any. Only changes are sent.
    announced_state: Option<ConnectionState>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ConnectionState {
    Connected,
    Disconnected,
}

/// The reason why streaming from a node has stopped.
enum StopReason {
    /// The node has sent nothing for too long. It may have nothing to log, or the network may have failed.
    Idle,
    /// The node has reported an unexpected id, which a second connection must confirm.
    UnconfirmedId,
    Disconnected(NoAnswer),
    ReceiverDropped,
}

impl From<NoAnswer> for StopReason {
    fn from(error: NoAnswer) -> StopReason {
        StopReason::Disconnected(error)
    }
}

impl Watcher {
    fn new(node: NodeId, address: &str, backlog_as: BacklogMode, idle_timeout: Duration) -> Watcher {
        Watcher {
            node,
            unconfirmed_id: None,
            address: address.to_string(),
            started_at: Instant::now(),
            backlog_as,
            last_line: String::new(),
            last_line_at: Instant::now(),
            idle_timeout,
            last_connect_duration: Duration::ZERO,
            announced_state: None,
        }
    }

    /// Runs until a send fails because the receiver was dropped.
    fn watch<L: From<String>>(&mut self, sender: &SyncSender<FeedItem<L>>) {
        loop {
            let error = match self.stream_lines(sender) {
                // Reconnect immediately, without telling the receiver.
                StopReason::Idle | StopReason::UnconfirmedId => continue,
                StopReason::Disconnected(error) => error,
                StopReason::ReceiverDropped => return,
            };

            if self.announced_state != Some(ConnectionState::Disconnected) {
                self.announced_state = Some(ConnectionState::Disconnected);
                let sent = sender.send(FeedItem::Disconnected { node: self.node, error, lost_at: SystemTime::now() });
                if sent.is_err() {
                    return;
                }
            }
            thread::sleep(RECONNECT_DELAY);
        }
    }

    /// Connects to the node, and forwards its lines until there is a reason to stop.
    fn stream_lines<L: From<String>>(&mut self, sender: &SyncSender<FeedItem<L>>) -> StopReason {
        let mut connection = match self.connect_and_forward_backlog(sender) {
            Ok(connection) => connection,
            Err(reason) => return reason,
        };

        loop {
            if let Err(reason) = self.forward_next_line(&mut connection, sender) {
                return reason;
            }
        }
    }

    fn connect_and_forward_backlog<L: From<String>>(
        &mut self,
        sender: &SyncSender<FeedItem<L>>,
    ) -> Result<Connection, StopReason> {
        let timeout = next_attempt_timeout(self.last_connect_duration).min(DEFAULT_TIMEOUT);
        let started_at = Instant::now();
        let subscription = self.subscribe(timeout);
        self.last_connect_duration = started_at.elapsed();

        let (mut connection, answer) = subscription?;
        let Answer::Watching { node: reported_id, past: backlog_len } = answer else {
            return Err(StopReason::Disconnected(NoAnswer::from(answer.to_string())));
        };
        self.confirm_node_id(reported_id)?;

        let backlog = self.receive_backlog(&mut connection, backlog_len)?;
        self.forward_backlog(backlog, sender)?;

        if self.announced_state != Some(ConnectionState::Connected) {
            self.announced_state = Some(ConnectionState::Connected);
            send_item(sender, FeedItem::Connected(self.node))?;
        }
        Ok(connection)
    }

    /// Connects, and requests the log stream. Returns the connection and the node's answer.
    fn subscribe(&mut self, timeout: Duration) -> Result<(Connection, Answer), NoAnswer> {
        let mut connection = match Connection::open(&self.address, timeout) {
            Ok(connection) => connection,
            Err(error) => {
                // The node may not have started yet. Its whole backlog will then be new output.
                self.backlog_as = BacklogMode::Lines;
                // The next report of this id would not be the second in a row.
                self.unconfirmed_id = None;
                return Err(error.append_address(&self.address));
            }
        };

        let answer = connection.request(&Request::Watch { past: true, marks: true }, timeout)?;
        Ok((connection, answer))
    }

    /// Accepts the id if it is the expected one, or if the previous connection has reported it too.
    fn confirm_node_id(&mut self, reported_id: NodeId) -> Result<(), StopReason> {
        if reported_id == self.node || Some(reported_id) == self.unconfirmed_id {
            self.node = reported_id;
            self.unconfirmed_id = None;
            Ok(())
        } else {
            self.unconfirmed_id = Some(reported_id);
            Err(StopReason::UnconfirmedId)
        }
    }

    fn receive_backlog(&self, connection: &mut Connection, line_count: u64) -> Result<Vec<String>, NoAnswer> {
        // After a slow connection attempt, `request_timeout` can be the longer of the two.
        let timeout = self.idle_timeout.max(connection.request_timeout);
        let mut backlog = Vec::new();
        for _ in 0..line_count {
            let Some(line) = connection.receive_line(timeout)? else {
                return Err(NoAnswer::from(NoAnswerKind::TimedOut));
            };
            backlog.push(line.to_string());
        }
        Ok(backlog)
    }

    fn forward_backlog<L: From<String>>(
        &mut self,
        mut backlog: Vec<String>,
        sender: &SyncSender<FeedItem<L>>,
    ) -> Result<(), StopReason> {
        if self.backlog_as == BacklogMode::OneItem {
            // A paused node answers only when it resumes, and its backlog may then already end with new lines.
            let old_count = count_old_lines(&backlog, SystemTime::now(), self.started_at.elapsed());
            let old_lines: Vec<String> = backlog.drain(..old_count).collect();

            self.last_line = old_lines.last().cloned().unwrap_or_default();
            self.backlog_as = BacklogMode::Lines;
            send_item(sender, FeedItem::Backlog(old_lines))?;
        } else if let Some(last_sent_index) = backlog.iter().rposition(|line| *line == self.last_line) {
            // After a reconnect, the backlog may repeat lines that were already sent.
            backlog.drain(..=last_sent_index);
        } else if let Some(first_line) = backlog.first()
            && let Some(count @ 1..) = count_lines_between(&self.last_line, first_line)
        {
            send_item(sender, FeedItem::Missed { node: self.node, count })?;
        }

        for line in backlog {
            self.forward_line(line, sender)?;
        }
        Ok(())
    }

    fn forward_next_line<L: From<String>>(
        &mut self,
        connection: &mut Connection,
        sender: &SyncSender<FeedItem<L>>,
    ) -> Result<(), StopReason> {
        // A node without a majority may log nothing for minutes. To avoid frequent reconnects, wait as long as the node
        // has already been silent. Successive connections then time out after about 10 s, 10 s, 20 s, 40 s, and so on.
        let timeout = self.idle_timeout.max(self.last_line_at.elapsed());
        let Some(line) = connection.receive_line(timeout)? else { return Err(StopReason::Idle) };
        self.forward_line(line.to_string(), sender)
    }

    fn forward_line<L: From<String>>(
        &mut self,
        text: String,
        sender: &SyncSender<FeedItem<L>>,
    ) -> Result<(), StopReason> {
        // The node may end the stream with an error reply in place of a log line.
        if text.starts_with("error ")
            && let Ok(error_reply @ Answer::Error { .. }) = Answer::decode(&text)
        {
            return Err(StopReason::Disconnected(NoAnswer::from(error_reply.to_string())));
        }

        self.last_line.clone_from(&text);
        self.last_line_at = Instant::now();
        send_item(sender, FeedItem::Line(self.node, L::from(text)))
    }
}

fn send_item<L>(sender: &SyncSender<FeedItem<L>>, item: FeedItem<L>) -> Result<(), StopReason> {
    sender.send(item).map_err(|_| StopReason::ReceiverDropped)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::sync::mpsc::sync_channel;

    use super::*;

    #[test]
    fn reconnects_to_silent_node_without_repeating_lines() {
        let heartbeat =
            |millis| format!("12:00:00.00{millis} node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1\n");
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        thread::spawn(move || {
            let mut open_streams = Vec::new();
            // One tuple per connection: the backlog length, the heartbeats' timestamps in ms, and a final error line.
            for (backlog_len, heartbeat_millis, error_line) in
                [(1, 1..=2, ""), (3, 1..=3, "error busy too many watch\n"), (4, 1..=4, "")]
            {
                let mut stream = listener.accept().unwrap().0;
                let lines: String = heartbeat_millis.map(heartbeat).collect();
                let text = format!("ok watching node_2 past={backlog_len}\n{lines}{error_line}");
                stream.write_all(text.as_bytes()).unwrap();
                // Simulate a network failure: the connection stays open, but no more data arrives.
                open_streams.push(stream);
            }
            drop(listener);
            thread::sleep(Duration::from_mins(1));
        });
        let (sender, items) = sync_channel::<FeedItem>(10);
        let idle_timeout = Duration::from_millis(100);
        thread::spawn(move || Watcher::new(NodeId(2), &address, BacklogMode::OneItem, idle_timeout).watch(&sender));
        let next_item = || match items
            .recv_timeout(Duration::from_secs(30))
            .expect("the watcher must reconnect to a silent node")
        {
            // Keep only the timestamp.
            FeedItem::Line(_, line) => line.text()[..12].to_string(),
            FeedItem::Connected(node) => format!("{node} connected"),
            FeedItem::Disconnected { node, error, .. } => format!("{node} disconnected: {}", &error[..10]),
            FeedItem::Backlog(lines) => format!("backlog of {}", lines.len()),
            FeedItem::Missed { count, .. } => format!("missed {count}"),
            FeedItem::Exited { .. } => "exited".to_string(),
        };
        let (disconnected, connected) = ("node_2 disconnected: ", "node_2 connected");
        assert_eq!(next_item(), "backlog of 1");
        assert_eq!([next_item(), next_item(), next_item()], [connected, "12:00:00.002", "12:00:00.003"]);
        assert_eq!(
            [next_item(), next_item(), next_item()],
            [&format!("{disconnected}error busy"), "12:00:00.004", connected]
        );
        assert_eq!(next_item(), format!("{disconnected}connection"));
    }

    #[test]
    fn node_id_changes_only_if_reported_twice() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        thread::spawn(move || {
            // The node id that each successive connection reports.
            for node in [3, 1, 2, 2] {
                let mut stream = listener.accept().unwrap().0;
                // Read the request first. Closing a socket with unread data resets the connection, which may discard
                // the reply.
                BufReader::new(&stream).read_line(&mut String::new()).unwrap();
                stream.write_all(format!("ok watching node_{node} past=1\nof node_{node}\n").as_bytes()).unwrap();
            }
        });
        let (sender, items) = sync_channel::<FeedItem>(10);
        thread::spawn(move || Watcher::new(NodeId(1), &address, BacklogMode::Lines, IDLE_TIMEOUT).watch(&sender));
        let mut lines = items.iter().filter_map(|item| match item {
            FeedItem::Line(_, line) => Some(line.text().to_string()),
            _ => None,
        });
        assert_eq!([lines.next(), lines.next()].map(Option::unwrap), ["of node_1", "of node_2"]);
    }

    #[test]
    fn watcher_sends_all_lines_of_node_that_starts_late() {
        let (sender, items) = sync_channel::<FeedItem>(10);
        // Nothing listens on port 1.
        let mut watcher = Watcher::new(NodeId(1), "127.0.0.1:1", BacklogMode::OneItem, IDLE_TIMEOUT);
        assert!(matches!(watcher.stream_lines(&sender), StopReason::Disconnected(_)));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        watcher.address = listener.local_addr().unwrap().to_string();
        thread::spawn(move || watcher.watch(&sender));
        let next_item = || items.recv_timeout(Duration::from_secs(30)).expect("the watcher must retry the connection");
        let mut stream = listener.accept().unwrap().0;
        stream.write_all(b"ok watching node_1 past=1\nits first line\n").unwrap();
        assert!(matches!(next_item(), FeedItem::Line(_, line) if line.text() == "its first line"));
        assert!(matches!(next_item(), FeedItem::Connected(_)));
    }
}
