//! `client play FILE.py`: runs a student's file as three nodes in virtual time, controlled by a story.

use std::fs::File;
use std::io;
use std::path::{self, Path};

use crate::exam::stories::STUDENT;
use crate::exam::student::processes::Python;
use crate::exam::student::rules::BrokenRule;
use crate::exam::student::world::player::StudentPlayer;
use crate::page::play::Player;
use crate::server;
use crate::stories::{self, link};
use crate::terminal::container;
use crate::terminal::options::Arguments;
use crate::terminal::output::{Failure, print};

pub fn play(file: &str, story: &[&str], arguments: &Arguments) -> Result<(), Failure> {
    let cannot = |error: io::Error| Failure::Usage(format!("{file}: {}", container::why(&error)));
    let path = path::absolute(file).and_then(|path| File::open(&path).map(|_| path)).map_err(cannot)?;
    if arguments.has("--csv") || (arguments.has("--json") && story != ["-"]) {
        return Err(Failure::Usage(
            "with a Python file, --json needs a story from standard input: play FILE.py --json -".to_string(),
        ));
    }
    let python = Python::get("play FILE.py")?;
    let nodes = || StudentPlayer::new(&python, path);
    let begins = match story {
        ["-"] => {
            let (story, mut nodes) = (stories::read(io::stdin().lock(), "standard input")?, nodes()?);
            return if arguments.has("--json") {
                print(&nodes.play(&story).to_string())
            } else {
                print_run(nodes, &story)
            };
        }
        [] => "start".to_string(),
        [story] => address(story)?,
        [_, more, ..] => {
            return Err(Failure::Usage(format!(
                "unexpected argument {more:?}; play takes one Python file and one story"
            )));
        }
    };
    let (nodes, version) = (nodes()?, &python.version);
    print(&format!(
        "Python {version} runs {file} unchanged, as three nodes, with your permissions. Nothing moves unless you \
         move it\n"
    ))?;
    server::serve_stories(arguments, nodes, &begins)
}

/// The part of the page's address for this story, which is a name, a link with or without its server, or a file.
fn address(story: &str) -> Result<String, Failure> {
    let coded = story.split_once('#').map_or(story, |(_, coded)| coded);
    // A story has several lines or begins with `lab`. So `story.txt` is no link, also if the file is missing.
    let is_coded = coded.strip_prefix(link::STORY).is_some_and(|code| code.contains("..") || code.starts_with("lab"));
    let is_link = (is_coded || story.contains('#')) && !Path::new(story).is_file();
    if is_link || STUDENT.iter().any(|(name, _)| *name == story) {
        return match link::find(coded, &[STUDENT]) {
            Some(_) => Ok(coded.to_string()),
            None => Err(Failure::Usage("this link is damaged. Copy the whole link again".to_string())),
        };
    }
    let open = File::open(story).map_err(|error| {
        let names = STUDENT.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
        let why = container::why(&error);
        Failure::Usage(format!(
            "{story} is not a built-in story ({names}) or a link, and cannot be read as a file: {why}"
        ))
    });
    Ok(link::address(&stories::read(open?, story)?))
}

fn print_run(mut nodes: StudentPlayer, story: &str) -> Result<(), Failure> {
    if story.trim().is_empty() {
        return Err(Failure::NotDone("the story is empty; it must start with: lab 3".to_string()));
    }
    nodes.tell(story);
    nodes.run.lines.iter().try_for_each(|(_, line)| print(&format!("{}\n", line.text())))?;
    nodes.waiting().try_for_each(|message| print(&format!("under way  {message}\n")))?;
    for (BrokenRule { what, rule, .. }, _) in nodes.run.broken_rules() {
        print(&format!("✗ {what}\n  {rule}\n"))?;
    }
    let failed = nodes.run.failed_claims.iter().map(|(_, why)| why);
    let why: Vec<String> = failed.chain(&nodes.run.wrong).cloned().collect();
    if why.is_empty() { Ok(()) } else { Err(Failure::NotDone(why.join("\n"))) }
}
