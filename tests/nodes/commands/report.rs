//! Tests `client report`, and the checklist of `client verify` that locates the same examples.

use std::fs;
use std::process::Output;

use super::cluster::client_command;
use crate::common::browser::{Browser, file_url};
use crate::common::client_harness::{assert_failure, utf8};
#[cfg(unix)]
use crate::common::terminal::Terminal;
use crate::common::{TempDir, TestCluster, wait_until};

/// The four examples by hand, after a trial in which node_3 is stopped and started.
const BY_HAND: &str = include_str!("../logs/four-runs.log");
/// The output of `client demo`, and of `client scenario --live four-runs`.
const LIVE: &str = include_str!("../logs/four-runs-live.log");
const HEADINGS: [&str; 4] = ["Typical run", "Split vote", "Dead leader", "Dead follower"];

fn run_client(dir: &TempDir, arguments: &[&str]) -> Output {
    client_command(arguments).current_dir(dir.path()).output().unwrap()
}

/// Returns a directory whose `runs/` has a run for each text.
fn with_runs(texts: &[&str]) -> TempDir {
    let dir = TempDir::new();
    for (number, text) in (1..).zip(texts) {
        let run_dir = dir.path().join(format!("runs/{number}"));
        fs::create_dir_all(&run_dir).unwrap();
        fs::write(run_dir.join("settings"), "3 nodes, pre-vote off\n").unwrap();
        fs::write(run_dir.join("node_1.1.log"), text).unwrap();
    }
    dir
}

/// Returns the lines of [`BY_HAND`] before the first that contains `part`.
fn by_hand_until(part: &str) -> &'static str {
    let offset = BY_HAND.find(part).unwrap();
    &BY_HAND[..=BY_HAND[..offset].rfind('\n').unwrap()]
}

/// Asserts that the output is a page and nothing else. Returns the HTML below each heading.
#[track_caller]
fn sections(page: &str) -> [&str; 4] {
    assert!(page.starts_with("<!DOCTYPE html>") && page.trim_end().ends_with("</html>") && page.is_ascii(), "{page}");

    let parts = Vec::from_iter(page.split("<h2>").skip(1).map(|part| part.split_once("</h2>").unwrap()));
    assert_eq!(Vec::from_iter(parts.iter().map(|(heading, _)| *heading)), HEADINGS);
    [0, 1, 2, 3].map(|index| parts[index].1)
}

/// Returns the summary, with single spaces.
#[track_caller]
fn summary(dir: &TempDir, arguments: &[&str]) -> Vec<String> {
    let output = run_client(dir, &[&["report"], arguments].concat());
    assert!(output.status.success(), "{output:?}");
    sections(utf8(&output.stdout));
    utf8(&output.stderr).lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")).collect()
}

#[test]
fn report_on_a_running_cluster_has_the_experiments() {
    let dir = TempDir::new();
    let runs_dir = dir.path().join("runs");
    let mut cluster = TestCluster::start_with_fixed_leader(3, &[("RUNS_DIR", runs_dir.to_str().unwrap())]);
    let wait_for_section = |index: usize, is_done: &dyn Fn(&str) -> bool| {
        let read_section = || sections(utf8(&run_client(&dir, &["report"]).stdout))[index].to_string();
        wait_until(HEADINGS[index], read_section, |section| is_done(section))
    };

    cluster.append("<b>Zoë</b>  & co");
    let commit = "COMMIT 2@1 <bdi>\"&lt;b>Zo&#235;&lt;/b>  &amp; co\"</bdi>";
    wait_for_section(0, &|section| section.matches(commit).count() == 3);

    let follower = cluster.other_nodes(cluster.wait_for_leader())[0];
    cluster.kill(follower);
    cluster.append("without it");
    let section = wait_for_section(3, &|section| section.contains("\"without it\"</bdi> from client"));
    assert!(section.contains(&format!("The follower node_{follower} stopped")), "{section}");
    assert!(section.contains("This example is incomplete: the node has not returned"), "{section}");

    cluster.start_node(follower);
    let section = wait_for_section(3, &|section| section.contains(", and caught up."));
    assert!(section.contains(" START ") && !section.contains("incomplete"), "{section}");
}

