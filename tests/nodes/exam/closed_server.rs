//! Tests how `client exam` explains a node that it cannot keep running, such as one that has closed its server.

use super::virtual_time::play_story;
use super::{Variant, reference_node_named, run_exam};

/// The first six lines of each node. The `with` block starts on line 4.
const SERVES_IN_THREAD: &str = "import os, socketserver, threading, time, xmlrpc.client, xmlrpc.server
class Server(socketserver.ThreadingMixIn, xmlrpc.server.SimpleXMLRPCServer): pass
def call(method): threading.Thread(target=getattr(xmlrpc.client.ServerProxy('http://localhost:1234'), method)).start()
with Server(('0.0.0.0', 1234)) as server:
    server.register_function(lambda: False, 'is_leader'); server.register_function(lambda: time.sleep(9), 'slow')
    threading.Thread(target=server.serve_forever).start()
";

/// Asserts that `typical-run` has no result for the node that continues with `rest`, and that the report has `texts`.
#[track_caller]
fn assert_inconclusive(rest: &str, texts: &[&str]) {
    let node = Variant { code: format!("{SERVES_IN_THREAD}{rest}\n"), ..reference_node_named("node") };
    let verdicts = run_exam([&node], &["typical-run"], "");

    let report = &verdicts.report;
    assert_eq!(verdicts.verdict("node", "typical-run"), "-", "{report}");
    for text in texts {
        assert!(report.contains(text), "expected {text:?} in:\n{report}");
    }
}

#[test]
#[ignore = "needs python3"]
fn closed_server_is_reported_with_its_line_and_exception() {
    assert_inconclusive("    time.slep(9)", &["closes its server after AttributeError (line 7,", "attribute 'slep'"]);

    // Closing the server waits for the slow call, so the exception is never printed.
    assert_inconclusive("    call('slow'); time.sleep(2); 1 / 0", &["server after ZeroDivisionError (line 7,"]);

    // The timer's thread runs no line of the file.
    let closes_in_timer = "    threading.Timer(2, server.server_close).start()\n    time.sleep(99)";
    assert_inconclusive(closes_in_timer, &["closes its server while a thread still serves: line 7."]);
}

#[test]
#[ignore = "needs python3"]
fn story_reports_closed_server() {
    let output = play_story(&format!("{SERVES_IN_THREAD}time.sleep(99)\n"), "lab 3", false);
    assert!(output.contains("Nothing was checked: node_1 closes its server while a thread still serves"), "{output}");
}

#[test]
#[ignore = "needs python3"]
fn any_inconclusive_check_names_exception_that_has_ended_a_thread() {
    let rest = "    threading.Thread(target=lambda: {}['term']).start()\n    time.sleep(2); os.execv('/', ['/'])";
    let exception = "KeyError (line 7, in <lambda>)";
    let texts = ["starts another program", &format!("; {exception} ends a thread of"), &format!("{exception}: 'term'")];
    assert_inconclusive(rest, &texts);
}
