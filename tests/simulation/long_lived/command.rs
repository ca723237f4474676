//! Keeps a long-running client command busy: gives it new requests, and passes the replies to the production code and
//! then to the checks.
//!
//! A writer appends lines of generated text. The production queue [`Changes`] numbers them within a session. The
//! client's `route` is the production code that chooses a node and retries. `production_client/mod.rs` performs its
//! I/O, and calls the methods of [`World`] below.

use super::current_log::{CurrentLog, Line};
use super::outcomes::CommandProgress;
use crate::session::change::Change;
use crate::session::changes::{Changes, Outcome as WriteOutcome, WINDOW};
use crate::session::endpoints::Target;
use crate::session::exchange::{Exchange, ReplyProgress};
use crate::session::idempotent::IdempotentRequest;
use crate::session::log_reader::{LogReader, ReadOutcome};
use crate::simulation::checker::{CheckResult, fail};
use crate::simulation::production_client::TIMEOUT;
use crate::simulation::profile::{MS, Micros, between, chance_per_mille, pick, to_production_time};
use crate::simulation::world::World;
use crate::types::ClientId;
use crate::wire::client::{Answer, ErrorCode, Request};

pub struct LongRunningCommand {
    pub(super) task: Task,
    /// True while a request is in progress.
    pub is_waiting: bool,
    /// The start time of the current request. Each suspension moves it forward, so that suspended time does not count.
    pub(super) request_started_at: Micros,
    /// The last line that the command has appended or read.
    pub(super) last_line: Option<Line>,
    /// How often the cluster had been restored from a backup when the command started.
    pub(super) restore_count_at_start: u64,
}

impl LongRunningCommand {
    pub(super) fn new(task: Task, log: &CurrentLog) -> LongRunningCommand {
        LongRunningCommand {
            task,
            is_waiting: false,
            request_started_at: 0,
            last_line: None,
            restore_count_at_start: log.restore_count,
        }
    }
}

/// What a command does, with the production code that does it.
pub(super) enum Task {
    /// `client append -` or `client web`.
    Append(InputLines, Changes),
    /// The first phase of `client append - --resume`, which asks the cluster how many lines are already committed.
    Resume(InputLines, IdempotentRequest),
    /// `client log --follow`.
    Follow(LogReader),
}

/// The result of one request, for each kind of [`Task`].
pub enum CommandOutcome {
    Append(WriteOutcome),
    Resume(Answer),
    Follow(ReadOutcome),
}

/// The generated input of a writer, and the writer's progress in it.
#[derive(Clone, Default)]
pub(super) struct InputLines {
    pub id: u64,
    pub committed_count: u64,
    pub session: Option<InputSession>,
    /// The last session that the cluster has refused.
    pub refused_session: Option<ClientId>,
    /// False if the earlier lines came from other users, or from a session that this process does not know. The checks
    /// then do not expect the writer to notice that the cluster has lost them.
    pub can_detect_loss: bool,
}

impl InputLines {
    /// The first line has number 1.
    pub fn line_text(&self, number: u64) -> String {
        format!("line {}-{number}", self.id)
    }
}

/// A writer's session. This is the argument for a later `--resume`.
#[derive(Clone, Copy)]
pub(super) struct InputSession {
    pub id: ClientId,
    /// The number of input lines that were committed in earlier sessions.
    pub lines_before: u64,
}

impl World {
    /// Starts the next request. A writer queues a batch of new lines for it.
    pub fn start_long_command_request(&mut self, client_index: usize) {
        let batch_size = pick(&mut self.rng, &[1, 1, 8, WINDOW as u64]);
        let client = &mut self.production_clients[client_index];

        // A reader that may use any node sometimes switches to the one that has applied the most entries.
        let may_use_any_node = client.route.target == Target::AnyNode;
        if may_use_any_node && chance_per_mille(&mut self.rng, 200) {
            client.route.prefer_freshest();
        }
        client.begin_waiting(self.now);

        let Some(long_command) = &mut client.long_command else { return };
        long_command.is_waiting = true;
        long_command.request_started_at = self.now;
        if let Task::Append(input, queue) = &mut long_command.task {
            for n in 1..=batch_size {
                queue.push(Change::Append(input.line_text(input.committed_count + n).into()));
            }
        }
    }

