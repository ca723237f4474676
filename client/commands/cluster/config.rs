//! The settings of `client cluster`: parses them from the command line, and checks that the nodes can start with them.

use std::env;
use std::net::TcpListener;
use std::path::PathBuf;

use raft_lab::runs::OpenRun;
use raft_lab::settings::cluster::{Cluster, DEFAULT_SIZE};
use raft_lab::settings::node::parse_on_off;
use raft_lab::types::{MAX_CLUSTER_SIZE, NodeId};

use crate::local_node;
use crate::log_output::kept_runs::LOCAL_RUNS_DIR;
use crate::net::status::loopback_cluster;
use crate::terminal::options::{Arguments, parse_integer};
use crate::terminal::output::Failure;
use crate::terminal::palette;
use crate::terminal::runner::FIRST_LOCAL_PORT;

/// Flags that are passed to the nodes unchanged.
const FORWARDED_FLAGS: [&str; 4] =
    ["--election-timeout-ms", "--heartbeat-interval-ms", "--pre-vote", "--snapshot-log-bytes"];
/// Lower ports usually need administrator rights.
const MIN_BASE_PORT: u64 = 1024;

/// The nodes to start, and their settings.
pub struct ClusterConfig {
    /// The id and address of each node.
    pub cluster: Cluster,
    /// Has one subdirectory per node. Without `--data-dir`, the path is empty until the caller replaces it with the
    /// directory of the run.
    pub data_dir: PathBuf,
    /// The run in which the nodes keep their log output. It stays in use while they are stopped. `None` until it has
    /// begun, or if it could not begin.
    pub run: Option<OpenRun>,
    /// The settings with which to begin that run.
    pub run_settings: String,
    /// The command-line flags that all nodes have in common.
    node_flags: Vec<String>,
    /// Whether the nodes accept fault injection commands.
    pub allows_faults: bool,
    pub colors: bool,
    /// Whether printed log lines keep their mark, which is the trailing line number and checksum. The nodes always emit
    /// marks, because the web page needs them. If this is false, the marks are removed before printing.
    pub shows_marks: bool,
}

impl ClusterConfig {
    pub fn from_arguments(arguments: &Arguments) -> Result<ClusterConfig, Failure> {
        let size = parse_cluster_size(arguments)?;
        let base_port = parse_base_port(arguments, size)?;
        let cluster = loopback_cluster(base_port, size)?;

        let colors = palette::parse_color_flag(arguments)?;
        let marks = arguments.value("--marks").unwrap_or("on");
        let shows_marks = parse_on_off(marks).map_err(|error| Failure::Usage(format!("--marks: {error}")))?;
        let data_dir = arguments.value("--data-dir").map(PathBuf::from).unwrap_or_default();
        let node_flags = collect_node_flags(arguments);

        // Validate the nodes' settings here, so that an error is reported once instead of by every node.
        let first_node_arguments = local_node::node_arguments(&cluster, NodeId(1), &data_dir, &node_flags);
        let node_settings = local_node::parse_node_settings("cluster", &first_node_arguments)?;

        let allows_faults = node_settings.faults;
        let run_settings = node_settings.run_settings();
        Ok(ClusterConfig { cluster, data_dir, run: None, run_settings, node_flags, allows_faults, colors, shows_marks })
    }

    /// Returns the command-line arguments of the process for `node`.
    pub fn node_arguments(&self, node: NodeId) -> Vec<String> {
        let mut arguments = local_node::node_arguments(&self.cluster, node, &self.data_dir, &self.node_flags);
        if let Some(OpenRun { run, .. }) = &self.run {
            // Name the run, because another cluster may begin a newer one in the same directory.
            arguments.extend([format!("--runs-dir={LOCAL_RUNS_DIR}"), format!("--join-run={}", run.number)]);
        }
        arguments
    }

    /// Fails if a node's port is already in use. Called before any node starts.
    pub fn ensure_ports_free(&self) -> Result<(), Failure> {
        for (node, address) in self.cluster.members() {
            if let Err(error) = TcpListener::bind(address) {
                return Err(Failure::Failed(format!(
                    "{node} cannot listen on {address}: {error}\nhelp: stop the other program (another `client \
                     cluster`?), or choose other ports with --base-port"
                )));
            }
        }
        Ok(())
    }

    /// Returns true also if the directory does not exist, or cannot be read.
    pub fn is_data_dir_empty(&self) -> bool {
        let Ok(mut entries) = self.data_dir.read_dir() else { return true };
        entries.next().is_none()
    }
}

/// Takes the size from the command line, or else from the environment variable `CLUSTER_SIZE`.
fn parse_cluster_size(arguments: &Arguments) -> Result<u64, Failure> {
    match &arguments.positional[..] {
        [] => cluster_size_from_environment(),
        [size] => parse_integer("cluster", size, 1, MAX_CLUSTER_SIZE),
        [_, extra, ..] => Err(Failure::Usage(format!("unexpected argument {extra:?}; cluster takes one number"))),
    }
}

fn cluster_size_from_environment() -> Result<u64, Failure> {
    let value = env::var("CLUSTER_SIZE").unwrap_or_default();
    if value.is_empty() {
        return Ok(DEFAULT_SIZE);
    }
    parse_integer("CLUSTER_SIZE", &value, 1, MAX_CLUSTER_SIZE)
}

/// Returns the port of node 1. The other nodes use the following ports, which must be valid too.
fn parse_base_port(arguments: &Arguments, cluster_size: u64) -> Result<u16, Failure> {
    let other_node_count = cluster_size - 1;
    let max_base_port = u64::from(u16::MAX) - other_node_count;
    match arguments.number("--base-port", MIN_BASE_PORT, max_base_port)? {
        Some(port) => Ok(port as u16),
        None => Ok(FIRST_LOCAL_PORT),
    }
}

fn collect_node_flags(arguments: &Arguments) -> Vec<String> {
    let mut node_flags = Vec::new();
    for flag in FORWARDED_FLAGS {
        if let Some(value) = arguments.value(flag) {
            node_flags.extend([flag.to_string(), value.to_string()]);
        }
    }

    // Fault injection is on by default, because this cluster is for learning and is reachable only locally.
    let faults = arguments.value("--faults").unwrap_or("on");
    node_flags.extend(["--faults".to_string(), faults.to_string()]);
    node_flags
}
