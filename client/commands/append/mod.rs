//! `client append`: appends strings to the replicated log, or to the list stored under a key. Retries never append a
//! string twice.

mod input;
mod resume;

use std::io;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use raft_lab::session::change::Change;
use raft_lab::session::changes::WINDOW;

use crate::net::writer::{ResumeToken, Writer, format_committed};
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, ProgressLine, print, print_stderr};
use input::{ChangeReceiver, LineFormat, build_append_change, spawn_input_reader};
use resume::ResumeChecker;

pub const COMMAND: Command = Command {
    usage: "append [OPTIONS] TEXT…",
    summary: "Append strings to the replicated log",
    help: "Append each TEXT to the replicated log. When the leader has committed it, the
client prints its index and term:
  ok 2@1 \"SET 5\"

If TEXT is -, each line of standard input is appended, with up to 64 requests
in flight.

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
strings may still be committed. TEXT is UTF-8, up to 65536 bytes. If it starts
with --, put the argument -- before it.
",
    flags: &[("--key", Some("KEY")), ("--node", Some("N")), ("--quoted", None), ("--resume", Some("SESSION"))],
    action: Action::WithCluster(run),
};

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    let (key, texts) = (arguments.value("--key"), &arguments.positional[..]);
    let usage_error = |message: &str| Err(Failure::Usage(message.to_string()));
    let writer = Writer::from_arguments(options, arguments)?;
    let reads_stdin = arguments.before_separator().any(|text| text == "-");
    match texts {
        [] => usage_error("append expects TEXT…, or - to read standard input"),
        [_] if reads_stdin => append_stdin_lines(writer, key, arguments),
        _ if reads_stdin => {
            usage_error("append: - cannot be combined with other strings; to append the text \"-\", put -- before it")
        }
        _ if arguments.has("--resume") => usage_error("append: --resume works only with -"),
        _ if arguments.has("--quoted") => usage_error("append: --quoted works only with -"),
        // With `--key`, all strings go into a single log entry. Otherwise, each string gets its own entry.
        _ if key.is_some() => write_changes(writer, vec![build_append_change(key, texts)]),
        _ => write_changes(writer, texts.iter().map(|text| build_append_change(key, &[text])).collect()),
    }
}

fn append_stdin_lines(mut writer: Writer, key: Option<&str>, arguments: &Arguments) -> Result<(), Failure> {
    // Validate the key before reading any input, by checking a dummy change that uses it.
    build_append_change(key, &[""]).check().map_err(Failure::Usage)?;
    let resume_token = arguments.value("--resume").map(|value| {
        let message =
            || format!("--resume: expected the session that append - printed, like 17-9f3a01c2d4e5f607, got {value:?}");
        ResumeToken::parse(value).ok_or_else(|| Failure::Usage(message()))
    });
    writer.on_session_opened =
        Some(|token| print_stderr(format_args!("client: if this is cut off, go on with --resume {token}\n")));
    let resume_token = resume_token.transpose()?;
    let format = match (arguments.has("--quoted"), key) {
        (false, _) => LineFormat::Plain,
        (true, None) => LineFormat::Log,
        (true, Some(_)) => LineFormat::List,
    };
    let input = spawn_input_reader(io::stdin(), format, key)?;
    let resume_checker = resume_token.map(|token| ResumeChecker::start(&mut writer, token, key, &input)).transpose()?;
    let show_progress = true;
    write_pipelined(writer, &input, resume_checker, ProgressLine::new(show_progress))
}

/// Sends the changes in order, and prints a line for each committed change.
pub fn write_changes(writer: Writer, changes: Vec<Change>) -> Result<(), Failure> {
    changes.iter().try_for_each(Change::check).map_err(Failure::Usage)?;
    let (sender, receiver) = channel();
    // `receiver` is still alive, so sending cannot fail.
    changes.into_iter().for_each(|change| _ = sender.send(Ok(change)));
    drop(sender);
    let show_progress = false;
    write_pipelined(writer, &receiver, None, ProgressLine::new(show_progress))
}

