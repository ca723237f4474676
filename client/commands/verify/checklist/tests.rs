//! Tests which example the checklist chooses, and where it begins and ends.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_lab::text::TimeOfDay;
use raft_lab::verify::logs::LogReader;

use super::*;

/// Writes the main lines of three nodes, one second apart.
#[derive(Default)]
struct Script {
    lines: Vec<String>,
    term: u64,
    leader: u64,
    last_index: u64,
    running: BTreeSet<u64>,
}

/// A found example, with the text of its lines.
struct Shown {
    sentence: String,
    flaw: Option<Flaw>,
    text: String,
    stand_in_count: usize,
}

impl Script {
    /// Starts three nodes, and makes node_1 the leader of term 1.
    fn new() -> Script {
        let mut script = Script::default();
        script.start(1).start(2).start(3).elect(1);
        script
    }

    fn line(&mut self, node: u64, role: &str, text: &str) -> &mut Script {
        let time = TimeOfDay(Duration::from_secs(self.lines.len() as u64));
        self.lines.push(format!("{time} node_{node} t{:<2} {role:9} {text}\n", self.term));
        self
    }

    fn on_followers(&mut self, text: &str) -> &mut Script {
        for node in self.running.clone() {
            if node != self.leader {
                self.line(node, "FOLLOWER", text);
            }
        }
        self
    }

    fn start_with(&mut self, node: u64, disk: &str) -> &mut Script {
        self.running.insert(node);
        let text = format!("START      node_{node} of 3, election timeout 6-10 s, heartbeat every 2 s, {disk}");
        self.line(node, "FOLLOWER", &text);

        if node == self.leader || !self.running.contains(&self.leader) {
            return self;
        }
        // The other nodes answer a start.
        self.line(self.leader, "LEADER", &format!("PEER       node_{node} connected: a:1"));
        self.running.remove(&node);
        self.on_followers(&format!("PEER       node_{node} connected: a:1"));
        self.running.insert(node);
        self
    }

    fn start(&mut self, node: u64) -> &mut Script {
        self.start_with(node, &format!("empty log, disk 000000000000000{node}"))
    }

    fn stop(&mut self, node: u64) -> &mut Script {
        self.running.remove(&node);
        let text = format!("PEER       node_{node} lost: closed by it");
        if self.running.contains(&self.leader) {
            self.line(self.leader, "LEADER", &text);
        }
        self.on_followers(&text)
    }

    fn heartbeat(&mut self) -> &mut Script {
        let leader = self.leader;
        let follower = leader % 3 + 1;
        self.line(leader, "LEADER", &format!("HEARTBEAT  sent to node_{follower}"));
        self.on_followers(&format!("HEARTBEAT  received from leader node_{leader}"))
    }

    fn stand(&mut self, node: u64) -> &mut Script {
        self.line(node, "CANDIDATE", "STATE      follower -> candidate: no heartbeat for 7.413 s")
    }

    fn elect(&mut self, node: u64) -> &mut Script {
        self.term += 1;
        self.leader = node;
        self.stand(node).line(node, "LEADER", "STATE      candidate -> leader: 2 of 3 votes").heartbeat()
    }

    /// Makes node_2 and node_3 candidates in a new term.
    fn tie(&mut self) -> &mut Script {
        self.term += 1;
        self.stand(2).stand(3)
    }

    fn deny(&mut self) -> &mut Script {
        self.line(2, "CANDIDATE", "VOTE       denied to node_3: already voted for node_2 (itself)")
    }

    fn append(&mut self, text: &str) -> &mut Script {
        self.last_index += 1;
        let entry = format!("{}@{} \"{text}\"", self.last_index, self.term);
        self.line(self.leader, "LEADER", &format!("APPEND     {entry} from client"));
        self.line(self.leader, "LEADER", &format!("COMMIT     {entry}"));
        self.on_followers(&format!("COMMIT     {entry}"))
    }

