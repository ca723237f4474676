//! Parses the options of `client bench`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raft_lab::types::{LOG_KEY, MAX_KEY_BYTES, MAX_TEXT_BYTES};

use super::history::HISTORY_FILE;
use crate::terminal::file::OutputFile;
use crate::terminal::options::{Arguments, parse_integer};
use crate::terminal::output::Failure;

const DEFAULT_CLIENTS: u64 = 64;
const DEFAULT_SECONDS: u64 = 10;
const DEFAULT_VALUE_BYTES: u64 = 64;
const DEFAULT_PIPELINE: u64 = 1;
const DEFAULT_KEY: &str = "bench";

const MAX_CLIENTS: u64 = 1024;
const MAX_SECONDS: u64 = 600;
/// The maximum number of operations in flight on one connection. This equals the limit that the nodes enforce.
const MAX_PIPELINE: u64 = 1024;
/// The highest value of `--count`, and the operation limit without that option.
pub const MAX_OPERATIONS: u64 = 100_000_000;
/// The operation limit when `--history` is given. It is lower because every operation is then kept in memory.
const MAX_HISTORY_OPERATIONS: u64 = 1_000_000;

const WARM_UP: Duration = Duration::from_secs(1);

pub struct Settings {
    pub client_count: u64,
    /// How long the clients run before the measurement starts, so that they have time to connect.
    pub warm_up: Duration,
    /// The time limit of the measurement.
    pub seconds: u64,
    /// The number of operations, of all clients together, after which the benchmark ends early.
    pub max_operations: u64,
    /// The length of each written string.
    pub value_bytes: usize,
    /// The maximum number of operations that each client has in flight.
    pub pipeline: usize,
    /// The percentage of operations that are reads.
    pub read_percent: u64,
    /// The key to read and write. Each write replaces the key's list with a single string. If `None`, writes append to
    /// the log, and there are no reads.
    pub key: Option<Arc<str>>,
    /// Whether to record every operation, for `--history`.
    pub keep_history: bool,
}

/// Returns the settings, and the file of `--history` if that option is given.
pub fn parse_arguments(arguments: &Arguments) -> Result<(Settings, Option<OutputFile>), Failure> {
    arguments.expect_no_positional("bench")?;
    let seconds = arguments.number("--seconds", 1, MAX_SECONDS)?.unwrap_or(DEFAULT_SECONDS);
    let read_percent = parse_read_percent(arguments)?;
    let key = parse_key(arguments, read_percent)?;

    let mut history_file = None;
    if let Some(path) = arguments.value("--history") {
        history_file = Some(OutputFile::check(&HISTORY_FILE, Path::new(path))?);
    }
    let keep_history = history_file.is_some();

    let count_limit = if keep_history { MAX_HISTORY_OPERATIONS } else { MAX_OPERATIONS };
    let max_operations = arguments.number("--count", 1, count_limit)?.unwrap_or(count_limit);
    // With `--count`, all requested operations could finish during a warm-up, and nothing would be measured.
    let warm_up = if arguments.has("--count") { Duration::ZERO } else { WARM_UP };

    let client_count = arguments.number("--clients", 1, MAX_CLIENTS)?.unwrap_or(DEFAULT_CLIENTS);
    let size = arguments.number("--size", 1, MAX_TEXT_BYTES as u64)?.unwrap_or(DEFAULT_VALUE_BYTES);
    // The key and the value together must fit in the 64 KiB limit of an entry.
    let value_bytes = (size as usize).min(MAX_TEXT_BYTES - key.unwrap_or("").len());
    let pipeline = arguments.number("--pipeline", 1, MAX_PIPELINE)?.unwrap_or(DEFAULT_PIPELINE);

    let settings = Settings {
        client_count,
        warm_up,
        seconds,
        max_operations,
        value_bytes,
        pipeline: pipeline as usize,
        read_percent,
        key: key.map(Arc::from),
        keep_history,
    };
    Ok((settings, history_file))
}

/// Accepts both `--reads 90` and `--reads 90%`.
fn parse_read_percent(arguments: &Arguments) -> Result<u64, Failure> {
    let Some(value) = arguments.value("--reads") else { return Ok(0) };

    let digits = value.trim_end_matches('%');
    parse_integer("--reads", digits, 0, 100)
}

/// Returns the key to read and write, or `None` if the benchmark appends to the log.
fn parse_key(arguments: &Arguments, read_percent: u64) -> Result<Option<&str>, Failure> {
    let key = arguments.value("--key").unwrap_or(DEFAULT_KEY);
    if key.is_empty() || key.len() > MAX_KEY_BYTES {
        return Err(Failure::Usage(format!("--key: expected a key of 1 to {MAX_KEY_BYTES} bytes")));
    }

    if key != LOG_KEY {
        return Ok(Some(key));
    }
    if read_percent > 0 {
        return Err(Failure::Usage(format!("--reads needs a key other than {LOG_KEY}, which only grows")));
    }
    Ok(None)
}
