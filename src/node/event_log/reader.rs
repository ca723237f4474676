//! Hands the lines from the thread that logs them to the *readers*: the threads that take them for standard output, for
//! the file, or for a watcher.

use std::mem;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use super::buffer::{LineBuffer, ReaderId, ReaderProgress};
use crate::event::Event;
use crate::event::writer::LineWriter;
use crate::node::clock::Clock;
use crate::node::limits::{EVENT_READ_BYTES, LOG_BUSY_THRESHOLD, STARTUP_HISTORY_TIME};
use crate::policy::BurstDetector;
use crate::text::unpoisoned;

/// Under load, a reader that has caught up sleeps this long, so that the raft loop need not wake it for every line.
const BATCH_DELAY: Duration = Duration::from_millis(10);
/// Number of reads in quick succession that indicates high load. An election or a single append causes fewer reads, so
/// its lines are not delayed. This keeps the output of different nodes in order on a shared terminal.
const BURST_READS: u32 = 50;
/// Reads less than this far apart are in quick succession. It exceeds [`BATCH_DELAY`], so a sleep does not end a burst.
const BURST_GAP: Duration = BATCH_DELAY.saturating_mul(3);

pub(super) struct SharedLog {
    clock: Clock,
    output: Mutex<Output>,
    has_lines: Condvar,
    /// Number of lines not yet written to standard output.
    pub pending: AtomicUsize,
    /// Number of successful writes to standard output.
    pub write_count: AtomicU64,
}

struct Output {
    /// Formats an event as a line.
    writer: LineWriter,
    /// The full lines, with their marks.
    buffer: LineBuffer,
    /// The lines that the reader for standard output has not taken yet.
    stdout_lines: Vec<u8>,
    /// If false, standard output gets [brief](Event::brief) lines.
    stdout_has_marks: bool,
    timestamps: Timestamps,
    /// Whether a reader is waiting on [`SharedLog::has_lines`].
    has_waiter: bool,
}

/// Converts the monotonic times of events to the times that their lines show.
struct Timestamps {
    /// Unlike the node's own clock, this one follows changes of the system clock.
    wall_clock: Clock,
    /// The monotonic time of the last event.
    last_event_at: Duration,
}

/// Where a reader takes its lines from.
#[derive(Clone, Copy)]
pub(super) enum Source {
    Stdout,
    Buffer(ReaderId),
}

/// Reads the lines for standard output, for the file, or for one watcher.
pub struct OutputReader {
    shared: Arc<SharedLog>,
    source: Source,
    position: u64,
    /// Detects a burst of reads, which indicates high load.
    burst: BurstDetector,
    /// Whether to sleep for [`BATCH_DELAY`] before the next read.
    should_sleep: bool,
}

impl SharedLog {
    pub fn new(with_colors: bool, stdout_has_marks: bool, clock: Clock) -> SharedLog {
        let output = Output {
            writer: LineWriter::new(with_colors),
            buffer: LineBuffer::new(),
            stdout_lines: Vec::new(),
            stdout_has_marks,
            timestamps: Timestamps { wall_clock: clock, last_event_at: Duration::ZERO },
            has_waiter: false,
        };
        SharedLog {
            clock,
            output: Mutex::new(output),
            has_lines: Condvar::new(),
            pending: AtomicUsize::new(0),
            write_count: AtomicU64::new(0),
        }
    }

    /// Adds the line for `event`, and wakes the readers.
    pub fn push(&self, mut event: Event) {
        let mut output = self.lock_output();
        event.at = output.timestamps.convert(event.at, &self.clock);
        output.push(&event);

        if output.has_waiter {
            output.has_waiter = false;
            // Unlock first, because the readers need the lock as soon as they wake up.
            drop(output);
            self.has_lines.notify_all();
        }
    }

    fn lock_output(&self) -> MutexGuard<'_, Output> {
        unpoisoned(self.output.lock())
    }

    pub fn is_backlogged(&self) -> bool {
        self.pending.load(Relaxed) >= LOG_BUSY_THRESHOLD
    }
}

