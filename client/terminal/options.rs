//! Parses the command line into global options, a command, and the command's flags and positional arguments.
//!
//! To add an option, add it to the command's `flags` and help text, and read it from [`Arguments`].

use std::collections::BTreeMap;
use std::env::{self, VarError};
use std::path::Path;
use std::slice;
use std::time::Duration;

use raft_lab::settings;
use raft_lab::settings::cluster::{Cluster, DEFAULT_SIZE};
use raft_lab::settings::flags::{self, Flag};
use raft_lab::text::{MAX_NUMBER, nearest, shorten};
use raft_lab::types::NodeId;

use crate::terminal::output::Failure;
use crate::terminal::runner::{self, Runner};

/// The default value of `--timeout`.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum value of `--timeout`.
const MAX_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// The global options, which apply to every command.
#[derive(Clone)]
pub struct Options {
    pub cluster: Cluster,
    /// How long to keep retrying without progress before giving up.
    pub timeout: Duration,
    pub audience: Audience,
}

/// The recipient of progress and error messages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// A user at the command line. Progress messages are printed to standard error.
    Terminal,
    /// A client of the HTTP API. It receives no progress messages, and may have neither Docker nor a shell.
    Http,
}

/// The definition of a subcommand.
pub struct Command {
    /// The command's name followed by its arguments, such as `append TEXT…`.
    pub usage: &'static str,
    /// A one-line description for the list of commands.
    pub summary: &'static str,
    /// The text that `client COMMAND --help` prints after the usage line.
    pub help: &'static str,
    /// The command's flags, each with the name of its value if it takes one.
    pub flags: &'static [Flag],
    pub action: Action,
}

impl Command {
    pub fn name(&self) -> &'static str {
        self.usage.split(' ').next().unwrap_or_default()
    }
}

/// Specifies which function handles a command, and which kind of cluster the command needs. If it needs a cluster and
/// the user has given no addresses, the client discovers them.
#[derive(Clone, Copy)]
pub enum Action {
    /// Needs a running cluster.
    WithCluster(Handler),
    /// Needs a cluster that may still be starting, as during `docker compose up`. Discovery waits for the first node.
    WithStartingCluster(Handler),
    /// Needs no running cluster, so discovery is skipped. `--cluster` is still accepted. The environment variable
    /// `CLUSTER` is ignored, because the user may have set it for other commands.
    Standalone(Handler),
    /// Chooses the action based on the arguments.
    Dynamic(fn(&Arguments) -> Action),
    /// Prints the general help instead of running a handler.
    Help,
}

type Handler = fn(&Options, &Arguments) -> Result<(), Failure>;

/// The positional arguments and flags of a command.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Arguments {
    pub positional: Vec<String>,
    /// The number of positional arguments before the separator `--`, if it was given.
    pub separator_index: Option<usize>,
    flags: BTreeMap<&'static str, String>,
}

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

/// The command line, split into its parts.
#[derive(Default)]
struct CommandLine<'a> {
    command: Option<&'a Command>,
    arguments: Arguments,
    help: bool,
    /// Set by `client help all`.
    help_all: bool,
    version: bool,
}

/// Pairs of alias and command name. The aliases are the names that students know from other assignments.
const ALIASES: [(&str, &str); 2] = [("write", "put"), ("read", "get")];

/// Verbs that users mistakenly type as client commands, as in `client kill 2`. Each is paired with the verb that Docker
/// and the `client cluster` console accept, which the error message suggests instead.
const LIFECYCLE_VERBS: [(&str, &str); 4] =
    [("stop", "stop"), ("kill", "stop"), ("start", "start"), ("restart", "start")];

const GLOBAL_FLAGS: [Flag; 3] = [("--cluster", Some("LIST")), ("--timeout", Some("SECONDS")), ("--help", None)];

/// Flags of earlier releases that no longer have an effect. They are still accepted, but help texts and error messages
/// do not list them.
pub const OBSOLETE_FLAGS: [&str; 3] = ["--jobs", "--real-time", "--delay"];

impl Arguments {
    pub fn has(&self, flag: &str) -> bool {
        self.flags.contains_key(flag)
    }

    pub fn value(&self, flag: &str) -> Option<&str> {
        self.flags.get(flag).map(String::as_str)
    }

    /// Parses the value of `flag` as an integer from `min` to `max`.
    pub fn number(&self, flag: &str, min: u64, max: u64) -> Result<Option<u64>, Failure> {
        self.value(flag).map(|text| parse_integer(flag, text, min, max)).transpose()
    }

