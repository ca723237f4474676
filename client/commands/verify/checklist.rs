//! Evaluates the lab's checklist: for each item, finds the log lines that demonstrate it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_lab::event::{Fact, Source, StartSettings};
use raft_lab::types::{Index, NodeId, Role, Term};
use raft_lab::verify::logs::{LogLine, Logs};

/// The answer to a question of the checklist.
pub enum Observation {
    /// This run shows it: what has happened, and the numbers of the lines that prove it.
    Seen { what: String, lines: Vec<usize> },
    /// This run does not show it, and why. That is no failure.
    NotSeen(String),
}

fn not_seen(why: &str) -> Observation {
    Observation::NotSeen(why.to_owned())
}

/// A node's process from its start, or from where its log starts, to its last line.
struct ProcessSpan {
    node: NodeId,
    first: usize,
    last: usize,
    /// The node has run before: this process is a restart.
    again: bool,
    /// The first line of the node's next process, if there is one.
    next: Option<usize>,
}

impl ProcessSpan {
    /// Has it led, or taken a heartbeat or an entry from a leader?
    fn has_followed(&self, lines: &[LogLine]) -> bool {
        let mut own = lines[self.first..=self.last].iter().filter(|line| line.event.node == self.node);
        own.any(|line| match line.event.fact {
            Fact::HeartbeatReceived { .. } | Fact::Installed { .. } | Fact::Append { .. } => true,
            _ => line.event.role == Role::Leader,
        })
    }
}

