//! Scores the solutions that students have sent as links, and formats the results as a table.
//!
//! A solution is a story, encoded in the link's fragment. The score is the number of moves that the story takes to
//! reach the level's goals.

use raft_lab::play::{self, Score};

use super::list::Submission;
use super::scan::decode_story;
use crate::exam::csv;
use crate::stories::level::find_level;
use crate::terminal::width::display_width;

/// The maximum width of the name column. A row with a longer name is not aligned.
const MAX_NAME_WIDTH: usize = 30;

struct ResultRow {
    name: String,
    level: &'static str,
    score: Option<Score>,
    /// The text for the result column: the score, or the reason why there is none.
    result: String,
}

/// Scores the submissions, and formats the results as an aligned table or as CSV.
pub fn format_table(submissions: Vec<Submission>, as_csv: bool) -> String {
    let rows: Vec<ResultRow> = submissions.into_iter().map(check_submission).collect();
    if as_csv { format_csv(rows) } else { format_aligned(rows) }
}

fn check_submission(Submission { name, fragment }: Submission) -> ResultRow {
    let error_row = |result: String| ResultRow { name: name.clone(), level: "-", score: None, result };
    let Some(fragment) = fragment else { return error_row("no link".to_string()) };
    let Some(story) = decode_story(&fragment) else { return error_row("the link is damaged".to_string()) };
    let level = match find_level(&story) {
        Ok(level) => level,
        Err(reason) => return error_row(reason),
    };

    let replay = play::story(&story);
    let score = replay.score.map(|score| Score { min_moves: level.min_moves(), ..score });
    let result = describe_result(score, replay.error);
    ResultRow { name, level: level.name, score, result }
}

/// Returns the text for the result column. An `error` in the story is shown only if the goals have not been reached.
fn describe_result(score: Option<Score>, error: Option<String>) -> String {
    // `moves_to_reach` is the number of moves, or `None` if the story has not reached all goals.
    match (score, error) {
        (Some(score), _) if score.moves_to_reach.is_some() => score.to_string(),
        (_, Some(error)) => format!("not reached: {error}"),
        (Some(score), None) => score.to_string(),
        (None, None) => "not reached".to_string(),
    }
}

fn format_csv(rows: Vec<ResultRow>) -> String {
    let number_cell = |number: Option<u64>| number.map_or(String::new(), |number| number.to_string());

    let mut table = csv::format_row(&["name", "level", "moves", "fewest", "result"]);
    for ResultRow { name, level, score, result } in rows {
        let moves = number_cell(score.and_then(|score| score.moves_to_reach));
        let min_moves = number_cell(score.and_then(|score| score.min_moves));
        table.push_str(&csv::format_row(&[name, level.to_string(), moves, min_moves, result]));
    }
    csv::with_bom_unless_ascii(table)
}