    fn find(&self, topic: Topic) -> Result<Shown, String> {
        let mut reader = LogReader::new();
        reader.read("läuft.log", self.lines.concat().as_bytes()).unwrap();
        let logs = reader.finish();
        assert_eq!(logs.lines.len(), self.lines.len(), "some lines are invalid: {:?}", logs.holes);

        let (_, finding) = find_examples(&logs).into_iter().find(|(found, _)| *found == topic).unwrap();
        let Example { positions, sentence, flaw, stand_ins, .. } = finding?;
        let text = logs.lines[positions].iter().map(|line| format!("{}\n", line.event)).collect();
        Ok(Shown { sentence, flaw, text, stand_in_count: stand_ins.len() })
    }

    #[track_caller]
    fn shown(&self, topic: Topic) -> Shown {
        self.find(topic).unwrap()
    }

    #[track_caller]
    fn reason(&self, topic: Topic) -> String {
        self.find(topic).map(|shown| shown.sentence).unwrap_err()
    }
}

#[test]
fn typical_run_has_the_first_election_and_the_first_five_strings() {
    let mut script = Script::new();
    assert_eq!(script.reason(Topic::TypicalRun), "a leader was elected, but no line commits a client's entry");

    for text in ["eins", "zwei", "drei", "vier", "fünf", "sechs"] {
        script.append(text);
    }
    let shown = script.shown(Topic::TypicalRun);
    assert!(shown.text.starts_with(&script.lines[0]) && shown.text.ends_with("COMMIT     5@1 \"fünf\"\n"));
    assert!(shown.sentence.starts_with("node_1 won the election of term 1,") && shown.sentence.ends_with(" 5."));
    assert_eq!(shown.flaw, None);
}

#[test]
fn typical_run_has_the_commit_of_a_batch_that_its_last_string_is_in() {
    let mut script = Script::new();
    script.append("einzeln");
    for index in 2..=8 {
        script.line(1, "LEADER", &format!("APPEND     {index}@1 \"ä\" from client"));
    }
    for index in 2..=8 {
        script.line(1, "LEADER", &format!("COMMIT     {index}@1 \"ä\""));
    }

    assert!(script.shown(Topic::TypicalRun).text.contains("COMMIT     5@1"));
}

#[test]
fn typical_run_waits_for_a_slow_follower() {
    let mut script = Script::new();
    script.running.remove(&3);
    script.append("zäh").heartbeat().heartbeat().line(3, "FOLLOWER", "COMMIT     1@1 \"zäh\"");

    assert_eq!(script.shown(Topic::TypicalRun).text, script.lines.concat());
}

#[test]
fn typical_run_ends_before_an_interruption_if_it_can() {
    let shown = Script::new().append("früh").stop(3).append("spät").shown(Topic::TypicalRun);
    assert!(shown.flaw == Some(Flaw::FewStrings) && shown.text.ends_with("\"früh\"\n"), "{}", shown.text);

    let shown = Script::new().stop(1).elect(2).append("spät").append("später").shown(Topic::TypicalRun);
    assert!(shown.flaw == Some(Flaw::Interrupted) && shown.text.ends_with("\"später\"\n"), "{}", shown.text);
    assert!(shown.sentence.ends_with("was committed in term 2."), "{}", shown.sentence);
}

#[test]
fn two_candidates_are_no_split_vote_if_a_majority_voted_for_one() {
    let is_seen = |text| Script::new().tie().line(1, "FOLLOWER", text).elect(2).find(Topic::SplitVote).is_ok();

    assert!(is_seen("VOTE       pre-vote granted to node_2 for t3"));
    assert!(!is_seen("VOTE       granted to node_2"));
    assert!(!is_seen("HEARTBEAT  received from leader node_2"));
}

#[test]
fn split_vote_is_the_newest_in_which_the_candidates_meet() {
    let mut script = Script::new();
    script.tie().deny().elect(2).tie().deny().elect(3).tie().elect(1).tie().deny();

    let sentence = "node_2 and node_3 became candidates in term 4, and nobody got a majority; node_3 then won term 5.";
    assert_eq!(script.shown(Topic::SplitVote).sentence, sentence);
}

#[test]
fn split_vote_begins_before_the_partition_that_causes_it() {
    let mut script = Script::new();
    script.line(1, "LEADER", "FAULT      cut 2 3: messages to and from node_2, node_3 are dropped");
    script.line(1, "LEADER", "HEARTBEAT  sent to node_2").tie().elect(2);

    let shown = script.shown(Topic::SplitVote);
    assert!(shown.text.contains("cut 2 3") && shown.flaw == Some(Flaw::NoDeniedVote), "{}", shown.text);
}

