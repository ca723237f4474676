//! Parses one line of a story into an [`Instruction`].
//!
//! ```text
//! # A comment for the reader.
//! ? A quiz question | the correct answer | a wrong answer
//! lab 3 pre-vote=off
//! append 1 "SET 5"
//! deliver 1->2
//! see 2: APPEND "SET 5"
//! ```
//!
//! `lab` creates the cluster. `see` and `never` start a claim.

use std::sync::Arc;
use std::time::Duration;

use super::bugs::Bug;
use super::help::COMMANDS;
use super::instruction::{Instruction, StubBehaviour};
use super::members::{Direction, Members, ParseClaim, error_text, split_list, split_words};
use crate::text::{Tokens, nearest, number};
use crate::types::{Command, KeyWrite, MAX_CLUSTER_SIZE, WriteKind};
use crate::wire::fault::{MAX_DOWNTIME, read_time};

impl<C: ParseClaim> Instruction<C> {
    /// Parses a line. `members` knows the nodes of the cluster, and parses the node and link arguments. `C` parses
    /// claims. `strings` lists the strings that the story has used so far.
    pub fn parse(line: &str, members: Members, strings: &[Arc<str>]) -> Result<Instruction<C>, String> {
        if let Some(comment) = line.strip_prefix('#') {
            return Ok(Instruction::Comment(comment.trim().to_string()));
        }
        if let Some(quiz) = line.strip_prefix('?') {
            let mut parts = quiz.split('|').map(|part| part.trim().to_string());
            let question = parts.next().unwrap_or_default();
            let answers = parts.collect();
            return Ok(Instruction::Question(question, answers));
        }

        let result = parse_command(&straighten_quotes(line), members, strings);
        // A comment after a command, as in `timer 1 # why`, gets a clearer error than the command's own.
        if result.is_err() && split_words(line).any(starts_comment) {
            return Err("a comment needs its own line".to_string());
        }
        result
    }
}

/// Replaces the curly quotation marks that word processors insert, unless the line also has straight ones.
fn straighten_quotes(line: &str) -> String {
    if line.contains('"') { line.to_string() } else { line.replace(['“', '”', '„'], "\"") }
}

fn starts_comment(word: &str) -> bool {
    let Some(after_hash) = word.strip_prefix('#') else { return false };
    // With a digit, it is the mark of a pasted log line, such as `#14qztk`, which gets another error message.
    !after_hash.starts_with(|c: char| c.is_ascii_digit())
}

fn parse_command<C: ParseClaim>(line: &str, members: Members, strings: &[Arc<str>]) -> Result<Instruction<C>, String> {
    let (command, arguments) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let words = split_list(arguments);

    if members.is_empty() && command != "lab" {
        return Err("a story must start with a command like `lab 3`".to_string());
    }

    let instruction = match command {
        "lab" if members.is_empty() => parse_lab(&words)?,
        "lab" => return Err("a story can have only one `lab` command".to_string()),

        // Time.
        "timer" => Instruction::Timer(members.one_node(&words)?),
        "run" => Instruction::Run(parse_duration(arguments)?),

        // Messages.
        "deliver" if words.is_empty() => Instruction::DeliverAll,
        "deliver" => Instruction::Deliver(members.messages(&words)?),
        "drop" => Instruction::Drop(members.messages(&words)?),
        "duplicate" => Instruction::Duplicate(members.messages(&words)?),

        // Client requests.
        "append" => {
            let (node, text) = members.string(arguments)?;
            Instruction::Write(node, Command::Append { session: None, text })
        }
        "put" | "append-to" => parse_key_write(command, arguments, members)?,
        "read" if words.len() == 1 => Instruction::Read(members.one_node(&words)?, None),
        "read" => {
            let (node, key) = members.string(arguments)?;
            Instruction::Read(node, Some(key))
        }

        // Nodes.
        "crash" => Instruction::Crash(members.some_nodes(&words)?),
        "restart" => Instruction::Restart(members.some_nodes(&words)?),
        "snapshot" => Instruction::Snapshot(members.some_nodes(&words)?),

        // Links.
        "cut" => Instruction::Cut(parse_links_to_cut(&words, members)?),
        "heal" if words.is_empty() => Instruction::Heal(members.links()),
        "heal" => Instruction::Heal(members.some_links(&words)?),
        "partition" => Instruction::Partition(members.partition_links(arguments)?),

        // Claims.
        "see" | "never" => {
            let is_never = command == "never";
            Instruction::Claim(C::parse(is_never, arguments, members, Some(strings))?)
        }
        "goal" => parse_goal(arguments, members)?,

        // Commands that only a student's Python nodes support.
        "vote" => parse_vote(&words, members)?,
        "play" => parse_stub(&words, members)?,

        _ => return Err(unknown_command_error(command, arguments)),
    };
    Ok(instruction)
}

