//! The limit on a server's open connections: each one holds a slot. When all slots are taken, the server closes the
//! connection that has been idle longest, and its slot goes to the next caller. Otherwise a client whose machine has
//! vanished would hold its slot for ever.

use std::collections::BTreeMap;
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::text::unpoisoned;

/// [`Slots::take_soon`] closes no connection that has been idle for less than this. On a busy machine the thread of
/// such a connection may not have read the next request yet.
const FRESH: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct Slots {
    most: usize,
    /// The next number for a caller or for the beginning of an idle time. The smallest number is the oldest.
    next: AtomicU64,
    taken: Mutex<Taken>,
    given_back: Condvar,
}

#[derive(Debug)]
struct Taken {
    connections: BTreeMap<u64, Holder>,
    /// When a caller last got a slot.
    got_at: Instant,
}

#[derive(Debug)]
struct Holder {
    stream: Arc<TcpStream>,
    activity: Arc<Mutex<Activity>>,
    /// Requests under way. A connection whose client waits for answers is not idle either.
    unanswered: Arc<AtomicUsize>,
}

/// It changes twice for each request, so each connection has its own lock for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    /// Its number among the idle ones, and since when it is idle.
    Idle(u64, Instant),
    Busy,
    /// Its slot has gone to another caller.
    Closed,
}

/// The slot of one connection. Dropping it frees the slot.
#[derive(Debug)]
pub struct Slot {
    slots: Arc<Slots>,
    number: u64,
    activity: Arc<Mutex<Activity>>,
    /// How many requests have no answer yet, while the connection's thread already reads on.
    pub unanswered: Arc<AtomicUsize>,
}

impl Slots {
    pub fn new(most: usize) -> Arc<Slots> {
        let taken = Taken { connections: BTreeMap::new(), got_at: Instant::now() };
        Arc::new(Slots { most, next: AtomicU64::new(0), taken: Mutex::new(taken), given_back: Condvar::new() })
    }

    /// A slot for this connection, which is idle until [`Slot::busy`] is called. `None`: all are taken, and no
    /// connection is idle.
    pub fn take(self: &Arc<Slots>, stream: &Arc<TcpStream>) -> Option<Slot> {
        self.take_from(&mut self.lock(), stream, Duration::ZERO)
    }

    /// The same for many callers that come and go. It waits for a slot as long as some caller gets one every
    /// `patience`, and it closes no connection that has just become idle.
    pub fn take_soon(self: &Arc<Slots>, stream: &Arc<TcpStream>, patience: Duration) -> Option<Slot> {
        let mut taken = self.lock();
        loop {
            if let Some(slot) = self.take_from(&mut taken, stream, FRESH) {
                return Some(slot);
            }
            let left = patience.saturating_sub(taken.got_at.elapsed());
            if left.is_zero() {
                return None;
            }
            let woken = self.given_back.wait_timeout(taken, left.min(FRESH / 20));
            taken = unpoisoned(woken).0;
        }
    }

    /// If all slots are taken, closes the connection that has been idle longest, provided that it was idle for `idle`.
    fn take_from(self: &Arc<Slots>, taken: &mut Taken, stream: &Arc<TcpStream>, idle: Duration) -> Option<Slot> {
        if taken.connections.len() >= self.most && !taken.close_longest_idle(idle) {
            return None;
        }
        let number = self.next();
        taken.got_at = Instant::now();
        let activity = Arc::new(Mutex::new(Activity::Idle(number, taken.got_at)));
        let unanswered = Arc::<AtomicUsize>::default();
        let connection = Holder { stream: stream.clone(), activity: activity.clone(), unanswered: unanswered.clone() };
        taken.connections.insert(number, connection);
        Some(Slot { slots: self.clone(), number, activity, unanswered })
    }

    fn next(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Closes the connection that has been idle longest, to free a descriptor or a thread. False: none is idle.
    pub fn make_room(&self) -> bool {
        self.lock().close_longest_idle(Duration::ZERO)
    }

    pub fn most(&self) -> usize {
        self.most
    }

    pub fn taken(&self) -> usize {
        self.lock().connections.len()
    }

    fn lock(&self) -> MutexGuard<'_, Taken> {
        unpoisoned(self.taken.lock())
    }
}

