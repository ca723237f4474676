//! Tests of the HTTP server: parsing, error statuses, and connection handling.

use super::limits::{MAX_FIELDS, MAX_REQUEST_LINE};
use super::reader::{ByteSource, MAX_CHUNK_OVERHEAD, ReadError, RequestReader};
use super::server::serve;
use super::*;
use crate::text::random::Random;
use crate::text::round_trip_tests::corrupt;
use crate::wire::slots::Slots;
use crate::wire::wait_limit::WaitLimit;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

/// A byte source that yields at most `chunk_len` bytes per read.
struct ChunkedSource<'a> {
    rest: &'a [u8],
    chunk_len: usize,
}

impl ByteSource for ChunkedSource<'_> {
    fn read_with_timeout(&mut self, buffer: &mut [u8], _: Duration) -> io::Result<usize> {
        let count = self.rest.len().min(buffer.len()).min(self.chunk_len);
        buffer[..count].copy_from_slice(&self.rest[..count]);
        self.rest = &self.rest[count..];
        Ok(count)
    }
}

/// Parses `bytes`, and returns the valid requests and the error that ended parsing, if any.
fn read_all(bytes: &[u8], chunk_len: usize) -> (Vec<(Head, Vec<u8>)>, Option<HttpError>) {
    let mut input = RequestReader::new(ChunkedSource { rest: bytes, chunk_len }, Vec::new());
    let mut requests = Vec::new();
    loop {
        let request = input.read_head().and_then(|head| Ok((input.read_body(head.framing)?, head)));
        match request {
            Ok((body, head)) => requests.push((head, body)),
            Err(ReadError::Closed) => return (requests, None),
            Err(ReadError::Rejected(error)) => return (requests, Some(error)),
        }
    }
}

fn preview(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(300)]).into_owned()
}

/// Returns the status and reason with which `bytes` is rejected. Checks that they do not depend on the read size.
#[track_caller]
fn rejection(bytes: &[u8]) -> (u16, String) {
    let (requests, error) = read_all(bytes, 8 * 1024);
    assert!(requests.is_empty(), "{requests:?} was parsed from {}", preview(bytes));
    for chunk_len in [1, 2, 7, 100] {
        assert_eq!(read_all(bytes, chunk_len).1, error, "in chunks of {chunk_len}: {}", preview(bytes));
    }
    let Some(error) = error else { panic!("not rejected: {}", preview(bytes)) };
    (error.status, error.message)
}

#[test]
fn parsing_is_independent_of_read_size() {
    let bytes = b"\r\nPOST /keys/a%20b?x=1&y HTTP/1.1\r\nHost: localhost:8080\r\nCONTENT-type:\t application/json \r\n\
        Content-Length: 4\r\nX-Other: a\xffb\r\nx-other:c\r\n\r\n{\r\n}GET /keys HTTP/1.0\r\nhost: h\r\n\r\n";
    for chunk_len in [1, 2, 3, 50, 1000] {
        let (requests, error) = read_all(bytes, chunk_len);
        assert_eq!(error, None);
        let [(post, body), (get, empty_body)] = &requests[..] else { panic!("{requests:?}") };
        assert_eq!((post.method.as_str(), post.path.as_str()), ("POST", "/keys/a%20b"));
        assert_eq!((post.query.as_deref(), post.host.as_str()), (Some("x=1&y"), "localhost:8080"));
        assert_eq!(post.single_header("content-type"), Ok(Some("application/json")));
        assert_eq!(post.header_values("x-other").count(), 2);
        assert!(post.single_header("x-other").is_err());
        assert_eq!(body, b"{\r\n}");
        assert!(!post.wants_close());
        assert_eq!((get.path.as_str(), get.query.as_deref(), get.wants_close()), ("/keys", None, true));
        assert!(empty_body.is_empty());
    }
}

#[test]
fn too_many_empty_lines_close_the_connection() {
    for (line_count, request_count) in [(MAX_HEAD / 2, 1), (MAX_HEAD / 2 + 1, 0)] {
        let text = "\r\n".repeat(line_count) + "GET / HTTP/1.1\r\nHost: h\r\n\r\n";
        let (requests, error) = read_all(text.as_bytes(), 1000);
        assert_eq!((requests.len(), error), (request_count, None));
    }
}

