//! Reads the paginated responses of a node: the replicated log, the list of values under a key, and the list of keys.
//!
//! [`PageReader`] is the entry point: it reads one page, or all pages of a list or of the keys, as a [`ResponsePage`].
//!
//! By default the leader serves a read. The result includes everything committed before the request, because the leader
//! first confirms its leadership (Raft thesis §6.4). A local read needs no majority, but may be stale.

use std::sync::Arc;
use std::time::{Duration, Instant};

use raft_lab::session::endpoints::Target;
use raft_lab::session::exchange::Exchange;
use raft_lab::session::idempotent::{self, IdempotentRequest, item_text};
use raft_lab::session::no_answer::NoAnswer;
use raft_lab::text::quote;
use raft_lab::types::{LOG_KEY, NodeId};
use raft_lab::wire::client::{Answer, NodeStatus, Request};

use super::cluster_connection::ClusterConnection;
use super::config::Config;
use super::connection::Connection;
use super::error::Error;

/// The `max_bytes` value that makes [`PageReader::read_list`] and [`PageReader::read_keys`] read everything. It is
/// larger than the capacity of the nodes' key/value store.
pub const UNLIMITED_BYTES: usize = 128 * 1024 * 1024;
/// The advice for a list that [`PageReader::read_list`] cannot read, because it keeps changing.
pub const CHANGING_LIST_HELP: &str = "help: pause the clients that write to this key, and try again";
/// The estimated memory use of an item, in addition to its text.
const ITEM_OVERHEAD_BYTES: usize = 16;
/// The position of the first value in a key's list.
const FIRST_POSITION: u64 = 1;

/// One page of a response, or several consecutive pages that have been joined. An [`Answer`] is one line of it.
pub struct ResponsePage {
    /// The log entries, values or keys, in order.
    pub items: Vec<Answer>,
    /// The last line of the page: an end marker or an error.
    pub end: Answer,
    /// The approximate memory use of the items.
    pub size_bytes: usize,
}

impl ResponsePage {
    fn new(items: Vec<Answer>, end: Answer) -> ResponsePage {
        let size_bytes = items.iter().filter_map(item_text).map(|text| text.len() + ITEM_OVERHEAD_BYTES).sum();
        ResponsePage { items, end, size_bytes }
    }

    /// Reads one page from a single node. Unlike [`PageReader`], it does not retry.
    pub fn fetch(connection: &mut Connection, request: &Request, timeout: Duration) -> Result<ResponsePage, NoAnswer> {
        connection.send([request])?;

        let mut items = Vec::new();
        loop {
            let line = connection.receive(timeout)?;
            let is_item = item_text(&line).is_some();
            if !is_item {
                return Ok(ResponsePage::new(items, line));
            }
            items.push(line);
        }
    }

    /// Formats one line per item: `2@1 "SET 5"` for a log entry (index@term), or `"a" values=3` for a key.
    pub fn lines(&self) -> Vec<String> {
        self.items.iter().map(format_item).collect()
    }

    /// Like [`ResponsePage::lines`], but as one text.
    pub fn to_text(&self) -> String {
        self.items.iter().map(|item| format_item(item) + "\n").collect()
    }

    /// Returns the text of each item.
    pub fn strings(&self) -> impl Iterator<Item = &Arc<str>> {
        self.items.iter().filter_map(item_text)
    }

    fn append(&mut self, next_page: ResponsePage) {
        self.items.extend(next_page.items);
        self.end = next_page.end;
        self.size_bytes += next_page.size_bytes;
    }
}

impl From<idempotent::Page> for ResponsePage {
    fn from(page: idempotent::Page) -> ResponsePage {
        ResponsePage::new(page.items, page.end)
    }
}

fn format_item(item: &Answer) -> String {
    match item {
        Answer::Key { key, values: value_count } => format!("{} values={value_count}", quote(key)),
        _ => item.to_string(),
    }
}

