//! Parses and checks claims about a student's nodes, such as `see 1: request_vote(1, 2) = True`.
//!
//! Most claims are matched against the trace so far (`player.rs`). A line looks like
//! `00:00:07.100 node_1 request_vote(1, 1)`. Its *source*, here node_1, is a node or the client.

use std::sync::Arc;

use raft_lab::play::{Finding, Members, ParseClaim};
use raft_lab::text::{QuoteScanner, quote, unquote};
use raft_lab::types::NodeId;
use raft_lab::types::field::parse_node_name_or_number;

use super::{StoryError, World};
use crate::exam::student::history::UNSENDABLE_NONE;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StudentClaim {
    /// True for a `never` claim, which requires that no line matches.
    never: bool,
    /// The nodes that must each have a matching line, or `None` if any node will do.
    sources: Option<Vec<NodeId>>,
    pattern: Pattern,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Pattern {
    /// A substring of a line.
    Text(String),
    /// A call with an optional response, in the form that [`normalize_call`] returns.
    Call(String),
    /// The node has returned True from `is_leader()`, or has made a call that only a leader makes.
    HasLed,
    /// There is currently exactly one leader. If a node is given, it must be that leader.
    CurrentLeader(Option<NodeId>),
    /// The node currently stores this string, in memory or in a file.
    Stores(String),
    /// The client has asked to append this string, which includes its quotes. `expects_ok` is true if the expected
    /// reply is `ok`, and false if it is `unknown`.
    ClientAppend { string: String, expects_ok: bool },
}

#[derive(Clone, Copy, PartialEq)]
enum Source {
    Node(NodeId),
    Client,
}

struct TraceLine<'a> {
    index: usize,
    source: Source,
    /// What follows the time and the source. For a printed line, this is the printed text.
    text: &'a str,
    is_printed: bool,
}

const SYNTAX_HINT: &str = "write `leads`, a call like `request_vote(1, 2) = True`, quoted text, or `has \"SET 5\"`";

impl ParseClaim for StudentClaim {
    fn parse(
        never: bool,
        text: &str,
        members: Members,
        _used_strings: Option<&[Arc<str>]>,
    ) -> Result<StudentClaim, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        if let ["leader", node_words @ ..] = words.as_slice() {
            return parse_leader_claim(never, node_words, members);
        }

        // A claim may start with node names and a colon, as in `2 3: leads`. If the text before the first colon names
        // no nodes, the colon belongs to a call or a string, and the whole text is the pattern.
        let (before_colon, after_colon) = text.split_once(':').unwrap_or(("", text));
        let names: Vec<&str> = before_colon.split([',', ' ', '\t']).filter(|word| !word.is_empty()).collect();
        let (sources, pattern) = match names[..] {
            ["*"] => (Some(members.all()), parse_pattern(after_colon)?),
            ["client"] => (None, parse_append(after_colon)?),
            // With the Rust nodes, `never judge: one-vote` asks the safety checker.
            ["judge"] => return Err("not needed with Python nodes: the page highlights violations itself".to_string()),
            [first, ..] if parse_node_name_or_number(first).is_some() => {
                (Some(members.some_nodes(&names)?), parse_pattern(after_colon)?)
            }
            _ => (None, parse_pattern(text)?),
        };

        if matches!(pattern, Pattern::Stores(_)) && (never || sources.is_none()) {
            return Err(
                "`has` checks only the current state of given nodes: write `see 2 3: has \"SET 5\"`".to_string()
            );
        }
        Ok(StudentClaim { never, sources, pattern })
    }
}

/// Parses a claim such as `see leader` or `see leader 2`. `node_words` are the words after `leader`.
fn parse_leader_claim(never: bool, node_words: &[&str], members: Members) -> Result<StudentClaim, String> {
    if never {
        return Err("`leader` checks only the current state: write `see leader` or `never 1: leads`".to_string());
    }

    let expected_leader = if node_words.is_empty() { None } else { Some(members.one_node(node_words)?) };
    Ok(StudentClaim { never, sources: None, pattern: Pattern::CurrentLeader(expected_leader) })
}

