//! Assigns each node a colour, to make interleaved log lines easier to tell apart.

use std::env;
use std::io;

use raft_lab::event::paint::{is_ansi_terminal, is_color_disabled};
use raft_lab::settings::Color;
use raft_lab::types::NodeId;

use crate::terminal::options::Arguments;
use crate::terminal::output::Failure;

/// ANSI colour codes: cyan, yellow, green, magenta, blue, red, bright cyan, bright yellow and bright green.
const COLORS: [u8; 9] = [36, 33, 32, 35, 34, 31, 96, 93, 92];

/// Returns true if standard output is an ANSI terminal and colours are not disabled by `NO_COLOR` or `TERM=dumb`.
pub fn use_colors() -> bool {
    is_ansi_terminal(&io::stdout()) && !is_color_disabled(env_var)
}

/// Returns true if the nodes in Docker Compose print colours, so that log output relayed by the client can look alike.
/// Compose passes the nodes' `COLOR` and `NO_COLOR` values to the relaying client too, so they are read locally.
pub fn nodes_use_colors() -> bool {
    env_var("COLOR").is_some_and(|color| color == "always") && !is_color_disabled(env_var)
}

fn env_var(name: &str) -> Option<String> {
    Some(env::var_os(name)?.to_string_lossy().into_owned())
}

/// Parses `--color`, which defaults to `auto`, and returns whether to use colours.
pub fn parse_color_flag(arguments: &Arguments) -> Result<bool, Failure> {
    let color = Color::read(arguments.value("--color").unwrap_or("auto"));
    Ok(match color.map_err(|error| Failure::Usage(format!("--color: {error}")))? {
        Color::Auto => use_colors(),
        Color::Always => true,
        Color::Never => false,
    })
}

/// Wraps `text` in the ANSI escape codes for the colour of `node`.
pub fn paint(node: NodeId, text: &str) -> String {
    let color = COLORS[(node.0.max(1) - 1) as usize % COLORS.len()];
    format!("\x1b[{color}m{text}\x1b[0m")
}
