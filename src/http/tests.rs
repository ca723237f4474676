//! Tests of the HTTP server: parsing, error statuses, and connection handling.

use super::server::serve;
use super::*;
use crate::text::random::Random;
use crate::text::symmetry_tests::damage;
use crate::wire::slots::Slots;
use std::io::Write;
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread;

/// A byte source that yields at most `chunk_len` bytes per read.
struct Bytes<'a> {
    rest: &'a [u8],
    piece: usize,
}

impl ByteSource for Bytes<'_> {
    fn read_until(&mut self, buffer: &mut [u8], _: Instant) -> io::Result<usize> {
        let count = self.rest.len().min(buffer.len()).min(self.piece);
        buffer[..count].copy_from_slice(&self.rest[..count]);
        self.rest = &self.rest[count..];
        Ok(count)
    }
}

/// Parses `bytes`, and returns the valid requests and the error that ended parsing, if any.
fn read_all(bytes: &[u8], piece: usize) -> (Vec<(Head, Vec<u8>)>, Option<HttpError>) {
    let mut input = RequestReader::new(Bytes { rest: bytes, piece }, Vec::new());
    let mut requests = Vec::new();
    loop {
        let request = input.head().and_then(|head| Ok((input.body(head.framing)?, head)));
        match request {
            Ok((body, head)) => requests.push((head, body)),
            Err(End::Silent) => return (requests, None),
            Err(End::Refused(refusal)) => return (requests, Some(refusal)),
        }
    }
}

fn shown(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(300)]).into_owned()
}

/// Returns the status and reason with which `bytes` is rejected. Checks that they do not depend on the read size.
#[track_caller]
fn refusal(bytes: &[u8]) -> (u16, String) {
    let (requests, refusal) = read_all(bytes, 8 * 1024);
    assert!(requests.is_empty(), "{requests:?} was taken from {}", shown(bytes));
    for piece in [1, 2, 7, 100] {
        assert_eq!(read_all(bytes, piece).1, refusal, "in pieces of {piece}: {}", shown(bytes));
    }
    let Some(refusal) = refusal else { panic!("not refused: {}", shown(bytes)) };
    (refusal.status, refusal.why)
}

#[test]
fn a_request_is_read_in_whatever_pieces_it_comes() {
    let bytes = b"\r\nPOST /keys/a%20b?x=1&y HTTP/1.1\r\nHost: localhost:8080\r\nCONTENT-type:\t application/json \r\n\
        Content-Length: 4\r\nX-Other: a\xffb\r\nx-other:c\r\n\r\n{\r\n}GET /keys HTTP/1.0\r\nhost: h\r\n\r\n";
    for piece in [1, 2, 3, 50, 1000] {
        let (requests, refusal) = read_all(bytes, piece);
        assert_eq!(refusal, None);
        let [(post, body), (get, nothing)] = &requests[..] else { panic!("{requests:?}") };
        assert_eq!((post.method.as_str(), post.path.as_str()), ("POST", "/keys/a%20b"));
        assert_eq!((post.query.as_deref(), post.host.as_str()), (Some("x=1&y"), "localhost:8080"));
        assert_eq!(post.one("content-type"), Ok(Some("application/json")));
        assert_eq!(post.all("x-other").count(), 2);
        assert!(post.one("x-other").is_err());
        assert_eq!(body, b"{\r\n}");
        assert!(!post.closes());
        assert_eq!((get.path.as_str(), get.query.as_deref(), get.closes()), ("/keys", None, true));
        assert!(nothing.is_empty());
    }
}

#[test]
fn a_chunked_body_is_put_together() {
    let head = "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: Chunked\r\n\r\n";
    let bytes = format!("{head}3\r\nabc\r\nA;x=\"y\"\r\n0123456789\r\n0\r\nTrailer: t\r\n\r\n{head}0\r\n\r\n");
    for piece in [1, 2, 3, 50, 1000] {
        let (requests, refusal) = read_all(bytes.as_bytes(), piece);
        let bodies: Vec<_> = requests.iter().map(|(_, body)| String::from_utf8_lossy(body)).collect();
        assert_eq!((bodies, refusal), (vec!["abc0123456789".into(), "".into()], None));
    }
    for wrong in [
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
        assert_eq!(refusal(format!("{head}{wrong}").as_bytes()).0, 400, "{wrong:?}");
    }
    let long_line = format!("{head}3;{}", "x".repeat(1000));
    assert_eq!(refusal(long_line.as_bytes()).0, 400);
    let many_trailers = format!("{head}0\r\n{}", "a: b\r\n".repeat(MAX_CHUNK_LINES));
    assert_eq!(refusal(many_trailers.as_bytes()).0, 400);
    let too_much = format!("{head}{}", format!("{:x}\r\n{}\r\n", 65536, "x".repeat(65536)).repeat(17));
    assert_eq!(refusal(too_much.as_bytes()).0, 413);
    assert_eq!(refusal(format!("{head}7fffffff\r\n").as_bytes()).0, 413);
}