/// Parses a pattern such as `leads`, `has "SET 5"`, `"SET 5"`, `request_vote(1, 2)` or `request_vote(1, 2) = True`.
fn parse_pattern(text: &str) -> Result<Pattern, String> {
    let text = text.trim();
    if text == "leads" {
        return Ok(Pattern::HasLed);
    }

    if let Some(quoted) = text.strip_prefix("has ") {
        return match unquote(quoted.trim()) {
            Ok(string) if !string.is_empty() => Ok(Pattern::Stores(string.into_owned())),
            _ => Err("expected a string in quotation marks: has \"SET 5\"".to_string()),
        };
    }

    if let Some(inside_quotes) = text.strip_circumfix('"', '"')
        && !inside_quotes.is_empty()
    {
        return Ok(Pattern::Text(inside_quotes.replace("\\\"", "\"")));
    }

    if is_call(text) {
        return Ok(Pattern::Call(normalize_call(text)));
    }

    match text.split_whitespace().next() {
        Some(word) => Err(format!("{word} is not allowed in a claim about Python nodes: {SYNTAX_HINT}")),
        None => Err(format!("expected a claim: {SYNTAX_HINT}")),
    }
}

/// Returns true if the text has the form `name(arguments)` or `name(arguments) = response`.
fn is_call(text: &str) -> bool {
    let Some((name, rest)) = text.split_once('(') else { return false };
    let Some((_, after_call)) = rest.rsplit_once(')') else { return false };
    let after_call = after_call.trim();

    let is_name = !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_.".contains(c));
    is_name && (after_call.is_empty() || after_call.starts_with('='))
}

/// Parses a pattern such as `append "SET 5" ok`.
fn parse_append(text: &str) -> Result<Pattern, String> {
    let (request, reply) = text.trim().rsplit_once(' ').unwrap_or((text, ""));
    match (request.strip_prefix("append "), reply) {
        (Some(string), "ok" | "unknown") => {
            Ok(Pattern::ClientAppend { string: string.trim().to_string(), expects_ok: reply == "ok" })
        }
        _ => {
            Err("with Python nodes, the reply is `ok` or `unknown`: write `see client: append \"SET 5\" ok`"
                .to_string())
        }
    }
}

/// Normalises a call for comparison: converts single quotes to double quotes, and removes whitespace outside strings.
fn normalize_call(text: &str) -> String {
    let mut string_tracker = QuoteScanner::default();
    let mut normalized = String::new();
    for c in text.replace('\'', "\"").chars() {
        let is_in_string = string_tracker.step(c);
        if is_in_string || !c.is_whitespace() {
            normalized.push(c);
        }
    }
    normalized
}

impl TraceLine<'_> {
    /// Returns `None` for a line from neither a node nor the client.
    fn parse(index: usize, line: &str) -> Option<TraceLine<'_>> {
        let (_time, rest) = line.split_once(' ')?;
        let (name, text) = rest.split_once(' ')?;

        // The trace calls the client `web`.
        let source = if name == "web" { Source::Client } else { Source::Node(parse_node_name_or_number(name)?) };
        let printed_text = text.strip_prefix("prints ");
        Some(TraceLine { index, source, text: printed_text.unwrap_or(text), is_printed: printed_text.is_some() })
    }
}

impl Pattern {
    fn matches(&self, line: &str) -> bool {
        match self {
            Pattern::Text(text) => line.contains(text),
            Pattern::Call(call) => normalize_call(line).contains(call),
            Pattern::HasLed => {
                // The trace shows an `is_leader()` call only if it returned True or failed.
                let Some(response) = line.strip_prefix("is_leader() = ") else { return line == "leads" };
                let is_exception = response.contains(": "); // as in `KeyError: 3`
                !is_exception && response != UNSENDABLE_NONE
            }
            Pattern::ClientAppend { string, expects_ok } => match line.strip_prefix(&format!("append {string}: ")) {
                Some("ok") => *expects_ok,
                // The append is still pending.
                Some("asked") => false,
                Some(_error) => !*expects_ok,
                None => false,
            },
            // These are checked against the current state, not against the trace.
            Pattern::CurrentLeader(_) | Pattern::Stores(_) => false,
        }
    }

    /// Returns true if the line almost matches, and is therefore worth showing in the error message. An example is the
    /// expected call with a different response.
    fn is_near_match(&self, line: &str) -> bool {
        match self {
            Pattern::Text(_) | Pattern::HasLed | Pattern::CurrentLeader(_) | Pattern::Stores(_) => false,
            Pattern::Call(call) => {
                let method = call.split('(').next().unwrap_or_default();
                line.contains(method)
            }
            Pattern::ClientAppend { string, .. } => line.contains(string),
        }
    }
}

impl StudentClaim {
    /// The resulting `Finding` says whether the claim holds, and lists the indexes of the trace lines that show this.
    /// A claim about the current state, such as `see leader`, has no such lines.
    pub fn check(&self, trace: &[&str], world: &mut World) -> Result<Finding, StoryError> {
        match &self.pattern {
            Pattern::Stores(string) => self.check_stored_string(string, world),
            _ => Ok(self.check_trace(trace, &world.leaders())),
        }
    }

