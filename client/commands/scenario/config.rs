//! Parses the flags of `client scenario`.
//!
//! A scenario normally runs on a temporary cluster that the command starts. With `--live` or `--cluster`, it runs on a
//! *live* cluster, which the user has started. The flags for the timers then only tell the command how those nodes are
//! configured.

use std::path::PathBuf;

use raft_lab::settings::node::Settings;

use crate::local_node::parse_node_settings;
use crate::terminal::options::{Arguments, Options};
use crate::terminal::output::Failure;

/// The values of a node's flags `--election-timeout-ms` and `--heartbeat-interval-ms`.
struct Timers<'a> {
    election_timeout_ms: &'a str,
    heartbeat_interval_ms: &'a str,
}

/// The default timers of a node. They are assumed for a live cluster, and `--lab-timers` selects them.
const LAB_TIMERS: Timers = Timers { election_timeout_ms: "6000-10000", heartbeat_interval_ms: "2000" };

/// The default for a temporary cluster. The short heartbeat interval speeds up the scenarios: nodes deny a pre-vote for
/// two heartbeat intervals after a message from a leader, and a scenario has to wait for that time to pass.
const FAST_TIMERS: Timers = Timers { election_timeout_ms: "6000-10000", heartbeat_interval_ms: "150" };

/// The command-line settings that apply to all selected scenarios.
pub struct ScenarioConfig<'a> {
    pub options: &'a Options,
    /// True if the scenarios run on the user's running cluster instead of a temporary one.
    pub is_live: bool,
    /// The command-line flags for the nodes.
    pub node_flags: Vec<String>,
    /// The result of parsing `node_flags`.
    pub node_settings: Settings,
    /// The value of `--keep`: the directory in which the nodes' log output is saved.
    pub keep_dir: Option<PathBuf>,
    pub quiet: bool,
}

impl<'a> ScenarioConfig<'a> {
    pub fn from_arguments(options: &'a Options, arguments: &Arguments) -> Result<ScenarioConfig<'a>, Failure> {
        let is_live = arguments.has("--live") || arguments.has("--cluster");

        let timers = choose_timers(arguments, is_live)?;
        let node_flags = vec![
            format!("--election-timeout-ms={}", timers.election_timeout_ms),
            format!("--heartbeat-interval-ms={}", timers.heartbeat_interval_ms),
            "--faults=on".to_string(),
        ];
        let node_settings = parse_node_flags(&node_flags)?;

        let keep_dir = arguments.value("--keep").map(PathBuf::from);
        let quiet = arguments.has("--quiet");
        Ok(ScenarioConfig { options, is_live, node_flags, node_settings, keep_dir, quiet })
    }
}

fn choose_timers(arguments: &Arguments, is_live: bool) -> Result<Timers<'_>, Failure> {
    let election_timeout = arguments.value("--election-timeout-ms");
    let heartbeat_interval = arguments.value("--heartbeat-interval-ms");

    match (election_timeout, heartbeat_interval) {
        (Some(election_timeout_ms), Some(heartbeat_interval_ms)) => {
            Ok(Timers { election_timeout_ms, heartbeat_interval_ms })
        }
        (None, None) if is_live || arguments.has("--lab-timers") => Ok(LAB_TIMERS),
        (None, None) => Ok(FAST_TIMERS),
        _ => Err(Failure::Usage("--election-timeout-ms and --heartbeat-interval-ms must be used together".to_string())),
    }
}

/// Parses the flags as node 1 would, which also validates them.
fn parse_node_flags(node_flags: &[String]) -> Result<Settings, Failure> {
    let mut command_line = vec!["--id=1".to_string()];
    command_line.extend_from_slice(node_flags);
    parse_node_settings("scenario", &command_line)
}
