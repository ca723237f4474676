//! Plays a story on a simulated cluster, and collects the output.
//!
//! Most instructions are commands for the cluster, such as `crash 1`. Two kinds are evaluated here:
//!
//! - A claim, such as `see 1: LEADER`, is checked at once against the output so far.
//! - A goal, such as `goal 6 see 3: LEADER`, is scored at the end.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::claims::{Claim, Finding, OutputLine};
use super::entries::EntryTracker;
use super::goal::{Goal, Score};
use super::instruction::Instruction;
use super::lifecycle::START_TIME;
use super::links::abbreviate;
use super::network::MessageLog;
use super::output::{LineContent, PlayedStory, RunLine, run_line};
use super::script::{Line, Story};
use super::state::{TraceItem, VirtualCluster};
use super::variables::{self, Variables};
use crate::event::mark::Marker;
use crate::text::TimeOfDay;
use crate::text::checksum::crc32;
use crate::types::NodeId;

/// Discounts the work that a claim is charged for each output line. It skips most lines quickly, because they are about
/// another kind of event.
const CLAIM_COST_DIVISOR: usize = 8;

/// Plays a story in virtual time.
pub fn story(text: &str) -> PlayedStory {
    let Story { lines, error: parse_error } = Story::parse(text);

    let mut playback = Playback::default();
    // The seed determines the random ids of the nodes' disks, which must differ between stories.
    playback.cluster.disk_seed = checksum(&lines).into();

    for (step, line) in (1..).zip(lines) {
        if let Err(reason) = playback.play_line(step, &line) {
            return playback.finish(Some(line.error_message(&reason)));
        }
        variables::record(&mut playback.variables, step, &playback.cluster);
    }
    playback.finish(parse_error)
}

fn checksum(lines: &[Line]) -> u32 {
    let mut crc = 0;
    for line in lines {
        crc = crc32(crc, line.text.as_bytes());
        crc = crc32(crc, b"\n");
    }
    crc
}

/// The state of a story that is being played.
#[derive(Default)]
struct Playback {
    cluster: VirtualCluster,
    output: Vec<RunLine>,
    /// Each node's generator for the marks at the end of its log lines.
    markers: BTreeMap<NodeId, Marker>,
    /// Records when each message was in flight.
    message_log: MessageLog,
    /// Tracks which log entries contain the story's strings. Claims about strings need this.
    entries: EntryTracker,
    variables: Vec<Variables>,
    goals: Vec<Goal>,
    /// The number of moves so far.
    moves: usize,
    /// The number of moves before the first goal, which do not count in the score.
    setup_moves: usize,
}

impl Playback {
    /// Executes one line, and appends its output. `step` is the line's number, not counting blank lines.
    fn play_line(&mut self, step: usize, line: &Line) -> Result<(), String> {
        let instruction = &line.instruction;
        // The cluster's clock is at zero until the command `lab` has created the nodes.
        let started_at = self.cluster.now.max(START_TIME);

        // The output repeats each line of the story, before the lines that it causes.
        let echo = match instruction {
            Instruction::Claim(claim) => self.check_claim(claim, line),
            Instruction::Goal(min_moves, claim) => {
                self.add_goal(claim, *min_moves);
                LineContent::Goal(without_min_moves(&line.text))
            }
            _ => LineContent::Story(line.text.clone()),
        };

        if let Instruction::Write(node, command) = instruction {
            self.entries.record_write(*node, command, instruction.strings());
        }
        self.cluster.execute_instruction(instruction)?;

        self.push_echo(step, started_at, line, echo);
        self.push_cluster_output(step);
        self.message_log.record(step, &self.cluster.in_flight, |envelope| abbreviate(&envelope.line));
        Ok(())
    }

    /// Checks the claim against the output so far. This counts towards the limit on a story's work.
    fn check_claim(&mut self, claim: &Claim, line: &Line) -> LineContent {
        let line_count = self.output.len();
        self.cluster.work_used += claim.cost() * line_count / CLAIM_COST_DIVISOR;

        let finding = claim.check(self.claimable_lines(0..line_count), &self.entries);
        let failure = finding.failure_reason(|index| &self.output[index].text);
        let error = failure.map(|reason| line.error_message(&reason));
        LineContent::Claim { text: line.text.clone(), finding, failure: error }
    }

    /// Returns the output lines in `range` that a claim can match: the nodes' log lines, and the replies to clients.
    fn claimable_lines(&self, range: Range<usize>) -> impl Iterator<Item = OutputLine<'_>> + Clone {
        range.filter_map(|index| {
            let RunLine { content, text, .. } = &self.output[index];
            match content {
                LineContent::Node(event) => Some(OutputLine { index, event: Some(event), text }),
                LineContent::Client { answer: Some(_), .. } => Some(OutputLine { index, event: None, text }),
                _ => None,
            }
        })
    }

    fn add_goal(&mut self, claim: &Claim, min_moves: Option<u64>) {
        if self.goals.is_empty() {
            self.setup_moves = self.moves;
        }
        self.goals.push(Goal { claim: claim.clone(), line_index: self.output.len(), min_moves });
    }

    /// Appends the output line that repeats the story's `line`: `07:28:12.417 story see 1: LEADER: holds`.
    fn push_echo(&mut self, step: usize, time: Duration, line: &Line, echo: LineContent) {
        let verdict = match &echo {
            LineContent::Claim { failure: None, .. } => ": holds",
            LineContent::Claim { failure: Some(_), .. } => ": does not hold",
            _ => "",
        };
        let text = format!("{} story {}{verdict}", TimeOfDay(time), line.text);
        self.output.push(RunLine { step, moves: self.moves, at: time, content: echo, text });
    }

    /// Appends the lines that the nodes and clients have produced since the last call, and counts the moves.
    fn push_cluster_output(&mut self, step: usize) {
        let trace = std::mem::take(&mut self.cluster.trace);
        for item in trace {
            match &item {
                TraceItem::Move => self.moves += 1,
                TraceItem::Logged(event, _) => self.entries.learn(event),
                _ => {}
            }

            let Some(line) = run_line(item, &mut self.markers) else { continue };
            self.output.push(RunLine { step, moves: self.moves, ..line });
        }
    }

    /// Scores the goals, and returns the result. `error` describes the line that has stopped the story, if any.
    fn finish(self, error: Option<String>) -> PlayedStory {
        // `Score::of` takes the number of moves at each output line, followed by the total.
        let mut move_counts: Vec<usize> = self.output.iter().map(|line| line.moves).collect();
        move_counts.push(self.moves);
        let score = Score::of(&self.goals, self.setup_moves, &move_counts, |claim, range| self.holds(claim, range));

        PlayedStory { lines: self.output, messages: self.message_log.messages, variables: self.variables, score, error }
    }

    /// Returns whether `claim` holds for the output lines in `range`.
    fn holds(&self, claim: &Claim, range: Range<usize>) -> bool {
        let finding = claim.check(self.claimable_lines(range), &self.entries);
        matches!(finding, Finding::Holds(_))
    }
}

/// Turns `goal 6 see 3: LEADER` into `goal see 3: LEADER`.
fn without_min_moves(goal_text: &str) -> String {
    match goal_text.split_once("see ") {
        Some((_, claim_text)) => format!("goal see {claim_text}"),
        None => String::new(),
    }
}