/// Reads pages from a cluster. Finds a node that can serve the read, and retries after errors.
pub struct PageReader {
    connection: ClusterConnection,
    /// If set, reads are served from a node's local copy instead of by the leader.
    pub reads_local_copy: bool,
    /// Becomes the [`Error::alternative`] of a failed read.
    pub alternative: Option<&'static str>,
    /// Is called when a local read has a new source, with that node's status and the last line of its page.
    pub on_new_source: Option<fn(&NodeStatus, &Answer)>,
    reported_node: Option<NodeId>,
    /// Set for `log --follow`, which reads until Ctrl-C and may switch between nodes.
    is_follow_mode: bool,
}

// Creation and settings.
impl PageReader {
    pub fn new(config: &Config, target: Target) -> PageReader {
        PageReader {
            connection: ClusterConnection::new(config, target),
            reads_local_copy: target != Target::Leader,
            alternative: None,
            on_new_source: None,
            reported_node: None,
            is_follow_mode: false,
        }
    }

    /// Makes a read fail as soon as the search for its node has failed.
    pub fn disable_retries(&mut self) {
        self.connection.route.keeps_searching = false;
    }

    /// Returns which nodes may serve the reads.
    pub fn target(&self) -> Target {
        self.connection.route.target
    }

    /// Prepares for `log --follow`: allows each page to come from a different node.
    pub fn enable_follow_mode(&mut self) {
        self.is_follow_mode = true;
    }

    /// Disables the timeout.
    pub fn retry_forever(&mut self) {
        self.connection.retries_forever = true;
    }

    /// If any node may serve the reads, switches to the node with the most recent local copy.
    pub fn prefer_newest_copy(&mut self) {
        if self.target() == Target::AnyNode {
            self.connection.route.prefer_freshest();
        }
    }
}

// Reading one page.
impl PageReader {
    /// Reads one page, retrying until it succeeds or times out.
    pub fn read_page(&mut self, request: &Request) -> Result<ResponsePage, Error> {
        let mut exchange = if self.connection.route.keeps_searching {
            IdempotentRequest::page(request.clone())
        } else {
            // Without retries, the error "not ready" is returned as the last line of the page.
            IdempotentRequest::page_or_not_ready(request.clone())
        };

        let page = self.run(&mut exchange)?;
        Ok(self.convert_and_report_source(page))
    }

    /// Runs an [`Exchange`], which produces the requests of one read and interprets the replies. Returns its outcome.
    pub fn run<E: Exchange>(&mut self, exchange: &mut E) -> Result<E::Outcome, Error> {
        self.connection.begin_request();
        let result = self.connection.run(exchange);
        let outcome = result.map_err(|error| Error { alternative: self.alternative, ..error })?;
        self.connection.restart_timeout();

        if self.target() == Target::AnyNode && !self.is_follow_mode {
            self.stay_with_connected_node();
        }
        Ok(outcome)
    }

    /// Sends all further requests to the connected node. Otherwise the next page could come from an older copy.
    fn stay_with_connected_node(&mut self) {
        if let Some(status) = self.cached_status() {
            self.connection.route.target = Target::Node(status.node);
        }
    }

    /// Converts the page that an exchange has returned to a [`ResponsePage`]. For a local read, also reports the source.
    pub fn convert_and_report_source(&mut self, page: idempotent::Page) -> ResponsePage {
        if self.reads_local_copy {
            self.report_source_if_new(&page);
        }
        ResponsePage::from(page)
    }

    /// Reports the source of the first page. Reports it again only when a different node returns items.
    fn report_source_if_new(&mut self, page: &idempotent::Page) {
        let Some(status) = self.cached_status() else { return };
        let is_new_source = match self.reported_node {
            None => true,
            Some(reported_node) => reported_node != status.node && !page.items.is_empty(),
        };

        if is_new_source && let Some(on_new_source) = self.on_new_source {
            on_new_source(status, &page.end);
            self.reported_node = Some(status.node);
        }
    }
}

