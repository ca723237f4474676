//! Streams live log output from several nodes, using one thread and one connection per node.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::event::Event;
use raft_lab::event::mark::Mark;
use raft_lab::event::paint;
use raft_lab::session::endpoints::next_limit;
use raft_lab::session::no_answer::{NoAnswer, Why};
use raft_lab::text::plain;
use raft_lab::types::NodeId;
use raft_lab::wire::client::{Answer, ErrorCode, Request};

use crate::reach::connection::Connection;
use crate::reach::thread::start_thread;
use crate::terminal::options::DEFAULT_TIMEOUT;
use crate::terminal::output::Failure;

/// How long to wait before the next attempt at a lost node.
pub const RETRY: Duration = Duration::from_millis(100);
/// How long a node may be silent before it is connected again: a pulled cable ends no connection.
const SILENCE: Duration = Duration::from_secs(10);
/// Lines that arrive within this time are sorted together: a cause and its effect are a few milliseconds apart.
const GATHER: Duration = Duration::from_millis(30);
/// The most items of one batch, and the longest time to gather them.
pub const BATCH: usize = 10_000;
const LONGEST: Duration = Duration::from_millis(300);

/// What the feed says about a node.
pub enum FeedItem {
    Line(NodeId, WatchedLine),
    /// What a node had printed before the feed began, unless the caller gets these lines as [`FeedItem::Line`].
    Earlier(Vec<String>),
    /// The client is connected to it. The lines that the node remembered were sent before this.
    Found(NodeId),
    /// The client is not connected to it, and why. Lines may be missing until it is found again.
    Lost(NodeId, NoAnswer),
    /// The process with this number has ended: both its outputs are closed. Only the program that started the node
    /// knows.
    Ended(NodeId, u32),
}

/// Starts a thread for each node, which sends its lines to `news`. With `past` it begins with the older lines that the
/// node still has. A thread ends when it sends an item and the receiver is gone. While its node is lost it sends
/// nothing, so it goes on.
pub fn watch<'a>(
    nodes: impl Iterator<Item = (NodeId, &'a str)>,
    past: bool,
    news: &SyncSender<FeedItem>,
) -> Result<(), Failure> {
    for (node, address) in nodes {
        let mut watched = Watched::new(node, address, past, SILENCE);
        let news = news.clone();
        start_thread("watch", move || watched.watch(&news))?;
    }
    Ok(())
}

struct Watched {
    /// Its number in the user's list, until the node itself says which one it is.
    node: NodeId,
    /// The node that has answered last at this address.
    answered: NodeId,
    address: String,
    /// Whether to send the lines that it printed before the connection.
    past: bool,
    /// The last line that it sent, and when.
    last: String,
    heard: Instant,
    silence: Duration,
    /// How long the last attempt to connect took.
    took: Duration,
    /// What the feed has said about the connection last: `true` for [`FeedItem::Lost`], `false` for
    /// [`FeedItem::Found`].
    lost: Option<bool>,
}

/// Why the feed of a node stops.
enum Over {
    Lost(NoAnswer),
    /// Nobody receives its items any more.
    Unread,
}

impl From<NoAnswer> for Over {
    fn from(why: NoAnswer) -> Over {
        Over::Lost(why)
    }
}

impl Watched {
    fn new(node: NodeId, address: &str, past: bool, silence: Duration) -> Watched {
        let (address, heard, took) = (address.to_string(), Instant::now(), Duration::ZERO);
        Watched { node, answered: node, address, past, last: String::new(), heard, silence, took, lost: None }
    }

    fn watch(&mut self, news: &SyncSender<FeedItem>) {
        loop {
            match self.listen(news) {
                // It was silent: the next connection shows whether it is lost.
                Ok(()) => {}
                Err(Over::Lost(why)) => {
                    if self.lost.replace(true) != Some(true) && news.send(FeedItem::Lost(self.node, why)).is_err() {
                        return;
                    }
                    thread::sleep(RETRY);
                }
                Err(Over::Unread) => return,
            }
        }
    }

