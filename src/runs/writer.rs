//! Appends one node's lines to a run, and keeps them within the node's share of the run's size.
//!
//! The share is divided into three parts. The node keeps its first part and its two newest, so the lines from before
//! and after a benchmark both survive it.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;

use super::limits::RUN_BYTES;
use super::run::{Part, Run, ignore_not_found};
use crate::files::{self, Inode};
use crate::types::NodeId;

const FIRST_PART: u64 = 1;
const NEWEST_PARTS_KEPT: u64 = 2;

pub struct PartWriter {
    run: Run,
    /// The part that `file` belongs to.
    part: Part,
    file: PartFile,
    /// A part is full at this size. Its last write may exceed it.
    max_part_bytes: u64,
}

struct PartFile {
    handle: File,
    path: PathBuf,
    inode: Inode,
    bytes: u64,
}

impl PartWriter {
    /// Continues the node's newest part, if an earlier process has written one.
    pub fn open(run: Run, node: NodeId, cluster_size: u64) -> io::Result<PartWriter> {
        let newest_part = run.parts()?.into_iter().rfind(|part| part.node == node);
        let part = newest_part.unwrap_or(Part { node, number: FIRST_PART });

        let file = PartFile::open(run.path_of(&part))?;
        let max_part_bytes = RUN_BYTES / cluster_size / (1 + NEWEST_PARTS_KEPT);
        Ok(PartWriter { run, part, file, max_part_bytes })
    }

    /// Appends whole lines. They are not synced, so they survive a killed process, but not a power failure.
    pub fn write(&mut self, lines: &[u8]) -> io::Result<()> {
        // An editor saves by replacing the file. If its copy lacks lines, the marks of these lines show the gap. If the
        // whole run was moved, the open file is still the right one.
        if !self.file.is_at_its_path() && self.run.dir.exists() {
            self.file = PartFile::open(self.run.path_of(&self.part))?;
        }
        if self.file.bytes >= self.max_part_bytes {
            self.begin_next_part()?;
        }

        self.file.handle.write_all(lines)?;
        self.file.bytes += lines.len() as u64;
        Ok(())
    }

    fn begin_next_part(&mut self) -> io::Result<()> {
        self.part.number += 1;

        let old_part = Part { number: self.part.number - NEWEST_PARTS_KEPT, ..self.part };
        if old_part.number > FIRST_PART {
            self.run.note_lost_lines()?;
            ignore_not_found(files::remove_file(&self.run.path_of(&old_part)))?;
        }

        self.file = PartFile::open(self.run.path_of(&self.part))?;
        Ok(())
    }
}

impl PartFile {
    fn open(path: PathBuf) -> io::Result<PartFile> {
        let handle = File::options().create(true).append(true).open(&path)?;
        let metadata = handle.metadata()?;
        Ok(PartFile { handle, path, inode: Inode::of(&metadata), bytes: metadata.len() })
    }

    /// Also compares the length, because an [`Inode`] tells files apart only on Unix.
    fn is_at_its_path(&self) -> bool {
        fs::metadata(&self.path).is_ok_and(|found| Inode::of(&found) == self.inode && found.len() == self.bytes)
    }
}
