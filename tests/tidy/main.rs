//! Enforces the project rules that can be checked automatically. `src/lib.rs` gives the reasons for them. Each failure
//! names the file and the fix. The checks scan the source as text, and most of them skip comments and test modules.
//!
//! `manual.rs` checks the manual.

mod manual;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{MAIN_SEPARATOR, PathBuf};
use std::process::Command;

/// Every Rust file must have fewer lines than this.
const MAX_LINES: usize = 800;

/// The library modules that the client may import. The `node` and `disk` modules must never be among them.
const ALLOWED_CLIENT_IMPORTS: &str = "program text types event verify settings wire session http play files";

/// Pairs of a module in `src/tools` and the space-separated modules that it may import.
const ALLOWED_TOOL_IMPORTS: [(&str, &str); 3] = [
    ("play", "requests store wire settings tools/verify raft policy trust event types text"),
    ("session", "wire settings types text"),
    ("verify", "event types text"),
];

/// The modules that must be deterministic, because the simulation tests run them. They must not do I/O themselves.
const CORE_MODULES: [&str; 6] = ["src/raft", "src/trust", "src/policy", "src/requests", "src/tools/session", RAFT_LOOP];

/// The node's event loop. Its caller provides the I/O and a seeded random number generator.
const RAFT_LOOP: &str = "src/node/raft_loop";
/// Exceptions to `FORBIDDEN_IN_CORE`. `RAFT_LOOP` needs these identifiers to use the I/O and the generator.
const ALLOWED_IN_RAFT_LOOP: [&str; 4] = ["io", "print", "random", "Random"];

/// The identifiers that `CORE_MODULES` must not use.
const FORBIDDEN_IN_CORE: &str = "net fs thread io env process os random hash Instant SystemTime Mutex RwLock Condvar \
                            OnceLock LazyLock mpsc atomic thread_local HashMap HashSet RandomState Random print \
                            println eprint eprintln dbg from_os";

/// The files whose doc comment contains a module table. Each row names a submodule, which may import only the modules
/// in the rows below its own.
const MODULE_TABLE_FILES: [&str; 4] = ["src/lib.rs", "src/node/mod.rs", "client/main.rs", "client/exam/mod.rs"];

/// Maps each file to the files that it imports.
type ImportGraph = BTreeMap<String, BTreeSet<String>>;

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Returns the project-relative path and the text of each file under `roots` whose name ends with one of `suffixes`.
/// Skips hidden files, such as the `._NAME` files of macOS.
fn read_files(roots: &[&str], suffixes: &[&str]) -> Vec<(String, String)> {
    let (mut pending, mut found): (Vec<PathBuf>, _) = (roots.iter().map(PathBuf::from).collect(), Vec::new());
    while let Some(path) = pending.pop() {
        let name = path.display().to_string().replace(MAIN_SEPARATOR, "/");
        if root().join(&path).is_dir() {
            let entries = fs::read_dir(root().join(&path)).unwrap_or_else(|error| panic!("{name}: {error}"));
            let names = entries.flatten().map(|entry| entry.file_name());
            pending.extend(names.filter(|name| !name.to_string_lossy().starts_with('.')).map(|name| path.join(name)));
        } else if suffixes.iter().any(|suffix| name.ends_with(suffix)) {
            found.push((name.clone(), read(&name)));
        }
    }
    found.sort();
    assert!(!found.is_empty(), "no file under {roots:?} ends with {suffixes:?}");
    found
}

fn strip_comments(text: &str) -> String {
    text.lines().map(|line| line.split("//").next().unwrap_or_default().to_owned() + "\n").collect()
}

/// Returns the code of a file without its comments and tests.
fn non_test_code(path: &str, text: &str) -> String {
    let is_test = path.ends_with("tests.rs") || path.contains("/tests/");
    if is_test { String::new() } else { strip_comments(text.split("mod tests {").next().unwrap_or_default()) }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !(c.is_alphanumeric() || c == '_')).filter(|word| !word.is_empty())
}

/// Returns the `::` paths in the code. `a::{b, c::D}` is expanded to `a::b` and `a::c::D`.
fn rust_paths(code: &str) -> Vec<String> {
    let is_delimiter = |c: char| !(c.is_alphanumeric() || "_:".contains(c));
    // `prefixes` is a stack with one entry per open brace. Inside `a::{…}`, the top entry is `a::`.
    let (mut found, mut prefixes) = (Vec::new(), Vec::new());
    for piece in code.split_inclusive(is_delimiter) {
        let word = piece.trim_end_matches(is_delimiter);
        let path = prefixes.last().cloned().unwrap_or_default() + word;
        match piece.chars().last() {
            Some('{') if word.ends_with("::") => prefixes.push(path),
            Some('{') => prefixes.push(String::new()),
            delimiter => {
                found.extend((!word.is_empty() && path.contains("::")).then_some(path));
                if delimiter == Some('}') {
                    prefixes.pop();
                }
            }
        }
    }
    found
}

