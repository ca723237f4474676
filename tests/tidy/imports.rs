//! Keeps the modules in layers, so that each can be understood without those above it. The compiler allows any module
//! to use any other, so these tests check who imports whom.
//!
//! A file *imports* another if its code has a *Rust path* that leads there, in a `use` declaration or elsewhere. For
//! example, the Rust path `crate::raft::log::Log` leads to the file `src/raft/log.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use crate::fail_if_any;
use crate::project::{read, read_files};
use crate::rust_source::{non_test_code, rust_paths, strip_comments, text_before, words};

/// The library modules that the client may import. The `node` and `disk` modules must never be among them.
const ALLOWED_CLIENT_IMPORTS: &[&str] = &[
    "program", "text", "types", "event", "verify", "settings", "wire", "session", "http", "play", "files", "stdio",
    "runs", "export", "order",
];

/// Each module in `src/tools`, with the directories under `src` that it may import.
const ALLOWED_TOOL_IMPORTS: &[(&str, &[&str])] = &[
    (
        "play",
        &["requests", "store", "wire", "settings", "tools/verify", "raft", "policy", "trust", "event", "types", "text"],
    ),
    ("export", &["disk", "store", "tools/session", "wire", "types", "text"]),
    ("session", &["wire", "settings", "types", "text"]),
    ("order", &["event", "types"]),
    ("verify", &["tools/order", "event", "types", "text"]),
];

/// The files whose doc comment contains a *module table*. Each row names a submodule, which may import only the modules
/// in the rows below its own:
///
/// ~~~text
/// //! ```text
/// //! module    contains
/// //! grading/  the checks
/// //! csv.rs    formats CSV rows
/// //! ```
/// ~~~
const MODULE_TABLE_FILES: &[&str] = &["src/lib.rs", "src/node/mod.rs", "client/main.rs", "client/exam/mod.rs"];

/// Maps each file or module to those that it imports.
type ImportGraph = BTreeMap<String, BTreeSet<String>>;

#[test]
fn client_does_not_import_node_internals() {
    let mut errors = Vec::new();
    for (file, text) in read_files(&["client"], &[".rs"]) {
        for rust_path in rust_paths(&strip_comments(&text)) {
            let Some(after_crate_name) = rust_path.strip_prefix("raft_lab::") else { continue };
            let Some(module) = words(after_crate_name).next() else { continue };
            if !ALLOWED_CLIENT_IMPORTS.contains(&module) {
                errors.push(format!("{file}: {rust_path}"));
            }
        }
    }

    fail_if_any(errors, "Like a third-party client, the client may rely only on the wire format and the member list.");
}

/// The tools must stay independent of parts of the node. For example, the log checker `verify` must not share code with
/// the algorithm that it checks, and the client logic in `session` must not depend on a node's internals.
#[test]
fn tools_import_only_allowed_modules() {
    let graph = import_graph();
    let mut errors = Vec::new();
    for (tool, allowed_modules) in ALLOWED_TOOL_IMPORTS {
        let tool_dir = format!("src/tools/{tool}/");
        let mut allowed_dirs: Vec<String> = allowed_modules.iter().map(|module| format!("src/{module}/")).collect();
        allowed_dirs.push(tool_dir.clone());

        for (file, imports) in graph.iter().filter(|(file, _)| file.starts_with(&tool_dir)) {
            for import in imports {
                if !allowed_dirs.iter().any(|dir| import.starts_with(dir)) {
                    errors.push(format!("{file} uses {import}"));
                }
            }
        }
    }

    fail_if_any(errors, "Pass the imported item as an argument, or move it to a module that the tool may import.");
}

/// A file that has no imports or no importers cannot be part of a cycle. The test removes such files from the graph
/// until there are none. If any files remain, there is a cycle.
#[test]
fn files_have_no_import_cycles() {
    let mut graph = import_graph();
    loop {
        // Remove the files that cannot be part of a cycle.
        let file_count = graph.len();
        let imported_files: BTreeSet<String> = graph.values().flatten().cloned().collect();
        graph.retain(|file, imports| !imports.is_empty() && imported_files.contains(file));
        if graph.len() == file_count {
            break;
        }

        // Remove the imports that lead to a removed file. That may leave further files without imports.
        let remaining_files: BTreeSet<String> = graph.keys().cloned().collect();
        for imports in graph.values_mut() {
            imports.retain(|import| remaining_files.contains(import));
        }
    }

    fail_if_any(
        graph.iter().map(|(file, imports)| format!("{file} uses {imports:?}")).collect(),
        "These files form an import cycle. Move the shared code into a separate file, or pass it as an argument.",
    );
}

