//! Converts the events of a student's nodes into lines for the page.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_lab::http::xml_rpc::Value;
use raft_lab::text::{TimeOfDay, cut, quote};
use raft_lab::types::{EntryId, NodeId};

use super::history::{Exchange, History, LineRef, RunEvent, Who};
use super::rules::BrokenRule;
use super::traceback::PrintedException;
use crate::page::line::{Lane, TapeLine, fault_causes, link, of_day, of_fault};
use crate::page::note::{self, Outcome};
use crate::terminal::json::{Json, Members, members};

/// The same call to both other nodes is one line if the second one comes within this time, in seconds.
const ROUND: f64 = 1.0;
/// The same exception of a node has a line only once in this time, in seconds.
const REPEATS: f64 = 30.0;
/// How many of the client's newest strings are recognized in calls.
const STRINGS: usize = 100;
const FOLLOWER: &str = "FOLLOWER";

/// The clock of each node, if a story moves them one by one. With `client cluster` this is empty.
#[derive(Default)]
pub struct Clocks(BTreeMap<NodeId, Vec<Moment>>);

struct Moment {
    /// The time of an event in [`History`], which is common to all nodes.
    at: f64,
    /// The node's own time.
    own: f64,
    /// The time on the page. It is `own`, but at least 1 ms after the node's previous moment, because the page finds a
    /// line by its time and text.
    shown: f64,
}

impl Clocks {
    pub fn set(&mut self, node: NodeId, at: f64, own: f64) {
        let known = self.0.entry(node).or_default();
        let next = known.last().map_or(own, |last| last.shown + 0.001);
        known.push(Moment { at, own, shown: own.max(next) });
    }

    fn moment(&self, node: NodeId, at: f64) -> Option<&Moment> {
        let known = self.0.get(&node)?;
        known[..known.partition_point(|moment| moment.at <= at)].last()
    }

    /// The node's own time at this time of the history.
    pub fn own(&self, node: NodeId, at: f64) -> f64 {
        self.moment(node, at).map_or(at, |moment| moment.own)
    }

    fn shown(&self, node: NodeId, at: f64) -> f64 {
        self.moment(node, at).map_or(at, |moment| moment.shown)
    }
}

#[derive(Default)]
pub struct PageWriter {
    pub clocks: Clocks,
    /// The time of the last line.
    pub latest: Duration,
    /// The time of the day at second 0 of the run.
    began: Duration,
    lanes: BTreeMap<NodeId, Lane>,
    /// The last text of each kind, and the time of its line.
    shown: BTreeMap<(NodeId, Repeated), (String, f64)>,
    strings: Vec<String>,
    lines: Vec<TapeLine>,
}

/// A repeated line of one of these kinds is left out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Repeated {
    Call,
    /// An answer that is an exception.
    Answer,
    /// A printed exception.
    Print,
}

/// The verdict that the page shows: the broken rules, each from [`PageWriter::broken`], and a remark.
pub fn verdict(broken: Vec<Json>, remark: &str) -> Json {
    members! { lab: true, judged: true, broken: broken, remark: remark }.into()
}

impl PageWriter {
    pub fn new(began: Duration) -> PageWriter {
        PageWriter { latest: began, began, ..PageWriter::default() }
    }

