//! The limits on the size of the kept output. "Size" in client/docs/log.md states the main ones for users.

use std::io;
use std::path::Path;

use super::run::list;

/// The size of one run, which its nodes share equally. It is less than the 2 million lines that `client verify` reads.
pub(super) const RUN_BYTES: u64 = 120_000_000;
/// The size of all earlier runs together, when a new run begins. A run that is in use is not among them.
pub(super) const EARLIER_RUNS_BYTES: u64 = 500_000_000;
/// Larger runs are deleted first, so that benchmarks displace each other, and not the run for a report. In a day of lab
/// work, a node prints about 4 MB.
pub(super) const SMALL_RUN_BYTES: u64 = 50_000_000;

/// Deletes the output of the oldest large runs, and then of the oldest small ones, until the rest fits the limit.
pub(super) fn delete_excess_output(runs_dir: &Path) -> io::Result<()> {
    let mut total_bytes = 0;
    let mut large_runs = Vec::new();
    let mut small_runs = Vec::new();
    for run in list(runs_dir)? {
        if run.is_in_use() {
            continue;
        }

        let bytes = run.bytes();
        total_bytes += bytes;
        if bytes > SMALL_RUN_BYTES {
            large_runs.push((run, bytes));
        } else {
            small_runs.push((run, bytes));
        }
    }

    for (run, bytes) in large_runs.into_iter().chain(small_runs) {
        if total_bytes <= EARLIER_RUNS_BYTES {
            break;
        }

        // A run that the user has made read-only stays. It must neither prevent the new run nor displace others.
        let _ = run.delete_output();
        total_bytes -= bytes;
    }
    Ok(())
}
