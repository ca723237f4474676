//! Chaos: `kill -9` hits random nodes, which are revived, while clients append and snapshots are made; and once more
//! with faults ordered over the wire: cuts, delays, loss, held messages, stopped timers, pauses and crashes; and with
//! lost and foreign disks. At the end all nodes list the same log, and it has every acknowledged string exactly once.
//!
//! `CHAOS_SECONDS` (30; 20 with faults, 15 with disks) is the length, `CHAOS_SEED` repeats the choices of a run (not
//! its timing).

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::common::appender::Appender;
use crate::common::{Lab, copy_folder};
use raft_lab::text::random::Random;
use raft_lab::types::EntryId;

const CLIENTS: usize = 8;
/// The longest time for one append. With a majority alive it takes at most two elections.
const PATIENCE: Duration = Duration::from_secs(60);

fn number_from(variable: &str) -> Option<u64> {
    let value = std::env::var(variable).ok().filter(|value| !value.is_empty())?;
    Some(value.parse().unwrap_or_else(|_| panic!("{variable}: expected a number, got {value:?}")))
}

#[test]
#[ignore = "long"]
fn random_kills_lose_nothing_and_double_nothing() {
    // A log of about ten entries becomes a snapshot.
    let mut lab = Lab::start_with(3, &[("SNAPSHOT_LOG_BYTES", "1000")]);
    let log = storm(&mut lab, 30, one_blow);
    for node in 1..=3 {
        let status = lab.wait_until("the log is short again", || {
            // It grows to twice the snapshot, beside the entries with which its file began.
            lab.status(node).filter(|status| status.log_bytes <= 3 * status.snapshot_bytes.max(1000))
        });
        assert!(status.snapshot.index > 0 && status.log_len == status.last.index - status.snapshot.index, "{status:?}");
    }
    // From the disk alone.
    (1..=3).for_each(|node| lab.kill(node));
    (1..=3).for_each(|node| lab.start_node(node));
    assert!(lab.wait_for_equal_logs() == log, "{}", lab.story());
    lab.judge();
}

#[test]
#[ignore = "long"]
fn random_faults_lose_nothing_and_double_nothing() {
    let mut lab = Lab::start(3);
    let mut weather = Weather::new();
    storm(&mut lab, 20, |lab, random| weather.blow(lab, random));
    lab.judge();
}

/// Kills, lost disks with `readmit`, and starts on the data directory of another cluster, whose lines are of another
/// log. A disk is lost only when data.md's rule allows it.
#[test]
#[ignore = "long"]
fn random_disks_lose_nothing_and_double_nothing() {
    let mut other = Lab::start(3);
    (0..5).for_each(|number| _ = other.append(&format!("of the other cluster {number}")));
    other.wait_for_equal_logs();
    (1..=3).for_each(|node| other.kill(node));
    storm(&mut Lab::start(3), 15, |lab, random| {
        let node = 1 + random.below(3) as usize;
        revive(lab, |_| true);
        match random.below(3) {
            0 => {
                lab.wait_for_trust();
                lab.kill(node);
                fs::remove_dir_all(lab.data_dir(node)).unwrap_or_else(|error| panic!("{error}"));
                lab.start_node(node);
                lab.readmit(node);
            }
            1 => start_on_foreign_disk(lab, node, &other.data_dir(node), random),
            _ => one_blow(lab, random),
        }
    });
}

/// Starts dead nodes.
fn revive(lab: &mut Lab, mut is_wanted: impl FnMut(usize) -> bool) {
    for node in 1..=lab.size() {
        if !lab.runs(node) && is_wanted(node) {
            lab.start_node(node);
        }
    }
}

