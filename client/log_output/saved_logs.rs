//! Reads the nodes' saved log output from files or standard input, for commands such as `client verify run.log`. The
//! library's [`LogReader`] does the parsing. This file opens the input, and formats the messages about it.
//!
//! A file may contain several [runs](raft_lab::runs). It does not show where one ends, so the reader can tell only
//! those of different clusters apart.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::{BufReader, ErrorKind, Read};
use std::path::{Path, PathBuf};

use raft_lab::text::number;
use raft_lab::verify::logs::{LogReadError, LogReader, Logs, MAX_INPUT_GIB, MAX_LINES};
use raft_lab::{runs, stdio};

use super::kept_runs::{self, CHECK_COMMAND, Selection};
use crate::terminal::container;
use crate::terminal::options::Arguments;
use crate::terminal::output::{Failure, print_stderr};

/// Stands in for the command that saves the log output, which differs with and without Docker.
const SAVE_HINT: &str = "see \"How to save the log output\" in client/docs/verify.md";
/// Describes output for which [`Logs::has_lost_lines`] is true.
pub const LOST_LINES_MESSAGE: &str =
    "the run lacks lines, because it reached its size limit, or the disk was full or failing";
/// The advice that `client verify` and `client columns` print for garbled lines: let `cmd` do the piping or redirection
/// instead of PowerShell.
pub const ENCODING_HELP: &str = "help: Windows PowerShell 5 garbles non-ASCII text in pipes and files. If you used it, \
                                 run the command with | or > again inside cmd /c \"...\"";

/// Explains why output for which [`Logs::has_marks_off`] is true cannot pass.
pub fn marks_off_message() -> String {
    format!(
        "this output has no marks, so lines may be missing; help: check the run that the nodes have kept, with \
         `{CHECK_COMMAND}`, or `client verify` without Docker"
    )
}

/// The log output that a command reads.
pub enum Input<'a> {
    /// The name `-` means standard input.
    Files(&'a [String]),
    /// The directory of a run.
    RunDir(PathBuf),
    /// The run that `--run` names, or the newest.
    KeptRun(Selection),
}

