//! Clients that run for a long time, with real processes: the cluster's data is replaced under them, their sessions
//! expire, they are suspended, and nodes come and go. `tests/simulation/long_lived.rs` mixes all of that.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use raft_lab::store::limits::MAX_SESSIONS;

use crate::common::played::{Played, Reply, SESSION, STATUS_1, client, command, done, gave_up, say, text};
use crate::common::web::Web;
use crate::common::{CALM, Lab, TempDir, copy_folder};

/// A client in the background, and what it has printed on both outputs.
struct Running {
    child: Child,
    printed: Arc<Mutex<String>>,
    readers: Vec<JoinHandle<()>>,
}

impl Running {
    fn start(lab: &Lab, arguments: &[&str]) -> Running {
        let mut command = command(&[&lab.peers()], arguments);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let printed = Arc::new(Mutex::new(String::new()));
        let outputs: [Box<dyn Read + Send>; 2] =
            [Box::new(child.stdout.take().unwrap()), Box::new(child.stderr.take().unwrap())];
        let readers = outputs.map(|output| {
            let (printed, lines) = (printed.clone(), BufReader::new(output).lines().map_while(Result::ok));
            thread::spawn(move || lines.for_each(|line| *printed.lock().unwrap() += &format!("{line}\n")))
        });
        Running { child, printed, readers: readers.into() }
    }

    fn printed(&self) -> String {
        self.printed.lock().unwrap().clone()
    }

    fn prints(&self, lab: &Lab, part: &str) {
        lab.wait_until(&format!("the client prints {part:?}"), || self.printed().contains(part).then_some(()));
    }

    fn reads(&mut self, lines: &str) {
        self.child.stdin.as_mut().unwrap().write_all(lines.as_bytes()).unwrap();
    }

    /// Closes its input, and waits until it ends with this code. Returns its output.
    #[track_caller]
    fn ends(mut self, lab: &Lab, code: i32) -> String {
        drop(self.child.stdin.take());
        let status = lab.wait_until("the client ends", || self.child.try_wait().unwrap());
        self.readers.drain(..).for_each(|reader| reader.join().unwrap());
        assert_eq!(status.code(), Some(code), "{}", self.printed());
        self.printed()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait());
    }
}

/// The data of a cluster of one node.
fn backup(lab: &mut Lab) -> TempDir {
    let backup = TempDir::new();
    lab.kill(1);
    copy_folder(&lab.data_dir(1), &backup.path().join("data"));
    lab.start_node(1);
    backup
}

/// Without a backup it is a new cluster.
fn restore(lab: &mut Lab, backup: Option<&TempDir>) {
    lab.kill(1);
    fs::remove_dir_all(lab.data_dir(1)).unwrap();
    backup.inspect(|backup| copy_folder(&backup.path().join("data"), &lab.data_dir(1)));
    lab.start_node(1);
    lab.wait_for_leader();
}

fn evict_all_sessions(lab: &Lab) {
    let (born, mut connection) = (lab.status(1).unwrap().applied, lab.open(1));
    let puts: Vec<String> = (1..=MAX_SESSIONS).map(|n| format!("put {born}-{n:016x} 1 \"crowd\"")).collect();
    connection.send(&puts.join("\n")).unwrap();
    puts.iter().for_each(|put| assert!(connection.line().unwrap().starts_with("ok "), "{put}"));
}

fn numbered(name: &str, count: usize) -> String {
    (1..=count).map(|n| format!("{name} {n}\n")).collect()
}

#[test]
fn a_resumed_session_that_expires_appends_nothing_twice() {
    let lab = Lab::start(1);
    let mut first = Running::start(&lab, &["append", "-"]);
    first.reads(&numbered("line", 100));
    let printed = first.ends(&lab, 0);
    let session = printed.split_once("--resume ").unwrap().1.lines().next().unwrap();
    let mut second = Running::start(&lab, &["append", "-", "--resume", session]);
    second.prints(&lab, "skipping the first 36 lines");
    evict_all_sessions(&lab);
    second.reads(&numbered("line", 110));
    assert!(second.ends(&lab, 1).contains("not confirmed: \"line 37\""));
    assert_eq!(lab.log(1).unwrap().len(), 100);
}

#[test]
fn append_continues_after_an_eviction_but_not_after_a_loss() {
    for arguments in [&["append", "-"][..], &["append", "-", "--key", "a"]] {
        // The new cluster refuses a session of entry 1 as a gap, and a later one as expired.
        for (has_backup, is_evicted) in [(true, false), (false, false), (false, true)] {
            let mut lab = Lab::start(1);
            let mut append = Running::start(&lab, arguments);
            append.reads("one\n");
            append.prints(&lab, "\"one\"");
            let backup = has_backup.then(|| backup(&mut lab));
            if is_evicted {
                evict_all_sessions(&lab);
            }
            append.reads("two\n");
            append.prints(&lab, "\"two\"");
            restore(&mut lab, backup.as_ref());
            let before = lab.append("other").index;
            append.reads("three\n");
            let printed = append.ends(&lab, 1);
            assert!(printed.contains("\"three\" (no node accepted it"), "{printed}");
            assert!(printed.contains("the cluster has lost committed writes, including entry "), "{printed}");
            assert_eq!(lab.status(1).unwrap().last.index, before + 1, "it does not retry");
        }
    }
}

