//! Runs one scenario of `client scenario`, from its title to its last line, `PASS NAME` or `FAIL NAME`.
//!
//! The [`Interpreter`] executes the scenario line by line. The [`Harness`] controls the node processes and collects
//! their log output, and the [`Narrator`] prints the progress. Afterwards, this file checks the whole log output for
//! violations of Raft's properties.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_lab::settings::node::Settings;
use raft_lab::types::NodeId;
use raft_lab::verify::logs::{LogReader, Logs, Verdict, ViolationReport, check_properties};

use super::config::ScenarioConfig;
use super::log_files::LogFiles;
use crate::stories::scenario::harness::{Harness, ScenarioError, ScenarioResult};
use crate::stories::scenario::interpreter::Interpreter;
use crate::stories::scenario::narrator::Narrator;
use crate::stories::scenario::nodes::ScenarioNodes;
use crate::stories::scenario::runnable_story::RunnableStory;
use crate::terminal::output::Failure;

#[derive(Clone, Copy, PartialEq)]
pub enum Outcome {
    Passed,
    Failed,
}

/// Runs the scenario, and prints its outcome. A failed scenario is `Ok(Outcome::Failed)`, and the next one still runs.
/// An `Err` ends the whole command, as when a log file cannot be written.
pub fn run_scenario(config: &ScenarioConfig, scenario: &RunnableStory, is_first: bool) -> Result<Outcome, Failure> {
    let log_files = match &config.keep_dir {
        Some(keep_dir) => Some(LogFiles::prepare(keep_dir, scenario)?),
        None => None,
    };

    // A plain `lab 3` has pre-vote on, as in the simulator.
    let pre_vote = scenario.pre_vote.unwrap_or(true);
    let settings = Settings { pre_vote, ..config.node_settings.clone() };

    let narrator = if config.quiet { Narrator::quiet() } else { Narrator::new() };
    print_introduction(&narrator, config, scenario, &settings)?;
    if is_first {
        // Explain the notation of the steps and log lines, but only once per command.
        narrator.print_legend()?;
        narrator.print("\n")?;
    }

    let nodes = prepare_nodes(config, scenario, &settings)?;
    let mut harness = Harness::new(nodes, narrator, settings.heartbeat_interval);
    harness.check_quorum_timeout = usable_check_quorum_timeout(scenario, &settings, harness.config.timeout);
    let mut result = execute_steps(&mut harness, scenario);
    let (narrator, output_by_node) = harness.tear_down();

    if result.is_ok() {
        result = check_raft_properties(&narrator, &output_by_node);
    }
    if let Some(log_files) = log_files {
        log_files.save(&output_by_node, &narrator)?;
    }
    report_outcome(&narrator, scenario, result)
}

fn print_introduction(
    narrator: &Narrator,
    config: &ScenarioConfig,
    scenario: &RunnableStory,
    settings: &Settings,
) -> Result<(), Failure> {
    narrator.print_title(&scenario.name, &scenario.description)?;

    if config.is_live {
        narrator.print_paragraph("Running on your cluster.")?;

        // The timers in `settings` are only assumed, so leave them out.
        let pre_vote = if settings.pre_vote { "on" } else { "off" };
        return narrator.print_paragraph(&format!("Settings: {} nodes, pre-vote {pre_vote}.", scenario.size));
    }

    narrator.print_paragraph("Running on a temporary cluster. To use your own cluster instead, add --live.")?;

    // Omit "faults on" from the summary, because that is true of every scenario.
    let shown_settings = Settings { faults: false, ..settings.clone() };
    narrator.print_paragraph(&format!("Settings: {} nodes, {}.", scenario.size, shown_settings.start_settings()))
}

/// Connects to the user's running cluster, or creates a temporary cluster whose nodes are not started yet.
fn prepare_nodes(
    config: &ScenarioConfig,
    scenario: &RunnableStory,
    settings: &Settings,
) -> Result<ScenarioNodes, Failure> {
    if config.is_live {
        return ScenarioNodes::attach(&config.options.net_config());
    }

    let pre_vote_flag = if settings.pre_vote { "--pre-vote=on" } else { "--pre-vote=off" };
    let mut node_flags = config.node_flags.clone();
    node_flags.push(pre_vote_flag.to_string());
    ScenarioNodes::temporary(scenario.size, node_flags)
}

