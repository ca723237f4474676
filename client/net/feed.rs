//! Streams live log output from several nodes, using one thread and one connection per node.
//!
//! A node's *backlog* is its buffer of recent log lines, which it sends at the start of each connection. A *mark* is
//! the line number and checksum at the end of a log line.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use raft_lab::event::Event;
use raft_lab::event::mark::Mark;
use raft_lab::event::{order, paint};
use raft_lab::session::endpoints::next_attempt_timeout;
use raft_lab::session::no_answer::{NoAnswer, NoAnswerKind};
use raft_lab::text::plain;
use raft_lab::types::NodeId;
use raft_lab::wire::client::{Answer, ErrorCode, Request};

use crate::net::connection::Connection;
use crate::net::thread::start_thread;
use crate::terminal::options::DEFAULT_TIMEOUT;
use crate::terminal::output::Failure;

/// The delay before reconnecting to an unreachable node.
pub const RECONNECT_DELAY: Duration = Duration::from_millis(100);
/// The client reconnects after this period without data from a node. A network failure does not close the connection,
/// so silence is the only sign of it.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// A batch ends after this period without a new item. Related lines from different nodes arrive a few milliseconds
/// apart. Waiting keeps them in one batch, so that the caller can sort them.
const BATCH_QUIET_PERIOD: Duration = Duration::from_millis(30);
/// A batch also ends once it reaches this length, or after [`MAX_BATCH_TIME`].
pub const MAX_BATCH_LEN: usize = 10_000;
const MAX_BATCH_TIME: Duration = Duration::from_millis(300);

/// A log line or a change of a node's connection state. `L` is the line type: use `String` for unparsed lines.
pub enum FeedItem<L = WatchedLine> {
    Line(NodeId, L),
    /// The lines that a node logged before the first connection. If [`watch_nodes`] is called with `backlog_as_lines`,
    /// they are sent as [`FeedItem::Line`] items instead.
    Backlog(Vec<String>),
    /// The client has connected to the node. This item is sent after the node's backlog.
    Connected(NodeId),
    /// The client has no connection to the node. Contains the error and its time. Lines may be lost until the client
    /// reconnects.
    Disconnected(NodeId, NoAnswer, SystemTime),
    /// The node's process has exited: its standard output and standard error are closed. Contains the process id. Sent
    /// only for child processes of this program.
    Exited(NodeId, u32),
}

