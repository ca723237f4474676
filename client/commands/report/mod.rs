//! `client report`: prints the assignment's four examples as one HTML page.
//!
//! The checklist of `client verify` finds the examples in a run, and `choice` keeps the best of all runs. `rows` folds
//! an example's lines, `table` formats the rows, and `page` puts the tables together.

mod choice;
mod page;
mod rows;
mod table;
#[cfg(test)]
mod tests;

use raft_lab::runs::{self, Run};
use raft_lab::verify::logs::LogReader;

use crate::commands::verify::checklist::Topic;
use crate::log_output::kept_runs;
use crate::log_output::saved_logs::Input;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, ProgressLine, as_usage_error, may_share_output, print_raw, print_stderr};
use choice::Choice;

pub const COMMAND: Command = Command {
    usage: "report [--run N | FILE…]",
    summary: "Print the assignment's four examples as a web page",
    help: "Print one HTML page with the Raft assignment's four examples: a typical run, a
split vote, a dead leader and a dead follower. Each is a table with one column
per node. You can print the page, or paste its tables into a word processor.

Without FILE or --run, all kept runs are searched. The page has the most
complete example of each kind, and of those the newest. A run that does not pass
`client verify` is used only for an example that no passing run has. For a
missing example, the page says how to produce it.

FILE is log output in any format that `client verify` reads, the directory of a
run, or - for standard input.

Options:
  --run N    Search only this run

Examples:
  docker exec lab client report > report.html
  client report run.log > report.html

Exit codes: 0 a page was printed, even if examples are missing, 2 I/O error or
usage error.
",
    flags: &[("--run", Some("N"))],
    action: Action::Standalone(run),
};

fn run(_: &Options, arguments: &Arguments) -> Result<(), Failure> {
    if arguments.positional.iter().any(|name| name.ends_with(".html")) {
        return Err(Failure::Usage("report prints its page. To save it, put > before the file's name".to_string()));
    }

    // With `docker exec -t`, progress and summary would become a part of the page.
    let is_quiet = may_share_output();
    let progress = if is_quiet { ProgressLine::hidden() } else { ProgressLine::new() };

    let mut choice = Choice::default();
    let result = search(arguments, &mut choice, &progress);
    progress.clear();
    let warnings = result?;

    print_raw(&page::format_page(&choice, &warnings)).map_err(as_usage_error)?;
    if !is_quiet {
        print_summary(&choice, &warnings);
    }
    Ok(())
}

/// Offers the runs that the arguments select to `choice`. Returns warnings about runs that it could not read.
fn search(arguments: &Arguments, choice: &mut Choice, progress: &ProgressLine) -> Result<Vec<String>, Failure> {
    if arguments.positional.is_empty() && !arguments.has("--run") {
        let all_runs = kept_runs::all("report", arguments)?;
        return Ok(search_kept_runs(&all_runs, choice, progress));
    }

    let input = Input::from_arguments("report", arguments)?;
    search_input(&input, choice, progress)?;
    Ok(Vec::new())
}

fn search_kept_runs(all_runs: &[Run], choice: &mut Choice, progress: &ProgressLine) -> Vec<String> {
    let mut warnings = Vec::new();
    if runs::is_latest_start_lost(&kept_runs::runs_dir()) {
        warnings.push("the latest start of the cluster could not keep its log output. Is the disk full?".to_string());
    }

    for run in all_runs.iter().rev() {
        if choice.is_final() {
            break;
        }
        if let Err(failure) = search_input(&Input::RunDir(run.dir.clone()), choice, progress) {
            warnings.push(format!("run {} was skipped: {}", run.number, failure.message()));
        }
    }
    warnings
}

fn search_input(input: &Input, choice: &mut Choice, progress: &ProgressLine) -> Result<(), Failure> {
    progress.show(format_args!("reading {}", input.name()));
    let logs = input.read(LogReader::new())?.finish();
    if logs.lines.is_empty() {
        return Err(Failure::Usage(input.no_lines_error(&logs)));
    }

    // A file may have the output of several clusters.
    progress.show(format_args!("searching {}", input.name()));
    let parts = logs.split();
    for (index, part) in parts.iter().enumerate().rev() {
        let mut name = input.name_of(part);
        if parts.len() > 1 {
            name += &format!(" (run {} of {})", index + 1, parts.len());
        }
        choice.offer(part, &name);
    }
    Ok(())
}

fn print_summary(choice: &Choice, warnings: &[String]) {
    for warning in warnings {
        print_stderr(format_args!("warning: {warning}\n"));
    }

    for topic in Topic::ALL {
        let name = topic.name();
        let Some(chosen) = choice.get(topic) else {
            print_stderr(format_args!("missing  {name}: the report says how to produce it\n"));
            continue;
        };

        let label = if chosen.example.is_partial() { "partly" } else { "found" };
        let mut line = format!("{label:7}  {name}: {}, {}", chosen.run_name, chosen.outcome.word());
        if let Some(flaw) = chosen.example.flaw {
            line += &format!("; {}", flaw.describe());
        }
        print_stderr(format_args!("{line}\n"));
    }
}
