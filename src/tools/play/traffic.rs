//! Records which messages and client requests belong to each part of a story, so that the web page can draw them.
//!
//! A story *stops* at each comment and each question. The *traffic* of a line is what has happened since the stop
//! before the last command, together with the messages and requests that were still pending at that stop. Two stops
//! without a command between them therefore have the same traffic.

use std::collections::BTreeMap;

use super::instruction::Instruction;
use super::script::Story;
use super::state::{ClientAnswer, TraceItem, VirtualCluster};
use crate::event::{Event, EventKind, Reason};
use crate::types::message::Message;
use crate::types::{NodeId, Role};

#[derive(Clone, Debug, Default)]
pub struct Traffic {
    /// By id, which is the order of sending.
    pub messages: BTreeMap<u64, SentMessage>,
    pub requests: Vec<ClientRequest>,
}

#[derive(Clone, Debug)]
pub struct SentMessage {
    pub from: NodeId,
    pub to: NodeId,
    pub message: Message,
    pub state: MessageState,
    /// True if the receiver has logged a line, or has answered a client, because of this message.
    pub has_effect: bool,
    /// If the message denies a vote or a pre-vote: the reason, which only the sender's log line has.
    pub denial: Option<Reason>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageState {
    InFlight,
    Delivered,
    Lost,
}

#[derive(Clone, Debug)]
pub struct ClientRequest {
    pub to: NodeId,
    /// Such as `append "SET 5"`.
    pub text: String,
    pub state: RequestState,
}

#[derive(Clone, Debug)]
pub enum RequestState {
    Waiting,
    Answered(ClientAnswer),
    /// The node was the leader when the request arrived, and has given this answer when it stepped down.
    NodeSteppedDown(ClientAnswer),
    NodeCrashed,
}

/// Plays a story up to its first error, and returns the traffic of each line. The result can grow with the square of
/// the story's length, and lacks the copies that `duplicate` makes, so this is only for built-in stories.
pub fn traffic_by_line(story: &str) -> Vec<Traffic> {
    let mut cluster = VirtualCluster::default();
    let mut traffic = Traffic::default();
    let mut has_stopped = false;

    let mut history = Vec::new();
    for line in Story::parse(story).lines {
        match &line.instruction {
            Instruction::Comment(_) | Instruction::Question(..) => has_stopped = true,
            Instruction::Claim(_) => {}
            command => {
                if has_stopped {
                    traffic.keep_pending();
                }
                has_stopped = false;

                if cluster.execute_instruction(command).is_err() {
                    break;
                }
                traffic.record(command, &mut cluster);
            }
        }
        history.push(traffic.clone());
    }
    history
}

impl Traffic {
    fn keep_pending(&mut self) {
        self.messages.retain(|_, sent| sent.state == MessageState::InFlight);
        self.requests.retain(ClientRequest::is_waiting);
    }

    /// Records the effects of a command that the cluster has just executed.
    fn record(&mut self, command: &Instruction, cluster: &mut VirtualCluster) {
        if let Instruction::Write(node, _) | Instruction::Read(node, _) = command {
            self.requests.push(ClientRequest { to: *node, text: command.request_text(), state: RequestState::Waiting });
        }
        self.record_trace(std::mem::take(&mut cluster.trace));

        // A message is lost if it has left the network without being delivered, for whatever reason.
        for (id, sent) in &mut self.messages {
            let is_in_network = cluster.in_flight.iter().any(|envelope| envelope.id == *id);
            if sent.state == MessageState::InFlight && !is_in_network {
                sent.state = MessageState::Lost;
            }
        }

        for request in &mut self.requests {
            if request.is_waiting() && cluster.raft(request.to).is_none() {
                request.state = RequestState::NodeCrashed;
            }
        }
    }

