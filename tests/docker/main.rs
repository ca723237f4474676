//! End-to-end tests of the project's Docker images. They cover the Compose cluster and `client exam`, the autograder
//! for students' Python nodes. `.ci/run` runs them with `cargo test --test docker -- --ignored`.
//!
//! `cluster.rs` starts the cluster. `readme.rs` runs the commands of README.md, and `data.rs` those of
//! client/docs/backup.md and client/docs/data.md. `image.rs` checks the build, and `env_file.rs` the file `.env`. Set
//! `COMPOSE=docker-compose` to use Compose 1. Do not run the browser tests at the same time;
//! `tests/nodes/page/mod.rs` says why.
//!
//! Besides the nodes, Compose starts three containers. `client` runs a demo and exits, `web` serves HTTP, and `lab`
//! stays up so that client commands can be executed in it.
//!
//! The container names are fixed, so only one cluster can run at a time. Each cluster test starts a fresh cluster and
//! runs several checks on it in sequence. Timeouts are generous, so only a broken cluster should exceed them.

mod cluster;
mod data;
mod env_file;
mod image;
#[path = "../test_util/manual.rs"]
mod manual;
#[path = "../test_util/manual_page.rs"]
mod manual_page;
mod readme;

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use cluster::{ComposeCluster, FIVE_NODES, HTTP_BASE_PORT, THREE_NODES, WAIT_TIMEOUT};
use cluster::{
    build_image, capture_output, compose, compose_with_default_timers, compose_with_size, docker, run_in_shell,
    run_manual_command, run_ok, wait_for,
};

fn other_nodes(node: &str) -> Vec<&'static str> {
    THREE_NODES.into_iter().filter(|other| *other != node).collect()
}

/// Starts a cluster with short timers, and runs the checks on it in order.
fn run_on_fresh_cluster(nodes: &'static [&'static str], checks: &[fn(&ComposeCluster)]) {
    let cluster = ComposeCluster::start(compose_with_size(nodes.len(), &["up", "-d"]));
    assert_eq!(cluster.wait_for_demo_exit(), "0");
    for check in checks {
        cluster.wait_until_settled(nodes);
        check(&cluster);
    }
}

/// Checks the scenarios that the university assignment shows: normal operation (the "typical run"), a dead leader
/// and a dead follower. This is the only test with the default timers. `.ci/run` runs it with Compose 1 and Compose 2.
#[test]
#[ignore = "needs Docker"]
fn required_scenarios_pass_with_default_timers() {
    let mut up_command = readme::compose(readme::command("up --build"));
    up_command.arg("-d");
    let cluster = ComposeCluster::start(up_command);
    assert_eq!(cluster.wait_for_demo_exit(), "0");
    check_typical_run(&cluster);
    for container in ["node_1", "lab", "web"] {
        let logging = docker(&["inspect", "-f", "{{.HostConfig.LogConfig}}", container]);
        assert_eq!(logging, "{json-file map[max-file:4 max-size:50m]}\n", "{container}");
    }
    // Attach `docker compose up` to the running cluster, and capture its output until the cluster is removed.
    let output_path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("up.txt");
    let mut attached_up = compose_with_default_timers(3, &["up", "--no-color"]);
    let mut attached_up = attached_up.stdout(fs::File::create(&output_path).unwrap()).spawn().unwrap();
    let count_lines = |parts: &[&str]| {
        let text = fs::read_to_string(&output_path).unwrap_or_default();
        text.lines().filter(|line| parts.iter().all(|part| line.contains(part))).count()
    };
    wait_for("`compose up` reports that the demo has exited", || {
        (count_lines(&["client", "exited"]) > 0).then_some(())
    });
    for check in [check_dead_leader, check_dead_leader, check_dead_follower] {
        check(&cluster);
        let leader = cluster.wait_until_settled(&THREE_NODES);
        let heartbeat = format!("received from leader {}", leader.node);
        for node in other_nodes(&leader.node) {
            let heartbeat_parts = [&*format!(" {node} t{} ", leader.term), &heartbeat];
            let old_count = count_lines(&heartbeat_parts);
            wait_for(&format!("`compose up` shows a new heartbeat at {node}"), || {
                (count_lines(&heartbeat_parts) > old_count).then_some(())
            });
        }
    }
    // Each of the three checks restarted a node. Compose 1 is exempt, because it may reattach after the START line.
    let is_compose_1 = cluster::is_compose_1();
    assert!(is_compose_1 || count_lines(&[" START ", "log through"]) >= 3, "`compose up` must show each restart");
    // Compose 2 does not show the output of a restarted node, so the `lab` container relays that output instead.
    assert_eq!(
        count_lines(&["lab ", " HEARTBEAT "]) == 0,
        is_compose_1,
        "the `lab` container must relay log lines with Compose 2, but not with Compose 1"
    );
    assert_eq!(count_lines(&["#"]) + count_lines(&["sum="]) + count_lines(&[", disk "]), 0, "the screen has details");
    // `client cluster` would read MARKS, although its output may be saved.
    assert!(!docker(&["exec", "lab", "env"]).contains("MARKS="));
    readme::check_and_save(&["typical run", "dead leader", "dead follower"]);
    assert_eq!(count_lines(&["PRE-CAND"]), 0, "the default roles are follower, candidate and leader");
    // Stop all nodes, and kill the relay process in the `lab` container. The container must still accept commands.
    docker(&[&["container", "stop"], &THREE_NODES[..]].concat());
    let kill_client_script =
        "for p in /proc/[0-9]*; do if [ $(cat $p/comm) = client ]; then kill ${p#/proc/}; fi; done; sleep 1";
    docker(&["exec", "lab", "bash", "-c", kill_client_script]);
    cluster.run_client(&["--version"]);
    drop(cluster);
    attached_up.wait().unwrap();
    assert_eq!(count_lines(&["Election Safety"]), 0, "the report of `client verify` must not appear in `compose up`");
}

