//! Tests nodes whose disk is broken, slow, restored from a backup or lost.

#[cfg(unix)] // these tests use inodes and symbolic links
mod changed_files;
mod copies;
mod disk;
pub mod missing_entry;
#[cfg(unix)] // these tests run the manual's commands for bash
mod repairs;
pub mod slow_disk;
mod trust;
