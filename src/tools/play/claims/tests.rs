//! Tests for claims.

use super::formats::{LINE_FORMATS, ValuePosition, matches_format};
use super::*;
use crate::event::Event;
use crate::event::line::tests::SAMPLE;
use crate::tools::play::members::{Members, ParseClaim, split_words};
use crate::tools::play::{EntryTracker, LineContent, story};

const STORY: &str = "lab 3\ntimer 1\ndeliver\nappend 1 \"x: y\"\ndeliver\n";

/// Returns the story's error, or else the reason why its last failing claim does not hold.
fn failure(script: &str) -> Option<String> {
    let run = super::super::story(script);
    run.error.clone().or_else(|| run.failed_claims().pop())
}

#[test]
fn a_claim_holds_if_a_line_contains_its_words_in_order() {
    for (claim, expected) in [
        ("see 1: LEADER STATE", None),
        ("see 1: t1 LEADER STATE candidate -> leader", None),
        ("see node_1: LEADER STATE candidate -> leader: ", None),
        ("see 1,2 3: HEARTBEAT received", Some("node_1 logged no matching line; closest line: ")),
        ("see 2, 3: HEARTBEAT received node_1", None),
        ("see LEADER", None),
        ("see 2: APPEND \"x: y\" from leader node_1", None),
        ("see node_1 LEADER", None),
        ("see *: COMMIT \"x: y\"", None),
        ("see *: COMMIT “x: y”", None),
        ("see 1: REPLICATED \"x: y\"", None),
        ("see 1: REPLICATED 2@1 node_2", None),
        ("see client: append \"x: y\" ok 2@1", None),
        ("see client: redirect", Some("no matching line")),
        ("never 2 3: LEADER", None),
        ("never LEADER", Some("found a matching line: ")),
        ("never 1: COMMIT 2@2", None),
        // node_2 is still at t0 when it grants the pre-vote for t1.
        ("see 2: t0 VOTE pre-vote granted node_1 t1", None),
        ("never node_2 t3", None),
        ("see 2: t0 FOLLOWER", None),
        ("see 2: t1 VOTE pre-vote granted", Some("node_2 logged no matching line; closest line: ")),
        ("see 1: TRUNCATE \"x: y\"", Some("node_1 logged no matching line; closest line: ")),
    ] {
        match (failure(&format!("{STORY}{claim}")), expected) {
            (None, None) => {}
            (Some(error), Some(part)) if error.contains(part) => {}
            (error, _) => panic!("{claim}: {error:?}"),
        }
    }
}

#[test]
fn a_pre_vote_line_matches_only_a_vote_claim_that_says_pre_vote() {
    for (message, is_pre_vote) in [
        ("pre-vote granted to node_1 for t4", true),
        ("pre-vote denied to node_1: its log ends at 3@1, mine at 5@2", true),
        ("pre-vote received from node_1: 2 of 3", true),
        ("pre-vote refused by node_1: 1 of 3 so far", true),
        ("pre-vote asked again: no majority for 1.204 s", true),
        ("granted to node_1", false),
        ("denied to node_1: already voted for node_3", false),
        ("received from node_1: 2 of 3", false),
        ("refused by node_1: 1 of 3 so far", false),
    ] {
        let line = format!("00:00:00.000 node_2 t3  FOLLOWER  VOTE       {message}");
        let event: Event = line.parse().unwrap();
        let holds = |claim_text: &str| {
            let claim = Claim::parse(false, claim_text, Members(3), None).unwrap();
            let run = std::iter::once(OutputLine { index: 0, event: Some(&event), text: &line });
            matches!(claim.check(run, &EntryTracker::default()), Finding::Holds(_))
        };

        assert_eq!(holds("VOTE"), !is_pre_vote, "{line}");
        assert_eq!(holds("VOTE pre-vote"), is_pre_vote, "{line}");
    }
}

