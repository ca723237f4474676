//! Decides what the user has asked for: to print a help page, or to run a command. `main` calls [`parse_invocation`],
//! and then does it.
//!
//! Most commands need the addresses of the nodes. They come from the first of these sources that applies:
//!
//! 1. the flag `--cluster`,
//! 2. the environment variable `CLUSTER`,
//! 3. *discovery*, which looks for running nodes at the default addresses.
//!
//! A *standalone* command, such as `client play`, needs no running cluster, and skips the last two.

use std::env::{self, VarError};
use std::time::Duration;

use raft_lab::settings::cluster::{Cluster, DEFAULT_SIZE};

use super::arguments::Arguments;
use super::command::{Action, Command, Handler, accepted_flags};
use super::command_line::CommandLine;
use super::global::{DEFAULT_TIMEOUT, Options};
use super::suggestions::unknown_flag_message;
use super::typos::reject_wrong_dashes;
use crate::terminal::output::Failure;

/// The result of parsing the command line: either print a help page or run a command.
pub enum Invocation<'a> {
    Print(HelpPage<'a>),
    Run { command: &'a Command, run: Handler, options: Options, arguments: Arguments },
}

/// Identifies a help page or the version text. The `help` module formats the text.
pub enum HelpPage<'a> {
    Version,
    Overview,
    AllCommands,
    Command(&'a Command),
}

/// The function that performs discovery. It is a parameter, so that the tests need no network.
///
/// If the variable `CLUSTER_SIZE` is set, `sized_cluster` has the default addresses for that many nodes.
/// `wait_for_startup` says whether to wait for nodes that are still starting.
type DiscoverCluster =
    fn(sized_cluster: Option<Cluster>, timeout: Duration, wait_for_startup: bool) -> Result<Cluster, Failure>;

/// A function that reads an environment variable. Tests replace the real one.
type ReadEnvVar = fn(name: &str) -> Result<String, VarError>;

/// Parses the program's arguments and environment variables, and discovers the cluster if necessary. A usage error
/// refers to the help of the command, if the command is known by then.
pub fn parse_invocation<'a>(commands: &[&'a Command], discover: DiscoverCluster) -> Result<Invocation<'a>, Failure> {
    let words = program_arguments().map_err(|failure| failure.with_help_hint(None))?;

    let mut command_line = CommandLine::default();
    let read_result = command_line.read_words(commands, words);
    let command_name = command_line.command.map(Command::name);
    if let Err(failure) = read_result {
        return Err(failure.with_help_hint(command_name));
    }

    build_invocation(command_line, |name| env::var(name), discover)
        .map_err(|failure| failure.with_help_hint(command_name))
}

/// Returns the words of the command line, without the name of the program.
fn program_arguments() -> Result<Vec<String>, Failure> {
    let mut words = Vec::new();
    for argument in env::args_os().skip(1) {
        match argument.into_string() {
            Ok(word) => words.push(word),
            Err(invalid) => return Err(Failure::Usage(format!("expected UTF-8, got {invalid:?}"))),
        }
    }
    Ok(words)
}

/// Decides whether to print a help page or to run a command. For a command, also resolves the global options.
fn build_invocation(
    command_line: CommandLine<'_>,
    read_env_var: ReadEnvVar,
    discover: DiscoverCluster,
) -> Result<Invocation<'_>, Failure> {
    if let Some(page) = requested_help_page(&command_line) {
        return Ok(Invocation::Print(page));
    }

    let Some(command) = command_line.command else { return Err(Failure::Usage("missing command".to_string())) };
    let arguments = command_line.arguments;
    reject_unknown_flags(command, &arguments)?;
    reject_wrong_dashes(command, &arguments)?;

    // The action says which function runs the command, and whether it needs a cluster. That can depend on the
    // arguments: `client web` needs a cluster, but `client web --replay` does not.
    let action = match command.action {
        Action::Dynamic(choose_action) => choose_action(&arguments),
        fixed_action => fixed_action,
    };
    let run = match action {
        Action::WithCluster(run) | Action::WaitForCluster(run) | Action::Standalone(run) => run,
        // No `choose_action` returns `Dynamic` again.
        Action::Help | Action::Dynamic(_) => return Ok(Invocation::Print(HelpPage::Overview)),
    };

    let timeout = arguments.positive_seconds("--timeout")?.unwrap_or(DEFAULT_TIMEOUT);
    let cluster = choose_cluster(&arguments, action, timeout, read_env_var, discover)?;
    let options = Options { cluster, timeout };
    Ok(Invocation::Run { command, run, options, arguments })
}

fn requested_help_page<'a>(command_line: &CommandLine<'a>) -> Option<HelpPage<'a>> {
    if command_line.wants_version {
        return Some(HelpPage::Version);
    }
    if command_line.wants_all_commands {
        return Some(HelpPage::AllCommands);
    }
    if !command_line.wants_help {
        return None;
    }

    match command_line.command {
        Some(command) => Some(HelpPage::Command(command)),
        None => Some(HelpPage::Overview),
    }
}

