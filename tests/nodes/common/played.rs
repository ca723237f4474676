//! Played nodes, for tests of the client binary: the test has their answers, and checks the client's requests.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use super::{clean_command, free_port, program, with_plain_paths, without_client_path};

pub const SESSION: &str = "session 4-00000000000000aa\n";

/// The `--timeout` of a test that expects the client to notice a closed port. Windows refuses a connection only after
/// 2 s.
pub const REFUSAL_TIMEOUT: &str = "3.5";

pub enum Reply {
    Say(String),
    Hang,
    Close,
}

pub fn say(text: &str) -> Reply {
    Reply::Say(format!("{text}\n"))
}

/// A played node: it notes every line that arrives, and the script answers it. Only `disk` is always answered
/// the same, since the time decides whether the client asks it.
pub struct Played {
    pub address: String,
    requests: Arc<Mutex<Vec<String>>>,
    is_dropped: Arc<AtomicBool>,
}

impl Played {
    pub fn new(handler: impl FnMut(&str) -> Reply + Send + 'static) -> Played {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let handler = Arc::new(Mutex::new(handler));
        let is_dropped = Arc::new(AtomicBool::new(false));
        let (received, should_stop) = (requests.clone(), is_dropped.clone());
        thread::spawn(move || {
            for stream in listener.incoming().take_while(|_| !should_stop.load(Ordering::SeqCst)).flatten() {
                let (received, handler) = (received.clone(), handler.clone());
                thread::spawn(move || {
                    serve_connection(&stream, &received, &mut |line| (handler.lock().unwrap())(line))
                });
            }
        });
        Played { address, requests, is_dropped }
    }

    /// The same, with this answer to each question for its status.
    pub fn with(status: &str, mut handler: impl FnMut(&str) -> Reply + Send + 'static) -> Played {
        let status = status.to_string();
        Played::new(move |line| if line == "status" { say(&status) } else { handler(line) })
    }

    pub fn heard(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }

    pub fn appends(&self) -> Vec<String> {
        self.heard().into_iter().filter(|line| line.starts_with("append")).collect()
    }
}

/// Closes the listener. The tests have about a hundred, and macOS by default allows 256 open files.
impl Drop for Played {
    fn drop(&mut self) {
        self.is_dropped.store(true, Ordering::SeqCst);
        // This wakes the thread that accepts connections.
        let _ = TcpStream::connect(&self.address);
    }
}

fn serve_connection(stream: &TcpStream, received: &Mutex<Vec<String>>, handler: &mut dyn FnMut(&str) -> Reply) {
    for line in BufReader::new(stream).lines().map_while(Result::ok) {
        let reply = if line == "disk" {
            say("disk syncing=0.0")
        } else {
            received.lock().unwrap().push(line.clone());
            handler(&line)
        };
        match reply {
            Reply::Say(text) => {
                let mut stream = stream;
                if stream.write_all(text.as_bytes()).is_err() {
                    return;
                }
            }
            Reply::Hang => thread::sleep(Duration::from_secs(60)),
            Reply::Close => return,
        }
    }
}

/// A leader that appends every string, from index 2 on.
pub fn leader() -> Played {
    let mut last_index = 1;
    Played::with(STATUS_1, move |line| match line.split(' ').next() {
        Some("session") => Reply::Say(SESSION.to_string()),
        Some("append") => {
            last_index += 1;
            say(&format!("ok {last_index}@1"))
        }
        _ => Reply::Close,
    })
}

/// An address without a listener, another one each time.
pub fn nobody() -> String {
    format!("127.0.0.1:{}", free_port())
}

pub fn command(addresses: &[&str], arguments: &[&str]) -> Command {
    let mut command = clean_command(program("client"));
    command.env("CLUSTER", addresses.join(",")).args(arguments).stdin(Stdio::null());
    command
}

