//! Implements the `pause` fault, which suspends the node's threads.

use std::sync::{Arc, RwLock};
use std::thread;
use std::time::Duration;

/// Blocks threads during a pause, like SIGSTOP. Threads check the gate before any externally visible action.
///
/// A pause holds the write lock, so a thread that takes the read lock blocks until the pause is over.
#[derive(Clone, Default)]
pub struct PauseGate {
    lock: Arc<RwLock<()>>,
}

impl PauseGate {
    /// Blocks while the node is paused.
    pub fn wait_if_paused(&self) {
        let guard = self.lock.read();
        drop(guard);
    }

    /// Pauses the node, including the calling thread, for `duration`.
    pub fn pause(&self, duration: Duration) {
        let _guard = self.lock.write();
        thread::sleep(duration);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Instant;

    #[test]
    fn a_gate_is_open_before_a_pause_and_after_it() {
        let gate = PauseGate::default();
        gate.wait_if_paused();
        let (other, started) = (gate.clone(), Instant::now());
        let pauser = thread::spawn(move || other.pause(Duration::from_millis(50)));
        while gate.lock.try_read().is_ok() && !pauser.is_finished() {
            thread::yield_now();
        }
        gate.wait_if_paused();
        assert!(started.elapsed() >= Duration::from_millis(50));
        assert!(pauser.join().is_ok());
        gate.wait_if_paused();
    }
}