    /// Parses the value of `flag` as a number of seconds, such as `2` or `0.5`. The maximum is [`MAX_TIMEOUT`].
    pub fn seconds(&self, flag: &str, allow_zero: bool) -> Result<Option<Duration>, Failure> {
        let parse = |text: &str| {
            let is_decimal = text.starts_with(|first: char| first.is_ascii_digit())
                && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
            let duration = Duration::try_from_secs_f64(text.parse().ok().filter(|_| is_decimal)?).ok()?;
            Some(duration).filter(|duration| *duration <= MAX_TIMEOUT && (allow_zero || !duration.is_zero()))
        };
        let usage_error = |text| {
            let (range, max) = (if allow_zero { "from 0 to" } else { "above 0 and up to" }, MAX_TIMEOUT.as_secs());
            Failure::Usage(format!("{flag}: expected seconds {range} {max}, like 30 or 0.5, got {text:?}"))
        };
        self.value(flag).map(|text| parse(text).ok_or_else(|| usage_error(text))).transpose()
    }

    /// Returns the positional arguments before the separator `--`. Only among these can `-` mean standard input.
    pub fn before_separator(&self) -> impl Iterator<Item = &String> {
        self.positional.iter().take(self.separator_index.unwrap_or(usize::MAX))
    }

    /// Returns a usage error if there are any positional arguments.
    pub fn expect_no_positional(&self, command: &str) -> Result<(), Failure> {
        match self.positional.first() {
            None => Ok(()),
            Some(word) => Err(Failure::Usage(format!("unexpected argument {word:?}; {command} takes none"))),
        }
    }
}

/// Returns true if the file name ends in `.py` or `.py.txt`. Some course management systems append `.txt` to uploads.
pub fn is_python_file(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    name.ends_with(".py") || name.ends_with(".py.txt")
}

/// Parses `text` as an integer from `min` to `max`. `name` identifies the value in the error message.
pub fn parse_integer(name: &str, text: &str, min: u64, max: u64) -> Result<u64, Failure> {
    // The limit of all numbers is worth mentioning only if the value exceeds it.
    let is_unbounded = (min, max) == (1, MAX_NUMBER) && !text.parse().is_ok_and(|value: f64| value > max as f64);
    settings::whole_number(text, min..=max, "a number").map_err(|error| match is_unbounded {
        true => Failure::Usage(format!("{name}: expected a positive integer, got {}", shorten(text))),
        false => Failure::Usage(format!("{name}: {error}")),
    })
}

impl Options {
    /// Returns the tool that started the nodes, which determines the commands that error messages suggest.
    pub fn runner(&self) -> Runner {
        Runner::infer(&self.cluster)
    }

    /// See [`runner::client_command`].
    pub fn client_command(&self, command: &str) -> String {
        runner::client_command(&self.cluster, command)
    }

    /// Returns the node selected by `--node N`, if that flag is given.
    pub fn selected_node(&self, arguments: &Arguments) -> Result<Option<NodeId>, Failure> {
        Ok(arguments.number("--node", 1, self.cluster.size())?.map(NodeId))
    }
}

/// A function that finds the running cluster. Its arguments are:
///
/// 1. the default addresses for `CLUSTER_SIZE` nodes, if that variable is set;
/// 2. the timeout;
/// 3. whether to wait for nodes that are still starting.
type DiscoverCluster = fn(Option<Cluster>, Duration, bool) -> Result<Cluster, Failure>;

/// Parses the program's arguments and environment variables, and discovers the cluster if necessary.
pub fn parse_invocation<'a>(commands: &[&'a Command], discover: DiscoverCluster) -> Result<Invocation<'a>, Failure> {
    let args = env::args_os().skip(1).map(|argument| {
        let not_utf8 = |argument| Failure::Usage(format!("expected UTF-8, got {argument:?}"));
        argument.into_string().map_err(not_utf8)
    });
    let mut command_line = CommandLine::default();
    let parse_result =
        args.collect::<Result<_, _>>().and_then(|args| parse_command_line(&mut command_line, commands, args));
    let command_name = command_line.command.map(Command::name);
    parse_result
        .and_then(|()| build_invocation(command_line, |name| env::var(name), discover))
        .map_err(|failure| failure.with_help_hint(command_name))
}