#[test]
fn the_http_service_continues_in_a_new_session() {
    for has_backup in [true, false] {
        let mut lab = Lab::start(1);
        let web = Web::start(&lab, &[]);
        let append =
            |value| web.post(1, "/keys/a", &format!(r#"{{"type": "APPEND", "value": "{value}"}}"#)).expect(204);
        append("one");
        let backup = has_backup.then(|| backup(&mut lab));
        append("two");
        restore(&mut lab, backup.as_ref());
        append("three");
        let expected = if has_backup { r#"["one","three"]"# } else { r#"["three"]"# };
        assert_eq!(web.get(1, "/keys/a").expect(200).json().to_string(), expected);
    }
}

#[test]
fn follow_notices_another_log_and_only_that() {
    let mut lab = Lab::start(1);
    lab.append("kept");
    let backup = backup(&mut lab);
    let follow = |lab: &Lab, last: &str| {
        [&["log", "--follow"][..], &["log", "--follow", "--stale"]].map(|arguments| {
            let running = Running::start(lab, arguments);
            running.prints(lab, last);
            running
        })
    };
    // The backup lacks only entries without a string. New strings get their indexes.
    (0..5).for_each(|_| done_any(&lab, &["put", "a", "x"]));
    let [linearizable, stale] = follow(&lab, "kept");
    restore(&mut lab, Some(&backup));
    (0..5).for_each(|n| _ = lab.append(&format!("lost {n}")));
    for running in [&linearizable, &stale] {
        running.prints(&lab, "lost 4");
        let printed = running.printed();
        assert_eq!((printed.matches("kept").count(), printed.matches("\"lost").count()), (1, 5), "{printed}");
    }

    restore(&mut lab, Some(&backup));
    assert!(linearizable.ends(&lab, 1).contains("this is a different log"));
    stale.prints(&lab, "waiting: node_1 does not have entry ");
    (0..9).for_each(|n| _ = lab.append(&format!("new {n}")));
    let printed = stale.ends(&lab, 1);
    assert!(printed.contains("this is a different log") && !printed.contains("\"new"), "{printed}");
}

fn done_any(lab: &Lab, arguments: &[&str]) {
    let output = client(&[&lab.peers()], arguments);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn follow_moves_to_a_node_that_has_news() {
    let mut lab = Lab::start_with(3, &CALM);
    lab.append("first");
    lab.wait_for_equal_logs();
    let stale = Running::start(&lab, &["log", "--follow", "--stale"]);
    let one = Running::start(&lab, &["log", "--follow", "--node", "1"]);
    [&stale, &one].into_iter().for_each(|running| running.prints(&lab, "first"));
    done_any(&lab, &["partition", "1"]);
    done_any(&lab, &["append", "during the partition"]);
    stale.prints(&lab, "during the partition");
    one.prints(&lab, "waiting: node_1 has no contact with a majority");
    done_any(&lab, &["heal"]);
    one.prints(&lab, "during the partition");
    for node in 1..=3 {
        lab.kill(node);
        done_any(&lab, &["append", &format!("without node_{node}")]);
        stale.prints(&lab, &format!("without node_{node}"));
        lab.start_node(node);
    }
    one.prints(&lab, "without node_3");
    for printed in [stale.printed(), one.printed()] {
        assert_eq!(printed.lines().filter(|line| line.ends_with('"')).count(), 5, "{printed}");
    }
}

#[test]
#[ignore = "long"]
fn follow_outlasts_the_default_timeout_but_not_an_explicit_one() {
    let mut lab = Lab::prepare(1, &[]);
    let follow = Running::start(&lab, &["log", "--follow"]);
    gave_up(&client(&[&lab.peers()], &["log", "--follow", "--timeout", "32"]), &["within 32 s"]);
    lab.start_node(1);
    lab.append("late");
    follow.prints(&lab, "late");
    assert_eq!(follow.printed().matches("(waiting until Ctrl-C)").count(), 1, "{}", follow.printed());
}

#[test]
#[cfg(unix)] // SIGSTOP
fn a_suspended_client_asks_again() {
    use crate::common::send_signal;

    let mut lab = Lab::prepare(1, &[]);
    let append = Running::start(&lab, &["--timeout", "4", "append", "x"]);
    append.prints(&lab, "no leader yet");
    send_signal("STOP", &[append.child.id()]);
    lab.start_node(1);
    lab.wait_for_leader();
    thread::sleep(Duration::from_secs(4));
    send_signal("CONT", &[append.child.id()]);
    append.ends(&lab, 0);
}

#[test]
fn the_time_in_which_nobody_reads_the_output_does_not_count() {
    let lab = Lab::start(1);
    let folder = TempDir::new();
    let input = folder.path().join("input");
    fs::write(&input, numbered(&"x".repeat(10_000), 150)).unwrap();
    let mut command = command(&[&lab.peers()], &["--timeout", "3", "append", "-"]);
    let running = command.stdin(fs::File::open(input).unwrap()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    thread::sleep(Duration::from_secs(5));
    let output = running.unwrap().wait_with_output().unwrap();
    assert_eq!(
        (output.status.code(), text(&output.stdout).lines().count()),
        (Some(0), 150),
        "{}",
        text(&output.stderr)
    );
}

/// A suspended client may leave half a line at the node.
#[test]
fn a_request_that_the_node_has_given_up_reading_is_sent_again() {
    let mut answers = [
        "error bad-request timed out after 10 s waiting for the end of the line",
        "error bad-request too many long requests at the same time; try again later",
        "ok 2@1",
    ]
    .into_iter();
    let node = Played::with(STATUS_1, move |line| match line {
        "session" => Reply::Say(SESSION.to_string()),
        _ => say(answers.next().unwrap()),
    });
    done(&client(&[&node.address], &["append", "x"]), "ok 2@1 \"x\"\n");
}
