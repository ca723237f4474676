//! Client requests to simulated nodes, and their replies.
//!
//! Each request has a *label*, such as `append "SET 5"`, which stands for its client in the simulation's output. An
//! [`Answer`] is a reply in the client protocol.

use super::state::{ClientAnswer, TraceItem, VirtualCluster};
use crate::event::notice::NotLeader;
use crate::raft::ready::{Committed, Refusal};
use crate::requests::{Response, Routing};
use crate::store::{Applied, Store};
use crate::types::field::node_id;
use crate::types::{Command, EntryId, LOG_KEY, NodeId, Token};
use crate::wire::client::{Answer, ErrorCode, Request};

/// The beginning of a redirect in the simulation's output. The leader's name follows.
const REDIRECT: &str = "redirect ";
const NO_LEADER: &str = "no leader";

impl VirtualCluster {
    /// Submits labelled write requests to a node, which handles them in one step.
    pub fn propose(&mut self, id: NodeId, requests: Vec<(String, Command)>) -> Result<(), String> {
        self.submit(id, requests.into_iter().filter_map(|(label, cmd)| Some((label, Request::for_command(cmd)?))))
    }

    /// Submits read requests to a node, which handles them in one step. Each is a pair of a label and a key.
    pub fn read(&mut self, id: NodeId, reads: Vec<(String, String)>) -> Result<(), String> {
        let get = |key: String| Request::Get { key: key.into(), from: 1, local: false };
        self.submit(id, reads.into_iter().map(|(label, key)| (label, get(key))))
    }

    /// Passes labelled requests to a node, which handles them in one step.
    pub fn submit(&mut self, id: NodeId, requests: impl IntoIterator<Item = (String, Request)>) -> Result<(), String> {
        let (now, mut inputs) = (self.now, Vec::new());
        for (label, request) in requests {
            // Each request counts as a move in the user's score.
            self.trace.extend([TraceItem::Move, TraceItem::Client { at: now, request: label.clone(), answer: None }]);
            // The request is routed either to the Raft algorithm or to the node itself.
            match self.node(id).requests.submit(request, label, now) {
                Routing::Algorithm(input) => inputs.push(input),
                // A real node answers these requests without the algorithm. The simulation does not support them.
                Routing::Node(_, label) => return Err(format!("{label}: a story can only write, read and readmit")),
            }
        }
        self.handle_inputs(id, inputs)
    }

    /// Records the reply to the request with this label. `entry_id` is the appended entry, if any.
    fn record_reply(&mut self, label: String, text: String, entry_id: Option<EntryId>) {
        self.work_used += label.len() + text.len();
        self.trace.push(TraceItem::Client {
            at: self.now,
            request: label,
            answer: Some(ClientAnswer { words: text, place: entry_id }),
        });
    }

    /// Replies to a request that the algorithm has rejected.
    pub fn refuse(&mut self, id: NodeId, token: Token, refusal: Refusal) {
        if let Some(response) = self.node(id).requests.refused(token, refusal) {
            let text = summarize_reply(&response, None);
            self.record_reply(response.client, text, None);
        }
    }

    /// Applies a committed entry, and replies to its client if one is waiting.
    pub fn apply(&mut self, id: NodeId, Committed { entry, token }: Committed) {
        let node = self.node(id);
        let applied = node.store.apply(&entry);
        if let Some(response) = node.requests.applied(token, applied) {
            let entry_id = if let Applied::Ok(entry_id) = applied { Some(entry_id) } else { None };
            let text = summarize_reply(&response, Some(applied));
            self.record_reply(response.client, text, entry_id);
        }
    }

    /// Replies to a linearizable read that the algorithm has confirmed.
    pub fn serve_read(&mut self, id: NodeId, token: Token) {
        let node = self.node(id);
        if let Some((Request::Get { key, .. }, label)) = node.requests.take_confirmed_read(token) {
            let text = format_list(&node.store, &key);
            self.record_reply(label, text, None);
        }
    }
}

/// Formats a reply in the short form that the simulation prints. `applied` is the state machine's result, if the
/// request was applied.
fn summarize_reply(Response { request, answer, .. }: &Response<String>, applied: Option<Applied>) -> String {
    match (answer, applied) {
        (Answer::Appended(id), Some(Applied::Repeated(_))) => format!("ok {id} (its first place; not appended again)"),
        (Answer::Appended(id), Some(Applied::Readmitted(_))) => format!("readmitted by {id}"),
        (Answer::Redirect { leader, .. }, _) => format!("{REDIRECT}{leader}"),
        (Answer::Unknown { id, .. }, _) => format!("unknown, {id} may still be committed"),
        (Answer::Error { .. }, Some(Applied::Full { id })) => format!("full, refused by {id}"),
        (Answer::Error { code, text }, _) => match (code, request) {
            (ErrorCode::NoLeader, _) => NO_LEADER.to_string(),
            (ErrorCode::Busy, _) => "busy".to_string(),
            (ErrorCode::NotRefused, Request::Readmit { node }) => format!("{node} is trusted: there is nothing to do"),
            (ErrorCode::SessionGap { expected }, _) => format!("session-gap, expected {expected}"),
            (ErrorCode::SessionExpired, _) => "session-expired".to_string(),
            (ErrorCode::SessionForgotten, _) => "session-forgotten".to_string(),
            _ => text.clone(),
        },
        (other, _) => other.to_string(),
    }
}

impl ClientAnswer {
    /// Parses a reply that rejects a request because the node is not the leader. Returns `None` for other replies.
    #[doc(hidden)]
    pub fn not_leader(&self) -> Option<NotLeader> {
        match self.words.strip_prefix(REDIRECT) {
            Some(leader) => node_id(leader).map(|leader| NotLeader::Redirected { leader }),
            None => (self.words == NO_LEADER).then_some(NotLeader::NoLeader),
        }
    }
}

/// Formats the list stored under `key`. For [`LOG_KEY`], the list that `append` adds to, each string is preceded by its
/// entry id. For more than 100 strings, returns only their number, so a claim cannot match them.
pub fn format_list(store: &Store, key: &str) -> String {
    let strings: Vec<String> = match store.lists().get(key) {
        _ if key == LOG_KEY => store.strings().iter().map(|(id, text)| format!("{id} {text:?}")).collect(),
        Some(list) => list.values().iter().map(|text| format!("{text:?}")).collect(),
        None => Vec::new(),
    };
    match strings.len() {
        0 => "nothing".to_string(),
        1..=100 => strings.join(", "),
        count => format!("{count} strings"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejections_by_a_follower_round_trip() {
        let leader = NodeId(2);
        for (answer, expected) in [
            (Answer::Redirect { leader, address: String::new() }, Some(NotLeader::Redirected { leader })),
            (Answer::error(ErrorCode::NoLeader, ""), Some(NotLeader::NoLeader)),
            (Answer::error(ErrorCode::Busy, ""), None),
        ] {
            let response = Response { client: String::new(), request: Request::Status, answer, line: None };
            assert_eq!(ClientAnswer { words: summarize_reply(&response, None), place: None }.not_leader(), expected);
        }
    }
}
