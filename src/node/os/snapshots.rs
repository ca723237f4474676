//! The snapshot thread. It writes snapshots of the state machine, stores a leader's snapshot (§7), and drops large
//! values. With a large state these jobs are slow, and must not block the raft loop.

use std::sync::Arc;

use crate::disk::{Received, Receiver, SnapshotFile, SnapshotJob};
use crate::node::inbox::{Inbox, Incoming, SnapshotResult};
use crate::node::limits::{LARGE_STACK, MAX_SNAPSHOT_JOBS, MAX_SNAPSHOT_QUEUE_BYTES};
use crate::node::queue::Queue;
use crate::node::threads;
use crate::raft::ready::Input;
use crate::types::message::StoreChunk;

pub enum Job {
    /// Writes a snapshot of this node's state. `SnapshotJob` holds a copy of the state machine. At most one such job is
    /// queued at a time.
    Write(SnapshotJob),
    /// Stores a chunk of a leader's snapshot.
    Store(StoreChunk),
    /// Checks a snapshot file for corruption. At most one such job is queued at a time.
    Verify(Arc<SnapshotFile>),
    /// Drops a value that is slow to drop, such as a large collection or the last handle to a deleted file.
    Drop(Box<dyn Send>),
}

impl Job {
    /// Returns the approximate memory use in bytes.
    fn weight(&self) -> usize {
        let payload_bytes = if let Job::Store(chunk) = self { chunk.data.len() } else { 0 };
        size_of::<Job>() + payload_bytes
    }
}

/// Starts the thread `snapshots`, and returns its job queue. `chunk_writer` writes a leader's chunks to disk. The
/// thread sends its results to `inbox`.
pub fn start(mut chunk_writer: Receiver, inbox: Inbox) -> Result<Arc<Queue<Job>>, String> {
    let jobs = Arc::new(Queue::new(MAX_SNAPSHOT_JOBS, MAX_SNAPSHOT_QUEUE_BYTES, Job::weight));
    let worker_jobs = jobs.clone();
    let work = move || {
        let mut batch = Vec::new();
        while worker_jobs.take_all(&mut batch, None) {
            for job in batch.drain(..) {
                match job {
                    Job::Write(writer) => inbox.push(SnapshotResult::Written(writer.write_temp_file()).into()),
                    Job::Verify(file) => inbox.push(SnapshotResult::Verified(file.verify()).into()),
                    Job::Store(chunk) => inbox.push(store(&mut chunk_writer, &chunk)),
                    Job::Drop(value) => drop(value),
                }
            }
        }
    };
    threads::spawn("snapshots", LARGE_STACK, work)?;
    Ok(jobs)
}

fn store(chunk_writer: &mut Receiver, chunk: &StoreChunk) -> Incoming {
    let meta = chunk.meta;
    match chunk_writer.store(chunk) {
        Ok(Received::Through(through)) => Incoming::Input(Input::ChunkStored { meta, through }),
        Ok(Received::Broken(why)) => Incoming::Input(Input::SnapshotBroken { meta, why }),
        Ok(Received::Whole(snapshot)) => SnapshotResult::Received(meta, Ok(*snapshot)).into(),
        Err(error) => SnapshotResult::Received(meta, Err(error)).into(),
    }
}
