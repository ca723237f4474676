//! Detects a list of addresses that is shorter or longer than the cluster. For example, `CLUSTER` still has
//! three addresses after the user has started five nodes. Reads and writes work with such a list, but a fault reaches
//! only the listed nodes, and the list's length says nothing about majorities.

use std::fmt;

use raft_lab::settings::cluster::Cluster;
use raft_lab::wire::client::NodeStatus;

use super::poll::{StopEarly, poll_with_retries, statuses_of};
use crate::net::config::Config;

#[derive(Clone, Copy)]
pub struct SizeMismatch {
    address_count: u64,
    cluster_size: u64,
}

impl SizeMismatch {
    /// Compares the list with the cluster size in `statuses`. Returns `None` if the list fits, or if the size is
    /// unknown because there is no status or the statuses disagree.
    pub fn find<'a>(cluster: &Cluster, statuses: impl IntoIterator<Item = &'a NodeStatus>) -> Option<SizeMismatch> {
        let mut sizes = statuses.into_iter().map(|status| status.size);
        let cluster_size = sizes.next()?;
        let do_nodes_agree = sizes.all(|size| size == cluster_size);

        let address_count = cluster.size();
        if address_count == cluster_size || !do_nodes_agree {
            return None;
        }
        Some(SizeMismatch { address_count, cluster_size })
    }

    /// Like [`SizeMismatch::find`], but asks the nodes, and takes the first reply.
    pub fn poll(config: &Config) -> Option<SizeMismatch> {
        let polled_nodes = poll_with_retries(config, StopEarly::OnAnyReply);
        SizeMismatch::find(&config.cluster, statuses_of(&polled_nodes))
    }

    pub fn lacks_addresses(self) -> bool {
        self.address_count < self.cluster_size
    }
}

impl fmt::Display for SizeMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SizeMismatch { address_count, cluster_size } = self;
        if self.lacks_addresses() {
            write!(f, "CLUSTER lists {address_count} of {cluster_size} nodes")?;
        } else {
            write!(f, "CLUSTER lists {address_count} addresses, but the cluster size is {cluster_size}")?;
        }
        write!(f, "; give one address per node in CLUSTER or --cluster")
    }
}
