//! The messages for an unknown command, or an unknown or mistyped flag. They suggest what the user may have meant:
//!
//! ```text
//! unknown command "stauts"; did you mean status?
//! unknown option "--form" for log; did you mean --from?
//! ```

use raft_lab::settings::flags::Flag;
use raft_lab::text::nearest;
use raft_lab::types::NodeId;
use raft_lab::types::field::parse_node_name_or_number;

use super::command::{Command, GLOBAL_FLAGS, accepted_flags};
use crate::terminal::runner::Runner;
use crate::terminal::shell::quote_word;

/// The hyphen-minus, and what word processors and PDF files put in its place: the hyphens U+2010 and U+2011, the figure
/// dash, the en dash, the em dash and the minus sign.
const DASHES: [char; 7] = ['-', '\u{2010}', '\u{2011}', '\u{2012}', '\u{2013}', '\u{2014}', '\u{2212}'];

/// The node that a hint names if the user has named none, or one that no cluster can have.
const EXAMPLE_NODE: NodeId = NodeId(3);

/// Returns the message for `word`, which is none of `commands`. `next_word` follows it on the command line.
pub(super) fn unknown_command_message(commands: &[&Command], word: &str, next_word: Option<&String>) -> String {
    let problem = format!("unknown command {word:?}");

    if let Some(hint) = start_or_stop_hint(word, next_word) {
        return format!("{problem}; {hint}");
    }

    // Spelling does not lead from these words to their commands. For example, `push` is nearest to `put`, which would
    // replace a list.
    let word = match word {
        "set" | "write" => "put",
        "read" => "get",
        "push" | "post" => "append",
        "cut" => "fault",
        "backup" | "dump" => "export",
        "restore" | "load" => "import",
        _ => word,
    };
    let command_names = commands.iter().map(|command| command.name());
    match nearest(word, command_names) {
        Some(name) => format!("{problem}; did you mean {name}?"),
        None => problem,
    }
}

/// Users mistakenly try to start or stop a node with the client. That is the job of the [`Runner`], the tool that has
/// started the nodes. For `client kill 2`, the hint is:
///
/// ```text
/// to stop node_2, run `docker container stop node_2`, or type `stop 2` in the terminal of `client cluster`
/// ```
fn start_or_stop_hint(word: &str, next_word: Option<&String>) -> Option<String> {
    let verb = match word {
        "stop" | "kill" => "stop",
        "start" | "restart" => "start",
        _ => return None,
    };
    let typed_node = next_word.and_then(|text| parse_node_name_or_number(text));
    let node = typed_node.unwrap_or(EXAMPLE_NODE);
    let example = if typed_node.is_some() { "" } else { "a node such as " };

    let docker_hint = Runner::Compose.action_hint(verb, &[node]);
    let console_hint = Runner::ClientCluster.action_hint(verb, &[node]);
    Some(format!("to {verb} {example}{node}, {docker_hint}, or {console_hint}"))
}

/// Returns the message for a flag that `command` does not have. `command` is `None` if no command has been read yet.
pub(super) fn unknown_flag_message(command: Option<&Command>, word: &str) -> String {
    let (flag, _value) = word.split_once('=').unwrap_or((word, ""));
    let Some(command) = command else {
        let suggestion = suggest_flag(flag, GLOBAL_FLAGS.to_vec());
        return format!("unknown option {flag:?} before the command; {suggestion}");
    };

    if command.name() == "export" && matches!(option_name(word), Some("out" | "output" | "file")) {
        return format!("unknown option {flag:?} for export; redirect its output instead: client export > FILE");
    }

    // Compare the name alone, whatever dashes the user has typed.
    let with_hyphens = option_name(word).map(|name| format!("--{name}"));
    let suggestion = suggest_flag(with_hyphens.as_deref().unwrap_or(flag), accepted_flags(&[command]));
    let message = format!("unknown option {flag:?} for {}; {suggestion}", command.name());

    // If the usage line is like `append TEXT…`, the user may have meant a text such as `--- start ---`.
    let takes_text = command.usage.contains("TEXT") || command.usage.contains("KEY");
    // A word such as `--keys` is almost certainly meant as an option.
    let has_flag_syntax = word.strip_prefix("--").is_some_and(|name| name.starts_with(char::is_alphabetic));
    if !takes_text || has_flag_syntax {
        return message;
    }

    let full_stop = if message.ends_with('?') { "" } else { "." };
    format!("{message}{full_stop} To pass the text {word:?}, write `-- {}`", quote_word(word))
}

/// Returns the name in a word such as `-key` or `-key=pets`. Returns `None` for a number such as `-5`, and for a name
/// with spaces, as in `- item`.
pub(super) fn option_name(word: &str) -> Option<&str> {
    let without_dashes = word.strip_prefix(DASHES)?.trim_start_matches(DASHES);
    let name = without_dashes.split('=').next()?;

    let starts_with_letter = name.starts_with(|c: char| c.is_ascii_alphabetic());
    if starts_with_letter && !name.contains(char::is_whitespace) { Some(name) } else { None }
}

/// Suggests which of `known_flags` to use instead of `unknown_flag`. A [`Flag`] is a pair of a name and the placeholder
/// for its value, such as `("--from", Some("INDEX"))`.
fn suggest_flag(unknown_flag: &str, known_flags: Vec<Flag>) -> String {
    // The user may have typed the placeholder instead of the name, such as `--index` for `--from INDEX`.
    let typed_placeholder = unknown_flag.trim_start_matches('-').to_uppercase();
    let mut matching_names = Vec::new();
    for &(name, placeholder) in &known_flags {
        if placeholder == Some(typed_placeholder.as_str()) {
            matching_names.push(name);
        }
    }
    if !matching_names.is_empty() {
        return format!("did you mean {}?", matching_names.join(" or "));
    }

    let known_names = known_flags.iter().map(|(name, _)| *name);
    let no_other_choices = "";
    format_suggestion(unknown_flag, known_names, no_other_choices)
}

/// Returns a hint for the unknown `word`. If one of `known_words` is similar, the hint is like "did you mean log?".
/// Otherwise it lists all of them, like "expected get, put". The text `other_choices` goes before that list: with
/// "a file, or one of ", the hint is "expected a file, or one of get, put".
pub fn format_suggestion<'a>(word: &str, known_words: impl Iterator<Item = &'a str>, other_choices: &str) -> String {
    let known_words: Vec<&str> = known_words.collect();
    match nearest(word, known_words.iter().copied()) {
        Some(name) => format!("did you mean {name}?"),
        None => format!("expected {other_choices}{}", known_words.join(", ")),
    }
}