#[test]
fn split_vote_lasts_until_the_old_leader_steps_down() {
    let mut script = Script::new();
    script.running.remove(&1);
    script.tie().deny().elect(2).heartbeat().heartbeat();
    script.line(1, "FOLLOWER", "TERM       t1 -> t3: node_2 is at t3").heartbeat().append("später");

    let text = script.shown(Topic::SplitVote).text;
    assert!(text.contains("t1 -> t3") && !text.contains("später"), "{text}");
}

#[test]
fn dead_leader_lasts_from_its_last_heartbeat_to_a_heartbeat_after_its_return() {
    let mut script = Script::new();
    script.append("vorher").heartbeat();
    let first_line = script.lines.len() - 3;
    script.stop(1).elect(2).append("ohne ihn").heartbeat().heartbeat().start(1).heartbeat().heartbeat();
    let expected = script.lines[first_line..].concat();
    script.heartbeat().stop(3);

    let shown = script.shown(Topic::DeadLeader);
    assert_eq!((shown.text, shown.flaw), (expected, None));
    let sentence = "The leader node_1 stopped in term 1, and node_2 won term 2; node_1 restarted as a follower of node_2 in term 2.";
    assert_eq!(shown.sentence, sentence, "no line shows that it has caught up");
}

#[test]
fn dead_leader_is_the_most_complete_and_then_the_newest() {
    let stopped_leader = |script: &Script| {
        let shown = script.shown(Topic::DeadLeader);
        (shown.sentence["The leader ".len()..].split([',', ';']).next().unwrap().to_string(), shown.flaw)
    };
    let mut script = Script::new();

    script.stop(1).elect(2);
    assert_eq!(stopped_leader(&script), ("node_1 stopped in term 1".into(), Some(Flaw::NoReturn)));
    script.start(1).heartbeat();
    assert_eq!(stopped_leader(&script), ("node_1 stopped in term 1".into(), Some(Flaw::NoAppend)));

    script.stop(2).elect(3).append("a").start(2).heartbeat();
    script.stop(3).elect(1).append("b").start(3).heartbeat();
    script.stop(1).start(1).elect(2).append("c");
    script.stop(2).elect(3).append("d");
    assert_eq!(stopped_leader(&script), ("node_3 stopped in term 3".into(), None));

    let early = Script::new().stop(1).start(1).elect(2).shown(Topic::DeadLeader);
    assert_eq!(early.flaw, Some(Flaw::EarlyReturn));
}

#[test]
fn leader_is_said_to_stop_only_if_a_line_shows_it() {
    let mut paused = Script::new();
    paused.running.remove(&1);

    let sentence = paused.elect(2).stop(1).shown(Topic::DeadLeader).sentence;
    assert_eq!(sentence, "The leader node_1 fell silent in term 1, and node_2 won term 2.");
}

#[test]
fn leader_with_an_empty_disk_has_not_returned() {
    let mut script = Script::new();
    script.stop(1).elect(2).append("ä").start_with(1, "new disk 00000000000000b1").heartbeat();

    assert_eq!(script.shown(Topic::DeadLeader).flaw, Some(Flaw::NoReturn));
}

#[test]
fn example_lasts_until_all_nodes_are_back_and_one_stopped_node_is_better_than_two() {
    let mut script = Script::new();
    script.stop(1).elect(2).append("ä").stop(3).start(1).heartbeat().heartbeat().heartbeat().start(3).heartbeat();
    let shown = script.shown(Topic::DeadLeader);
    assert!(shown.text.contains("START      node_3") && shown.text.ends_with(&script.lines[script.lines.len() - 1]));
    assert_eq!(shown.flaw, Some(Flaw::OtherNodeDown));

    let mut script = Script::new();
    script.stop(3).append("allein").start(3).heartbeat().heartbeat();
    script.stop(2).stop(3).append("beide").start(2).heartbeat();
    let shown = script.shown(Topic::DeadFollower);
    assert!(shown.flaw.is_none() && shown.text.contains("allein"), "{}", shown.text);
}

