//! Implements the deliberate bugs that are tagged "Node I/O" in `bugs/mod.rs`. A `Mutant` names one such bug.
//!
//! The simulation records the I/O operations of each iteration of a node's main loop, and performs them afterwards.
//! These bugs edit the recorded operations in between, so the production loop needs no test hooks.
//!
//! An iteration consists of steps of the Raft algorithm. `Operation::EndOfStep` separates their operations.

use super::bugs::Mutant;
use super::io::{Operation, SimIo};
use crate::disk::DiskError;
use crate::node::inbox::Incoming;
use crate::node::raft_loop::RaftLoop;
use crate::raft::Raft;
use crate::raft::ready::Input;
use crate::types::message::Body;
use crate::types::{Index, Record, Role};

/// Runs one iteration of the loop with `bug` injected.
pub fn run_once(bug: Mutant, process: &mut RaftLoop<SimIo>) -> Result<(), DiskError> {
    // The two `corrupt_` methods inject the bugs that change the fields of `Raft` (`planted.rs`). The first one
    // returns a part of the state before the iteration, which the second one needs.
    let replica = &mut process.replica;
    let old_raft_state = replica.raft.corrupt_before_iteration(bug, &raft_inputs(&replica.io));
    let store_to_restore = if bug == Mutant::InstallNotLoaded { Some(replica.state_machine.clone()) } else { None };

    let result = process.run_once();

    let replica = &mut process.replica;
    replica.raft.corrupt_after_iteration(bug, old_raft_state);

    let operations = replica.io.operations.make_contiguous();
    for step in operations.split_mut(|operation| matches!(operation, Operation::EndOfStep)) {
        edit_step(bug, step, &replica.raft);
    }

    // Put the old state machine back, as if the installed snapshot had not been loaded.
    if let Some(old_store) = store_to_restore
        && operations.iter().any(installs_snapshot)
    {
        replica.state_machine = old_store;
    }
    result
}

fn raft_inputs(io: &SimIo) -> Vec<&Input> {
    let mut inputs = Vec::new();
    for item in &io.inbox {
        if let Incoming::Input(input) = item {
            inputs.push(input);
        }
    }
    inputs
}

fn installs_snapshot(operation: &Operation) -> bool {
    matches!(operation, Operation::Write { snapshot: Some(_), .. })
}

fn edit_step(bug: Mutant, step: &mut [Operation], raft: &Raft) {
    use Operation::{SaveCommit, Send, Sync, Write};
    let is_vote = |record: &Record| matches!(record, Record::Vote { .. });

    match bug {
        // These perform an operation before the sync that it must wait for.
        Mutant::SpeaksBeforeSync => move_to_front(step, |operation| matches!(operation, Send { .. })),
        Mutant::CommittedBeforeSync => move_to_front(step, |operation| matches!(operation, SaveCommit(_))),

        // A vote is not written.
        Mutant::VoteNotWritten if has_write_of(step, is_vote) => {
            skip(step, |operation| matches!(operation, Write { .. }));
        }
        // A vote is written, but not synced.
        Mutant::DoubleVoteRestart if has_write_of(step, is_vote) => skip(step, |operation| matches!(operation, Sync)),
        // The last committed entry is not saved.
        Mutant::CommittedNotWritten => skip(step, |operation| matches!(operation, SaveCommit(_))),

        Mutant::UnsyncedSelfAck => delay_leader_sync(step, raft.role()),
        Mutant::AckOwnLastIndex => replace_acked_index(step, raft.log().last().index),
        Mutant::RotationDropsEntries => drop_entries_from_new_file(step),
        _ => {}
    }
}

/// Returns true if the step has a write whose records all satisfy `is_kind`. A write without records counts too.
fn has_write_of(step: &[Operation], is_kind: fn(&Record) -> bool) -> bool {
    step.iter().any(|operation| matches!(operation, Operation::Write { records, .. } if records.iter().all(is_kind)))
}

fn move_to_front(step: &mut [Operation], is_selected: fn(&Operation) -> bool) {
    // The sort is stable, so each of the two groups keeps its order.
    step.sort_by_key(|operation| if is_selected(operation) { 0 } else { 1 });
}

fn skip(step: &mut [Operation], is_selected: fn(&Operation) -> bool) {
    for operation in step {
        if is_selected(operation) {
            // A wait of zero is a no-op.
            *operation = Operation::Wait(0);
        }
    }
}

/// Leaves a leader's new entries unsynced until its next write, although the leader counts them as synced.
///
/// A write of the leader's entries changes as follows, so its only `Sync` covers the *previous* write:
///
/// ```text
/// before: SetSyncStatus, Write, Wait, Sync
/// after:  Sync,          Write, Wait
/// ```
///
/// `SetSyncStatus` becomes a `Sync` in every role, because the node may no longer be the leader at its next write.
fn delay_leader_sync(step: &mut [Operation], role: Role) {
    if role == Role::Leader && has_write_of(step, |record| matches!(record, Record::Entry(_))) {
        skip(step, |operation| matches!(operation, Operation::Sync));
    }

    for operation in step {
        if matches!(operation, Operation::SetSyncStatus(_)) {
            *operation = Operation::Sync;
        }
    }
}

/// Puts `wrong_index` into each `Matched`, the successful reply to an AppendEntries.
fn replace_acked_index(step: &mut [Operation], wrong_index: Index) {
    for operation in step {
        let Operation::Send { message, .. } = operation else { continue };
        if let Body::Matched { index, .. } = &mut message.body {
            *index = wrong_index;
        }
    }
}

/// `Rotate` continues the log in a new file. Removes the entries from the records that this file starts with.
fn drop_entries_from_new_file(step: &mut [Operation]) {
    for operation in step {
        if let Operation::Rotate { opening_records } = operation {
            opening_records.retain(|record| !matches!(record, Record::Entry(_)));
        }
    }
}