impl<'a> Input<'a> {
    /// Returns the files or the run's directory among the arguments. If there are none, selects a kept run.
    pub fn from_arguments(command: &str, arguments: &'a Arguments) -> Result<Input<'a>, Failure> {
        if arguments.positional.is_empty() {
            return Ok(Input::KeptRun(kept_runs::select(command, arguments)?));
        }

        if arguments.has("--run") {
            return Err(Failure::Usage("--run cannot be used with a file".to_string()));
        }
        if let [name] = &arguments.positional[..]
            && runs::is_run(Path::new(name))
        {
            return Ok(Input::RunDir(PathBuf::from(name)));
        }
        Ok(Input::Files(&arguments.positional))
    }

    /// If the input is one of several kept runs, lists them on standard error.
    pub fn list_runs(&self) {
        if let Input::KeptRun(selection) = self {
            print_stderr(selection.format_list());
        }
    }

    /// Passes the input to `reader`, and returns it.
    pub fn read(&self, reader: LogReader) -> Result<LogReader, Failure> {
        match self {
            Input::Files(names) => read_files(reader, names),
            Input::RunDir(dir) => read_run(reader, dir),
            Input::KeptRun(selection) => read_run(reader, &selection.run().dir),
        }
    }

    /// Returns the name of the run, or the names of the files.
    pub fn name(&self) -> String {
        match self {
            Input::Files(names) => names.join(", "),
            Input::RunDir(dir) => run_name(dir),
            Input::KeptRun(selection) => run_name(&selection.run().dir),
        }
    }

    /// Returns the name of `part`, which is one of the runs that [`Logs::split`] has found in this input.
    pub fn name_of(&self, part: &Logs) -> String {
        let Input::Files(_) = self else { return self.name() };

        let file_indexes: BTreeSet<usize> = part.lines.iter().map(|line| line.place.file as usize).collect();
        let names: Vec<&str> = file_indexes.iter().map(|&index| part.files[index].as_str()).collect();
        names.join(", ")
    }

    /// Formats the error for input that has no valid log lines, and suggests a fix.
    pub fn no_lines_error(&self, logs: &Logs) -> String {
        if let Input::Files(_) = self {
            return no_lines_in_files_error(logs);
        }
        format!("{} has no log lines; look for an error in the nodes' own output", self.name())
    }
}

/// Returns a name such as `run 7`, or the path if the user has renamed the directory.
fn run_name(dir: &Path) -> String {
    let dir_name = dir.file_name().unwrap_or_default().to_string_lossy();
    match number(&dir_name) {
        Some(run_number) => format!("run {run_number}"),
        None => dir.display().to_string(),
    }
}

fn read_run(mut reader: LogReader, dir: &Path) -> Result<LogReader, Failure> {
    let names = runs::output_file_names(dir).map_err(|error| kept_runs::read_error(dir, &error))?;
    let lengths = current_lengths(names.iter().map(|name| dir.join(name)))?;

    for (name, length) in names.iter().zip(lengths) {
        let path = dir.join(name);
        match File::open(&path) {
            Ok(file) => read_file(&mut reader, name, file, length)?,
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(kept_runs::read_error(&path, &error)),
        }
    }
    Ok(reader)
}

fn read_files(mut reader: LogReader, names: &[String]) -> Result<LogReader, Failure> {
    let lengths = current_lengths(names.iter().map(PathBuf::from))?;

    for (index, name) in names.iter().enumerate() {
        let earlier_names = &names[..index];
        if earlier_names.contains(name) {
            return Err(Failure::Usage(format!("{name} is given twice")));
        }

        if name == "-" {
            reader.read_pipe("(stdin)", stdio::stdin()).map_err(to_failure)?;
        } else {
            read_file(&mut reader, name, open_file(name)?, lengths[index])?;
        }
    }
    Ok(reader)
}

fn read_file(reader: &mut LogReader, name: &str, file: File, length: Option<u64>) -> Result<(), Failure> {
    let result = match length {
        Some(length) => reader.read(name, BufReader::new(file.take(length))),
        None => reader.read_pipe(name, BufReader::new(file)),
    };
    result.map_err(to_failure)
}

/// Returns how many bytes to read from each file. Running nodes go on writing while the files are read one by one. So
/// all files are cut at the same moment, or the first would seem to end early.
///
/// A pipe has no length, and neither has a run's notice, which may appear later.
fn current_lengths(paths: impl Iterator<Item = PathBuf>) -> Result<Vec<Option<u64>>, Failure> {
    let mut lengths = Vec::new();
    let mut total = 0;
    for path in paths {
        let length = fs::metadata(&path).ok().filter(Metadata::is_file).map(|metadata| metadata.len());
        lengths.push(length);

        total += length.unwrap_or(0);
        if total > MAX_INPUT_GIB << 30 {
            let name = path.display();
            return Err(Failure::Usage(format!(
                "cannot read {name}: too much input: the limit is {MAX_INPUT_GIB} GiB"
            )));
        }
    }
    Ok(lengths)
}

fn open_file(name: &str) -> Result<File, Failure> {
    if Path::new(name).is_dir() {
        return Err(Failure::Usage(format!("{name} is a directory; pass the files in it")));
    }

    File::open(name)
        .map_err(|error| Failure::Usage(format!("cannot read {name}: {}", container::explain_file_error(&error))))
}

fn to_failure(error: LogReadError) -> Failure {
    let message = match error {
        LogReadError::Io(name, error) => format!("cannot read {name}: {error}"),
        // For example: `run.zip is a zip archive: unpack it first (unzip)`.
        LogReadError::NoLog(name, type_and_advice) => format!("{name} is {type_and_advice}"),
        LogReadError::TooLong => format!("too many lines: the limit is {MAX_LINES}"),
    };
    Failure::Usage(message)
}

fn no_lines_in_files_error(logs: &Logs) -> String {
    if let Some(place) = logs.lost_newlines_at {
        let location = logs.format_place(place);
        return format!("{location} has no newlines, and no marks that show where the lines end; {SAVE_HINT}");
    }

    // `holes` locates missing or damaged lines.
    if let Some(hole) = logs.holes.first() {
        let first_bad_line = logs.format_place(hole.place());
        return format!("no line has the format of a log line; the first is at {first_bad_line}; {SAVE_HINT}");
    }

    let file_names = logs.files.join(", ");
    let advice = format!(
        "To check the newest run, give no file: `{CHECK_COMMAND}`, or `client verify` without Docker; {SAVE_HINT}"
    );

    // Without containers, `docker compose logs` prints nothing, or one line of its own.
    if logs.skipped <= 1 {
        return format!("{file_names} contains no log lines. {advice}");
    }

    // The input has other text, whose origin is unknown.
    format!(
        "{file_names} contains no log lines. If the nodes could not start, look for their error messages in that \
         input. The short format of `client cluster` and `client watch`, and the table of `client columns`, cannot be \
         read. {advice}"
    )
}

/// Summarises logs that contain several runs, for example as `2 runs; the second starts at run.log:153`. Returns `None`
/// if there are fewer than two runs.
pub fn describe_multiple_runs(logs: &Logs) -> Option<String> {
    // A line's `place` is its position in the input files. `logs.lines` is not sorted by it.
    let mut start_by_run = BTreeMap::new();
    for line in &logs.lines {
        let start = start_by_run.entry(line.run).or_insert(line.place);
        *start = line.place.min(*start);
    }

    let mut starts: Vec<_> = start_by_run.into_values().collect();
    starts.sort();

    let [_, second_start, ..] = starts[..] else { return None };
    let run_count = starts.len();
    let location = logs.format_place(second_start);
    Some(format!("{run_count} runs; the second starts at {location}"))
}
