//! How this node sends to the others: a connection and a thread for each peer, and the faults between them. This module
//! takes what the loop hands over, and never looks at the algorithm's state.

pub mod delayed;
pub mod faults;
pub mod link;
mod rivals;
pub mod sender;
