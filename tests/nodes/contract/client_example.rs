//! Runs the client example of the library's front page.

#[expect(dead_code, reason = "its `main` has fixed addresses")]
#[path = "../../../src/wire/client_example.rs"]
mod example;

use std::sync::{Arc, Mutex};

use raft_lab::types::MAX_TEXT_BYTES;
use raft_lab::wire::client::PAGE_BYTES;

use crate::common::TestCluster;
use crate::common::client_harness::{MockNode, Reply, reply_line};

#[test]
fn appends_once_if_the_leader_dies_before_it_answers() {
    let cluster = TestCluster::start(3);
    let nodes = [1, 2, 3].map(|node| cluster.address(node));

    // The example asks this address first. It commits the append, kills the leader, and sends no answer.
    let cluster = Arc::new(Mutex::new(cluster));
    let shared_cluster = Arc::downgrade(&cluster);
    let proxy = MockNode::new(move |line| {
        let Some(cluster) = shared_cluster.upgrade() else { return Reply::Close };
        let mut cluster = cluster.lock().unwrap();
        if line.starts_with("append") && cluster.running_nodes().len() == 3 {
            let leader = cluster.wait_until("the append is committed", || {
                let leader = cluster.leader()?;
                let response = cluster.request(leader, line).ok()?;
                response[0].starts_with("ok ").then_some(leader)
            });
            cluster.kill(leader);
        }
        Reply::Close
    });

    example::append_once(&[proxy.address.parse().unwrap(), nodes[0], nodes[1], nodes[2]], "один \"раз\"\n").unwrap();

    assert_eq!(cluster.lock().unwrap().running_nodes().len(), 2);
    assert_eq!(example::read_log(&nodes).unwrap(), ["один \"раз\"\n"]);
}

#[test]
fn reads_all_pages_and_reports_a_refused_string() {
    let cluster = TestCluster::start(1);
    let address = cluster.address(1);
    assert!(example::read_log(&[address]).unwrap().is_empty());

    let more_than_a_page = 0..=PAGE_BYTES / MAX_TEXT_BYTES;
    let strings = Vec::from_iter(more_than_a_page.map(|digit| digit.to_string().repeat(MAX_TEXT_BYTES)));
    for text in &strings {
        example::append_once(&[address], text).unwrap();
    }

    let error = example::append_once(&[address], &"x".repeat(MAX_TEXT_BYTES + 1)).unwrap_err();
    assert!(error.to_string().contains("BadRequest"), "{error}");
    assert!(example::read_log(&[address]).unwrap() == strings);
}

#[test]
fn discards_a_page_that_is_cut_off() {
    // The whole line would end with `commit=20`.
    let crashing = MockNode::new(|_| Reply::TextAndClose("2@1 \"ä\"\nend next=3 commit=2".to_string()));
    let healthy = MockNode::new(|_| reply_line("2@1 \"ä\"\n20@1 \"ö\"\nend next=21 commit=20"));

    let nodes = [crashing.address.parse().unwrap(), healthy.address.parse().unwrap()];
    assert_eq!(example::read_log(&nodes).unwrap(), ["ä", "ö"]);
}
