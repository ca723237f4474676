//! Starts the cluster with Docker Compose, and runs commands against it. Besides the nodes, Compose starts these
//! containers:
//!
//! - `client` runs a demo that appends sample strings, and then exits.
//! - `lab` keeps running, so that client commands can be executed in it.
//! - `web` serves the HTTP API. With five nodes, `web_five` serves it for nodes 4 and 5.

use std::env;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::{Mutex, MutexGuard, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

/// The Compose project name, which separates the tests' volumes from those of a developer's own cluster.
pub const PROJECT: &str = "raft-lab-test";
/// The file that Compose reads instead of `.env`, relative to the project root.
const ENV_FILE: &str = "tests/docker/empty.env";
pub const THREE_NODES: [&str; 3] = ["node_1", "node_2", "node_3"];
pub const FIVE_NODES: [&str; 5] = ["node_1", "node_2", "node_3", "node_4", "node_5"];
/// The host port of node 1's HTTP API. The other nodes use the following ports. The tests in `tests/nodes` may run at
/// the same time, but use only lower ports.
pub const HTTP_BASE_PORT: u16 = 31_080;
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

static CLUSTER_LOCK: Mutex<()> = Mutex::new(());

/// A fresh Compose cluster. Dropping it removes the containers and their volumes.
pub struct ComposeCluster {
    _guard: MutexGuard<'static, ()>,
}

/// One node's row in `client status --json`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    pub node: String,
    pub role: String,
    pub term: String,
    pub last_applied: String,
}

pub fn capture_output(command: &mut Command) -> Output {
    command.output().unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"))
}

/// Returns a command that inherits none of the variables that docker-compose.yml reads, as in `${MARKS:-off}`.
fn command_without_settings(program: &str) -> Command {
    let mut command = Command::new(program);
    for reference in include_str!("../../docker-compose.yml").split("${").skip(1) {
        let (name, _) = reference.split_once([':', '}']).expect("a variable ends with a brace");
        command.env_remove(name);
    }
    command
}

/// Runs a shell command in `dir`, which is absolute or relative to the project root. `$PROJECT_ROOT` is that root.
pub fn run_in_shell(command: &str, dir: &str) -> Output {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    capture_output(
        command_without_settings("sh").args(["-c", command]).env("PROJECT_ROOT", root).current_dir(root.join(dir)),
    )
}

/// Runs a command that must succeed, and returns its standard output.
pub fn run_ok(command: &mut Command) -> String {
    let output = capture_output(command);
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{command:?}\n{text}\n{}", String::from_utf8_lossy(&output.stderr));
    text
}

pub fn docker(arguments: &[&str]) -> String {
    run_ok(Command::new("docker").args(arguments))
}

/// Returns a Compose command for three nodes with short timers.
pub fn compose(arguments: &[&str]) -> Command {
    compose_with_size(3, arguments)
}

/// Returns a Compose command for `size` nodes with short timers.
pub fn compose_with_size(size: usize, arguments: &[&str]) -> Command {
    let mut command = compose_with_default_timers(size, arguments);
    command.env("ELECTION_TIMEOUT_MS", "1500-3000").env("HEARTBEAT_INTERVAL_MS", "500");
    command
}

/// Returns the command line that runs Compose. `COMPOSE` overrides it.
pub fn compose_program() -> String {
    env::var("COMPOSE").unwrap_or_else(|_| "docker compose".to_owned())
}

/// Returns a Compose command with the default timers.
pub fn compose_with_default_timers(size: usize, arguments: &[&str]) -> Command {
    let compose_words = compose_program();
    let mut compose_words = compose_words.split(' ');
    let mut command = command_without_settings(compose_words.next().unwrap_or_default());
    command.args(compose_words);
    command.current_dir(env!("CARGO_MANIFEST_DIR")).args(["-p", PROJECT]);
    command.arg("--env-file").arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(ENV_FILE));
    if size > 3 {
        command.args(["--profile", "five"]);
    }
    command.args(arguments).env("CLUSTER_SIZE", size.to_string());
    command.env("HTTP_PORTS", format!("{HTTP_BASE_PORT}-{}", HTTP_BASE_PORT + 2));
    command.env("HTTP_PORTS_FIVE", format!("{}-{}", HTTP_BASE_PORT + 3, HTTP_BASE_PORT + 4));
    command
}

