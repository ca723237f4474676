//! Runs a cluster, damages its data as a [`Plan`] says, and starts it again.

use std::fs;
use std::path::{Path, PathBuf};

use raft_lab::text::random::Random;

use super::plan::{Damage, Plan, from_one_to, pick};
use super::shell::Shell;
use super::writes::{Origin, Writes};
use crate::common::{TempDir, TestCluster, copy_dir};
use crate::storage::missing_entry::kill_all;

/// Overwrites data. It is not valid in UTF-8, so some tools refuse to match a line that has it.
const GARBAGE: u8 = 0xff;

/// What the user has after the accident.
pub struct Accident {
    /// A shell with the damaged cluster.
    pub shell: Shell,
    pub writes: Writes,
    /// The names of the nodes' old directories in the shell's directory.
    pub old_directories: Vec<String>,
}

impl Accident {
    pub fn cause(plan: &Plan) -> Accident {
        let mut rng = Random::from_seed(plan.seed);
        let mut writes = Writes::new(rng.next_u64());
        let copies = Copies(TempDir::new());

        if plan.damages.values().any(|damage| *damage == Damage::OtherCluster) {
            let mut other_cluster = start_cluster(plan);
            writes.send(&other_cluster, from_one_to(6, &mut rng), Origin::OtherCluster);
            copies.take_from_stopped_nodes(&mut other_cluster, Damage::OtherCluster);
        }

        let mut shell = Shell::new(start_cluster(plan));
        run_until_damage(&mut shell.cluster, plan, &mut writes, &copies, &mut rng);

        let mut old_directories = Vec::new();
        for (&node, &damage) in &plan.damages {
            let dir = shell.cluster.data_dir(node);
            if damage == Damage::MovedAway {
                let name = format!("moved_{node}");
                copy_dir(&dir, &shell.dir().join(&name));
                old_directories.push(name);
            }
            damage_directory(&dir, damage, &copies.path(damage, node), &mut rng);
        }

        run_after_damage(&mut shell, plan, &mut writes, &mut rng);
        Accident { shell, writes, old_directories }
    }
}

fn start_cluster(plan: &Plan) -> TestCluster {
    let snapshot_log_bytes = if plan.takes_snapshots { "1024" } else { "4194304" };
    let cluster = TestCluster::start_with(plan.size, &[("SNAPSHOT_LOG_BYTES", snapshot_log_bytes)]);

    cluster.wait_for_leader();
    cluster.wait_for_equal_logs();
    cluster.wait_until_all_nodes_trusted();
    cluster
}

/// Writes to the cluster, takes the copies on the way, and kills all nodes.
fn run_until_damage(cluster: &mut TestCluster, plan: &Plan, writes: &mut Writes, copies: &Copies, rng: &mut Random) {
    writes.send(cluster, from_one_to(6, rng), Origin::BeforeDamage);
    copies.take_from_stopped_nodes(cluster, Damage::OlderCopy);
    for node in 1..=plan.size {
        cluster.start_node(node);
    }
    cluster.start_first_election();

    if plan.has_retry {
        writes.send_with_retry(cluster);
    }

    for node in 1..=plan.size {
        let mut prefixes = [["committed"].as_slice(), &["format", "snapshot", "wal"]];
        if rng.one_in(2) {
            prefixes.reverse();
        }
        for prefixes in prefixes {
            copy_files_of_running_node(
                &cluster.data_dir(node),
                prefixes,
                &copies.path(Damage::CopyOfRunningNode, node),
            );
            writes.send(cluster, 1, Origin::BeforeDamage);
        }
    }

    if let Some(node) = plan.node_behind {
        cluster.kill(node);
    }
    writes.send(cluster, from_one_to(4, rng), Origin::BeforeDamage);

    // A majority has the last write, but only the plan may decide which node lacks it.
    cluster.wait_for_equal_logs();
    kill_all(cluster);
}

