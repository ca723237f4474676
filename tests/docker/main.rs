//! The lab's runs on the real `docker compose` cluster, as a student makes them, and a teacher's exam in a container.
//!
//! `.ci/run` runs these (`cargo test --test docker -- --ignored`). The containers' names are fixed, so the clusters
//! take turns, with fresh volumes, under their own project name. Only `the_labs_runs` has the real timers. The stories
//! of a cluster follow each other. Each wait is for an event, with a limit that only a broken cluster reaches.

mod lab;
mod readme;

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use lab::{FIVE, HTTP, LIMIT, Lab, NODES, PROJECT};
use lab::{build, compose, compose_of, compose_with_real_timers, docker, in_shell, output, said, until};

/// The nodes other than `node`.
fn others(node: &str) -> Vec<&'static str> {
    NODES.into_iter().filter(|other| *other != node).collect()
}

/// Plays stories one after the other on one fresh cluster.
fn play(nodes: &'static [&'static str], stories: &[fn(&Lab)]) {
    let lab = Lab::start(compose_of(nodes.len(), &["up", "-d"]));
    assert_eq!(lab.demo_ended(), "0");
    for story in stories {
        lab.settled(nodes);
        story(&lab);
    }
}

/// `.ci/run` plays these with both kinds of Compose.
#[test]
#[ignore = "needs Docker"]
fn the_labs_runs() {
    let mut start = readme::compose("up --build");
    start.arg("-d");
    let lab = Lab::start(start);
    assert_eq!(lab.demo_ended(), "0");
    typical_run(&lab);
    for container in ["node_1", "lab", "web"] {
        let logging = docker(&["inspect", "-f", "{{.HostConfig.LogConfig}}", container]);
        assert_eq!(logging, "{json-file map[max-file:4 max-size:50m]}\n", "{container}");
    }
    // The terminal of `up`. It ends with the cluster.
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("up.txt");
    let mut up = compose_with_real_timers(3, &["up", "--no-color"]);
    let mut up = up.stdout(fs::File::create(&path).unwrap()).spawn().unwrap();
    let shown = |parts: &[&str]| {
        let text = fs::read_to_string(&path).unwrap_or_default();
        text.lines().filter(|line| parts.iter().all(|part| line.contains(part))).count()
    };
    until("`up` shows the demo", || (shown(&["client", "exited"]) > 0).then_some(()));
    for story in [dead_leader, dead_leader, dead_follower] {
        story(&lab);
        let leader = lab.settled(&NODES);
        let beat = format!("received from leader {}", leader.node);
        for node in others(&leader.node) {
            let follows = [&*format!(" {node} t{} ", leader.term), &beat];
            let before = shown(&follows);
            until(&format!("`up` shows that {node} follows"), || (shown(&follows) > before).then_some(()));
        }
    }
    // Compose 1 attaches to a restarted container only after its start, so it may miss the first lines.
    let is_compose_1 = lab::is_compose_1();
    assert!(is_compose_1 || shown(&[" START ", "log through"]) >= 3, "`up` shows each restart");
    assert_eq!(shown(&["lab ", " HEARTBEAT "]) == 0, is_compose_1, "Compose 1 needs no repeated lines");
    verified(&said(&mut readme::compose("logs")), &["typical run", "dead leader", "dead follower"]);
    // Without its command and without any node, `lab` is still there.
    docker(&[&["container", "stop"], &NODES[..]].concat());
    let kill = "for p in /proc/[0-9]*; do if [ $(cat $p/comm) = client ]; then kill ${p#/proc/}; fi; done; sleep 1";
    docker(&["exec", "lab", "bash", "-c", kill]);
    lab.client(&["--version"]);
    drop(lab);
    up.wait().unwrap();
    assert_eq!(shown(&["run.log"]), 0, "`up` shows the report of `verify`");
}