/// Sends the changes with up to [`WINDOW`] requests in flight, and prints a line for each committed change.
fn write_pipelined(
    mut writer: Writer,
    changes: &ChangeReceiver,
    mut resume_checker: Option<ResumeChecker>,
    progress: ProgressLine,
) -> Result<(), Failure> {
    let started_at = Instant::now();
    let (mut input_result, mut output_result) = (Ok(()), Ok(()));
    let mut committed_count = 0;
    let mut unprinted = Vec::new();
    let result = loop {
        // After an input or output error, send nothing new, but still wait for the replies to pending requests.
        if input_result.is_ok()
            && output_result.is_ok()
            && !resume_checker.as_ref().is_some_and(ResumeChecker::has_unchecked_old_lines)
        {
            input_result = fill_window(&mut writer, changes);
        }
        if writer.pending_count() == 0 {
            break input_result;
        }
        let mut committed = Vec::new();
        let wait_result = match &mut resume_checker {
            Some(resume_checker) => resume_checker.wait_for_checked_commits(&mut writer, &mut committed),
            None => writer.wait_for_commits(&mut committed),
        };
        committed_count += committed.len();
        progress.clear();
        if output_result.is_ok() {
            output_result = print(&format_committed(&committed));
        }
        if output_result.is_err() {
            unprinted.append(&mut committed);
        }
        progress.show(format_args!("{committed_count} appended"));
        if wait_result.is_err() {
            break wait_result;
        }
    };
    if result.is_ok() && committed_count == 0 {
        print_stderr(
            "client: nothing was appended: no new lines on standard input (docker exec and docker run need -i)\n",
        );
    }
    progress.finish(format_args!("{committed_count} appended in {:.1} s", started_at.elapsed().as_secs_f64()));
    let Err(output_error) = output_result else { return result };
    // Printing has failed, so the error message must say whether any input is left unsent. Wait briefly for the input
    // thread, which may be about to reach the end of the input.
    let remaining_input_note = match (result, changes.recv_timeout(Duration::from_millis(200))) {
        (Err(failure), _) => format!("; {}", failure.message()),
        (_, Ok(Err(error))) => format!("; {error}"),
        (_, Err(RecvTimeoutError::Disconnected)) => String::new(),
        _ => "; the remaining lines were not sent".to_string(),
    };
    let last_id = unprinted.iter().filter_map(|committed| committed.id).max();
    let last_id = last_id.map(|id| format!(", through {id}")).unwrap_or_default();
    let details = format!("committed, but not printed: {}{last_id}{remaining_input_note}", unprinted.len());
    Err(report_output_failure(output_error, &details, remaining_input_note.is_empty()))
}

/// Reports on standard error that a command could not print all replies. `details` describes which strings were
/// appended.
///
/// The returned failure has exit code 0 if `cause` is a closed standard output and `all_appended` is true. Otherwise,
/// it has exit code 1.
pub fn report_output_failure(cause: Failure, details: &str, all_appended: bool) -> Failure {
    let (code, cause) = match &cause {
        Failure::OutputClosed => (u8::from(!all_appended), "standard output was closed"),
        other => (1, other.message()),
    };
    print_stderr(format_args!("client: {cause}\n{details}\n"));
    Failure::AlreadyReported(code)
}

/// Queues changes until [`WINDOW`] requests are pending. Blocks on the input only if no request is pending.
fn fill_window(writer: &mut Writer, changes: &ChangeReceiver) -> Result<(), Failure> {
    while writer.pending_count() < WINDOW {
        let next = match writer.pending_count() {
            0 => changes.recv().ok(),
            _ => changes.try_recv().ok(),
        };
        match next {
            Some(change) => writer.push(change.map_err(Failure::Failed)?),
            None => return Ok(()),
        }
    }
    Ok(())
}
