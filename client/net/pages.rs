//! Reads the paginated responses of a node: the replicated log, the list of values under a key, and the list of keys.
//!
//! By default the leader serves a read. The result includes everything committed before the request, because the leader
//! first confirms its leadership (Raft thesis §6.4). A *local read* is served from one node's own copy of the data,
//! without a majority. The copy may be stale, so the client reports which node it came from.

use std::sync::Arc;
use std::time::{Duration, Instant};

use raft_lab::session::endpoints::Target;
use raft_lab::session::exchange::Exchange;
use raft_lab::session::no_answer::NoAnswer;
use raft_lab::session::question::{self, IdempotentRequest, item_text};
use raft_lab::text::quote;
use raft_lab::types::{Index, LOG_KEY, NodeId, Role};
use raft_lab::wire::client::{Answer, Freshness, NodeStatus, Request};

use crate::net::connection::Connection;
use crate::net::leader::ClusterConnection;
use crate::net::status::{DEFAULT_ELECTION_TIMEOUT, query_election_timeout};
use crate::terminal::options::{Arguments, Audience, Options};
use crate::terminal::output::{Failure, print, print_stderr};

/// The help text for `--stale` and `--node`. It is a macro because `concat!` does not accept constants.
macro_rules! local_read_help {
    () => {
        "  --stale        Read any node's local copy. This works without a majority, but
                 the copy may be out of date; its lag goes to standard error
  --node N       Read the local copy of node N
"
    };
}
pub(crate) use local_read_help;

pub struct PageReader {
    connection: ClusterConnection,
    /// If set, reads are served from a node's local copy instead of by the leader.
    pub reads_local_copy: bool,
    /// The node that was last named on standard error as the source of the local reads.
    reported_node: Option<NodeId>,
    /// Set for `log --follow`, which reads until Ctrl-C and may switch between nodes.
    is_follow_mode: bool,
}

/// One page of a response.
pub struct ResponsePage {
    /// The strings or keys, in order.
    pub items: Vec<Answer>,
    /// The last line of the page: an end marker or an error.
    pub end: Answer,
    /// The approximate memory use of the items: their text, plus a fixed overhead per item.
    pub size_bytes: usize,
}

/// The `max_bytes` value that makes [`PageReader::read_list`] and [`PageReader::read_keys`] read everything. It is
/// larger than the capacity of the nodes' key/value store.
pub const UNLIMITED_BYTES: usize = 128 * 1024 * 1024;
/// The advice for a list that [`PageReader::read_list`] cannot read, because it keeps changing.
pub const CHANGING_LIST_HELP: &str = "help: pause the clients that write to this key, and try again";

impl From<question::Page> for ResponsePage {
    fn from(question::Page { items, end }: question::Page) -> ResponsePage {
        let size_bytes = items.iter().filter_map(item_text).map(|text| text.len() + 16).sum();
        ResponsePage { items, end, size_bytes }
    }
}

impl ResponsePage {
    pub fn fetch(connection: &mut Connection, request: &Request, timeout: Duration) -> Result<ResponsePage, NoAnswer> {
        connection.send([request])?;
        let mut items = Vec::new();
        loop {
            match connection.receive(timeout)? {
                item if item_text(&item).is_some() => items.push(item),
                end => return Ok(question::Page { items, end }.into()),
            }
        }
    }

    /// Formats one line per item: `2@1 "SET 5"` for a log entry (index@term), or `"a" values=3` for a key.
    pub fn lines(&self) -> Vec<String> {
        let line = |item: &Answer| match item {
            Answer::Key { key, values } => format!("{} values={values}", quote(key)),
            _ => item.to_string(),
        };
        self.items.iter().map(line).collect()
    }

    pub fn print(&self) -> Result<(), Failure> {
        print(&self.lines().into_iter().map(|line| line + "\n").collect::<String>())
    }

    /// Prints each item as a quoted string on its own line, such as `"cat"`.
    pub fn print_strings(&self) -> Result<(), Failure> {
        print(&self.strings().map(|text| quote(text) + "\n").collect::<String>())
    }

    /// Returns the text of each item.
    pub fn strings(&self) -> impl Iterator<Item = &Arc<str>> {
        self.items.iter().filter_map(item_text)
    }

    /// Appends the next page to this one.
    fn extend(&mut self, next_page: ResponsePage) {
        self.items.extend(next_page.items);
        self.end = next_page.end;
        self.size_bytes += next_page.size_bytes;
    }
}

impl PageReader {
    /// Creates a reader that reads from the leader, unless the arguments contain `--stale` or `--node`.
    pub fn new(options: &Options, arguments: &Arguments) -> Result<PageReader, Failure> {
        let target = match options.selected_node(arguments)? {
            Some(node) => Target::One(node),
            None if arguments.has("--stale") => Target::Anybody,
            None => Target::Leader,
        };
        Ok(PageReader::with_target(options, target))
    }

