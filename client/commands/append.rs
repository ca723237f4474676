//! `client append`: appends strings to the replicated log, or to the list stored under a key. Retries never append a
//! string twice.

use std::io::{self, BufRead, Read};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel, sync_channel};
use std::time::{Duration, Instant};

use raft_lab::session::change::Change;
use raft_lab::session::changes::WINDOW;
use raft_lab::text::utf16::in_utf8;
use raft_lab::types::{MAX_TEXT_BYTES, WriteKind};

use crate::reach::thread::start_thread;
use crate::reach::writer::{Resume, Writer, summary};
use crate::terminal::options::{Arguments, Command, Needs, Options};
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
    run: Needs::OnNodes(run),
};

fn run(options: &Options, arguments: &Arguments) -> Result<(), Failure> {
    let (key, texts) = (arguments.value("--key"), &arguments.words[..]);
    let wrong = |why: &str| Err(Failure::Usage(why.to_string()));
    let writer = Writer::asked_for(options, arguments)?;
    // After a lone -- a - is a text like any other.
    let input = texts.iter().take(arguments.options_end.unwrap_or(usize::MAX)).any(|text| text == "-");
    match texts {
        [] => wrong("append expects TEXT…, or - to read standard input"),
        [_] if input => append_lines(writer, key, arguments.value("--resume")),
        _ if input => {
            wrong("append: - cannot be combined with other strings; to append the text \"-\", put -- before it")
        }
        _ if arguments.has("--resume") => wrong("append: --resume works only with -"),
        // All strings for a key become one entry.
        _ if key.is_some() => make(writer, vec![change(key, texts)]),
        _ => make(writer, texts.iter().map(|text| change(key, &[text])).collect()),
    }
}

