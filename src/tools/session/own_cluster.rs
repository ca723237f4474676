//! Decides which cluster the user means if the addresses lead to several. One mistyped port is enough for that, and the
//! leader of the other cluster may well have the highest term.
//!
//! Each node's status has the id of its cluster. If the ids differ, the *own cluster* is the one that a majority of the
//! listed addresses belongs to, and the other nodes are *foreign*. A node without an id is no second cluster: it may
//! just be new.

use super::endpoints::{Endpoint, Endpoints};
use super::no_answer::NoAnswerKind;
use crate::types::ClusterId;

/// What the cluster ids in the replies so far show.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OwnCluster {
    /// There is at most one id.
    Undisputed(Option<ClusterId>),
    /// There are several ids, and a majority of the listed addresses has this one.
    Majority(ClusterId),
    /// There are several ids, and none has a majority.
    Unknown,
}

impl<C> Endpoints<C> {
    pub(super) fn own_cluster(&self) -> OwnCluster {
        let mut ids = self.all.iter().filter_map(|endpoint| endpoint.cluster);
        let first_id = ids.next();
        if ids.all(|id| Some(id) == first_id) {
            return OwnCluster::Undisputed(first_id);
        }

        for id in self.listed().iter().filter_map(|endpoint| endpoint.cluster) {
            if self.has_listed_majority(id) {
                return OwnCluster::Majority(id);
            }
        }
        OwnCluster::Unknown
    }

    pub(super) fn has_listed_majority(&self, id: ClusterId) -> bool {
        let members = self.listed().iter().filter(|endpoint| endpoint.cluster == Some(id));
        members.count() > self.listed_count / 2
    }

    /// Returns whether waiting may show which cluster is the user's. A running node without an id may soon get one, and
    /// complete a majority. A stopped node may return with another id, if its cluster has been replaced.
    pub(super) fn may_ids_change(&self) -> bool {
        let own_cluster = self.own_cluster();
        self.listed().iter().any(|endpoint| match endpoint.status() {
            Some(status) => status.cluster.is_none(),
            None => endpoint.cluster.is_some() && own_cluster == OwnCluster::Unknown,
        })
    }

    /// Turns each reply of a foreign node into a failed probe, so that its term and its leader count for nothing.
    pub(super) fn discard_foreign_replies(&mut self) {
        let own_cluster = self.own_cluster();
        for endpoint in &mut self.all {
            if !own_cluster.is_foreign(endpoint) {
                continue;
            }

            // The own cluster probably has a node with the same number.
            endpoint.node = None;
            if endpoint.status().is_some() {
                endpoint.record_failure(NoAnswerKind::OtherCluster.into());
            }
        }
    }
}

impl OwnCluster {
    pub(super) fn is_foreign<C>(self, endpoint: &Endpoint<C>) -> bool {
        let OwnCluster::Majority(own_id) = self else { return false };
        endpoint.cluster.is_some_and(|id| id != own_id)
    }

    /// Returns whether a request that needs the leader may go to this endpoint.
    pub(super) fn admits<C>(self, endpoint: &Endpoint<C>) -> bool {
        match self {
            OwnCluster::Undisputed(_) => true,
            OwnCluster::Majority(own_id) => endpoint.cluster == Some(own_id),
            OwnCluster::Unknown => false,
        }
    }

    /// Returns whether the endpoint's reply confirms the choice of the cluster. As long as no node has an id, each
    /// does.
    pub(super) fn is_confirmed_by<C>(self, endpoint: &Endpoint<C>) -> bool {
        match self {
            OwnCluster::Undisputed(id) => endpoint.cluster == id,
            _ => self.admits(endpoint),
        }
    }
}
