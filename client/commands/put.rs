//! `client put`: replaces the list stored under a key. Retries never apply the write twice.

use raft_lab::session::change::Change;
use raft_lab::types::WriteKind;

use crate::commands::append::write_changes;
use crate::terminal::options::{Action, Arguments, Command, Options, looks_like_option, reject_option_like_words};
use crate::terminal::output::Failure;
use crate::terminal::shell::quote_word;

const STDIN_HINT: &str = "Only `append --key KEY -` reads standard input";

pub const COMMAND: Command = Command {
    usage: "put [OPTIONS] KEY VALUE…",
    summary: "Replace the list stored under a key",
    help: "Replace the list stored under KEY with the given values. When the leader has
committed the entry, the client prints:
  ok 4@1 put \"a\" \"cat\" \"dog\"

Options:
  --node N   Send to node N only. Fails unless N is the leader

Examples:
  client put a cat dog   Store two values
  client put a --        Store an empty list

Retries never apply a write twice. After a timeout, the error says whether the
write may still be committed. The key \"log\" is append-only. A key cannot be
deleted, but its list can be emptied.

Limits: 256 bytes for KEY, 1024 values, and 65536 bytes in total.

To use a KEY or a VALUE that looks like an option, type -- first:
  client put -- flags -v   Store the value -v
  client put -- -k         Store an empty list under the key -k
",
    flags: &[("--node", Some("N"))],
    action: Action::WithCluster(run),
};

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    reject_option_like_words(&COMMAND, arguments)?;
    let Some((key, values)) = arguments.positional.split_first() else {
        return Err(Failure::Usage("put expects KEY VALUE…, or KEY -- for an empty list".to_string()));
    };

    // The values may be missing because a shell variable is unset, or because the user has piped them in.
    if values.is_empty() && !asks_for_empty_list(arguments, key) {
        let key = quote_word(key);
        return Err(Failure::Usage(format!(
            "put: no value is given. To store an empty list, write `put {key} --`. {STDIN_HINT}"
        )));
    }

    // The first argument is the key.
    if arguments.before_separator().skip(1).any(|value| value == "-") {
        return Err(Failure::Usage(format!("put: to store the value \"-\", type -- before it. {STDIN_HINT}")));
    }

    let change = Change::write(WriteKind::Put, key, values.iter().map(String::as_str));
    let writer = options.writer(arguments)?;
    write_changes(writer, vec![change])
}

/// Returns whether a command without values is `put KEY --`. A key such as `-v` must follow the separator instead.
fn asks_for_empty_list(arguments: &Arguments, key: &str) -> bool {
    match arguments.separator_index {
        Some(0) => looks_like_option(key),
        Some(_) => true,
        None => false,
    }
}