/// Decides whether to print a help page or to run a command. For a command, also resolves the global options.
fn build_invocation(
    command_line: CommandLine<'_>,
    env_var: impl Fn(&str) -> Result<String, VarError>,
    discover: DiscoverCluster,
) -> Result<Invocation<'_>, Failure> {
    let CommandLine { command, arguments, help, help_all, version } = command_line;
    let command = match command {
        _ if version => return Ok(Invocation::Print(HelpPage::Version)),
        _ if help_all => return Ok(Invocation::Print(HelpPage::AllCommands)),
        Some(command) if help => return Ok(Invocation::Print(HelpPage::Command(command))),
        Some(command) => command,
        None if help => return Ok(Invocation::Print(HelpPage::Overview)),
        None => return Err(Failure::Usage("missing command".to_string())),
    };
    if let Some(unknown_flag) =
        arguments.flags.keys().find(|name| !accepted_flags(&[command]).any(|(flag, _)| flag == **name))
    {
        return Err(Failure::Usage(unknown_flag_message(Some(command), unknown_flag)));
    }
    let action = if let Action::Dynamic(choose) = command.action { choose(&arguments) } else { command.action };
    let (Action::WithCluster(run) | Action::WithStartingCluster(run) | Action::Standalone(run)) = action else {
        return Ok(Invocation::Print(HelpPage::Overview));
    };
    let timeout = arguments.seconds("--timeout", false)?.unwrap_or(DEFAULT_TIMEOUT);
    let cluster = match (arguments.value("--cluster"), action) {
        (Some(list), _) => Cluster::parse(list).map_err(|error| Failure::Usage(format!("--cluster: {error}")))?,
        (None, Action::Standalone(_)) => Cluster::of_size(DEFAULT_SIZE).map_err(Failure::Usage)?,
        (None, _) => match cluster_from_env("CLUSTER", Cluster::parse, &env_var)? {
            Some(cluster) => cluster,
            None => {
                let sized_cluster = cluster_from_env("CLUSTER_SIZE", Cluster::parse_size, &env_var)?;
                discover(sized_cluster, timeout, matches!(action, Action::WithStartingCluster(_)))?
            }
        },
    };
    let options = Options { cluster, timeout, audience: Audience::Terminal };
    Ok(Invocation::Run { command, run, options, arguments })
}

/// Parses `args` into `command_line`. On error, `command_line` contains the arguments that precede the invalid one.
fn parse_command_line<'a>(
    command_line: &mut CommandLine<'a>,
    commands: &[&'a Command],
    args: Vec<String>,
) -> Result<(), Failure> {
    command_line.help = args.is_empty();
    let mut rest = args.into_iter();
    while let Some(argument) = rest.next() {
        if argument == "--" {
            command_line.arguments.separator_index = Some(command_line.arguments.positional.len());
            command_line.arguments.positional.extend(rest.by_ref());
        } else if argument == "--help" || argument == "-h" {
            command_line.help = true;
        } else if command_line.command.is_none() && ["--version", "-V", "version"].contains(&&*argument) {
            command_line.version = true;
            break;
        } else if argument.starts_with("--") {
            // Until the command is known, accept the flags of all commands. `build_invocation` later rejects any flag
            // that the chosen command does not have.
            let candidate_commands = command_line.command.as_ref().map_or(commands, slice::from_ref);
            let unknown_flag_error = |flag: &str| unknown_flag_message(command_line.command, flag);
            let result = flags::read(accepted_flags(candidate_commands), &argument, || rest.next(), unknown_flag_error);
            let (flag, value) = result.map_err(Failure::Usage)?;
            if command_line.arguments.flags.insert(flag, value).is_some() {
                return Err(Failure::Usage(format!("{flag} is given twice")));
            }
        } else if command_line.command.is_some() {
            command_line.arguments.positional.push(argument);
        } else if argument == "help" {
            command_line.help = true;
        } else if command_line.help && argument == "all" {
            command_line.help_all = true;
        } else {
            command_line.command = Some(find_command(commands, &argument, rest.as_slice().first())?);
        }
    }
    Ok(())
}

