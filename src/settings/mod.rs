//! The members of a cluster, and the settings of a node.

pub mod cluster;
#[doc(hidden)]
pub mod flags;
#[doc(hidden)]
pub mod node;
mod raw;
mod table;
