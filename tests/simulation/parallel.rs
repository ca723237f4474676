//! Runs many simulations on all cores, and turns their panics into values.
//!
//! A simulated node that panics has failed its test. For a deliberate bug, that is even the expected result. So the
//! threads of this module do not print their panics. A *panic hook* saves the message instead, and [`catch_panic`]
//! returns it. The hook is global, and passes the panics of all other threads on to the default hook.
//!
//! If a job panics outside `catch_panic`, the test still fails, but the panic's message is lost.

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::panic::{self, AssertUnwindSafe};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, Once};
use std::thread;

use super::run::env_number;
use crate::text::unpoisoned;

/// The panic hook recognises this module's threads by their name.
const THREAD_NAME: &str = "simulation";

thread_local! {
    /// The location and message of this thread's last panic.
    static LAST_PANIC: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Calls `job` for each number in `0..count`, until a call fails. Returns the error that occurred first.
pub fn try_in_parallel<E: Send>(count: u64, job: impl Fn(u64) -> Result<(), E> + Sync) -> Result<(), E> {
    let errors = Mutex::new(Vec::new());
    run_on_threads(count, |n| match job(n) {
        Ok(()) => ControlFlow::Continue(()),
        Err(error) => {
            // `unpoisoned` ignores that another thread may have panicked while it held the lock.
            unpoisoned(errors.lock()).push(error);
            ControlFlow::Break(())
        }
    });

    match unpoisoned(errors.into_inner()).into_iter().next() {
        Some(first_error) => Err(first_error),
        None => Ok(()),
    }
}

/// Calls `job` for each item. Returns the results in the order in which the calls have finished.
pub fn map_in_parallel<T: Copy + Sync, R: Send>(items: &[T], job: impl Fn(T) -> R + Sync) -> Vec<R> {
    let results = Mutex::new(Vec::new());
    run_on_threads(items.len() as u64, |n| {
        let result = job(items[n as usize]);
        unpoisoned(results.lock()).push(result);
        ControlFlow::Continue(())
    });
    unpoisoned(results.into_inner())
}

/// Calls `job` for each number in `0..count`, until a call returns `Break`.
fn run_on_threads(count: u64, job: impl Fn(u64) -> ControlFlow<()> + Sync) {
    let thread_count = thread_count();
    static INSTALL_HOOK: Once = Once::new();
    INSTALL_HOOK.call_once(install_panic_hook);

    let next_index = AtomicU64::new(0);
    let worker = || {
        loop {
            let index = next_index.fetch_add(1, Ordering::Relaxed);
            let should_continue = index < count && job(index).is_continue();
            if !should_continue {
                // Use up the remaining numbers, so that the other threads stop too.
                next_index.fetch_max(count, Ordering::Relaxed);
                break;
            }
        }
    };

    thread::scope(|scope| {
        for _ in 0..thread_count {
            let spawned = thread::Builder::new().name(THREAD_NAME.to_owned()).spawn_scoped(scope, worker);
            assert!(spawned.is_ok(), "cannot spawn a simulation thread");
        }
    });
}

fn thread_count() -> usize {
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get());
    env_number("SIM_THREADS").map_or(cores, |count| count as usize)
}

fn install_panic_hook() {
    let default_hook = panic::take_hook();
    panic::set_hook(Box::new(move |info| match thread::current().name() {
        Some(THREAD_NAME) => LAST_PANIC.set(info.to_string()),
        _ => default_hook(info),
    }));
}

/// Returns the result of `function`, or the message of its panic.
pub fn catch_panic<T>(function: impl FnOnce() -> T) -> Result<T, String> {
    // `AssertUnwindSafe` tells the compiler that the caller accepts data that a panic has left half-changed.
    let panic_value = match panic::catch_unwind(AssertUnwindSafe(function)) {
        Ok(result) => return Ok(result),
        Err(panic_value) => panic_value,
    };

    // Prefer the message that the hook has saved, because it includes the location.
    let hook_message = LAST_PANIC.with_borrow(String::clone);
    if !hook_message.is_empty() {
        return Err(hook_message);
    }
    Err(panic_value.downcast_ref::<String>().cloned().unwrap_or_else(|| "unknown panic".to_owned()))
}
