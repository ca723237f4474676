//! Play: a simulated cluster that is driven by a script, called a *story*, one message at a time.
//!
//! The nodes run the real algorithm, state machine and wire format in virtual time. Nothing happens unless a line of
//! the story causes it, so a story always produces the same run. Each line is a command (see [`COMMANDS`]), a *claim*
//! (an assertion about the run), a comment for the reader (`#`), or a quiz question (`?`). A story can also set
//! *goals*: claims that the user must make true in as few *moves* (deliveries, timeouts, crashes, …) as possible.
//!
//! ```
//! let run = raft_lab::play::story(
//!     "# The election timer of node_1 fires first, so it sends pre-vote requests.
//!      lab 3
//!      timer 1
//!      deliver 1->2
//!      ? One peer would vote for it. Is that enough? | yes: two of three | no
//!      deliver
//!      see 1: LEADER STATE",
//! );
//! assert_eq!(run.wrong, None); // Every line was parsed and executed.
//! assert_eq!(run.failed_claims(), Vec::<String>::new()); // No claim failed.
//! ```
//!
//! The modules `instruction`, `members` and `claims` parse a story into [`Instruction`]s, and `commands` executes them
//! in virtual time. (`client scenario` executes the same instructions against real processes.) `state` holds the nodes
//! and the messages in flight, `node_loop` steps each node, and `links` delivers messages by the rules in [`network`].
//! `tests/transcripts` drives the same cluster through corner cases, with its own commands.

pub(crate) mod bugs;
mod claims;
mod clients;
mod commands;
mod disk;
mod entries;
mod goal;
mod help;
mod instruction;
mod judge;
mod lifecycle;
mod links;
mod members;
pub mod network;
mod node_loop;
#[cfg(test)]
#[path = "../../../tests/search/mod.rs"]
pub(crate) mod search;
mod state;
#[cfg(test)]
#[path = "../../../tests/transcripts/mod.rs"]
mod transcripts;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

pub use claims::{Claim, Finding, claim_keywords};
pub use entries::Entries;
pub(crate) use entries::Sought;
pub use goal::Score;
pub use help::{COMMANDS, CommandHelp, NEVER, Support};
pub use instruction::{Instruction, StubBehaviour};
pub use members::{Direction, Members, Messages, ReadClaim};
pub use network::InFlight;
pub use state::ClientAnswer;

use crate::event::mark::Marker;
use crate::event::{Event, EventKind};
use crate::raft::Raft;
use crate::text::checksum::crc32;
use crate::text::{TimeOfDay, shorten};
use crate::types::{NodeId, Persistent};
use goal::{Goal, MAX_GOALS};
use lifecycle::START_TIME;
use network::MessageLog;
use state::{TraceItem, VirtualCluster};

/// The maximum size of a story, in bytes.
pub const MAX_STORY: usize = 64 * 1024;

/// A parsed story.
#[derive(Debug)]
pub struct Story<C = Claim> {
    pub lines: Vec<Line<C>>,
    /// The first parse error, if any. Parsing stops at that line.
    pub wrong: Option<String>,
}

/// A parsed, non-blank line of a story.
#[derive(Debug)]
pub struct Line<C = Claim> {
    /// The 1-based line number in the story's text.
    pub number: usize,
    /// The text of the line, trimmed.
    pub words: String,
    /// The instruction parsed from the text.
    pub says: Instruction<C>,
}

/// The result of playing a story.
#[derive(Debug, Default)]
pub struct PlayedStory {
    pub lines: Vec<RunLine>,
    /// The messages that stayed in flight after the story line that sent them.
    pub messages: Vec<InFlight>,
    /// The user's progress towards the goals, if the story has any.
    pub score: Option<Score>,
    /// The error for the line that could not be parsed or executed, if any. The run stops before that line.
    pub wrong: Option<String>,
}

/// One line of a run's output.
#[derive(Debug)]
pub struct RunLine {
    /// The 1-based number of the story line that produced this line, not counting blank lines.
    pub step: usize,
    /// The number of moves (see [`Score`]) made so far, including those of this line.
    pub moves: usize,
    pub at: Duration,
    /// The source and content of the line.
    pub said: LineContent,
    /// The formatted line: `TIME node_1 …` for a node, `TIME web …` for a client, or `TIME story …`.
    pub text: String,
}

