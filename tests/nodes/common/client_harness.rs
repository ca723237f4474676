//! Helpers for testing the client binary: mock nodes with scripted replies, functions that run the client, and
//! assertions on its output.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use super::{Connection, binary_path, clean_command, free_port, shorten_client_path, unescape_paths, wait_until};

/// The reply to the request `session`, with which the client gets an id for its writes. It includes the newline.
pub const SESSION_REPLY: &str = "session 4-00000000000000aa\n";

/// The status reply of node_1, the leader of a three-node cluster in which node_3 is down.
pub const LEADER_STATUS: &str = "status node=node_1 role=leader term=3 leader=node_1 last=7@3 commit=7 applied=7 \
    leader-commit=7 snapshot=0@0 log-len=7 log-bytes=420 snapshot-bytes=0 keys=1 \
    peers=node_2:up,node_3:down progress=node_2:8:6,node_3:8:0 heard=0.250 size=3 uptime=12.3 syncs=4 sent=9 \
    untrusted=none entries=40 entries-per-second=20 sent-bytes=3000 queue=6 syncing=0.0";
/// The status reply of node_2, a follower in the same cluster.
pub const FOLLOWER_STATUS: &str = "status node=node_2 role=follower term=3 leader=node_1 last=7@3 commit=6 applied=5 \
    leader-commit=7 snapshot=3@1 log-len=4 log-bytes=240 snapshot-bytes=150 keys=1 \
    peers=node_1:up,node_3:down progress=none heard=0.300 size=3 uptime=2.0 syncs=4 sent=9 \
    untrusted=none entries=0 entries-per-second=931 sent-bytes=0 queue=0 syncing=0.0";

/// The client's `--timeout`, in seconds, for tests in which it gives up, and reports what the nodes have answered. A
/// single stall of the client cannot use it up, because the client does not count a stall of 1.5 s or more. It also
/// exceeds the 2 s that Windows takes to refuse a connection.
///
/// If the error depends on whether a retry is unanswered at the end, no timeout is safe. Test that in virtual time, as
/// `client/net/explain/timeout_tests.rs` does.
pub const GIVE_UP_TIMEOUT: &str = "3.5";

/// A mock node's reaction to a request.
pub enum Reply {
    Text(String),
    TextAndClose(String),
    /// Sends nothing for a minute, and keeps the connection open.
    Hang,
    Close,
}

pub fn reply_line(text: &str) -> Reply {
    Reply::Text(format!("{text}\n"))
}

/// A mock node that records each request line and passes it to a handler.
///
/// The client sends two requests in the background, as often as its timing requires. They must not change the state
/// of a handler:
///
/// - `watch`, which the web server repeats, reaches only the handler of [`MockNode::for_watch`].
/// - `status` is answered by [`MockNode::with_status`]. A handler of [`MockNode::new`] must answer it itself.
pub struct MockNode {
    pub address: String,
    requests: Arc<Mutex<Vec<String>>>,
    is_dropped: Arc<AtomicBool>,
}

impl MockNode {
    pub fn new(mut handler: impl FnMut(&str) -> Reply + Send + 'static) -> MockNode {
        MockNode::start(move |line| if line.starts_with("watch") { Reply::Close } else { handler(line) })
    }

    /// Like [`MockNode::new`], but the handler also gets `watch`. It is an `Fn`, so that it cannot count reconnects.
    pub fn for_watch(handler: impl Fn(&str) -> Reply + Send + 'static) -> MockNode {
        MockNode::start(handler)
    }

    fn start(handler: impl FnMut(&str) -> Reply + Send + 'static) -> MockNode {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let node = MockNode { address, requests: Arc::default(), is_dropped: Arc::default() };

        let requests = node.requests.clone();
        let is_dropped = node.is_dropped.clone();
        let handler = Arc::new(Mutex::new(handler));
        thread::spawn(move || {
            for stream in listener.incoming() {
                if is_dropped.load(Ordering::SeqCst) {
                    break;
                }
                let Ok(stream) = stream else { continue };

                let requests = requests.clone();
                let handler = handler.clone();
                thread::spawn(move || serve_connection(&stream, &requests, &handler));
            }
        });
        node
    }

