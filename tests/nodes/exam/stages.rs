//! Tests what `client exam`, the autograder for students' Python nodes, tells a student whose node is unfinished.
//!
//! `stages.txt` contains a node at every stage of its development. A line that ends with `#+PART` exists once the
//! student has written that part, and a line with `#-PART` exists until then.

use std::fs;

use super::{
    PARALLEL_EXAMS, Variant, collect_failures, exam_command, find_reproduction_error, reference_node_named, run_exam,
    run_to_completion, variant,
};
use crate::common::TempDir;
use crate::common::client_harness::utf8;
use crate::common::sample::{sample_unless_full, test_seed};

/// The parts in the order in which the student writes them. Each adds only correct code.
const PARTS: [&str; 12] =
    ["answers", "timer", "asks", "catches", "grants", "counts", "beats", "hears", "takes", "sends", "stores", "acks"];
const NO_SLIP: (&str, &str) = ("", "");

/// Returns the node with all parts up to `last_part`, and with one text replaced by another.
fn stage(last_part: &'static str, (old, new): (&str, &str)) -> Variant {
    let written = &PARTS[..=PARTS.iter().position(|part| *part == last_part).unwrap()];
    let exists = |line: &&str| {
        let is_written = |tag: &str| written.contains(&&tag[2..]);
        line.split(' ')
            .all(|tag| !(tag.starts_with("#+") && !is_written(tag) || tag.starts_with("#-") && is_written(tag)))
    };
    let code: String = include_str!("stages.txt").lines().filter(exists).map(|line| format!("{line}\n")).collect();
    assert!(old.is_empty() || code.matches(old).count() == 1, "{old:?} must occur exactly once");
    Variant { code: code.replace(old, new), ..reference_node_named(last_part) }
}

/// A node, the check that it fails, the first problem, and a part of the hint. `LINE` stands for the line of the slip.
type Case = (&'static str, (&'static str, &'static str), &'static str, &'static str, &'static str);

const ELECTION_CASES: [Case; 12] = [
    ("hears", ("return state == 'leader'", "return state"), "typical-run", "returns a string", "or compare it"),
    ("timer", NO_SLIP, "typical-run", "no vote request reaches another node\n", "What starts the election timer"),
    (
        "hears",
        ("in term {term}", "in term {срок}"),
        "typical-run",
        "raises NameError (line LINE, in election)",
        "that line",
    ),
    ("hears", ("//node_{n}", "//node{n}"), "typical-run", "looks for the unknown host node", "Which URL"),
    ("hears", ("//node_{n}", "//10.0.0.{n}"), "typical-run", "looks for the unknown host 10.0.0.", "Which URL"),
    ("hears", ("//node_{n}", "//localhost"), "typical-run", "calls only itself", "Which URL"),
    ("hears", (":{PORT}'", "'"), "typical-run", "calls port 80", "Which URL"),
    ("catches", NO_SLIP, "typical-run", "returns nothing", "without a return"),
    ("hears", ("True  # granted", "False"), "typical-run", "no vote request gets True", "When does request_vote()"),
    ("grants", NO_SLIP, "typical-run", "gets a vote, but does not lead", "Which answers does it count"),
    (
        "hears",
        ("return state == 'leader'", "return False"),
        "typical-run",
        "but is_leader() does not",
        "Which variable",
    ),
    ("acks", ("except Exception", "except KeyError"), "dead-leader", "socket.gaierror (line ", "to a stopped node"),
];
const LEADER_CASES: [Case; 12] = [
    (
        "counts",
        ("in (1, 2, 3)", "in range(4)"),
        "dead-leader",
        "but sends no heartbeat\n",
        "What starts the heartbeats",
    ),
    ("acks", ("entry) for n in OTHERS", "entry) for n in (1, 2, 3)"), "typical-run", "sends a heartbeat", "to itself"),
    (
        "acks",
        ("print(f'node {n} is offline')", "globals().update(state='')"),
        "one-follower",
        "stops leading",
        "failed",
    ),
    ("counts", NO_SLIP, "dead-leader", "leads, but sends no heartbeat\n", "What starts the heartbeats"),
    ("hears", ("time.sleep(1.9)", "return"), "dead-leader", "gets no heartbeat for ", "what repeats them"),
    (
        "hears",
        ("sending heartbeat {entry}", "{e}"),
        "dead-leader",
        "heartbeat; the code raises NameError (line LINE, in send)",
        "that line",
    ),
    (
        "hears",
        ("got heartbeat {entry}", "{e}"),
        "typical-run",
        "raises NameError (line LINE, in heartbeat)",
        "that line",
    ),
    (
        "acks",
        ("reset_timer()  # after a heartbeat", ""),
        "dead-leader",
        " s after a heartbeat",
        "Does heartbeat() reset",
    ),
    ("acks", ("state != 'leader' and ", ""), "split-vote", "leads, and starts an election", "What stops the election"),
    (
        "acks",
        ("sends {string}", "{s}"),
        "typical-run",
        "raises NameError (line LINE, in leader_receive_log)",
        "that line",
    ),
    ("takes", NO_SLIP, "typical-run", "no call to a follower contains the string", "Which heartbeat carries"),
    (
        "acks",
        ("True  # accepted", "not entry"),
        "typical-run",
        "no follower accepts the string",
        "When does heartbeat()",
    ),
];

