//! Sends the raft loop's answers to the clients' connections, and logs the CLIENT lines. [`crate::requests`] decides
//! what the answers are.

use std::sync::Arc;
use std::time::Duration;

use super::replica::Replica;
use crate::event::{EntryText, Fact};
use crate::node::answers::reply::Reply;
use crate::node::answers::{ReplyWriter, write_all};
use crate::node::event_log::client_lines::ClientLineLimiter;
use crate::node::inbox::ReplyTo;
use crate::node::limits::GROUP_COMMIT_THRESHOLD;
use crate::requests::local_reads::LocalReads;
use crate::requests::{Response, questions};
use crate::store::Applied;
use crate::text::random::Random;
use crate::types::Entry;
use crate::wire::client::{Answer, Request};

pub struct Clients {
    /// The connections whose answers this turn must write.
    unflushed: Vec<Arc<ReplyWriter>>,
    /// The last step that answered writes did so on more than [`GROUP_COMMIT_THRESHOLD`] connections.
    pub needs_group_commit: bool,
    lines: ClientLineLimiter,
    pub local_reads: LocalReads,
    random: Random,
}

impl Clients {
    pub fn new(now: Duration) -> Clients {
        Clients {
            unflushed: Vec::new(),
            needs_group_commit: false,
            lines: ClientLineLimiter::new(now),
            local_reads: LocalReads::default(),
            random: Random::from_os(),
        }
    }

    /// Logs the line of a response, and sends its answer.
    pub fn respond(&mut self, response: Option<Response<ReplyTo>>, replica: &Replica) {
        let Some(Response { client, answer, line, .. }) = response else { return };
        if let Some(line) = line {
            self.report(&line.about, &line.text, replica);
        }
        self.reply(client, answer);
    }

    /// Answers a question from the store and the state as they are now.
    pub fn answer_query(&mut self, request: &Request, to: ReplyTo, replica: &Replica) {
        let reply = match request {
            Request::Session => questions::session(replica.store.last_applied(), self.random.next_u64()).into(),
            Request::Status => Answer::Status(Box::new(replica.status())).into(),
            read if read.is_read() => Reply::Page(questions::page(read, &replica.store, replica.time_since_contact())),
            _ if replica.node.is_rejected() => Answer::not_ready("a majority of the nodes rejects it").into(),
            local => {
                Reply::Page(self.local_reads.page(local, &replica.raft, &replica.store, replica.time_since_contact()))
            }
        };
        self.reply(to, reply);
    }

    /// Sends an answer. [`Clients::flush_replies`] writes the answers to writes.
    pub fn reply(&mut self, to: ReplyTo, reply: impl Into<Reply>) {
        match to {
            // The connection may be gone; then no thread waits.
            ReplyTo::Thread(to) => drop(to.send(reply.into())),
            ReplyTo::Loop(number, writer) => {
                if writer.push(number, reply.into()) {
                    self.unflushed.push(writer);
                }
            }
        }
    }

    /// Writes the answers that came since the last time.
    pub fn flush_replies(&mut self) {
        if !self.unflushed.is_empty() {
            self.needs_group_commit = self.unflushed.len() > GROUP_COMMIT_THRESHOLD;
            write_all(&self.unflushed);
            self.unflushed.clear();
        }
    }

    /// Logs a CLIENT line. Lines `about` the same thing are counted instead, and so are those that come too fast.
    pub fn report(&mut self, dedup_key: &str, text: &str, replica: &Replica) {
        if let Some(text) = self.lines.filter(replica.node.clock.now(), dedup_key, text) {
            replica.report(Fact::Client { text });
        }
    }

    /// Logs a committed entry that changes nothing, such as a retry. Like its COMMIT line, this is not rate-limited
    /// unless standard output is behind.
    pub fn report_skipped(&mut self, entry: &Entry, applied: Applied, replica: &Replica) {
        let Some(reason) = applied.skip_reason().filter(|_| entry.id.index > replica.committed_at_start) else {
            return;
        };
        let text = format!("{} {} is skipped: {reason}", entry.id, EntryText::of(&entry.command));
        if replica.uses_ranges { self.report(&text, &text, replica) } else { replica.report(Fact::Client { text }) }
    }

    /// Logs how many lines were left out, once their time is over.
    pub fn report_suppressed(&mut self, replica: &Replica) {
        for text in self.lines.due_summaries(replica.node.clock.now()) {
            replica.report(Fact::Client { text });
        }
    }

    /// The last step has changed the term, the role or the leader. This logs at once how many lines were left out, with
    /// the term and role in which they were true: a leader must not log "redirected to node_3".
    pub fn flush_suppressed(&mut self, replica: &Replica) {
        for text in self.lines.flush() {
            replica.report_before_step(Fact::Client { text });
        }
    }
}