/// Spawns one thread per node, which sends the node's log lines to `sender`. With `backlog_as_lines`, the backlog is
/// sent line by line, like new output. Otherwise it is sent as one [`FeedItem::Backlog`].
///
/// A thread exits at its first send after the receiver is dropped. While its node is unreachable, the thread has
/// nothing to send, so it may outlive the receiver.
pub fn watch_nodes<'a, L: From<String> + Send + 'static>(
    nodes: impl Iterator<Item = (NodeId, &'a str)>,
    backlog_as_lines: bool,
    sender: &SyncSender<FeedItem<L>>,
) -> Result<(), Failure> {
    for (node, address) in nodes {
        let (address, sender) = (address.to_string(), sender.clone());
        start_thread("watch", move || watch_node(node, &address, backlog_as_lines, &sender))?;
    }
    Ok(())
}

/// Like [`watch_nodes`], but for one node and in the current thread.
pub fn watch_node(
    node: NodeId,
    address: &str,
    backlog_as_lines: bool,
    sender: &SyncSender<FeedItem<impl From<String>>>,
) {
    Watcher::new(node, address, backlog_as_lines, IDLE_TIMEOUT).watch(sender);
}

struct Watcher {
    /// The accepted node id. It starts as the id in the user's address list, and changes only if two connections in a
    /// row report the same new id.
    node: NodeId,
    /// The node id in the most recent reply from this address.
    last_reported_id: NodeId,
    address: String,
    /// Whether to send the backlog as [`FeedItem::Line`] items instead of one [`FeedItem::Backlog`].
    backlog_as_lines: bool,
    /// The most recent line from the node. After a reconnect, only the backlog lines that follow it are new.
    last_line: String,
    last_line_at: Instant,
    idle_timeout: Duration,
    /// How long the last connection attempt took. The next attempt's timeout is based on it.
    last_connect_duration: Duration,
    /// Whether the last state sent to the receiver was [`FeedItem::Connected`]. `None` if no state has been sent.
    last_sent_connected: Option<bool>,
}

/// The reason why streaming from a node has stopped.
enum StopReason {
    Disconnected(NoAnswer),
    ReceiverDropped,
}

impl From<NoAnswer> for StopReason {
    fn from(error: NoAnswer) -> StopReason {
        StopReason::Disconnected(error)
    }
}

impl Watcher {
    fn new(node: NodeId, address: &str, backlog_as_lines: bool, idle_timeout: Duration) -> Watcher {
        let (address, last_line_at, last_connect_duration) = (address.to_string(), Instant::now(), Duration::ZERO);
        Watcher {
            node,
            last_reported_id: node,
            address,
            backlog_as_lines,
            last_line: String::new(),
            last_line_at,
            idle_timeout,
            last_connect_duration,
            last_sent_connected: None,
        }
    }

    fn watch(&mut self, sender: &SyncSender<FeedItem<impl From<String>>>) {
        loop {
            match self.stream_lines(sender) {
                // The connection was idle, or the node id has changed. Reconnect immediately.
                Ok(()) => {}
                Err(StopReason::Disconnected(error)) => {
                    if self.last_sent_connected.replace(false) != Some(false)
                        && sender.send(FeedItem::Disconnected(self.node, error, SystemTime::now())).is_err()
                    {
                        return;
                    }
                    thread::sleep(RECONNECT_DELAY);
                }
                Err(StopReason::ReceiverDropped) => return,
            }
        }
    }

    /// Connects to the node, and forwards its lines until the connection is idle for too long or an error occurs.
    fn stream_lines(&mut self, sender: &SyncSender<FeedItem<impl From<String>>>) -> Result<(), StopReason> {
        let started_at = Instant::now();
        let subscription = self.subscribe(next_attempt_timeout(self.last_connect_duration).min(DEFAULT_TIMEOUT));
        self.last_connect_duration = started_at.elapsed();
        let (mut connection, response) = subscription?;
        let backlog_len = match response {
            // The reply has an unexpected node id. Docker may have reassigned the address while the client was
            // connecting, so reconnect. The new id is accepted if the next connection reports it too.
            Answer::Watching { node, .. } if ![self.node, self.last_reported_id].contains(&node) => {
                self.last_reported_id = node;
                return Ok(());
            }
            Answer::Watching { node, past } => {
                (self.node, self.last_reported_id) = (node, node);
                past
            }
            other => return Err(StopReason::Disconnected(other.to_string().into())),
        };
        let mut lines = Vec::new();
        for _ in 0..backlog_len {
            lines.push(
                connection
                    .receive_line(self.idle_timeout.max(connection.request_timeout))?
                    .ok_or(NoAnswer::from(NoAnswerKind::Silent))?
                    .to_string(),
            );
        }
        if !self.backlog_as_lines {
            // Remember where the backlog ends, so that a reconnect does not send it again.
            self.last_line = lines.last().cloned().unwrap_or_default();
            self.backlog_as_lines = true;
            sender.send(FeedItem::Backlog(std::mem::take(&mut lines))).map_err(|_| StopReason::ReceiverDropped)?;
        }
        // After a reconnect, the backlog may repeat lines that were already sent. Skip them.
        let already_sent_count = lines.iter().rposition(|line| *line == self.last_line).map_or(0, |index| index + 1);
        for line in lines.drain(already_sent_count..) {
            self.forward_line(line, sender)?;
        }
        if self.last_sent_connected.replace(true) != Some(true) {
            sender.send(FeedItem::Connected(self.node)).map_err(|_| StopReason::ReceiverDropped)?;
        }
        // A node without a majority may log nothing for minutes. To avoid frequent reconnects, extend the idle timeout
        // to the time since the last line.
        while let Some(line) = connection.receive_line(self.idle_timeout.max(self.last_line_at.elapsed()))? {
            self.forward_line(line.to_string(), sender)?;
        }
        Ok(())
    }

    /// Connects, and requests the log stream. The option `past` requests the backlog. The option `marks` requests a
    /// line number and a checksum at the end of each line.
    ///
    /// An older node rejects unknown options and closes the connection, so this function retries with fewer options.
    /// Nodes of raft-lab's first release support neither option, and those of its second release support only `past`.
    fn subscribe(&mut self, timeout: Duration) -> Result<(Connection, Answer), NoAnswer> {
        let (mut past, mut marks) = (true, true);
        loop {
            let mut connection = Connection::open(&self.address, timeout).map_err(|error| {
                // The node may not have started yet. Its whole backlog will then be new output, so send it line by
                // line.
                (self.backlog_as_lines, self.last_reported_id) = (true, self.node);
                error.append_address(&self.address)
            })?;
            match connection.request(&Request::Watch { past, marks }, timeout)? {
                Answer::Error { code: ErrorCode::BadRequest, .. } if marks => marks = false,
                Answer::Error { code: ErrorCode::BadRequest, .. } if past => past = false,
                response => return Ok((connection, response)),
            }
        }
    }

    fn forward_line(
        &mut self,
        text: String,
        sender: &SyncSender<FeedItem<impl From<String>>>,
    ) -> Result<(), StopReason> {
        if text.starts_with("error ")
            && let Ok(error_reply @ Answer::Error { .. }) = Answer::decode(&text)
        {
            return Err(StopReason::Disconnected(error_reply.to_string().into()));
        }
        self.last_line.clone_from(&text);
        self.last_line_at = Instant::now();
        sender.send(FeedItem::Line(self.node, text.into())).map_err(|_| StopReason::ReceiverDropped)
    }
}

/// Waits up to `timeout` for an item, and then collects items until there is a pause. Returns an empty batch on
/// timeout, and `None` if all senders were dropped.
pub fn receive_batch<T>(receiver: &Receiver<T>, timeout: Duration) -> Option<Vec<T>> {
    let first = match receiver.recv_timeout(timeout) {
        Ok(first) => first,
        Err(RecvTimeoutError::Timeout) => return Some(Vec::new()),
        Err(RecvTimeoutError::Disconnected) => return None,
    };
    let (mut batch, started_at) = (vec![first], Instant::now());
    batch.extend(receiver.try_iter().take(MAX_BATCH_LEN));
    while batch.len() < MAX_BATCH_LEN && started_at.elapsed() < MAX_BATCH_TIME {
        let prev_len = batch.len();
        thread::sleep(BATCH_QUIET_PERIOD);
        batch.extend(receiver.try_iter().take(MAX_BATCH_LEN));
        if batch.len() == prev_len {
            break;
        }
    }
    Some(batch)
}

/// One line of a node's log output, and the event parsed from it.
pub struct WatchedLine {
    text: String,
    /// `None` if the line cannot be parsed, such as a panic message or a line from a newer version of the node.
    event: Option<Arc<Event>>,
}

impl From<String> for WatchedLine {
    fn from(text: String) -> WatchedLine {
        WatchedLine::parse(&text)
    }
}

impl AsRef<str> for WatchedLine {
    fn as_ref(&self) -> &str {
        &self.text
    }
}

/// Parses the lines of several nodes, and sorts them so that causes precede their effects.
pub fn parse_and_sort_lines<'a>(lines: impl IntoIterator<Item = &'a str>) -> Vec<WatchedLine> {
    let mut lines = lines.into_iter().map(WatchedLine::parse).collect();
    order::sort(&mut lines, WatchedLine::event);
    lines
}