/// Parses the arguments of `lab`: `3`, `5 pre-vote=off` or `3 bug=1`.
fn parse_lab<C>(words: &[&str]) -> Result<Instruction<C>, String> {
    let [size_text, settings @ ..] = words else { return Err("expected a number of nodes: lab 3".to_string()) };
    let Ok(size @ 1..=MAX_CLUSTER_SIZE) = size_text.parse() else {
        return Err(format!("a cluster must have 1 to {MAX_CLUSTER_SIZE} nodes"));
    };

    let mut pre_vote = None;
    let mut bug = None;
    for &setting in settings {
        if setting == "pre-vote=off" {
            pre_vote = Some(false);
        } else if setting == "pre-vote=on" {
            pre_vote = Some(true);
        } else if let Some(number_text) = setting.strip_prefix("bug=") {
            bug = Some(parse_bug(number_text)?);
        } else {
            return Err(format!("expected pre-vote=off or bug=1, got {setting:?}"));
        }
    }
    Ok(Instruction::Lab { size, pre_vote, bug })
}

/// Parses the 1-based number of a deliberate bug.
fn parse_bug(number_text: &str) -> Result<Bug, String> {
    let bug_count = Bug::ALL.len();
    match number_text.parse::<usize>() {
        Ok(number) if (1..=bug_count).contains(&number) => Ok(Bug::ALL[number - 1]),
        _ => Err(format!("expected bug=1 to bug={bug_count}")),
    }
}

/// Parses the argument of `run`, such as `2s`.
fn parse_duration(arguments: &str) -> Result<Duration, String> {
    let mut tokens = Tokens::new(arguments.trim());
    // The limit is the same as for a node's pause or downtime.
    let duration = read_time(&mut tokens, MAX_DOWNTIME).map_err(error_text)?;
    tokens.end().map_err(error_text)?;
    Ok(duration)
}

/// Parses the arguments of `put` or `append-to`: a node, a key and its values, as in `1 "pets" "cat" "dog"`.
fn parse_key_write<C>(command: &str, arguments: &str, members: Members) -> Result<Instruction<C>, String> {
    let (node, mut strings) = members.strings(arguments)?;
    if strings.len() < 2 {
        return Err(format!("expected a key and a string: {command} 1 \"pets\" \"cat\""));
    }

    let kind = if command == "put" { WriteKind::Put } else { WriteKind::Append };
    let key = strings.remove(0);
    let write = KeyWrite { kind, key, values: strings, legacy_quoting: false };
    Ok(Instruction::Write(node, Command::Write { session: None, write: write.into() }))
}

/// Parses the arguments of `cut`. Nodes in place of links get an error with a hint.
fn parse_links_to_cut(words: &[&str], members: Members) -> Result<Vec<Direction>, String> {
    let are_nodes = members.some_nodes(words).is_ok();
    if are_nodes {
        return Err("expected a link like 1->2. To isolate a node, write partition 1 | 2 3".to_string());
    }
    members.some_links(words)
}

/// Parses the arguments of `goal`, a claim that the user must make true: `see 3: LEADER`. The minimum number of moves
/// (deliveries, timeouts, …) may come first: `6 see 3: LEADER`.
fn parse_goal<C: ParseClaim>(arguments: &str, members: Members) -> Result<Instruction<C>, String> {
    let Some((moves_text, claim_text)) = arguments.split_once("see ") else {
        return Err("expected a claim after `goal`, like `goal see 3: LEADER`".to_string());
    };

    let moves_text = moves_text.trim();
    let min_moves = number(moves_text);
    if min_moves.is_none() && !moves_text.is_empty() {
        return Err(format!("expected a number of moves before `see`, got {moves_text:?}"));
    }

    let is_never = false;
    // `None` allows any string in the claim, because the user may append that string later.
    let claim = C::parse(is_never, claim_text, members, None)?;
    Ok(Instruction::Goal(min_moves, claim))
}

/// Parses the arguments of `vote`: `1 5 2` asks node_1 to vote for node_2 in term 5.
fn parse_vote<C>(words: &[&str], members: Members) -> Result<Instruction<C>, String> {
    let [voter, term_text, candidate] = words else {
        return Err("expected a node, a term and a candidate: vote 1 5 2".to_string());
    };
    let Some(term) = number(term_text) else { return Err(format!("expected a term, got {term_text:?}")) };
    Ok(Instruction::Vote { voter: members.node(voter)?, term, candidate: members.node(candidate)? })
}

/// Parses the arguments of `play`, which replaces a node with a stub: `2 votes`.
fn parse_stub<C>(words: &[&str], members: Members) -> Result<Instruction<C>, String> {
    match words {
        [node, "votes"] => Ok(Instruction::Play(members.node(node)?, StubBehaviour::Votes)),
        [node, "refuses"] => Ok(Instruction::Play(members.node(node)?, StubBehaviour::Refuses)),
        [node, "full"] => Ok(Instruction::Play(members.node(node)?, StubBehaviour::Full)),
        _ => Err("expected a node and its behaviour: play 2 votes, play 2 refuses, play 2 full".to_string()),
    }
}

fn unknown_command_error(command: &str, arguments: &str) -> String {
    if command == "stop" || command == "kill" {
        return format!("unknown command; did you mean crash {arguments}?");
    }

    // Each example in the help table starts with the name of its command. `append-to` has no example of its own.
    let mut names: Vec<&str> = COMMANDS.iter().filter_map(|help| help.usage.split(' ').next()).collect();
    names.push("append-to");
    names.dedup();

    match nearest(&command.to_lowercase(), names.iter().copied()) {
        Some(suggestion) => format!("unknown command; did you mean {suggestion}?"),
        None => format!("unknown command; expected one of {}", names.join(", ")),
    }
}
