//! `client log`: prints the committed strings in log order.

use std::thread;
use std::time::{Duration, Instant};

use raft_lab::session::log_reader::{LogReader, Read};
use raft_lab::types::{EntryId, Index, MAX_NUMBER};
use raft_lab::wire::client::{Answer, Request};

use crate::reach::pages::{Page, Pages, own_copy_help};
use crate::terminal::options::{Arguments, Command, Needs, Options};
use crate::terminal::output::{Failure, report};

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
        own_copy_help!()
    ),
    flags: &[("--from", Some("INDEX")), ("--node", Some("N")), ("--stale", None), ("--follow", None)],
    run: Needs::OnNodes(run),
};

/// How often `--follow` asks again.
const FOLLOW: Duration = Duration::from_millis(200);
/// How long a local copy may have no news before `--follow` looks at the other nodes.
const NO_NEWS: Duration = Duration::from_secs(1);

pub fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.no_words("log")?;
    let from = arguments.number("--from", 1, MAX_NUMBER)?.unwrap_or(1);
    let mut pages = Pages::new(options, arguments)?;
    if !arguments.has("--follow") {
        return print_from(&mut pages, from, Page::print);
    }
    pages.follow(!arguments.has("--timeout"));
    follow(&mut pages, from)
}

/// Prints each page as it comes, from this index on.
pub fn print_from(pages: &mut Pages, from: Index, shown: fn(&Page) -> Result<(), Failure>) -> Result<(), Failure> {
    let mut reader = LogReader::new(from, pages.local);
    // The commit index at the first page. This prints no later entries: on a busy cluster it would never end.
    let mut until = None;
    while let Ok(page) = next_page(pages, &mut reader)? {
        let Answer::End { next, commit } = page.end else {
            return Err(Failure::NotDone("the node sent an unexpected answer".to_string()));
        };
        shown(&page)?;
        let until = *until.get_or_insert(commit);
        if next > until {
            return Ok(());
        } else if commit < until {
            break;
        }
    }
    // After a power failure, a node may know less of what is committed than before.
    let why = "the node restarted during the read, and does not yet know which later entries are committed";
    Err(Failure::NotDone(format!("{why}\nhelp: run the command again")))
}

/// Prints new strings until Ctrl-C. If a local copy cannot have any, it says why.
fn follow(pages: &mut Pages, from: Index) -> Result<(), Failure> {
    let mut reader = LogReader::new(from, pages.local);
    let (mut look_at, mut said) = (Instant::now() + NO_NEWS, String::new());
    loop {
        let asked = Instant::now();
        let looks = pages.local && asked >= look_at;
        if looks {
            pages.look_for_news();
        }
        let page = next_page(pages, &mut reader)?;
        let news = page.as_ref().ok().filter(|page| !page.items.is_empty());
        if looks || news.is_some() {
            // Over a slow link, most of the time must not go into new connections.
            look_at = asked + NO_NEWS + 4 * asked.elapsed();
        }
        if let Some(page) = news {
            page.print()?;
            said.clear();
            continue;
        }
        if looks {
            let why = match (pages.contact()?, page) {
                ((node, _), Err(id)) => format!(
                    "client: waiting: {node} does not have entry {id}, the last one printed; it lags, or the log was \
                     replaced\n"
                ),
                ((node, false), _) => {
                    format!("client: waiting: {node} has no contact with a majority, so its copy may be out of date\n")
                }
                _ => String::new(),
            };
            if std::mem::replace(&mut said, why) != said {
                report(&said);
            }
        }
        thread::sleep(FOLLOW);
    }
}

/// The next page, or the last printed entry if the local copy ends before it.
fn next_page(pages: &mut Pages, reader: &mut LogReader) -> Result<Result<Page, EntryId>, Failure> {
    match pages.run(reader)? {
        Read::Page(page) => Ok(Ok(pages.noted(page))),
        Read::Behind(id) => Ok(Err(id)),
        Read::Replaced(id) => Err(Failure::NotDone(format!(
            "this is a different log: entry {id}, the last one printed, is gone or has changed. The cluster's data was \
             restored from a backup, or replaced\nhelp: run the command again to read the new log"
        ))),
    }
}

/// The line of the first entry with this string, if it is on the first page.
pub fn find(options: &Options, text: &str) -> Result<Option<String>, Failure> {
    let page = Pages::new(options, &Arguments::default())?.next(&Request::Log { from: 1, local: false })?;
    Ok(page
        .items
        .iter()
        .find(|item| matches!(item, Answer::Entry { text: one, .. } if **one == *text))
        .map(Answer::to_string))
}