/// Looks up a command by its name or alias. For input such as `client stop 2`, the error message takes the node number
/// from `next_argument`.
fn find_command<'a>(
    commands: &[&'a Command],
    word: &str,
    next_argument: Option<&String>,
) -> Result<&'a Command, Failure> {
    let name = ALIASES.iter().find(|(alias, _)| *alias == word).map_or(word, |(_, name)| name);
    commands.iter().find(|command| command.name() == name).copied().ok_or_else(|| {
        let hint = match LIFECYCLE_VERBS.iter().find(|(mistaken_name, _)| *mistaken_name == word) {
            Some((_, verb)) => {
                // If the user gave no node, the hint uses node 3 as an example.
                let node = next_argument.and_then(|text| text.trim_start_matches("node_").parse().ok()).unwrap_or(3);
                let [docker, console] =
                    [Runner::Compose, Runner::ClientCluster].map(|runner| runner.action_hint(verb, &[NodeId(node)]));
                Some(format!("; {docker}, or {console}"))
            }
            None => {
                let names = commands.iter().map(|command| command.name());
                nearest(word, names).map(|name| format!("; did you mean {name}?"))
            }
        };
        Failure::Usage(format!("unknown command {word:?}{}", hint.unwrap_or_default()))
    })
}

/// Returns the global flags and the flags of `commands`.
fn accepted_flags(commands: &[&Command]) -> impl Iterator<Item = Flag> {
    GLOBAL_FLAGS.into_iter().chain(commands.iter().flat_map(|command| command.flags.iter().copied()))
}

fn unknown_flag_message(command: Option<&Command>, flag: &str) -> String {
    let position = command.map_or("before the command".to_string(), |command| format!("for {}", command.name()));
    let known_flags = || accepted_flags(command.as_slice()).filter(|(name, _)| !OBSOLETE_FLAGS.contains(name));
    // The user may have typed the name of a flag's value, such as `--index` for `--from INDEX`. Check that first.
    let value_name = flag.trim_start_matches('-').to_uppercase();
    let flags_with_value_name: Vec<_> =
        known_flags().filter(|(_, value)| *value == Some(&*value_name)).map(|(name, _)| name).collect();
    let hint = match flags_with_value_name.is_empty() {
        true => format_suggestion(flag, known_flags().map(|(name, _)| name), ""),
        false => format!("did you mean {}?", flags_with_value_name.join(" or ")),
    };
    let takes_text = command.is_some_and(|command| ["TEXT", "KEY"].iter().any(|word| command.usage.contains(word)));
    let text_hint = if takes_text { format!(". To pass the text {flag:?}, write `-- {flag}`") } else { String::new() };
    format!("unknown option {flag:?} {position}; {hint}{text_hint}")
}

/// Parses the cluster from the environment variable `name`. An empty variable counts as unset.
fn cluster_from_env(
    name: &str,
    parse_cluster: fn(&str) -> Result<Cluster, String>,
    env_var: impl Fn(&str) -> Result<String, VarError>,
) -> Result<Option<Cluster>, Failure> {
    let usage_error = |error: String| Failure::Usage(format!("{name}: {error}"));
    match env_var(name) {
        Ok(text) if !text.is_empty() => parse_cluster(&text).map(Some).map_err(usage_error),
        Err(VarError::NotUnicode(text)) => Err(usage_error(format!("expected UTF-8, got {text:?}"))),
        _ => Ok(None),
    }
}

/// Returns a hint for the unknown `word`. If one of `known_words` is similar, the hint is like "did you mean log?".
/// Otherwise it lists all of them, like "expected get, put". `list_prefix` is inserted before that list.
pub fn format_suggestion<'a>(word: &str, known_words: impl Iterator<Item = &'a str>, list_prefix: &str) -> String {
    let known_words: Vec<&str> = known_words.collect();
    match nearest(word, known_words.iter().copied()) {
        Some(name) => format!("did you mean {name}?"),
        None => format!("expected {list_prefix}{}", known_words.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let parse_result = parse_command_line(&mut command_line, &[&TEST_COMMAND], args);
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
            (&["stop", "2"][..], "`docker container stop node_2`, or type `stop 2`"),
            (&["kill", "node_1"], "`docker container stop node_1`, or type `stop 1`"),
            (&["start"], "`docker container start node_3`, or type `start 3`"),
        ] {
            let error = parse_args(args).err().unwrap_or_default();
            assert_eq!(
                error,
                format!("unknown command {:?}; run {expected} in the terminal of `client cluster`", args[0])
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
        assert!(matches!(arguments.number("--from", 1, 9), Err(Failure::Usage(error))
            if error == "--from: expected a number from 1 to 9, got \"+1\""));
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
