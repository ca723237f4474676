//! Tests which modules a student's node imports from its directory: its own helper, but no classmate's file that is
//! named like a module of Python.

use std::fs;

use super::cluster::StudentCluster;
use super::{create_venv_with, exam_command, run_to_completion, variant};
use crate::common::TempDir;
use crate::common::client_harness::utf8;

/// The node imports `json` and `colorsys`, and `json` imports `_json`. Python imports `encodings` and `usercustomize`
/// at its start, and some versions `linecache`.
const CLASSMATES: [&str; 7] = ["json", "_json", "colorsys", "winsound", "encodings", "usercustomize", "linecache"];

/// Only Windows has `winsound`.
const IMPORTS: &str = "import helper, json
def later():
    import colorsys
later()
try:
    import winsound
except ImportError:
    pass
print(helper.GREETING)
";

fn class_directory() -> TempDir {
    let dir = TempDir::new();
    for name in CLASSMATES {
        let code = format!("raise SystemExit('the file {name}.py of a classmate has run')");
        fs::write(dir.path().join(format!("{name}.py")), code).unwrap();
    }
    fs::write(dir.path().join("helper.py"), "GREETING = 'Grüße from the helper'").unwrap();
    dir
}

#[test]
#[ignore = "needs python3"]
fn exam_imports_helper_but_no_file_of_a_classmate() {
    let dir = class_directory();
    // This node starts a second Python, which repeats the imports.
    fs::write(dir.path().join("Jörg B.py"), format!("{IMPORTS}{}", variant("spawns").code)).unwrap();
    let installed_dir = TempDir::new();
    let venv_bin_dir = create_venv_with(&installed_dir, "helper.py", "raise SystemExit('an installed helper has run')");

    let mut command = exam_command();
    command.current_dir(dir.path()).env("PATH", venv_bin_dir).env("PYTHONPATH", dir.path());
    let output = run_to_completion(command.args(["--only", "starts", "--csv", "-", "Jörg B.py"]));
    assert!(utf8(&output.stdout).ends_with("\nJörg B.py,ok,1,\r\n"), "{}", utf8(&output.stderr));
}

#[test]
#[ignore = "needs python3"]
fn cluster_imports_helper_but_no_file_of_a_classmate() {
    let cluster = StudentCluster::spawn_in(class_directory(), IMPORTS, &[]);
    cluster.wait_for_lines(3, "| Grüße from the helper");
}