/// The source and content of a [`RunLine`].
#[derive(Debug)]
pub enum LineContent {
    /// A node logged this event. The line's `text` ends with its [mark](crate::event::mark), a checksum tag.
    Node(Event),
    /// A client sent a request (`answer` is `None`), or received the reply.
    Client { request: String, answer: Option<ClientAnswer> },
    /// An echo of the story line.
    Story(String),
    /// The text of a goal. It omits the minimum number of moves, which is in the [`Score`].
    Goal(String),
    /// A checked claim. `words` is its text. `finding` is the result of the check, and refers to lines by their index
    /// in [`PlayedStory::lines`]. `why` is the reason for the failure, or `None` if the claim holds.
    Claim { words: String, finding: Finding, why: Option<String> },
}

impl Story {
    /// Parses a story for raft-lab's own nodes.
    pub fn read(text: &str) -> Story {
        read_story(text)
    }
}

/// Parses a story. The claim type `C` is generic because stories also run against a node written by a student, which
/// prints different log lines.
pub fn read_story<C: ReadClaim>(text: &str) -> Story<C> {
    let mut story = Story { lines: Vec::new(), wrong: None };
    if text.len() > MAX_STORY {
        story.wrong = Some(format!("the story is too long: the limit is {MAX_STORY} bytes"));
        return story;
    }
    let (mut members, mut strings) = (Members::default(), Vec::new());
    // The minimum number of moves of each goal so far, if the story gives one.
    let mut goals: Vec<Option<u64>> = Vec::new();
    for (number, line_text) in (1..).zip(text.lines().map(str::trim)).filter(|(_, line_text)| !line_text.is_empty()) {
        let instruction = Instruction::read(line_text, members, &strings).and_then(|instruction| match instruction {
            Instruction::Goal(..) if goals.len() == MAX_GOALS => Err(format!("a story has at most {MAX_GOALS} goals")),
            Instruction::Snapshot(_) if goals.iter().any(Option::is_some) => {
                Err("`snapshot` is not allowed after a goal, because it is not a move".to_string())
            }
            instruction => Ok(instruction),
        });
        let instruction = match instruction {
            Ok(instruction) => instruction,
            Err(reason) => {
                story.wrong = Some(line_error(number, line_text, &reason));
                break;
            }
        };
        match instruction {
            Instruction::Lab { size, .. } => members = Members(size),
            Instruction::Goal(min_moves, _) => goals.push(min_moves),
            _ => {}
        }
        strings.extend(instruction.strings());
        story.lines.push(Line { number, words: line_text.to_string(), says: instruction });
    }
    story
}

impl<C> Line<C> {
    /// Formats an error message that quotes this line.
    pub fn error_message(&self, reason: &str) -> String {
        line_error(self.number, &self.words, reason)
    }
}

fn line_error(number: usize, text: &str, reason: &str) -> String {
    format!("line {number}, {}: {reason}", shorten(text))
}

/// Plays a story in virtual time.
pub fn story(text: &str) -> PlayedStory {
    let Story { lines, wrong: parse_error } = Story::read(text);
    let mut run = PlayedStory { wrong: parse_error, ..PlayedStory::default() };
    let checksum = lines.iter().fold(0, |crc, line| crc32(crc32(crc, line.words.as_bytes()), b"\n"));
    let mut cluster = VirtualCluster { disk_seed: checksum.into(), ..VirtualCluster::default() };
    let (mut markers, mut messages, mut entries) = (BTreeMap::new(), MessageLog::default(), Entries::default());
    let (mut goals, mut setup_moves, mut moves) = (Vec::new(), 0, 0);
    for (step, line) in (1..).zip(lines) {
        let started_at = cluster.now.max(START_TIME);
        let content = match &line.says {
            Instruction::Claim(claim) => {
                // A claim skips most lines quickly, because they are about another kind of event. Charge only an eighth
                // of the full cost to the story's work budget.
                cluster.work_used += claim.cost() * run.lines.len() / 8;
                run.check_claim(claim, &line, &entries)
            }
            Instruction::Goal(min_moves, claim) => {
                if goals.is_empty() {
                    setup_moves = moves;
                }
                goals.push(Goal { claim: claim.clone(), line_index: run.lines.len(), min_moves: *min_moves });
                LineContent::Goal(
                    line.words.split_once("see ").map_or(String::new(), |(_, claim)| format!("goal see {claim}")),
                )
            }
            _ => LineContent::Story(line.words.clone()),
        };
        if let Instruction::Write(node, command) = &line.says {
            entries.record_write(*node, command, line.says.strings());
        }
        if let Err(reason) = cluster.execute_instruction(&line.says) {
            run.wrong = Some(line.error_message(&reason));
            break;
        }
        let verdict = match &content {
            LineContent::Claim { why: None, .. } => ": holds",
            LineContent::Claim { why: Some(_), .. } => ": does not hold",
            _ => "",
        };
        let text = format!("{} story {}{verdict}", TimeOfDay(started_at), line.words);
        run.lines.push(RunLine { step, moves, at: started_at, said: content, text });
        for item in std::mem::take(&mut cluster.trace) {
            match &item {
                TraceItem::Move => moves += 1,
                TraceItem::Logged(event, _) => entries.learn(event),
                TraceItem::Client { .. } => {}
            }
            run.lines.extend(run_line(item, &mut markers).map(|line| RunLine { step, moves, ..line }));
        }
        messages.record(step, &cluster.in_flight, |envelope| links::abbreviate(&envelope.line));
    }
    run.messages = messages.messages;
    let move_counts: Vec<usize> = run.lines.iter().map(|line| line.moves).chain([moves]).collect();
    let holds = |claim: &Claim, lines| matches!(claim.check(run.claimable_lines(lines), &entries), Finding::Holds(_));
    run.score = Score::of(&goals, setup_moves, &move_counts, holds);
    run
}

