//! Tests `rules.rs`, which detects rule violations by a student's nodes. Each test case is a *script* that describes a
//! run. All nodes start at second 0. Each line has one of these forms:
//!
//! - `TIME FROM>TO METHOD ARGUMENTS = RESPONSE`: a call.
//! - `TIME start NODE`: the node restarts.
//! - `TIME pause NODE SECONDS`: the node is paused.
//! - `ELECTION_WON`: stands for the lines of [`ELECTION_WON`].
//!
//! For example, `7 3>2 request_vote 1 3 = True` means that at second 7, node_2 grants node_3 its vote in term 1. The
//! arguments of `request_vote` are the term and the candidate.
//!
//! A call takes 0.1 s, unless TIME has the form `START-END`. FROM is a node, `client` or `exam`. RESPONSE is `-` for no
//! response, or `Fault` for an exception. In a quoted string, `_` stands for a space.

use std::time::Duration;

use raft_lab::http::xml_rpc::MethodCall;
use raft_lab::wire::fault::Fault;

use super::*;
use crate::exam::student::history::RunEvent;

/// Returns the messages of the violations in a scripted run.
fn find_violations(script: &str) -> Vec<String> {
    let script = script.replace("ELECTION_WON", ELECTION_WON);
    let script = format!("0 start 1\n0 start 2\n0 start 3\n{script}");
    let mut history = History::default();
    let mut last_line_at = 0.0;
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
        last_line_at = record_line(&mut history, line);
    }

    // Check 2 s after the last line, when no message can still be in flight.
    let now = last_line_at + 2.0;
    let mut violations = history.check_real_time_run(now);
    violations.extend(history.check_inactivity(now));
    violations.into_iter().map(|violation| violation.message).collect()
}

/// Adds one line of a script to the history. Returns the line's start time.
fn record_line(history: &mut History, line: &str) -> f64 {
    let words: Vec<&str> = line.split(' ').collect();
    let mut times = words[0].split('-').map(|time| time.parse::<f64>());
    let Some(Ok(at)) = times.next() else { panic!("invalid time in line: {line}") };
    let ended_at = match times.next() {
        Some(end_time) => end_time.unwrap(),
        None => at + 0.1,
    };

    match words[1..] {
        ["start", node] => {
            let node = parse_node(node);
            history.started_at.insert(node, at);
            // The port number does not matter.
            history.nodes.insert(node, NodeState::Listening(1));
            history.record_disruption(at, RunEvent::Started(node));
        }
        ["pause", node, seconds] => {
            let lasts = Duration::from_secs(seconds.parse().unwrap());
            history.record_disruption(at, RunEvent::FaultInjected(parse_node(node), Fault::Pause { lasts }));
        }
        [link, method, ref arguments @ .., "=", response] => {
            let (from, to) = link.split_once('>').unwrap();
            let params = arguments.iter().map(|word| parse_value(word)).collect();
            history.calls.push(RecordedCall {
                number: history.calls.len(),
                at,
                from: parse_caller(from),
                to: parse_node(to),
                request: MethodCall { method: method.to_string(), params },
                ended_at: Some(ended_at),
                response: parse_response(response),
                exception_location: None,
            });
        }
        _ => panic!("invalid line: {line}"),
    }
    at
}

fn parse_node(word: &str) -> NodeId {
    NodeId(word.parse().unwrap_or_else(|_| panic!("invalid node ID: {word}")))
}

fn parse_caller(word: &str) -> Caller {
    match word {
        "client" => Caller::Client,
        "exam" => Caller::Examiner,
        _ => Caller::Node(parse_node(word)),
    }
}

fn parse_response(word: &str) -> Option<MethodResponse> {
    match word {
        "-" => None,
        "Fault" => Some(MethodResponse::Fault("<class 'TypeError'>:why".to_string())),
        _ => Some(MethodResponse::Value(parse_value(word))),
    }
}

