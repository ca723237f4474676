//! Linux-only test helpers. They limit and measure a node's resources, and build libraries for `LD_PRELOAD`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;

use raft_lab::text::unpoisoned;

use super::{TestCluster, binary_path, lock_lines, replace_program};

/// Wraps a node's command in a shell that first runs `limit`, such as `ulimit -n 200`.
pub fn with_resource_limit(command: &Command, limit: &str) -> Command {
    let script = format!("{limit}; exec {} \"$@\"", binary_path("node"));
    replace_program("sh", &["-c", &script, "node"], command)
}

/// Compiles the file `preload.rs` in `tests/nodes/{dir}` to a shared library for `LD_PRELOAD`. `library` is the output
/// path. Later calls copy the first result.
pub fn build_preload_library(dir: &'static str, library: &Path) {
    static BUILT: Mutex<BTreeMap<&str, Vec<u8>>> = Mutex::new(BTreeMap::new());
    let mut built = unpoisoned(BUILT.lock());
    if let Some(bytes) = built.get(dir) {
        return fs::write(library, bytes).unwrap();
    }
    let source = format!("{}/tests/nodes/{dir}/preload.rs", env!("CARGO_MANIFEST_DIR"));
    let status =
        Command::new("rustc").args(["--edition=2024", "--crate-type=cdylib", &source, "-o"]).arg(library).status();
    assert!(status.is_ok_and(|status| status.success()), "rustc cannot build {source}");
    built.insert(dir, fs::read(library).unwrap());
}

/// Reads a numeric field, such as `Threads`, from the node's `/proc/PID/status`. The memory fields `VmRSS` and `VmHWM`
/// are in KiB.
pub fn proc_status_value(cluster: &TestCluster, node: usize, field: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.pid(node))).unwrap_or_default();
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let number = value.and_then(|rest| rest.split_whitespace().next()).and_then(|number| number.parse().ok());
    number.unwrap_or_else(|| cluster.fail(&format!("no {field} in the /proc status of node {node}")))
}

impl TestCluster {
    pub fn last_log_line(&self, node: usize) -> String {
        lock_lines(&self.nodes[node - 1].stdout_lines).last().cloned().unwrap_or_default()
    }
}