// Reading all pages.
impl PageReader {
    /// Reads all pages of a key's list and joins them, stopping early once they exceed `max_bytes`. Starts over if the
    /// list changes between two pages. Returns `None` if the list keeps changing until the timeout.
    pub fn read_list(&mut self, key: &Arc<str>, max_bytes: usize) -> Result<Option<ResponsePage>, Error> {
        let deadline = Instant::now() + self.connection.config.timeout;
        loop {
            if let Some(list) = self.try_read_list(key, max_bytes)? {
                return Ok(Some(list));
            }
            if Instant::now() > deadline {
                return Ok(None);
            }
        }
    }

    /// Makes one attempt to read the list. Returns `None` if the list changes between two pages.
    ///
    /// The last line of each page names the log entry that last modified the list, so a change shows there. The list
    /// under `LOG_KEY` holds the strings of `client append`, and is append-only. It may grow during the read, because
    /// its earlier pages stay valid. The last page is the one that reaches the length which the first page reported.
    fn try_read_list(&mut self, key: &Arc<str>, max_bytes: usize) -> Result<Option<ResponsePage>, Error> {
        let is_append_only = key.as_ref() == LOG_KEY;

        let mut list = self.read_list_page(key, FIRST_POSITION)?;
        let Answer::EndOfValues { next: mut position, total: initial_len, last_write: initial_change, .. } = list.end
        else {
            // There is no list to continue, for example because the key does not exist.
            return Ok(Some(list));
        };

        while position <= initial_len && list.size_bytes <= max_bytes {
            let page = self.read_list_page(key, position)?;
            let Answer::EndOfValues { next: next_position, total: len, last_write: last_change, .. } = page.end else {
                return Ok(None);
            };

            let has_only_grown = is_append_only && len >= initial_len;
            let are_earlier_pages_valid = last_change == initial_change || has_only_grown;
            let has_advanced = next_position > position;
            if !are_earlier_pages_valid || !has_advanced {
                return Ok(None);
            }

            position = next_position;
            list.append(page);
        }
        Ok(Some(list))
    }

    fn read_list_page(&mut self, key: &Arc<str>, position: u64) -> Result<ResponsePage, Error> {
        self.read_page(&Request::Get { key: key.clone(), from: position, local: self.reads_local_copy })
    }

    /// Reads all keys, stopping early once they exceed `max_bytes`. The result is valid even if keys are added between
    /// two pages. Keys are never removed, so no key that existed at the start is missed.
    pub fn read_keys(&mut self, max_bytes: usize) -> Result<ResponsePage, Error> {
        let local = self.reads_local_copy;
        let mut keys = self.read_page(&Request::Keys { from: None, local })?;

        while keys.size_bytes <= max_bytes {
            let Some(start_key) = start_of_next_keys_page(&keys) else { break };
            let page = self.read_page(&Request::Keys { from: Some(start_key.clone()), local })?;

            // The keys are sorted, so each page must start at a higher key than the one before.
            let is_repeating = start_of_next_keys_page(&page).is_some_and(|next_key| next_key <= start_key);
            if is_repeating {
                return Err(Error::new("the node repeats a page of keys"));
            }
            keys.append(page);
        }
        Ok(keys)
    }
}

/// Returns the key from which to request the page after `page`, or `None` if there is no further page.
fn start_of_next_keys_page(page: &ResponsePage) -> Option<&Arc<str>> {
    match &page.end {
        Answer::EndOfKeys { next, .. } => next.as_ref(),
        _ => None,
    }
}

// The status of the connected node.
impl PageReader {
    /// Returns the cached status of the connected node, which may be as old as the connection.
    pub fn cached_status(&self) -> Option<&NodeStatus> {
        self.connection.route.status()
    }

    /// Requests the current status of the connected node.
    pub fn request_status(&mut self) -> Result<NodeStatus, Error> {
        let is_status = |answer: &Answer| matches!(answer, Answer::Status(_));
        let mut request = IdempotentRequest::new(Request::Status, is_status);

        let last_line = self.run(&mut request)?.end;
        match last_line {
            Answer::Status(status) => Ok(*status),
            other => Err(Error::new(format!("expected a status, got {other}"))),
        }
    }
}
