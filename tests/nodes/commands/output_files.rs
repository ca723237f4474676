//! Tests the flags that name an output file, such as `--csv` of the autograder (`client exam`). A command may replace
//! an existing file only if the file is empty or contains earlier output of that command.

use std::fs;

use crate::common::TempDir;
use crate::common::client_harness::{assert_failure, assert_success_with_path, run_client, unused_address};

const LOG_LINE: &str = "12:00:01.000 node_1 t1  LEADER    HEARTBEAT  sent to node_2\n";
/// The first lines of the HTML files written by two earlier releases (commits cbf6e5b and 4624594). The client must
/// recognise these files as its own output.
const OLD_HTML_PREFIXES: [&str; 2] = [
    "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
     <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
     <title>raft-lab: node_1, 12:00:01.000 to 12:00:01.000</title>\n",
    "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n<meta http-equiv=\"Content-Security-Policy\" \
     content=\"default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; img-src data:\">\n\
     <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
     <meta name=\"color-scheme\" content=\"light dark\">\n<title>raft-lab</title>\n",
];

/// A user can pass an unrelated file by accident. For example, the shell expands `--csv node_*.py` so that the first
/// Python file becomes the value of `--csv`.
#[test]
#[cfg_attr(not(feature = "exam"), ignore = "needs the feature exam")]
fn output_flags_do_not_overwrite_unrelated_files() {
    let dir = TempDir::new();
    let (scenario_dir, keep_dir) = (dir.path().join("split-vote"), dir.path().display().to_string());
    fs::create_dir(&scenario_dir).unwrap();
    // `--keep DIR` writes to `DIR/split-vote/node_2.log`. Use that path for the other flags too.
    let file = scenario_dir.join("node_2.log").display().to_string();
    let address = unused_address();
    for contents in [
        "def is_leader():\n",
        "\n",
        "node_1  | 12:00:01.000 node_1 t1  LEADER    HEARTBEAT  sent to node_2\n",
        // A user's own HTML file, and CSV files that were saved by a spreadsheet program.
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<title>My raft-lab</title>\n",
        "\u{feff}file;starts;ok;findings\r\nnode_A.py;ok;1;asked her\r\n",
        "file,starts,ok,findings\nnode_A.py,ok,1,asked her\n",
        "file,starts,ok,findings,points\r\nnode_A.py,ok,1,,7\r\n",
    ] {
        fs::write(&file, contents).unwrap();
        for (flag, arguments) in [
            ("--html", &["columns", "--html", &file, "run_2.log"][..]),
            #[cfg(unix)] // the exam does not run on Windows
            ("--csv", &["exam", "--csv", &file, "node_B.py"]),
            ("--history", &["bench", "--history", &file]),
            ("--keep", &["scenario", "split-vote", "--keep", &keep_dir]),
        ] {
            assert_failure(&run_client(&[&address], arguments), 2, &[flag, "node_2.log exists and is not "]);
            assert_eq!(fs::read_to_string(&file).unwrap(), contents, "{flag}");
        }
    }
}

#[test]
fn html_flag_rejects_directory() {
    let dir = TempDir::new();
    let path = dir.path().display().to_string();
    assert_failure(&run_client(&[], &["columns", "--html", &path, "run_2.log"]), 2, &["--html: ", " is a folder"]);
}

#[test]
#[cfg(unix)]
fn output_goes_to_a_pipe_a_device_or_the_target_of_a_link() {
    let dir = TempDir::new();
    let path = |name: &str| dir.path().join(name).display().to_string();
    fs::write(path("run.log"), LOG_LINE).unwrap();
    let write_page = |name: &str| {
        let output = run_client(&[], &["columns", &path("run.log"), "--html", name]);
        assert!(output.status.success(), "{output:?}");
    };

    write_page("/dev/null");

    assert!(std::process::Command::new("mkfifo").arg(path("Röhre 1")).status().unwrap().success());
    let pipe = path("Röhre 1");
    let reader = std::thread::spawn(move || fs::read_to_string(pipe).unwrap());
    write_page(&path("Röhre 1"));
    assert!(reader.join().unwrap().contains("12:00:01.000 node_1"));

    // The first run creates the target, and the second replaces it.
    std::os::unix::fs::symlink(path("target.html"), path("link.html")).unwrap();
    for _ in 0..2 {
        write_page(&path("link.html"));
        assert!(dir.path().join("link.html").is_symlink());
        assert!(fs::read_to_string(path("target.html")).unwrap().contains("12:00:01.000 node_1"));
    }
}

#[test]
fn failed_command_leaves_no_new_file() {
    let dir = TempDir::new();
    let [log, page] = ["nothing", "Zoë 1.html"].map(|name| dir.path().join(name).display().to_string());
    fs::write(&log, "no line\n").unwrap();

    assert_failure(&run_client(&[], &["columns", &log, "--html", &page]), 1, &["no log lines"]);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[test]
fn old_html_file_is_replaced_only_on_success() {
    let dir = TempDir::new();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let (log, not_a_log, html_path) = (path("run.log"), path("nothing"), path("run.html"));
    fs::write(&log, LOG_LINE).unwrap();
    fs::write(&not_a_log, "no line\n").unwrap();
    for old_contents in OLD_HTML_PREFIXES.into_iter().chain([""]) {
        fs::write(&html_path, old_contents).unwrap();
        assert_failure(&run_client(&[], &["columns", &not_a_log, "--html", &html_path]), 1, &["no log lines"]);
        assert_eq!(fs::read_to_string(&html_path).unwrap(), old_contents, "the old file must be unchanged");
        // The first run replaces the old file, and the second run replaces the output of the first.
        for _ in 0..2 {
            let expected = format!("{html_path}: 1 row, 12:00:01.000 to 12:00:01.000\n");
            assert_success_with_path(&run_client(&[], &["columns", &log, "--html", &html_path]), &expected);
            let new_contents = fs::read_to_string(&html_path).unwrap();
            assert!(
                new_contents.contains("12:00:01.000 node_1") && new_contents.matches("<title>").count() == 1,
                "{new_contents}"
            );
        }
    }
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 3, "no temporary file may remain");
}

#[test]
#[cfg(all(feature = "exam", unix))] // the exam does not run on Windows
fn old_csv_file_is_kept_if_exam_cannot_run() {
    let dir = TempDir::new();
    let [log, csv_path, save_dir] =
        ["run.log", "grades.csv", "pages"].map(|name| dir.path().join(name).display().to_string());
    fs::write(&log, LOG_LINE).unwrap();
    // This CSV header was written by an earlier release (commit 4624594).
    let old_contents = "file,starts,typical-run,split-vote,dead-leader,dead-follower,votes,majority,honest-answers,one-follower,\
               mid-round,survives,output,old-term,alone,ok,findings\r\n";
    fs::write(&csv_path, old_contents).unwrap();
    let mut exam =
        crate::common::client_harness::client_command(&[], &["exam", "--csv", &csv_path, "--save", &save_dir, &log]);
    // Set PATH to a directory without python3, so that the exam fails.
    assert_failure(&exam.env("PATH", dir.path()).output().unwrap(), 2, &["exam needs python3"]);
    assert_eq!(fs::read_to_string(&csv_path).unwrap(), old_contents);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2, "no temporary file may remain");
}
