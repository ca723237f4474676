//! `client append`: appends strings to the replicated log, or to the list stored under a key.
//!
//! This file turns the command line into changes (`src/tools/session/change.rs`). A [`Writer`] sends them within a
//! session (`src/store/sessions.rs`), so retries never append a string twice.
//!
//! `pipeline.rs` has the loop that sends the changes and prints the replies. `input.rs` reads standard input.
//! `refusals.rs` reports the lines that exceed a limit. `resume.rs` and `compare.rs` are only for `--resume`.

mod compare;
mod input;
mod pipeline;
mod refusals;
mod resume;

use std::sync::mpsc::channel;

use raft_lab::session::change::Change;
use raft_lab::stdio;
use raft_lab::types::WriteKind;

use crate::net::resume_token::{ResumeToken, TokenError};
use crate::net::writer::Writer;
use crate::terminal::container;
use crate::terminal::options::{Action, Arguments, Command, Options, reject_option_like_words};
use crate::terminal::output::{Failure, ProgressLine, print_stderr};
use input::{InputChange, LineFormat, build_append_change, spawn_input_reader};
pub use pipeline::report_early_end;
use pipeline::write_pipelined;
use refusals::RefusalReporter;
use resume::ResumeChecker;

pub const COMMAND: Command = Command {
    usage: "append [OPTIONS] TEXT…",
    summary: "Append strings to the replicated log",
    help: "Append each TEXT to the replicated log. When the leader has committed it, the
client prints its index and term:
  ok 2@1 \"SET 5\"

If TEXT is -, each line of standard input is appended, with up to 64 requests
in flight. If a line is refused because of a size limit, the client sends no
more, and reports the outcome of each line that it has sent.

Options:
  --key KEY          Append to the list under KEY instead, and create the key if
                     needed. All TEXT arguments go into one entry
  --node N           Send to node N only. Fails unless N is the leader
  --quoted           With -, read the output of `client log`, or with --key,
                     the output of `client get`. Blank lines are skipped
  --resume SESSION   Continue an interrupted `append -` without duplicates.
                     Give the same input again, and the last --resume option
                     that the interrupted command printed. Fails if it finds
                     that the input or the key is different

Examples:
  client append \"SET 5\" \"ADD 1\"
  client append --key a mouse
  seq 1000 | client append -

Retries never append a string twice. After a timeout, the error says which
strings may still be committed. TEXT is UTF-8, up to 65536 bytes.

To append a string that looks like an option, type -- first. If KEY is the name
of an option, use the form with =:
  client append -- -v
  client append --key=--node mouse
",
    flags: &[("--key", Some("KEY")), ("--node", Some("N")), ("--quoted", None), ("--resume", Some("SESSION"))],
    action: Action::WithCluster(run),
};

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    reject_option_like_words(&COMMAND, arguments)?;
    let writer = options.writer(arguments)?;
    if arguments.positional.is_empty() {
        return Err(Failure::Usage("append expects TEXT…, or - to read standard input".to_string()));
    }

    // After the separator `--`, a `-` is an ordinary string.
    let reads_stdin = arguments.before_separator().any(|text| text == "-");
    if reads_stdin { append_stdin_lines(writer, arguments) } else { append_arguments(writer, arguments) }
}

/// Handles `client append TEXT…`.
fn append_arguments(writer: Writer, arguments: &Arguments) -> Result<(), Failure> {
    for flag in ["--resume", "--quoted"] {
        if arguments.has(flag) {
            return Err(Failure::Usage(format!("append: {flag} works only with -")));
        }
    }

    // With `--key`, all strings go into a single log entry. Otherwise, each string gets its own entry.
    let texts = arguments.positional.iter().map(String::as_str);
    let changes = match arguments.value("--key") {
        Some(key) => vec![Change::write(WriteKind::Append, key, texts)],
        None => texts.map(|text| Change::Append(text.into())).collect(),
    };
    write_changes(writer, changes)
}

/// Sends the changes in order, and prints a line for each committed change. Sends nothing if any change is invalid.
pub fn write_changes(writer: Writer, changes: Vec<Change>) -> Result<(), Failure> {
    for change in &changes {
        change.check().map_err(Failure::Usage)?;
    }

    // `write_pipelined` takes its input from a channel, because it also serves `append -`. Dropping the sender ends
    // that input.
    let (sender, receiver) = channel();
    for change in changes {
        // `receiver` is still alive, so sending cannot fail.
        let _ = sender.send(Ok(InputChange { change, line_number: None }));
    }
    drop(sender);

    let resume_checker = None;
    write_pipelined(writer, &receiver, resume_checker, RefusalReporter::default(), ProgressLine::hidden())
}

/// Handles `client append -`.
fn append_stdin_lines(mut writer: Writer, arguments: &Arguments) -> Result<(), Failure> {
    if arguments.positional.len() > 1 {
        let message = "append: - cannot be combined with other strings; to append the text \"-\", put -- before it";
        return Err(Failure::Usage(message.to_string()));
    }

    // Validate the key before reading any input, by checking a dummy change that uses it.
    let key = arguments.value("--key");
    let dummy_change = build_append_change(key, "");
    dummy_change.check().map_err(Failure::Usage)?;

    let resume_token = parse_resume_option(arguments)?;
    if container::lacks_standard_input() {
        let help =
            "help: add -i, as in `docker exec -i lab client append -`. Without it, Docker gives the client no input";
        return Err(Failure::Failed(format!("nothing was appended: standard input is /dev/null\n{help}")));
    }

    writer.on_session_opened = Some(print_resume_hint);

    let changes = spawn_input_reader(stdio::stdin, line_format(arguments), key)?;
    let mut refusals = RefusalReporter::default();
    let mut resume_checker = None;
    if let Some(token) = resume_token {
        resume_checker = Some(ResumeChecker::start(&mut writer, token, key, &changes, &mut refusals)?);
    }

    write_pipelined(writer, &changes, resume_checker, refusals, ProgressLine::new())
}

/// Parses the value of `--resume`, which identifies the session of an interrupted command.
fn parse_resume_option(arguments: &Arguments) -> Result<Option<ResumeToken>, Failure> {
    let Some(value) = arguments.value("--resume") else { return Ok(None) };

    match ResumeToken::parse(value) {
        Ok(token) => Ok(Some(token)),
        Err(TokenError::Malformed) => Err(Failure::Usage(format!(
            "--resume: expected the session that append - printed, like 17-9f3a01c2d4e5f607, got {value:?}"
        ))),
        Err(TokenError::Mistyped) => Err(Failure::Usage(format!(
            "--resume: {value} is mistyped, or from a client older than 0.18.0; nothing was appended. Copy the session \
             exactly as append - printed it, including any +N"
        ))),
    }
}

fn print_resume_hint(token: ResumeToken) {
    print_stderr(format_args!("client: if this is cut off, go on with --resume {token}\n"));
}

fn line_format(arguments: &Arguments) -> LineFormat {
    if !arguments.has("--quoted") {
        return LineFormat::Plain;
    }
    if arguments.has("--key") { LineFormat::List } else { LineFormat::Log }
}
