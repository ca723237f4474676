//! Unit tests for [`Changes`]: when a write is resent, moves to a new session, or fails.

use crate::session::change::Change;
use crate::session::changes::{Changes, Outcome, WINDOW};
use crate::session::exchange::{Exchange, ReplyProgress};
use crate::types::{EntryId, Session};
use crate::wire::client::{Answer, Request};

const TEXT: &str = "grüße";
const SESSION: &str = "session 1-fb7e34673560bcaf";
const EXPIRED: &str = "error session-expired evicted";
const GAP: &str = "error session-gap expected 1 lost";

fn hear(changes: &mut Changes, line: &str) -> ReplyProgress<Outcome> {
    changes.on_reply(Answer::decode(line).unwrap())
}

fn send_new_change(changes: &mut Changes) {
    changes.push(Change::Append(TEXT.into()));
    changes.take_requests();
}

fn open_session(changes: &mut Changes) {
    assert_eq!(changes.take_requests(), [Request::Session]);
    assert_eq!(changes.take_requests(), [], "the request is in flight");
    assert!(matches!(hear(changes, SESSION), ReplyProgress::Done(Outcome::SessionOpened(_))));
}

/// Commits one change as the entry 2@1, and sends a second one.
fn with_second_change_sent(mut changes: Changes) -> Changes {
    changes.push(Change::Append(TEXT.into()));
    open_session(&mut changes);
    changes.take_requests();
    hear(&mut changes, "ok 2@1");

    send_new_change(&mut changes);
    changes
}

/// Reconnects, and answers that the cluster still has the entry 2@1.
fn pass_loss_check(changes: &mut Changes) -> ReplyProgress<Outcome> {
    changes.on_reconnect();
    assert_eq!(changes.take_requests(), [Request::Log { from: 2, local: false }]);

    changes.on_reply(Answer::Entry { id: EntryId::new(2, 1), text: TEXT.into() });
    changes.on_reply(Answer::End { next: 3, commit: 2 })
}

fn failure(progress: ReplyProgress<Outcome>) -> String {
    let ReplyProgress::Done(Outcome::SessionExpired(_, message)) = progress else {
        panic!("the change has not failed")
    };
    message
}

#[test]
fn a_change_with_one_copy_moves_to_a_new_session_and_is_resent_there() {
    let mut changes = with_second_change_sent(Changes::default());
    assert!(matches!(hear(&mut changes, EXPIRED), ReplyProgress::Retry(_)));
    assert_eq!(changes.possibly_appended(), 0);

    assert!(matches!(pass_loss_check(&mut changes), ReplyProgress::More));
    open_session(&mut changes);
    let requests = changes.take_requests();

    // The copy in the new session is no reason to fail.
    assert!(matches!(pass_loss_check(&mut changes), ReplyProgress::More));
    assert_eq!(changes.take_requests(), requests);
}

#[test]
fn a_change_with_two_copies_fails_after_the_loss_check() {
    let mut changes = with_second_change_sent(Changes::default());
    changes.on_reconnect();
    changes.take_requests();

    assert!(matches!(hear(&mut changes, EXPIRED), ReplyProgress::Retry(_)));
    assert_eq!(failure(pass_loss_check(&mut changes)), "the session had expired");
}

/// Without a committed change there is no loss check, so the replies to the later changes arrive too.
#[test]
fn a_change_with_two_copies_is_not_resent_after_further_rejections() {
    let mut changes = Changes::default();
    changes.push(Change::Append(TEXT.into()));
    open_session(&mut changes);
    send_new_change(&mut changes);
    changes.on_reconnect();
    changes.take_requests();

    for _ in 0..2 {
        assert_eq!(failure(hear(&mut changes, EXPIRED)), "evicted");
    }
}

#[test]
fn a_redirected_copy_cannot_be_committed() {
    let mut changes = with_second_change_sent(Changes::default());
    assert!(changes.may_be_committed());

    hear(&mut changes, "redirect node_2 a:2");
    assert!(!changes.may_be_committed());
}

#[test]
fn a_gap_fails_only_a_change_that_depends_on_the_lost_one() {
    let mut changes = with_second_change_sent(Changes::default());
    assert_eq!(failure(hear(&mut changes, GAP)), "the cluster has lost committed writes, including entry 2@1");
    assert_eq!(changes.possibly_appended(), 0);

    let mut changes = with_second_change_sent(Changes::independent());
    assert!(matches!(hear(&mut changes, GAP), ReplyProgress::Retry(_)));
    changes.on_reconnect();
    open_session(&mut changes);
}

#[test]
fn an_earlier_process_has_sent_nothing_in_a_new_session() {
    let Ok(Answer::Session(client)) = Answer::decode(SESSION) else { panic!("{SESSION}") };
    let (mut changes, _) = Changes::resume_with_replay(Session { client, seq: 1 });
    // The earlier process may have sent one window of changes.
    for _ in 0..WINDOW {
        send_new_change(&mut changes);
        hear(&mut changes, "ok 2@1");
    }

    send_new_change(&mut changes);
    hear(&mut changes, EXPIRED);
    pass_loss_check(&mut changes);
    open_session(&mut changes);

    changes.push(Change::Append(TEXT.into()));
    assert_eq!(changes.possibly_appended(), 0);
}

#[test]
fn a_reply_without_a_request_is_not_taken_for_that_of_an_unsent_change() {
    let mut changes = with_second_change_sent(Changes::default());
    changes.on_reconnect();

    let progress = hear(&mut changes, "ok 3@1");

    assert!(matches!(progress, ReplyProgress::Retry(reason) if reason == "sent more answers than expected"));
    assert_eq!(changes.pending_count(), 1);
}
