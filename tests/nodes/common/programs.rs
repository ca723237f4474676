//! Locates the `node` and `client` binaries, and builds commands that run them.
//!
//! The environment variable `PROGRAMS` names a directory with other binaries to test. `.ci/run` uses it to test the
//! binaries of the Docker image.

use std::env::{self, consts::EXE_SUFFIX};
use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};

/// On Windows, a process needs `SystemRoot` to open a socket, and `TEMP` or `TMP` to find the temporary directory. On
/// Unix, that is `TMPDIR`. The other three are for finding and starting programs, such as a user's own Python.
const SYSTEM_VARIABLES: [&str; 7] = ["SystemRoot", "TEMP", "TMP", "TMPDIR", "PATH", "HOME", "LD_LIBRARY_PATH"];

/// Returns the path of the `node` or `client` binary. By default, this is the binary that Cargo built for the tests.
pub fn binary_path(name: &str) -> String {
    if let Ok(dir) = env::var("PROGRAMS") {
        return Path::new(&dir).join(format!("{name}{EXE_SUFFIX}")).display().to_string();
    }

    let built_path = if name == "node" { env!("CARGO_BIN_EXE_node") } else { env!("CARGO_BIN_EXE_client") };
    built_path.to_owned()
}

/// Replaces the client's full path in `text` with `client`. The client prints its own path when it suggests a command.
/// It quotes a path that has special characters: `'path'` on Unix, and `& 'path'` for PowerShell.
pub fn shorten_client_path(text: &str) -> String {
    let path = binary_path("client");

    // The path `it's` is `& 'it''s'` for PowerShell, and `'it'\''s'` on Unix.
    let powershell_quoted = format!("& '{}'", path.replace('\'', "''"));
    let unix_quoted = format!("'{}'", path.replace('\'', r"'\''"));
    text.replace(&powershell_quoted, "client").replace(&unix_quoted, "client").replace(&path, "client")
}

/// On Windows, replaces `\\` with `\`. The binaries escape backslashes in their output, so a printed path would
/// otherwise differ from the original path.
pub fn unescape_paths(text: &str) -> String {
    if cfg!(windows) { text.replace(r"\\", r"\") } else { text.to_owned() }
}

/// Returns a command without the caller's settings. It inherits only the [`SYSTEM_VARIABLES`], which the OS needs.
pub fn clean_command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_clear();
    for name in SYSTEM_VARIABLES {
        if let Some(value) = env::var_os(name) {
            command.env(name, value);
        }
    }
    command
}

/// Returns the environment variables that set a child process's temporary directory to `path`, on Unix and Windows.
pub fn temp_dir_env(path: &Path) -> [(&str, &Path); 2] {
    [("TMPDIR", path), ("TMP", path)]
}

/// Copies the binary `name` to `destination`, so that a test can run the copy.
///
/// Unix refuses to run a file that any process has open for writing ("text file busy"). If the test process wrote the
/// copy itself, a child that another test starts at that moment would inherit the open file. So `cp` writes it.
pub fn copy_program(name: &str, destination: &Path) {
    let source = binary_path(name);
    let is_copied = if cfg!(unix) {
        Command::new("cp").arg(source).arg(destination).status().is_ok_and(|status| status.success())
    } else {
        std::fs::copy(source, destination).is_ok()
    };
    assert!(is_copied, "cannot copy {name} to {}", destination.display());
}

/// Returns a copy of `command` that runs `program` instead. With `env` and the leading arguments `A=1 ./copy`, the
/// command `node 1` becomes `env A=1 ./copy 1`.
///
/// The copy is a [`clean_command`] with the variables that `command` sets explicitly. Its standard streams are pipes.
pub fn replace_program(program: &str, leading_arguments: &[&str], command: &Command) -> Command {
    let mut replaced = clean_command(program);
    for (name, value) in command.get_envs() {
        // A variable that `command` removes has no value.
        if let Some(value) = value {
            replaced.env(name, value);
        }
    }

    replaced.args(leading_arguments).args(command.get_args());
    replaced.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    replaced
}
