//! Serves a client connection: forwards its requests to the raft loop and returns the replies in order.
//!
//! Requests that change data (`Append` and `Write`) are *pipelined*: this thread reads the next line at once, and the
//! raft loop sends the reply itself. The changes that arrive during one disk sync can thus share the next sync. Any
//! other request may depend on earlier changes, so this thread first waits for their replies, and then for its own.
//!
//! A [`Reply`] consists of one or more protocol lines, each of which is an [`Answer`]. A *page* is a reply to a read,
//! which can be large. A client needs a [`Permit`] for it, which limits the number of pages in memory.
//!
//! On malformed input, the client gets one `error` line that states what was expected, and the connection is closed.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::deadline_reader::DeadlineReader;
use super::inbound::{Connection, ReplyChannel};
use super::permits::Permit;
use crate::event::mark::Mark;
use crate::event::paint;
use crate::node::inbox::{Incoming, ReplyTo};
use crate::node::limits::{
    CLIENT_WRITE_TIMEOUT, LINE_TIMEOUT, PAGE_PERMIT_TIMEOUT, PAGE_WRITE_TIMEOUT, REPLY_FLUSH_BYTES, WRITE_POLL_INTERVAL,
};
use crate::node::replies::reply::Reply;
use crate::node::replies::{IDLE_BUFFER_BYTES, ReplyWriter};
use crate::node::sockets::{is_transient, write_with_retry};
use crate::wire::client::{Answer, ErrorCode, PLAIN_REQUESTS, Request, UNFINISHED_LINE};
use crate::wire::lines::{Line, LineError, LineReader, UNFINISHED_LINE_CAUSES};
use crate::wire::linger::linger;
use crate::wire::{cluster_id, socket, timers};

pub struct Client<'a> {
    conn: &'a Connection,
    /// Sends the replies to pipelined requests.
    writer: Arc<ReplyWriter>,
    /// Receives the replies to the other requests from the raft loop.
    reply_channel: ReplyChannel,
    /// Output not yet written to the socket.
    output: String,
    /// Held while a page is being requested and sent.
    permit: Option<Permit>,
}