/// The saved log output passes README's command, and contains these runs.
fn verified(log: &str, runs: &[&str]) {
    let folder = env!("CARGO_TARGET_TMPDIR");
    fs::write(Path::new(folder).join("run.log"), log).unwrap_or_else(|error| panic!("{error}"));
    // BuildKit puts these labels on the image. The classic builder, which these tests use, does not.
    let run = format!("docker run -l com.docker.compose.project={PROJECT} -l com.docker.compose.service=node_1");
    let verified = in_shell(&readme::command("client verify").replace("docker run", &run), folder);
    let report = String::from_utf8_lossy(&verified.stdout);
    assert!(verified.status.success(), "{report}\n{verified:?}");
    for run in runs {
        assert!(report.contains(&format!("\nseen      {run}: ")), "no {run} in\n{report}");
    }
}

#[test]
#[ignore = "needs Docker"]
fn three_nodes() {
    play(
        &NODES,
        &[
            the_image,
            up_waits_until_all_answer,
            ctrl_c_ends_a_cluster_in_one_container,
            two_of_three_return_with_other_addresses,
            http_is_there_with_the_rest_and_for_this_machine_alone,
            a_wiped_volume_is_readmitted,
            a_taken_port_costs_the_web_service_alone,
            down_keeps_the_log_and_down_v_does_not,
            the_four_runs_of_readme,
            readme::first_steps_with_plain_raft,
        ],
    );
}

#[test]
#[ignore = "needs Docker"]
fn five_nodes() {
    play(&FIVE, &[the_first_day, a_partition_through_http, two_of_five_are_stopped]);
}