    /// Checks a `has` claim by searching the nodes' memory and files.
    fn check_stored_string(&self, string: &str, world: &mut World) -> Result<Finding, StoryError> {
        for node in self.sources.iter().flatten() {
            if !world.search_memory_and_files(*node, string)? {
                let reason = if world.node_or_default(*node).is_running() {
                    format!("{node} does not have {} in memory or in a file", quote(string))
                } else {
                    format!("{node} is down")
                };
                return Ok(Finding::Violated(Vec::new(), reason));
            }
        }
        Ok(Finding::Holds(Vec::new()))
    }

    /// Checks any other claim, against the `trace` and the current `leaders`.
    fn check_trace(&self, trace: &[&str], leaders: &[NodeId]) -> Finding {
        if let Pattern::CurrentLeader(expected_leader) = self.pattern {
            return check_current_leader(expected_leader, leaders);
        }

        let all_lines = trace.iter().enumerate().filter_map(|(index, line)| TraceLine::parse(index, line));
        let lines: Vec<TraceLine> = all_lines.filter(|line| self.is_about(line)).collect();
        if self.never {
            self.check_no_line_matches(&lines)
        } else if let Some(nodes) = &self.sources {
            self.check_each_node_matches(nodes, &lines)
        } else {
            self.check_any_line_matches(&lines)
        }
    }

    fn is_about(&self, line: &TraceLine) -> bool {
        // A node can print anything, so its output proves neither a call nor a role.
        if line.is_printed && !matches!(self.pattern, Pattern::Text(_)) {
            return false;
        }
        if matches!(self.pattern, Pattern::ClientAppend { .. }) {
            return line.source == Source::Client;
        }
        let Source::Node(node) = line.source else { return false };
        self.sources.as_ref().is_none_or(|nodes| nodes.contains(&node))
    }

    fn check_no_line_matches(&self, lines: &[TraceLine]) -> Finding {
        match lines.iter().find(|line| self.pattern.matches(line.text)) {
            Some(forbidden_line) => Finding::Occurred(forbidden_line.index),
            None => Finding::Holds(Vec::new()),
        }
    }

    fn check_any_line_matches(&self, lines: &[TraceLine]) -> Finding {
        if let Some(line) = lines.iter().find(|line| self.pattern.matches(line.text)) {
            return Finding::Holds(vec![line.index]);
        }

        let last_near_match = lines.iter().rfind(|line| self.pattern.is_near_match(line.text));
        Finding::Missing { node: None, nearest: last_near_match.map(|line| line.index) }
    }

    fn check_each_node_matches(&self, nodes: &[NodeId], lines: &[TraceLine]) -> Finding {
        let mut unmatched_nodes = nodes.to_vec();
        let mut matching_lines = Vec::new();
        let mut last_near_match = None;
        for line in lines {
            let position = unmatched_nodes.iter().position(|node| Source::Node(*node) == line.source);
            let Some(position) = position else { continue };

            if self.pattern.matches(line.text) {
                unmatched_nodes.remove(position);
                matching_lines.push(line.index);
            } else if self.pattern.is_near_match(line.text) {
                last_near_match = Some(line.index);
            }
        }

        match unmatched_nodes.first() {
            Some(node) => Finding::Missing { node: Some(*node), nearest: last_near_match },
            None => Finding::Holds(matching_lines),
        }
    }
}

