//! Chooses what the page shows while a built-in story narrates: the variables that the story is about, and for each of
//! its lines the messages and the clients. `browser/narration.js` draws them.

use raft_lab::play::traffic::{ClientRequest, MessageState, RequestState, SentMessage, Traffic, traffic_by_line};
use raft_lab::types::NodeId;
use raft_lab::types::message::Body;

use super::message_text::MessageText;
use crate::json::{Json, members};
use crate::stories::{PAGE_STORIES, Variable, story_variables};

/// The most rows in the list of messages.
const MAX_ROWS: usize = 6;

/// A row in the list of messages. Equal messages from one node, or to one node, share a row.
struct Row {
    senders: Vec<NodeId>,
    receivers: Vec<NodeId>,
    text: MessageText,
    state: MessageState,
    importance: u8,
}

impl Row {
    fn has_link(&self, from: NodeId, to: NodeId) -> bool {
        self.senders.contains(&from) && self.receivers.contains(&to)
    }
}

/// Returns the JSON for a built-in story, or `None` for any other story, such as a modified one.
pub fn narration_json(story: &str) -> Option<Json> {
    let built_in = PAGE_STORIES.iter().find(|built_in| built_in.text.lines().eq(story.lines()))?;
    let variables = story_variables(built_in.name);

    let steps = Vec::from_iter(traffic_by_line(story).iter().map(|traffic| step_json(traffic, variables)));
    let variable_names = Vec::from_iter(variables.iter().map(|variable| format!("{variable:?}")));
    Some(Json::object(members! { variables: variable_names, steps: steps }))
}

fn step_json(traffic: &Traffic, variables: &[Variable]) -> Json {
    let mut rows = rows_of(traffic, variables);
    while rows.len() > MAX_ROWS {
        // Among equally unimportant rows, this finds the latest.
        let least_important = (0..rows.len()).rev().min_by_key(|&index| rows[index].importance);
        rows.remove(least_important.unwrap_or_default());
    }

    let shown_count: usize = rows.iter().map(|row| row.senders.len() * row.receivers.len()).sum();
    Json::object(members! {
        messages: Vec::from_iter(rows.into_iter().map(row_json)),
        omitted: (traffic.messages.len() - shown_count) as u64,
        clients: Vec::from_iter(traffic.requests.iter().map(client_json)),
    })
}

/// Returns the rows of all messages, in the order of sending.
fn rows_of(traffic: &Traffic, variables: &[Variable]) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for sent in traffic.messages.values() {
        let text = MessageText::new(sent, variables);
        let is_repeat = rows.iter().any(|row| row.text == text && row.has_link(sent.from, sent.to));
        let importance = if is_repeat && !sent.has_effect { 0 } else { importance(sent) };

        // The messages between two nodes stay in their order.
        let last_of_pair =
            rows.iter().rposition(|row| row.has_link(sent.from, sent.to) || row.has_link(sent.to, sent.from));
        let later_rows = &mut rows[last_of_pair.map_or(0, |index| index + 1)..];
        let shared_row = later_rows.iter_mut().find(|row| {
            row.text == text && row.state == sent.state && (row.senders == [sent.from] || row.receivers == [sent.to])
        });

        let Some(row) = shared_row else {
            rows.push(Row { senders: vec![sent.from], receivers: vec![sent.to], text, state: sent.state, importance });
            continue;
        };
        if row.senders == [sent.from] {
            row.receivers.push(sent.to);
        } else {
            row.senders.push(sent.from);
        }
        row.importance = row.importance.max(importance);
    }
    rows
}

/// From 0 to 3. Acknowledgements and messages without entries are so frequent that they count little.
fn importance(sent: &SentMessage) -> u8 {
    let body = &sent.message.body;
    // A rejection changes nextIndex, which no line shows.
    let has_effect = sent.has_effect || matches!(body, Body::Rejected { .. });
    let is_routine = match body {
        Body::AppendEntries { entries, .. } => entries.is_empty(),
        _ => matches!(body, Body::Matched { .. }),
    };

    if sent.state == MessageState::Delivered && !has_effect {
        0
    } else if is_routine {
        1
    } else if sent.state == MessageState::Lost {
        2
    } else {
        3
    }
}

fn row_json(row: Row) -> Json {
    let state = match row.state {
        MessageState::InFlight => "in flight",
        MessageState::Delivered => "delivered",
        MessageState::Lost => "lost",
    };
    let fields = Vec::from_iter(row.text.fields.into_iter().map(|(name, value)| members! { name: name, value: value }));

    Json::object(members! {
        from: row.senders,
        to: row.receivers,
        symbol: row.text.symbol,
        kind: row.text.kind,
        term: row.text.term,
        fields: fields,
        state: state,
    })
}

fn client_json(request: &ClientRequest) -> Json {
    let (state, answer) = match &request.state {
        RequestState::Waiting => ("waiting", "waiting…".to_string()),
        RequestState::NodeCrashed => ("failed", "no answer".to_string()),
        RequestState::NodeSteppedDown(answer) => {
            ("failed", format!("error when {} stepped down: {}", request.to, answer.text))
        }
        RequestState::Answered(answer) if answer.not_leader.is_some() => ("failed", format!("error: {}", answer.text)),
        RequestState::Answered(answer) => ("answered", format!("answer: {}", answer.text)),
    };
    Json::object(members! { to: request.to, request: request.text.as_str(), state: state, answer: answer })
}

#[cfg(test)]
#[path = "narration_tests.rs"]
mod tests;