#[track_caller]
fn fail_if_any(errors: Vec<String>, help: &str) {
    assert!(errors.is_empty(), "\n  {}\n\n{help}\n", errors.join("\n  "));
}

#[test]
fn core_modules_are_deterministic() {
    let mut errors = Vec::new();
    for (path, text) in read_files(&CORE_MODULES, &[".rs"]) {
        for (line_index, line) in non_test_code(&path, &text).lines().enumerate() {
            let mut identifiers =
                words(line).filter(|word| !(path.starts_with(RAFT_LOOP) && ALLOWED_IN_RAFT_LOOP.contains(word)));
            let forbidden = identifiers.find(|word| {
                words(FORBIDDEN_IN_CORE).any(|forbidden| forbidden == *word) || word.starts_with("Atomic")
            });
            errors.extend(forbidden.map(|word| format!("{path}:{}: {word}", line_index + 1)));
        }
    }
    fail_if_any(
        errors,
        "This module must be deterministic, so that a seed replays it exactly: no I/O, time, threads, locks, \
         randomness or unordered collections. Move such code to the caller, and use arguments and return values.",
    );
}

/// The algorithm must contain no `cfg(test)` hooks for injecting bugs. Instead, tests override a method in `rules.rs`,
/// or modify a node's state from outside.
#[test]
fn core_modules_have_no_test_only_code() {
    let mut errors = Vec::new();
    for (path, text) in read_files(&CORE_MODULES, &[".rs"]) {
        let cfg_test_count = text.replace("#[cfg(test)]\nmod tests", "").matches("cfg(test)").count();
        // Allow two uses in `state.rs`. It declares the test modules `planted.rs` and `state_hash.rs`, which need
        // access to its private fields.
        let allowed_count = if path == "src/raft/state.rs" { 2 } else { 0 };
        errors.extend((cfg_test_count > allowed_count).then_some(path));
    }
    fail_if_any(
        errors,
        "These files use cfg(test). Move the decision into a rule in src/raft/rules.rs or src/trust/rules.rs, and \
         override that rule in tests/simulation/bugs.rs.",
    );
}

#[test]
fn client_does_not_import_node_internals() {
    let mut errors = Vec::new();
    for (path, text) in read_files(&["client"], &[".rs"]) {
        for rust_path in rust_paths(&strip_comments(&text)) {
            let module = rust_path.strip_prefix("raft_lab::").and_then(|rest| words(rest).next());
            let is_allowed = module.is_none_or(|module| words(ALLOWED_CLIENT_IMPORTS).any(|allowed| allowed == module));
            errors.extend((!is_allowed).then(|| format!("{path}: {rust_path}")));
        }
    }
    fail_if_any(errors, "Like a third-party client, the client may rely only on the wire format and the member list.");
}

/// Counts the `[[package]]` sections of `Cargo.lock`. Cargo updates that file before the test runs, so it is current.
#[test]
fn project_has_no_dependencies() {
    let packages = read("Cargo.lock").matches("[[").count();
    assert_eq!(packages, 1, "Cargo.lock lists a dependency, but the project and its tests may use only std");
    assert!(!root().join("build.rs").exists(), "build scripts are not allowed: `cargo build` must only compile");
}

#[test]
#[ignore = "needs git and a checkout"]
fn top_level_has_only_expected_files() {
    let allowed = "Cargo.toml Cargo.lock src client tests docker-compose.yml Dockerfile README.md ".to_owned();
    // Only tracked files count, because a student may keep other files here.
    let tracked = Command::new("git").arg("ls-files").current_dir(root()).output().expect("this test needs git");
    let tracked = String::from_utf8_lossy(&tracked.stdout).into_owned();
    let names: BTreeSet<&str> = tracked.lines().filter_map(|path| path.split('/').next()).collect();
    assert!(names.contains("Cargo.toml"), "this test needs a git checkout");
    let errors =
        names.into_iter().filter(|name| !name.starts_with('.') && !allowed.split(' ').any(|allowed| allowed == *name));
    fail_if_any(
        errors.map(str::to_owned).collect(),
        "These files do not belong at the top level. Put code under src, client or tests, and notes in README.md or in \
         code comments.",
    );
}