#[test]
fn a_chunked_body_is_reassembled() {
    let head = "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: Chunked\r\n\r\n";
    let bytes = format!("{head}3\r\nabc\r\nA;x=\"y\"\r\n0123456789\r\n0\r\nTrailer: t\r\n\r\n{head}0\r\n\r\n");
    for chunk_len in [1, 2, 3, 50, 1000] {
        let (requests, error) = read_all(bytes.as_bytes(), chunk_len);
        let bodies: Vec<_> = requests.iter().map(|(_, body)| String::from_utf8_lossy(body)).collect();
        assert_eq!((bodies, error), (vec!["abc0123456789".into(), "".into()], None));
    }
    for malformed in [
        "3\r\nabcd\r\n0\r\n\r\n",
        "3\nabc\r\n0\r\n\r\n",
        "3\r\nabc\n0\r\n\r\n",
        "3\rabc",
        "\r\n",
        "0x3\r\nabc\r\n",
        "+3\r\nabc\r\n",
        "-1\r\n",
        "3 \r\nabc\r\n",
        " 3\r\nabc\r\n",
        "g\r\n",
        "000000003\r\nabc\r\n",
        "ffffffffffffffff\r\n",
        "3;a\x01b\r\nabc\r\n",
        "0\r\nno field\r\n\r\n",
        "0\r\n folded: x\r\n\r\n",
    ] {
        assert_eq!(rejection(format!("{head}{malformed}").as_bytes()).0, 400, "{malformed:?}");
    }
    let long_line = format!("{head}3;{}", "x".repeat(1000));
    assert_eq!(rejection(long_line.as_bytes()).0, 400);
    let many_trailers = format!("{head}0\r\n{}", "a: b\r\n".repeat(MAX_CHUNK_OVERHEAD));
    assert_eq!(rejection(many_trailers.as_bytes()).0, 400);
    let oversized = format!("{head}{}", format!("{:x}\r\n{}\r\n", 65536, "x".repeat(65536)).repeat(17));
    assert_eq!(rejection(oversized.as_bytes()).0, 413);
    assert_eq!(rejection(format!("{head}7fffffff\r\n").as_bytes()).0, 413);
}