    /// Takes the new events, and returns their lines.
    pub fn lines(&mut self, history: &mut History) -> Vec<TapeLine> {
        for (at, event) in std::mem::take(&mut history.events) {
            match event {
                RunEvent::Called(number) => history.call(number).into_iter().for_each(|call| self.called(call)),
                RunEvent::Ended(number) => {
                    let Some(call) = history.call(number) else { continue };
                    self.ended(call);
                    let failed = || Outcome::Failed(format!("{} says {}", call.to, call.answer_text()));
                    self.client(call, if call.is_yes() { Outcome::Done(None) } else { failed() });
                }
                RunEvent::Unheard(number) => {
                    history.call(number).into_iter().for_each(|call| self.unheard(call, at));
                }
                RunEvent::Silent(node, text) => {
                    self.push(at, node, &format!("{node} {text}"), members! { kind: "silent", text: &*text });
                }
                RunEvent::Printed(node, text) => {
                    self.push(at, node, &format!("{node} prints {text}"), members! { kind: "printed", text: &*text });
                }
                RunEvent::Started(node) => {
                    self.lanes.remove(&node);
                    self.shown.retain(|(other, _), _| *other != node);
                    let (none, needs) = (EntryId::default(), vec![self.sign(&format!("start of {node}"), at)]);
                    let held = self.is_held();
                    let data = members! { kind: "start", lab: true, held: held, size: 3, low: 0, high: 0, faults: true, newDisk: true,
                    snapshot: none, last: none, needs: needs };
                    self.push(at, node, &format!("{node} starts"), data);
                }
                RunEvent::Stopped(node) => {
                    let at = self.time(self.clocks.shown(node, at));
                    self.lines.push(note::lost(at, node, &note::ended("has exited")));
                }
                RunEvent::Raised(node, PrintedException { text, .. }) => {
                    if !self.is_again(node, Repeated::Print, &text, at) {
                        let data = members! { kind: "raised", call: &*cut(&text, 200), words: "" };
                        self.push(at, node, &format!("{node} prints {text}"), data);
                    }
                }
                RunEvent::Fault(node, fault) => {
                    let words = fault.to_string();
                    let mut data = of_fault(&words);
                    data.extend(members! { needs: fault_causes(&words, node, of_day(self.time(at))).to_vec() });
                    self.push(at, node, &format!("{node} fault: {words}"), data);
                }
            }
        }
        std::mem::take(&mut self.lines)
    }

    /// A broken rule for the page, with the first and the last line of its proof.
    pub fn broken(&self, BrokenRule { rule, what, proof }: &BrokenRule) -> Json {
        let lines: Vec<_> = proof.iter().filter_map(|line| line.line.as_ref()).collect();
        let text = |shown: &&LineRef| {
            let at = self.time(self.clocks.shown(shown.lane, shown.at));
            Json::string(format_args!("{} {}", TimeOfDay(at), shown.text))
        };
        let earlier = lines.first().filter(|_| lines.len() > 1).map(text);
        let (property, question) = rule.split_once('\n').unwrap_or((rule, ""));
        let property = property.split(". ").next().unwrap_or_default().trim_end_matches('.');
        members! { property: property, why: &**what, line: lines.last().map(text), earlier: earlier, question: question.trim() }
            .into()
    }

    fn time(&self, at: f64) -> Duration {
        self.began + Duration::from_secs_f64(at)
    }

    fn sign(&self, name: &str, at: f64) -> Json {
        let at = of_day(self.time(at));
        link(name, at, at)
    }

    fn lane(&mut self, node: NodeId) -> &mut Lane {
        self.lanes.entry(node).or_insert(Lane { node: node.0, term: 0, role: FOLLOWER })
    }

    fn push(&mut self, at: f64, node: NodeId, text: &str, data: Members) {
        let (lane, time) = (*self.lane(node), self.time(self.clocks.shown(node, at)));
        self.latest = time;
        self.lines.push(TapeLine::made(time, lane, text, data));
    }

    /// The client's string in this call, in quotes. Empty: the call has none.
    fn words(&self, call: &Exchange) -> String {
        let inside = self.strings.iter().filter(|text| !text.is_empty() && call.carries(text));
        inside.max_by_key(|text| text.len()).map_or(String::new(), |text| quote(&cut(text, 120)))
    }

    fn called(&mut self, call: &Exchange) {
        self.strings.extend(call.text().map(str::to_string));
        self.strings.drain(..self.strings.len().saturating_sub(STRINGS));
        self.client(call, Outcome::Asked);
        let Some(from) = call.caller().filter(|_| call.call.method != "is_leader") else { return };
        let LineRef { at, text, .. } = call.asked(from);
        if self.is_again(from, Repeated::Call, &text, at) {
            return;
        }
        let words = self.words(call);
        let kind = match (call.is_vote(), words.is_empty()) {
            (true, _) => "voteSelf",
            (_, true) => "beatSent",
            _ => "passes",
        };
        let lane = self.lane(from);
        if call.is_vote() {
            (lane.role, lane.term) = ("CANDIDATE", lane.term.max(term(call)));
        } else if call.leads() && std::mem::replace(&mut lane.role, "LEADER") != "LEADER" {
            self.push(at, from, &format!("{from} leads"), members! { kind: "state", call: "leads" });
        }
        let first = of_day(self.time(at));
        let needs = Vec::from_iter((!words.is_empty()).then(|| link(format!("append {words}"), 0, 0)));
        let data = members! { kind: kind, call: &*call.asks(), words: &*words, votes: 1,
        shows: vec![link(&text, first, first + 60_000)], needs: needs };
        self.push(at, from, &text, data);
    }

