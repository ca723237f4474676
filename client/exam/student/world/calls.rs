//! Routes calls between held nodes. Each message stays in flight until the story delivers or drops it.

use raft_lab::http::xml_rpc::{MethodCall, MethodResponse, Value};
use raft_lab::play::{Direction, Manner};
use raft_lab::types::NodeId;

use super::connections::{DatagramPorts, HeldConnection, HeldMessage, MessageKind, PORT};
use super::{ANSWER_TICKS, Halt, World};
use crate::exam::student::history::{Exchange, NodeState, RunEvent, Who};
use crate::exam::student::message::HttpMessage;

/// Shows bytes that are no XML-RPC as a call.
fn raw_call(method: &str, bytes: &[u8]) -> MethodCall {
    MethodCall { method: method.to_string(), params: vec![Value::Text(String::from_utf8_lossy(bytes).into_owned())] }
}

impl World {
    /// A process looks for another node, or calls it at a port. The answer is for `held/network.py`.
    pub fn look_for(&mut self, own: NodeId, process: u32, other: NodeId, port: Option<u16>) -> String {
        let is_cut = own != other && self.cut.contains(&(own, other));
        let state = match self.history.nodes.get(&other).filter(|_| !is_cut) {
            None | Some(NodeState::Stopped) => {
                self.history.sought.push(self.counts.at);
                return "gone".to_string();
            }
            Some(state) => *state,
        };
        let Some(port) = port else { return "there".to_string() };
        let is_open = match state {
            NodeState::Played(_) => port == PORT,
            NodeState::ServesLocalhost if port == PORT && own != other => false,
            _ => self.nodes[&other].ports.contains_key(&(port, false)),
        };
        if is_open {
            return format!("there {}", 2 * self.connect(Who::Node(own), process, other, port));
        }
        if port != PORT {
            // If the caller serves this port itself, so would the node for which the story answers.
            let is_served =
                matches!(state, NodeState::Played(_)) && self.nodes[&own].ports.contains_key(&(port, false));
            let remark = if is_served { &mut self.history.unseen } else { &mut self.history.other_port };
            remark.get_or_insert_with(|| format!("{own} calls port {port}; the lab requires {PORT}"));
        }
        "refused".to_string()
    }

    fn connect(&mut self, from: Who, caller: u32, to: NodeId, port: u16) -> u64 {
        self.counts.next += 1;
        self.connections.insert(self.counts.next, HeldConnection::new(from, caller, to, port));
        self.counts.next
    }

    /// Gives the connection to the process that serves its port, unless it has it already. Returns that process.
    pub fn accept(&mut self, number: u64) -> Option<u32> {
        let connection = self.connections.get_mut(&number).filter(|connection| !connection.answered.is_closed)?;
        let HeldConnection { from, to, port, called, .. } = *connection;
        if called != 0 {
            return Some(called);
        }
        let process = *self.nodes.get(&to)?.ports.get(&(port, false))?;
        connection.called = process;
        let from = if let Who::Node(from) = from { from.0 } else { 0 };
        self.tell(to, process, &format!("come {} {from} {port}", 2 * number + 1), b"");
        Some(process)
    }

    /// Takes the bytes that one end of a connection has sent. Empty: that end has closed it.
    pub fn sent(&mut self, number: u64, answers: bool, at: f64, data: &[u8]) -> Result<(), Halt> {
        self.spend(data.len())?;
        let Some(connection) = self.connections.get_mut(&number) else { return Ok(()) };
        let stream = connection.stream(answers);
        stream.bytes.extend_from_slice(data);
        stream.is_closed |= data.is_empty();
        while let Some(message) = self.connections.get_mut(&number).and_then(|one| one.stream(answers).next()) {
            match answers {
                true => self.answered(number, at, message)?,
                false => self.called(number, at, message)?,
            }
        }
        if data.is_empty() {
            self.closed(number, answers);
        }
        Ok(())
    }

    fn called(&mut self, number: u64, at: f64, message: HttpMessage) -> Result<(), Halt> {
        let Some(&HeldConnection { from: Who::Node(from), to, .. }) = self.connections.get(&number) else {
            return Ok(());
        };
        let call = self.begin(Who::Node(from), to, message.call(), Some((from, at)));
        self.send(HeldMessage::new(from, to, MessageKind::Call, call, number, message.without_gzip()))
    }

