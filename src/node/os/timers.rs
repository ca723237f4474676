//! The election timer and the heartbeat timer. Each is a thread that sleeps until a deadline, and then notifies the
//! raft loop through its inbox.
//!
//! `raft_loop/timers.rs` draws the random election deadline. The heartbeat thread ticks on its own while this node is
//! the leader. A third timer makes the loop check its files, even if the node is idle.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use crate::node::gate::PauseGate;
use crate::node::inbox::{Inbox, Incoming};
use crate::node::limits::{FILE_CHECK_INTERVAL, SMALL_STACK};
use crate::node::threads::spawn;
use crate::raft::ready::{HeartbeatTimer, Input};

/// Sends a timer thread its next deadline, or `None` to stop it.
type TimerHandle = Sender<Option<Instant>>;

/// The loop's handle to the timer threads.
pub struct TimerThreads {
    interval: Duration,
    heartbeat: TimerHandle,
    election: TimerHandle,
    /// Dropping a handle ends its thread.
    _file_check: TimerHandle,
}

impl TimerThreads {
    /// Starts the threads `election-timer`, `heartbeat` and `file-check`. They block on `pause_gate` while an injected
    /// fault pauses the node.
    pub fn start(interval: Duration, inbox: &Inbox, pause_gate: &PauseGate) -> Result<TimerThreads, String> {
        let spawn_timer = |name, interval, notification: fn() -> Incoming| {
            let (handle, deadlines) = channel();
            let (inbox, pause_gate) = (inbox.clone(), pause_gate.clone());
            let on_tick = move || {
                pause_gate.wait_if_paused();
                inbox.push(notification());
            };
            spawn(name, SMALL_STACK, move || run_timer(&deadlines, interval, on_tick)).map(|_| handle)
        };
        let election = spawn_timer("election-timer", None, || Incoming::ElectionTimerWakeup)?;
        let heartbeat = spawn_timer("heartbeat", Some(interval), || Incoming::Input(Input::HeartbeatDue))?;
        let file_check = spawn_timer("file-check", Some(FILE_CHECK_INTERVAL), || Incoming::FileCheckDue)?;
        let _ = file_check.send(Some(Instant::now() + FILE_CHECK_INTERVAL));
        Ok(TimerThreads { interval, heartbeat, election, _file_check: file_check })
    }

    pub fn set_heartbeat(&self, timer: HeartbeatTimer) {
        let first_tick = (timer == HeartbeatTimer::Start).then(|| Instant::now() + self.interval);
        // The thread runs until the process exits, so this cannot fail.
        let _ = self.heartbeat.send(first_tick);
    }

    pub fn set_election(&self, deadline: Instant) {
        let _ = self.election.send(Some(deadline));
    }
}

/// Runs a timer thread. Calls `on_tick` at the most recently received deadline, and then after every `interval`, if
/// there is one.
fn run_timer(deadlines: &Receiver<Option<Instant>>, interval: Option<Duration>, on_tick: impl Fn()) {
    let mut next: Option<Instant> = None;
    loop {
        let received = match next {
            None => deadlines.recv().map_err(|_| RecvTimeoutError::Disconnected),
            Some(deadline) => deadlines.recv_timeout(deadline.saturating_duration_since(Instant::now())),
        };
        match received {
            Ok(deadline) => next = deadline,
            Err(RecvTimeoutError::Timeout) => {
                on_tick();
                next = next.zip(interval).map(|(last, interval)| next_tick(last, interval, Instant::now()));
            }
            Err(RecvTimeoutError::Disconnected) => return,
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
