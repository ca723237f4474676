//! Additions to the Raft paper that have a file of their own. The other files of `raft/` follow the paper, and in
//! `progress.rs` and `reads.rs` also Ongaro's thesis. There, the word "Extension" marks the calls to these files, and
//! smaller additions.
//!
//! Availability:
//!
//! - `pre_vote.rs`: a disconnected node does not depose the leader, and a leader without a majority steps down.
//! - `slow_link.rs`: a message that takes longer than an election timeout to arrive causes no election.
//!
//! Lost and damaged disks:
//!
//! - `trust.rs`: a node that returns with an empty or different disk cannot vote until an operator readmits it.
//! - `saved_commit.rs`: a node remembers its last committed entry across restarts.
//! - `missing_entry.rs`: a node that has lost a committed entry waits for it before it starts an election.
//! - `damaged_follower.rs`: the leader resends entries that a follower has acknowledged and then lost.
//! - `divergence.rs`: the nodes detect logs that differ after a restore from backup.
//! - `compacted_entries.rs`: that comparison also works if the follower's snapshot has replaced the entries.
//!
//! Other:
//!
//! - `commit_delay.rs`: under load, a new commit index is sent with the next entry.
//! - `validation.rs`: a node rejects messages that no correct node can send.

mod commit_delay;
mod compacted_entries;
mod damaged_follower;
mod divergence;
mod missing_entry;
mod pre_vote;
mod saved_commit;
mod slow_link;
mod trust;
mod validation;

#[cfg(test)]
mod tests;
