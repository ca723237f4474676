//! The raft loop's three timers. Each is a thread that sleeps until a deadline, and then *ticks*: it adds an item to
//! the loop's inbox.
//!
//! - The election timer ticks once per deadline. `raft_loop/timers.rs` draws these deadlines at random.
//! - The heartbeat timer ticks at a fixed interval while this node is the leader.
//! - The file check timer makes the loop check that its files were not deleted or replaced, even if the node is idle.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use crate::node::gate::PauseGate;
use crate::node::inbox::{Inbox, Incoming};
use crate::node::limits::{FILE_CHECK_INTERVAL, SMALL_STACK};
use crate::node::threads;
use crate::raft::ready::{HeartbeatTimer, Input};

/// Sends a timer thread its next deadline, or `None` to stop it.
type TimerHandle = Sender<Option<Instant>>;

/// The loop's handle to the timer threads.
pub struct TimerThreads {
    heartbeat_interval: Duration,
    heartbeat: TimerHandle,
    election: TimerHandle,
    /// Never used, but kept because dropping a handle ends its thread.
    _file_check: TimerHandle,
}

impl TimerThreads {
    /// Starts the threads `election-timer`, `heartbeat` and `file-check`. They block on `pause_gate` while an injected
    /// fault pauses the node.
    pub fn start(heartbeat_interval: Duration, inbox: &Inbox, pause_gate: &PauseGate) -> Result<TimerThreads, String> {
        let election_timer =
            Timer { name: "election-timer", interval: None, make_item: || Incoming::ElectionTimerWakeup };
        let election = election_timer.spawn(inbox.clone(), pause_gate.clone())?;

        let heartbeat_timer = Timer {
            name: "heartbeat",
            interval: Some(heartbeat_interval),
            make_item: || Incoming::Input(Input::HeartbeatDue),
        };
        let heartbeat = heartbeat_timer.spawn(inbox.clone(), pause_gate.clone())?;

        let file_check_timer =
            Timer { name: "file-check", interval: Some(FILE_CHECK_INTERVAL), make_item: || Incoming::FileCheckDue };
        let file_check = file_check_timer.spawn(inbox.clone(), pause_gate.clone())?;

        // The raft loop sets the deadlines of the other two timers. This one starts at once.
        let first_check = Instant::now() + FILE_CHECK_INTERVAL;
        let _ = file_check.send(Some(first_check));

        Ok(TimerThreads { heartbeat_interval, heartbeat, election, _file_check: file_check })
    }

    pub fn set_heartbeat(&self, timer: HeartbeatTimer) {
        let first_tick = match timer {
            HeartbeatTimer::Start => Some(Instant::now() + self.heartbeat_interval),
            HeartbeatTimer::Stop => None,
        };
        // The thread runs until the process exits, so this cannot fail.
        let _ = self.heartbeat.send(first_tick);
    }

    pub fn set_election(&self, deadline: Instant) {
        let _ = self.election.send(Some(deadline));
    }
}

/// A timer that ticks at the most recently received deadline.
struct Timer {
    /// The name of its thread.
    name: &'static str,
    /// The time between further ticks, or `None` if the timer ticks only once per deadline.
    interval: Option<Duration>,
    /// Creates the item that a tick adds to the inbox.
    make_item: fn() -> Incoming,
}

impl Timer {
    /// Starts the timer's thread. The timer is stopped until it receives a deadline.
    fn spawn(self, inbox: Inbox, pause_gate: PauseGate) -> Result<TimerHandle, String> {
        let (handle, deadlines) = channel();
        threads::spawn(self.name, SMALL_STACK, move || self.run(&deadlines, &inbox, &pause_gate))?;
        Ok(handle)
    }

    fn run(self, deadlines: &Receiver<Option<Instant>>, inbox: &Inbox, pause_gate: &PauseGate) {
        let mut deadline: Option<Instant> = None;
        loop {
            let Some(due) = deadline else {
                // The timer is stopped, so wait without a timeout.
                let Ok(new_deadline) = deadlines.recv() else { return };
                deadline = new_deadline;
                continue;
            };

            let time_left = due.saturating_duration_since(Instant::now());
            match deadlines.recv_timeout(time_left) {
                Ok(new_deadline) => deadline = new_deadline,
                Err(RecvTimeoutError::Timeout) => {
                    pause_gate.wait_if_paused();
                    inbox.push((self.make_item)());
                    deadline = self.interval.map(|interval| next_tick(due, interval, Instant::now()));
                }
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }
}

/// Returns the time of the tick after `due`. If that has already passed, for example after a suspend, the missed ticks
/// are skipped, and the next one is an interval from now.
fn next_tick(due: Instant, interval: Duration, now: Instant) -> Instant {
    let next = due + interval;
    if next > now { next } else { now + interval }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missed_ticks_are_skipped() {
        let (due, interval) = (Instant::now(), Duration::from_secs(2));
        let next_tick_if_late = |late_millis| next_tick(due, interval, due + Duration::from_millis(late_millis)) - due;
        assert_eq!(next_tick_if_late(0), Duration::from_secs(2));
        assert_eq!(next_tick_if_late(1_999), Duration::from_secs(2), "a late tick does not shift the others");
        assert_eq!(next_tick_if_late(5_000), Duration::from_secs(7));
    }
}
