//! Limits the number of a server's open connections. Each connection holds a *slot*, one of a fixed number of places.
//! When all slots are in use, a new connection *evicts* the one that has been idle longest: it closes that connection,
//! and takes its slot. Without eviction, a client whose machine has disappeared would hold its slot forever.
//!
//! A connection that awaits a response is spared, unless the server is *stalled*: it cannot answer such requests at
//! present. They would otherwise fill all slots, and lock out the user who wants to find and remove the cause.
//!
//! The thread that accepts connections gets a `Slot` for each from the pool, [`Slots`]. The connection's own thread
//! then marks the slot as idle while it waits for a request, and as busy while it handles one.

use std::collections::BTreeMap;
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::text::unpoisoned;

/// [`Slots::wait_for_slot`] evicts only connections that have been idle for at least this long. On a busy machine, a
/// connection may appear idle only because its thread has not read the next request yet.
const MIN_IDLE: Duration = Duration::from_secs(1);
/// How often [`Slots::wait_for_slot`] looks for a connection to evict. Nothing wakes it when a connection becomes idle.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A fixed-size pool of connection slots.
pub struct Slots {
    /// The total number of slots.
    capacity: usize,
    /// The next sequence number. A connection draws one each time that it becomes idle, so a lower number means idle
    /// for longer. The first number that it draws is also the id of its slot.
    next_seq: AtomicU64,
    is_stalled: AtomicBool,
    state: Mutex<Occupancy>,
    /// Wakes [`Slots::wait_for_slot`] when a [`Slot`] is dropped.
    slot_freed: Condvar,
}

/// Which slots are in use.
struct Occupancy {
    /// The connections, by the id of their slot.
    connections: BTreeMap<u64, Connection>,
    /// When a slot was last acquired.
    last_acquired: Instant,
}

/// The pool's record of a connection. It shares `activity` and `unanswered` with the connection's [`Slot`].
struct Connection {
    stream: Arc<TcpStream>,
    activity: Arc<Mutex<Activity>>,
    /// The number of requests that have no response yet. A connection can be idle and still owe a response: its
    /// thread has passed a request on, and is waiting for the next one.
    unanswered: Arc<AtomicUsize>,
    /// See [`Slot::on_eviction`].
    on_eviction: Option<Box<dyn FnOnce() + Send>>,
}

/// What a connection is doing. This changes twice per request, so each connection has its own lock for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    /// Waiting for the client. The connection with the lowest `seq` has been idle longest.
    Idle { seq: u64, since: Instant },
    /// Handling a request. `seq` is that of the idle time before it.
    Busy { seq: u64 },
    /// Evicted in favor of another connection.
    Closed,
}

/// A connection that may be evicted. Its activity stays locked, so that it cannot become busy before it is closed.
struct Candidate<'a> {
    id: u64,
    seq: u64,
    activity: MutexGuard<'a, Activity>,
}

/// The slot of one connection. Dropping it frees the slot.
pub(crate) struct Slot {
    slots: Arc<Slots>,
    id: u64,
    activity: Arc<Mutex<Activity>>,
    /// The number of requests that the connection's thread has read, but that have no response yet.
    pub unanswered: Arc<AtomicUsize>,
}

impl Slots {
    pub fn new(capacity: usize) -> Arc<Slots> {
        let state = Occupancy { connections: BTreeMap::new(), last_acquired: Instant::now() };
        Arc::new(Slots {
            capacity,
            next_seq: AtomicU64::new(0),
            is_stalled: AtomicBool::new(false),
            state: Mutex::new(state),
            slot_freed: Condvar::new(),
        })
    }

