//! Runs the autograder's checks on a pool of threads. Each job runs one check on one student's file. Each thread has
//! its own [`StudentPlayer`], which runs the file as a simulated three-node cluster.

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use raft_lab::text::unpoisoned;

use super::checks::{CHECKS, Check, CheckGroup, CheckOutcome};
use super::result::{CheckError, inconclusive};
use super::story;
use crate::exam::student::processes::Python;
use crate::exam::student::world::player::StudentPlayer;
use crate::net::thread::start_thread;
use crate::terminal::output::{Failure, ProgressLine};

/// The number of threads is capped because each keeps up to 20 files open, and the OS limit may be as low as 256.
const MAX_THREADS: usize = 8;
/// The time that may be spent per file on shrinking stories. A *story* is a script that reproduces a failed check.
const SHRINK_BUDGET: Duration = Duration::from_secs(2);
/// The part of [`SHRINK_BUDGET`] that a single story may use.
const SHRINK_BUDGET_PER_STORY: Duration = Duration::from_millis(500);

struct QueuedFile {
    path: PathBuf,
    /// Whether the file passes the startup check. The first thread that needs the result runs the check, while the
    /// other threads wait.
    startup_ok: OnceLock<bool>,
    /// The unused part of [`SHRINK_BUDGET`].
    shrink_budget: Mutex<Duration>,
}

struct CheckQueue {
    files: Vec<QueuedFile>,
    checks: Vec<&'static Check>,
    /// Whether to build an HTML page for each failed check (`--save`).
    builds_pages: bool,
    next_job: AtomicUsize,
    result_sender: Sender<FinishedJob>,
}

struct FinishedJob {
    /// The index of the file in [`CheckQueue::files`].
    file: usize,
    check_name: &'static str,
    /// Usually one outcome. See [`CheckQueue::run_job`] for the exceptions.
    results: Vec<CheckOutcome>,
}

struct FileProgress {
    unfinished_jobs: usize,
    outcomes: Vec<CheckOutcome>,
}

/// Collects the results of all files as the workers finish them.
pub struct ResultCollector {
    receiver: Receiver<FinishedJob>,
    files: Vec<FileProgress>,
    finished_count: usize,
    job_count: usize,
    progress: ProgressLine,
}

/// Starts up to `threads` workers that run each of the `checks` on each file in `paths`.
pub fn start(
    python: &Arc<Python>,
    paths: Vec<PathBuf>,
    checks: &[&'static Check],
    threads: usize,
    builds_pages: bool,
) -> Result<ResultCollector, Failure> {
    let queued_file = |path| QueuedFile { path, startup_ok: OnceLock::new(), shrink_budget: Mutex::new(SHRINK_BUDGET) };
    let files: Vec<QueuedFile> = paths.into_iter().map(queued_file).collect();
    let job_count = files.len() * checks.len();
    let file_progress =
        files.iter().map(|_| FileProgress { unfinished_jobs: checks.len(), outcomes: Vec::new() }).collect();
    let (result_sender, receiver) = channel();
    let queue = Arc::new(CheckQueue {
        files,
        checks: checks.to_vec(),
        builds_pages,
        next_job: AtomicUsize::new(0),
        result_sender,
    });
    // Create one player on this thread, so that a failure to start Python is returned to the caller. The empty path is
    // a placeholder: each job sets the student's file.
    let first_player = StudentPlayer::new(python, PathBuf::new())?;
    for _ in 1..threads.min(MAX_THREADS).min(job_count) {
        let (queue, python) = (queue.clone(), python.clone());
        // If this worker cannot start Python, the other workers take over its jobs.
        start_thread("checks", move || {
            StudentPlayer::new(&python, PathBuf::new()).map(|player| queue.run_worker(player))
        })?;
    }
    start_thread("checks", move || queue.run_worker(first_player))?;
    Ok(ResultCollector { receiver, files: file_progress, finished_count: 0, job_count, progress: ProgressLine::new() })
}

impl ResultCollector {
    /// Waits for all results of one file, and returns them in the order of [`CHECKS`]. `file` is an index into the
    /// `paths` that were passed to [`start`].
    pub fn wait_for(&mut self, file: usize) -> Result<Vec<CheckOutcome>, Failure> {
        while self.files[file].unfinished_jobs > 0 {
            let disconnected = |_| Failure::Failed("cannot run any more checks".to_string());
            let FinishedJob { file, check_name, results } = self.receiver.recv().map_err(disconnected)?;
            self.finished_count += 1;
            self.progress.show(format_args!("{} of {} checks: {check_name} done", self.finished_count, self.job_count));
            self.files[file].unfinished_jobs -= 1;
            self.files[file].outcomes.extend(results);
        }
        self.progress.clear();
        let mut results = std::mem::take(&mut self.files[file].outcomes);
        results.sort_by_key(|result| CHECKS.iter().position(|check| check.name == result.check.name));
        Ok(results)
    }
}

impl CheckQueue {
    fn run_worker(&self, mut player: StudentPlayer) {
        loop {
            let next_job = self.next_job.fetch_add(1, Ordering::Relaxed);
            let (file_index, check) = (next_job / self.checks.len(), self.checks[next_job % self.checks.len()]);
            let Some(file) = self.files.get(file_index) else { return };
            player.set_file(file.path.clone());
            let results = self.run_job(file, check, &mut player);
            if self.result_sender.send(FinishedJob { file: file_index, check_name: check.name, results }).is_err() {
                return;
            }
        }
    }

    /// Runs `check`, provided that the file passes the startup check.
    ///
    /// The first job that reaches this function for a file runs the startup check on behalf of all jobs. If that check
    /// did not pass, or the user selected it, the first job also returns its outcome. A job can therefore return two
    /// outcomes. If `check` is the startup check and another job has already run it, this job returns none.
    fn run_job(&self, file: &QueuedFile, check: &'static Check, player: &mut StudentPlayer) -> Vec<CheckOutcome> {
        let (startup_check, mut results) = (&CHECKS[0], Vec::new());
        let startup_ok = *file.startup_ok.get_or_init(|| {
            let outcome = self.run_check(file, startup_check, player);
            let startup_ok = outcome.result.is_ok();
            results.extend(Some(outcome).filter(|_| !startup_ok || self.checks[0].name == startup_check.name));
            startup_ok
        });
        if check.name != startup_check.name {
            results.push(match startup_ok {
                true => self.run_check(file, check, player),
                false => CheckOutcome { check, result: inconclusive("needs nodes that start"), warning: None },
            });
        }
        results
    }

    fn run_check(&self, file: &QueuedFile, check: &'static Check, player: &mut StudentPlayer) -> CheckOutcome {
        player.world_mut().clear();
        let mut result = (check.run)(player.world_mut());
        let warning =
            player.world_mut().history.forbidden_imports_warning().filter(|_| check.group == CheckGroup::Startup);
        if let Err(CheckError::Fail(failure)) = &mut result {
            let (started_at, shrink_budget) = (Instant::now(), *unpoisoned(file.shrink_budget.lock()));
            story::shrink(player, failure, started_at + shrink_budget.min(SHRINK_BUDGET_PER_STORY));
            let mut shrink_budget = unpoisoned(file.shrink_budget.lock());
            *shrink_budget = shrink_budget.saturating_sub(started_at.elapsed());
            drop(shrink_budget);
            if self.builds_pages {
                failure.page = story::saved_page_json(player, failure);
            }
        }
        CheckOutcome { check, result, warning }
    }
}
