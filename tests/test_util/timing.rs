//! Measures CPU time, and how it grows with the size of the input.

use std::sync::LazyLock;
use std::time::{Duration, Instant};
use std::{fs, thread};

/// Returns the CPU time of the current thread. Unlike wall-clock time, it does not depend on the machine's load. Falls
/// back to wall-clock time on systems that do not report CPU time.
pub fn cpu_time() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    // Yield to get an up-to-date value. Otherwise Linux updates the thread's CPU time only every few milliseconds.
    thread::yield_now();
    let schedstat = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let cpu_nanos = schedstat.split(' ').next().and_then(|nanoseconds| nanoseconds.parse().ok());
    cpu_nanos.map_or_else(|| START.elapsed(), Duration::from_nanos)
}

/// Asserts that the running time grows about linearly with the input size. `measure` takes a scale factor for the
/// input, and returns the running time.
///
/// An input that is 8 times larger must take less than 32 times as long. Linear growth gives a factor of 8, and
/// quadratic growth gives 64. Each size is measured up to three times, and the shortest time counts.
#[track_caller]
pub fn assert_linear_time(measure: impl Fn(usize) -> Duration) {
    let small_input_time = (0..3).map(|_| mean_time(|| measure(1))).min().unwrap_or_default();

    for _ in 0..3 {
        let large_input_time = mean_time(|| measure(8));
        println!("{small_input_time:?}, and {large_input_time:?} for eight times the input");
        if large_input_time < 32 * small_input_time {
            return;
        }
    }
    panic!("the time grows faster than the input");
}

/// Repeats a measurement until the times add up to 20 ms, and returns their mean. The clock may advance only every few
/// milliseconds, so a single short measurement can be zero.
pub fn mean_time(measure: impl Fn() -> Duration) -> Duration {
    let mut total = Duration::ZERO;
    let mut count = 0;
    while total < Duration::from_millis(20) && count < 100 {
        total += measure();
        count += 1;
    }
    total / count
}