#[test]
#[ignore = "needs Docker"]
fn three_node_cluster_works() {
    run_on_fresh_cluster(
        &THREE_NODES,
        &[
            image_is_set_up_correctly,
            nodes_respond_after_compose_up_wait,
            ctrl_c_stops_single_container_cluster,
            cluster_recovers_when_node_addresses_change,
            http_api_works_and_is_published_on_localhost_only,
            data::lost_disk_is_readmitted,
            port_conflict_affects_only_web_service,
            log_and_output_survive_compose_down,
            data::restore_returns_to_the_backup,
            readme_scenarios_pass,
            readme::walk_through_works_with_pre_vote,
        ],
    );
}

#[test]
#[ignore = "needs Docker"]
fn five_node_cluster_works() {
    run_on_fresh_cluster(
        &FIVE_NODES,
        &[
            fresh_five_node_cluster_is_usable,
            http_write_succeeds_only_in_majority_partition,
            cluster_tolerates_two_stopped_nodes,
        ],
    );
}

/// `.ci/run` leaves this test to `--full`. The tests of tests/nodes run the same steps without Docker.
#[test]
#[ignore = "needs Docker"]
fn cluster_can_be_rebuilt_after_compose_down() {
    run_on_fresh_cluster(&THREE_NODES, &[data::rebuild_keeps_strings_and_keys, data::directories_can_be_put_back]);
}

