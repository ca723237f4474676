//! `client import`: writes a file of `client export` into an empty cluster.
//!
//! A given file always results in the same writes, in the same session ([`Import::session`]). To the nodes, a repeated
//! import is therefore a series of retries, and they apply no write twice.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use raft_lab::export::{Import, ParseError};
use raft_lab::session::changes::WINDOW;
use raft_lab::session::endpoints::Target;
use raft_lab::session::idempotent::IdempotentRequest;
use raft_lab::stdio;
use raft_lab::types::{ClientId, LOG_KEY, Session};
use raft_lab::wire::client::{Answer, Request};

use crate::commands::demo::SAMPLE_STRINGS;
use crate::commands::export::format_counts;
use crate::commands::get;
use crate::net::pagination::{PageReader, UNLIMITED_BYTES};
use crate::net::writer::Writer;
use crate::terminal::container::explain_file_error_with_hint;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, ProgressLine, print_line};
use crate::terminal::runner::Runner;
use crate::terminal::shell::quote_word;

pub const COMMAND: Command = Command {
    usage: "import [OPTIONS] FILE",
    summary: "Write a file of `client export` into an empty cluster",
    help: "Write the strings and keys of FILE, which `client export` has printed, into an
empty cluster. If FILE is -, read standard input. It may be in UTF-8 or UTF-16.
The strings get new indexes and terms.

Nothing is written if the file is cut off or has an invalid line, or if the
cluster has other data. After an interruption, run the same command again.
Nothing is written twice, even if the first command is still running. At the
end, the command fails unless the cluster has exactly the data of the file.

Options:
  --check   Only check the file. This needs no cluster

Examples:
  client import --check backup.txt
  client import backup.txt

client/docs/backup.md has the steps, also for Docker.
",
    flags: &[("--check", None)],
    action: Action::Dynamic(choose_action),
};

/// A pipe can be endless. A regular file has no limit, so that every export can be imported.
const MAX_STREAM_GIB: u64 = 2;
/// The nodes have no write that applies only to an empty cluster. So an import of another file may have found the
/// cluster empty too, and be about to write. This is how long its first write may take to be noticed.
const RIVAL_DELAY: Duration = Duration::from_millis(500);
const RESTORE_HELP: &str = "follow \"Restore\" in client/docs/backup.md";

/// The length of each key's list, including [`LOG_KEY`] if there are strings.
type ListLengths = BTreeMap<Arc<str>, u64>;

fn choose_action(arguments: &Arguments) -> Action {
    // A directory gets its error without a search for the cluster, which is then usually stopped.
    let is_directory = arguments.positional.iter().any(|path| path != "-" && Path::new(path).is_dir());
    if arguments.has("--check") || is_directory { Action::Standalone(check) } else { Action::WithCluster(run) }
}

fn check(_options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    let import = read_file(arguments)?;
    print_line(format_args!("the file is valid, and has {}", describe_contents(&import)))
}

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    let import = read_file(arguments)?;
    let mut reader = PageReader::new(&options.net_config(), Target::Leader);

    // Connect now, so that the first write follows the check at once.
    let mut writer = Writer::new(&options.net_config(), Target::Leader);
    writer.connect()?;

    // Data in the cluster is acceptable only if an import of this file has begun.
    let mut next = Session { client: import.session(), seq: 1 };
    if !read_lengths(&mut reader)?.is_empty() {
        let last_seq = read_last_seq(&mut reader, next.client)?;
        if last_seq == 0 {
            return Err(other_data_error(options, &mut reader));
        }
        next.seq = last_seq + 1;
    }

    let written_count = write_from(&mut writer, &import, next).map_err(|failure| {
        let help = "help: run the same import again. It continues where it has stopped, and writes nothing twice";
        Failure::Failed(format!("{}\n{help}", failure.message()))
    })?;

    let is_repeated = next.seq > 1;
    let summary = if is_repeated && written_count == 0 {
        format!("the file's {} were imported before, so nothing was written", describe_contents(&import))
    } else {
        format!("imported {}", describe_contents(&import))
    };

    // Other clients may have written meanwhile.
    if written_count > 0 {
        thread::sleep(RIVAL_DELAY);
    }
    let has_same_lengths = read_lengths(&mut reader)? == lengths_in(&import);
    if !has_same_lengths || !has_same_values(&mut reader, options, &import)? {
        return Err(Failure::Failed(format!(
            "{summary}, but the cluster also has other writes\n\
             help: to get only the file's data, stop all other clients, and {RESTORE_HELP}"
        )));
    }
    print_line(summary)
}

fn describe_contents(import: &Import) -> String {
    format_counts(import.strings.count(), import.lists.len())
}

