//! The *mutants*: deliberate bugs that the simulation must catch. They show that the simulation's checks work.
//!
//! Many of the bugs have really occurred. The comments cite other Raft implementations by name, and raft-lab itself by
//! commit or version.
//!
//! A node makes some of its decisions through the traits [`Rules`] and [`TrustRules`]. Their default methods are the
//! correct rules, which [`Paper`] uses. Each mutant in the list has one of these forms:
//!
//! - `Name { methods }` replaces methods of `Rules`.
//! - `Name => trust { methods }` replaces methods of `TrustRules`.
//! - `Name = Variant` reuses a variant of `play::bugs::Bug`, the bugs of the students' exercises.
//! - `Name {}` replaces no method. A prefix in its comment says where the bug is injected: "Node I/O" (`loop_bugs.rs`),
//!   "Raft state" (`planted.rs`), or "Simulator" (the simulated disk, node or client).
//!
//! Some bugs concern extensions of Raft. `src/trust/mod.rs` explains how nodes detect a lost disk. To detect lost
//! entries, each node saves the id of its last committed entry in a file named `committed`.
//!
//! # How to add a mutant
//!
//! 1. Add its name and a comment to the list, with the method of `src/raft/rules.rs` or `src/trust/rules.rs` that it
//!    replaces. A new method needs a default, which is the correct rule.
//! 2. If it replaces no method, inject it in one of the places above. The simulator's bugs are in files such as
//!    `node.rs`, `world.rs` and `production_client/mod.rs`.
//! 3. If only a specialised simulation such as `damage.rs` can catch it, select that in `simulation_of`
//!    (`mutants.rs`).
//! 4. In `tests/paper.txt`, list it under the rule that it violates.
//! 5. Run the `UPDATE_MUTANTS` command in `mutants.rs`. If no seed catches the mutant, improve the simulation, not the
//!    mutant.

#[macro_use]
mod macros;

use std::time::Duration;

use crate::raft::rules::{Paper, Rules};
use crate::trust::TrustRules;
use crate::types::message::{Body, Conflict, Message};
use crate::types::{DiskId, EntryId, Identity, Index, Term};

/// Returns the mutant's rules, or the correct rules for `None`.
pub fn rules(mutant: Option<Mutant>) -> &'static dyn Rules {
    mutant.map_or(&Paper, Mutant::rules)
}

