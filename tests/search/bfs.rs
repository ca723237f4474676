//! The search: breadth first, so what it finds first is the shortest.

use std::collections::HashMap;
use std::sync::Arc;

use super::cluster_state::{Envelope, Move, Situation};
use super::hashing::{Mix, Names};
use super::history::History;
use crate::play::claims::{Claim, Finding};
use crate::play::entries::Entries;
use crate::play::instruction::Instruction;
use crate::play::members::Members;
use crate::play::members::ReadClaim;
use crate::play::state::VirtualCluster;
use crate::play::{Story, judge};
use crate::types::{NodeId, Role, Term};
use crate::verify::property::Property;

/// What stories may contain.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    pub moves: usize,
    pub crashes: usize,
    pub appends: usize,
    pub reads: usize,
    /// No node stands for election in a later term.
    pub terms: Term,
    /// How many situations the search may remember.
    pub situations: usize,
}

impl Default for Bounds {
    fn default() -> Bounds {
        let all = usize::MAX;
        Bounds { moves: all, crashes: all, appends: all, reads: all, terms: Term::MAX, situations: 20_000_000 }
    }
}

#[derive(Debug, Default)]
pub struct Found {
    /// The shortest story that reaches the goal, or breaks a promise.
    pub story: Option<Vec<String>>,
    /// All stories of so many moves were tried.
    pub depth: usize,
    /// Nothing is left to try within the bounds.
    pub complete: bool,
    pub situations: usize,
    /// It had to remember too many.
    full: bool,
}

/// What is sought.
#[derive(Clone, Debug)]
pub enum Sought {
    /// A story that breaks any promise.
    AnyBreak,
    Break(Property),
    /// One after the other: lines that all of these claims find.
    Lines(Vec<Vec<Claim>>),
}

impl Sought {
    /// The goals of a story. `*: STATE` is a claim for each node.
    fn of(story: &str, members: Members) -> Result<Sought, String> {
        let mut steps = Vec::new();
        for goal in story.lines().filter(|line| line.starts_with("goal ")) {
            let (_, claim) = goal.split_once("see ").ok_or("a goal sees something")?;
            if let Some(promise) = claim.strip_prefix("judge: ") {
                return judge::property(promise).map(Sought::Break);
            }
            let each: Vec<String> = match claim.strip_prefix("*: ") {
                Some(words) => members.all().iter().map(|id| format!("{id}: {words}")).collect(),
                None => vec![claim.to_string()],
            };
            steps.push(
                each.iter().map(|claim| Claim::read(false, claim, members, None)).collect::<Result<Vec<_>, _>>()?,
            );
        }
        Ok(if steps.is_empty() { Sought::AnyBreak } else { Sought::Lines(steps) })
    }

    fn is_silent(&self) -> bool {
        !matches!(self, Sought::Lines(_))
    }
}

#[derive(Clone, Debug)]
struct Place {
    now: Situation,
    history: History,
    /// How many steps of the goal are reached, and which claims of the next one hold, as bits.
    seen: (usize, u64),
    crashes: usize,
    appends: usize,
    reads: usize,
}

impl Place {
    /// Makes a move. Is the goal reached?
    fn make(&mut self, one: Move, search: &Search) -> bool {
        match one {
            Move::Crash { .. } => self.crashes += 1,
            Move::Append(_) => self.appends += 1,
            Move::Read(_) => self.reads += 1,
            Move::Timer(_) | Move::Arrives(_) | Move::Restart(_) => {}
        }
        self.now.make(one);
        let broken = self.history.look(&self.now);
        let reached = match &search.sought {
            Sought::AnyBreak => !broken.is_empty(),
            Sought::Break(promise) => broken.contains(promise),
            Sought::Lines(steps) => self.sees(steps),
        };
        self.now.printed.clear();
        reached
    }

    /// Makes a move after which the story goes on.
    fn go(&mut self, one: Move, search: &Search) {
        self.make(one, search);
        self.now.forget(&search.names, search.sought.is_silent());
    }

    fn sees(&mut self, steps: &[Vec<Claim>]) -> bool {
        for event in &self.now.printed {
            let text = event.to_string();
            let (step, bits) = &mut self.seen;
            let Some(claims) = steps.get(*step) else { return true };
            for (at, claim) in claims.iter().enumerate() {
                let line = std::iter::once((0, Some(event), &*text));
                let holds = matches!(claim.check(line, &Entries::default()), Finding::Holds(_));
                *bits |= u64::from(holds) << at;
            }
            if bits.count_ones() as usize == claims.len() {
                (*step, *bits) = (*step + 1, 0);
            }
        }
        self.seen.0 == steps.len()
    }

