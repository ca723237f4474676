//! Compares the CPU time of two computations.

use super::timing::{cpu_time, mean_time};

/// Asserts that `work` needs less than `max_ratio` times the CPU time of `reference`, in one of three attempts.
#[track_caller]
pub fn assert_time_ratio(max_ratio: f64, work: impl Fn(), reference: impl Fn()) {
    let time_of = |run: &dyn Fn()| {
        let started = cpu_time();
        run();
        cpu_time() - started
    };

    for _ in 0..3 {
        let work_time = mean_time(|| time_of(&work));
        let reference_time = mean_time(|| time_of(&reference));
        let ratio = work_time.div_duration_f64(reference_time);
        println!("{work_time:?} is {ratio:.2} times {reference_time:?}");
        if ratio < max_ratio {
            return;
        }
    }
    panic!("it takes at least {max_ratio} times as long as the reference");
}
