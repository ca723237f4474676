//! Lists the built-in scenarios of `client scenario`, and loads the scenarios that the user has selected.
//!
//! A *selector* is an argument of the command: the name or number of a built-in scenario (`dead-leader` or `3`), a
//! file, or `-` for standard input.

use std::fs::File;
use std::io;

use raft_lab::stdio;
use raft_lab::text::number;

use crate::stories::level::LEVELS;
use crate::stories::scenario::runnable_story::RunnableStory;
use crate::stories::{self, NamedStory, PAGE_STORIES, SCENARIOS, SCENARIOS_WITHOUT_PRE_VOTE};
use crate::terminal::container;
use crate::terminal::options::format_suggestion;
use crate::terminal::output::{Failure, print};

/// The selectors that `four-runs` stands for. The university assignment requires these four scenarios.
const FOUR_RUNS: [&str; 4] = ["1", "2", "3", "4"];

pub fn print_builtin_scenarios() -> Result<(), Failure> {
    print("Built-in stories. Run one with `client scenario NAME`, or all with `client scenario all`:\n\n")?;
    for (position, builtin) in (1..).zip(SCENARIOS) {
        let RunnableStory { name, description, size, .. } = parse_builtin(builtin)?;
        print(&format!("{position:>4}  {name:<30} {description} ({size} nodes)\n"))?;
    }
    print("\nEach starts a temporary cluster. With --live, it runs on your running cluster.\n")
}

/// Loads the selected scenarios, in order. `all`, if it is the only selector, selects all built-in scenarios.
/// `four-runs` selects the first four.
pub fn load_scenarios(selectors: &[String]) -> Result<Vec<RunnableStory>, Failure> {
    if selectors == ["all"] {
        return SCENARIOS.iter().map(parse_builtin).collect();
    }

    let mut scenarios = Vec::new();
    for selector in selectors {
        if selector == "four-runs" {
            for run_selector in FOUR_RUNS {
                scenarios.push(load_scenario(run_selector)?);
            }
        } else {
            scenarios.push(load_scenario(selector)?);
        }
    }
    Ok(scenarios)
}

fn load_scenario(selector: &str) -> Result<RunnableStory, Failure> {
    if let Some(builtin) = find_builtin(selector) {
        return parse_builtin(builtin);
    }

    // A scenario that cannot be read is a usage error. Exit code 1 would mean that it has run and failed.
    let text = read_file_or_stdin(selector).map_err(|failure| Failure::Usage(failure.message().to_string()))?;
    parse_scenario(selector, &text)
}

/// Replaces a built-in scenario whose comments describe a pre-vote. Returns any other scenario unchanged.
pub fn narrated_without_pre_vote(scenario: RunnableStory) -> Result<RunnableStory, Failure> {
    match SCENARIOS_WITHOUT_PRE_VOTE.iter().find(|builtin| builtin.name == scenario.name) {
        Some(builtin) => parse_builtin(builtin),
        None => Ok(scenario),
    }
}

/// Finds a built-in scenario by its name, or by its position in the list, which starts at 1.
fn find_builtin(selector: &str) -> Option<&'static NamedStory> {
    let selected_position = number(selector);
    for (position, builtin) in (1..).zip(SCENARIOS) {
        if builtin.name == selector || selected_position == Some(position) {
            return Some(builtin);
        }
    }
    None
}

/// Parses a built-in scenario, whose first line has the form `# Title: description`. Drops the title, because the
/// output shows the scenario's name instead.
fn parse_builtin(builtin: &NamedStory) -> Result<RunnableStory, Failure> {
    let mut scenario = parse_scenario(builtin.name, builtin.text)?;
    scenario.description = match scenario.description.split_once(": ") {
        Some((_title, description)) => description.to_string(),
        None => String::new(),
    };
    Ok(scenario)
}

fn parse_scenario(name: &str, text: &str) -> Result<RunnableStory, Failure> {
    RunnableStory::parse(name, text).map_err(|reason| Failure::Usage(format!("{name}: {reason}")))
}

fn read_file_or_stdin(selector: &str) -> Result<String, Failure> {
    if selector == "-" {
        return stories::load_story(stdio::stdin(), "standard input");
    }

    match File::open(selector) {
        Ok(file) => stories::load_story(file, selector),
        Err(error) => Err(Failure::Usage(explain_bad_selector(selector, &error))),
    }
}

/// Returns the error message for a selector that is neither a built-in scenario nor a file that can be opened.
fn explain_bad_selector(selector: &str, open_error: &io::Error) -> String {
    let looks_like_path = selector.contains(['.', '/', '\\']);
    if looks_like_path {
        let hint = "To pass your file in bash or zsh: docker exec -i lab client scenario - < FILE";
        let reason = container::explain_file_error_with_hint(open_error, hint);
        return format!("{selector}: {reason}");
    }

    // `client play` has stories and puzzles (levels) of its own.
    let belongs_to_play = PAGE_STORIES.iter().chain(LEVELS).any(|story| story.name == selector);
    if belongs_to_play {
        return format!("{selector} is a built-in story of the simulated cluster: client play {selector}");
    }

    let builtin_names = SCENARIOS.iter().map(|scenario| scenario.name);
    let other_choices = format!("all, four-runs, a number from 1 to {}, a file, or one of ", SCENARIOS.len());
    let suggestion = format_suggestion(selector, builtin_names, &other_choices);
    format!("unknown story {selector:?}; {suggestion}")
}
