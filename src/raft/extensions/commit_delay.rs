//! Extension: under load, a new commit index is sent with the next entry. The Raft paper leaves this timing open.
//!
//! Normally the leader sends a new commit index at once, so that all nodes print their COMMIT lines together. With one
//! busy client, half of all messages would then only update the commit index. During a burst of appends, the commit
//! index therefore waits for the next AppendEntries, but for at most `policy::COMMIT_DELAY`.

use std::time::Duration;

use crate::raft::state::Raft;

impl Raft {
    /// Counts a client's append, to detect a burst. If [`Raft::commit_delayed_until`] then returns a time, the caller
    /// must call `step` at that time, so that the commit index is sent.
    pub(crate) fn count_append(&mut self, now: Duration) {
        self.append_burst.record(now);
    }

    /// Returns the time until which a new commit index is held back, or `None` if it is sent at once.
    pub(crate) fn commit_delayed_until(&self) -> Option<Duration> {
        self.append_burst.active_until(self.now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::{BURST_APPENDS as APPENDS, COMMIT_DELAY as DELAY};
    use crate::raft::Config;
    use crate::raft::ready::{Effect, Input};
    use crate::raft::rules::Paper;
    use crate::types::{Command, DiskId, NodeId, Persistent};

    /// Steps the first node with `input`, and delivers all resulting messages. Returns their number.
    fn run_until_idle(nodes: &mut [Raft], now: Duration, input: Input) -> usize {
        let (mut inputs, mut message_count) = (vec![(0, input)], 0);
        while !inputs.is_empty() {
            let (node, input) = inputs.remove(0);
            let from = nodes[node].hello();
            let (mut outbox, unsynced) = nodes[node].step(now, vec![input]).split_at_sync();
            for effect in unsynced.after_sync() {
                match effect {
                    Effect::Send(to, message) => outbox.push((to, message)),
                    Effect::Step(input) => inputs.push((node, input)),
                    _ => {}
                }
            }
            message_count += outbox.len();
            inputs
                .extend(outbox.into_iter().map(|(to, message)| (to.0 as usize - 1, Input::Message { from, message })));
        }
        message_count
    }

    #[test]
    fn burst_halves_the_messages_per_entry() {
        let second = Duration::from_secs(1);
        let mut nodes = [1, 2, 3].map(|id| {
            let config = Config {
                id: NodeId(id),
                size: 3,
                disk: DiskId(id),
                new_disk: true,
                pre_vote: false,
                election_timeout: (6 * second, 10 * second),
                heartbeat_interval: 2 * second,
                settings: String::new().into(),
                // The unmodified rules of the Raft paper.
                rules: &Paper,
            };
            Raft::new(config, Persistent::default(), None, Duration::ZERO).0
        });
        let mut now = second;
        run_until_idle(&mut nodes, now, Input::ElectionTimeout);
        let mut append = |nodes: &mut [Raft], pause| {
            now += pause;
            nodes[0].count_append(now);
            run_until_idle(nodes, now, Input::Propose { token: 0, command: Command::Noop })
        };
        // An entry takes 8 messages: two requests and two replies for the entry, and the same for the commit index.
        // Once the appends count as a burst, it takes 4.
        assert!((0..2 * APPENDS).all(|_| append(&mut nodes, DELAY) == 8));
        assert!((1..APPENDS).all(|_| append(&mut nodes, DELAY / 2) == 8));
        assert!((0..APPENDS).all(|_| append(&mut nodes, DELAY / 2) == 4));

        // The followers learn the last commit index after the delay.
        let last = nodes[0].log().last().index;
        assert_eq!(nodes.each_ref().map(Raft::commit_index), [last, last - 1, last - 1]);
        assert_eq!(nodes[0].commit_delayed_until(), Some(now + DELAY));
        assert_eq!(run_until_idle(&mut nodes, now + DELAY, Input::Continue), 4);
        assert_eq!(nodes.each_ref().map(Raft::commit_index), [last; 3]);
        assert_eq!(nodes[0].commit_delayed_until(), None);
    }
}