/// The four runs under their names in README.md, and two more questions; each with its answer.
pub fn answers(logs: &Logs) -> [(&'static str, Observation); 6] {
    let lines = &logs.lines;
    let processes = processes(lines);
    [
        ("typical run", typical_run(lines)),
        ("split vote", split_vote(lines)),
        ("dead leader", elections_after_stops(lines, &processes)),
        ("dead follower", follower_stopped(lines, &processes)),
        ("each restarted node rejoined and caught up", revived(lines, &processes)),
        ("all appended entries are on all nodes", on_all_nodes(logs)),
    ]
}

fn processes(lines: &[LogLine]) -> Vec<ProcessSpan> {
    let mut processes: Vec<ProcessSpan> = Vec::new();
    let mut last: BTreeMap<NodeId, usize> = BTreeMap::new();
    for (number, line) in lines.iter().enumerate() {
        let node = line.event.node;
        let before = last.get(&node).copied();
        match before.filter(|_| !line.is_first) {
            Some(process) => processes[process].last = number,
            None => {
                before.into_iter().for_each(|process| processes[process].next = Some(number));
                last.insert(node, processes.len());
                processes.push(ProcessSpan { node, first: number, last: number, again: before.is_some(), next: None });
            }
        }
    }
    processes
}

fn is_election(line: &LogLine) -> bool {
    line.event.role == Role::Leader && matches!(line.event.fact, Fact::State { .. })
}

/// An election, and then a client's entry that is appended and committed.
fn typical_run(lines: &[LogLine]) -> Observation {
    let Some(first) = lines.iter().position(is_election) else { return not_seen("no line shows a leader's election") };
    let shown = (first..lines.len()).find_map(|at| match &lines[at].event.fact {
        Fact::Append { span, source: Source::Client } => Some((at, span.first.index)),
        _ => None,
    });
    let commit = shown.and_then(|(at, index)| (at..lines.len()).find(|at| committed(&lines[*at]) >= Some(index)));
    let Some(commit) = commit else { return not_seen("a leader was elected, but no client's entry was committed") };
    let what = format!("{} was elected, and a client's entry was committed", lines[first].event.node);
    Observation::Seen { what, lines: vec![first, commit] }
}

/// A leader's process that ended, and the next election of a later term. The winner must have been running all the
/// time: a restart of the whole cluster is no dead-leader run.
fn elections_after_stops(lines: &[LogLine], processes: &[ProcessSpan]) -> Observation {
    let elections: Vec<usize> = (0..lines.len()).filter(|at| is_election(&lines[*at])).collect();
    let next = |process: &ProcessSpan| {
        let term = lines[process.last].event.term;
        let later = &elections[elections.partition_point(|at| *at <= process.last)..];
        later.iter().copied().find(|at| lines[*at].event.term > term)
    };
    let ended = |process: &&ProcessSpan| lines[process.last].event.role == Role::Leader;
    // That a leader's log ends does not show a stop: the run may just end there. So the leader counts as stopped only
    // if it starts again, or if another election follows.
    let stops: Vec<(&ProcessSpan, Option<usize>)> = processes
        .iter()
        .filter(ended)
        .map(|process| (process, next(process)))
        .filter(|(process, next)| next.is_some() || process.next.is_some())
        .collect();
    let starts: BTreeSet<(NodeId, usize)> = processes.iter().map(|process| (process.node, process.first)).collect();
    let ran_on = |stop: &ProcessSpan, won: &usize| {
        let winner = lines[*won].event.node;
        starts.range((winner, stop.last)..(winner, *won)).next().is_none()
    };
    let Some((process, next)) = stops.iter().find_map(|(stop, won)| Some((stop, won.filter(|won| ran_on(stop, won))?)))
    else {
        return match stops.first() {
            None => not_seen("no leader was stopped"),
            Some((process, _)) => {
                not_seen(&format!("the leader {} was stopped, but no node that kept running replaced it", process.node))
            }
        };
    };
    let (old, new) = (&lines[process.last].event, &lines[next].event);
    let what = format!("{}, leader of t{}, goes silent, and {} leads t{}", old.node, old.term, new.node, new.term);
    Observation::Seen { what, lines: vec![process.last, next] }
}

/// The index through which the node has committed entries, if the line shows it.
fn committed(line: &LogLine) -> Option<Index> {
    match &line.event.fact {
        Fact::Commit { span } => Some(span.last.index),
        Fact::Installed { last, .. } => Some(last.index),
        Fact::Start { snapshot, .. } => Some(snapshot.index),
        _ => None,
    }
}

/// Has each node committed the same entries? The last line in which a node names its commit index counts.
fn on_all_nodes(logs: &Logs) -> Observation {
    let mut through: BTreeMap<NodeId, (Index, Option<usize>)> = BTreeMap::new();
    for (number, line) in logs.lines.iter().enumerate() {
        let last = through.entry(line.event.node).or_default();
        *last = committed(line).map_or(*last, |index| (index, Some(number)));
    }
    let most = through.values().map(|(index, _)| *index).max().unwrap_or(0);
    if most == 0 {
        return not_seen("no entry is committed");
    }
    let behind: Vec<String> = through
        .iter()
        .filter(|(_, (index, _))| *index < most)
        .map(|(node, (index, _))| format!("{node} has committed only through {index}"))
        .collect();
    if !behind.is_empty() {
        return Observation::NotSeen(format!("entry {most} is committed, but {}", behind.join(", ")));
    }
    match logs.silent().len() {
        0 => {
            let what = format!("all {} nodes have committed through entry {most}", through.len());
            Observation::Seen { what, lines: through.values().filter_map(|(_, line)| *line).collect() }
        }
        unheard => Observation::NotSeen(format!("no log output from {unheard} of {} nodes", unheard + through.len())),
    }
}

/// What became of a node that started again.
struct Revival {
    node: NodeId,
    first: usize,
    /// Through which index it should have everything: what was committed when it came back.
    due: Index,
    /// The first line that shows that it has everything through `due`.
    has: Option<usize>,
    /// It leads, or took a heartbeat or an entry from a leader.
    follows: bool,
    /// It was stopped again too soon to follow a leader and to get everything.
    stopped: bool,
}

fn revivals(lines: &[LogLine], processes: &[ProcessSpan]) -> Vec<Revival> {
    // For each line: the highest index that any node has logged as committed up to there.
    let reported: Vec<Index> = lines
        .iter()
        .scan(0, |most, line| {
            *most = committed(line).unwrap_or(0).max(*most);
            Some(*most)
        })
        .collect();
    let revival = |process: &ProcessSpan| {
        let due = process.first.checked_sub(1).map_or(0, |before| reported[before]);
        let own = || (process.first..=process.last).filter(|at| lines[*at].event.node == process.node);
        let has = own().find(|at| committed(&lines[*at]).is_some_and(|index| index >= due));
        let follows = process.has_followed(lines);
        let stopped = (!follows || has.is_none()) && stopped_soon(lines, process);
        Revival { node: process.node, first: process.first, due, has, follows, stopped }
    };
    // On a running cluster, a story keeps a crashed node isolated, and crashes it once more for its restart.
    let is_isolated = |process: &ProcessSpan| {
        let has_crashed = process.next.is_some() && matches!(lines[process.last].event.fact, Fact::Fault { .. });
        has_crashed && !process.has_followed(lines)
    };
    processes.iter().filter(|process| process.again && !is_isolated(process)).map(revival).collect()
}

/// Was the process stopped before it had run beside a leader for one election timeout? A node that prints nothing for
/// longer than that at the end of the run counts as stopped.
fn stopped_soon(lines: &[LogLine], process: &ProcessSpan) -> bool {
    let (first, last) = (&lines[process.first].event, &lines[process.last].event);
    let Fact::Start { settings: StartSettings::Known { election_timeout: (_, patience), .. }, .. } = &first.fact else {
        return false;
    };
    let silence = lines.last().map_or(Duration::ZERO, |line| line.event.at.saturating_sub(last.at));
    let ended = process.next.is_some() || silence > *patience;
    let leader = lines[process.first..=process.last]
        .iter()
        .find(|line| line.event.role == Role::Leader && line.event.node != process.node);
    let beside = leader.map_or(Duration::ZERO, |leader| last.at.saturating_sub(leader.event.at));
    ended && beside < *patience && !matches!(last.fact, Fact::Error { .. })
}

/// The nodes whose last process never followed a leader: their story is incomplete.
pub fn lagging(logs: &Logs) -> Vec<String> {
    let all = revivals(&logs.lines, &processes(&logs.lines));
    let last: BTreeMap<NodeId, Revival> = all.into_iter().map(|revival| (revival.node, revival)).collect();
    let lagging = last.into_values().filter(|revival| !revival.follows && !revival.stopped);
    lagging
        .map(|revival| {
            let place = logs.lines.get(revival.first).map(|line| logs.place(line.place)).unwrap_or_default();
            format!("{} restarted at {place} and never followed a leader", revival.node)
        })
        .collect()
}

/// A node that starts again gets everything that was committed when it came back, from a leader or as one.
fn revived(lines: &[LogLine], processes: &[ProcessSpan]) -> Observation {
    let all = revivals(lines, processes);
    let names = |revivals: &[&Revival]| {
        let nodes: BTreeSet<NodeId> = revivals.iter().map(|revival| revival.node).collect();
        nodes.iter().map(NodeId::to_string).collect::<Vec<_>>()
    };
    let (stopped, judged): (Vec<&Revival>, Vec<&Revival>) = all.iter().partition(|revival| revival.stopped);
    let lacking: Vec<&Revival> =
        judged.iter().copied().filter(|revival| !revival.follows || revival.has.is_none()).collect();
    let soon = match names(&stopped).join(", ") {
        nodes if nodes.is_empty() => nodes,
        nodes => format!("; stopped again before catching up: {nodes}"),
    };
    let count = judged.len();
    if count == 0 {
        return Observation::NotSeen(format!("no node was restarted{soon}"));
    }
    if !lacking.is_empty() {
        return Observation::NotSeen(format!(
            "{} of {count} restarts do not show it: {}{soon}",
            lacking.len(),
            names(&lacking).join(", ")
        ));
    }
    let due = judged.iter().map(|revival| revival.due).max().unwrap_or(0);
    let nodes = names(&judged);
    let has = if nodes.len() > 1 { "have" } else { "has" };
    let what = format!("{count} of {count} restarts; {} {has} caught up through entry {due}{soon}", nodes.join(", "));
    Observation::Seen {
        what,
        lines: judged.iter().flat_map(|revival| [Some(revival.first), revival.has]).flatten().collect(),
    }
}

/// A round of votes that no candidate won, and the election that ended it.
fn split_vote(lines: &[LogLine]) -> Observation {
    let won: BTreeSet<Term> = lines.iter().filter(|line| is_election(line)).map(|line| line.event.term).collect();
    let mut stood: BTreeMap<Term, usize> = BTreeMap::new();
    let split = lines.iter().enumerate().find_map(|(number, line)| {
        let event = &line.event;
        let stands = event.role == Role::Candidate && matches!(event.fact, Fact::State { .. });
        let first = *stood.entry(event.term).or_insert(stands.then_some(number)?);
        let split = lines[first].event.node != event.node && !won.contains(&event.term);
        split.then_some((first, number))
    });
    let Some((first, second)) = split else { return not_seen("no two candidates split the votes of a term") };
    let term = lines[second].event.term;
    let next = (second..lines.len()).find(|at| is_election(&lines[*at]) && lines[*at].event.term > term);
    let Some(next) = next else { return Observation::NotSeen(format!("nobody won t{term}, and no election follows")) };
    let leader = &lines[next].event;
    let what = format!("nobody won t{term}, and {} leads t{}", leader.node, leader.term);
    Observation::Seen { what, lines: vec![first, second, next] }
}

/// A follower's process that ended, and started again while the same leader kept leading.
fn follower_stopped(lines: &[LogLine], processes: &[ProcessSpan]) -> Observation {
    let leading: Vec<usize> = (0..lines.len()).filter(|at| lines[*at].event.role == Role::Leader).collect();
    let stop = processes.iter().find_map(|process| {
        let (end, again) = (&lines[process.last].event, process.next?);
        let leads = *leading.get(leading.partition_point(|at| *at < again))?;
        let stayed = end.role == Role::Follower && lines[leads].event.term == end.term;
        (stayed && process.has_followed(lines)).then_some([process.last, again, leads])
    });
    let Some(shown) = stop else { return not_seen("no follower was stopped and restarted under the same leader") };
    let [node, _, leader] = shown.map(|line| &lines[line].event);
    let what = format!("{} was down, and {} stayed the leader of t{}", node.node, leader.node, leader.term);
    Observation::Seen { what, lines: shown.to_vec() }
}