/// For a while; then the node gets its own directory back.
fn start_on_foreign_disk(lab: &mut Lab, node: usize, foreign: &Path, random: &mut Random) {
    lab.kill(node);
    let (own, kept) = (lab.data_dir(node), lab.data_dir(node).with_extension("kept"));
    fs::rename(&own, &kept).unwrap_or_else(|error| panic!("{error}"));
    copy_folder(foreign, &own);
    lab.start_node(node);
    thread::sleep(random.duration(Duration::from_millis(100), Duration::from_millis(1500)));
    lab.kill(node);
    fs::remove_dir_all(&own).and_then(|()| fs::rename(&kept, &own)).unwrap_or_else(|error| panic!("{error}"));
    lab.start_node(node);
}

/// Clients write during the faults; then all nodes are healed, and have what was acknowledged. Returns their log.
fn storm(lab: &mut Lab, default_seconds: u64, mut blow: impl FnMut(&mut Lab, &mut Random)) -> Vec<String> {
    let seconds = number_from("CHAOS_SECONDS").unwrap_or(default_seconds);
    let seed = number_from("CHAOS_SEED").unwrap_or_else(|| Random::from_os().next_u64());
    println!("CHAOS_SEED={seed} CHAOS_SECONDS={seconds}");
    let mut random = Random::from_seed(seed);
    lab.wait_for_leader();

    let nodes: Vec<_> = (1..=3).map(|node| lab.address(node)).collect();
    let over = AtomicBool::new(false);
    let written: Result<Vec<_>, String> = thread::scope(|scope| {
        let client = |number| {
            let (nodes, over) = (nodes.clone(), &over);
            scope.spawn(move || write_until(over, nodes, number))
        };
        let clients: Vec<_> = (0..CLIENTS).map(client).collect();
        let end = Instant::now() + Duration::from_secs(seconds);
        while Instant::now() < end && !clients.iter().any(|client| client.is_finished()) {
            blow(lab, &mut random);
        }
        heal(lab);
        over.store(true, Ordering::Relaxed);
        clients
            .into_iter()
            .map(|client| client.join().unwrap_or_else(|_| Err("a client panicked".to_string())))
            .collect()
    });
    let mut written = written.unwrap_or_else(|why| lab.fail(&format!("CHAOS_SEED={seed}: {why}"))).concat();
    written.sort();
    // Every client has waited for its last answer, so there is nothing else.
    let expected: Vec<String> = written.iter().map(|(id, text)| format!("{id} \"{text}\"")).collect();
    let log = lab.wait_for_equal_logs();
    let differ = log.iter().zip(&expected).find(|(found, wanted)| found != wanted);
    if log.is_empty() || log.len() != expected.len() || differ.is_some() {
        lab.fail(&format!("{} strings for {} answers, first {differ:?}", log.len(), expected.len()));
    }
    println!("{} appends of {CLIENTS} clients acknowledged, newest term {}", log.len(), lab.newest_term());
    log
}

/// Each string, and its place in the log.
fn write_until(over: &AtomicBool, nodes: Vec<SocketAddr>, number: usize) -> Result<Vec<(EntryId, String)>, String> {
    let (mut client, mut written) = (Appender::new(nodes, number), Vec::new());
    let list = format!("\"a\" \"{}\"", "y".repeat(200));
    while !over.load(Ordering::Relaxed) {
        let text = format!("client {number} string {}", written.len());
        written.push((client.append(&text, Instant::now() + PATIENCE)?, text));
        // The log grows much faster than the state, so a snapshot is nearly always under way.
        client.write("put", &list, Instant::now() + PATIENCE)?;
    }
    Ok(written)
}

/// The faults that can be ordered, without heal. Each comes equally often.
const KINDS: [&str; 13] = [
    "cut",
    "cut --from",
    "cut --to",
    "delay",
    "loss",
    "hold",
    "pass",
    "lose",
    "timer off",
    "timeout",
    "pause",
    "crash",
    "crash --for",
];

/// Faults in random order. A node that is away by order is left alone until it is back.
struct Weather {
    deck: Vec<&'static str>,
    away: [Instant; 3],
}

