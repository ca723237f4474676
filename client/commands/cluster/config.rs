//! The settings of `client cluster`: reads them from the command line and the environment, and checks that the nodes
//! can start with them. As for a node, an option overrides its variable, and an empty variable counts as unset.

use std::collections::BTreeMap;
use std::env::{self, VarError};
use std::net::TcpListener;
use std::path::PathBuf;

use raft_lab::runs::OpenRun;
use raft_lab::settings::cluster::{Cluster, DEFAULT_SIZE};
use raft_lab::settings::node::{Settings, variable_of};
use raft_lab::types::{MAX_CLUSTER_SIZE, NodeId};

use crate::local_node;
use crate::log_output::kept_runs::LOCAL_RUNS_DIR;
use crate::terminal::options::loopback_cluster;
use crate::terminal::options::{Arguments, parse_integer};
use crate::terminal::output::Failure;
use crate::terminal::runner::FIRST_LOCAL_PORT;
use crate::terminal::{container, palette};

/// The settings that all nodes share. The node's own parser reads them, and their variables.
const SHARED_FLAGS: [&str; 6] =
    ["--election-timeout-ms", "--heartbeat-interval-ms", "--pre-vote", "--snapshot-log-bytes", "--faults", "--marks"];
/// Lower ports usually need administrator rights.
const MIN_BASE_PORT: u64 = 1024;

/// The nodes to start, and their settings.
pub struct ClusterConfig {
    /// The id and address of each node.
    pub cluster: Cluster,
    /// Has one subdirectory per node. Unless the user has chosen it, the path is empty until the caller replaces it
    /// with the directory of the run.
    pub data_dir: PathBuf,
    /// Has one subdirectory per run.
    pub runs_dir: PathBuf,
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
    /// Whether printed log lines keep their mark. The nodes always emit marks, because the web page needs them. If this
    /// is false, the marks are removed before printing.
    pub shows_marks: bool,
}

impl ClusterConfig {
    pub fn from_arguments(arguments: &Arguments) -> Result<ClusterConfig, Failure> {
        let size = parse_cluster_size(arguments)?;
        let base_port = parse_base_port(arguments, size)?;
        let cluster = loopback_cluster(base_port, size)?;

        let settings = Settings { cluster: cluster.clone(), ..read_shared_settings(arguments)? };

        let data_dir = match arguments.value("--data-dir") {
            Some("") => return Err(Failure::Usage("--data-dir: expected a directory, got \"\"".to_string())),
            Some(dir) => dir.to_string(),
            None => directory_variable("DATA_DIR")?.unwrap_or_default(),
        };
        let runs_dir = directory_variable("RUNS_DIR")?.unwrap_or_else(|| LOCAL_RUNS_DIR.to_string());

        let config = ClusterConfig {
            cluster,
            data_dir: data_dir.into(),
            runs_dir: runs_dir.into(),
            run: None,
            run_settings: settings.run_settings(),
            node_flags: node_flags(&settings),
            allows_faults: settings.faults,
            colors: palette::parse_color_setting(arguments)?,
            shows_marks: settings.marks,
        };

        // Validate the directories here too, so that an error is reported once instead of by every node.
        let mut first_node_arguments = config.node_arguments(NodeId(1));
        first_node_arguments.push(config.runs_dir_flag());
        local_node::parse_node_settings("cluster", &first_node_arguments)?;
        Ok(config)
    }

    /// Returns the command-line arguments of the process for `node`.
    pub fn node_arguments(&self, node: NodeId) -> Vec<String> {
        let mut arguments = local_node::node_arguments(&self.cluster, node, &self.data_dir, &self.node_flags);
        if let Some(OpenRun { run, .. }) = &self.run {
            // Name the run, because another cluster may begin a newer one in the same directory.
            arguments.extend([self.runs_dir_flag(), format!("--join-run={}", run.number)]);
        }
        arguments
    }

    fn runs_dir_flag(&self) -> String {
        format!("--runs-dir={}", self.runs_dir.display())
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
    let Some(value) = variable("CLUSTER_SIZE")? else { return Ok(DEFAULT_SIZE) };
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

/// Reads the settings of [`SHARED_FLAGS`]. All others have their defaults.
fn read_shared_settings(arguments: &Arguments) -> Result<Settings, Failure> {
    // Fault injection is on by default, because this cluster is for learning and is reachable only locally.
    let mut variables = BTreeMap::from([("FAULTS", "on".to_string())]);
    let mut node_arguments = vec!["--id=1".to_string()];

    for flag in SHARED_FLAGS {
        if let Some(value) = arguments.value(flag) {
            node_arguments.push(format!("{flag}={value}"));
        } else if let Some(name) = variable_of(flag)
            && let Some(value) = variable(name)?
        {
            variables.insert(name, value);
        }
    }

    local_node::parse_node_settings_with("cluster", &node_arguments, |name| variables.get(name).cloned())
}

fn node_flags(settings: &Settings) -> Vec<String> {
    let on_off = |is_on| if is_on { "on" } else { "off" };
    let (min_timeout, max_timeout) = settings.election_timeout;
    vec![
        format!("--election-timeout-ms={}-{}", min_timeout.as_millis(), max_timeout.as_millis()),
        format!("--heartbeat-interval-ms={}", settings.heartbeat_interval.as_millis()),
        format!("--pre-vote={}", on_off(settings.pre_vote)),
        format!("--snapshot-log-bytes={}", settings.snapshot_log_bytes),
        format!("--faults={}", on_off(settings.faults)),
    ]
}

/// In the image, `DATA_DIR` and `RUNS_DIR` name the directories of Compose's nodes, which this cluster must not use.
fn directory_variable(name: &str) -> Result<Option<String>, Failure> {
    if container::in_project_container() { Ok(None) } else { variable(name) }
}

fn variable(name: &str) -> Result<Option<String>, Failure> {
    match env::var(name) {
        Ok(value) if !value.is_empty() => Ok(Some(value)),
        Ok(_) | Err(VarError::NotPresent) => Ok(None),
        Err(VarError::NotUnicode(value)) => Err(Failure::Usage(format!("{name}: expected UTF-8, got {value:?}"))),
    }
}
