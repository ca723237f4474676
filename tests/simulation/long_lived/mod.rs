//! Tests that the client's long-running commands never repeat or skip a *line*, which is one appended string.
//!
//! There are three such commands: `client append -` appends each line of its input to the log, `client web` appends for
//! many users, and `client log --follow` prints the log as it grows.
//!
//! This file causes the trouble. It suspends commands for longer than their timeout, kills and restarts them with
//! `--resume`, evicts their sessions, and restores the cluster from a backup while they run. `command.rs` runs the
//! production code of the commands, and `outcomes.rs` checks their results against the log in `current_log.rs`.
//!
//! The test adds five checks to the usual safety checks:
//!
//! - *exactly once*: no line is in the log twice;
//! - *skips nothing*: a command appends or prints a line only if the previous line is still in the log;
//! - *no false alarm*: a command reports lost writes only if writes were lost;
//! - *no useless retry*: a command does not reuse a session that the cluster has refused;
//! - *timeout*: a command gives up only after its whole timeout, not counting the time for which it was suspended.

mod command;
mod current_log;
mod outcomes;

pub use self::command::LongRunningCommand;
pub use self::current_log::CurrentLog;

use self::command::{InputLines, Task, is_session_refusal};
use super::disk::SimDisk;
use super::production_client::TIMEOUT;
use super::profile::{
    Fault, MS, Profile, between, from_production_time, pick, select_random_faults, to_production_time,
};
use super::run::{Outcome, RunOptions, run_catching_panics, run_seeds};
use super::trace::Trace;
use super::world::World;
use crate::session::change::Change;
use crate::session::changes::Changes;
use crate::session::endpoints::Target;
use crate::session::idempotent::IdempotentRequest;
use crate::session::log_reader::LogReader;
use crate::store::limits::MAX_SESSIONS;
use crate::text::random::Random;
use crate::types::{ClientId, MAX_NUMBER, Session, WriteKind};

const CLIENT_COUNT: usize = 3;
/// The index of the client that reads. The others write.
const READER: usize = 0;

#[test]
fn long_running_clients_never_repeat_or_skip_lines() {
    run_seeds("long_lived", run);
}

/// Runs one seed with one reader and two writers. At random times, it suspends or kills a command, evicts the sessions,
/// takes a backup or restores one.
pub fn run(seed: u64, options: RunOptions) -> Outcome {
    let mut rng = Random::from_seed(seed);
    let profile = Profile::for_long_commands(&mut rng);
    let world = World::with_profile(rng, profile, options.mutant, options.check_mode, Trace::new(options.verbose));
    run_catching_panics(seed, world, |world| {
        for client_index in 0..CLIENT_COUNT {
            world.add_production_client();
            world.start_random_long_command(client_index);
        }

        // Take a backup before any write. Restoring it imitates replacing the cluster with a new, empty one.
        let mut backups = vec![world.take_backup()];
        while world.steps < 4 * options.steps {
            let run_until = world.now + between(&mut world.rng, (MS, 150 * MS));
            while world.now < run_until {
                world.step()?;
                world.current_log.update(&world.nodes)?;
            }

            let client_index = world.rng.below(CLIENT_COUNT as u64) as usize;
            match world.rng.below(20) {
                0..4 => world.suspend_long_command(client_index),
                4..10 => world.kill_and_resume_long_command(client_index),
                10..12 => world.evict_sessions(),
                12..15 => backups.push(world.take_backup()),
                15 => world.restore_random_backup(&mut backups),
                _ => {}
            }
        }
        Ok(())
    })
}

impl Profile {
    fn for_long_commands(rng: &mut Random) -> Profile {
        let base = Profile::generate(rng);
        let faults = [Fault::CrashLeader, Fault::IsolateLeader, Fault::PauseLeader, Fault::Crash];
        let select_one_in = 3;
        Profile {
            size: pick(rng, &[1, 3, 3]),
            faults: select_random_faults(rng, &faults, select_one_in),
            session_clients: 0,
            read_rate: 0,
            think_time: 100 * MS,
            sync_time: (5, 300),
            delay: (5, 300),
            production_client_delay: pick(rng, &[(1, 10), (50, MS)]),
            ..Profile::with_tcp_and_healthy_disks(base, rng)
        }
    }
}

// What the test does to the commands and to the cluster.
impl World {
    /// Replaces the client's command with a random new one.
    fn start_random_long_command(&mut self, client_index: usize) {
        if client_index == READER {
            self.start_reader(client_index);
        } else {
            self.start_writer(client_index);
        }
    }

