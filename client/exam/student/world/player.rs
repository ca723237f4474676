//! Plays stories against a student's Python file, for both the web page and `client play FILE.py`.
//!
//! The *trace* of a run has one line for each command, claim, call and printed line.

use std::path::PathBuf;
use std::sync::Arc;

use raft_lab::play::network::{MessageLog, MessageRecord};
use raft_lab::play::{CommandHelp, Instruction, Line, Story, parse_story};
use raft_lab::text::truncate_chars;

use super::claims::StudentClaim;
use super::connections::{InFlightMessage, MessageKind};
use super::version::file_version;
use super::{StoryError, World};
use crate::exam::stories::STUDENT_STORIES;
use crate::exam::student::ALL_NODES;
use crate::exam::student::history::History;
use crate::exam::student::page_writer::verdict_json;
use crate::exam::student::processes::Python;
use crate::exam::student::rules::Violation;
use crate::json::{Json, members};
use crate::page::line::TapeLine;
use crate::page::play::{self, Player, StudentFile, claim_line, story_line};
use crate::stories;
use crate::terminal::output::Failure;

/// Checking a claim scans the whole trace. For the run-time limit, this many lines cost as much as one turn of a
/// process (see `limits.rs`).
const TRACE_LINES_PER_TURN: usize = 100;
/// The maximum displayed length of a message.
const MAX_MESSAGE_CHARS: usize = 160;

/// The results of the story so far.
#[derive(Default)]
pub struct StoryResults {
    /// The lines of the trace, each with its step: the number of the story line that produced it, starting at 1.
    pub trace: Vec<(usize, TapeLine)>,
    /// All messages, including those that are no longer in flight.
    message_log: MessageLog,
    pub failed_claims: Vec<FailedClaim>,
    violations: Vec<ReportedViolation>,
    /// The reason why the story cannot continue.
    pub error: Option<String>,
    /// True if the nodes did not start, or the run was aborted. No violations are reported for such a run.
    is_invalid: bool,
}

pub struct FailedClaim {
    /// The number of the claim's line in the story, starting at 1.
    pub step: usize,
    pub message: String,
}

/// A violation of the assignment's rules, with its JSON for the web page.
pub struct ReportedViolation {
    pub violation: Violation,
    pub json: Json,
}

impl StoryResults {
    pub fn violations(&self) -> &[ReportedViolation] {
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
        Ok(StudentPlayer {
            world,
            version: String::new(),
            executed_lines: Vec::new(),
            results: StoryResults::default(),
        })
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
        // The caller may change the cluster, so the next story must start from scratch. Clearing the version makes
        // `run_story` treat the file as changed, and restart the nodes.
        self.version.clear();
        &mut self.world
    }

