//! Parses the lines of a *story*, a script that drives a cluster step by step, into instructions.

use std::iter::once;
use std::sync::Arc;
use std::time::Duration;

use super::bugs::Bug;
use super::claims::Claim;
use super::help::COMMANDS;
use super::members::{Direction, Members, Messages, ReadClaim, error_text};
use crate::text::{Tokens, nearest, number, quote};
use crate::types::{Command, KeyWrite, MAX_CLUSTER_SIZE, NodeId, WriteKind};
use crate::wire::fault::{MAX_ABSENCE, read_time};

/// One line of a story. Simulated nodes, real processes and a student's Python nodes each execute it in their own way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Instruction<C = Claim> {
    /// A comment for the reader (`#`).
    Words(String),
    /// A quiz question for the reader (`?`) and its possible answers. The first answer is the correct one.
    Question(String, Vec<String>),
    /// Creates a cluster of `size` nodes, optionally with a deliberate `bug`.
    Lab {
        size: u64,
        /// `None` if the story does not specify it. The simulated cluster then enables pre-vote.
        pre_vote: Option<bool>,
        bug: Option<Bug>,
    },
    /// Fires this node's next timer.
    Timer(NodeId),
    /// Lets this much time pass.
    Run(Duration),
    DeliverAll,
    /// Delivers the messages in flight that the selector `Messages` matches.
    Deliver(Messages),
    Drop(Messages),
    Duplicate(Messages),
    /// A client appends a string to the log, or modifies a key.
    Write(NodeId, Command),
    /// A client reads the list stored under this key. Without a key, it reads the strings that `append` has added.
    Read(NodeId, Option<Arc<str>>),
    Crash(Vec<NodeId>),
    Restart(Vec<NodeId>),
    Snapshot(Vec<NodeId>),
    /// Cuts these one-way links.
    Cut(Vec<Direction>),
    Heal(Vec<Direction>),
    /// Cuts these links, and heals all others.
    Partition(Vec<Direction>),
    /// An assertion about the output so far: `see …` or `never …`.
    Claim(C),
    /// A puzzle: an assertion that the user must make true by adding commands. The first field is the minimum number of
    /// moves (deliveries, timeouts, …) that this takes, if the story gives it.
    Goal(Option<u64>, C),
    /// Sends a vote request. The fields are the voter, the term and the candidate.
    Vote(NodeId, u64, NodeId),
    /// Replaces this node with a stub that has the given behaviour.
    Play(NodeId, StubBehaviour),
}

/// The behaviour of a stub node (see [`Instruction::Play`]). A stub replies to every heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StubBehaviour {
    /// Grants its vote.
    Votes,
    /// Denies its vote.
    Refuses,
    /// Grants its vote, but rejects every string.
    Full,
}

impl<C: ReadClaim> Instruction<C> {
    /// Parses a line. `members` parses the node and link arguments, and `C` parses assertions. `members.0` is the
    /// cluster size, or 0 before `lab`. `strings` lists the strings that the story has used so far.
    pub fn read(line: &str, members: Members, strings: &[Arc<str>]) -> Result<Instruction<C>, String> {
        if let Some(text) = line.strip_prefix('#') {
            return Ok(Instruction::Words(text.trim().to_string()));
        }
        if let Some(text) = line.strip_prefix('?') {
            let mut parts = text.split('|').map(|part| part.trim().to_string());
            return Ok(Instruction::Question(parts.next().unwrap_or_default(), parts.collect()));
        }
        // A word such as `#14qztk` is the mark of a pasted log line, and has its own error.
        let is_comment = |word: &str| word.starts_with('#') && !word[1..].starts_with(|c: char| c.is_ascii_digit());
        let has_comment = super::members::words(line).any(is_comment);
        Self::read_command(line, members, strings)
            .map_err(|error| if has_comment { "a comment needs its own line".to_string() } else { error })
    }

    fn read_command(line: &str, members: Members, strings: &[Arc<str>]) -> Result<Instruction<C>, String> {
        // Accept the curly quotation marks that word processors insert.
        let normalized = if line.contains('"') { line.to_string() } else { line.replace(['“', '”', '„'], "\"") };
        let (command, rest) = normalized.split_once(char::is_whitespace).unwrap_or((&normalized, ""));
        let words: Vec<&str> =
            rest.split(|c: char| c.is_whitespace() || c == ',').filter(|word| !word.is_empty()).collect();
        Ok(match command {
            "lab" if members.0 > 0 => return Err("a story can have only one `lab` command".to_string()),
            "lab" => parse_lab(&words)?,
            _ if members.0 == 0 => return Err("a story must start with a command like `lab 3`".to_string()),
            "timer" => Instruction::Timer(members.one_node(&words)?),
            "run" => {
                let mut tokens = Tokens::new(rest.trim());
                // The limit is the same as for a node's pause or downtime.
                let duration = read_time(&mut tokens, MAX_ABSENCE).map_err(error_text)?;
                tokens.end().map_err(error_text)?;
                Instruction::Run(duration)
            }
            "deliver" if words.is_empty() => Instruction::DeliverAll,
            "deliver" => Instruction::Deliver(members.messages(&words)?),
            "drop" => Instruction::Drop(members.messages(&words)?),
            "duplicate" => Instruction::Duplicate(members.messages(&words)?),
            "append" => {
                let (node, text) = members.string(rest)?;
                Instruction::Write(node, Command::Append { session: None, text })
            }
            "put" | "append-to" => {
                let kind = if command == "put" { WriteKind::Put } else { WriteKind::Append };
                let (node, mut values) = members.strings(rest)?;
                let key = values.remove(0);
                if values.is_empty() {
                    return Err(format!("expected a key and a string: {command} 1 \"pets\" \"cat\""));
                }
                // `plain` selects a legacy quoting format, which new writes do not use.
                let write = KeyWrite { kind, key, values, plain: false }.into();
                Instruction::Write(node, Command::Write { session: None, write })
            }
            "read" if words.len() == 1 => Instruction::Read(members.one_node(&words)?, None),
            "read" => members.string(rest).map(|(node, key)| Instruction::Read(node, Some(key)))?,
            "crash" => Instruction::Crash(members.some_nodes(&words)?),
            "restart" => Instruction::Restart(members.some_nodes(&words)?),
            "snapshot" => Instruction::Snapshot(members.some_nodes(&words)?),
            "cut" if members.some_nodes(&words).is_ok() => {
                return Err("expected a link like 1->2. To isolate a node, write partition 1 | 2 3".to_string());
            }
            "cut" => Instruction::Cut(members.some_links(&words)?),
            "heal" if words.is_empty() => Instruction::Heal(members.links()),
            "heal" => Instruction::Heal(members.some_links(&words)?),
            "partition" => Instruction::Partition(members.partition_links(rest)?),
            "see" | "never" => Instruction::Claim(C::read(command == "never", rest, members, Some(strings))?),
            "goal" => parse_goal(rest, members)?,
            "vote" | "play" => parse_student_command(command, &words, members)?,
            "stop" | "kill" => return Err(format!("unknown command; did you mean crash {rest}?")),
            _ => {
                let mut names: Vec<&str> = COMMANDS.iter().filter_map(|help| help.usage.split(' ').next()).collect();
                names.extend(["append-to"]);
                names.dedup();
                return Err(match nearest(&command.to_lowercase(), names.iter().copied()) {
                    Some(suggestion) => format!("unknown command; did you mean {suggestion}?"),
                    None => format!("unknown command; expected one of {}", names.join(", ")),
                });
            }
        })
    }
}

