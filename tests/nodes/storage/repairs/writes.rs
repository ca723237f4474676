//! Writes strings and values to a cluster, and records those that it has acknowledged.

use std::time::{Duration, Instant};

use raft_lab::text::quote;
use raft_lab::text::random::Random;
use raft_lab::types::LOG_KEY;

use super::plan::pick;
use crate::common::retrying_client::RetryingClient;
use crate::common::{TEST_TIMEOUT, TestCluster};

/// The keys other than [`LOG_KEY`], which holds the strings.
pub const KEYS: [&str; 3] = ["a", "two words", "путь/b"];

/// How long a client tries to write to a damaged cluster, which may have no leader.
const TIMEOUT_AFTER_DAMAGE: Duration = Duration::from_millis(1500);

/// Where and when a write was sent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Origin {
    OtherCluster,
    BeforeDamage,
    AfterDamage,
}

pub struct Write {
    pub key: &'static str,
    /// The string or the value, in quotes. No two writes have the same.
    pub quoted_text: String,
    pub origin: Origin,
}

pub struct Writes {
    /// The acknowledged writes, oldest first, without the values that a later `put` may have replaced.
    pub acknowledged: Vec<Write>,
    sent_count: usize,
    rng: Random,
}

impl Writes {
    pub fn new(seed: u64) -> Writes {
        Writes { acknowledged: Vec::new(), sent_count: 0, rng: Random::from_seed(seed) }
    }

    /// Sends `count` pairs of writes: a string, and a value of a random key.
    pub fn send(&mut self, cluster: &TestCluster, count: usize, origin: Origin) {
        let addresses = Vec::from_iter((1..=cluster.size()).map(|node| cluster.address(node)));
        let mut client = RetryingClient::new(addresses, 0);

        // Draw all choices first, so that a timeout does not change the later ones.
        let mut requests = Vec::new();
        for _ in 0..count {
            requests.push(("append", LOG_KEY));
            requests.push((pick(&["put", "append-to", "append-to"], &mut self.rng), pick(&KEYS, &mut self.rng)));
        }

        let timeout = if origin == Origin::AfterDamage { TIMEOUT_AFTER_DAMAGE } else { TEST_TIMEOUT };
        for (verb, key) in requests {
            // A `put` can be committed even if the client gets no answer.
            if verb == "put" {
                self.acknowledged.retain(|write| write.key != key);
            }

            let quoted_text = self.new_text();
            let arguments = if key == LOG_KEY { quoted_text.clone() } else { format!("{} {quoted_text}", quote(key)) };
            match client.write(verb, &arguments, Instant::now() + timeout) {
                Ok(_) => self.acknowledged.push(Write { key, quoted_text, origin }),
                Err(_) if origin == Origin::AfterDamage => return,
                Err(error) => cluster.fail(&error),
            }
        }
    }

    /// Sends a string to a leader whose followers are stopped, and then once more to the next leader. The first
    /// leader's log file then has the string twice.
    pub fn send_with_retry(&mut self, cluster: &mut TestCluster) {
        let quoted_text = self.new_text();
        let request = format!("append {} 1 {quoted_text}", cluster.open_session());

        let leader = cluster.wait_for_leader();
        let followers = cluster.other_nodes(leader);
        for follower in &followers {
            cluster.kill(*follower);
        }
        let mut connection = cluster.connect_or_fail(leader);
        connection.send(&request).unwrap();
        cluster.wait_for_log_lines(leader, &format!("{quoted_text} from client"), 1);
        cluster.kill(leader);

        for follower in followers {
            cluster.start_node(follower);
        }
        cluster.start_first_election();
        cluster.wait_until("the retry is committed", || {
            let reply = cluster.request(cluster.leader()?, &request).ok()?;
            reply.first()?.starts_with("ok ").then_some(())
        });
        cluster.start_node(leader);

        self.acknowledged.push(Write { key: LOG_KEY, quoted_text, origin: Origin::BeforeDamage });
    }

    fn new_text(&mut self) -> String {
        self.sent_count += 1;
        format!("\"w{} é\"", self.sent_count)
    }
}