fn format_aligned(rows: Vec<ResultRow>) -> String {
    let widest_name = rows.iter().map(|row| display_width(&row.name)).max().unwrap_or_default();
    let name_width = widest_name.min(MAX_NAME_WIDTH);

    let mut table = String::new();
    for ResultRow { name, level, result, .. } in rows {
        let padding = " ".repeat(name_width.saturating_sub(display_width(&name)));
        table.push_str(&format!("{name}{padding}  {level:<12} {result}\n"));
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exam::links::list::parse_list;
    use crate::exam::links::test_links::{BEST_MOVES, link_variants, outlook_redirect, solution_link, wrap};
    use crate::exam::links::timing::{assert_linear_time, cpu_time};

    fn find_submissions(text: &str) -> Vec<Submission> {
        parse_list(text).unwrap().submissions
    }

    /// Returns the name and the result for each submission in `text`.
    fn names_and_results(text: &str) -> Vec<(String, String)> {
        find_submissions(text).into_iter().map(check_submission).map(|row| (row.name, row.result)).collect()
    }

    /// Returns `NAME: RESULT` for each submission in `text`.
    fn result_lines(text: &str) -> Vec<String> {
        names_and_results(text).iter().map(|(name, result)| format!("{name}: {result}")).collect()
    }

    #[test]
    fn finds_links_in_all_formats() {
        let link = solution_link(BEST_MOVES);
        let (base_url, fragment) = link.split_once('#').unwrap();

        for text in [
            // Plain text, CSV and emails.
            format!("s1 {link}"),
            format!("s1,{link}"),
            format!("\"s1\";\"{link}\"\r\n"),
            format!("{link}\ts1"),
            format!("s1\n{link}."),
            format!("> s1: <{link}>"),
            format!("s1 <s1@uni.example>: {link}"),
            // HTML and spreadsheets.
            format!("<tr><td>s1</td><td><a href=\"{link}\">{link}</a></td></tr>"),
            format!("s1 <a href=\"{link}\">{}…</a>", &link[..50]),
            format!("s1;=HYPERLINK(\"{link}\")"),
            // An invisible character in the link.
            format!("s1 {}\u{200b}{}", &link[..70], &link[70..]),
            // An escape in the story.
            format!("s1 {}", link.replace("..timer.2", "=2E.timer.2")),
            // Other addresses of the page.
            format!("s1 file:///home/me/play.html#{fragment}"),
            format!("s1 https://archive.example/2026/{link}"),
            // Rewritten by mail filters.
            format!(
                "s1 https://a.example/?url={}%23{fragment}&data=05%7C02",
                base_url.replace(':', "%3A").replace('/', "%2F")
            ),
            format!("s1 https://a.example/v2/___{link}___.YzJ1OnVuaQ"),
            format!("s1 https://a.example/?from=https%3A%2F%2Fb.example&url={}", link.replace('#', "%23")),
            // Wrapped by mail programs.
            wrap(&format!("s1 {link}"), str::len, 76, ""),
            wrap(&format!("s1 {link}"), str::len, 100, "="),
            wrap(&format!("s1 {link}"), str::len, 70, "="),
        ] {
            let expected = "reached with 3 moves, the fewest".to_string();
            assert_eq!(names_and_results(&text), [("s1".to_string(), expected)], "{text}");
        }
    }

    #[test]
    fn handles_non_ascii_names_in_wrapped_lines() {
        // A mail program may count bytes, characters or columns.
        let measures: [fn(&str) -> usize; 3] = [str::len, |text| text.chars().count(), display_width];

        for name in ["Jürgen", "René", "Zoë Müller-Lüdenscheidt", "李小龙", "Александра Петрова"]
        {
            for link in link_variants(&solution_link(BEST_MOVES)) {
                for measure in measures {
                    for width in [72, 78] {
                        let text = wrap(&format!("{name} {link}"), measure, width, "");
                        assert_eq!(
                            result_lines(&text),
                            [format!("{name}: reached with 3 moves, the fewest")],
                            "{text}"
                        );
                    }
                }
            }
        }
    }

    #[test]
    fn wrapped_redirect_is_not_joined_to_the_next_student() {
        // Varying the lengths moves the line break through every position of the redirect.
        for length in 0..80 {
            let link = solution_link(&format!("# {}\ntimer 1", "x".repeat(length)));
            let name = "s".repeat(1 + length / 4);

            let wrapped = wrap(&format!("{name} {}", outlook_redirect(&link)), str::len, 76, "");
            let expected = [&name, "Zoë"].map(|name| format!("{name}: not reached; 1 move so far"));
            assert_eq!(result_lines(&format!("{wrapped}\nZoë {link}")), expected, "{wrapped}");
        }
    }

    #[test]
    fn skips_header_but_keeps_rows_without_link() {
        let link = solution_link("timer 1");
        // Each case holds the header lines, and a template for a student's row.
        for (header, template) in [
            ("Name,Link", "NAME,LINK"),
            ("Lab 3, group A\nName,Link", "NAME,LINK"),
            ("sep=;\nAbgaben;;\nMatrikelnummer;Lösung;Kommentar", "NAME;LINK;"),
            ("\"Name, first name\",\"Link\"", "\"NAME\",\"LINK\""),
            ("Lab 3\nURL\tStudent", "LINK\tNAME"),
            ("| Name | Link |\n|---|---|", "| NAME | LINK |"),
            ("Name, Link", "NAME, LINK"),
            ("Exported,2026-10-05\nTimestamp,Your link,Comment", "NAME,LINK,"),
            ("", "NAME,LINK"),
        ] {
            let row = |name, link| template.replace("NAME", name).replace("LINK", link);
            let rows = result_lines(&format!("{header}\n{}\n{}\n{}", row("s1", ""), row("s2", &link), row("s3", "")));
            assert_eq!(rows, ["s1: no link", "s2: not reached; 1 move so far", "s3: no link"], "{header}");
        }
    }

    #[test]
    fn does_not_mistake_student_rows_for_header() {
        let link = solution_link("timer 1");
        for text in ["Müller, Anna\nMeier, Carl\nSchmidt, Bob ", "s1,\ns2,no link yet\ns3,"] {
            assert_eq!(names_and_results(&format!("{text}{link}")).len(), 3, "{text}");
        }
    }

    #[test]
    fn redirect_links_are_attributed_to_the_right_students() {
        let unsolved_links = link_variants(&solution_link("timer 1"));
        let solved_links = link_variants(&solution_link(BEST_MOVES));
        for (unsolved, solved) in unsolved_links.iter().zip(solved_links) {
            let rows = result_lines(&format!("s1 {unsolved}\ns2 {solved}\ns3"));
            let expected = ["s1: not reached; 1 move so far", "s2: reached with 3 moves, the fewest", "s3: no link"];
            assert_eq!(rows, expected, "{solved}");
        }
    }

    #[test]
    fn reports_one_result_row_per_student() {
        let other_unsolved = solution_link("timer 1\ndeliver\ntimer 2\ntimer 3");
        let unsolved = solution_link("timer 1");
        let truncated = &unsolved[..unsolved.len() - 3];
        // `_C3` encodes the first byte of a two-byte character, so the link of s6 cannot be decoded.
        let text = format!(
            "s1 {other_unsolved}\ns2\ns3 {unsolved}\ns4 {truncated}\n\
             s5 http://127.0.0.1:8080/#figure8\ns6 {unsolved}_C3"
        );

        let actual = names_and_results(&text);
        let names: Vec<&str> = actual.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names, ["s1", "s2", "s3", "s4", "s5", "s6"]);

        let expected_starts = [
            "not reached; ",
            "no link",
            "not reached; 1 move so far",
            "not reached: line 4, \"time\": ",
            "not a level: this is the story \"Figure 8\"",
            "the link is damaged",
        ];
        for ((_, result), expected) in actual.iter().zip(expected_starts) {
            assert!(result.starts_with(expected), "{result}");
        }

        let table = format_table(find_submissions(&text), true);
        assert!(table.starts_with("name,level,moves,fewest,result\r\ns1,nobody-wins,,3,"), "{table}");
    }

    #[test]
    fn very_long_names_are_abbreviated_but_stay_distinct() {
        let long = "Zoë 李".repeat(2000);
        let longest_kept = "ü".repeat(256);
        let text = format!("{long}1 #story.a #story.b\n{long}2\n#story.a #story.b\n{longest_kept} #story.a");

        let names: Vec<String> = names_and_results(&text).into_iter().map(|(name, _)| name).collect();
        // There is one name per link: two for each long name, and then one for `longest_kept`.
        assert!(names[0].starts_with("Zoë 李Zoë") && names[0] == names[1] && names[1] != names[2]);
        assert_eq!(names[4], longest_kept);

        for as_csv in [false, true] {
            assert!(format_table(find_submissions(&text), as_csv).len() < long.len());
        }
    }

    #[test]
    fn time_is_linear_in_the_size_of_the_list() {
        let wide_header = |size: usize| format!("id,link{}\n{}", ",".repeat(15_000 * size), "a\n".repeat(1500 * size));
        let chained_links = |size: usize| format!("http://{}_\n", "a".repeat(62)).repeat(30 * size);

        for list_of_size in [wide_header, chained_links] {
            assert_linear_time(|size| {
                let list = list_of_size(size);
                let started = cpu_time();
                find_submissions(&list);
                cpu_time() - started
            });
        }
    }

    #[test]
    fn numeric_name_is_not_joined_to_link_above_it() {
        let link = solution_link("timer 1");
        let text = format!("1042\n{link}\n1043\n{link}");
        assert_eq!(
            names_and_results(&text).iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>(),
            ["1042", "1043"]
        );
    }

    /// In each list, `LINK` stands for a link. Each expected row is a name, followed by `?` if it has no link.
    fn assert_names(cases: &[(&str, &[&str])]) {
        for link in &link_variants(&solution_link(BEST_MOVES)) {
            for (list, expected) in cases {
                let submissions = find_submissions(&list.replace("LINK", link)).into_iter();
                let rows: Vec<String> =
                    submissions.map(|row| if row.fragment.is_some() { row.name } else { row.name + "?" }).collect();
                assert_eq!(rows, *expected, "{list:?} with {link}");
            }
        }
    }

    #[test]
    fn only_a_bare_link_belongs_to_the_name_above() {
        assert_names(&[
            ("Zoë\nLINK", &["Zoë"]),
            ("Zoë,\n---\n\t- <LINK>", &["Zoë"]),
            ("<tr><td>Zoë</td>\n<td style=\"a;b\">LINK</td></tr>", &["Zoë"]),
            ("name,link\nZoë,\n,LINK", &["Zoë?", ""]),
            (";Zoë\nLINK;", &["Zoë?", ""]),
            (",Zoë\nLINK,Ann", &["Zoë?", "Ann"]),
            ("Zoë\t\r\n\tLINK", &["Zoë?", ""]),
            ("\tZoë\nLINK\t", &["Zoë?", ""]),
            ("| Zoë | |\n| | LINK |", &["Zoë?", ""]),
            ("<tr><td>Zoë</td><td></td></tr>\n<tr><td></td>\n<td>LINK</td></tr>", &["Zoë?", ""]),
            ("Zoë\n<jo@uni.example> LINK", &["Zoë?", "jo@uni.example"]),
            ("Zoë\n<jo@uni.example>\nLINK", &["Zoë?", "jo@uni.example"]),
        ]);
    }

    #[test]
    fn consecutive_links_belong_to_the_name_above() {
        assert_names(&[
            ("Zoë\r\nLINK\r\nLINK\r\nLINK\r\n\r\nBob\r\nLINK", &["Zoë", "Zoë", "Zoë", "Bob"]),
            ("Zoë\r\rLINK\rLINK", &["Zoë", "Zoë"]),
            ("> Zoë\n> LINK\n>\n> LINK\n> LINK", &["Zoë", "", ""]),
            ("Ann\tLINK\nZoë\nLINK\n\nLINK", &["Ann", "Zoë", ""]),
            ("Zoë\nLINK\n---\nLINK", &["Zoë", ""]),
            ("Ann\nLINK\nZoë LINK\nLINK", &["Ann", "Zoë", ""]),
            ("Zoë\nLINK\n,LINK", &["Zoë", ""]),
        ]);
    }

    /// Moodle's export removes the `<br>` between two links.
    #[test]
    fn links_without_separator_count_as_two() {
        let solved = solution_link(&format!("# http://ü.example, https\n{BEST_MOVES}"));
        for address in ["http://127.0.0.1:8080/", "https://uni.example/play.html", "file:///home/zoë/play.html"] {
            let unsolved = solution_link("timer 2").replace("http://127.0.0.1:8080/", address);
            let rows = result_lines(&format!("Zoë,{solved}{unsolved}"));
            assert_eq!(rows, ["Zoë: reached with 3 moves, the fewest", "Zoë: not reached; 1 move so far"], "{address}");
        }
    }

    #[test]
    fn quoted_cell_may_contain_line_breaks() {
        assert_names(&[
            ("\"Zoë\",\"LINK\r\n\r\nThanks\"\r\n\"Bob\",\"LINK\"", &["Zoë", "Bob"]),
            ("Zoë;\"\nLINK\nsee \"\"this\"\"\n\";\"late,\nsorry\"\nBob;LINK;", &["Zoë", "Bob"]),
            ("Zoë\t\"LINK\nThanks\"\t\n\tLINK\t", &["Zoë", ""]),
            ("\"Zoë\nŽák\",LINK", &["Zoë Žák"]),
            ("Timestamp,\"Your\nremark\",Link,Name\n2027/01/04 10:03,,\"LINK\nThanks\",Zoë", &["Zoë"]),
        ]);
    }

    #[test]
    fn text_in_the_cell_of_a_link_is_no_name_if_the_table_has_a_name_column() {
        assert_names(&[
            ("Name,Link\nZoë,\"Hi,\nhere it is, LINK\nThanks\"\n,\"LINK\nThanks\"", &["Zoë", ""]),
            ("Link,Name\n\"LINK\nThanks\",Zoë", &["Zoë"]),
            ("Name,Link\nZoë LINK,\nBob LINK", &["Zoë", "Bob"]),
        ]);
    }

    #[test]
    fn stray_quote_does_not_join_students() {
        for list in [
            "Zoë,\"LINK\nBob,LINK\nAnn,LINK",
            "Zoë,\"LINK\nBob,LINK,\"\"\nAnn,\"LINK\"",
            "Zoë,LINK,\"late\nBob,LINK,\nAnn,LINK,screen of 13\"",
            "Zoë\tLINK\t\"\nBob\tLINK\t\"\nAnn\tLINK\t\"",
            "Zoë,\"LINK\nBob,LINK\nAnn,\"\nLINK\"",
            "Zoë \"LINK\nBob LINK\nAnn LINK\"",
            "\"Zoë LINK\nBob LINK\nAnn LINK\"",
        ] {
            assert_names(&[(list, &["Zoë", "Bob", "Ann"])]);
        }
    }

    #[test]
    fn finds_name_in_a_column_after_the_link() {
        assert_names(&[
            ("Timestamp,Link,Comment,Your name\n2027/01/01 10:00,LINK,\"late, sorry\",\"Žák, Jo\"", &["Žák, Jo"]),
            ("2027/01/01 10:00:00 AM GMT+1,LINK,Zoë", &["Zoë"]),
            ("ID;Link;First name;Last name\ns1;LINK;Jo;Žák", &["s1,Jo,Žák"]),
            ("Note\tLink\tName\n\tLINK\tZoë\nlate\tLINK\tAnn", &["Zoë", "late,Ann"]),
            ("Name,Link,Level name,Email\nZoë,LINK,twins,zoe@uni.example", &["Zoë"]),
            ("2027/01/01 10:00,1041,LINK,late", &["2027/01/01 10:00,1041"]),
        ]);
    }

    #[test]
    fn keeps_what_tells_students_apart() {
        assert_names(&[
            ("李 <a@uni.example> LINK\n李 <b@uni.example>\nLINK", &["李 <a@uni.example>", "李 <b@uni.example>"]),
            ("<o'brien@uni.example> LINK", &["o'brien@uni.example"]),
            ("Jo,LINK,o'b@uni.example\nJo,LINK,'d'b@uni.example'", &["Jo <o'b@uni.example>", "Jo <d'b@uni.example>"]),
            ("李,LINK,a@uni.example\n李,LINK,", &["李 <a@uni.example>", "李"]),
            ("Name,Link,Student ID\n李,LINK,1\n李,LINK,2", &["李 <1>", "李 <2>"]),
            ("李 <a@uni.example> LINK\n李 <A@uni.example> LINK", &["李", "李"]),
            ("Zoë (s1): (LINK)\n(s2) Ann LINK\n(Jo) LINK", &["Zoë (s1)", "(s2) Ann", "Jo"]),
        ]);
    }
}
