//! What the ERROR lines and `client status` advise about a node that has lost data. Each names its repair in one
//! sentence.
//!
//! Users follow an error message literally, and often have a backup at hand. So advice about data must be safe in every
//! situation in which it can appear. A repair starts with checks that the program cannot make, so the advice names the
//! section of the manual, and no command.

use crate::types::NodeId;

/// For any case in which a node may have the only copy of some writes.
pub const REBUILD_HELP: &str = "delete no data, and follow \"Rebuild the cluster\" in client/docs/data.md";

/// If the stopped nodes have older copies, they could elect a leader without the newest entries.
pub const MISSING_ENTRY_HELP: &str = "follow \"Rebuild the cluster\" in client/docs/data.md if you have put back copies \
                                      of the data, and otherwise start all nodes first";

/// For a node whose disk is not the registered one.
///
/// A backup has the id of the registered disk, and so has a directory that the user has left behind in a move. The
/// other nodes would trust it, although it lacks the newer votes and entries. They could then lose committed entries.
pub fn lost_disk_help(node: NodeId) -> String {
    format!("to readmit {node}, follow \"A lost disk\" in client/docs/data.md, and never start it with a backup")
}
