//! Tests how `client exam`, the autograder for students' Python nodes, finds submissions and writes the grades as CSV.
//! The input directories imitate downloads from a learning management system, such as Canvas.

use std::assert_matches;
use std::fs;
use std::path::Path;

use super::{REFERENCE_NODE, exam_command, run_to_completion, variant};
use crate::common::client_harness::utf8;
use crate::common::{TempDir, clean_command};

const BYTE_ORDER_MARK: &str = "\u{feff}";
const ONLY_STARTS_PASSED: &str = "1 passed; --only left out 12 of the 13 graded checks";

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
    let python = run_to_completion(clean_command("python3").arg("--version"));
    let no_calls_finding = format!(
        "\"starts: with {}, node_1 exits unexpectedly: the file has none of the assignment's four calls. Is it \
         for another assignment?\"",
        utf8(&python.stdout).trim()
    );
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
    assert!(report.ends_with("\nnot graded:\n  in/link: not a regular file\n"), "{report}");
    // If the input directory itself contains Python files, the exam grades each of them, and each node below it.
    let (report, csv) = grade(&dir, "-", "in/Dora_4");
    assert_eq!(csv.lines().count(), 3, "{report}");
    write_files(dir.path(), &[("in/Bo.py", REFERENCE_NODE)]);
    let (report, csv) = grade(&dir, "-", "in");
    let rows: Vec<&str> = csv.lines().skip(1).collect();
    assert_eq!(rows, [expected[0], "in/Bo.py,ok,1,", expected[2], expected[5]], "{report}");
    let no_node = "no Python file in it contains request_vote";
    assert!(report.contains(&format!("\nnot graded:\n  in/Ben_2: {no_node}\n  in/Dora_4: {no_node}\n")), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn each_entry_without_row_is_listed_and_does_not_change_exit_code() {
    let dir = TempDir::new();
    let listed = [
        ("ben 2 lab.RAR", "handed in as .rar: unpack it"),
        ("cem_3_node.ipynb", "its name does not end with .py"),
        ("dora_4", "handed in as .zip: unpack it"),
        ("узел_5", "its name does not end with .py"),
    ];
    let others = ["dora_4/lab.zip", ".DS_Store", "Thumbs.db", "Desktop.ini", "ada_1.py:Zone.Identifier"];
    let names = [listed[0].0, listed[1].0, listed[3].0, "ada_1.py"].into_iter().chain(others);
    write_files(dir.path(), &names.map(|name| (name, REFERENCE_NODE)).collect::<Vec<_>>());
    let report_file = fs::File::create(dir.path().join("report.txt")).unwrap();
    let arguments = ["--only", "starts", "--csv", "grades.csv", "."];
    let output = run_to_completion(exam_command().current_dir(dir.path()).args(arguments).stdout(report_file));
    let report = fs::read_to_string(dir.path().join("report.txt")).unwrap();
    // Only Linux reveals the file behind /dev/stdout.
    #[cfg(not(target_os = "linux"))]
    let report = report.replace("  report.txt: its name does not end with .py\n", "");
    let list = listed.map(|(name, reason)| format!("  {name}: {reason}\n")).concat();
    assert!(report.ends_with(&format!("\nada_1.py: {ONLY_STARTS_PASSED}\n\nnot graded:\n{list}")), "{report}");
    assert_eq!(output.status.code(), Some(0), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn directory_of_a_new_table_is_no_submission() {
    let dir = TempDir::new();
    write_files(dir.path(), &[("Jörg B/node.py", REFERENCE_NODE), ("Ada/node.py", REFERENCE_NODE)]);
    fs::create_dir(dir.path().join("results")).unwrap();

    let arguments = ["--only", "starts", "--csv", "results/grades.csv", "."];
    let output = run_to_completion(exam_command().current_dir(dir.path()).args(arguments));
    assert!(output.status.success() && !utf8(&output.stdout).contains("results"), "{output:?}");
}

/// Returns the entries of the report's section `not graded`.
fn ungraded_entries(report: &str) -> Vec<&str> {
    let (_, section) = report.split_once("\nnot graded:\n").unwrap_or_default();
    section.lines().map(str::trim).collect()
}

/// Windows unpacks `NAME.zip` into a directory `NAME`, which doubles the outer directory.
#[test]
#[ignore = "needs python3"]
fn each_student_in_outer_directory_is_named() {
    for (outer, siblings) in [
        ("in/lab 6", &[][..]),
        ("in/lab 6/lab 6", &[("in/lab 6.zip", "PK")]),
        ("in/lab 6/lab 6", &[("in/late/node.py", REFERENCE_NODE)]),
    ] {
        let dir = TempDir::new();
        write_files(dir.path(), siblings);
        write_files(
            &dir.path().join(outer),
            &[
                ("Ada/node.py", REFERENCE_NODE),
                ("Ada/README.md", ""),
                ("Bär/src/node.py", REFERENCE_NODE),
                ("Bär/client.py", ""),
                ("Cem/node.zip", "PK"),
                ("Dora/node.ipynb", "{}"),
                ("Eva/venv/node.py", REFERENCE_NODE),
                ("Finn.py", ""),
            ],
        );

        let (report, csv) = grade(&dir, "-", "in");
        assert!(csv.contains(&format!("\n{outer}/Ada/node.py,ok,1,\r\n{outer}/Bär/src/node.py,ok,1,\r\n")), "{csv}");
        assert_eq!(csv.lines().count(), 3 + siblings.len(), "{csv}");
        let expected = [
            "Cem: handed in as .zip: unpack it",
            "Dora: no Python file in it contains request_vote",
            "Eva: its node is in a directory named venv",
            "Finn.py: it does not contain request_vote",
        ];
        assert_eq!(ungraded_entries(&report), expected.map(|entry| format!("{outer}/{entry}")), "{report}");
        let skip_notice = format!("Bär/src/node.py: {ONLY_STARTS_PASSED}\nskipped (no request_vote): client.py\n");
        assert!(report.contains(&skip_notice), "{report}");
    }
}

#[test]
#[ignore = "needs python3"]
fn each_student_is_named_if_outer_directory_has_no_node() {
    let dir = TempDir::new();
    write_files(dir.path(), &[("in/lab 6/Ada/lab.zip", "PK"), ("in/lab 6/Bär.7z", "")]);

    let (report, csv) = grade(&dir, "-", "in");
    assert!(csv.contains("\nin/lab 6,-,0,"), "{csv}");
    let expected = ["in/lab 6/Ada: handed in as .zip: unpack it", "in/lab 6/Bär.7z: handed in as .7z: unpack it"];
    assert_eq!(ungraded_entries(&report), expected, "{report}");
}

#[test]
#[ignore = "needs python3"]
fn each_archive_next_to_a_node_is_named() {
    let dir = TempDir::new();
    write_files(
        dir.path(),
        &[("Ada/node.py", REFERENCE_NODE), ("Ada/v 2.zip", "PK"), ("Ada/später/v3.rar", ""), ("Ben/lab.zip", "PK")],
    );

    let (report, _) = grade(&dir, "-", ".");
    let expected = ["Ada/später/v3.rar: handed in as .rar: unpack it", "Ada/v 2.zip: handed in as .zip: unpack it"];
    assert_eq!(ungraded_entries(&report), expected, "{report}");
}

/// Some versions of Moodle end the name of each directory with an underscore.
#[test]
#[ignore = "needs python3"]
fn online_text_gets_row_only_if_student_has_no_other() {
    let dir = TempDir::new();
    let files = [
        ("Ada Ek_41_assignsubmission_file/src/node.py", REFERENCE_NODE),
        ("Ada Ek_41_assignsubmission_onlinetext/onlinetext.html", "Hi"),
        ("Ada Ek_4_assignsubmission_onlinetext/onlinetext.html", "Hi"),
        ("Bär_5_assignsubmission_file_/report.pdf", ""),
        ("Bär_5_assignsubmission_onlinetext_/onlinetext.html", "Hi"),
        ("Cem_6_assignsubmission_file/report.pdf", ""),
        ("Cem_6_assignsubmission_onlinetext/node.py", REFERENCE_NODE),
    ];
    write_files(dir.path(), &files);
    let entries = files.map(|(name, _)| name.split_once('/').unwrap().0);
    let expected_rows = [files[0].0, entries[2], entries[3], entries[5], files[6].0];
    let expected_list = [entries[1], entries[4]]
        .map(|name| format!("{name}: Moodle online text; this student has also submitted a file"));

    // The second run gets its arguments as from `client exam *`.
    for arguments in [&["."][..], &entries] {
        let output = run_to_completion(
            exam_command().current_dir(dir.path()).args(["--only", "starts", "--csv", "-"]).args(arguments),
        );
        let rows: Vec<&str> = utf8(&output.stdout).lines().skip(1).map(|row| row.split_once(',').unwrap().0).collect();
        assert_eq!(rows, expected_rows);
        assert_eq!(ungraded_entries(utf8(&output.stderr)), expected_list);
    }
}

#[test]
#[ignore = "needs python3"]
fn directory_with_only_an_archive_is_inconclusive() {
    let dir = TempDir::new();
    write_files(dir.path(), &[("in/Ada 1/lab.zip", "PK"), ("in/Ada 1/report.pdf", ""), ("in/Bär 2/src/lab.7z", "")]);
    fs::create_dir(dir.path().join("in/Cem 3")).unwrap();
    let expected = "\u{feff}file,starts,ok,findings\r\n\
                    in/Ada 1,-,0,starts: handed in as .zip: unpack it\r\n\
                    in/Bär 2,-,0,starts: handed in as .7z: unpack it\r\n\
                    in/Cem 3,FAIL,0,starts: the folder holds no Python file\r\n";
    assert_eq!(grade(&dir, "-", "in").1, expected);
    // An empty directory among several arguments, as from `in/*`, is no usage error.
    let arguments = ["--only", "starts", "--csv", "-", "in/Ada 1", "in/Cem 3"];
    let output = run_to_completion(exam_command().current_dir(dir.path()).args(arguments));
    let rows: Vec<&str> = utf8(&output.stdout).lines().skip(1).collect();
    assert_matches!(rows[..], [ada, cem] if ada.starts_with("in/Ada 1/lab.zip,-,") && expected.contains(cem));
}

/// One page's name is too long, and another page's name belongs to a file of the teacher. The second run finds the
/// output of the first among the submissions.
#[test]
#[ignore = "needs python3"]
fn page_that_cannot_be_saved_does_not_end_exam() {
    let dir = TempDir::new();
    let long_name = format!("A{0}/{0}.py", "я".repeat(100));
    write_files(
        dir.path(),
        &[(&long_name, ""), ("Ben/b.py", ""), ("Cem/c.py", ""), ("pages/Ben-b-starts.html", "mine")],
    );
    let arguments = ["--only", "starts", "--csv", "grades.csv", "--save", "pages", "."];
    let output = run_to_completion(exam_command().current_dir(dir.path()).args(arguments));
    let report = utf8(&output.stdout);
    for expected in
        ["cannot save the replay of starts: --save: cannot write pages/Aя", "pages/Ben-b-starts.html exists and is not"]
    {
        assert!(report.contains(expected), "{output:?}");
    }
    assert!(report.contains("saved the replay of starts: pages/Cem-c-starts.html\n\n3 files\n"), "{report}");
    assert_eq!(fs::read_to_string(dir.path().join("grades.csv")).unwrap().matches(",FAIL,").count(), 3);
    assert_eq!(output.status.code(), Some(1));

    fs::remove_file(dir.path().join("pages/Ben-b-starts.html")).unwrap();
    let (report, _) = grade(&dir, "-", ".");
    assert!(report.contains("\n3 files\n") && !report.contains("not graded"), "{report}");
}

/// Runs `checks` on the files with `--save`, and returns the sorted names in the directory of the pages.
fn pages_after_exam(dir: &TempDir, checks: &str, files: &[&str]) -> Vec<String> {
    let arguments = ["--only", checks, "--save", "alle Seiten"];
    run_to_completion(exam_command().current_dir(dir.path()).args(arguments).args(files));

    let entries = fs::read_dir(dir.path().join("alle Seiten")).unwrap();
    let mut names: Vec<String> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
#[ignore = "needs python3"]
fn second_grading_removes_pages_of_failures_that_are_gone() {
    let dir = TempDir::new();
    let grade_as = |code, checks| {
        write_files(dir.path(), &[("Юля K.py", code)]);
        pages_after_exam(&dir, checks, &["Юля K.py"])
    };
    let votes_twice = variant("candidate_votes_twice").code;

    assert_eq!(grade_as(&votes_twice, "votes"), ["Юля K-votes.html"]);
    assert_eq!(grade_as(REFERENCE_NODE, "starts"), ["Юля K-votes.html"], "a check that has not run keeps its page");
    assert_eq!(grade_as("raise SystemExit", "votes"), ["Юля K-starts.html"], "`votes` has no result");
    assert_eq!(grade_as(&votes_twice, "votes"), ["Юля K-votes.html"], "`starts` always runs, and has passed");
    assert_eq!(grade_as(REFERENCE_NODE, "votes"), [""; 0]);
}

/// `a/b.py` fails, and `a-b.py`, whose pages have the same names, passes.
#[test]
#[ignore = "needs python3"]
fn passed_check_removes_neither_a_teachers_file_nor_a_classmates_page() {
    let dir = TempDir::new();
    write_files(
        dir.path(),
        &[
            ("a/b.py", "raise SystemExit"),
            ("a-b.py", REFERENCE_NODE),
            ("c.py", REFERENCE_NODE),
            ("alle Seiten/c-starts.html", "meine Notizen"),
        ],
    );
    assert_eq!(pages_after_exam(&dir, "starts", &["a/b.py", "a-b.py", "c.py"]), ["a-b-starts.html", "c-starts.html"]);
}

/// The first files kill the process that has started them. The last one has a name in Latin-1, as from an old archive.
#[test]
#[cfg(target_os = "linux")] // macOS rejects such a name
#[ignore = "needs python3"]
fn unreadable_or_destructive_submission_affects_only_its_row() {
    use std::os::unix::ffi::OsStrExt;
    use std::os::unix::fs::PermissionsExt;

    use crate::common::{as_user, chown_all, copy_program, unprivileged_user};

    let dir = TempDir::new();
    let kills_parent = "import os, sys\nif sys.argv[1] == '3': os.kill(os.getppid(), 9)\n";
    let files = ["in/0/node.py", "in/1/node.py", "in/2/node.py", "in/3/node.py", "in/3/data/x", "in/b.py.txt"];
    write_files(dir.path(), &files.map(|name| (name, REFERENCE_NODE)));
    // There is one of these for each thread of the exam.
    for number in 0..8 {
        write_files(dir.path(), &[(&format!("in/0/{number}.py"), &format!("{kills_parent}request_vote"))]);
    }
    fs::write(dir.path().join(std::ffi::OsStr::from_bytes(b"in/j\xf6rg.py.txt")), REFERENCE_NODE).unwrap();
    // Copy the binary, because the unprivileged user may have no access to the build directory.
    let (client, user) = (dir.path().join("client"), unprivileged_user());
    copy_program("client", &client);
    chown_all(dir.path(), user);
    let set_modes = |mode| {
        for name in ["in/1", "in/2/node.py", "in/3/data", "in/b.py.txt"] {
            fs::set_permissions(dir.path().join(name), fs::Permissions::from_mode(mode)).unwrap();
        }
    };
    set_modes(0);
    let mut command = as_user(user, clean_command(&client));
    command.env("TMPDIR", dir.path()).current_dir(dir.path());
    let output = run_to_completion(command.args(["exam", "--only", "starts", "--csv", "-", "in"]));
    set_modes(0o700);
    // The client prints its working directory, in which symbolic links are resolved.
    let real_dir = dir.path().canonicalize().unwrap();
    let unreadable = |row, path| {
        format!("{row},-,0,starts: cannot read {}: Permission denied (os error 13)", real_dir.join(path).display())
    };
    let expected = [
        "in/0/node.py,ok,1,",
        &unreadable("in/1", "in/1"),
        &unreadable("in/2", "in/2/node.py"),
        "in/3/node.py,ok,1,",
        &unreadable("in/b.py.txt", "in/b.py.txt"),
        "in/j\u{fffd}rg.py.txt,ok,1,",
    ];
    assert_eq!(utf8(&output.stdout).lines().skip(9).collect::<Vec<_>>(), expected, "{output:?}");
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
    let mut rows = String::new();
    for file in ["in/ada_1/node.py.txt", "in/ada_1_node.py"] {
        rows += &format!("{file},ok,1,\r\n");
        write_files(dir.path(), &[(file, REFERENCE_NODE)]);
        assert_eq!(grade(&dir, "-", "in").1, format!("file,starts,ok,findings\r\n{rows}{base_rows}"));
    }
    // A `.py.txt` file can also be passed directly. The report's command to replay a failure must use that file name.
    write_files(dir.path(), &[("wrong.py.txt", "print('heartbeat')")]);
    let (report, _) = grade(&dir, "-", "wrong.py.txt");
    assert!(report.starts_with("Exam 14 ") && report.contains(" play wrong.py.txt story."), "{report}");
}

/// The exam overwrites a CSV from an earlier run, even if that run had other checks. The columns `same-log` and
/// `step-down` come last, because these checks were added after the others.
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
        ("step-down,alone,same-log", "file,alone,ok,findings,same-log,step-down\r\n"),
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
fn csv_that_is_not_ascii_has_byte_order_mark() {
    let dir = TempDir::new();
    write_files(dir.path(), &[("Jörg.py", REFERENCE_NODE)]);
    let csv = "file,starts,ok,findings\r\nJörg.py,ok,1,\r\n";
    // The second iteration checks that an existing file with a byte order mark is replaced.
    for _ in 0..2 {
        assert_eq!(grade(&dir, "grades.csv", "Jörg.py").1, format!("{BYTE_ORDER_MARK}{csv}"));
        write_files(dir.path(), &[("grades.csv", &format!("{BYTE_ORDER_MARK}file,votes,ok,findings\r\nold\r\n"))]);
    }
    assert_eq!(grade(&dir, "-", "Jörg.py").1, format!("{BYTE_ORDER_MARK}{csv}"));
}
