//! Tests the XML-RPC interface that the university course's Python client uses. Some tests replay requests recorded
//! from Python's `xmlrpc.client`, and some run Python itself. One sends invalid requests, including cross-site requests
//! from a browser.

use std::assert_matches;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::process::Stdio;

use raft_lab::http::xml_rpc::{MethodCall, MethodResponse, Value};

use crate::common::prerequisites::{PYTHON, require_program};
use crate::common::{Connection, SLOW_TIMERS, SLOW_TIMERS_WITH_PRE_VOTE, TestCluster, clean_command};

// The `*_CALL` constants are the exact requests that Python 3.11 sends to `http://127.0.0.1:1234`.
const IS_LEADER_CALL: &str = "\
    POST /RPC2 HTTP/1.1\r\nHost: 127.0.0.1:1234\r\nAccept-Encoding: gzip\r\nContent-Type: text/xml\r\n\
    User-Agent: Python-xmlrpc/3.11\r\nContent-Length: 103\r\n\r\n\
    <?xml version='1.0'?>\n<methodCall>\n<methodName>is_leader</methodName>\n<params>\n</params>\n\
    </methodCall>\n";
pub const SET_5_CALL: &str = "\
    POST /RPC2 HTTP/1.1\r\nHost: 127.0.0.1:1234\r\nAccept-Encoding: gzip\r\nContent-Type: text/xml\r\n\
    User-Agent: Python-xmlrpc/3.11\r\nContent-Length: 167\r\n\r\n\
    <?xml version='1.0'?>\n<methodCall>\n<methodName>leader_receive_log</methodName>\n<params>\n<param>\n\
    <value><string>SET 5</string></value>\n</param>\n</params>\n</methodCall>\n";
const SPECIAL_CHARS_CALL: &str = "\
    POST /RPC2 HTTP/1.1\r\nHost: 127.0.0.1:1234\r\nAccept-Encoding: gzip\r\nContent-Type: text/xml\r\n\
    User-Agent: Python-xmlrpc/3.11\r\nContent-Length: 198\r\n\r\n\
    <?xml version='1.0'?>\n<methodCall>\n<methodName>leader_receive_log</methodName>\n<params>\n<param>\n\
    <value><string>a &lt; b &amp; \"c\"\r\n\t\u{e9}\u{1f42d} ]]&gt; \u{1}</string></value>\n</param>\n</params>\n\
    </methodCall>\n";

/// Reads an HTTP response, and summarises it as "STATUS RESULT". RESULT is the XML-RPC boolean, the fault message or
/// the raw body. For example, "200 1" means that the call returned true.
pub fn read_rpc_response(connection: &mut Connection) -> String {
    let (mut status, mut length) = (String::new(), 0);
    loop {
        let line = connection.read_line().unwrap_or_else(|error| panic!("{error} after {status:?}"));
        match line.trim_end().split_once(' ') {
            Some(("HTTP/1.1", rest)) => status = rest.split(' ').next().unwrap_or_default().to_string(),
            Some(("Content-Length:", bytes)) => length = bytes.parse().unwrap_or_else(|_| panic!("{line}")),
            Some(_) => {}
            None => break,
        }
    }
    let mut body = vec![0; length];
    connection.reader.read_exact(&mut body).unwrap_or_else(|error| panic!("{error} after {status:?}"));
    let body = String::from_utf8(body).unwrap_or_default();
    let tag_content = |tag: &str| Some(body.split_once(&format!("<{tag}>"))?.1.split_once(&format!("</{tag}>"))?.0);
    let value =
        tag_content("boolean").map(str::to_string).or(tag_content("string").map(|message| format!("fault: {message}")));
    format!("{status} {}", value.unwrap_or(body))
}

/// Sends a request on a new connection, and returns the response in the format of [`read_rpc_response`].
fn send_request(cluster: &TestCluster, node: usize, request: &str) -> String {
    let mut connection = cluster.connect_or_fail(node);
    connection.send_bytes(request.as_bytes()).unwrap_or_else(|error| cluster.fail(&error.to_string()));
    read_rpc_response(&mut connection)
}

