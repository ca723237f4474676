//! `client export`: prints all strings and keys as one text file, which `client import` reads. They come from the
//! running cluster, or from data directories. `src/tools/export/mod.rs` describes the file and the directories.

use std::fmt::Display;
use std::io::BufWriter;
use std::path::PathBuf;
use std::sync::Arc;

use raft_lab::export::{self, Export, ReadError, Warning};
use raft_lab::program::DATA_FORMAT;
use raft_lab::session::endpoints::Target;
use raft_lab::stdio;
use raft_lab::types::{Index, LOG_KEY};
use raft_lab::wire::client::{Answer, Request};

use crate::commands::{get, log};
use crate::net::pagination::{PageReader, ResponsePage, UNLIMITED_BYTES};
use crate::terminal::container::explain_file_error_with_hint;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, ProgressLine, may_share_output, pluralize, print_stderr};
use crate::terminal::shell::quote_word;

pub const COMMAND: Command = Command {
    usage: "export [DIR…]",
    summary: "Print all strings and keys as one file, for a backup",
    help: "Print all strings and keys of the running cluster as one text file, which
`client import` writes into a new cluster. It includes every write that was
committed before the command.

With DIR, read the nodes' data directories instead, and change nothing in them.
Each DIR is searched with its subdirectories. They may be damaged, of different
ages, or of different clusters. Only data with a valid checksum is used. What
`client reset` has put aside is skipped, unless you name its directory.

Examples:
  client export > backup.txt
  client export runs/1 > rescue.txt

Exit codes:
  0   The file has the state of one log, with no sign of a missing write
  1   Failure. The output cannot be imported
  3   The file can be imported, but writes may be missing, or come from other
      logs or different moments. The warnings give the details

client/docs/backup.md and client/docs/data.md have the steps, also for Docker.
",
    flags: &[],
    action: Action::Dynamic(choose_action),
};

const EXIT_MAY_BE_INCOMPLETE: u8 = 3;
/// How often the keys are read again, if one has changed during the read.
const MAX_REREADS: usize = 3;
const MOUNT_HINT: &str = "To read the nodes' directories, see \"A backup of directories\" in client/docs/backup.md";
const SAVE_HINT: &str = "To save a backup, redirect the output: client export > FILE";

fn choose_action(arguments: &Arguments) -> Action {
    if arguments.positional.is_empty() { Action::WithCluster(run) } else { Action::Standalone(run) }
}

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    let progress = if may_share_output() { ProgressLine::hidden() } else { ProgressLine::new() };
    let result = if arguments.positional.is_empty() {
        read_cluster(options, &progress)
    } else {
        read_directories(&arguments.positional, &progress)
    };
    progress.clear();
    let export = result?;

    // Even a closed pipe is a failure here, because exit code 0 promises a complete file.
    let written = export.write(&mut BufWriter::new(stdio::stdout()));
    written.map_err(|error| Failure::Failed(format!("cannot write the export to standard output: {error}")))?;

    report(&export)
}

fn report(export: &Export) -> Result<(), Failure> {
    for dir in &export.skipped_dirs {
        print_message(format_args!("skipped {}, which a reset has put aside", dir.display()));
    }
    for warnings in export.warnings.chunk_by(|first, second| first.help() == second.help()) {
        for warning in warnings {
            print_message(format_args!("warning: {warning}"));
        }
        if let Some(help) = warnings[0].help() {
            print_message(format_args!("help: {help}"));
        }
    }

    let counts = format_counts(export.string_count(), export.key_count());
    if !export.warnings.iter().any(Warning::makes_data_uncertain) {
        print_message(format_args!("exported {counts}"));
        return Ok(());
    }

    print_message(format_args!("exported {counts}, but check the warnings"));
    Err(Failure::AlreadyReported(EXIT_MAY_BE_INCOMPLETE))
}

/// Prints a message as a comment if it may end up in the file.
fn print_message(message: impl Display) {
    let prefix = if may_share_output() { "# " } else { "" };
    for line in message.to_string().lines() {
        print_stderr(format_args!("{prefix}{line}\n"));
    }
}

/// Returns a text such as `5 strings and 1 key`.
pub fn format_counts(strings: usize, keys: usize) -> String {
    format!("{} and {}", pluralize(strings, "string"), pluralize(keys, "key"))
}

