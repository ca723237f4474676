//! Copies the log output to the files of a [run](crate::runs).
//!
//! Only the thread `output-file` touches those files, and it reads the buffer of lines by itself. So a disk that hangs
//! blocks no other thread, and a blocked standard output does not block this one.
//!
//! After an error, the node keeps no further lines. It goes on if `client verify` can tell that they are lost, and
//! exits otherwise.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;

use super::buffer::FILE;
use super::reader::{OutputReader, SharedLog, Source};
use crate::node::limits::{OUTPUT_FILE_TIMEOUT, SMALL_STACK};
use crate::node::threads::{fatal, spawn};
use crate::runs::{self, OpenRun, PartWriter, Run, RunsDir};
use crate::settings::node::Settings;
use crate::stdio;
use crate::text::{escape_controls, unpoisoned};

/// Lets standard output wait for the thread `output-file`.
pub struct OutputFile {
    progress: Arc<Progress>,
    /// The position that the file had reached when the last wait timed out.
    stuck_at: Option<u64>,
}

#[derive(Default)]
struct Progress {
    /// The [position](OutputReader::position) up to which the thread is done with the lines.
    position: Mutex<u64>,
    has_advanced: Condvar,
}

/// The state of the thread `output-file`.
struct FileThread {
    runs_dir: PathBuf,
    settings: Settings,
    reader: OutputReader,
    progress: Arc<Progress>,
}

impl OutputFile {
    /// Returns `None` if the settings do not ask to keep the output.
    pub(super) fn start(settings: &Settings, log: &Arc<SharedLog>) -> Result<Option<OutputFile>, String> {
        let Some(runs_dir) = &settings.runs_dir else { return Ok(None) };

        let mut reader = OutputReader::new(log, Source::Buffer(FILE));
        reader.skip_to_end();

        let progress = Arc::new(Progress::default());
        let file_thread =
            FileThread { runs_dir: runs_dir.clone(), settings: settings.clone(), reader, progress: progress.clone() };
        spawn("output-file", SMALL_STACK, move || file_thread.run())?;

        Ok(Some(OutputFile { progress, stuck_at: None }))
    }

    /// Waits until the file has the lines up to `position`, or for [`OUTPUT_FILE_TIMEOUT`]. A disk that hangs causes
    /// only one wait.
    pub fn wait_until_written(&mut self, position: u64) {
        let written = unpoisoned(self.progress.position.lock());
        if self.stuck_at == Some(*written) {
            return;
        }

        let is_behind = |written: &mut u64| *written < position;
        let wait = self.progress.has_advanced.wait_timeout_while(written, OUTPUT_FILE_TIMEOUT, is_behind);
        let (written, outcome) = unpoisoned(wait);
        if outcome.timed_out() {
            self.stuck_at = Some(*written);
        }
    }
}

impl Progress {
    fn advance_to(&self, position: u64) {
        *unpoisoned(self.position.lock()) = position;
        self.has_advanced.notify_one();
    }
}

impl FileThread {
    /// Holds the locks on the runs until the process exits, even after it has given up. A node that restarts then stays
    /// in this run.
    fn run(mut self) -> ! {
        let runs_dir = match RunsDir::open(&self.runs_dir) {
            Ok(runs_dir) => runs_dir,
            Err(error) => self.give_up_without_run(&error),
        };
        let open_run = match self.join_run(&runs_dir) {
            Ok(open_run) => open_run,
            Err(error) => self.give_up_without_run(&error),
        };

        let Err(error) = self.write_lines(&open_run.run);
        if open_run.run.note_lost_lines().is_err() {
            fatal(&describe(&self.runs_dir, &error));
        }
        self.give_up(&error)
    }

    fn join_run(&self, runs_dir: &RunsDir) -> io::Result<OpenRun> {
        match self.settings.run_number {
            Some(number) => Run::new(&self.runs_dir, number).open(),
            None => runs_dir.join_run(&self.settings.run_settings()),
        }
    }

    fn write_lines(&mut self, run: &Run) -> io::Result<!> {
        let mut writer = PartWriter::open(run.clone(), self.settings.id, self.settings.cluster.size())?;
        let mut lines = Vec::new();

        loop {
            while self.reader.read(&mut lines) {
                writer.write(&lines)?;
                self.progress.advance_to(self.reader.position());
            }

            // The disk was so slow that the buffer has dropped lines.
            run.note_lost_lines()?;
            self.reader.skip_to_end();
        }
    }

    fn give_up_without_run(self, error: &io::Error) -> ! {
        if runs::has_run_that_seems_latest(&self.runs_dir) {
            fatal(&describe(&self.runs_dir, error));
        }
        self.give_up(error)
    }

    /// Prints a warning, and parks the thread.
    fn give_up(self, error: &io::Error) -> ! {
        drop(self.reader);
        self.progress.advance_to(u64::MAX);

        let line = format!("node: warning: {}\n", escape_controls(&describe(&self.runs_dir, error)));
        let _ = stdio::stderr().write_all(line.as_bytes());

        loop {
            thread::park();
        }
    }
}

fn describe(runs_dir: &Path, error: &io::Error) -> String {
    let dir = runs_dir.display();
    format!("cannot keep the log output in {dir}: {error}; help: fix that, and start the cluster again")
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::{Duration, Instant};

    use super::*;
    use crate::event::{Event, EventKind};
    use crate::node::clock::Clock;
    use crate::node::limits::MAX_OUTPUT_FILE_LAG;
    use crate::settings::node::tests::parse_settings;
    use crate::test_util::TempDir;
    use crate::types::{NodeId, Role};

    #[test]
    fn disk_that_hangs_too_long_loses_lines_and_the_run_says_so() {
        let dir = TempDir::new();
        let log = Arc::new(SharedLog::new(false, true, Clock::start()));
        let push = |text: String| {
            let kind = EventKind::Client { text };
            log.push(Event { at: Duration::ZERO, node: NodeId(1), term: 0, role: Role::Follower, kind });
        };

        // The thread waits for this lock before it writes anything.
        let turn = fs::File::create(dir.0.join(".turn")).unwrap();
        turn.lock().unwrap();
        let settings = parse_settings(&["1", "--runs-dir", dir.0.to_str().unwrap()], &[]);
        OutputFile::start(&settings, &log).unwrap();
        for _ in 0..MAX_OUTPUT_FILE_LAG / 100_000 + 2 {
            push("x".repeat(100_000));
        }
        turn.unlock().unwrap();

        let deadline = Instant::now() + Duration::from_mins(1);
        while !fs::read_to_string(dir.0.join("1/node_1.1.log")).is_ok_and(|text| text.contains("später")) {
            assert!(Instant::now() < deadline, "the file gets no later lines");
            push("später".to_string());
            thread::sleep(Duration::from_millis(10));
        }
        assert!(dir.0.join("1/node_lines_lost.log").exists());
    }
}