fn append_lines(mut writer: Writer, key: Option<&str>, resume: Option<&str>) -> Result<(), Failure> {
    // This reports a wrong key before it reads any input.
    change(key, &[""]).check().map_err(Failure::Usage)?;
    let resume = resume.map(|given| {
        let wrong =
            || format!("--resume: expected the session that append - printed, like 17-9f3a01c2d4e5f607, got {given:?}");
        Resume::read(given).ok_or_else(|| Failure::Usage(wrong()))
    });
    writer.resumable = Some(|way| report(format_args!("client: if this is cut off, go on with --resume {way}\n")));
    let done = resume.transpose()?.map_or(Ok(0), |way| writer.resume(way))?;
    if done > 0 {
        report(format_args!("client: skipping the first {done} lines, which are already appended\n"));
    }
    make_as_they_come(writer, &read_lines(io::stdin(), key, done)?, ProgressLine::new(true))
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
pub fn make(writer: Writer, changes: Vec<Change>) -> Result<(), Failure> {
    changes.iter().try_for_each(Change::check).map_err(Failure::Usage)?;
    let (sender, all) = channel();
    // `all` is not dropped yet, so sending cannot fail.
    changes.into_iter().for_each(|change| _ = sender.send(Ok(change)));
    drop(sender);
    make_as_they_come(writer, &all, ProgressLine::new(false))
}

/// The same with up to [`WINDOW`] changes under way at a time.
fn make_as_they_come(
    mut writer: Writer,
    changes: &Receiver<Result<Change, String>>,
    progress: ProgressLine,
) -> Result<(), Failure> {
    let started = Instant::now();
    let (mut input, mut output) = (Ok(()), Ok(()));
    let mut count = 0;
    let mut unprinted = Vec::new();
    let ended = loop {
        // After an error of the input or the output it still waits for the answers to what it has sent.
        if input.is_ok() && output.is_ok() {
            input = fill(&mut writer, changes);
        }
        if writer.waiting() == 0 {
            break input;
        }
        let mut done = Vec::new();
        let advanced = writer.advance(&mut done);
        count += done.len();
        progress.give_way();
        if output.is_ok() {
            output = print(&summary(&done));
        }
        if output.is_err() {
            unprinted.append(&mut done);
        }
        progress.show(format_args!("{count} appended"));
        if advanced.is_err() {
            break advanced;
        }
    };
    if ended.is_ok() && count == 0 {
        report("client: nothing was appended: no new lines on standard input (docker exec and docker run need -i)\n");
    }
    progress.end(format_args!("{count} appended in {:.1} s", started.elapsed().as_secs_f64()));
    let Err(closed) = output else { return ended };
    // The thread that reads may not have seen the end of the input yet.
    let rest = match (ended, changes.recv_timeout(Duration::from_millis(200))) {
        (Err(failure), _) => format!("; {}", failure.words()),
        (_, Ok(Err(why))) => format!("; {why}"),
        (_, Err(RecvTimeoutError::Disconnected)) => String::new(),
        _ => "; the remaining lines were not sent".to_string(),
    };
    let through = unprinted.iter().filter_map(|done| done.id).max();
    let through = through.map(|id| format!(", through {id}")).unwrap_or_default();
    let tally = format!("committed, but not printed: {}{through}{rest}", unprinted.len());
    Err(cut_off(closed, &tally, rest.is_empty()))
}

/// The failure of a command that could not print all answers (`why`). Prints `tally`, which says what became of the
/// strings, on standard error. If the reader of the output is gone, the exit code is 0 if `all` strings were appended.
pub fn cut_off(why: Failure, tally: &str, all: bool) -> Failure {
    let (code, why) = match &why {
        Failure::OutputClosed => (u8::from(!all), "standard output was closed"),
        other => (1, other.words()),
    };
    report(format_args!("client: {why}\n{tally}\n"));
    Failure::Reported(code)
}

/// Takes changes until the window is full. It waits for the next one only if no answer is missing.
fn fill(writer: &mut Writer, changes: &Receiver<Result<Change, String>>) -> Result<(), Failure> {
    while writer.waiting() < WINDOW {
        let next = match writer.waiting() {
            0 => changes.recv().ok(),
            _ => changes.try_recv().ok(),
        };
        match next {
            Some(change) => writer.push(change.map_err(Failure::NotDone)?),
            None => return Ok(()),
        }
    }
    Ok(())
}

/// Reads `input` in a thread, so that slow input does not delay the output. It leaves out the first `done` lines.
fn read_lines(
    input: impl Read + Send + 'static,
    key: Option<&str>,
    done: u64,
) -> Result<Receiver<Result<Change, String>>, Failure> {
    let (sender, receiver) = sync_channel(4 * WINDOW);
    let (key, most) = (key.map(str::to_string), MAX_TEXT_BYTES - key.map_or(0, str::len));
    start_thread("input", move || {
        let mut input = in_utf8(input);
        for number in 1_u64.. {
            let Some(line) = read_line(&mut input, number, most).transpose() else { return };
            let ends = line.is_err();
            let known = number <= done && !ends;
            if !known && sender.send(line.map(|line| change(key.as_deref(), &[line]))).is_err() || ends {
                return;
            }
        }
    })?;
    Ok(receiver)
}

/// One line of up to `most` bytes without its end; `None` at the end of the input.
fn read_line(input: &mut impl BufRead, number: u64, most: usize) -> Result<Option<String>, String> {
    let wrong = |what: String| {
        format!("standard input, line {number}: {what}; this line and the following ones were not appended")
    };
    let mut line = Vec::new();
    let (mark, ends) = ("\u{feff}", 2);
    input
        .take((mark.len() + most + ends) as u64)
        .read_until(b'\n', &mut line)
        .map_err(|error| wrong(error.to_string()))?;
    if line.is_empty() {
        return Ok(None);
    }
    if line.last() == Some(&b'\n') {
        line.pop();
        line.pop_if(|last| *last == b'\r');
    }
    // Windows puts this mark at the beginning of a file. It is not part of the text.
    if number == 1 && line.starts_with(mark.as_bytes()) {
        line.drain(..mark.len());
    }
    if line.len() > most {
        return Err(wrong(format!("expected at most {most} bytes, got more")));
    }
    String::from_utf8(line).map(Some).map_err(|_| wrong("expected UTF-8".to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(input: &'static [u8]) -> Vec<Result<String, String>> {
        let text = |change| if let Change::Append(text) = change { text.to_string() } else { String::new() };
        read_lines(input, None, 0).unwrap().into_iter().map(|line| line.map(text)).collect()
    }

    #[test]
    fn each_line_of_standard_input_is_a_string() {
        let all: Vec<_> = lines(b"a\n\n b \r\nlast").into_iter().flatten().collect();
        assert_eq!(all, ["a", "", " b ", "last"]);
        assert!(lines(b"").is_empty());
    }

    #[test]
    fn a_line_that_cannot_be_a_string_ends_the_reading_and_is_named() {
        let wrong = lines(b"a\n\xff\nb\n");
        assert_eq!(wrong.len(), 2);
        let why = "standard input, line 2: expected UTF-8; this line and the following ones were not appended";
        assert_eq!(wrong[1], Err(why.to_string()));
        let long: &'static [u8] = Box::leak(vec![b'x'; MAX_TEXT_BYTES + 1].into_boxed_slice());
        assert!(matches!(&lines(long)[..], [Err(why)] if why.contains("expected at most 65536 bytes")));
        assert_eq!(lines(&long[1..])[0].as_ref().map(String::len), Ok(MAX_TEXT_BYTES));
        for (bytes, whole) in [(MAX_TEXT_BYTES, true), (MAX_TEXT_BYTES + 1, false)] {
            let marked = ["\u{feff}".as_bytes(), &vec![b'x'; bytes], b"\r\nnext"].concat();
            let marked = lines(Box::leak(marked.into_boxed_slice()));
            assert_eq!((marked[0].as_ref().is_ok_and(|line| line.len() == bytes), marked.len() == 2), (whole, whole));
        }
    }
}
