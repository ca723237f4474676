//! Copies the log output to the files of a [run](crate::runs).
//!
//! Only the thread `output-file` touches those files, so a disk that hangs blocks no other thread. After an error, that
//! thread prints a warning and keeps no further lines, and the node goes on.

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::thread;
use std::time::Instant;

use crate::node::limits::{OUTPUT_FILE_QUEUE_BLOCKS, OUTPUT_FILE_TIMEOUT, SMALL_STACK};
use crate::node::threads::spawn;
use crate::runs::{PartWriter, Run, RunsDir};
use crate::settings::node::Settings;
use crate::stdio;
use crate::text::escape_controls;

/// Passes *blocks* of whole lines to the thread `output-file`.
pub struct OutputFile {
    blocks: SyncSender<Vec<u8>>,
    /// Gets one item for each block that has been written.
    confirmations: Receiver<()>,
    unconfirmed_count: usize,
    /// Whether the last wait has timed out, and no block has been written since.
    is_disk_stuck: bool,
    has_dropped_block: Arc<AtomicBool>,
}

/// The state of the thread `output-file`.
struct FileThread {
    runs_dir: PathBuf,
    settings: Settings,
    blocks: Receiver<Vec<u8>>,
    confirmations: Sender<()>,
    has_dropped_block: Arc<AtomicBool>,
}

impl OutputFile {
    /// Returns `None` if the settings do not ask to keep the output.
    pub fn start(settings: &Settings) -> Result<Option<OutputFile>, String> {
        let Some(runs_dir) = &settings.runs_dir else { return Ok(None) };

        let (block_sender, block_receiver) = mpsc::sync_channel(OUTPUT_FILE_QUEUE_BLOCKS);
        let (confirmation_sender, confirmation_receiver) = mpsc::channel();
        let has_dropped_block = Arc::new(AtomicBool::new(false));

        let file_thread = FileThread {
            runs_dir: runs_dir.clone(),
            settings: settings.clone(),
            blocks: block_receiver,
            confirmations: confirmation_sender,
            has_dropped_block: has_dropped_block.clone(),
        };
        spawn("output-file", SMALL_STACK, move || file_thread.run())?;

        Ok(Some(OutputFile {
            blocks: block_sender,
            confirmations: confirmation_receiver,
            unconfirmed_count: 0,
            is_disk_stuck: false,
            has_dropped_block,
        }))
    }

    /// Never blocks. If the queue is full, the lines are dropped.
    pub fn send(&mut self, lines: &[u8]) {
        let written_count = self.confirmations.try_iter().count();
        if written_count > 0 {
            self.unconfirmed_count -= written_count;
            self.is_disk_stuck = false;
        }

        match self.blocks.try_send(lines.to_vec()) {
            Ok(()) => self.unconfirmed_count += 1,
            Err(_) => self.has_dropped_block.store(true, Relaxed),
        }
    }

    /// Waits until all lines are in the file, or for [`OUTPUT_FILE_TIMEOUT`]. A disk that hangs causes only one wait.
    pub fn wait_until_written(&mut self) {
        let deadline = Instant::now() + OUTPUT_FILE_TIMEOUT;
        while self.unconfirmed_count > 0 && !self.is_disk_stuck {
            let time_left = deadline.saturating_duration_since(Instant::now());
            match self.confirmations.recv_timeout(time_left) {
                Ok(()) => self.unconfirmed_count -= 1,
                Err(_) => self.is_disk_stuck = true,
            }
        }
    }
}

impl FileThread {
    fn run(self) {
        let runs_dir = match RunsDir::open(&self.runs_dir) {
            Ok(runs_dir) => runs_dir,
            Err(error) => return self.give_up(&error),
        };

        if let Err(error) = self.join_run_and_write(&runs_dir) {
            self.give_up(&error);
        }

        // Keep the directory open, so that a node that restarts does not take this for a new start of the cluster.
        loop {
            thread::park();
        }
    }

    fn join_run_and_write(&self, runs_dir: &RunsDir) -> io::Result<()> {
        let open_run = match self.settings.run_number {
            Some(number) => Run::new(&self.runs_dir, number).open()?,
            None => runs_dir.join_run(&self.settings.run_settings())?,
        };

        let result = self.write_blocks(&open_run.run);
        if result.is_err() {
            // The warning reports the first error.
            let _ = open_run.run.note_lost_lines();
        }
        result
    }

    fn write_blocks(&self, run: &Run) -> io::Result<()> {
        let mut writer = PartWriter::open(run.clone(), self.settings.id, self.settings.cluster.size())?;

        for block in &self.blocks {
            // A block is dropped only while others are queued, so this check follows each drop.
            if self.has_dropped_block.swap(false, Relaxed) {
                run.note_lost_lines()?;
            }

            writer.write(&block)?;
            let _ = self.confirmations.send(());
        }
        Ok(())
    }

    /// Prints the warning. Dropping `self` closes the channels, so the [`OutputFile`] no longer queues or waits.
    fn give_up(self, error: &io::Error) {
        let warning = format!(
            "warning: cannot keep the log output in {}: {error}; help: fix that, and start the cluster again",
            self.runs_dir.display()
        );
        let line = format!("node: {}\n", escape_controls(&warning));
        let _ = stdio::stderr().write_all(line.as_bytes());
    }
}
