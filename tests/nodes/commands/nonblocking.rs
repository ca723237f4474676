//! Runs the programs with non-blocking standard streams, as Node.js may pass them on.

use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use crate::common::client_harness::{client_command, run_client};
use crate::common::{TEST_TIMEOUT, TestCluster};

/// Time for a program to find its input empty, or its output full. A slower program passes the test too.
const DELAY: Duration = Duration::from_millis(500);

/// Returns the test's end, and a non-blocking end for the program.
fn socket_pair() -> (UnixStream, Stdio) {
    let (ours, theirs) = UnixStream::pair().unwrap();
    ours.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    theirs.set_nonblocking(true).unwrap();
    (ours, OwnedFd::from(theirs).into())
}

#[test]
fn client_waits_for_late_input_and_slow_reader() {
    let cluster = TestCluster::start(1);
    cluster.wait_for_leader();
    let nodes = cluster.peer_list();
    let strings = format!("{}\n", "grüße ".repeat(5000)).repeat(20);
    let wrong_run = include_str!("../../../client/wrong/two-votes.log");

    for (command, text) in [("append", strings.as_str()), ("play", "lab 3\n"), ("columns", wrong_run)] {
        let (mut input, stdin) = socket_pair();
        let child = client_command(&[&nodes], &[command, "-"])
            .stdin(stdin)
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        thread::sleep(DELAY);
        input.write_all(text.as_bytes()).expect(command);
        drop(input);
        let output = child.wait_with_output().unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
    }

    let (mut output, stdout) = socket_pair();
    let mut child = client_command(&[&nodes], &["log"]).stdout(stdout).spawn().unwrap();
    thread::sleep(DELAY);
    let mut log = Vec::new();
    output.read_to_end(&mut log).unwrap();

    assert!(child.wait().unwrap().success());
    assert!(log.len() > strings.len() && log == run_client(&[&nodes], &["log"]).stdout, "got {} bytes", log.len());
}

#[test]
fn node_does_not_take_empty_input_for_its_end() {
    let mut cluster = TestCluster::new_stopped(1, &[]);
    let (input, stdin) = socket_pair();
    let mut command = cluster.node_command(1);
    command.stdin(stdin);
    cluster.start_node_with(1, command);

    cluster.append("grüße");
    drop(input);
    assert!(cluster.wait_for_exit(1).success());
}