    /// The nodes with their past, and the messages under way; of all names for the nodes those with the least number.
    fn likeness(&self, search: &Search) -> (u128, Vec<u64>) {
        let Place { now, history, seen, crashes, appends, reads } = self;
        let mut counts = Mix::new();
        let bounds = &search.bounds;
        // What has no bound need not be counted.
        let count = |used: &usize, most: usize| if most == usize::MAX { 0 } else { *used as u64 };
        counts.add(
            count(crashes, bounds.crashes) << 32 | count(appends, bounds.appends) << 16 | count(reads, bounds.reads),
        );
        let sum = |(at, names): (usize, &Names)| {
            let bits =
                (1..=now.nodes.len() as u64).filter(|id| seen.1 >> (id - 1) & 1 == 1).map(NodeId).collect::<Vec<_>>();
            let mut goal = counts;
            goal.add((seen.0 as u64) << 32 | names.set(bits.iter()));
            let each = now.nodes.values().map(|node| node.likenesses(&search.names)[at]);
            each.fold(history.likeness(&now.nodes, names).wrapping_add(goal.end()), u128::wrapping_add)
        };
        let all: Vec<u128> = search.names.iter().enumerate().map(sum).collect();
        let least = all.iter().min().copied().unwrap_or_default();
        let under_way: Vec<Vec<u64>> =
            now.under_way.iter().map(|sent| now.message(sent, &search.names, search.sought.is_silent())).collect();
        let same = (0..all.len()).filter(|at| all[*at] == least);
        let messages = same.map(|at| {
            let mut messages: Vec<u64> = under_way.iter().map(|under_names| under_names[at]).collect();
            messages.sort_unstable();
            messages
        });
        (least, messages.min().unwrap_or_default())
    }

    /// All that can happen next.
    fn moves(&self, bounds: &Bounds) -> Vec<Move> {
        let mut moves = Vec::new();
        let running = self.now.running();
        for (id, node) in &self.now.nodes {
            let Some(raft) = &node.raft else {
                moves.push(Move::Restart(*id));
                continue;
            };
            let leads = raft.role() == Role::Leader;
            if leads || raft.current_term() < bounds.terms {
                moves.push(Move::Timer(*id));
            }
            if self.crashes < bounds.crashes {
                moves.push(Move::Crash { id: *id, unseen: false });
                if running.iter().any(|peer| peer != id && self.now.leads(*peer)) {
                    moves.push(Move::Crash { id: *id, unseen: true });
                }
            }
            if self.appends < bounds.appends && leads {
                moves.push(Move::Append(*id));
            }
            if self.reads < bounds.reads && leads {
                moves.push(Move::Read(*id));
            }
        }
        let arriving = self.now.under_way.iter().enumerate().filter(|(_, sent)| running.contains(&sent.link.1));
        moves.extend(arriving.map(|(place, _)| Move::Arrives(place)));
        moves
    }
}

/// For each state of the nodes with their past: the messages under way, each time that it came. One with no more
/// messages than an earlier one can do nothing new, since a message may always be lost.
#[derive(Default)]
struct Known(HashMap<u128, Vec<Box<[u64]>>>);

impl Known {
    fn is_new(&mut self, (nodes, messages): (u128, Vec<u64>)) -> bool {
        let known = self.0.entry(nodes).or_default();
        let is_new = !known.iter().any(|all| {
            let mut all = all.iter();
            messages.iter().all(|one| all.any(|other| other == one))
        });
        if is_new {
            known.push(messages.into());
        }
        is_new
    }
}

/// The first way to a situation: its last move, and where the next ones stand. No situation but the first is kept: the
/// search makes the moves again.
struct Step {
    one: Move,
    next: u32,
    count: u16,
    /// Nothing new comes after it.
    ended: bool,
}

struct Search {
    bounds: Bounds,
    sought: Sought,
    names: Vec<Names>,
    known: Known,
    steps: Vec<Step>,
    found: Found,
}

impl Search {
    /// Goes to all situations that are `left` moves away, and tries one more there. Is there a new one? If the goal is
    /// reached, `path` stays as it was.
    fn go_on(&mut self, at: usize, left: usize, place: &Place, path: &mut Vec<Move>) -> bool {
        let mut goes_on = false;
        if left > 0 {
            let first = self.steps[at].next as usize;
            for next in first..first + usize::from(self.steps[at].count) {
                let Step { one, ended, .. } = self.steps[next];
                if ended {
                    continue;
                }
                path.push(one);
                let mut after = place.clone();
                after.go(one, self);
                goes_on |= self.go_on(next, left - 1, &after, path);
                if self.found.full || self.found.story.is_some() {
                    return true;
                }
                path.pop();
            }
        } else {
            let first = self.steps.len();
            // Nothing comes after the last move, so what it leads to need not be known.
            let is_last = self.found.depth + 1 == self.bounds.moves;
            for one in place.moves(&self.bounds) {
                let mut after = place.clone();
                if after.make(one, self) {
                    path.push(one);
                    self.found.story = Some(Vec::new());
                    return true;
                }
                if is_last {
                    continue;
                }
                after.now.forget(&self.names, self.sought.is_silent());
                if self.known.is_new(after.likeness(self)) {
                    self.steps.push(Step { one, next: 0, count: 0, ended: false });
                }
            }
            let count = self.steps.len() - first;
            (self.steps[at].next, self.steps[at].count) = (first as u32, count as u16);
            goes_on = count > 0 || is_last;
            self.found.situations = self.steps.len();
            self.found.full = self.steps.len() > self.bounds.situations;
        }
        self.steps[at].ended = !goes_on;
        goes_on
    }
}

