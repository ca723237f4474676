//! Tests the limits on the input. Each test begins with a reader that is close to a limit.

use super::*;

const LOG_LINE: &str = "12:00:09.000 node_1 t1  FOLLOWER  HEARTBEAT  received from leader node_2 #6cygh\n";

fn error_after(mut reader: LogReader, input: &str) -> String {
    reader.read("a.log", input.as_bytes()).err().map(|error| format!("{error:?}")).unwrap_or_default()
}

#[test]
fn only_consecutive_other_lines_are_limited() {
    let near_limit = || LogReader { skipped: MAX_OTHER_LINES - 1, ..LogReader::new() };
    assert_eq!(error_after(near_limit(), &format!("ü\n{LOG_LINE}ü\n")), "");
    assert!(error_after(near_limit(), "ü\n\n").contains("the limit is 5000000"));
}

#[test]
fn memory_is_limited_for_long_lines_and_for_short_ones() {
    let head = "12:00:09.000 node_1 t1  FOLLOWER  ";
    let long = "ü".repeat(30_000);
    let lines = [
        format!("{head}COMMIT     2@1 \"{long}\" #6cygh\n"),
        format!("{head}COMMIT     2@1 put \"k\" \"{long}\" #6cygh\n"),
        format!("{head}PEER       node_2 lost: {long} #6cygh\n"),
        format!("{head}ERROR      {long} #6cygh\n"),
        format!("lab | {head}damaged {long} #6cygh\n"),
        "12:00:09.000 node_1\n".repeat(300),
    ];
    for line in lines {
        let with_free_bytes = |bytes| LogReader { memory: ReadingMemory::with_free_bytes(bytes), ..LogReader::new() };
        assert_eq!(error_after(with_free_bytes(200_000), &line), "", "{line:.60}");
        assert!(error_after(with_free_bytes(60_000), &line).contains("OutOfRoom"), "{line:.60}");
    }
}

#[test]
fn each_new_term_counts_towards_the_memory() {
    let vote = |term| format!("12:00:09.000 node_1 t{term} FOLLOWER  VOTE       granted to node_2 #6cygh\n");
    let reader = || LogReader { memory: ReadingMemory::with_free_bytes(480_000), ..LogReader::new() };

    assert_eq!(error_after(reader(), &vote(1).repeat(1000)), "");
    assert!(error_after(reader(), &String::from_iter((1..=1000).map(vote))).contains("OutOfRoom"));
}

/// The 1000 entries fit while they are read, but their tables do not.
#[test]
fn memory_for_the_check_is_limited() {
    let commit = |index| format!("12:00:09.000 node_1 t1  FOLLOWER  COMMIT     {index}@1 no-op\n");
    let text: String = (1..=1000).map(commit).collect();

    for (free_bytes, expected) in [(500_000, Err(OutOfRoom)), (1_000_000, Ok(()))] {
        let mut reader = LogReader { memory: ReadingMemory::with_free_bytes(free_bytes), ..LogReader::new() };
        reader.read("a.log", text.as_bytes()).unwrap();
        assert_eq!(reader.finish().ensure_room_to_check(0), expected);
    }
}

#[test]
fn size_of_input_is_limited() {
    let near_limit = || LogReader { byte_count: 4 * 1024 * 1024 * 1024 - 2, ..LogReader::new() };
    assert_eq!(error_after(near_limit(), "ü"), "");
    assert!(error_after(near_limit(), "ü\n").contains("the limit is 4 GiB"));
}
