//! Tests how `client exam`, the autograder for students' Python nodes, finds submissions and writes the grades as CSV.
//! The input directories imitate downloads from a learning management system, such as Canvas.

use std::fs;
use std::path::Path;

use super::{REFERENCE_NODE, exam_command, run_to_completion};
use crate::common::TempDir;
use crate::common::client_harness::utf8;

const BYTE_ORDER_MARK: &str = "\u{feff}";

fn write_files(dir: &Path, files: &[(&str, &str)]) {
    for (name, contents) in files {
        let path = dir.join(name);
        let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&path, contents));
        written.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
}

/// Runs the exam on `input_path` with only the `starts` check, and returns the report and the CSV. If `csv_path` is
/// `-`, the exam writes the CSV to stdout and the report to stderr.
fn grade(dir: &TempDir, csv_path: &str, input_path: &str) -> (String, String) {
    let result = run_to_completion(
        exam_command().current_dir(dir.path()).args(["--only", "starts", "--csv", csv_path, input_path]),
    );
    let (stderr, stdout) = (utf8(&result.stderr).to_string(), utf8(&result.stdout).to_string());
    match csv_path {
        "-" => (stderr, stdout),
        _ => (stdout, fs::read_to_string(dir.path().join(csv_path)).unwrap_or_default()),
    }
}

#[test]
#[ignore = "needs python3"]
fn each_student_directory_gets_csv_row() {
    let dir = TempDir::new();
    let helper_script = "print('no node')\n";
    write_files(
        dir.path(),
        &[
            ("in/Ada Example_1/node.py", REFERENCE_NODE),
            ("in/Ada Example_1/client.py", helper_script),
            ("in/Ada Example_1/more/helper.py", helper_script),
            ("in/Ben_2/raft.pdf", ""),
            ("in/Cem_3/src/Node.PY", &REFERENCE_NODE.replace('\n', "\r\n")),
            ("in/Cem_3/README", ""),
            ("in/Cem_3/env/pyvenv.cfg", ""),
            ("in/Cem_3/env/lib/node.py", REFERENCE_NODE),
            ("in/Cem_3/venv/node.py", REFERENCE_NODE),
            ("in/Cem_3/venv/lib/node.py", REFERENCE_NODE),
            ("in/Cem_3/lib/site-packages/node.py", REFERENCE_NODE),
            ("in/Dora_4/a.py", helper_script),
            ("in/Dora_4/b.py", helper_script),
            ("in/Dora_4/__pycache__/c.py", REFERENCE_NODE),
            ("in/Eva_5/venv/node.py", REFERENCE_NODE),
            ("in/Eva_5/venv/lib/pip.py", REFERENCE_NODE),
            ("in/__MACOSX/Ada Example_1/._node.py", REFERENCE_NODE),
        ],
    );
    #[cfg(unix)]
    std::os::unix::fs::symlink("Ada Example_1", dir.path().join("in/link")).unwrap();
    let (report, csv) = grade(&dir, "-", "in");
    let rows: Vec<&str> = csv.lines().skip(1).collect();
    let no_calls_finding = "starts: node_1 exits unexpectedly: the file has none of the assignment's four calls. Is it \
                            for another assignment?";
    let expected = [
        "in/Ada Example_1/node.py,ok,1,",
        "in/Ben_2,FAIL,0,starts: the folder holds no Python file",
        "in/Cem_3/src/Node.PY,ok,1,",
        &format!("in/Dora_4/a.py,FAIL,0,{no_calls_finding}"),
        &format!("in/Dora_4/b.py,FAIL,0,{no_calls_finding}"),
        "in/Eva_5/venv/node.py,ok,1,",
    ];
    assert_eq!(rows, expected, "{report}");
    assert!(report.contains("\nskipped (no request_vote): client.py, more/helper.py\n"), "{report}");
    // If the input directory itself contains Python files, the exam grades each of them and skips the subdirectories.
    let (report, csv) = grade(&dir, "-", "in/Dora_4");
    assert_eq!(csv.lines().count(), 3, "{report}");
    write_files(dir.path(), &[("in/node.py", REFERENCE_NODE)]);
    let (report, csv) = grade(&dir, "-", "in");
    assert_eq!(csv, "file,starts,ok,findings\r\nin/node.py,ok,1,\r\n");
    assert!(
        report.contains("the folders Ada Example_1, Ben_2, Cem_3, Dora_4, Eva_5, because there are Python files next to them; name them to test them"),
        "{report}"
    );
}

