//! [`Site`] lists what one server offers. The web page is always there. The other parts depend on where the page's log
//! lines come from.

use std::sync::{Arc, Mutex};

use raft_lab::http::Response;

use super::controls::Controls;
use super::response::error_response;
use super::store::Store;
use crate::page::play::{BuiltInPlayer, Player};
use crate::page::tape::Tape;

pub struct Site {
    /// The names that a request's `Host` header may contain, besides localhost.
    pub allowed_hosts: Vec<String>,
    pub tape: Arc<Tape>,
    pub source: Source,
    /// Runs stories. The mutex allows only one story at a time, so that concurrent requests use at most one CPU core.
    pub player: Mutex<Box<dyn Player>>,
}

/// The source of the log lines that the web page shows.
pub enum Source {
    /// Running nodes. A student's Python nodes have no store.
    Live { controls: Arc<Controls>, store: Option<Arc<Store>> },
    /// Saved log files, for `client web --replay`. `size` is the number of nodes.
    Replay { size: u64 },
    /// No cluster is running. The page only shows stories, for `client play`.
    StoriesOnly,
}

impl Site {
    pub fn new(allowed_hosts: Vec<String>, tape: Arc<Tape>, source: Source) -> Site {
        Site { allowed_hosts, tape, source, player: Mutex::new(Box::new(BuiltInPlayer)) }
    }

    pub fn controls(&self) -> Result<&Arc<Controls>, Response> {
        match &self.source {
            Source::Live { controls, .. } => Ok(controls),
            _ => Err(self.unavailable_response()),
        }
    }

    pub fn store(&self) -> Result<&Store, Response> {
        match &self.source {
            Source::Live { store: Some(store), .. } => Ok(store),
            _ => Err(self.unavailable_response()),
        }
    }

    fn unavailable_response(&self) -> Response {
        let reason = match self.source {
            Source::Live { .. } => "Python nodes have no keys or status, only the page at /",
            Source::Replay { .. } => "this server shows a saved run, and has no nodes",
            Source::StoriesOnly => "this server only plays stories, and has no nodes",
        };
        error_response(409, reason)
    }
}