/// A simulated cluster whose nodes can be inspected. Tests compare the web page's explanations with them.
#[doc(hidden)]
#[derive(Default)]
pub struct Inspector(VirtualCluster);

impl Inspector {
    pub fn execute(&mut self, instruction: &Instruction) -> Result<(), String> {
        self.0.execute_instruction(instruction)
    }

    /// Returns each node's algorithm, unless the node is down, and its disk.
    pub fn nodes(&self) -> impl Iterator<Item = (Option<&Raft>, &Persistent)> {
        self.0.nodes.values().map(|node| (node.raft.as_ref(), &node.synced))
    }
}

impl PlayedStory {
    /// Returns an error message, with line and reason, for each claim that does not hold.
    pub fn failed_claims(&self) -> Vec<String> {
        let failure = |line: &RunLine| if let LineContent::Claim { why, .. } = &line.said { why.clone() } else { None };
        self.lines.iter().filter_map(failure).collect()
    }

    /// Returns the index, event and text of each line in the range that a claim can match.
    fn claimable_lines(&self, lines: Range<usize>) -> impl Iterator<Item = (usize, Option<&Event>, &str)> + Clone {
        lines.filter_map(|index| match &self.lines[index] {
            RunLine { said: LineContent::Node(event), text, .. } => Some((index, Some(event), &**text)),
            RunLine { said: LineContent::Client { answer: Some(_), .. }, text, .. } => Some((index, None, &**text)),
            _ => None,
        })
    }

    fn check_claim(&self, claim: &Claim, line: &Line, entries: &Entries) -> LineContent {
        let finding = claim.check(self.claimable_lines(0..self.lines.len()), entries);
        let why = finding.failure_reason(|index| &self.lines[index].text).map(|reason| line.error_message(&reason));
        LineContent::Claim { words: line.words.clone(), finding, why }
    }
}

/// Converts a trace item to an output line, or returns `None` for a move. The caller sets `step` and `moves`. `markers`
/// holds each node's generator for the checksum tags at the end of its lines.
fn run_line(item: TraceItem, markers: &mut BTreeMap<NodeId, Marker>) -> Option<RunLine> {
    let new_line = |at, text, content| Some(RunLine { step: 0, moves: 0, at, said: content, text });
    match item {
        TraceItem::Move => None,
        TraceItem::Logged(event, message) => {
            let marker = markers.entry(event.node).or_default();
            if matches!(event.fact, EventKind::Start { .. }) {
                *marker = Marker::default();
            }
            let mark = marker.next(&message);
            new_line(event.at, format!("{message} {mark}"), LineContent::Node(event))
        }
        TraceItem::Client { at, request, answer } => {
            let message = answer.as_ref().map_or("asked", |answer| &answer.words);
            let text = format!("{} web {request}: {message}", TimeOfDay(at));
            new_line(at, text, LineContent::Client { request, answer })
        }
    }
}

// The names in earlier releases.
#[doc(hidden)]
pub use self::{LineContent as Said, StubBehaviour as Manner, claim_keywords as fixed_words};
