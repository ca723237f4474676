//! Verifies that an external program, such as Python, is installed. A test that needs an external program is marked
//! `#[ignore = "needs …"]`, and fails if it is run without the program.

use std::process::{Command, Stdio};

/// The name of the Python interpreter. On Windows, `python3` only opens an installer, even if Python is installed.
pub const PYTHON: &str = if cfg!(windows) { "python" } else { "python3" };

/// Fails the test if `program` is not installed.
#[track_caller]
pub fn require_program(program: &str) {
    let status = Command::new(program).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    assert!(status.is_ok_and(|status| status.success()), "this test needs {program}: install it, and add it to PATH");
}