#[test]
fn ambiguous_requests_are_rejected() {
    let post = |fields: &str| format!("POST / HTTP/1.1\r\nHost: h\r\n{fields}\r\n\r\n");
    for (request, status, expected) in [
        (post("Content-Length: 3\r\nTransfer-Encoding: chunked"), 400, "both"),
        (post("Transfer-Encoding: chunked\r\nContent-Length: 3"), 400, "both"),
        (post("Content-Length: 3\r\nContent-Length: 3"), 400, "duplicate header content-length"),
        (post("Content-Length: 3\r\ncontent-length: 4"), 400, "duplicate header content-length"),
        (post("Content-Length: 3, 3"), 400, "digits"),
        (post("Content-Length: +3"), 400, "digits"),
        (post("Content-Length: -3"), 400, "digits"),
        (post("Content-Length: 0x3"), 400, "digits"),
        (post("Content-Length:"), 400, "digits"),
        (post("Content-Length: 1048577"), 413, "at most 1048576"),
        (post("Content-Length: 99999999999999999999999999"), 413, "at most 1048576"),
        (post("Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked"), 400, "duplicate header"),
        (post("Transfer-Encoding: gzip, chunked"), 501, "expected chunked"),
        (post("Transfer-Encoding: xchunked"), 501, "expected chunked"),
        (post("Transfer-Encoding : chunked"), 400, "directly followed by a colon"),
        (post("Content-Length : 3"), 400, "directly followed by a colon"),
        (post("A: b\r\n c"), 400, "folded"),
        (post("A: b\r\n\tc"), 400, "folded"),
        (post("A: b\rC: d"), 400, "CR LF"),
        (post("A: b\nC: d"), 400, "CR LF"),
        (post("A: b\0c"), 400, "control character"),
        (post("A: b\x7fc"), 400, "control character"),
        (post("no colon"), 400, "no colon"),
        (post(": empty name"), 400, "a header name"),
        (post("a b: c"), 400, "a header name"),
        (post("Host: h\r\nContent-Length: 0"), 400, "duplicate header host"),
        (post("A: b"), 411, "Content-Length"),
        ("POST / HTTP/1.0\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n".to_string(), 400, "HTTP/1.0"),
        ("GET / HTTP/1.1\r\n\r\n".to_string(), 400, "Host"),
        ("GET / HTTP/1.1\r\n Host: h\r\n\r\n".to_string(), 400, "folded"),
        ("GET / HTTP/1.1\nHost: h\n\n".to_string(), 400, "CR LF"),
        ("GET / HTTP/1.1\rHost: h\r\r".to_string(), 400, "CR LF"),
        ("GET  / HTTP/1.1\r\nHost: h\r\n\r\n".to_string(), 400, "request line"),
        ("GET /\r\nHost: h\r\n\r\n".to_string(), 400, "request line"),
        ("GET / HTTP/1.1 \r\nHost: h\r\n\r\n".to_string(), 400, "request line"),
        ("GET /a\tb HTTP/1.1\r\nHost: h\r\n\r\n".to_string(), 400, "request line"),
        ("GET / http/1.1\r\nHost: h\r\n\r\n".to_string(), 400, "request line"),
        ("G(T / HTTP/1.1\r\nHost: h\r\n\r\n".to_string(), 400, "request line"),
        ("GET keys HTTP/1.1\r\nHost: h\r\n\r\n".to_string(), 400, "target"),
        ("GET https://h/keys HTTP/1.1\r\nHost: h\r\n\r\n".to_string(), 400, "target"),
        ("GET * HTTP/1.1\r\nHost: h\r\n\r\n".to_string(), 400, "target"),
        ("GET /a#b HTTP/1.1\r\nHost: h\r\n\r\n".to_string(), 400, "without #"),
        ("get / HTTP/1.1\r\nHost: h\r\n\r\n".to_string(), 501, "got \"get\""),
        ("CONNECT h:80 HTTP/1.1\r\nHost: h\r\n\r\n".to_string(), 501, "got \"CONNECT\""),
        ("GET / HTTP/2.0\r\nHost: h\r\n\r\n".to_string(), 505, "HTTP/2.0"),
        ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_string(), 505, "HTTP/2.0"),
        ("append \"x\"\r\n\r\n".to_string(), 400, "request line"),
    ] {
        let (actual, reason) = rejection(request.as_bytes());
        assert_eq!(actual, status, "{request:?}: {reason}");
        assert!(reason.contains(expected), "{request:?}: {reason}");
    }
    let non_ascii = b"GET /\x80 HTTP/1.1\r\nHost: h\r\n\r\n";
    assert_eq!(rejection(non_ascii).0, 400);
}

#[test]
fn size_limits_are_exact() {
    let line = |len: usize| format!("GET /{} HTTP/1.1\r\n", "a".repeat(len - "GET / HTTP/1.1".len()));
    let count_accepted = |request: &str| read_all(request.as_bytes(), 1000).0.len();
    assert_eq!(count_accepted(&format!("{}Host: h\r\n\r\n", line(MAX_REQUEST_LINE))), 1);
    assert_eq!(rejection(format!("{}Host: h\r\n\r\n", line(MAX_REQUEST_LINE + 1)).as_bytes()).0, 414);
    assert_eq!(rejection("x".repeat(MAX_REQUEST_LINE + 1).as_bytes()).0, 414);
    let start = "GET / HTTP/1.1\r\nHost: h\r\nX: ";
    let padded_head = |len: usize| format!("{start}{}\r\n\r\n", "x".repeat(len - start.len() - 4));
    assert_eq!(count_accepted(&padded_head(MAX_HEAD)), 1);
    assert_eq!(rejection(padded_head(MAX_HEAD + 1).as_bytes()).0, 431);
    let fields = |count: usize| format!("GET / HTTP/1.1\r\nHost: h\r\n{}\r\n", "a: b\r\n".repeat(count - 1));
    assert_eq!(count_accepted(&fields(MAX_FIELDS)), 1);
    assert_eq!(rejection(fields(MAX_FIELDS + 1).as_bytes()).0, 431);
    let body = |len: usize| format!("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: {len}\r\n\r\n{}", "x".repeat(len));
    assert_eq!(count_accepted(&body(MAX_BODY)), 1);
    assert_eq!(rejection(body(MAX_BODY + 1).as_bytes()).0, 413);
}

