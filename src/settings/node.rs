//! The settings of a node. Each has a flag and, except for `--stop-with-stdin`, an environment variable. The flag takes
//! precedence. At startup, `read` collects the values as text (`RawValues`), and `validate` turns them into
//! `Settings`.
//!
//! The `SETTINGS` table in `table.rs` drives parsing, validation and `--help`. Each error is one line that states the
//! flag or variable, the given value, and the allowed values.
//!
//! # How to add a setting
//!
//! 1. Add a row to the table.
//! 2. Add a field to `Settings`, and set it in `validate`.
//! 3. If users of Compose need it, add it to docker-compose.yml, and to "Settings" in client/docs/cluster.md.

use std::iter::Peekable;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::slice;
use std::time::Duration;

use crate::event::{StartSettings, paint};
use crate::settings::cluster::{Cluster, LIST_SYNTAX, check_address, host_name, quote_input};
use crate::settings::flags;
use crate::settings::raw::RawValues;
use crate::settings::table::{SETTINGS, STOP_WITH_STDIN};
use crate::text::{MAX_NUMBER, number, str_enum};
use crate::types::NodeId;
use crate::types::field::parse_node_name_or_number;

pub use super::table::{help, variable_of, variables};

/// The project's Docker images set this environment variable.
pub const IMAGE_VARIABLE: &str = "RAFT_LAB_IMAGE";

/// The allowed election timeouts, in milliseconds. Below the minimum, ordinary scheduling delays would cause timeouts.
/// Values above the maximum have no practical use.
pub(super) const ELECTION_TIMEOUT_LIMITS_MS: RangeInclusive<u64> = 50..=600_000;
pub(super) const HEARTBEAT_LIMITS_MS: RangeInclusive<u64> = 10..=300_000;
/// The allowed values for the log size that triggers a snapshot, in bytes.
pub(super) const SNAPSHOT_LOG_LIMITS_BYTES: RangeInclusive<u64> = 256..=1024 * 1024 * 1024;

// The macro takes the name of an enum, a colon, and then the variants, each with a string. This call expands to:
//
//     pub enum Color { Auto, Always, Never }
//
// It also generates `Color::ALL`, an array of the variants, and the method `name`: `Color::Auto.name()` is "auto".
str_enum! {
    /// When to colour the log output.
    Color:

    /// Only on a terminal.
    Auto "auto",
    Always "always",
    Never "never",
}

impl Color {
    pub fn read(input: &str) -> Result<Color, String> {
        let color = Color::ALL.into_iter().find(|color| color.name() == input);
        color.ok_or_else(|| format!("expected auto, always or never, got {}", quote_input(input)))
    }
}

/// The validated settings of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    pub id: NodeId,
    pub cluster: Cluster,
    /// The listen address, as `host:port`.
    pub listen: String,
    pub data_dir: PathBuf,
    /// The minimum and maximum election timeout. Each timeout is drawn uniformly from this range (§5.2).
    pub election_timeout: (Duration, Duration),
    pub heartbeat_interval: Duration,
    /// Enables pre-vote and check-quorum (thesis §9.6, §6.2). If false, the node uses the paper's basic protocol.
    pub pre_vote: bool,
    /// The replicated log is compacted when its size on disk exceeds both this many bytes and twice the size of the
    /// last snapshot (§7).
    pub snapshot_log_bytes: u64,
    pub color: Color,
    /// Allows clients to inject faults (`wire::fault`).
    pub faults: bool,
    /// Whether each line on standard output ends with a mark, such as `#14qztk`. With the marks, `client verify`
    /// detects edited or missing lines in saved output.
    pub marks: bool,
    /// Where to keep the log output, with one subdirectory per run.
    pub runs_dir: Option<PathBuf>,
    /// The run that the node joins. If `None`, it joins the current one.
    pub run_number: Option<u64>,
    /// Makes the node exit when its standard input is closed. A program that spawns nodes uses this, so that they do
    /// not outlive it.
    pub stop_with_stdin: bool,
}

