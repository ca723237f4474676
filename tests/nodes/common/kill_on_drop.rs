//! Ends a child process with its test, even if the test fails. Dropping a plain [`Child`] leaves the process running.

use std::ops::{Deref, DerefMut};
use std::process::Child;

/// Kills the process on drop, and waits for it. Rust drops fields in order, so put this before the `TempDir` that the
/// process uses.
pub struct KillOnDrop(pub Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Deref for KillOnDrop {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for KillOnDrop {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}
