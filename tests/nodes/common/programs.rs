//! Locates the `node` and `client` binaries, and builds commands that run them.
//!
//! The environment variable `PROGRAMS` names a directory with other binaries to test. `.ci/run` uses it for those of
//! the Docker image.
//!
//! To start a program without the caller's settings, use [`clean_command`], not `Command::env_clear`.

use std::env::{self, consts::EXE_SUFFIX};
use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};

/// On Windows, a process needs `SystemRoot` to open a socket, and `TEMP` or `TMP` to find the temporary directory. On
/// Unix, that is `TMPDIR`.
const SYSTEM_VARIABLES: [&str; 4] = ["SystemRoot", "TEMP", "TMP", "TMPDIR"];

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
    let powershell_quoted = format!("& '{}'", path.replace('\'', "''"));
    let unix_quoted = format!("'{}'", path.replace('\'', r"'\''"));
    text.replace(&powershell_quoted, "client").replace(&unix_quoted, "client").replace(&path, "client")
}

/// On Windows, replaces `\\` with `\`. The binaries escape backslashes in their output, so a printed path would
/// otherwise differ from the original path.
pub fn unescape_paths(text: &str) -> String {
    if cfg!(windows) { text.replace(r"\\", r"\") } else { text.to_owned() }
}

/// Returns a command that inherits only the variables that the OS needs.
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
/// On Unix, this runs `cp`, so that the test process never opens the copy for writing. Otherwise another test's child
/// process could inherit the open file, and executing the copy would fail with "text file busy".
pub fn copy_program(name: &str, destination: &Path) {
    let source = binary_path(name);
    let is_copied = if cfg!(unix) {
        Command::new("cp").arg(source).arg(destination).status().is_ok_and(|status| status.success())
    } else {
        std::fs::copy(source, destination).is_ok()
    };
    assert!(is_copied, "cannot copy {name} to {}", destination.display());
}

/// Returns a copy of `command` that runs `program` instead, such as a shell. The copy keeps the environment. Its
/// arguments are `leading_arguments`, followed by the original arguments.
pub fn replace_program(program: &str, leading_arguments: &[&str], command: &Command) -> Command {
    let mut replaced = clean_command(program);
    replaced.envs(command.get_envs().filter_map(|(key, value)| Some((key, value?))));
    replaced.args(leading_arguments).args(command.get_args());
    replaced.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    replaced
}