/// The action that the command line requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CliAction {
    /// Run a node with these settings.
    Run(Box<Settings>),
    /// Print this text and exit with code 0 (`--help`, `--version`).
    Print(String),
}

/// Parses the command line (without the program name) and the environment. An empty variable counts as unset, because
/// Docker Compose passes missing variables as empty.
///
/// An error is a one-line message. The caller prints it, and exits with code 2.
pub fn read(args: &[String], environment: impl Fn(&str) -> Option<String>) -> Result<CliAction, String> {
    let mut values = RawValues::default();
    let mut stop_with_stdin = false;
    let mut args = args.iter().peekable();

    // `node 1` is short for `node --id 1`. `next_if` consumes the first argument only if it passes the test.
    let id = args.next_if(|first| !first.starts_with('-') && *first != "help");
    if let Some(id) = id {
        values.add_flag("--id", id.clone())?;
    }

    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--help" | "-h" | "help" => return Ok(CliAction::Print(help())),
            "--version" | "-V" => {
                let version = format!("node (raft-lab) {}\n", env!("CARGO_PKG_VERSION"));
                return Ok(CliAction::Print(version));
            }
            STOP_WITH_STDIN => stop_with_stdin = true,
            _ => {
                let (flag, value) = read_flag(arg, &mut args)?;
                values.add_flag(flag, value)?;
            }
        }
    }

    values.add_variables(&environment);
    values.check_lengths_and_characters()?;

    let settings = validate(&values, environment, stop_with_stdin)?;
    Ok(CliAction::Run(Box::new(settings)))
}

/// Parses `arg` as the flag of a setting, and returns the flag and its value. Unless `arg` has the form `--flag=value`,
/// the value is taken from `later_args`.
fn read_flag(arg: &str, later_args: &mut Peekable<slice::Iter<String>>) -> Result<(&'static str, String), String> {
    // `Some` says that the flag takes a value. The placeholder is for error messages: it is the `N` in `--id N`.
    let known_flags = SETTINGS.iter().map(|setting| (setting.flag, Some(setting.placeholder)));

    // `flags::read` calls `take_next_arg` only for the form `--flag value`, and `unknown_argument_error` only if
    // `arg` is none of the known flags.
    let take_next_arg = || later_args.next_if(|next| !next.starts_with("--")).cloned();
    let (flag, value) = flags::read(known_flags, arg, take_next_arg, unknown_argument_error)?;

    // For `--peers 1=a:1, 2=b:2`, the shell passes `2=b:2` as a separate argument. Report the space as the mistake.
    if flag == "--peers"
        && let Some(next) = later_args.peek()
    {
        let looks_like_address = next.contains(':') && !next.starts_with('-');
        if looks_like_address {
            let list = format!("{value} {next}");
            return Err(format!("--peers: expected {LIST_SYNTAX}, got {}", quote_input(&list)));
        }
    }

    Ok((flag, value))
}

fn unknown_argument_error(name: &str) -> String {
    let kind = if name.starts_with('-') { "flag" } else { "word" };
    let known_flags = SETTINGS.map(|setting| setting.flag).join(", ");
    format!("unknown {kind} {}; expected one of {known_flags}, --help, --version", quote_input(name))
}

