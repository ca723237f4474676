//! The checklist at the end of the report of `client verify`.
//!
//! The project is used for a university assignment, in which a student must demonstrate certain situations, such as a
//! split vote. The checklist has one item per situation. For each item, a function in a submodule searches the nodes'
//! log output for the lines that show the situation.

mod catch_up;
mod commits;
mod dead_nodes;
mod evidence;
mod processes;
mod split_vote;

use raft_lab::verify::logs::Logs;

pub use catch_up::describe_nodes_that_never_joined;
pub use evidence::{Observation, is_election_win};

/// Returns the name and result of each item. The first four items are the example runs that the assignment shows.
/// README.md lists them under the same names.
pub fn evaluate(logs: &Logs) -> [(&'static str, Observation); 6] {
    let lines = &logs.lines;
    let processes = processes::find_processes(lines);

    [
        ("typical run", commits::find_typical_run(lines)),
        ("split vote", split_vote::find_split_vote(logs)),
        ("dead leader", dead_nodes::find_dead_leader(lines, &processes)),
        ("dead follower", dead_nodes::find_dead_follower(lines, &processes)),
        ("catch-up", catch_up::find_catch_up(lines, &processes)),
        ("logs in sync", commits::find_logs_in_sync(logs)),
    ]
}

#[cfg(test)]
mod tests {
    use raft_lab::verify::logs::LogReader;

    use super::*;

    #[test]
    fn two_candidates_are_no_split_vote_if_a_majority_voted_for_one() {
        let is_seen = |line_of_node_3: &str| {
            let text = format!(
                "12:00:00.001 node_1 t1  CANDIDATE STATE      follower -> candidate: no heartbeat for 7.413 s\n\
                 12:00:00.001 node_1 t1  CANDIDATE VOTE       voted for node_1 (itself): 1 of 3\n\
                 12:00:00.002 node_2 t1  CANDIDATE STATE      follower -> candidate: no heartbeat for 7.414 s\n\
                 12:00:00.003 node_3 t1  FOLLOWER  {line_of_node_3}\n\
                 12:00:08.000 node_2 t2  LEADER    STATE      candidate -> leader: 2 of 3 votes\n"
            );
            let mut reader = LogReader::new();
            reader.read("run.log", text.as_bytes()).unwrap();

            let [_, (_, split_vote), ..] = evaluate(&reader.finish());
            matches!(split_vote, Observation::Seen { .. })
        };

        assert!(is_seen("VOTE       pre-vote granted to node_2 for t2"));
        assert!(!is_seen("VOTE       granted to node_1"));
        assert!(!is_seen("HEARTBEAT  received from leader node_1"));
    }
}
