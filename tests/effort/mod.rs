//! How much the tests in `src` do, and what the program's work costs there.

use std::sync::LazyLock;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

/// This many random cases in `cargo test`; `CASES=10` makes it ten times as many.
pub fn case_count(few: u64) -> u64 {
    let times = env::var("CASES").map_or(Ok(1), |times| times.parse());
    few * times.unwrap_or_else(|error| panic!("CASES is how many times as many random cases: {error}"))
}

/// The CPU time of this thread, so that other work of the machine does not count. On a system that does not report it,
/// the time that has passed.
pub fn cpu_time() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    // Linux counts it when a thread gives way, and else every few milliseconds.
    thread::yield_now();
    let worked = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let worked = worked.split(' ').next().and_then(|nanoseconds| nanoseconds.parse().ok());
    worked.map_or_else(|| START.elapsed(), Duration::from_nanos)
}

/// Eight times the input takes about eight times as long, and not 64 times. `time` is for an input of this size, and
/// the best of three counts.
#[track_caller]
pub fn takes_linear_time(time: impl Fn(usize) -> Duration) {
    let best = |size| (0..3).map(|_| time(size)).min().unwrap_or_default();
    let (short, long) = (best(1), best(8));
    println!("{short:?}, and {long:?} for eight times the input");
    assert!(long < 32 * short);
}