/// Parses each value, and checks that the values fit together.
fn validate(
    values: &RawValues,
    environment: impl Fn(&str) -> Option<String>,
    stop_with_stdin: bool,
) -> Result<Settings, String> {
    let is_in_image = environment(IMAGE_VARIABLE).is_some();
    let no_color = paint::is_color_disabled(environment);

    let cluster = resolve_cluster(values)?;
    let id = resolve_id(values, cluster.size())?;

    let listen = values.parse_optional("--listen", parse_address)?;
    let listen = listen.unwrap_or_else(|| default_listen_address(&cluster, id, is_in_image));

    let data_dir = values.parse_optional("--data-dir", parse_directory)?;
    let data_dir = data_dir.unwrap_or_else(|| PathBuf::from(format!("data/{id}")));

    let (min_timeout_ms, max_timeout_ms) = values.parse("--election-timeout-ms", parse_election_timeout)?;
    let heartbeat_ms = resolve_heartbeat_ms(values, min_timeout_ms)?;

    let pre_vote = values.parse("--pre-vote", parse_on_off)?;
    let snapshot_log_bytes =
        values.parse("--snapshot-log-bytes", |value| parse_in_range(value, SNAPSHOT_LOG_LIMITS_BYTES, "bytes"))?;
    let color = resolve_color(values, no_color)?;
    let faults = values.parse("--faults", parse_on_off)?;
    let marks = values.parse("--marks", parse_on_off)?;
    let runs_dir = values.parse_optional("--runs-dir", parse_directory)?;
    let run_number = values.parse_optional("--join-run", |value| parse_in_range(value, 1..=MAX_NUMBER, "a number"))?;
    if run_number.is_some() && runs_dir.is_none() {
        return Err(format!("{} needs --runs-dir (RUNS_DIR)", values.source("--join-run")));
    }

    Ok(Settings {
        id,
        cluster,
        listen,
        data_dir,
        election_timeout: (Duration::from_millis(min_timeout_ms), Duration::from_millis(max_timeout_ms)),
        heartbeat_interval: Duration::from_millis(heartbeat_ms),
        pre_vote,
        snapshot_log_bytes,
        color,
        faults,
        marks,
        runs_dir,
        run_number,
        stop_with_stdin,
    })
}

/// Takes the members from `--peers`, or else from `--cluster-size`. If both are set, they must agree on the size.
fn resolve_cluster(values: &RawValues) -> Result<Cluster, String> {
    // `--cluster-size` has a default, so `from_size` exists even if the user has set only `--peers`.
    let from_size = values.parse("--cluster-size", Cluster::parse_size)?;
    let from_peers = values.parse_optional("--peers", Cluster::parse_numbered)?;
    let Some(from_peers) = from_peers else { return Ok(from_size) };

    let expected = from_size.size();
    let got = from_peers.size();
    if values.is_set("--cluster-size") && got != expected {
        let peers_source = values.source("--peers");
        let size_source = values.source("--cluster-size");
        return Err(format!(
            "{peers_source}: expected {expected} members to match {size_source}, got {got}; set only one of the two"
        ));
    }
    Ok(from_peers)
}

/// Returns the node's own id, which has no default.
fn resolve_id(values: &RawValues, cluster_size: u64) -> Result<NodeId, String> {
    let expected = format!("expected a number from 1 to {cluster_size} (the cluster size)");
    let parse_id = |value: &str| match parse_node_name_or_number(value) {
        Some(node) if node.0 <= cluster_size => Ok(node),
        _ => Err(format!("{expected}, got {}", quote_input(value))),
    };

    let id = values.parse_optional("--id", parse_id)?;
    id.ok_or_else(|| format!("--id (or NODE_ID) is required: {expected}, for example `node 1`"))
}

/// Returns the node's own address in the cluster, so that no other interface of the machine is open.
///
/// In the project's image, a host name gets all interfaces. They are only the container's, its address can change, and
/// the health check connects to 127.0.0.1.
fn default_listen_address(cluster: &Cluster, id: NodeId, is_in_image: bool) -> String {
    let address = cluster.address(id).unwrap_or_default();
    let port = cluster.port(id);

    match host_name(address) {
        Some(name) if name.eq_ignore_ascii_case("localhost") => format!("127.0.0.1:{port}"),
        Some(_) if is_in_image => format!("0.0.0.0:{port}"),
        _ => address.to_string(),
    }
}

