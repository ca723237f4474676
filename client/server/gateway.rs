//! [`Gateway`], the state that all HTTP handlers share. The server is a gateway between HTTP clients and the Raft
//! nodes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use super::nodes::{BuiltinNodes, NodeControl};
use super::pool::{Pool, WriterPool};
use super::restart::Restarter;
use super::write_order::WriteOrder;
use crate::net::pages::PageReader;
use crate::page::play::{BuiltInPlayer, Player};
use crate::page::tape::Tape;
use crate::terminal::options::Options;

/// The source of the log lines that the web page shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// Running nodes.
    Live,
    /// Saved log files, for `client web --replay`. `size` is the number of nodes.
    Replay { size: u64 },
    /// No cluster is running. The page only simulates *stories*, which are scripts of commands (`client play`).
    StoriesOnly,
}

pub struct Gateway {
    pub options: Options,
    /// The names that a request's `Host` header may contain, besides localhost.
    pub allowed_hosts: Vec<String>,
    /// The buffer of log lines that the page shows.
    pub tape: Arc<Tape>,
    pub source: Source,
    pub restarter: Restarter,
    /// Executes the actions of the page's buttons.
    pub nodes: Box<dyn NodeControl>,
    /// Runs stories. The mutex allows only one story at a time, so that concurrent requests use at most one CPU core.
    pub player: Mutex<Box<dyn Player>>,
    /// Idle client sessions for writes.
    pub writers: WriterPool,
    pub write_order: WriteOrder,
    /// Idle connections for reads. Each connection targets either a specific node or the leader.
    pub readers: Pool<PageReader>,
    /// The pending appends from the page, each with the time when it was queued.
    pub append_queue: Mutex<VecDeque<(Arc<str>, Instant)>>,
    /// Held while a forced split vote is in progress.
    pub split_vote_lock: Mutex<()>,
}

impl Gateway {
    /// Creates the default state. It assumes a live cluster of this project's Raft nodes, started by another process.
    pub fn new(options: Options, hosts: Vec<String>, tape: Arc<Tape>) -> Gateway {
        Gateway {
            nodes: BuiltinNodes::new(&options.cluster),
            options,
            allowed_hosts: hosts,
            tape,
            source: Source::Live,
            restarter: Restarter::Manual,
            player: Mutex::new(Box::new(BuiltInPlayer)),
            writers: Pool::default(),
            write_order: WriteOrder::default(),
            readers: Pool::default(),
            append_queue: Mutex::default(),
            split_vote_lock: Mutex::default(),
        }
    }
}