    fn answered(&mut self, number: u64, at: f64, message: HttpMessage) -> Result<(), Halt> {
        let Some(connection) = self.connections.get_mut(&number) else { return Ok(()) };
        let (from, to) = (connection.from, connection.to);
        let Some(call) = connection.open.pop_front() else {
            let (Who::Node(caller), false) = (from, connection.asked.is_closed) else { return Ok(()) };
            let call = self.begin(Who::Node(to), caller, raw_call("send", &message.bytes), Some((to, at)));
            return self.send(HeldMessage::new(to, caller, MessageKind::Unasked, call, number, message.bytes));
        };
        let text = || MethodResponse::Value(Value::Other(String::from_utf8_lossy(&message.body).into_owned()));
        let answer = MethodResponse::read(&message.body).unwrap_or_else(|_| text());
        let has_left = connection.asked.is_closed;
        self.finish(call, Some(answer), Some((to, at)));
        let Who::Node(from) = from else { return Ok(()) };
        if has_left {
            return Ok(());
        }
        let kind = MessageKind::Answer { goes_on: message.goes_on };
        self.send(HeldMessage::new(to, from, kind, call, number, message.bytes))
    }

    /// One end is closed. The other one learns it when no message is under way on the connection.
    fn closed(&mut self, number: u64, by_called: bool) {
        let under_way = self.under_way.iter().filter(|message| message.connection == number);
        let is_quiet = under_way.clone().next().is_none();
        let Some(connection) = self.connections.get_mut(&number) else { return };
        if by_called {
            let open: Vec<usize> = connection.open.drain(..).collect();
            open.into_iter().for_each(|call| self.finish(call, None, None));
        } else {
            // The caller no longer waits for its answers.
            let calls = under_way.filter(|message| message.kind == MessageKind::Call).map(|message| message.call);
            let open: Vec<usize> = connection.open.iter().copied().chain(calls).collect();
            let at = self.moment(None);
            self.history.events.extend(open.into_iter().map(|call| (at, RunEvent::Unheard(call))));
        }
        self.hang_up(number, !by_called || is_quiet, by_called || is_quiet);
        if is_quiet {
            self.connections.retain(|other, one| *other != number || !one.asked.is_closed || !one.answered.is_closed);
        }
    }

    /// Whether a message to this node is under way on the connection.
    fn more_comes(&self, number: u64, to: NodeId) -> bool {
        self.under_way.iter().any(|message| message.connection == number && message.to == to)
    }

    /// Tells the caller, the called node, or both that the connection is closed.
    fn hang_up(&mut self, number: u64, at_caller: bool, at_called: bool) {
        let Some(&HeldConnection { from, to, caller, called, .. }) = self.connections.get(&number) else { return };
        if let Who::Node(from) = from
            && at_caller
        {
            self.tell(from, caller, &format!("close {}", 2 * number), b"");
        }
        if at_called {
            self.tell(to, called, &format!("close {}", 2 * number + 1), b"");
        }
    }

    /// Records the beginning of a call. `own`: the node that makes the call or gets it, and this node's own time.
    pub fn begin(&mut self, from: Who, to: NodeId, call: MethodCall, own: Option<(NodeId, f64)>) -> usize {
        let (at, number) = (self.moment(own), self.history.calls.len());
        self.history.calls.push(Exchange { number, at, from, to, call, ended: None, answer: None });
        // The page shows a call of the examiner only when it is answered.
        if from != Who::Examiner {
            self.history.events.push((at, RunEvent::Called(number)));
        }
        number
    }

    /// Records the answer to a call, or that there will be none.
    fn finish(&mut self, call: usize, answer: Option<MethodResponse>, own: Option<(NodeId, f64)>) {
        let at = self.moment(own);
        let Some(exchange) = self.history.call(call).filter(|call| call.ended.is_none()) else { return };
        (exchange.answer, exchange.ended) = (answer, Some(at));
        self.history.events.push((at, RunEvent::Ended(call)));
    }

