//! Client requests to simulated nodes, and their replies.
//!
//! Each request has a *label*, which stands for its client. The simulation prints the label and a short form of the
//! reply, as in `append "SET 5": ok 2@1` or `append "SET 5": redirect node_2`. (`2@1` is the entry with index 2 and
//! term 1.) While the Raft algorithm works on a request, it refers to it by a [`Token`].

use super::state::{ClientAnswer, TraceItem, VirtualCluster};
use crate::event::notice::NotLeader;
use crate::raft::ready::{Committed, Refusal};
use crate::requests::{ClientRequest, Response, Routing, WaitLimit};
use crate::store::{Applied, KvStore};
use crate::types::{Command, LOG_KEY, NodeId, Token};
use crate::wire::client::{Answer, ErrorCode, Request};

/// A read of a longer list shows only the number of strings.
const MAX_LISTED_STRINGS: usize = 100;

impl VirtualCluster {
    /// Submits labelled write requests to a node, which handles them in one step.
    pub fn propose(&mut self, id: NodeId, writes: Vec<(String, Command)>) -> Result<(), String> {
        let mut requests = Vec::new();
        for (label, command) in writes {
            // There is no request for a command that only a leader creates, such as a no-op.
            if let Some(request) = Request::for_command(command) {
                requests.push((label, request));
            }
        }
        self.submit(id, requests)
    }

    /// Submits linearizable reads to a node, which handles them in one step. Each is a pair of a label and a key.
    pub fn read(&mut self, id: NodeId, reads: Vec<(String, String)>) -> Result<(), String> {
        let mut requests = Vec::new();
        for (label, key) in reads {
            // Positions in a list start at 1.
            let request = Request::Get { key: key.into(), from: 1, local: false };
            requests.push((label, request));
        }
        self.submit(id, requests)
    }

    /// Passes labelled requests to a node, which handles them in one step.
    pub fn submit(&mut self, id: NodeId, requests: impl IntoIterator<Item = (String, Request)>) -> Result<(), String> {
        let now = self.now;
        let mut inputs = Vec::new();
        for (label, request) in requests {
            // A request counts in the user's score.
            self.trace.push(TraceItem::Move);
            self.trace.push(TraceItem::Client { at: now, request: label.clone(), answer: None });

            match self.node(id).requests.submit(request, label, WaitLimit::AnswerTimeout, now) {
                Routing::Raft(input) => inputs.push(input),
                // A request that a real node answers without the algorithm, such as `status`, is not simulated.
                Routing::Local(ClientRequest { client: label, .. }) => {
                    return Err(format!("{label}: a story can only write, read and readmit"));
                }
            }
        }
        self.handle_inputs(id, inputs)
    }

    /// Replies to a request that the algorithm has rejected.
    pub fn refuse(&mut self, id: NodeId, token: Token, refusal: Refusal) {
        let Some(response) = self.node(id).requests.on_refused(token, refusal) else { return };

        let text = summarize_reply(&response, None);
        let not_leader = match response.answer {
            Answer::Redirect { leader, .. } => Some(NotLeader::Redirected { leader }),
            Answer::Error { code: ErrorCode::NoLeader, .. } => Some(NotLeader::NoLeader),
            _ => None,
        };
        self.record_reply(response.client, ClientAnswer { text, entry: None, not_leader });
    }

    /// Applies a committed entry, and replies to its client if one is waiting.
    pub fn apply(&mut self, id: NodeId, committed: Committed) {
        let node = self.node(id);
        let applied = node.store.apply(&committed.entry);
        let Some(response) = node.requests.on_applied(committed.token, applied) else { return };

        let text = summarize_reply(&response, Some(applied));
        let appended_entry = if let Applied::Ok(entry_id) = applied { Some(entry_id) } else { None };
        self.record_reply(response.client, ClientAnswer { text, entry: appended_entry, not_leader: None });
    }

    /// Replies to a linearizable read that the algorithm has confirmed.
    pub fn serve_read(&mut self, id: NodeId, token: Token) {
        let node = self.node(id);
        let Some(ClientRequest { request, client: label }) = node.requests.take_confirmed_read(token) else { return };
        let Request::Get { key, .. } = request else { return };

        let text = format_list(&node.store, &key);
        self.record_reply(label, ClientAnswer { text, entry: None, not_leader: None });
    }

    /// Adds the reply to the output of the run.
    fn record_reply(&mut self, label: String, answer: ClientAnswer) {
        self.work_used += label.len() + answer.text.len();
        self.trace.push(TraceItem::Client { at: self.now, request: label, answer: Some(answer) });
    }
}

/// Formats a reply in the short form that the simulation prints. `applied` is the state machine's result, if the
/// request was applied.
fn summarize_reply(response: &Response<String>, applied: Option<Applied>) -> String {
    let answer = &response.answer;
    match answer {
        Answer::Appended(id) => match applied {
            // The request was a retry, and `id` is the entry of the first attempt.
            Some(Applied::Duplicate(_)) => format!("ok {id} (its first place; not appended again)"),
            // The request was to let a node rejoin after it has lost its data.
            Some(Applied::Readmitted(_)) => format!("readmitted by {id}"),
            _ => answer.to_string(),
        },
        Answer::Redirect { leader, .. } => format!("redirect {leader}"),
        Answer::Unknown { id, .. } => format!("unknown, {id} may still be committed"),
        Answer::Error { code, text } => match applied {
            Some(Applied::Full { id }) => format!("full, refused by {id}"),
            _ => summarize_error(code, text, &response.request),
        },
        _ => answer.to_string(),
    }
}

fn summarize_error(code: &ErrorCode, full_text: &str, request: &Request) -> String {
    match code {
        ErrorCode::NoLeader => "no leader".to_string(),
        ErrorCode::Busy => "busy".to_string(),
        ErrorCode::SessionGap { expected } => format!("session-gap, expected {expected}"),
        ErrorCode::SessionExpired => "session-expired".to_string(),
        ErrorCode::SessionForgotten => "session-forgotten".to_string(),
        ErrorCode::NotRefused if let Request::Readmit { node } = request => {
            format!("{node} is trusted: there is nothing to do")
        }
        _ => full_text.to_string(),
    }
}

/// Formats the list stored under `key`. A long list is shown only by its length, so an assertion about the output
/// cannot match its strings.
pub fn format_list(store: &KvStore, key: &str) -> String {
    let strings: Vec<String> = if key == LOG_KEY {
        // The default list, which `append` adds to, is shown with entry ids: `2@1 "SET 5", 3@1 "SET 7"`.
        store.strings().iter().map(|(id, text)| format!("{id} {text:?}")).collect()
    } else if let Some(list) = store.lists().get(key) {
        list.values().iter().map(|text| format!("{text:?}")).collect()
    } else {
        Vec::new()
    };

    match strings.len() {
        0 => "nothing".to_string(),
        1..=MAX_LISTED_STRINGS => strings.join(", "),
        count => format!("{count} strings"),
    }
}
