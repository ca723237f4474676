//! Tests that users can type a node's name in place of its number.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::common::client_harness::{assert_failure, client_command, mock_leader, run_client, unused_address};
use crate::common::{KillOnDrop, find_free_port_range};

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
