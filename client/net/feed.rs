//! Streams live log output from several nodes, using one thread and one connection per node.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::event::Event;
use raft_lab::event::mark::Mark;
use raft_lab::event::{order, paint};
use raft_lab::session::endpoints::next_attempt_timeout;
use raft_lab::session::no_answer::{NoAnswer, Why};
use raft_lab::text::plain;
use raft_lab::types::NodeId;
use raft_lab::wire::client::{Answer, ErrorCode, Request};

use crate::net::connection::Connection;
use crate::net::thread::start_thread;
use crate::terminal::options::DEFAULT_TIMEOUT;
use crate::terminal::output::Failure;

/// How long to wait before the next attempt at a lost node.
pub const RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long a node may be silent before it is connected again: a pulled cable ends no connection.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Lines that arrive within this time are sorted together: a cause and its effect are a few milliseconds apart.
const BATCH_INTERVAL: Duration = Duration::from_millis(30);
/// The most items of one batch, and the longest time to gather them.
pub const MAX_BATCH_LEN: usize = 10_000;
const MAX_BATCH_TIME: Duration = Duration::from_millis(300);

/// What the feed says about a node. With `String` as `L`, the lines are not parsed.
pub enum FeedItem<L = WatchedLine> {
    Line(NodeId, L),
    /// What a node had printed before the feed began, unless the caller gets these lines as [`FeedItem::Line`].
    Backlog(Vec<String>),
    /// The client is connected to it. The lines that the node remembered were sent before this.
    Connected(NodeId),
    /// The client is not connected to it, and why. Lines may be missing until it is found again.
    Disconnected(NodeId, NoAnswer),
    /// The process with this number has ended: both its outputs are closed. Only the program that started the node
    /// knows.
    Exited(NodeId, u32),
}

