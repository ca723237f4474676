//! Puts the inputs from a peer's inbound connections into the raft loop's inbox.
//!
//! Each connection has its own thread, which may still be reading when the peer has opened the next connection. The
//! raft loop judges a peer by the hello of its latest input. So a late input from a process that has been replaced
//! would undo what the loop has learned from the new process, such as that it refuses this node.

use std::sync::Mutex;

use crate::node::inbox::{Inbox, Incoming};
use crate::raft::ready::Input;
use crate::text::unpoisoned;
use crate::types::{Disk, Hello};

#[derive(Default)]
pub(crate) struct Forwarder {
    /// The lock is held while an input is queued, which may block. The raft loop never takes it.
    newest: Mutex<Option<NewestConnection>>,
}

/// The newest connection from the peer, even if it has been closed.
#[derive(Clone, Copy)]
struct NewestConnection {
    /// Increases with each accepted connection.
    conn_id: u64,
    /// The peer's disk ID and its last readmission, from the latest hello on this connection.
    disk: Disk,
}

impl Forwarder {
    /// Records a new connection. If its hello has another disk or readmission, forwards that hello, because a follower
    /// may send nothing else for a long time.
    pub fn on_connected(&self, inbox: &Inbox, conn_id: u64, hello: Hello) {
        let mut newest = unpoisoned(self.newest.lock());
        if newest.is_some_and(|newest| newest.conn_id > conn_id) {
            return;
        }

        let previous = newest.replace(NewestConnection { conn_id, disk: hello.disk });
        if previous.is_some_and(|previous| previous.disk != hello.disk) {
            inbox.push(Incoming::Input(Input::Hello { hello }));
        }
    }

    /// Forwards an input from a connection whose latest hello is `hello`. Drops it and returns `false` if a newer
    /// connection has announced another disk or readmission.
    pub fn forward(&self, inbox: &Inbox, conn_id: u64, hello: Hello, input: Input) -> bool {
        let mut newest = unpoisoned(self.newest.lock());
        if let Some(newest) = newest.as_mut() {
            if newest.conn_id == conn_id {
                newest.disk = hello.disk;
            } else if newest.disk != hello.disk {
                return false;
            }
        }

        inbox.push(Incoming::Input(input));
        true
    }
}
