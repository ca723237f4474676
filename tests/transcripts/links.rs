//! The transcript commands for messages and links. A transcript is a test script for a simulated cluster, and
//! `tests/transcripts/mod.rs` describes each command.
//!
//! A *link* such as `1->2` carries messages in one direction. A message stays *in flight* on its link until a command
//! delivers or removes it.

use super::commands::Interpreter;
use crate::play::Direction;
use crate::play::links::{MAX_EVENTS_PER_COMMAND, abbreviate};
use crate::play::state::Envelope;
use crate::raft::ready::Input;
use crate::wire::peer;

impl Interpreter {
    /// Runs a command that acts on messages or links. Returns `Ok(false)` for any other command.
    pub fn execute_link_command(&mut self, command: &str, words: &[&str]) -> Result<bool, String> {
        let members = self.members();
        match (command, words) {
            ("deliver", []) => self.deliver_all()?,
            ("deliver", selection) => {
                for envelope in self.take_selected_messages(selection)? {
                    self.deliver_and_show(envelope)?;
                }
            }
            ("drop", selection) => {
                for envelope in self.take_selected_messages(selection)? {
                    self.output.push(format!("dropped {}", format_message(&envelope)));
                }
            }
            ("begin", links) => {
                for link in members.some_links(links)? {
                    self.deliver_first_bytes(link)?;
                }
            }
            ("say", [link, message @ ..]) => self.deliver_forged(members.link(link)?, &message.join(" "))?,
            ("reverse", links) => {
                let messages = self.cluster.take_messages(&members.some_links(links)?, None)?;
                self.cluster.in_flight.extend(messages.into_iter().rev());
            }
            ("delay", links) => {
                let messages = self.cluster.take_messages(&members.some_links(links)?, None)?;
                self.delayed.extend(messages);
            }
            ("late", links) => self.deliver_delayed(&members.some_links(links)?)?,
            ("slow", links) => self.slow_links.extend(members.some_links(links)?),
            ("fast", links) => {
                let fast_links = members.some_links(links)?;
                self.slow_links.retain(|link| !fast_links.contains(link));
            }
            ("count", links) => self.show_message_count(&members.some_links(links)?),
            ("only", pairs) => self.keep_only_links(pairs)?,
            ("lose", links) => {
                let links = members.some_links(links)?;
                self.run_and_show(|cluster| links.into_iter().try_for_each(|link| cluster.disconnect(link)))?;
            }
            ("connect", links) => {
                let links = members.some_links(links)?;
                self.run_and_show(|cluster| links.into_iter().try_for_each(|link| cluster.connect(link)))?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Delivers the messages in order, until only those on links marked with `slow` are left. That includes the
    /// messages that the nodes send meanwhile.
    pub fn deliver_all(&mut self) -> Result<(), String> {
        for _ in 0..MAX_EVENTS_PER_COMMAND {
            let position = self.cluster.in_flight.iter().position(|envelope| !self.slow_links.contains(&envelope.link));
            let Some(position) = position else { return Ok(()) };

            let envelope = self.cluster.in_flight.remove(position);
            self.deliver_and_show(envelope)?;
        }
        Err(format!("messages are still in flight after {MAX_EVENTS_PER_COMMAND} deliveries"))
    }

    /// Removes and returns messages in flight: `1->2` selects all on that link, and `1->2.3` only the third.
    fn take_selected_messages(&mut self, selection: &[&str]) -> Result<Vec<Envelope>, String> {
        let (links, position) = self.members().messages(selection)?;
        self.cluster.take_messages(&links, position)
    }

    /// Tells the receiver that the first message on the link has begun to arrive. The message stays in flight.
    fn deliver_first_bytes(&mut self, link: Direction) -> Result<(), String> {
        let first_message = self.cluster.in_flight.iter().find(|envelope| envelope.link == link);
        let first_message = first_message.ok_or("no message is in flight on this link")?;
        let term = peer::arriving_term(first_message.line.as_bytes()).ok_or("the message is not from a leader")?;

        let (sender, receiver) = link;
        let input = Input::Arriving { from: self.cluster.hello(sender), term };
        self.run_and_show(|cluster| cluster.handle_inputs(receiver, vec![input]))
    }

    fn deliver_forged(&mut self, link: Direction, line: &str) -> Result<(), String> {
        let (sender, _) = link;
        let hello = self.cluster.hello(sender);
        self.deliver_and_show(Envelope { id: 0, link, hello, line: with_default_round(line) })
    }

    fn deliver_delayed(&mut self, links: &[Direction]) -> Result<(), String> {
        let delayed: Vec<Envelope> = self.delayed.extract_if(.., |envelope| links.contains(&envelope.link)).collect();
        if delayed.is_empty() {
            return Err("no message was delayed on these links".to_string());
        }

        for envelope in delayed {
            self.deliver_and_show(envelope)?;
        }
        Ok(())
    }

    /// Handles `only 1-2 2-3`. Each pair stands for the links in both directions.
    fn keep_only_links(&mut self, pairs: &[&str]) -> Result<(), String> {
        let mut kept_links = Vec::new();
        for pair in pairs {
            kept_links.push(self.members().link(&pair.replace('-', "->"))?);
        }

        self.cluster.cut_all_except(|from, to| kept_links.contains(&(from, to)) || kept_links.contains(&(to, from)));
        Ok(())
    }

    /// Delivers a message, and shows it with its effects indented below it.
    fn deliver_and_show(&mut self, envelope: Envelope) -> Result<(), String> {
        let description = format_message(&envelope);
        let (_, receiver) = envelope.link;
        if self.cluster.raft(receiver).is_none() {
            self.output.push(format!("lost {description} ({receiver} is down)"));
        } else if self.cluster.cuts.contains(&envelope.link) {
            self.output.push(format!("lost {description} (no way)"));
        } else {
            self.output.push(description);
        }

        self.run_and_show_indented("    ", |cluster| cluster.deliver(envelope))
    }
}

pub fn format_message(envelope: &Envelope) -> String {
    let (sender, receiver) = envelope.link;
    format!("{sender} -> {receiver}: {}", abbreviate(&envelope.line))
}

/// Adds `round=0` to an AppendEntries line that has no `round` field, so that a transcript can omit the field when it
/// injects a message with the `say` command.
fn with_default_round(line: &str) -> String {
    let mut line = line.to_string();
    if line.starts_with("append-entries") && !line.contains(" round=") {
        let position = line.find(" entries=").unwrap_or(line.len());
        line.insert_str(position, " round=0");
    }
    line
}
