//! Serves a client connection: forwards its requests to the raft loop and returns the replies in order.
//!
//! Requests that change data (`Append` and `Write`) are *pipelined*: this thread reads the next line at once, and the
//! raft loop sends the reply itself. The changes that arrive during one disk sync can thus share the next sync. Any
//! other request may depend on earlier changes, so this thread first waits for their replies, and then for its own.
//!
//! On malformed input, the client gets one `error` line that states what was expected, and the connection is closed.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::deadline_reader::DeadlineReader;
use super::inbound::{Connection, ReplyChannel};
use super::permits::Permit;
use crate::event::mark::Mark;
use crate::event::paint;
use crate::node::faults::{self, Rejection};
use crate::node::inbox::{Incoming, ReplyTo};
use crate::node::limits::{
    CLIENT_STALL_TIMEOUT, LINE_TIMEOUT, PAGE_PERMIT_TIMEOUT, PAGE_WRITE_TIMEOUT, REPLY_FLUSH_BYTES,
    SINGLE_WRITE_TIMEOUT,
};
use crate::node::replies::reply::Reply;
use crate::node::replies::{IDLE_BUFFER_BYTES, ReplyWriter};
use crate::node::sockets::{is_transient, write_with_retry};
use crate::requests::WaitLimit;
use crate::wire::client::{Answer, ErrorCode, Request, UNFINISHED_LINE};
use crate::wire::fault::Fault;
use crate::wire::lines::{Line, LineError, LineReader, UNFINISHED_LINE_CAUSES};
use crate::wire::linger::linger;
use crate::wire::slots::Slot;
use crate::wire::socket;

pub struct Client<'a> {
    conn: &'a Connection,
    /// The number of requests that the raft loop has not answered yet. The connection's slot shares it.
    unanswered: Arc<AtomicUsize>,
    /// The raft loop writes the replies to pipelined requests through this. This thread only numbers the requests, and
    /// waits for their replies to be written.
    pipelined_replies: Arc<ReplyWriter>,
    /// Brings the replies to most other requests from the raft loop to this thread.
    reply_channel: ReplyChannel,
    /// The text that this thread is about to write to the socket.
    output: String,
    /// Held during a read. The reply can be large, so only a limited number of clients get a permit at a time.
    read_permit: Option<Permit>,
    /// Set by [`Request::HealOnClose`].
    heals_on_close: bool,
    /// Whether the client's last fault was `heal`. Any fault that is active then is another client's.
    has_healed: bool,
}

/// What to do after a line has been handled.
#[derive(PartialEq)]
enum Next {
    ReadLine,
    Close,
}

