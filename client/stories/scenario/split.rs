//! Forces an election without a winner (§5.2), for `client split-vote` and for the page's button.
//!
//! It is a story like the others. The candidates ask for votes before any of them hears of another, and each voter
//! hears its own candidate first. So the votes are shared evenly, and nobody has a majority without the vote of the old
//! leader.

use std::time::Instant;

use std::time::Duration;

use raft_lab::play::Story;
use raft_lab::types::NodeId;

use super::cast::Cast;
use super::interpreter::Interpreter;
use super::narrator::Narrator;
use super::script::Script;
use super::stage::{Stage, Stop};
use crate::reach::connection::ATTEMPT;
use crate::reach::faults::joined;
use crate::reach::status::{answers, ask_all, leader};
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

/// The heartbeat interval of the lab.
const HEARTBEAT: Duration = Duration::from_secs(2);

/// What each running node does.
struct SplitVote {
    leader: Option<NodeId>,
    candidates: Vec<NodeId>,
    /// They vote for one of the candidates.
    voters: Vec<NodeId>,
}

/// Splits the vote in a running cluster, ends the faults, and waits for the election that has a winner. The candidates
/// are the `named` nodes, or all but the leader.
pub fn split_vote(options: &Options, named: &[NodeId], narrator: Narrator) -> Result<(), Failure> {
    let split = SplitVote::choose(options, named)?;
    let size = options.cluster.size();
    let Story { lines, .. } = Story::read(&split.story(size));
    let script = Script { name: "split-vote".to_string(), sentence: String::new(), size, pre_vote: None, lines };
    let mut stage = Stage::new(Cast::given(options)?, narrator, HEARTBEAT);
    let runs =
        |node: &NodeId| split.leader == Some(*node) || split.candidates.contains(node) || split.voters.contains(node);
    stage.dead = stage.running().into_iter().filter(|node| !runs(node)).map(|node| (node, 0)).collect();
    let played = Interpreter::play(&script, &mut stage);
    // The cluster must go on, even after a failure.
    let healed = stage.heal();
    let failure = |stop| match stop {
        Stop::Broken(why) => Failure::NotDone(why),
        Stop::Failed(failure) => failure,
    };
    let term = played.map_err(failure)? + 1;
    healed?;
    let began = Instant::now();
    let won = stage.need("the next leader", &|stage| stage.leader().filter(|leader| leader.1 > term));
    let (leader, next) = won.map_err(failure)?;
    stage.narrator.print(&format!(
        "\nt{term} has no leader: {} have voted for themselves, nobody has a majority\n{leader} leads t{next}, {:.1} s later: \
         look for STATE candidate -> leader\n",
        joined(&split.candidates),
        began.elapsed().as_secs_f64()
    ))
}

impl SplitVote {
    fn choose(options: &Options, named: &[NodeId]) -> Result<SplitVote, Failure> {
        let polled = ask_all(options, ATTEMPT.min(options.timeout));
        let leader = leader(answers(&polled)).map(|status| status.node);
        if let Some(leader) = leader.filter(|leader| named.contains(leader)) {
            return Err(Failure::Usage(format!("split-vote: {leader} is the leader; name two followers, or no nodes")));
        }
        let is_up = |node: &NodeId| answers(&polled).any(|status| status.node == *node);
        let others = options.cluster.members().map(|(node, _)| node).filter(|node| Some(*node) != leader);
        let (up, down): (Vec<NodeId>, Vec<NodeId>) = others.partition(is_up);
        let is_candidate = |node: &NodeId| named.is_empty() || named.contains(node);
        let (candidates, voters): (Vec<NodeId>, Vec<NodeId>) = up.into_iter().partition(is_candidate);
        if candidates.len() < named.len().max(2) {
            let down: Vec<NodeId> = down.into_iter().filter(is_candidate).collect();
            let help = if down.is_empty() {
                "use a cluster of at least three nodes".into()
            } else {
                options.runner().start(&down)
            };
            let why = "needs at least two running followers";
            return Err(Failure::NotDone(format!("split-vote: {why}; help: {help}")));
        }
        Ok(SplitVote { leader, candidates, voters })
    }

    fn story(&self, size: u64) -> String {
        let (candidates, voters) = (&self.candidates, &self.voters);
        let links = |links: Vec<String>| format!("deliver {}", links.join(" "));
        let mut lines = vec![format!("lab {size}")];
        if let Some(leader) = self.leader {
            let others: Vec<String> = candidates.iter().chain(voters).map(|node| node.0.to_string()).collect();
            lines.push("# Without the vote of the one that led nobody can reach a majority.".to_string());
            lines.push(format!("partition {} | {}", leader.0, others.join(" ")));
        }
        lines.push(
            "# The timers fire before any of these nodes gets a vote request. Each asks for the votes of all."
                .to_string(),
        );
        lines.extend(candidates.iter().map(|node| format!("timer {}", node.0)));
        // Each voter first hears its own candidate: once for the pre-vote, and once for the vote.
        let pairs = voters.iter().zip(candidates.iter().cycle());
        let own = links(pairs.map(|(voter, node)| format!("{}->{}", node.0, voter.0)).collect());
        lines.extend((!voters.is_empty()).then(|| own.clone()));
        lines.push(links(candidates.iter().map(|node| format!("{}->*", node.0)).collect()));
        lines.push(links(candidates.iter().map(|node| format!("*->{}", node.0)).collect()));
        lines.extend((!voters.is_empty()).then_some(own));
        lines.push("deliver".to_string());
        lines.extend(candidates.iter().map(|node| format!("see {}: t1 VOTE voted {node}", node.0)));
        lines.extend(candidates.iter().take(voters.len()).map(|node| format!("see {}: t1 VOTE received", node.0)));
        lines.push("never t1 LEADER".to_string());
        lines.join("\n")
    }
}
