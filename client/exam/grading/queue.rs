//! Runs the autograder's checks on a pool of threads. Each job runs one check on one student's file. Each thread has
//! its own [`StudentPlayer`], which runs the file as a simulated three-node cluster, its *world*.
//!
//! The *startup check* tests whether the nodes start at all. It runs once per file, before the file's other checks.
//!
//! The job also *shrinks* a failed check's story: it removes the lines that are not needed to reproduce the failure.

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use raft_lab::text::unpoisoned;

use super::checks::{CHECKS, Check, CheckGroup, CheckOutcome};
use super::result::{CheckError, CheckFailure, inconclusive};
use super::story;
use crate::exam::student::processes::Python;
use crate::exam::student::world::player::StudentPlayer;
use crate::os::thread::start_thread;
use crate::terminal::output::{Failure, ProgressLine};

/// The number of threads is capped because each keeps up to 20 files open, and the OS limit may be as low as 256.
const MAX_THREADS: usize = 8;
/// The time that may be spent per file on shrinking stories.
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
    /// The number of the next job to run. The jobs of the first file come first, then those of the second, and so on.
    next_job: AtomicUsize,
    result_sender: Sender<FinishedJob>,
}

struct FinishedJob {
    /// The index of the file in [`CheckQueue::files`].
    file_index: usize,
    check_name: &'static str,
    /// Usually one outcome. See [`CheckQueue::run_job`] for the exceptions.
    outcomes: Vec<CheckOutcome>,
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

    start_workers(queue, python, threads.min(MAX_THREADS).min(job_count))?;

    Ok(ResultCollector { receiver, files: file_progress, finished_count: 0, job_count, progress: ProgressLine::new() })
}

/// Starts the worker threads. The player of one worker is created on this thread, so that a failure to start Python is
/// returned to the caller. The other workers create their own. The empty paths are placeholders: each job sets the
/// student's file.
fn start_workers(queue: Arc<CheckQueue>, python: &Arc<Python>, worker_count: usize) -> Result<(), Failure> {
    let first_player = StudentPlayer::new(python, PathBuf::new())?;

    let other_worker_count = worker_count.saturating_sub(1);
    for _ in 0..other_worker_count {
        let queue = queue.clone();
        let python = python.clone();
        start_thread("checks", move || {
            // If this worker cannot start Python, the other workers take over its jobs.
            if let Ok(player) = StudentPlayer::new(&python, PathBuf::new()) {
                queue.run_worker(player);
            }
        })?;
    }
    start_thread("checks", move || queue.run_worker(first_player))?;
    Ok(())
}

impl ResultCollector {
    /// Waits for all outcomes of one file, and returns them in the order of [`CHECKS`]. `file_index` refers to the
    /// `paths` that were passed to [`start`].
    pub fn wait_for(&mut self, file_index: usize) -> Result<Vec<CheckOutcome>, Failure> {
        while self.files[file_index].unfinished_jobs > 0 {
            self.receive_finished_job()?;
        }
        self.progress.clear();

        let mut outcomes = std::mem::take(&mut self.files[file_index].outcomes);
        outcomes.sort_by_key(|outcome| CHECKS.iter().position(|check| check.name == outcome.check.name));
        Ok(outcomes)
    }

    /// Waits until a job finishes, for any file, and stores its outcomes.
    fn receive_finished_job(&mut self) -> Result<(), Failure> {
        let Ok(FinishedJob { file_index, check_name, outcomes }) = self.receiver.recv() else {
            return Err(Failure::Failed("cannot run any more checks".to_string()));
        };

        self.finished_count += 1;
        self.progress.show(format_args!("{} of {} checks: {check_name} done", self.finished_count, self.job_count));

        let file = &mut self.files[file_index];
        file.unfinished_jobs -= 1;
        file.outcomes.extend(outcomes);
        Ok(())
    }
}

impl CheckQueue {
    /// Runs jobs until none is left, or until the [`ResultCollector`] has been dropped.
    fn run_worker(&self, mut player: StudentPlayer) {
        while let Some((file_index, check)) = self.take_job() {
            let file = &self.files[file_index];
            player.set_file(file.path.clone());
            let outcomes = self.run_job(file, check, &mut player);

            let sent = self.result_sender.send(FinishedJob { file_index, check_name: check.name, outcomes });
            if sent.is_err() {
                return;
            }
        }
    }

    /// Returns the index of the file and the check for the next job, or `None` if no job is left.
    fn take_job(&self) -> Option<(usize, &'static Check)> {
        let job_number = self.next_job.fetch_add(1, Ordering::Relaxed);
        let file_index = job_number / self.checks.len();
        let check_index = job_number % self.checks.len();
        if file_index < self.files.len() { Some((file_index, self.checks[check_index])) } else { None }
    }

    /// Runs `check`, provided that the file passes the startup check. Returns up to two outcomes:
    ///
    /// - The outcome of the startup check, if this job has run it. A pass is left out if that check was not selected.
    /// - The outcome of `check`, unless `check` is the startup check.
    fn run_job(&self, file: &QueuedFile, check: &'static Check, player: &mut StudentPlayer) -> Vec<CheckOutcome> {
        // Both `CHECKS` and the selection from it list the startup check first.
        let startup_check = &CHECKS[0];
        let is_startup_selected = self.checks[0].name == startup_check.name;
        let mut outcomes = Vec::new();

        // Only the first job that gets here for this file runs the closure. The others wait for its result.
        let startup_ok = *file.startup_ok.get_or_init(|| {
            let outcome = self.run_check(file, startup_check, player);
            let has_passed = outcome.result.is_ok();
            // Report a failure even if the user did not select this check, because it explains the other outcomes.
            if !has_passed || is_startup_selected {
                outcomes.push(outcome);
            }
            has_passed
        });
        if check.name == startup_check.name {
            return outcomes;
        }

        if startup_ok {
            outcomes.push(self.run_check(file, check, player));
        } else {
            outcomes.push(CheckOutcome {
                check,
                result: inconclusive("skipped: the nodes do not start", ""),
                warning: None,
            });
        }
        outcomes
    }

    fn run_check(&self, file: &QueuedFile, check: &'static Check, player: &mut StudentPlayer) -> CheckOutcome {
        let world = player.world_mut();
        world.clear();
        let mut result = (check.run)(world);
        if let Err(error) = &mut result {
            error.mention_uncaught_exception(&world.history);
        }

        // The warning about forbidden imports concerns the whole file, so only one check reports it.
        let warning = if check.group == CheckGroup::Startup { world.history.forbidden_imports_warning() } else { None };

        if let Err(CheckError::Fail(failure)) = &mut result {
            file.shrink_story(player, failure);
            if self.builds_pages {
                failure.page = story::saved_page_json(player, failure);
            }
        }
        CheckOutcome { check, result, warning }
    }
}

impl QueuedFile {
    /// Shrinks the failure's story, and subtracts the time that this takes from the file's budget.
    fn shrink_story(&self, player: &mut StudentPlayer, failure: &mut CheckFailure) {
        let started_at = Instant::now();
        // Copy the value, so that the lock is released at once. Other threads need it, and it is taken again below.
        let unused_budget: Duration = *unpoisoned(self.shrink_budget.lock());
        let deadline = started_at + unused_budget.min(SHRINK_BUDGET_PER_STORY);
        story::shrink(player, failure, deadline);

        let mut budget = unpoisoned(self.shrink_budget.lock());
        *budget = budget.saturating_sub(started_at.elapsed());
    }
}
