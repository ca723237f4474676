//! Runs the code blocks of the manual on a [`TestCluster`]. A command that manages containers is imitated with the
//! cluster's processes and directories. All other commands run in bash, with the real client.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use crate::common::{TempDir, TestCluster, binary_path, clean_command, wait_until};
use crate::storage::missing_entry::kill_all;

/// The ways in which the manual runs the client in a container.
const BEFORE_CLIENT: [&str; 5] = [
    "docker exec lab ",
    "docker exec -i lab ",
    "docker compose run --rm tools ",
    "docker compose run --rm -T tools ",
    "docker compose run --rm -T -u 0 -v \"${PWD}:/w:ro\" -w /w tools ",
];

pub struct Shell {
    pub cluster: TestCluster,
    /// If set, each block runs twice.
    pub pastes_twice: bool,
    temp_dir: TempDir,
    /// False after `docker compose down`.
    has_containers: bool,
    is_lab_running: bool,
}

impl Shell {
    pub fn new(cluster: TestCluster) -> Shell {
        let shell = Shell {
            cluster,
            pastes_twice: false,
            temp_dir: TempDir::new(),
            has_containers: true,
            is_lab_running: true,
        };
        fs::create_dir(shell.dir()).unwrap();
        shell
    }

    /// Returns the directory in which the commands run.
    pub fn dir(&self) -> PathBuf {
        self.temp_dir.path().join("Zoë's lab")
    }

    pub fn read_file(&self, name: &str) -> String {
        fs::read_to_string(self.dir().join(name)).unwrap_or_default()
    }

    /// Runs a code block. Returns what its last command has printed to standard output.
    pub fn run(&mut self, block: &str) -> String {
        let stdout = self.run_once(block);
        if self.pastes_twice {
            self.run_once(block);
        }
        stdout
    }

    fn run_once(&mut self, block: &str) -> String {
        let mut stdout = String::new();
        for line in block.lines() {
            match line.strip_prefix("docker ") {
                Some(arguments) if !line.contains(" client ") => self.imitate_docker(arguments),
                _ => stdout = String::from_utf8_lossy(&self.run_in_bash(line).stdout).into_owned(),
            }
        }
        stdout
    }

    /// Runs a script in which `/nodes` and `$DIR` are the directory with the directories of all nodes.
    pub fn run_in_bash(&self, script: &str) -> Output {
        let may_fail = script.contains("> running.txt");
        let needs_lab = script.contains("docker exec ") && !may_fail;
        assert!(self.is_lab_running || !needs_lab, "the container lab is not running: {script}");

        let script = BEFORE_CLIENT.iter().fold(script.to_owned(), |script, prefix| script.replace(prefix, ""));
        let script = script.replace(" /nodes", " \"$DIR\"");
        // A volume always exists, even if its node has not started since it was wiped.
        for node in 1..=self.cluster.size() {
            fs::create_dir_all(self.cluster.data_dir(node)).unwrap();
        }

        let client_function = r#"client() { "$CLIENT" --timeout "$SECONDS_TO_WAIT" "$@"; }"#;

        let mut bash = clean_command("bash");
        bash.arg("-c").arg(format!("{client_function}\n{script}"));
        bash.env("CLIENT", binary_path("client")).env("CLUSTER", self.cluster.peer_list());
        // A user waits 30 s for a cluster that no longer answers. The test need not.
        bash.env("SECONDS_TO_WAIT", if may_fail { "1" } else { "30" });
        bash.env("DIR", self.cluster.data_dir(1).parent().unwrap());
        bash.env("LANG", "C.UTF-8");
        bash.current_dir(self.dir()).stdin(Stdio::null()).output().unwrap()
    }

    /// `command` is the text after `docker`.
    fn imitate_docker(&mut self, command: &str) {
        let needs_containers = command.contains(" start ") || command.starts_with("container ");
        assert!(self.has_containers || !needs_containers, "there are no containers for `docker {command}`");
        self.has_containers |= command.starts_with("compose up ");

        match Vec::from_iter(command.split(' '))[..] {
            ["compose", "up", "--no-start", "--no-recreate"] => {}
            ["compose", "up", "-d", "--scale", "client=0"] => {
                let is_new_start = self.cluster.running_nodes().is_empty();
                self.is_lab_running = true;
                for node in 1..=self.cluster.size() {
                    self.start_node(node);
                }
                if is_new_start {
                    self.cluster.start_first_election();
                }
            }
            ["compose" | "container", "start", ref containers @ ..] => self.start_containers(containers),
            ["compose", "stop"] => self.stop_all_containers(),
            ["compose" | "container", "stop", container] => self.cluster.kill(node_number(container)),
            ["compose", "down"] => {
                self.stop_all_containers();
                self.has_containers = false;
            }
            _ => panic!("this test cannot imitate `docker {command}`"),
        }
    }

    fn start_containers(&mut self, containers: &[&str]) {
        for container in containers {
            match *container {
                // `web` depends on `lab`.
                "lab" | "web" => self.is_lab_running = true,
                _ => self.start_node(node_number(container)),
            }
        }
    }

    fn stop_all_containers(&mut self) {
        kill_all(&mut self.cluster);
        self.is_lab_running = false;
    }

    /// Starts the node unless it is running. Waits until it answers, or has exited because its data is corrupt.
    pub fn start_node(&mut self, node: usize) {
        self.cluster.take_exit_status(node);
        if !self.cluster.is_running(node) {
            self.cluster.start_node(node);
        }

        let has_started_or_exited =
            || self.cluster.status(node).is_some() || self.cluster.take_exit_status(node).is_some();
        wait_until(&format!("node_{node} answers or exits"), has_started_or_exited, |is_done| *is_done);
    }

    /// Calls `read` with the shell's directory and those of the nodes. No node changes a file meanwhile.
    pub fn while_nodes_are_paused<T>(&mut self, read: impl FnOnce(&[&Path]) -> T) -> T {
        for node in 1..=self.cluster.size() {
            self.cluster.take_exit_status(node);
        }
        let nodes = self.cluster.running_nodes();
        for node in &nodes {
            self.cluster.pause(*node);
        }

        let result = read(&[&self.dir(), self.cluster.data_dir(1).parent().unwrap()]);

        if !nodes.is_empty() {
            self.cluster.resume_all(&nodes);
        }
        result
    }
}

fn node_number(container: &str) -> usize {
    let number = container.strip_prefix("node_").and_then(|number| number.parse().ok());
    number.unwrap_or_else(|| panic!("{container} is not a node"))
}
