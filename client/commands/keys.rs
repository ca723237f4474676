//! `client keys`: lists all keys and the length of each key's list.

use crate::reach::pages::{ANY_LENGTH, Pages, own_copy_help};
use crate::terminal::options::{Arguments, Command, Needs, Options};
use crate::terminal::output::{Failure, report};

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
        own_copy_help!()
    ),
    flags: &[("--stale", None), ("--node", Some("N"))],
    run: Needs::OnNodes(run),
};

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.no_words("keys")?;
    let keys = Pages::new(options, arguments)?.keys(ANY_LENGTH)?;
    if keys.items.is_empty() {
        report("-- there are no keys yet\n");
    }
    keys.print()
}
