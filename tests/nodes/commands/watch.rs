//! `client watch` on a terminal, with real nodes.

use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;

use crate::common::installed::there_is;
use crate::common::{Lab, program};

/// Gives the program a terminal as wide as the first argument says. Where the tests run in the background, a shell may
/// have switched Ctrl-C off.
const TERMINAL: &str = "import pty, signal, sys
signal.signal(signal.SIGINT, signal.SIG_DFL)
pty.spawn(['sh', '-c', 'stty cols $0 rows 24; exec \"$@\"'] + sys.argv[1:])";

/// `client watch` on a terminal of its own.
struct Watch {
    child: Child,
    written: Arc<Mutex<Vec<u8>>>,
}

impl Watch {
    fn start(lab: &Lab, columns: &str) -> Watch {
        let mut command = Command::new("python3");
        command.args(["-c", TERMINAL, columns, &program("client"), "--cluster", &lab.peers(), "watch"]);
        command.env("TERM", "xterm").env("NO_COLOR", "1").stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let (mut output, written) = (child.stdout.take().unwrap(), Arc::new(Mutex::new(Vec::new())));
        let collected = written.clone();
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = output.read(&mut bytes) {
                collected.lock().unwrap().extend(&bytes[..count]);
            }
        });
        Watch { child, written }
    }

    /// What the terminal shows, and what has scrolled away.
    fn rows(&self) -> Vec<String> {
        let written = String::from_utf8_lossy(&self.written.lock().unwrap()).into_owned();
        let written = written.replace("\x1b[?7l", "").replace("\x1b[?7h", "");
        let mut rows: Vec<String> = Vec::new();
        for piece in written.split("\x1b[1A\r\x1b[J") {
            rows.pop();
            rows.extend(piece.lines().map(str::to_string));
        }
        rows
    }

    /// Waits for a row with all these parts, after the first `after` ones, and returns its number.
    fn wait_for(&self, lab: &Lab, after: usize, parts: &[&str]) -> usize {
        lab.wait_until(&format!("a row with {parts:?}"), || {
            let rows = self.rows();
            let found = rows.iter().skip(after).position(|row| parts.iter().all(|part| row.contains(part)));
            Some(found? + after)
        })
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Nodes are shown from their START on: one that was down when the watch began, and one that is killed and revived.
/// While nothing else happens, all heartbeats are one row.
#[test]
fn a_revived_node_and_its_cluster_stay_on_the_screen() {
    if !there_is("python3") {
        return;
    }
    let mut lab = Lab::prepare(3, &[]);
    [1, 2].into_iter().for_each(|node| lab.start_node(node));
    lab.elect();
    let leader = lab.wait_for_leader();
    let mut watch = Watch::start(&lab, "80");
    watch.wait_for(&lab, 0, &["HEARTBEAT ", " in "]);
    lab.start_node(3);
    let late = watch.wait_for(&lab, 0, &["node_3 F t0 START node_3 of 3, …, new disk"]);
    lab.kill(leader);
    let elected = watch.wait_for(&lab, late, &[" STATE candidate -> leader: 2 of 3 votes"]);
    lab.append("while it is down");
    lab.start_node(leader);
    let revived = watch.wait_for(&lab, elected, &[&format!("START node_{leader} of 3, …, log through ")]);
    watch.wait_for(&lab, revived, &["HEARTBEAT ", " in "]);
    // Ctrl-C
    watch.child.stdin.take().unwrap().write_all(b"\x03").unwrap();
    lab.wait_until("Ctrl-C ends it", || watch.child.try_wait().unwrap());

    let rows = watch.rows();
    let of_whom = |row: &str| Some(row.get(9..)?.split_once(" HEARTBEAT ")?.0.to_string());
    for pair in rows.windows(2) {
        assert!(of_whom(&pair[0]).is_none() || of_whom(&pair[0]) != of_whom(&pair[1]), "{}", rows.join("\n"));
    }
    let is_short = |row: &String| row.starts_with("-- ") || row.chars().count() <= 80;
    assert!(rows.iter().all(|row| is_short(row) && !row.contains(['\x1b', '#'])), "{}", rows.join("\n"));
    assert_eq!(rows.last().map(String::as_str), Some("^C"), "the prompt has a row of its own");
}

/// As docker-compose 1.29 makes one where the output goes into a file.
#[test]
fn a_terminal_without_a_width_gets_every_line_in_full() {
    if !there_is("python3") {
        return;
    }
    let lab = Lab::start(1);
    let watch = Watch::start(&lab, "0");
    lab.wait_until("a line in full", || {
        lab.append("x");
        watch
            .rows()
            .iter()
            .any(|row| row.contains(" node_1 t1  LEADER    COMMIT     ") && row.contains(" #"))
            .then_some(())
    });
}