fn http_post(headers: &str, body: &str) -> String {
    format!("POST /RPC2 HTTP/1.1\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

fn call_xml(method: &str, parameters: &str) -> String {
    format!("<methodCall><methodName>{method}</methodName><params>{parameters}</params></methodCall>")
}

fn append_call_xml(text: &str) -> String {
    call_xml("leader_receive_log", &format!("<param><value>{text}</value></param>"))
}

/// Waits until all nodes have the same log, and returns its strings without their entry ids.
fn wait_for_log_strings(cluster: &TestCluster) -> Vec<String> {
    let lines = cluster.wait_for_equal_logs();
    lines.iter().filter_map(|line| Some(line.split_once(' ')?.1.to_string())).collect()
}

#[test]
fn xml_rpc_calls_return_true_only_on_leader() {
    let cluster = TestCluster::start_with_fixed_leader(3, &[]);
    let leader = cluster.wait_for_leader();
    for node in 1..=3 {
        let expected = if node == leader { "200 1" } else { "200 0" };
        // Use one connection for all calls, as Python does.
        let mut connection = cluster.connect_or_fail(node);
        for call in [IS_LEADER_CALL, SET_5_CALL, SPECIAL_CHARS_CALL, IS_LEADER_CALL] {
            let (head, body) = call.split_once("\r\n\r\n").unwrap_or_default();
            let sent = connection.send_bytes(format!("{head}\r\n\r\n").as_bytes());
            let sent = sent.and_then(|()| connection.send_bytes(body.as_bytes()));
            assert!(sent.is_ok(), "{sent:?}");
            assert_eq!(read_rpc_response(&mut connection), expected, "node {node}: {call}");
        }
        if node != leader {
            cluster.wait_for_log_lines(node, &format!("CLIENT     append \"SET 5\" redirected to node_{leader}"), 1);
        }
    }
    let as_http_1_0 = |call: &str| call.replace("HTTP/1.1\r\nHost: 127.0.0.1:1234", "HTTP/1.0");
    let mut connection = cluster.connect_or_fail(leader);
    assert!(connection.send_bytes(as_http_1_0(SET_5_CALL).as_bytes()).is_ok());
    assert_eq!(read_rpc_response(&mut connection), "200 1");
    assert_eq!(connection.read_line().ok().as_deref(), Some(""), "the node must close an HTTP/1.0 connection");
    let special_string = r#""a < b & \"c\"\r\n\té🐭 ]]> \u{1}""#;
    assert_eq!(wait_for_log_strings(&cluster), [r#""SET 5""#, special_string, r#""SET 5""#]);
    cluster.assert_no_violations();
}

#[test]
fn xml_rpc_append_returns_false_when_the_leader_steps_down() {
    let mut cluster = TestCluster::start_with(3, &SLOW_TIMERS_WITH_PRE_VOTE);
    let leader = cluster.wait_for_leader();
    (1..=3).filter(|node| *node != leader).for_each(|node| cluster.kill(node));
    assert_eq!(send_request(&cluster, leader, SET_5_CALL), "200 0");

    cluster.wait_for_log_lines(leader, "leader -> follower: no majority has answered", 1);
    assert_eq!(send_request(&cluster, leader, IS_LEADER_CALL), "200 0");
    assert_eq!(send_request(&cluster, leader, SET_5_CALL), "200 0");
    cluster.wait_for_log_lines(leader, "CLIENT     append \"SET 5\" refused: no leader is known", 1);
}

/// `tests/simulation/wait_limit_tests.rs` checks the timing, and slow disks and links.
#[test]
fn xml_rpc_append_returns_false_on_a_leader_without_majority() {
    let mut cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    let leader = cluster.wait_for_leader();
    let followers = cluster.other_nodes(leader);
    followers.iter().for_each(|node| cluster.kill(*node));

    // A request of the line protocol keeps waiting.
    let mut patient_client = cluster.connect_or_fail(leader);
    patient_client.send("append \"geduldig\"\n").unwrap();
    cluster.wait_for_log_lines(leader, "\"geduldig\" from client", 1);

    assert_eq!(send_request(&cluster, leader, SET_5_CALL), "200 0");
    assert_eq!(send_request(&cluster, leader, SPECIAL_CHARS_CALL), "200 0");
    cluster.wait_for_log_lines(leader, ": no majority has answered for ", 2);
    assert!(cluster.log_lines_with(leader, "APPEND").iter().all(|line| !line.contains("a < b")));
    assert_eq!(send_request(&cluster, leader, IS_LEADER_CALL), "200 1");

    cluster.start_node(followers[0]);
    assert!(patient_client.read_line().unwrap().starts_with("ok "));
    assert_eq!(send_request(&cluster, leader, SET_5_CALL), "200 1");
}

#[test]
fn invalid_xml_rpc_requests_are_rejected_without_effect() {
    let cluster = TestCluster::start_with(1, &SLOW_TIMERS);
    cluster.wait_for_leader();
    let xml_headers = "Host: localhost\r\nContent-Type: text/xml";
    let call_with_length = |bytes: usize| append_call_xml(&"x".repeat(bytes));
    // Values may be nested up to 16 levels deep. Parsing 16 levels must not overflow the small stack of a connection
    // thread.
    let (opening_tags, closing_tags) = ("<struct><member><name/><value>", "</value></member></struct>");
    let call_with_depth = |depth: usize| append_call_xml(&(opening_tags.repeat(depth) + &closing_tags.repeat(depth)));
    for (request, expected) in [
        (
            http_post(xml_headers, &call_xml("heartbeat", "<param><value><int>5</int></value></param>")),
            "200 fault: unknown method",
        ),
        (http_post(xml_headers, &call_xml("leader_receive_log", "")), "200 fault: leader_receive_log takes one string"),
        (
            http_post(xml_headers, &call_xml("is_leader", "<param><value>x</value></param>")),
            "200 fault: is_leader takes no parameters",
        ),
        (http_post(xml_headers, &append_call_xml("<i4>5</i4>")), "200 fault: leader_receive_log takes one string"),
        (http_post(xml_headers, &call_with_depth(16)), "200 fault: leader_receive_log takes one string"),
        (http_post(xml_headers, &call_with_depth(17)), "200 fault: expected at most 16 nested arrays and structs"),
        (http_post(xml_headers, append_call_xml("cut").trim_end_matches("</methodCall>")), "200 fault: "),
        (http_post(xml_headers, "append \"x\"\n"), "200 fault: expected &lt;methodCall&gt;"),
        (http_post(xml_headers, &call_with_length(65_537)), "200 fault: expected a string of at most 65536 bytes"),
        (http_post(xml_headers, &call_with_length(1024 * 1024)), "413 "),
        (
            http_post("Host: localhost\r\nContent-Type: application/json", r#"{"type": "PUT", "value": ["Käse"]}"#),
            "415 this port serves no web page, only the XML-RPC calls is_leader and leader_receive_log, which need \
             the header Content-Type: text/xml; help: for the page and the HTTP API, use the address",
        ),
        // A malicious web page could make a browser send the following requests: cross-origin posts, a request after
        // DNS rebinding, and a CORS preflight.
        (
            http_post("Host: localhost\r\nContent-Type: text/plain", &append_call_xml("x")),
            "415 this port serves no web page, only",
        ),
        (http_post("Host: localhost", &append_call_xml("x")), "415 "),
        (
            http_post(&xml_headers.replace("localhost", "evil.example"), &append_call_xml("x")),
            "421 unknown host name \"evil.example\"",
        ),
        (http_post(&format!("{xml_headers}\r\nOrigin: http://evil.example"), &append_call_xml("x")), "403 "),
        ("OPTIONS /RPC2 HTTP/1.1\r\nHost: localhost\r\n\r\n".to_string(), "405 "),
        ("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n".to_string(), "405 this port serves no web page, only"),
        ("GET / HTTP/1.1\r\n\r\n".to_string(), "400 "),
    ] {
        let response = send_request(&cluster, 1, &request);
        assert!(response.starts_with(expected), "{}: {response}", &request[..request.len().min(300)]);
    }
    // Send a call without its last byte, and then close the write half of the connection.
    let mut connection = cluster.connect_or_fail(1);
    let sent = connection.send_bytes(&SET_5_CALL.as_bytes()[..SET_5_CALL.len() - 1]);
    assert!(sent.and_then(|()| connection.stream().shutdown(Shutdown::Write)).is_ok());
    assert_eq!(connection.read_line().ok().as_deref(), Some(""), "a truncated call must get no response");
    assert!(wait_for_log_strings(&cluster).is_empty());
    cluster.wait_for_log_lines(1, "sent an invalid request: unknown method \"heartbeat\"", 1);
    assert_eq!(send_request(&cluster, 1, &http_post(xml_headers, &call_with_length(65_536))), "200 1");
    // The longest allowed string must be accepted even if every character is escaped.
    assert_eq!(send_request(&cluster, 1, &http_post(xml_headers, &append_call_xml(&"&lt;".repeat(65_536)))), "200 1");
    assert_eq!(wait_for_log_strings(&cluster).len(), 2);
}

/// Like the course's client, the script calls `is_leader` on each node. It then sends strings to each node, and only
/// the leader may accept them.
#[test]
#[ignore = "needs python3"]
fn python_client_finds_leader_and_appends() {
    const SCRIPT: &str = r#"
import sys
from xmlrpc.client import Fault, ServerProxy
sent = ["SET 5", "", "a < b & 'c' > \"d\"\n\r\n\t", "m\u00f6use \U0001f42d ]]>", "&amp;" * 13000]
leaders = 0
for port in sys.argv[1:]:
    with ServerProxy(f"http://127.0.0.1:{port}") as node:
        leads = node.is_leader()
        leaders += leads
        assert all(node.leader_receive_log(text) is leads for text in sent)
        for wrong in (lambda: node.heartbeat(3, ["x"], {"a": 1.5}), lambda: node.leader_receive_log(5)):
            try:
                wrong()
                raise SystemExit("no fault")
            except Fault as fault:
                assert "expected" in fault.faultString, fault
assert leaders == 1, leaders
print("all as it should be")
"#;
    require_program(PYTHON);
    let cluster = TestCluster::start_with(3, &SLOW_TIMERS);
    cluster.wait_for_leader();
    let ports = (1..=3).map(|node| cluster.address(node).port().to_string());
    let output = clean_command(PYTHON).args(["-c", SCRIPT]).args(ports).output();
    let output = output.unwrap_or_else(|error| panic!("python3: {error}"));
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert_eq!(
        stdout.lines().collect::<Vec<_>>(),
        ["all as it should be"],
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let strings = wait_for_log_strings(&cluster);
    let expected = [r#""SET 5""#, r#""""#, r#""a < b & 'c' > \"d\"\n\r\n\t""#, r#""möuse 🐭 ]]>""#];
    assert_eq!(strings[..4], expected);
    assert_eq!((strings.len(), strings[4].len()), (5, 65_002));
}

/// Checks that our XML-RPC codec agrees with Python's. For each call that we encode, the script prints the call's text
/// form, a re-encoded call with only the first parameter, and one response per parameter. The output ends with a fault
/// response. NUL bytes separate the parts.
#[test]
#[ignore = "needs python3"]
fn xml_rpc_values_round_trip_through_python() {
    const ECHO_SCRIPT: &str = r#"
import sys
from xmlrpc.client import Fault, dumps, loads
for call in sys.stdin.buffer.read().split(b"\0"):
    params, method = loads(call)
    shown = method + "(" + ", ".join(map(repr, params)) + ")"
    answers = [dumps((value,), methodresponse=True, allow_none=True) for value in params if value != 1 << 40]
    sys.stdout.buffer.write("\0".join([shown, dumps(params[:1], method, allow_none=True), *answers, ""]).encode())
sys.stdout.buffer.write(dumps(Fault(1, "a < b")).encode())
"#;
    require_program(PYTHON);
    let text = |text: &str| Value::Text(text.to_string());
    let texts =
        ["", "SET 5", " a < b && c > d ]]> &amp; ", "\r\n\t\r", "it's", "\"it's\" \\", "é🐭\u{7f}\u{85}\u{a0}\u{202e}"];
    let doubles = [0.0, -1.5, 0.1, 1e15, 1e16, 1.25e300, 0.0001, 0.00001, f64::INFINITY];
    let mut params = vec![Value::Nil, Value::Bool(true), Value::Bool(false), Value::Int(i32::MIN.into())];
    params.extend(texts.map(text));
    params.extend(doubles.map(Value::Double));
    params.extend([Value::List(vec![]), Value::Struct(vec![])]);
    let members = texts.map(|name| (name.to_string(), Value::List(params.clone())));
    params.push(Value::Struct(members.into()));
    params.push(Value::Int(1 << 40));
    let call = MethodCall { method: "request_vote".to_string(), params };
    let control_chars_call =
        MethodCall { method: "f".to_string(), params: vec![text("\0\u{1}\u{b}\u{1f}\u{fffe}\u{ffff}")] };

    let mut python = clean_command(PYTHON);
    let python = python.args(["-c", ECHO_SCRIPT]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut python = python.unwrap_or_else(|error| panic!("python3: {error}"));
    let sent = python
        .stdin
        .take()
        .map(|mut stdin| stdin.write_all((call.encode() + "\0" + &control_chars_call.encode()).as_bytes()));
    assert_matches!(sent, Some(Ok(())));
    let output = python.wait_with_output().unwrap_or_else(|error| panic!("python3: {error}"));
    let stdout = String::from_utf8_lossy(&output.stdout);
    let mut parts = stdout.split('\0');
    let mut next_part = || parts.next().unwrap_or_default();
    assert_eq!(next_part(), call.to_string());
    assert_eq!(MethodCall::read(next_part().as_bytes()), Ok(MethodCall { params: vec![Value::Nil], ..call.clone() }));
    // Skip the last parameter. Python cannot encode an integer of more than 32 bits, so it prints no response for it.
    for value in &call.params[..call.params.len() - 1] {
        assert_eq!(MethodResponse::read(next_part().as_bytes()), Ok(MethodResponse::Value(value.clone())));
    }
    // Our encoder must replace the six characters that XML forbids with U+FFFD. Otherwise Python would reject the whole
    // message.
    assert_eq!(next_part(), format!("f('{}')", "\u{fffd}".repeat(6)));
    // Skip the re-encoded call and the response for `control_chars_call`.
    assert_eq!((next_part().is_empty(), next_part().is_empty()), (false, false));
    assert_eq!(MethodResponse::read(next_part().as_bytes()), Ok(MethodResponse::Fault("a < b".to_string())));
}
