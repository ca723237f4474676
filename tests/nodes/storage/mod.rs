//! Tests nodes whose disk is broken, slow, restored from a backup or lost.

#[cfg(unix)] // these tests use inodes and symbolic links
mod changed_files;
mod copies;
mod disk;
pub mod missing_entry;
pub mod slow_disk;
mod trust;
