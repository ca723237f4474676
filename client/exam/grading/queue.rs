//! Runs the checks on a pool of threads. Each thread has its own `World` (see `student/world/mod.rs`).

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use raft_lab::text::unpoisoned;

use super::checks::{CHECKS, Check, Group, JudgedCheck};
use super::result::{Objection, unknown};
use super::story;
use crate::exam::student::processes::Python;
use crate::exam::student::world::player::StudentPlayer;
use crate::reach::thread::start_thread;
use crate::terminal::output::{Failure, ProgressLine};

/// The most threads: each has up to 20 open files, and a shell may allow 256.
const MOST_THREADS: usize = 8;
/// How much time may go into making the stories of one file shorter.
const SHORTEN_FILE: Duration = Duration::from_secs(2);
/// How much of it may go into one story.
const SHORTEN_STORY: Duration = Duration::from_millis(500);

struct FileToJudge {
    path: PathBuf,
    /// Whether its nodes start. The first thread that needs to know plays this check, and the others wait.
    starts: OnceLock<bool>,
    /// What is left of [`SHORTEN_FILE`].
    left: Mutex<Duration>,
}

struct CheckQueue {
    files: Vec<FileToJudge>,
    checks: Vec<&'static Check>,
    /// Whether each FAIL also gets a page, for `--save`.
    saves_pages: bool,
    next: AtomicUsize,
    finished: Sender<FinishedCheck>,
}

struct FinishedCheck {
    /// The index of its file.
    file: usize,
    name: &'static str,
    /// Usually the result of this check. The first check of a file that needs to know whether its nodes start also adds
    /// the result of `starts`. Then `starts` itself has none.
    results: Vec<JudgedCheck>,
}

/// The results of all files, as they arrive.
pub struct ExamResults {
    receiver: Receiver<FinishedCheck>,
    /// For each file how many checks are left, and the results of the others.
    files: Vec<(usize, Vec<JudgedCheck>)>,
    finished: usize,
    all: usize,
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
    let file = |path| FileToJudge { path, starts: OnceLock::new(), left: Mutex::new(SHORTEN_FILE) };
    let files: Vec<FileToJudge> = paths.into_iter().map(file).collect();
    let all = files.len() * checks.len();
    let results = files.iter().map(|_| (checks.len(), Vec::new())).collect();
    let (finished, receiver) = channel();
    let queue =
        Arc::new(CheckQueue { files, checks: checks.to_vec(), saves_pages, next: AtomicUsize::new(0), finished });
    let first = StudentPlayer::new(python, PathBuf::new())?;
    for _ in 1..threads.min(MOST_THREADS).min(all) {
        let (queue, python) = (queue.clone(), python.clone());
        // If this thread gets no nodes, the other threads do its work.
        start_thread("checks", move || StudentPlayer::new(&python, PathBuf::new()).map(|nodes| queue.work(nodes)))?;
    }
    start_thread("checks", move || queue.work(first))?;
    Ok(ExamResults { receiver, files: results, finished: 0, all, progress: ProgressLine::new(true) })
}

impl ExamResults {
    /// Waits for all results of this file, and returns them in the order of the table.
    pub fn wait_for(&mut self, file: usize) -> Result<Vec<JudgedCheck>, Failure> {
        while self.files[file].0 > 0 {
            let ended = |_| Failure::NotDone("cannot run any more checks".to_string());
            let FinishedCheck { file, name, results } = self.receiver.recv().map_err(ended)?;
            self.finished += 1;
            self.progress.show(format_args!("{} of {} checks: {name} done", self.finished, self.all));
            self.files[file].0 -= 1;
            self.files[file].1.extend(results);
        }
        self.progress.give_way();
        let mut results = std::mem::take(&mut self.files[file].1);
        results.sort_by_key(|result| CHECKS.iter().position(|check| check.name == result.check.name));
        Ok(results)
    }
}

impl CheckQueue {
    fn work(&self, mut nodes: StudentPlayer) {
        loop {
            let next = self.next.fetch_add(1, Ordering::Relaxed);
            let (place, check) = (next / self.checks.len(), self.checks[next % self.checks.len()]);
            let Some(file) = self.files.get(place) else { return };
            nodes.open(file.path.clone());
            let results = self.judge(file, check, &mut nodes);
            if self.finished.send(FinishedCheck { file: place, name: check.name, results }).is_err() {
                return;
            }
        }
    }

    fn judge(&self, file: &FileToJudge, check: &'static Check, nodes: &mut StudentPlayer) -> Vec<JudgedCheck> {
        let (first, mut results) = (&CHECKS[0], Vec::new());
        let starts = *file.starts.get_or_init(|| {
            let judged = self.play(file, first, nodes);
            let starts = judged.result.is_ok();
            results.extend(Some(judged).filter(|_| !starts || self.checks[0].name == first.name));
            starts
        });
        if check.name != first.name {
            results.push(match starts {
                true => self.play(file, check, nodes),
                false => JudgedCheck { check, result: unknown("needs nodes that start"), warning: None },
            });
        }
        results
    }

    fn play(&self, file: &FileToJudge, check: &'static Check, nodes: &mut StudentPlayer) -> JudgedCheck {
        nodes.world().clear();
        let mut result = (check.play)(nodes.world());
        let warning = nodes.world().history.forbidden_imports().filter(|_| check.group == Group::Start);
        if let Err(Objection::Fail(fail)) = &mut result {
            let (began, left) = (Instant::now(), *unpoisoned(file.left.lock()));
            story::shorten(nodes, fail, began + left.min(SHORTEN_STORY));
            let mut left = unpoisoned(file.left.lock());
            *left = left.saturating_sub(began.elapsed());
            drop(left);
            if self.saves_pages {
                fail.page = story::page(nodes, fail);
            }
        }
        JudgedCheck { check, result, warning }
    }
}
