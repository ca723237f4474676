//! Helpers for the unit tests in `src`: they scale the number of random cases, and measure CPU time.

use std::sync::LazyLock;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

/// Returns the number of random cases to run: `base_count`, multiplied by the environment variable `CASES` if it is
/// set.
pub fn case_count(base_count: u64) -> u64 {
    let factor = env::var("CASES").map_or(Ok(1), |factor| factor.parse());
    base_count * factor.unwrap_or_else(|error| panic!("CASES must be a whole number: {error}"))
}

/// Returns the CPU time of this thread, which does not depend on the machine's load. Falls back to wall-clock time on
/// systems that do not report it.
pub fn cpu_time() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    // Linux updates the counter when a thread yields, and otherwise only every few milliseconds.
    thread::yield_now();
    let schedstat = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let cpu_nanos = schedstat.split(' ').next().and_then(|nanoseconds| nanoseconds.parse().ok());
    cpu_nanos.map_or_else(|| START.elapsed(), Duration::from_nanos)
}

/// Asserts that eight times the input takes less than 32 times as long. Linear growth gives a factor of 8, and
/// quadratic growth 64. `measure` returns the time for a given relative input size, and the best of three runs is used.
#[track_caller]
pub fn assert_linear_time(measure: impl Fn(usize) -> Duration) {
    let best_time = |size| (0..3).map(|_| measure(size)).min().unwrap_or_default();
    let (small_input_time, large_input_time) = (best_time(1), best_time(8));
    println!("{small_input_time:?}, and {large_input_time:?} for eight times the input");
    assert!(large_input_time < 32 * small_input_time);
}
