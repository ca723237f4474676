//! The snapshot thread. It writes snapshots of the state machine, stores a leader's snapshot (§7), and drops large
//! values. With a large state these jobs are slow, and must not block the raft loop.

use std::sync::Arc;

use crate::disk::{ChunkOutcome, SnapshotFile, SnapshotJob, SnapshotReceiver};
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
    /// Stores a chunk (one piece) of a leader's snapshot.
    Store(StoreChunk),
    /// Checks a snapshot file for corruption. At most one such job is queued at a time.
    Verify(Arc<SnapshotFile>),
    /// Drops a value that is slow to drop, such as a large collection or the last handle to a deleted file.
    Drop(Box<dyn Send>),
}

impl Job {
    /// Returns the approximate memory use in bytes.
    fn memory_size(&self) -> usize {
        let payload_bytes = if let Job::Store(chunk) = self { chunk.data.len() } else { 0 };
        size_of::<Job>() + payload_bytes
    }
}

/// Starts the thread `snapshots`, and returns its job queue. `chunk_writer` writes a leader's chunks to disk.
/// The thread sends its results to `inbox`, the raft loop's input queue.
pub fn start(chunk_writer: SnapshotReceiver, inbox: Inbox) -> Result<Arc<Queue<Job>>, String> {
    let jobs = Arc::new(Queue::new(MAX_SNAPSHOT_JOBS, MAX_SNAPSHOT_QUEUE_BYTES, Job::memory_size));

    let thread_jobs = jobs.clone();
    threads::spawn("snapshots", LARGE_STACK, move || run_jobs(&thread_jobs, chunk_writer, &inbox))?;
    Ok(jobs)
}

fn run_jobs(jobs: &Queue<Job>, mut chunk_writer: SnapshotReceiver, inbox: &Inbox) {
    let mut batch = Vec::new();
    loop {
        jobs.take_all(&mut batch, None);

        for job in batch.drain(..) {
            match job {
                Job::Write(snapshot_job) => {
                    // The raft loop later makes the temporary file the current snapshot.
                    let result = snapshot_job.write_temp_file();
                    inbox.push(SnapshotResult::Written(result).into());
                }
                Job::Verify(file) => {
                    let result = file.verify();
                    inbox.push(SnapshotResult::Verified(result).into());
                }
                Job::Store(chunk) => {
                    let outcome = store_chunk(&mut chunk_writer, &chunk);
                    inbox.push(outcome);
                }
                Job::Drop(value) => drop(value),
            }
        }
    }
}

/// Writes a chunk to disk, and returns the item that tells the raft loop the outcome.
fn store_chunk(chunk_writer: &mut SnapshotReceiver, chunk: &StoreChunk) -> Incoming {
    let meta = chunk.meta;
    match chunk_writer.store_chunk(chunk) {
        // More chunks are needed.
        Ok(ChunkOutcome::Partial(stored_bytes)) => Incoming::Input(Input::ChunkStored { meta, stored_bytes }),
        // The transfer is aborted, for example because the chunk was out of order.
        Ok(ChunkOutcome::Discarded(why)) => Incoming::Input(Input::SnapshotDiscarded { meta, why }),
        // This was the last chunk.
        Ok(ChunkOutcome::Whole(snapshot)) => SnapshotResult::Received(meta, Ok(*snapshot)).into(),
        Err(error) => SnapshotResult::Received(meta, Err(error)).into(),
    }
}