#[test]
fn page_has_the_four_examples_with_their_sentences() {
    for (text, sentences) in [
        (
            BY_HAND,
            [
                "node_1 won the election of term 1, and then replicated and committed the log through entry 6.",
                "With forced timeouts, node_2 and node_3 became candidates in term 2,",
                "The leader node_3 stopped in term 3, and node_1 won term 4; node_3 restarted as a follower of node_1",
                "The follower node_2 stopped in term 4, and node_1 remained the leader and appended",
            ],
        ),
        (
            LIVE,
            [
                "node_3 won the election of term 1, and then replicated and committed the log through entry 6.",
                "With forced timeouts, node_2 and node_3 became candidates in term 4,",
                "The leader node_1 stopped in term 6, and node_2 won term 7; node_1 restarted as a follower of node_2",
                "The follower node_2 stopped in term 8, and node_1 remained the leader and appended",
            ],
        ),
    ] {
        let output = run_client(&with_runs(&[text]), &["report"]);
        let page = utf8(&output.stdout);
        for (section, sentence) in sections(page).into_iter().zip(sentences) {
            assert!(section.starts_with(&format!("\n<p>{sentence}")), "{section}");
            assert!(
                section.contains("From run 1. Its verdict is PASS: ") && !section.contains("incomplete"),
                "{section}"
            );
        }
        assert!(["<script", "src=", "href=", "url(", "@import"].iter().all(|part| !page.contains(part)), "{page}");
        assert_eq!(page.contains("imitates a stop"), text == LIVE);
    }
}

#[test]
fn example_is_the_most_complete_and_then_the_newest_of_all_runs() {
    let before_the_return = by_hand_until("22:59:54.191 node_3 t3  FOLLOWER  START");
    let without_strings = by_hand_until("\"SET 5\"");
    let dir = with_runs(&[BY_HAND, before_the_return, without_strings]);

    let expected = [
        "found typical run: run 2, PASS",
        "found split vote: run 2, PASS",
        "found dead leader: run 1, PASS",
        "found dead follower: run 1, PASS",
    ];
    assert_eq!(summary(&dir, &[]), expected);

    let expected = [
        "partly dead leader: run 2, PASS; the node has not returned as a follower",
        "found dead follower: run 2, PASS; nothing was appended while the node was down",
    ];
    assert_eq!(summary(&dir, &["--run", "2"])[2..], expected);
    assert_eq!(summary(&dir, &["runs/2"])[2..], expected);
    assert!(sections(utf8(&run_client(&dir, &["report", "runs/2"]).stdout))[3].contains("Note: nothing was appended"));
    assert!(summary(&dir, &["--run", "3"]).iter().all(|line| line.starts_with("missing ")));
}

#[test]
fn one_string_on_the_second_evening_does_not_replace_the_demo() {
    let dir = with_runs(&[BY_HAND, by_hand_until("\"ADD 1\"")]);
    assert_eq!(summary(&dir, &[])[0], "found typical run: run 1, PASS");
}

#[test]
fn run_that_does_not_pass_is_used_only_for_what_no_other_has() {
    let edited = BY_HAND.replacen("\"world\"", "\"wörld\"", 1);
    let dir = with_runs(&[by_hand_until("timer off"), &edited]);

    let expected = [
        "found typical run: run 1, PASS",
        "found split vote: run 2, INCOMPLETE",
        "found dead leader: run 2, INCOMPLETE",
        "found dead follower: run 1, PASS; nothing was appended while the node was down",
    ];
    assert_eq!(summary(&dir, &[]), expected);

    let output = run_client(&dir, &["report"]);
    assert!(sections(utf8(&output.stdout))[1].contains("From run 2. Its verdict is INCOMPLETE: "), "{output:?}");
}

#[test]
fn saved_output_of_several_clusters_is_searched_from_its_end() {
    let dir = TempDir::new();
    fs::write(dir.path().join("Zoë <1>.log"), [BY_HAND, &LIVE[..LIVE.find("22:58:50.").unwrap()]].concat()).unwrap();

    let lines = summary(&dir, &["Zoë <1>.log"]);
    assert_eq!(lines[0], "found typical run: Zoë <1>.log (run 2 of 2), PASS");
    assert_eq!(lines[1], "found split vote: Zoë <1>.log (run 1 of 2), PASS");
    assert!(utf8(&run_client(&dir, &["report", "Zoë <1>.log"]).stdout).contains("From Zo&#235; &lt;1>.log (run 2 "));
}

#[test]
fn missing_example_names_its_commands() {
    let dir = with_runs(&[by_hand_until("\"SET 5\"")]);

    let local = run_client(&dir, &["report"]);
    let in_image = client_command(&["report"]).current_dir(dir.path()).env("RAFT_LAB_IMAGE", "1").output().unwrap();
    for (output, commands) in [
        (local, ["client demo", "client split-vote", "stop 3", "start 3"]),
        (
            in_image,
            [
                "docker exec lab client demo",
                "docker exec lab client split-vote",
                "docker container stop node_3",
                "docker container start node_3",
            ],
        ),
    ] {
        assert!(output.status.success(), "{output:?}");
        for (section, command) in sections(utf8(&output.stdout)).into_iter().zip(commands) {
            assert!(section.contains(&format!("<code>{command}</code>")) && !section.contains("<table"), "{section}");
        }
    }
}