/// Without this check, a typo would make `never` always true.
#[test]
fn a_claim_that_can_never_match_is_an_error() {
    for (claim, expected) in [
        ("see", "expected words from a log line"),
        ("never COMIT \"x: y\"", "COMIT is not allowed in a claim; did you mean COMMIT?"),
        ("never commit \"x: y\"", "commit is not allowed in a claim; did you mean COMMIT?"),
        ("never COMMIT \"x y\"", "the string \"x y\" does not appear earlier in the story; did you mean \"x: y\"?"),
        ("never COMMIT \"zebra\"", "the string \"zebra\" does not appear earlier in the story; append it first"),
        ("never STATE LEADER", "in this order; closest format: node_1 t1 LEADER STATE leader -> leader"),
        ("never VOTE \"x: y\"", "in this order"),
        ("never PEER granted", "in this order"),
        ("never client: COMMIT", "COMMIT is not allowed in a claim"),
        ("see 4: LEADER", "expected a node, 1 to 3, got \"4\""),
        ("see 1 LEADER", "1 is not allowed in a claim; write a node before a colon"),
        ("see 1: sum=1f3c09aa", "remove it"),
        ("see 1: COMMIT \"x: y", "the string"),
        ("never LEADER t1", "in this order; closest format: node_1 t1 LEADER"),
        ("never LEADER node_1", "in this order"),
        ("never client: ok \"x: y\"", "in this order"),
        ("never client: \"x: y\" append", "in this order"),
        ("never PEER node_9 lost", "expected a node, 1 to 3, got \"node_9\""),
        ("never client: redirect node_7", "expected a node, 1 to 3"),
        ("never COMMIT x: y", "write strings in quotation marks: \"x: y\""),
        ("never 2: leader", "write LEADER in upper case for the node's own role"),
    ] {
        let error = failure(&format!("{STORY}{claim}")).unwrap_or_default();
        assert!(error.starts_with("line 6, ") && error.contains(expected), "{claim}: {error}");
    }
}

/// Users keep stories for years, so the words in `LINE_FORMATS` must remain in the nodes' log lines.
#[test]
fn every_line_format_matches_a_sample_log_line() {
    let kinds = |line: &str| -> Vec<String> {
        split_words(line).map(|word| Word::parse(word.trim_end_matches([':', ','])).token().to_string()).collect()
    };
    let lines: Vec<String> = SAMPLE.lines().map(|line| kinds(line).join(" ")).collect();
    for line_format in LINE_FORMATS {
        let expected: Vec<&str> = line_format.split(' ').filter(|word| *word != "values").collect();
        assert!(
            lines.iter().any(|line| matches_format(line, &expected, ValuePosition::AsInFormat)),
            "no line has: {line_format}"
        );
    }
}

#[test]
fn a_string_matches_only_its_own_entry() {
    let long = |end| format!("{}{end}", "long ".repeat(60));
    let setup = format!(
        "lab 3\ntimer 1\ndeliver 1->2\nnever 2: VOTE granted\nnever 2: granted\nsee 2: VOTE pre-vote granted\ndeliver\nput 1 \"pets\" \"{}\"\n\
         append 1 \" \"\ndeliver\nappend 1 \"{}\"\ndeliver\npartition 1 | 2 3\nappend 1 \"{}\"\ndeliver\n",
        long("cat"),
        long("a"),
        long("b")
    );
    let claims = format!(
        "see *: COMMIT pets\nsee *: COMMIT \"{}\"\nsee *: COMMIT \"{}\"\nnever COMMIT \"{}\"\nsee 1: APPEND \"{0}\"\n\
         never 1: REPLICATED \" \" \"pets\"\nsee client: append \"{}\" ok",
        long("cat"),
        long("a"),
        long("b"),
        long("a")
    );
    assert_eq!(failure(&(setup + &claims)), None);
    // Two leaders of one term have different entries with the same id.
    let two_leaders = "lab 3 bug=1\ntimer 1\ntimer 2\ndeliver 1->3 2->3\ndeliver 3->1 3->2\ndeliver 1->3 2->3\ndeliver 3->1 3->2\n\
               append 1 \"SET 5\"\nappend 2 \"SET 7\"\nrun 4s\nsee COMMIT \"SET 5\"\n";
    let run = super::super::story(two_leaders);
    let commits = |text: &str| run.lines.iter().any(|line| line.text.contains("COMMIT ") && line.text.contains(text));
    for text in ["SET 5", "SET 7"] {
        let word = if commits(text) { "see" } else { "never" };
        assert_eq!(failure(&format!("{two_leaders}{word} COMMIT \"{text}\"")), None);
    }
}

