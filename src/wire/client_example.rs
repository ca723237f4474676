//! A client that appends a string exactly once, and prints all strings of the log.

use std::error::Error;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::types::Session;
use raft_lab::wire::client::ErrorCode::{Busy, NoLeader, TooManyConnections, Unconfirmed};
use raft_lab::wire::client::{Answer, Request};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// Long enough for several elections.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(40);

fn main() -> Result<()> {
    let nodes = ["127.0.0.1:26001".parse()?, "127.0.0.1:26002".parse()?, "127.0.0.1:26003".parse()?];
    append_once(&nodes, "hello")?;

    for text in read_log(&nodes)? {
        println!("{text}");
    }
    Ok(())
}

/// After an error, the string may or may not be in the log.
pub fn append_once(nodes: &[SocketAddr], text: &str) -> Result<()> {
    let response = ask_cluster(nodes, &Request::Session)?;
    let [Answer::Session(client)] = response[..] else {
        return Err(format!("no session: {response:?}").into());
    };

    // Each retry has the same session and number, so the nodes apply only one of them.
    // To append more strings, keep the session, and continue with `seq: 2`.
    let session = Some(Session { client, seq: 1 });
    let response = ask_cluster(nodes, &Request::Append { session, text: text.into() })?;
    match response[..] {
        [Answer::Appended(_)] => Ok(()),
        _ => Err(format!("the append failed: {response:?}").into()),
    }
}

/// Requests one page of strings after the other, until it has all committed strings.
pub fn read_log(nodes: &[SocketAddr]) -> Result<Vec<String>> {
    let mut strings = Vec::new();
    let mut from = 1;
    loop {
        let page = ask_cluster(nodes, &Request::Log { from, local: false })?;
        for answer in page {
            match answer {
                Answer::Entry { text, .. } => strings.push(text.to_string()),
                Answer::End { next, commit } if next > commit => return Ok(strings),
                Answer::End { next, .. } => from = next,
                _ => return Err(format!("the read failed: {answer:?}").into()),
            }
        }
    }
}

/// Sends the request to the nodes in turn, until one of them gives a final response.
fn ask_cluster(nodes: &[SocketAddr], request: &Request) -> Result<Vec<Answer>> {
    let deadline = Instant::now() + CLUSTER_TIMEOUT;
    loop {
        let mut errors = Vec::new();
        for address in nodes {
            match ask_node(address, request) {
                Ok(response) => return Ok(response),
                Err(error) => errors.push(format!("{address}: {error}")),
            }
        }

        if Instant::now() > deadline {
            return Err(errors.join("; ").into());
        }
        thread::sleep(Duration::from_millis(100));
    }
}

/// Returns the lines of the node's response, or an error if the request must be retried.
fn ask_node(address: &SocketAddr, request: &Request) -> Result<Vec<Answer>> {
    let mut stream = TcpStream::connect_timeout(address, NODE_TIMEOUT)?;
    stream.set_read_timeout(Some(NODE_TIMEOUT))?;
    stream.set_write_timeout(Some(NODE_TIMEOUT))?;

    let mut line = String::new();
    request.encode(&mut line);
    line.push('\n');
    stream.write_all(line.as_bytes())?;

    let mut reader = BufReader::new(stream);
    let mut response = Vec::new();
    loop {
        line.clear();
        reader.read_line(&mut line)?;
        // A node that crashes may have sent only part of a line.
        let whole_line = line.strip_suffix('\n').ok_or("the connection was closed")?;

        let answer = Answer::decode(whole_line)?;
        if needs_retry(&answer) {
            return Err(whole_line.into());
        }

        let is_last_line = !matches!(answer, Answer::Entry { .. });
        response.push(answer);
        if is_last_line {
            return Ok(response);
        }
    }
}

fn needs_retry(answer: &Answer) -> bool {
    match answer {
        Answer::Redirect { .. } | Answer::Unknown { .. } => true,
        Answer::Error { code, .. } => matches!(code, NoLeader | Busy | Unconfirmed | TooManyConnections),
        _ => false,
    }
}
