//! Helpers that limit and measure the resources of a node, which the tests do only on Linux.

use std::path::Path;
use std::process::Command;

use super::{Lab, lock, program, started_by};

/// A node's command under a limit that a shell sets first, like `ulimit -n 200`.
pub fn limited(command: &Command, limit: &str) -> Command {
    let script = format!("{limit}; exec {} \"$@\"", program("node"));
    started_by("sh", &["-c", &script, "node"], command)
}

/// Builds the `preload.rs` in this folder of the tests as a library for `LD_PRELOAD`.
pub fn preload(dir: &str, library: &Path) {
    let source = format!("{}/tests/nodes/{dir}/preload.rs", env!("CARGO_MANIFEST_DIR"));
    let status =
        Command::new("rustc").args(["--edition=2024", "--crate-type=cdylib", &source, "-o"]).arg(library).status();
    assert!(status.is_ok_and(|status| status.success()), "rustc cannot build {source}");
}

/// A number from `/proc/PID/status`: `VmRSS` and `VmHWM` in KiB, `Threads`.
pub fn proc_figure(lab: &Lab, node: usize, name: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", lab.pid(node))).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    let number = line.and_then(|rest| rest.split_whitespace().next()).and_then(|number| number.parse().ok());
    number.unwrap_or_else(|| lab.fail(&format!("no {name} of node {node}")))
}

impl Lab {
    pub fn last_line(&self, node: usize) -> String {
        lock(&self.nodes[node - 1].lines).last().cloned().unwrap_or_default()
    }
}