    /// While the server is stalled, a connection that awaits a response may be evicted too.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        self.is_stalled.store(is_stalled, Ordering::Relaxed);
    }

    /// Acquires a slot for a connection, which counts as idle until [`Slot::mark_busy`] is called. Returns `None` if
    /// all slots are in use and no connection may be evicted.
    pub(crate) fn take(self: &Arc<Slots>, stream: &Arc<TcpStream>) -> Option<Slot> {
        let mut state = self.lock();
        let min_idle = Duration::ZERO;
        self.acquire(&mut state, stream, min_idle)
    }

    /// Like [`Slots::take`], but waits for a slot, and never evicts a connection that has only just become idle. This
    /// suits many short-lived connections. Returns `None` on timeout.
    ///
    /// The timeout counts from the last time that any connection acquired a slot, not from this call. If all slots
    /// stay busy, a queue of new connections is thus rejected together, instead of each waiting in turn.
    pub(crate) fn wait_for_slot(self: &Arc<Slots>, stream: &Arc<TcpStream>, timeout: Duration) -> Option<Slot> {
        let mut state = self.lock();
        loop {
            if let Some(slot) = self.acquire(&mut state, stream, MIN_IDLE) {
                return Some(slot);
            }

            let remaining = timeout.saturating_sub(state.last_acquired.elapsed());
            if remaining.is_zero() {
                return None;
            }

            // Waiting releases the lock, and returns it afterwards. `unpoisoned` unwraps the result of locking.
            let wait_result = self.slot_freed.wait_timeout(state, remaining.min(POLL_INTERVAL));
            let (relocked_state, _timed_out) = unpoisoned(wait_result);
            state = relocked_state;
        }
    }

    /// Acquires a slot. If none is free, evicts the longest-idle connection, provided it has been idle for `min_idle`.
    fn acquire(self: &Arc<Slots>, state: &mut Occupancy, stream: &Arc<TcpStream>, min_idle: Duration) -> Option<Slot> {
        if state.connections.len() >= self.capacity {
            let has_evicted = state.evict(min_idle, self.is_stalled.load(Ordering::Relaxed));
            if !has_evicted {
                return None;
            }
        }

        let id = self.draw_seq();
        let now = Instant::now();
        state.last_acquired = now;

        let activity = Arc::new(Mutex::new(Activity::Idle { seq: id, since: now }));
        let unanswered = Arc::new(AtomicUsize::new(0));

        let connection = Connection {
            stream: stream.clone(),
            activity: activity.clone(),
            unanswered: unanswered.clone(),
            on_eviction: None,
        };
        state.connections.insert(id, connection);
        Some(Slot { slots: self.clone(), id, activity, unanswered })
    }

    fn draw_seq(&self) -> u64 {
        self.next_seq.fetch_add(1, Ordering::Relaxed)
    }

    /// Evicts a connection, to free a file descriptor or a thread. Returns false if none may be evicted.
    pub(crate) fn make_room(&self) -> bool {
        self.lock().evict(Duration::ZERO, self.is_stalled.load(Ordering::Relaxed))
    }

    /// Closes every connection that holds a slot.
    #[cfg(not(unix))]
    pub(crate) fn close_all(&self) {
        let state = self.lock();
        for connection in state.connections.values() {
            let _ = connection.stream.shutdown(Shutdown::Both);
        }
    }

    /// Returns the total number of slots.
    pub(crate) fn capacity(&self) -> usize {
        self.capacity
    }

    /// Returns the number of slots in use.
    pub fn taken(&self) -> usize {
        self.lock().connections.len()
    }

    fn lock(&self) -> MutexGuard<'_, Occupancy> {
        unpoisoned(self.state.lock())
    }
}

impl Occupancy {
    /// Closes the connection that [`Occupancy::find_candidate`] returns. Returns false if there is none.
    fn evict(&mut self, min_idle: Duration, is_stalled: bool) -> bool {
        let Some(Candidate { id, mut activity, .. }) = self.find_candidate(min_idle, is_stalled) else { return false };
        *activity = Activity::Closed;
        // The lock guard borrows from `self.connections`, so it must be dropped before the removal.
        drop(activity);

        let Some(evicted) = self.connections.remove(&id) else { return false };
        // The client gets no error, because a write that it has sent may still be committed.
        // The connection's thread will read EOF and exit. On Windows, it does so only once the client has closed too.
        let _ = evicted.stream.shutdown(Shutdown::Both);
        if let Some(on_eviction) = evicted.on_eviction {
            on_eviction();
        }
        true
    }

    /// Returns the connection that has waited longest, for its client or for a response, among those that may be
    /// evicted.
    fn find_candidate(&self, min_idle: Duration, is_stalled: bool) -> Option<Candidate<'_>> {
        let mut best: Option<Candidate> = None;
        for (&id, connection) in &self.connections {
            let activity = unpoisoned(connection.activity.lock());
            let owes_response = connection.unanswered.load(Ordering::Acquire) > 0;

            let seq = match *activity {
                Activity::Idle { seq, since } if !owes_response && since.elapsed() >= min_idle => seq,
                Activity::Idle { seq, .. } | Activity::Busy { seq } if owes_response && is_stalled => seq,
                _ => continue,
            };
            if best.as_ref().is_none_or(|best| seq < best.seq) {
                best = Some(Candidate { id, seq, activity });
            }
        }
        best
    }
}

impl Slot {
    /// Marks the connection as waiting for its client, which allows it to be evicted.
    pub fn mark_idle(&self) {
        let mut activity = unpoisoned(self.activity.lock());
        if *activity != Activity::Closed {
            *activity = Activity::Idle { seq: self.slots.draw_seq(), since: Instant::now() };
        }
    }

    /// Marks the connection as handling a request. Returns false if it has already been evicted and closed.
    #[must_use]
    pub fn mark_busy(&self) -> bool {
        let mut activity = unpoisoned(self.activity.lock());
        if let Activity::Idle { seq, .. } = *activity {
            *activity = Activity::Busy { seq };
        }
        *activity != Activity::Closed
    }

    /// Sets a function to call after the connection has been evicted and closed. Closing does not wake a thread that
    /// waits for a response, so the function must do that.
    pub fn on_eviction(&self, wake_thread: impl FnOnce() + Send + 'static) {
        let mut state = self.slots.lock();
        if let Some(connection) = state.connections.get_mut(&self.id) {
            connection.on_eviction = Some(Box::new(wake_thread));
            return;
        }

        // The connection has already been evicted.
        wake_thread();
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.lock().connections.remove(&self.id);
        self.slots.slot_freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{self, Read};
    use std::net::TcpListener;

    /// Opens `count` connections, and returns their server ends and client ends.
    fn connect_pairs(count: usize) -> io::Result<(Vec<Arc<TcpStream>>, Vec<TcpStream>)> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let connect = || Ok((TcpStream::connect(listener.local_addr()?)?, Arc::new(listener.accept()?.0)));
        let pairs = (0..count).map(|_| connect()).collect::<io::Result<Vec<_>>>()?;
        let (clients, streams) = pairs.into_iter().unzip();
        Ok((streams, clients))
    }