impl<'a> Client<'a> {
    pub fn new(conn: &'a Connection, writer: Arc<ReplyWriter>) -> Client<'a> {
        Client { conn, writer, reply_channel: ReplyChannel::new(), output: String::new(), permit: None }
    }

    /// Serves the client until the connection closes. Then drains the input (`linger`), so that closing the socket does
    /// not reset the connection and lose the last reply.
    pub fn serve(mut self, reader: &mut LineReader<DeadlineReader>) {
        while self.handle_next_line(reader).is_ok() {}

        let _ = self.writer.wait_until_flushed();
        linger(&self.conn.stream);
    }

    /// Reads and handles one request. Here and below, `Err` means "close the connection", even if nothing went wrong.
    fn handle_next_line(&mut self, reader: &mut LineReader<DeadlineReader>) -> io::Result<()> {
        let result = reader.read();
        self.conn.node.pause_gate.wait_if_paused();

        match result {
            Ok(Line::Complete(line)) => self.dispatch(line),
            Ok(Line::End) => Err(io::ErrorKind::UnexpectedEof.into()),

            // The client has stalled, or has closed the stream, in the middle of a line.
            Err(LineError::Io(error)) if is_transient(&error) => {
                let seconds = LINE_TIMEOUT.as_secs();
                let reason = format!("{UNFINISHED_LINE_CAUSES}: timed out after {seconds} s {UNFINISHED_LINE}");
                self.handle_unfinished_line(reader.buffered(), &reason)
            }
            Err(LineError::Cut) => self.handle_unfinished_line(reader.buffered(), &LineError::Cut.to_string()),

            Err(LineError::Io(error)) => Err(error),
            Err(error) => self.reject(Answer::error(ErrorCode::BadRequest, &error.to_string())),
        }
    }

    /// Handles a line that lacks its newline, as with `echo -n`. Always returns an error, which closes the connection.
    ///
    /// A read-only request is served anyway. Any other line is rejected with `reason`, because it may be truncated and
    /// then have a different meaning.
    fn handle_unfinished_line(&mut self, bytes: &[u8], reason: &str) -> io::Result<()> {
        match str::from_utf8(bytes) {
            Ok(line) if is_read_only(line) => {
                self.dispatch(line)?;
                Err(io::ErrorKind::UnexpectedEof.into())
            }
            _ => self.reject(Answer::error(ErrorCode::BadRequest, reason)),
        }
    }

    /// Serves one line. The *plain* requests `help`, `timers` and `cluster` need no raft loop, and are answered here.
    fn dispatch(&mut self, line: &str) -> io::Result<()> {
        let node = &self.conn.node;
        match line.trim() {
            // Ignore blank lines from interactive users.
            "" => Ok(()),
            "help" => self.reply(&mut Reply::Answer(Answer::Help)),
            timers::REQUEST => self.reply_with_line(timers::response(node.election_timeout)),
            cluster_id::REQUEST => {
                let id = node.cluster_id.get().copied();
                self.reply_with_line(cluster_id::response(id))
            }
            _ => match Request::decode(line) {
                Ok(request) => self.serve_request(request),
                Err(error) => self.reject(Answer::for_invalid_request(line, &error)),
            },
        }
    }

    fn serve_request(&mut self, request: Request) -> io::Result<()> {
        match request {
            Request::Append { .. } | Request::Write { .. } => {
                // Do not wait for the reply. The raft loop sends it through the writer.
                let request_number = self.writer.next_request_number()?;
                let reply = ReplyTo::Writer { writer: self.writer.clone(), request_number };
                self.conn.node.inbox.push(Incoming::Request { request, reply });
                Ok(())
            }
            Request::Watch { past: with_history, marks: with_marks } => self.watch(with_history, with_marks),
            _ => self.call_and_reply(request),
        }
    }

    /// Sends a non-pipelined request to the raft loop and writes the reply.
    fn call_and_reply(&mut self, request: Request) -> io::Result<()> {
        self.writer.wait_until_flushed()?;

        // The reply to a read is a page, which needs a permit. A `local` read is answered without asking a majority.
        if let Request::Get { local, .. } | Request::Keys { local, .. } | Request::Log { local, .. } = request {
            let budgets = &self.conn.budgets;
            let permits = if local { &budgets.local_read_permits } else { &budgets.quorum_read_permits };
            self.permit = permits.acquire(PAGE_PERMIT_TIMEOUT);
            if self.permit.is_none() {
                let text = "too many large reads at the same time; try again later";
                let error = Answer::error(ErrorCode::Busy, text);
                return self.reply(&mut Reply::Answer(error));
            }
        }

        let mut reply = self.conn.call(request, &self.reply_channel)?;
        let result = self.reply(&mut reply);
        // Dropping the permit releases it.
        self.permit = None;

        // Before an injected pause or crash, the raft loop waits for a signal that the reply has been written. Sending
        // fails if the loop has stopped waiting.
        if let Reply::FaultAck(written_tx) = reply {
            let _ = written_tx.send(());
        }
        result
    }

    /// Logs an invalid request and sends the error reply. Always returns an error, which closes the connection.
    fn reject(&mut self, error: Answer) -> io::Result<()> {
        if let Answer::Error { text, .. } = &error {
            self.conn.log_invalid_request(&format!("{text}; connection closed"));
        }

        self.reply(&mut Reply::Answer(error))?;
        Err(io::ErrorKind::InvalidData.into())
    }

    /// Writes a reply after all earlier replies.
    fn reply(&mut self, reply: &mut Reply) -> io::Result<()> {
        self.writer.wait_until_flushed()?;

        let started = Instant::now();
        reply.try_for_each_line::<io::Error>(|line| {
            line.encode(&mut self.output);
            self.output.push('\n');
            if self.output.len() >= REPLY_FLUSH_BYTES {
                self.flush(started)?;
            }
            Ok(())
        })?;
        self.flush(started)?;

        // Release the memory of a large reply, since the client may now stay idle.
        self.output.shrink_to(IDLE_BUFFER_BYTES);
        Ok(())
    }

    /// Writes an encoded line after all earlier replies.
    fn reply_with_line(&mut self, line: String) -> io::Result<()> {
        self.writer.wait_until_flushed()?;
        self.output = line;
        self.flush(Instant::now())
    }

    /// Writes the buffered part of a reply that was started at `started`.
    fn flush(&mut self, started: Instant) -> io::Result<()> {
        let should_retry = |stalled_for| !self.is_too_slow(started, stalled_for);
        write_with_retry(&self.conn.stream, self.output.as_bytes(), should_retry)?;
        self.output.clear();
        Ok(())
    }

    /// Returns whether the client has stopped reading, or reads a page too slowly while others wait for a permit.
    fn is_too_slow(&self, reply_started: Instant, stalled_for: Duration) -> bool {
        if stalled_for >= CLIENT_WRITE_TIMEOUT {
            return true;
        }

        let is_overdue = reply_started.elapsed() > PAGE_WRITE_TIMEOUT;
        is_overdue && self.permit.as_ref().is_some_and(Permit::has_waiters)
    }

    /// Makes the client a *watcher*: streams the node's printed lines until it disconnects or falls too far behind.
    /// `with_history` starts with recent lines, and `with_marks` keeps the checksum tag (the mark) at the end of each
    /// line. Always returns an error, which closes the connection.
    fn watch(&mut self, with_history: bool, with_marks: bool) -> io::Result<()> {
        self.writer.wait_until_flushed()?;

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

        // The log output has dropped this watcher. Allow time to tell it, since the usual write timeout is very short.
        socket::set_write_timeout(&self.conn.stream, WRITE_POLL_INTERVAL);
        let text = "this watcher is too slow and has missed lines, or there are too many watchers";
        self.conn.write_error(ErrorCode::Busy, text);
        Err(io::ErrorKind::ConnectionAborted.into())
    }
}

/// Returns whether `line` is a valid request that changes no state.
fn is_read_only(line: &str) -> bool {
    if PLAIN_REQUESTS.contains(&line) {
        return true;
    }
    Request::decode(line).is_ok_and(|request| !request.is_change())
}

fn strip_marks(text: &str) -> String {
    let mut stripped = String::new();
    for line in text.lines() {
        stripped.push_str(Mark::strip(line));
        stripped.push('\n');
    }
    stripped
}
