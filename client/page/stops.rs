//! Finds the lines of saved output that show that a node has stopped. The page crosses that node out.
//!
//! A stopped node's peers log `lost: closed by it`. A running node closes connections too, so this is a stop only if
//! its process prints no later line.

use std::collections::{BTreeMap, BTreeSet};

use raft_lab::event::EventKind;
use raft_lab::types::NodeId;
use raft_lab::verify::logs::LogLine;

use crate::json::{Json, Members};

/// Returns the indexes of the lines that report a peer's stop.
pub fn find(lines: &[LogLine]) -> BTreeSet<usize> {
    let mut stops = BTreeSet::new();
    // Whether each node's process has a later line. So the loop goes backwards.
    // A node whose lines are not in the input has no entry, because nothing is known about it.
    let mut continues: BTreeMap<NodeId, bool> = BTreeMap::new();
    for line in lines {
        continues.insert(line.event.node, false);
    }

    for (index, line) in lines.iter().enumerate().rev() {
        if let EventKind::Peer { peer, why, .. } = &line.event.kind
            && why.is_closed_by_peer()
            && continues.get(peer) == Some(&false)
        {
            stops.insert(index);
        }

        let is_start = matches!(line.event.kind, EventKind::Start { .. });
        continues.insert(line.event.node, !is_start);
    }
    stops
}

/// Changes the JSON of a PEER line, so that it says that the peer is down.
pub fn set_down(members: &mut Members) {
    for (name, value) in members {
        if *name == "down" {
            *value = Json::from(true);
        }
    }
}

#[cfg(test)]
mod tests {
    use raft_lab::verify::logs::LogReader;

    use super::*;

    #[test]
    fn closed_connection_is_a_stop_only_if_the_process_prints_nothing_more() {
        let text = "\
12:00:01.000 node_1 t1  LEADER    PEER       node_2 lost: closed by it
12:00:02.000 node_2 t1  FOLLOWER  HEARTBEAT  received from leader node_1
12:00:03.000 node_1 t1  LEADER    PEER       node_2 lost: connection reset by peer
12:00:04.000 node_2 t1  FOLLOWER  START      node_2 of 3, x, empty log
12:00:05.000 node_1 t1  LEADER    PEER       node_2 lost: no answer for 6.001 s
12:00:06.000 node_1 t1  LEADER    PEER       node_2 lost: closed by it
12:00:07.000 node_1 t1  LEADER    PEER       node_3 lost: closed by it
";
        let mut reader = LogReader::new();
        reader.read("läuft.log", text.as_bytes()).unwrap();
        assert_eq!(Vec::from_iter(find(&reader.finish().lines)), [2, 5]);
    }
}