    #[test]
    fn evicts_the_longest_idle_connection_but_never_a_busy_one() -> io::Result<()> {
        let (streams, mut clients) = connect_pairs(5)?;
        let slots = Slots::new(3);
        let held: Vec<_> = streams[..3].iter().filter_map(|stream| slots.take(stream)).collect();
        assert!(held[0].mark_busy() && held[1].mark_busy() && held[2].mark_busy());
        assert!(slots.take(&streams[3]).is_none(), "all connections are busy");
        held[2].mark_idle();
        held[0].mark_idle();
        let fourth = slots.take(&streams[3]);
        assert!(fourth.as_ref().is_some_and(Slot::mark_busy) && !held[2].mark_busy(), "2 was idle longest");
        assert_eq!(clients[2].read(&mut [0])?, 0, "the evicted client reads EOF");
        drop(held);
        assert_eq!(slots.taken(), 1, "an evicted slot is not freed twice");
        drop(fourth);
        assert!(slots.take(&streams[4]).is_some() && !slots.make_room());
        Ok(())
    }

    #[test]
    fn only_a_stalled_server_evicts_a_connection_that_awaits_a_response() -> io::Result<()> {
        let (streams, _clients) = connect_pairs(4)?;
        let slots = Slots::new(2);
        let [older, newer] = [0, 1].map(|index| slots.take(&streams[index]).unwrap());
        older.unanswered.store(1, Ordering::Release);
        newer.unanswered.store(1, Ordering::Release);
        assert!(older.mark_busy());
        assert!(slots.take(&streams[2]).is_none());

        slots.set_stalled(true);
        let third = slots.take(&streams[2]).unwrap();
        assert!(!older.mark_busy() && newer.mark_busy());

        let _fourth = slots.take(&streams[3]).unwrap();
        assert!(!newer.mark_busy() && third.mark_busy(), "the idle connection is newer than the waiting one");
        Ok(())
    }

    /// A timeout that a stalled machine does not reach.
    const LONG_TIMEOUT: Duration = Duration::from_secs(20);

    #[test]
    fn wait_for_slot_blocks_until_a_slot_is_freed() -> io::Result<()> {
        let (streams, _clients) = connect_pairs(2)?;
        let slots = Slots::new(1);
        let first = slots.wait_for_slot(&streams[0], LONG_TIMEOUT).unwrap();
        assert!(first.mark_busy());

        std::thread::scope(|threads| {
            let waiter = threads.spawn(|| slots.wait_for_slot(&streams[1], LONG_TIMEOUT));
            std::thread::sleep(MIN_IDLE / 4);
            assert!(!waiter.is_finished(), "the only slot is in use");

            drop(first);
            assert!(waiter.join().unwrap().is_some_and(|second| second.mark_busy()), "the first slot was freed");
        });
        Ok(())
    }

    #[test]
    fn wait_for_slot_evicts_only_after_the_minimum_idle_time() -> io::Result<()> {
        let (streams, _clients) = connect_pairs(3)?;
        let slots = Slots::new(1);

        let connected_at = Instant::now();
        let first = slots.wait_for_slot(&streams[0], LONG_TIMEOUT).unwrap();
        let second = slots.wait_for_slot(&streams[1], LONG_TIMEOUT).expect("a silent connection is evicted");
        assert!(connected_at.elapsed() >= MIN_IDLE, "a new connection is spared");
        assert!(!first.mark_busy());

        assert!(second.mark_busy());
        let idle_since = Instant::now();
        second.mark_idle();
        assert!(slots.wait_for_slot(&streams[2], LONG_TIMEOUT).is_some(), "an idle connection is evicted");
        assert!(idle_since.elapsed() >= MIN_IDLE, "a connection that was just busy is spared");
        assert!(!second.mark_busy());
        Ok(())
    }

    #[test]
    fn timeout_of_wait_for_slot_counts_from_the_last_acquired_slot() -> io::Result<()> {
        let (streams, _clients) = connect_pairs(2)?;
        let slots = Slots::new(1);
        let first = slots.wait_for_slot(&streams[0], LONG_TIMEOUT).unwrap();
        assert!(first.mark_busy());
        assert!(slots.wait_for_slot(&streams[1], MIN_IDLE).is_none(), "the connection stays busy");

        slots.lock().last_acquired -= LONG_TIMEOUT;
        let started_at = Instant::now();
        assert!(slots.wait_for_slot(&streams[1], LONG_TIMEOUT).is_none());
        assert!(started_at.elapsed() < LONG_TIMEOUT, "the timeout has already expired, so there is no second wait");
        Ok(())
    }
}
