//! Tests how `client play --check` reads the files that spreadsheets save, and which files it rejects.

use std::fs;
use std::process::Output;

use super::run_to_completion;
use crate::common::client_harness::{assert_failure, utf8};
use crate::common::{TempDir, binary_path, clean_command};

fn check_list(content: &[u8]) -> Output {
    let dir = TempDir::new();
    let file = dir.path().join("group ä.csv");
    fs::write(&file, content).unwrap();
    run_to_completion(clean_command(binary_path("client")).args(["play", "--csv", "--check"]).arg(file))
}

#[test]
fn line_that_is_not_utf8_is_read_as_windows_1252_with_a_warning() {
    let utf8_line = "\u{feff}Müller\r\n".as_bytes();
    let output = check_list(&[utf8_line, b"\x8aimon \x8e\xe1k\r\n"].concat());
    // Excel needs the byte order mark.
    let expected = "\u{feff}name,level,moves,fewest,result\r\nMüller,-,,,no link\r\nŠimon Žák,-,,,no link\r\n";
    assert_eq!(utf8(&output.stdout), expected);
    assert!(output.status.success() && utf8(&output.stderr).contains("ä.csv is not UTF-8"), "{output:?}");

    assert_eq!(utf8(&check_list(utf8_line).stderr), "");
}

#[test]
fn workbook_is_rejected() {
    for workbook in [b"PK\x03\x04\x14\0\0\0", b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"] {
        let output = check_list(workbook);
        assert_failure(&output, 2, &["save as CSV"]);
        assert_eq!(utf8(&output.stdout), "");
    }
}

#[test]
fn each_link_without_a_name_gets_a_warning() {
    let output = check_list("#story.a\r\nZoë\r\n#story.b\r\n\r\n#story.c\r\n".as_bytes());
    let expected = "warning: a link on line 1 has no name\nwarning: a link on line 5 has no name\n";
    assert_eq!((output.status.code(), utf8(&output.stderr)), (Some(0), expected));
}

#[test]
fn list_with_unreadable_links_gets_no_table() {
    let list = "Ada http://a/#story.lab.3\r\n\
                Zo=C3=AB http://a/#story.lab.3..timer.1=\r\n\
                ..timer.2=\r\n\
                ..timer.3\r\n\
                Žák https://urldefense.com/v3/__http://a/*story.lab.3__;Iw!!ABC$\r\n";
    let output = check_list(list.as_bytes());
    assert_eq!((output.status.code(), utf8(&output.stdout)), (Some(2), ""));

    let messages: Vec<&str> = utf8(&output.stderr).lines().collect();
    let [raw_email, proofpoint, summary] = messages[..] else { panic!("{messages:?}") };
    assert!(raw_email.contains("ä.csv, line 2: this looks like the raw source of an email"), "{raw_email}");
    assert!(proofpoint.contains("ä.csv, line 5: the mail filter Proofpoint"), "{proofpoint}");
    assert!(summary.contains("nothing was graded"), "{summary}");
}

#[test]
#[ignore = "long"]
fn list_with_too_many_lines_or_links_is_rejected() {
    assert_failure(&check_list("a\n".repeat(100_001).as_bytes()), 2, &["the limit is 100000 lines"]);

    let links: String = (100_000..=200_000).map(|number| format!("#story.{number} ")).collect();
    assert_failure(&check_list(links.as_bytes()), 2, &["the limit is 100000 links"]);
}