    fn send(&mut self, mut message: HeldMessage) -> Result<(), Halt> {
        self.counts.next += 1;
        (message.id, message.arrives) = (self.counts.next, self.counts.rounds + 1);
        if message.from != message.to && self.cut.contains(&(message.from, message.to)) {
            self.lose(message);
            return Ok(());
        }
        self.under_way.push(message);
        self.spend(0)
    }

    /// Gives the message to its receiver, which acts on it when it next runs.
    pub fn deliver(&mut self, message: HeldMessage) -> Result<(), Halt> {
        let HeldMessage { to, call, .. } = message;
        let length = message.bytes.len();
        match message.kind {
            MessageKind::Datagram(DatagramPorts { from, to: port }) => {
                let (now, process) = (self.node(to).now, self.node(to).ports.get(&(port, true)).copied());
                self.finish(call, process.map(|_| MethodResponse::Value(Value::Bool(true))), Some((to, now)));
                if let Some(process) = process {
                    let words = format!("datagram {port} {} {from} {length}", message.from.0);
                    self.tell(to, process, &words, &message.bytes);
                }
                Ok(())
            }
            MessageKind::Answer { goes_on } => {
                self.deliver_to_caller(&message, goes_on);
                Ok(())
            }
            MessageKind::Unasked => {
                let now = self.node(to).now;
                self.finish(call, Some(MethodResponse::Value(Value::Bool(true))), Some((to, now)));
                self.deliver_to_caller(&message, true);
                Ok(())
            }
            MessageKind::Call => self.deliver_call(message),
        }
    }

    fn deliver_to_caller(&mut self, message: &HeldMessage, goes_on: bool) {
        let HeldMessage { connection: number, to, .. } = *message;
        let Some(connection) = self.connections.get(&number) else { return };
        let (caller, is_closed) = (connection.caller, connection.answered.is_closed);
        self.tell(to, caller, &format!("hear {} {}", 2 * number, message.bytes.len()), &message.bytes);
        self.hang_up(number, !goes_on || (is_closed && !self.more_comes(number, to)), false);
    }

    fn deliver_call(&mut self, message: HeldMessage) -> Result<(), Halt> {
        let HeldMessage { connection: number, to, call, .. } = message;
        if let Some(NodeState::Played(manner)) = self.history.nodes.get(&to).copied() {
            return self.play_answer(&message, manner);
        }
        let process = self.accept(number);
        let Some(connection) = self.connections.get_mut(&number) else { return Ok(()) };
        let Some(process) = process else {
            self.finish(call, None, None);
            self.hang_up(number, true, false);
            return Ok(());
        };
        connection.open.push_back(call);
        let has_left = connection.asked.is_closed && !self.more_comes(number, to);
        self.tell(to, process, &format!("hear {} {}", 2 * number + 1, message.bytes.len()), &message.bytes);
        self.hang_up(number, false, has_left);
        Ok(())
    }

    fn play_answer(&mut self, message: &HeldMessage, manner: Manner) -> Result<(), Halt> {
        let Some(exchange) = self.history.call(message.call) else { return Ok(()) };
        let value = match exchange.call.method.as_str() {
            "request_vote" => manner != Manner::Refuses,
            "is_leader" => false,
            _ => manner != Manner::Full || !exchange.has_text(&|text| !text.is_empty()),
        };
        let answer = MethodResponse::Value(Value::Bool(value));
        let back = HttpMessage::new("HTTP/1.0 200 OK", &answer.encode());
        let now = self.node(message.to).now;
        self.finish(message.call, Some(answer), Some((message.to, now)));
        let kind = MessageKind::Answer { goes_on: false };
        self.send(HeldMessage::new(message.to, message.from, kind, message.call, message.connection, back.bytes))
    }

    /// Loses the message. The caller gets a timeout at once.
    pub fn lose(&mut self, message: HeldMessage) {
        let at = self.moment(None);
        match message.kind {
            // The called node does not know that its answer is lost.
            MessageKind::Answer { .. } => self.history.events.push((at, RunEvent::Unheard(message.call))),
            _ => self.finish(message.call, None, None),
        }
        self.hang_up(message.connection, false, true);
        let connection = self.connections.remove(&message.connection);
        if let Some(HeldConnection { from: Who::Node(from), caller, .. }) = connection {
            self.tell(from, caller, &format!("lose {}", 2 * message.connection), b"");
        }
    }

