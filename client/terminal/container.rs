//! Adapts hints and error messages to the environment. Inside one of this project's Docker images, only mounted files
//! are visible, and suggested commands must use Docker. Any other container, such as a dev container, is treated as a
//! regular host.

use std::env;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use raft_lab::settings::node::IMAGE_VARIABLE;

/// The start of the command that runs the client on files in the current directory. The option `-l` clears a label of
/// the image, which keeps the command's output out of `docker compose up`.
const MOUNT_COMMAND: &str = r#"docker run --rm -l com.docker.compose.project -v "${PWD}:/w" -w /w raft-lab client"#;
/// The hint for a permission error. On Linux, a mounted file belongs to its owner on the host, so the container's
/// default user may lack access to it.
const USER_HINT: &str = "On Linux, add -u \"$(id -u)\" after run --rm. With rootless Docker or SELinux, see \
                         \"Permission denied in a mounted directory\" in client/docs/troubleshooting.md";

/// Returns true inside this project's Docker images. `Dockerfile` and `client/exam/Dockerfile` set `RAFT_LAB_IMAGE`.
pub fn in_project_container() -> bool {
    env::var_os(IMAGE_VARIABLE).is_some()
}

/// Returns true if Docker has been run without `-i`. It then connects standard input to /dev/null.
pub fn lacks_standard_input() -> bool {
    in_project_container() && fs::read_link("/proc/self/fd/0").is_ok_and(|target| target == Path::new("/dev/null"))
}

/// Formats the error for a user-specified file or directory that cannot be opened. In a container, adds a hint.
pub fn explain_file_error(error: &io::Error) -> String {
    explain_file_error_with_hint(error, &format!("To mount the current directory: {MOUNT_COMMAND} …"))
}

/// Like [`explain_file_error`], but with a custom hint for mounting the files.
pub fn explain_file_error_with_hint(error: &io::Error, mount_hint: &str) -> String {
    match error.kind() {
        ErrorKind::NotFound if in_project_container() => {
            format!("{error}. This is a container, so it sees only mounted files. {mount_hint}")
        }
        ErrorKind::PermissionDenied if in_project_container() => format!("{error}. {USER_HINT}"),
        _ => error.to_string(),
    }
}