fn parse_value(word: &str) -> Value {
    if let Ok(number) = word.parse() {
        return Value::Int(number);
    }
    match word {
        "True" => Value::Bool(true),
        "False" => Value::Bool(false),
        _ => Value::Text(word.trim_matches('\'').replace('_', " ")),
    }
}

/// node_1 wins an election, and sends its first heartbeats.
const ELECTION_WON: &str = "7 1>2 request_vote 1 1 = True
    7 1>3 request_vote 1 1 = True
    8 1>2 heartbeat '' = True
    8 1>3 heartbeat '' = True";

#[test]
fn detects_violations() {
    for FaultyRun { violation, script } in FAULTY_RUNS {
        assert_eq!(find_violations(script), [*violation], "{script}");
    }
}

#[test]
fn accepts_correct_runs() {
    for script in CORRECT_RUNS {
        assert_eq!(find_violations(script), Vec::<String>::new(), "{script}");
    }
}

struct FaultyRun {
    /// The message of the only violation in the run.
    violation: &'static str,
    script: &'static str,
}

const FAULTY_RUNS: &[FaultyRun] = &[
    FaultyRun {
        violation: "node_2 votes twice in term 1",
        script: "7 1>2 request_vote 1 1 = True
                 7.1 3>2 request_vote 1 3 = True",
    },
    // node_1 passes one argument too many.
    FaultyRun { violation: "heartbeat() of node_2 raises an exception", script: "8 1>2 heartbeat 1 '' = Fault" },
    FaultyRun { violation: "is_leader() of node_3 raises an exception", script: "8 client>3 is_leader = Fault" },
    // The last heartbeat is at second 8, and the run is checked at second 34.
    FaultyRun {
        violation: "3 nodes are running, but none has called another for 25 s",
        script: "ELECTION_WON
                 32 client>1 is_leader = True",
    },
    // The reply 5 grants the vote, because Python treats any non-zero number as true.
    FaultyRun {
        violation: "node_1 votes twice in term 5",
        script: "7 exam>1 request_vote 5 2 = 5
                 8 exam>1 request_vote 5 3 = 5",
    },
    // node_1 votes for itself by calling its own `request_vote()`.
    FaultyRun {
        violation: "node_1 is a candidate in term 1, but votes for another node",
        script: "7 1>1 request_vote 1 1 = True
                 7 1>2 request_vote 1 1 = False
                 8 3>1 request_vote 1 3 = True",
    },
    // The violation is detected even though node_1 swaps the two arguments and asks node_2 twice.
    FaultyRun {
        violation: "node_1 leads, though both others refused",
        script: "7 1>2 request_vote 1 5 = False
                 7 1>3 request_vote 1 5 = False
                 7.2 1>2 request_vote 1 5 = False
                 8 1>2 heartbeat '' = True",
    },
    // node_1's request to node_2 implies that it has voted for itself.
    FaultyRun {
        violation: "node_1 is a candidate in term 1, but votes for another node",
        script: "7 1>2 request_vote 1 1 = False
                 7.1 3>1 request_vote 1 3 = True",
    },
    FaultyRun {
        violation: "node_1 leads, though both others refused",
        script: "7 1>2 request_vote 1 1 = False
                 7 1>3 request_vote 1 1 = False
                 8 1>2 heartbeat '' = True",
    },
    FaultyRun {
        violation: "the client gets True, although no follower accepted the string",
        script: "ELECTION_WON
                 14 client>1 leader_receive_log 'SET_5' = True",
    },
    FaultyRun {
        violation: "the client gets True for \"SET 5\", but node_3 never receives it",
        script: "ELECTION_WON
                 14 client>1 leader_receive_log 'SET_5' = True
                 14 1>2 heartbeat 'SET_5' = True
                 16 1>2 heartbeat '' = True
                 16 1>3 heartbeat '' = True
                 18 1>3 heartbeat '' = True",
    },
];

