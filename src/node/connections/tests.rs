//! Tests what inbound connections pass to the raft loop. The tests read the inbox in its place.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::connection;
use super::inbound::{ClientBudgets, Connection};
use crate::node::clock::Clock;
use crate::node::event_log::EventLog;
use crate::node::inbox::Incoming;
use crate::node::peers::faults::LinkFaults;
use crate::node::peers::link::{Link, MIN_CONNECTION_AGE, Outbound};
use crate::node::peers::outbox::OutboxItem;
use crate::node::queue::Queue;
use crate::node::shared::Shared;
use crate::raft::ready::Input;
use crate::settings::cluster::Cluster;
use crate::settings::node::tests::parse_settings;
use crate::types::NodeId;
use crate::wire::peer::{decode, decode_hello};
use crate::wire::slots::Slots;

/// Returns both ends of a new connection.
fn socket_pair() -> (TcpStream, Arc<TcpStream>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let (server, _) = listener.accept().unwrap();
    (client, Arc::new(server))
}

/// Returns node 1 of two. It is connected to a node 2 with the disk `a2`.
fn node_with_peer() -> Arc<Shared> {
    let own_hello = decode_hello("hello node_1 of 2 disk=00000000000000a1").unwrap();
    let peer_hello = decode_hello("hello node_2 of 2 disk=00000000000000a2").unwrap();
    let (_, stream) = socket_pair();
    let address = stream.peer_addr().unwrap();
    let link = Link::new(NodeId(2), &address.to_string(), own_hello);
    // Only a recent connection proves that a second process is running. This one stays recent on a slow machine.
    let opened_at = Instant::now() + Duration::from_hours(1);
    link.set_outbound(Some(Outbound { stream, hello: peer_hello, address, opened_at }));

    let clock = Clock::start();
    Arc::new(Shared {
        id: NodeId(1),
        cluster: Cluster::of_size(2).unwrap(),
        cluster_id: Default::default(),
        clock,
        election_timeout: Default::default(),
        inbox: Arc::new(Queue::new(100, 1_000_000, Incoming::memory_size)),
        links: BTreeMap::from([(NodeId(2), Arc::new(link))]),
        client_slots: Slots::new(1),
        event_log: EventLog::start(&parse_settings(&["1"], &[]), false, clock).unwrap(),
        current_sync: Default::default(),
        timers_running: Default::default(),
        pause_gate: Default::default(),
        faults_allowed: false,
        restart_command: || Command::new("node"),
    })
}

/// Serves the connection `id`, which claims to come from `address`, sends `input`, and closes. Returns the items that
/// it puts into the inbox.
fn serve(node: &Arc<Shared>, id: u64, address: SocketAddr, input: &str) -> Vec<Incoming> {
    let (mut client, stream) = socket_pair();
    client.write_all(input.as_bytes()).unwrap();
    client.shutdown(Shutdown::Write).unwrap();

    let slot = node.client_slots.take(&stream);
    let conn = Connection { node: node.clone(), budgets: ClientBudgets::new(), stream, address, id };
    connection::serve(&conn, slot, Arc::new(()));

    let mut items = Vec::new();
    node.inbox.take_all(&mut items, Some(Instant::now()));
    items
}

/// Serves a connection that sends `input` and claims to come from `port`. Returns the key of the error that is logged.
fn dedup_key(node: &Arc<Shared>, input: &str, port: u16) -> String {
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    let items = serve(node, 1, address, input);
    let [Incoming::ClientError { dedup_key, text } | Incoming::Error { dedup_key, text }] = &items[..] else {
        panic!("expected one error for {input:?}")
    };
    assert!(text.contains(&address.to_string()), "{text}");
    dedup_key.clone()
}

#[test]
fn the_same_error_from_another_port_counts_as_a_repeat() {
    let node = node_with_peer();
    let inputs = [
        "nonsense\n",
        "other-nonsense\n",
        "GET / HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n",
        "hello node_2 of 3 disk=00000000000000a2\n",
        "hello node_2 of 4 disk=00000000000000a2\n",
        "hello node_2 of 2 disk=00000000000000b2\n",
        "hello node_2 of 2 disk=00000000000000c2\n",
    ];

    let mut keys = Vec::new();
    for input in inputs {
        let key = dedup_key(&node, input, 1001);
        assert_eq!(dedup_key(&node, input, 1002), key);
        assert!(!keys.contains(&key), "different errors have the key {key:?}");
        keys.push(key);
    }
}

