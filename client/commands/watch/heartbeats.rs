//! Counts heartbeats, so that `client watch` can show many of them in one row:
//!
//! ```text
//! 23:47:46 node_1 L t2 HEARTBEAT 23 in 44 s, sent to node_2, node_3
//! ```

use std::time::Duration;

use raft_lab::event::Event;
use raft_lab::order::time_after;
use raft_lab::types::NodeId;

/// Consecutive heartbeats of one leader in one term.
///
/// The leader and every follower log each heartbeat, so only one node's lines are counted. The leader's are preferred.
/// But the client may be unable to reach the leader, so a follower's lines are counted until the leader's arrive.
#[derive(Debug)]
pub struct HeartbeatGroup {
    leader: NodeId,
    /// The last heartbeat that was counted.
    pub last_event: Event,
    pub count: u64,
    /// The time between the first and the last heartbeat.
    pub duration: Duration,
}

impl HeartbeatGroup {
    pub fn start(leader: NodeId, heartbeat: &Event) -> HeartbeatGroup {
        HeartbeatGroup { leader, last_event: heartbeat.clone(), count: 1, duration: Duration::ZERO }
    }

    /// Returns whether a heartbeat that `leader` has sent belongs to this group.
    pub fn accepts(&self, leader: NodeId, heartbeat: &Event) -> bool {
        leader == self.leader && heartbeat.term == self.last_event.term
    }

    pub fn add(&mut self, heartbeat: &Event) {
        let counted_node = self.last_event.node;

        if heartbeat.node == counted_node {
            // Events have only a time of day. `time_after` adds a day if midnight has passed.
            let previous_time = self.last_event.at;
            let new_time = time_after(heartbeat.at, previous_time);

            self.count += 1;
            self.duration += new_time.saturating_sub(previous_time);
            self.last_event = heartbeat.clone();
        } else if heartbeat.node == self.leader {
            // A follower's lines were counted so far. Start again with the leader's.
            *self = HeartbeatGroup::start(self.leader, heartbeat);
        }
    }
}
