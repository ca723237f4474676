//! `client exam`: grades a student's Python file by running it as three nodes and checking the calls between them.
//!
//! - `directory` reads what students have handed in, and `submissions` selects the files to grade.
//! - `queue` runs the checks on a thread pool.
//! - `checks` lists the checks. `startup`, `three_nodes`, `same_log`, `votes`, `single_node` and `output` implement
//!   them.
//! - `trial` controls the nodes during a check. It records each step in a *story*, a script that can be replayed.
//! - `problem` finds the first step of the protocol that is missing or broken.
//! - `story` shortens the story of a failed check.
//! - `result` defines the result of a check, and `report` formats the results.

mod checks;
mod directory;
mod output;
mod problem;
mod queue;
mod report;
mod result;
mod same_log;
mod single_node;
mod startup;
mod story;
mod submissions;
mod three_nodes;
mod trial;
mod votes;

use std::fs;
use std::num::NonZero;
use std::path::Path;
use std::thread;

use raft_lab::text::{nearest, plain};

use checks::{CHECKS, Check, CheckOutcome};
use result::CheckError;
use submissions::Submissions;

use crate::exam::student::processes::Python;
use crate::page::browser;
use crate::terminal::file::{OutputFileKind, OutputWriter, read_head};
use crate::terminal::json::Json;
use crate::terminal::options::Arguments;
use crate::terminal::output::{Failure, as_usage_error, combine_exit_codes, print_report, print_stderr};

/// The version of the checks. Increment it with every change that can alter a student's results.
const EXAM_VERSION: u32 = 8;
const CSV_FILE: OutputFileKind =
    OutputFileKind { flag: "--csv", description: "a table of client exam", has_expected_format: report::is_exam_csv };
const HTML_FILE: OutputFileKind = OutputFileKind {
    flag: "--save",
    description: "a page of client exam",
    has_expected_format: browser::is_standalone_page,
};

pub fn grade(arguments: &Arguments) -> Result<(), Failure> {
    let checks = select_checks(arguments.value("--only"))?;
    // `--jobs` is obsolete and has no effect. It is still accepted, and validated, for backward compatibility.
    arguments.number("--jobs", 1, 100)?;
    let mut csv_writer =
        arguments.value("--csv").map(|name| CSV_FILE.open(name.as_ref())).transpose().map_err(as_usage_error)?;
    let submissions = Submissions::find(&arguments.positional, &|path| is_own_output(path, arguments))?;
    let (paths, python) = (submissions.absolute_paths()?, Python::require("exam")?);
    let pages_dir = arguments.value("--save").map(Path::new);
    if let Some(dir) = pages_dir {
        let create_error = |error| Failure::Usage(format!("--save: cannot create {}: {error}", dir.display()));
        fs::create_dir_all(dir).map_err(create_error)?;
    }

    // If the CSV goes to standard output, the reports go to standard error.
    let csv_on_stdout = csv_writer.as_ref().is_some_and(OutputWriter::is_stdout);
    let print_report = |text: &str| {
        if csv_on_stdout {
            print_stderr(text);
            return Ok(());
        }
        print_report(text).map_err(as_usage_error)
    };
    let mut add_row =
        |row: String| csv_writer.as_mut().map_or(Ok(()), |writer| writer.append(&row)).map_err(as_usage_error);
    add_row(report::csv_header(&checks))?;
    let (version, crate_version) = (&python.version, env!("CARGO_PKG_VERSION"));
    print_report(&format!(
        "Exam {EXAM_VERSION} of raft-lab {crate_version}, Python {version}.\n\
         These are the checks of version {EXAM_VERSION}. The file runs with your permissions, without a sandbox.\n"
    ))?;
    // A worker often blocks while it waits for its nodes, so one extra thread keeps the CPUs busy.
    let threads = thread::available_parallelism().map_or(1, NonZero::get) + 1;
    let mut result_collector =
        queue::start(&python, paths, &checks, threads, pages_dir.is_some()).map_err(as_usage_error)?;
    let (mut all_summaries, mut exit_codes) = (String::new(), Vec::new());
    for (index, file) in submissions.files.iter().enumerate() {
        let results = result_collector.wait_for(index)?;
        let name = plain(&file.display().to_string());
        let (file_summary, exit_code) = report::summary_and_exit_code(&results);
        all_summaries.push_str(&format!("  {name}: {file_summary}\n"));
        exit_codes.push(exit_code);
        print_report(&(report::format_report(&name, &results) + &submissions.skip_notice(file)))?;
        if let Some(dir) = pages_dir {
            print_report(&save_pages(dir, &name, &results))?;
        }
        add_row(report::csv_row(&checks, &results, &name))?;
    }
    if exit_codes.len() > 1 {
        print_report(&format!("\n{} files\n{all_summaries}", exit_codes.len()))?;
    }
    print_report(&submissions.ungraded_section())?;
    csv_writer
        .map_or(Ok(()), |mut writer| writer.add_bom_unless_ascii().and_then(|()| writer.finish()))
        .map_err(as_usage_error)?;
    combine_exit_codes(&exit_codes)
}

