//! `client play FILE.py`: runs a student's file as three nodes in virtual time. A story (`src/tools/play/mod.rs`)
//! controls the nodes. Virtual time is a simulated clock, which only the story advances.

use std::fs::File;
use std::io;
use std::path::{self, Path, PathBuf};
use std::sync::Arc;

use raft_lab::stdio;

use crate::exam::stories::STUDENT_STORIES;
use crate::exam::student::processes::Python;
use crate::exam::student::rules::Violation;
use crate::exam::student::source::read_source;
use crate::exam::student::world::player::StudentPlayer;
use crate::page::play::Player;
use crate::server;
use crate::stories::{self, link};
use crate::terminal::container;
use crate::terminal::options::Arguments;
use crate::terminal::output::{Failure, print, print_ignoring_closed_output, print_raw};

/// The name of the built-in story that the web UI opens if the user gives none.
const DEFAULT_STORY: &str = "start";

/// Runs the command. `story_args` holds the positional arguments after the file name. If the only argument is `-`, this
/// plays a story from standard input and prints the result. Otherwise, it serves the web UI.
pub fn play(file: &str, story_args: &[&str], arguments: &Arguments) -> Result<(), Failure> {
    let usage_error = |error: io::Error| Failure::Usage(format!("{file}: {}", container::explain_file_error(&error)));
    let path = path::absolute(file).map_err(usage_error)?;
    // Fail early if the file is unreadable.
    read_source(&path).map_err(usage_error)?;

    if arguments.has("--csv") {
        return Err(Failure::Usage("--csv cannot be used with a Python file".to_string()));
    }
    if arguments.has("--json") && story_args != ["-"] {
        return Err(Failure::Usage(
            "with a Python file, --json needs a story from standard input: play FILE.py --json -".to_string(),
        ));
    }
    let python = Python::require("play FILE.py")?;

    if story_args == ["-"] {
        play_from_stdin(&python, path, arguments)
    } else {
        serve_web_ui(&python, file, path, story_args, arguments)
    }
}

fn play_from_stdin(python: &Arc<Python>, path: PathBuf, arguments: &Arguments) -> Result<(), Failure> {
    let story = stories::load_story(stdio::stdin(), "standard input")?;
    let mut player = StudentPlayer::new(python, path)?;
    if arguments.has("--json") {
        let json = player.play(&story);
        return print_raw(&json.to_string());
    }
    play_and_print(player, &story)
}

/// `file` is the student's file as the user has named it, and `path` is its absolute path.
fn serve_web_ui(
    python: &Arc<Python>,
    file: &str,
    path: PathBuf,
    story_args: &[&str],
    arguments: &Arguments,
) -> Result<(), Failure> {
    let fragment = match story_args {
        [] => DEFAULT_STORY.to_string(),
        [story_arg] => story_fragment(story_arg)?,
        [_, extra, ..] => {
            return Err(Failure::Usage(format!(
                "unexpected argument {extra:?}; play takes one Python file and one story"
            )));
        }
    };
    let player = StudentPlayer::new(python, path)?;

    let version = &python.version;
    print(&format!(
        "Python {version} runs {file} unchanged, as three nodes, with your permissions. Time is paused until you \
         act\n"
    ))?;
    server::serve_stories(arguments, player, &fragment)
}

/// Returns the URL fragment that opens a story in the web UI. It can encode a whole story. `story_arg` is the name of a
/// built-in story, a file path, or a link: either a full URL or only its fragment.
fn story_fragment(story_arg: &str) -> Result<String, Failure> {
    // The fragment for a built-in story is its name.
    if STUDENT_STORIES.iter().any(|builtin| builtin.name == story_arg) {
        return Ok(story_arg.to_string());
    }

    let looks_like_link = story_arg.contains('#') || is_encoded_story(story_arg);
    if looks_like_link && !Path::new(story_arg).is_file() {
        let fragment = story_arg.split_once('#').map_or(story_arg, |(_url, fragment)| fragment);
        if link::decode_fragment(fragment, &[STUDENT_STORIES]).is_none() {
            return Err(Failure::Usage("this link is damaged. Copy the whole link again".to_string()));
        }
        return Ok(fragment.to_string());
    }

    let file = File::open(story_arg).map_err(|error| {
        let names = STUDENT_STORIES.iter().map(|builtin| builtin.name).collect::<Vec<_>>().join(", ");
        let reason = container::explain_file_error(&error);
        Failure::Usage(format!(
            "{story_arg} is not a built-in story ({names}) or a link, and cannot be read as a file: {reason}"
        ))
    })?;
    let text = stories::load_story(file, story_arg)?;
    Ok(link::encode_fragment(&text))
}

/// The story with the lines `lab 3` and `timer 1` is encoded as `story.lab.3..timer.1`. The file name `story.txt` has
/// the same prefix, so this also requires an encoded line break (`..`) or the command `lab`, which starts every story.
fn is_encoded_story(fragment: &str) -> bool {
    let Some(encoded) = fragment.strip_prefix(link::STORY_PREFIX) else { return false };
    encoded.contains("..") || encoded.starts_with("lab")
}

/// Plays the story. Prints its events, the messages that are still in flight, and any rule violations. Returns an error
/// if a command or a claim in the story fails.
fn play_and_print(mut player: StudentPlayer, story: &str) -> Result<(), Failure> {
    if story.trim().is_empty() {
        return Err(Failure::Failed("the story is empty; it must start with `lab 3`".to_string()));
    }
    player.run_story(story);

    for (_step, line) in &player.results.trace {
        print_ignoring_closed_output(&format!("{}\n", line.text()))?;
    }
    for message in player.in_flight_lines() {
        print_ignoring_closed_output(&format!("under way  {message}\n"))?;
    }
    for reported in player.results.violations() {
        let Violation { message, rule, .. } = &reported.violation;
        print_ignoring_closed_output(&format!("✗ {message}\n  {rule}\n"))?;
    }

    let mut errors: Vec<String> = player.results.failed_claims.iter().map(|claim| claim.message.clone()).collect();
    if let Some(error) = &player.results.error {
        errors.push(error.clone());
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::Failed(errors.join("\n"))) }
}
