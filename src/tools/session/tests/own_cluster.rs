//! Tests a list of addresses that leads to two clusters.

use std::time::Duration;

use super::{Client, Node, node, read, sent_to};
use crate::session::endpoints::Target;
use crate::session::route::Step;
use crate::types::{ClusterId, NodeId, Term};
use crate::wire::client::Request;

fn in_cluster(id: u64, mut node: Node) -> Node {
    if let Node::Up { status, .. } = &mut node {
        status.cluster = Some(ClusterId(id));
    }
    node
}

fn own(number: u64, leader: u64, term: Term) -> Node {
    in_cluster(1, node(number, leader, term))
}

/// Returns a leader of the other cluster, which has the higher term.
fn foreign(number: u64) -> Node {
    in_cluster(2, node(number, number, 9))
}

fn write_to(number: u64, nodes: [Node; 3]) -> Client {
    let request = Request::Append { session: None, text: "ü".into() };
    Client::new("a:1,a:2,a:3", Target::NodeAsLeader(NodeId(number)), request, nodes)
}

#[track_caller]
fn assert_blocked(mut client: Client, after_ms: u128) {
    assert_eq!(client.run_until_sent(), (None, after_ms));
    assert!(client.route.is_blocked_by_other_cluster());
}

#[test]
fn write_goes_to_the_cluster_of_the_majority() {
    assert_eq!(Client::for_write([foreign(1), own(2, 2, 1), own(3, 2, 1)]).run_until_sent(), sent_to("a:2", 0));
    assert_eq!(Client::for_write([own(1, 3, 1), foreign(2), own(3, 3, 1)]).run_until_sent(), sent_to("a:3", 0));
    assert_eq!(write_to(2, [foreign(1), own(2, 2, 1), own(3, 2, 1)]).run_until_sent(), sent_to("a:2", 0));
}

#[test]
fn write_fails_without_a_majority() {
    assert_blocked(Client::for_write([own(1, 1, 1), Node::Down, foreign(3)]), 0);
    assert_blocked(Client::for_write([own(1, 1, 1), node(2, 1, 1), foreign(3)]), 30_000);
    assert_blocked(write_to(1, [own(1, 1, 1), Node::Down, foreign(3)]), 0);
    // The frozen node could still make a majority, until its probe fails.
    assert_blocked(Client::for_write([own(1, 1, 1), Node::Frozen, foreign(3)]), 3000);
}

#[test]
fn write_to_a_selected_foreign_node_fails() {
    assert_blocked(write_to(1, [foreign(1), own(2, 2, 1), own(3, 2, 1)]), 0);
}

#[test]
fn follower_supplies_the_right_address_of_the_leader() {
    let mut client = Client::for_write([foreign(1), own(2, 1, 1), own(3, 1, 1)]);
    client.nodes.push(own(1, 1, 1));
    let Node::Up { status, .. } = &mut client.nodes[1] else { unreachable!() };
    status.peers = vec![(NodeId(1), true)];
    assert_eq!(client.run_until_sent(), sent_to("a:2", 0));

    client.receive("redirect node_1 a:4").unwrap();

    assert_eq!(client.run_until_sent(), sent_to("a:4", 0));
}

#[test]
fn foreign_leader_does_not_take_over_from_a_silent_leader() {
    let mut client = Client::for_write([own(1, 1, 1), own(2, 1, 1), foreign(3)]);
    assert_eq!(client.run_until_sent(), sent_to("a:1", 0));

    client.nodes = vec![Node::Frozen, Node::Down, foreign(3)];

    assert_eq!(client.run_until_sent(), (None, 30_000));
}

#[test]
fn client_leaves_a_node_that_turns_out_to_be_foreign() {
    let mut client = Client::for_write([Node::Down, Node::Down, foreign(3)]);
    assert_eq!(client.run_until_sent(), sent_to("a:3", 0));

    client.nodes = vec![own(1, 1, 1), own(2, 1, 1), foreign(3)];

    assert_eq!(client.run_until_sent(), sent_to("a:1", 500));
}

#[test]
fn client_follows_a_new_cluster_at_the_same_addresses() {
    let mut client = Client::for_write([own(1, 3, 1), Node::Down, own(3, 3, 1)]);
    assert_eq!(client.run_until_sent(), sent_to("a:3", 0));
    client.route.disconnect(client.now, "closed".into());

    // node_3 stays stopped, and node_2 learns the new id a little later than its leader.
    client.nodes = vec![in_cluster(3, node(1, 1, 1)), node(2, 1, 1), Node::Down];
    assert_eq!(client.run_until_sent().0.as_deref(), Some("a:1"));
}

#[test]
fn client_waits_for_the_id_that_completes_a_majority() {
    let mut client = Client::for_write([own(1, 1, 1), node(2, 1, 1), foreign(3)]);
    while let Step::Probe(probe) = client.route.next(client.now, &mut client.operation) {
        client.probe(probe);
    }
    assert!(matches!(client.route.next(client.now, &mut client.operation), Step::Wait(_)));

    client.nodes[1] = own(2, 1, 1);
    assert_eq!(client.run_until_sent(), sent_to("a:1", 150));
}

