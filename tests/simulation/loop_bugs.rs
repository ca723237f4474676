//! Implements the deliberate bugs that are tagged "Node I/O" in `bugs.rs`.
//!
//! The simulation records the I/O operations of each iteration of a node's main loop, and performs them afterwards.
//! These bugs edit the recorded operations in between, so the production loop needs no test hooks.

use super::bugs::Mutant;
use super::io::{Operation, SimIo};
use crate::disk::DiskError;
use crate::node::inbox::Incoming;
use crate::node::raft_loop::RaftLoop;
use crate::node::raft_loop::replica::Replica;
use crate::types::message::{Body, Message};
use crate::types::{Record, Role};

/// Runs one iteration of the loop with `bug` injected. Bugs that corrupt Raft's state are delegated to `planted.rs`.
pub fn run_once(bug: Mutant, process: &mut RaftLoop<SimIo>) -> Result<(), DiskError> {
    let Replica { raft, io, store, .. } = &mut process.replica;
    let inputs = io.inbox.iter().filter_map(|item| if let Incoming::Input(input) = item { Some(input) } else { None });
    let corrupt_state_after_iteration = raft.inject_bug(bug, inputs.collect());
    let old_store = (bug == Mutant::InstallNotLoaded).then(|| store.clone());

    let result = process.run_once();

    let Replica { raft, io, store, .. } = &mut process.replica;
    corrupt_state_after_iteration(raft);
    let mut operations = Vec::from(std::mem::take(&mut io.operations));
    for step in operations.split_mut(|operation| matches!(operation, Operation::EndOfStep)) {
        reorder_or_skip(bug, step, raft.role());
    }
    for operation in &mut operations {
        match (bug, operation) {
            (Mutant::AckOwnLastIndex, Operation::Send(_, Message { body: Body::Matched { index, .. }, .. }, _)) => {
                *index = raft.log().last().index;
            }
            // For this bug, `reorder_or_skip` removes the leader's sync. Perform it late instead, when the next sync
            // starts. `SyncStatus(Some(_))` marks the start of a sync.
            (Mutant::UnsyncedSelfAck, operation @ Operation::SyncStatus(Some(_))) => *operation = Operation::Sync,
            (Mutant::RotationDropsEntries, Operation::Rotate(opening_records)) => {
                opening_records.retain(|record| !matches!(record, Record::Entry(_)));
            }
            // This write installs a snapshot. Put the old state machine back, as if the snapshot had not been loaded.
            (Mutant::InstallNotLoaded, Operation::Write(_, Some(_))) => *store = old_store.clone().unwrap_or_default(),
            _ => {}
        }
    }
    io.operations = operations.into();
    result
}

/// Reorders or disables operations as `bug` requires. `step` holds the operations of one step of the Raft algorithm.
fn reorder_or_skip(bug: Mutant, step: &mut [Operation], role: Role) {
    let has_batch_of = |is_kind: fn(&Record) -> bool| {
        step.iter().any(|operation| matches!(operation, Operation::Write(records, _) if records.iter().all(is_kind)))
    };
    let writes_vote = has_batch_of(|record| matches!(record, Record::Vote { .. }));
    let leader_writes_entries = role == Role::Leader && has_batch_of(|record| matches!(record, Record::Entry(_)));
    // Move the affected operations to the front, before the sync. The sort is stable, so the others keep their order.
    step.sort_by_key(|operation| match (bug, operation) {
        (Mutant::SpeaksBeforeSync, Operation::Send(..)) | (Mutant::CommittedBeforeSync, Operation::SaveCommit(_)) => 0,
        _ => 1,
    });
    for operation in step {
        let is_skipped = match (bug, &operation) {
            (Mutant::VoteNotWritten, Operation::Write(..)) | (Mutant::DoubleVoteRestart, Operation::Sync) => {
                writes_vote
            }
            (Mutant::UnsyncedSelfAck, Operation::Sync) => leader_writes_entries,
            (Mutant::CommittedNotWritten, Operation::SaveCommit(_)) => true,
            _ => false,
        };
        if is_skipped {
            // A wait of zero is a no-op.
            *operation = Operation::Wait(0);
        }
    }
}
