//! Serves the two XML-RPC methods used by the lab's Python client.
//!
//! `leader_receive_log` is handled like an `append` request, and `is_leader` like `status`. Python resends a call if
//! the connection closes without a response, so every call that reaches the raft loop gets one.

use super::caller::{Caller, Replies};
use crate::http::xml_rpc::{self, MethodCall, Value};
use crate::http::{Head, HttpError, Response, Service, caller, server};
use crate::node::answers::reply::Reply;
use crate::node::limits::SHORT_CALL;
use crate::text::shorten;
use crate::types::{MAX_TEXT_BYTES, Role};
use crate::wire::client::{Answer, Request};
use crate::wire::lines::Budget;
use crate::wire::slots::Slot;

/// The response to opening the port in a browser.
const HELP: &str = "this port serves no web page, only the XML-RPC calls is_leader and leader_receive_log; help: open the address that \
 `docker compose up` or `client cluster` prints";

/// Serves an HTTP connection. `prefix` holds the bytes already read from it.
pub fn serve(caller: &Caller, begun: Vec<u8>, slot: &Slot) {
    // An error means that the client has disconnected.
    let _ = server::talk(&caller.stream, begun, &LabClient(caller), slot);
}

struct LabClient<'a>(&'a Caller);

/// Memory reserved for the body of a long call, released on drop.
struct CallMemory<'a> {
    lines: &'a Budget,
    bytes: usize,
}

impl Drop for CallMemory<'_> {
    fn drop(&mut self) {
        self.lines.give_back(self.bytes);
    }
}

impl<'a> Service for LabClient<'a> {
    type Admitted = CallMemory<'a>;

    fn admit(&self, head: &Head) -> Result<CallMemory<'a>, Response> {
        let refuse = |refusal| self.refuse(&refusal);
        let members = self.0.node.cluster.members().filter_map(|(_, address)| Some(address.rsplit_once(':')?.0));
        caller::check(head, &members.collect::<Vec<_>>(), "use a node's name or IP address").map_err(refuse)?;
        if head.method != "POST" {
            return Err(refuse(HttpError { status: 405, why: HELP.to_string() }).with("Allow", "POST"));
        }
        caller::check_content_type(head, "text/xml").map_err(refuse)?;
        let (lines, bytes) = (&*self.0.crowd.lines, head.longest_body().saturating_sub(SHORT_CALL));
        if !lines.take(bytes) {
            let why = "too many long requests at the same time; try again later";
            return Err(refuse(HttpError { status: 503, why: why.to_string() }));
        }
        Ok(CallMemory { lines, bytes })
    }

    fn answer(&self, _: &Head, body: Vec<u8>, room: CallMemory<'a>) -> Response {
        self.0.node.gate.pass();
        let request = MethodCall::read(&body).and_then(request);
        drop((body, room));
        let answer = match request {
            Ok(request) => xml_rpc::MethodResponse::Value(Value::Bool(self.ask(request))),
            Err(why) => {
                self.note(&why);
                xml_rpc::MethodResponse::Fault(why)
            }
        };
        Response::new(200, answer.encode()).with("Content-Type", "text/xml")
    }

    fn refuse(&self, refusal: &HttpError) -> Response {
        self.0.node.gate.pass();
        self.note(&refusal.why);
        Response::new(refusal.status, format!("{}\n", refusal.why)).with("Content-Type", "text/plain; charset=utf-8")
    }
}

impl LabClient<'_> {
    /// Sends a request to the raft loop. Returns whether this node is the leader (for a status request), or whether the
    /// string was committed (for an append).
    fn ask(&self, request: Request) -> bool {
        match self.0.ask(request, &Replies::new()) {
            Ok(Reply::Answer(Answer::Status(status))) => status.role == Role::Leader,
            answer => matches!(answer, Ok(Reply::Answer(Answer::Appended(_)))),
        }
    }

    fn note(&self, why: &str) {
        self.0.note(format!("{} sent an invalid request: {why}", self.0.from));
    }
}

fn request(call: MethodCall) -> Result<Request, String> {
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