impl Weather {
    fn new() -> Weather {
        Weather { deck: Vec::new(), away: [Instant::now(); 3] }
    }

    /// Waits a little, then orders one to three faults, and may heal and revive.
    fn blow(&mut self, lab: &mut Lab, random: &mut Random) {
        thread::sleep(random.duration(Duration::from_millis(50), Duration::from_millis(1000)));
        for _ in 0..=random.below(3) {
            let node = 1 + random.below(3) as usize;
            if lab.runs(node) && self.away[node - 1] < Instant::now() {
                let fault = self.fault(node, random);
                order(lab, node, &fault);
            }
        }
        thread::sleep(random.duration(Duration::ZERO, Duration::from_millis(1000)));
        for node in 1..=3 {
            reap(lab, node);
            if !lab.runs(node) && random.below(4) > 0 {
                lab.start_node(node);
            } else if lab.runs(node) && random.below(3) == 0 && self.away[node - 1] < Instant::now() {
                order(lab, node, "heal");
            }
        }
    }

    fn fault(&mut self, node: usize, random: &mut Random) -> String {
        if self.deck.is_empty() {
            self.deck.extend(KINDS);
        }
        let kind = self.deck.swap_remove(random.below(self.deck.len() as u64) as usize);
        let mut peers: Vec<String> = (1..=3).filter(|peer| *peer != node).map(|peer| peer.to_string()).collect();
        if random.below(2) == 0 {
            peers.remove(random.below(2) as usize);
        }
        let mut millis = |low, high| low + random.below(high - low);
        let away = |lasts: u64| Instant::now() + Duration::from_millis(lasts + 200);
        match kind {
            "delay" => format!("delay {} {}ms", peers[0], millis(5, 600)),
            "loss" => format!("loss {} {}%", peers[0], millis(5, 100)),
            "pause" | "crash --for" => {
                let lasts = millis(50, 2000);
                self.away[node - 1] = away(lasts);
                format!("{kind} {lasts}ms")
            }
            "timer off" | "timeout" | "crash" => kind.to_string(),
            _ => format!("{kind} {}", peers.join(" ")),
        }
    }
}

/// Orders a fault; false if the node is not there: it may have just crashed, or not be back yet.
fn order(lab: &Lab, node: usize, fault: &str) -> bool {
    let answer = lab.fault(node, fault).unwrap_or_default();
    assert!(answer.is_empty() || answer == "ok fault", "node {node}: {fault}: {answer}");
    !answer.is_empty()
}

/// Collects a node that has exited. Only the fault `crash` may have caused that.
fn reap(lab: &mut Lab, node: usize) {
    if let Some(status) = lab.ended(node) {
        assert_eq!(status.code(), Some(137), "node {node} exited unexpectedly: {:?}", lab.errors(node));
    }
}

/// Revives dead nodes, and waits until all are back and healed.
fn heal(lab: &mut Lab) {
    let deadline = Instant::now() + PATIENCE;
    for node in 1..=3 {
        while !order(lab, node, "heal") {
            reap(lab, node);
            if !lab.runs(node) {
                lab.start_node(node);
            }
            assert!(Instant::now() < deadline, "node {node} does not come back");
            thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Waits a little, then kills a node, two, or all, and revives some dead ones.
fn one_blow(lab: &mut Lab, random: &mut Random) {
    thread::sleep(random.duration(Duration::from_millis(50), Duration::from_millis(1500)));
    (1..=3).for_each(|node| reap(lab, node));
    for _ in 0..[3, 2, 2, 1, 1, 1, 1, 1, 1, 1][random.below(10) as usize] {
        let running = lab.running();
        if !running.is_empty() {
            lab.kill(running[random.below(running.len() as u64) as usize]);
        }
    }
    // Sometimes at once, sometimes after the others have gone on without it.
    thread::sleep(random.duration(Duration::ZERO, Duration::from_millis(1500)));
    revive(lab, |_| random.below(4) > 0);
}
