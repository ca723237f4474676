//! Tests words that users type, or paste from a handout, in place of the documented ones: a node's name for its number,
//! and another dash for `--`.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::common::client_harness::{
    MockNode, assert_failure, client_command, mock_leader, run_client, unused_address, utf8,
};
use crate::common::{KillOnDrop, find_free_port_range};

/// Runs the client, which must succeed, and returns its standard error.
#[track_caller]
fn stderr_of(node: &MockNode, arguments: &[&str]) -> String {
    let output = run_client(&[&node.address], arguments);
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    utf8(&output.stderr).to_string()
}

#[test]
fn node_can_be_given_by_name() {
    let node = mock_leader();
    let list = format!("node_2={},node_1={}", unused_address(), node.address);

    let output = run_client(&[&list], &["append", "--node", "node_1", "grüße"]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(node.append_requests().len(), 1);

    let output = run_client(&[&list], &["append", "--node", "node_x", "grüße"]);
    assert_failure(&output, 2, &["--node: expected a number from 1 to 2"]);
}

#[test]
fn first_published_node_can_be_given_by_name() {
    let base_port = find_free_port_range(2).to_string();
    let arguments = ["web", "--http-base", &base_port, "--published", "node_2=9080"];
    let mut command = client_command(&[&unused_address(), &unused_address()], &arguments);
    let mut web = KillOnDrop(command.stdout(Stdio::piped()).spawn().unwrap());

    let mut first_line = String::new();
    BufReader::new(web.stdout.as_mut().unwrap()).read_line(&mut first_line).unwrap();
    assert_eq!(first_line, "node_2 at http://localhost:9080\n");
}

#[test]
fn option_with_the_wrong_dash_is_appended_with_a_warning() {
    for (word, option) in [
        ("-key", "--key"),
        ("-key=pets", "--key"),
        ("-timeout", "--timeout"),
        ("\u{2013}key", "--key"),
        ("\u{2014}node", "--node"),
        ("\u{2212}\u{2212}quoted", "--quoted"),
        ("-\u{2013}key", "--key"),
    ] {
        let node = mock_leader();
        let warning = format!("warning: {word:?} is taken as an argument, not as an option; did you mean {option}?\n");

        let stderr = stderr_of(&node, &["append", word]);
        assert!(stderr.contains(&warning), "{stderr}");
        assert!(node.append_requests()[0].contains(word), "{:?}", node.requests());
    }
}

#[test]
fn other_words_get_no_warning() {
    // `--from` is an option of `log`, but not of `append`.
    for words in [&["key"][..], &["-5"], &["- key"], &["-keys"], &["-from"], &["\u{2014}"], &["--", "-key"]] {
        let stderr = stderr_of(&mock_leader(), &[&["append"], words].concat());
        assert!(!stderr.contains("warning"), "{words:?}: {stderr}");
    }
}