mutants! {
    /// Node I/O: a vote is written but not synced before it is sent (PySyncObj #84).
    DoubleVoteRestart {}

    /// Raft state: stepping down within the same term clears the vote (CCF #8094).
    SameTermForgetsVote {}

    /// A node votes for every candidate, even if it has already voted in that term.
    VotesTwice = VotesTwice

    /// A vote from an earlier term counts in the current term (xraft #33).
    StaleGrant = BelievesOldVotes

    /// "At least as up-to-date" compares only the lengths of the logs (openraft a48a3282).
    UpToDateByLength = ComparesLengths

    /// "At least as up-to-date" requires that neither the last term nor the length is lower. This is safe, but can
    /// leave no node able to win an election.
    UpToDateByBoth {
        fn up_to_date(&self, candidate: EntryId, own_last: EntryId) -> bool {
            candidate.index >= own_last.index && candidate.term >= own_last.term
        }
    }

    /// Raft state: a delayed, shorter AppendEntries truncates later entries that do not conflict (openraft 9540c904).
    StaleShortAppend {}

    /// Node I/O: a follower acknowledges its own last index instead of the last index in the message (CCF #6001).
    AckOwnLastIndex {}

    /// Raft state: a follower adopts the leader's commit index beyond the last entry in the message (scylla #9965).
    CommitBeyondMatched {}

    /// A delayed message can lower a follower's commit index (PySyncObj #166).
    CommitFallsBack {
        fn follower_commit(&self, _commit_index: Index, leader_commit: Index, last_new_index: Index) -> Index {
            // Correct: the maximum of this and the current commit index.
            leader_commit.min(last_new_index)
        }
    }

    /// Raft state: a leader that receives a newer term adopts it, but remains the leader (camunda #5360).
    DeposedSendsOn {}

    /// Entries of earlier terms are committed by counting their copies (Figure 8, PySyncObj #169).
    Figure8 = CountsOldEntries

    /// Node I/O: the leader counts its own copy before it is synced (etcd #14370).
    UnsyncedSelfAck {}

    /// Simulator: a failed sync is ignored.
    FsyncErrorIgnored {}

    /// Simulator: an append loses its session, which identifies retries. A retry after a failover then appends twice.
    SessionDropped {}

    /// Simulator: the client reconnects and resends its writes after 3 s without a reply.
    ResendsAfterSilence {}

    /// Simulator: the client does not probe other nodes while it waits for a reply, so it stays with a frozen leader.
    NoProbesWhileWaiting {}

    /// Simulator: `client append - --resume` treats input lines that it resends as new lines
    /// (`long_lived/outcomes.rs`).
    ResumedCountsAsNew {}

    /// Simulator: the client's timeout keeps running while its process is suspended.
    SuspendedTimeCounts {}

    /// Raft state: a candidate's new election keeps the votes of the previous one (raft-rs #83).
    OldVotesKept {}

    /// Raft state: a granted pre-vote, which only says that the node would vote, counts as a vote.
    PreVoteIsVote {}

    /// A node grants its vote without checking that the candidate's log is up-to-date.
    AnyLogWins = VotesForAnyLog

    /// A node with a wiped disk is still trusted (rethinkdb #5289).
    WipedDiskCounts => trust {
        fn is_right_disk(&self, _registered: DiskId, _presented: DiskId) -> bool {
            true
        }
    }

    /// A follower does not check prevLogTerm.
    PrevNotChecked {
        fn prev_log_matches(&self, _prev: EntryId, own_entry: Option<EntryId>) -> bool {
            // Correct: `own_entry == Some(prev)`.
            own_entry.is_some()
        }
    }

    /// A follower compares entries only by index and term. This misses conflicts after a restore from backups
    /// (`copies.rs`).
    OnlyIdsCompared {
        fn compares_checksums(&self) -> bool {
            false
        }
    }

    /// Simulator: a node ignores its `committed` file if the log lacks the saved entry (`damage.rs`).
    IgnoresCommittedFile {}

    /// Simulator: a node ignores the checksum in its `committed` file (`damage.rs`).
    IgnoresCommittedCrc {}

    /// An acknowledgement from an earlier term counts in the current term.
    StaleAck {
        fn is_stale(&self, message: &Message, current_term: Term) -> bool {
            // `Matched` is the successful reply to an AppendEntries.
            message.term < current_term && !matches!(message.body, Body::Matched { .. })
        }
    }

    /// A leader does not step down when it gets no replies from a majority (no check-quorum).
    NoCheckQuorum {
        fn quorum_time_left(&self, _silence: Duration, timeout: Duration) -> Option<Duration> {
            // Correct: `None` once the silence has lasted for `timeout`.
            Some(timeout)
        }
    }

    /// Node I/O: all messages are sent before the disk write. Only a leader's AppendEntries may be sent that early.
    SpeaksBeforeSync {}

    /// Node I/O: a new term or vote is not written.
    VoteNotWritten {}

    /// Node I/O: the `committed` file is written before the log is synced.
    CommittedBeforeSync {}

    /// Node I/O: the `committed` file is never written.
    CommittedNotWritten {}

    /// Node I/O: a leader's snapshot is installed on disk, but not loaded into the state machine.
    InstallNotLoaded {}

    /// Node I/O: when the log continues in a new file, the entries that are not applied yet are not copied to it.
    RotationDropsEntries {}

    /// A leader serves reads before it has committed an entry of its term (etcd #7331).
    ReadBeforeNoop {
        fn has_committed_in_term(&self, _last_committed_term: Term, _current_term: Term) -> bool {
            // Correct: only if the two terms are equal.
            true
        }
    }

    /// A leader confirms a read with replies to messages that it sent before the read arrived (etcd #20418).
    ///
    /// To confirm that it still leads, a leader sends a round of AppendEntries.
    LateAckRead {
        fn read_round(&self, current_round: u64) -> u64 {
            // Correct: `current_round + 1`.
            current_round
        }
    }

    /// A follower rejects a stale AppendEntries with the new term, but echoes the request's old round number.
    ///
    /// Suppose that A sends a request in term 1, which is delayed until A is the leader again in term 3. The rejection
    /// carries term 3, so A takes its round number for one of term 3, and may wrongly confirm a read.
    StaleRoundRefusal {
        fn answer_to_stale(&self, request: &Body) -> Option<Body> {
            match *request {
                Body::AppendEntries { prev, round, .. } => {
                    Some(Body::Rejected { prev, conflict: Conflict::ResumeAt(prev.index + 1), round })
                }
                _ => Paper.answer_to_stale(request),
            }
        }
    }

    /// Raft state: after installing a snapshot, the log keeps its previous last term.
    InstallKeepsTerm {}

    /// Installing a snapshot also removes the acknowledged entries that follow the snapshot.
    InstallDropsTail {
        fn keeps_tail(&self, _snapshot_last: EntryId, _own_entry: Option<EntryId>) -> bool {
            // Correct: `own_entry == Some(snapshot_last)`.
            false
        }
    }

    /// Raft state: a readmitted disk is trusted before the entry that readmits it is committed.
    ReadmittedUncommitted {}

    /// Like `WipedDiskCounts`, but only readmitted nodes have the bug. `node.rs` gives the others the correct rules.
    StrangerTrusted => trust {
        fn is_right_disk(&self, _registered: DiskId, _presented: DiskId) -> bool {
            true
        }
    }

    /// Node A stops voting as soon as it gets a refusal from node B. A believes this even if it does not trust B.
    RefusalBelieved => trust {
        fn filter_untrusted(&self, message: Message, trusted: bool) -> Option<Message> {
            // Correct: drop all messages of an untrusted peer, by returning `None`.
            let is_refusal = matches!(message.body, Body::Refused { .. });
            if trusted || is_refusal { Some(message) } else { None }
        }

        fn refusal_stops_voting(&self, _knows_cluster: bool) -> bool {
            // Correct: only if the node does not know its cluster id, as after the loss of its data.
            true
        }
    }

    /// A node adopts the term of a peer whose disk is untrusted.
    UntrustedTermAdopted => trust {
        fn filter_untrusted(&self, message: Message, trusted: bool) -> Option<Message> {
            // Of an untrusted peer's message, keep only the term: `TermIsOver` is a message without fields.
            Some(if trusted { message } else { Message { body: Body::TermIsOver, ..message } })
        }
    }

    /// A node that installs a snapshot ignores the disks that the snapshot registers.
    IdentityNotInSnapshot => trust {
        fn installed_identity(&self, own_identity: &Identity, _snapshot_identity: &Identity) -> Identity {
            own_identity.clone()
        }
    }

    /// Simulator: a message from before a node's readmission arrives after the handshake that announces the
    /// readmission.
    HelloOvertakes {}

    /// A node repeats its vote without checking the candidate's log again.
    RepeatedVoteUnchecked {
        fn checks_logs_after_voting(&self) -> bool {
            false
        }
    }
}