#[test]
fn stopped_node_of_a_replaced_cluster_is_no_second_cluster() {
    for sees_first_election in [false, true] {
        let request = Request::Append { session: None, text: "ü".into() };
        let mut client = Client::new("a:1,a:2", Target::Leader, request, [own(1, 1, 1), own(2, 1, 1)]);
        assert_eq!(client.run_until_sent(), sent_to("a:1", 0));
        client.route.disconnect(client.now, "closed".into());

        if sees_first_election {
            let Node::Up { mut status } = node(1, 3, 1) else { unreachable!() };
            status.leader = None;
            client.nodes = vec![Node::Up { status }, Node::Down];
            assert_eq!(client.run_until_sent().0, None);
            client.route.begin(client.now);
        }

        client.nodes = vec![in_cluster(3, node(1, 1, 1)), Node::Down];
        assert_eq!(client.run_until_sent().0.as_deref(), Some("a:1"), "{sees_first_election}");
    }
}

/// The client has never seen node_2 in the old cluster, so only node_1 can show that the cluster was replaced.
#[test]
fn client_waits_for_a_stopped_node_whose_id_may_be_outdated() {
    let mut client = Client::for_write([own(1, 1, 1), Node::Down, Node::Down]);
    assert_eq!(client.run_until_sent(), sent_to("a:1", 0));
    client.route.disconnect(client.now, "closed".into());

    client.nodes = vec![Node::Down, in_cluster(3, node(2, 2, 1)), Node::Down];
    assert_eq!(client.run_until_sent(), (None, 30_000));

    client.route.begin(client.now);
    client.nodes[0] = in_cluster(3, node(1, 2, 1));
    assert_eq!(client.run_until_sent().0.as_deref(), Some("a:2"));
}

#[test]
fn replacement_of_the_own_cluster_does_not_admit_the_foreign_one() {
    let mut client = Client::for_write([own(1, 1, 1), own(2, 1, 1), foreign(3)]);
    assert_eq!(client.run_until_sent(), sent_to("a:1", 0));
    client.route.disconnect(client.now, "closed".into());

    for first_node in [node(1, 1, 1), in_cluster(3, node(1, 1, 1))] {
        client.nodes = vec![first_node, Node::Down, foreign(3)];
        client.route.begin(client.now);

        assert_eq!(client.run_until_sent().0, None);
        assert!(client.route.is_blocked_by_other_cluster());
    }
}

#[test]
fn first_reply_on_a_slow_network_does_not_decide() {
    let nodes = [foreign(1), own(2, 2, 1), own(3, 2, 1)];
    for (mut client, expected) in [(Client::for_write(nodes.clone()), Some("a:2".into())), (write_to(1, nodes), None)] {
        let Step::Probe(first_probe) = client.route.next(client.now, &mut client.operation) else { panic!() };
        client.now += Duration::from_secs(1);
        client.probe(first_probe);

        assert_eq!(client.run_until_sent(), (expected, 0));
    }
}

#[test]
fn stopped_node_and_node_without_an_id_do_not_delay_a_write() {
    for third_node in [Node::Down, Node::Frozen, node(3, 1, 1)] {
        let nodes = [own(1, 1, 1), own(2, 1, 1), third_node];
        assert_eq!(Client::for_write(nodes.clone()).run_until_sent(), sent_to("a:1", 0));
        assert_eq!(write_to(1, nodes).run_until_sent(), sent_to("a:1", 0));
    }
    assert_eq!(Client::for_write([node(1, 1, 1), own(2, 1, 1), Node::Down]).run_until_sent(), sent_to("a:1", 0));
}

#[test]
fn local_read_can_reach_either_cluster() {
    let nodes = [own(1, 1, 1), own(2, 1, 1), foreign(3)];
    let mut client = Client::new("a:3,a:2,a:1", Target::Node(NodeId(3)), read(true), nodes);
    assert_eq!(client.run_until_sent(), sent_to("a:3", 0));
}

#[test]
fn silent_address_is_waited_for_only_every_few_seconds() {
    let search_with = |second_node| {
        let mut client = Client::new("a:1,a:2", Target::Leader, read(false), [own(1, 1, 1), second_node]);
        assert_eq!(client.run_until_sent().0.as_deref(), Some("a:1"));
        client.route.tick(client.now);
        client
    };
    assert!(search_with(Node::Down).route.is_cluster_unconfirmed(), "a refused connection costs no time");

    let mut client = search_with(Node::Frozen);
    for (seconds, is_unconfirmed) in [(0, false), (2, false), (3, true)] {
        client.route.tick(client.now + Duration::from_secs(seconds));
        assert_eq!(client.route.is_cluster_unconfirmed(), is_unconfirmed, "after {seconds} s");
    }
}
