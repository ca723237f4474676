//! Selects one of the [runs](raft_lab::runs) that the nodes have kept, for a command that is given no file.

use std::env;
use std::io::{self, ErrorKind, IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use raft_lab::runs::{self, Run};
use raft_lab::stdio;
use raft_lab::text::{escape_free_text, number, quote_excerpt};

use crate::os::thread::start_thread;
use crate::terminal::container;
use crate::terminal::options::Arguments;
use crate::terminal::output::Failure;

/// Where `client cluster` keeps its runs, relative to the current directory.
pub const LOCAL_RUNS_DIR: &str = "runs";
/// The command that checks the newest run under Compose.
pub const CHECK_COMMAND: &str = "docker exec lab client verify";
/// The list shows this many runs before the selected one, and as many after it.
const LISTED_NEIGHBOURS: usize = 4;
/// How long to wait for input on a pipe. The pipe alone means nothing: `docker compose run -T` always provides one,
/// which stays open and empty.
const PIPED_INPUT_TIMEOUT: Duration = Duration::from_millis(500);

/// Returns the directory that the variable `RUNS_DIR` names, as it does under Compose, or else [`LOCAL_RUNS_DIR`].
pub fn runs_dir() -> PathBuf {
    match env::var_os("RUNS_DIR") {
        Some(path) if !path.is_empty() => PathBuf::from(path),
        _ => PathBuf::from(LOCAL_RUNS_DIR),
    }
}

/// One of the kept runs, together with the others.
pub struct Selection {
    /// Oldest first.
    all_runs: Vec<Run>,
    index: usize,
}

impl Selection {
    pub fn run(&self) -> &Run {
        &self.all_runs[self.index]
    }

    /// Returns the runs that are not selected, newest first.
    pub fn others(&self) -> impl Iterator<Item = &Run> {
        self.all_runs.iter().rev().filter(|run| *run != self.run())
    }

    /// Lists the runs around the selected one. The text is empty if there is only one run.
    pub fn format_list(&self) -> String {
        if self.all_runs.len() == 1 {
            return String::new();
        }
        format_list(&self.all_runs, self.index, &runs_dir())
    }
}

/// Selects the run that `--run` names, or else the newest.
pub fn select(command: &str, arguments: &Arguments) -> Result<Selection, Failure> {
    let wanted_number = parse_run_flag(arguments)?;
    let all_runs = all(command, arguments)?;

    let index = match wanted_number {
        Some(number) => find(&all_runs, number)?,
        None => find_newest(&all_runs, &runs_dir())?,
    };
    Ok(Selection { all_runs, index })
}

/// Returns all runs, oldest first. Fails if there is none.
pub fn all(command: &str, arguments: &Arguments) -> Result<Vec<Run>, Failure> {
    if !arguments.has("--run") && has_piped_input()? {
        // A verdict on a kept run would be taken for one on that input.
        return Err(Failure::Usage("to read standard input, add -. To read a kept run, add --run N".to_string()));
    }

    let dir = runs_dir();
    let all_runs = list(&dir)?;
    if all_runs.is_empty() {
        return Err(no_runs_error(command, &dir));
    }
    Ok(all_runs)
}

/// Formats the error for a file or directory of the runs that cannot be read.
pub fn read_error(path: &Path, error: &io::Error) -> Failure {
    Failure::Usage(format!("cannot read {}: {}", path.display(), container::explain_file_error(error)))
}

fn parse_run_flag(arguments: &Arguments) -> Result<Option<u64>, Failure> {
    let Some(text) = arguments.value("--run") else { return Ok(None) };
    let Some(run_number) = number(text) else {
        return Err(Failure::Usage(format!(
            "--run: expected a number, got {}. Each start of the cluster is one run, which can contain all of the \
             assignment's examples. `client report` shows those",
            quote_excerpt(text)
        )));
    };
    Ok(Some(run_number))
}

/// Returns true if standard input is a pipe or a file, and a byte arrives from it in time.
fn has_piped_input() -> Result<bool, Failure> {
    if io::stdin().is_terminal() {
        return Ok(false);
    }

    // std cannot read with a timeout, so a thread reads. It may stay blocked until the program exits.
    let (sender, receiver) = mpsc::channel();
    start_thread("stdin", move || {
        let has_byte = stdio::stdin().read_exact(&mut [0]).is_ok();
        let _ = sender.send(has_byte);
    })?;
    Ok(receiver.recv_timeout(PIPED_INPUT_TIMEOUT).unwrap_or(false))
}

fn list(dir: &Path) -> Result<Vec<Run>, Failure> {
    match runs::list(dir) {
        Ok(all_runs) => Ok(all_runs),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(read_error(dir, &error)),
    }
}

fn no_runs_error(command: &str, dir: &Path) -> Failure {
    let advice = if container::in_project_container() {
        format!("After `docker compose up --build`, run `docker exec lab client {command}`")
    } else {
        "Without Docker, use the directory in which you started `client cluster`".to_string()
    };
    Failure::Usage(format!(
        "there is no run in {}, so {command} expects files with log output, or - for standard input. {advice}",
        with_separator(dir)
    ))
}

fn find(all_runs: &[Run], number: u64) -> Result<usize, Failure> {
    all_runs.iter().position(|run| run.number == number).ok_or_else(|| {
        let oldest = all_runs[0].number;
        let newest = all_runs[all_runs.len() - 1].number;
        let remark = if number < newest { ". See \"Size\" in client/docs/log.md for deleted runs" } else { "" };
        Failure::Usage(format!("there is no run {number}: the oldest is {oldest}, and the newest is {newest}{remark}"))
    })
}

fn find_newest(all_runs: &[Run], dir: &Path) -> Result<usize, Failure> {
    let index = all_runs.len() - 1;
    if runs::is_latest_start_lost(dir) {
        return Err(Failure::Usage(format!(
            "the latest start of the cluster could not keep its log output in {}. Is the disk full? For the start \
             before it, add --run {}",
            with_separator(dir),
            all_runs[index].number
        )));
    }
    Ok(index)
}

/// For example:
///
/// ```text
/// Runs in /output/ (one per start of the cluster; select one with --run N):
///   run 1: started 26 h ago, 3 nodes, pre-vote on, 71 kB
/// > run 2: started 5 min ago, 3 nodes, pre-vote off, 12 kB
/// ```
fn format_list(all_runs: &[Run], selected_index: usize, dir: &Path) -> String {
    let dir = with_separator(dir);
    let mut text = format!("Runs in {dir} (one per start of the cluster; select one with --run N):\n");

    let start = selected_index.saturating_sub(LISTED_NEIGHBOURS);
    let end = all_runs.len().min(selected_index + 1 + LISTED_NEIGHBOURS);
    if start > 0 {
        text += &format!("  … from run {}\n", all_runs[0].number);
    }
    for run in &all_runs[start..end] {
        let pointer = if *run == all_runs[selected_index] { '>' } else { ' ' };
        text += &format!("{pointer} run {}: {}\n", run.number, describe(run));
    }
    if end < all_runs.len() {
        text += &format!("  … to run {}\n", all_runs[all_runs.len() - 1].number);
    }

    text + "\n"
}

/// In a sentence, `runs/` is easier to recognize as a directory than `runs`.
fn with_separator(dir: &Path) -> String {
    dir.join("").display().to_string()
}

fn describe(run: &Run) -> String {
    let (Ok(started_at), Ok(settings)) = (run.started_at(), run.settings()) else {
        return "cannot be read".to_string();
    };

    let age = format_age(started_at.elapsed().unwrap_or_default().as_secs() / 60);
    let main_settings = escape_free_text(settings.lines().next().unwrap_or_default());
    let kilobytes = run.bytes().div_ceil(1000);
    let size = if kilobytes < 10_000 { format!("{kilobytes} kB") } else { format!("{} MB", kilobytes / 1000) };
    format!("started {age} ago, {main_settings}, {size}")
}

fn format_age(minutes: u64) -> String {
    let hours = minutes / 60;
    if hours < 2 {
        format!("{minutes} min")
    } else if hours < 48 {
        format!("{hours} h")
    } else {
        format!("{} days", hours / 24)
    }
}