/// Fails if `arguments` has a flag that `command` does not accept. Such a flag can only have preceded the command,
/// where the flags of all commands are accepted.
fn reject_unknown_flags(command: &Command, arguments: &Arguments) -> Result<(), Failure> {
    let known_flags = accepted_flags(&[command]);
    for given_flag in arguments.flags.keys() {
        let is_known = known_flags.iter().any(|(name, _)| name == given_flag);
        if !is_known {
            return Err(Failure::Usage(unknown_flag_message(Some(command), given_flag)));
        }
    }
    Ok(())
}

/// Returns the addresses of the nodes, from the first source that applies.
fn choose_cluster(
    arguments: &Arguments,
    action: Action,
    timeout: Duration,
    read_env_var: ReadEnvVar,
    discover: DiscoverCluster,
) -> Result<Cluster, Failure> {
    if let Some(list) = arguments.value("--cluster") {
        return Cluster::parse(list).map_err(|error| Failure::Usage(format!("--cluster: {error}")));
    }

    // `Options` always has addresses, so a standalone command gets those of the default cluster.
    if matches!(action, Action::Standalone(_)) {
        return Cluster::of_size(DEFAULT_SIZE).map_err(Failure::Usage);
    }

    if let Some(cluster) = cluster_from_env("CLUSTER", Cluster::parse, read_env_var)? {
        return Ok(cluster);
    }

    let sized_cluster = cluster_from_env("CLUSTER_SIZE", Cluster::parse_size, read_env_var)?;
    let wait_for_startup = matches!(action, Action::WaitForCluster(_));
    discover(sized_cluster, timeout, wait_for_startup)
}

