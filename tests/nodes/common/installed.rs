//! Programs that some tests need besides Rust. Such a test is marked `#[ignore = "needs …"]`.

use std::process::{Command, Stdio};

/// The command of Python. On Windows, `python3` is a stub that offers to install it, even if it is installed.
pub const PYTHON: &str = if cfg!(windows) { "python" } else { "python3" };

/// Fails the test if the program does not run.
#[track_caller]
pub fn require(program: &str) {
    let status = Command::new(program).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    assert!(status.is_ok_and(|status| status.success()), "this test needs {program}: install it, and add it to PATH");
}
