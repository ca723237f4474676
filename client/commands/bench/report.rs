//! Formats the output of `client bench`: the message at the start, and the report at the end, as text or JSON.
//!
//! The text report looks like this. Its first line has the number of writes, their rate, and their latencies: `p90` is
//! the latency that 90% of them did not exceed. The last line has the *costs*: disk syncs and messages per log entry.
//!
//! ```text
//! writes        400  800/s   p50 0.90 ms  p90 1.80 ms  p99 1.95 ms  p99.9 2.00 ms  max 2.00 ms
//!   ≤    1.02 ms        320  ████████████████████████████████████████
//!   ≤    2.05 ms         80  ██████████
//! errors          0
//! leader node_1: 400 entries, 1.000 syncs per entry on the leader, 4.00 messages per entry from all nodes
//! ```

use std::time::Duration;

use super::costs::Costs;
use super::histogram::{Histogram, format_millis};
use super::load::Workload;
use super::measure::Measurement;
use super::settings::{MAX_OPERATIONS, Settings};
use crate::json::{Json, Members};
use crate::terminal::output::pluralize;

/// The reported latency percentiles, as (label, rank in thousandths).
const PERCENTILES: [(&str, u64); 4] = [("p50", 500), ("p90", 900), ("p99", 990), ("p99.9", 999)];
const JSON_DECIMAL_PLACES: usize = 4;

/// Returns the message at the start, such as:
/// `Appending strings of 64 bytes to the log with 8 clients, for 10 s. Nodes: 127.0.0.1:26001, 127.0.0.1:26002`.
pub fn describe_workload(workload: &Workload) -> String {
    let Settings { client_count, seconds, max_operations, value_bytes, read_percent, key, .. } = &workload.settings;

    let action = match key {
        None => format!("Appending strings of {value_bytes} bytes to the log"),
        Some(key) => format!("Putting strings of {value_bytes} bytes under the key {key:?} ({read_percent} % reads)"),
    };
    let clients = pluralize(*client_count as usize, "client");

    // `MAX_OPERATIONS` is the default limit, which is not worth mentioning.
    let mut limits = format!("{seconds} s");
    if *max_operations < MAX_OPERATIONS {
        limits.push_str(&format!(" or {max_operations} operations"));
    }

    let addresses: Vec<_> = workload.options.cluster.members().map(|(_node, address)| address).collect();
    format!("{action} with {clients}, for {limits}. Nodes: {}\n", addresses.join(", "))
}

pub fn format_text(measurement: &Measurement) -> String {
    let results = &measurement.results;
    let mut text = String::new();

    for (label, latencies) in results.non_empty_histograms() {
        text.push_str(&format_latency_line(label, latencies, measurement.seconds));
        text.push_str(&latencies.render_chart());
    }

    text.push_str(&format!("errors  {:>9}\n", results.total_error_count()));
    for (error, count) in &results.error_counts {
        text.push_str(&format!("  {count:>12}  {error}\n"));
    }

    let costs_line = match &measurement.costs {
        Ok(costs) => format_costs_line(costs),
        Err(reason) => format!("syncs and messages per entry: unknown, because {reason}\n"),
    };
    text.push_str(&costs_line);
    text
}

fn format_latency_line(label: &str, latencies: &Histogram, seconds: f64) -> String {
    let count = latencies.count();
    let per_second = count as f64 / seconds;
    let mut line = format!("{label:<7} {count:>9}  {per_second:.0}/s ");

    for (percentile_label, per_mille) in PERCENTILES {
        let latency = latencies.percentile(per_mille);
        line.push_str(&format!("  {percentile_label} {}", format_millis(latency)));
    }
    line.push_str(&format!("  max {}\n", format_millis(latencies.max)));
    line
}

fn format_costs_line(costs: &Costs) -> String {
    let Costs { leader, entries, syncs_per_entry, messages_per_entry } = costs;
    let syncs = format!("{syncs_per_entry:.3} syncs per entry on the leader");
    let messages = format!("{messages_per_entry:.2} messages per entry from all nodes");
    format!("leader {leader}: {entries} entries, {syncs}, {messages}\n")
}

pub fn format_json(settings: &Settings, measurement: &Measurement) -> String {
    let results = &measurement.results;
    let mut members: Members = vec![
        ("clients", Json::from(settings.client_count)),
        ("size", Json::from(settings.value_bytes as u64)),
        ("pipeline", Json::from(settings.pipeline as u64)),
        ("reads_percent", Json::from(settings.read_percent)),
        ("seconds", rounded_json(measurement.seconds)),
        ("errors", Json::from(results.total_error_count())),
    ];

    for (label, latencies) in results.non_empty_histograms() {
        members.push((label, latencies_json(latencies, measurement.seconds)));
    }
    members.push(("latency_unit", Json::from("microseconds")));

    if let Ok(costs) = &measurement.costs {
        members.push(("leader", Json::string(costs.leader)));
        members.push(("entries", Json::from(costs.entries)));
        members.push(("syncs_an_entry", rounded_json(costs.syncs_per_entry)));
        members.push(("messages_an_entry", rounded_json(costs.messages_per_entry)));
    }

    format!("{:#}\n", Json::object(members))
}

fn latencies_json(latencies: &Histogram, seconds: f64) -> Json {
    let count = latencies.count();
    let per_second = (count as f64 / seconds) as u64;
    let mut members: Members = vec![("count", Json::from(count)), ("per_second", Json::from(per_second))];

    for (percentile_label, per_mille) in PERCENTILES {
        let latency = latencies.percentile(per_mille);
        members.push((percentile_label, microseconds_json(latency)));
    }
    members.push(("max", microseconds_json(latencies.max)));
    Json::object(members)
}

fn microseconds_json(latency: Duration) -> Json {
    Json::from(latency.as_micros() as u64)
}

fn rounded_json(number: f64) -> Json {
    // `Json::seconds` is used only for its rounding. The number need not be a time.
    Json::seconds(Duration::from_secs_f64(number), JSON_DECIMAL_PLACES)
}
