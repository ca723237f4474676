//! [`Store`] is the state that the reads and writes of keys share.

use super::pool::{Pool, WriterPool};
use super::recent_write::RecentWrite;
use super::request_limit::RequestLimit;
use super::write_order::WriteOrder;
use crate::net::Config;
use crate::net::pagination::PageReader;

pub struct Store {
    pub config: Config,

    pub writers: WriterPool,
    /// Keeps the order of the writes to a key while they wait for a leader.
    pub write_order: WriteOrder,
    /// Limits the number of writes that run at a time.
    pub write_limit: RequestLimit,
    /// The write for which local reads wait.
    pub recent_write: RecentWrite,

    /// Idle connections for reads. Each targets either a specific node or the leader.
    pub readers: Pool<PageReader>,
    /// Limits the number of linearizable reads that run at a time.
    pub read_limit: RequestLimit,
}

impl Store {
    pub fn new(config: Config) -> Store {
        Store {
            writers: WriterPool::new(config.clone()),
            config,
            write_order: WriteOrder::default(),
            write_limit: RequestLimit::default(),
            recent_write: RecentWrite::default(),
            readers: Pool::default(),
            read_limit: RequestLimit::default(),
        }
    }
}