/// Returns true if this run writes to `path` or below it, or if it is a table or a page of an earlier run.
fn is_own_output(path: &Path, arguments: &Arguments) -> bool {
    // The last two lead to the file to which the shell may have redirected the report.
    let outputs = [arguments.value("--csv"), arguments.value("--save"), Some("/dev/stdout"), Some("/dev/stderr")];
    let mut outputs = outputs.into_iter().flatten().filter_map(|name| fs::canonicalize(name).ok());
    let head = if path.is_file() { read_head(path).unwrap_or_default() } else { String::new() };
    let has_page_name = CHECKS.iter().any(|check| path.to_string_lossy().ends_with(&format!("-{}.html", check.name)));
    fs::canonicalize(path).is_ok_and(|path| outputs.any(|output| output.starts_with(&path)))
        || report::is_exam_csv(&head)
        || (has_page_name && browser::is_standalone_page(&head))
}

/// Writes an HTML page that replays the story of each failed check. Returns one report line per page, with its path,
/// or with the reason why it was not saved.
fn save_pages(dir: &Path, file: &str, results: &[CheckOutcome]) -> String {
    let (mut report_lines, file_prefix) = (String::new(), file.trim_end_matches(".py").replace(['/', '\\'], "-"));
    for CheckOutcome { check, result, .. } in results {
        let Err(CheckError::Fail(failure)) = result else { continue };
        if failure.story.is_empty() {
            continue;
        }
        let mut page = failure.page.clone();
        if let (Json::Object(members), Some(command)) = (&mut page, report::replay_command(file, &failure.story)) {
            members.push(("notes".to_string(), Json::Array(vec![format!("See it: {command}").into()])));
        }
        let path = dir.join(format!("{}-{}.html", file_prefix.trim_start_matches(['.', '-']), check.name));
        let html = browser::standalone_page(&page);
        let saved = HTML_FILE.open(&path).and_then(|mut output| output.append(&html).and_then(|()| output.finish()));
        report_lines.push_str(&match saved {
            Ok(()) => format!("  a page on {}: {}\n", check.name, plain(&path.display().to_string())),
            Err(error) => format!("  no page on {}: {}\n", check.name, error.message()),
        });
    }
    report_lines
}

/// Returns the checks listed in `--only`, or all checks if the flag is absent.
fn select_checks(only: Option<&str>) -> Result<Vec<&'static Check>, Failure> {
    let names = || CHECKS.iter().map(|check| check.name);
    let selected: Vec<&str> = only.map_or(names().collect(), |only| only.split(',').collect());
    if let Some(unknown_name) = selected.iter().find(|requested| !names().any(|name| name == **requested)) {
        let suggestion = nearest(unknown_name, names()).map_or(String::new(), |name| format!(" Did you mean {name}?"));
        let names = names().collect::<Vec<_>>().join(", ");
        return Err(Failure::Usage(format!(
            "--only: unknown check {unknown_name:?}; expected one of {names}.{suggestion}"
        )));
    }
    Ok(CHECKS.iter().filter(|check| selected.contains(&check.name)).collect())
}