#[test]
fn files_are_short() {
    let sources = read_files(&["src", "client", "tests"], &[".rs"]).into_iter();
    let too_long = sources.map(|(path, text)| (path, text.lines().count())).filter(|(_, lines)| *lines >= MAX_LINES);
    fail_if_any(
        too_long.map(|(path, lines)| format!("{path}: {lines} lines")).collect(),
        "These files are too long. Split each into files with a single responsibility.",
    );
}

/// Checks that each `thread::Builder` sets a name. That covers all threads, because Clippy rejects other ways to start
/// one (see `.clippy.toml`).
#[test]
fn every_thread_has_a_name() {
    let sources = read_files(&["src", "client"], &[".rs"]);
    let builder_calls =
        sources.iter().flat_map(|(path, text)| text.split("Builder::new()").skip(1).map(move |call| (path, call)));
    let unnamed = builder_calls.filter(|(_, call)| !call.trim_start().starts_with(".name("));
    fail_if_any(unnamed.map(|(path, _)| path.clone()).collect(), "Name the thread, so that `top -H` identifies it.");
}

/// Converts a file path to a module path, for example `src/raft/log.rs` to `src/raft/log`.
fn module_path(path: &str) -> &str {
    path.trim_end_matches(".rs").trim_end_matches("/mod").trim_end_matches("/lib").trim_end_matches("/main")
}

/// Builds the import graph of `src` and `client`, without their tests.
fn import_graph() -> ImportGraph {
    let sources = read_files(&["src", "client"], &[".rs"]);
    let files_by_module: BTreeMap<&str, &String> = sources.iter().map(|(path, _)| (module_path(path), path)).collect();
    // Returns the file that `rust_path` refers to when it appears in the file `importer`.
    let resolve = |importer: &str, rust_path: &str| {
        let mut current = module_path(importer).to_owned();
        for name in rust_path.split("::") {
            current = match name {
                "crate" => importer.split('/').take(1).collect(),
                "raft_lab" => "src".to_owned(),
                "self" => current,
                "super" => current.rsplit_once('/')?.0.to_owned(),
                child if files_by_module.contains_key(&*format!("{current}/{child}")) => format!("{current}/{child}"),
                _ => break,
            };
        }
        files_by_module.get(&*current).map(|path| path.to_string()).filter(|path| path != importer)
    };
    let imports_of = |path: &str, text: &str| {
        rust_paths(&non_test_code(path, text)).iter().filter_map(|rust_path| resolve(path, rust_path)).collect()
    };
    let graph: ImportGraph = sources.iter().map(|(path, text)| (path.clone(), imports_of(path, text))).collect();
    assert!(graph.values().map(BTreeSet::len).sum::<usize>() > 500, "too few imports found: the scanner is broken");
    graph
}

#[test]
fn files_have_no_import_cycles() {
    let mut graph = import_graph();
    // Repeatedly remove the files that have no imports or no importers, because they cannot be part of a cycle. If any
    // files remain, there is a cycle.
    loop {
        let imported_files: BTreeSet<String> = graph.values().flatten().cloned().collect();
        let old_len = graph.len();
        graph.retain(|file, imports| !imports.is_empty() && imported_files.contains(file));
        if graph.len() == old_len {
            break;
        }
        let remaining: BTreeSet<String> = graph.keys().cloned().collect();
        graph.values_mut().for_each(|imports| imports.retain(|file| remaining.contains(file)));
    }
    fail_if_any(
        graph.iter().map(|(file, imports)| format!("{file} uses {imports:?}")).collect(),
        "These files form an import cycle. Move the shared code into a separate file, or pass it as an argument.",
    );
}

#[test]
fn modules_import_only_lower_layers() {
    let (graph, mut errors) = (import_graph(), Vec::new());
    for doc_file in MODULE_TABLE_FILES {
        let dir = &doc_file[..=doc_file.rfind('/').unwrap_or_default()];
        let module_of = |file: &String| Some(file.strip_prefix(dir)?.split('/').next()?.to_owned());
        let mut imports_by_module = ImportGraph::new();
        for (file, imports) in graph.iter().filter(|(file, _)| *file != doc_file) {
            let Some(module) = module_of(file) else { continue };
            imports_by_module.entry(module).or_default().extend(imports.iter().filter_map(module_of));
        }
        let text = read(doc_file);
        let table = text.split("//! module ").nth(1).and_then(|rest| rest.split("```").next());
        let rows: Vec<&str> = table.unwrap_or_default().lines().skip(1).filter(|row| row.len() > 4).collect();
        // Read the table from the bottom up, so that `lower_modules` contains the rows below the current row.
        // `row[4..]` skips the `//! ` prefix.
        let mut lower_modules = BTreeSet::new();
        for row in rows.into_iter().rev() {
            let module = row[4..].split(['/', ' ']).next().unwrap_or_default();
            lower_modules.insert(module.to_owned());
            let imports = imports_by_module.remove(module).unwrap_or_default();
            errors.extend(imports.difference(&lower_modules).map(|upper| format!("{doc_file}: {module} uses {upper}")));
        }
        errors.extend(imports_by_module.keys().map(|module| format!("{doc_file}: the table does not list {module}")));
    }
    fail_if_any(
        errors,
        "A module may import only modules below it in the table. Move the imported item to a lower module, pass it as \
         an argument, or update the table.",
    );
}