    fn start_reader(&mut self, client_index: usize) {
        // Any node may serve a local read from its own copy of the log.
        let is_local = self.rng.one_in(3);
        let target = if is_local { Target::AnyNode } else { Target::Leader };
        let first_index = 1;
        self.start_long_command(client_index, Task::Follow(LogReader::new(first_index, is_local)), target);
    }

    fn start_writer(&mut self, client_index: usize) {
        // The lines of `client web` come from different users, so it carries on even if an earlier line is lost.
        let is_web = self.rng.one_in(3);
        let queue = if is_web { Changes::independent() } else { Changes::default() };

        // The id must differ for each writer. Client 2 in step 345 gets 3452.
        let id = self.steps * 10 + client_index as u64;
        let input = InputLines { id, can_detect_loss: !is_web, ..InputLines::default() };
        self.start_long_command(client_index, Task::Append(input, queue), Target::Leader);
    }

    fn start_long_command(&mut self, client_index: usize, task: Task, target: Target) {
        self.replace_production_client(client_index);

        let client = &mut self.production_clients[client_index];
        client.long_command = Some(LongRunningCommand::new(task, &self.current_log));
        client.route.target = target;
        self.schedule_client_wakeup(client_index, MS);
    }

    /// Suspends the command, like Ctrl-Z followed by `fg`. The suspension lasts up to three times the client's timeout.
    fn suspend_long_command(&mut self, client_index: usize) {
        let timeout = from_production_time(TIMEOUT);
        let duration = between(&mut self.rng, (timeout / 10, 3 * timeout));

        let client = &mut self.production_clients[client_index];
        let Some(long_command) = &mut client.long_command else { return };
        if client.suspended_until >= self.now {
            return;
        }

        client.suspended_until = self.now + duration;
        long_command.request_started_at += duration;
        self.add_to_trace(format!("client {client_index} is suspended for {:?}", to_production_time(duration)));
    }

    /// Kills a writer, and runs it again with `--resume`. A writer that has no session yet, or cannot detect a loss, is
    /// replaced with a new command instead. Does nothing to the reader, or to a writer that is still resuming.
    fn kill_and_resume_long_command(&mut self, client_index: usize) {
        let Some(long_command) = &self.production_clients[client_index].long_command else { return };
        let Task::Append(input, _) = &long_command.task else { return };
        let session = match input.session {
            Some(session) if input.can_detect_loss => session,
            _ => {
                self.start_random_long_command(client_index);
                return;
            }
        };

        // The new process knows only this session, so it cannot notice the loss of lines from an earlier one.
        let can_detect_loss = session.lines_before == 0;
        let input = InputLines { can_detect_loss, refused_session: None, ..input.clone() };

        // Find the session's position by sending a write with an impossibly high sequence number. The cluster rejects
        // the write, and its error contains the expected number.
        let request = Change::Append("".into()).request(Some(Session { client: session.id, seq: MAX_NUMBER }));
        let task = Task::Resume(input, IdempotentRequest::new(request, is_session_refusal));

        self.add_to_trace(format!("client {client_index} is killed and restarted with --resume"));
        self.start_long_command(client_index, task, Target::Leader);
    }

    /// Opens more sessions than the cluster can hold, so that it evicts all idle sessions.
    fn evict_sessions(&mut self) {
        let Some(leader) = self.leader() else { return };
        self.add_to_trace("many new clients open sessions".to_owned());
        for _ in 0..MAX_SESSIONS + 8 {
            // Make up a session id as a node would, from its applied index and a random number. The first write opens
            // the session, whatever it writes.
            let client = ClientId { born: self.nodes[leader].applied, nonce: self.rng.next_u64() };
            let request = Change::write(WriteKind::Put, "crowd", []).request(Some(Session { client, seq: 1 }));
            self.inject_request(leader, request);
        }
    }

    fn take_backup(&mut self) -> Vec<SimDisk> {
        (0..self.nodes.len()).map(|node| self.copy_disk(node)).collect()
    }

    /// Restores one of the backups. Drops all later ones, because the restore discards their history.
    fn restore_random_backup(&mut self, backups: &mut Vec<Vec<SimDisk>>) {
        let backup_index = self.rng.below(backups.len() as u64) as usize;
        backups.truncate(backup_index + 1);

        self.restore_from_copies(backups[backup_index].clone());
        self.current_log.clear_after_restore();
    }
}
