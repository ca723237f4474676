//! A latency histogram with logarithmic buckets, so that memory use does not depend on the number of operations.
//! `client bench` uses it for percentiles and for a bar chart.
//!
//! Bucket `n` counts the latencies up to 2^(n/32) µs that fit in no lower bucket. For example, the upper bound is 1 µs
//! for bucket 0, 2 µs for bucket 32, and 1024 µs for bucket 320.

use std::collections::BTreeMap;
use std::time::Duration;

/// The number of buckets between a latency and twice that latency. With 32, each bucket's upper bound is 2.2% above its
/// lower bound.
const BUCKETS_PER_DOUBLING: u32 = 32;
/// The width of the longest bar in the chart, in characters.
const MAX_BAR_WIDTH: u64 = 40;

#[derive(Clone, Default)]
pub struct Histogram {
    /// Maps each bucket's index to its number of samples.
    buckets: BTreeMap<u32, u64>,
    /// The highest latency, which is exact.
    pub max: Duration,
}

impl Histogram {
    pub fn add(&mut self, latency: Duration) {
        *self.buckets.entry(bucket_of(latency)).or_default() += 1;
        self.max = self.max.max(latency);
    }

    pub fn merge(&mut self, other: &Histogram) {
        for (bucket, count) in &other.buckets {
            *self.buckets.entry(*bucket).or_default() += count;
        }
        self.max = self.max.max(other.max);
    }

    pub fn count(&self) -> u64 {
        self.buckets.values().sum()
    }

    /// Returns the latency at the given percentile. `per_mille` is in thousandths, such as 990 for p99. The result is
    /// rounded up to a bucket's upper bound, so it may be up to 3% too high.
    pub fn percentile(&self, per_mille: u64) -> Duration {
        // The position of the wanted sample among the sorted samples, starting at 1.
        let rank = (self.count() * per_mille).div_ceil(1000).max(1);

        let mut samples_so_far = 0;
        for (&bucket, &count) in &self.buckets {
            samples_so_far += count;
            if samples_so_far >= rank {
                return upper_bound(bucket).min(self.max);
            }
        }
        self.max
    }

    /// Renders a bar chart, from the lowest latency to the highest. Row `n` counts the latencies up to 2^n µs that fit
    /// in no lower row:
    ///
    /// ```text
    ///   ≤    1.02 ms        320  ████████████████████████████████████████
    ///   ≤    2.05 ms         80  ██████████
    /// ```
    pub fn render_chart(&self) -> String {
        let mut counts_by_row: BTreeMap<u32, u64> = BTreeMap::new();
        for (bucket, count) in &self.buckets {
            let row = bucket.div_ceil(BUCKETS_PER_DOUBLING);
            *counts_by_row.entry(row).or_default() += count;
        }

        let first_row = counts_by_row.keys().copied().min().unwrap_or(0);
        let last_row = counts_by_row.keys().copied().max().unwrap_or(0);
        let max_count = counts_by_row.values().copied().max().unwrap_or(1);

        let mut chart = String::new();
        for row in first_row..=last_row {
            let last_bucket = row * BUCKETS_PER_DOUBLING;
            let label = format_millis(upper_bound(last_bucket));

            let count = counts_by_row.get(&row).copied().unwrap_or(0);
            let bar_width = (count * MAX_BAR_WIDTH).div_ceil(max_count);
            let bar = "█".repeat(bar_width as usize);

            chart.push_str(&format!("  ≤ {label:>10}  {count:>9}  {bar}\n"));
        }
        chart
    }
}

/// Returns the first bucket whose upper bound is at least `latency`.
fn bucket_of(latency: Duration) -> u32 {
    let micros = latency.as_micros().max(1) as f64;
    let doublings = micros.log2();
    (doublings * f64::from(BUCKETS_PER_DOUBLING)).ceil() as u32
}

/// Returns the highest latency that `bucket` counts.
fn upper_bound(bucket: u32) -> Duration {
    let doublings = f64::from(bucket) / f64::from(BUCKETS_PER_DOUBLING);
    let micros = doublings.exp2();
    Duration::from_secs_f64(micros / 1_000_000.0)
}

/// Formats a duration in milliseconds, like `0.42 ms`, `12.3 ms` or `123 ms`.
pub fn format_millis(time: Duration) -> String {
    let millis = time.as_secs_f64() * 1000.0;
    match millis {
        ..10.0 => format!("{millis:.2} ms"),
        ..100.0 => format!("{millis:.1} ms"),
        _ => format!("{millis:.0} ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_bound_is_at_most_3_percent_above_latency() {
        let mut previous_bucket = 0;
        for micros in (1..5000).chain((5000..10_000_000).step_by(977)) {
            let latency = Duration::from_micros(micros);
            let bucket = bucket_of(latency);
            assert!(bucket >= previous_bucket, "{micros} in bucket {bucket}");
            let bound = upper_bound(bucket);
            assert!(latency <= bound && bound <= latency * 33 / 32, "{micros} in bucket {bucket}, up to {bound:?}");
            previous_bucket = bucket;
        }
        assert_eq!(bucket_of(Duration::ZERO), bucket_of(Duration::from_micros(1)));
    }

    /// Returns a histogram of the latencies from 1 to 1000 µs. Builds it from two halves, to exercise `merge` too.
    fn merged_histogram() -> Histogram {
        let (mut even, mut odd) = (Histogram::default(), Histogram::default());
        for micros in 1..=1000 {
            let histogram = if micros % 2 == 0 { &mut even } else { &mut odd };
            histogram.add(Duration::from_micros(micros));
        }
        even.merge(&odd);
        even
    }

    #[test]
    fn percentiles_match_sorted_samples() {
        let histogram = merged_histogram();
        assert_eq!((histogram.count(), histogram.max), (1000, Duration::from_micros(1000)));
        for (per_mille, expected) in [(1, 1), (500, 500), (990, 990), (1000, 1000)] {
            let actual = histogram.percentile(per_mille).as_micros() as u64;
            assert!((expected..=expected + expected / 32).contains(&actual), "{per_mille} of 1000: {actual} µs");
        }
        assert_eq!(Histogram::default().percentile(500), Duration::ZERO);
    }

    #[test]
    fn chart_labels_bars_in_milliseconds() {
        let chart = merged_histogram().render_chart();
        assert!(chart.contains(" 0.06 ms "), "{chart}");
    }
}
