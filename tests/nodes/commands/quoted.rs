//! Tests that strings survive an export with `client log` or `client get`, followed by an import with `client append
//! --quoted -`.

use std::fs::{self, File};

use raft_lab::session::change::Change;
use raft_lab::text::random::Random;
use raft_lab::text::{is_hidden, unquote};
use raft_lab::types::{MAX_TEXT_BYTES, WriteKind};

use crate::common::client_harness::{assert_failure, client_command, run_client, unused_address, utf8};
use crate::common::{TestCluster, quick_or_long, sample};

/// Returns random strings, many of which need escapes. In a long run, the last string consists of `max_bytes` control
/// characters, so its quoted form is as long as possible.
fn random_strings(max_bytes: usize) -> Vec<String> {
    let mut rng = Random::from_seed(sample::test_seed());
    let invisible_chars: Vec<char> = ('\0'..='\u{ffff}').filter(|c| is_hidden(*c)).collect();
    let syntax_pieces = ["\"", "\\", "\n", "\r", "\t", " ", "n", "u{200b}", "2@1 ", "\u{feff}"];
    let mut random_piece = || match rng.below(3) {
        0 => invisible_chars[rng.below(invisible_chars.len() as u64) as usize].to_string(),
        1 => syntax_pieces[rng.below(syntax_pieces.len() as u64) as usize].to_string(),
        _ => char::from_u32(rng.below(0x11_0000) as u32).unwrap_or('x').to_string(),
    };
    (0..quick_or_long(60, 200))
        .map(|number| (0..number % 12).map(|_| random_piece()).collect())
        .chain(["\u{1f}".repeat(quick_or_long(1000, max_bytes))])
        .collect()
}

/// Writes `strings` directly to a node, and exports them by running the client with `read_arguments`. Then imports the
/// export three times with `append_arguments`: unchanged, in Notepad's encoding, and in PowerShell's encoding. Asserts
/// that each import appends exactly `strings`.
fn assert_round_trip(
    strings: &[String],
    make_change: fn(&str) -> Change,
    read_arguments: &[&str],
    append_arguments: &[&str],
) {
    let cluster = TestCluster::start(1);
    cluster.wait_for_leader();
    let mut requests = String::new();
    for string in strings {
        make_change(string).request(None).encode(&mut requests);
        requests.push('\n');
    }
    assert!(cluster.request(1, &requests).unwrap().iter().all(|reply| reply.starts_with("ok ")));

    let read_all = || utf8(&run_client(&[&cluster.peer_list()], read_arguments).stdout).to_owned();
    let (exported, path) = (read_all(), cluster.data_dir(1).with_file_name("strings.txt"));
    let notepad_text = format!("\u{feff}{}", exported.replace('\n', "\r\n"));
    let powershell_bytes: Vec<u8> = notepad_text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [exported.as_bytes(), notepad_text.trim_end().as_bytes(), &powershell_bytes] {
        fs::write(&path, bytes).unwrap();
        let output = client_command(&[&cluster.peer_list()], append_arguments)
            .stdin(File::open(&path).unwrap())
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", utf8(&output.stderr));
    }
    let final_output = read_all();
    assert_eq!(final_output.lines().count(), 4 * strings.len());
    for (line, expected) in final_output.lines().zip(strings.iter().cycle()) {
        assert_eq!(unquote(&line[line.find('"').unwrap()..]).unwrap(), *expected);
    }
}

#[test]
fn log_preserves_random_strings_in_round_trip() {
    let make_change = |text: &str| Change::Append(text.into());
    assert_round_trip(&random_strings(MAX_TEXT_BYTES), make_change, &["log"], &["append", "--quoted", "-"]);
}

#[test]
fn list_preserves_random_strings_in_round_trip() {
    let make_change = |text: &str| Change::write(WriteKind::Append, "a", [text]);
    assert_round_trip(
        // The one-byte key counts towards the size limit.
        &random_strings(MAX_TEXT_BYTES - 1),
        make_change,
        &["get", "a"],
        &["append", "--key", "a", "--quoted", "-"],
    );
}

#[test]
fn quoted_flag_requires_stdin() {
    assert_failure(
        &run_client(&[&unused_address()], &["append", "--quoted", "strings.txt"]),
        2,
        &["--quoted works only with -"],
    );
}