    /// Like [`MockNode::new`], but answers the request `status` itself, with the given status line.
    pub fn with_status(status: &str, mut handler: impl FnMut(&str) -> Reply + Send + 'static) -> MockNode {
        let status = status.to_string();
        MockNode::new(move |line| if line == "status" { reply_line(&status) } else { handler(line) })
    }

    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }

    pub fn append_requests(&self) -> Vec<String> {
        self.requests().into_iter().filter(|line| line.starts_with("append")).collect()
    }
}

/// Closes the listener. The tests create about a hundred mock nodes, and macOS allows only 256 open files by default.
impl Drop for MockNode {
    fn drop(&mut self) {
        self.is_dropped.store(true, Ordering::SeqCst);
        // Wake the thread that is blocked in `accept`, so that it sees the flag and exits.
        let _ = TcpStream::connect(&self.address);
    }
}

fn serve_connection(mut stream: &TcpStream, requests: &Mutex<Vec<String>>, handler: &Mutex<impl FnMut(&str) -> Reply>) {
    for line in BufReader::new(stream).lines().map_while(Result::ok) {
        requests.lock().unwrap().push(line.clone());
        let reply = handler.lock().unwrap()(&line);

        match reply {
            Reply::Text(text) => {
                if stream.write_all(text.as_bytes()).is_err() {
                    return;
                }
            }
            Reply::TextAndClose(text) => {
                let _ = stream.write_all(text.as_bytes());
                return;
            }
            Reply::Hang => thread::sleep(Duration::from_mins(1)),
            Reply::Close => return,
        }
    }
}

/// Returns a mock leader that accepts every append. The first entry gets index 2.
pub fn mock_leader() -> MockNode {
    let mut last_index = 1;
    MockNode::with_status(LEADER_STATUS, move |line| match line.split(' ').next() {
        Some("session") => Reply::Text(SESSION_REPLY.to_string()),
        Some("append") => {
            last_index += 1;
            reply_line(&format!("ok {last_index}@1"))
        }
        _ => Reply::Close,
    })
}

/// Swaps the names node_1 and node_2 in a status reply, so that node_2 is the leader.
pub fn swap_nodes_1_and_2(status: &str) -> String {
    let placeholder = "node_0";
    status.replace("node_1", placeholder).replace("node_2", "node_1").replace(placeholder, "node_2")
}

/// Returns an address on which nothing listens. Each call returns a different one.
pub fn unused_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

pub fn client_command(addresses: &[&str], arguments: &[&str]) -> Command {
    let mut command = clean_command(binary_path("client"));
    command.env("CLUSTER", addresses.join(",")).args(arguments).stdin(Stdio::null());
    command
}

pub fn run_client(addresses: &[&str], arguments: &[&str]) -> Output {
    client_command(addresses, arguments).output().unwrap()
}