#[test]
fn an_absolute_target_overrides_the_host_header() {
    let (requests, _) = read_all(b"GET http://localhost:8081?a HTTP/1.1\r\nHost: other\r\n\r\n", 100);
    let head = &requests[0].0;
    assert_eq!((head.host.as_str(), head.path.as_str(), head.query.as_deref()), ("localhost:8081", "/", Some("a")));
}

#[test]
fn random_input_does_not_panic() {
    let post =
        "POST /keys/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 5\r\n\r\nhello";
    let chunked = "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n";
    let get = "GET http://h/keys?a=b HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\n\r\n";
    let seeds = [post, chunked, get];
    let mut random = Random::from_seed(9112);
    let (mut accepted, mut rejected) = (0, 0);
    for round in 0..20_000_usize {
        let mut bytes: Vec<u8> = if round % 10 == 0 {
            (0..random.below(200)).map(|_| random.next_u64() as u8).collect()
        } else {
            (0..=random.below(2)).flat_map(|_| seeds[random.below(3) as usize].bytes()).collect()
        };
        if random.below(4) > 0 {
            corrupt(&mut bytes, &mut random);
        }
        let unsplit = read_all(&bytes, 8 * 1024);
        // The result must not depend on the read size.
        assert_eq!(read_all(&bytes, 1 + random.below(20) as usize), unsplit, "{}", String::from_utf8_lossy(&bytes));
        accepted += unsplit.0.len();
        rejected += usize::from(unsplit.1.is_some());
    }
    assert!(
        accepted > 1000 && rejected > 1000,
        "{accepted} accepted, {rejected} rejected: both outcomes should be common"
    );
}

/// A service that echoes each request, and records it in the shared list. Its `admit` method rejects the path `/admit`.
/// The response to `/slow` waits until a client requests `/end`.
struct Echo(Arc<Mutex<Vec<String>>>);

impl Service for Echo {
    /// The guard for the resources that `admit` reserves. This service reserves none.
    type Reservation = ();

    fn admit(&self, head: &Head) -> Result<(), Response> {
        if head.path == "/admit" { Err(Response::new(403, "no".to_string())) } else { Ok(()) }
    }

    fn answer(&self, head: &Head, body: Vec<u8>, (): ()) -> Response {
        let echo = format!("{} {} {}", head.method, head.path, String::from_utf8_lossy(&body));
        self.0.lock().unwrap().push(echo.clone());
        match head.path.as_str() {
            "/nothing" => Response::new(204, String::new()),
            "/slow" => {
                wait_until(|| self.0.lock().unwrap().iter().any(|echo| echo.contains("/end")));
                Response::new(200, echo)
            }
            _ => Response::new(200, echo),
        }
    }

    /// Builds the response to an invalid request. The extra header attempts a header injection.
    fn error_response(&self, error: &HttpError) -> Response {
        Response::new(error.status, error.message.clone()).with("X-Evil", "a\r\nb: c")
    }
}

/// Far fewer than a real server has, because both ends of each connection are in this process. All tests together must
/// stay below macOS's default limit of 256 open files.
const SLOTS: usize = 8;

struct Server {
    address: std::net::SocketAddr,
    /// The server's pool of connection slots. Each open connection holds one.
    slots: Arc<Slots>,
    service: Arc<Echo>,
}

fn server() -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, slots) = (listener.local_addr().unwrap(), Slots::new(SLOTS));
    let service = Arc::new(Echo(Arc::default()));
    let server = Server { address, slots: slots.clone(), service: service.clone() };
    thread::spawn(move || serve(&listener, &service, &slots));
    server
}

