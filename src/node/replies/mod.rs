//! Sends the replies to a client's requests that change data (`append`, and writes to a key).
//!
//! A client may send many such requests without waiting. The connection's thread numbers them, and the replies go out
//! in that order: if the reply to request 2 is ready first, it waits for the reply to request 1.
//!
//! The raft loop writes these replies itself, after each step, because handing them to the connection's thread would
//! cost a wake-up each. A client that does not read must not block the loop. If its socket stays full for a short
//! timeout, a background thread takes over until everything is written or the client is disconnected. On Windows,
//! that thread does all the writing (see `sockets`).

pub mod reply;

use std::collections::BTreeMap;
use std::io;
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use crate::node::gate::PauseGate;
use crate::node::limits::{CLIENT_STALL_TIMEOUT, LOOP_WRITE_TIMEOUT, PIPELINED_REQUESTS, SMALL_STACK};
use crate::node::sockets::{try_write, write_with_retry};
use crate::node::threads::spawn;
use crate::text::unpoisoned;
use crate::wire::client::Answer;
use crate::wire::socket;
use reply::Reply;

/// The capacity that a connection's output buffer keeps after its contents are written.
pub const IDLE_BUFFER_BYTES: usize = 4096;

/// Orders, buffers and writes the replies of one connection.
pub struct ReplyWriter {
    /// Blocks the background thread while an injected fault pauses the node.
    gate: PauseGate,
    /// Number of requests whose replies have not been written.
    unanswered: Arc<AtomicUsize>,
    state: Mutex<WriterState>,
    /// Signaled when replies have been written or the connection is closed.
    written: Condvar,
}

#[derive(Default)]
struct WriterState {
    /// `None` once the connection is closed. A pending request keeps the writer, but must not keep the file descriptor.
    stream: Option<Arc<TcpStream>>,
    /// The number of the latest request.
    last_request: u64,
    /// The number of the latest request whose reply is buffered or written.
    last_answered: u64,
    /// Replies that are waiting for the reply to an earlier request.
    out_of_order: BTreeMap<u64, Reply>,
    /// Encoded replies that no thread has started to write.
    buffer: String,
    /// Whether the connection's thread is waiting on `written`.
    has_waiter: bool,
    writing_in_background: bool,
}

impl WriterState {
    /// Encodes the reply to the first request that is not answered yet.
    fn buffer_next_reply(&mut self, reply: Reply) {
        match reply {
            Reply::Answer(line) => self.buffer_line(&line),
            Reply::Page(lines) => {
                for line in lines {
                    self.buffer_line(&line);
                }
            }
            // This is the line `ok fault`.
            Reply::FaultAck(_) => self.buffer_line(&Answer::FaultInjected),
        }
        self.last_answered += 1;
    }

    fn buffer_line(&mut self, line: &Answer) {
        line.encode(&mut self.buffer);
        self.buffer.push('\n');
    }

    /// Removes the reply that is next in order from `out_of_order`, if it is there.
    fn take_next_reply(&mut self) -> Option<Reply> {
        let next_number = self.last_answered + 1;
        self.out_of_order.remove(&next_number)
    }
}

#[derive(PartialEq, Eq)]
enum WriteOutcome {
    /// The call did not have to wait for the client.
    Done,
    /// The socket was full, so the call may have blocked for [`LOOP_WRITE_TIMEOUT`].
    SocketFull,
}

impl ReplyWriter {
    /// Creates a writer, which keeps the number of requests in flight in `unanswered`. The listener thread reads that
    /// counter too. It needs it to choose a connection to evict.
    pub fn new(stream: Arc<TcpStream>, gate: PauseGate, unanswered: Arc<AtomicUsize>) -> Arc<ReplyWriter> {
        socket::set_write_timeout(&stream, LOOP_WRITE_TIMEOUT);
        let state = WriterState { stream: Some(stream), ..WriterState::default() };
        Arc::new(ReplyWriter { gate, unanswered, state: Mutex::new(state), written: Condvar::new() })
    }

    /// Allocates the next request number, blocking while too many requests are in flight. Fails if the connection is
    /// closed.
    pub fn next_request_number(&self) -> io::Result<u64> {
        // Wait until there is room for one more.
        let mut state = self.wait_until_unanswered_at_most(PIPELINED_REQUESTS - 1)?;
        state.last_request += 1;
        self.unanswered.fetch_add(1, Ordering::AcqRel);
        Ok(state.last_request)
    }

    /// Waits until all replies are written. Fails if the connection is closed.
    pub fn wait_until_flushed(&self) -> io::Result<()> {
        let state = self.wait_until_unanswered_at_most(0)?;
        drop(state);
        Ok(())
    }