impl Output {
    /// Formats an event, and adds its line for all readers.
    fn push(&mut self, event: &Event) {
        let full_line = self.writer.line(event);
        self.buffer.push(full_line);

        let stdout_line = if self.stdout_has_marks { full_line } else { self.writer.brief_line(event) };
        self.stdout_lines.extend(stdout_line.as_bytes());
    }

    /// Fills the empty vector `lines` with a reader's next lines. Returns `None` if the reader was evicted.
    fn read(&mut self, source: Source, lines: &mut Vec<u8>) -> Option<ReaderProgress> {
        match source {
            Source::Buffer(id) => self.buffer.read(id, EVENT_READ_BYTES, lines),
            Source::Stdout => {
                // Release the memory of a past burst, also if the buffer has no reader.
                lines.shrink_to(EVENT_READ_BYTES);
                self.buffer.trim();

                mem::swap(lines, &mut self.stdout_lines);
                Some(ReaderProgress { position: self.buffer.end(), has_caught_up: true })
            }
        }
    }
}

impl Timestamps {
    /// Converts `event_at`, which is a time of `node_clock`.
    fn convert(&mut self, event_at: Duration, node_clock: &Clock) -> Duration {
        // Events with the same time share one reading of the system clock.
        if event_at != self.last_event_at {
            self.last_event_at = event_at;
            self.wall_clock.sync_with_system();
        }

        let instant = node_clock.instant(event_at);
        self.wall_clock.time(instant)
    }
}

impl OutputReader {
    pub(super) fn new(shared: &Arc<SharedLog>, source: Source) -> OutputReader {
        OutputReader {
            shared: shared.clone(),
            source,
            position: 0,
            burst: BurstDetector::new(BURST_READS, BURST_GAP),
            should_sleep: false,
        }
    }

    /// Also returns the number of lines of the history that the watcher starts with.
    pub(super) fn new_watcher(shared: &Arc<SharedLog>, with_history: bool) -> (OutputReader, u64) {
        let (id, history_lines) = shared.lock_output().buffer.add_watcher(with_history);
        // If there were too many watchers, the oldest one has been evicted. Wake it, so that it exits.
        shared.has_lines.notify_all();

        let reader = OutputReader::new(shared, Source::Buffer(id));
        (reader, history_lines)
    }

    /// Continues with the next line that is added, even if this reader was evicted.
    pub(super) fn skip_to_end(&mut self) {
        if let Source::Buffer(id) = self.source {
            self.shared.lock_output().buffer.place_at_end(id);
        }
    }

    /// Returns how many bytes the full lines have up to the end of the last read.
    pub(super) fn position(&self) -> u64 {
        self.position
    }

    /// Waits for new lines and stores them in `lines`, including any color codes.
    /// Returns `false` if this reader was evicted, either because it was too slow or to make room for a newer watcher.
    pub fn read(&mut self, lines: &mut Vec<u8>) -> bool {
        if self.should_sleep {
            thread::sleep(BATCH_DELAY);
        }
        lines.clear();

        let mut output = self.shared.lock_output();
        let progress = loop {
            let Some(progress) = output.read(self.source, lines) else { return false };
            if !lines.is_empty() {
                break progress;
            }

            output.has_waiter = true;
            output = unpoisoned(self.shared.has_lines.wait(output));
        };
        self.position = progress.position;

        // The buffer keeps a longer history only for the first seconds.
        let now = self.shared.clock.uptime();
        if now >= STARTUP_HISTORY_TIME {
            output.buffer.end_startup();
        }

        self.burst.record(now);
        let is_under_load = self.burst.active_until(now).is_some();
        self.should_sleep = progress.has_caught_up && is_under_load;
        true
    }
}

impl Drop for OutputReader {
    fn drop(&mut self) {
        if let Source::Buffer(id) = self.source {
            self.shared.lock_output().buffer.remove(id);
        }
    }
}
