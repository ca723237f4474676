//! `client exam`: grades a student's Python file by running it as three nodes and checking the calls between them.
//!
//! A *check* is one test, such as `dead-leader`. It passes, *fails*, or is *inconclusive*: it could not test its
//! subject, say because no leader was elected. For example, `client exam handed-in --csv grades.csv` runs all checks on
//! each student's file, prints a report for each file, and writes a table of grades.
//!
//! - `directory` reads what students have handed in, and `submissions` selects the files to grade.
//! - `queue` runs the checks on a thread pool.
//! - `checks` lists the checks. `startup`, `three_nodes`, `same_log`, `log_comparison`, `votes`, `two_leaders`,
//!   `step_down`, `single_node`, `mid_round` and `output` implement them.
//! - `trial` controls the nodes during a check. It records each step in a story (`src/tools/play/mod.rs`).
//! - `timing` adapts the time limits of a trial to the student's election timeout and heartbeat interval.
//! - `problem` finds the first step of the protocol that is missing or broken.
//! - `story` shortens the story of a failed check.
//! - `result` defines the result of a check, and `report` formats the results as text.
//! - `grade_table` formats them as CSV (`--csv`), and `pages` saves the stories as HTML pages (`--save`).

mod checks;
mod directory;
mod grade_table;
mod log_comparison;
mod mid_round;
mod output;
mod pages;
mod problem;
mod queue;
mod report;
mod result;
mod same_log;
mod single_node;
mod startup;
mod step_down;
mod story;
mod submissions;
mod three_nodes;
mod timing;
mod trial;
mod two_leaders;
mod votes;

use std::fs;
use std::num::NonZero;
use std::path::{self, Path};
use std::thread;

use raft_lab::text::{escape_free_text, nearest};

use checks::{CHECKS, Check};
use pages::PageDir;
use submissions::Submissions;

use crate::exam::csv;
use crate::exam::student::processes::Python;
use crate::page::browser;
use crate::terminal::container::in_project_container;
use crate::terminal::file::{OutputFile, OutputFileKind, WayOut, read_head};
use crate::terminal::options::Arguments;
use crate::terminal::output::{
    Failure, as_usage_error, combine_exit_codes, print_ignoring_closed_output, print_stderr,
};

/// The version of the checks. Increment it with every change that can alter a student's results.
const EXAM_VERSION: u32 = 14;
const CSV_FILE: OutputFileKind = OutputFileKind {
    flag: "--csv",
    description: "a table of client exam",
    has_expected_format: grade_table::is_grade_table,
    in_container: WayOut::Mount,
};

/// Runs `client exam`. Returns an error with the exit code if a graded check has not passed.
pub fn grade(arguments: &Arguments) -> Result<(), Failure> {
    let checks = select_checks(arguments.value("--only"))?;

    let mut exam_output = ExamOutput::new(arguments.value("--csv"))?;
    let is_not_a_submission = |path: &Path| is_own_output(path, arguments);
    let submissions = Submissions::find(&arguments.positional, &is_not_a_submission)?;
    let paths = submissions.absolute_paths()?;
    let python = Python::require("exam")?;
    let pages_dir = arguments.value("--save").map(PageDir::create).transpose()?;

    exam_output.table += &grade_table::header(&checks);
    exam_output.print(&banner(&python))?;

    // A worker often blocks while it waits for its nodes, so one extra thread keeps the CPUs busy.
    let threads = thread::available_parallelism().map_or(1, NonZero::get) + 1;
    let builds_pages = pages_dir.is_some();
    let result_collector = queue::start(&python, paths, &checks, threads, builds_pages).map_err(as_usage_error)?;

    let exit_codes = report_results(&submissions, &checks, result_collector, pages_dir, &mut exam_output)?;
    exam_output.finish()?;
    combine_exit_codes(&exit_codes)
}

/// Writes each file's report, pages and row of the table in the order of the files, and then an overview if there
/// are several. Returns one exit code per file.
fn report_results(
    submissions: &Submissions,
    checks: &[&Check],
    mut result_collector: queue::ResultCollector,
    mut pages_dir: Option<PageDir>,
    exam_output: &mut ExamOutput,
) -> Result<Vec<u8>, Failure> {
    let mut summary_lines = String::new();
    let mut exit_codes = Vec::new();
    for (index, file) in submissions.graded_paths.iter().enumerate() {
        let outcomes = result_collector.wait_for(index)?;
        let path = file.display().to_string();
        let name = escape_free_text(&path);

        let summary = report::summarise(&outcomes);
        summary_lines.push_str(&format!("  {name}: {}\n", summary.text));
        exit_codes.push(summary.exit_code);

        let file_report = report::format_report(&path, &outcomes) + &submissions.skip_notice(file);
        exam_output.print(&file_report)?;
        if let Some(dir) = &mut pages_dir {
            let page_list = dir.update(&path, &outcomes);
            exam_output.print(&page_list)?;
        }
        exam_output.table += &grade_table::row(checks, &outcomes, &name);
    }

    let file_count = submissions.graded_paths.len();
    if file_count > 1 {
        exam_output.print(&format!("\n{file_count} files\n{summary_lines}"))?;
    }
    exam_output.print(&submissions.ungraded_section())?;
    Ok(exit_codes)
}