#[test]
fn run_that_cannot_be_read_is_named_and_skipped() {
    let dir = with_runs(&[BY_HAND, "%PDF-1.4"]);

    let lines = summary(&dir, &[]);
    assert!(lines[0].starts_with("warning: run 2 was skipped: node_1.1.log is a PDF"), "{lines:?}");
    assert_eq!(lines[1], "found typical run: run 1, PASS");
    assert!(utf8(&run_client(&dir, &["report"]).stdout).contains("<p>Warning: run 2 was skipped: "));
}

#[test]
fn bad_input_gets_an_error_and_no_page() {
    let dir = with_runs(&[BY_HAND]);
    fs::write(dir.path().join("empty.log"), "").unwrap();

    for (arguments, error) in [
        (&["report", "--run", "2"][..], "there is no run 2"),
        (&["report", "--run", "1", "empty.log"], "--run cannot be used with a file"),
        (&["report", "empty.log"], "empty.log contains no log lines"),
        (&["report", "none.log"], "cannot read none.log"),
        (&["report", "report.html"], "To save it, put > before the file's name"),
    ] {
        let output = run_client(&dir, arguments);
        assert_failure(&output, 2, &[error]);
        assert_eq!(utf8(&output.stdout), "");
    }
    assert_failure(&run_client(&TempDir::new(), &["report"]), 2, &["there is no run in runs"]);
}

#[test]
fn checklist_has_one_row_per_example_with_its_times_for_columns() {
    let dir = with_runs(&[BY_HAND]);
    let output = run_client(&dir, &["verify"]);
    let report = utf8(&output.stdout);
    assert!(report.lines().count() <= 48 && !report.contains(".log:"), "{report}");

    let parts = [["START", "\"SHOW\""], ["denied", "-> leader"], ["\"world\"", "START"], ["\"while away\"", "START"]];
    for (heading, parts) in HEADINGS.into_iter().zip(parts) {
        let start = format!("seen      {}: ", heading.to_lowercase());
        let options = report.lines().find_map(|line| line.strip_prefix(&start)).expect(report);

        let arguments = Vec::from_iter(["columns", "--width=600"].into_iter().chain(options.split(' ')));
        let table = run_client(&dir, &arguments);
        assert!(parts.iter().all(|part| utf8(&table.stdout).contains(part)), "{heading}: {table:?}");
        assert!(!utf8(&table.stdout).contains("hello Raft <b>é</b> שלום 1\" from client"), "{heading}: {table:?}");
    }

    let output = run_client(&with_runs(&[by_hand_until("22:59:54.191 node_3")]), &["verify"]);
    assert!(utf8(&output.stdout).contains("\npartly    dead leader: --from 22:59:26.623 --to "), "{output:?}");
}

/// `docker exec -t` gives standard output and standard error one terminal, and the user redirects all of it.
#[test]
#[cfg(unix)]
#[ignore = "needs python3"]
fn page_on_a_terminal_has_no_messages_in_it() {
    let dir = with_runs(&[BY_HAND, BY_HAND]);
    let runs_dir = dir.path().join("runs");

    for arguments in [&["report"][..], &["columns", "--html", "-"]] {
        let page = run_client(&dir, arguments);
        assert_ne!(utf8(&page.stderr), "");

        let mut terminal = Terminal::start_with_paths("true", &[("RUNS_DIR", &runs_dir)], arguments);
        terminal.wait_for_exit();
        wait_until("the page", || terminal.raw_output().replace("\r\n", "\n"), |output| output == utf8(&page.stdout));
    }
}

#[test]
#[cfg(unix)]
#[ignore = "needs python3"]
fn progress_is_shown_if_only_standard_error_is_a_terminal() {
    let dir = with_runs(&[BY_HAND]);
    let paths = [("RUNS_DIR", &*dir.path().join("runs")), ("PAGE", &dir.path().join("report.html"))];

    let mut terminal = Terminal::start_with_paths(r#"exec > "$PAGE""#, &paths, &["report"]);
    terminal.wait_for_row(0, &["dead follower"]);
    terminal.wait_for_exit();

    assert!(terminal.raw_output().contains("reading run 1"), "{}", terminal.raw_output());
    assert!(terminal.rows()[0].starts_with("found    typical run"), "{:?}", terminal.rows());
    sections(&fs::read_to_string(paths[1].1).unwrap());
}

#[test]
#[ignore = "needs chromedriver"]
fn browser_shows_strings_as_text_within_the_width_of_a4() {
    let string = format!("<b>é</b>  &amp; שלום {}", "W".repeat(200));
    let dir = with_runs(&[&BY_HAND.replace("while away", &string)]);
    let path = dir.path().join("Zoë's report.html");
    fs::write(&path, run_client(&dir, &["report"]).stdout).unwrap();

    let browser = Browser::start();
    browser.open(&file_url(&path));
    browser.wait_until(&format!("document.body.innerText.includes('\"{string}\"')"));
    // The paper is 210 mm wide, and has two margins of 12 mm.
    browser.wait_until("document.body.scrollWidth <= 186 / 25.4 * 96");
}
