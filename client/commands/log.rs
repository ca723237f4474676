//! `client log`: the committed strings, in order.

use std::thread;
use std::time::Duration;

use raft_lab::types::{Index, MAX_NUMBER};
use raft_lab::wire::client::{Answer, Request};

use crate::reach::pages::{Page, Pages, own_copy_help};
use crate::terminal::options::{Arguments, Command, Needs, Options};
use crate::terminal::output::Failure;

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
  --follow       Keep printing new strings until Ctrl-C
",
        own_copy_help!()
    ),
    flags: &[("--from", Some("INDEX")), ("--node", Some("N")), ("--stale", None), ("--follow", None)],
    run: Needs::OnNodes(run),
};

/// How often `--follow` asks again.
const FOLLOW: Duration = Duration::from_millis(200);

pub fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    arguments.no_words("log")?;
    let from = arguments.number("--from", 1, MAX_NUMBER)?.unwrap_or(1);
    print_from(&mut Pages::new(options, arguments)?, from, arguments.has("--follow"), Page::print)
}

/// Prints each page as it comes, from this index on.
pub fn print_from(
    pages: &mut Pages,
    mut from: Index,
    follow: bool,
    shown: fn(&Page) -> Result<(), Failure>,
) -> Result<(), Failure> {
    // The commit index at the first page. Without `--follow` this prints no later entries: on a busy cluster it would
    // never end.
    let mut until = None;
    loop {
        let page = pages.next(&Request::Log { from, local: pages.local })?;
        let Answer::End { next, commit } = page.end else {
            return Err(Failure::NotDone("the node sent an unexpected answer".to_string()));
        };
        shown(&page)?;
        // Committed entries never change, so the next page may come from another node.
        from = next.max(from);
        let until = *until.get_or_insert(commit);
        if follow {
            thread::sleep(if page.items.is_empty() { FOLLOW } else { Duration::ZERO });
        } else if from > until {
            return Ok(());
        } else if commit < until {
            // After a power failure, a node may know less of what is committed than before.
            let why = "the node restarted during the read, and does not yet know which later entries are committed";
            return Err(Failure::NotDone(format!("{why}\nhelp: run the command again")));
        }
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
