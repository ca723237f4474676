//! Sorts the words of the command line into the command, its flags and its positional arguments.
//!
//! ```text
//! client --timeout 5 append hello -- --world
//! ```
//!
//! Here the command is `append`, and the flag `--timeout` has the value `5`. The positional arguments are `hello` and
//! `--world`, because no word after the separator `--` is a flag. Flags may come before or after the command.

use std::iter::Peekable;

use raft_lab::settings::flags::{self, Flag};

use super::arguments::Arguments;
use super::command::{Command, accepted_flags};
use super::suggestions::{unknown_command_message, unknown_flag_message};
use super::typos::reject_continued_list;
use crate::terminal::output::Failure;

/// The command line, split into its parts.
#[derive(Default)]
pub(super) struct CommandLine<'a> {
    pub command: Option<&'a Command>,
    pub arguments: Arguments,
    /// Set by `--help`, `-h`, `client help`, or an empty command line.
    pub wants_help: bool,
    /// Set by `client help all`.
    pub wants_all_commands: bool,
    pub wants_version: bool,
}

impl<'a> CommandLine<'a> {
    /// Fills an empty `CommandLine` from `words`, the program's arguments. `commands` are all commands of the client.
    /// After an error, `self` contains what preceded the invalid word, so the caller can still see the command.
    pub fn read_words(&mut self, commands: &[&'a Command], words: Vec<String>) -> Result<(), Failure> {
        self.wants_help = words.is_empty();

        let mut remaining_words = words.into_iter().peekable();
        while let Some(word) = remaining_words.next() {
            let is_before_command = self.command.is_none();
            match word.as_str() {
                "--" => {
                    self.arguments.separator_index = Some(self.arguments.positional.len());
                    self.arguments.positional.extend(remaining_words);
                    break;
                }
                "--version" | "-V" | "version" if is_before_command => {
                    self.wants_version = true;
                    break;
                }
                "--help" | "-h" => self.wants_help = true,
                "help" if is_before_command => self.wants_help = true,
                "all" if is_before_command && self.wants_help => self.wants_all_commands = true,
                flag if flag.starts_with("--") => self.read_flag(commands, flag, &mut remaining_words)?,
                name if is_before_command => {
                    let command = find_command(commands, name, remaining_words.peek())?;
                    self.command = Some(command);
                }
                _ => self.arguments.positional.push(word),
            }
        }
        Ok(())
    }

    /// Stores the flag in `word`. For the form `--flag value`, takes the value from `remaining_words`.
    fn read_flag(
        &mut self,
        commands: &[&Command],
        word: &str,
        remaining_words: &mut Peekable<impl Iterator<Item = String>>,
    ) -> Result<(), Failure> {
        let known_flags = match self.command {
            Some(command) => accepted_flags(&[command]),
            // Until the command is known, accept the flags of all commands. `invocation.rs` later rejects any flag
            // that the chosen command does not have.
            None => accepted_flags(commands),
        };

        // `flags::read` calls these closures only if it needs them.
        let take_value = || remaining_words.next_if(|next_word| can_be_value(next_word, &known_flags));
        let describe_unknown = |_: &str| unknown_flag_message(self.command, word);
        let parsed = flags::read(known_flags.iter().copied(), word, take_value, describe_unknown);
        let (flag, value) = parsed.map_err(Failure::Usage)?;

        if self.arguments.has(flag) {
            return Err(Failure::Usage(format!("{flag} is given twice")));
        }
        if flag == "--cluster"
            && let Some(next_word) = remaining_words.peek()
        {
            reject_continued_list(&value, next_word)?;
        }

        self.arguments.flags.insert(flag, value);
        Ok(())
    }
}

/// Returns false for `--` and for a flag. In `append --key $UNSET --node 1 x`, the key is missing, and is not `--node`.
fn can_be_value(word: &str, known_flags: &[Flag]) -> bool {
    let (name, _value) = word.split_once('=').unwrap_or((word, ""));
    word != "--" && known_flags.iter().all(|(flag, _)| *flag != name)
}

/// Looks up the command whose name is `word`. `next_word` is needed only for the error message.
fn find_command<'a>(commands: &[&'a Command], word: &str, next_word: Option<&String>) -> Result<&'a Command, Failure> {
    match commands.iter().find(|command| command.name() == word) {
        Some(command) => Ok(command),
        None => Err(Failure::Usage(unknown_command_message(commands, word, next_word))),
    }
}
