//! The programs that some tests need, and that the project does not bring.

use std::collections::BTreeSet;
use std::env;
use std::io::{self, Write};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

/// Each with the variable that makes it required, and its packages in Debian.
const PROGRAMS: [(&str, &str, &str); 3] = [
    ("chromedriver", "BROWSER", "chromium chromium-driver"),
    ("python3", "PYTHON", "python3"),
    ("curl", "CURL", "curl"),
];

/// The command of Python. On Windows, `python3` is a stub that offers to install it, even if it is installed.
pub const PYTHON: &str = if cfg!(windows) { "python" } else { "python3" };

static MISSING: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());

/// Is this program installed? If not, one line says so, and its tests are skipped; but if BROWSER=required, or its own
/// variable, is set, the test fails.
pub fn there_is(program: &str) -> bool {
    let known = PROGRAMS.iter().find(|(name, ..)| *name == program);
    let (name, variable, packages) = known.unwrap_or_else(|| panic!("{program} is not in the table"));
    let program = if program == "python3" { PYTHON } else { program };
    let found = Command::new(program).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    if found.is_ok_and(|status| status.success()) {
        return true;
    }
    assert!(env::var_os(variable).is_none(), "{variable} is set, but {program} cannot be started");
    if MISSING.lock().unwrap_or_else(PoisonError::into_inner).insert(name) {
        let help =
            if cfg!(target_os = "linux") { format!("apt-get install {packages}") } else { "add it to PATH".to_owned() };
        skipped(&format!("the tests that need {program} are skipped; to install it: {help}"));
    }
    false
}

/// Reports a skipped test. `eprintln` would be shown only if the test fails.
pub fn skipped(why: &str) {
    let _ = writeln!(io::stderr(), "{why}");
}
