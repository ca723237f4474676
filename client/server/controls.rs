//! [`Controls`] is the state that the buttons of the web page share.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use raft_lab::settings::cluster::Cluster;

use super::nodes::NodeControl;
use super::restart::Restarter;
use crate::page::tape::Tape;

pub struct Controls {
    pub cluster: Cluster,
    pub nodes: Box<dyn NodeControl>,
    pub restarter: Restarter,
    /// Gets a note for each action.
    pub tape: Arc<Tape>,

    /// The appends whose outcome is not known yet, oldest first.
    pub append_queue: Mutex<VecDeque<QueuedAppend>>,
    /// Held while the server forces a split vote, so that only one is in progress at a time.
    pub split_vote_lock: Mutex<()>,
}

/// A string that the page's user wants to append to the replicated log.
#[derive(Clone)]
pub struct QueuedAppend {
    pub text: Arc<str>,
    pub queued_at: Instant,
}

impl Controls {
    pub fn new(cluster: Cluster, nodes: Box<dyn NodeControl>, restarter: Restarter, tape: Arc<Tape>) -> Controls {
        Controls { cluster, nodes, restarter, tape, append_queue: Mutex::default(), split_vote_lock: Mutex::default() }
    }
}
