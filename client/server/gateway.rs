//! The state shared by the HTTP handlers of all ports.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use super::nodes::{Nodes, RaftNodes};
use super::pool::{Pool, WriterPool};
use super::restart::Restarter;
use crate::net::pages::PageReader;
use crate::page::play::{Player, VirtualNodes};
use crate::page::tape::Tape;
use crate::terminal::options::Options;

/// The source of the log lines that the web page shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// Running nodes.
    Live,
    /// The saved logs of a cluster with this many nodes: `client web --replay`.
    Replay { size: u64 },
    /// No cluster: the page only plays stories, which are scripts of commands (`client play`).
    Stories,
}

pub struct Gateway {
    pub options: Options,
    /// The host names that a request may use, besides localhost.
    pub hosts: Vec<String>,
    /// The buffer of log lines that the page shows.
    pub tape: Arc<Tape>,
    pub source: Source,
    pub restarter: Restarter,
    /// Executes the actions of the page's buttons.
    pub nodes: Box<dyn Nodes>,
    /// The mutex allows one story at a time, so that concurrent requests use at most one processor.
    pub player: Mutex<Box<dyn Player>>,
    pub writers: WriterPool,
    /// Idle connections for reads. Each targets either a specific node or the leader.
    pub readers: Pool<PageReader>,
    /// The pending appends from the page, each with the time when it was queued.
    pub append_queue: Mutex<VecDeque<(Arc<str>, Instant)>>,
    /// Held while a forced split vote is in progress.
    pub split_vote_lock: Mutex<()>,
}

impl Gateway {
    /// Creates the state for a live cluster of built-in nodes that this process did not start.
    pub fn new(options: Options, hosts: Vec<String>, tape: Arc<Tape>) -> Gateway {
        Gateway {
            nodes: RaftNodes::new(&options.cluster),
            options,
            hosts,
            tape,
            source: Source::Live,
            restarter: Restarter::Manual,
            player: Mutex::new(Box::new(VirtualNodes)),
            writers: Pool::default(),
            readers: Pool::default(),
            append_queue: Mutex::default(),
            split_vote_lock: Mutex::default(),
        }
    }
}