/// All orders of 1 to `size`.
fn orders(size: u64) -> Vec<Vec<u64>> {
    (0..size).fold(vec![vec![]], |all, _| {
        let longer = |order: &Vec<u64>| {
            let left = (1..=size).filter(|one| !order.contains(one)).collect::<Vec<_>>();
            left.into_iter().map(|one| order.iter().copied().chain([one]).collect()).collect::<Vec<_>>()
        };
        all.iter().flat_map(longer).collect()
    })
}

/// Looks for the shortest story that goes on after these lines and reaches their goal. Without a goal: that breaks a
/// promise.
pub fn search(begin: &str, bounds: Bounds) -> Result<Found, String> {
    let (mut cluster, mut history) = (VirtualCluster::default(), History::default());
    for line in Story::read(begin).lines {
        cluster.execute_instruction(&line.says)?;
        history.look(&Situation::of(&cluster));
    }
    let size = cluster.nodes.len() as u64;
    let disks: Vec<u64> = cluster.nodes.values().map(|node| node.config.disk.0).collect();
    let names = orders(size).into_iter().map(|of| Names { of, disks: disks.clone() }).collect();
    let place = Place { now: Situation::of(&cluster), history, seen: (0, 0), crashes: 0, appends: 0, reads: 0 };
    let mut search = Search {
        bounds,
        sought: Sought::of(begin, Members(size))?,
        names,
        known: Known::default(),
        steps: vec![Step { one: Move::Timer(NodeId(0)), next: 0, count: 0, ended: false }],
        found: Found::default(),
    };
    search.known.is_new(place.likeness(&search));
    let mut path = Vec::new();
    while search.found.depth < bounds.moves && !search.found.complete {
        search.found.complete = !search.go_on(0, search.found.depth, &place, &mut path);
        if search.found.full || search.found.story.is_some() {
            break;
        }
        search.found.depth += 1;
    }
    if search.found.story.is_some() {
        search.found.story = Some(lines(cluster, place, &path, &search)?);
    }
    Ok(search.found)
}

/// These moves as the lines of a story. There a message arrives once: one that must arrive again is doubled before.
fn lines(mut cluster: VirtualCluster, place: Place, path: &[Move], search: &Search) -> Result<Vec<String>, String> {
    let members = Members(cluster.nodes.len() as u64);
    let links = |id: NodeId, peers: Vec<NodeId>| -> String {
        peers.iter().map(|peer| format!(" {}->{}", peer.0, id.0)).collect()
    };
    // What arrives with each move.
    let mut now = place.clone();
    let arriving = |one: &Move| {
        let sent = if let Move::Arrives(at) = one { Some(now.now.under_way[*at].clone()) } else { None };
        now.go(*one, search);
        sent
    };
    let arriving: Vec<Option<Arc<Envelope>>> = path.iter().map(arriving).collect();
    let (mut lines, mut now) = (Vec::new(), place);
    for (one, step) in path.iter().zip(0..) {
        let next = match *one {
            Move::Timer(id) => vec![format!("timer {}", id.0)],
            Move::Append(id) => vec![format!("append {0} \"SET {0}\"", id.0)],
            Move::Read(id) => vec![format!("read {}", id.0)],
            Move::Crash { id, unseen: false } => vec![format!("crash {}", id.0)],
            Move::Crash { id, unseen: true } => {
                let leaders = now.now.running().into_iter().filter(|peer| *peer != id && now.now.leads(*peer));
                vec![format!("cut{}", links(id, leaders.collect())), format!("crash {}", id.0)]
            }
            Move::Restart(id) => {
                let cut = links(id, now.now.unaware(id));
                let heal = (!cut.is_empty()).then(|| format!("heal{cut}"));
                [format!("restart {}", id.0)].into_iter().chain(heal).collect()
            }
            Move::Arrives(at) => {
                let sent = &now.now.under_way[at];
                let there = Situation::of(&cluster).under_way.into_iter().filter(|other| other.link == sent.link);
                let there: Vec<_> = there.collect();
                let at = there.iter().position(|other| other.message == sent.message);
                let at = at.ok_or_else(|| format!("after {lines:?} this is not under way: {sent:?}"))?;
                let place = if there.len() == 1 { String::new() } else { format!(".{}", at + 1) };
                let message = format!("{}->{}{place}", sent.link.0.0, sent.link.1.0);
                let again = arriving[step + 1..].iter().flatten().any(|later| Arc::ptr_eq(later, sent));
                let double = again.then(|| format!("duplicate {message}"));
                // The copy comes after all others.
                let message = if again { format!("{}->{}.{}", sent.link.0.0, sent.link.1.0, at + 1) } else { message };
                double.into_iter().chain([format!("deliver {message}")]).collect()
            }
        };
        for line in next {
            cluster.execute_instruction(&Instruction::read(&line, members, &[])?)?;
            lines.push(line);
        }
        now.go(*one, search);
    }
    Ok(lines)
}