    /// Sends the node's lines until it is silent, or an error stops that.
    fn listen(&mut self, news: &SyncSender<FeedItem>) -> Result<(), Over> {
        let began = Instant::now();
        let asked = self.ask(next_limit(self.took).min(DEFAULT_TIMEOUT));
        self.took = began.elapsed();
        let (mut connection, answer) = asked?;
        let past = match answer {
            // Docker may give the address to another node while the client connects. So this believes a new name only
            // when it comes twice.
            Answer::Watching { node, .. } if ![self.node, self.answered].contains(&node) => {
                self.answered = node;
                return Ok(());
            }
            Answer::Watching { node, past } => {
                (self.node, self.answered) = (node, node);
                past
            }
            other => return Err(Over::Lost(other.to_string().into())),
        };
        let mut lines = Vec::new();
        for _ in 0..past {
            lines.push(
                connection
                    .receive_line(self.silence.max(connection.patience))?
                    .ok_or(NoAnswer::from(Why::Silent))?
                    .to_string(),
            );
        }
        if !self.past {
            // After a lost connection the last of these older lines shows which lines are new.
            self.last = lines.last().cloned().unwrap_or_default();
            self.past = true;
            news.send(FeedItem::Earlier(std::mem::take(&mut lines))).map_err(|_| Over::Unread)?;
        }
        // If the connection was lost, but the node went on, the first of these lines were sent already.
        let known = lines.iter().rposition(|line| *line == self.last).map_or(0, |at| at + 1);
        for line in lines.drain(known..) {
            self.take(line, news)?;
        }
        if self.lost.replace(false) != Some(false) {
            news.send(FeedItem::Found(self.node)).map_err(|_| Over::Unread)?;
        }
        // A node without a majority may be silent for minutes. So the time-out grows: it is at least the time since the
        // node's last line.
        while let Some(line) = connection.receive_line(self.silence.max(self.heard.elapsed()))? {
            self.take(line.to_string(), news)?;
        }
        Ok(())
    }

    /// Asks for the older lines, and for marks. A node of an older version refuses that and closes the connection: the
    /// second release has no marks, and the first has no older lines either.
    fn ask(&mut self, limit: Duration) -> Result<(Connection, Answer), NoAnswer> {
        let (mut past, mut marks) = (true, true);
        loop {
            let mut connection = Connection::open(&self.address, limit).map_err(|why| {
                // The node may start only now: then its first lines are new, too.
                (self.past, self.answered) = (true, self.node);
                why.then_at(&self.address)
            })?;
            match connection.ask(&Request::Watch { past, marks }, limit)? {
                Answer::Error { code: ErrorCode::BadRequest, .. } if past => (past, marks) = (marks, false),
                answer => return Ok((connection, answer)),
            }
        }
    }

    fn take(&mut self, text: String, news: &SyncSender<FeedItem>) -> Result<(), Over> {
        let line = WatchedLine::read(&text);
        if line.event.is_none()
            && let Ok(refusal @ Answer::Error { .. }) = Answer::decode(&text)
        {
            return Err(Over::Lost(refusal.to_string().into()));
        }
        news.send(FeedItem::Line(self.node, line)).map_err(|_| Over::Unread)?;
        (self.last, self.heard) = (text, Instant::now());
        Ok(())
    }
}

