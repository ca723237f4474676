//! Parses the client's command line. An example:
//!
//! ```text
//! client --timeout 5 put pets cat dog
//! ```
//!
//! Here `--timeout` is a global option, `put` is the command, and the other words are its positional arguments.
//!
//! - `invocation.rs` is the entry point. It decides whether to print a help page or to run a command.
//! - `command_line.rs` sorts the words of the command line into the command, flags and positional arguments.
//! - `typos.rs` rejects typing mistakes that would pass for positional arguments, such as `-key`.
//! - `suggestions.rs` writes the error messages for an unknown command or flag.
//! - `command.rs` has [`Command`], the definition of a command.
//! - `global.rs` and `arguments.rs` have [`Options`] and [`Arguments`], which a command receives when it runs.
//! - `discovery.rs` finds the nodes without `--cluster`, and `nodes.rs` reads the arguments that select some of them.
//!
//! To add an option, add it to the command's `flags` and help text, and read it from [`Arguments`].

mod arguments;
mod command;
mod command_line;
mod discovery;
mod global;
mod invocation;
mod nodes;
mod suggestions;
mod typos;

pub use arguments::{Arguments, is_python_file, parse_integer};
pub use command::{Action, Command};
pub use discovery::{discover_cluster, loopback_cluster};
pub use global::{DEFAULT_TIMEOUT, Options};
pub use invocation::{HelpPage, Invocation, parse_invocation};
pub(crate) use nodes::local_read_help;
pub use suggestions::format_suggestion;
pub use typos::{looks_like_option, reject_option_like_words};
