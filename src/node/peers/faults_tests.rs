//! What injected faults do to the messages for a mock peer, and to the reply timer.

use std::thread;
use std::time::Duration;

use super::faults::LinkFaults;
use super::link::MIN_CONNECTION_AGE;
use super::tests::{MockPeer, NO_REPLY_TIMEOUT, append_entries, chunk, vote, wait_for};
use crate::types::NodeId;
use crate::wire::fault::{CutDirection, Fault, HoldAction};

const PEER: NodeId = NodeId(2);

fn inject(peer: &MockPeer, fault: Fault) {
    peer.link.apply_fault(&fault);
    peer.wait_until_idle();
}

fn held(action: HoldAction) -> Fault {
    Fault::Held { action, peers: vec![PEER] }
}

fn cut_to_peer() -> Fault {
    Fault::Cut { way: CutDirection::To, peers: vec![PEER] }
}

fn is_timer_running(peer: &MockPeer) -> bool {
    !peer.link.reply_timer.elapsed().is_zero()
}

#[track_caller]
fn start_timer_with_request(peer: &MockPeer) {
    peer.link.send(append_entries(1, "é"), None);
    wait_for("the reply timer", || is_timer_running(peer).then_some(()));
}

#[test]
fn reply_timer_stops_at_a_message_or_a_new_connection() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let connection = peer.answer(peer.accept());

    start_timer_with_request(&peer);
    peer.link.record_received();
    assert!(!is_timer_running(&peer), "after a message");

    start_timer_with_request(&peer);
    drop(connection);
    let _new_connection = peer.answer(peer.accept());
    assert!(!is_timer_running(&peer), "on a new connection");
}

#[test]
fn dropped_request_starts_the_reply_timer_and_heal_stops_it() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let _connection = peer.answer(peer.accept());

    inject(&peer, cut_to_peer());
    start_timer_with_request(&peer);

    inject(&peer, Fault::Heal);
    assert!(!is_timer_running(&peer));

    inject(&peer, cut_to_peer());
    peer.link.enqueue(chunk());
    wait_for("the reply timer of a chunk", || is_timer_running(&peer).then_some(()));
}

#[test]
fn reply_timer_does_not_run_while_messages_are_held() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let _connection = peer.answer(peer.accept());

    inject(&peer, held(HoldAction::Hold));
    peer.link.send(append_entries(1, "é"), None);
    inject(&peer, held(HoldAction::Pass));

    assert!(!is_timer_running(&peer));
}

#[test]
fn held_messages_survive_a_reconnect_of_the_peer() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let mut connection = peer.answer(peer.accept());
    inject(&peer, held(HoldAction::Hold));
    peer.link.send(vote(1), None);

    // Without the fault, a connection of this age would be replaced.
    thread::sleep(MIN_CONNECTION_AGE + Duration::from_millis(100));
    peer.connect_back();
    inject(&peer, held(HoldAction::Pass));

    assert_eq!(peer.receive(&mut connection), vote(1));
}

#[test]
fn cut_drops_a_message_that_was_held() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let mut connection = peer.answer(peer.accept());
    inject(&peer, held(HoldAction::Hold));
    peer.link.send(vote(1), None);
    peer.wait_until_idle();

    for fault in [cut_to_peer(), held(HoldAction::Pass), Fault::Heal] {
        inject(&peer, fault);
    }
    peer.link.send(vote(2), None);

    assert_eq!(peer.receive(&mut connection), vote(2));
}

#[test]
fn message_does_not_overtake_a_delayed_one() {
    let peer = MockPeer::start(NO_REPLY_TIMEOUT);
    let connection = peer.answer(peer.accept());
    inject(&peer, Fault::Delay { peer: PEER, by: NO_REPLY_TIMEOUT });
    peer.link.send(vote(1), None);
    peer.wait_until_idle();

    // The sender is busy with a handshake, so it finds the end of the delay and the second vote at the same time.
    drop(connection);
    let connection = peer.accept();
    peer.link.set_faults(LinkFaults::default());
    peer.link.send(vote(2), None);
    let mut connection = peer.answer(connection);

    assert_eq!([peer.receive(&mut connection), peer.receive(&mut connection)], [vote(1), vote(2)]);
}
