//! Runs a story one command at a time, and records the real states of its nodes for the scripts that check the page.

use raft_lab::play::{Inspector, Story};
use raft_lab::raft::Raft;
use raft_lab::types::{Command, Entry, Persistent, Role};

use crate::common::web::json::Json;

#[derive(Default)]
pub struct RecordedStory {
    cluster: Inspector,
    commands: Vec<String>,
    /// The states of all nodes after each command, as JavaScript arrays.
    states: Vec<String>,
}

impl RecordedStory {
    /// Adds the command if it parses and runs. Returns whether it did.
    pub fn try_command(&mut self, command: &str) -> bool {
        // The parser needs the first command, `lab`, for the number of nodes.
        let first_command = self.commands.first().map_or("", String::as_str);
        let Story { lines, error: parse_error } = Story::parse(&format!("{first_command}\n{command}"));
        if parse_error.is_some() || self.cluster.execute(&lines[lines.len() - 1].instruction).is_err() {
            return false;
        }

        let nodes = self.cluster.nodes().zip(1..).map(|((raft, disk), id)| node_as_js(id, raft, disk));
        self.states.push(format!("[{}]", Vec::from_iter(nodes).join(", ")));
        self.commands.push(command.to_string());
        true
    }

    pub fn command_count(&self) -> usize {
        self.commands.len()
    }

    pub fn cluster_size(&self) -> u64 {
        self.cluster.nodes().count() as u64
    }

    /// Restart only such a node. A failed restart is left out of the story, but it still advances the cluster's clock,
    /// which then differs from the page's clock.
    pub fn is_down(&self, node: u64) -> bool {
        self.cluster.nodes().zip(1..).any(|((raft, _), id)| id == node && raft.is_none())
    }

    /// Returns the leader with the highest id, which may be a stale leader.
    pub fn any_leader(&self) -> Option<u64> {
        let roles = self.cluster.nodes().map(|(raft, _)| raft.map(Raft::role));
        roles.zip(1..).filter(|(role, _)| *role == Some(Role::Leader)).map(|(_, id)| id).last()
    }

    /// Returns the JavaScript object `{story, states}`.
    pub fn to_js(&self) -> String {
        format!("{{story: {}, states: [{}]}}", Json::string(self.commands.join("\n")), self.states.join(", "))
    }
}

/// `raft` is `None` if the node is down.
fn node_as_js(id: u64, raft: Option<&Raft>, disk: &Persistent) -> String {
    let term = disk.current_term;
    let vote = disk.voted_for.map_or(0, |id| id.0);
    let base = format!("{{i: {}, t: {}}}", disk.base.index, disk.base.term);
    let log = Vec::from_iter(disk.entries.iter().map(entry_as_js)).join(", ");
    let volatile_state = raft.map_or("up: false".to_string(), volatile_state_as_js);
    format!("{{id: {id}, term: {term}, vote: {vote}, base: {base}, log: [{log}], {volatile_state}}}")
}

fn entry_as_js(Entry { id, command, .. }: &Entry) -> String {
    match command {
        Command::Append { text, .. } => format!("{{i: {}, t: {}, w: '\"{text}\"'}}", id.index, id.term),
        _ => format!("{{i: {}, t: {}, w: 'no-op'}}", id.index, id.term),
    }
}

fn volatile_state_as_js(raft: &Raft) -> String {
    let role = raft.role();
    let commit = raft.commit_index();
    let leader = raft.leader().map_or(0, |id| id.0);
    let ballots = ballots_as_js(raft);
    let next: String = raft.progress().iter().map(|(id, index, _)| format!("{}: {index}, ", id.0)).collect();
    let matched: String = raft.progress().iter().map(|(id, _, index)| format!("{}: {index}, ", id.0)).collect();
    format!(
        "up: true, role: '{role}', commit: {commit}, leader: {leader}, ballots: {{{ballots}}}, \
         next: {{{next}}}, match: {{{matched}}}"
    )
}

/// `Raft` has no accessor for a candidate's votes, so this extracts them from its `Debug` output, which contains
/// `ballots: {NodeId(1): true, …}`.
fn ballots_as_js(raft: &Raft) -> String {
    if matches!(raft.role(), Role::Follower | Role::Leader) {
        return String::new();
    }

    let debug = format!("{raft:?}");
    let (_, rest) = debug.split_once("ballots: {").unwrap();
    let (ballots, _) = rest.split_once('}').unwrap();
    ballots.replace("NodeId(", "").replace(')', "")
}
