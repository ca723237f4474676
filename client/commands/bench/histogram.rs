//! A latency histogram with logarithmic buckets, so that memory use does not depend on the number of operations.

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
        let mut remaining = (self.count() * per_mille).div_ceil(1000).max(1);
        let percentile_bucket = self.buckets.iter().find(|(_, count)| {
            remaining = remaining.saturating_sub(**count);
            remaining == 0
        });
        percentile_bucket.map_or(self.max, |(bucket, _)| upper_bound(*bucket).min(self.max))
    }

    /// Renders a bar chart, from the lowest latency to the highest. Each bar's upper bound is twice that of the
    /// previous bar.
    pub fn render_chart(&self) -> String {
        let mut counts_by_exponent: BTreeMap<u32, u64> = BTreeMap::new();
        for (bucket, count) in &self.buckets {
            *counts_by_exponent.entry(bucket.div_ceil(BUCKETS_PER_DOUBLING)).or_default() += count;
        }
        let max_count = counts_by_exponent.values().copied().max().unwrap_or(1);
        let (first, last) = (counts_by_exponent.keys().next(), counts_by_exponent.keys().last());
        let mut text = String::new();
        for exponent in first.copied().unwrap_or(0)..=last.copied().unwrap_or(0) {
            let count = counts_by_exponent.get(&exponent).copied().unwrap_or(0);
            let bar = "█".repeat((count * MAX_BAR_WIDTH).div_ceil(max_count) as usize);
            text.push_str(&format!(
                "  ≤ {:>10}  {count:>9}  {bar}\n",
                format_millis(upper_bound(exponent * BUCKETS_PER_DOUBLING))
            ));
        }
        text
    }
}

/// Returns the first bucket whose upper bound is at least `latency`.
fn bucket_of(latency: Duration) -> u32 {
    let micros = latency.as_micros().max(1) as f64;
    (micros.log2() * f64::from(BUCKETS_PER_DOUBLING)).ceil() as u32
}

fn upper_bound(bucket: u32) -> Duration {
    Duration::from_secs_f64((f64::from(bucket) / f64::from(BUCKETS_PER_DOUBLING)).exp2() / 1e6)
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