/// TRUNCATE shows only entry ids, and after a restart a single COMMIT covers all entries of the log.
#[test]
fn a_string_is_found_inside_a_range_of_entries() {
    let setup = "lab 3\ntimer 1\ndeliver\nappend 1 \"one\"\nappend 1 \"two\"\nappend 1 \"three\"\ndeliver\n\
                 partition 1 | 2 3\nappend 1 \"lost\"\nappend 1 \"gone\"\nappend 1 \"last\"\ntimer 2\ndeliver\n\
                 append 2 \"kept\"\nappend 2 \"also\"\ndeliver\nheal\ntimer 2\ndeliver\n\
                 crash 1 2 3\nrestart 1 2 3\ntimer 3\ndeliver\n";
    // The TRUNCATE line also mentions 5@2, the leader's entry at that index, which must not match.
    let error = failure(&format!("{setup}see 1: TRUNCATE 5@2")).unwrap_or_default();
    assert!(error.contains("node_1 logged no matching line"), "{error}");
    let run = story(&format!(
        "{setup}see 1: TRUNCATE \"gone\"\nsee *: t3 COMMIT \"two\"\nsee *: t3 COMMIT \"kept\"\nnever COMMIT \"lost\"\nnever COMMIT \"gone\""
    ));
    assert_eq!((run.error.clone(), run.failed_claims()), (None, Vec::new()));
    let evidence = |claim: &str| {
        // For a claim, `finding` refers to the log lines that decide it.
        let indexes = run.lines.iter().find_map(|line| match &line.content {
            LineContent::Claim { text, finding, .. } if text == claim => Some(finding.lines().collect::<Vec<_>>()),
            _ => None,
        });
        run.lines[indexes.unwrap()[0]].text.clone()
    };
    assert!(evidence("see 1: TRUNCATE \"gone\"").contains("5@1..7@1"), "{}", evidence("see 1: TRUNCATE \"gone\""));
    assert!(!evidence("see *: t3 COMMIT \"two\"").contains("two"), "{}", evidence("see *: t3 COMMIT \"two\""));
}

#[test]
fn a_claim_becomes_a_sentence_with_offset_indexes_and_terms() {
    for (never, text, sentence) in [
        (false, "2: t2 VOTE denied to node_3", "node_2 denied its vote to node_3 in term 7"),
        (false, "1: REPLICATED 2@1 on node_2", "node_1 learned that node_2 stores 12@6"),
        (false, "*: COMMIT \"SET 5\"", "node_1, node_2 and node_3 committed \"SET 5\""),
        (true, "t3 LEADER", "no node became leader in term 8"),
        (true, "2 3: CANDIDATE", "node_2 and node_3 never became candidate"),
        (false, "TERM t1 -> t2", "a node logged TERM t6 -> t7"),
        (true, "client: append \"x\" ok", "the client never got a confirmation for \"x\""),
        (true, "judge: one-vote", "the run never violated \"one vote per node and term (§5.2)\""),
    ] {
        // `Members` holds the cluster size.
        let claim = Claim::parse(never, text, Members(3), None).unwrap();
        // Add 10 to each index and 5 to each term, as if the story had started after entry 10@5.
        assert_eq!(claim.offset_by(EntryId::new(10, 5)).to_sentence(), sentence);
    }
}

#[test]
fn a_refused_long_string_is_not_confused_with_a_similar_one() {
    let start = "ü".repeat(300);
    for write in ["append 1", "put 1 \"key\""] {
        let script = format!(
            "lab 3\n{write} \"{start}A\"\ntimer 1\ndeliver\n{write} \"{start}B\"\ndeliver\n\
             see COMMIT \"{start}B\"\nnever COMMIT \"{start}A\""
        );
        assert_eq!(failure(&script), None);
    }
}