#[test]
fn modules_import_only_lower_layers() {
    let graph = import_graph();
    let mut errors = Vec::new();
    for table_file in MODULE_TABLE_FILES {
        let table = modules_in_table(table_file);
        for (module, imports) in imports_between_submodules(&graph, table_file) {
            // If a module is listed twice, its lowest row counts. Otherwise a copied row would allow an upward import.
            let Some(row) = table.iter().rposition(|listed| *listed == module) else {
                errors.push(format!("{table_file}: the table does not list {module}"));
                continue;
            };

            // The module's own row is allowed, because its files may import each other.
            let this_row_and_below = &table[row..];
            for import in imports {
                if !this_row_and_below.contains(&import) {
                    errors.push(format!("{table_file}: {module} uses {import}"));
                }
            }
        }
    }

    fail_if_any(
        errors,
        "A module may import only modules below it in the table. Move the imported item to a lower module, pass it as \
         an argument, or update the table.",
    );
}

/// Returns the first column of the module table from top to bottom, such as `grading` and `csv.rs`.
fn modules_in_table(table_file: &str) -> Vec<String> {
    let text = read(table_file);
    let Some((_, from_heading)) = text.split_once("//! module ") else { return Vec::new() };
    let table = text_before(from_heading, "//! ```");

    let mut modules = Vec::new();
    // The first line is the rest of the heading.
    for line in table.lines().skip(1) {
        let Some(row) = line.strip_prefix("//! ") else { continue };
        let first_column = text_before(row, " ");
        let without_slash = text_before(first_column, "/");
        modules.push(without_slash.to_owned());
    }
    modules
}

/// Reduces the graph of files to a graph of the modules in the directory of `table_file`.
fn imports_between_submodules(graph: &ImportGraph, table_file: &str) -> ImportGraph {
    let (dir, _) = table_file.rsplit_once('/').unwrap();
    // In `client/exam`, the file `client/exam/grading/votes.rs` belongs to `grading`.
    let submodule_of = |file: &String| {
        let path_in_dir = file.strip_prefix(dir)?.strip_prefix('/')?;
        Some(text_before(path_in_dir, "/").to_owned())
    };

    let mut module_graph = ImportGraph::new();
    for (file, imports) in graph.iter().filter(|(file, _)| *file != table_file) {
        let Some(module) = submodule_of(file) else { continue };
        module_graph.entry(module).or_default().extend(imports.iter().filter_map(submodule_of));
    }
    module_graph
}

/// Returns the import graph of the files in `src` and `client`, without their tests.
fn import_graph() -> ImportGraph {
    static GRAPH: LazyLock<ImportGraph> = LazyLock::new(build_import_graph);
    GRAPH.clone()
}

fn build_import_graph() -> ImportGraph {
    let sources = read_files(&["src", "client"], &[".rs"]);
    let files_by_module: BTreeMap<&str, &str> = sources.keys().map(|file| (module_of(file), file.as_str())).collect();

    let mut graph = ImportGraph::new();
    for (importer, text) in &sources {
        let imports = graph.entry(importer.clone()).or_default();
        for rust_path in rust_paths(&non_test_code(importer, text)) {
            let Some(file) = resolve(&rust_path, importer, &files_by_module) else { continue };
            if file != importer {
                imports.insert(file.to_owned());
            }
        }
    }

    let import_count: usize = graph.values().map(BTreeSet::len).sum();
    assert!(import_count > 500, "too few imports found: the scanner is broken");
    graph
}

/// Returns the file that `rust_path` leads to when it appears in the file `importer`. It follows the path as long as
/// its segments name modules, so `crate::raft::log::Log` leads to `src/raft/log.rs`.
fn resolve<'a>(rust_path: &str, importer: &str, files_by_module: &BTreeMap<&str, &'a str>) -> Option<&'a str> {
    let mut module = module_of(importer).to_owned();
    for segment in rust_path.split("::") {
        match segment {
            "self" => {}
            // The root of the importer's own crate is `src` or `client`.
            "crate" => module = text_before(importer, "/").to_owned(),
            "raft_lab" => module = "src".to_owned(),
            "super" => {
                let (parent, _) = module.rsplit_once('/')?;
                module = parent.to_owned();
            }
            name => {
                let child = format!("{module}/{name}");
                if !files_by_module.contains_key(child.as_str()) {
                    break;
                }
                module = child;
            }
        }
    }
    files_by_module.get(module.as_str()).copied()
}

/// Names the module that a file defines: `src/raft/log` for `src/raft/log.rs`, and `src/raft` for `src/raft/mod.rs`.
fn module_of(file: &str) -> &str {
    file.trim_end_matches(".rs").trim_end_matches("/mod").trim_end_matches("/lib").trim_end_matches("/main")
}
