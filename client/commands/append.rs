//! `client append`: appends strings to the replicated log, or to the list stored under a key. Retries never append a
//! string twice.

use std::io::{self, BufRead, Read};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel, sync_channel};
use std::time::{Duration, Instant};

use raft_lab::session::change::Change;
use raft_lab::session::changes::WINDOW;
use raft_lab::text::utf16::in_utf8;
use raft_lab::types::{MAX_TEXT_BYTES, WriteKind};

use crate::net::thread::start_thread;
use crate::net::writer::{Resume, Writer, summary};
use crate::terminal::options::{Action, Arguments, Command, Options};
use crate::terminal::output::{Failure, ProgressLine, print, report};

pub const COMMAND: Command = Command {
    usage: "append [OPTIONS] TEXT…",
    summary: "Append strings to the replicated log",
    help: "Append each TEXT to the replicated log. When a majority of the nodes has it on
disk, the client prints its index and term:
  ok 2@1 \"SET 5\"

If TEXT is -, each line of standard input is appended, with up to 64 requests
in flight.

Options:
  --key KEY          Append to the list under KEY instead, and create the key if
                     needed. All TEXT arguments go into one entry
  --node N           Send to node N only. Fails unless N is the leader
  --resume SESSION   Continue an interrupted `append -` without duplicates.
                     Give the same input again, and the last --resume option
                     that the interrupted command printed

Examples:
  client append \"SET 5\" \"ADD 1\"
  client append --key a mouse
  seq 1000 | client append -

Retries never append a string twice. After a timeout, the error says which
strings may still be committed. TEXT is UTF-8, up to 65536 bytes. If it starts
with --, put the argument -- before it.
",
    flags: &[("--key", Some("KEY")), ("--node", Some("N")), ("--resume", Some("SESSION"))],
    run: Action::WithCluster(run),
};

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    let (key, texts) = (arguments.value("--key"), &arguments.words[..]);
    let usage_error = |message: &str| Err(Failure::Usage(message.to_string()));
    let writer = Writer::from_arguments(options, arguments)?;
    // After a lone -- a - is a text like any other.
    let reads_stdin = texts.iter().take(arguments.options_end.unwrap_or(usize::MAX)).any(|text| text == "-");
    match texts {
        [] => usage_error("append expects TEXT…, or - to read standard input"),
        [_] if reads_stdin => append_lines(writer, key, arguments.value("--resume")),
        _ if reads_stdin => {
            usage_error("append: - cannot be combined with other strings; to append the text \"-\", put -- before it")
        }
        _ if arguments.has("--resume") => usage_error("append: --resume works only with -"),
        // All strings for a key become one entry.
        _ if key.is_some() => write_changes(writer, vec![change(key, texts)]),
        _ => write_changes(writer, texts.iter().map(|text| change(key, &[text])).collect()),
    }
}

fn append_lines(mut writer: Writer, key: Option<&str>, resume: Option<&str>) -> Result<(), Failure> {
    // This reports a wrong key before it reads any input.
    change(key, &[""]).check().map_err(Failure::Usage)?;
    let resume = resume.map(|value| {
        let message =
            || format!("--resume: expected the session that append - printed, like 17-9f3a01c2d4e5f607, got {value:?}");
        Resume::parse(value).ok_or_else(|| Failure::Usage(message()))
    });
    writer.on_session = Some(|token| report(format_args!("client: if this is cut off, go on with --resume {token}\n")));
    let already_appended = resume.transpose()?.map_or(Ok(0), |token| writer.resume(token))?;
    if already_appended > 0 {
        report(format_args!("client: skipping the first {already_appended} lines, which are already appended\n"));
    }
    write_pipelined(writer, &read_lines(io::stdin(), key, already_appended)?, ProgressLine::new(true))
}

/// Appends these strings to the list of the key. Without a key it appends the first of them to the log.
fn change<T: AsRef<str>>(key: Option<&str>, texts: &[T]) -> Change {
    let mut texts = texts.iter().map(AsRef::as_ref);
    match key {
        Some(key) => Change::write(WriteKind::Append, key, texts),
        None => Change::Append(texts.next().unwrap_or_default().into()),
    }
}

/// Makes the changes in their order, and prints a line for each.
pub fn write_changes(writer: Writer, changes: Vec<Change>) -> Result<(), Failure> {
    changes.iter().try_for_each(Change::check).map_err(Failure::Usage)?;
    let (sender, receiver) = channel();
    // `receiver` is not dropped yet, so sending cannot fail.
    changes.into_iter().for_each(|change| _ = sender.send(Ok(change)));
    drop(sender);
    write_pipelined(writer, &receiver, ProgressLine::new(false))
}

