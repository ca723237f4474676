//! Plays stories against a student's file, for both the page and the text output of `client play FILE.py`.

use std::path::PathBuf;
use std::sync::Arc;

use raft_lab::play::network::{InFlight, MessageLog};
use raft_lab::play::{CommandHelp, Instruction, Line, Story, read_story};
use raft_lab::text::cut;

use super::claims::CallClaim;
use super::connections::MessageKind;
use super::version::version;
use super::{Halt, World};
use crate::exam::stories::STUDENT;
use crate::exam::student::ALL;
use crate::exam::student::page_writer::verdict;
use crate::exam::student::processes::Python;
use crate::exam::student::rules::BrokenRule;
use crate::page::line::TapeLine;
use crate::page::play::{self, Player, claimed, told};
use crate::stories;
use crate::terminal::json::{Json, members};
use crate::terminal::output::Failure;

/// Judging a claim by this many lines counts as one turn of a process.
const LINES: usize = 100;
/// The longest message that is shown.
const SHOWN_CHARS: usize = 160;

/// What the story has done so far.
#[derive(Default)]
pub struct Run {
    /// The lines of the page, each with the number of the story's line that caused it.
    pub lines: Vec<(usize, TapeLine)>,
    /// All messages, also those that are no longer under way.
    message_log: MessageLog,
    /// The claims that do not hold: the number of the story's line, and why.
    pub failed_claims: Vec<(usize, String)>,
    /// The broken rules, each also as the page shows it.
    broken_rules: Vec<(BrokenRule, Json)>,
    /// Why the story cannot go on.
    pub wrong: Option<String>,
    /// Nothing counts, see [`Halt::Void`].
    void: bool,
}

impl Run {
    pub fn broken_rules(&self) -> &[(BrokenRule, Json)] {
        if self.void { &[] } else { &self.broken_rules }
    }
}

/// Plays stories with the held nodes of one file.
pub struct StudentPlayer {
    world: World,
    /// The version of the file with which the story began, see [`version`].
    version: String,
    /// The lines of the story that were carried out.
    done: Vec<String>,
    pub run: Run,
}

impl StudentPlayer {
    pub fn new(python: &Arc<Python>, file: PathBuf) -> Result<StudentPlayer, Failure> {
        let world = World::new(python, file)?;
        let (version, done, run) = (String::new(), Vec::new(), Run::default());
        Ok(StudentPlayer { world, version, done, run })
    }

    /// Plays another file from now on.
    pub fn open(&mut self, file: PathBuf) {
        self.world.file = file;
    }

    /// The held world, for `client exam`. The next story begins anew.
    pub fn world(&mut self) -> &mut World {
        self.version.clear();
        &mut self.world
    }

    fn name(&self) -> String {
        self.world.file.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Plays the story. If it continues the last one, only the new lines are carried out.
    pub fn tell(&mut self, text: &str) {
        let Story { lines, wrong } = read_story::<CallClaim>(text);
        let version = version(&self.world.file);
        let is_same = self.done.len() <= lines.len()
            && self.done.iter().zip(&lines).all(|(done, line)| *done == line.words)
            && version == self.version;
        // A wrong line may have been carried out in part.
        if !is_same || self.run.wrong.is_some() {
            self.world.clear();
            (self.version, self.run) = (version, Run::default());
            self.done.clear();
        }
        let done = self.done.len();
        for (step, line) in (done + 1..).zip(&lines[done..]) {
            if let Err(halt) = self.step(step, line) {
                self.run.wrong = Some(match halt {
                    Halt::Wrong(why) => line.wrong(&why),
                    Halt::Void(why) => {
                        self.run.void = true;
                        // A node may be in an endless loop.
                        self.world.clear();
                        why
                    }
                });
                return;
            }
            self.done.push(line.words.clone());
        }
        self.run.wrong = wrong;
    }

    fn step(&mut self, step: usize, line: &Line<CallClaim>) -> Result<(), Halt> {
        let at = self.world.page_writer.latest;
        if let Instruction::Claim(claim) = &line.says {
            self.world.work(self.run.lines.len() / LINES)?;
            let (raw, lines) = (|at: usize| self.run.lines[at].1.text(), self.run.lines.iter());
            let finding = claim.judge_memory(&mut self.world)?;
            let finding =
                finding.unwrap_or_else(|| claim.judge(lines.map(|(_, line)| line.text()), &self.world.leaders()));
            self.run.failed_claims.extend(finding.why(raw).map(|why| (step, line.wrong(&why))));
            let claim = claimed(at, &line.words, &finding, raw);
            self.run.lines.push((step, claim));
            return Ok(());
        }
        self.run.lines.push((step, told(at, &line.words)));
        let result = self.world.carry_out(&line.says);
        if let Err(Halt::Wrong(why)) = result {
            self.run.lines.pop();
            return Err(Halt::Wrong(why));
        }
        self.take(step);
        if matches!(line.says, Instruction::Lab { .. })
            && result.is_ok()
            && let Some(why) = self.world.is_over()
        {
            return Err(Halt::Void(format!("{} does not start: {why}", self.name())));
        }
        result
    }

    /// Adds what has happened to the run, and judges it.
    fn take(&mut self, step: usize) {
        let (world, run) = (&mut self.world, &mut self.run);
        ALL.into_iter().for_each(|node| world.prints_rest(node));
        run.lines.extend(world.page_writer.lines(&mut world.history).into_iter().map(|line| (step, line)));
        for broken in world.history.judge_story() {
            if run.broken_rules.iter().all(|(known, _)| known.what != broken.what) {
                let data = world.page_writer.broken(&broken);
                run.broken_rules.push((broken, data));
            }
        }
        run.message_log.record(step, &world.under_way, |message| {
            let text = world.history.call(message.call).map_or(String::new(), |call| match message.kind {
                MessageKind::Answer { .. } => format!("{} = {}", call.asks(), call.answer_text()),
                _ => call.asks(),
            });
            cut(&text, SHOWN_CHARS)
        });
    }

    /// The messages that are under way now, each as a line.
    pub fn waiting(&self) -> impl Iterator<Item = String> {
        let there = self.run.message_log.messages.iter().filter(|message| message.gone.is_none());
        there.map(|InFlight { from, to, text, .. }| format!("{}->{}  {text}", from.0, to.0))
    }
}

impl Player for StudentPlayer {
    fn stories(&self) -> [&'static [stories::NamedStory]; 2] {
        [STUDENT, &[]]
    }

    fn describe(&self, command: &CommandHelp) -> Option<&'static str> {
        command.for_student()
    }

    fn play(&mut self, story: &str) -> Json {
        self.tell(story);
        let run = &self.run;
        let broken = run.broken_rules().iter().map(|(_, data)| data.clone()).collect();
        let remark = match run.failed_claims.is_empty() {
            true => self.world.history.remark(),
            false => "a claim of the story does not hold".to_string(),
        };
        let verdict = if run.void { Json::Null } else { verdict(broken, &remark) };
        let lines = run.lines.iter().map(|(step, line)| (*step, line));
        let mut answer = play::answer(story, lines, &run.message_log.messages, (verdict, None, run.wrong.clone()));
        if let Json::Object(members) = &mut answer {
            let own = members! { version: &*self.version, void: run.void };
            members.extend(own.into_iter().map(|(name, value)| (name.to_string(), value)));
        }
        answer
    }

    fn file(&self) -> Option<(String, String)> {
        Some((self.name(), version(&self.world.file)))
    }
}
