//! Whether this node may vote and serve reads with its own disk. `mod.rs` explains the terms.
//!
//! A node that has lost its disk can learn that in two ways. If its own log registers another disk, it neither votes
//! nor serves reads. Otherwise it depends on its peers' refusals, which have two effects:
//!
//! - It does not vote, unless it has a cluster id. With one, it has committed entries, and judges by those.
//! - It serves no reads. If there is a leader, only the leader's refusal has that effect.
//!
//! A refusal lasts until one of these events suggests that it is outdated. If it is not, the peer repeats it when it
//! gets this node's next message.
//!
//! | event | which refusals end | function |
//! |---|---|---|
//! | a connection to or from a peer closes, or cannot be opened | that peer's | `clear_distrust` |
//! | a peer has another disk, or has joined a cluster or been readmitted | that peer's | `clear_distrust` |
//! | this node's own readmission is committed | all | `forget_refusals` |
//! | this node has caught up with a leader, even a deposed one | all | `forget_refusals` |

use super::{Registrations, Trust};
use crate::event::Reason;
use crate::event::advice::lost_disk_help;
use crate::types::{DiskId, Hello, NodeId, Term};

/// What a node must do about a peer's refusal of its disk.
#[derive(Debug, PartialEq, Eq)]
pub struct DiskRefusal {
    /// The error to print.
    pub message: String,
    /// Whether the node must stop voting and starting elections.
    pub must_step_down: bool,
}

// The start and the end of a refusal.
impl Trust {
    /// Handles a refusal from `peer`, which expects this node to have `expected_disk`. Returns `None` if the refusal is
    /// ignored.
    pub fn on_refusal(&mut self, peer: NodeId, expected_disk: DiskId, log: &Registrations) -> Option<DiskRefusal> {
        let node = self.local.node;
        let local_disk = self.local.disk.id;

        // With the right disk, the message is no refusal of that disk, but `Body::conflicting_log`.
        let is_about_log = expected_disk == local_disk;
        let is_already_known = !self.trusts_own_disk(log);
        if is_about_log || is_already_known {
            return None;
        }
        self.refused_by.insert(peer);

        let must_step_down = self.refusals_stop_voting();
        let message = if must_step_down {
            let location = match &self.data_dir {
                Some(dir) => format!(" in {dir}"),
                None => String::new(),
            };
            let help = lost_disk_help(node);
            format!(
                "{peer} expects this node to have disk {expected_disk}, but it has disk {local_disk}{location}, so it \
                 neither votes nor starts elections; help: {help}"
            )
        } else {
            format!("{peer} does not trust this node's disk, and expects disk {expected_disk}; this may be temporary")
        };
        Some(DiskRefusal { message, must_step_down })
    }

    /// Calls `clear_distrust`, unless the peer was already trusted with this hello or a newer one. Such a hello must
    /// not erase the peer's refusal, which may have overtaken it on the other connection.
    pub(crate) fn clear_distrust_if_changed(&mut self, hello: &Hello) {
        let has_changed = self.trusted_hellos.get(&hello.node).is_none_or(|known| {
            let has_joined_cluster = hello.cluster.is_some() && hello.cluster != known.cluster;
            has_joined_cluster || hello.disk.id != known.disk.id || hello.disk.readmitted_by > known.disk.readmitted_by
        });
        if has_changed {
            self.clear_distrust(hello.node);
        }
    }

    /// Forgets distrust in both directions: that the peer has refused this node, and that this node ignores the peer.
    pub fn clear_distrust(&mut self, peer: NodeId) {
        self.refused_by.remove(&peer);
        self.untrusted_hellos.remove(&peer);
    }

    pub(crate) fn forget_refusals(&mut self) {
        self.refused_by.clear();
    }
}

// What this node may do.
impl Trust {
    /// Checks whether this node may vote in `term`, for itself or for another node.
    pub fn may_vote_in(&self, term: Term, log: &Registrations) -> Result<(), Reason> {
        if !self.trusts_own_disk(log) {
            return Err(Reason::OtherDisk);
        }

        if let Some(peer) = self.refused_by.first()
            && self.refusals_stop_voting()
        {
            return Err(Reason::NewDisk { peer: *peer });
        }

        // A readmitted node does not know which votes it has cast with its lost disk, so it may vote only in later
        // terms. For a node that was never readmitted, this is term 0, in which there is no election.
        let readmit_term = self.identity.last_readmission(self.local.node).term;
        if term <= readmit_term {
            return Err(Reason::ReadmittedInTerm { term: readmit_term });
        }
        Ok(())
    }

    /// Returns false if this node's data may be incomplete, so that it must not answer reads from it.
    pub(crate) fn may_serve_reads(&self, leader: Option<NodeId>, log: &Registrations) -> bool {
        let is_refused = match leader {
            Some(leader) => self.refused_by.contains(&leader),
            None => !self.refused_by.is_empty(),
        };
        !is_refused && self.trusts_own_disk(log)
    }

    fn trusts_own_disk(&self, log: &Registrations) -> bool {
        self.check_hello(&self.hello(), log).is_ok()
    }

    /// Returns true if a refusal stops this node from voting, which is the case until it has a cluster id. Without this
    /// rule, two of three nodes that have lost their disks could elect one of themselves, and form a second cluster.
    fn refusals_stop_voting(&self) -> bool {
        let knows_cluster = self.identity.cluster.is_some();
        self.rules.refusal_stops_voting(knows_cluster)
    }
}