    fn is_again(&mut self, node: NodeId, what: Repeated, text: &str, at: f64) -> bool {
        let (within, at) = (if what == Repeated::Call { ROUND } else { REPEATS }, self.clocks.shown(node, at));
        let known = self.shown.get(&(node, what)).is_some_and(|(known, shown)| known == text && at < shown + within);
        if !known {
            self.shown.insert((node, what), (text.to_string(), at));
        }
        known
    }

    fn ended(&mut self, call: &Exchange) {
        let raises = call.raises();
        if call.call.method == "is_leader" && raises.is_none() {
            // The answer has a line only when the node becomes the leader: the question comes every second.
            if call.is_yes() && std::mem::replace(&mut self.lane(call.to).role, "LEADER") != "LEADER" {
                let LineRef { at, text, .. } = call.answered();
                self.push(at, call.to, &text, members! { kind: "state", call: "leads" });
            }
            return;
        }
        let words = self.words(call);
        let (from, to) = (call.caller(), call.to);
        let LineRef { at, text, .. } = call.answered();
        if raises.is_some() && self.is_again(to, Repeated::Answer, &text, at) {
            return;
        }
        let need = match from {
            // There is no answer, and the called node may be dead: the line stands in the caller's column.
            Some(_) if call.answer.is_none() => return self.unheard(call, at),
            Some(from) => self.sign(&call.asked(from).text, call.at),
            None => link(format!("append {words}"), 0, 0),
        };
        let answer = call.answer_text();
        let answer = if from.is_some() { answer } else { format!("{} = {answer}", call.asks()) };
        let kind = match (call.is_vote(), call.is_yes(), words.is_empty() && call.is_taken()) {
            _ if raises.is_some() => "raised",
            (true, true, _) => "granted",
            (true, false, _) => "denied",
            (_, _, true) => "beatHeard",
            _ => "took",
        };
        let lane = self.lane(to);
        if kind == "granted" {
            (lane.role, lane.term) = (FOLLOWER, lane.term.max(term(call)));
        } else if from.is_some() && call.leads() && call.is_taken() {
            lane.role = FOLLOWER;
        }
        let data = members! { kind: kind, call: &*answer, peer: from.map_or(0, |from| from.0), words: &*words,
        yes: if from.is_some() { call.is_taken() } else { call.is_yes() }, needs: vec![need] };
        self.push(at, to, &text, data);
    }

    /// The line for a request of the client. With `client cluster` the web server writes it.
    fn client(&mut self, call: &Exchange, outcome: Outcome) {
        if let Some(text) = call.text().filter(|_| call.from == Who::Client && self.is_held()) {
            self.lines.push(note::append(self.latest, &quote(&cut(text, 120)), outcome));
        }
    }

    fn is_held(&self) -> bool {
        !self.clocks.0.is_empty()
    }

    /// The line for a call without an answer.
    fn unheard(&mut self, call: &Exchange, at: f64) {
        let Some(from) = call.caller() else { return };
        let said = format!("{} of {}: no answer", call.asks(), call.to);
        let data = members! { kind: "passes", call: &*said, peer: call.to, words: "" };
        self.push(at, from, &format!("{from} {said}"), data);
    }
}

/// The term in a vote request, or 0.
fn term(call: &Exchange) -> u64 {
    if let Some(Value::Int(term)) = call.call.params.first() { u64::try_from(*term).unwrap_or_default() } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_is_named_by_its_first_sentence() {
        for (rule, name) in [("At 0.0.0.0. Not at localhost.\n  Why?", "At 0.0.0.0"), ("One vote.\n  Why?", "One vote")]
        {
            let broken = BrokenRule { rule, what: "it votes twice".to_string(), proof: Vec::new() };
            let shown = PageWriter::new(Duration::ZERO).broken(&broken).to_string();
            assert!(shown.contains(&format!(r#""property":"{name}","#)), "{shown}");
            assert!(shown.contains(r#""question":"Why?""#), "{shown}");
        }
    }
}