#[test]
fn what_can_be_read_in_two_ways_is_refused() {
    let post = |fields: &str| format!("POST / HTTP/1.1\r\nHost: h\r\n{fields}\r\n\r\n");
    for (request, status, word) in [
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
        let (got, why) = refusal(request.as_bytes());
        assert_eq!(got, status, "{request:?}: {why}");
        assert!(why.contains(word), "{request:?}: {why}");
    }
    let ctrl = b"GET /\x80 HTTP/1.1\r\nHost: h\r\n\r\n";
    assert_eq!(refusal(ctrl).0, 400);
}

#[test]
fn limits_hold_to_the_byte() {
    let line = |len: usize| format!("GET /{} HTTP/1.1\r\n", "a".repeat(len - "GET / HTTP/1.1".len()));
    let taken = |request: &str| read_all(request.as_bytes(), 1000).0.len();
    assert_eq!(taken(&format!("{}Host: h\r\n\r\n", line(MAX_REQUEST_LINE))), 1);
    assert_eq!(refusal(format!("{}Host: h\r\n\r\n", line(MAX_REQUEST_LINE + 1)).as_bytes()).0, 414);
    assert_eq!(refusal("x".repeat(MAX_REQUEST_LINE + 1).as_bytes()).0, 414);
    let start = "GET / HTTP/1.1\r\nHost: h\r\nX: ";
    let filled = |len: usize| format!("{start}{}\r\n\r\n", "x".repeat(len - start.len() - 4));
    assert_eq!(taken(&filled(MAX_HEAD)), 1);
    assert_eq!(refusal(filled(MAX_HEAD + 1).as_bytes()).0, 431);
    let fields = |count: usize| format!("GET / HTTP/1.1\r\nHost: h\r\n{}\r\n", "a: b\r\n".repeat(count - 1));
    assert_eq!(taken(&fields(MAX_FIELDS)), 1);
    assert_eq!(refusal(fields(MAX_FIELDS + 1).as_bytes()).0, 431);
    let body = |len: usize| format!("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: {len}\r\n\r\n{}", "x".repeat(len));
    assert_eq!(taken(&body(MAX_BODY)), 1);
    assert_eq!(refusal(body(MAX_BODY + 1).as_bytes()).0, 413);
}

#[test]
fn a_whole_address_as_the_target_names_the_host() {
    let (requests, _) = read_all(b"GET http://localhost:8081?a HTTP/1.1\r\nHost: other\r\n\r\n", 100);
    let head = &requests[0].0;
    assert_eq!((head.host.as_str(), head.path.as_str(), head.query.as_deref()), ("localhost:8081", "/", Some("a")));
}

#[test]
fn nothing_that_comes_makes_the_reader_panic() {
    let post =
        "POST /keys/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 5\r\n\r\nhello";
    let chunked = "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n";
    let get = "GET http://h/keys?a=b HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\n\r\n";
    let seeds = [post, chunked, get];
    let mut random = Random::from_seed(9112);
    let (mut taken, mut refused) = (0, 0);
    for round in 0..20_000_usize {
        let mut bytes: Vec<u8> = if round % 10 == 0 {
            (0..random.below(200)).map(|_| random.next_u64() as u8).collect()
        } else {
            (0..=random.below(2)).flat_map(|_| seeds[random.below(3) as usize].bytes()).collect()
        };
        if random.below(4) > 0 {
            damage(&mut bytes, &mut random);
        }
        let whole = read_all(&bytes, 8 * 1024);
        // The result must not depend on the read size.
        assert_eq!(read_all(&bytes, 1 + random.below(20) as usize), whole, "{}", String::from_utf8_lossy(&bytes));
        taken += whole.0.len();
        refused += usize::from(whole.1.is_some());
    }
    assert!(taken > 1000 && refused > 1000, "{taken} taken, {refused} refused: the seeds are too wrong or too right");
}

/// Echoes each request. It rejects `/admit` before reading the body, and keeps `/stream` open until a client requests
/// `/end`.
struct Echo(Arc<Mutex<Vec<String>>>);

impl Service for Echo {
    type Admitted = ();

    fn admit(&self, head: &Head) -> Result<(), Response> {
        if head.path == "/admit" { Err(Response::new(403, "no".to_string())) } else { Ok(()) }
    }

    fn answer(&self, head: &Head, body: Vec<u8>, (): ()) -> Response {
        let said = format!("{} {} {}", head.method, head.path, String::from_utf8_lossy(&body));
        self.0.lock().unwrap().push(said.clone());
        let heard = self.0.clone();
        match head.path.as_str() {
            "/nothing" => Response::new(204, String::new()),
            "/stream" => Response::streaming(Box::new(move |write| {
                write(b"begun ")?;
                wait(|| heard.lock().unwrap().iter().any(|said| said.contains("/end")));
                write(b"ended")
            })),
            _ => Response::new(200, said),
        }
    }