/// Starts one thread per node, which sends the node's log lines to `sender`. With `send_backlog`, it starts with the older
/// lines that the node has buffered. A thread exits when it sends an item after the receiver was dropped. It sends
/// nothing while its node is unreachable, so it keeps running in that case.
pub fn watch<'a, L: From<String> + Send + 'static>(
    nodes: impl Iterator<Item = (NodeId, &'a str)>,
    send_backlog: bool,
    sender: &SyncSender<FeedItem<L>>,
) -> Result<(), Failure> {
    for (node, address) in nodes {
        let (address, sender) = (address.to_string(), sender.clone());
        start_thread("watch", move || watch_node(node, &address, send_backlog, &sender))?;
    }
    Ok(())
}

/// Like [`watch`], but for one node and in the current thread.
pub fn watch_node(node: NodeId, address: &str, send_backlog: bool, sender: &SyncSender<FeedItem<impl From<String>>>) {
    Watcher::new(node, address, send_backlog, IDLE_TIMEOUT).watch(sender);
}

struct Watcher {
    /// Its number in the user's list, until the node itself says which one it is.
    node: NodeId,
    /// The node that has answered last at this address.
    last_responder: NodeId,
    address: String,
    /// Whether to send the lines that it printed before the connection.
    send_backlog: bool,
    /// The last line that it sent, and when.
    last_line: String,
    last_line_at: Instant,
    idle_timeout: Duration,
    /// How long the last attempt to connect took.
    connect_time: Duration,
    /// What the feed has said about the connection last: `true` for [`FeedItem::Disconnected`], `false` for
    /// [`FeedItem::Connected`].
    is_disconnected: Option<bool>,
}

/// Why the feed of a node stops.
enum StopReason {
    Disconnected(NoAnswer),
    /// Nobody receives its items any more.
    ReceiverDropped,
}

impl From<NoAnswer> for StopReason {
    fn from(error: NoAnswer) -> StopReason {
        StopReason::Disconnected(error)
    }
}

impl Watcher {
    fn new(node: NodeId, address: &str, send_backlog: bool, idle_timeout: Duration) -> Watcher {
        let (address, last_line_at, connect_time) = (address.to_string(), Instant::now(), Duration::ZERO);
        Watcher {
            node,
            last_responder: node,
            address,
            send_backlog,
            last_line: String::new(),
            last_line_at,
            idle_timeout,
            connect_time,
            is_disconnected: None,
        }
    }

    fn watch(&mut self, sender: &SyncSender<FeedItem<impl From<String>>>) {
        loop {
            match self.stream_lines(sender) {
                // It was silent: the next connection shows whether it is lost.
                Ok(()) => {}
                Err(StopReason::Disconnected(error)) => {
                    if self.is_disconnected.replace(true) != Some(true)
                        && sender.send(FeedItem::Disconnected(self.node, error)).is_err()
                    {
                        return;
                    }
                    thread::sleep(RETRY_DELAY);
                }
                Err(StopReason::ReceiverDropped) => return,
            }
        }
    }

    /// Sends the node's lines until it is silent, or an error stops that.
    fn stream_lines(&mut self, sender: &SyncSender<FeedItem<impl From<String>>>) -> Result<(), StopReason> {
        let started_at = Instant::now();
        let subscription = self.subscribe(next_attempt_timeout(self.connect_time).min(DEFAULT_TIMEOUT));
        self.connect_time = started_at.elapsed();
        let (mut connection, response) = subscription?;
        let backlog_len = match response {
            // Docker may give the address to another node while the client connects. So this believes a new name only
            // when it comes twice.
            Answer::Watching { node, .. } if ![self.node, self.last_responder].contains(&node) => {
                self.last_responder = node;
                return Ok(());
            }
            Answer::Watching { node, past } => {
                (self.node, self.last_responder) = (node, node);
                past
            }
            other => return Err(StopReason::Disconnected(other.to_string().into())),
        };
        let mut lines = Vec::new();
        for _ in 0..backlog_len {
            lines.push(
                connection
                    .receive_line(self.idle_timeout.max(connection.request_timeout))?
                    .ok_or(NoAnswer::from(Why::Silent))?
                    .to_string(),
            );
        }
        if !self.send_backlog {
            // After a lost connection the last of these older lines shows which lines are new.
            self.last_line = lines.last().cloned().unwrap_or_default();
            self.send_backlog = true;
            sender.send(FeedItem::Backlog(std::mem::take(&mut lines))).map_err(|_| StopReason::ReceiverDropped)?;
        }
        // If the connection was lost, but the node went on, the first of these lines were sent already.
        let already_sent = lines.iter().rposition(|line| *line == self.last_line).map_or(0, |index| index + 1);
        for line in lines.drain(already_sent..) {
            self.forward_line(line, sender)?;
        }
        if self.is_disconnected.replace(false) != Some(false) {
            sender.send(FeedItem::Connected(self.node)).map_err(|_| StopReason::ReceiverDropped)?;
        }
        // A node without a majority may be silent for minutes. So the time-out grows: it is at least the time since the
        // node's last line.
        while let Some(line) = connection.receive_line(self.idle_timeout.max(self.last_line_at.elapsed()))? {
            self.forward_line(line.to_string(), sender)?;
        }
        Ok(())
    }

    /// Asks for the older lines, and for marks. A node of an older version refuses that and closes the connection: the
    /// second release has no marks, and the first has no older lines either.
    fn subscribe(&mut self, timeout: Duration) -> Result<(Connection, Answer), NoAnswer> {
        let (mut past, mut marks) = (true, true);
        loop {
            let mut connection = Connection::open(&self.address, timeout).map_err(|error| {
                // The node may start only now: then its first lines are new, too.
                (self.send_backlog, self.last_responder) = (true, self.node);
                error.append_address(&self.address)
            })?;
            match connection.request(&Request::Watch { past, marks }, timeout)? {
                Answer::Error { code: ErrorCode::BadRequest, .. } if past => (past, marks) = (marks, false),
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

/// Waits for an item, at most this long, and takes all that follow until a pause. An empty list: none came in time.
/// `None`: all senders are gone.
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
        thread::sleep(BATCH_INTERVAL);
        batch.extend(receiver.try_iter().take(MAX_BATCH_LEN));
        if batch.len() == prev_len {
            break;
        }
    }
    Some(batch)
}

/// One line of a node's log.
pub struct WatchedLine {
    text: String,
    /// `None` if the line is no event that this program knows: the text of a panic, or a line of a newer node.
    event: Option<Arc<Event>>,
}

impl From<String> for WatchedLine {
    fn from(text: String) -> WatchedLine {
        WatchedLine::parse(&text)
    }
}

/// Parses the lines of several nodes, and sorts them so that causes precede their effects.
pub fn parse_sorted<'a>(lines: impl IntoIterator<Item = &'a str>) -> Vec<WatchedLine> {
    let mut lines = lines.into_iter().map(WatchedLine::parse).collect();
    order::sort(&mut lines, WatchedLine::event);
    lines
}

impl WatchedLine {
    /// The line of an event, with its mark or without.
    pub fn new(text: &str, event: Event) -> WatchedLine {
        WatchedLine { text: text.to_string(), event: Some(Arc::new(event)) }
    }

    pub fn parse(text: &str) -> WatchedLine {
        match Mark::strip(text).parse() {
            Ok(event) => WatchedLine::new(text, event),
            Err(_) => WatchedLine { text: plain(text), event: None },
        }
    }

    /// The line as it came, with its mark, and without its end.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn event(&self) -> Option<&Event> {
        self.event.as_deref()
    }

    /// The same for a caller that keeps the event.
    pub fn shared_event(&self) -> Option<&Arc<Event>> {
        self.event.as_ref()
    }

    pub fn is_heartbeat(&self) -> bool {
        self.event.as_ref().is_some_and(|event| event.fact.is_heartbeat())
    }

    pub fn remove_mark(&mut self) {
        self.text.truncate(Mark::strip(&self.text).len());
    }

    /// Appends the line and a line break.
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
            |time| format!("12:00:00.00{time} node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1\n");
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        thread::spawn(move || {
            let mut open_streams = Vec::new();
            for (past, lines, suffix) in [(1, 1..=2, ""), (3, 1..=3, "error busy too many watch\n"), (4, 1..=4, "")] {
                let mut stream = listener.accept().unwrap().0;
                let lines: String = lines.map(heartbeat).collect();
                let text = format!("ok watching node_2 past={past}\n{lines}{suffix}");
                stream.write_all(text.as_bytes()).unwrap();
                // As with a pulled cable, the connection stays open and silent.
                open_streams.push(stream);
            }
            drop(listener);
            thread::sleep(Duration::from_secs(60));
        });
        let (sender, items) = sync_channel::<FeedItem>(10);
        let idle_timeout = Duration::from_millis(100);
        thread::spawn(move || Watcher::new(NodeId(2), &address, false, idle_timeout).watch(&sender));
        let next_item = || match items.recv_timeout(Duration::from_secs(30)).expect("it waits for a silent node") {
            FeedItem::Line(_, line) => line.text()[..12].to_string(),
            FeedItem::Connected(node) => format!("{node} is found"),
            FeedItem::Disconnected(node, error) => format!("{node} is lost: {}", &error[..10]),
            FeedItem::Backlog(lines) => format!("{} earlier", lines.len()),
            FeedItem::Exited(..) => "ended".to_string(),
        };
        let (disconnected, connected) = ("node_2 is lost: ", "node_2 is found");
        assert_eq!(next_item(), "1 earlier");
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
            for node in [3, 1, 2, 2] {
                let mut stream = listener.accept().unwrap().0;
                // If the question is left unread, the answer may be lost.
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
    fn late_starting_node_is_streamed_from_first_line() {
        let (sender, items) = sync_channel::<FeedItem>(10);
        // Nobody listens at port 1.
        let mut watcher = Watcher::new(NodeId(1), "127.0.0.1:1", false, IDLE_TIMEOUT);
        assert!(matches!(watcher.stream_lines(&sender), Err(StopReason::Disconnected(_))));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        watcher.address = listener.local_addr().unwrap().to_string();
        thread::spawn(move || watcher.watch(&sender));
        let next_item = || items.recv_timeout(Duration::from_secs(30)).expect("it is tried again");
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