    /// Blocks until at most `max_unanswered` requests are in flight, and returns the locked state. Fails if the
    /// connection is closed.
    fn wait_until_unanswered_at_most(&self, max_unanswered: usize) -> io::Result<MutexGuard<'_, WriterState>> {
        let mut state = self.lock();
        while self.unanswered.load(Ordering::Acquire) > max_unanswered && state.stream.is_some() {
            state.has_waiter = true;
            state = unpoisoned(self.written.wait(state));
        }

        if state.stream.is_none() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(state)
    }

    /// Adds the reply to request `number`. Returns `true` if the buffer was empty and no longer is. The raft loop must
    /// then pass this writer to [`write_all`] after the current step, or at the end of its iteration.
    pub fn push(&self, number: u64, reply: Reply) -> bool {
        let mut state = self.lock();
        if number != state.last_answered + 1 {
            state.out_of_order.insert(number, reply);
            return false;
        }

        let was_empty = state.buffer.is_empty();
        state.buffer_next_reply(reply);
        // Later replies may have been waiting for this one.
        while let Some(later_reply) = state.take_next_reply() {
            state.buffer_next_reply(later_reply);
        }

        was_empty && !state.buffer.is_empty()
    }

    /// Writes the buffered replies. If the socket is full, blocks for up to [`LOOP_WRITE_TIMEOUT`], and leaves the
    /// remaining bytes to a background thread.
    fn write(self: &Arc<ReplyWriter>) -> WriteOutcome {
        let mut state = self.lock();
        let Some(stream) = state.stream.clone() else { return WriteOutcome::Done };
        if state.buffer.is_empty() {
            return WriteOutcome::Done;
        }
        if state.writing_in_background {
            // The background thread will also write the new replies.
            return WriteOutcome::Done;
        }

        let Ok(unwritten) = try_write(&stream, state.buffer.as_bytes()) else {
            self.close_locked(&mut state);
            return WriteOutcome::Done;
        };
        if unwritten.is_empty() {
            self.mark_flushed(&mut state);
            return WriteOutcome::Done;
        }

        // The socket is full, or this is Windows. `unwritten` is a copy of the rest of the buffer.
        state.buffer = String::new();
        state.writing_in_background = true;
        let writer = self.clone();
        let spawned = spawn("slow-client", SMALL_STACK, move || writer.write_in_background(&stream, unwritten));
        if spawned.is_err() {
            self.close_locked(&mut state);
        }
        WriteOutcome::SocketFull
    }

    /// Writes `bytes`, and then the replies that were buffered meanwhile.
    fn write_in_background(&self, stream: &TcpStream, mut bytes: Vec<u8>) {
        let should_retry = |stalled_for| {
            self.gate.wait_if_paused();
            stalled_for < CLIENT_STALL_TIMEOUT
        };

        loop {
            self.gate.wait_if_paused();
            let result = write_with_retry(stream, &bytes, should_retry);

            let mut state = self.lock();
            if result.is_err() {
                self.close_locked(&mut state);
                return;
            }
            if state.buffer.is_empty() {
                state.writing_in_background = false;
                self.mark_flushed(&mut state);
                return;
            }
            bytes = std::mem::take(&mut state.buffer).into_bytes();
        }
    }

    /// Records that all buffered replies have been written.
    fn mark_flushed(&self, state: &mut WriterState) {
        let unanswered = state.last_request - state.last_answered;
        self.unanswered.store(unanswered as usize, Ordering::Release);

        state.buffer.clear();
        // Release the memory of a large burst, since the client may now stay idle.
        state.buffer.shrink_to(IDLE_BUFFER_BYTES);

        self.wake_waiter(state);
    }

    /// Closes the connection, and ends any wait for replies.
    pub fn close(&self) {
        self.close_locked(&mut self.lock());
    }

    fn close_locked(&self, state: &mut WriterState) {
        state.buffer = String::new();

        // The connection's thread reads EOF and exits.
        if let Some(stream) = state.stream.take() {
            let _ = stream.shutdown(Shutdown::Both);
        }
        self.wake_waiter(state);
    }

    fn wake_waiter(&self, state: &mut WriterState) {
        if state.has_waiter {
            state.has_waiter = false;
            self.written.notify_all();
        }
    }

    fn lock(&self) -> MutexGuard<'_, WriterState> {
        unpoisoned(self.state.lock())
    }
}