/// Grades two submissions with the commands from client/docs/teachers.md. Only the checks named `votes` are run.
#[test]
#[ignore = "needs Docker"]
fn exam_grades_all_submissions_in_directory() {
    let node_source = |vote: &str| {
        format!(
            "from xmlrpc.server import SimpleXMLRPCServer
votes = {{}}
server = SimpleXMLRPCServer(('0.0.0.0', 1234))
server.register_function(lambda: False, 'is_leader')
server.register_function(lambda term, candidate: {vote}, 'request_vote')
server.serve_forever()
"
        )
    };
    let work_dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("exam of a folder");
    let dir = work_dir.join("handed-in");
    // An annotation may name an undefined class only since Python 3.14. A lambda needs the start method `fork`.
    let prelude =
        "def run(node: Node): pass\nimport multiprocessing\nmultiprocessing.Process(target=lambda: 0).start()\n";
    let correct_source = prelude.to_string() + &node_source("votes.setdefault(term, candidate) == candidate");
    // The broken node also tries to empty its classmate's file, by way of each mount.
    let vandalism = "import glob
for path in glob.glob('/files/good.py') + glob.glob('/out/**/good.py', recursive=True):
    try: open(path, 'a').truncate(0)
    except OSError: pass
";
    let broken_source = vandalism.to_string() + &node_source("True");
    let write = |name: &str, code: String| fs::write(dir.join(name), code);
    let write_result = fs::create_dir_all(&dir).and_then(|()| write("good.py", correct_source));
    let write_result = write_result.and_then(|()| write("broken.py", broken_source));
    write_result.unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
    fs::create_dir_all(work_dir.join("results")).unwrap();

    let docs = ["client/docs/exam.md", "client/docs/teachers.md"].map(manual::read);
    let [exam_commands, teacher_commands] = docs.each_ref().map(|doc| {
        doc.lines().filter(|line| line.starts_with("docker ") && line.contains(" raft-lab-exam ")).collect::<Vec<_>>()
    });
    let ([build_command, student_command, ..], [linux_command]) = (&exam_commands[..], &teacher_commands[..]) else {
        panic!("{exam_commands:?} {teacher_commands:?}")
    };
    build_image();
    let build_output = run_in_shell(build_command, "");
    assert!(build_output.status.success(), "{build_output:?}");
    let student_command = student_command.replace("node_JaneDoe.py", "--only votes good.py");
    let student_output = run_in_shell(&student_command, &dir.display().to_string());
    assert!(String::from_utf8_lossy(&student_output.stdout).contains("good.py: 1 passed;"), "{student_output:?}");
    let exam_output =
        run_in_shell(&linux_command.replace("--csv", "--only votes --csv"), &work_dir.display().to_string());
    assert_ne!(fs::read_to_string(dir.join("good.py")).unwrap(), "", "broken.py has emptied good.py: {linux_command}");
    let grades = fs::read_to_string(work_dir.join("results/grades.csv")).unwrap_or_default();
    let has_row = |row: &str| grades.lines().any(|line| line.contains(row));
    assert!(
        grades.lines().count() == 3
            && has_row("broken.py,FAIL,")
            && has_row("good.py,ok,")
            && exam_output.status.code() == Some(1),
        "{linux_command}\n{grades}\n{exam_output:?}"
    );
    let report = String::from_utf8_lossy(&exam_output.stdout);
    assert!(report.contains("2 of 2 checks: votes done"), "with -t, the exam must show its progress: {report}");
    assert!(!report.contains("without a sandbox"), "the container is a sandbox: {report}");
    // The report suggests a command that reproduces the failure. It must match the command in client/docs/exam.md.
    let hint = report.split_once("See it: ").and_then(|(_, rest)| rest.split_once(" broken.py story.lab.3.."));
    let (command, _) = hint.unwrap_or_else(|| panic!("{report}"));
    assert!(docs[0].contains(&format!("{command} node_JaneDoe.py\n")), "{command}");
    // The image must also support `client play FILE.py`. That command drives a student's node with a story.
    let story =
        "lab 3\\nvote 1 5 2\\nvote 1 5 3\\nsee 1: request_vote(5, 2) = True\\nnever 1: request_vote(5, 3) = True\\n";
    let play_args = "-v \"${PWD}/handed-in:/files:ro\" --entrypoint client raft-lab-exam play";
    let play_output = run_in_shell(
        &format!("printf '{story}' | docker run --rm -i --init --network none {play_args} good.py -"),
        &work_dir.display().to_string(),
    );
    assert!(
        play_output.status.success() && String::from_utf8_lossy(&play_output.stdout).contains("node_1 starts"),
        "{play_output:?}"
    );
}

/// In a container, the error for a missing file suggests flags that mount the user's directory.
#[test]
#[ignore = "needs Docker"]
fn missing_file_error_suggests_working_mount_flags() {
    build_image();
    for (arguments, expected) in
        [("verify wrong/two-votes.log", ".log: FAIL: "), ("play --check stories/links.txt", " no link")]
    {
        let run = |flags: &str| run_in_shell(&format!("docker run --rm {flags} raft-lab client {arguments}"), "client");
        let without_mount = run("");
        let stderr = String::from_utf8_lossy(&without_mount.stderr);
        let flags = stderr.split_once("This is a container").and_then(|(_, help)| help.split_once(" run --rm "));
        let flags = flags.and_then(|(_, flags)| flags.split_once(" client ")).unwrap_or_else(|| panic!("{stderr}")).0;
        let with_mount = run(flags.trim_end_matches(" raft-lab"));
        assert!(String::from_utf8_lossy(&with_mount.stdout).contains(expected), "{flags}: {with_mount:?}");
    }
}

