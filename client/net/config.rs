//! [`Config`] says where requests go, and how long they may take.

use std::time::Duration;

use raft_lab::settings::cluster::Cluster;

#[derive(Clone)]
pub struct Config {
    /// The addresses of the nodes.
    pub cluster: Cluster,
    /// How long to keep retrying without progress before giving up.
    pub timeout: Duration,
    /// Is called with the reason for a long wait, such as `no leader found yet`.
    pub on_wait: Option<fn(&str)>,
}

impl Config {
    /// Returns a configuration without [`Config::on_wait`].
    pub fn quiet(cluster: &Cluster, timeout: Duration) -> Config {
        Config { cluster: cluster.clone(), timeout, on_wait: None }
    }
}
