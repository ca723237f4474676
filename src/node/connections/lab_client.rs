//! Serves the two XML-RPC methods used by the assignment's Python client.
//!
//! `leader_receive_log` is handled like an `append` request, and `is_leader` like `status`. If the connection closes
//! without a response, Python resends the call, which could append the string twice. Every call that reaches the raft
//! loop therefore gets a response.

use super::inbound::{Connection, ReplyChannel};
use crate::http::xml_rpc::{self, MethodCall, Value};
use crate::http::{Head, HttpError, Response, Service, caller, server};
use crate::node::limits::XML_RPC_UNCOUNTED_BYTES;
use crate::node::replies::reply::Reply;
use crate::text::shorten;
use crate::types::{MAX_TEXT_BYTES, Role};
use crate::wire::client::{Answer, Request};
use crate::wire::lines::Budget;
use crate::wire::slots::Slot;

/// The response to opening the port in a browser.
const HELP: &str = "this port serves no web page, only the XML-RPC calls is_leader and leader_receive_log; help: open the address that \
 `docker compose up` or `client cluster` prints";

/// Serves an HTTP connection. `prefix` holds the bytes already read from it, and `slot` is its place among the limited
/// number of client connections.
pub fn serve(conn: &Connection, prefix: Vec<u8>, slot: &Slot) {
    // `talk` serves requests until the connection closes. Ignore its error: after a connection failure, the client
    // cannot get a response.
    let _ = server::talk(&conn.stream, prefix, &LabClient(conn), slot);
}

struct LabClient<'a>(&'a Connection);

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

impl<'a> Service for LabClient<'a> {
    type Admitted = MemoryReservation<'a>;

    /// Checks the request headers, and reserves memory for the body before it is read.
    fn admit(&self, head: &Head) -> Result<MemoryReservation<'a>, Response> {
        let refuse = |error| self.refuse(&error);
        let hosts = self.0.node.cluster.members().filter_map(|(_, address)| Some(address.rsplit_once(':')?.0));
        // Reject cross-site requests from browsers, based on the Host and Origin headers.
        caller::check(head, &hosts.collect::<Vec<_>>(), "use a node's name or IP address").map_err(refuse)?;
        if head.method != "POST" {
            return Err(refuse(HttpError { status: 405, why: HELP.to_string() }).with("Allow", "POST"));
        }
        caller::check_content_type(head, "text/xml").map_err(refuse)?;
        let (budget, bytes) =
            (&*self.0.budgets.line_memory, head.max_body_len().saturating_sub(XML_RPC_UNCOUNTED_BYTES));
        if !budget.take(bytes) {
            let reason = "too many long requests at the same time; try again later";
            return Err(refuse(HttpError { status: 503, why: reason.to_string() }));
        }
        Ok(MemoryReservation { budget, bytes })
    }

    /// Executes the XML-RPC call in `body`.
    fn answer(&self, _: &Head, body: Vec<u8>, reservation: MemoryReservation<'a>) -> Response {
        self.0.node.pause_gate.wait_if_paused();
        let request = MethodCall::read(&body).and_then(to_request);
        drop((body, reservation));
        let response = match request {
            Ok(request) => xml_rpc::MethodResponse::Value(Value::Bool(self.call(request))),
            Err(reason) => {
                self.0.log_invalid_request(&reason);
                xml_rpc::MethodResponse::Fault(reason)
            }
        };
        Response::new(200, response.encode()).with("Content-Type", "text/xml")
    }

    fn refuse(&self, error: &HttpError) -> Response {
        self.0.node.pause_gate.wait_if_paused();
        self.0.log_invalid_request(&error.why);
        Response::new(error.status, format!("{}\n", error.why)).with("Content-Type", "text/plain; charset=utf-8")
    }
}

impl LabClient<'_> {
    /// Sends a request to the raft loop. Returns whether this node is the leader (for a status request), or whether the
    /// string was committed (for an append).
    fn call(&self, request: Request) -> bool {
        match self.0.call(request, &ReplyChannel::new()) {
            Ok(Reply::Answer(Answer::Status(status))) => status.role == Role::Leader,
            reply => matches!(reply, Ok(Reply::Answer(Answer::Appended(_)))),
        }
    }
}

/// Converts an XML-RPC call to the equivalent request of the line protocol.
fn to_request(call: MethodCall) -> Result<Request, String> {
    match (&*call.method, &*call.params) {
        ("is_leader", []) => Ok(Request::Status),
        ("is_leader", params) => Err(format!("is_leader takes no parameters, got {}", params.len())),
        ("leader_receive_log", [Value::Text(text)]) if text.len() > MAX_TEXT_BYTES => {
            Err(format!("expected a string of at most {MAX_TEXT_BYTES} bytes, got {}", text.len()))
        }
        ("leader_receive_log", [Value::Text(text)]) => {
            Ok(Request::Append { session: None, text: text.as_str().into() })
        }
        ("leader_receive_log", params) => {
            let got =
                if params.len() == 1 { "another type".to_string() } else { format!("{} parameters", params.len()) };
            Err(format!("leader_receive_log takes one string: expected <string>, got {got}"))
        }
        (method, _) => Err(format!("unknown method {}: expected is_leader or leader_receive_log", shorten(method))),
    }
}
