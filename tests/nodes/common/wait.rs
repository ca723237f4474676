//! Waits for a condition by polling.
//!
//! A wait consists of two functions: `observe` reads the current state, and `is_done` checks it. They are separate so
//! that a timeout can report the last state. The idea is from the test libraries Awaitility and Gomega.

use std::fmt::Debug;
use std::thread;
use std::time::{Duration, Instant};

/// The time limit for any wait in a test. It is generous, because a machine that runs many builds and tests is slow.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the first state that satisfies `is_done`. After [`TEST_TIMEOUT`], fails the test and prints the last state.
#[track_caller]
pub fn wait_until<T: Debug>(description: &str, observe: impl FnMut() -> T, is_done: impl Fn(&T) -> bool) -> T {
    wait_at_most(TEST_TIMEOUT, description, observe, is_done)
}

/// Like [`wait_until`], with another time limit.
#[track_caller]
pub fn wait_at_most<T: Debug>(
    timeout: Duration,
    description: &str,
    observe: impl FnMut() -> T,
    is_done: impl Fn(&T) -> bool,
) -> T {
    let state = poll(timeout, observe, &is_done);
    assert!(is_done(&state), "timed out after {timeout:?} waiting for: {description}\nlast seen: {state:#?}");
    state
}

/// Returns the first state that satisfies `is_done`, or else the state after `timeout`. Unlike [`wait_until`], it
/// never fails the test, so the caller can write a more detailed failure message.
pub fn poll<T>(timeout: Duration, mut observe: impl FnMut() -> T, is_done: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + timeout;
    loop {
        // Read the clock before the state, so that a timeout is always based on a state from after the deadline.
        let is_last_attempt = Instant::now() >= deadline;
        let state = observe();
        if is_done(&state) || is_last_attempt {
            return state;
        }

        thread::sleep(POLL_INTERVAL);
    }
}

#[test]
fn wait_returns_the_first_accepted_state() {
    let mut states = 1..;
    assert_eq!(wait_until("a multiple of 3", || states.next().unwrap(), |number| number % 3 == 0), 3);
}

#[test]
#[should_panic(expected = "waiting for: a leader\nlast seen: \"узел 1 is a follower\"")]
fn timeout_reports_the_last_state() {
    wait_at_most(Duration::ZERO, "a leader", || "узел 1 is a follower", |state| state.contains("leader"));
}