pub fn client(addresses: &[&str], arguments: &[&str]) -> Output {
    command(addresses, arguments).output().unwrap()
}

pub fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[track_caller]
pub fn done(output: &Output, expected_stdout: &str) {
    assert_eq!((output.status.code(), text(&output.stdout)), (Some(0), expected_stdout), "{}", text(&output.stderr));
}

/// [`done`] for an output that contains a path.
#[track_caller]
pub fn done_with_path(output: &Output, expected_stdout: &str) {
    done(&Output { stdout: with_plain_paths(text(&output.stdout)).into(), ..output.clone() }, expected_stdout);
}

/// It failed with this code and one line with these parts. A `help:` line follows if, and only if, a part has it.
#[track_caller]
pub fn failed(output: &Output, code: i32, parts: &[&str]) {
    let stderr = text(&output.stderr);
    let expects_help = parts.iter().any(|part| part.contains("\nhelp: "));
    assert_eq!(stderr.lines().count(), 1 + usize::from(expects_help), "{stderr}");
    assert_exit_code_and_stderr(output, code, parts);
}

/// It gave up: a line says what was not done, an indented one what happened at each node, the last one the fix.
#[track_caller]
pub fn gave_up(output: &Output, parts: &[&str]) {
    // A fix has the path of this program.
    let stderr = without_client_path(text(&output.stderr));
    // Before that it may have said what it waits for.
    let is_progress_message = |line: &&str| {
        let prefixes = ["no answer yet", "no leader yet", "not confirmed yet", "the disk of node_", "the request may"];
        let not_ready = ["no node is ready yet", "the node is not ready yet", "the leader is busy (timeout"];
        prefixes.iter().chain(&not_ready).any(|prefix| line.starts_with(&format!("client: {prefix}")))
    };
    let lines: Vec<&str> = stderr.lines().skip_while(is_progress_message).collect();
    let [first, attempts @ .., help] = &lines[..] else { panic!("one line: {stderr}") };
    assert!(first.starts_with("client: ") && first.len() < 250, "{stderr}");
    assert!(!attempts.is_empty() && attempts.iter().all(|line| line.starts_with("  ") && line.len() < 250), "{stderr}");
    assert!(help.starts_with("help: ") && help.len() < 250, "{stderr}");
    assert_exit_code_and_stderr(output, 1, parts);
}

#[track_caller]
fn assert_exit_code_and_stderr(output: &Output, code: i32, parts: &[&str]) {
    let stderr = without_client_path(text(&output.stderr));
    assert_eq!(output.status.code(), Some(code), "{stderr}");
    for part in parts {
        assert!(stderr.contains(part), "{part:?} is not in {stderr}");
    }
}

/// The leader of two, and the other.
pub const STATUS_1: &str = "status node=node_1 role=leader term=3 leader=node_1 last=7@3 commit=7 applied=7 \
                        leader-commit=7 snapshot=0@0 log-len=7 log-bytes=420 snapshot-bytes=0 keys=1 \
                        peers=node_2:up,node_3:down progress=node_2:8:6,node_3:8:0 heard=0.250 size=3 uptime=12.3 syncs=4 sent=9 untrusted=none \
    entries=40 entries-per-second=20 sent-bytes=3000 queue=6";
pub const STATUS_2: &str = "status node=node_2 role=follower term=3 leader=node_1 last=7@3 commit=6 applied=5 \
                        leader-commit=7 snapshot=3@1 log-len=4 log-bytes=240 snapshot-bytes=150 keys=1 \
                        peers=node_1:up,node_3:down progress=none heard=0.300 size=3 uptime=2.0 syncs=4 sent=9 untrusted=none \
    entries=0 entries-per-second=931 sent-bytes=0 queue=0";

/// The same with their names exchanged: node_2 leads.
pub fn exchanged(status: &str) -> String {
    status.replace("node_1", "node_0").replace("node_2", "node_1").replace("node_0", "node_2")
}