impl Taken {
    /// Closes the connection that has been idle longest. False: none has been idle for `least`.
    fn close_longest_idle(&mut self, least: Duration) -> bool {
        // The longest idle one so far stays locked, so that it cannot become busy before it is closed.
        let idle = self.connections.iter().filter_map(|(number, connection)| {
            let activity = unpoisoned(connection.activity.lock());
            let Activity::Idle(order, since) = *activity else { return None };
            let may_go = connection.unanswered.load(Ordering::Acquire) == 0 && since.elapsed() >= least;
            may_go.then_some((order, *number, activity))
        });
        let longest = idle.min_by_key(|(order, ..)| *order).map(|(_, number, mut activity)| {
            *activity = Activity::Closed;
            number
        });
        let Some(gone) = longest.and_then(|number| self.connections.remove(&number)) else { return false };
        // The connection's thread now reads the end of the stream, and ends.
        let _ = gone.stream.shutdown(Shutdown::Both);
        true
    }
}

impl Slot {
    /// From now on the connection waits for its client.
    pub fn idle(&self) {
        self.set(Activity::Idle(self.slots.next(), Instant::now()));
    }

    /// Its client has sent something. False: the slot has been given away, and the connection is closed.
    #[must_use]
    pub fn busy(&self) -> bool {
        self.set(Activity::Busy)
    }

    fn set(&self, next: Activity) -> bool {
        let mut activity = unpoisoned(self.activity.lock());
        if *activity != Activity::Closed {
            *activity = next;
        }
        *activity == next
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.lock().connections.remove(&self.number);
        self.slots.given_back.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{self, Read};
    use std::net::TcpListener;

    /// The servers' ends of `count` connections, and their clients.
    fn accepted(count: usize) -> io::Result<(Vec<Arc<TcpStream>>, Vec<TcpStream>)> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let accept = || Ok((TcpStream::connect(listener.local_addr()?)?, Arc::new(listener.accept()?.0)));
        let pairs = (0..count).map(|_| accept()).collect::<io::Result<Vec<_>>>()?;
        let (callers, streams) = pairs.into_iter().unzip();
        Ok((streams, callers))
    }

    #[test]
    fn the_longest_idle_one_gives_way_and_no_busy_one_does() -> io::Result<()> {
        let (streams, mut callers) = accepted(5)?;
        let slots = Slots::new(3);
        let held: Vec<_> = streams[..3].iter().filter_map(|stream| slots.take(stream)).collect();
        assert!(held[0].busy() && held[1].busy() && held[2].busy());
        assert!(slots.take(&streams[3]).is_none(), "all are busy");
        held[2].idle();
        held[0].idle();
        let fourth = slots.take(&streams[3]);
        assert!(fourth.as_ref().is_some_and(Slot::busy) && !held[2].busy(), "2 was idle before 0");
        assert_eq!(callers[2].read(&mut [0])?, 0, "its client sees the end");
        drop(held);
        assert_eq!(slots.taken(), 1, "a slot that was given away is not given back twice");
        drop(fourth);
        assert!(slots.take(&streams[4]).is_some() && !slots.make_room());
        Ok(())
    }
    #[test]
    fn in_a_crowd_one_waits_for_a_place_and_nobody_is_cut_off_at_the_door() -> io::Result<()> {
        let (streams, _callers) = accepted(4)?;
        let slots = Slots::new(2);
        let first = slots.take_soon(&streams[0], FRESH * 20).ok_or(io::ErrorKind::Other)?;
        let second = slots.take_soon(&streams[1], FRESH * 20).ok_or(io::ErrorKind::Other)?;
        assert!(first.busy());
        std::thread::scope(|threads| {
            let waiting = threads.spawn(|| slots.take_soon(&streams[2], FRESH * 20));
            // The second has sent nothing yet, and still has time to do so.
            std::thread::sleep(FRESH / 4);
            assert!(second.busy() && !waiting.is_finished());
            drop(first);
            assert!(waiting.join().is_ok_and(|third| third.is_some_and(|third| third.busy())), "the first has gone");
        });
        let third = slots.take_soon(&streams[2], FRESH * 20).ok_or(io::ErrorKind::Other)?;
        assert!(third.busy());
        assert!(slots.take_soon(&streams[3], FRESH).is_none(), "both are busy and stay so");
        let begun = Instant::now();
        assert!(
            slots.take_soon(&streams[3], FRESH).is_none() && begun.elapsed() < FRESH,
            "nobody waits twice for that"
        );
        second.idle();
        assert!(slots.take_soon(&streams[3], FRESH * 20).is_some() && !second.busy(), "in the end an idle one goes");
        Ok(())
    }
}
