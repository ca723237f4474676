//! Serves the Python client of the lab assignment. It calls two methods over XML-RPC, which is XML in HTTP requests.
//!
//! `leader_receive_log` appends a string to the replicated log, like an `append` request. `is_leader` is handled like
//! `status`. If the connection closes without a response, Python resends the call, which could append the string twice.
//! Every call that reaches the raft loop therefore gets a response.
//!
//! A leader returns `False` once no majority has replied to it for the shortest election timeout, by default 6 s. From
//! then on, it rejects each call without appending the string, until a majority replies again. Otherwise a call waits
//! up to 60 s for its commit. Heartbeats are 2 s apart, so followers that stall for 4 s can already cause a `False`.

use super::inbound::{Connection, ReplyChannel};
use crate::http::xml_rpc::{MethodCall, MethodResponse, Value};
use crate::http::{Head, HttpError, Response, Service, cross_site, server};
use crate::node::limits::XML_RPC_UNCOUNTED_BYTES;
use crate::node::replies::reply::Reply;
use crate::requests::WaitLimit;
use crate::settings::cluster::Cluster;
use crate::text::quote_excerpt;
use crate::types::{MAX_TEXT_BYTES, Role};
use crate::wire::client::{Answer, Request};
use crate::wire::lines::Budget;
use crate::wire::slots::Slot;

/// The response to a request that is not an XML-RPC call, such as one from a browser, or one meant for the HTTP API.
const HELP: &str = "this port serves no web page, only the XML-RPC calls is_leader and leader_receive_log, which need \
                    the header Content-Type: text/xml; help: for the page and the HTTP API, use the address that \
                    `docker compose up`, `client cluster` or `client web` prints";

/// Serves an HTTP connection. `prefix` holds the bytes already read from it, and `slot` is its place among the limited
/// number of client connections.
pub fn serve(conn: &Connection, prefix: Vec<u8>, slot: &Slot) {
    // `serve_connection` serves requests until the connection closes. Ignore its error: after a connection failure, the
    // client cannot get a response.
    let _ = server::serve_connection(&conn.stream, prefix, &XmlRpcService { conn }, slot);
}

struct XmlRpcService<'a> {
    conn: &'a Connection,
}

/// Memory reserved for the body of a long call, released on drop.
struct MemoryReservation<'a> {
    budget: &'a Budget,
    bytes: usize,
}

impl Drop for MemoryReservation<'_> {
    fn drop(&mut self) {
        self.budget.give_back(self.bytes);
    }
}

// For each request, the HTTP server calls `admit`, reads the body, and passes the result of `admit` to `answer`.
impl<'a> Service for XmlRpcService<'a> {
    type Reservation = MemoryReservation<'a>;

    /// Checks the request headers, and reserves memory for the body before it is read.
    fn admit(&self, head: &Head) -> Result<MemoryReservation<'a>, Response> {
        // Reject cross-site requests from browsers, based on the Host and Origin headers.
        let hosts = host_names(&self.conn.node.cluster);
        cross_site::check(head, &hosts, "use a node's name or IP address")
            .map_err(|error| self.error_response(&error))?;

        if head.method != "POST" {
            let error = HttpError { status: 405, message: HELP.to_string() };
            return Err(self.error_response(&error).with("Allow", "POST"));
        }
        if let Err(error) = cross_site::check_content_type(head, "text/xml") {
            // The error's own text only says to change the header, which would not turn a JSON body into a call.
            return Err(self.error_response(&HttpError { status: error.status, message: HELP.to_string() }));
        }

        // All clients share one memory budget. The first bytes of each body do not count against it.
        let budget = &self.conn.budgets.line_memory;
        let bytes = head.max_body_len().saturating_sub(XML_RPC_UNCOUNTED_BYTES);
        let is_reserved = budget.take(bytes);
        if !is_reserved {
            let message = "too many long requests at the same time; try again later".to_string();
            return Err(self.error_response(&HttpError { status: 503, message }));
        }
        Ok(MemoryReservation { budget, bytes })
    }

    /// Executes the XML-RPC call in `body`.
    fn answer(&self, _: &Head, body: Vec<u8>, reservation: MemoryReservation<'a>) -> Response {
        self.conn.node.pause_gate.wait_if_paused();
        let request = MethodCall::read(&body).and_then(to_request);

        // Release the memory before the wait for the raft loop.
        drop(body);
        drop(reservation);

        let response = match request {
            Ok(request) => {
                let result = self.call(request);
                MethodResponse::Value(Value::Bool(result))
            }
            Err(reason) => {
                self.conn.log_invalid_request(&reason);
                MethodResponse::Fault(reason)
            }
        };
        Response::new(200, response.encode()).with("Content-Type", "text/xml")
    }

    /// Logs an invalid request, and builds its error response.
    fn error_response(&self, error: &HttpError) -> Response {
        self.conn.node.pause_gate.wait_if_paused();
        self.conn.log_invalid_request(&error.message);

        let body = format!("{}\n", error.message);
        Response::new(error.status, body).with("Content-Type", "text/plain; charset=utf-8")
    }
}

impl XmlRpcService<'_> {
    /// Sends a request to the raft loop. Returns whether this node is the leader (for a status request), or whether the
    /// string was committed (for an append).
    fn call(&self, request: Request) -> bool {
        // This client blocks until the node answers.
        let reply = self.conn.call(request, WaitLimit::WhileMajorityAnswers, &ReplyChannel::new());

        match reply {
            Ok(Reply::Answer(Answer::Status(status))) => status.role == Role::Leader,
            Ok(Reply::Answer(Answer::Appended(_))) => true,
            _ => false,
        }
    }
}

/// Returns the members' addresses without their ports.
fn host_names(cluster: &Cluster) -> Vec<&str> {
    let hosts_and_ports = cluster.members().filter_map(|(_, address)| address.rsplit_once(':'));
    hosts_and_ports.map(|(host, _port)| host).collect()
}

/// Converts an XML-RPC call to the equivalent request of the line protocol.
fn to_request(call: MethodCall) -> Result<Request, String> {
    match call.method.as_str() {
        "is_leader" if call.params.is_empty() => Ok(Request::Status),
        "is_leader" => Err(format!("is_leader takes no parameters, got {}", call.params.len())),
        "leader_receive_log" => to_append_request(&call.params),
        method => Err(format!("unknown method {}: expected is_leader or leader_receive_log", quote_excerpt(method))),
    }
}

/// Converts the parameters of `leader_receive_log`.
fn to_append_request(params: &[Value]) -> Result<Request, String> {
    let [Value::Text(text)] = params else {
        let got = match params.len() {
            1 => "another type".to_string(),
            count => format!("{count} parameters"),
        };
        return Err(format!("leader_receive_log takes one string: expected <string>, got {got}"));
    };

    if text.len() > MAX_TEXT_BYTES {
        return Err(format!("expected a string of at most {MAX_TEXT_BYTES} bytes, got {}", text.len()));
    }
    // Without a session, the node cannot recognize a repeated call.
    Ok(Request::Append { session: None, text: text.as_str().into() })
}
