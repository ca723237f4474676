//! Runs the checks on a pool of threads. Each thread has its own `World` (see `student/world/mod.rs`).

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use raft_lab::text::unpoisoned;

use super::checks::{CHECKS, Check, CheckOutcome, Group};
use super::result::{CheckError, inconclusive};
use super::story;
use crate::exam::student::processes::Python;
use crate::exam::student::world::player::StudentPlayer;
use crate::net::thread::start_thread;
use crate::terminal::output::{Failure, ProgressLine};

/// The most threads: each has up to 20 open files, and a shell may allow 256.
const MAX_THREADS: usize = 8;
/// How much time may go into making the stories of one file shorter.
const SHRINK_BUDGET: Duration = Duration::from_secs(2);
/// How much of it may go into one story.
const SHRINK_BUDGET_PER_STORY: Duration = Duration::from_millis(500);

struct QueuedFile {
    path: PathBuf,
    /// Whether its nodes start. The first thread that needs to know plays this check, and the others wait.
    startup_ok: OnceLock<bool>,
    /// What is left of [`SHRINK_BUDGET`].
    shrink_budget: Mutex<Duration>,
}

struct CheckQueue {
    files: Vec<QueuedFile>,
    checks: Vec<&'static Check>,
    /// Whether each FAIL also gets a page, for `--save`.
    saves_pages: bool,
    next_job: AtomicUsize,
    result_sender: Sender<FinishedCheck>,
}

struct FinishedCheck {
    /// The index of its file.
    file: usize,
    name: &'static str,
    /// Usually the result of this check. The first check of a file that needs to know whether its nodes start also adds
    /// the result of `startup_ok`. Then `startup_ok` itself has none.
    results: Vec<CheckOutcome>,
}

/// The results of all files, as they arrive.
pub struct ExamResults {
    receiver: Receiver<FinishedCheck>,
    /// For each file how many checks are left, and the results of the others.
    files: Vec<(usize, Vec<CheckOutcome>)>,
    finished_count: usize,
    total: usize,
    progress: ProgressLine,
}

/// Starts to judge these files by these checks, with this many threads.
pub fn start(
    python: &Arc<Python>,
    paths: Vec<PathBuf>,
    checks: &[&'static Check],
    threads: usize,
    saves_pages: bool,
) -> Result<ExamResults, Failure> {
    let queued_file = |path| QueuedFile { path, startup_ok: OnceLock::new(), shrink_budget: Mutex::new(SHRINK_BUDGET) };
    let files: Vec<QueuedFile> = paths.into_iter().map(queued_file).collect();
    let total = files.len() * checks.len();
    let pending = files.iter().map(|_| (checks.len(), Vec::new())).collect();
    let (result_sender, receiver) = channel();
    let queue = Arc::new(CheckQueue {
        files,
        checks: checks.to_vec(),
        saves_pages,
        next_job: AtomicUsize::new(0),
        result_sender,
    });
    let first_player = StudentPlayer::new(python, PathBuf::new())?;
    for _ in 1..threads.min(MAX_THREADS).min(total) {
        let (queue, python) = (queue.clone(), python.clone());
        // If this thread gets no nodes, the other threads do its work.
        start_thread("checks", move || {
            StudentPlayer::new(&python, PathBuf::new()).map(|player| queue.run_worker(player))
        })?;
    }
    start_thread("checks", move || queue.run_worker(first_player))?;
    Ok(ExamResults { receiver, files: pending, finished_count: 0, total, progress: ProgressLine::new(true) })
}

impl ExamResults {
    /// Waits for all results of this file, and returns them in the order of the table.
    pub fn wait_for(&mut self, file: usize) -> Result<Vec<CheckOutcome>, Failure> {
        while self.files[file].0 > 0 {
            let disconnected = |_| Failure::Failed("cannot run any more checks".to_string());
            let FinishedCheck { file, name, results } = self.receiver.recv().map_err(disconnected)?;
            self.finished_count += 1;
            self.progress.show(format_args!("{} of {} checks: {name} done", self.finished_count, self.total));
            self.files[file].0 -= 1;
            self.files[file].1.extend(results);
        }
        self.progress.clear();
        let mut results = std::mem::take(&mut self.files[file].1);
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
            if self.result_sender.send(FinishedCheck { file: file_index, name: check.name, results }).is_err() {
                return;
            }
        }
    }

    fn run_job(&self, file: &QueuedFile, check: &'static Check, player: &mut StudentPlayer) -> Vec<CheckOutcome> {
        let (start_check, mut results) = (&CHECKS[0], Vec::new());
        let startup_ok = *file.startup_ok.get_or_init(|| {
            let outcome = self.run_check(file, start_check, player);
            let startup_ok = outcome.result.is_ok();
            results.extend(Some(outcome).filter(|_| !startup_ok || self.checks[0].name == start_check.name));
            startup_ok
        });
        if check.name != start_check.name {
            results.push(match startup_ok {
                true => self.run_check(file, check, player),
                false => CheckOutcome { check, result: inconclusive("needs nodes that start"), warning: None },
            });
        }
        results
    }

    fn run_check(&self, file: &QueuedFile, check: &'static Check, player: &mut StudentPlayer) -> CheckOutcome {
        player.world().clear();
        let mut result = (check.run)(player.world());
        let warning = player.world().history.forbidden_imports().filter(|_| check.group == Group::Start);
        if let Err(CheckError::Fail(failure)) = &mut result {
            let (started_at, shrink_budget) = (Instant::now(), *unpoisoned(file.shrink_budget.lock()));
            story::shorten(player, failure, started_at + shrink_budget.min(SHRINK_BUDGET_PER_STORY));
            let mut shrink_budget = unpoisoned(file.shrink_budget.lock());
            *shrink_budget = shrink_budget.saturating_sub(started_at.elapsed());
            drop(shrink_budget);
            if self.saves_pages {
                failure.page = story::page_json(player, failure);
            }
        }
        CheckOutcome { check, result, warning }
    }
}