fn check_current_leader(expected_leader: Option<NodeId>, leaders: &[NodeId]) -> Finding {
    let reason = match leaders {
        [leader] if expected_leader.is_none_or(|expected| expected == *leader) => return Finding::Holds(Vec::new()),
        [leader] => format!("now {leader} leads"),
        [] => "there is no leader now".to_string(),
        _ => format!("now {} nodes lead", leaders.len()),
    };
    Finding::Violated(Vec::new(), reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: [&str; 7] = [
        "00:00:00.000 story lab 3",                               // 0
        "00:00:07.100 node_1 request_vote(1, 1)",                 // 1
        "00:00:00.200 node_2 request_vote(1, 1) = True",          // 2
        "00:00:07.300 node_1 leader_receive_log('SET 5') = True", // 3
        "00:00:07.300 web append \"SET 5\": ok",                  // 4
        "00:00:07.400 node_3 prints heard: \"SET 5\"",            // 5
        "00:00:07.500 node_1 is_leader() = True",                 // 6
    ];

    fn parse_claim(never: bool, text: &str) -> Result<StudentClaim, String> {
        StudentClaim::parse(never, text, Members(3), None)
    }

    #[test]
    fn claim_finds_matching_lines() {
        for (text, lines) in [
            ("2: request_vote(1,1) = True", vec![2]),
            ("1 : request_vote(1, 1)", vec![1]),
            ("request_vote(1, 1) =  True", vec![2]),
            ("1 3: \"SET 5\"", vec![3, 5]),
            ("node_1: leader_receive_log(\"SET 5\") = True", vec![3]),
            ("client: append \"SET 5\" ok", vec![4]),
            ("\"heard: \\\"SET 5\\\"\"", vec![5]),
            ("1: leads", vec![6]),
        ] {
            let claim = parse_claim(false, text).unwrap();
            assert_eq!(claim.check_trace(&TRACE, &[]), Finding::Holds(lines), "{text}");
        }
    }

    #[test]
    fn unmatched_claim_reports_node_and_nearest_line() {
        let missing = |node, nearest| Finding::Missing { node, nearest };
        for (text, finding) in [
            ("2: request_vote(1, 1) = False", missing(Some(NodeId(2)), Some(2))),
            ("*: \"SET 5\"", missing(Some(NodeId(2)), None)),
            ("client: append \"SET 5\" unknown", missing(None, Some(4))),
        ] {
            assert_eq!(parse_claim(false, text).unwrap().check_trace(&TRACE, &[]), finding, "{text}");
        }
    }

    #[test]
    fn leader_claim_requires_exactly_one_leader() {
        let failure_reason = |text, leaders: &[u64]| {
            let leaders: Vec<NodeId> = leaders.iter().copied().map(NodeId).collect();
            parse_claim(false, text).unwrap().check_trace(&TRACE, &leaders).failure_reason(|line| TRACE[line])
        };
        assert_eq!((failure_reason("leader", &[2]), failure_reason("leader 2", &[2])), (None, None));
        assert_eq!(failure_reason("leader 1", &[2]).as_deref(), Some("now node_2 leads"));
        assert_eq!(failure_reason("leader", &[]).as_deref(), Some("there is no leader now"));
        assert_eq!(failure_reason("leader 2", &[1, 2]).as_deref(), Some("now 2 nodes lead"));
    }

    #[test]
    fn never_claim_fails_only_on_matching_line() {
        assert_eq!(parse_claim(true, "3: \"SET 5\"").unwrap().check_trace(&TRACE, &[]), Finding::Occurred(5));
        // The word `prints` in line 5 is not part of the printed text.
        assert_eq!(parse_claim(true, "\"rint\"").unwrap().check_trace(&TRACE, &[]), Finding::Holds(Vec::new()));
        assert_eq!(parse_claim(true, "\"SET5\"").unwrap().check_trace(&TRACE, &[]), Finding::Holds(Vec::new()));
        assert_eq!(parse_claim(true, "2: \"SET 5\"").unwrap().check_trace(&TRACE, &[]), Finding::Holds(Vec::new()));
    }

    #[test]
    fn invalid_claim_is_rejected_with_hint() {
        for (text, reason) in [
            ("2: COMMIT", "COMMIT is not allowed in a claim about Python nodes: write `leads`, a call like"),
            ("1: LEADER STATE", "LEADER is not allowed"),
            ("9: \"x\"", "expected a node, 1 to 3"),
            ("1:", "expected a claim"),
            ("judge: one-vote", "the page highlights violations itself"),
            ("client: append \"SET 5\" redirect", "`ok` or `unknown`"),
            ("has \"SET 5\"", "write `see 2 3: has"),
            ("1: has SET 5", "expected a string in quotation marks"),
            ("leader 4", "expected a node, 1 to 3"),
        ] {
            let error = parse_claim(false, text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }

    #[test]
    fn printed_text_and_failed_poll_prove_neither_role_nor_call() {
        for (claim, line) in [
            ("1: leads", "prints is_leader() = False"),
            ("1: leads", "prints leads"),
            ("1: leads", "is_leader() = None, which XML-RPC cannot send"),
            ("1: request_vote(1, 2) = True", "prints не request_vote(1, 2) = True"),
        ] {
            let line = format!("00:00:01.000 node_1 {line}");
            let finding = parse_claim(true, claim).unwrap().check_trace(&[&line], &[]);
            assert_eq!(finding, Finding::Holds(Vec::new()), "{line}");
        }
    }
}
