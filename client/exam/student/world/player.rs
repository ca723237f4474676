//! Plays stories against a student's Python file, for both the web page and `client play FILE.py`.
//!
//! A *story* is a script of commands such as `crash 1`, and a *claim* is an assertion in a story. A *step* is the
//! number of a story line, starting at 1. The *trace* has one line for each command, claim, call and printed line.

use std::path::PathBuf;
use std::sync::Arc;

use raft_lab::play::network::{InFlight, MessageLog};
use raft_lab::play::{CommandHelp, Instruction, Line, Story, read_story};
use raft_lab::text::cut;

use super::claims::StudentClaim;
use super::connections::MessageKind;
use super::version::file_version;
use super::{StoryError, World};
use crate::exam::stories::STUDENT_STORIES;
use crate::exam::student::ALL_NODES;
use crate::exam::student::page_writer::verdict_json;
use crate::exam::student::processes::Python;
use crate::exam::student::rules::Violation;
use crate::page::line::TapeLine;
use crate::page::play::{self, Player, StudentFile, claim_line, story_line};
use crate::stories;
use crate::terminal::json::{Json, members};
use crate::terminal::output::Failure;

/// Checking a claim scans the whole trace, so it counts towards the run-time limit in `limits.rs`. The limit's unit is
/// a *turn*, the cost of resuming a process once. This constant converts trace lines to turns.
const TRACE_LINES_PER_TURN: usize = 100;
/// The maximum displayed length of a message.
const MAX_MESSAGE_CHARS: usize = 160;

/// The results of the story so far.
#[derive(Default)]
pub struct StoryResults {
    /// The lines of the trace, each with the step that produced it.
    pub trace: Vec<(usize, TapeLine)>,
    /// All messages, including those that are no longer in flight.
    message_log: MessageLog,
    /// The step and the error message of each failed claim.
    pub failed_claims: Vec<(usize, String)>,
    /// The violations of the assignment's rules, each with its JSON for the web page.
    violations: Vec<(Violation, Json)>,
    /// The reason why the story cannot continue.
    pub error: Option<String>,
    /// True if the nodes did not start, or the run was aborted. No violations are reported for such a run.
    is_invalid: bool,
}

impl StoryResults {
    pub fn violations(&self) -> &[(Violation, Json)] {
        if self.is_invalid { &[] } else { &self.violations }
    }
}

/// Plays stories on nodes that run one student's file in virtual time.
pub struct StudentPlayer {
    world: World,
    /// The [`file_version`] at the start of the story.
    version: String,
    /// The story lines that have been executed.
    executed_lines: Vec<String>,
    pub results: StoryResults,
}

impl StudentPlayer {
    pub fn new(python: &Arc<Python>, file: PathBuf) -> Result<StudentPlayer, Failure> {
        let world = World::new(python, file)?;
        let (version, executed_lines, run) = (String::new(), Vec::new(), StoryResults::default());
        Ok(StudentPlayer { world, version, executed_lines, results: run })
    }

    /// Sets the student's file for subsequent stories.
    pub fn set_file(&mut self, file: PathBuf) {
        self.world.file = file;
    }

    pub fn world(&self) -> &World {
        &self.world
    }

    /// Gives `client exam` direct access to the simulated cluster.
    pub fn world_mut(&mut self) -> &mut World {
        // The caller may change the cluster. Clear the version, so that the next story starts from scratch.
        self.version.clear();
        &mut self.world
    }