/// The same with up to [`WINDOW`] changes under way at a time.
fn write_pipelined(
    mut writer: Writer,
    changes: &Receiver<Result<Change, String>>,
    progress: ProgressLine,
) -> Result<(), Failure> {
    let started = Instant::now();
    let (mut input, mut output) = (Ok(()), Ok(()));
    let mut count = 0;
    let mut unprinted = Vec::new();
    let result = loop {
        // After an error of the input or the output it still waits for the answers to what it has sent.
        if input.is_ok() && output.is_ok() {
            input = fill_window(&mut writer, changes);
        }
        if writer.pending() == 0 {
            break input;
        }
        let mut committed = Vec::new();
        let step_result = writer.advance(&mut committed);
        count += committed.len();
        progress.clear();
        if output.is_ok() {
            output = print(&summary(&committed));
        }
        if output.is_err() {
            unprinted.append(&mut committed);
        }
        progress.show(format_args!("{count} appended"));
        if step_result.is_err() {
            break step_result;
        }
    };
    if result.is_ok() && count == 0 {
        report("client: nothing was appended: no new lines on standard input (docker exec and docker run need -i)\n");
    }
    progress.finish(format_args!("{count} appended in {:.1} s", started.elapsed().as_secs_f64()));
    let Err(output_error) = output else { return result };
    // The thread that reads may not have seen the end of the input yet.
    let remainder = match (result, changes.recv_timeout(Duration::from_millis(200))) {
        (Err(failure), _) => format!("; {}", failure.message()),
        (_, Ok(Err(error))) => format!("; {error}"),
        (_, Err(RecvTimeoutError::Disconnected)) => String::new(),
        _ => "; the remaining lines were not sent".to_string(),
    };
    let last_id = unprinted.iter().filter_map(|committed| committed.id).max();
    let last_id = last_id.map(|id| format!(", through {id}")).unwrap_or_default();
    let details = format!("committed, but not printed: {}{last_id}{remainder}", unprinted.len());
    Err(report_output_failure(output_error, &details, remainder.is_empty()))
}

/// Returns the failure of a command that could not print all replies because of `cause`. Prints `details`, the outcome
/// of the strings, to standard error. If standard output was closed and `all_appended` is true, the exit code is 0.
pub fn report_output_failure(cause: Failure, details: &str, all_appended: bool) -> Failure {
    let (code, cause) = match &cause {
        Failure::OutputClosed => (u8::from(!all_appended), "standard output was closed"),
        other => (1, other.message()),
    };
    report(format_args!("client: {cause}\n{details}\n"));
    Failure::Reported(code)
}

/// Takes changes until the window is full. It waits for the next one only if no answer is missing.
fn fill_window(writer: &mut Writer, changes: &Receiver<Result<Change, String>>) -> Result<(), Failure> {
    while writer.pending() < WINDOW {
        let next = match writer.pending() {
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

/// Reads `input` in a thread, so that slow input does not delay the output. Skips the first `skip_count` lines.
fn read_lines(
    input: impl Read + Send + 'static,
    key: Option<&str>,
    skip_count: u64,
) -> Result<Receiver<Result<Change, String>>, Failure> {
    let (sender, receiver) = sync_channel(4 * WINDOW);
    let (key, max_bytes) = (key.map(str::to_string), MAX_TEXT_BYTES - key.map_or(0, str::len));
    start_thread("input", move || {
        let mut input = in_utf8(input);
        for number in 1_u64.. {
            let Some(line) = read_line(&mut input, number, max_bytes).transpose() else { return };
            let is_error = line.is_err();
            let is_skipped = number <= skip_count && !is_error;
            if !is_skipped && sender.send(line.map(|line| change(key.as_deref(), &[line]))).is_err() || is_error {
                return;
            }
        }
    })?;
    Ok(receiver)
}

/// One line of up to `max_bytes` bytes without its end; `None` at the end of the input.
fn read_line(input: &mut impl BufRead, number: u64, max_bytes: usize) -> Result<Option<String>, String> {
    let line_error = |reason: String| {
        format!("standard input, line {number}: {reason}; this line and the following ones were not appended")
    };
    let mut line = Vec::new();
    let (bom, line_end_len) = ("\u{feff}", 2);
    input
        .take((bom.len() + max_bytes + line_end_len) as u64)
        .read_until(b'\n', &mut line)
        .map_err(|error| line_error(error.to_string()))?;
    if line.is_empty() {
        return Ok(None);
    }
    if line.last() == Some(&b'\n') {
        line.pop();
        line.pop_if(|last| *last == b'\r');
    }
    // Windows puts this mark at the beginning of a file. It is not part of the text.
    if number == 1 && line.starts_with(bom.as_bytes()) {
        line.drain(..bom.len());
    }
    if line.len() > max_bytes {
        return Err(line_error(format!("expected at most {max_bytes} bytes, got more")));
    }
    String::from_utf8(line).map(Some).map_err(|_| line_error("expected UTF-8".to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(input: &'static [u8]) -> Vec<Result<String, String>> {
        let text = |change| if let Change::Append(text) = change { text.to_string() } else { String::new() };
        read_lines(input, None, 0).unwrap().into_iter().map(|line| line.map(text)).collect()
    }

    #[test]
    fn each_input_line_becomes_one_string() {
        let strings: Vec<_> = lines(b"a\n\n b \r\nlast").into_iter().flatten().collect();
        assert_eq!(strings, ["a", "", " b ", "last"]);
        assert!(lines(b"").is_empty());
    }

    #[test]
    fn invalid_line_stops_reading_and_is_reported() {
        let results = lines(b"a\n\xff\nb\n");
        assert_eq!(results.len(), 2);
        let message = "standard input, line 2: expected UTF-8; this line and the following ones were not appended";
        assert_eq!(results[1], Err(message.to_string()));
        let long: &'static [u8] = Box::leak(vec![b'x'; MAX_TEXT_BYTES + 1].into_boxed_slice());
        assert!(matches!(&lines(long)[..], [Err(message)] if message.contains("expected at most 65536 bytes")));
        assert_eq!(lines(&long[1..])[0].as_ref().map(String::len), Ok(MAX_TEXT_BYTES));
        for (bytes, fits) in [(MAX_TEXT_BYTES, true), (MAX_TEXT_BYTES + 1, false)] {
            let with_bom = ["\u{feff}".as_bytes(), &vec![b'x'; bytes], b"\r\nnext"].concat();
            let with_bom = lines(Box::leak(with_bom.into_boxed_slice()));
            assert_eq!((with_bom[0].as_ref().is_ok_and(|line| line.len() == bytes), with_bom.len() == 2), (fits, fits));
        }
    }
}