/// Asserts that the report names the problem and its hint, and that its link replays the failure. Tests three of the
/// cases, or all of them with `FULL=1`.
fn assert_first_problems(cases: &[Case]) {
    let cases = sample_unless_full(cases.to_vec(), 3, test_seed());
    let failures = collect_failures(&cases, PARALLEL_EXAMS, |(last_part, slip, check, problem, hint)| {
        let node = stage(last_part, *slip);
        let slip_line = 1 + node.code.lines().position(|line| line.contains(slip.1)).unwrap();
        let problem = problem.replace("LINE", &slip_line.to_string());
        let report = run_exam([&node], &[check], "").report;
        let explanation = report.split_once("\n  First problem: ").unwrap_or_default().1;
        let (problem_line, rest) = explanation.split_at(explanation.find('\n').map_or(0, |end| end + 1));
        if !problem_line.contains(&problem) || !rest.contains(hint) {
            return Some(format!("expected {problem:?} and {hint:?} in:\n{report}"));
        }
        find_reproduction_error(&node.code, explanation, "")
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "long, needs python3"]
fn report_names_first_problem_of_election() {
    assert_first_problems(&ELECTION_CASES);
}

#[test]
#[ignore = "long, needs python3"]
fn report_names_first_problem_of_leader() {
    assert_first_problems(&LEADER_CASES);
}

/// Returns the finished node with `slip`, and with `setup` before its server starts.
fn finished_node(slip: (&str, &str), setup: &str) -> Variant {
    let node = stage("acks", slip);
    Variant { code: node.code.replace("server = Server(", &format!("{setup}\nserver = Server(")), ..node }
}

/// Asserts that each report contains the first text and not the second, and that its link replays the failure.
fn assert_reports(cases: &[(Variant, &str, &str, &str)]) {
    let failures = collect_failures(cases, PARALLEL_EXAMS, |(node, check, expected, misleading)| {
        let report = run_exam([node], &[check], "").report;
        if !report.contains(expected) || report.contains(misleading) {
            return Some(format!("expected {expected:?}, and not {misleading:?}, in:\n{report}"));
        }
        find_reproduction_error(&node.code, &report, "")
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "long, needs python3"]
fn report_names_call_that_blocks_an_election() {
    let share_a_lock = "import functools
def locked(function, lock=Lock()):
    @functools.wraps(function)
    def with_lock(*given):
        with lock: return function(*given)
    return with_lock
election, request_vote = locked(election), locked(request_vote)";
    let asks_itself = ("1 + sum(answers)", "call(ME, 'request_vote', term, 0) + sum(answers)");
    let self_deadlock = ("term, ME) for n in OTHERS", "term, ME) for n in (1, 2, 3)");
    assert_reports(&[
        (
            finished_node(NO_SLIP, share_a_lock),
            "split-vote",
            "request_vote(), and node_1 does not answer for",
            "election timer",
        ),
        (finished_node(self_deadlock, share_a_lock), "typical-run", "Does a node hold a lock", "election timer"),
        (finished_node(asks_itself, ""), "majority", "it also asks itself, and refuses\n", "Which answers"),
    ]);
}

/// In each node, a call to a stopped node raises an exception that the caller does not survive.
#[test]
#[ignore = "long, needs python3"]
fn report_names_only_complete_exception_of_node_whose_step_is_missing() {
    let uncaught = ("except Exception", "except KeyError");
    let raises_in_caller = "def call(n, method, *args):
    return getattr(ServerProxy(f'http://node_{n}:1234'), method)(*args)
def election(elect=election):
    try: elect()
    except OSError: raise ValueError from None";
    let prints_often = "def chat():
    while not time.sleep(0.02): print('Follower')
Thread(target=chat, daemon=True).start()";
    let prints_half = "import traceback; print(traceback.format_exc()[:99]); time.sleep(1); print('Again'); sys.exit()";
    assert_reports(&[
        (finished_node(NO_SLIP, raises_in_caller), "dead-follower", "; the code raises socket.gaierror", "ValueError"),
        (finished_node(uncaught, prints_often), "dead-leader", "; the code raises socket.gaierror", "Follower"),
        (finished_node(("print(f'node {n} is offline')", prints_half), ""), "dead-leader", "First problem", "Again"),
    ]);
}

#[test]
#[ignore = "needs python3"]
fn hint_for_wrong_result_of_append_fits_the_bug() {
    let needs_both = finished_node(("not any(answers)", "not all(answers)"), "");
    let always_true = finished_node(("any(answers):", "any(answers):\n        return True"), "");
    let counts_refusals = finished_node(("not any(answers)", "False not in answers"), "");
    assert_reports(&[
        (counts_refusals, "typical-run", "Which of the followers' answers are counted", "First problem"),
        (needs_both.clone(), "dead-leader", "How many answers does the leader require", "pending entry"),
        (needs_both, "dead-follower", "How many answers does the leader require", "pending entry"),
        (always_true, "honest-answers", "Does the leader return True without a commit", "First problem"),
    ]);
}

/// Each node catches the exception of a call to a stopped node, but its `try` covers more than that call.
#[test]
#[ignore = "needs python3"]
fn hint_asks_what_a_caught_exception_skips() {
    let one_try = "def election(elect=election):
    try: elect()
    except OSError: pass";
    let skips_count = finished_node(("except Exception", "except KeyError"), one_try);
    let question = "A call to a stopped node raises an exception. Does that skip the next request, or the count?";
    assert_reports(&[
        (skips_count, "dead-leader", question, "Which answers does it count"),
        (variant("election_ends_at_stopped_node"), "survives", question, "What restarts the timer"),
        (variant("one_try_for_all"), "dead-follower", "or skip a node?", "Are two votes enough"),
    ]);
}

/// Each node holds its election in an `except` block, as a node does whose timer is `queue.get(timeout=…)`.
#[test]
#[ignore = "needs python3"]
fn report_does_not_name_handled_exception_of_a_chain() {
    let node_that = |handles_os_error: &str| {
        let setup = format!(
            "import queue, traceback
def election(elect=election):
    try: queue.Queue().get_nowait()
    except queue.Empty as timeout:
        try: elect()
        except OSError as error: {handles_os_error}"
        );
        finished_node(("except Exception", "except KeyError"), &setup)
    };
    assert_reports(&[
        (node_that("raise"), "survives", "; the code raises socket.gaierror", "Empty"),
        (node_that("raise error from timeout"), "survives", "; the code raises socket.gaierror", "Empty"),
        (node_that("traceback.print_exc()"), "survives", "prints: socket.gaierror", "Empty"),
    ]);
}

/// Each node would pass its checks by doing nothing, or by crashing.
#[test]
#[ignore = "long, needs python3"]
fn check_without_positive_observation_is_inconclusive() {
    let ignores_strings = ("log(string):\n    pass", "log(string):\n    return False");
    let crashes_on_denial = ("return False                                                #+grants", "return Fasle");
    let leads_from_start = ("= 'follower', 0, {}", "= ['follower', 'leader'][ME == 1], 0, {}");
    let cases = [
        (stage("timer", NO_SLIP), &["alone"][..]),
        (stage("hears", ("time.sleep(1.9)", "return")), &["split-vote", "mid-round"]),
        (stage("hears", ignores_strings), &["honest-answers", "mid-round"]),
        (stage("takes", NO_SLIP), &["one-follower"]),
        (stage("stores", ("except Exception", "except KeyError")), &["honest-answers"]),
        (stage("acks", ("not any(answers)", "not any(answres)")), &["honest-answers"]),
        (stage("acks", crashes_on_denial), &["votes", "old-term"]),
        (stage("acks", leads_from_start), &["output"]),
    ];
    let cases = sample_unless_full(cases.to_vec(), 3, test_seed());
    let failures = collect_failures(&cases, PARALLEL_EXAMS, |(node, checks)| {
        let verdicts = run_exam([node], checks, "");
        (verdicts.checks_with("-").len() != checks.len()).then_some(verdicts.report)
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "needs python3"]
fn mid_round_names_what_the_leader_stops_doing() {
    let blocks_server =
        finished_node(("print(f'client sends {string}')", "time.sleep(1e6)"), "Server = SimpleXMLRPCServer");
    let denies_leading = stage("acks", ("return state == 'leader'", "return state == 'leader' and not log"));
    let stops_heartbeats = stage("acks", ("time.sleep(1.9)", "return"));

    for (node, reason) in [
        (blocks_server, "node_1 no longer answers is_leader()"),
        (denies_leading, "is_leader() of node_1 no longer returns True"),
        (stops_heartbeats, "the check needs a leader that keeps sending heartbeats"),
    ] {
        let report = run_exam([&node], &["mid-round"], "").report;
        assert!(report.contains(&format!("inconclusive: mid-round ({reason})")), "{report}");
    }
}

/// A custom call may contain the string in an encoded form, but a vote request never does.
#[test]
#[ignore = "needs python3"]
fn custom_vote_request_does_not_count_as_sent_string() {
    let node = stage("hears", ("term, ME) for", "term, ME, len(log)) for"));
    let verdicts = run_exam([&node], &["honest-answers", "mid-round"], "");
    assert_eq!(verdicts.checks_with("-").len(), 2, "{}", verdicts.report);
}

/// Compares two consecutive stages, or all of them with `FULL=1`.
#[test]
#[ignore = "long, needs python3"]
fn correct_code_never_costs_a_check() {
    let mut parts = sample_unless_full(PARTS.windows(2), 1, test_seed()).concat();
    parts.dedup();
    let verdicts = run_exam(&parts.iter().map(|part| stage(part, NO_SLIP)).collect::<Vec<_>>(), &[], "");
    for pair in verdicts.rows.windows(2) {
        let is_lost = |(before, after): (&String, &String)| before == "ok" && after != "ok";
        assert!(!pair[0].1.iter().zip(&pair[1].1).any(is_lost), "{}", verdicts.report);
    }
}

/// The node has two problems: `heartbeat()` and `leader_receive_log()` return nothing.
#[test]
#[ignore = "needs python3"]
fn report_explains_each_cause_once_and_saves_every_failure() {
    let dir = TempDir::new();
    fs::write(dir.path().join("узел.py"), stage("beats", NO_SLIP).code).unwrap();
    let checks = "starts,typical-run,dead-leader,honest-answers,one-follower,output";
    let arguments = ["--only", checks, "--csv", "-", "--save", "pages", "узел.py"];
    let output = run_to_completion(exam_command().current_dir(dir.path()).args(arguments));
    let (report, csv) = (utf8(&output.stderr), utf8(&output.stdout));
    let lines_after = |prefix: &str| report.lines().filter_map(|line| line.strip_prefix(prefix)).collect::<Vec<_>>();
    let summary = "1 passed, 2 inconclusive, 3 of 6 checks failed; --only left out 7 of the 13 graded checks";
    assert_eq!(lines_after("узел.py: "), [summary], "{report}");
    assert_eq!(lines_after("  Checks with the same problem: "), ["dead-leader"], "{report}");
    let counts = ["  FAIL  ", "        first problem: ", "FAIL  ", "  See it: "].map(|start| lines_after(start).len());
    assert_eq!(counts, [3, 2, 2, 2], "{report}");
    assert_eq!(csv.matches("; first problem: ").count(), 5, "{csv}");
    assert_eq!(fs::read_dir(dir.path().join("pages")).unwrap().count(), 3, "{report}");
}

/// The exceptions do no harm: the leader ignores the answer to an empty heartbeat, and the thread has nothing to do.
#[test]
#[ignore = "needs python3"]
fn passed_check_mentions_exception() {
    for (slip, remark) in [
        (("True  # accepted", "bool(entry) or 1 / 0"), "raises ZeroDivisionError (line "),
        (("print('I am the leader')", "Timer(1, lambda: 1 / 0).start()"), "in <lambda>) ends a thread of node_"),
    ] {
        let verdicts = run_exam([&stage("acks", slip)], &["typical-run"], "");
        assert!(
            verdicts.verdict("acks", "typical-run") == "ok" && verdicts.report.contains(remark),
            "{}",
            verdicts.report
        );
    }
}