/// Waits for an item, at most this long, and takes all that follow until a pause. An empty list: none came in time.
/// `None`: all senders are gone.
pub fn gather<T>(news: &Receiver<T>, patience: Duration) -> Option<Vec<T>> {
    let first = match news.recv_timeout(patience) {
        Ok(first) => first,
        Err(RecvTimeoutError::Timeout) => return Some(Vec::new()),
        Err(RecvTimeoutError::Disconnected) => return None,
    };
    let (mut batch, began) = (vec![first], Instant::now());
    batch.extend(news.try_iter().take(BATCH));
    while batch.len() < BATCH && began.elapsed() < LONGEST {
        let known = batch.len();
        thread::sleep(GATHER);
        batch.extend(news.try_iter().take(BATCH));
        if batch.len() == known {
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

impl WatchedLine {
    /// The line of an event, with its mark or without.
    pub fn new(text: &str, event: Event) -> WatchedLine {
        WatchedLine { text: text.to_string(), event: Some(Arc::new(event)) }
    }

    pub fn read(text: &str) -> WatchedLine {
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

    /// Appends the line and a line break.
    pub fn push(&self, out: &mut String, colors: bool) {
        match &self.event {
            Some(event) if colors => paint::push_line(out, event, &self.text),
            _ => {
                out.push_str(&self.text);
                out.push('\n');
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
    fn a_silent_node_is_connected_again_and_each_line_comes_once() {
        let beat = |time| format!("12:00:00.00{time} node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1\n");
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        thread::spawn(move || {
            let mut open = Vec::new();
            for (past, lines, end) in [(1, 1..=2, ""), (3, 1..=3, "error busy too many watch\n"), (4, 1..=4, "")] {
                let mut stream = listener.accept().unwrap().0;
                let lines: String = lines.map(beat).collect();
                let text = format!("ok watching node_2 past={past}\n{lines}{end}");
                stream.write_all(text.as_bytes()).unwrap();
                // As with a pulled cable, the connection stays open and silent.
                open.push(stream);
            }
            drop(listener);
            thread::sleep(Duration::from_secs(60));
        });
        let (sender, news) = sync_channel(10);
        let silence = Duration::from_millis(100);
        thread::spawn(move || Watched::new(NodeId(2), &address, false, silence).watch(&sender));
        let next = || match news.recv_timeout(Duration::from_secs(30)).expect("it waits for a silent node") {
            FeedItem::Line(_, line) => line.text()[..12].to_string(),
            FeedItem::Found(node) => format!("{node} is found"),
            FeedItem::Lost(node, why) => format!("{node} is lost: {}", &why[..10]),
            FeedItem::Earlier(lines) => format!("{} earlier", lines.len()),
            FeedItem::Ended(..) => "ended".to_string(),
        };
        let (lost, found) = ("node_2 is lost: ", "node_2 is found");
        assert_eq!(next(), "1 earlier");
        assert_eq!([next(), next(), next()], [found, "12:00:00.002", "12:00:00.003"]);
        assert_eq!([next(), next(), next()], [&format!("{lost}error busy"), "12:00:00.004", found]);
        assert_eq!(next(), format!("{lost}connection"));
    }

    #[test]
    fn another_node_must_say_twice_that_it_is_there() {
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
        let (sender, news) = sync_channel(10);
        thread::spawn(move || Watched::new(NodeId(1), &address, true, SILENCE).watch(&sender));
        let mut lines = news.iter().filter_map(|news| match news {
            FeedItem::Line(_, line) => Some(line.text().to_string()),
            _ => None,
        });
        assert_eq!([lines.next(), lines.next()].map(Option::unwrap), ["of node_1", "of node_2"]);
    }

    #[test]
    fn a_node_that_comes_later_is_shown_from_its_start_on() {
        let (sender, news) = sync_channel(10);
        // Nobody listens at port 1.
        let mut watched = Watched::new(NodeId(1), "127.0.0.1:1", false, SILENCE);
        assert!(matches!(watched.listen(&sender), Err(Over::Lost(_))));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        watched.address = listener.local_addr().unwrap().to_string();
        thread::spawn(move || watched.watch(&sender));
        let next = || news.recv_timeout(Duration::from_secs(30)).expect("it is tried again");
        let mut stream = listener.accept().unwrap().0;
        stream.write_all(b"ok watching node_1 past=1\nits first line\n").unwrap();
        assert!(matches!(next(), FeedItem::Line(_, line) if line.text() == "its first line"));
        assert!(matches!(next(), FeedItem::Found(_)));
    }

    #[test]
    fn what_is_no_event_cannot_move_the_cursor() {
        let mut out = String::new();
        WatchedLine::read("\x1b[2Jhello \"x\"").push(&mut out, true);
        assert_eq!(out, "\\u{1b}[2Jhello \"x\"\n");
    }
}
