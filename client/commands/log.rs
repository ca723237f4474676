//! `client log`: prints the committed strings in log order.
//!
//! The log is read in chunks called pages. By default, the leader serves them. With `--stale` or `--node`, a node
//! serves them from its local copy of the log, which may be stale.
//!
//! A [`PageReader`] holds the connection to the node. A [`LogReader`] remembers the position in the log. After a
//! reconnection, it reads the last printed entry again, and so notices if the node now has a shorter or different log.

use std::thread;
use std::time::{Duration, Instant};

use raft_lab::session::log_reader::{LogReader, ReadOutcome};
use raft_lab::types::{EntryId, Index, MAX_NUMBER};
use raft_lab::wire::client::{Answer, Request};

use crate::net::pagination::{PageReader, ResponsePage};
use crate::net::status::time_without_quorum;
use crate::terminal::options::local_read_help;
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, print, print_stderr};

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

/// The result of an attempt to read the next page.
enum NextPage {
    /// The page is empty if there are no new strings.
    Found(ResponsePage),
    /// The node's local copy ends before the entry that was printed last.
    NodeIsBehind { last_printed: EntryId },
}

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.expect_no_positional("log")?;
    let from = arguments.number("--from", 1, MAX_NUMBER)?.unwrap_or(1);
    let mut page_reader = options.reader(arguments)?;

    if arguments.has("--follow") {
        page_reader.enable_follow_mode();
        if !arguments.has("--timeout") {
            page_reader.retry_forever();
        }
        follow(&mut page_reader, from)
    } else {
        read_from(&mut page_reader, from, |page| print(&page.to_text()))
    }
}

/// Reads the log starting at index `from`, and calls `on_page` for each page as it arrives.
pub fn read_from(
    page_reader: &mut PageReader,
    from: Index,
    mut on_page: impl FnMut(&ResponsePage) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut log_reader = LogReader::new(from, page_reader.reads_local_copy);
    let mut first_commit_index = None;

    loop {
        let page = match read_next_page(page_reader, &mut log_reader)? {
            NextPage::Found(page) => page,
            NextPage::NodeIsBehind { .. } => return Err(node_restarted_error()),
        };
        let Answer::End { next: next_index, commit: commit_index } = page.end else {
            return Err(Failure::Failed("the node sent an unexpected answer".to_string()));
        };
        on_page(&page)?;

        // Stop at the commit index that came with the first page. The log of a busy cluster keeps growing, so the loop
        // would otherwise never end.
        let end_index = *first_commit_index.get_or_insert(commit_index);
        if next_index > end_index {
            return Ok(());
        }
        if commit_index < end_index {
            return Err(node_restarted_error());
        }
    }
}

fn read_next_page(page_reader: &mut PageReader, log_reader: &mut LogReader) -> Result<NextPage, Failure> {
    match page_reader.run(log_reader)? {
        ReadOutcome::Page(raw_page) => {
            let page = page_reader.convert_and_report_source(raw_page);
            Ok(NextPage::Found(page))
        }
        ReadOutcome::Behind(last_printed) => Ok(NextPage::NodeIsBehind { last_printed }),
        ReadOutcome::Replaced(last_printed) => Err(Failure::Failed(format!(
            "this is a different log: entry {last_printed}, the last one printed, is gone or has changed. \
             The cluster's data was restored from a backup, or replaced\n\
             help: run the command again to read the new log"
        ))),
    }
}

/// Returns the error for a node whose commit index has moved backwards during the read. This can happen when a node
/// restarts after a power failure.
fn node_restarted_error() -> Failure {
    let reason = "the node restarted during the read, and does not yet know which later entries are committed";
    Failure::Failed(format!("{reason}\nhelp: run the command again"))
}

/// Prints new strings until Ctrl-C.
///
/// If a local copy yields no new strings, either nobody is writing, or the node is cut off from the cluster. To tell
/// these apart, a *stale check* runs about once per second while nothing is printed. It switches to the node with the
/// newest copy if `--stale` allows that, and warns if the copy may be stale. The same warning is not printed twice in
/// a row.
fn follow(page_reader: &mut PageReader, from: Index) -> Result<(), Failure> {
    let mut log_reader = LogReader::new(from, page_reader.reads_local_copy);
    let mut stale_check_at = Instant::now() + STALE_CHECK_INTERVAL;
    let mut last_warning = None;

    loop {
        let started_at = Instant::now();
        let is_stale_check_due = page_reader.reads_local_copy && started_at >= stale_check_at;
        if is_stale_check_due {
            page_reader.prefer_newest_copy();
        }

        let next_page = read_next_page(page_reader, &mut log_reader)?;
        if let NextPage::Found(page) = &next_page
            && !page.items.is_empty()
        {
            stale_check_at = next_stale_check_time(started_at);
            print(&page.to_text())?;
            last_warning = None;
            continue;
        }

        // There is nothing new to print.
        if is_stale_check_due {
            stale_check_at = next_stale_check_time(started_at);
            let warning = check_for_stale_copy(page_reader, &next_page)?;
            if warning != last_warning
                && let Some(text) = &warning
            {
                print_stderr(text);
            }
            last_warning = warning;
        }
        thread::sleep(FOLLOW_POLL_INTERVAL);
    }
}

fn next_stale_check_time(read_started_at: Instant) -> Instant {
    // A check opens new connections, which can make the read slow. Add four times the duration of the read, so that
    // checks do not take up most of the time.
    read_started_at + STALE_CHECK_INTERVAL + 4 * read_started_at.elapsed()
}

/// Asks the node for its status. Returns a warning if the node lags, or has no contact with a majority.
fn check_for_stale_copy(page_reader: &mut PageReader, next_page: &NextPage) -> Result<Option<String>, Failure> {
    let status = page_reader.request_status()?;
    let has_working_leader =
        if status.leads() { time_without_quorum(&status).is_none() } else { status.leader.is_some() };

    let problem = if let NextPage::NodeIsBehind { last_printed } = next_page {
        format!("does not have entry {last_printed}, the last one printed; it lags, or the log was replaced")
    } else if !has_working_leader {
        "knows no leader that reaches a majority, so its copy may be stale".to_string()
    } else {
        return Ok(None);
    };
    Ok(Some(format!("client: waiting: {} {problem}\n", status.node)))
}

/// Finds the first entry that contains exactly `wanted_text`, and formats it as `client log` does. Searches only the
/// first page of the log. `client demo` uses this to find out whether it has run before.
pub fn find_entry(options: &Options, wanted_text: &str) -> Result<Option<String>, Failure> {
    let mut page_reader = options.reader(&Arguments::default())?;
    let page = page_reader.read_page(&Request::Log { from: 1, local: false })?;

    for item in &page.items {
        let Answer::Entry { text, .. } = item else { continue };
        if text.as_ref() == wanted_text {
            return Ok(Some(item.to_string()));
        }
    }
    Ok(None)
}
