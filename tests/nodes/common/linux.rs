//! Helpers that need Linux. They limit and measure a node's resources, and change how the system behaves for a node.
//!
//! For the latter, a test names a library in the environment variable `LD_PRELOAD`. The functions of that library then
//! replace those of the C library in the node, for example to make each sync slow.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use super::{TestCluster, binary_path, replace_program};

/// Wraps a node's command in a shell that first runs `limit`. With `ulimit -n 200`, `node 1` becomes:
///
/// ```text
/// sh -c 'ulimit -n 200; exec "$0" "$@"' node 1
/// ```
pub fn with_resource_limit(command: &Command, limit: &str) -> Command {
    // `$0` is the first argument after the script, and `$@` is the rest.
    let script = format!(r#"{limit}; exec "$0" "$@""#);
    replace_program("sh", &["-c", &script, &binary_path("node")], command)
}

/// Returns the value of `LD_PRELOAD` for the library whose source is `preload.rs` in `tests/nodes/{dir}`. The first
/// call for a `dir` compiles it.
///
/// That variable cannot hold a path with a space or a colon. So this process keeps the library open, and the value is
/// the path of the file descriptor in `/proc`.
pub fn preload_library(dir: &'static str) -> String {
    static LIBRARIES_BY_DIR: Mutex<BTreeMap<&str, File>> = Mutex::new(BTreeMap::new());

    // A failed build poisons the lock, but leaves the map intact.
    let mut libraries = LIBRARIES_BY_DIR.lock().unwrap_or_else(PoisonError::into_inner);
    let library = libraries.entry(dir).or_insert_with(|| build_library(dir));
    format!("/proc/{}/fd/{}", std::process::id(), library.as_raw_fd())
}

/// Compiles the library and opens it. Deletes its path, so that no file is left behind. The open file remains readable.
fn build_library(dir: &str) -> File {
    let source = format!("{}/tests/nodes/{dir}/preload.rs", env!("CARGO_MANIFEST_DIR"));
    let name = dir.replace('/', "-");
    let library = format!("{}/{name}-{}.so", env!("CARGO_TARGET_TMPDIR"), std::process::id());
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
    let after_colon = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    let number = after_colon.and_then(|text| text.split_whitespace().next()?.parse().ok());
    number.unwrap_or_else(|| cluster.fail(&format!("no {field} in the /proc status of node {node}")))
}

/// Raises this process's limit on open files. Fails the test if the limit is still too low for `connection_count`
/// connections. Runs `prlimit` from util-linux, because the standard library cannot set the limit.
pub fn require_open_files(connection_count: usize) {
    let read_limits = || {
        let limits_text = fs::read_to_string("/proc/self/limits").unwrap_or_default();
        let line =
            limits_text.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap_or_default().to_string();
        let mut numbers = line.split_whitespace().map_while(|number| number.parse::<usize>().ok());
        (numbers.next().unwrap_or(256), numbers.next().unwrap_or(256))
    };
    let (soft, hard) = read_limits();
    if soft < hard {
        let pid = std::process::id().to_string();
        let _ = Command::new("prlimit").args(["--pid", &pid, &format!("--nofile={hard}:{hard}")]).status();
    }
    // Reserve 2,000 files for the other tests that run in this process.
    let needed = connection_count + 2000;
    assert!(read_limits().0 >= needed, "this test needs prlimit, and `ulimit -Hn` of at least {needed}");
}