/// The commands for teachers, as client/docs/teachers.md has them, but for the folder and the checks.
#[test]
#[ignore = "needs Docker"]
fn exam_of_a_folder() {
    let node = |vote: &str| {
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
    let place = Path::new(env!("CARGO_TARGET_TMPDIR")).join("exam of a folder");
    let folder = place.join("handed-in");
    let good = node("votes.setdefault(term, candidate) == candidate");
    let write = |name: &str, code: String| fs::write(folder.join(name), code);
    let written = fs::create_dir_all(&folder).and_then(|()| write("good.py", good));
    let written = written.and_then(|()| write("broken.py", node("True")));
    written.unwrap_or_else(|error| panic!("{}: {error}", folder.display()));

    let pages = [include_str!("../../client/docs/exam.md"), include_str!("../../client/docs/teachers.md")];
    let [exam, teachers] = pages.map(|page| {
        page.lines().filter(|line| line.starts_with("docker ") && line.contains(" raft-lab-exam ")).collect::<Vec<_>>()
    });
    let ([image, ..], [anywhere, linux]) = (&exam[..], &teachers[..]) else { panic!("{exam:?} {teachers:?}") };
    assert_eq!(linux.replace("-u \"$(id -u)\" ", ""), *anywhere);
    build();
    let built = in_shell(image, "");
    assert!(built.status.success(), "{built:?}");
    let exam = in_shell(&linux.replace("--csv", "--only votes --csv"), &place.display().to_string());
    let grades = fs::read_to_string(place.join("grades.csv")).unwrap_or_default();
    let has = |row: &str| grades.lines().any(|line| line.contains(row));
    assert!(
        grades.lines().count() == 3 && has("broken.py,FAIL,") && has("good.py,ok,") && exam.status.code() == Some(1),
        "{linux}\n{grades}\n{exam:?}"
    );
    let report = String::from_utf8_lossy(&exam.stdout);
    assert!(report.contains("2 of 2 checks: votes done"), "-t shows the progress: {report}");
    // What shows a FAIL is a command of the manual, with a story.
    let see = report.split_once("See it: ").and_then(|(_, rest)| rest.split_once(" broken.py story.lab.3.."));
    let (command, _) = see.unwrap_or_else(|| panic!("{report}"));
    assert!(pages[0].contains(&format!("{command} node_JaneDoe.py\n")), "{command}");
    // Its Python holds a node, too.
    let story =
        "lab 3\\nvote 1 5 2\\nvote 1 5 3\\nsee 1: request_vote(5, 2) = True\\nnever 1: request_vote(5, 3) = True\\n";
    let mount = "-v \"${PWD}/handed-in:/files:ro\" --entrypoint client raft-lab-exam play";
    let told = in_shell(
        &format!("printf '{story}' | docker run --rm -i --init --network none {mount} good.py -"),
        &place.display().to_string(),
    );
    assert!(told.status.success() && String::from_utf8_lossy(&told.stdout).contains("node_1 starts"), "{told:?}");
}

/// The message has the flags that mount the user's folder.
#[test]
#[ignore = "needs Docker"]
fn a_file_of_the_user() {
    build();
    let verify = |flags: &str| {
        in_shell(&format!("docker run --rm {flags} raft-lab client verify two-votes.log"), "client/wrong")
    };
    let missed = verify("");
    let why = String::from_utf8_lossy(&missed.stderr);
    let flags = why.split_once("This is a container").and_then(|(_, help)| help.split_once(" run --rm "));
    let flags = flags.and_then(|(_, flags)| flags.split_once(" client ")).unwrap_or_else(|| panic!("{why}")).0;
    let judged = verify(flags);
    assert!(String::from_utf8_lossy(&judged.stdout).contains("two-votes.log: FAIL: "), "{flags}: {judged:?}");
}

/// There the client is process 1, which the kernel keeps from the signals that it does not handle.
fn ctrl_c_ends_a_cluster_in_one_container(_: &Lab) {
    let run = "docker run --rm -it --name raft-lab-test-cluster raft-lab client cluster";
    let mut terminal = Command::new("script");
    terminal.args(["-qec", run, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut terminal = terminal.spawn().unwrap_or_else(|error| panic!("{terminal:?}: {error}"));
    let (input, output) = (terminal.stdin.take(), terminal.stdout.take());
    let greeted = output.is_some_and(|output| {
        BufReader::new(output).lines().map_while(Result::ok).any(|line| line.contains("Ctrl-C stops the cluster"))
    });
    let typed = input.map(|mut input| input.write_all(b"\x03").map(|()| input));
    let ended = (0..100).any(|_| {
        thread::sleep(Duration::from_millis(200));
        docker(&["ps", "-q", "--filter", "name=raft-lab-test-cluster"]).is_empty()
    });
    if !ended {
        docker(&["rm", "-f", "raft-lab-test-cluster"]);
    }
    let _ = terminal.wait();
    assert!(greeted && matches!(typed, Some(Ok(_))) && ended, "greeted {greeted}, typed {typed:?}, ended {ended}");
}

fn typical_run(lab: &Lab) {
    let demo = docker(&["logs", "client"]);
    assert!(demo.contains("is the leader of term") && demo.contains("\"SET 5\""), "{demo}");
    let first_answer = demo.lines().find(|line| line.starts_with("ok ")).unwrap_or_default();
    assert!(first_answer.starts_with("ok 2@"), "{demo}");
    let leader = lab.settled(&NODES);
    let end = format!("The leader is {0}.\nThe web page: http://localhost:{HTTP}/\n", leader.node);
    assert!(demo.contains(&end) && demo.ends_with(&format!("container stop {}`.\n", leader.node)), "{demo}");
    assert!(output(Command::new("docker").args(["logs", "client"])).stderr.is_empty(), "a healthy start is quiet");
    let logs = said(&mut compose(&["logs", "--no-color"]));
    for topic in ["START", "STATE", "VOTE", "HEARTBEAT", "APPEND", "REPLICATED", "COMMIT"] {
        assert!(logs.lines().any(|line| line.split_whitespace().any(|word| word == topic)), "no {topic} in\n{logs}");
    }
    assert!(logs.contains("election timeout 6-10 s, heartbeat every 2 s"), "{logs}");
    assert!(lab.client(&["demo", "--at-start"]).contains(&end));
    // The nodes go on after the client's end, in the same term.
    let hello = said(&mut compose_with_real_timers(3, &["run", "--rm", "-T", "client", "append", "hello"]));
    assert!(hello.starts_with("ok ") && hello.ends_with(" \"hello\"\n"), "{hello}");
    lab.all_have(&NODES, &["SET 5", "hello"]);
    assert_eq!(lab.settled(&NODES).term, leader.term);
    let table = docker(&["exec", "node_1", "client", "status"]);
    assert_eq!(table.lines().filter(|row| row.starts_with("node_")).count(), 3, "{table}");
}

/// As scripts start the lab; the second time all runs already. `web` brings `lab` with it.
fn up_waits_until_all_answer(lab: &Lab) {
    docker(&["rm", "-f", "lab"]);
    for _ in 0..2 {
        said(&mut compose(&["up", "-d", "--wait", "node_1", "node_2", "node_3", "web"]));
        lab.client(&["status"]);
    }
}

fn dead_leader(lab: &Lab) {
    let old = lab.settled(&NODES);
    lab.stop(&old.node);
    let rest = others(&old.node);
    // The name of the stopped container no longer resolves: that must harm neither client nor nodes.
    let text = format!("after term {}", old.term);
    let during = lab.client(&["append", &text]);
    assert!(during.starts_with("ok "), "{during}");
    let new = lab.settled(&rest);
    assert!(new.node != old.node && new.term != old.term, "{old:?} then {new:?}");
    docker(&["container", "start", &old.node]);
    lab.all_have(&NODES, &["SET 5", &text]);
    assert_eq!(lab.settled(&NODES).node, new.node, "the revived node follows");
}

fn dead_follower(lab: &Lab) {
    let leader = lab.settled(&NODES);
    let follower = others(&leader.node)[0];
    lab.stop(follower);
    assert!(lab.client(&["append", "without it"]).starts_with("ok "));
    docker(&["container", "start", follower]);
    lab.all_have(&NODES, &["without it"]);
    let after = lab.settled(&NODES);
    assert_eq!((&after.node, &after.term), (&leader.node, &leader.term), "neither leader nor term may change");
}

fn two_of_three_return_with_other_addresses(lab: &Lab) {
    lab.stop("node_1");
    lab.stop("node_2");
    // One of three can commit nothing, says so and does not claim success.
    let alone = output(compose(&["run", "--rm", "-T", "client", "--timeout", "4"]).args(["append", "alone"]));
    assert_eq!(alone.status.code(), Some(1), "{alone:?}");
    assert!(String::from_utf8_lossy(&alone.stderr).contains("; node_1 and node_2 are unreachable"), "{alone:?}");
    docker(&["container", "start", "node_2"]);
    docker(&["container", "start", "node_1"]);
    assert!(lab.client(&["append", "together"]).starts_with("ok "));
    lab.all_have(&NODES, &["together"]);
}

fn down_keeps_the_log_and_down_v_does_not(lab: &Lab) {
    lab.client(&["append", "kept"]);
    said(&mut compose(&["down"]));
    said(&mut compose(&["up", "-d", "node_1", "node_2", "node_3"]));
    lab.all_have(&NODES, &["SET 5", "kept"]);
    said(&mut compose(&["down", "-v"]));
    said(&mut compose(&["up", "-d", "node_1", "node_2", "node_3"]));
    lab.settled(&NODES);
    assert_eq!(lab.log("node_1"), "");
}

fn two_of_five_are_stopped(lab: &Lab) {
    let old = lab.settled(&FIVE);
    let follower = FIVE.into_iter().find(|node| *node != old.node).unwrap_or_default();
    lab.stop(&old.node);
    lab.stop(follower);
    let rest: Vec<&str> = FIVE.into_iter().filter(|node| ![old.node.as_str(), follower].contains(node)).collect();
    // Three of five are a majority.
    let put = lab.client(&["put", "a", "cat", "dog"]);
    assert!(put.starts_with("ok ") && put.ends_with(" put \"a\" \"cat\" \"dog\"\n"), "{put}");
    assert_eq!(docker(&["exec", rest[0], "client", "get", "a"]), "\"cat\"\n\"dog\"\n");
    docker(&["container", "start", &old.node, follower]);
    lab.all_have(&FIVE, &["SET 5"]);
    assert_eq!(docker(&["exec", follower, "client", "get", "a", "--node", &follower[5..]]), "\"cat\"\n\"dog\"\n");
    until("all are connected", || {
        let table = docker(&["exec", "node_5", "client", "status"]);
        (table.matches(" 4 of 4").count() == 5).then_some(())
    });
}

fn http_is_there_with_the_rest_and_for_this_machine_alone(lab: &Lab) {
    let put = "{\"type\": \"PUT\", \"value\": [\"cat\", \"dog\"]}";
    let head = format!("Content-Type: application/json\r\nContent-Length: {}\r\n", put.len());
    let (code, _) = http(HTTP + 2, "POST /keys/a", &head, put);
    assert_eq!(code, "204");
    for port in HTTP..HTTP + 3 {
        // Each port answers from its own node, which may lag a moment.
        until("the list is on every node", || {
            (http(port, "GET /keys/a", "", "") == ("200".to_string(), "[\"cat\",\"dog\"]".to_string())).then_some(())
        });
    }
    lab.stop("node_2");
    let (code, why) = http(HTTP + 1, "GET /keys/a", "", "");
    assert!(code == "503" && why.contains("node_2"), "{code} {why}");
    let (code, _) = http(HTTP + 1, "POST /keys/a", &head, put);
    assert_eq!(code, "204", "a write finds the leader whichever port it comes to");
    docker(&["container", "start", "node_2"]);
    let published = docker(&["port", "web"]);
    assert!(
        published.lines().count() == 3 && published.lines().all(|line| line.contains("-> 127.0.0.1:")),
        "{published}"
    );
}

/// Status code and body of one request to a port of this machine.
fn http(port: u16, what: &str, head: &str, body: &str) -> (String, String) {
    let request = format!("{what} HTTP/1.1\r\nHost: localhost:{port}\r\nConnection: close\r\n{head}\r\n{body}");
    let answer = until("an answer of the web service", || {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
        stream.set_read_timeout(Some(LIMIT)).ok()?;
        stream.write_all(request.as_bytes()).ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok().filter(|len| *len > 0)?;
        Some(answer)
    });
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_else(|| panic!("no head in {answer:?}"));
    (head.split(' ').nth(1).unwrap_or_default().to_string(), body.trim_end().to_string())
}

/// The first day: the printed text is true, a second request does no harm, the nodes know their number.
fn the_first_day(lab: &Lab) {
    let services = said(&mut compose(&["config"]));
    assert_eq!(services.matches("context:").count(), 1, "one service builds the image:\n{services}");
    let urls = docker(&["logs", "web"]) + &docker(&["logs", "web_five"]);
    for (node, port) in FIVE.iter().zip(HTTP..) {
        assert!(urls.contains(&format!("{node} at http://localhost:{port}\n")), "{urls}");
        assert_eq!(http(port, "GET /", "", "").0, "200", "the page is at the address that is printed");
    }
    // A second terminal that does not know the size.
    let table = said(compose(&["run", "--rm", "-T", "client", "status"]).env_remove("CLUSTER_SIZE"));
    assert_eq!(table.lines().filter(|row| row.starts_with("node_")).count(), 5, "{table}");
    let (list, again) = (lab.log("node_1"), said(compose_of(5, &["up"]).args(["client"])));
    assert!(again.contains("already has the sample strings"), "{again}");
    assert_eq!(lab.log("node_1"), list);
    // Roles have colours although there is no terminal.
    assert!(docker(&["logs", "node_1"]).contains("\x1b["), "no colours");
    // From another container of the network.
    let request =
        "exec 3<>/dev/tcp/web/8080; printf 'HEAD / HTTP/1.1\\r\\nHost: web:8080\\r\\n\\r\\n' >&3; head -1 <&3";
    let answer = docker(&["exec", "node_2", "bash", "-c", request]);
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    // A teacher with Docker and without Rust.
    let mut judge = compose_of(5, &["run", "--rm", "-T", "client", "verify", "-"]);
    judge.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut judge = judge.spawn().unwrap_or_else(|error| panic!("{judge:?}: {error}"));
    let log = said(&mut compose_of(5, &["logs", "--no-color"]));
    let fed = judge.stdin.take().map(|mut input| input.write_all(log.as_bytes()));
    let verdict = judge.wait_with_output();
    let judged = verdict.as_ref().is_ok_and(|verdict| matches!(verdict.status.code(), Some(0 | 3)));
    assert!(judged && matches!(fed, Some(Ok(()))), "{verdict:?}");
}

/// The partition of client/docs/http.md: the gateway reaches all nodes, so a write goes to only one node.
fn a_partition_through_http(lab: &Lab) {
    let leader = lab.settled(&FIVE).node;
    let number = |node: &str| node["node_".len()..].parse::<u16>().unwrap_or_default();
    let (old, other) = (number(&leader), number(&leader) % 5 + 1);
    let rest: Vec<u16> = (1..=5).filter(|node| ![old, other].contains(node)).collect();
    let parts = [format!("{old},{other}"), format!("{},{},{}", rest[0], rest[1], rest[2])];
    lab.client(&["partition", &parts[0], &parts[1]]);
    let put = |node: u16, query: &str, value: &str| {
        let body = format!("{{\"type\": \"PUT\", \"value\": [\"{value}\"]}}");
        let head = format!("Content-Type: application/json\r\nContent-Length: {}\r\n", body.len());
        http(HTTP + node - 1, &format!("POST /keys/a{query}"), &head, &body)
    };
    let (code, why) = put(old, "?only=node", "minority");
    assert!(code == "503" && why.contains("no other node was tried"), "{code} {why}");
    let (code, why) = put(other, "?only=node", "minority");
    assert!(code == "503", "{code} {why}");
    assert_eq!(put(other, "", "majority").0, "204", "without ?only=node it finds the leader on the other side");
    lab.client(&["heal"]);
    lab.settled(&FIVE);
    for port in HTTP..HTTP + 5 {
        until("all have the majority's list", || {
            (http(port, "GET /keys/a", "", "").1 == "[\"majority\"]").then_some(())
        });
    }
}

/// Docker publishes a port or fails. The nodes run anyway, and other ports are the fix.
fn a_taken_port_costs_the_web_service_alone(lab: &Lab) {
    docker(&["rm", "-f", "web", "lab"]);
    let taken = TcpListener::bind(("127.0.0.1", HTTP + 1)).unwrap_or_else(|error| panic!("{error}"));
    let up = output(&mut compose(&["up", "-d"]));
    let why = String::from_utf8_lossy(&up.stderr).into_owned();
    assert!(!up.status.success() && why.contains("address already in use"), "the manual quotes this: {why}");
    lab.client(&["status"]);
    let ports = format!("{}-{}", HTTP + 20, HTTP + 22);
    said(compose(&["up", "-d"]).env("HTTP_PORTS", ports));
    assert_eq!(http(HTTP + 21, "GET /", "", "").0, "200");
    let shown = docker(&["logs", "web"]);
    assert!(shown.contains(&format!("for a browser: http://localhost:{}/\n", HTTP + 20)), "{shown}");
    drop(taken);
}

/// With the commands of client/docs/data.md: first only the file `committed` is deleted, then all files.
fn a_wiped_volume_is_readmitted(lab: &Lab) {
    for heading in ["## A missing entry\n", "### A disk that forgets\n"] {
        let (_, section) =
            include_str!("../../client/docs/data.md").split_once(heading).expect("a heading of client/docs/data.md");
        let (_, commands) = section.split_once("```\ndocker container stop node_3\n").expect("it stops the node");
        lab.all_have(&NODES, &["SET 5"]);
        lab.stop("node_3");
        said(Command::new("sh").arg("-ec").args(commands.split_inclusive("docker container start node_3\n").next()));
    }
    let readmitted = lab.client(&["readmit", "node_3"]);
    assert!(readmitted.ends_with(" node_3 is trusted again, with its new disk\n"), "{readmitted}");
    lab.all_have(&NODES, &["SET 5"]);
}

/// With the commands of README. The nodes have other timers here, and `scenario` must be told.
fn the_four_runs_of_readme(_: &Lab) {
    said(&mut compose(&["up", "-d", "lab"]));
    let play = readme::command("four-runs");
    let timers = "--election-timeout-ms 1500-3000 --heartbeat-interval-ms 500";
    let played = in_shell(&format!("{} {timers}", play.replace(" -it ", " ")), "");
    assert!(String::from_utf8_lossy(&played.stdout).contains("4 of 4 scenarios have passed"), "{played:?}");
    // Without colour codes, as client/docs/verify.md has it.
    let filter =
        include_str!("../../client/docs/verify.md").lines().find_map(|line| line.split_once(" | docker exec "));
    let log = Path::new(env!("CARGO_TARGET_TMPDIR")).join("colours.log");
    fs::write(&log, said(&mut compose_of(5, &["logs", "--no-color"]))).unwrap_or_else(|error| panic!("{error}"));
    let filter = filter.expect("a filter").1.replace("> run.log", "< colours.log");
    let plain = String::from_utf8(in_shell(&format!("docker exec {filter}"), env!("CARGO_TARGET_TMPDIR")).stdout);
    let plain = plain.unwrap_or_else(|error| panic!("{error}"));
    assert!(!plain.contains('\x1b'));
    verified(&plain, &["typical run", "split vote", "dead leader", "dead follower"]);
    // With the command of client/docs/log.md.
    let columns = include_str!("../../client/docs/log.md").lines().find(|line| line.starts_with("docker "));
    let page = in_shell(columns.expect("a command"), env!("CARGO_TARGET_TMPDIR"));
    assert!(page.status.success(), "{page:?}");
}

fn the_image(_: &Lab) {
    until("all nodes are healthy", || {
        let health = |node| docker(&["inspect", "-f", "{{.State.Health.Status}}", node]);
        NODES.iter().all(|node| health(node).trim() == "healthy").then_some(())
    });
    assert_eq!(docker(&["exec", "node_1", "id", "-un"]).trim(), "raft");
    assert_eq!(docker(&["exec", "node_1", "stat", "-c", "%U", "/data", "/data/wal.1"]), "raft\nraft\n");
    // An optimized binary has no switch for the tests of other systems.
    let switches = "grep -c -a RAFT_LAB_WINDOWS_SOCKETS /usr/local/bin/node /usr/local/bin/client || true";
    assert_eq!(docker(&["exec", "node_1", "sh", "-c", switches]), "/usr/local/bin/node:0\n/usr/local/bin/client:0\n");
    // In another container, as a dev container, the client looks for a `client cluster` too.
    let other = "docker run --rm --network none raft-lab env -u RAFT_LAB_IMAGE client status";
    let why = String::from_utf8_lossy(&in_shell(other, "").stderr).into_owned();
    assert!(why.contains("127.0.0.1:26001: no `client cluster` is running"), "{why}");
    // Neither the health check nor `status` is an event of the node.
    let logs = docker(&["logs", "node_2"]).replace(" CLIENT     read: ", "");
    assert!(!logs.contains(" CLIENT ") && !logs.contains(" ERROR "), "{logs}");
}
