//! Checks the *core modules*, which the simulation runs. A seed must replay a run exactly, so they must be
//! deterministic and do no I/O themselves. The tests must run the same code as a real node.

use crate::fail_if_any;
use crate::project::read_files;
use crate::rust_source::{non_test_code, words};

/// The node's event loop. Its caller provides the I/O and a seeded random number generator.
const RAFT_LOOP: &str = "src/node/raft_loop";

const CORE_MODULES: &[&str] = &["src/raft", "src/trust", "src/policy", "src/requests", "src/tools/session", RAFT_LOOP];

/// The identifiers that the core modules must not use, separated by spaces. Those that start with `Atomic` are
/// forbidden too.
const FORBIDDEN_IN_CORE: &str = "net fs thread io env process os random hash Instant SystemTime Mutex RwLock Condvar \
                                 OnceLock LazyLock mpsc atomic thread_local HashMap HashSet RandomState Random print \
                                 println eprint eprintln dbg from_os";

/// The event loop needs these identifiers to use that I/O and that generator.
const ALLOWED_IN_RAFT_LOOP: &[&str] = &["io", "print", "random", "Random"];

#[test]
fn core_modules_are_deterministic() {
    let mut errors = Vec::new();
    for (path, text) in read_files(CORE_MODULES, &[".rs"]) {
        for (line_index, line) in non_test_code(&path, &text).lines().enumerate() {
            if let Some(identifier) = words(line).find(|word| is_forbidden(word, &path)) {
                errors.push(format!("{path}:{}: {identifier}", line_index + 1));
            }
        }
    }

    fail_if_any(
        errors,
        "This module must be deterministic, so that a seed replays it exactly: no I/O, time, threads, locks, \
         randomness or unordered collections. Move such code to the caller, and use arguments and return values.",
    );
}

fn is_forbidden(identifier: &str, path: &str) -> bool {
    if path.starts_with(RAFT_LOOP) && ALLOWED_IN_RAFT_LOOP.contains(&identifier) {
        return false;
    }

    identifier.starts_with("Atomic") || words(FORBIDDEN_IN_CORE).any(|forbidden| forbidden == identifier)
}

/// The algorithm must contain no `cfg(test)` hooks for injecting bugs. Instead, a test replaces a method of the trait
/// in `rules.rs`, such as `may_vote`, with a wrong version, or modifies a node's state from outside.
#[test]
fn core_modules_have_no_test_only_code() {
    let mut errors = Vec::new();
    for (path, text) in read_files(CORE_MODULES, &[".rs"]) {
        // `state.rs` declares the test modules `planted.rs` and `state_hash.rs`, which need its private fields.
        let allowed_count = if path == "src/raft/state.rs" { 2 } else { 0 };
        // Any file may have a module with unit tests.
        let unit_test_module_count = text.matches("#[cfg(test)]\nmod tests").count();
        let other_use_count = text.matches("cfg(test)").count() - unit_test_module_count;
        if other_use_count > allowed_count {
            errors.push(path);
        }
    }

    fail_if_any(
        errors,
        "These files use cfg(test). Move the decision into a rule in src/raft/rules.rs or src/trust/rules.rs, and \
         override that rule in tests/simulation/bugs/mod.rs.",
    );
}