/// Runs a shell command of the manual in `dir`. Its Compose commands act on the test cluster.
pub fn run_manual_command(command: &str, dir: &str) -> String {
    let files = format!(r#"-f "$PROJECT_ROOT/docker-compose.yml" --env-file "$PROJECT_ROOT/{ENV_FILE}""#);
    let compose = format!("{} -p {PROJECT} {files} ", compose_program());
    let output = run_in_shell(&command.replace("docker compose ", &compose), dir);
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// How a command of the manual may start, unless it is one of Compose. Each reaches only the current directory, or a
/// container that belongs to the test cluster, as [`ComposeCluster::start`] has checked.
const CONFINED_COMMANDS: [&str; 4] =
    ["docker container start node_", "docker container stop node_", "docker exec lab ", "docker exec -i lab "];

/// Runs each line of a code block of the manual in `dir`, with the test cluster's timers and ports. Each must succeed.
/// Returns the output of the last line. A block may delete volumes, so this accepts only commands that cannot reach
/// those of another project.
pub fn run_manual_block(block: &str, dir: &Path) -> String {
    let mut output = String::new();
    for line in block.lines() {
        let has_only_compose = line.matches("docker ").count() == 1 && line.contains("docker compose ");
        let is_compose = has_only_compose && !line.contains("docker compose -");
        assert!(is_compose || is_confined(line), "cannot confine this command to the project {PROJECT}: {line}");

        // The shell gets the words of the test's Compose command as its arguments.
        let compose = compose(&["-f", concat!(env!("CARGO_MANIFEST_DIR"), "/docker-compose.yml")]);
        let mut command = command_without_settings("sh");
        command.args(["-c", &line.replace("docker compose ", r#""$@" "#), "sh"]);
        command.arg(compose.get_program()).args(compose.get_args());
        command.envs(compose.get_envs().filter_map(|(name, value)| Some((name, value?))));
        output = run_ok(command.current_dir(dir));
    }
    output
}

fn is_confined(line: &str) -> bool {
    let command = line.trim_start_matches("(set -C; ");
    let mut rests = CONFINED_COMMANDS.iter().filter_map(|start| command.strip_prefix(start));
    rests.any(|rest| !rest.contains([';', '&', '|', '`', '$']))
}

pub fn is_compose_1() -> bool {
    run_ok(&mut compose(&["version", "--short"])).starts_with("1.")
}

/// Builds the image once. It disables BuildKit to reuse the layers that `.ci/run` has cached with the classic builder.
pub fn build_image() {
    static BUILT: OnceLock<()> = OnceLock::new();
    BUILT.get_or_init(|| _ = run_ok(compose(&["build"]).env("DOCKER_BUILDKIT", "0")));
}

/// Calls `poll` until it returns a value. After `WAIT_TIMEOUT`, panics with a message that includes the cluster's log
/// output.
pub fn wait_for<T>(description: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let started_at = Instant::now();
    loop {
        if let Some(value) = poll() {
            return value;
        }
        if started_at.elapsed() > WAIT_TIMEOUT {
            let logs = capture_output(&mut compose(&["logs", "--no-color", "--tail=60"]));
            panic!(
                "timed out after {WAIT_TIMEOUT:?} waiting until {description}\n{}",
                String::from_utf8_lossy(&logs.stdout)
            );
        }
        // Poll slowly, because most callers run an expensive Docker command each time.
        thread::sleep(Duration::from_millis(500));
    }
}

impl ComposeCluster {
    /// Waits until no other test uses the containers, and then starts them with `up_command`.
    pub fn start(mut up_command: Command) -> ComposeCluster {
        let guard = CLUSTER_LOCK.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        // Container names are fixed, so fail early if another Compose project is using one of them.
        let format = "{{.Names}} {{.Label \"com.docker.compose.project\"}}";
        for line in docker(&["ps", "-a", "--format", format]).lines() {
            let (name, owner) = line.split_once(' ').unwrap_or((line, ""));
            assert!(
                owner == PROJECT
                    || !FIVE_NODES.contains(&name) && !["client", "lab", "web", "web_five"].contains(&name),
                "container {name} belongs to another project: remove that cluster first (docker compose down)"
            );
        }
        run_ok(&mut compose_with_size(5, &["down", "-v"]));
        build_image();
        let cluster = ComposeCluster { _guard: guard };
        run_ok(&mut up_command);
        cluster
    }

    /// Runs the client in the container named `lab`, and returns its standard output.
    pub fn run_client(&self, arguments: &[&str]) -> String {
        docker(&[&["exec", "lab", "client"], arguments].concat())
    }

    /// Waits until the demo in the `client` container has exited, and returns its exit code.
    pub fn wait_for_demo_exit(&self) -> String {
        wait_for("the demo exits", || {
            let state = docker(&["inspect", "-f", "{{.State.Status}} {{.State.ExitCode}}", "client"]);
            state.trim().strip_prefix("exited ").map(str::to_string)
        })
    }

    /// Waits until the server in `container` is listening, and returns the URLs that it then prints. Compose starts it
    /// last, on a busy machine even after the demo has exited.
    pub fn wait_for_web_server(&self, container: &str) -> String {
        wait_for(&format!("{container} prints its URLs"), || {
            let output = docker(&["logs", container]);
            output.contains(" at http://").then_some(output)
        })
    }

    /// Runs `client status` in the container `node`, and returns the status of each node that responds.
    pub fn node_statuses(&self, node: &str) -> Vec<NodeStatus> {
        let reply =
            capture_output(Command::new("docker").args(["exec", node, "client", "--timeout", "3", "status", "--json"]));
        let text = String::from_utf8_lossy(&reply.stdout).into_owned();
        let rows = text.split('{').filter(|row| row.contains("\"up\":true"));
        let parse_field = |row: &str, name: &str| {
            let (_, rest) = row.split_once(&format!("\"{name}\":")).unwrap_or_else(|| panic!("no {name} in {text}"));
            rest.split([',', '}']).next().unwrap_or_default().trim_matches('"').to_string()
        };
        rows.map(|row| NodeStatus {
            node: parse_field(row, "node"),
            role: parse_field(row, "role"),
            term: parse_field(row, "term"),
            last_applied: parse_field(row, "last_applied"),
        })
        .collect()
    }

    /// Waits until one of `nodes` is the leader, the others are followers, and all have the same term and applied
    /// index. Returns the leader's status.
    pub fn wait_until_settled(&self, nodes: &[&str]) -> NodeStatus {
        wait_for(&format!("{nodes:?} have a leader and the same applied index"), || {
            let rows = self.node_statuses(nodes[0]);
            let leader = rows.iter().find(|row| row.role == "leader")?;
            let is_settled = rows.iter().all(|row| {
                (row.node == leader.node || row.role == "follower")
                    && row.term == leader.term
                    && row.last_applied == leader.last_applied
            });
            (is_settled && rows.len() == nodes.len()).then(|| leader.clone())
        })
    }

    /// Returns the output of `client log` for the node's local copy of the replicated log.
    pub fn replicated_log(&self, node: &str) -> String {
        docker(&["exec", node, "client", "log", "--node", &node["node_".len()..]])
    }

    /// Waits until `nodes` have settled. Asserts that their logs are equal, and contain each of `texts` exactly once.
    pub fn assert_replicated(&self, nodes: &[&str], texts: &[&str]) {
        self.wait_until_settled(nodes);
        let first_log = self.replicated_log(nodes[0]);
        for node in nodes {
            assert_eq!(self.replicated_log(node), first_log, "{node} and {} differ", nodes[0]);
        }
        for text in texts {
            assert_eq!(
                first_log.matches(&format!("{text:?}")).count(),
                1,
                "{text} must appear exactly once in\n{first_log}"
            );
        }
    }

    /// Stops a node's container, and asserts that the node exited on SIGTERM (code 143). If the node ignored SIGTERM,
    /// Docker would kill it after 10 s (code 137).
    pub fn stop_node(&self, node: &str) {
        docker(&["container", "stop", node]);
        assert_eq!(docker(&["inspect", "-f", "{{.State.ExitCode}}", node]).trim(), "143", "{node} ignored SIGTERM");
    }
}

impl Drop for ComposeCluster {
    fn drop(&mut self) {
        if thread::panicking() {
            let logs = capture_output(&mut compose(&["logs", "--no-color", "--tail=40"]));
            eprintln!("{}", String::from_utf8_lossy(&logs.stdout));
        }
        let _ = compose_with_size(5, &["down", "-v"]).output();
    }
}
