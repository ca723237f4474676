//! `client log`: prints the committed strings in log order.
//!
//! The log is read in chunks called pages. By default, the leader serves them. With `--stale` or `--node`, a node
//! serves them from its local copy of the log, which may be stale.

use std::thread;
use std::time::{Duration, Instant};

use raft_lab::session::log_reader::{LogReader, ReadOutcome};
use raft_lab::types::{EntryId, Index, MAX_NUMBER};
use raft_lab::wire::client::{Answer, Request};

use crate::net::pages::{PageReader, ResponsePage, local_read_help};
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print_stderr};

pub const COMMAND: Command = Command {
    usage: "log [OPTIONS]",
    summary: "Print the committed strings",
    help: concat!(
        "Print the committed strings in order, each with its index and term:
  2@1 \"SET 5\"

The result includes every string that was committed before the request. Entries
without a string, such as the no-op of a new leader, are not shown.

Options:
  --from INDEX   Start at this index
  --follow       Keep printing new strings until Ctrl-C. It waits for an
                 unreachable cluster, unless you pass --timeout, and fails if
                 it finds that the log was restored from a backup or replaced
",
        local_read_help!()
    ),
    flags: &[("--from", Some("INDEX")), ("--node", Some("N")), ("--stale", None), ("--follow", None)],
    action: Action::WithCluster(run),
};

/// How often `--follow` polls for new entries.
const FOLLOW_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// If a local copy yields no new entries for this interval, `--follow` checks whether the copy is stale.
const STALE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.expect_no_positional("log")?;
    let from = arguments.number("--from", 1, MAX_NUMBER)?.unwrap_or(1);
    let mut page_reader = PageReader::new(options, arguments)?;
    if !arguments.has("--follow") {
        return print_from(&mut page_reader, from, ResponsePage::print);
    }
    page_reader.enable_follow_mode(!arguments.has("--timeout"));
    follow(&mut page_reader, from)
}

/// Reads the log starting at index `from`, and prints each page as it arrives.
pub fn print_from(
    page_reader: &mut PageReader,
    from: Index,
    print_page: fn(&ResponsePage) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut log_reader = LogReader::new(from, page_reader.reads_local_copy);
    // The commit index that came with the first page. Stop at this index, because the log of a busy cluster keeps
    // growing and the loop would otherwise never end.
    let mut end_index = None;
    while let Ok(page) = next_page(page_reader, &mut log_reader)? {
        let Answer::End { next, commit } = page.end else {
            return Err(Failure::Failed("the node sent an unexpected answer".to_string()));
        };
        print_page(&page)?;
        let end_index = *end_index.get_or_insert(commit);
        if next > end_index {
            return Ok(());
        } else if commit < end_index {
            break;
        }
    }
    // The node's commit index has moved backwards during the read. This can happen when a node restarts after a power
    // failure.
    let reason = "the node restarted during the read, and does not yet know which later entries are committed";
    Err(Failure::Failed(format!("{reason}\nhelp: run the command again")))
}

/// Prints new strings until Ctrl-C. When reading a local copy, warns if the node lags or has no contact with a
/// majority.
fn follow(page_reader: &mut PageReader, from: Index) -> Result<(), Failure> {
    let mut log_reader = LogReader::new(from, page_reader.reads_local_copy);
    let (mut next_stale_check_at, mut last_warning) = (Instant::now() + STALE_CHECK_INTERVAL, String::new());
    loop {
        let started_at = Instant::now();
        let is_stale_check_due = page_reader.reads_local_copy && started_at >= next_stale_check_at;
        if is_stale_check_due {
            page_reader.prefer_newest_copy();
        }
        let page = next_page(page_reader, &mut log_reader)?;
        let non_empty_page = page.as_ref().ok().filter(|page| !page.items.is_empty());
        if is_stale_check_due || non_empty_page.is_some() {
            // Schedule the next staleness check. A check opens new connections, which can take a while. Add
            // four times the duration of this iteration, so that checks do not take up most of the time.
            next_stale_check_at = started_at + STALE_CHECK_INTERVAL + 4 * started_at.elapsed();
        }
        if let Some(page) = non_empty_page {
            page.print()?;
            last_warning.clear();
            continue;
        }
        if is_stale_check_due {
            let warning = match (page_reader.query_leader_contact()?, page) {
                ((node, _), Err(id)) => format!(
                    "client: waiting: {node} does not have entry {id}, the last one printed; it lags, or the log was \
                     replaced\n"
                ),
                ((node, false), _) => {
                    format!(
                        "client: waiting: {node} knows no leader that reaches a majority, so its copy may be stale\n"
                    )
                }
                _ => String::new(),
            };
            // Print the warning only if it differs from the previous one.
            if std::mem::replace(&mut last_warning, warning) != last_warning {
                print_stderr(&last_warning);
            }
        }
        thread::sleep(FOLLOW_POLL_INTERVAL);
    }
}

/// Reads the next page. Returns `Ok(Err(id))` if the node's local copy does not contain `id`, the last printed entry.
fn next_page(
    page_reader: &mut PageReader,
    log_reader: &mut LogReader,
) -> Result<Result<ResponsePage, EntryId>, Failure> {
    match page_reader.run(log_reader)? {
        ReadOutcome::Page(page) => Ok(Ok(page_reader.convert_and_report_source(page))),
        ReadOutcome::Behind(id) => Ok(Err(id)),
        ReadOutcome::Replaced(id) => Err(Failure::Failed(format!(
            "this is a different log: entry {id}, the last one printed, is gone or has changed. The cluster's data was \
             restored from a backup, or replaced\nhelp: run the command again to read the new log"
        ))),
    }
}

/// Finds the first entry that contains exactly `text`, and formats it as `client log` does. Searches only the first
/// page of the log.
pub fn find_entry(options: &Options, text: &str) -> Result<Option<String>, Failure> {
    let page = PageReader::new(options, &Arguments::default())?.read_page(&Request::Log { from: 1, local: false })?;
    Ok(page
        .items
        .iter()
        .find(|item| matches!(item, Answer::Entry { text: entry_text, .. } if **entry_text == *text))
        .map(Answer::to_string))
}
