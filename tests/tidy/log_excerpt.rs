//! Checks that the log lines in README.md look as they do on the screen of README's command, and that the
//! messages there are valid.

use raft_lab::event::Event;
use raft_lab::text::TimeOfDay;
use raft_lab::wire;

use crate::project::read;

#[test]
fn readme_log_lines_are_those_of_the_screen() {
    let readme = read("README.md");
    let has_time = |line: &&str| line.split(' ').any(|word| TimeOfDay::read(word).is_some());
    let lines = Vec::from_iter(readme.lines().filter(|line| line.contains(" node_")).filter(has_time));
    assert!(!lines.is_empty(), "README.md has no excerpt of `docker compose up`");

    for line in lines {
        let event: Event = line.parse().unwrap_or_else(|error| panic!("{error:?}"));
        assert_eq!(event.brief().to_string(), line);
        assert!(!line.contains(" #"), "the screen has no marks: {line}");
    }
}

#[test]
fn readme_messages_are_valid() {
    let readme = read("README.md");
    let messages = Vec::from_iter(readme.lines().filter(|line| line.contains(" term=")));
    assert!(!messages.is_empty(), "README.md has no messages between nodes");

    for message in messages {
        wire::peer::decode(message).unwrap_or_else(|error| panic!("{message}: {error}"));
    }
}