#[test]
fn only_a_process_between_two_crashes_imitates_a_stop() {
    let crash = "FAULT      crash: the process dies, as by kill -9";
    let heal = "FAULT      heal: there is nothing to heal";

    for (first, second, stand_in_count) in [(crash, crash, 1), (crash, heal, 0), (heal, crash, 0)] {
        let mut script = Script::new();
        script.line(3, "FOLLOWER", first).stop(3).start(3).line(3, "FOLLOWER", second).stop(3).start(3).heartbeat();
        assert_eq!(script.shown(Topic::DeadFollower).stand_in_count, stand_in_count, "{first}, {second}");
    }
}

#[test]
fn leader_that_was_replaced_before_its_stop_is_no_dead_leader() {
    let mut script = Script::new();
    script.running.remove(&1);
    script.elect(2);
    script.term = 1;
    script.line(1, "LEADER", "HEARTBEAT  sent to node_2");
    script.term = 2;
    script.elect(3);

    assert_eq!(script.reason(Topic::DeadLeader), "no leader was stopped");
}

#[test]
fn dead_follower_is_the_newest_that_misses_a_string() {
    let mut script = Script::new();
    script.stop(3).start(3).heartbeat();
    assert_eq!(script.shown(Topic::DeadFollower).flaw, Some(Flaw::NoAppend));

    script.stop(3).append("älter").start(3).heartbeat();
    script.stop(2).append("neuer").start(2).heartbeat().append("zurück").heartbeat();
    script.stop(3).start(3).heartbeat();
    script.stop(3).append("offen");

    let shown = script.shown(Topic::DeadFollower);
    let sentence = "The follower node_2 stopped in term 1, and node_1 remained the leader and appended to the log \
                    without it; node_2 restarted as a follower of node_1 in term 1, and caught up.";
    assert_eq!((&*shown.sentence, shown.flaw), (sentence, None));
    assert!(shown.text.contains("neuer") && !shown.text.contains("älter") && !shown.text.contains("offen"));
}

#[test]
fn follower_has_returned_once_it_commits_even_if_no_heartbeat_follows() {
    let mut script = Script::new();
    script.append("grün").stop(3).start(3).line(3, "FOLLOWER", "COMMIT     1@1 \"grün\"");

    let sentence = script.shown(Topic::DeadFollower).sentence;
    assert!(sentence.ends_with("node_3 restarted as a follower of node_1 in term 1, and caught up."), "{sentence}");
}

#[test]
fn follower_that_has_not_returned_counts_only_if_the_cluster_went_on_without_it() {
    let flaw = |script: &mut Script| script.find(Topic::DeadFollower).ok().map(|shown| shown.flaw);

    assert_eq!(flaw(Script::new().stop(3).append("ä")), Some(Some(Flaw::NoReturn)));
    assert_eq!(flaw(Script::new().stop(3).heartbeat().heartbeat()), Some(Some(Flaw::NoReturn)));

    assert_eq!(flaw(Script::new().stop(3).heartbeat().stop(2).stop(1)), None, "Ctrl-C stops the nodes one by one");
    let mut silent = Script::new();
    silent.running.remove(&3);
    assert_eq!(flaw(silent.append("ä").heartbeat().heartbeat()), None, "no line shows a stop");
}

#[test]
fn follower_with_an_empty_disk_counts_only_if_the_cluster_accepts_it() {
    let disk = "disk 00000000000000b2";
    let wiped = || {
        let mut script = Script::new();
        script.stop(2).start_with(2, &format!("new {disk}")).heartbeat();
        script
    };

    let readmitted = format!("PEER       node_2 readmitted by 2@1 with {disk}: its votes count from t2 on");
    let accepted = format!("PEER       node_2 connected: node_2:1234, {disk}");
    for line in [readmitted, accepted] {
        assert!(wiped().line(1, "LEADER", &line).find(Topic::DeadFollower).is_ok());
    }

    let reason = "node_2 restarted with an empty disk, and was not readmitted";
    assert_eq!(wiped().reason(Topic::DeadFollower), reason);
    assert_eq!(
        wiped().stop(2).start_with(2, &format!("empty log, {disk}")).heartbeat().reason(Topic::DeadFollower),
        reason
    );
}
