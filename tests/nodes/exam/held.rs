//! `client play FILE.py -`: the time of a student's node stands still unless a story lets it pass.

use std::fs;
use std::io::Write;
use std::process::{Command, Output, Stdio};

use super::{GOOD, Variant, client, each, good, variants};
use crate::common::TempDir;
use crate::common::sample::{sample, seed};

/// Ways to wait, as Python that waits for 5 s and then prints.
const WAYS: &str = include_str!("waits.txt");
/// The ways that this system lacks.
#[cfg(target_os = "linux")]
const MISSING_WAYS: [&str; 0] = [];
#[cfg(not(target_os = "linux"))]
const MISSING_WAYS: [&str; 2] = ["epoll", "signal.sigtimedwait"];
/// What stands before each of them.
const HEAD: &str =
    "import asyncio, concurrent.futures, multiprocessing, os, queue, sched, select, selectors, signal, socket
import subprocess, sys, threading, time
BEGAN = time.time()
def say(): print('at %.2f' % (time.time() - BEGAN))
";
/// A module that waits in a loop without a pause.
const BESIDE: &str = "import threading
def wait():
    done = []
    threading.Timer(5, done.append, [1]).start()
    while not done:
        pass
";
/// All that a story can do with a node, but for cut links.
const STORY: &str =
    "lab 3\ntimer 1\ndeliver 1->2\ndeliver\nappend 1 \"SET 5\"\ndeliver\nrun 4s\ntimer 2\ntimer 3\ndeliver\nrun 8s
crash 1\nrun 10s\nrestart 1\nrun 4s";
/// One node of so many plays a story twice.
const EACH: usize = 4;
/// How many clients run side by side.
const JOBS: usize = 3;

pub fn tell(client: &mut Command, story: &str) -> Output {
    let client = client.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut client = client.spawn().unwrap();
    client.stdin.take().unwrap().write_all(story.as_bytes()).unwrap();
    client.wait_with_output().unwrap()
}

/// What the client prints of this story, and then its complaints. It runs with the open file limit of a shell on macOS.
pub fn play(code: &str, story: &str, is_plain: bool) -> String {
    let folder = TempDir::new();
    let file = folder.path().join("node_JaneDoe.py");
    fs::write(&file, code).unwrap();
    fs::write(folder.path().join("beside.py"), BESIDE).unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", "ulimit -S -n 256; exec \"$0\" play \"$1\" -"]);
    if is_plain {
        // The client in `PROGRAMS` ignores this variable.
        shell.arg(env!("CARGO_BIN_EXE_client")).env("HELD_PLAIN", "1");
    } else {
        shell.arg(client().get_program());
    }
    let output = tell(shell.arg(file), story);
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    text(output.stdout) + "\n" + &text(output.stderr)
}