fn read_file(arguments: &Arguments) -> Result<Import, Failure> {
    let [path] = arguments.positional.as_slice() else {
        let count = arguments.positional.len();
        return Err(Failure::Usage(format!("import expects one FILE, or - for standard input, got {count} arguments")));
    };

    if path == "-" {
        return read_stream("standard input", stdio::stdin());
    }
    if Path::new(path).is_dir() {
        let command = format!("client export {} > FILE", quote_word(path));
        return Err(Failure::Failed(format!(
            "{path} is a directory; nothing was imported\nhelp: turn data directories into a file first: {command}"
        )));
    }

    match File::open(path) {
        Ok(file) if Path::new(path).is_file() => Import::parse(file).map_err(|error| file_error(path, error)),
        Ok(pipe) => read_stream(path, pipe),
        Err(error) => {
            let hint = "To pass your file in bash or zsh: docker exec -i lab client import - < FILE";
            Err(Failure::Failed(format!("cannot read {path}: {}", explain_file_error_with_hint(&error, hint))))
        }
    }
}

fn read_stream(name: &str, stream: impl Read) -> Result<Import, Failure> {
    let mut limited = stream.take(MAX_STREAM_GIB << 30);
    let result = Import::parse(&mut limited);

    if limited.limit() == 0 {
        return Err(Failure::Failed(format!(
            "{name} has more than {MAX_STREAM_GIB} GiB; nothing was imported\nhelp: give a larger file by its name"
        )));
    }
    result.map_err(|error| file_error(name, error))
}

fn file_error(name: &str, error: ParseError) -> Failure {
    Failure::Failed(match error {
        ParseError::Empty => format!(
            "{name} is empty; nothing was imported\n\
             help: the export may have failed. With docker exec or docker run, - also needs the option -i"
        ),
        ParseError::Truncated => format!(
            "{name} is cut off: its last line is not `end`; nothing was imported\n\
             help: use a complete file. If there is none, delete any unfinished line, and add the line `end`"
        ),
        ParseError::Line { number, problem } => format!("{name}, line {number}: {problem}; nothing was imported"),
    })
}

/// Sends the import's writes, starting with the number in `next`. Returns how many it has sent.
fn write_from(writer: &mut Writer, import: &Import, next: Session) -> Result<usize, Failure> {
    let total_count = import.changes().count();
    let skipped_count = total_count.min(next.seq as usize - 1);
    let mut changes = import.changes().skip(skipped_count);
    writer.continue_session(next);

    let progress = ProgressLine::new();
    let mut done_count = skipped_count;
    while done_count < total_count {
        for change in changes.by_ref().take(WINDOW - writer.pending_count()) {
            writer.push(change);
        }

        let mut committed = Vec::new();
        let result = writer.wait_for_commits(&mut committed);
        progress.clear();
        result?;

        done_count += committed.len();
        progress.show(format_args!("{done_count} of {total_count} writes done"));
    }

    progress.clear();
    Ok(total_count - skipped_count)
}

fn read_last_seq(reader: &mut PageReader, client: ClientId) -> Result<u64, Failure> {
    let mut request =
        IdempotentRequest::new(Request::LastSeq { client }, |answer| matches!(answer, Answer::LastSeq(_)));

    match reader.run(&mut request)?.end {
        Answer::LastSeq(seq) => Ok(seq),
        other => Err(Failure::Failed(format!("expected the number of a write, got {other}"))),
    }
}

fn read_lengths(reader: &mut PageReader) -> Result<ListLengths, Failure> {
    let mut lengths = ListLengths::new();
    for item in reader.read_keys(UNLIMITED_BYTES)?.items {
        if let Answer::Key { key, values } = item {
            lengths.insert(key, values);
        }
    }
    Ok(lengths)
}

fn lengths_in(import: &Import) -> ListLengths {
    let mut lengths: ListLengths =
        import.lists.iter().map(|(key, values)| (key.clone(), values.len() as u64)).collect();
    if import.strings.count() > 0 {
        lengths.insert(LOG_KEY.into(), import.strings.count() as u64);
    }
    lengths
}

fn has_same_values(reader: &mut PageReader, options: &Options, import: &Import) -> Result<bool, Failure> {
    for (key, values) in &import.lists {
        let list = get::read_list(reader, options, key)?;
        if !list.strings().eq(values) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn other_data_error(options: &Options, reader: &mut PageReader) -> Failure {
    if !has_only_demo_strings(reader).unwrap_or(false) {
        return Failure::Failed(format!(
            "the cluster has other data; nothing was imported\nhelp: to replace that data, {RESTORE_HELP}"
        ));
    }

    let problem = "the cluster has the strings of the demo; nothing was imported";
    let help = match options.runner() {
        Runner::Compose => format!("to replace them, {RESTORE_HELP}"),
        _ => "start a cluster with a new data directory, as `client cluster` does without --data-dir".to_string(),
    };
    Failure::Failed(format!("{problem}\nhelp: {help}"))
}

fn has_only_demo_strings(reader: &mut PageReader) -> Result<bool, Failure> {
    let lengths = read_lengths(reader)?;
    let first_page = reader.read_page(&Request::Log { from: 1, local: false })?;

    let is_all_data = lengths == ListLengths::from([(LOG_KEY.into(), first_page.items.len() as u64)]);
    Ok(is_all_data && first_page.strings().all(|text| SAMPLE_STRINGS.contains(&text.as_ref())))
}
