//! Tests the hints of `client exam`, the autograder for students' Python nodes. Below each verdict, the report prints
//! an explanation and a question for the student. Both must help the student to find the bug.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::{
    PARALLEL_EXAMS, REFERENCE_NODE, Variant, collect_failures, create_venv_with, exam_command, reference_node_named,
    run_exam, run_to_completion, variant, variant_with_change,
};
use crate::common::TempDir;
use crate::common::client_harness::utf8;

#[test]
#[ignore = "long, needs python3"]
fn report_names_cause_of_failure() {
    let heartbeat_with_term_code =
        reference_node_named("term").code.replace("'heartbeat', entry)", "'heartbeat', self.term, entry)");
    let excessive_printing_change =
        "              time.sleep(0.02)\n+             for _ in range(30): print(); time.sleep(0.001)";
    // Each case has a node, the name of the exam check to run, and the text that the report must contain.
    let cases = [
        (variant("open_not_served"), "starts", "port 1234 is open, but accepts no connection"),
        (
            variant_with_change("late", "          server.register_instance(node)\n+         node.run()"),
            "starts",
            "Which thread calls",
        ),
        (
            Variant { code: " \r\n".to_string(), ..reference_node_named("empty") },
            "starts",
            "the file is empty\n  Requirement: A node serves is_leader, request_vote, heartbeat and leader_receive_log",
        ),
        (
            variant_with_change("logs", "+ from logging import info as print\n  class Node:"),
            "output",
            "logging.info() needs basicConfig(level='INFO')",
        ),
        (variant("missing_module"), "starts", "the assignment forbids modules that are not part of Python"),
        (variant("counts_who_answers"), "honest-answers", "or omit stopped nodes from the total?"),
        (variant("needs_all_votes"), "split-vote", "what does it compare the count with?"),
        (variant("constant_timeout"), "split-vote", "Does each election use a new random timeout"),
        (variant("heartbeat_clears_vote"), "votes", "Does heartbeat() clear the stored vote"),
        (variant("followers_keep_nothing"), "same-log", "What does heartbeat() do with its entry?"),
        (variant("leader_keeps_nothing"), "same-log", "the leader's own log?"),
        (variant("second_replaces_first"), "same-log", "Does it replace the first at the leader"),
        (
            Variant { code: heartbeat_with_term_code, ..reference_node_named("term") },
            "mid-round",
            "the assignment's call is heartbeat(ENTRY)",
        ),
        (
            variant("server_greets"),
            "survives",
            "-     survives        node_1 calls port 5000; the assignment requires 1234",
        ),
        (
            variant_with_change("prints", excessive_printing_change),
            "dead-leader",
            "the nodes print more than 50000 times",
        ),
    ];
    let failures = collect_failures(&cases, 2, |(node, check, expected)| {
        let report = run_exam([node], &[check], "").report;
        // The reference node prints status lines that start with "node ". These lines do not indicate a bug, so the
        // report must not quote them.
        (!report.contains(expected) || report.contains("prints: node "))
            .then(|| format!("expected {expected:?}, and no quoted node output, in:\n{report}"))
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// A text of the reference node and its replacement, a check, its verdict, and a text that the report must contain.
type SlipCase = (&'static str, &'static str, &'static str, &'static str, &'static str);

fn assert_hints(cases: &[SlipCase]) {
    let failures = collect_failures(cases, PARALLEL_EXAMS, |(old, new, check, verdict, hint)| {
        assert!(REFERENCE_NODE.contains(old), "good.py lacks {old:?}");
        let node = Variant { code: REFERENCE_NODE.replace(old, new), ..reference_node_named("slip") };
        let verdicts = run_exam([&node], &[check], "");
        let is_expected = verdicts.verdict(node.name, check) == *verdict && verdicts.report.contains(hint);
        (!is_expected).then(|| format!("expected {verdict} and {hint:?} in:\n{}", verdicts.report))
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "needs python3"]
fn inconclusive_check_asks_a_question() {
    let first_state = "node_id, 'follower', 0,";
    assert_hints(&[
        ("self.log.append(", "print(", "same-log", "-", "as plain text. If yours does:\n        Which lines add"),
        ("not self.beat(log)", "not self.beat(log) or self.log", "same-log", "-", "What happens to the pending entry"),
        ("return granted", "return granted or Fasle", "votes", "-", "Why does that line raise one?"),
        ("return granted", "return Ture", "votes", "-", "Why does that line raise one?"),
        ("return granted", "return granted or time.sleep(99)", "old-term", "-", "Does a node hold a lock"),
        ("return granted", "return str(granted)", "votes", "-", "order or types, or the result?"),
        ("if term > self.term:", "if term == self.term + 1:", "votes", "-", "a vote in any newer term?"),
        ("{term}: {granted}", "{trem}", "output", "-", "Why does that line raise one?"),
        ("no majority for {log!r}", "{lgo}", "honest-answers", "-", "Why does that line raise one?"),
        (first_state, "node_id, 'follower', node_id,", "split-vote", "-", "Do all nodes start in the same term?"),
        ("target=node.run", "target=None", "majority", "-", "What starts the election timer"),
        ("votes >= 2", "votes >= 4", "step-down", "-", "what does it compare the count with?"),
        (
            "node = Node(",
            "open('state', 'x'); node = Node(",
            "dead-follower",
            "-",
            "File exists: 'state'\n        What fails at a second start",
        ),
    ]);
}

#[test]
#[ignore = "needs python3"]
fn question_of_inconclusive_checks_is_shown_once() {
    let node =
        Variant { code: REFERENCE_NODE.replace("return granted", "return Ture"), ..reference_node_named("typo") };
    let report = run_exam([&node], &["votes", "old-term"], "").report;
    assert_eq!(report.matches("Why does that line raise one?").count(), 1, "{report}");
}

#[test]
#[ignore = "needs python3"]
fn vote_request_that_hangs_is_not_blamed_on_the_stored_vote() {
    let keeps_lock = "return granted or not self.lock.acquire()";
    assert_hints(&[("return granted", keeps_lock, "votes", "FAIL", "Which path does not release a lock?")]);
}

#[test]
#[ignore = "needs python3"]
fn node_that_calls_input_is_not_sent_to_a_terminal() {
    assert_hints(&[
        ("sys.argv[1]", "input('Номер? ')", "starts", "FAIL", "no keyboard input. Its number is sys.argv[1].\n  Why"),
        ("server.serve_forever()", "input()", "starts", "FAIL", "Why does it call input()?"),
        // This raises EOFError too.
        ("sys.argv[1]", "__import__('pickle').loads(b'')", "starts", "FAIL", "print, in a terminal?"),
    ]);
}

/// The first candidate repeats its lost election at once. The others refuse, and restart their timers.
#[test]
#[ignore = "needs python3"]
fn single_node_without_a_pause_does_not_hide_why_it_loses() {
    let change =
        "-             granted = term == self.term and self.voted.setdefault(term, candidate_id) == candidate_id
-             if granted:
-                 self.wait()
+             granted = False
+             self.wait()";
    let node = variant_with_change("never_grants", change);
    let node = Variant { code: node.code.replace("self.next_beat = 0", "self.next_beat = self.deadline = 0"), ..node };

    let report = run_exam([&node], &["typical-run"], "").report;
    assert!(report.contains("first problem: no vote request gets True"), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn elections_without_a_pause_are_blamed_on_the_timer() {
    let asks_about_timer = "How long does the election timer really wait?";
    let never_wins = ("votes >= 2", "votes >= 4");
    let unchanged = ("", "");

    // The node starts at most one election per pass of its loop. A slower loop saves the test thousands of calls.
    let slow_loop = REFERENCE_NODE.replace("time.sleep(0.02)", "time.sleep(0.06)");

    for (timeout, (old, new), hint) in [
        ("(0, 0)", unchanged, asks_about_timer),
        ("(0.006, 0.01)", never_wins, asks_about_timer),
        // The paper's timeouts are short, but they are a pause.
        ("(0.15, 0.3)", never_wins, "Which answers does it count"),
    ] {
        let code = slow_loop.replace("(6, 10)", timeout).replace(old, new);
        let node = Variant { code, ..reference_node_named("short_timeout") };
        let report = run_exam([&node], &["typical-run"], "").report;
        assert!(report.contains(hint), "expected {hint:?} in:\n{report}");
    }
}

/// `stages::hint_asks_what_a_caught_exception_skips` has nodes that must get the question about exceptions.
#[test]
#[ignore = "needs python3"]
fn node_that_never_wins_is_not_asked_about_exceptions() {
    let report = run_exam([&variant("needs_all_votes")], &["majority", "survives"], "").report;
    assert!(report.contains("Checks with the same problem: survives\n"), "{report}");
    assert!(report.contains("what does it compare the count with?") && !report.contains("exception"), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn leader_without_an_election_is_asked_about_its_state() {
    let leads_without_heartbeats = "Lock(), Lock(); self.state, self.next_beat = 'leader', float('inf')";
    let leads_and_beats_once =
        "Lock(), Lock(); self.state, self.next_beat = 'leader', float('inf'); self.everyone('heartbeat', '')";
    assert_hints(&[
        ("node_id, 'follower', 0,", "node_id, 'leader', 0,", "alone", "note", "Does it start as a follower?"),
        ("Lock(), Lock()", leads_without_heartbeats, "majority", "-", "Does each node start as a follower?"),
        ("Lock(), Lock()", leads_and_beats_once, "majority", "-", "Does each node start as a follower?"),
        ("return self.state == 'leader'", "return True", "typical-run", "FAIL", "Does is_leader() return the real"),
    ]);
}

/// The node imports `colors` through a helper module. The test installs `colors` in a virtual environment, so the node
/// passes here. The exam must still warn, because the course's container has only the standard library.
#[test]
#[ignore = "needs python3"]
fn exam_warns_about_third_party_import() {
    let dir = TempDir::new();
    let venv_bin_dir = create_venv_with(&dir, "colors.py", "");
    fs::write(dir.path().join("beside.py"), "def later():\n    from colors import red\n").unwrap();
    fs::write(dir.path().join("node.py"), format!("import beside, json, os.path\n{REFERENCE_NODE}")).unwrap();
    let mut command = exam_command();
    command.current_dir(dir.path()).env("PATH", venv_bin_dir).args(["--only", "starts", "--csv", "-", "node.py"]);
    let (result, warning) = (
        run_to_completion(&mut command),
        "it imports colors: the assignment forbids modules that are not part of Python",
    );
    assert!(utf8(&result.stderr).ends_with(&format!(" graded checks; {warning}\n")), "{result:?}");
    assert!(utf8(&result.stdout).ends_with(&format!("node.py,ok,1,starts: {warning}\r\n")), "{result:?}");
}

#[test]
#[ignore = "needs python3"]
fn advice_to_install_python_includes_version_of_image() {
    let dockerfile = include_str!("../../../client/exam/Dockerfile");
    let version = dockerfile.lines().find_map(|line| line.strip_prefix("ARG PYTHON_VERSION=")).unwrap();

    let dir = TempDir::new();
    // The exam asks `python3` for its version and executable. This one names an executable that fails.
    let python = dir.path().join("python3");
    fs::write(&python, "#!/bin/sh\necho 3.99; echo /usr/bin/false").unwrap();
    fs::set_permissions(&python, fs::Permissions::from_mode(0o755)).unwrap();

    fs::write(dir.path().join("node.py"), REFERENCE_NODE).unwrap();
    let result = run_to_completion(exam_command().current_dir(dir.path()).env("PATH", dir.path()).arg("node.py"));
    assert!(utf8(&result.stderr).contains(&format!("Install Python 3.6 to {version}")), "{result:?}");
}