/// For example, the log checker `verify` must not share code with the algorithm that it checks. The client logic in
/// `session` must not depend on a node's internals.
#[test]
fn tools_import_only_allowed_modules() {
    let (graph, mut errors) = (import_graph(), Vec::new());
    for (tool, allowed) in ALLOWED_TOOL_IMPORTS {
        let tool_dir = format!("src/tools/{tool}/");
        for (file, imports) in graph.iter().filter(|(file, _)| file.starts_with(&tool_dir)) {
            let is_allowed =
                |import: &&String| allowed.split(' ').any(|module| import.starts_with(&format!("src/{module}/")));
            let forbidden = imports.iter().filter(|import| !import.starts_with(&tool_dir) && !is_allowed(import));
            errors.extend(forbidden.map(|import| format!("{file} uses {import}")));
        }
    }
    fail_if_any(errors, "Pass the imported item as an argument, or move it to a module that the tool may import.");
}

/// A code tour is a doc comment that traces an operation from function to function. Each tuple contains the file with
/// the tour, the tour's heading, and the prefix to add to the file paths in the tour.
const TOURS: [(&str, &str, &str); 2] = [
    ("src/raft/mod.rs", "//! # The life of an append", "src/"),
    ("client/server/mod.rs", "//! # The life of a line", ""),
];

/// Each step of a tour names a file in backticks, followed by functions of that file.
#[test]
fn functions_mentioned_in_code_tours_exist() {
    let mut errors = Vec::new();
    for (doc_file, heading, path_prefix) in TOURS {
        let text = read(doc_file);
        let steps = text.split(heading).nth(1).unwrap_or_default();
        let steps: String = steps.lines().skip(1).take_while(|line| line.starts_with("//!")).collect();
        let (mut file, mut function_count) = (String::new(), 0);
        for code_span in steps.split('`').skip(1).step_by(2) {
            if code_span.ends_with(".rs") || code_span.ends_with(".js") {
                file = format!("{path_prefix}{code_span}");
            } else if code_span.chars().all(|c| c.is_ascii_alphabetic() || c == '_') {
                function_count += 1;
                let is_defined = read(&file).lines().any(|line| defines_function(line, code_span));
                errors.extend((!is_defined).then(|| format!("{doc_file}: {file} has no function {code_span}")));
            }
        }
        assert!(function_count >= 20, "{doc_file}: only {function_count} functions found; has the heading changed?");
    }
    fail_if_any(errors, "A code tour names a function that was renamed or moved. Update the tour.");
}

/// Returns true if `line` defines a Rust or JavaScript function named `function`. A JavaScript method has no keyword,
/// so it is recognised by the name at the start of the line.
fn defines_function(line: &str, function: &str) -> bool {
    let call = format!("{function}(");
    line.contains(&format!("fn {call}"))
        || line.contains(&format!("fn {function}<"))
        || line.contains(&format!("function {call}"))
        || line.trim_start().strip_prefix("async ").unwrap_or(line.trim_start()).starts_with(&call)
            && line.contains(") {")
}

/// Checks only the names of Rust files. Markdown files are searched as well as comments.
#[test]
fn files_mentioned_in_comments_exist() {
    let sources = read_files(&["README.md", "src", "client", "tests"], &[".rs", ".md", ".js"]);
    let exists = |name: &str| sources.iter().any(|(path, _)| format!("/{path}").ends_with(&format!("/{name}")));
    let mut errors = Vec::new();
    for (path, text) in &sources {
        for line in text.lines().filter(|line| path.ends_with(".md") || line.trim_start().starts_with("//")) {
            let names = line.split(|c: char| !(c.is_ascii_alphanumeric() || "_/.-".contains(c)));
            let names = names.map(|name| name.trim_start_matches("../").trim_start_matches("./"));
            let missing = names.filter(|name| name.ends_with(".rs") && *name != ".rs" && !exists(name));
            errors.extend(missing.map(|name| format!("{path}: {name}")));
        }
    }
    fail_if_any(errors, "These files were renamed or deleted. Update the references.");
}