    fn refuse(&self, refusal: &HttpError) -> Response {
        Response::new(refusal.status, refusal.why.clone()).with("X-Evil", "a\r\nb: c")
    }
}

struct Server {
    address: std::net::SocketAddr,
    slots: Arc<Slots>,
}

fn server() -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, slots) = (listener.local_addr().unwrap(), Slots::new(MAX_CONNECTIONS));
    let shared = slots.clone();
    thread::spawn(move || serve(&listener, &Arc::new(Echo(Arc::default())), &shared));
    Server { address, slots }
}

/// Connects to the server and sends `bytes`.
fn connect(server: &Server, bytes: &str) -> TcpStream {
    let mut stream = TcpStream::connect(server.address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    stream.write_all(bytes.as_bytes()).unwrap();
    stream
}

/// Reads until the server closes the connection.
fn rest(mut stream: TcpStream) -> String {
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

fn ask(server: &Server, bytes: &str) -> String {
    rest(connect(server, bytes))
}

fn read_until(stream: &mut TcpStream, end: &str) {
    let mut read = Vec::new();
    while !read.ends_with(end.as_bytes()) {
        let mut byte = [0];
        stream.read_exact(&mut byte).unwrap();
        read.push(byte[0]);
    }
}

fn statuses(answer: &str) -> Vec<&str> {
    answer.split("HTTP/1.1 ").skip(1).map(|response| &response[..3]).collect()
}

#[test]
fn pipelined_requests_are_answered_in_order_on_one_connection() {
    let answer = ask(
        &server(),
        "GET /1 HTTP/1.1\r\nHost: h\r\n\r\nHEAD /2 HTTP/1.1\r\nHost: h\r\n\r\n\
         POST /nothing HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\nhi\
         POST /3 HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nConnection: x, Close\r\n\r\n2\r\nho\r\n0\r\n\r\n\
         GET /4 HTTP/1.1\r\nHost: h\r\n\r\n",
    );
    assert_eq!(statuses(&answer), ["200", "200", "204", "200"], "{answer}");
    let parts: Vec<_> = answer.split("HTTP/1.1 ").collect();
    assert!(parts[1].contains("Content-Length: 7\r\n") && parts[1].ends_with("\r\n\r\nGET /1 "), "{answer}");
    assert!(parts[2].contains("Content-Length: 8\r\n") && parts[2].ends_with("\r\n\r\n"), "{answer}");
    assert!(!parts[3].contains("Content-Length") && parts[3].ends_with("\r\n\r\n"), "{answer}");
    assert!(parts[4].contains("Connection: close\r\n") && parts[4].ends_with("POST /3 ho"), "{answer}");
}

#[test]
fn after_what_cannot_be_read_nothing_more_is_read() {
    let smuggled = "POST /1 HTTP/1.1\r\nHost: h\r\nContent-Length: 35\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n\
                    GET /hidden HTTP/1.1\r\nHost: h\r\n\r\n";
    let answer = ask(&server(), smuggled);
    assert_eq!(statuses(&answer), ["400"], "{answer}");
    assert!(answer.contains("Connection: close\r\n"));
    assert!(answer.contains("X-Evil: a  b: c\r\n"), "a field's value stays on its line: {answer}");
    let long = format!("POST /1 HTTP/1.1\r\nHost: h\r\nContent-Length: 2000000\r\n\r\n{}", "x".repeat(2_000_000));
    let answer = ask(&server(), &long);
    assert_eq!(statuses(&answer), ["413"], "it can be read although more was sent: {answer}");
}

#[test]
fn a_body_is_asked_for_only_when_it_is_wanted() {
    let server = server();
    let head = |path| {
        format!(
            "POST {path} HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\nExpect: 100-Continue\r\nConnection: close\r\n\r\n"
        )
    };
    let mut stream = connect(&server, &head("/1"));
    let mut go_on = [0; 25];
    stream.read_exact(&mut go_on).unwrap();
    assert_eq!(&go_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(b"hi").unwrap();
    let answer = rest(stream);
    assert!(answer.ends_with("POST /1 hi"), "{answer}");
    assert_eq!(statuses(&ask(&server, &head("/admit"))), ["403"]);
    let other = "GET / HTTP/1.1\r\nHost: h\r\nExpect: 200-ok\r\n\r\n";
    assert_eq!(statuses(&ask(&server, other)), ["417"]);
    let refused = "GET /admit HTTP/1.1\r\nHost: h\r\n\r\nGET /2 HTTP/1.0\r\nHost: h\r\n\r\n";
    assert_eq!(statuses(&ask(&server, refused)), ["403", "200"], "without a body the connection goes on");
}

fn wait(until: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !until() {
        assert!(Instant::now() < deadline, "it never comes to that");
        thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn one_connection_too_many_is_shown_so_and_its_slot_comes_back() {
    let server = server();
    let head = "HEAD / HTTP/1.1\r\nHost: h\r\n\r\n";
    let mut idle: Vec<_> = (0..MAX_CONNECTIONS).map(|_| connect(&server, head)).collect();
    // A connection that has received a response holds a slot.
    idle.iter_mut().for_each(|stream| stream.read_exact(&mut [0; 12]).unwrap());
    assert_eq!(server.slots.taken(), MAX_CONNECTIONS);
    // A further connection evicts an idle one. On a busy machine, that need not be the first one that was served.
    assert_eq!(statuses(&ask(&server, "GET / HTTP/1.0\r\nHost: h\r\n\r\n")), ["200"]);
    let ended = |stream: &mut TcpStream| {
        stream.set_read_timeout(Some(Duration::from_millis(1))).unwrap();
        stream.read_to_end(&mut Vec::new()).is_ok()
    };
    let open = idle.len();
    idle.retain_mut(|stream| !ended(stream));
    assert_eq!(idle.len(), open - 1);
    wait(|| server.slots.taken() == MAX_CONNECTIONS - 1);
    // A connection in the middle of a request is not evicted.
    idle.push(TcpStream::connect(server.address).unwrap());
    for stream in &mut idle {
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        let head = b"POST /1 HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n";
        stream.write_all(head).unwrap();
        read_until(stream, "100 Continue\r\n\r\n");
    }
    let answer = ask(&server, "");
    assert_eq!(statuses(&answer), ["503"], "{answer}");
    assert!(answer.contains("Retry-After: 1\r\n"));
    drop(idle);
    wait(|| server.slots.taken() == 0);
    assert_eq!(statuses(&ask(&server, "GET / HTTP/1.0\r\nHost: h\r\n\r\n")), ["200"]);
}

/// A connection with a streamed response is not idle, so it is never evicted.
#[test]
fn a_stream_keeps_its_slot_in_a_crowd_of_idle_connections() {
    let server = server();
    let mut page = connect(&server, "GET /stream HTTP/1.1\r\nHost: h\r\n\r\n");
    wait(|| server.slots.taken() == 1);
    read_until(&mut page, "\r\n\r\nbegun ");
    let _idle: Vec<_> = (0..MAX_CONNECTIONS + 10).map(|_| TcpStream::connect(server.address).unwrap()).collect();
    wait(|| server.slots.taken() == MAX_CONNECTIONS);
    assert_eq!(statuses(&ask(&server, "GET /end HTTP/1.0\r\nHost: h\r\n\r\n")), ["200"]);
    assert_eq!(rest(page), "ended");
}

/// Opens one connection per request, like `ab` or a student's web page, with more clients than there are slots.
#[test]
fn a_connection_for_each_request_is_never_turned_away() {
    const CLIENTS: usize = MAX_CONNECTIONS + 40;
    let server = server();
    thread::scope(|threads| {
        for _ in 0..CLIENTS {
            threads.spawn(|| {
                for _ in 0..5 {
                    assert_eq!(statuses(&ask(&server, "GET /1 HTTP/1.0\r\n\r\n")), ["200"]);
                }
            });
        }
    });
}

#[test]
fn an_old_client_may_keep_its_connection_if_it_asks_for_it() {
    let once = ask(&server(), "GET /1 HTTP/1.0\r\n\r\nGET /2 HTTP/1.0\r\n\r\n");
    assert_eq!((statuses(&once), once.contains("Connection: close")), (vec!["200"], true), "{once}");
    let kept = "GET /1 HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n";
    let answer = ask(&server(), &format!("{kept}{kept}GET /3 HTTP/1.0\r\n\r\n"));
    assert_eq!(statuses(&answer), ["200", "200", "200"], "{answer}");
    assert_eq!(answer.matches("Connection: keep-alive\r\n").count(), 2, "{answer}");
    assert_eq!(statuses(&ask(&server(), "GET /1 HTTP/1.1\r\n\r\n")), ["400"], "HTTP/1.1 has a Host");
}

/// One deadline covers the whole head, so a client cannot extend it by trickling bytes.
#[test]
fn what_comes_too_late_is_refused_even_if_something_comes() {
    let mut input = RequestReader::new(Bytes { rest: b"GET", piece: 1 }, Vec::new());
    let passed = Instant::now() - Duration::from_secs(1);
    assert!(matches!(input.more(passed, "late"), Err(End::Refused(HttpError { status: 408, .. }))));
    assert!(input.more(Instant::now() + Duration::from_secs(1), "late").is_ok());
}
