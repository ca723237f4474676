//! `client put`: replaces the list stored under a key. Retries never apply the write twice.

use raft_lab::session::change::Change;
use raft_lab::types::WriteKind;

use crate::commands::append::write_changes;
use crate::net::writer::Writer;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print_stderr};

pub const COMMAND: Command = Command {
    usage: "put [OPTIONS] KEY [VALUE…]",
    summary: "Replace the list stored under a key",
    help: "Replace the list stored under KEY with the given values, or with an empty list.
When the leader has committed the entry, the client prints:
  ok 4@1 put \"a\" \"cat\" \"dog\"

Options:
  --node N   Send to node N only. Fails unless N is the leader

Example:
  client put a cat dog

Retries never apply a write twice. After a timeout, the error says whether the
write may still be committed. The key \"log\" is append-only.

Limits: 256 bytes for KEY, 1024 values, and 65536 bytes in total.

To use a KEY or a VALUE that looks like an option, type -- first:
  client put -- flags --verbose
",
    flags: &[("--node", Some("N"))],
    action: Action::WithCluster(run),
};

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    let Some((key, values)) = arguments.positional.split_first() else {
        return Err(Failure::Usage("put expects KEY VALUE…, or KEY alone for an empty list".to_string()));
    };

    // The user may expect the value `-` to mean standard input, unless it comes after the separator `--`. The first
    // argument is the key.
    if arguments.before_separator().skip(1).any(|value| value == "-") {
        print_stderr("client: put stores \"-\" as a value; only `append --key KEY -` reads standard input\n");
    }

    let change = Change::write(WriteKind::Put, key, values.iter().map(String::as_str));
    let writer = Writer::from_arguments(options, arguments)?;
    write_changes(writer, vec![change])?;

    // The user may have piped the values into the command.
    if values.is_empty() {
        print_stderr("client: the list is now empty; only `append --key KEY -` reads standard input\n");
    }
    Ok(())
}
