//! Reads the nodes' saved log output from files or standard input. A log line may end with a *mark*, which consists of
//! its line number and a checksum.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

use raft_lab::verify::logs::{LogReader, Logs, MAX_LINES, Unreadable};

use crate::terminal::container;
use crate::terminal::output::Failure;

const CHECK_COMMAND: &str = "docker compose logs | docker exec -i lab client verify -";
const SAVE_COMMAND: &str = "docker compose logs | docker compose run --rm -T client columns --raw - > run.log";
/// The start of the command that runs the client on files in the current directory.
const MOUNT_COMMAND: &str = r#"docker run --rm -l com.docker.compose.project -v "${PWD}:/w" -w /w raft-lab client"#;
/// The advice for a line that has no valid mark, and looks garbled.
pub const ENCODING_HELP: &str = "help: Windows PowerShell 5 garbles non-ASCII text in pipes and files. If you used it, \
                                 run the command with | or > again inside cmd /c \"...\"";

/// Reads and parses the named files. The name `-` means standard input.
pub fn read_saved_logs(names: &[String]) -> Result<Logs, Failure> {
    Ok(read_files(LogReader::new(), names)?.finish())
}

/// Passes the named files to `reader`, and returns it.
pub fn read_files(mut reader: LogReader, names: &[String]) -> Result<LogReader, Failure> {
    for (index, name) in names.iter().enumerate() {
        if names[..index].contains(name) {
            return Err(Failure::Usage(format!("{name} is given twice")));
        }
        let result = if name == "-" {
            reader.read("(stdin)", io::stdin().lock())
        } else {
            let read_error = |error| {
                let hint = format!("To mount the current directory: {MOUNT_COMMAND} …");
                Failure::Usage(format!(
                    "cannot read {name}: {}",
                    container::explain_file_error_with_hint(&error, &hint)
                ))
            };
            if Path::new(name).is_dir() {
                return Err(Failure::Usage(format!("{name} is a directory; pass the files in it")));
            }
            reader.read(name, BufReader::new(File::open(name).map_err(read_error)?))
        };
        result.map_err(to_failure)?;
    }
    Ok(reader)
}

fn to_failure(error: Unreadable) -> Failure {
    Failure::Usage(match error {
        Unreadable::Io(name, error) => format!("cannot read {name}: {error}"),
        Unreadable::NoLog(name, file_type) => format!("{name} is {file_type}"),
        Unreadable::TooLong => format!("too many lines: the limit is {MAX_LINES}"),
    })
}

/// Formats the error for input that has no valid log lines, and suggests a fix.
pub fn no_lines_error(logs: &Logs) -> String {
    // `run_on` locates text whose newlines were lost, and `holes` locates missing or damaged lines.
    let problem = match (logs.run_on, logs.holes.first()) {
        (Some(place), _) => {
            format!("{} has no newlines, and no marks that show where the lines end", logs.format_place(place))
        }
        (None, Some(hole)) => {
            format!("no line has the format of a log line; the first is at {}", logs.format_place(hole.place()))
        }
        (None, None) => {
            return format!(
                "{} contains no log lines. Save the log output with `{SAVE_COMMAND}`, or check it with \
                 `{CHECK_COMMAND}`. Do this before you run `docker compose down` or restart with new settings: both \
                 discard the output",
                logs.files.join(", ")
            );
        }
    };
    format!("{problem}; save the log output with `{SAVE_COMMAND}`")
}

/// Summarises logs that contain several runs of the cluster, for example as `2 runs; the second starts at
/// run.log:153`. Returns `None` if there is only one run.
pub fn describe_multiple_runs(logs: &Logs) -> Option<String> {
    let mut run_starts = BTreeMap::new();
    for line in &logs.lines {
        let start = run_starts.entry(line.run).or_insert(line.place);
        *start = line.place.min(*start);
    }
    let mut places: Vec<_> = run_starts.into_values().collect();
    places.sort();
    let second_start = logs.format_place(*places.get(1)?);
    Some(format!("{} runs; the second starts at {second_start}", places.len()))
}
