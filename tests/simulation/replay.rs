//! Performs the operations that `io.rs` has recorded, in simulated time, and checks each against the node's disk.

use super::checker::{Checked, fail};
use super::io::Operation;
use super::profile::{chance, in_lab};
use super::workload::is_refusal;
use super::world::{Work, World};
use crate::disk::LogEnd;
use crate::event::{Event, Fact};
use crate::node::raft_loop::replica::Replica;
use crate::types::Record;

impl World {
    /// Performs the node's operations in order, until one blocks or the node crashes.
    pub fn replay(&mut self, n: usize) -> Checked {
        while let Some(operation) = self.nodes[n].replica_mut().and_then(|replica| replica.io.operations.pop_front()) {
            let has_effect = !matches!(operation, Operation::EndOfStep | Operation::SyncStatus(_));
            if has_effect && chance(&mut self.random, self.profile.boundary_crash) {
                self.crash(n, "killed between two operations");
                return Ok(());
            }
            self.perform(n, operation)?;
            if self.nodes[n].is_blocked {
                return Ok(());
            }
        }
        self.check_memory(n)
    }

    fn perform(&mut self, n: usize, operation: Operation) -> Checked {
        let (node, disk) = (&mut self.nodes[n], &mut self.disks[n]);
        match operation {
            Operation::Send(to, message, only_for) => self.post(n, to, &message, only_for)?,
            // The judge knows only one cluster, so the clients must not get results from another.
            Operation::Reply(_, lines) if disk.is_foreign && !lines.iter().all(is_refusal) => {}
            Operation::Reply(to, lines) => self.answer(to, lines),
            Operation::Print(_) if disk.is_foreign => {}
            Operation::Print(event) => self.print(n, event)?,
            Operation::SyncStatus(Some(status)) => node.sync.begin(in_lab(self.now), *status),
            Operation::SyncStatus(None) => _ = node.sync.end(in_lab(self.now)),
            Operation::EndOfStep | Operation::Wait(0) => {}
            Operation::Write(records, _) => self.write(n, &records)?,
            Operation::Rotate(opening) => disk.rotate(opening)?,
            Operation::Wait(time) => {
                node.is_blocked = true;
                self.push_work(time, n, Work::EndSync);
            }
            Operation::Sync => disk.sync()?,
            Operation::SaveCommit(end) => self.save_commit(n, end)?,
            Operation::SaveCommitFailed(end) => disk.failed_commit = Some(end),
            Operation::Rename(snapshot) => disk.rename(snapshot),
            Operation::SyncDirectory => disk.sync_directory(&mut self.random)?,
            Operation::WriteSnapshot(snapshot) => self.start_writing_snapshot(n, snapshot)?,
            Operation::VerifySnapshot => self.verify_snapshot(n),
            Operation::SendChunk(chunk) => self.queues_chunk(n, chunk),
            Operation::StoreChunk(chunk) => self.queues_storing(n, chunk),
            Operation::Exit => self.crash(n, "its disk has failed"),
        }
        Ok(())
    }

    fn write(&mut self, n: usize, records: &[Record]) -> Checked {
        for record in records.iter().filter(|_| self.disks[n].is_judged()) {
            if let (Record::Identity(identity), Some(raft)) = (record, self.nodes[n].raft()) {
                self.judge.writes_identity(raft, identity, &self.disks)?;
            }
        }
        self.disks[n].write();
        Ok(())
    }

    fn save_commit(&mut self, n: usize, end: LogEnd) -> Checked {
        let disk = &mut self.disks[n];
        (disk.committed, disk.damaged_committed, disk.failed_commit) = (Some(end), None, None);
        if disk.is_copy {
            self.noted.insert((end.last.term, n));
        }
        match self.nodes[n].raft().filter(|_| disk.is_judged()) {
            Some(raft) => self.judge.saves_commit(raft, end.last, &self.disks),
            None => Ok(()),
        }
    }

    fn print(&mut self, n: usize, event: Event) -> Checked {
        let (node, is_copy, mut checked) = (&mut self.nodes[n], self.disks[n].is_copy, Ok(()));
        match (&event.fact, node.replica()) {
            // A node prints an entry's COMMIT line before it applies the entry and answers its client.
            (Fact::Commit { span }, Some(Replica { raft, store, .. })) => {
                if !is_copy {
                    checked = self.judge.reports_commit(raft, span, &self.disks);
                }
                node.applied = span.last.index.min(store.last_applied());
            }
            (Fact::Installed { last, .. }, _) => (node.applied, node.is_store_checked) = (last.index, false),
            _ => {}
        }
        let checked = checked.and(if is_copy { self.complains_once(n, &event) } else { self.judge.logged(&event) });
        self.chronicle.report(event);
        checked
    }

    /// Checks the node's memory after an iteration, when it is no longer ahead of the simulated time.
    fn check_memory(&mut self, n: usize) -> Checked {
        let (node, disk) = (&mut self.nodes[n], &self.disks[n]);
        let Some(Replica { raft, store, io, .. }) = node.process.as_ref().map(|process| &process.replica) else {
            return Ok(());
        };
        let reported = std::mem::replace(&mut node.applied, store.last_applied());
        if !disk.is_judged() || !self.judge.sees_inside {
            return Ok(());
        }
        let committed = self.judge.committed.len() as u64;
        if !(reported..=committed).contains(&node.applied) {
            let why = format!("{} has applied {}, expected {reported} to {committed}", node.id, node.applied);
            return fail("applies in order", why);
        }
        if node.applied == committed && !std::mem::replace(&mut node.is_store_checked, true) {
            self.judge.is_even(node.id, store)?;
        }
        self.judge.knows_disks(node.id, node.applied, raft.identity())?;
        match io.hello == Some(disk.hello()) {
            true => Ok(()),
            false => fail("identity follows the log", format!("{:?} differs from {:?}", io.hello, disk.hello())),
        }
    }
}
