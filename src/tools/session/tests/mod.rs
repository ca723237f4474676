//! Unit tests for each rule of [`Route`], which selects the node for a client's request and decides when to resend.
//! `tests/simulation/slow.rs` tests the rules against whole clusters.

mod changes;
mod own_cluster;

use std::time::Duration;

use super::endpoints::{Probe, ProbeReply, Target};
use super::idempotent::IdempotentRequest;
use super::no_answer::NoAnswerKind;
use super::route::{PROBE_TIMEOUT, Route, Step};
use crate::settings::cluster::Cluster;
use crate::types::{NodeId, Term};
use crate::wire::client::{Answer, NodeStatus, Request};

const TICK: Duration = Duration::from_millis(10);

/// The state of the mock node at one of the addresses `a:1`, `a:2`, …
#[derive(Clone)]
enum Node {
    Up { status: Box<NodeStatus> },
    Frozen,
    Down,
}

/// Returns the running node `node`, which reports `leader` as the leader of `term`.
fn node(node: u64, leader: u64, term: Term) -> Node {
    let role = if node == leader { "leader" } else { "follower" };
    let line = format!(
        "status node=node_{node} role={role} term={term} leader=node_{leader} last=7@1 commit=7 applied=7 \
         leader-commit=7 snapshot=0@0 log-len=7 log-bytes=0 snapshot-bytes=0 keys=1 peers=none progress=none \
         heard=0.250 size=3 uptime=1.0 syncs=0 sent=0"
    );
    let Ok(Answer::Status(status)) = Answer::decode(&line) else { panic!("{line}") };
    Node::Up { status }
}

/// Returns the same node with a slow disk.
fn slow(node: Node) -> Node {
    let Node::Up { mut status } = node else { return node };
    status.syncing = Some(Duration::from_secs(2));
    Node::Up { status }
}

/// A client with one request, and mock nodes that reply only to probes. A connection is represented by its address.
struct Client {
    /// Selects the node for the request, and decides when to resend.
    route: Route<String>,
    /// The client's single request, which may be a read or a write.
    operation: IdempotentRequest,
    nodes: Vec<Node>,
    now: Duration,
    /// The probes of frozen nodes, with their start times.
    hung_probes: Vec<(Duration, Probe)>,
}

impl Client {
    fn new(list: &str, target: Target, request: Request, nodes: impl Into<Vec<Node>>) -> Client {
        let route = Route::new(&Cluster::parse(list).unwrap(), target, Duration::from_secs(30), Duration::ZERO);
        Client {
            route,
            operation: IdempotentRequest::page(request),
            nodes: nodes.into(),
            now: Duration::ZERO,
            hung_probes: Vec::new(),
        }
    }

    fn for_write(nodes: [Node; 3]) -> Client {
        Client::new("a:1,a:2,a:3", Target::Leader, Request::Append { session: None, text: "x".into() }, nodes)
    }

    /// Runs until the client sends the request or gives up. Returns the target address and the elapsed milliseconds.
    fn run_until_sent(&mut self) -> (Option<String>, u128) {
        let started_at = self.now;
        loop {
            let timed_out: Vec<_> =
                self.hung_probes.extract_if(.., |(since, probe)| *since + probe.timeout() <= self.now).collect();
            timed_out
                .iter()
                .for_each(|(_, probe)| self.route.on_probe_result(self.now, probe, Err(NoAnswerKind::TimedOut.into())));
            let waited = (self.now - started_at).as_millis();
            match self.route.next(self.now, &mut self.operation) {
                Step::Probe(probe) => self.probe(probe),
                Step::Exchange { connection, requests, .. } if !requests.is_empty() => {
                    return (Some(connection.clone()), waited);
                }
                Step::Exchange { .. } | Step::Wait(_) => self.now += TICK,
                Step::GiveUp => return (None, waited),
            }
        }
    }

    fn probe(&mut self, probe: Probe) {
        let result = match self.nodes[probe.address[2..].parse::<usize>().unwrap() - 1].clone() {
            Node::Up { status } => Ok(ProbeReply { connection: probe.address.clone(), status: *status }),
            Node::Frozen => return self.hung_probes.push((self.now, probe)),
            Node::Down => Err(NoAnswerKind::Refused.into()),
        };
        self.route.on_probe_result(self.now, &probe, result);
    }

    fn receive(&mut self, line: &str) -> Result<(), String> {
        self.route.on_reply(self.now, Answer::decode(line).unwrap(), &mut self.operation).map(drop)
    }
}

fn sent_to(address: &str, after_ms: u128) -> (Option<String>, u128) {
    (Some(address.to_string()), after_ms)
}