/// Connects to the server and sends `bytes`.
fn connect(server: &Server, bytes: &str) -> TcpStream {
    let mut stream = TcpStream::connect(server.address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    stream.write_all(bytes.as_bytes()).unwrap();
    stream
}

/// Reads until the server closes the connection.
fn read_to_end(mut stream: TcpStream) -> String {
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

fn send_request(server: &Server, bytes: &str) -> String {
    read_to_end(connect(server, bytes))
}

fn read_until(stream: &mut TcpStream, end: &str) {
    let mut received = Vec::new();
    while !received.ends_with(end.as_bytes()) {
        let mut byte = [0];
        stream.read_exact(&mut byte).unwrap();
        received.push(byte[0]);
    }
}

fn statuses(response: &str) -> Vec<&str> {
    response.split("HTTP/1.1 ").skip(1).map(|part| &part[..3]).collect()
}

#[test]
fn pipelined_requests_are_answered_in_order_on_one_connection() {
    let response = send_request(
        &server(),
        "GET /1 HTTP/1.1\r\nHost: h\r\n\r\nHEAD /2 HTTP/1.1\r\nHost: h\r\n\r\n\
         POST /nothing HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\nhi\
         POST /3 HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nConnection: x, Close\r\n\r\n2\r\nho\r\n0\r\n\r\n\
         GET /4 HTTP/1.1\r\nHost: h\r\n\r\n",
    );
    assert_eq!(statuses(&response), ["200", "200", "204", "200"], "{response}");
    let parts: Vec<_> = response.split("HTTP/1.1 ").collect();
    assert!(parts[1].contains("Content-Length: 7\r\n") && parts[1].ends_with("\r\n\r\nGET /1 "), "{response}");
    assert!(parts[2].contains("Content-Length: 8\r\n") && parts[2].ends_with("\r\n\r\n"), "{response}");
    assert!(!parts[3].contains("Content-Length") && parts[3].ends_with("\r\n\r\n"), "{response}");
    assert!(parts[4].contains("Connection: close\r\n") && parts[4].ends_with("POST /3 ho"), "{response}");
}

#[test]
fn an_invalid_request_closes_the_connection() {
    let smuggled = "POST /1 HTTP/1.1\r\nHost: h\r\nContent-Length: 35\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n\
                    GET /hidden HTTP/1.1\r\nHost: h\r\n\r\n";
    let response = send_request(&server(), smuggled);
    assert_eq!(statuses(&response), ["400"], "{response}");
    assert!(response.contains("Connection: close\r\n"));
    assert!(response.contains("X-Evil: a  b: c\r\n"), "no header injection: {response}");
    let long = format!("POST /1 HTTP/1.1\r\nHost: h\r\nContent-Length: 2000000\r\n\r\n{}", "x".repeat(2_000_000));
    let response = send_request(&server(), &long);
    assert_eq!(statuses(&response), ["413"], "the response survives the unread body: {response}");
}

#[test]
fn continue_is_sent_only_for_admitted_requests() {
    let server = server();
    let head = |path| {
        format!(
            "POST {path} HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\nExpect: 100-Continue\r\nConnection: close\r\n\r\n"
        )
    };
    let mut stream = connect(&server, &head("/1"));
    let mut interim = [0; 25];
    stream.read_exact(&mut interim).unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(b"hi").unwrap();
    let response = read_to_end(stream);
    assert!(response.ends_with("POST /1 hi"), "{response}");
    assert_eq!(statuses(&send_request(&server, &head("/admit"))), ["403"]);
    let other = "GET / HTTP/1.1\r\nHost: h\r\nExpect: 200-ok\r\n\r\n";
    assert_eq!(statuses(&send_request(&server, other)), ["417"]);
    let pipelined = "GET /admit HTTP/1.1\r\nHost: h\r\n\r\nGET /2 HTTP/1.0\r\nHost: h\r\n\r\n";
    assert_eq!(statuses(&send_request(&server, pipelined)), ["403", "200"], "no body, so the connection stays open");
}

fn wait_until(mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting for the condition");
        thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn a_full_server_evicts_an_idle_connection_or_responds_503() {
    let server = server();
    let head = "HEAD / HTTP/1.1\r\nHost: h\r\n\r\n";
    let mut idle: Vec<_> = (0..SLOTS).map(|_| connect(&server, head)).collect();
    // A connection that has received a response holds a slot.
    idle.iter_mut().for_each(|stream| stream.read_exact(&mut [0; 12]).unwrap());
    assert_eq!(server.slots.taken(), SLOTS);
    // A new connection evicts an idle one. On a busy machine, the evicted connection may not be the oldest.
    assert_eq!(statuses(&send_request(&server, "GET / HTTP/1.0\r\nHost: h\r\n\r\n")), ["200"]);
    let is_closed = |stream: &mut TcpStream| {
        stream.set_nonblocking(true).unwrap();
        let has_ended = stream.read_to_end(&mut Vec::new()).is_ok();
        stream.set_nonblocking(false).unwrap();
        has_ended
    };
    wait_until(|| idle.iter_mut().any(is_closed));
    let open_count = idle.len();
    idle.retain_mut(|stream| !is_closed(stream));
    assert_eq!(idle.len(), open_count - 1);
    wait_until(|| server.slots.taken() == SLOTS - 1);
    // A connection in the middle of a request is not evicted.
    idle.push(TcpStream::connect(server.address).unwrap());
    for stream in &mut idle {
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        let head = b"POST /1 HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n";
        stream.write_all(head).unwrap();
        read_until(stream, "100 Continue\r\n\r\n");
    }
    let response = send_request(&server, "");
    assert_eq!(statuses(&response), ["503"], "{response}");
    assert!(response.contains("Retry-After: 1\r\n"));
    drop(idle);
    wait_until(|| server.slots.taken() == 0);
    assert_eq!(statuses(&send_request(&server, "GET / HTTP/1.0\r\nHost: h\r\n\r\n")), ["200"]);
}

#[test]
fn connection_that_waits_for_its_response_is_not_evicted() {
    let server = server();
    let stream = connect(&server, "GET /slow HTTP/1.0\r\nHost: h\r\n\r\n");
    wait_until(|| !server.service.0.lock().unwrap().is_empty());
    let _idle: Vec<_> = (0..SLOTS + 10).map(|_| TcpStream::connect(server.address).unwrap()).collect();
    wait_until(|| server.slots.taken() == SLOTS);
    assert_eq!(statuses(&send_request(&server, "GET /end HTTP/1.0\r\nHost: h\r\n\r\n")), ["200"]);
    assert_eq!(statuses(&read_to_end(stream)), ["200"]);
}

/// Opens one connection per request, like ApacheBench or a student's web page. The clients outnumber the slots.
#[test]
fn short_lived_connections_are_never_rejected() {
    const CLIENTS: usize = 3 * SLOTS;
    let server = server();
    thread::scope(|threads| {
        for _ in 0..CLIENTS {
            threads.spawn(|| {
                for _ in 0..35 {
                    assert_eq!(statuses(&send_request(&server, "GET /1 HTTP/1.0\r\n\r\n")), ["200"]);
                }
            });
        }
    });
}

#[test]
fn http_1_0_keep_alive_is_opt_in() {
    let response = send_request(&server(), "GET /1 HTTP/1.0\r\n\r\nGET /2 HTTP/1.0\r\n\r\n");
    assert_eq!((statuses(&response), response.contains("Connection: close")), (vec!["200"], true), "{response}");
    let keep_alive = "GET /1 HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n";
    let response = send_request(&server(), &format!("{keep_alive}{keep_alive}GET /3 HTTP/1.0\r\n\r\n"));
    assert_eq!(statuses(&response), ["200", "200", "200"], "{response}");
    assert_eq!(response.matches("Connection: keep-alive\r\n").count(), 2, "{response}");
    assert_eq!(statuses(&send_request(&server(), "GET /1 HTTP/1.1\r\n\r\n")), ["400"], "HTTP/1.1 requires Host");
}

/// One deadline covers the whole head, so a client cannot extend it by trickling bytes.
#[test]
fn bytes_after_the_deadline_are_rejected() {
    let mut input = RequestReader::new(ChunkedSource { rest: b"GET", chunk_len: 1 }, Vec::new());
    let mut expired = WaitLimit::new(Duration::ZERO);
    assert!(matches!(input.fill(&mut expired, "late"), Err(ReadError::Rejected(HttpError { status: 408, .. }))));
    assert!(input.fill(&mut WaitLimit::new(Duration::from_secs(1)), "late").is_ok());
}