fn read_directories(names: &[String], progress: &ProgressLine) -> Result<Export, Failure> {
    let roots: Vec<PathBuf> = names.iter().map(PathBuf::from).collect();
    let result = export::from_directories(&roots, &|file| {
        let name = file.file_name().unwrap_or_default();
        progress.show(format_args!("reading {}", name.display()));
    });

    result.map_err(|error| {
        Failure::Failed(match error {
            ReadError::Io { path, error } if roots.contains(&path) && !path.is_dir() => format!(
                "cannot read the directory {}: {}\nhelp: the arguments are data directories. {SAVE_HINT}",
                path.display(),
                explain_file_error_with_hint(&error, MOUNT_HINT)
            ),
            ReadError::Io { path, error } => format!(
                "cannot read {}: {}\nhelp: to export the rest, name only the directories that can be read",
                path.display(),
                explain_file_error_with_hint(&error, MOUNT_HINT)
            ),
            ReadError::NoData { skipped } => {
                format!("found no data of a node in {}\nhelp: {}", names.join(", "), no_data_help(&skipped))
            }
            ReadError::NewerFormat { dir, version } => format!(
                "{} has data format {version}, and this client knows the formats up to {DATA_FORMAT}\n\
                 help: use the version that wrote it. If there is none, remove the damaged file `format` there",
                dir.display()
            ),
        })
    })
}

fn no_data_help(skipped_dirs: &[PathBuf]) -> String {
    if skipped_dirs.is_empty() {
        return "a data directory has files such as wal.1".to_string();
    }

    let names: Vec<String> = skipped_dirs.iter().map(|dir| quote_word(&dir.to_string_lossy())).collect();
    format!("to export data that a reset has put aside, name its directories, out of: {}", names.join(" "))
}

/// The lists of all keys. The nodes have no request that reads them at once.
struct Lists {
    by_key: Vec<(Arc<str>, Vec<Arc<str>>)>,
    /// An index at which the cluster had exactly these lists, if one is known.
    state_index: Option<Index>,
}

/// Reads the lists until they are those of one moment, and then the strings up to that moment.
fn read_cluster(options: &Options, progress: &ProgressLine) -> Result<Export, Failure> {
    let mut config = options.net_config();
    if may_share_output() {
        config.on_wait = None;
    }

    let mut reader = PageReader::new(&config, Target::Leader);
    reader.alternative = Some("If the cluster has failed, see \"Rebuild the cluster\" in client/docs/data.md");

    let mut lists = read_lists(&mut reader, options, progress)?;
    for _ in 0..MAX_REREADS {
        if lists.state_index.is_some() {
            break;
        }
        lists = read_lists(&mut reader, options, progress)?;
    }

    let mut export = Export::default();
    for (key, values) in lists.by_key {
        export.add_list(key, values);
    }
    export.exclude_keys_beyond_limits();
    if lists.state_index.is_none() {
        export.warnings.push(Warning::ChangingKeys);
    }

    let last_index = lists.state_index.unwrap_or(Index::MAX);
    log::read_from(&mut reader, 1, |page: &ResponsePage| {
        for item in &page.items {
            if let Answer::Entry { id, text } = item
                && id.index <= last_index
            {
                export.add_string(*id, text.clone());
            }
        }
        progress.show(format_args!("{} read", pluralize(export.string_count(), "string")));
        Ok(())
    })?;
    Ok(export)
}

/// A list is known to be valid from its last write until it is read. The lists are one state if these spans overlap.
fn read_lists(reader: &mut PageReader, options: &Options, progress: &ProgressLine) -> Result<Lists, Failure> {
    let start_index = read_applied_index(reader)?;
    let keys = read_list_keys(reader)?;

    let mut by_key = Vec::new();
    let mut valid_from = start_index;
    let mut valid_through = Index::MAX;
    for key in &keys {
        let list = get::read_list(reader, options, key)?;
        let Answer::EndOfValues { last_write, freshness, .. } = list.end else {
            return Err(Failure::Failed(format!("expected a list, got {}", list.end)));
        };
        valid_from = valid_from.max(last_write.index);
        valid_through = valid_through.min(freshness.applied);

        by_key.push((key.clone(), list.strings().cloned().collect()));
        progress.show(format_args!("{} read", pluralize(by_key.len(), "key")));
    }

    // A later state than that of the start may also have further keys.
    let is_one_state = valid_from == start_index || (valid_from <= valid_through && read_list_keys(reader)? == keys);
    Ok(Lists { by_key, state_index: is_one_state.then_some(valid_from) })
}

fn read_list_keys(reader: &mut PageReader) -> Result<Vec<Arc<str>>, Failure> {
    let keys = reader.read_keys(UNLIMITED_BYTES)?;
    Ok(keys.strings().filter(|key| key.as_ref() != LOG_KEY).cloned().collect())
}

fn read_applied_index(reader: &mut PageReader) -> Result<Index, Failure> {
    match reader.read_page(&Request::Keys { from: None, local: false })?.end {
        Answer::EndOfKeys { freshness, .. } => Ok(freshness.applied),
        other => Err(Failure::Failed(format!("expected the keys, got {other}"))),
    }
}
