//! Sends the replies to a connection's write requests, in request order.
//!
//! The raft loop writes these replies itself, once per iteration, because handing them to the connection's thread would
//! cost a wake-up each. A client that does not read must not block the loop. After a short timeout, a background thread
//! therefore takes over until everything is written or the client is disconnected.

pub mod reply;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{self, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use crate::node::gate::Gate;
use crate::node::limits::{CLIENT_WRITE_TIMEOUT, LOOP_WRITE, PIPELINED_REQUESTS, SMALL_STACK};
use crate::node::sockets::{is_slow, write_patiently};
use crate::node::threads::start;
use crate::text::unpoisoned;
use reply::Reply;

/// Orders, buffers and writes the replies of one connection.
pub struct Answers {
    stream: Arc<TcpStream>,
    /// Closed while a fault pauses the node.
    gate: Gate,
    /// Number of requests whose replies have not been written.
    unanswered: Arc<AtomicUsize>,
    state: Mutex<AnswersState>,
    /// Signaled when replies have been written or the connection is closed.
    written: Condvar,
}

#[derive(Default)]
struct AnswersState {
    /// The number of the latest request.
    asked: u64,
    /// The number of the latest request whose reply is buffered or written.
    answered: u64,
    /// Replies that are waiting for the reply to an earlier request.
    early: BTreeMap<u64, Reply>,
    /// Encoded replies not yet written.
    text: String,
    /// Whether the connection's thread is waiting on `written`.
    waits: bool,
    slow: bool,
    closed: bool,
}

impl Answers {
    /// Creates a writer. `unanswered` is shared with the connection's slot, which is not idle while requests are in
    /// flight.
    pub fn new(stream: Arc<TcpStream>, gate: Gate, unanswered: Arc<AtomicUsize>) -> io::Result<Arc<Answers>> {
        stream.set_write_timeout(Some(LOOP_WRITE))?;
        Ok(Arc::new(Answers { stream, gate, unanswered, state: Mutex::default(), written: Condvar::new() }))
    }

    /// Allocates the next request number, blocking while too many requests are in flight. Fails if the connection is
    /// closed.
    pub fn ask(&self) -> io::Result<u64> {
        let mut state = self.wait_for(PIPELINED_REQUESTS - 1)?;
        state.asked += 1;
        self.unanswered.fetch_add(1, Ordering::AcqRel);
        Ok(state.asked)
    }

    /// Waits until all replies are written. Fails if the connection is closed.
    pub fn settle(&self) -> io::Result<()> {
        self.wait_for(0).map(drop)
    }

    fn wait_for(&self, most: usize) -> io::Result<MutexGuard<'_, AnswersState>> {
        let mut state = self.lock();
        while self.unanswered.load(Ordering::Acquire) > most && !state.closed {
            state.waits = true;
            state = unpoisoned(self.written.wait(state));
        }
        if state.closed { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(state) }
    }

    /// Adds the reply to request `number`. Returns `true` if the buffer has become non-empty, in which case the caller
    /// must call [`ReplyWriter::write`] at the end of the iteration.
    pub fn give(&self, number: u64, reply: Reply) -> bool {
        let mut state = self.lock();
        let nothing_before = state.text.is_empty();
        if number != state.answered + 1 {
            state.early.insert(number, reply);
            return false;
        }
        let mut next = Some(reply);
        while let Some(mut reply) = next {
            let Ok(()) = reply.each_line(|answer| {
                answer.encode(&mut state.text);
                state.text.push('\n');
                Ok::<(), Infallible>(())
            });
            let number = state.answered + 1;
            (state.answered, next) = (number, state.early.remove(&(number + 1)));
        }
        nothing_before && !state.text.is_empty()
    }

    /// Writes the buffered replies. Returns `false` if the socket was full, which blocks the caller briefly and leaves
    /// the rest to a background thread.
    pub fn write(self: &Arc<Answers>) -> bool {
        let mut state = self.lock();
        if state.slow || state.closed || state.text.is_empty() {
            return true;
        }
        match (&*self.stream).write(state.text.as_bytes()) {
            Ok(count) if count == state.text.len() => self.all_written(&mut state),
            Ok(0) => self.close(&mut state),
            Err(error) if !is_slow(&error) => self.close(&mut state),
            partly => {
                state.text.drain(..partly.unwrap_or(0));
                state.slow = true;
                let answers = self.clone();
                if start("slow-client", SMALL_STACK, move || answers.write_slowly()).is_err() {
                    self.close(&mut state);
                }
                return false;
            }
        }
        true
    }

    fn write_slowly(&self) {
        let mut state = self.lock();
        while !state.closed && !state.text.is_empty() {
            let text = std::mem::take(&mut state.text);
            drop(state);
            self.gate.pass();
            let written = write_patiently(&self.stream, &text, |full| {
                self.gate.pass();
                full < CLIENT_WRITE_TIMEOUT
            });
            state = self.lock();
            if written.is_err() {
                return self.close(&mut state);
            }
            if state.text.is_empty() {
                self.all_written(&mut state);
            }
        }
        state.slow = false;
    }

