//! Checks that the commands in the manual and in messages work for every user who pastes them into a terminal.

use crate::fail_if_any;
use crate::project::read_files;
use crate::rust_source::text_before;

/// A piece of text counts as a command if one of its words is in `PROGRAMS`, or starts with one of `LOCAL_URLS`.
const PROGRAMS: &[&str] = &["docker", "docker-compose", "cargo", "client", "curl", "printf"];
/// The second is the start of addresses such as `127.0.0.1:12341`, where Docker Compose serves the web page.
const LOCAL_URLS: &[&str] = &["localhost:", "127.0.0.1:1234"];

/// A command with such syntax needs one of `SHELL_NAMES` in the text above it. `'{"` is the start of a JSON argument,
/// such as `'{"a": 1}'`.
const SHELL_SPECIFIC_SYNTAX: &[&str] =
    &[" < ", "$(", r#"'{""#, "printf ", "; do ", " && ", "$env:", "foreach ", "Invoke-"];
const SHELL_NAMES: &[&str] = &["bash", "zsh", "PowerShell", "Linux"];

/// The commands must work in bash, zsh and PowerShell. For example, an interactive zsh treats a trailing `# comment` as
/// arguments, and an unquoted `?` as a wildcard. zsh is the default shell of macOS.
#[test]
fn commands_can_be_pasted_into_every_shell() {
    let roots = ["README.md", "docker-compose.yml", "Dockerfile", "src", "client", "tests/README.md"];
    let mut files = read_files(&roots, &[".md", ".yml", "Dockerfile", ".rs", ".js", ".html"]);
    files.retain(|path, _| !path.ends_with("tests.rs"));

    let errors = files.iter().flat_map(|(path, text)| shell_errors(path, text));
    fail_if_any(
        errors.collect(),
        "A command must work unchanged in bash, zsh and PowerShell, or the text above it must name its shell. A page \
         can say \"for bash and zsh\" once, before its first section.",
    );
}

#[test]
fn shell_can_be_named_above_the_command_or_at_the_top_of_the_page() {
    let error_count = |top: &str, above: &str| {
        let page = format!("# Title\n\n{top}\n\n## Section\n\n{above}\n\n```\nPRE_VOTE=on docker compose up\n```\n");
        shell_errors("page.md", &page).len()
    };

    assert_eq!(error_count("It runs on Linux.", "Type:"), 1);
    assert_eq!(error_count("It runs on Linux.", "In bash and zsh:"), 0);
    assert_eq!(error_count("The commands are for\nbash and zsh.", "Type:"), 0);
}

fn shell_errors(path: &str, text: &str) -> Vec<String> {
    let top_of_page = text_before(text, "\n## ").replace('\n', " ");
    let page_names_shell = path.ends_with(".md") && top_of_page.contains("for bash and zsh");

    let mut errors = Vec::new();
    let mut context = Context { page_names_shell, ..Context::default() };
    for (line_index, line) in text.lines().enumerate() {
        context.advance_to(line);
        let commands = commands_in(line, path, &context);

        let mut problems: Vec<&str> = commands.iter().flat_map(|command| problems_of(command, &context)).collect();
        // PowerShell takes the colon for a part of the variable's name. This is checked in the whole line, because
        // `commands_in` may cut a command at the quote before `$PWD`.
        if line.contains("$PWD:") {
            problems.push("PowerShell needs ${PWD}:");
        }
        for problem in problems {
            errors.push(format!("{path}:{}: {problem}: {}", line_index + 1, line.trim()));
        }
    }
    errors
}

/// What a reader sees above the current line. A *block* is a paragraph, a table or a Markdown code block. The last line
/// of the preceding block *introduces* it:
///
/// ~~~text
/// Start the cluster.
/// In bash:              <- introduces the code block
///
/// ```
/// cargo build           <- the context of this line is "In bash:\ncargo build"
/// ```
/// ~~~
#[derive(Default)]
struct Context<'a> {
    /// The introduction, and the current block up to and including the current line. A newline precedes each line of
    /// the block.
    text: String,
    /// The latest line of text, which will introduce the next block.
    next_introduction: &'a str,
    in_code_block: bool,
    /// Whether the top of the page names the shell of all its commands.
    page_names_shell: bool,
}

impl<'a> Context<'a> {
    fn advance_to(&mut self, line: &'a str) {
        if line.starts_with("```") {
            self.in_code_block = !self.in_code_block;
        }

        let is_between_blocks = line.trim().is_empty() || line == "```";
        if !is_between_blocks {
            self.text.push('\n');
            self.text.push_str(line);
            self.next_introduction = line;
            return;
        }

        self.text = self.next_introduction.to_owned();
        // An introduction lasts across empty lines, but a fence uses it up. So after a closing fence and an empty line,
        // the next paragraph has no introduction.
        if !line.is_empty() {
            self.next_introduction = "";
        }
    }

    /// Returns true if a line of the current code block, up to the current line, starts with `#`.
    fn has_comment_line_in_code_block(&self) -> bool {
        self.in_code_block && self.text.contains("\n#")
    }
}

/// Splits a line at backticks, and in source code also at double quotes. Returns the pieces that are commands. A line
/// of a code block is a single piece.
fn commands_in(line: &str, path: &str, context: &Context) -> Vec<String> {
    // An escaped quote must not split the line, so a character that no file contains stands in for it.
    const ESCAPED_QUOTE: &str = "\u{1}";
    let line = line.replace("\\\"", ESCAPED_QUOTE);

    // In a YAML file or a Dockerfile, the command is often in a comment. The leading `#` is not a part of it.
    let without_comment_sign = line.trim_start_matches([' ', '#']);
    let pieces: Vec<&str> = if context.in_code_block {
        vec![&line]
    } else if path.ends_with(".md") {
        without_comment_sign.split('`').collect()
    } else {
        without_comment_sign.split(['`', '"']).collect()
    };

    pieces.into_iter().filter(|piece| is_command(piece)).map(|piece| piece.replace(ESCAPED_QUOTE, "\"")).collect()
}

