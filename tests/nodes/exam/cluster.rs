//! `client cluster FILE.py`: a student's file runs as three nodes, and only what contradicts the lab is marked.

use std::env;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use raft_lab::text::random::Random;

use super::{GOOD, Variant, changed, client, good, variant, variants};
use crate::common::sample::{choose, is_full, seed};
use crate::common::web::Web;
use crate::common::{PATIENCE, TempDir, free_port};

/// What begins the line of a contradiction.
const MARK: &str = "client  | ✗ ";

/// The three nodes of a file.
pub struct Live {
    web: Web,
    orders: ChildStdin,
    printed: Arc<Mutex<Vec<String>>>,
    file: PathBuf,
    _folder: TempDir,
}

impl Live {
    fn start(code: &str) -> Live {
        let live = Live::launch(code, &[]);
        live.wait(1, "runs, a follower in term 0");
        live
    }

    /// Starts the client with these environment variables.
    pub fn launch(code: &str, variables: &[(&str, &Path)]) -> Live {
        let (folder, port) = (TempDir::new(), free_port());
        let file = folder.path().join("node_JaneDoe.py");
        fs::write(&file, code).unwrap();
        let mut command = client();
        command.args(["cluster", "--http-base", &port.to_string()]).arg(&file).envs(variables.iter().copied());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (orders, output) = (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()));
        let printed = Arc::new(Mutex::new(Vec::new()));
        let lines = printed.clone();
        thread::spawn(move || output.lines().map_while(Result::ok).for_each(|line| lines.lock().unwrap().push(line)));
        Live { web: Web::beside(child, port), orders, printed, file, _folder: folder }
    }

    fn order(&mut self, line: &str) {
        writeln!(self.orders, "{line}").unwrap();
    }

    /// The page's button, and the answer True.
    fn append(&self, text: &str) {
        self.web.post(1, "/admin/append", &format!(r#"{{"text":"{text}"}}"#)).expect(200);
    }

    fn count(&self, part: &str) -> usize {
        self.printed.lock().unwrap().iter().filter(|line| line.contains(part)).count()
    }

    /// Waits until this many lines have this part.
    pub fn wait(&self, count: usize, part: &str) {
        let began = Instant::now();
        while self.count(part) < count {
            assert!(began.elapsed() < 2 * PATIENCE, "never {count} lines with {part:?}:\n{}", self.text());
            thread::sleep(Duration::from_millis(20));
        }
    }

    fn text(&self) -> String {
        self.printed.lock().unwrap().join("\n")
    }
}

/// The correct node, with timers of its own that are short.
fn quick() -> String {
    let quick = GOOD.replace("(6, 10), 2", "(1, 2), 0.3");
    assert_ne!(quick, GOOD);
    quick
}

#[test]
#[ignore = "needs python3"]
fn a_students_file_runs_as_it_was_saved_last() {
    let mut live = Live::start(&quick());
    live.wait(1, "now a leader");
    live.append("SET 5");
    // A wrong file ends its own node alone.
    fs::write(&live.file, "def :").unwrap();
    live.order("start 2");
    live.wait(1, "node_2  | SyntaxError");
    live.wait(1, "node_2 has exited");
    live.append("ADD 1");
    fs::write(&live.file, quick().replace("runs, a follower", "is the new one, a follower")).unwrap();
    live.order("start 2");
    live.wait(1, "node_2  | node 2 is the new one");
    let news = live.web.get(1, "/page/news").expect(200).body;
    assert!(news.contains(r#"node_2 starts"#) && news.contains(r#""words":"\"ADD 1\"""#), "{news}");
    assert!(live.web.get(1, "/keys/a").expect(409).error().contains("no keys"));
    assert_eq!(live.count(MARK), 0, "{}", live.text());
}

/// A call to a stopped node, and one with a wrong number of arguments.
#[test]
#[ignore = "needs python3"]
fn an_exception_is_a_row_on_the_page_and_shows_the_students_own_lines_in_the_terminal() {
    let ends = variant("heartbeats_end").code;
    let ends = ends.replace("(6, 10), 2", "(1, 2), 0.3");
    let more = "-             answers = self.everyone('heartbeat', entry)\n\
                +             answers = self.everyone('heartbeat', self.term, entry)";
    for (code, exception) in [(&ends, "socket.gaierror"), (&changed(&ends, more, "more"), "xmlrpc.client.Fault")] {
        let mut live = Live::start(code);
        live.wait(1, "now a leader");
        live.order("stop 3");
        live.wait(1, &format!("| {exception}: "));
        let text = live.text();
        assert!(text.contains("node_JaneDoe.py\", line ") && !text.contains("client.py"), "{text}");
        let row = format!(r#""kind":"raised","call":"{exception} (line "#);
        let says = if code == &ends { "died from an exception" } else { "heartbeat() of node_" };
        let began = Instant::now();
        let mut news = String::new();
        while !(news.contains(&row) && news.contains(says)) {
            assert!(began.elapsed() < PATIENCE, "{exception}{says}: not in {news}");
            thread::sleep(Duration::from_millis(50));
            news = live.web.get(1, "/page/news").expect(200).body;
        }
    }
}

/// Python's server compresses a long answer if the caller accepts that.
#[test]
#[ignore = "needs python3"]
fn a_long_answer_is_shown() {
    let heard = "          print(f'heartbeat heard, with {leader_entry!r}')\n";
    let live = Live::start(&changed(&quick(), &format!("{heard}+         return ['SET 5'] * 99"), "long"));
    let began = Instant::now();
    while !live.web.get(1, "/page/news").expect(200).body.contains("heartbeat('') = ['SET 5', ") {
        assert!(began.elapsed() < PATIENCE, "{}", live.text());
        thread::sleep(Duration::from_millis(50));
    }
}

/// Each of these shows its fault when the lab's client appends, or two nodes stand at once.
#[test]
#[ignore = "long, needs python3"]
fn what_contradicts_the_lab_is_marked() {
    thread::scope(|scope| {
        for (name, splits, mark) in [
            ("string_never_sent", false, "though no follower accepted the string"),
            ("string_to_one", false, "never receives it"),
            ("vote_by_candidate", true, "votes twice in term"),
            ("counts_answers", true, "leads, though both others refused"),
        ] {
            scope.spawn(move || {
                let node = variant(name);
                let live = Live::start(&node.code);
                if splits {
                    live.web.post(1, "/admin/split-vote", "{}").expect(200);
                } else {
                    live.wait(1, "now a leader");
                    // The judge wants a quiet time before a string.
                    thread::sleep(Duration::from_secs(6));
                    live.append("SET 5");
                }
                live.wait(1, mark);
                let news = live.web.get(1, "/page/news").expect(200).body;
                assert!(news.contains(mark) && news.contains("?"), "{news}");
            });
        }
    });
}

/// Random buttons and strings, in the lab's time.
fn play(node: &Variant, seed: u64, lasts: Duration) -> Result<(), String> {
    let (mut live, mut random, began) = (Live::start(&node.code), Random::from_seed(seed), Instant::now());
    let mut strings = 0;
    while began.elapsed() < lasts {
        let (one, other) = (1 + random.below(3), 1 + random.below(2));
        let other = if other < one { other } else { other + 1 };
        let fault = |words: String| format!(r#"{{"node":"{one}","fault":"{words}"}}"#);
        let (path, body) = match random.below(16) {
            0 => ("/admin/fault", fault("crash".to_string())),
            1 | 2 => ("/admin/fault", fault(format!("crash --for {}s", 1 + random.below(15)))),
            3 | 4 => ("/admin/start", format!(r#"{{"node":"{one}"}}"#)),
            5 => ("/admin/fault", fault(format!("pause {}s", 1 + random.below(12)))),
            6 => ("/admin/fault", fault(format!("cut {other}"))),
            7 => ("/admin/fault", fault(format!("delay {other} {}ms", 100 + random.below(900)))),
            8 | 9 => ("/admin/heal", "{}".to_string()),
            10 => ("/admin/split-vote", "{}".to_string()),
            _ => {
                strings += 1;
                ("/page/append", format!(r#"{{"text":"SET {strings}"}}"#))
            }
        };
        // A button may refuse: the node does not run, for example.
        live.web.post(1, path, &body);
        // Some moments are quiet, so that the judge looks at strings too.
        let most = Duration::from_secs(if random.one_in(3) { 25 } else { 4 });
        thread::sleep(random.duration(Duration::from_millis(10), most));
    }
    live.order("quit");
    thread::sleep(Duration::from_secs(1));
    if live.count(MARK) == 0 { Ok(()) } else { Err(format!("{} with the seed {seed}:\n{}", node.name, live.text())) }
}

/// `HONEST=all` plays all correct nodes, five at a time; `HONEST=polls` one of them. `SEED` repeats a run's buttons.
#[test]
#[ignore = "long, needs python3"]
fn no_honest_run_is_marked() {
    let seed = seed();
    let (count, seconds) = if is_full() { (5, 150) } else { (2, 60) };
    let mut honest: Vec<Variant> = variants().into_iter().filter(|node| node.word == "ok").collect();
    honest.push(good("good"));
    let chosen = env::var("HONEST").unwrap_or_default();
    match chosen.as_str() {
        "" => honest = choose(honest, count, seed),
        "all" => {}
        name => honest.retain(|node| node.name == name),
    }
    assert!(!honest.is_empty(), "HONEST={chosen}: no correct node has this name");
    let lasts = Duration::from_secs(seconds);
    let marked: Vec<String> = honest
        .chunks(5)
        .flat_map(|nodes| {
            thread::scope(|scope| {
                let played: Vec<_> = nodes.iter().map(|node| scope.spawn(move || play(node, seed, lasts))).collect();
                played.into_iter().filter_map(|one| one.join().unwrap().err()).collect::<Vec<_>>()
            })
        })
        .collect();
    assert!(marked.is_empty(), "{}", marked.join("\n\n"));
}