    fn all_written(&self, state: &mut AnswersState) {
        self.unanswered.store((state.asked - state.answered) as usize, Ordering::Release);
        state.text.clear();
        // Release the memory of a large burst, since the client may now stay idle.
        state.text.shrink_to(4096);
        self.wake(state);
    }

    fn close(&self, state: &mut AnswersState) {
        state.closed = true;
        state.text = String::new();
        // The connection's thread reads EOF and exits.
        let _ = self.stream.shutdown(Shutdown::Both);
        self.wake(state);
    }

    fn wake(&self, state: &mut AnswersState) {
        if std::mem::take(&mut state.waits) {
            self.written.notify_all();
        }
    }

    fn lock(&self) -> MutexGuard<'_, AnswersState> {
        unpoisoned(self.state.lock())
    }
}

/// Writes the replies of one iteration. After the first full socket, another thread serves the remaining writers.
pub fn write_all(answers: &[Arc<Answers>]) {
    for (next, answer) in (1..).zip(answers) {
        if !answer.write() && next < answers.len() {
            let rest = answers[next..].to_vec();
            if start("late-answers", SMALL_STACK, move || write_all(&rest)).is_ok() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::EntryId;
    use crate::wire::client::Answer;
    use std::io::{BufRead, BufReader};
    use std::net::TcpListener;
    use std::thread;

    fn pair() -> io::Result<(TcpStream, Arc<Answers>)> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let caller = TcpStream::connect(listener.local_addr()?)?;
        let stream = Arc::new(listener.accept()?.0);
        Ok((caller, Answers::new(stream, Gate::default(), Arc::default())?))
    }

    fn ok(index: u64) -> Reply {
        Reply::Answer(Answer::Appended(EntryId::new(index, 1)))
    }

    #[test]
    fn answers_go_out_in_the_order_of_the_requests() -> io::Result<()> {
        let (caller, answers) = pair()?;
        assert_eq!((answers.ask().ok(), answers.ask().ok(), answers.ask().ok()), (Some(1), Some(2), Some(3)));
        assert!(!answers.give(2, ok(2)), "nothing can be written yet");
        assert!(answers.give(1, ok(1)) && !answers.give(3, ok(3)), "one writing for all three");
        answers.write();
        assert!(answers.settle().is_ok());
        let lines: Vec<_> = BufReader::new(caller).lines().take(3).collect::<io::Result<_>>()?;
        assert_eq!(lines, ["ok 1@1", "ok 2@1", "ok 3@1"]);
        Ok(())
    }

    #[test]
    fn a_client_that_does_not_read_holds_up_nobody_and_gets_all_when_it_reads() -> io::Result<()> {
        let (caller, answers) = pair()?;
        // Write until the socket buffers are full. This thread stands in for the raft loop and must not block.
        let long = "x".repeat(60_000);
        let mut number = 0;
        while !answers.lock().slow {
            number = answers.ask().unwrap_or_default();
            answers.give(number, Reply::Answer(Answer::Value(long.clone().into())));
            answers.write();
            assert!(number < 1000, "60 MB in the sockets?");
        }
        let reader = thread::spawn(move || BufReader::new(caller).lines().map_while(Result::ok).count());
        assert!(answers.settle().is_ok(), "all is written");
        answers.stream.shutdown(Shutdown::Both)?;
        assert_eq!(reader.join().unwrap_or(0) as u64, number);
        Ok(())
    }

    /// After a full socket, another thread takes over, so every other client still gets its reply.
    #[test]
    fn clients_that_do_not_read_hold_up_no_answer_of_the_same_turn() -> io::Result<()> {
        let callers: Vec<_> = (0..4).map(|_| pair()).collect::<io::Result<_>>()?;
        let answers: Vec<_> = callers.iter().map(|(_, answers)| answers.clone()).collect();
        let long: Arc<str> = "x".repeat(12_000_000).into();
        for (at, answers) in answers.iter().enumerate() {
            let number = answers.ask().unwrap_or_default();
            let reply = if at % 2 == 0 { Reply::Answer(Answer::Value(long.clone())) } else { ok(at as u64) };
            assert!(answers.give(number, reply));
        }
        write_all(&answers);
        for (at, (caller, _)) in callers.iter().enumerate().filter(|(at, _)| at % 2 == 1) {
            let mut line = String::new();
            BufReader::new(caller).read_line(&mut line)?;
            assert_eq!(line, format!("ok {at}@1\n"));
        }
        Ok(())
    }

    #[test]
    fn a_client_that_is_gone_is_closed() -> io::Result<()> {
        let (caller, answers) = pair()?;
        drop(caller);
        for _ in 0..PIPELINED_REQUESTS {
            let Ok(number) = answers.ask() else { return Ok(()) };
            answers.give(number, ok(number));
            answers.write();
            thread::yield_now();
        }
        panic!("it still takes answers");
    }
}
