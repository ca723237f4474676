//! Checks that `client watch` and the web page show or count the lines that a node logs while they are not connected.

use std::fs::{self, File};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use raft_lab::event::mark::Marker;
use raft_lab::text::TimeOfDay;

use crate::common::client_harness::{MockNode, Reply, client_command};
use crate::common::web::WebServer;
use crate::common::{TEST_TIMEOUT, TempDir, poll, wait_until};

fn commit_line(marker: &mut Marker, index: u64, age: Duration) -> String {
    let time = TimeOfDay(SystemTime::now().duration_since(UNIX_EPOCH).unwrap() - age);
    let text = format!("{time} node_1 t1  LEADER    COMMIT     {index}@1 \"grüße\"");
    format!("{text} {}\n", marker.next(&text))
}

/// Runs `client watch` until it has printed `expected`, and returns both of its output streams.
fn watch_until(node: &MockNode, expected: &str) -> String {
    let dir = TempDir::new();
    let path = dir.path().join("watch output");
    let file = File::create(&path).unwrap();
    let mut command = client_command(&[&node.address], &["watch"]);
    let mut child = command.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap();

    let output = poll(TEST_TIMEOUT, || fs::read_to_string(&path).unwrap_or_default(), |text| text.contains(expected));
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(output.contains(expected), "{expected:?} is not in {output}");
    output
}

/// Sends line 1 and closes the connection. Every later connection gets line 9.
fn node_with_gap() -> MockNode {
    let mut marker = Marker::default();
    let lines: Vec<String> = (1..=9).map(|index| commit_line(&mut marker, index, Duration::ZERO)).collect();
    let is_first = AtomicBool::new(true);
    MockNode::for_watch(move |_| match is_first.swap(false, Ordering::SeqCst) {
        true => Reply::TextAndClose(format!("ok watching node_1 past=1\n{}", lines[0])),
        false => Reply::Text(format!("ok watching node_1 past=1\n{}", lines[8])),
    })
}

#[test]
fn lines_lost_at_reconnect_are_counted() {
    watch_until(&node_with_gap(), "-- skipped 7 lines from node_1 ");

    let node = node_with_gap();
    let web = WebServer::start_for_cluster(&node.address, 1, &[]);
    wait_until("the page gets the count", || web.get(1, "/page/news").body, |body| body.contains(r#""skipped":7"#));
}

#[test]
fn lines_logged_before_late_answer_are_printed() {
    let node = MockNode::for_watch(|_| {
        thread::sleep(Duration::from_millis(200));
        let mut marker = Marker::default();
        let [old, at_resume, new] =
            [(1, 3600), (2, 0), (3, 0)].map(|(index, age)| commit_line(&mut marker, index, Duration::from_secs(age)));
        Reply::Text(format!("ok watching node_1 past=2\n{old}{at_resume}{new}"))
    });

    let output = watch_until(&node, "3@1");
    assert!(output.contains("2@1") && !output.contains("1@1"), "{output}");
}
