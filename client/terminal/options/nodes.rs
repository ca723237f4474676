//! Reads the arguments that select nodes, such as `--node 2` and `--stale`.

use raft_lab::session::endpoints::Target;
use raft_lab::types::NodeId;

use super::arguments::Arguments;
use super::global::Options;
use crate::net::node_list::{InvalidNodes, parse_node};
use crate::net::pagination::PageReader;
use crate::net::status::SizeMismatch;
use crate::net::writer::Writer;
use crate::terminal::advice::warn_of_size_mismatch;
use crate::terminal::local_copy;
use crate::terminal::output::{Failure, print_stderr};

/// Expands to a string literal: the help text for `--stale` and `--node`. The commands pass it to `concat!`, which does
/// not accept a constant.
macro_rules! local_read_help {
    () => {
        "  --stale        Read any node's local copy. This works without a majority, but
                 the copy may be out of date; its lag goes to standard error
  --node N       Read the local copy of node N
"
    };
}
pub(crate) use local_read_help;

impl Options {
    /// Returns a reader that reads from the leader, unless the arguments contain `--stale` or `--node`.
    pub fn reader(&self, arguments: &Arguments) -> Result<PageReader, Failure> {
        let target = match self.selected_node(arguments)? {
            Some(node) => Target::Node(node),
            None if arguments.has("--stale") => Target::AnyNode,
            None => Target::Leader,
        };

        let mut reader = PageReader::new(&self.net_config(), target);
        reader.on_new_source = Some(|status, last_line| print_stderr(local_copy::describe(status, last_line)));
        if target == Target::Leader {
            reader.alternative = Some("If a node is running, --stale reads its local copy");
        }
        Ok(reader)
    }

    /// Returns a writer that sends to the leader, or only to node N if the arguments contain `--node N`.
    pub fn writer(&self, arguments: &Arguments) -> Result<Writer, Failure> {
        let target = self.selected_node(arguments)?.map_or(Target::Leader, Target::NodeAsLeader);
        Ok(Writer::new(&self.net_config(), target))
    }

    fn selected_node(&self, arguments: &Arguments) -> Result<Option<NodeId>, Failure> {
        let Some(word) = arguments.value("--node") else { return Ok(None) };
        let node = parse_node(&self.cluster, "--node", word).map_err(|error| self.usage_error(error))?;
        Ok(Some(node))
    }

    /// An argument may be right for the cluster, and wrong only for the list of addresses. So this may first ask the
    /// cluster for its size, and warn.
    pub fn usage_error(&self, error: InvalidNodes) -> Failure {
        if error.needs_more_nodes
            && let Some(mismatch) = SizeMismatch::poll(&self.net_config())
        {
            warn_of_size_mismatch(mismatch);
        }
        Failure::Usage(error.message)
    }
}
