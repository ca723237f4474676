//! The settings of a node. Each has a flag and, except for `--stop-with-stdin`, an environment variable. The flag takes
//! precedence.
//!
//! The `SETTINGS` table drives parsing, validation and `--help`. To add a setting, add a row to the table and a field
//! to `ExtraSettings`, set that field in `read_all`, and add it to "Settings" in client/docs/cluster.md. Each error is
//! one line that states the flag or variable, the given value, and the allowed values.

pub mod cluster;
#[doc(hidden)]
pub mod flags;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use crate::event::{StartSettings, paint};
use crate::settings::cluster::{Cluster, LIST_SYNTAX, check_address, quote_input};
use crate::text::{number, str_enum};
use crate::types::NodeId;

/// The allowed election timeouts, in milliseconds. Below the minimum, ordinary scheduling delays would cause timeouts.
/// Values above the maximum have no practical use.
#[doc(hidden)]
pub const ELECTION_TIMEOUT_LIMITS_MS: RangeInclusive<u64> = 50..=600_000;
#[doc(hidden)]
pub const HEARTBEAT_LIMITS_MS: RangeInclusive<u64> = 10..=300_000;
/// The allowed values for the log size that triggers a snapshot, in bytes.
#[doc(hidden)]
pub const SNAPSHOT_LOG_LIMITS_BYTES: RangeInclusive<u64> = 256..=1024 * 1024 * 1024;
/// The maximum length of a setting's value, in bytes.
#[doc(hidden)]
pub const MAX_VALUE_BYTES: usize = 4096;

str_enum! {
    /// When to colour the log output.
    #[doc(hidden)]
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
#[doc(hidden)]
pub struct Settings {
    pub id: NodeId,
    pub cluster: Cluster,
    /// The listen address, as `host:port`.
    pub listen: String,
    pub data_dir: PathBuf,
    /// The minimum and maximum election timeout. Each timeout is drawn uniformly from this range (§5.2).
    pub election_timeout: (Duration, Duration),
    pub heartbeat_interval: Duration,
    /// Enables pre-vote (thesis §9.6). If false, the node uses the paper's basic protocol.
    pub pre_vote: bool,
    /// The replicated log is compacted when its size on disk exceeds both this many bytes and twice the size of the
    /// last snapshot (§7).
    pub snapshot_log_bytes: u64,
    pub color: Color,
    /// Allows clients to inject faults (`wire::fault`).
    pub faults: bool,
    /// Makes the node exit when its standard input is closed. A program that spawns nodes uses this, so that they do
    /// not outlive it.
    pub stop_with_stdin: bool,
}

/// The settings that [`Settings`] lacks. That type is released, so a new field would break programs that construct it.
pub(crate) struct ExtraSettings {
    /// Whether the lines on standard output end with their marks (see `event/mark.rs`).
    pub marks: bool,
}

impl Default for ExtraSettings {
    fn default() -> ExtraSettings {
        ExtraSettings { marks: true }
    }
}

/// The action that the command line requests.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum CliAction {
    /// Run a node with these settings.
    Run(Box<Settings>),
    /// Print this text and exit with code 0 (`--help`, `--version`).
    Print(String),
}

/// One row of the `SETTINGS` table.
struct Setting {
    flag: &'static str,
    variable: &'static str,
    /// The placeholder for the value, in `--help` and in errors.
    placeholder: &'static str,
    default: &'static str,
    help: &'static str,
}

impl Setting {
    const fn new(
        flag: &'static str,
        variable: &'static str,
        placeholder: &'static str,
        default: &'static str,
    ) -> Setting {
        Setting { flag, variable, placeholder, default, help: "" }
    }

    const fn help(self, help: &'static str) -> Setting {
        Setting { help, ..self }
    }
}

