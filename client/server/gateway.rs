//! [`Gateway`], the state that all HTTP handlers share. The server is a gateway between HTTP clients and the Raft
//! nodes. It also serves a web page, which shows the nodes' log lines, and has buttons that act on the cluster.
//!
//! Instead of a running cluster, the page can show a *story*: a script of commands, such as `crash 1`, that runs on a
//! simulated cluster.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use super::nodes::{BuiltinNodes, NodeControl};
use super::pool::{Pool, WriterPool};
use super::recent_write::RecentWrite;
use super::request_limit::RequestLimit;
use super::restart::Restarter;
use super::write_order::WriteOrder;
use crate::net::pagination::PageReader;
use crate::page::play::{BuiltInPlayer, Player};
use crate::page::tape::Tape;
use crate::terminal::options::Options;

/// The source of the log lines that the web page shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LineSource {
    /// Running nodes.
    Live,
    /// Saved log files, for `client web --replay`. `size` is the number of nodes.
    Replay { size: u64 },
    /// No cluster is running. The page only shows stories, for `client play`.
    StoriesOnly,
}

pub struct Gateway {
    /// The addresses of the nodes, and the timeout for requests to them.
    pub options: Options,
    /// The names that a request's `Host` header may contain, besides localhost.
    pub allowed_hosts: Vec<String>,

    /// The buffer of log lines that the page shows.
    pub tape: Arc<Tape>,
    pub source: LineSource,

    /// Idle client sessions for writes.
    pub writers: WriterPool,
    /// Keeps the order of the writes to a key while they wait for a leader.
    pub write_order: WriteOrder,
    /// Limits the number of writes that run at a time.
    pub write_limit: RequestLimit,
    /// The write for which local reads wait.
    pub recent_write: RecentWrite,
    /// Idle connections for reads. Each connection targets either a specific node or the leader. The "page" in
    /// `PageReader` is one part of a long list, not the web page.
    pub readers: Pool<PageReader>,
    /// Limits the number of linearizable reads that run at a time.
    pub read_limit: RequestLimit,

    /// Executes the actions of the page's buttons.
    pub nodes: Box<dyn NodeControl>,
    /// Restarts a stopped node, or tells the user how to do so.
    pub restarter: Restarter,
    /// Runs stories. The mutex allows only one story at a time, so that concurrent requests use at most one CPU core.
    pub player: Mutex<Box<dyn Player>>,
    /// The appends from the page whose outcome is not known yet, oldest first.
    pub append_queue: Mutex<VecDeque<QueuedAppend>>,
    /// Held while the server forces a split vote, so that only one is in progress at a time.
    pub split_vote_lock: Mutex<()>,
}

/// A string that the page's user wants to append to the replicated log.
#[derive(Clone)]
pub struct QueuedAppend {
    pub text: Arc<str>,
    pub queued_at: Instant,
}

impl Gateway {
    /// Creates the default state. It assumes a live cluster of this project's Raft nodes, started by another process.
    pub fn new(options: Options, allowed_hosts: Vec<String>, tape: Arc<Tape>) -> Gateway {
        Gateway {
            nodes: BuiltinNodes::new(&options.cluster),
            options,
            allowed_hosts,
            tape,
            source: LineSource::Live,
            restarter: Restarter::Manual,
            player: Mutex::new(Box::new(BuiltInPlayer)),
            writers: Pool::default(),
            write_order: WriteOrder::default(),
            write_limit: RequestLimit::default(),
            recent_write: RecentWrite::default(),
            readers: Pool::default(),
            read_limit: RequestLimit::default(),
            append_queue: Mutex::default(),
            split_vote_lock: Mutex::default(),
        }
    }
}
