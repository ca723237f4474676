//! The transcript commands for messages and links. `mod.rs` describes each command.

use super::commands::Interpreter;
use crate::play::Direction;
use crate::play::links::{MAX_EVENTS_PER_COMMAND, abbreviate};
use crate::play::state::{Envelope, VirtualCluster};
use crate::raft::ready::Input;
use crate::tools::play::MessageSelection;
use crate::wire::peer;

impl Interpreter {
    /// Runs a command that acts on messages or links. Returns `Ok(false)` for any other command.
    pub fn execute_link_command(&mut self, command: &str, words: &[&str]) -> Result<bool, String> {
        // `members.some_links` parses one or more links, such as `1->2 *->3`.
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
                let messages = self.take_all_messages(links)?;
                self.cluster.in_flight.extend(messages.into_iter().rev());
            }

            // `delay` sets the messages that are now in flight aside, until `late` delivers them.
            ("delay", links) => {
                let messages = self.take_all_messages(links)?;
                self.delayed.extend(messages);
            }
            ("late", links) => self.deliver_delayed(&members.some_links(links)?)?,

            // A plain `deliver` skips a link from `slow` until `fast`.
            ("slow", links) => self.slow_links.extend(members.some_links(links)?),
            ("fast", links) => {
                let fast_links = members.some_links(links)?;
                self.slow_links.retain(|link| !fast_links.contains(link));
            }

            ("count", links) => self.show_message_count(&members.some_links(links)?),
            ("only", pairs) => self.keep_only_links(pairs)?,

            // These close or open a connection, and tell its sender.
            ("lose", links) => self.change_links(links, VirtualCluster::disconnect)?,
            ("connect", links) => self.change_links(links, VirtualCluster::connect)?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Delivers all messages in order, including those that the nodes send meanwhile. Skips the links that are marked
    /// with `slow`.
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
        let MessageSelection { links, position } = self.members().messages(selection)?;
        self.cluster.take_messages(&links, position)
    }

    /// Removes and returns all messages in flight on the links.
    fn take_all_messages(&mut self, links: &[&str]) -> Result<Vec<Envelope>, String> {
        let links = self.members().some_links(links)?;
        let position = None;
        self.cluster.take_messages(&links, position)
    }

    fn change_links(
        &mut self,
        links: &[&str],
        change: fn(&mut VirtualCluster, Direction) -> Result<(), String>,
    ) -> Result<(), String> {
        let links = self.members().some_links(links)?;
        self.run_and_show(|cluster| {
            for link in links {
                change(cluster, link)?;
            }
            Ok(())
        })
    }

    /// Tells the receiver that the first message on the link has begun to arrive. The message stays in flight. On a
    /// slow link, the first bytes of a long message already show a follower that its leader is alive.
    fn deliver_first_bytes(&mut self, link: Direction) -> Result<(), String> {
        let first_message = self.cluster.in_flight.iter().find(|envelope| envelope.link == link);
        let first_message = first_message.ok_or("no message is in flight on this link")?;
        let term =
            peer::partial_message_term(first_message.line.as_bytes()).ok_or("the message is not from a leader")?;

        let (sender, receiver) = link;
        let input = Input::PartialMessage { from: self.cluster.hello(sender), term };
        self.run_and_show(|cluster| cluster.handle_inputs(receiver, vec![input]))
    }

    /// Delivers a message that the transcript has written. It is never in flight, so its `id` does not matter.
    fn deliver_forged(&mut self, link: Direction, line: &str) -> Result<(), String> {
        let (sender, _) = link;
        let hello = self.cluster.hello(sender);
        self.deliver_and_show(Envelope { id: 0, link, hello, line: with_default_round(line) })
    }

    fn deliver_delayed(&mut self, links: &[Direction]) -> Result<(), String> {
        // `extract_if` removes the matching messages from the list, and returns them.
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

        // `deliver` itself discards a message that is lost.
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
