//! How much the tests in `src` do, and what the program's work costs there.

use std::sync::LazyLock;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

/// This many random cases in `cargo test`; `CASES=10` makes it ten times as many.
pub fn case_count(base_count: u64) -> u64 {
    let factor = env::var("CASES").map_or(Ok(1), |factor| factor.parse());
    base_count * factor.unwrap_or_else(|error| panic!("CASES is how many times as many random cases: {error}"))
}

/// The CPU time of this thread, so that other work of the machine does not count. On a system that does not report it,
/// the time that has passed.
pub fn cpu_time() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    // Linux counts it when a thread gives way, and else every few milliseconds.
    thread::yield_now();
    let schedstat = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let cpu_nanos = schedstat.split(' ').next().and_then(|nanoseconds| nanoseconds.parse().ok());
    cpu_nanos.map_or_else(|| START.elapsed(), Duration::from_nanos)
}

/// Eight times the input takes about eight times as long, and not 64 times. `measure` is for an input of this size, and
/// the best of three counts.
#[track_caller]
pub fn takes_linear_time(measure: impl Fn(usize) -> Duration) {
    let best_time = |size| (0..3).map(|_| measure(size)).min().unwrap_or_default();
    let (short, long) = (best_time(1), best_time(8));
    println!("{short:?}, and {long:?} for eight times the input");
    assert!(long < 32 * short);
}
