//! Serves a client connection: forwards its requests to the raft loop and returns the replies in order.
//!
//! Write requests are pipelined. The raft loop sends their replies itself while this thread reads the next line, so the
//! writes that arrive during one disk sync can share the next sync. Any other request may depend on earlier writes.
//! This thread therefore waits for their replies, and then serves that request synchronously.
//!
//! A [`Reply`] consists of one or more protocol lines, each of which is an [`Answer`]. A *page* is a reply to a read,
//! which can be large. A client needs a [`Permit`] for it, which limits the number of pages in memory.
//!
//! On malformed input, the client gets one `error` line that states what was expected, and the connection is closed.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use super::deadline_reader::DeadlineReader;
use super::inbound::{Connection, ReplyChannel};
use super::permits::Permit;
use crate::event::mark::Mark;
use crate::event::paint;
use crate::node::inbox::{Incoming, ReplyTo};
use crate::node::limits::{
    CLIENT_WRITE_TIMEOUT, LINE_TIMEOUT, PAGE_PERMIT_TIMEOUT, PAGE_WRITE_TIMEOUT, REPLY_FLUSH_BYTES, WRITE_POLL_INTERVAL,
};
use crate::node::replies::ReplyWriter;
use crate::node::replies::reply::Reply;
use crate::node::sockets::{is_transient, write_with_retry};
use crate::wire::client::{Answer, ErrorCode, PLAIN_REQUESTS, Request, UNFINISHED_LINE};
use crate::wire::lines::{Line, LineError, LineReader, UNFINISHED_LINE_CAUSES};
use crate::wire::linger::linger;
use crate::wire::{cluster_id, socket, timers};

