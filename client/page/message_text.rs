//! Describes a message between nodes for a student, with the names of Figure 2 of the Raft paper.

use raft_lab::event::Reason;
use raft_lab::play::traffic::SentMessage;
use raft_lab::types::Term;
use raft_lab::types::message::{Body, Conflict, Message};

use crate::stories::Variable;

#[derive(PartialEq)]
pub struct MessageText {
    /// The symbol with which the page draws this message between the nodes.
    pub symbol: &'static str,
    pub kind: &'static str,
    pub term: Term,
    /// The names and values of the fields, except for the term. Those that the paper lacks are named in plain words.
    pub fields: Vec<(&'static str, String)>,
}

impl MessageText {
    /// Leaves out the fields that only matter for a variable which is not in `variables`.
    pub fn new(sent: &SentMessage, variables: &[Variable]) -> MessageText {
        let Message { term, body } = &sent.message;
        let (symbol, kind) = symbol_and_kind(body);

        let mut fields = fields(body, variables);
        if let Some(reason) = &sent.denial {
            fields.push(("because", denial_text(reason)));
        }
        MessageText { symbol, kind, term: *term, fields }
    }
}

fn symbol_and_kind(body: &Body) -> (&'static str, &'static str) {
    let answer = |is_yes: bool| if is_yes { "✓" } else { "✗" };

    match body {
        Body::PreVote { .. } => ("?", "PreVote"),
        Body::PreVoteReply { granted } => (answer(*granted), "PreVote reply"),
        Body::RequestVote { .. } => ("?", "RequestVote"),
        Body::RequestVoteReply { granted } => (answer(*granted), "RequestVote reply"),
        Body::AppendEntries { entries, .. } if !entries.is_empty() => ("+", "AppendEntries"),
        Body::AppendEntries { heartbeat: true, .. } => ("♥", "AppendEntries (heartbeat)"),
        Body::AppendEntries { .. } => ("→", "AppendEntries"),
        Body::Matched { .. } => ("✓", "AppendEntries reply"),
        Body::Rejected { .. } | Body::TermIsOver => ("✗", "AppendEntries reply"),
        Body::InstallSnapshot { .. } => ("+", "InstallSnapshot"),
        Body::InstallSnapshotReply { .. } => ("✓", "InstallSnapshot reply"),
        // No built-in story has a slow link or a lost disk.
        Body::Receiving | Body::Refused { .. } => ("•", "notice"),
    }
}

fn fields(body: &Body, variables: &[Variable]) -> Vec<(&'static str, String)> {
    let mut fields = Vec::new();
    match body {
        Body::PreVote { last, .. } | Body::RequestVote { last, .. } if variables.contains(&Variable::LastLog) => {
            fields.push(("lastLogIndex@lastLogTerm", last.to_string()));
        }
        Body::PreVoteReply { granted } | Body::RequestVoteReply { granted } => {
            fields.push(("voteGranted", granted.to_string()));
        }
        Body::AppendEntries { prev, commit, entries, .. } => {
            if variables.contains(&Variable::PrevLog) {
                fields.push(("prevLogIndex@prevLogTerm", prev.to_string()));
            }

            let texts =
                Vec::from_iter(entries.iter().map(|entry| format!("{} {}", entry.id, entry.command.display_text())));
            fields.push(("entries", format!("[{}]", texts.join(", "))));

            if variables.contains(&Variable::CommitIndex) {
                fields.push(("leaderCommit", commit.to_string()));
            }
        }
        Body::Matched { .. } => fields.push(("success", "true".to_string())),
        Body::Rejected { prev, conflict, .. } => {
            fields.push(("success", "false".to_string()));
            let reason = match conflict {
                Conflict::ResumeAt(index) if *index <= prev.index => "my log is too short".to_string(),
                _ => format!("I lack {prev}"),
            };
            fields.push(("because", reason));

            if let Conflict::Term(first) = conflict
                && variables.contains(&Variable::Hint)
            {
                fields.push(("hint", format!("my entries of term {} begin at index {}", first.term, first.index)));
            }
        }
        Body::TermIsOver => fields.push(("success", "false".to_string())),
        Body::InstallSnapshot { meta, .. } => {
            fields.push(("lastIncludedIndex@lastIncludedTerm", meta.last.to_string()))
        }
        _ => {}
    }
    fields
}

fn denial_text(reason: &Reason) -> String {
    match reason {
        Reason::VotedForItself { .. } => "I have voted for myself".to_string(),
        Reason::Voted { candidate } => format!("I have voted for {candidate}"),
        Reason::LogNotUpToDate { own_last, .. } => format!("my log ends at {own_last}"),
        Reason::Leads { leader, .. } | Reason::HeardLeader { leader, .. } => format!("{leader} leads"),
        other => other.to_string(),
    }
}