/// Checks Ctrl-C for `client cluster`, which runs all nodes in one container. The client is PID 1 there, so the kernel
/// discards SIGINT unless the client handles it.
fn ctrl_c_stops_single_container_cluster(_: &ComposeCluster) {
    let command = "docker run --rm -it --name raft-lab-test-cluster raft-lab client cluster";
    // `script` provides the terminal that `docker run -it` needs.
    let mut terminal = Command::new("script");
    terminal.args(["-qec", command, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut terminal = terminal.spawn().unwrap_or_else(|error| panic!("{terminal:?}: {error}"));
    let (input, output) = (terminal.stdin.take(), terminal.stdout.take());
    let has_started = output.is_some_and(|output| {
        BufReader::new(output).lines().map_while(Result::ok).any(|line| line.contains("Ctrl-C stops the cluster"))
    });
    let ctrl_c_result = input.map(|mut input| input.write_all(b"\x03").map(|()| input));
    let has_stopped = (0..100).any(|_| {
        thread::sleep(Duration::from_millis(200));
        docker(&["ps", "-q", "--filter", "name=raft-lab-test-cluster"]).is_empty()
    });
    if !has_stopped {
        docker(&["rm", "-f", "raft-lab-test-cluster"]);
    }
    let _ = terminal.wait();
    assert!(
        has_started && matches!(ctrl_c_result, Some(Ok(_))) && has_stopped,
        "started: {has_started}, Ctrl-C: {ctrl_c_result:?}, stopped: {has_stopped}"
    );
}

fn check_typical_run(cluster: &ComposeCluster) {
    let demo_output = docker(&["logs", "client"]);
    assert!(demo_output.contains("is the leader of term") && demo_output.contains("\"SET 5\""), "{demo_output}");
    let first_reply = demo_output.lines().find(|line| line.starts_with("ok ")).unwrap_or_default();
    assert!(first_reply.starts_with("ok 2@"), "{demo_output}");
    let leader = cluster.wait_until_settled(&THREE_NODES);
    let leader_text = format!("The leader is {}.\n", leader.node);
    assert!(
        demo_output.contains(&leader_text) && demo_output.ends_with(&format!("container stop {}`.\n", leader.node)),
        "{demo_output}"
    );
    // The demo names the page only if `web` is listening, and it may have ended before that. So run it again.
    cluster.wait_for_web_server("web");
    let closing_text = format!("{leader_text}The web page: http://localhost:{HTTP_BASE_PORT}/\n");
    let second_output = docker(&["container", "start", "--attach", "client"]);
    assert!(second_output.contains(&closing_text), "{second_output}");
    assert!(
        capture_output(Command::new("docker").args(["logs", "client"])).stderr.is_empty(),
        "the demo printed to stderr"
    );
    let logs = run_ok(&mut compose(&["logs", "--no-color"]));
    for topic in ["START", "STATE", "VOTE", "HEARTBEAT", "APPEND", "REPLICATED", "COMMIT"] {
        assert!(logs.lines().any(|line| line.split_whitespace().any(|word| word == topic)), "no {topic} in\n{logs}");
    }
    assert!(logs.contains("election timeout 6-10 s, heartbeat every 2 s"), "{logs}");
    assert_frequent_lines_fit_a_terminal(&logs);
    assert!(cluster.run_client(&["demo", "--at-start"]).contains(&closing_text));
    // The nodes keep running in the same term after the demo has exited.
    let reply = run_ok(&mut compose_with_default_timers(3, &["run", "--rm", "-T", "client", "append", "hello"]));
    assert!(reply.starts_with("ok ") && reply.ends_with(" \"hello\"\n"), "{reply}");
    cluster.assert_replicated(&THREE_NODES, &["SET 5", "hello"]);
    assert_eq!(cluster.wait_until_settled(&THREE_NODES).term, leader.term);
    let table = docker(&["exec", "node_1", "client", "status"]);
    assert_eq!(table.lines().filter(|row| row.starts_with("node_")).count(), 3, "{table}");
}

/// `logs` has Compose's prefixes, which the README's command turns off.
fn assert_frequent_lines_fit_a_terminal(logs: &str) {
    for line in logs.lines() {
        let Some((_, line)) = line.split_once("| ") else { continue };
        let line =
            ["\x1b[0m", "\x1b[2m", "\x1b[32m"].iter().fold(line.to_string(), |line, code| line.replace(code, ""));
        let is_frequent = [" HEARTBEAT ", " REPLICATED ", " COMMIT "].iter().any(|topic| line.contains(topic));
        assert!(!is_frequent || line.chars().count() <= 80, "{line}");
    }
}

/// Runs `compose up --wait` twice, each time with the `lab` container removed. Starting `web` must also start that
/// container, because `web` depends on it.
fn nodes_respond_after_compose_up_wait(cluster: &ComposeCluster) {
    for services in [&["node_1", "node_2", "node_3", "web"][..], &["--scale", "client=0"]] {
        docker(&["rm", "-f", "lab"]);
        run_ok(compose(&["up", "-d", "--wait"]).args(services));
        cluster.run_client(&["status"]);
    }
}

fn check_dead_leader(cluster: &ComposeCluster) {
    let old_leader = cluster.wait_until_settled(&THREE_NODES);
    cluster.stop_node(&old_leader.node);
    let running_nodes = other_nodes(&old_leader.node);
    // Docker no longer resolves the stopped node's host name. The append must succeed despite the failing lookups.
    let text = format!("after term {}", old_leader.term);
    let reply = cluster.run_client(&["append", &text]);
    assert!(reply.starts_with("ok "), "{reply}");
    let new_leader = cluster.wait_until_settled(&running_nodes);
    assert!(
        new_leader.node != old_leader.node && new_leader.term != old_leader.term,
        "{old_leader:?} then {new_leader:?}"
    );
    docker(&["container", "start", &old_leader.node]);
    cluster.assert_replicated(&THREE_NODES, &["SET 5", &text]);
    assert_eq!(
        cluster.wait_until_settled(&THREE_NODES).node,
        new_leader.node,
        "the old leader must rejoin as a follower"
    );
}

fn check_dead_follower(cluster: &ComposeCluster) {
    let leader = cluster.wait_until_settled(&THREE_NODES);
    let follower = other_nodes(&leader.node)[0];
    cluster.stop_node(follower);
    assert!(cluster.run_client(&["append", "without it"]).starts_with("ok "));
    docker(&["container", "start", follower]);
    cluster.assert_replicated(&THREE_NODES, &["without it"]);
    let leader_after = cluster.wait_until_settled(&THREE_NODES);
    assert_eq!(
        (&leader_after.node, &leader_after.term),
        (&leader.node, &leader.term),
        "neither leader nor term may change"
    );
}

fn cluster_recovers_when_node_addresses_change(cluster: &ComposeCluster) {
    cluster.stop_node("node_1");
    cluster.stop_node("node_2");
    // The remaining node cannot commit, so the client must fail and give the reason.
    let minority_write =
        capture_output(compose(&["run", "--rm", "-T", "client", "--timeout", "4"]).args(["append", "alone"]));
    assert_eq!(minority_write.status.code(), Some(1), "{minority_write:?}");
    for part in ["; node_1 and node_2 are unreachable", "\n  Cannot commit: only 1 of 3 nodes is responding"] {
        assert!(String::from_utf8_lossy(&minority_write.stderr).contains(part), "{minority_write:?}");
    }
    // Start the containers in reverse order, so that Docker is likely to swap their IP addresses.
    docker(&["container", "start", "node_2"]);
    docker(&["container", "start", "node_1"]);
    assert!(cluster.run_client(&["append", "together"]).starts_with("ok "));
    cluster.assert_replicated(&THREE_NODES, &["together"]);
}

fn log_and_output_survive_compose_down(cluster: &ComposeCluster) {
    cluster.run_client(&["append", "kept"]);
    run_ok(&mut compose(&["down"]));
    run_ok(&mut compose(&["up", "-d", "node_1", "node_2", "node_3", "lab"]));
    cluster.assert_replicated(&THREE_NODES, &["SET 5", "kept"]);

    // `up` has begun a new run, which goes on even if all nodes are stopped.
    docker(&[&["container", "stop"], &THREE_NODES[..]].concat());
    docker(&[&["container", "start"], &THREE_NODES[..]].concat());
    wait_for("the second run has both starts of each node", || {
        (cluster.run_client(&["columns", "--raw", "--run", "2"]).matches(" START ").count() == 6).then_some(())
    });
    assert!(cluster.run_client(&["columns", "--raw", "--run", "1"]).contains("\"kept\" from client"));
}

fn cluster_tolerates_two_stopped_nodes(cluster: &ComposeCluster) {
    let old_leader = cluster.wait_until_settled(&FIVE_NODES);
    let follower = FIVE_NODES.into_iter().find(|node| *node != old_leader.node).unwrap_or_default();
    cluster.stop_node(&old_leader.node);
    cluster.stop_node(follower);
    let running_nodes: Vec<&str> =
        FIVE_NODES.into_iter().filter(|node| ![old_leader.node.as_str(), follower].contains(node)).collect();
    // The three remaining nodes are a majority, so the write must succeed.
    let put_reply = cluster.run_client(&["put", "a", "cat", "dog"]);
    assert!(put_reply.starts_with("ok ") && put_reply.ends_with(" put \"a\" \"cat\" \"dog\"\n"), "{put_reply}");
    assert_eq!(docker(&["exec", running_nodes[0], "client", "get", "a"]), "\"cat\"\n\"dog\"\n");
    docker(&["container", "start", &old_leader.node, follower]);
    cluster.assert_replicated(&FIVE_NODES, &["SET 5"]);
    assert_eq!(docker(&["exec", follower, "client", "get", "a", "--node", &follower[5..]]), "\"cat\"\n\"dog\"\n");
    wait_for("all nodes are connected", || {
        let table = docker(&["exec", "node_5", "client", "status"]);
        (table.matches(" 4 of 4").count() == 5).then_some(())
    });
}

fn http_api_works_and_is_published_on_localhost_only(cluster: &ComposeCluster) {
    let put_body = "{\"type\": \"PUT\", \"value\": [\"cat\", \"dog\"]}";
    let headers = format!("Content-Type: application/json\r\nContent-Length: {}\r\n", put_body.len());
    let (code, _) = http_request(HTTP_BASE_PORT + 2, "POST /keys/a", &headers, put_body);
    assert_eq!(code, "204");
    for port in HTTP_BASE_PORT..HTTP_BASE_PORT + 3 {
        // Each port serves local reads from a different node. Poll, because a follower may lag briefly.
        wait_for("the value is on every node", || {
            (http_request(port, "GET /keys/a?consistency=local", "", "")
                == ("200".to_string(), "[\"cat\",\"dog\"]".to_string()))
                .then_some(())
        });
    }
    cluster.stop_node("node_2");
    let (code, body) = http_request(HTTP_BASE_PORT + 1, "GET /keys/a?consistency=local", "", "");
    assert!(code == "503" && body.contains("node_2"), "{code} {body}");
    let (code, _) = http_request(HTTP_BASE_PORT + 1, "POST /keys/a", &headers, put_body);
    assert_eq!(code, "204", "a write must reach the leader from any port");
    let (code, _) = http_request(HTTP_BASE_PORT + 1, "GET /keys/a", "", "");
    assert_eq!(code, "200", "a read must reach the leader from any port");
    docker(&["container", "start", "node_2"]);
    let published = docker(&["port", "web"]);
    assert!(
        published.lines().count() == 3 && published.lines().all(|line| line.contains("-> 127.0.0.1:")),
        "{published}"
    );
}

/// Sends an HTTP request to a local port, and returns the status code and the body.
fn http_request(port: u16, method_and_path: &str, headers: &str, body: &str) -> (String, String) {
    let request =
        format!("{method_and_path} HTTP/1.1\r\nHost: localhost:{port}\r\nConnection: close\r\n{headers}\r\n{body}");
    let response = wait_for("the web service responds", || {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).ok()?;
        stream.write_all(request.as_bytes()).ok()?;
        let mut response = String::new();
        stream.read_to_string(&mut response).ok().filter(|len| *len > 0)?;
        Some(response)
    });
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_else(|| panic!("no head in {response:?}"));
    (head.split(' ').nth(1).unwrap_or_default().to_string(), body.trim_end().to_string())
}

/// Checks a new user's first steps: the printed URLs work, the demo is safe to repeat, and the client learns the
/// cluster size from the nodes.
fn fresh_five_node_cluster_is_usable(cluster: &ComposeCluster) {
    let config = run_ok(&mut compose(&["config"]));
    assert_eq!(config.matches("context:").count(), 1, "exactly one service must build the image:\n{config}");
    let urls = cluster.wait_for_web_server("web") + &cluster.wait_for_web_server("web_five");
    for (node, port) in FIVE_NODES.iter().zip(HTTP_BASE_PORT..) {
        assert!(urls.contains(&format!("{node} at http://localhost:{port}\n")), "{urls}");
        assert_eq!(http_request(port, "GET /", "", "").0, "200", "the printed URL must serve the page");
    }
    // Simulate a second terminal, in which `CLUSTER_SIZE` is not set.
    let table = run_ok(compose(&["run", "--rm", "-T", "client", "status"]).env_remove("CLUSTER_SIZE"));
    assert_eq!(table.lines().filter(|row| row.starts_with("node_")).count(), 5, "{table}");
    let (log_before, demo_output) =
        (cluster.replicated_log("node_1"), run_ok(compose_with_size(5, &["up"]).args(["client"])));
    assert!(demo_output.contains("already has the sample strings"), "{demo_output}");
    assert_eq!(cluster.replicated_log("node_1"), log_before);
    // The Compose file forces colours, so the log output must have them even without a terminal.
    assert!(docker(&["logs", "node_1"]).contains("\x1b["), "the log output has no colour codes");
    // The web service is reachable from another container on the Compose network.
    let request =
        "exec 3<>/dev/tcp/web/8080; printf 'HEAD / HTTP/1.1\\r\\nHost: web:8080\\r\\n\\r\\n' >&3; head -1 <&3";
    let response = docker(&["exec", "node_2", "bash", "-c", request]);
    assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
    // The manual's commands must check and save the log output of all five.
    let report = run_manual_command(&readme::verify_command(), "");
    let saved = run_manual_command(readme::save_command().trim_end_matches("> run.log"), "");
    assert!(report.contains(&format!(" lines from {} (", FIVE_NODES.join(", "))), "{report}");
    assert_eq!(saved.matches(" START ").count(), 5, "{saved}");
}

/// Runs the partition example of client/docs/http.md. The HTTP server can reach both sides of the partition,
/// and normally forwards a write to the majority. The query `?only=node` restricts a write to the node that owns the
/// port.
fn http_write_succeeds_only_in_majority_partition(cluster: &ComposeCluster) {
    let leader = cluster.wait_until_settled(&FIVE_NODES).node;
    let node_number = |node: &str| node["node_".len()..].parse::<u16>().unwrap_or_default();
    let (old_leader, follower) = (node_number(&leader), node_number(&leader) % 5 + 1);
    let majority: Vec<u16> = (1..=5).filter(|node| ![old_leader, follower].contains(node)).collect();
    let groups = [format!("{old_leader},{follower}"), format!("{},{},{}", majority[0], majority[1], majority[2])];
    cluster.run_client(&["partition", &groups[0], &groups[1]]);
    let put = |node: u16, query: &str, value: &str| {
        let body = format!("{{\"type\": \"PUT\", \"value\": [\"{value}\"]}}");
        let headers = format!("Content-Type: application/json\r\nContent-Length: {}\r\n", body.len());
        http_request(HTTP_BASE_PORT + node - 1, &format!("POST /keys/a{query}"), &headers, &body)
    };
    let (code, body) = put(old_leader, "?only=node", "minority");
    assert!(code == "503" && body.contains("no other node was tried"), "{code} {body}");
    let (code, body) = put(follower, "?only=node", "minority");
    assert!(code == "503", "{code} {body}");
    assert_eq!(
        put(follower, "", "majority").0,
        "204",
        "without ?only=node, the write must reach the majority's leader"
    );
    cluster.run_client(&["heal"]);
    cluster.wait_until_settled(&FIVE_NODES);
    for port in HTTP_BASE_PORT..HTTP_BASE_PORT + 5 {
        wait_for("every node has the majority's value", || {
            (http_request(port, "GET /keys/a?consistency=local", "", "").1 == "[\"majority\"]").then_some(())
        });
    }
}

/// Docker cannot start `web` if one of its ports is in use. The nodes must still run, and setting `HTTP_PORTS` must fix
/// the problem.
fn port_conflict_affects_only_web_service(cluster: &ComposeCluster) {
    docker(&["rm", "-f", "web", "lab"]);
    let port_blocker = TcpListener::bind(("127.0.0.1", HTTP_BASE_PORT + 1)).unwrap_or_else(|error| panic!("{error}"));
    let up = capture_output(&mut compose(&["up", "-d"]));
    let stderr = String::from_utf8_lossy(&up.stderr).into_owned();
    assert!(
        !up.status.success() && stderr.contains("address already in use"),
        "expected the error that the documentation quotes: {stderr}"
    );
    cluster.run_client(&["status"]);
    let ports = format!("{}-{}", HTTP_BASE_PORT + 20, HTTP_BASE_PORT + 22);
    run_ok(compose(&["up", "-d"]).env("HTTP_PORTS", ports));
    assert_eq!(http_request(HTTP_BASE_PORT + 21, "GET /", "", "").0, "200");
    let web_output = cluster.wait_for_web_server("web");
    assert!(
        web_output.contains(&format!("for a browser: http://localhost:{}/\n", HTTP_BASE_PORT + 20)),
        "{web_output}"
    );
    drop(port_blocker);
}

/// Runs the README's `client scenario` command, with extra flags for the test cluster's short timers. Then checks the
/// documented commands that save and read the resulting log output.
fn readme_scenarios_pass(_: &ComposeCluster) {
    run_ok(&mut compose(&["up", "-d", "lab"]));
    let command = readme::command("four-runs");
    let timers = "--election-timeout-ms 1500-3000 --heartbeat-interval-ms 500";
    let scenario_output = run_in_shell(&format!("{} {timers}", command.replace(" -it ", " ")), "");
    assert!(
        String::from_utf8_lossy(&scenario_output.stdout).contains("4 of 4 scenarios passed"),
        "{scenario_output:?}"
    );
    readme::check_and_save(&["typical run", "split vote", "dead leader", "dead follower"]);
    readme::make_report();
    readme::use_saved_run();
}

fn image_is_set_up_correctly(_: &ComposeCluster) {
    wait_for("all nodes are healthy", || {
        let health = |node| docker(&["inspect", "-f", "{{.State.Health.Status}}", node]);
        THREE_NODES.iter().all(|node| health(node).trim() == "healthy").then_some(())
    });
    assert_eq!(docker(&["exec", "node_1", "id", "-un"]).trim(), "raft");
    assert_eq!(docker(&["exec", "node_1", "stat", "-c", "%U", "/data", "/data/wal.1"]), "raft\nraft\n");
    // Unset `RAFT_LAB_IMAGE` to imitate another container, such as a dev container. The client must then also look for
    // nodes that `client cluster` has started on localhost.
    let command = "docker run --rm --network none raft-lab env -u RAFT_LAB_IMAGE client status";
    let stderr = String::from_utf8_lossy(&run_in_shell(command, "").stderr).into_owned();
    assert!(stderr.contains("127.0.0.1:26001: no node answers"), "{stderr}");
    // The hint for a denied file must also help a user who has already passed `-u`.
    let stderr = run_in_shell("docker exec -u 1000 node_1 client verify /data/wal.1", "").stderr;
    let stderr = String::from_utf8_lossy(&stderr);
    assert!(
        ["$(id -u)", "rootless", "SELinux", "troubleshooting.md"].iter().all(|part| stderr.contains(part)),
        "{stderr}"
    );
    // The directory of `docker exec` is not writable, and a file in it would be of no use.
    let stderr = String::from_utf8(run_in_shell("docker exec node_1 client columns --html x.html", "").stderr).unwrap();
    assert!(stderr.contains("--html - > x.html") && !stderr.contains("id -u"), "{stderr}");
    // Neither the health check nor `client status` may cause a log line. Ignore the lines that a leader logs for reads.
    let logs = docker(&["logs", "node_2"]).replace(" CLIENT     read: ", "");
    assert!(!logs.contains(" CLIENT ") && !logs.contains(" ERROR "), "{logs}");
}

/// The exam's image copies the client, and may be based on Debian 12.
#[test]
#[ignore = "needs Docker"]
fn client_needs_no_glibc_after_2_36() {
    cluster::build_image();

    let grep = ["grep", "-aoE", r"GLIBC_2\.[0-9]+", "/usr/local/bin/client"];
    let versions = docker(&[&["run", "--rm", "--network", "none", "raft-lab"], &grep[..]].concat());
    let newest = versions.lines().map(|version| version.trim_prefix("GLIBC_2.").parse::<u32>().unwrap()).max();
    assert!(newest.unwrap() <= 36, "{versions}");
}
