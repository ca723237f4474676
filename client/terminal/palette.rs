//! Decides whether to print in colour, and assigns each node a colour, to make interleaved log lines easier to tell
//! apart.

use std::env;
use std::io;

use raft_lab::event::paint::{is_ansi_terminal, is_color_disabled};
use raft_lab::settings::node::Color;
use raft_lab::types::NodeId;

use crate::terminal::options::Arguments;
use crate::terminal::output::Failure;

/// ANSI colour codes: cyan, yellow, green, magenta, blue, red, bright cyan, bright yellow and bright green.
const COLORS: [u8; 9] = [36, 33, 32, 35, 34, 31, 96, 93, 92];

/// Returns true if standard output is an ANSI terminal and colours are not disabled by `NO_COLOR` or `TERM=dumb`.
pub fn use_colors() -> bool {
    is_ansi_terminal(&io::stdout()) && !is_color_disabled(env_var)
}

/// Returns true if the nodes in Docker Compose print in colour. `client watch` uses this where its lines appear among
/// the nodes' own output. Compose sets the same `COLOR` and `NO_COLOR` for that client as for the nodes, so the
/// client's own environment has the answer.
pub fn nodes_use_colors() -> bool {
    let is_requested = env_var("COLOR").as_deref() == Some("always");
    is_requested && !is_color_disabled(env_var)
}

fn env_var(name: &str) -> Option<String> {
    let value = env::var_os(name)?;
    Some(value.to_string_lossy().into_owned())
}

/// Parses `--color`, which defaults to `auto`, and returns whether to use colours.
pub fn parse_color_flag(arguments: &Arguments) -> Result<bool, Failure> {
    let value = arguments.value("--color").unwrap_or("auto");
    match Color::read(value) {
        Ok(Color::Auto) => Ok(use_colors()),
        Ok(Color::Always) => Ok(true),
        Ok(Color::Never) => Ok(false),
        Err(error) => Err(Failure::Usage(format!("--color: {error}"))),
    }
}

/// Like [`parse_color_flag`], but without the option, reads the variable `COLOR` as a node does.
pub fn parse_color_setting(arguments: &Arguments) -> Result<bool, Failure> {
    let value = env_var("COLOR").unwrap_or_default();
    if arguments.has("--color") || value.is_empty() {
        return parse_color_flag(arguments);
    }

    match Color::read(&value) {
        Ok(Color::Auto) => Ok(use_colors()),
        Ok(Color::Always) => Ok(!is_color_disabled(env_var)),
        Ok(Color::Never) => Ok(false),
        Err(error) => Err(Failure::Usage(format!("COLOR: {error}"))),
    }
}

/// Wraps `text` in the ANSI escape codes that switch to the node's colour and back. Node 1 has the first colour.
pub fn paint(NodeId(number): NodeId, text: &str) -> String {
    let color = COLORS[number.saturating_sub(1) as usize % COLORS.len()];
    format!("\x1b[{color}m{text}\x1b[0m")
}