    /// Checks that the command has waited for its whole timeout before giving up, and starts a new one.
    pub fn on_long_command_timeout(&mut self, client_index: usize) -> CheckResult {
        let elapsed = match &self.production_clients[client_index].long_command {
            Some(long_command) => self.now.saturating_sub(long_command.request_started_at),
            None => 0,
        };
        let elapsed = to_production_time(elapsed);
        if elapsed < TIMEOUT {
            return fail("timeout", format!("client {client_index} gives up too early, after {elapsed:?}"));
        }

        self.start_random_long_command(client_index);
        Ok(())
    }

    /// Handles one line of a node's reply.
    pub fn on_long_command_answer(&mut self, client_index: usize, answer: Answer) -> CheckResult {
        let client = &mut self.production_clients[client_index];
        let Some(long_command) = &mut client.long_command else { return Ok(()) };
        long_command.check_no_useless_retry(client_index, &answer)?;

        let outcome = match client.route.on_reply(to_production_time(self.now), answer, long_command) {
            Ok(Some(outcome)) => outcome,
            // No outcome yet, for example because the reply is incomplete, or the request will be sent again.
            Ok(None) => return Ok(()),
            Err(details) => return fail("session answers", details),
        };

        let mut think_time = between(&mut self.rng, (0, 60 * MS));
        match long_command.on_outcome(client_index, outcome, &self.current_log, self.mutant)? {
            CommandProgress::SessionOpened => return Ok(()),
            CommandProgress::Exited => {
                self.start_random_long_command(client_index);
                return Ok(());
            }
            // Wait longer before the first write, to imitate a resumed command whose input is slow to arrive.
            CommandProgress::Resumed => think_time *= 10,
            CommandProgress::Answered => {}
        }

        // A writer goes on to wait for the rest of its batch. Each acknowledged line gives it a whole new timeout.
        let is_waiting = matches!(&long_command.task, Task::Append(_, queue) if queue.pending_count() > 0);
        long_command.is_waiting = is_waiting;
        long_command.request_started_at = self.now;
        client.begin_waiting(self.now);
        if !is_waiting {
            self.schedule_client_wakeup(client_index, think_time);
        }
        Ok(())
    }
}

/// Returns true if the cluster rejects the session, as after an eviction, or expects another sequence number in it.
pub(super) fn is_session_refusal(answer: &Answer) -> bool {
    matches!(answer, Answer::Error { code: ErrorCode::SessionGap { .. } | ErrorCode::SessionExpired, .. })
}

/// The production code sends requests and delivers replies through this trait. Each method forwards to the task.
impl Exchange for LongRunningCommand {
    type Outcome = CommandOutcome;

    fn on_reconnect(&mut self) {
        match &mut self.task {
            Task::Append(_, queue) => queue.on_reconnect(),
            Task::Resume(_, query) => query.on_reconnect(),
            Task::Follow(reader) => reader.on_reconnect(),
        }
    }

    fn take_requests(&mut self) -> Vec<Request> {
        match &mut self.task {
            Task::Append(_, queue) => queue.take_requests(),
            Task::Resume(_, query) => query.take_requests(),
            Task::Follow(reader) => reader.take_requests(),
        }
    }

    fn on_reply(&mut self, answer: Answer) -> ReplyProgress<CommandOutcome> {
        match &mut self.task {
            Task::Append(_, queue) => map_outcome(queue.on_reply(answer), CommandOutcome::Append),
            // The reply has only one line, so that is its last line.
            Task::Resume(_, query) => map_outcome(query.on_reply(answer), |reply| CommandOutcome::Resume(reply.end)),
            Task::Follow(reader) => map_outcome(reader.on_reply(answer), CommandOutcome::Follow),
        }
    }

    fn may_be_committed(&self) -> bool {
        matches!(&self.task, Task::Append(_, queue) if queue.may_be_committed())
    }
}

fn map_outcome<T>(progress: ReplyProgress<T>, wrap: impl FnOnce(T) -> CommandOutcome) -> ReplyProgress<CommandOutcome> {
    progress.and_then(|outcome| ReplyProgress::Done(wrap(outcome)))
}