/// Returns how long it takes an isolated leader to step down, or `None` if the harness should not wait for that.
///
/// A scenario must begin without a leader, so an existing leader has to be deposed. If the harness cannot wait for the
/// leader to step down, it restarts the leader instead.
fn usable_check_quorum_timeout(
    scenario: &RunnableStory,
    settings: &Settings,
    harness_timeout: Duration,
) -> Option<Duration> {
    // With pre-vote, a leader that reaches no majority steps down after the minimum election timeout (check-quorum).
    // A single node is always its own majority.
    let leader_steps_down = settings.pre_vote && scenario.size > 1;
    let (min_election_timeout, _) = settings.election_timeout;

    // `harness_timeout` is the harness's time limit for a wait. Stay well below it.
    let is_soon_enough = min_election_timeout < harness_timeout / 2;
    if leader_steps_down && is_soon_enough { Some(min_election_timeout) } else { None }
}

fn execute_steps(harness: &mut Harness, scenario: &RunnableStory) -> ScenarioResult {
    harness.set_up()?;
    Interpreter::run_story(scenario, harness)?;
    Ok(())
}

/// Checks Raft's properties in the log output, as `client verify` does.
fn check_raft_properties(narrator: &Narrator, output_by_node: &BTreeMap<NodeId, String>) -> ScenarioResult {
    let logs = parse_log_output(output_by_node)?;

    // There is one verdict for each property, such as election safety. Report the first violation.
    let findings = check_properties(&logs);
    for (property, verdict) in &findings.verdicts {
        if let Verdict::Violated(violation) = verdict {
            let reason = &violation.reason;
            let evidence = quote_offending_lines(&logs, violation);
            return Err(ScenarioError::CheckFailed(format!("verify: {property}: {reason}: {evidence}")));
        }
    }

    let line_count = logs.lines.len();
    let node_count = logs.nodes().len();
    let conclusion = format!("no property of Raft is violated in {line_count} lines from {node_count} nodes");
    narrator.print_comment("Last check: the whole log output, as `client verify` would check it.")?;
    narrator.print_passed_claim(&conclusion)?;
    Ok(())
}

/// Parses the output of all nodes, and merges it into one list of lines.
fn parse_log_output(output_by_node: &BTreeMap<NodeId, String>) -> Result<Logs, Failure> {
    let mut reader = LogReader::new();
    for (node, output) in output_by_node {
        let file_name = format!("{node}.log");
        if let Err(error) = reader.read(&file_name, output.as_bytes()) {
            return Err(Failure::Failed(format!("cannot check the log output of {node}: {error:?}")));
        }
    }
    Ok(reader.finish())
}

/// Returns the log line that violates a property, preceded by the earlier line that it contradicts, if there is one.
fn quote_offending_lines(logs: &Logs, violation: &ViolationReport) -> String {
    let line_indexes = match violation.earlier {
        Some(earlier_line) => vec![earlier_line, violation.line],
        None => vec![violation.line],
    };
    let lines = line_indexes.into_iter().filter_map(|index| logs.lines.get(index));
    let texts: Vec<String> = lines.map(|line| line.event.to_string()).collect();
    texts.join(" / ")
}

fn report_outcome(narrator: &Narrator, scenario: &RunnableStory, result: ScenarioResult) -> Result<Outcome, Failure> {
    let Err(error) = result else {
        narrator.print_pass(&scenario.name)?;
        return Ok(Outcome::Passed);
    };

    let reason = match error {
        ScenarioError::CheckFailed(reason) => reason,
        ScenarioError::CannotRun(failure) => format!("cannot run the story: {}", failure.message()),
    };
    narrator.print_fail(&scenario.name, &reason)?;
    Ok(Outcome::Failed)
}