impl<'a> Client<'a> {
    pub fn new(conn: &'a Connection, slot: &Slot) -> Client<'a> {
        let unanswered = slot.unanswered.clone();
        let pipelined_replies = ReplyWriter::new(conn.stream.clone(), conn.node.pause_gate.clone(), unanswered.clone());
        let reply_channel = ReplyChannel::new();

        // After an eviction, this thread must exit at once, although its requests stay pending in the raft loop.
        let writer = pipelined_replies.clone();
        let cancel_call = reply_channel.canceller();
        slot.on_eviction(move || {
            writer.close();
            cancel_call();
        });

        Client {
            conn,
            unanswered,
            pipelined_replies,
            reply_channel,
            output: String::new(),
            read_permit: None,
            heals_on_close: false,
            has_healed: false,
        }
    }

    /// Serves the client until the connection must be closed, or fails.
    pub fn serve(mut self, reader: &mut LineReader<DeadlineReader>) {
        while let Ok(next) = self.handle_next_line(reader) {
            if next == Next::Close {
                break;
            }

            // Only a connection with a slot can be evicted, which would heal the node in the middle of a story. The
            // listener's limit on threads still counts this one.
            if self.heals_on_close {
                drop(reader.stream().take_slot());
            }
        }

        if self.heals_on_close && !self.has_healed {
            let _ = self.conn.call(Request::Fault(Fault::Heal), WaitLimit::AnswerTimeout, &self.reply_channel);
        }

        let _ = self.pipelined_replies.wait_until_flushed();
        // Drain the input, because closing a socket with unread input could make the client lose the last reply.
        linger(&self.conn.stream);
    }

    /// Reads and handles one request.
    fn handle_next_line(&mut self, reader: &mut LineReader<DeadlineReader>) -> io::Result<Next> {
        let result = reader.read();
        // An injected `pause` fault may have started during the read. A paused node must not react.
        self.conn.node.pause_gate.wait_if_paused();

        match result {
            // Ignore blank lines from interactive users.
            Ok(Line::Complete(line)) if line.trim().is_empty() => Ok(Next::ReadLine),
            Ok(Line::Complete(line)) => self.serve_request(line),
            Ok(Line::Eof) => Ok(Next::Close),

            // The client has stalled in the middle of a line.
            Err(LineError::Io(error)) if is_transient(&error) => {
                self.reject(Answer::error(ErrorCode::BadRequest, &line_timeout_message()))
            }
            Err(LineError::Io(error)) => Err(error),
            // This includes a last line without its newline. It may be truncated, and then have a different meaning.
            Err(error) => self.reject(Answer::error(ErrorCode::BadRequest, &error.to_string())),
        }
    }

    fn serve_request(&mut self, line: &str) -> io::Result<Next> {
        let request = match Request::decode(line) {
            Ok(request) => request,
            Err(error) => return self.reject(Answer::for_invalid_request(line, &error)),
        };

        match request {
            Request::Append { .. } | Request::Write { .. } => {
                // Do not wait for the reply. The raft loop writes it.
                let request_number = self.pipelined_replies.next_request_number()?;
                let reply_to = ReplyTo::Writer { writer: self.pipelined_replies.clone(), request_number };
                self.conn.node.inbox.push(Incoming::request(request, reply_to));
            }
            Request::Watch { past: with_history, marks: with_marks } => {
                self.watch(with_history, with_marks)?;
                return Ok(Next::Close);
            }
            Request::HealOnClose => match faults::rejection(&self.conn.node, &Fault::Heal) {
                Some(Rejection { code, reason }) => self.write_answer(Answer::error(code, &reason))?,
                None => {
                    self.heals_on_close = true;
                    self.write_answer(Answer::FaultInjected)?;
                }
            },
            Request::Fault(ref fault) => {
                self.has_healed = *fault == Fault::Heal;
                self.call_and_reply(request)?;
            }
            _ => self.call_and_reply(request)?,
        }
        Ok(Next::ReadLine)
    }

    /// Sends a non-pipelined request to the raft loop and writes the reply.
    fn call_and_reply(&mut self, request: Request) -> io::Result<()> {
        self.pipelined_replies.wait_until_flushed()?;

        // A read needs a permit. A `local` read is answered without asking a majority.
        if let Request::Get { local, .. } | Request::Keys { local, .. } | Request::Log { local, .. } = request {
            let budgets = &self.conn.budgets;
            let permits = if local { &budgets.local_read_permits } else { &budgets.quorum_read_permits };
            self.read_permit = permits.acquire(PAGE_PERMIT_TIMEOUT);
            if self.read_permit.is_none() {
                let text = "too many large reads at the same time; try again later";
                let error = Answer::error(ErrorCode::Busy, text);
                return self.write_answer(error);
            }
        }

        self.unanswered.store(1, Ordering::Release);
        let mut reply = self.conn.call(request, WaitLimit::AnswerTimeout, &self.reply_channel)?;
        self.unanswered.store(0, Ordering::Release);

        let result = self.write_reply(&mut reply);
        // Dropping the permit releases it.
        self.read_permit = None;

        // Before an injected pause or crash, the raft loop waits for a signal that the reply has been written. Sending
        // fails if the loop has stopped waiting.
        if let Reply::FaultAck(written_tx) = reply {
            let _ = written_tx.send(());
        }
        result
    }

    /// Logs an invalid request and sends the error reply.
    fn reject(&mut self, error: Answer) -> io::Result<Next> {
        if let Answer::Error { text, .. } = &error {
            self.conn.log_invalid_request(&format!("{text}; connection closed"));
        }

        self.write_answer(error)?;
        Ok(Next::Close)
    }

    /// Writes a one-line reply after all earlier replies.
    fn write_answer(&mut self, answer: Answer) -> io::Result<()> {
        self.write_reply(&mut Reply::Answer(answer))
    }

    /// Writes a reply after all earlier replies. A `Reply::Page` is an iterator over many lines, which this uses up.
    fn write_reply(&mut self, reply: &mut Reply) -> io::Result<()> {
        self.pipelined_replies.wait_until_flushed()?;

        let started = Instant::now();
        match reply {
            Reply::Answer(line) => self.push_line(line, started)?,
            Reply::Page(lines) => {
                for line in lines {
                    self.push_line(&line, started)?;
                }
            }
            // This is the line `ok fault`.
            Reply::FaultAck(_) => self.push_line(&Answer::FaultInjected, started)?,
        }
        self.flush(started)?;

        // Release the memory of a large reply, since the client may now stay idle.
        self.output.shrink_to(IDLE_BUFFER_BYTES);
        Ok(())
    }

    /// Adds one line of a reply to `output`, and writes `output` once it is large enough.
    fn push_line(&mut self, line: &Answer, reply_started: Instant) -> io::Result<()> {
        line.encode(&mut self.output);
        self.output.push('\n');

        if self.output.len() >= REPLY_FLUSH_BYTES {
            self.flush(reply_started)?;
        }
        Ok(())
    }

    /// Writes and clears `output`.
    fn flush(&mut self, reply_started: Instant) -> io::Result<()> {
        let should_retry = |stalled_for| self.should_retry_write(reply_started, stalled_for);
        write_with_retry(&self.conn.stream, self.output.as_bytes(), should_retry)?;
        self.output.clear();
        Ok(())
    }

    /// Decides whether to continue a write that has made no progress for `stalled_for`.
    fn should_retry_write(&self, reply_started: Instant, stalled_for: Duration) -> bool {
        if stalled_for >= CLIENT_STALL_TIMEOUT {
            // The client has stopped reading.
            return false;
        }

        // A client may read slowly, unless it holds a permit that another client is waiting for.
        let is_slow = reply_started.elapsed() > PAGE_WRITE_TIMEOUT;
        let delays_others = is_slow && self.read_permit.as_ref().is_some_and(Permit::has_waiters);
        !delays_others
    }

    /// Makes the client a watcher: streams the node's printed lines until it disconnects or falls too far behind.
    ///
    /// `with_history` starts with recent lines. `with_marks` keeps the mark at the end of each line.
    fn watch(&mut self, with_history: bool, with_marks: bool) -> io::Result<()> {
        self.pipelined_replies.wait_until_flushed()?;

        let node = &self.conn.node;
        let (mut watcher, history_lines) = node.event_log.watch(with_history);
        let first_line = Answer::Watching { node: node.id, past: history_lines };
        first_line.encode(&mut self.output);
        self.output.push('\n');
        self.flush(Instant::now())?;

        let mut lines = Vec::new();
        while watcher.read(&mut lines) {
            let text = str::from_utf8(&lines).map_err(io::Error::other)?;
            self.output = paint::without_colors(text);
            if !with_marks {
                self.output = strip_marks(&self.output);
            }
            self.flush(Instant::now())?;
        }

        // The log output has dropped this watcher. Tell it why. `write_error` gives up at the first timeout.
        socket::set_write_timeout(&self.conn.stream, SINGLE_WRITE_TIMEOUT);
        let text = "this watcher is too slow and has missed lines, or there are too many watchers";
        self.conn.write_error(ErrorCode::Busy, text);
        Ok(())
    }
}

/// Returns the error "the final newline is missing, or the link has stalled: timed out after 10 s waiting for the end
/// of the line".
fn line_timeout_message() -> String {
    let seconds = LINE_TIMEOUT.as_secs();
    format!("{UNFINISHED_LINE_CAUSES}: timed out after {seconds} s {UNFINISHED_LINE}")
}

fn strip_marks(text: &str) -> String {
    let mut stripped = String::new();
    for line in text.lines() {
        stripped.push_str(Mark::strip(line));
        stripped.push('\n');
    }
    stripped
}