const SETTINGS: [Setting; 12] = [
    Setting::new("--id", "NODE_ID", "N", "required").help("Number of this node; `node 1` is short for `node --id 1`"),
    Setting::new("--cluster-size", "CLUSTER_SIZE", "N", "3")
        .help("Number of nodes, 1 to 9 and preferably odd, at node_1:1234 … node_N:1234"),
    Setting::new("--peers", "PEERS", "1=HOST:PORT,2=HOST:PORT,…", "from --cluster-size")
        .help("Addresses of all nodes, including this one"),
    Setting::new("--listen", "LISTEN", "HOST:PORT", "0.0.0.0:<port from --peers>")
        .help("Listen address for other nodes and for clients"),
    Setting::new("--data-dir", "DATA_DIR", "DIRECTORY", "data/node_<id>")
        .help("Directory for the term, the vote and the log; created if needed"),
    Setting::new("--election-timeout-ms", "ELECTION_TIMEOUT_MS", "LOW-HIGH", "6000-10000")
        .help("Start an election after this time without a leader; random in the range"),
    Setting::new("--heartbeat-interval-ms", "HEARTBEAT_INTERVAL_MS", "MS", "2000")
        .help("How often a leader sends heartbeats; must be less than half of LOW"),
    Setting::new("--pre-vote", "PRE_VOTE", "on|off", "on")
        .help("Before starting an election, ask whether the node could win it"),
    Setting::new("--snapshot-log-bytes", "SNAPSHOT_LOG_BYTES", "BYTES", "4194304").help(
        "Take a snapshot when the log is larger than BYTES, and more than twice\n      the size of the last snapshot",
    ),
    Setting::new("--faults", "FAULTS", "on|off", "off")
        .help("Allow any client to inject faults; see `client fault --help`"),
    Setting::new("--color", "COLOR", "auto|always|never", "auto")
        .help("Colour the log output; auto means on a terminal. NO_COLOR overrides COLOR"),
    Setting::new("--marks", "MARKS", "on|off", "on")
        .help("End each line with a checksum such as #17zena, for `client verify`"),
];

/// Returns the names of the environment variables that hold a node's settings.
#[doc(hidden)]
pub fn variables() -> impl Iterator<Item = &'static str> {
    SETTINGS.iter().map(|setting| setting.variable)
}

const STOP_WITH_STDIN: &str = "--stop-with-stdin";

/// Parses the command line (without the program name) and the environment. An empty variable counts as unset, because
/// Compose passes missing variables as empty.
///
/// An error is a one-line message. The caller prints it, and exits with code 2.
#[doc(hidden)]
pub fn read(args: &[String], environment: impl Fn(&str) -> Option<String>) -> Result<CliAction, String> {
    read_all(args, environment).map(|(action, _)| action)
}

/// Like [`read`], but also returns the [`ExtraSettings`].
pub(crate) fn read_all(
    args: &[String],
    environment: impl Fn(&str) -> Option<String>,
) -> Result<(CliAction, ExtraSettings), String> {
    let print = |text| Ok((CliAction::Print(text), ExtraSettings::default()));
    let mut raw_values = BTreeMap::new();
    let mut stop_with_stdin = false;
    let mut rest = args.iter().peekable();
    while let Some(arg) = rest.next() {
        let is_first = rest.len() + 1 == args.len();
        match arg.as_str() {
            "--help" | "-h" | "help" => return print(help()),
            "--version" | "-V" => return print(format!("node (raft-lab) {}\n", env!("CARGO_PKG_VERSION"))),
            STOP_WITH_STDIN => stop_with_stdin = true,
            word if is_first && !word.starts_with('-') => {
                raw_values.insert("--id", RawValue { name: "--id", value: word.to_string() });
            }
            other => {
                let flag_specs = SETTINGS.iter().map(|setting| (setting.flag, Some(setting.placeholder)));
                let next_value = || rest.next_if(|value| !value.starts_with("--")).cloned();
                let (name, value) = flags::read(flag_specs, other, next_value, unknown_argument_error)?;
                // The shell splits an unquoted list at its spaces.
                if name == "--peers"
                    && let Some(next) = rest.next_if(|next| next.contains(':') && !next.starts_with('-'))
                {
                    let got = quote_input(&format!("{value} {next}"));
                    return Err(format!("--peers: expected {LIST_SYNTAX}, got {got}"));
                }
                if raw_values.insert(name, RawValue { name, value }).is_some() {
                    return Err(format!("{name} is given twice"));
                }
            }
        }
    }
    for Setting { flag, variable, .. } in &SETTINGS {
        if let Entry::Vacant(entry) = raw_values.entry(flag)
            && let Some(value) = environment(variable).filter(|value| !value.is_empty())
        {
            entry.insert(RawValue { name: variable, value });
        }
    }
    for RawValue { name, value } in raw_values.values() {
        if value.len() > MAX_VALUE_BYTES || value.contains(char::is_control) {
            let got = quote_input(value);
            return Err(format!(
                "{name}: expected at most {MAX_VALUE_BYTES} bytes without control characters, got {got}"
            ));
        }
    }
    let values = RawValues(raw_values);
    let settings = validate(&values, paint::is_color_disabled(environment), stop_with_stdin)?;
    Ok((CliAction::Run(Box::new(settings)), ExtraSettings { marks: values.parse("--marks", parse_on_off)? }))
}

