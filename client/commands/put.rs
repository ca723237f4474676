//! `client put`: the list of a key, exactly once.

use raft_lab::session::change::Change;
use raft_lab::types::WriteKind;

use crate::commands::append::make;
use crate::reach::writer::Writer;
use crate::terminal::options::{Arguments, Command, Needs, Options};
use crate::terminal::output::Failure;

pub const COMMAND: Command = Command {
    usage: "put KEY VALUE… [--node N]",
    summary: "replace the list of KEY by these strings; without any it is empty",
    help: "Replaces the list of KEY by these strings, and prints a line once a majority of the nodes has that on disk:
  ok 4@1 put \"a\" \"cat\" \"dog\"

  client put a cat dog

  --node N   ask node N alone: it must lead and reach a majority

Without a VALUE the list is empty, and the key is there all the same. The key \"log\" is the lab's log: append to it.
However often the client has to retry, it replaces the list once. If it gives up after --timeout, it says whether that
may still be committed. KEY has 1 to 256 bytes. Key and values have at most 65536 together, in at most 1024 values.
What starts with -- goes after a lone --.
",
    flags: &[("--node", Some("N"))],
    run: Needs::OnNodes(run),
};

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    let Some((key, values)) = arguments.words.split_first() else {
        return Err(Failure::Usage("put expects KEY VALUE…, or KEY alone for an empty list".to_string()));
    };
    let change = Change::write(WriteKind::Put, key, values.iter().map(String::as_str));
    make(Writer::asked_for(options, arguments)?, vec![change])
}