    pub fn with_target(options: &Options, target: Target) -> PageReader {
        let (is_local, is_http) = (target != Target::Leader, options.audience == Audience::Http);
        let mut connection = ClusterConnection::new(options, target);
        // If an HTTP client requested the local read, do not retry, so that it gets the error immediately.
        connection.route.retries = !(is_local && is_http);
        PageReader { connection, reads_local_copy: is_local, reported_node: None, is_follow_mode: false }
    }

    /// Prepares for `log --follow`: allows each page to come from a different node. `retries_forever` disables the
    /// timeout.
    pub fn enable_follow_mode(&mut self, retries_forever: bool) {
        (self.is_follow_mode, self.connection.retries_forever) = (true, retries_forever);
    }

    /// Switches to the node with the most recent local copy, unless the user has selected a node.
    pub fn prefer_newest_copy(&mut self) {
        if self.target() == Target::Anybody {
            self.connection.route.prefer_freshest();
        }
    }

    /// Requests the current status of the connected node.
    pub fn request_status(&mut self) -> Result<NodeStatus, Failure> {
        match self.run(&mut IdempotentRequest::new(Request::Status, |answer| matches!(answer, Answer::Status(_))))?.end
        {
            Answer::Status(status) => Ok(*status),
            other => Err(Failure::Failed(format!("expected a status, got {other}"))),
        }
    }

    /// Returns the id of the connected node, and whether that node has a working leader. A leader counts itself only if
    /// it has had contact with a majority within its election timeout.
    pub fn query_leader_contact(&mut self) -> Result<(NodeId, bool), Failure> {
        let status = self.request_status()?;
        // Querying the node's election timeout costs a request, so do it only after the default timeout has passed.
        let long_silence = status.heard.filter(|elapsed| status.leads() && *elapsed > DEFAULT_ELECTION_TIMEOUT);
        let is_cut_off =
            long_silence.is_some_and(|silence| silence > query_election_timeout(self.connection.route.connection()));
        Ok((status.node, status.leader.is_some() && !is_cut_off))
    }

    pub fn target(&self) -> Target {
        self.connection.route.whom
    }

    /// Returns the cached status of the connected node, which may be as old as the connection.
    pub fn cached_status(&self) -> Option<&NodeStatus> {
        self.connection.route.status()
    }

    /// Reads one page, retrying until it succeeds or times out.
    pub fn read_page(&mut self, request: &Request) -> Result<ResponsePage, Failure> {
        let new_request =
            if self.connection.route.retries { IdempotentRequest::page } else { IdempotentRequest::page_or_not_ready };
        let page = self.run(&mut new_request(request.clone()))?;
        Ok(self.convert_and_report_source(page))
    }

    /// Runs one request/response exchange, and returns its outcome.
    pub fn run<E: Exchange>(&mut self, exchange: &mut E) -> Result<E::Outcome, Failure> {
        self.connection.begin_request();
        let outcome = self.connection.run(exchange).map_err(|failure| self.add_stale_hint(failure))?;
        self.connection.restart_timeout();
        // If any node was allowed, pin further requests to the node that has just replied. Otherwise the next page
        // could come from an older copy.
        if let (Target::Anybody, Some(status), false) = (self.target(), self.cached_status(), self.is_follow_mode) {
            self.connection.route.whom = Target::One(status.node);
        }
        Ok(outcome)
    }

    /// Converts a raw page to a [`ResponsePage`]. For a local read, also prints the source node and its lag to standard
    /// error. They are printed again only when a different node returns items.
    pub fn convert_and_report_source(&mut self, page: question::Page) -> ResponsePage {
        let should_report = self.reads_local_copy && self.connection.options.audience == Audience::Terminal;
        if let Some(status) = self.connection.route.status().filter(|_| should_report)
            && self.reported_node.is_none_or(|node| node != status.node && !page.items.is_empty())
        {
            let freshness = page_freshness(&page.end, status);
            print_stderr(format_args!(
                "-- {}\n{}",
                describe_copy(status, freshness),
                describe_lag(status, freshness.applied)
            ));
            self.reported_node = Some(status.node);
        }
        page.into()
    }

    /// Reads all pages of a key's list and joins them, stopping early once they exceed `max_bytes`. Starts over if the
    /// list changes between two pages. Returns `None` if the list keeps changing until the timeout.
    pub fn read_list(&mut self, key: &Arc<str>, max_bytes: usize) -> Result<Option<ResponsePage>, Failure> {
        let deadline = Instant::now() + self.connection.options.timeout;
        loop {
            let list = self.try_read_list(key, max_bytes)?;
            if list.is_some() || Instant::now() > deadline {
                return Ok(list);
            }
        }
    }