fn unknown_argument_error(name: &str) -> String {
    let flags: Vec<&str> = SETTINGS.iter().map(|setting| setting.flag).collect();
    let kind = if name.starts_with('-') { "flag" } else { "word" };
    format!("unknown {kind} {}; expected one of {}, --help, --version", quote_input(name), flags.join(", "))
}

/// The unparsed value of a setting, and the name of the flag or variable that supplied it.
struct RawValue {
    name: &'static str,
    value: String,
}

/// The explicitly set values, keyed by flag.
struct RawValues(BTreeMap<&'static str, RawValue>);

impl RawValues {
    /// Parses a setting, or returns `None` if it is unset. Errors are prefixed with the setting's name.
    fn parse_optional<T>(&self, flag: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<Option<T>, String> {
        let Some(RawValue { name, value }) = self.0.get(flag) else { return Ok(None) };
        parse(value).map(Some).map_err(|error| format!("{name}: {error}"))
    }

    /// Parses a setting, or its default from the table if it is unset.
    fn parse<T>(&self, flag: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<T, String> {
        let default = || SETTINGS.iter().find(|setting| setting.flag == flag).map_or("", |setting| setting.default);
        self.parse_optional(flag, &parse)?.map_or_else(|| parse(default()), Ok)
    }

    /// Returns the name of the flag or variable that supplied the setting, or `flag` if it is unset.
    fn name(&self, flag: &'static str) -> &'static str {
        self.0.get(flag).map_or(flag, |raw| raw.name)
    }
}

/// Resolves the colour setting. `no_color` is true if the environment has `NO_COLOR` or `TERM=dumb`. These override the
/// variable `COLOR`, because a Compose file may set `COLOR` for all nodes. Only the flag `--color=always` overrides
/// them in turn.
fn resolve_color(values: &RawValues, no_color: bool) -> Result<Color, String> {
    let color = values.parse("--color", Color::read)?;
    let is_forced = color == Color::Always && values.name("--color") == "--color";
    Ok(if no_color && !is_forced { Color::Never } else { color })
}

fn validate(values: &RawValues, no_color: bool, stop_with_stdin: bool) -> Result<Settings, String> {
    let cluster = parse_cluster(values)?;
    let size = cluster.size();
    let expected = format!("expected a number from 1 to {size} (the cluster size)");
    let id = values.parse_optional("--id", |value| match number(value) {
        Some(id) if (1..=size).contains(&id) => Ok(NodeId(id)),
        _ => Err(format!("{expected}, got {}", quote_input(value))),
    })?;
    let id = id.ok_or_else(|| format!("--id (or NODE_ID) is required: {expected}, for example `node 1`"))?;
    // A node whose own address is IPv6 listens on all IPv6 addresses.
    let wildcard = if cluster.address(id).is_some_and(|address| address.starts_with('[')) { "[::]" } else { "0.0.0.0" };
    let port = cluster.port(id);
    let listen = values.parse_optional("--listen", |value| check_address(value).map(|()| value.to_string()))?;
    let data_dir = values.parse_optional("--data-dir", |value| match value {
        "" => Err("expected a directory, got \"\"".to_string()),
        _ => Ok(PathBuf::from(value)),
    })?;
    let (low, high) = values.parse("--election-timeout-ms", parse_election_timeout)?;
    let heartbeat =
        values.parse("--heartbeat-interval-ms", |value| whole_number(value, HEARTBEAT_LIMITS_MS, "milliseconds"))?;
    if heartbeat * 2 >= low {
        return Err(format!(
            "{}: {heartbeat} ms is too long; it must be less than half of the minimum election timeout ({low} ms, from \
             {}). Otherwise one lost heartbeat could start an election",
            values.name("--heartbeat-interval-ms"),
            values.name("--election-timeout-ms")
        ));
    }
    Ok(Settings {
        id,
        cluster,
        listen: listen.unwrap_or(format!("{wildcard}:{port}")),
        data_dir: data_dir.unwrap_or(format!("data/{id}").into()),
        election_timeout: (Duration::from_millis(low), Duration::from_millis(high)),
        heartbeat_interval: Duration::from_millis(heartbeat),
        pre_vote: values.parse("--pre-vote", parse_on_off)?,
        snapshot_log_bytes: values
            .parse("--snapshot-log-bytes", |value| whole_number(value, SNAPSHOT_LOG_LIMITS_BYTES, "bytes"))?,
        color: resolve_color(values, no_color)?,
        faults: values.parse("--faults", parse_on_off)?,
        stop_with_stdin,
    })
}

fn parse_cluster(values: &RawValues) -> Result<Cluster, String> {
    let default_cluster = values.parse("--cluster-size", Cluster::parse_size)?;
    let size = default_cluster.size();
    let cluster = values.parse_optional("--peers", Cluster::parse_numbered)?.unwrap_or(default_cluster);
    if values.0.contains_key("--cluster-size") && cluster.size() != size {
        return Err(format!(
            "{}: expected {size} members to match {}, got {}; set only one of the two",
            values.name("--peers"),
            values.name("--cluster-size"),
            cluster.size()
        ));
    }
    Ok(cluster)
}

fn parse_election_timeout(value: &str) -> Result<(u64, u64), String> {
    let limits = ELECTION_TIMEOUT_LIMITS_MS;
    let parse_bound = |text: &str| number(text).filter(|number| limits.contains(number));
    let bounds = value.split_once('-').and_then(|(low, high)| Some((parse_bound(low)?, parse_bound(high)?)));
    // With equal bounds, nodes would time out together, and split votes could repeat indefinitely (§5.2).
    bounds.filter(|(low, high)| low < high).ok_or_else(|| {
        let (min, max) = (limits.start(), limits.end());
        format!("expected LOW-HIGH in milliseconds, {min} <= LOW < HIGH <= {max}, got {}", quote_input(value))
    })
}

#[doc(hidden)]
pub fn parse_on_off(value: &str) -> Result<bool, String> {
    match value {
        "on" => Ok(true),
        "off" => Ok(false),
        _ => Err(format!("expected on or off, got {}", quote_input(value))),
    }
}

/// Parses an integer within `limits`. `unit` names its unit in the error message.
#[doc(hidden)]
pub fn whole_number(value: &str, limits: RangeInclusive<u64>, unit: &str) -> Result<u64, String> {
    number(value).filter(|number| limits.contains(number)).ok_or_else(|| {
        format!("expected {unit} from {} to {}, got {}", limits.start(), limits.end(), quote_input(value))
    })
}

impl Settings {
    /// Returns the subset of the settings that a node prints in its first log line (START).
    pub fn summary(&self) -> StartSettings {
        StartSettings::Known {
            election_timeout: self.election_timeout,
            heartbeat_interval: self.heartbeat_interval,
            pre_vote: self.pre_vote,
            faults: self.faults,
        }
    }
}

fn help() -> String {
    let format_setting = |setting: &Setting| {
        let Setting { flag, placeholder, variable, default, help } = setting;
        let default = if *default == "required" { "required".to_string() } else { format!("default {default}") };
        format!("  {flag} {placeholder}  [{variable}, {default}]\n      {help}\n")
    };
    let settings: String = SETTINGS.iter().map(format_setting).collect();
    format!(
        "Run one node of a raft-lab cluster.

Usage: client node N [OPTIONS]
       node N [OPTIONS], if the program `node` is installed

Options (each overrides the environment variable in brackets):
{settings}  {STOP_WITH_STDIN}
      Exit when standard input is closed
  -V, --version
      Print the version

Example: three nodes on one machine, each in its own terminal. `client cluster`
does the same in one command.
  client node 1 --peers 1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003
  client node 2 --peers 1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003
  client node 3 --peers 1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003

Exit codes: 1 fatal error, 2 invalid setting.
"
    )
}

// The name in earlier releases.
#[doc(hidden)]
pub use CliAction as Wanted;

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