impl<C> Instruction<C> {
    /// Formats the client's request, such as `append "SET 5"`, `put "pets" "cat"` or `read`.
    pub fn request(&self) -> String {
        match self {
            Instruction::Write(_, Command::Append { text, .. }) => format!("append {}", quote(text)),
            Instruction::Write(_, command) => command.display_text(),
            Instruction::Read(_, Some(key)) => format!("read {}", quote(key)),
            _ => "read".to_string(),
        }
    }

    /// Returns all strings in the client's request, including the key.
    pub fn strings(&self) -> Vec<Arc<str>> {
        match self {
            Instruction::Write(_, Command::Append { text, .. }) | Instruction::Read(_, Some(text)) => {
                vec![text.clone()]
            }
            Instruction::Write(_, Command::Write { write, .. }) => {
                once(&write.key).chain(&write.values).cloned().collect()
            }
            _ => Vec::new(),
        }
    }
}

/// Parses a command that only a student's nodes support: `vote 1 5 2` or `play 2 votes`.
fn parse_student_command<C>(command: &str, words: &[&str], members: Members) -> Result<Instruction<C>, String> {
    match *words {
        [node, term, candidate] if command == "vote" => {
            let term = number(term).ok_or_else(|| format!("expected a term, got {term:?}"))?;
            Ok(Instruction::Vote(members.node(node)?, term, members.node(candidate)?))
        }
        [node, "votes"] if command == "play" => Ok(Instruction::Play(members.node(node)?, StubBehaviour::Votes)),
        [node, "refuses"] if command == "play" => Ok(Instruction::Play(members.node(node)?, StubBehaviour::Refuses)),
        [node, "full"] if command == "play" => Ok(Instruction::Play(members.node(node)?, StubBehaviour::Full)),
        _ if command == "vote" => Err("expected a node, a term and a candidate: vote 1 5 2".to_string()),
        _ => Err("expected a node and its behaviour: play 2 votes, play 2 refuses, play 2 full".to_string()),
    }
}

/// Parses the arguments of `goal`: `6 see 3: LEADER` or `see 3: LEADER`.
fn parse_goal<C: ReadClaim>(text: &str, members: Members) -> Result<Instruction<C>, String> {
    let (min_moves, claim) =
        text.split_once("see ").ok_or("expected a claim after `goal`, like `goal see 3: LEADER`")?;
    let min_moves = match min_moves.trim() {
        "" => None,
        word => Some(number(word).ok_or_else(|| format!("expected a number of moves before `see`, got {word:?}"))?),
    };
    Ok(Instruction::Goal(min_moves, C::read(false, claim, members, None)?))
}

/// Parses the arguments of `lab`: `3`, `5 pre-vote=off` or `3 bug=1`.
fn parse_lab<C>(words: &[&str]) -> Result<Instruction<C>, String> {
    let (size, settings) = words.split_first().ok_or("expected a number of nodes: lab 3")?;
    let size = size.parse().ok().filter(|size| (1..=MAX_CLUSTER_SIZE).contains(size));
    let size = size.ok_or_else(|| format!("a cluster must have 1 to {MAX_CLUSTER_SIZE} nodes"))?;
    let (mut pre_vote, mut bug) = (None, None);
    for setting in settings {
        match (*setting, setting.strip_prefix("bug=")) {
            ("pre-vote=off", _) => pre_vote = Some(false),
            ("pre-vote=on", _) => pre_vote = Some(true),
            (_, Some(number)) => {
                let selected = number.parse().ok().and_then(|number: usize| Bug::ALL.get(number.wrapping_sub(1)));
                bug = Some(*selected.ok_or_else(|| format!("expected bug=1 to bug={}", Bug::ALL.len()))?);
            }
            _ => return Err(format!("expected pre-vote=off or bug=1, got {setting:?}")),
        }
    }
    Ok(Instruction::Lab { size, pre_vote, bug })
}
