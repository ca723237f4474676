//! `client play FILE.py`: runs a student's file as three nodes in virtual time. The nodes are controlled by a *story*,
//! a script of commands such as `crash 1`.

use std::fs::File;
use std::io;
use std::path::{self, Path};

use crate::exam::stories::STUDENT_STORIES;
use crate::exam::student::processes::Python;
use crate::exam::student::rules::Violation;
use crate::exam::student::world::player::StudentPlayer;
use crate::page::play::Player;
use crate::server;
use crate::stories::{self, link};
use crate::terminal::container;
use crate::terminal::options::Arguments;
use crate::terminal::output::{Failure, print, print_report};

/// Runs the command. `story_args` holds the positional arguments after the file name. If the only argument is `-`, this
/// plays a story from standard input and prints the result. Otherwise, it serves the web UI.
pub fn play(file: &str, story_args: &[&str], arguments: &Arguments) -> Result<(), Failure> {
    let usage_error = |error: io::Error| Failure::Usage(format!("{file}: {}", container::explain_file_error(&error)));
    let path = path::absolute(file).and_then(|path| File::open(&path).map(|_| path)).map_err(usage_error)?;
    if arguments.has("--csv") {
        return Err(Failure::Usage("--csv cannot be used with a Python file".to_string()));
    }
    if arguments.has("--json") && story_args != ["-"] {
        return Err(Failure::Usage(
            "with a Python file, --json needs a story from standard input: play FILE.py --json -".to_string(),
        ));
    }
    let python = Python::require("play FILE.py")?;
    let new_player = || StudentPlayer::new(&python, path);
    let fragment = match story_args {
        ["-"] => {
            let (story, mut player) = (stories::load_story(io::stdin().lock(), "standard input")?, new_player()?);
            return if arguments.has("--json") {
                print(&player.play(&story).to_string())
            } else {
                play_and_print(player, &story)
            };
        }
        [] => "start".to_string(),
        [story] => story_fragment(story)?,
        [_, extra, ..] => {
            return Err(Failure::Usage(format!(
                "unexpected argument {extra:?}; play takes one Python file and one story"
            )));
        }
    };
    let (player, version) = (new_player()?, &python.version);
    print(&format!(
        "Python {version} runs {file} unchanged, as three nodes, with your permissions. Time is paused until you \
         act\n"
    ))?;
    server::serve_stories(arguments, player, &fragment)
}

/// Returns the URL fragment that opens `story` in the web UI. `story` is the name of a built-in story, a file path, or
/// a link. A link is either a full URL or only its fragment.
fn story_fragment(story: &str) -> Result<String, Failure> {
    let fragment = story.split_once('#').map_or(story, |(_, fragment)| fragment);
    // The fragment of a link starts with `story.`, but so does the file name `story.txt`. To tell them apart, also
    // require an encoded line break (`..`) or the command `lab`, with which every story starts.
    let is_encoded = fragment
        .strip_prefix(link::STORY_PREFIX)
        .is_some_and(|encoded| encoded.contains("..") || encoded.starts_with("lab"));
    let is_link = (is_encoded || story.contains('#')) && !Path::new(story).is_file();
    if is_link || STUDENT_STORIES.iter().any(|builtin| builtin.name == story) {
        return match link::decode_fragment(fragment, &[STUDENT_STORIES]) {
            Some(_) => Ok(fragment.to_string()),
            None => Err(Failure::Usage("this link is damaged. Copy the whole link again".to_string())),
        };
    }
    let file = File::open(story).map_err(|error| {
        let names = STUDENT_STORIES.iter().map(|builtin| builtin.name).collect::<Vec<_>>().join(", ");
        let reason = container::explain_file_error(&error);
        Failure::Usage(format!(
            "{story} is not a built-in story ({names}) or a link, and cannot be read as a file: {reason}"
        ))
    });
    Ok(link::encode_fragment(&stories::load_story(file?, story)?))
}

/// Plays the story. Prints its events, the messages that are still in flight, and any rule violations. Returns an error
/// if a command or an assertion in the story fails.
fn play_and_print(mut player: StudentPlayer, story: &str) -> Result<(), Failure> {
    if story.trim().is_empty() {
        return Err(Failure::Failed("the story is empty; it must start with `lab 3`".to_string()));
    }
    player.run_story(story);
    player.results.trace.iter().try_for_each(|(_, line)| print_report(&format!("{}\n", line.text())))?;
    player.in_flight_lines().try_for_each(|message| print_report(&format!("under way  {message}\n")))?;
    for (Violation { message, rule, .. }, _) in player.results.violations() {
        print_report(&format!("✗ {message}\n  {rule}\n"))?;
    }
    let claim_errors = player.results.failed_claims.iter().map(|(_, error)| error);
    let errors: Vec<String> = claim_errors.chain(&player.results.error).cloned().collect();
    if errors.is_empty() { Ok(()) } else { Err(Failure::Failed(errors.join("\n"))) }
}