#[test]
#[ignore = "long, needs python3"]
fn each_way_to_wait_is_held_or_named() {
    let (held, named) = WAYS.split_once("\n==== named\n").unwrap();
    let ways = |part: &'static str| {
        let ways = part.split("\n== ").skip(1).map(|way| way.split_once('\n').unwrap());
        ways.filter(|(head, _)| !MISSING_WAYS.iter().any(|name| head.starts_with(name))).collect::<Vec<_>>()
    };
    // Each node of a lab waits in a way of its own.
    let held: Vec<_> = ways(held).chunks(3).map(<[_]>::to_vec).collect();
    let code = |way: &str| format!("    {}\n", way.replace('\n', "\n    "));
    let wrong = each(&held, JOBS, |ways| {
        let bodies = (1..)
            .zip(ways)
            .map(|(id, (_, way))| format!("if sys.argv[1] == '{id}' and __name__ == '__main__':\n{}", code(way)));
        let printed = play(&format!("{HEAD}{}", bodies.collect::<String>()), "lab 3\nrun 8s", false);
        // A loop and a second process need some more time.
        let is_held = |id: usize| (0..=3).any(|later| printed.contains(&format!("node_{id} prints at 5.{later}")));
        (!(1..=ways.len()).all(is_held)).then(|| format!("{ways:?}\n{printed}"))
    });
    assert!(wrong.is_empty() && held.len() > 10, "{}", wrong.join("\n"));
    let wrong = each(&ways(named), JOBS, |(head, way)| {
        let (_, why) = head.split_once(": ").unwrap();
        let printed = play(&format!("{HEAD}{way}\n"), "lab 3\nrun 8s", false);
        let is_named = printed.contains(&format!("Nothing was checked: node_1 {why}"));
        (!is_named).then(|| format!("{head}\n{printed}"))
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn plays_again(nodes: &[Variant], times: usize, is_plain: bool) {
    let wrong = each(nodes, JOBS, |node| {
        let first = play(&node.code, STORY, is_plain);
        assert!(first.contains(" story lab 3\n"), "{}: {first}", node.name);
        (1..times).find_map(|_| {
            let other = play(&node.code, STORY, is_plain);
            let differ = first.lines().zip(other.lines()).find(|(one, other)| one != other);
            (first != other).then(|| format!("{}: {differ:?}", node.name))
        })
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn named(names: &[&str]) -> Vec<Variant> {
    let all = variants().into_iter().chain([good("good")]);
    let found: Vec<_> = all.filter(|node| names.contains(&node.name)).collect();
    assert_eq!(found.len(), names.len());
    found
}

#[test]
#[ignore = "needs python3"]
fn the_same_story_gives_the_same_run() {
    plays_again(&named(&["good"]), 2, false);
}

#[test]
#[ignore = "long, needs python3"]
fn the_same_story_gives_the_same_run_with_many_nodes() {
    let first = seed() as usize % EACH;
    plays_again(&variants().into_iter().skip(first).step_by(EACH).collect::<Vec<_>>(), 2, false);
}

/// Without a fork after loading, and without Linux's own ways to wait for files.
#[test]
#[ignore = "long, needs python3"]
#[cfg(debug_assertions)] // other builds ignore HELD_PLAIN
fn nodes_are_held_in_the_ways_of_macos_too() {
    let nodes = named(&["good", "second_process", "asyncio_loop", "one_by_one", "polls"]);
    plays_again(&sample(nodes, 2, seed()), 2, true);
}

#[test]
#[ignore = "needs python3"]
fn a_story_says_what_a_students_node_cannot_do() {
    for (story, why) in [
        ("lab 3\nsnapshot 1", "line 2, \"snapshot 1\": not possible with Python nodes: they have no snapshots"),
        ("lab 3\nread 1", "no call for reading"),
        ("lab 5", "three nodes"),
        ("lab 3 pre-vote=off", "three nodes, without settings"),
        ("lab 3\nsee 2: COMMIT", "COMMIT is not allowed in a claim about Python nodes"),
        ("lab 3\ndeliver 1->2", "no such message is in flight"),
        ("lab 3\ncrash 1\ntimer 1", "node_1 is down"),
        ("lab 3\nsee 1: is_leader() = True", "node_1 logged no matching line"),
        ("lab 3\nsee 1: has \"SET 5\"", "node_1 does not have \"SET 5\" in memory or in a file"),
    ] {
        let printed = play(GOOD, story, false);
        assert!(printed.contains(why), "{story}: {printed}");
    }
    // Of a node that the story plays, and of a vote that somebody asks for.
    let story = "lab 3\nplay 2 refuses\nplay 3 refuses\ntimer 1\ndeliver\nnever 1: is_leader() = True\nvote 1 7 3\nvote 1 7 2
see 1: request_vote(7, 3) = True\nsee 1: request_vote(7, 2) = False\nplay 2 votes\ntimer 1\ndeliver\ntimer 1\nsee 1: is_leader() = True";
    let printed = play(GOOD, story, false);
    assert!(printed.ends_with('\n') && !printed.contains("client: "), "{printed}");
    // What the story's own node does accuses nobody.
    let printed = play(GOOD, "lab 3\nplay 1 votes\ntimer 2\ntimer 3\ndeliver", false);
    assert!(!printed.contains('✗'), "{printed}");
}

/// Ways of Python that a student may use, each with what the node must print then.
#[test]
#[ignore = "needs python3"]
fn what_python_allows_a_held_node_may_do() {
    let server = "import sys, threading, time, socket
from xmlrpc.client import ServerProxy\nfrom xmlrpc.server import SimpleXMLRPCServer
server = SimpleXMLRPCServer(('0.0.0.0', 1234), logRequests=False)\nserver.register_function(lambda: 7, 'seven')
serving = threading.Thread(target=server.serve_forever)\nserving.start()\n";
    let cases = [
        ("print('it says', ServerProxy('http://localhost:1234').seven())", "node_1 prints it says 7"),
        (
            "import logging\nlogging.basicConfig(format='%(asctime)s %(message)s')\nlogging.warning('logs')",
            "node_1 prints 2027-01-15 08:00:00,",
        ),
        ("class Clock:\n    now = time.monotonic\nprint(Clock().now() > 0)", "node_1 prints True"),
        ("sys.stdout.write('no end')", "node_1 prints no end"),
        // Python's server would compress such a long answer.
        (
            "server.register_function(lambda: ['SET 5'] * 99, 'log')\ntime.sleep(1)\nServerProxy('http://node_2:1234').log()",
            "node_2 log() = ['SET 5', 'SET 5',",
        ),
        (
            "here, there = socket.socket(), socket.socket()\nhere.bind(('localhost', 99)); here.listen()
there.bind((socket.gethostname(), 99)); there.listen()
threading.Thread(target=lambda: there.accept()[0].sendall(b'hello')).start()\ntime.sleep(1)
if sys.argv[1] == '2': print('reads', socket.create_connection(('node_1', 99)).recv(9))",
            "node_2 prints reads b'hello'",
        ),
        // The answer has come when the short sleeps end.
        (
            "time.sleep(1); time.sleep(0.001); got = []
threading.Thread(target=lambda: got.append(ServerProxy('http://node_2:1234').seven())).start()
time.sleep(0.04); print('got', got)",
            "node_1 prints got [7]",
        ),
        (
            "time.sleep(int(sys.argv[1]))\nif sys.argv[1] == '1': server.shutdown(); server.server_close(); time.sleep(9)
else:\n    try: ServerProxy('http://node_1:1234').seven()\n    except ConnectionRefusedError: print('refused')",
            "node_2 prints refused",
        ),
        (
            "import multiprocessing as m\nif __name__ == '__main__':
    queue = m.get_context('spawn').Queue()\n    queue.put(5)\n    print('gets', queue.get())",
            "node_1 prints gets 5",
        ),
        (
            "import os\nif os.fork() == 0:\n    other = SimpleXMLRPCServer(('', 99))
    threading.Thread(target=other.serve_forever, daemon=True).start()\n    time.sleep(1)\n    os._exit(0)
time.sleep(2)\ntry: socket.create_connection(('localhost', 99))\nexcept ConnectionRefusedError: print('it has ended')",
            "node_1 prints it has ended",
        ),
    ];
    let wrong = each(&cases, JOBS, |(code, prints)| {
        let printed = play(&format!("{server}{code}\n"), "lab 3\nrun 4s", false);
        (!printed.contains(prints)).then(|| format!("{code}\n{printed}"))
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Before Python 3.10, `except socket.timeout` does not catch the `TimeoutError` of the system, which has a number.
#[test]
#[ignore = "needs python3"]
fn a_lost_message_raises_the_exception_of_a_real_socket() {
    let prints =
        "            except OSError as error:\n                print(isinstance(error, socket.timeout), error)\n";
    let code = GOOD.replace("import random", "import socket, random");
    let code = code.replace("            except Exception:\n", prints);
    let printed = play(&code, "lab 3\ntimer 1\ndrop 1->2", false);
    assert!(printed.contains("node_1 prints True timed out\n"), "{printed}");
}

/// The count does not depend on the machine.
#[test]
#[ignore = "needs python3"]
fn a_loop_that_only_waits_makes_few_passes() {
    // An attribute of a module does not count as a variable.
    let head = "import sched, sys, threading\nsys.passes, scheduler = 0, sched.scheduler()
threading.Timer(20, lambda: print('few' if sys.passes < 100000 else 'many')).start()\nwhile True:\n    sys.passes += 1\n";
    let printed = play(&format!("{head}    scheduler.run()\n"), "lab 3\nrun 21s", false);
    assert!(printed.contains("node_1 prints few"), "{printed}");
    let printed = play(&format!("{head}    print('no such socket')\n"), "lab 3\nrun 21s", false);
    assert!((400..1000).contains(&printed.matches("node_1 prints no such socket").count()));
}

/// Its server looks for calls only now and then.
#[test]
#[ignore = "needs python3"]
fn a_node_has_a_moment_to_answer() {
    let polls = GOOD.replace(
        "        server.serve_forever()",
        "        server.timeout = 0\n        while True: server.handle_request(); time.sleep(0.05)",
    );
    assert_ne!(polls, GOOD);
    let story = "lab 3\ntimer 1\ndeliver\ntimer 1\ndeliver\nappend 1 \"SET 5\"\ndeliver\nsee 1: leads\nsee client: append \"SET 5\" ok
vote 2 1 2";
    let printed = play(&polls, story, false);
    assert!(!printed.contains("\nclient: ") && !printed.contains('✗'), "{printed}");
}

/// A node that sends or prints without end, or has a thousand calls under way, ends the story and not the machine.
#[test]
#[ignore = "needs python3"]
fn a_node_without_measure_meets_a_limit_that_is_named() {
    let calls = "from threading import Thread\nfrom xmlrpc.client import ServerProxy\nfrom xmlrpc.server import SimpleXMLRPCServer
import sys, time\nserver = SimpleXMLRPCServer(('0.0.0.0', 1234))\nThread(target=server.serve_forever).start()\ntime.sleep(1)\n";
    for (body, why) in [
        ("while True: print('x' * 10000)", "more than 2 MB"),
        ("ServerProxy('http://node_2:1234').heartbeat('x' * 3000000)", "more than 2 MB"),
        (
            "for _ in range(1100): Thread(target=lambda: ServerProxy('http://node_2:1234').heartbeat('')).start()",
            "more than 1000 messages are in flight",
        ),
    ] {
        let printed = play(&format!("{calls}{body}\n"), "lab 3\ntimer 1", false);
        assert!(printed.contains(why), "{body}: {}", printed.lines().last().unwrap_or_default());
    }
}

/// However a client ends, its nodes end with it.
#[test]
#[ignore = "long, needs python3"]
#[cfg(target_os = "linux")] // the processes are read from /proc
fn a_killed_client_leaves_no_python() {
    use std::time::{Duration, Instant};
    use std::{env, thread};

    use raft_lab::text::random::Random;

    use super::exam;
    use crate::common::sample::is_full;

    let seed = seed();
    let mut random = Random::from_seed(seed);
    let folder = TempDir::new();
    let node = &named(&["second_process"])[0];
    let file = folder.path().join("node_JaneDoe.py");
    fs::write(&file, &node.code).unwrap();
    let kills = env::var("KILLS").map_or(if is_full() { 40 } else { 10 }, |kills| kills.parse().unwrap());
    for kill in 0..kills {
        let mut client = client();
        client.arg("play").arg(&file).arg("-");
        if kill % 2 == 1 {
            client = exam();
            client.arg(&file);
        }
        // Such a variable goes on to Python, and so it marks all processes.
        let client = client.env("LD_OF_THIS_TEST", seed.to_string()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut client = client.stdin(Stdio::piped()).spawn().unwrap();
        client.stdin.take().unwrap().write_all(format!("{STORY}\nrun 60s").as_bytes()).unwrap();
        thread::sleep(Duration::from_millis(random.below(700)));
        client.kill().unwrap();
        client.wait().unwrap();
    }
    let (began, find) = (Instant::now(), format!("grep -l LD_OF_THIS_TEST={seed} /proc/[0-9]*/environ 2>/dev/null"));
    let left = || String::from_utf8(Command::new("sh").args(["-c", &find]).output().unwrap().stdout).unwrap();
    while !left().is_empty() {
        assert!(began.elapsed() < Duration::from_secs(20), "still there: {}", left());
        thread::sleep(Duration::from_millis(100));
    }
}