    /// Closes the connections of processes that have ended.
    pub fn break_connections(&mut self, processes: &[u32]) {
        for number in self.connections.keys().copied().collect::<Vec<_>>() {
            let Some(connection) = self.connections.get_mut(&number) else { continue };
            if processes.contains(&connection.caller) {
                // Messages that the ended process has sent may still arrive.
                (connection.caller, connection.asked.is_closed) = (0, true);
                self.hang_up(number, false, true);
            } else if processes.contains(&connection.called) {
                (connection.called, connection.answered.is_closed) = (0, true);
                self.closed(number, true);
            }
        }
    }

    /// Whether the node has a call to answer, other than is_leader().
    pub fn owes(&self, node: NodeId) -> bool {
        let mut open = self.connections.values().filter(|one| one.to == node).flat_map(|one| &one.open);
        open.any(|call| self.history.calls[*call].call.method != "is_leader")
    }

    /// The node whose answer this one waits for.
    pub fn waits_for(&self, node: NodeId) -> Option<NodeId> {
        let waits = |(number, one): &(&u64, &HeldConnection)| {
            let is_open = !one.open.is_empty() || self.under_way.iter().any(|message| message.connection == **number);
            one.from == Who::Node(node) && !one.asked.is_closed && is_open
        };
        // A datagram may be a request, or the answer to one.
        let mut datagrams = self.under_way.iter().filter(|message| matches!(message.kind, MessageKind::Datagram(_)));
        let other = |&HeldMessage { from, to, .. }| (from == node).then_some(to).or((to == node).then_some(from));
        self.connections.iter().find(waits).map(|(_, one)| one.to).or_else(|| datagrams.find_map(other))
    }

    /// The first message under way that is no vote request, as a story names it: `1->3.2`.
    pub fn question(&self) -> Option<String> {
        let calls = &self.history.calls;
        let is_request = |message: &HeldMessage| message.kind == MessageKind::Call && calls[message.call].is_vote();
        let place = self.under_way.iter().position(|message| !is_request(message))?;
        let HeldMessage { from, to, .. } = self.under_way[place];
        let same = self.under_way[..=place].iter().filter(|message| (message.from, message.to) == (from, to));
        Some(format!("{}->{}.{}", from.0, to.0, same.count()))
    }

    /// Cuts these links, and loses the messages that are under way there.
    pub fn cut(&mut self, links: &[Direction]) {
        for (id, fault) in self.cut.cut(links) {
            self.disturb(id, RunEvent::Fault(id, fault));
        }
        let is_cut = |message: &mut HeldMessage| links.contains(&(message.from, message.to));
        let lost: Vec<HeldMessage> = self.under_way.extract_if(.., is_cut).collect();
        lost.into_iter().for_each(|message| self.lose(message));
    }

    /// Ends the cuts of these links.
    pub fn heal(&mut self, links: &[Direction]) {
        for (id, fault) in self.cut.heal(links) {
            self.disturb(id, RunEvent::Fault(id, fault));
        }
    }

    pub fn datagram(&mut self, from: NodeId, to: NodeId, ports: DatagramPorts, data: Vec<u8>) -> Result<(), Halt> {
        self.spend(data.len())?;
        let now = self.node(from).now;
        let call = self.begin(Who::Node(from), to, raw_call("datagram", &data), Some((from, now)));
        self.send(HeldMessage::new(from, to, MessageKind::Datagram(ports), call, 0, data))
    }

    /// Calls a node as the client or the examiner. The call arrives at once.
    pub fn ask(&mut self, who: Who, to: NodeId, method: &str, params: Vec<Value>) -> Result<(), Halt> {
        let call = MethodCall { method: method.to_string(), params };
        let message = HttpMessage::new("POST /RPC2 HTTP/1.0", &call.encode());
        let now = self.node(to).now;
        let call = self.begin(who, to, call, Some((to, now)));
        let link = self.connect(who, 0, to, PORT);
        let message = HeldMessage::new(to, to, MessageKind::Call, call, link, message.bytes);
        self.deliver_call(message)?;
        if method == "is_leader" {
            return self.settle();
        }
        self.node(to).answer_ticks = ANSWER_TICKS;
        self.let_answer()
    }
}
