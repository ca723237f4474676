//! Implements the deliberate bugs that are tagged "Node I/O" in `bugs.rs`.
//!
//! The simulation records the I/O operations of each iteration of a node's main loop, and performs them afterwards.
//! These bugs edit the recorded operations in between, so the production loop needs no test hooks.
//!
//! An iteration consists of *steps* of the Raft algorithm. `Operation::EndOfStep` separates their operations.

use super::bugs::Mutant;
use super::io::{Operation, SimIo};
use crate::disk::DiskError;
use crate::node::inbox::Incoming;
use crate::node::raft_loop::RaftLoop;
use crate::node::raft_loop::replica::Replica;
use crate::types::message::Body;
use crate::types::{Record, Role};

/// Runs one iteration of the loop with `bug` injected. Bugs that corrupt Raft's state are delegated to `planted.rs`.
pub fn run_once(bug: Mutant, process: &mut RaftLoop<SimIo>) -> Result<(), DiskError> {
    let Replica { raft, io, store, .. } = &mut process.replica;
    let inputs = io.inbox.iter().filter_map(|item| match item {
        Incoming::Input(input) => Some(input),
        _ => None,
    });
    let before = raft.corrupt_before_iteration(bug, inputs.collect());
    let old_store = if bug == Mutant::InstallNotLoaded { Some(store.clone()) } else { None };

    let result = process.run_once();

    let Replica { raft, io, store, .. } = &mut process.replica;
    raft.corrupt_after_iteration(bug, before);

    let mut operations = Vec::from(std::mem::take(&mut io.operations));
    for step in operations.split_mut(|operation| matches!(operation, Operation::EndOfStep)) {
        reorder_operations(bug, step);
        skip_operations(bug, step, raft.role());
    }

    for operation in &mut operations {
        match (bug, operation) {
            (Mutant::AckOwnLastIndex, Operation::Send { message, .. }) => {
                if let Body::Matched { index, .. } = &mut message.body {
                    *index = raft.log().last().index;
                }
            }
            // For this bug, `skip_operations` removes the leader's sync. Perform it late instead, when the next sync
            // starts. `SetSyncStatus` marks the start of a sync.
            (Mutant::UnsyncedSelfAck, operation @ Operation::SetSyncStatus(_)) => *operation = Operation::Sync,
            (Mutant::RotationDropsEntries, Operation::Rotate { opening_records }) => {
                opening_records.retain(|record| !matches!(record, Record::Entry(_)));
            }
            // This write installs a snapshot. Put the old state machine back, as if the snapshot had not been loaded.
            (Mutant::InstallNotLoaded, Operation::Write { snapshot: Some(_), .. }) => {
                *store = old_store.clone().unwrap_or_default();
            }
            _ => {}
        }
    }

    io.operations = operations.into();
    result
}

/// Moves the operations that `bug` performs too early to the front of the step, before the sync.
fn reorder_operations(bug: Mutant, step: &mut [Operation]) {
    let is_early = |operation: &Operation| match bug {
        Mutant::SpeaksBeforeSync => matches!(operation, Operation::Send { .. }),
        Mutant::CommittedBeforeSync => matches!(operation, Operation::SaveCommit(_)),
        _ => false,
    };
    // `false` sorts first. The sort is stable, so the other operations keep their order.
    step.sort_by_key(|operation| !is_early(operation));
}

/// Disables the operations of the step that `bug` leaves out.
fn skip_operations(bug: Mutant, step: &mut [Operation], role: Role) {
    let writes_vote = has_write_of_only(step, |record| matches!(record, Record::Vote { .. }));
    let writes_entries = has_write_of_only(step, |record| matches!(record, Record::Entry(_)));

    for operation in step {
        let is_skipped = match (bug, &operation) {
            (Mutant::VoteNotWritten, Operation::Write { .. }) => writes_vote,
            (Mutant::DoubleVoteRestart, Operation::Sync) => writes_vote,
            (Mutant::UnsyncedSelfAck, Operation::Sync) => role == Role::Leader && writes_entries,
            (Mutant::CommittedNotWritten, Operation::SaveCommit(_)) => true,
            _ => false,
        };
        if is_skipped {
            // A wait of zero is a no-op.
            *operation = Operation::Wait(0);
        }
    }
}

/// Returns true if the step has a write whose records all satisfy `is_kind`.
fn has_write_of_only(step: &[Operation], is_kind: fn(&Record) -> bool) -> bool {
    step.iter().any(|operation| matches!(operation, Operation::Write { records, .. } if records.iter().all(is_kind)))
}