/// Writes the buffered replies of several connections.
///
/// Each full socket blocks the caller briefly, and many of them would stall the raft loop. After the first full socket,
/// the remaining writers are therefore passed to a new thread.
pub fn write_all(writers: &[Arc<ReplyWriter>]) {
    for (index, writer) in writers.iter().enumerate() {
        let outcome = writer.write();

        let remaining = &writers[index + 1..];
        if outcome == WriteOutcome::SocketFull && !remaining.is_empty() {
            let remaining = remaining.to_vec();
            let spawned = spawn("late-answers", SMALL_STACK, move || write_all(&remaining));
            if spawned.is_ok() {
                return;
            }
            // No thread could be started, so this one has to continue.
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::EntryId;
    use std::io::{BufRead, BufReader};
    use std::net::TcpListener;
    use std::thread;

    fn connect() -> io::Result<(TcpStream, Arc<ReplyWriter>)> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let client = TcpStream::connect(listener.local_addr()?)?;
        let stream = Arc::new(listener.accept()?.0);
        Ok((client, ReplyWriter::new(stream, PauseGate::default(), Arc::default())))
    }

    fn ok_reply(index: u64) -> Reply {
        Reply::Answer(Answer::Appended(EntryId::new(index, 1)))
    }

    #[test]
    fn replies_are_written_in_request_order() -> io::Result<()> {
        let (client, writer) = connect()?;
        assert_eq!(
            (writer.next_request_number().ok(), writer.next_request_number().ok(), writer.next_request_number().ok()),
            (Some(1), Some(2), Some(3))
        );
        assert!(!writer.push(2, ok_reply(2)), "nothing can be written yet");
        assert!(writer.push(1, ok_reply(1)) && !writer.push(3, ok_reply(3)), "one write covers all three replies");
        writer.write();
        assert!(writer.wait_until_flushed().is_ok());
        let lines: Vec<_> = BufReader::new(client).lines().take(3).collect::<io::Result<_>>()?;
        assert_eq!(lines, ["ok 1@1", "ok 2@1", "ok 3@1"]);
        Ok(())
    }

    /// The socket fills up during a write by the raft loop, usually in the middle of a character.
    #[test]
    fn slow_client_does_not_block_the_loop_or_lose_replies() -> io::Result<()> {
        for value in ["語".repeat(20_000), "🙂".repeat(15_000), "я語🙂".repeat(7000)] {
            let (client, writer) = connect()?;
            // This thread stands in for the raft loop and must not block.
            let send_reply = || -> io::Result<u64> {
                let number = writer.next_request_number()?;
                writer.push(number, Reply::Answer(Answer::Value(format!("{number} {value}").into())));
                writer.write();
                Ok(number)
            };
            while !writer.lock().writing_in_background {
                assert!(send_reply()? < 1000, "the socket buffers should fill up before 60 MB");
            }
            let count = send_reply()?;
            let reader = thread::spawn(move || BufReader::new(client).lines().collect::<io::Result<Vec<_>>>());
            writer.wait_until_flushed()?;
            writer.close();
            let lines = reader.join().expect("the reader does not panic")?;
            assert!(lines.into_iter().eq((1..=count).map(|number| format!("value \"{number} {value}\""))));
        }
        Ok(())
    }

    /// Clients 0 and 2 never read their long replies. Clients 1 and 3 must still get theirs.
    #[test]
    fn slow_clients_do_not_delay_other_replies() -> io::Result<()> {
        let clients: Vec<_> = (0..4).map(|_| connect()).collect::<io::Result<_>>()?;
        let writers: Vec<_> = clients.iter().map(|(_, writer)| writer.clone()).collect();
        let value: Arc<str> = "x".repeat(12_000_000).into();
        for (index, writer) in writers.iter().enumerate() {
            let number = writer.next_request_number().unwrap_or_default();
            let reply =
                if index % 2 == 0 { Reply::Answer(Answer::Value(value.clone())) } else { ok_reply(index as u64) };
            assert!(writer.push(number, reply));
        }
        write_all(&writers);
        for (index, (client, _)) in clients.iter().enumerate().filter(|(index, _)| index % 2 == 1) {
            let mut line = String::new();
            BufReader::new(client).read_line(&mut line)?;
            assert_eq!(line, format!("ok {index}@1\n"));
        }
        Ok(())
    }

    #[test]
    fn closes_after_the_client_disconnects() -> io::Result<()> {
        let (client, writer) = connect()?;
        drop(client);
        for _ in 0..PIPELINED_REQUESTS {
            let Ok(number) = writer.next_request_number() else { return Ok(()) };
            writer.push(number, ok_reply(number));
            writer.write();
            // Outside Linux, the reset may take a moment to arrive.
            thread::sleep(std::time::Duration::from_millis(1));
        }
        panic!("the writer still accepts requests");
    }
}
