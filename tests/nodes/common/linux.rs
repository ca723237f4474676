//! Linux-only test helpers. They limit and measure a node's resources, and build libraries for `LD_PRELOAD`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::process::Command;
use std::sync::Mutex;

use raft_lab::text::unpoisoned;

use super::{TestCluster, binary_path, lock_lines, replace_program};

/// Wraps a node's command in a shell that first runs `limit`, such as `ulimit -n 200`.
pub fn with_resource_limit(command: &Command, limit: &str) -> Command {
    replace_program("sh", &["-c", &format!(r#"{limit}; exec "$0" "$@""#), &binary_path("node")], command)
}

/// Compiles the file `preload.rs` in `tests/nodes/{dir}` to a shared library, once. Returns the value for `LD_PRELOAD`.
///
/// That variable cannot hold a path with a space or a colon. So this process keeps the library open, and the value is
/// the path of the file descriptor in `/proc`.
pub fn preload_library(dir: &'static str) -> String {
    static BUILT: Mutex<BTreeMap<&str, File>> = Mutex::new(BTreeMap::new());
    let descriptor = unpoisoned(BUILT.lock()).entry(dir).or_insert_with(|| build_library(dir)).as_raw_fd();
    format!("/proc/{}/fd/{descriptor}", std::process::id())
}

/// Compiles the library, opens it, and deletes its path. The open file remains readable.
fn build_library(dir: &str) -> File {
    let source = format!("{}/tests/nodes/{dir}/preload.rs", env!("CARGO_MANIFEST_DIR"));
    let library = format!("{}/{dir}-{}.so", env!("CARGO_TARGET_TMPDIR"), std::process::id());
    let status =
        Command::new("rustc").args(["--edition=2024", "--crate-type=cdylib", &source, "-o", &library]).status();
    assert!(status.is_ok_and(|status| status.success()), "rustc cannot build {source}");

    let file = File::open(&library).unwrap();
    fs::remove_file(library).unwrap();
    file
}

/// Reads a numeric field, such as `Threads`, from the node's `/proc/PID/status`. The memory fields `VmRSS` and `VmHWM`
/// are in KiB.
pub fn proc_status_value(cluster: &TestCluster, node: usize, field: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.pid(node))).unwrap_or_default();
    // A line looks like `VmRSS:    4096 kB`.
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let number = value.and_then(|rest| rest.split_whitespace().next()).and_then(|number| number.parse().ok());
    number.unwrap_or_else(|| cluster.fail(&format!("no {field} in the /proc status of node {node}")))
}

impl TestCluster {
    pub fn last_log_line(&self, node: usize) -> String {
        lock_lines(&self.nodes[node - 1].stdout_lines).last().cloned().unwrap_or_default()
    }
}
