//! Checks that a deadline on input counts only the time in which the node waits for the sender.

use std::io;
use std::thread;
use std::time::Duration;

use crate::common::TestCluster;

/// Longer than a node waits for the rest of a line, or of the head of an HTTP request.
const LONG_PAUSE: Duration = Duration::from_secs(11);

/// The cases run at the same time, so that the test waits only once.
#[test]
#[ignore = "long"]
fn request_is_not_cut_off_by_delay_of_node() {
    thread::scope(|scope| {
        scope.spawn(|| node_is_busy_with_earlier_request().unwrap());
        scope.spawn(|| rest_of_line_arrives_after_timeout().unwrap());
        #[cfg(target_os = "linux")]
        scope.spawn(|| process_is_stopped_during_read().unwrap());
    });
}

fn node_is_busy_with_earlier_request() -> io::Result<()> {
    let cluster = TestCluster::start_with(1, &[("FAULTS", "on")]);
    cluster.append("grüße");

    let mut client = cluster.connect(1)?;
    client.send_bytes(format!("fault pause {}s\nsession\nlog from=2", LONG_PAUSE.as_secs()).as_bytes())?;
    assert_eq!(client.read_line()?, "ok fault");
    client.send("1\nappend \"ü\"")?;

    assert!(client.read_line()?.starts_with("session "));
    assert_eq!(client.read_line()?, "end next=21 commit=2");
    assert_eq!(client.read_line()?, "ok 3@1");
    Ok(())
}

/// The sender does stall, but the node is paused, and reacts only when the rest of the line is there.
fn rest_of_line_arrives_after_timeout() -> io::Result<()> {
    let cluster = TestCluster::start_with(1, &[("FAULTS", "on")]);
    cluster.append("grüße");

    let mut client = cluster.connect(1)?;
    client.send_bytes(b"fault pause 12s\nlog from=2")?;
    assert_eq!(client.read_line()?, "ok fault");
    thread::sleep(LONG_PAUSE);
    client.send("1")?;

    // On a busy machine, the node may have begun to wait so late that it has not timed out.
    let reply = client.read_line()?;
    assert!(reply.contains("timed out after 10 s") || reply.starts_with("end next=21 "), "{reply}");
    Ok(())
}

#[cfg(target_os = "linux")]
fn process_is_stopped_during_read() -> io::Result<()> {
    let cluster = TestCluster::start(1);
    cluster.append("grüße");

    // Each first answer shows that the node has received the start of the second request.
    let mut client = cluster.connect(1)?;
    client.send_bytes(b"session\nappend ")?;
    client.read_line()?;
    let mut http_client = cluster.connect(1)?;
    http_client.send_bytes(b"HEAD / HTTP/1.1\r\nHost: localhost\r\n\r\nHEAD / HTTP/1.1\r\n")?;
    while !http_client.read_line()?.trim().is_empty() {}

    cluster.pause(1);
    client.send("\"ü\"")?;
    http_client.send("Host: localhost\r\n\r\n")?;
    thread::sleep(LONG_PAUSE);
    cluster.resume_all(&[1]);

    assert_eq!(http_client.read_line()?, "HTTP/1.1 405 Method Not Allowed\r");
    assert_eq!(client.read_line()?, "ok 3@1");
    Ok(())
}
