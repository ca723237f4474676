//! Tests that a typing mistake writes nothing, and that ordinary commands which resemble one still work.

use std::io::Write;
use std::process::Stdio;

use crate::common::client_harness::{
    LEADER_STATUS, MockNode, Reply, SESSION_REPLY, assert_failure, assert_success, client_command, reply_line,
    run_client,
};

/// Returns a leader that commits every write as `4@1`.
fn leader() -> MockNode {
    MockNode::with_status(LEADER_STATUS, |line| match line.split(' ').next() {
        Some("session") => Reply::Text(SESSION_REPLY.to_string()),
        _ => reply_line("ok 4@1"),
    })
}

#[track_caller]
fn assert_rejected(node: &MockNode, arguments: &[&str], parts: &[&str]) {
    assert_failure(&run_client(&[&node.address], arguments), 2, parts);
    assert_eq!(node.requests(), [""; 0], "{arguments:?}");
}

#[track_caller]
fn assert_written(node: &MockNode, arguments: &[&str], write: &str) {
    let output = run_client(&[&node.address], arguments);
    assert_success(&output, &format!("ok 4@1 {write}\n"));
}

#[test]
fn word_that_looks_like_an_option_is_rejected() {
    for (word, suggestion) in [
        ("-key", "did you mean --key?"),
        ("-k", "did you mean --key?"),
        ("-key=süße Tiere", "did you mean --key?"),
        ("-timeout", "did you mean --timeout?"),
        ("-help", "did you mean --help?"),
        ("-V", "expected --cluster, "),
        ("-?", "expected --cluster, "),
        ("\u{2013}key", "did you mean --key?"),
        ("\u{2014}node", "did you mean --node?"),
        ("\u{2212}\u{2212}quoted", "did you mean --quoted?"),
        ("-\u{2013}key", "did you mean --key?"),
    ] {
        let escape = format!("To pass the text {word:?}, write `-- ");
        assert_rejected(&leader(), &["append", word, "a", "x"], &["unknown option", suggestion, &escape]);
    }

    for arguments in [["put", "a", "-t", "5"], ["put", "-t", "5", "a"]] {
        assert_rejected(&leader(), &arguments, &["unknown option \"-t\" for put", "write `-- -t`"]);
    }
}

#[test]
fn other_words_with_a_dash_are_data() {
    let node = leader();
    for word in [
        "-5",
        "-0.5",
        "- item",
        "-item one",
        "-x=1 ist größer",
        "->",
        "-ключ",
        "\u{2014}",
        "\u{2014}Hola, dijo",
        "a-key",
    ] {
        assert_written(&node, &["append", word], &format!("\"{word}\""));
        assert_written(&node, &["put", "a", word], &format!("put \"a\" \"{word}\""));
    }

    assert_written(&node, &["append", "--", "-key"], "\"-key\"");
    assert_written(&node, &["append", "--key", "-k", "ü"], "append-to \"-k\" \"ü\"");
    assert_written(&node, &["put", "--", "-k", "-v"], "put \"-k\" \"-v\"");
}

#[test]
fn every_line_of_standard_input_is_data() {
    let node = leader();
    let mut command = client_command(&[&node.address], &["append", "-"]);
    let mut client = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();

    client.stdin.take().unwrap().write_all(b"-key\n--key\n").unwrap();

    assert_success(&client.wait_with_output().unwrap(), "ok 4@1 \"-key\"\nok 4@1 \"--key\"\n");
}

#[test]
fn command_that_stores_nothing_rejects_only_its_own_options() {
    assert_rejected(&leader(), &["get", "-stale"], &["did you mean --stale?", "write `-- -stale`"]);
    assert_rejected(&leader(), &["log", "\u{2013}follow"], &["did you mean --follow?"]);

    assert_failure(&run_client(&[], &["verify", "-run.log"]), 2, &["cannot read -run.log"]);
}

#[test]
fn option_is_not_the_value_of_another_option() {
    for arguments in [&["append", "--key", "--node", "1", "x"][..], &["append", "--key", "--", "x"]] {
        assert_rejected(&leader(), arguments, &["--key needs a value"]);
    }

    assert_written(&leader(), &["append", "--key=--node", "ü"], "append-to \"--node\" \"ü\"");
}

#[test]
fn put_empties_a_list_only_on_request() {
    for arguments in [&["put", "ü b"][..], &["put", "--", "ü b"]] {
        assert_rejected(&leader(), arguments, &["no value is given", "write `put 'ü b' --`", "standard input"]);
    }

    assert_written(&leader(), &["put", "ü b", "--"], "put \"ü b\"");
    assert_written(&leader(), &["put", "--", "-k"], "put \"-k\"");
    assert_written(&leader(), &["put", "a", ""], "put \"a\" \"\"");
}

#[test]
fn put_stores_a_hyphen_only_on_request() {
    assert_rejected(&leader(), &["put", "a", "-"], &["type -- before it", "standard input"]);

    assert_written(&leader(), &["put", "a", "--", "-"], "put \"a\" \"-\"");
    assert_written(&leader(), &["put", "-", "ü"], "put \"-\" \"ü\"");
}

#[test]
fn addresses_without_commas_are_rejected() {
    for line in [
        "append --cluster 127.0.0.1:1 127.0.0.1:2 127.0.0.1:3 x",
        "append --cluster 127.0.0.1:1,127.0.0.1:2 [::1]:300 x",
        "append --cluster 127.0.0.1:1 ,127.0.0.1:2 x",
        "append --cluster=localhost:1 localhost:300 x",
        "append --cluster 127.0.0.1:1 , 127.0.0.1:2 x",
        "append --cluster 127.0.0.1:1 localhost:300 x",
        "put --cluster 1=a.invalid:1 2=b.invalid:2 a x",
        "--cluster n1.invalid:1,n2.invalid:1 n3.invalid:1 append x",
    ] {
        let arguments = Vec::from_iter(line.split(' '));
        assert_rejected(&leader(), &arguments, &["separate the addresses with commas", "type -- before it"]);
    }
}

#[test]
fn other_words_with_a_colon_are_data() {
    let node = leader();
    let address = &node.address;
    let key_with_same_port = address.replace("127.0.0.1", "user");
    for word in ["12:30", "user:42", &key_with_same_port, "a=b:1", "http://localhost:80"] {
        assert_written(&node, &["append", "--cluster", address, word], &format!("\"{word}\""));
    }

    let quoted = format!("\"{address}\"");
    assert_written(&node, &["append", address], &quoted);
    assert_written(&node, &["--cluster", address, "append", address], &quoted);
    assert_written(&node, &["append", "--cluster", address, "--", address], &quoted);
}
