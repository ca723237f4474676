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

/// Where the lines of the page come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// Running nodes.
    Live,
    /// The saved logs of a cluster with this many nodes: `client web --replay`.
    Replay { size: u64 },
    /// There is no run, and the page only plays stories: `client play`.
    Stories,
}

pub struct Gateway {
    pub options: Options,
    /// The host names that a request may use, besides localhost.
    pub hosts: Vec<String>,
    pub tape: Arc<Tape>,
    pub source: Source,
    pub restarter: Restarter,
    /// They carry out what the page's buttons ask for.
    pub nodes: Box<dyn Nodes>,
    /// Plays one story at a time, so that many requests do not take more than one processor.
    pub player: Mutex<Box<dyn Player>>,
    pub writers: WriterPool,
    /// Idle connections for reads: from one node, or from the leader.
    pub readers: Pool<PageReader>,
    /// The strings of the page that are not appended yet, and when each came.
    pub append_queue: Mutex<VecDeque<(Arc<str>, Instant)>>,
    /// Held while a split vote is under way.
    pub split_vote_lock: Mutex<()>,
}

impl Gateway {
    /// For the project's nodes, which this program did not start.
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