const CORRECT_RUNS: &[&str] = &[
    "ELECTION_WON",
    // The exception does not count, because node_2 has restarted since. The silence after the restart is shorter
    // than the limit of 25 s.
    "8 1>2 heartbeat 1 '' = Fault
     16 start 2
     38 client>1 is_leader = True",
    // Silence is measured from the end of the pause, so it is shorter than the limit of 25 s.
    "ELECTION_WON
     12 pause 1 20
     40 client>1 is_leader = True",
    // node_2 forgets its vote when it restarts, which the assignment allows.
    "7 1>2 request_vote 1 1 = True
     8 start 2
     9 3>2 request_vote 1 3 = True",
    // The same candidate asks twice, and a different candidate asks in the next term.
    "7 1>2 request_vote 1 1 = True
     8 1>2 request_vote 1 1 = True
     9 3>2 request_vote 2 3 = True",
    // The candidates swap the two arguments, so the term is unknown and the votes are not checked.
    "7 1>2 request_vote 1 5 = True
     8 3>2 request_vote 3 5 = True",
    // node_1 votes for itself by calling its own `request_vote()`. It has already voted for node_3, so it correctly
    // refuses.
    "7 1>2 request_vote 1 1 = False
     7 3>1 request_vote 1 3 = True
     8 1>1 request_vote 1 1 = False",
    // node_3 does not reply. The assignment allows a candidate to count only the nodes that reply.
    "7 1>2 request_vote 1 1 = False
     7 1>3 request_vote 1 1 = -
     8 1>2 heartbeat '' = True",
    // node_1 receives `is_leader()`, is paused, and wins a new election before it replies.
    "7 1>2 request_vote 1 1 = False
     7 1>3 request_vote 1 1 = False
     8-14 client>1 is_leader = True
     13 1>2 request_vote 2 1 = True",
    // node_1 leads after two refusals. This is not reported, because only a node's first election win is checked.
    "ELECTION_WON
     20 1>2 request_vote 3 1 = False
     20 1>3 request_vote 3 1 = False
     21 1>2 heartbeat '' = True",
    // node_3 receives the string but rejects it.
    "ELECTION_WON
     14 client>1 leader_receive_log 'SET_5' = True
     14 1>2 heartbeat 'SET_5' = True
     14 1>3 heartbeat 'SET_5' = False
     16 1>3 heartbeat '' = True",
    // node_3 restarted just before the append, so replication is not checked.
    "ELECTION_WON
     13 start 3
     14 client>1 leader_receive_log 'SET_5' = True",
    // node_3 has received only one heartbeat since the append. The next heartbeat may still carry the string.
    "ELECTION_WON
     14 client>1 leader_receive_log 'SET_5' = True
     14 1>2 heartbeat 'SET_5' = True
     16 1>3 heartbeat '' = True",
    // node_3 was paused during the append, so replication is not checked.
    "ELECTION_WON
     9 pause 3 8
     15 client>1 leader_receive_log 'SET_5' = True
     15 1>2 heartbeat 'SET_5' = True
     18 1>3 heartbeat '' = True
     20 1>3 heartbeat '' = True",
    // The leader strips trailing spaces.
    "ELECTION_WON
     14 client>1 leader_receive_log 'SET_5_' = True
     14 1>2 heartbeat 'SET_5' = True
     14 1>3 heartbeat 'SET_5' = True",
    // The leader forwards the string with its own method and encoding. `U0VUIDU=` is "SET 5" in Base64.
    "ELECTION_WON
     14 client>1 leader_receive_log 'SET_5' = True
     14 1>2 append 'U0VUIDU=' = True
     14 1>3 append 'U0VUIDU=' = True",
    // The followers may already have the string from an earlier append.
    "ELECTION_WON
     9 client>1 leader_receive_log 'SET_5' = True
     9 1>2 heartbeat 'SET_5' = True
     9 1>3 heartbeat 'SET_5' = True
     15 client>1 leader_receive_log 'SET_5' = True",
    // The leader returns False to the client.
    "ELECTION_WON
     14 client>1 leader_receive_log 'SET_5' = False",
];
