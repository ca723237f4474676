//! Bad input over real sockets: one `error` line or a closed connection, term and log unchanged, the node alive. And
//! lines that never end. `src/wire` has tests of many more lines.

use std::io::{ErrorKind, Read};
use std::net::Shutdown;
use std::time::Duration;

use crate::common::{Connection, Lab, PATIENCE, while_trickling};

/// The tests play node 3.
const HELLO: &str = "hello node_3 of 3 disk=0000000000000003";

/// A client's lines, those of a peer after its hello, and wrong hellos. In the last one of each, other bytes take the
/// place of `#`.
const CLIENT: [&str; 7] = [
    "nonsense",
    "append \"x\" ",
    "append \"x\" \"y\"",
    "append-entries term=1 prev=0@0 commit=0 heartbeat=yes entries=0",
    "log from=99999999999999999999999999999999999999999",
    "append 0-9f3a 1 \"x\"",
    "append \"#\"",
];
const PEER: [&str; 7] = [
    "",
    "append \"x\"",
    "hello node_2 of 3 disk=0000000000000003",
    "request-vote term=9007199254740992 last=0@0",
    "append-entries term=9 prev=2@10 commit=0 heartbeat=yes round=0 entries=0",
    "append-entries term=9 prev=0@0 commit=0 heartbeat=yes round=0 entries=1000000000 1@1 no-op",
    "append-entries term=9 prev=0@0 commit=0 heartbeat=yes round=0 entries=1 1@1 append \"#\"",
];
const HELLOS: [&str; 6] = [
    "hello node_3 of 5 disk=0000000000000003",
    "hello node_2 of 2 disk=0000000000000003",
    "hello node_4 of 3 disk=0000000000000003",
    "hello node_1000000000 of 1000000000 disk=0000000000000003",
    "hello node_3 of 3 disk=3",
    "hello node_3 of 3 disk=#",
];

/// The lines, and the last one with bytes that are no text, and too many.
fn lines(lines: &[&str]) -> Vec<Vec<u8>> {
    let (before, after) = lines[lines.len() - 1].split_once('#').unwrap_or_default();
    let control: [&[u8]; 7] = [b"\0", b"\x1b[31m", b"\t", b"a\rb", b"\xff", b"\xed\xa0\x80", "\u{85}".as_bytes()];
    let long = [64 * 1024 + 1, 1024 * 1024, 3 * 1024 * 1024].map(|bytes| "x".repeat(bytes).into_bytes());
    let odd = control.iter().map(|bytes| bytes.to_vec()).chain(long);
    let odd = odd.map(|bytes| [before.as_bytes(), &bytes, after.as_bytes()].concat());
    let whole = lines[..lines.len() - 1].iter().map(|line| line.as_bytes().to_vec());
    whole.chain(odd).map(|line| [line, vec![b'\n']].concat()).collect()
}

/// A connection on which the hello has been exchanged.
fn greeted(lab: &Lab, node: usize) -> Connection {
    let mut connection = lab.open(node);
    let sent = connection.send(HELLO);
    let answer = connection.line().unwrap_or_default();
    assert!(sent.is_ok() && answer.starts_with(&format!("hello node_{node} of 3 disk=")), "{answer:?}");
    connection
}

/// Sends this and returns all lines until the node closes the connection. It must change nothing.
fn answer(lab: &Lab, node: usize, mut connection: Connection, what: &[u8], half_closed: bool) -> Vec<String> {
    let state = || lab.wait_until("a status", || lab.status(node).map(|now| (now.term, now.last, now.commit)));
    let (before, shown) = (state(), String::from_utf8_lossy(&what[..what.len().min(120)]).escape_debug().to_string());
    // A long line may be refused before its end: then the rest of it cannot be written.
    let _ = connection.send_bytes(what);
    if half_closed {
        let _ = connection.stream.shutdown(Shutdown::Write);
    }
    let mut bytes = Vec::new();
    // A reset is an end too.
    if let Err(error) = connection.reader.read_to_end(&mut bytes)
        && matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
    {
        lab.fail(&format!("not closed after {shown}"));
    }
    assert_eq!(state(), before, "{shown}\n{}", lab.story());
    let answer: Vec<String> = String::from_utf8_lossy(&bytes).lines().map(str::to_string).collect();
    let is_short = answer.iter().all(|line| line.starts_with("error ") && line.len() < 400);
    assert!(answer.len() < 2 && is_short, "{shown} was answered with {answer:?}");
    answer
}

#[test]
fn bad_lines_are_refused_by_the_leader_and_by_a_follower() {
    let lab = Lab::two_of_three();
    for node in [1, 2] {
        let itself = format!("hello node_{node} of 3 disk=0000000000000003\n");
        assert_eq!(answer(&lab, node, lab.open(node), itself.as_bytes(), false).len(), 1, "{itself}");
        for (kind, is_peer) in [(&CLIENT[..], false), (&PEER, true), (&HELLOS, false)] {
            for what in lines(kind) {
                let connection = if is_peer { greeted(&lab, node) } else { lab.open(node) };
                let refusal = answer(&lab, node, connection, &what, false);
                // If a line is refused while it arrives, the answer may be lost in a reset.
                assert!(refusal.len() == 1 || what.len() > 512 * 1024, "{}", String::from_utf8_lossy(&what));
            }
        }
        // A peer's line may be half of another: 99 of 991.
        for what in ["", "request-vote term=99 last=99@98", "request-vote term=99 last=99@9", "append-entries term=99"]
        {
            assert_eq!(answer(&lab, node, greeted(&lab, node), what.as_bytes(), true), [""; 0]);
        }
        answer(&lab, node, lab.open(node), HELLO.as_bytes(), true);
    }
    assert_eq!(lab.leaders().len(), 1, "{}", lab.story());
    lab.append("still here");
    assert_eq!(lab.wait_for_equal_logs().len(), 2);
    lab.judge();
}

/// Slowly, and never a newline: bytes arrive all the time. (A message of a peer may take a minute: a test of
/// `node::connections::deadline_reader` has that.)
#[test]
#[ignore = "long"]
fn lines_that_never_end() {
    let lab = Lab::two_of_three();
    std::thread::scope(|scope| {
        for start in ["append \"", "hello node_"] {
            let mut connection = lab.open(1);
            scope.spawn(move || {
                connection.stream.set_read_timeout(Some(2 * PATIENCE)).unwrap();
                connection.send_bytes(start.as_bytes()).unwrap();
                let mut answer = Vec::new();
                let read = while_trickling(&connection.stream, Duration::from_millis(200), || {
                    connection.reader.read_to_end(&mut answer)
                });
                let is_open =
                    read.is_err_and(|error| matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut));
                assert!(!is_open, "never closed: {start}…");
                assert!(answer.is_empty() || answer.starts_with(b"error "), "{}", String::from_utf8_lossy(&answer));
            });
        }
    });
    assert_eq!(lab.wait_for_equal_logs().len(), 1);
    lab.judge();
}