/// Parses the cluster from the environment variable `name`. Returns `None` if the variable is unset or empty.
fn cluster_from_env(
    name: &str,
    parse_cluster: fn(&str) -> Result<Cluster, String>,
    read_env_var: ReadEnvVar,
) -> Result<Option<Cluster>, Failure> {
    let text = match read_env_var(name) {
        Ok(text) => text,
        Err(VarError::NotPresent) => return Ok(None),
        Err(VarError::NotUnicode(invalid)) => {
            return Err(Failure::Usage(format!("{name}: expected UTF-8, got {invalid:?}")));
        }
    };
    if text.is_empty() {
        return Ok(None);
    }

    let cluster = parse_cluster(&text).map_err(|error| Failure::Usage(format!("{name}: {error}")))?;
    Ok(Some(cluster))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::terminal::options::arguments::parse_integer;
    use raft_lab::text::MAX_NUMBER;

    const TEST_COMMAND: Command = Command {
        usage: "say WORD",
        summary: "says it",
        help: "Says it.\n",
        flags: &[("--from", Some("INDEX")), ("--json", None)],
        action: Action::WithCluster(|_, _| Ok(())),
    };

    /// Parses `args` with `CLUSTER_SIZE=5`. A usage error returns `Err` with its message. A request for help also
    /// returns `Err`, with a text that identifies the help page.
    fn parse_args(args: &[&str]) -> Result<(Options, Arguments), String> {
        let args = args.iter().map(ToString::to_string).collect();
        let env_var = |name: &str| match name {
            "CLUSTER_SIZE" => Ok("5".to_string()),
            _ => Err(VarError::NotPresent),
        };
        let mut command_line = CommandLine::default();
        let parse_result = command_line.read_words(&[&TEST_COMMAND], args);
        match parse_result.and_then(|()| {
            build_invocation(command_line, env_var, |sized_cluster, _, _| {
                Ok(sized_cluster.expect("CLUSTER_SIZE is set"))
            })
        }) {
            Ok(Invocation::Run { options, arguments, .. }) => Ok((options, arguments)),
            Ok(Invocation::Print(HelpPage::Version)) => Err("version".to_string()),
            Ok(Invocation::Print(HelpPage::Overview)) => Err("overview".to_string()),
            Ok(Invocation::Print(HelpPage::AllCommands)) => Err("all commands".to_string()),
            Ok(Invocation::Print(HelpPage::Command(command))) => Err(command.help.to_string()),
            Err(Failure::Usage(error)) => Err(error),
            Err(other) => Err(format!("{other:?}")),
        }
    }

    #[test]
    fn options_may_precede_or_follow_the_command() {
        let (options, arguments) =
            parse_args(&["--timeout", "0.5", "say", "a b", "--from=7", "-5", "-", "--json", "--", "--x"]).unwrap();
        assert_eq!(options.timeout, Duration::from_millis(500));
        assert_eq!(options.cluster.size(), 5);
        assert_eq!(arguments.positional, ["a b", "-5", "-", "--x"]);
        assert_eq!(arguments.number("--from", 1, 9).ok().flatten(), Some(7));
        assert!(arguments.has("--json"));
        assert_eq!(parse_args(&["say", "--cluster", "h:1,i:2"]).unwrap().0.cluster.size(), 2);
        let (_, arguments) = parse_args(&["--from", "7", "say", "x"]).unwrap();
        assert_eq!((arguments.value("--from"), &arguments.positional[..]), (Some("7"), &["x".to_string()][..]));
    }

    #[test]
    fn usage_errors_show_actual_and_expected_input() {
        for (args, expected) in [
            (&["shout"][..], "unknown command \"shout\""),
            (&["sya"], "unknown command \"sya\"; did you mean say?"),
            (&["all"], "unknown command \"all\""),
            (&["--timeout", "3"], "missing command"),
            (&["say", "--from"], "--from needs a value: --from INDEX"),
            (&["say", "--json=1"], "--json takes no value, got \"1\""),
            (&["say", "--json", "--json"], "--json is given twice"),
            (
                &["say", "--timeout", "0"],
                "--timeout: expected seconds above 0 and up to 86400, like 30 or 0.5, got \"0\"",
            ),
            (
                &["say", "--timeout", "-1"],
                "--timeout: expected seconds above 0 and up to 86400, like 30 or 0.5, got \"-1\"",
            ),
            (
                &["say", "--timeout", "1e9"],
                "--timeout: expected seconds above 0 and up to 86400, like 30 or 0.5, got \"1e9\"",
            ),
            (&["say", "--cluster", "x"], "--cluster: expected host:port, got \"x\""),
        ] {
            assert_eq!(parse_args(args).err().as_deref(), Some(expected));
        }
    }

    #[test]
    fn unknown_flag_error_suggests_similar_flag() {
        let error = parse_args(&["say", "--form", "1"]).err().unwrap_or_default();
        assert!(error.starts_with("unknown option \"--form\" for say; did you mean --from?"), "{error}");
        let error = parse_args(&["say", "--index", "1"]).err().unwrap_or_default();
        assert!(error.starts_with("unknown option \"--index\" for say; did you mean --from?"), "{error}");
    }

    #[test]
    fn lifecycle_verb_error_suggests_docker_and_console_commands() {
        for (args, expected) in [
            (&["stop", "2"][..], "stop node_2, run `docker container stop node_2`, or type `stop 2`"),
            (&["kill", "node_1"], "stop node_1, run `docker container stop node_1`, or type `stop 1`"),
            (&["stop", "12"], "stop a node such as node_3, run `docker container stop node_3`, or type `stop 3`"),
            (&["start"], "start a node such as node_3, run `docker container start node_3`, or type `start 3`"),
        ] {
            let error = parse_args(args).err().unwrap_or_default();
            assert_eq!(
                error,
                format!("unknown command {:?}; to {expected} in the terminal of `client cluster`", args[0])
            );
        }
    }

    #[test]
    fn unknown_flag_error_lists_all_flags_if_none_is_similar() {
        let error = parse_args(&["say", "--x", "1"]).err().unwrap_or_default();
        assert!(error.starts_with("unknown option \"--x\" for say; expected --cluster, --timeout, --help, --from"));
    }

    #[test]
    fn number_with_plus_sign_is_rejected() {
        let (_, arguments) = parse_args(&["say", "--from", "+1"]).unwrap();
        assert_matches!(arguments.number("--from", 1, 9), Err(Failure::Usage(error))
            if error == "--from: expected a number from 1 to 9, got \"+1\"");
    }

    #[test]
    fn limit_of_all_numbers_is_named_only_if_exceeded() {
        let error = |text| parse_integer("--from", text, 1, MAX_NUMBER).err().map(|error| error.message().to_string());
        assert_eq!(error("0").as_deref(), Some("--from: expected a positive integer, got \"0\""));
        assert!(error("99999999999999999999").is_some_and(|error| error.contains("from 1 to 9007199254740991")));
    }

    #[test]
    fn help_takes_precedence_over_the_command() {
        assert_eq!(parse_args(&["say", "--help"]).err().as_deref(), Some(TEST_COMMAND.help));
        assert_eq!(parse_args(&["help", "say"]).err().as_deref(), Some(TEST_COMMAND.help));
        assert_eq!(parse_args(&["help", "all"]).err().as_deref(), Some("all commands"));
        assert_eq!(parse_args(&["--help", "all"]).err().as_deref(), Some("all commands"));
        assert_eq!(parse_args(&[]).err(), parse_args(&["--help"]).err());
    }

    #[test]
    fn version_is_only_recognised_before_the_command() {
        for argument in ["--version", "-V", "version"] {
            assert_eq!(parse_args(&[argument]).err().as_deref(), Some("version"));
        }
        assert_eq!(parse_args(&["say", "version", "-V"]).unwrap().1.positional, ["version", "-V"]);
    }
}
