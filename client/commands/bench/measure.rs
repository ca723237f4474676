//! Runs the measurement of `client bench`: starts one thread per simulated client, shows their progress, and merges
//! their results. It also polls the nodes at the start and the end of the measurement, because the status has the
//! counters of disk syncs and messages.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::costs::{Costs, compute_costs};
use super::load::{Results, SharedState, Workload, run_client};
use crate::net::status::{PolledNode, poll_all};
use crate::os::thread::start_thread;
use crate::terminal::output::{Failure, ProgressLine};

/// How often the progress line is updated.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// The shortest duration that is reported. Rates are divided by the duration, so it must not be zero.
const MIN_SECONDS: f64 = 0.001;

/// The result of a benchmark run.
pub struct Measurement {
    /// How long the measurement took, without the warm-up.
    pub seconds: f64,
    /// The syncs and messages per entry, or the reason why they are unknown.
    pub costs: Result<Costs, &'static str>,
    /// The latencies and errors of all clients.
    pub results: Results,
}

/// Runs the clients until they have all finished.
///
/// If there is no warm-up, the nodes must be polled before any client starts. The caller then passes that poll as
/// `early_poll`.
pub fn run_clients(
    workload: &Arc<Workload>,
    shared: &Arc<SharedState>,
    early_poll: Option<Vec<PolledNode>>,
) -> Result<Measurement, Failure> {
    let clients = start_clients(workload, shared)?;

    let remaining_warm_up = workload.measure_from.saturating_duration_since(Instant::now());
    thread::sleep(remaining_warm_up);
    let poll_at_start = match early_poll {
        Some(poll) => Ok(poll),
        None => poll_all(&workload.options.net_config()),
    };

    let progress = ProgressLine::new();
    wait_for_end_of_measurement(workload, shared, &clients, &progress);

    let poll_at_end = poll_all(&workload.options.net_config());
    let operation_count = shared.measured_operations.load(Ordering::Relaxed);
    progress.finish(format_args!("{operation_count} operations"));

    let results = join_clients(clients);
    let seconds = measured_seconds(workload, &results);
    let costs = match (poll_at_start, poll_at_end) {
        (Ok(before), Ok(after)) => compute_costs(&before, &after),
        _ => Err("the client could not ask the nodes"),
    };
    Ok(Measurement { seconds, costs, results })
}

fn start_clients(workload: &Arc<Workload>, shared: &Arc<SharedState>) -> Result<Vec<JoinHandle<Results>>, Failure> {
    let mut clients = Vec::new();
    for client_id in 1..=workload.settings.client_count {
        let workload = Arc::clone(workload);
        let shared = Arc::clone(shared);
        let client = start_thread("bench", move || run_client(client_id, &workload, &shared))?;
        clients.push(client);
    }
    Ok(clients)
}

/// Updates the progress line until the time is up or all clients have finished.
fn wait_for_end_of_measurement(
    workload: &Workload,
    shared: &SharedState,
    clients: &[JoinHandle<Results>],
    progress: &ProgressLine,
) {
    while workload.has_time_left() {
        if clients.iter().all(JoinHandle::is_finished) {
            return;
        }

        let time_left = workload.time_left();
        let operation_count = shared.measured_operations.load(Ordering::Relaxed);
        progress.show(format_args!("{operation_count} operations, {:.0} s left", time_left.as_secs_f64()));
        thread::sleep(PROGRESS_INTERVAL.min(time_left));
    }
}

/// Waits for the client threads, and merges their results.
fn join_clients(clients: Vec<JoinHandle<Results>>) -> Results {
    let mut merged_results = Results::default();
    for client in clients {
        if let Ok(client_results) = client.join() {
            merged_results.merge(client_results);
        }
    }
    merged_results
}

/// The measurement ends at its time limit, or earlier if the clients reach their operation limit.
fn measured_seconds(workload: &Workload, results: &Results) -> f64 {
    let ended_at = match results.finished_at {
        Some(finished_at) => finished_at.min(workload.measure_until),
        None => workload.measure_until,
    };

    let duration = ended_at.saturating_duration_since(workload.measure_from);
    duration.as_secs_f64().max(MIN_SECONDS)
}
