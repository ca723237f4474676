//! What the ERROR lines and `client status` advise when a node is not trusted, because it has lost its disk or belongs
//! to another cluster.
//!
//! Users follow an error message literally, and often have a backup at hand. So advice about data must be safe in every
//! situation in which it can appear. If the right step depends on something that the program cannot see, the advice
//! only names the section of the manual.

use crate::types::NodeId;

/// For a cluster in which most nodes have lost their disks. The other nodes may have the only copy of the strings.
pub const LOST_MAJORITY_HELP: &str = "delete no data, and see \"A single surviving node\" in client/docs/data.md";

/// For a node that belongs to another cluster. Each cluster may have strings that exist nowhere else.
pub const TWO_CLUSTERS_HELP: &str = "delete no data, and see \"Data of two clusters\" in client/docs/data.md";

/// For a node whose disk is not the registered one. It has both forms of the command, because a node does not know
/// whether it runs under Docker.
///
/// A backup has the id of the registered disk, and so has a directory that the user has left behind in a move. The
/// other nodes would trust it, although it lacks the newer votes and entries. They could then lose committed entries.
pub(crate) fn lost_disk_help(node: NodeId) -> String {
    format!(
        "restart {node} with the last directory that worked, if that is unchanged, but never with a backup or an \
         older one. Otherwise, if a majority still has its disks, run `client readmit {node}` (with Docker: \
         `docker exec lab client readmit {node}`). See \"A lost disk\" in client/docs/data.md"
    )
}