impl WatchedLine {
    /// Creates a line from an already parsed event. `text` may include the mark.
    pub fn new(text: &str, event: Event) -> WatchedLine {
        WatchedLine { text: text.to_string(), event: Some(Arc::new(event)) }
    }

    pub fn parse(text: &str) -> WatchedLine {
        match Mark::strip(text).parse() {
            Ok(event) => WatchedLine::new(text, event),
            Err(_) => WatchedLine { text: plain(text), event: None },
        }
    }

    /// Returns the text of the line, including its mark but not its newline.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn event(&self) -> Option<&Event> {
        self.event.as_deref()
    }

    /// Like [`WatchedLine::event`], but returns the `Arc`, so that the caller can keep the event.
    pub fn shared_event(&self) -> Option<&Arc<Event>> {
        self.event.as_ref()
    }

    pub fn is_heartbeat(&self) -> bool {
        self.event.as_ref().is_some_and(|event| event.fact.is_heartbeat())
    }

    pub fn remove_mark(&mut self) {
        self.text.truncate(Mark::strip(&self.text).len());
    }

    /// Appends the line and a newline to `output`.
    pub fn write_to(&self, output: &mut String, colors: bool) {
        match &self.event {
            Some(event) if colors => paint::push_line(output, event, &self.text),
            _ => {
                output.push_str(&self.text);
                output.push('\n');
            }
        }
    }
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
            thread::sleep(Duration::from_secs(60));
        });
        let (sender, items) = sync_channel::<FeedItem>(10);
        let idle_timeout = Duration::from_millis(100);
        thread::spawn(move || Watcher::new(NodeId(2), &address, false, idle_timeout).watch(&sender));
        let next_item = || match items
            .recv_timeout(Duration::from_secs(30))
            .expect("the watcher must reconnect to a silent node")
        {
            // Keep only the timestamp.
            FeedItem::Line(_, line) => line.text()[..12].to_string(),
            FeedItem::Connected(node) => format!("{node} connected"),
            FeedItem::Disconnected(node, error, _) => format!("{node} disconnected: {}", &error[..10]),
            FeedItem::Backlog(lines) => format!("backlog of {}", lines.len()),
            FeedItem::Exited(..) => "exited".to_string(),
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
        thread::spawn(move || Watcher::new(NodeId(1), &address, true, IDLE_TIMEOUT).watch(&sender));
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
        let mut watcher = Watcher::new(NodeId(1), "127.0.0.1:1", false, IDLE_TIMEOUT);
        assert!(matches!(watcher.stream_lines(&sender), Err(StopReason::Disconnected(_))));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        watcher.address = listener.local_addr().unwrap().to_string();
        thread::spawn(move || watcher.watch(&sender));
        let next_item = || items.recv_timeout(Duration::from_secs(30)).expect("the watcher must retry the connection");
        let mut stream = listener.accept().unwrap().0;
        stream.write_all(b"ok watching node_1 past=1\nits first line\n").unwrap();
        assert!(matches!(next_item(), FeedItem::Line(_, line) if line.text() == "its first line"));
        assert!(matches!(next_item(), FeedItem::Connected(_)));
    }

    #[test]
    fn unparsed_line_is_escaped() {
        let mut output = String::new();
        WatchedLine::parse("\x1b[2Jhello \"x\"").write_to(&mut output, true);
        assert_eq!(output, "\\u{1b}[2Jhello \"x\"\n");
    }
}
