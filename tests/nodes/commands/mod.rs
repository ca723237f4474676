//! Tests the client's subcommands in `client/commands`. The tests of `client exam` are in `tests/nodes/exam`, and
//! those of `client web` are in `tests/nodes/server`.

mod address_list;
mod advice;
mod bench;
mod broken_rules;
mod client_with_mocks;
mod closed_output;
mod cluster;
mod cluster_startup;
mod columns;
#[cfg(unix)] // pseudo-terminals
mod console;
mod early_ends;
mod export;
mod fault;
mod kept_runs;
mod keys;
mod local_reads;
mod long_lived;
#[cfg(target_os = "linux")] // ulimit -v
mod memory_limit;
mod new_user;
#[cfg(unix)]
mod nonblocking;
mod output_files;
mod play;
mod quoted;
mod report;
mod reset;
mod resume;
mod scenario;
mod screen;
mod setup_mistakes;
mod slips;
mod slow_link;
#[cfg(unix)] // pseudo-terminals
mod terminal;
mod typed_words;
#[cfg(unix)]
mod user_text;
mod verify;
mod verify_checks;
mod watch;