fn read(local: bool) -> Request {
    Request::Log { from: 1, local }
}

#[test]
fn neither_a_frozen_node_nor_a_deposed_leader_delays_the_request() {
    assert_eq!(Client::for_write([Node::Frozen, node(2, 3, 2), node(3, 3, 2)]).run_until_sent(), sent_to("a:3", 0));
    assert_eq!(Client::for_write([node(1, 1, 1), node(2, 3, 2), node(3, 3, 2)]).run_until_sent(), sent_to("a:3", 0));
    assert_eq!(Client::for_write([Node::Frozen, Node::Frozen, node(3, 3, 2)]).run_until_sent(), sent_to("a:3", 300));
}

#[test]
fn a_slow_or_frozen_leader_gets_the_request_once() {
    for later_state in [slow(node(1, 1, 1)), Node::Frozen] {
        let mut client = Client::for_write([node(1, 1, 1), node(2, 1, 1), node(3, 1, 1)]);
        assert_eq!(client.run_until_sent(), sent_to("a:1", 0));
        client.nodes[0] = later_state;
        assert_eq!(client.run_until_sent(), (None, 30_000));
    }
}

#[test]
fn the_request_is_resent_as_soon_as_a_probe_finds_a_newer_leader() {
    let mut client = Client::for_write([node(1, 1, 1), node(2, 1, 1), node(3, 1, 1)]);
    client.run_until_sent();
    client.nodes = vec![Node::Frozen, node(2, 2, 2), node(3, 2, 2)];
    assert_eq!(client.run_until_sent(), sent_to("a:2", 500));
}

#[test]
fn an_idle_leader_that_does_not_answer_gets_a_new_connection() {
    let nodes = [node(1, 1, 1), node(2, 1, 1), node(3, 1, 1)];
    for (mut client, after_ms) in [
        (Client::for_write(nodes.clone()), 3000),
        (Client::new("a:1,a:2,a:3", Target::Leader, read(false), nodes), 7000),
    ] {
        client.run_until_sent();
        assert_eq!(client.run_until_sent(), sent_to("a:1", after_ms));
    }
}

#[test]
fn the_resend_timeout_doubles_at_each_attempt() {
    let mut client = Client::for_write([node(1, 1, 1), node(2, 1, 1), node(3, 1, 1)]);
    client.run_until_sent();
    assert_eq!(
        [client.run_until_sent(), client.run_until_sent(), client.run_until_sent()],
        [3000, 6000, 12_000].map(|after_ms| sent_to("a:1", after_ms))
    );
}

#[test]
fn the_probe_timeout_is_twice_the_duration_of_the_previous_probe() {
    let mut client = Client::new("a:1", Target::Leader, read(false), [Node::Frozen]);
    let mut limits = Vec::new();
    for seconds in [3, 6, 5, 0, 0] {
        client.now += Duration::from_millis(200);
        let Step::Probe(probe) = client.route.next(client.now, &mut client.operation) else { panic!("{limits:?}") };
        client.now += Duration::from_secs(seconds);
        client.route.on_probe_result(client.now, &probe, Err(NoAnswerKind::NoSuchName.into()));
        limits.push(probe.timeout().as_secs());
    }
    assert_eq!(limits, [3, 6, 12, 10, 3]);
}

#[test]
fn a_slow_probe_does_not_delay_the_next_one() {
    let mut client = Client::new("a:1", Target::Leader, read(false), [Node::Frozen]);
    assert_eq!(client.run_until_sent(), (None, 30_000));
    client.route.begin(client.now);
    let Step::Probe(probe) = client.route.next(client.now + PROBE_TIMEOUT, &mut client.operation) else { panic!() };
    assert!(probe.timeout() > 2 * PROBE_TIMEOUT);
    client.nodes[0] = node(1, 1, 1);
    assert_eq!(client.run_until_sent(), sent_to("a:1", 6000));
}

#[test]
fn a_broken_connection_is_replaced_despite_short_disk_syncs() {
    let mut client = Client::for_write([node(1, 1, 1), node(2, 1, 1), node(3, 1, 1)]);
    client.run_until_sent();
    let Node::Up { status } = &mut client.nodes[0] else { unreachable!() };
    status.syncing = Some(Duration::from_millis(300));
    assert_eq!(client.run_until_sent(), sent_to("a:1", 3000));
}

#[test]
fn a_leader_that_was_elected_again_keeps_its_connection() {
    let mut client = Client::for_write([node(1, 1, 1), node(2, 1, 1), node(3, 1, 1)]);
    client.run_until_sent();
    client.nodes = vec![slow(node(1, 1, 3)), node(2, 1, 3), node(3, 1, 3)];
    assert_eq!(client.run_until_sent(), (None, 30_000));
}