fn run_after_damage(shell: &mut Shell, plan: &Plan, writes: &mut Writes, rng: &mut Random) {
    for node in 1..=plan.size {
        if !plan.late_nodes.contains(&node) {
            shell.start_node(node);
        }
    }

    if plan.writes_after_damage {
        writes.send(&shell.cluster, from_one_to(6, rng), Origin::AfterDamage);
    }

    for node in &plan.late_nodes {
        shell.start_node(*node);
    }
    if plan.runs_compose_down {
        shell.run("docker compose down");
    }
}

/// Holds the copies that can replace a node's directory: one for each node and kind of damage.
struct Copies(TempDir);

impl Copies {
    fn path(&self, damage: Damage, node: usize) -> PathBuf {
        self.0.path().join(format!("{damage:?}_{node}"))
    }

    fn take_from_stopped_nodes(&self, cluster: &mut TestCluster, damage: Damage) {
        cluster.wait_for_equal_logs();
        kill_all(cluster);

        for node in 1..=cluster.size() {
            copy_dir(&cluster.data_dir(node), &self.path(damage, node));
        }
    }
}

fn copy_files_of_running_node(from: &Path, prefixes: &[&str], to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in files_with_prefixes(from, prefixes) {
        // The node may have removed the file since it was listed.
        if let Ok(bytes) = fs::read(&file) {
            fs::write(to.join(file.file_name().unwrap()), bytes).unwrap();
        }
    }
}

/// `copy` is needed only for the kinds of damage that replace the directory.
fn damage_directory(dir: &Path, damage: Damage, copy: &Path, rng: &mut Random) {
    let log_files = files_with_prefixes(dir, &["wal."]);
    match damage {
        Damage::Wiped | Damage::MovedAway => fs::remove_dir_all(dir).unwrap(),
        Damage::OlderCopy | Damage::CopyOfRunningNode | Damage::OtherCluster => {
            fs::remove_dir_all(dir).unwrap();
            copy_dir(copy, dir);
        }
        Damage::Corrupt => {
            let file = pick(&files_with_prefixes(dir, &["snapshot.", "wal."]), rng);
            edit_file(&file, |bytes| overwrite_four_bytes(bytes, rng));
        }
        Damage::CorruptChecksums => {
            for file in log_files {
                edit_file(&file, |bytes| overwrite_start_of_each_line(bytes));
            }
        }
        Damage::Truncated => {
            let newest_file = log_files.last().unwrap();
            edit_file(newest_file, |bytes| bytes.truncate(random_offset(bytes, rng)));
        }
    }
}

/// Returns the files in the order of their numbers, as in `wal.9`, `wal.10`.
fn files_with_prefixes(dir: &Path, prefixes: &[&str]) -> Vec<PathBuf> {
    let mut names = Vec::new();
    for file in fs::read_dir(dir).unwrap() {
        let name = file.unwrap().file_name().into_string().unwrap();
        if prefixes.iter().any(|prefix| name.starts_with(prefix)) {
            names.push(name);
        }
    }

    names.sort_by_key(|name| (name.len(), name.clone()));
    Vec::from_iter(names.iter().map(|name| dir.join(name)))
}

/// `edit` gets the file without the zero bytes that the node has reserved at its end.
fn edit_file(file: &Path, edit: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).unwrap();
    bytes.retain(|byte| *byte != 0);

    edit(&mut bytes);
    fs::write(file, bytes).unwrap();
}

fn random_offset(bytes: &[u8], rng: &mut Random) -> usize {
    bytes.len() * rng.below(1000) as usize / 1000
}

fn overwrite_four_bytes(bytes: &mut [u8], rng: &mut Random) {
    let start = random_offset(bytes, rng);
    let end = bytes.len().min(start + 4);
    bytes[start..end].fill(GARBAGE);
}

fn overwrite_start_of_each_line(bytes: &mut [u8]) {
    for line in bytes.split_mut(|byte| *byte == b'\n') {
        if let Some(first_byte) = line.first_mut() {
            *first_byte = GARBAGE;
        }
    }
}
