//! Backward-compatibility tests for the library's public API. Code that was written for an earlier release must still
//! compile, so these tests deliberately use old names and paths. They also cover items that the project itself no
//! longer uses.

use raft_lab::disk::Stored;
use raft_lab::raft::log::Log;
use raft_lab::types::{Command, Entry, EntryId, Identity};
use raft_lab::{play, session, verify};

#[test]
fn released_paths_still_compile() {
    // This script creates three nodes and fires node 1's election timer, so node 1 sends two messages.
    let run = play::story("lab 3\ntimer 1");
    let messages: &[play::InFlight] = &run.messages;
    let _: &[play::network::InFlight] = messages;
    let _: fn(&Stored) -> &Identity = Stored::identity;
    let _ = (session::endpoints::Whom::Leader, verify::property::Property::ALL);
    assert_eq!((messages.len(), play::NEVER), (2, "not possible"));
}

#[test]
fn renamed_types_and_functions_keep_their_old_names() {
    use raft_lab::session::no_answer::Why::*;
    assert_eq!(Refused, session::no_answer::NoAnswerKind::Refused);
    assert!(raft_lab::event::Fact::HeartbeatSent { to: Vec::new() }.is_heartbeat());
    let _: fn(&verify::logs::Logs) -> verify::logs::Judgement = verify::logs::judge;
}

#[test]
#[allow(deprecated)]
fn renamed_methods_keep_their_old_names() {
    let mut log = Log::default();
    let record = log.append(Entry { id: EntryId::new(1, 1), command: Command::Noop });
    let batch = log.writing(&[record]);
    log.persisted(batch);
    assert_eq!((log.durable(), log.sum(1)), (1, log.checksum(1)));
    assert!(play::story("lab 3\ntimer 1").broken().is_empty());
}