/// Canvas puts the files of all students into one directory, and renames them. A node may be named `*.py.txt`.
#[test]
#[ignore = "needs python3"]
fn txt_file_is_graded_and_zip_file_is_reported() {
    let dir = TempDir::new();
    write_files(
        dir.path(),
        &[
            ("in/ben_2_node.py.txt", REFERENCE_NODE),
            ("in/cem_3_lab.ZIP", "PK"),
            ("in/dora_4_report.txt", REFERENCE_NODE),
        ],
    );
    let base_rows = "in/ben_2_node.py.txt,ok,1,\r\nin/cem_3_lab.ZIP,-,0,starts: handed in as .zip: unpack it\r\n";
    assert_eq!(grade(&dir, "-", "in").1, format!("file,starts,ok,findings\r\n{base_rows}"));
    // The `.py.txt` and `.zip` files must not hide other submissions: first a student's directory, then a `.py` file.
    for file in ["in/ada_1/node.py.txt", "in/ada_1_node.py"] {
        write_files(dir.path(), &[(file, REFERENCE_NODE)]);
        assert_eq!(grade(&dir, "-", "in").1, format!("file,starts,ok,findings\r\n{file},ok,1,\r\n{base_rows}"));
    }
    // A `.py.txt` file can also be passed directly. The report's command to replay a failure must use that file name.
    write_files(dir.path(), &[("wrong.py.txt", "print('heartbeat')")]);
    let (report, _) = grade(&dir, "-", "wrong.py.txt");
    assert!(report.starts_with("Exam 7 ") && report.contains(" play wrong.py.txt story."), "{report}");
}

/// The exam overwrites a CSV from an earlier run, even if that run had other checks. The `same-log` column comes last,
/// because that check was added after the others.
#[test]
#[ignore = "needs python3"]
fn existing_csv_is_overwritten_unless_user_added_column() {
    let dir = TempDir::new();
    let read_csv = || fs::read_to_string(dir.path().join("grades.csv")).unwrap();
    let grade_with_checks = |checks| {
        run_to_completion(exam_command().current_dir(dir.path()).args([
            "--only",
            checks,
            "--csv",
            "grades.csv",
            "a.zip",
        ]))
    };
    write_files(dir.path(), &[("a.zip", "PK")]);
    for (checks, header) in [
        ("votes", "file,votes,ok,findings\r\n"),
        ("same-log,votes", "file,votes,ok,findings,same-log\r\n"),
        ("same-log", "file,ok,findings,same-log\r\n"),
        ("votes", "file,votes,ok,findings\r\n"),
    ] {
        // Exit code 3 means "inconclusive", because the exam does not unpack the archive.
        assert!(
            grade_with_checks(checks).status.code() == Some(3) && read_csv().starts_with(header),
            "{checks}: {}",
            read_csv()
        );
    }
    // If the teacher has added a column, the exam must keep the file and exit with code 2 (usage error).
    let header_with_notes = "file,votes,ok,findings,same-log,notes\r\n";
    write_files(dir.path(), &[("grades.csv", header_with_notes)]);
    assert_eq!((grade_with_checks("votes").status.code(), &*read_csv()), (Some(2), header_with_notes));
}

/// Excel reads a CSV file as UTF-8 only if it begins with a byte order mark.
#[test]
#[ignore = "needs python3"]
fn csv_file_has_byte_order_mark_but_stdout_does_not() {
    let dir = TempDir::new();
    write_files(dir.path(), &[("Jörg.py", REFERENCE_NODE)]);
    let csv = "file,starts,ok,findings\r\nJörg.py,ok,1,\r\n";
    // The second iteration checks that an existing file with a byte order mark is replaced.
    for _ in 0..2 {
        assert_eq!(grade(&dir, "grades.csv", "Jörg.py").1, format!("{BYTE_ORDER_MARK}{csv}"));
        write_files(dir.path(), &[("grades.csv", &format!("{BYTE_ORDER_MARK}file,votes,ok,findings\r\nold\r\n"))]);
    }
    assert_eq!(grade(&dir, "-", "Jörg.py").1, csv, "stdout must not have a byte order mark");
}