#[test]
fn old_connection_to_another_disk_is_replaced_instead_of_blocking_the_peer() {
    let node = node_with_peer();
    let link = &node.links[&NodeId(2)];
    let (_, stream) = socket_pair();
    let address = stream.peer_addr().unwrap();
    // With this newer inbound connection, only the handshake can wake the sender.
    link.peer_connected(2, &stream);
    link.outbox.discard(|_| true);
    let opened_at = Instant::now() - 2 * MIN_CONNECTION_AGE;
    link.set_outbound(Some(Outbound { stream, hello: decode_hello(FIRST_HELLO).unwrap(), address, opened_at }));

    let reports = serve(&node, 1, address, &format!("{OTHER_DISK}\n"));

    assert!(reports.is_empty(), "the hello was refused");
    let mut items = Vec::new();
    link.outbox.take_all(&mut items, Some(Instant::now()));
    assert!(matches!(items[..], [OutboxItem::HelloReceived]));
}

const FIRST_HELLO: &str = "hello node_2 of 2 disk=00000000000000a2";
const WITH_CLUSTER: &str = "hello node_2 of 2 disk=00000000000000a2 cluster=0000000000000007";
const READMITTED: &str = "hello node_2 of 2 disk=00000000000000a2 cluster=0000000000000007 since=5@1";
const OTHER_DISK: &str = "hello node_2 of 2 disk=00000000000000b2";
const VOTE: &str = "request-vote-reply term=2 granted=yes";
const HUNG_UP: Input = Input::InboundClosed { peer: NodeId(2) };

/// Serves node_2's connection `id`, which sends `lines`. Returns the inputs for the algorithm.
fn inputs_from(node: &Arc<Shared>, id: u64, lines: &[&str]) -> Vec<Input> {
    // Without an outbound connection, the handshake accepts any disk.
    node.links[&NodeId(2)].set_outbound(None);
    let address = SocketAddr::from(([127, 0, 0, 1], 1001));

    let mut inputs = Vec::new();
    for item in serve(node, id, address, &(lines.join("\n") + "\n")) {
        let Incoming::Input(input) = item else { panic!("{lines:?} caused an error") };
        inputs.push(input);
    }
    inputs
}

fn hello(line: &str) -> Input {
    Input::Hello { hello: decode_hello(line).unwrap() }
}

fn vote_after(hello_line: &str) -> Input {
    Input::Message { from: decode_hello(hello_line).unwrap(), message: decode(VOTE).unwrap() }
}

/// The thread of connection 1 is so slow that it runs after that of connection 2.
#[test]
fn no_input_follows_a_newer_disk_or_readmission_of_its_sender() {
    for (newer_lines, expected) in [
        (&[OTHER_DISK][..], vec![]),
        (&[READMITTED], vec![]),
        (&[FIRST_HELLO, READMITTED], vec![]),
        (&[WITH_CLUSTER], vec![vote_after(FIRST_HELLO), HUNG_UP]),
    ] {
        let node = node_with_peer();
        inputs_from(&node, 2, newer_lines);

        assert_eq!(inputs_from(&node, 1, &[FIRST_HELLO, VOTE]), expected, "after {newer_lines:?}");
    }
}

#[test]
fn old_disk_can_return_on_a_new_connection() {
    let node = node_with_peer();
    inputs_from(&node, 1, &[FIRST_HELLO]);
    inputs_from(&node, 2, &[OTHER_DISK]);

    let inputs = inputs_from(&node, 3, &[FIRST_HELLO, VOTE]);

    assert_eq!(inputs, [hello(FIRST_HELLO), vote_after(FIRST_HELLO), HUNG_UP]);
}

#[test]
fn one_way_cut_drops_messages_but_no_hello() {
    let node = node_with_peer();
    node.links[&NodeId(2)].set_faults(LinkFaults { inbound_cut: true, ..LinkFaults::default() });

    let inputs = inputs_from(&node, 1, &[FIRST_HELLO, VOTE, READMITTED, VOTE]);

    assert_eq!(inputs, [hello(READMITTED), HUNG_UP]);
}
