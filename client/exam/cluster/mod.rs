//! `client cluster FILE.py`: runs a student's file as the lab's three nodes in real time, and serves the live page.

mod student_nodes;

use std::fs;
use std::path::{self, Path};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex};

use raft_lab::settings::cluster::Cluster;
use raft_lab::types::NodeId;

use crate::exam::student::ALL;
use crate::exam::student::network::Network;
use crate::exam::student::output::Output;
use crate::exam::student::page_writer::{PageWriter, verdict};
use crate::exam::student::processes::{Processes, Python};
use crate::page::tape::Tape;
use crate::reach::console::{self, ConsoleCommand};
use crate::server;
use crate::terminal::json::Json;
use crate::terminal::options::Arguments;
use crate::terminal::output::{Failure, print};
use crate::terminal::palette;
use student_nodes::{FRAME, StudentNodes};

/// After this many updates of the page the run is judged.
const FRAMES: u32 = 20;

pub fn run_cluster(file: &str, arguments: &Arguments) -> Result<(), Failure> {
    let wrong = |error| Failure::Usage(format!("{file}: {error}"));
    let path = path::absolute(file).and_then(|path| fs::read(&path).map(|_| path)).map_err(wrong)?;
    let (colors, python) = (palette::chosen(arguments)?, Python::get("cluster FILE")?);
    let (quit, end) = sync_channel(1);
    let closed = quit.clone();
    let reader = move |node: NodeId, line: Option<&str>| {
        let name = format!("{node}  |");
        let name = if colors { palette::paint(node, &name) } else { name };
        let ended =
            || format!("client  | {node} has exited; type start {} to reload the file and restart it\n", node.0);
        if print(&line.map_or_else(ended, |line| format!("{name} {line}\n"))).is_err() {
            let _ = closed.try_send(());
        }
    };
    let (network, output) = (Network::open()?, Output::new(Box::new(reader)));
    let own = path.clone();
    let processes = Arc::new(Mutex::new(Processes::new(&python, path, &network, &Arc::new(output))?));
    let (nodes, cluster) = (StudentNodes { network, processes }, Cluster::of_size(3).map_err(Failure::Usage)?);
    let (starts, runs) = (nodes.clone(), |_| "restarted with the current version of the file".to_string());
    let start = Box::new(move |node| starts.start(&[node], &[]).map(runs).map_err(|why| why.words().to_string()));
    let page = server::serve_cluster(&cluster, arguments, start, Box::new(nodes.clone()))?;
    let help = format!(
        "client  | commands to type here: stop 1 (kill node 1), start 1 (reload the file and restart it), quit
client  | the page of this run, for a browser: {}\n",
        page.address
    );
    let version = &python.version;
    print(&format!("client  | Python {version} runs {file} unchanged, as three nodes, with your permissions\n{help}"))?;
    nodes.start(&ALL, &[])?;
    let started = nodes.clone();
    console::listen(move |order| match order {
        ConsoleCommand::Quit => quit.send(()).is_err(),
        ConsoleCommand::NoMore => false,
        ConsoleCommand::Stop(node) if started.network.runs(node) => {
            started.processes().stop(node);
            true
        }
        ConsoleCommand::Start(node) if ALL.contains(&node) => match started.start(&[node], &[]) {
            Ok(()) => true,
            Err(why) => print(&format!("client  | {}\n", why.words())).is_ok(),
        },
        _ => print(&help).is_ok(),
    })?;
    show(&nodes, &own, &page.tape, &end)
}

/// Shows the calls on the page, and broken rules there and in the terminal, until the end.
fn show(nodes: &StudentNodes, file: &Path, tape: &Tape, end: &Receiver<()>) -> Result<(), Failure> {
    let mut page_writer = PageWriter::new(nodes.network.clock.began());
    // For each broken rule: when it was found, in seconds after the start; what has happened; and its data for the
    // page.
    let mut broken: Vec<(f64, String, Json)> = Vec::new();
    let (mut text, mut saved) = (Vec::new(), 0.0);
    loop {
        for _ in 0..FRAMES {
            if end.recv_timeout(FRAME).is_ok() {
                return Ok(());
            }
            tape.push(page_writer.lines(&mut nodes.network.history()));
        }
        let (latest, now) = (fs::read(file).unwrap_or_default(), nodes.network.clock.now());
        if latest != text {
            (text, saved) = (latest, now);
        }
        let history = nodes.network.history();
        let (found, silence, mut remark) = (history.judge(now), history.silence(now), history.remark());
        // When all nodes run the newly saved file, the rules that the old one broke are forgotten.
        let is_new = history.started.values().all(|started| *started > saved);
        drop(history);
        broken.retain(|(at, ..)| !is_new || *at > saved);
        for found in found {
            if broken.iter().any(|(_, what, _)| *what == found.what) {
                continue;
            }
            let rule = found.rule.replace('\n', "\nclient  | ");
            print(&format!("client  | ✗ {}\nclient  |   {rule}\n", found.what))?;
            let data = page_writer.broken(&found);
            broken.push((now, found.what, data));
        }
        let silence = silence.map(|silence| page_writer.broken(&silence));
        let shown = broken.iter().map(|(.., data)| data.clone()).chain(silence).collect();
        if !ALL.iter().any(|node| nodes.network.runs(*node)) {
            remark = "no node is running; see their output above".to_string();
        }
        tape.set_verdict(&verdict(shown, &remark));
    }
}