#[test]
fn a_redirect_is_followed_at_once() {
    let mut client = Client::new("a:2,a:3", Target::Leader, read(false), [node(1, 1, 1), node(2, 1, 1), node(3, 1, 1)]);
    client.run_until_sent();
    assert_eq!(client.receive("redirect node_1 a:1"), Ok(()));
    assert_eq!(client.run_until_sent(), sent_to("a:1", 0));
}

#[test]
fn the_client_switches_from_a_slow_follower_to_another() {
    let mut client =
        Client::new("a:2,a:3", Target::Leader, read(false), [Node::Down, slow(node(2, 1, 1)), node(3, 1, 1)]);
    assert_eq!(client.run_until_sent(), sent_to("a:2", 0));
    assert_eq!(client.run_until_sent(), sent_to("a:3", 500));
}

#[test]
fn a_follower_gets_the_request_only_if_the_leader_address_may_be_unknown() {
    let mut client = Client::new("a:2", Target::Leader, read(false), [node(1, 1, 1), node(2, 1, 1)]);
    assert_eq!(client.run_until_sent(), sent_to("a:2", 0));
    assert_eq!(client.receive("redirect node_1 b:1"), Ok(()));
    assert_eq!(client.run_until_sent(), sent_to("b:1", 0));

    let mut client = Client::new("a:2", Target::Leader, read(false), [Node::Down, node(2, 1, 1)]);
    client.run_until_sent();
    assert_eq!(client.receive("redirect node_1 b:1"), Ok(()));
    assert_eq!(client.run_until_sent(), (None, 30_000), "no second request: the follower logs each one");

    assert_eq!(Client::for_write([Node::Down, node(2, 1, 1), node(3, 1, 1)]).run_until_sent(), (None, 30_000));

    let mut reaches_leader = node(2, 1, 1);
    let Node::Up { status, .. } = &mut reaches_leader else { unreachable!() };
    status.peers = vec![(NodeId(1), true)];
    assert_eq!(
        Client::for_write([Node::Down, reaches_leader, node(3, 1, 1)]).run_until_sent(),
        sent_to("a:2", 0),
        "node_2 reaches the leader, so the listed address a:1 must be wrong"
    );
}

#[test]
fn a_named_node_is_found_at_any_address_and_no_other_is_asked() {
    let nodes = [node(3, 1, 1), node(1, 1, 1), Node::Down];
    let mut client = Client::new("a:1,a:2,a:3", Target::NodeAsLeader(NodeId(3)), read(false), nodes.clone());
    assert_eq!(client.run_until_sent(), sent_to("a:1", 0));
    assert!(client.receive("redirect node_1 a:2").is_err());

    let mut client = Client::new("a:1,a:2,a:3", Target::Node(NodeId(2)), read(true), nodes);
    client.route.keeps_searching = false;
    assert_eq!(client.run_until_sent(), (None, 0));
    assert_eq!(client.route.endpoints().possible_endpoints(NodeId(2))[0].address, "a:3");
}

#[test]
fn a_local_read_switches_from_a_slow_or_frozen_node_unless_all_are_slow() {
    for (second, third, expected) in [
        (slow(node(2, 3, 1)), node(3, 3, 1), sent_to("a:3", 500)),
        (Node::Frozen, node(3, 3, 1), sent_to("a:3", 500)),
        (slow(node(2, 3, 1)), slow(node(3, 3, 1)), (None, 30_000)),
    ] {
        let mut client = Client::new("a:1,a:2,a:3", Target::AnyNode, read(true), [Node::Down, node(2, 3, 1), third]);
        assert_eq!(client.run_until_sent(), sent_to("a:2", 0));
        client.nodes[1] = second;
        assert_eq!(client.run_until_sent(), expected);
    }
}

#[test]
fn a_local_read_asks_nodes_that_are_not_ready_in_turn() {
    let mut client =
        Client::new("a:1,a:2,a:3", Target::AnyNode, read(true), [node(1, 3, 1), Node::Down, node(3, 3, 1)]);
    for address in ["a:1", "a:3", "a:1", "a:3"] {
        assert_eq!(client.run_until_sent().0.as_deref(), Some(address));
        assert_eq!(client.receive("error no-leader not ready: so it is"), Ok(()));
    }
}