fn is_command(text: &str) -> bool {
    text.split(' ').any(|word| PROGRAMS.contains(&word) || LOCAL_URLS.iter().any(|url| word.starts_with(url)))
}

/// Returns the reasons why the command would fail in some shell.
fn problems_of(command: &str, context: &Context) -> Vec<&'static str> {
    let unquoted = strip_quoted_text(command);
    let mut problems = Vec::new();

    if has_trailing_comment(&unquoted) || context.has_comment_line_in_code_block() {
        problems.push("a comment in a command");
    }

    if unquoted.starts_with("$ ") {
        problems.push("a prompt before a command");
    }

    if has_url_query(&unquoted) {
        problems.push("a ? outside quotes");
    }

    let needs_shell = sets_variable(command) || SHELL_SPECIFIC_SYNTAX.iter().any(|syntax| command.contains(syntax));
    let is_shell_named = context.page_names_shell || SHELL_NAMES.iter().any(|name| context.text.contains(name));
    if needs_shell && !is_shell_named {
        problems.push("shell-specific syntax without the shell's name above it");
    }

    problems
}

/// A `#` before a digit starts no comment. It is the mark at the end of a log line, such as `#18gjek` for line 18.
fn has_trailing_comment(command: &str) -> bool {
    let mut texts_after_sign = command.split(" #").skip(1);
    texts_after_sign.any(|text| !text.starts_with(|c: char| c.is_ascii_digit()))
}

/// The `?` of a URL's query is followed by a name. The one at the end of a question is not.
fn has_url_query(command: &str) -> bool {
    let mut texts_after_sign = command.split('?').skip(1);
    texts_after_sign.any(|text| text.starts_with(char::is_alphanumeric))
}

/// Returns true for a command such as `HTTP_PORTS=9080-9082 docker compose up`.
fn sets_variable(command: &str) -> bool {
    let words: Vec<&str> = command.split(' ').collect();
    words.windows(2).any(|pair| is_assignment(pair[0]) && PROGRAMS.contains(&pair[1]))
}

fn is_assignment(word: &str) -> bool {
    let Some((name, _)) = word.split_once('=') else { return false };
    !name.is_empty() && name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_')
}

/// Removes the quoted parts of a command.
fn strip_quoted_text(command: &str) -> String {
    let mut unquoted = String::new();
    let mut open_quote = None;
    let mut previous = ' ';

    for c in command.chars() {
        // A `'` after a letter or digit is an apostrophe.
        let can_open_quote = c == '"' || (c == '\'' && !previous.is_alphanumeric());
        match open_quote {
            Some(quote) if quote == c => open_quote = None,
            Some(_) => {}
            None if can_open_quote => open_quote = Some(c),
            None => unquoted.push(c),
        }
        previous = c;
    }
    unquoted
}

/// Each text that no Docker command may contain, with the reason.
const AVOIDED_IN_DOCKER_COMMANDS: &[(&str, &str)] = &[
    (" --wait", "Compose 1 prints its usage instead, and exits with 0"),
    // Compose calls its network `DIRECTORY_default`.
    ("_default", "the name of the network depends on the name of the directory"),
    ("docker rm ", "a container of that name may belong to another project"),
    ("logs --no-color", "it leaves the nodes' colours; pipe the output into the client"),
];

/// The common start of the commands that run the image on the user's files, which they mount as `/w`. The option `-l`
/// clears a label of the image, with which `docker compose up` would show the command's output too.
const DOCKER_RUN_WITH_MOUNT: &str = "docker run --rm -l com.docker.compose.project -v \"${PWD}:/w\" -w /w ";

#[test]
fn docker_commands_work_in_every_installation() {
    let sample = r#"Run `docker run -v "${PWD}:/w" -w /w raft-lab client verify`, and `docker rm node_1`."#;
    assert_eq!(docker_errors(sample).len(), 2, "the scanner is broken");

    let mut errors = Vec::new();
    for (path, text) in read_files(&["README.md", "src", "client"], &[".md", ".rs"]) {
        for error in docker_errors(&text) {
            errors.push(format!("{path}: {error}"));
        }
    }

    fail_if_any(errors, "This command fails or does harm for some users, or differs from the others.");
}

fn docker_errors(text: &str) -> Vec<String> {
    let mut errors = Vec::new();
    for piece in text.split(['`', '\n']) {
        let Some(start) = piece.find("docker ") else { continue };
        let command = &piece[start..];

        for (avoided_text, reason) in AVOIDED_IN_DOCKER_COMMANDS {
            if command.contains(avoided_text) {
                errors.push(format!("{command}: {reason}"));
            }
        }

        let has_mount = command.contains(r#":/w" "#); // the end of `-v "${PWD}:/w"`
        let runs_client_with_mount = has_mount && command.contains(" raft-lab client");
        let runs_shell = command.contains(" raft-lab sh ");
        if (runs_client_with_mount || runs_shell) && !command.starts_with(DOCKER_RUN_WITH_MOUNT) {
            errors.push(format!("{command}: start with {DOCKER_RUN_WITH_MOUNT}"));
        }
    }
    errors
}