    fn file_name(&self) -> String {
        self.world.file.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Plays the story. If it extends the previous story, only the new lines are executed.
    pub fn run_story(&mut self, text: &str) {
        let Story { lines, error: parse_error } = parse_story::<StudentClaim>(text);
        let version = file_version(&self.world.file);
        if !self.can_continue_with(&lines, &version) {
            self.world.clear();
            self.version = version;
            self.results = StoryResults::default();
            self.executed_lines.clear();
        }

        for (index, line) in lines.iter().enumerate().skip(self.executed_lines.len()) {
            let step = index + 1;
            let Line { instruction, text: line_text, .. } = line;
            let result = match instruction {
                Instruction::Claim(claim) => self.check_claim(step, line, claim),
                _ => self.execute_command(step, line),
            };
            if let Err(error) = result {
                self.end_with_error(line, error);
                return;
            }
            self.executed_lines.push(line_text.clone());
        }
        self.results.error = parse_error;
    }

    /// Returns true if `lines` start with the lines that have been executed, and the nodes can go on from there.
    fn can_continue_with(&self, lines: &[Line<StudentClaim>], version: &str) -> bool {
        let first_lines = lines.iter().take(self.executed_lines.len()).map(|line| &line.text);
        // Start over after an error, because the failed line may have been partly executed.
        first_lines.eq(&self.executed_lines) && version == self.version && self.results.error.is_none()
    }

    fn end_with_error(&mut self, line: &Line<StudentClaim>, error: StoryError) {
        let message = match error {
            StoryError::InvalidLine(reason) => line.error_message(&reason),
            StoryError::NotStarted(reason) => {
                self.invalidate_run();
                reason
            }
            StoryError::Aborted(reason) => {
                self.invalidate_run();
                format!("Nothing was checked: {reason}")
            }
        };
        self.results.error = Some(message);
    }

    fn invalidate_run(&mut self) {
        self.results.is_invalid = true;
        // Terminate the nodes, because one of them may be in an infinite loop.
        self.world.clear();
    }

    fn check_claim(&mut self, step: usize, line: &Line<StudentClaim>, claim: &StudentClaim) -> Result<(), StoryError> {
        let at = self.world.page_writer.last_line_time;
        let trace = &self.results.trace;
        self.world.charge_turns(trace.len() / TRACE_LINES_PER_TURN)?;

        let trace_texts: Vec<&str> = trace.iter().map(|(_, trace_line)| trace_line.text()).collect();
        let finding = claim.check(&trace_texts, &mut self.world)?;

        // A finding refers to trace lines by their index.
        let text_at = |index: usize| trace_texts[index];
        if let Some(reason) = finding.failure_reason(text_at) {
            self.results.failed_claims.push(FailedClaim { step, message: line.error_message(&reason) });
        }
        let result_line = claim_line(at, &line.text, &finding, text_at);
        self.results.trace.push((step, result_line));
        Ok(())
    }

    fn execute_command(&mut self, step: usize, line: &Line<StudentClaim>) -> Result<(), StoryError> {
        let command_line = story_line(self.world.page_writer.last_line_time, &line.text);
        match self.world.execute(&line.instruction) {
            Ok(()) => self.collect_results(step, command_line),
            // A rejected command does not appear in the trace.
            Err(error @ StoryError::InvalidLine(_)) => return Err(error),
            // After any other error, the trace shows the command and its events so far.
            Err(error) => {
                self.collect_results(step, command_line);
                return Err(error);
            }
        }

        // `lab` is the command that starts the cluster.
        if matches!(line.instruction, Instruction::Lab { .. })
            && let Some(reason) = self.world.exit_reason()
        {
            return Err(StoryError::NotStarted(format!("{} does not start: {reason}", self.file_name())));
        }
        Ok(())
    }

    /// Adds a command to the results, with the events, messages and rule violations that it has caused.
    fn collect_results(&mut self, step: usize, command_line: TapeLine) {
        let StudentPlayer { world, results, .. } = self;
        results.trace.push((step, command_line));
        for node in ALL_NODES {
            world.flush_output(node);
        }
        for line in world.page_writer.drain_lines(&mut world.history) {
            results.trace.push((step, line));
        }

        for violation in world.history.check_virtual_time_run() {
            let is_new = results.violations.iter().all(|reported| reported.violation.message != violation.message);
            if is_new {
                let json = world.page_writer.violation_json(&violation);
                results.violations.push(ReportedViolation { violation, json });
            }
        }

        results.message_log.record(step, &world.in_flight, |message| message_text(&world.history, message));
    }

    /// Returns one line of text for each message that is currently in flight.
    pub fn in_flight_lines(&self) -> impl Iterator<Item = String> {
        // `removed_step` is the step that has delivered or dropped a message.
        let in_flight = self.results.message_log.messages.iter().filter(|message| message.removed_step.is_none());
        in_flight.map(|MessageRecord { from, to, text, .. }| format!("{}->{}  {text}", from.0, to.0))
    }
}

/// Returns the text that is shown for a message, such as `request_vote(1, 2) = True` for a response.
fn message_text(history: &History, message: &InFlightMessage) -> String {
    let Some(call) = history.calls.get(message.call_number) else { return String::new() };
    let text = match message.kind {
        MessageKind::Response { .. } => format!("{} = {}", call.request_text(), call.response_text()),
        _ => call.request_text(),
    };
    truncate_chars(&text, MAX_MESSAGE_CHARS)
}

impl Player for StudentPlayer {
    fn stories(&self) -> &'static [stories::NamedStory] {
        STUDENT_STORIES
    }

    /// A student's nodes have no levels.
    fn levels(&self) -> &'static [stories::NamedStory] {
        &[]
    }

    fn command_help(&self, command: &CommandHelp) -> Option<&'static str> {
        command.for_student()
    }

    fn play(&mut self, story: &str) -> Json {
        self.run_story(story);
        let results = &self.results;

        let violations = results.violations().iter().map(|reported| reported.json.clone()).collect();
        let remark = if results.failed_claims.is_empty() {
            self.world.history.warnings()
        } else {
            "a claim of the story does not hold".to_string()
        };
        let verdict = if results.is_invalid { Json::Null } else { verdict_json(violations, &remark) };

        let lines = results.trace.iter().map(|(step, line)| (*step, line));
        // Stories for a student's nodes have no goal, and the variables of such nodes are unknown.
        let goal = None;
        let variables = &[];
        let mut response = play::run_json(
            story,
            lines,
            &results.message_log.messages,
            variables,
            verdict,
            goal,
            results.error.clone(),
        );

        if let Json::Object(fields) = &mut response {
            // The web page uses `version` to detect edits to the file. `void` marks an invalid run.
            let extra_fields = members! { version: self.version.as_str(), void: results.is_invalid };
            fields.extend(extra_fields.into_iter().map(|(name, value)| (name.to_string(), value)));
        }
        response
    }

    fn student_file(&self) -> Option<StudentFile> {
        Some(StudentFile { name: self.file_name(), version: file_version(&self.world.file) })
    }
}