#[test]
fn the_disk_of_another_node_is_not_blamed_for_a_node_that_is_down() {
    for target in [Target::Node(NodeId(1)), Target::NodeAsLeader(NodeId(1))] {
        let mut client =
            Client::new("a:1,a:2,a:3", target, read(true), [Node::Down, node(2, 2, 1), slow(node(3, 2, 1))]);
        assert_eq!((client.run_until_sent().0, client.route.slow_disk()), (None, None));
    }
}

#[test]
fn a_slow_disk_is_blamed_unless_a_majority_is_down() {
    for (others, expected) in [([slow(node(2, 1, 1)), Node::Down], Some(NodeId(1))), ([Node::Frozen, Node::Down], None)]
    {
        let [second, third] = others;
        let mut client = Client::for_write([slow(node(1, 1, 1)), second, third]);
        client.run_until_sent();
        client.run_until_sent();
        assert_eq!(client.route.slow_disk(), expected);
    }
}

const SECOND: Duration = Duration::from_secs(1);

fn connected_to_leader() -> Client {
    let mut client = Client::for_write([node(1, 1, 1), node(2, 1, 1), node(3, 1, 1)]);
    client.run_until_sent();
    client
}

#[test]
fn silence_counts_from_the_connection_the_request_the_last_data_or_a_suspension() {
    let mut client = Client::for_write([Node::Frozen, Node::Frozen, node(3, 3, 2)]);
    client.run_until_sent();
    assert!(client.route.is_answering(client.now + SECOND - TICK));

    for restart in [Route::begin, Route::on_data, Route::tick] {
        client.now += 5 * SECOND;
        assert!(!client.route.is_answering(client.now));
        restart(&mut client.route, client.now);
        assert!(client.route.is_answering(client.now));
    }
}

#[test]
fn each_search_waits_for_slow_probes() {
    let mut client = connected_to_leader();
    client.nodes = vec![Node::Frozen, Node::Frozen, node(3, 3, 2)];
    assert_eq!(client.run_until_sent(), sent_to("a:3", 500 + 300), "after a probe has found a newer leader");

    client.now += 5 * SECOND;
    client.route.disconnect(client.now, NoAnswerKind::Closed.into());
    assert_eq!(client.run_until_sent(), sent_to("a:3", 300), "after a disconnect");

    client.route.prefer_freshest();
    client.now += 5 * SECOND;
    client.route.begin(client.now);
    assert_eq!(client.run_until_sent(), sent_to("a:3", 1000), "for the freshest node");
}

#[test]
fn a_probe_does_not_close_a_link_that_has_just_received_data() {
    let mut client = connected_to_leader();
    client.now += SECOND;
    client.nodes[0] = node(1, 2, 2);
    let Step::Probe(probe) = client.route.next(client.now, &mut client.operation) else { panic!("no probe is due") };

    client.route.on_data(client.now);
    client.probe(probe);

    assert_eq!(client.route.address(), Some("a:1"));
}

#[test]
fn the_time_within_a_reply_does_not_count_towards_the_timeout() {
    let mut client = connected_to_leader();
    client.route.on_data(SECOND);
    client.route.on_data(11 * SECOND);
    assert_eq!(client.route.waited(11 * SECOND), SECOND);
}

fn is_busy_leader(client: &Client) -> bool {
    client.route.is_busy_leader(&client.route.endpoints().all[0])
}

#[test]
fn a_leader_is_busy_until_it_goes_silent_or_has_another_problem() {
    let endings: [fn(&mut Client); 3] = [
        |client| client.route.tick(client.now + SECOND),
        |client| client.route.disconnect(client.now, NoAnswerKind::Closed.into()),
        |client| client.route.begin(client.now),
    ];
    for end in endings {
        let mut client = connected_to_leader();
        assert_eq!(client.receive("error busy zu viel"), Ok(()));
        assert!(is_busy_leader(&client));

        client.run_until_sent();
        assert!(is_busy_leader(&client), "also during the next attempt");
        end(&mut client);
        assert!(!is_busy_leader(&client));
    }
}

#[test]
fn a_busy_node_is_no_busy_leader_if_any_node_may_serve_the_request() {
    let mut client = Client::new("a:1", Target::AnyNode, read(true), [node(1, 1, 1)]);
    client.run_until_sent();

    assert_eq!(client.receive("error busy zu viel"), Ok(()));

    assert!(!is_busy_leader(&client));
    assert_eq!(client.route.endpoints().all[0].problem.as_deref(), Some("is busy: zu viel"));
}

#[test]
fn an_answer_after_a_disconnect_marks_no_node_as_busy() {
    let mut client = connected_to_leader();
    client.route.disconnect(client.now, NoAnswerKind::Closed.into());

    assert_eq!(client.receive("error busy zu viel"), Ok(()));
    assert!(!is_busy_leader(&client));
}