/// Runs each command with [`GIVE_UP_TIMEOUT`]. They run at the same time, so that the test waits only once.
pub fn run_until_timeout(addresses: &[&str], commands: &[&[&str]]) -> Vec<Output> {
    let mut children = Vec::new();
    for arguments in commands {
        let mut command = client_command(addresses, &["--timeout", GIVE_UP_TIMEOUT]);
        command.args(*arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
        children.push(command.spawn().unwrap());
    }
    children.into_iter().map(|child| child.wait_with_output().unwrap()).collect()
}

/// Returns a pipe that nobody reads.
pub fn closed_pipe() -> Stdio {
    let (reader, mut writer) = std::io::pipe().unwrap();
    drop(reader);
    // A child that another test is just starting has a copy of the reader until it executes its program.
    wait_until("the pipe is closed", || writer.write(b"\n").is_err(), |is_closed| *is_closed);
    writer.into()
}

pub fn utf8(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[track_caller]
pub fn assert_success(output: &Output, expected_stdout: &str) {
    assert_eq!((output.status.code(), utf8(&output.stdout)), (Some(0), expected_stdout), "{}", utf8(&output.stderr));
}

/// Like [`assert_success`], but first unescapes the backslashes of any Windows path in the output.
#[track_caller]
pub fn assert_success_with_path(output: &Output, expected_stdout: &str) {
    let stdout = unescape_paths(utf8(&output.stdout)).into_bytes();
    assert_success(&Output { stdout, ..output.clone() }, expected_stdout);
}

/// Asserts that the client exited with `code` and printed an error that contains all `parts`. The error must be one
/// line. If one of `parts` contains a newline followed by `help: `, the error must be two lines.
#[track_caller]
pub fn assert_failure(output: &Output, code: i32, parts: &[&str]) {
    let stderr = utf8(&output.stderr);
    let expects_help = parts.iter().any(|part| part.contains("\nhelp: "));
    let expected_line_count = if expects_help { 2 } else { 1 };
    assert_eq!(without_note(stderr).lines().count(), expected_line_count, "{stderr}");
    assert_exit_code_and_stderr(output, code, parts);
}

/// Asserts that the client gave up retrying, and that its error contains all `parts`. The error must consist of a
/// summary line, an indented line for each node tried, and a `help:` line. The exit code must be 1.
#[track_caller]
pub fn assert_gave_up(output: &Output, parts: &[&str]) {
    const LINE_LIMIT: usize = 250;

    // Shorten the client's path in the `help:` line, so that a long path cannot fail the length check below.
    let stderr = shorten_client_path(utf8(&output.stderr));
    let lines: Vec<&str> = without_note(&stderr).lines().skip_while(|line| is_progress_message(line)).collect();
    // `attempts` is everything between the first and the last line.
    let [summary, attempts @ .., help] = &lines[..] else { panic!("expected at least two lines: {stderr}") };

    assert!(summary.starts_with("client: ") && summary.len() < LINE_LIMIT, "{stderr}");
    assert!(!attempts.is_empty(), "{stderr}");
    for attempt in attempts {
        assert!(attempt.starts_with("  ") && attempt.len() < LINE_LIMIT, "{stderr}");
    }
    assert!(help.starts_with("help: ") && help.len() < LINE_LIMIT, "{stderr}");
    assert_exit_code_and_stderr(output, 1, parts);
}

/// Removes the last line of a failed write's error, which says whether the write may still be committed.
fn without_note(stderr: &str) -> &str {
    match stderr.trim_end().rsplit_once('\n') {
        Some((error, last_line)) if last_line.starts_with("note: ") => error,
        _ => stderr,
    }
}

/// Returns true for a line that the client prints while it is still retrying.
fn is_progress_message(line: &str) -> bool {
    const PREFIXES: [&str; 8] = [
        "no answer yet",
        "no leader found yet",
        "not confirmed yet",
        "the disk of node_",
        "the request may",
        "no node is ready yet",
        "the node is not ready yet",
        "the leader is busy; waiting",
    ];
    let Some(message) = line.strip_prefix("client: ") else { return false };
    PREFIXES.iter().any(|prefix| message.starts_with(prefix))
}

#[track_caller]
fn assert_exit_code_and_stderr(output: &Output, code: i32, parts: &[&str]) {
    let stderr = shorten_client_path(utf8(&output.stderr));
    assert_eq!(output.status.code(), Some(code), "{stderr}");
    for part in parts {
        assert!(stderr.contains(part), "{part:?} is not in {stderr}");
    }
}

#[test]
fn background_requests_do_not_reach_the_handler() {
    let mut handled = Vec::new();
    let node = MockNode::with_status(LEADER_STATUS, move |line| {
        handled.push(line.to_string());
        reply_line(&handled.join(", "))
    });
    let reply_to = |request| {
        let mut connection = Connection::open(node.address.parse().unwrap()).unwrap();
        connection.send(request).unwrap();
        connection.read_line().unwrap()
    };

    for request in ["status", "watch", "watch past marks"] {
        reply_to(request);
    }
    assert_eq!(reply_to("get \"ü\""), "get \"ü\"");
}
