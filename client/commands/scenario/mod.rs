//! `client scenario`: runs scenarios on node processes, prints each step, and checks each assertion.
//!
//! `client/stories/mod.rs` explains scenarios and stories.
//!
//! `selection.rs` loads the scenarios, `config.rs` parses the flags, `live.rs` fits the scenarios to the user's
//! cluster, and `execution.rs` runs one scenario. This file runs them one after the other, and prints the summary.

mod config;
mod execution;
mod live;
mod log_files;
mod selection;

use std::io::{self, BufRead, IsTerminal, Read};
use std::time::Instant;

use self::config::ScenarioConfig;
use self::execution::{Outcome, run_scenario};
use self::log_files::LogFiles;
use self::selection::{load_scenarios, print_builtin_scenarios};
use raft_lab::stdio;

use crate::stories::scenario::narrator::MAX_INPUT_BYTES;
use crate::stories::scenario::runnable_story::RunnableStory;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print, print_ignoring_closed_output};

pub const COMMAND: Command = Command {
    usage: "scenario [OPTIONS] [STORY…]",
    summary: "Run a prepared failure on real nodes and check the result",
    help: "Run a story on a temporary cluster of real processes. A story is a text file of
steps and of claims about their results. The command shows each step with its
log lines, and checks each claim. The last line is PASS NAME or FAIL NAME.

STORY is a built-in story (name or number), a file, or `-` for standard input.
`four-runs` means the Raft assignment's examples, and `all` every built-in
story. Without STORY, they are listed. To write one, see client/docs/stories.md.

Options:
  --live           Use the running cluster instead of a temporary one. It needs
                   FAULTS=on and as many nodes as the story. The story runs with
                   the nodes' setting for pre-vote, or says that it needs the
                   other. If the nodes have non-default timers, pass the same
                   values here
  --cluster LIST   Like --live, with the nodes at these addresses
  --lab-timers     Use the default timers of a node: election timeout 6-10 s,
                   heartbeat every 2 s
  --election-timeout-ms, --heartbeat-interval-ms
                   Use other timers; see `client node --help`
  --keep DIR       Save the log output as DIR/NAME/node_1.log, …
  --quiet          Print only the results

Examples:
  client scenario split-vote dead-leader
  client scenario --live four-runs
  client scenario --keep logs story.txt

Exit codes: 0 all passed, 1 a story failed, 2 usage error.
",
    flags: &[
        ("--live", None),
        ("--lab-timers", None),
        ("--keep", Some("DIR")),
        ("--quiet", None),
        ("--election-timeout-ms", Some("LOW-HIGH")),
        ("--heartbeat-interval-ms", Some("MS")),
    ],
    action: Action::Dynamic(choose_action),
};

/// Only with `--live` does the client have to find a running cluster first.
fn choose_action(arguments: &Arguments) -> Action {
    if arguments.has("--live") { Action::WithCluster(run) } else { Action::Standalone(run) }
}

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    // A selector names the scenarios to run, such as `dead-leader`, `3` or `story.txt`.
    let mut selectors = arguments.positional.clone();
    if selectors.is_empty() {
        print_builtin_scenarios()?;
        selectors = ask_for_selectors()?;
    }
    if selectors.is_empty() {
        // The user has selected nothing, or there is no terminal to ask on.
        return Ok(());
    }

    let mut scenarios = load_scenarios(&selectors)?;
    let config = ScenarioConfig::from_arguments(options, arguments)?;
    if config.is_live {
        scenarios = live::fit_to_cluster(options, scenarios)?;
    }

    check_keep_dir(&config, &scenarios)?;
    run_all(&config, &scenarios)
}

/// Asks the user which scenarios to run, and returns the words of the answer. Without a terminal, selects nothing.
fn ask_for_selectors() -> Result<Vec<String>, Failure> {
    let is_interactive = io::stdin().is_terminal() && io::stdout().is_terminal();
    if !is_interactive {
        return Ok(Vec::new());
    }

    print("\nEnter a number or a name, or nothing to exit: ")?;
    let mut answer = String::new();
    let mut input = stdio::stdin().take(MAX_INPUT_BYTES);
    input.read_line(&mut answer).map_err(|error| Failure::Failed(format!("cannot read from the terminal: {error}")))?;

    Ok(answer.split_whitespace().map(str::to_string).collect())
}

/// Fails before any scenario has run if the path of `--keep` is invalid.
fn check_keep_dir(config: &ScenarioConfig, scenarios: &[RunnableStory]) -> Result<(), Failure> {
    if let Some(keep_dir) = &config.keep_dir {
        for scenario in scenarios {
            // This only tests that the files can be opened. `run_scenario` opens them again.
            LogFiles::prepare(keep_dir, scenario)?;
        }
    }
    Ok(())
}

/// Runs the scenarios in order, even after one has failed. If there are several, prints a summary at the end.
fn run_all(config: &ScenarioConfig, scenarios: &[RunnableStory]) -> Result<(), Failure> {
    let mut summary = String::new();
    let mut passed_count = 0;
    for (index, scenario) in scenarios.iter().enumerate() {
        let is_first = index == 0;
        if !is_first && !config.quiet {
            print_ignoring_closed_output(&format!("\n{}\n\n", "─".repeat(80)))?;
        }

        let started_at = Instant::now();
        let outcome = run_scenario(config, scenario, is_first)?;
        let seconds = started_at.elapsed().as_secs_f64();

        summary += &format_summary_line(&scenario.name, outcome, seconds);
        if outcome == Outcome::Passed {
            passed_count += 1;
        }
    }

    let total_count = scenarios.len();
    if total_count > 1 {
        print_ignoring_closed_output(&format!("\n{summary}{passed_count} of {total_count} scenarios passed\n"))?;
    }
    if passed_count < total_count {
        // Exit with code 1. `run_scenario` has already printed each failure.
        return Err(Failure::AlreadyReported(1));
    }
    Ok(())
}

fn format_summary_line(name: &str, outcome: Outcome, seconds: f64) -> String {
    let verdict = match outcome {
        Outcome::Passed => "PASS",
        Outcome::Failed => "FAIL",
    };
    format!("{verdict}  {name:<30} {seconds:>6.1} s\n")
}
