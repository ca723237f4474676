//! Recognizes typing mistakes that would otherwise pass for positional arguments. A write would commit them as data,
//! and the log cannot be edited.
//!
//! ```text
//! client append -key pets dog                         an option with one hyphen
//! client append --cluster node_1:1234 node_2:1234 x   spaces instead of commas
//! ```
//!
//! No word after the separator `--` is checked, so the user can always pass such a word on purpose.

use std::net::Ipv4Addr;

use raft_lab::settings::cluster::check_address;
use raft_lab::types::MAX_CLUSTER_SIZE;
use raft_lab::types::field::parse_node_name_or_number;

use super::arguments::Arguments;
use super::command::{Command, accepted_flags};
use super::suggestions::{option_name, unknown_flag_message};
use crate::terminal::output::Failure;

/// Fails if a positional argument looks like an option. Call this in a command that stores its arguments.
pub fn reject_option_like_words(command: &Command, arguments: &Arguments) -> Result<(), Failure> {
    for word in arguments.before_separator() {
        if looks_like_option(word) {
            return Err(Failure::Usage(unknown_flag_message(Some(command), word)));
        }
    }
    Ok(())
}

/// Fails if a positional argument is one of the command's own flags with the wrong dash.
pub(super) fn reject_wrong_dashes(command: &Command, arguments: &Arguments) -> Result<(), Failure> {
    let flags = accepted_flags(&[command]);
    for word in arguments.before_separator() {
        let Some(name) = option_name(word) else { continue };
        if flags.iter().any(|(flag, _)| flag.strip_prefix("--") == Some(name)) {
            return Err(Failure::Usage(unknown_flag_message(Some(command), word)));
        }
    }
    Ok(())
}

/// Returns whether `word` can be data only after the separator `--`.
pub fn looks_like_option(word: &str) -> bool {
    if word.starts_with("--") || word == "-?" {
        return true;
    }
    option_name(word).is_some() && !word.contains(char::is_whitespace)
}

/// Fails if `next_word`, which follows `--cluster LIST`, seems to continue the list.
pub(super) fn reject_continued_list(list: &str, next_word: &str) -> Result<(), Failure> {
    if !continues_list(list, next_word) {
        return Ok(());
    }

    Err(Failure::Usage(format!(
        "--cluster: separate the addresses with commas, not spaces. If {next_word:?} is not one of them, type -- \
         before it"
    )))
}

/// Ordinary data can have the form `host:port` too, such as the time `12:30` or the key `user:42`. So `word` must also
/// resemble the address of a node.
fn continues_list(list: &str, word: &str) -> bool {
    if word == "," {
        return true;
    }

    let Some(listed) = Address::first_in(list) else { return false };
    let Some(next) = Address::first_in(word) else { return false };
    if next.is_ip_or_localhost() || next.host_without_digits() == listed.host_without_digits() {
        return true;
    }

    // Hosts with unrelated names, as in `alpha:7001 beta:7002`.
    let is_single_name = !list.contains(',') && !listed.is_ip_or_localhost();
    is_single_name && u64::from(next.port.abs_diff(listed.port)) < MAX_CLUSTER_SIZE
}

struct Address<'a> {
    host: &'a str,
    port: u16,
}

impl Address<'_> {
    /// Parses the first item of what may be a part of a list, such as `host:port,` or `2=host:port`.
    fn first_in(list: &str) -> Option<Address<'_>> {
        let item = list.trim_start_matches(',').split(',').next()?;
        let address = match item.split_once('=') {
            Some((node, address)) if parse_node_name_or_number(node).is_some() => address,
            _ => item,
        };
        check_address(address).ok()?;

        let (host, port) = address.rsplit_once(':')?;
        Some(Address { host, port: port.parse().ok()? })
    }

    fn is_ip_or_localhost(&self) -> bool {
        self.host.parse::<Ipv4Addr>().is_ok() || self.host.starts_with('[') || self.host == "localhost"
    }

    /// Returns `node_` for `node_2`.
    fn host_without_digits(&self) -> String {
        self.host.replace(|c: char| c.is_ascii_digit(), "")
    }
}
