//! `client keys`: lists all keys and the length of each key's list.

use crate::net::pagination::UNLIMITED_BYTES;
use crate::terminal::options::local_read_help;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print, print_stderr};

pub const COMMAND: Command = Command {
    usage: "keys [OPTIONS]",
    summary: "List all keys and the length of each list",
    help: concat!(
        "List all keys and the length of each list:
  \"a\" values=2
  \"log\" values=5

The key \"log\" holds the strings of `client append`. The result includes every
write that was committed before the request.

Options:
",
        local_read_help!()
    ),
    flags: &[("--stale", None), ("--node", Some("N"))],
    action: Action::WithCluster(run),
};

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.expect_no_positional("keys")?;

    // A node sends the keys in chunks called pages. `read_keys` fetches all of them.
    let mut page_reader = options.reader(arguments)?;
    let keys = page_reader.read_keys(UNLIMITED_BYTES)?;

    if keys.items.is_empty() {
        print_stderr("-- there are no keys yet\n");
    }
    print(&keys.to_text())
}