    fn record_trace(&mut self, trace: Vec<TraceItem>) {
        // The id of the message that a node is handling. The next delivery or timeout begins with a `Move`.
        let mut handled_id = None;
        // In each step, a node first sends its messages, then prints its lines, and then answers its clients.
        let mut has_stepped_down = false;

        for item in trace {
            let is_effect = matches!(item, TraceItem::Logged(..) | TraceItem::Client { .. });
            match item {
                TraceItem::Move => {
                    handled_id = None;
                    has_stepped_down = false;
                }
                TraceItem::Sent { id, link: (from, to), message } => {
                    let state = MessageState::InFlight;
                    self.messages.insert(id, SentMessage { from, to, message, state, has_effect: false, denial: None });
                }
                TraceItem::Delivered { id } => handled_id = Some(id),
                TraceItem::Logged(Event { kind: EventKind::VoteDenied { why, .. }, .. }, _) => {
                    if let Some(reply) = self.messages.values_mut().next_back() {
                        reply.denial = Some(why);
                    }
                }
                TraceItem::Logged(Event { kind: EventKind::State { from: Role::Leader, .. }, .. }, _) => {
                    has_stepped_down = true;
                }
                TraceItem::Client { request, answer: Some(answer), .. } if has_stepped_down => {
                    self.end_request(&request, RequestState::NodeSteppedDown(answer));
                }
                TraceItem::Client { request, answer: Some(answer), .. } => {
                    self.end_request(&request, RequestState::Answered(answer));
                }
                TraceItem::Client { .. } | TraceItem::Logged(..) => {}
            }

            if let Some(id) = handled_id
                && let Some(handled) = self.messages.get_mut(&id)
            {
                handled.state = MessageState::Delivered;
                handled.has_effect |= is_effect;
            }
        }
    }

    fn end_request(&mut self, text: &str, state: RequestState) {
        if let Some(request) = self.requests.iter_mut().find(|request| request.is_waiting() && request.text == text) {
            request.state = state;
        }
    }
}

impl ClientRequest {
    fn is_waiting(&self) -> bool {
        matches!(self.state, RequestState::Waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ELECTION: &str = "lab 3 pre-vote=off; timer 1; deliver; # node_1 leads";

    /// Returns the traffic at the end of the story, whose lines are separated by `; `.
    fn last_traffic(story: &str) -> Traffic {
        let mut history = traffic_by_line(&story.replace("; ", "\n"));
        assert_eq!(history.len(), story.split("; ").count(), "the story has an error: {story}");
        history.pop().unwrap()
    }

    fn messages(commands: &str) -> String {
        let traffic = last_traffic(&format!("{ELECTION}; {commands}"));
        let describe = |sent: &SentMessage| format!("{}->{} {:?}", sent.from.0, sent.to.0, sent.state);
        Vec::from_iter(traffic.messages.values().map(describe)).join(", ")
    }

    fn requests(commands: &str) -> String {
        let traffic = last_traffic(&format!("{ELECTION}; {commands}"));
        let describe = |request: &ClientRequest| match &request.state {
            RequestState::Answered(answer) => format!("{} at {}: {}", request.text, request.to, answer.text),
            state => format!("{} at {}: {state:?}", request.text, request.to),
        };
        Vec::from_iter(traffic.requests.iter().map(describe)).join(", ")
    }

    #[test]
    fn each_way_to_lose_a_message_is_recorded() {
        for commands in ["timer 1; drop 1->2", "timer 1; cut 1->2", "cut 1->2; timer 1", "timer 1; crash 2"] {
            assert_eq!(messages(commands), "1->2 Lost, 1->3 InFlight", "{commands}");
        }
        assert!(messages("crash 2; timer 3").starts_with("3->1 InFlight, 3->2 Lost"));
    }

    #[test]
    fn traffic_begins_at_the_stop_before_the_last_command() {
        let delivered = "1->2 Delivered, 1->3 InFlight, 2->1 InFlight";
        assert_eq!(messages("timer 1; deliver 1->2"), delivered);
        assert_eq!(messages("timer 1; deliver 1->2; # one; see 1: LEADER; ? two | a | b"), delivered);
        assert_eq!(messages("timer 1; deliver 1->2; # one; drop 2->1"), "1->3 InFlight, 2->1 Lost");
    }

    #[test]
    fn only_a_message_that_causes_a_line_or_an_answer_has_an_effect() {
        // Of the two replies that confirm the leader's term, the first lets it answer the read.
        let traffic = last_traffic(&format!("{ELECTION}; read 1; deliver; timer 2"));
        let effects = Vec::from_iter(traffic.messages.values().map(|sent| sent.has_effect));
        assert_eq!(effects, [false, false, true, false, false, false]);
    }

    #[test]
    fn request_stays_until_the_stop_after_its_outcome() {
        assert_eq!(requests("append 1 ü; # one; deliver 1->2"), "append \"ü\" at node_1: Waiting");
        assert_eq!(requests("append 1 ü; # one; deliver; # two"), "append \"ü\" at node_1: ok 2@1");
        assert_eq!(requests("append 1 ü; deliver; # one; timer 1"), "");
        assert_eq!(requests("read 1; crash 1; restart 1"), "read at node_1: NodeCrashed");
        assert!(requests("read 1; drop 1->*; timer 2; deliver").starts_with("read at node_1: NodeSteppedDown("));
        assert_eq!(requests("timer 2; deliver; read 1"), "read at node_1: redirect node_2");
    }
}