pub struct Client<'a> {
    conn: &'a Connection,
    /// Sends the replies to write requests.
    writer: Arc<ReplyWriter>,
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

    /// Reads and handles one request. An error closes the connection.
    fn handle_next_line(&mut self, reader: &mut LineReader<DeadlineReader>) -> io::Result<()> {
        let line = reader.read();
        self.conn.node.pause_gate.wait_if_paused();
        let reason = match line {
            Ok(Line::Complete(line)) => return self.dispatch(line),
            Ok(Line::End) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Err(LineError::Io(error)) if !is_transient(&error) => return Err(error),
            Err(LineError::Io(_)) => {
                format!("{UNFINISHED_LINE_CAUSES}: timed out after {} s {UNFINISHED_LINE}", LINE_TIMEOUT.as_secs())
            }
            // The stream ended in the middle of a line.
            Err(error @ LineError::Cut) => error.to_string(),
            Err(error) => return self.reject(Answer::error(ErrorCode::BadRequest, &error.to_string())),
        };
        // The line lacks its newline, as with `echo -n`. Serve a read-only request anyway. Reject a request that
        // changes state, because the line may be truncated and then have a different meaning.
        let is_read_only = |line: &&str| {
            PLAIN_REQUESTS.contains(line) || Request::decode(line).is_ok_and(|request| !request.is_change())
        };
        match str::from_utf8(reader.buffered()).ok().filter(is_read_only) {
            Some(line) => self.dispatch(line).and(Err(io::ErrorKind::UnexpectedEof.into())),
            None => self.reject(Answer::error(ErrorCode::BadRequest, &reason)),
        }
    }

    fn dispatch(&mut self, line: &str) -> io::Result<()> {
        match line.trim() {
            // Ignore blank lines from interactive users.
            "" => return Ok(()),
            "help" => return self.reply(&mut Answer::Help.into()),
            timers::REQUEST => return self.reply_with_line(timers::response(self.conn.node.election_timeout)),
            cluster_id::REQUEST => {
                return self.reply_with_line(cluster_id::response(self.conn.node.cluster_id.get().copied()));
            }
            _ => {}
        }
        match Request::decode(line) {
            Ok(request @ (Request::Append { .. } | Request::Write { .. })) => {
                let reply = ReplyTo::Writer(self.writer.next_request_number()?, self.writer.clone());
                self.conn.node.inbox.push(Incoming::Request { request, reply });
                Ok(())
            }
            Ok(Request::Watch { past: with_history, marks }) => self.watch(with_history, marks),
            Ok(query) => self.call_and_reply(query),
            Err(error) => self.reject(Answer::for_invalid_request(line, &error)),
        }
    }

    /// Sends a non-pipelined request to the raft loop and writes the reply.
    fn call_and_reply(&mut self, request: Request) -> io::Result<()> {
        self.writer.wait_until_flushed()?;
        let budgets = &self.conn.budgets;
        if let Request::Get { local, .. } | Request::Keys { local, .. } | Request::Log { local, .. } = request {
            let permits = if local { &budgets.local_read_permits } else { &budgets.quorum_read_permits };
            self.permit = permits.acquire(PAGE_PERMIT_TIMEOUT);
            if self.permit.is_none() {
                let text = "too many large reads at the same time; try again later";
                return self.reply(&mut Answer::error(ErrorCode::Busy, text).into());
            }
        }
        let mut reply = self.conn.call(request, &self.reply_channel)?;
        let result = self.reply(&mut reply);
        self.permit = None;
        if let Reply::FaultAck(written_tx) = reply {
            // The raft loop waits for this signal before it pauses or crashes the node, but may have timed out already.
            let _ = written_tx.send(());
        }
        result
    }

    /// Logs an invalid request and sends the error reply. Always returns an error, which closes the connection.
    fn reject(&mut self, error: Answer) -> io::Result<()> {
        if let Answer::Error { text, .. } = &error {
            self.conn.log_invalid_request(&format!("{text}; connection closed"));
        }
        self.reply(&mut error.into())?;
        Err(io::ErrorKind::InvalidData.into())
    }

    /// Writes a reply after all earlier replies.
    fn reply(&mut self, reply: &mut Reply) -> io::Result<()> {
        self.writer.wait_until_flushed()?;
        let started = Instant::now();
        reply.try_for_each_line(|line| {
            line.encode(&mut self.output);
            self.output.push('\n');
            if self.output.len() >= REPLY_FLUSH_BYTES { self.flush(started) } else { Ok(()) }
        })?;
        self.flush(started)?;
        // Release the memory of a large reply, since the client may now stay idle.
        self.output.shrink_to(4096);
        Ok(())
    }

    /// Writes an encoded line after all earlier replies.
    fn reply_with_line(&mut self, line: String) -> io::Result<()> {
        self.writer.wait_until_flushed()?;
        self.output = line;
        self.flush(Instant::now())
    }

    /// Writes the buffered part of a reply that was started at `started`. Fails if the client stops reading, or reads a
    /// page too slowly while others are waiting for a permit.
    fn flush(&mut self, started: Instant) -> io::Result<()> {
        write_with_retry(&self.conn.stream, self.output.as_bytes(), |stalled_for| {
            let has_waiters = || self.permit.as_ref().is_some_and(Permit::has_waiters);
            stalled_for < CLIENT_WRITE_TIMEOUT && (started.elapsed() <= PAGE_WRITE_TIMEOUT || !has_waiters())
        })?;
        self.output.clear();
        Ok(())
    }

    /// Streams the node's log output until the client disconnects or falls too far behind. `with_history` starts with
    /// recent lines, and `with_marks` keeps the checksum tag (the mark) at the end of each line.
    fn watch(&mut self, with_history: bool, with_marks: bool) -> io::Result<()> {
        self.writer.wait_until_flushed()?;
        let node = &self.conn.node;
        let (mut watcher, history_lines) = node.event_log.watch(with_history);
        Answer::Watching { node: node.id, past: history_lines }.encode(&mut self.output);
        self.output.push('\n');
        let mut lines = Vec::new();
        while self.flush(Instant::now()).is_ok() {
            if !watcher.read(&mut lines) {
                socket::set_write_timeout(&self.conn.stream, WRITE_POLL_INTERVAL);
                let text = "this watcher is too slow and has missed lines, or there are too many watchers";
                self.conn.write_error(ErrorCode::Busy, text);
                break;
            }
            self.output = paint::without_colors(str::from_utf8(&lines).map_err(io::Error::other)?);
            if !with_marks {
                self.output = self.output.lines().flat_map(|line| [Mark::strip(line), "\n"]).collect();
            }
        }
        Err(io::ErrorKind::ConnectionAborted.into())
    }
}