/// Returns the checks listed in `--only`, or all checks if the flag is absent.
fn select_checks(only: Option<&str>) -> Result<Vec<&'static Check>, Failure> {
    let Some(only) = only else { return Ok(CHECKS.iter().collect()) };
    let selected_names: Vec<&str> = only.split(',').collect();
    let known_names: Vec<&str> = CHECKS.iter().map(|check| check.name).collect();

    if let Some(unknown_name) = selected_names.iter().find(|name| !known_names.contains(name)) {
        let expected = known_names.join(", ");
        let mut message = format!("--only: unknown check {unknown_name:?}; expected one of {expected}.");
        if let Some(similar_name) = nearest(unknown_name, known_names.iter().copied()) {
            message.push_str(&format!(" Did you mean {similar_name}?"));
        }
        return Err(Failure::Usage(message));
    }

    Ok(CHECKS.iter().filter(|check| selected_names.contains(&check.name)).collect())
}

fn banner(python: &Python) -> String {
    let crate_version = env!("CARGO_PKG_VERSION");
    let python_version = &python.version;
    let warning = if in_project_container() { "" } else { " The file runs with your permissions, without a sandbox." };
    format!(
        "Exam {EXAM_VERSION} of raft-lab {crate_version}, Python {python_version}.\n\
         The exam's number is the version of its checks.{warning}\n"
    )
}

/// The exam's output may be in the directory that it grades, and must not be taken for a submission. Returns true if
/// this run writes to `path` or below it, or if `path` is a table or a page of an earlier run.
fn is_own_output(path: &Path, arguments: &Arguments) -> bool {
    let file_start = if path.is_file() { read_head(path).unwrap_or_default() } else { String::new() };
    let has_page_name = CHECKS.iter().any(|check| path.to_string_lossy().ends_with(&format!("-{}.html", check.name)));

    receives_output_of_this_run(path, arguments)
        || grade_table::is_grade_table(&file_start)
        || (has_page_name && browser::is_standalone_page(&file_start))
}

fn receives_output_of_this_run(path: &Path, arguments: &Arguments) -> bool {
    let Ok(path) = fs::canonicalize(path) else { return false };

    // The table need not exist yet, so resolve its directory too.
    let csv_path = arguments.value("--csv").filter(|name| *name != "-").and_then(|name| path::absolute(name).ok());
    let csv_dir = csv_path.as_deref().and_then(Path::parent).and_then(Path::to_str);

    // If the shell has redirected the report to a file, `/dev/stdout` or `/dev/stderr` is a link to that file.
    let names =
        [arguments.value("--csv"), csv_dir, arguments.value("--save"), Some("/dev/stdout"), Some("/dev/stderr")];
    let mut destinations = names.into_iter().flatten().filter_map(|name| fs::canonicalize(name).ok());

    // For `--csv results/grades.csv`, this is true for both `results/grades.csv` and `results`.
    destinations.any(|destination| destination.starts_with(&path))
}

/// Writes the text reports and the table of grades. A failure to write is returned as a usage error, so that its exit
/// code differs from that of a failed check.
struct ExamOutput {
    /// `None` without `--csv`.
    csv_file: Option<OutputFile>,
    table: String,
}

impl ExamOutput {
    fn new(csv_name: Option<&str>) -> Result<ExamOutput, Failure> {
        let checked = csv_name.map(|name| OutputFile::check(&CSV_FILE, Path::new(name)));
        let csv_file = checked.transpose().map_err(as_usage_error)?;
        Ok(ExamOutput { csv_file, table: String::new() })
    }

    /// Prints to standard output, or to standard error if the CSV goes to standard output.
    fn print(&self, text: &str) -> Result<(), Failure> {
        if self.csv_file.as_ref().is_some_and(OutputFile::is_stdout) {
            print_stderr(text);
            return Ok(());
        }
        print_ignoring_closed_output(text).map_err(as_usage_error)
    }

    fn finish(self) -> Result<(), Failure> {
        let Some(csv_file) = self.csv_file else { return Ok(()) };
        csv_file.write(&csv::with_bom_unless_ascii(self.table)).map_err(as_usage_error)
    }
}
