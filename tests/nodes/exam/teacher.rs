//! What a course system has exported, and the table for a spreadsheet.

use std::fs;
use std::path::Path;

use super::{GOOD, exam, output};
use crate::common::TempDir;
use crate::common::played::text;

const MARK: &str = "\u{feff}";

fn write(folder: &Path, files: &[(&str, &str)]) {
    for (name, code) in files {
        let path = folder.join(name);
        let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&path, code));
        written.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
}

/// The report and the table, which gets this name.
fn judged(dir: &TempDir, table: &str, what: &str) -> (String, String) {
    let played = output(exam().current_dir(dir.path()).args(["--only", "starts", "--csv", table, what]));
    let (report, printed) = (text(&played.stderr).to_string(), text(&played.stdout).to_string());
    match table {
        "-" => (report, printed),
        _ => (printed, fs::read_to_string(dir.path().join(table)).unwrap_or_default()),
    }
}

#[test]
#[ignore = "needs python3"]
fn each_student_has_a_row() {
    let dir = TempDir::new();
    let helper = "print('no node')\n";
    write(
        dir.path(),
        &[
            ("in/Ada Example_1/node.py", GOOD),
            ("in/Ada Example_1/client.py", helper),
            ("in/Ada Example_1/more/helper.py", helper),
            ("in/Ben_2/raft.pdf", ""),
            ("in/Cem_3/src/Node.PY", &GOOD.replace('\n', "\r\n")),
            ("in/Cem_3/README", ""),
            ("in/Cem_3/env/pyvenv.cfg", ""),
            ("in/Cem_3/env/lib/node.py", GOOD),
            ("in/Cem_3/venv/node.py", GOOD),
            ("in/Cem_3/venv/lib/node.py", GOOD),
            ("in/Cem_3/lib/site-packages/node.py", GOOD),
            ("in/Dora_4/a.py", helper),
            ("in/Dora_4/b.py", helper),
            ("in/Dora_4/__pycache__/c.py", GOOD),
            ("in/Eva_5/venv/node.py", GOOD),
            ("in/Eva_5/venv/lib/pip.py", GOOD),
            ("in/__MACOSX/Ada Example_1/._node.py", GOOD),
        ],
    );
    #[cfg(unix)]
    std::os::unix::fs::symlink("Ada Example_1", dir.path().join("in/link")).unwrap();
    let (report, table) = judged(&dir, "-", "in");
    let rows: Vec<&str> = table.lines().skip(1).collect();
    let ends = "starts: node_1 exits unexpectedly: the file has none of the lab's four calls. Is it for another lab?";
    let expected = [
        "in/Ada Example_1/node.py,ok,1,",
        "in/Ben_2,FAIL,0,starts: the folder holds no Python file",
        "in/Cem_3/src/Node.PY,ok,1,",
        &format!("in/Dora_4/a.py,FAIL,0,{ends}"),
        &format!("in/Dora_4/b.py,FAIL,0,{ends}"),
        "in/Eva_5/venv/node.py,ok,1,",
    ];
    assert_eq!(rows, expected, "{report}");
    assert!(report.contains("\nskipped (no request_vote): client.py, more/helper.py\n"), "{report}");
    // A folder with files stands for these, as it always did.
    let (report, table) = judged(&dir, "-", "in/Dora_4");
    assert_eq!(table.lines().count(), 3, "{report}");
    write(dir.path(), &[("in/node.py", GOOD)]);
    let (report, table) = judged(&dir, "-", "in");
    assert_eq!(table, "file,starts,ok,findings\r\nin/node.py,ok,1,\r\n");
    assert!(
        report.contains("the folders Ada Example_1, Ben_2, Cem_3, Dora_4, Eva_5, because there are Python files next to them; name them to test them"),
        "{report}"
    );
}

/// Canvas renames all files, and puts them into one folder.
#[test]
#[ignore = "needs python3"]
fn a_renamed_file_is_tested_and_an_archive_has_a_row() {
    let dir = TempDir::new();
    write(dir.path(), &[("in/ben_2_node.py.txt", GOOD), ("in/cem_3_lab.ZIP", "PK"), ("in/dora_4_report.txt", GOOD)]);
    let rows = "in/ben_2_node.py.txt,ok,1,\r\nin/cem_3_lab.ZIP,-,0,starts: handed in as .zip: unpack it\r\n";
    assert_eq!(judged(&dir, "-", "in").1, format!("file,starts,ok,findings\r\n{rows}"));
    // These files hide neither the folders beside them nor a `.py`.
    for file in ["in/ada_1/node.py.txt", "in/ada_1_node.py"] {
        write(dir.path(), &[(file, GOOD)]);
        assert_eq!(judged(&dir, "-", "in").1, format!("file,starts,ok,findings\r\n{file},ok,1,\r\n{rows}"));
    }
    write(dir.path(), &[("wrong.py.txt", "print('heartbeat')")]);
    let (report, _) = judged(&dir, "-", "wrong.py.txt");
    assert!(report.starts_with("Exam 5 ") && report.contains(" play wrong.py.txt story."), "{report}");
}

#[test]
#[ignore = "needs python3"]
fn the_newest_check_has_the_last_column_and_both_forms_of_the_table_are_replaced() {
    let dir = TempDir::new();
    let table = || fs::read_to_string(dir.path().join("grades.csv")).unwrap();
    let run = |only| output(exam().current_dir(dir.path()).args(["--only", only, "--csv", "grades.csv", "a.zip"]));
    write(dir.path(), &[("a.zip", "PK")]);
    for (only, head) in [
        ("votes", "file,votes,ok,findings\r\n"),
        ("same-log,votes", "file,votes,ok,findings,same-log\r\n"),
        ("same-log", "file,ok,findings,same-log\r\n"),
        ("votes", "file,votes,ok,findings\r\n"),
    ] {
        assert!(run(only).status.code() == Some(3) && table().starts_with(head), "{only}: {}", table());
    }
    // The teacher has added a column.
    let notes = "file,votes,ok,findings,same-log,notes\r\n";
    write(dir.path(), &[("grades.csv", notes)]);
    assert_eq!((run("votes").status.code(), &*table()), (Some(2), notes));
}

/// Excel takes a table for UTF-8 only if it begins with a byte order mark.
#[test]
#[ignore = "needs python3"]
fn a_spreadsheet_reads_each_name_right() {
    let dir = TempDir::new();
    write(dir.path(), &[("Jörg.py", GOOD)]);
    let table = "file,starts,ok,findings\r\nJörg.py,ok,1,\r\n";
    // The second one replaces the first.
    for _ in 0..2 {
        assert_eq!(judged(&dir, "grades.csv", "Jörg.py").1, format!("{MARK}{table}"));
        write(dir.path(), &[("grades.csv", &format!("{MARK}file,votes,ok,findings\r\nold\r\n"))]);
    }
    assert_eq!(judged(&dir, "-", "Jörg.py").1, table, "a program reads standard output");
}