/// Returns the heartbeat interval, which must be less than half of the minimum election timeout.
fn resolve_heartbeat_ms(values: &RawValues, min_timeout_ms: u64) -> Result<u64, String> {
    let heartbeat_ms =
        values.parse("--heartbeat-interval-ms", |value| parse_in_range(value, HEARTBEAT_LIMITS_MS, "milliseconds"))?;

    if heartbeat_ms * 2 >= min_timeout_ms {
        let heartbeat_source = values.source("--heartbeat-interval-ms");
        let timeout_source = values.source("--election-timeout-ms");
        return Err(format!(
            "{heartbeat_source}: {heartbeat_ms} ms is too long; it must be less than half of the minimum election \
             timeout ({min_timeout_ms} ms, from {timeout_source}). Otherwise one lost heartbeat could start an election"
        ));
    }
    Ok(heartbeat_ms)
}

/// Resolves the colour setting. `no_color` is true if the environment has `NO_COLOR` or `TERM=dumb`. The first match
/// decides:
///
/// 1. The flag `--color=always` turns colour on.
/// 2. `no_color` turns it off, even with the variable `COLOR=always`, which a Compose file may set for all nodes.
/// 3. Otherwise the setting applies as given.
fn resolve_color(values: &RawValues, no_color: bool) -> Result<Color, String> {
    let color = values.parse("--color", Color::read)?;

    let is_forced_by_flag = color == Color::Always && values.is_on_command_line("--color");
    if no_color && !is_forced_by_flag {
        return Ok(Color::Never);
    }
    Ok(color)
}

fn parse_address(value: &str) -> Result<String, String> {
    check_address(value)?;
    Ok(value.to_string())
}

fn parse_directory(value: &str) -> Result<PathBuf, String> {
    if value.is_empty() {
        return Err("expected a directory, got \"\"".to_string());
    }
    Ok(PathBuf::from(value))
}

/// Parses `LOW-HIGH`, and returns both bounds in milliseconds.
fn parse_election_timeout(value: &str) -> Result<(u64, u64), String> {
    let (min, max) = ELECTION_TIMEOUT_LIMITS_MS.into_inner();
    let error =
        || format!("expected LOW-HIGH in milliseconds, {min} <= LOW < HIGH <= {max}, got {}", quote_input(value));

    let (low_text, high_text) = value.split_once('-').ok_or_else(error)?;
    let low = number(low_text).ok_or_else(error)?;
    let high = number(high_text).ok_or_else(error)?;
    if low < min || high > max {
        return Err(error());
    }

    // With equal bounds, nodes would time out together, and split votes could repeat indefinitely (§5.2).
    if low >= high {
        return Err(error());
    }
    Ok((low, high))
}

pub fn parse_on_off(value: &str) -> Result<bool, String> {
    match value {
        "on" => Ok(true),
        "off" => Ok(false),
        _ => Err(format!("expected on or off, got {}", quote_input(value))),
    }
}

/// Parses an integer within `limits`. `unit` names its unit in the error message.
pub fn parse_in_range(value: &str, limits: RangeInclusive<u64>, unit: &str) -> Result<u64, String> {
    match number(value) {
        Some(parsed) if limits.contains(&parsed) => Ok(parsed),
        _ => {
            let (min, max) = limits.into_inner();
            Err(format!("expected {unit} from {min} to {max}, got {}", quote_input(value)))
        }
    }
}

impl Settings {
    /// Returns the subset of the settings that a node prints in its first log line (START).
    pub fn start_settings(&self) -> StartSettings {
        StartSettings::Known {
            election_timeout: self.election_timeout,
            heartbeat_interval: self.heartbeat_interval,
            pre_vote: self.pre_vote,
            faults: self.faults,
        }
    }

    /// Returns the settings that all nodes of a run share, as text. The list of runs shows the first line.
    pub fn run_settings(&self) -> String {
        let size = self.cluster.size();
        let noun = if size == 1 { "node" } else { "nodes" };
        let pre_vote = if self.pre_vote { "on" } else { "off" };
        let summary = self.start_settings();
        format!("{size} {noun}, pre-vote {pre_vote}\n{summary}, snapshot at {} bytes\n", self.snapshot_log_bytes)
    }
}

#[cfg(test)]
#[path = "tests.rs"]
pub(crate) mod tests;