    /// Makes one attempt to read the list. Returns `None` if the list changes between two pages.
    ///
    /// The list under `LOG_KEY` may grow during the read, because it is append-only and its earlier pages stay valid.
    /// Reading stops at the length that the first page reported.
    fn try_read_list(&mut self, key: &Arc<str>, max_bytes: usize) -> Result<Option<ResponsePage>, Failure> {
        let local = self.reads_local_copy;
        let request_at = |from| Request::Get { key: key.clone(), from, local };
        let mut list = self.read_page(&request_at(1))?;
        // `changed` is the id of the last entry that modified the list.
        let Answer::EndOfValues { mut next, total, changed, .. } = list.end else { return Ok(Some(list)) };
        while next <= total && list.size_bytes <= max_bytes {
            let page = self.read_page(&request_at(next))?;
            match page.end {
                Answer::EndOfValues { next: new_next, total: new_total, changed: new_changed, .. }
                    if new_next > next && (new_changed == changed || (&**key == LOG_KEY && new_total >= total)) =>
                {
                    next = new_next;
                }
                _ => return Ok(None),
            }
            list.extend(page);
        }
        Ok(Some(list))
    }

    /// Reads all keys, stopping early once they exceed `max_bytes`. The result is valid even if keys are added between
    /// two pages. Keys are never removed, so no key that existed at the start is missed.
    pub fn read_keys(&mut self, max_bytes: usize) -> Result<ResponsePage, Failure> {
        let local = self.reads_local_copy;
        let mut keys = self.read_page(&Request::Keys { from: None, local })?;
        while let Answer::EndOfKeys { next: Some(from), .. } = &keys.end
            && keys.size_bytes <= max_bytes
        {
            let from = from.clone();
            let page = self.read_page(&Request::Keys { from: Some(from.clone()), local })?;
            if matches!(&page.end, Answer::EndOfKeys { next: Some(next), .. } if *next <= from) {
                return Err(Failure::Failed("the node repeats a page of keys".to_string()));
            }
            keys.extend(page);
        }
        Ok(keys)
    }

    fn add_stale_hint(&self, failure: Failure) -> Failure {
        match failure {
            Failure::Failed(message)
                if !self.reads_local_copy && self.connection.options.audience == Audience::Terminal =>
            {
                Failure::Failed(format!("{message}. With --stale, one node that is ready is enough"))
            }
            other => other,
        }
    }
}

/// Returns how up to date a page is. `end` is the page's last line. Any information that `end` does not include is
/// taken from `status`.
fn page_freshness(end: &Answer, status: &NodeStatus) -> Freshness {
    match end {
        Answer::EndOfValues { seen, .. } | Answer::EndOfKeys { seen, .. } | Answer::NoKey { seen, .. } => *seen,
        Answer::End { commit, .. } => Freshness { applied: *commit, heard: status.heard },
        _ => Freshness { applied: status.applied, heard: status.heard },
    }
}

/// Describes a local copy, for example:
/// `node_2's local copy (follower of node_1, term 3): applied through 17, heard from its leader just now`.
fn describe_copy(status: &NodeStatus, Freshness { applied, heard: since_contact }: Freshness) -> String {
    let is_leader = status.role == Role::Leader;
    let contact = match since_contact {
        Some(elapsed) => {
            let peer = match status.leader {
                _ if is_leader => "a majority",
                Some(_) => "its leader",
                None => "a leader",
            };
            match elapsed.as_millis() {
                0..50 => format!("heard from {peer} just now"),
                _ => format!("heard from {peer} {:.1} s ago", elapsed.as_secs_f64()),
            }
        }
        None if is_leader => "has not heard from a majority yet".to_string(),
        None => "has not heard from a leader since it started".to_string(),
    };
    let role = match status.leader {
        Some(leader) if !is_leader => format!("{} of {leader}", status.role),
        _ => status.role.to_string(),
    };
    format!("{}'s local copy ({role}, term {}): applied through {applied}, {contact}", status.node, status.term)
}

/// Describes the entries that a local read omits because they come after index `applied`. One line counts those known
/// to be committed, and a second line counts the rest. A line is left out if its count is zero.
fn describe_lag(status: &NodeStatus, applied: Index) -> String {
    let (commit_index, last_index) = (status.leader_commit.max(applied), status.last.index);
    let entries = |count| format!("{count} {}", if count == 1 { "entry" } else { "entries" });
    let mut lines = String::new();
    if commit_index > applied {
        lines += &format!(
            "-- it is at least {} behind: index {commit_index} is committed\n",
            entries(commit_index - applied)
        );
    }
    if last_index > commit_index {
        lines += &format!(
            "-- it omits {} of the node's log that may be committed, through index {last_index}\n",
            entries(last_index - commit_index)
        );
    }
    lines
}