    fn file_name(&self) -> String {
        self.world.file.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Plays the story. If it extends the previous story, only the new lines are executed.
    pub fn run_story(&mut self, text: &str) {
        let Story { lines, wrong: parse_error } = read_story::<StudentClaim>(text);
        let version = file_version(&self.world.file);
        let is_continuation = self.executed_lines.len() <= lines.len()
            && self.executed_lines.iter().zip(&lines).all(|(executed, line)| *executed == line.words)
            && version == self.version;
        // Start over after an error, because the failed line may have been partly executed.
        if !is_continuation || self.results.error.is_some() {
            self.world.clear();
            (self.version, self.results) = (version, StoryResults::default());
            self.executed_lines.clear();
        }
        let executed_count = self.executed_lines.len();
        for (step, line) in (executed_count + 1..).zip(&lines[executed_count..]) {
            if let Err(error) = self.execute_line(step, line) {
                if !matches!(error, StoryError::InvalidLine(_)) {
                    self.results.is_invalid = true;
                    // Terminate the nodes, because one of them may be in an infinite loop.
                    self.world.clear();
                }

                self.results.error = Some(match error {
                    StoryError::InvalidLine(reason) => line.error_message(&reason),
                    StoryError::NotStarted(reason) => reason,
                    StoryError::Aborted(reason) => format!("Nothing was checked: {reason}"),
                });
                return;
            }
            self.executed_lines.push(line.words.clone());
        }
        self.results.error = parse_error;
    }

    fn execute_line(&mut self, step: usize, line: &Line<StudentClaim>) -> Result<(), StoryError> {
        let at = self.world.page_writer.last_line_time;
        if let Instruction::Claim(claim) = &line.says {
            self.world.charge_turns(self.results.trace.len() / TRACE_LINES_PER_TURN)?;
            let (line_text, lines) = (|index: usize| self.results.trace[index].1.text(), self.results.trace.iter());
            let finding = claim.check_stored_string(&mut self.world)?;
            let finding =
                finding.unwrap_or_else(|| claim.check(lines.map(|(_, line)| line.text()), &self.world.leaders()));
            self.results
                .failed_claims
                .extend(finding.failure_reason(line_text).map(|reason| (step, line.error_message(&reason))));
            let result_line = claim_line(at, &line.words, &finding, line_text);
            self.results.trace.push((step, result_line));
            return Ok(());
        }
        self.results.trace.push((step, story_line(at, &line.words)));
        let result = self.world.execute(&line.says);
        if let Err(StoryError::InvalidLine(reason)) = result {
            self.results.trace.pop();
            return Err(StoryError::InvalidLine(reason));
        }
        self.collect_results(step);
        if matches!(line.says, Instruction::Lab { .. })
            && result.is_ok()
            && let Some(reason) = self.world.exit_reason()
        {
            return Err(StoryError::NotStarted(format!("{} does not start: {reason}", self.file_name())));
        }
        result
    }

    /// Adds the new events, messages and rule violations to the results.
    fn collect_results(&mut self, step: usize) {
        let (world, run) = (&mut self.world, &mut self.results);
        ALL_NODES.into_iter().for_each(|node| world.flush_output(node));
        run.trace.extend(world.page_writer.drain_lines(&mut world.history).into_iter().map(|line| (step, line)));
        for violation in world.history.check_virtual_time_run() {
            if run.violations.iter().all(|(reported, _)| reported.message != violation.message) {
                let json = world.page_writer.violation_json(&violation);
                run.violations.push((violation, json));
            }
        }
        run.message_log.record(step, &world.in_flight, |message| {
            let text = world.history.call_mut(message.call).map_or(String::new(), |call| match message.kind {
                MessageKind::Response { .. } => format!("{} = {}", call.request_text(), call.response_text()),
                _ => call.request_text(),
            });
            cut(&text, MAX_MESSAGE_CHARS)
        });
    }

    /// Returns one line of text for each message that is currently in flight.
    pub fn in_flight_lines(&self) -> impl Iterator<Item = String> {
        let in_flight = self.results.message_log.messages.iter().filter(|message| message.gone.is_none());
        in_flight.map(|InFlight { from, to, text, .. }| format!("{}->{}  {text}", from.0, to.0))
    }
}

impl Player for StudentPlayer {
    fn stories(&self) -> &'static [stories::NamedStory] {
        STUDENT_STORIES
    }

    fn levels(&self) -> &'static [stories::NamedStory] {
        &[]
    }

    fn describe(&self, command: &CommandHelp) -> Option<&'static str> {
        command.for_student()
    }

    fn play(&mut self, story: &str) -> Json {
        self.run_story(story);
        let run = &self.results;
        let violations = run.violations().iter().map(|(_, json)| json.clone()).collect();
        let remark = match run.failed_claims.is_empty() {
            true => self.world.history.warnings(),
            false => "a claim of the story does not hold".to_string(),
        };
        let verdict = if run.is_invalid { Json::Null } else { verdict_json(violations, &remark) };
        let lines = run.trace.iter().map(|(step, line)| (*step, line));
        // Stories for a student's nodes have no goal.
        let goal = None;
        let mut response = play::run_json(story, lines, &run.message_log.messages, verdict, goal, run.error.clone());
        if let Json::Object(members) = &mut response {
            // The web page uses `version` to detect edits to the file. `void` marks an invalid run.
            let extra = members! { version: &*self.version, void: run.is_invalid };
            members.extend(extra.into_iter().map(|(name, value)| (name.to_string(), value)));
        }
        response
    }

    fn student_file(&self) -> Option<StudentFile> {
        Some(StudentFile { name: self.file_name(), version: file_version(&self.world.file) })
    }
}
