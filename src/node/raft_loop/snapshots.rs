//! The snapshot thread. It writes snapshots of the state machine, stores a leader's snapshot (§7), and frees large
//! things. A large state makes all of that slow, and the loop waits for none of it.

use std::sync::Arc;

use crate::disk::{Receiver, Sealed, SnapshotFile};
use crate::node::inbox::{Inbox, Incoming, SnapshotResult};
use crate::node::limits::{LARGE_STACK, SNAPSHOT_JOB_BYTES, SNAPSHOT_JOBS};
use crate::node::queue::Queue;
use crate::node::threads;
use crate::types::message::StoreChunk;

pub enum Job {
    /// Only one at a time.
    Write(Sealed),
    Store(StoreChunk),
    /// Only one at a time.
    Verify(Arc<SnapshotFile>),
    /// Something large, or the last reference to a deleted file: to free it takes time.
    Drop(Box<dyn Send>),
}

impl Job {
    /// About how many bytes of memory it takes.
    fn weight(&self) -> usize {
        let payload = if let Job::Store(chunk) = self { chunk.data.len() } else { 0 };
        size_of::<Job>() + payload
    }
}

/// Starts the thread `snapshots`, and returns the queue for its jobs. The results come as [`Incoming::Snapshot`].
pub fn start(mut receiver: Receiver, inbox: Inbox) -> Result<Arc<Queue<Job>>, String> {
    let jobs = Arc::new(Queue::new(SNAPSHOT_JOBS, SNAPSHOT_JOB_BYTES, Job::weight));
    let worker_jobs = jobs.clone();
    let work = move || {
        let mut batch = Vec::new();
        while worker_jobs.take_all(&mut batch, None) {
            for job in batch.drain(..) {
                let result = match job {
                    Job::Write(sealed) => SnapshotResult::Made(sealed.make()),
                    Job::Verify(file) => SnapshotResult::Checked(file.verify()),
                    Job::Store(chunk) => SnapshotResult::Stored(chunk.meta, receiver.store(&chunk)),
                    Job::Drop(value) => {
                        drop(value);
                        continue;
                    }
                };
                inbox.push(Incoming::Snapshot(Box::new(result)));
            }
        }
    };
    threads::spawn("snapshots", LARGE_STACK, work)?;
    Ok(jobs)
}
