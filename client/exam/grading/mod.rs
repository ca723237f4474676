//! `client exam`: grades a student's Python file by running it as three nodes and checking the calls between them.
//!
//! `submissions` finds the files, and `queue` runs the checks on them. The checks are listed in `checks` and
//! implemented in `start`, `runs`, `same_log`, `votes` and `single_node`. They control the nodes through `trial`.
//! `report` formats the results, and `story` shrinks the story that reproduces a failed check.

mod checks;
mod queue;
mod report;
mod result;
mod runs;
mod same_log;
mod single_node;
mod start;
mod story;
mod submissions;
mod trial;
mod votes;

use std::fs;
use std::num::NonZero;
use std::path::Path;
use std::thread;

use raft_lab::text::{nearest, plain};

use checks::{CHECKS, Check, JudgedCheck};
use result::Objection;
use submissions::Submissions;

use crate::exam::student::processes::Python;
use crate::page::browser;
use crate::terminal::file::{OutputFile, Written};
use crate::terminal::json::Json;
use crate::terminal::options::Arguments;
use crate::terminal::output::{Failure, print_beside, worst};

/// The version of the checks. Add 1 with each change that can give a file another result.
const EDITION: u32 = 3;
const TABLE: OutputFile = OutputFile { flag: "--csv", name: "a table of client exam", begins: report::is_csv };
const PAGE: OutputFile = OutputFile { flag: "--save", name: "a page of client exam", begins: browser::is_saved };

pub fn grade(arguments: &Arguments) -> Result<(), Failure> {
    let checks = chosen(arguments.value("--only"))?;
    arguments.number("--jobs", 1, 100)?;
    let mut table = arguments.value("--csv").map(|name| TABLE.at(name.as_ref())).transpose().map_err(wrong)?;
    let pages = arguments.value("--save").map(Path::new);
    if let Some(folder) = pages {
        let cannot = |error| Failure::Usage(format!("--save: cannot create {}: {error}", folder.display()));
        fs::create_dir_all(folder).map_err(cannot)?;
    }
    let submissions = Submissions::find(&arguments.words)?;
    let (paths, python) = (submissions.absolute_paths()?, Python::get("exam")?);

    // With a table on standard output the reports go to standard error.
    let is_output = table.as_ref().is_some_and(Written::is_output);
    let say = |text: &str| print_beside(is_output, text);
    let mut add_row = |row: String| table.as_mut().map_or(Ok(()), |table| table.add(&row)).map_err(wrong);
    add_row(report::csv_head(&checks))?;
    let (version, this) = (&python.version, env!("CARGO_PKG_VERSION"));
    say(&format!(
        "Exam {EDITION} of raft-lab {this}, Python {version}. Each file runs unchanged, with your permissions.\n"
    ))?;
    // A check and its nodes wait for each other all the time. One more thread uses these pauses.
    let threads = thread::available_parallelism().map_or(1, NonZero::get) + 1;
    let mut all = queue::start(&python, paths, &checks, threads, pages.is_some()).map_err(wrong)?;
    let (mut summary, mut codes) = (String::new(), Vec::new());
    for (place, file) in submissions.files.iter().enumerate() {
        let results = all.wait_for(place)?;
        let name = plain(&file.display().to_string());
        let (words, code) = report::summary(&results);
        summary.push_str(&format!("  {name}: {words}\n"));
        codes.push(code);
        say(&(report::on(&name, &results) + &submissions.left_out(file)))?;
        if let Some(folder) = pages {
            say(&save(folder, &name, &results)?)?;
        }
        add_row(report::csv_row(&checks, &results, &name))?;
    }
    if codes.len() > 1 {
        say(&format!("\n{} files\n{summary}", codes.len()))?;
    }
    table.map_or(Ok(()), |mut table| table.mark().and_then(|()| table.end())).map_err(wrong)?;
    worst(&codes)
}

/// Writes a page for each FAIL. Returns lines with their paths.
fn save(folder: &Path, file: &str, results: &[JudgedCheck]) -> Result<String, Failure> {
    let (mut lines, name) = (String::new(), file.trim_end_matches(".py").replace(['/', '\\'], "-"));
    for JudgedCheck { check, result, .. } in results {
        let Err(Objection::Fail(fail)) = result else { continue };
        if fail.story.is_empty() {
            continue;
        }
        let mut page = fail.page.clone();
        if let (Json::Object(members), Some(command)) = (&mut page, report::see_it(file, &fail.story)) {
            members.push(("notes".to_string(), Json::Array(vec![format!("See it: {command}").into()])));
        }
        let path = folder.join(format!("{}-{}.html", name.trim_start_matches(['.', '-']), check.name));
        let mut written = PAGE.at(&path).map_err(wrong)?;
        written.add(&browser::saved(&page)).and_then(|()| written.end()).map_err(wrong)?;
        lines.push_str(&format!("  a page on {}: {}\n", check.name, plain(&path.display().to_string())));
    }
    Ok(lines)
}

/// Gives an error exit code 2 instead of 1, because 1 means a FAIL here.
fn wrong(failure: Failure) -> Failure {
    if let Failure::NotDone(why) = failure { Failure::Usage(why) } else { failure }
}

/// The checks that `--only` names; without it, all.
fn chosen(only: Option<&str>) -> Result<Vec<&'static Check>, Failure> {
    let names = || CHECKS.iter().map(|check| check.name);
    let only: Vec<&str> = only.map_or(names().collect(), |only| only.split(',').collect());
    if let Some(wrong) = only.iter().find(|only| !names().any(|name| name == **only)) {
        let meant = nearest(wrong, names()).map_or(String::new(), |near| format!(" Did you mean {near}?"));
        let names = names().collect::<Vec<_>>().join(", ");
        return Err(Failure::Usage(format!("--only: unknown check {wrong:?}; expected one of {names}.{meant}")));
    }
    Ok(CHECKS.iter().filter(|check| only.contains(&check.name)).collect())
}
