//! `client get`: prints the list stored under a key.
//!
//! In the cluster's key/value store, each key holds a list of strings. A node sends a long list in chunks called pages,
//! which a [`PageReader`] fetches.

use std::sync::Arc;

use raft_lab::text::quote;
use raft_lab::types::{LOG_KEY, MAX_KEY_BYTES};
use raft_lab::wire::client::Answer;

use crate::commands::log;
use crate::net::pagination::{CHANGING_LIST_HELP, PageReader, ResponsePage, UNLIMITED_BYTES};
use crate::terminal::options::local_read_help;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print, print_stderr};

pub const COMMAND: Command = Command {
    usage: "get [OPTIONS] KEY",
    summary: "Print the list stored under a key",
    help: concat!(
        "Print the list stored under KEY, one quoted string per line. The result includes
every write that was committed before the request. The exit code is 1 if the key
does not exist.

Options:
",
        local_read_help!()
    ),
    flags: &[("--stale", None), ("--node", Some("N"))],
    action: Action::WithCluster(run),
};

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    let key = parse_key(arguments)?;
    let mut page_reader = options.reader(arguments)?;

    if key == LOG_KEY {
        // This key holds the replicated log, which may be long. Print it page by page instead of reading it all first.
        return log::read_from(&mut page_reader, 1, print_strings);
    }

    let list = read_list(&mut page_reader, options, &Arc::from(key))?;
    if list.items.is_empty() {
        print_stderr(format_args!("-- {} has an empty list\n", quote(key)));
    }
    print_strings(&list)
}

/// Prints each item as a quoted string on its own line, such as `"cat"`.
fn print_strings(page: &ResponsePage) -> Result<(), Failure> {
    let output: String = page.strings().map(|text| quote(text) + "\n").collect();
    print(&output)
}

/// Reads the whole list of a key, which must exist.
pub fn read_list(page_reader: &mut PageReader, options: &Options, key: &Arc<str>) -> Result<ResponsePage, Failure> {
    let quoted_key = quote(key);
    let Some(list) = page_reader.read_list(key, UNLIMITED_BYTES)? else {
        return Err(Failure::Failed(format!("{quoted_key} changes faster than it can be read\n{CHANGING_LIST_HELP}")));
    };

    // `end` is the last line of the node's response.
    if let Answer::NoKey { .. } = list.end {
        let keys_command = options.client_command("keys");
        return Err(Failure::Failed(format!("no such key: {quoted_key}\nhelp: `{keys_command}` lists all keys")));
    }
    Ok(list)
}

fn parse_key(arguments: &Arguments) -> Result<&str, Failure> {
    let [key] = arguments.positional.as_slice() else {
        let count = arguments.positional.len();
        return Err(Failure::Usage(format!("get expects one KEY, got {count} arguments")));
    };

    if key.is_empty() || key.len() > MAX_KEY_BYTES {
        return Err(Failure::Usage(format!("get: KEY must have 1 to {MAX_KEY_BYTES} bytes, got {}", key.len())));
    }
    Ok(key)
}
