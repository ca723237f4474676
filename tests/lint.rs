//! Tests `.ci/lint`, which runs the JavaScript and Python linters. It skips the older files in `.ci/lint-exclude.txt`,
//! a list that may only shrink, and calls all other files "new". A new file must pass eslint or pylint. Outside
//! `tests/`, it also needs types, which tsc or mypy checks. Each test adds new files to a temporary project.
//!
//! To run the tests: `cargo test --test lint -- --ignored`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const EXCLUDE_LIST_PATH: &str = ".ci/lint-exclude.txt";
const EXCLUDE_LIST: &str = include_str!("../.ci/lint-exclude.txt");

const TYPED_JS: &str = "/** @param {number[]} [terms] */\nconst last = (terms) => terms?.at(-1) ?? 0;\nlast();\n";
const UNTYPED_JS: &str = "const last = (terms) => terms.at(-1);\nlast([]);\n";
const TYPED_PY: &str = r#""""Terms."""
from held import control


def name(term: int) -> str:
    """Its name."""
    return f'{control.__name__} {term}'
"#;
const UNTYPED_PY: &str = r#""""Terms."""


def after(term):
    """The next one."""
    return term + 1
"#;

/// A temporary project directory that contains `.ci/lint`, its configuration, and the files on its exclude list.
struct Project(PathBuf);

impl Project {
    fn new(name: &str) -> Project {
        let project = Project(Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("lint-{name}")));
        let _ = fs::remove_dir_all(&project.0);
        fs::create_dir_all(project.0.join("src")).unwrap();
        for path in EXCLUDE_LIST.lines().chain([".ci/lint", ".ci/eslintrc.json", EXCLUDE_LIST_PATH]) {
            project.write(path, &fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap());
        }
        project
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.0.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Runs `.ci/lint`, and asserts that it exits with `code` and prints each of `expected_texts`.
    #[track_caller]
    fn assert_lint_result(&self, code: i32, expected_texts: &[&str]) {
        let output = Command::new("bash").arg(self.0.join(".ci/lint")).output().unwrap();
        let combined_output = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{combined_output}");
        for text in expected_texts {
            assert!(combined_output.contains(text), "{text:?} is not in:\n{combined_output}");
        }
    }
}

#[test]
#[ignore = "needs eslint, tsc, pylint and mypy"]
fn type_annotations_are_optional_in_tests() {
    let project = Project::new("good");
    project.write("client/page/browser/new.js", TYPED_JS);
    project.write("client/page/browser/same names.js", TYPED_JS);
    project.write("client/exam/student/held/terms.py", TYPED_PY);
    // Browser tests run a script as a function body, so a top-level `return` must be accepted.
    project.write("tests/nodes/new.js", &format!("{UNTYPED_JS}return 1;\n"));
    project.write("tests/nodes/terms.py", UNTYPED_PY);
    project.assert_lint_result(
        0,
        &[
            "eslint, new files in .ci src client: 2",
            "eslint, new files in tests: 1",
            "tsc, new files in .ci src client: 2",
            "pylint, new files in .ci src client tests: 2",
            "mypy, new files in .ci src client: 1",
        ],
    );
}

#[test]
#[ignore = "needs eslint, tsc, pylint and mypy"]
fn each_linter_reports_errors_in_new_files() {
    let project = Project::new("bad");
    project.write("client/new.js", &format!("{UNTYPED_JS}debugger;\n"));
    project.write("client/terms.py", UNTYPED_PY);
    project.write("tests/new.js", "const unused = 1;\n");
    project.write("tests/unused.py", "\"\"\"Nothing.\"\"\"\nimport os\n");
    let findings = ["no-debugger", "no-unused-vars", "implicitly has an 'any' type", "unused-import", "no-untyped-def"];
    project.assert_lint_result(1, &[&findings[..], &["5 checks have failed"]].concat());
}

#[test]
#[ignore = "needs eslint, tsc, pylint and mypy"]
fn exclude_list_may_only_shrink() {
    let project = Project::new("list");
    // Adding a path to the list is an error.
    project.write("client/new.js", UNTYPED_JS);
    project.write(EXCLUDE_LIST_PATH, &format!("{EXCLUDE_LIST}client/new.js\n"));
    project.assert_lint_result(2, &["has grown"]);
    // Removing a path requires lowering the expected length of the list, which is `excluded` in `.ci/lint`.
    let (first_path, shortened_list) = EXCLUDE_LIST.split_once('\n').unwrap();
    project.write(EXCLUDE_LIST_PATH, shortened_list);
    project.assert_lint_result(2, &["set excluded="]);
    // A deleted file must be removed from the list.
    project.write(EXCLUDE_LIST_PATH, EXCLUDE_LIST);
    fs::remove_file(project.0.join(first_path)).unwrap();
    project.assert_lint_result(2, &[&format!("{first_path} does not exist")]);
}
