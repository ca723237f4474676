//! Extracts students' solution links from emails, chats and spreadsheets, and scores each solution.
//!
//! A solution is a *story*: a script of commands for a simulated Raft cluster. The story is encoded in the link's
//! fragment, the part after `#`. A *level* is a puzzle whose goals the story must reach. A *move* is a command that
//! counts towards the score, and fewer moves are better.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

use raft_lab::play::{self, Score};
use raft_lab::text::checksum::crc32;
use raft_lab::text::{cut, shorten};

use super::mail;
use crate::exam::csv;
use crate::stories::PAGE_STORIES;
use crate::stories::level::{LEVELS, find_level};
use crate::stories::link::{self, INVISIBLE_CHARS, STORY_PREFIX};
use crate::terminal::output::print_stderr;
use crate::terminal::width::display_width;

/// Characters that may surround a link. They are part of neither the link nor the student's name.
const DELIMITERS: [char; 16] = [' ', '\t', ',', ';', ':', '"', '\'', '<', '>', '(', ')', '[', ']', '|', '=', '\u{a0}'];
/// The maximum width of the name column. A row with a longer name is not aligned.
const MAX_NAME_WIDTH: usize = 30;
/// The maximum number of characters shown of a name. A name is repeated for each of its links, so without a limit the
/// output could grow with the square of the input.
const MAX_NAME_CHARS: usize = 256;

/// A student's name and solution link.
struct Submission {
    /// The text next to the link, or on the line above it.
    name: String,
    /// The part of the link after `#`, or `None` if the student has no link.
    fragment: Option<String>,
}

struct CheckedLink {
    name: String,
    level: &'static str,
    score: Option<Score>,
    /// The text for the result column: the score, or the reason why there is none.
    result: String,
}

/// Scores all links in `text`, and formats the results as an aligned table or as CSV.
pub fn format_table(text: &str, as_csv: bool) -> String {
    let rows: Vec<CheckedLink> = find_submissions(text).into_iter().map(check_submission).collect();
    if as_csv {
        let number_cell = |number: Option<u64>| number.map_or(String::new(), |number| number.to_string());
        let header = csv::format_row(&["name", "level", "moves", "fewest", "result"]);
        let data_rows = rows.into_iter().map(|CheckedLink { name, level, score, result }| {
            let (moves, fewest) = score.map_or((None, None), |score| (score.reached, score.fewest));
            csv::format_row(&[name, level.to_string(), number_cell(moves), number_cell(fewest), result])
        });
        return header + &data_rows.collect::<String>();
    }
    let width = rows.iter().map(|row| display_width(&row.name)).max().unwrap_or_default().min(MAX_NAME_WIDTH);
    let format_line = |CheckedLink { name, level, result, .. }: &CheckedLink| {
        format!("{name}{}  {level:<12} {result}\n", " ".repeat(width.saturating_sub(display_width(name))))
    };
    rows.iter().map(format_line).collect()
}

fn check_submission(Submission { name, fragment }: Submission) -> CheckedLink {
    let error_row = |result: String| CheckedLink { name: name.clone(), level: "-", score: None, result };
    let Some(fragment) = fragment else { return error_row("no link".to_string()) };
    let Some(story) = decode_story(&fragment) else { return error_row("the link is damaged".to_string()) };
    let (level, fewest) = match find_level(&story) {
        Ok(level) => (level.name, level.min_moves()),
        Err(reason) => return error_row(reason),
    };
    let run = play::story(&story);
    let score = run.score.map(|score| Score { fewest, ..score });
    let result = match (score, run.wrong) {
        (Some(Score { reached: None, .. }) | None, Some(error)) => format!("not reached: {error}"),
        (Some(score), _) => score.to_string(),
        (None, None) => "not reached".to_string(),
    };
    CheckedLink { name, level, score, result }
}

/// Finds all links in the text, each with the student's name. The name is on the same line as the link, or else on the
/// line above. A name without a link also becomes a submission.
fn find_submissions(text: &str) -> Vec<Submission> {
    // `pending_name` holds the name from a line without a link, in case the link follows on the next line.
    let (mut submissions, mut pending_name) = (Vec::new(), None::<String>);
    let (lines, is_quoted_printable) = (join_wrapped_links(text), mail::has_soft_breaks(text));
    let header_index = find_header(&lines);
    if let Some(index) = header_index {
        print_stderr(format_args!("client: skipping the header {}, and any lines above it\n", shorten(&lines[index])));
    }
    for line in &lines[header_index.map_or(0, |index| index + 1)..] {
        let (mut fragments, mut sorted_fragments) = (Vec::new(), BTreeSet::new());
        let (mut rest, mut surrounding_text) = (&**line, Vec::new());
        while let Some((before, fragment, after)) = next_link(rest) {
            surrounding_text.push(before);
            if sorted_fragments.insert(fragment.clone()) {
                fragments.push(fragment);
            }
            rest = after;
        }
        surrounding_text.push(rest);
        // An email or a chat may repeat a link in truncated form, so drop each link that is a prefix of another. In
        // sorted order, a longer link directly follows its prefix.
        let next_in_order = |link: &str| sorted_fragments.range::<str, _>((Excluded(link), Unbounded)).next();
        fragments.retain(|link| next_in_order(link).is_none_or(|next| !next.starts_with(&**link)));
        let name = surrounding_text
            .into_iter()
            .map(|text| extract_name(&mail::decode_name(text, is_quoted_printable)))
            .find(|name| !name.is_empty())
            .map(abbreviate_name);
        if fragments.is_empty() {
            let earlier_name = name.and_then(|name| pending_name.replace(name));
            submissions.extend(earlier_name.map(|name| Submission { name, fragment: None }));
            continue;
        }
        let earlier_name = pending_name.take();
        // If this line has its own name, the student on the line above has submitted no link.
        if let (Some(_), Some(earlier_name)) = (&name, &earlier_name) {
            submissions.push(Submission { name: earlier_name.clone(), fragment: None });
        }
        let name = name.or(earlier_name).unwrap_or_default();
        submissions
            .extend(fragments.into_iter().map(|fragment| Submission { name: name.clone(), fragment: Some(fragment) }));
    }
    submissions.extend(pending_name.map(|name| Submission { name, fragment: None }));
    submissions
}

/// Returns the index of the table's header line. The header must come before all links, have several cells, and contain
/// a common column heading. The test is strict so that a student's row is never skipped as a header.
fn find_header(lines: &[String]) -> Option<usize> {
    const HEADINGS: [&str; 8] = ["link", "url", "solution", "submission", "id", "email", "timestamp", "matrikelnummer"];
    lines.iter().take_while(|line| next_link(line).is_none()).position(|line| {
        let cells = line.split([',', ';', '\t', '|']).map(|cell| extract_name(cell).to_lowercase());
        let cells: Vec<String> = cells.filter(|cell| !cell.is_empty()).collect();
        cells.len() > 1 && cells.iter().any(|cell| cell.ends_with("name") || HEADINGS.contains(&&**cell))
    })
}

/// Splits the text into lines, and rejoins story links that a mail program has wrapped.
fn join_wrapped_links(text: &str) -> Vec<String> {
    let lines = mail::restore_lines(text);
    let (mut joined, mut index) = (Vec::new(), 0);
    while let Some(first) = lines.get(index) {
        let parts = &lines[index..lines.len().min(index + mail::MAX_WRAPPED_LINES)];
        let is_continuation = |next: &usize| {
            parts[next - 1].len() >= *mail::WRAP_WIDTHS.start() && parts[*next].chars().all(is_link_char)
        };
        let max_continuations = match trailing_story_fragment(first) {
            Some(_) => (1..parts.len()).take_while(is_continuation).last().unwrap_or(0),
            None => 0,
        };
        // Choose how many lines to join: all possible continuations, or one fewer. The first choice that gives a valid
        // story wins. If the following line has a link but no name, the last possible continuation is probably the name
        // for that link, so try one fewer first.
        let mut continuation_counts = [max_continuations, max_continuations.saturating_sub(1)];
        if parts
            .get(max_continuations + 1)
            .and_then(|next| next_link(next))
            .is_some_and(|(text_before, ..)| extract_name(text_before).is_empty())
        {
            continuation_counts.reverse();
        }
        let continuation_count =
            continuation_counts.into_iter().find(|last| ends_with_valid_story(&parts[..=*last].concat())).unwrap_or(0);
        joined.push(parts[..=continuation_count].concat());
        index += 1 + continuation_count;
    }
    joined
}

/// Returns the fragment of the line's first link, if it encodes a story and ends the line.
fn trailing_story_fragment(line: &str) -> Option<String> {
    let (_, fragment, after) = next_link(line)?;
    (after.is_empty() && fragment.starts_with(STORY_PREFIX)).then_some(fragment)
}

fn decode_story(fragment: &str) -> Option<String> {
    link::decode_fragment(fragment, &[PAGE_STORIES, LEVELS])
}

/// Returns true if this character can occur in an encoded story. Links from earlier versions used more characters.
fn is_link_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._-".contains(c)
}

/// Returns true if the line ends with a link to a story that parses without errors.
fn ends_with_valid_story(line: &str) -> bool {
    let story = trailing_story_fragment(line).and_then(|fragment| decode_story(&fragment));
    story.is_some_and(|story| play::Story::read(&story).wrong.is_none())
}

/// Finds the next link. Returns the text before the link, its fragment, and the text after it.
fn next_link(text: &str) -> Option<(&str, String, &str)> {
    // Find the `#` that starts the fragment. Mail filters rewrite links as redirects, so also accept `*` and the
    // escaped forms of `#`. A match counts if an encoded story follows. Inside a URL, `#` and `%23` always count.
    let mut in_url = false;
    let fragment_start = text.match_indices([' ', ':', '#', '%', '=', '*']).find_map(|(offset, c)| {
        let rest = &text[offset..];
        in_url = c != " " && (in_url || rest.starts_with("://") || rest.starts_with("%3A%2F%2F"));
        let separator = ["#", "%23", "%2523", "=23", "*"].into_iter().find(|separator| rest.starts_with(separator))?;
        let is_link = rest[separator.len()..].starts_with(STORY_PREFIX) || in_url && ["#", "%23"].contains(&separator);
        is_link.then_some(offset + separator.len())
    })?;
    // Read the fragment. Escapes are normalised from quoted-printable (`=3B`) to percent-encoding (`%3B`).
    let (mut fragment, mut rest) = (String::new(), &text[fragment_start..]);
    while let Some(c) = rest.chars().next() {
        let hex = rest.get(1..3).filter(|hex| "%=".contains(c) && hex.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let is_legacy_char = !fragment.starts_with(STORY_PREFIX) && "+;~':!*()".contains(c);
        match hex {
            // Some mail filters append `__` to a link. An encoded story never contains it, so the fragment ends here.
            None if rest.starts_with("__") => break,
            Some(hex) => fragment.push_str(&format!("%{hex}")),
            None if INVISIBLE_CHARS.contains(&c) => {}
            None if is_link_char(c) || is_legacy_char => fragment.push(c),
            None => break,
        }
        rest = &rest[hex.map_or(c.len_utf8(), |hex| 1 + hex.len())..];
    }
    let before = &text[..fragment_start];
    if !before.ends_with('#') || rest.starts_with(['_', '/']) {
        // A mail filter has rewritten the link. Skip the parameters that it has appended, so they are not read as a
        // name.
        rest = rest.trim_start_matches(|c: char| !c.is_whitespace() && !"\"<>)]".contains(c));
    }
    let link_start = ["http", "file:"].into_iter().filter_map(|scheme| before.find(scheme)).min();
    let link_start = link_start.unwrap_or_else(|| before.len() - before.rsplit(DELIMITERS).next().map_or(0, str::len));
    Some((&text[..link_start], fragment, rest))
}

/// Extracts the student's name from the text next to a link, removing email, table and HTML syntax.
fn extract_name(text: &str) -> String {
    let text_after_tag = |(index, part): (usize, &str)| match index {
        0 => part.to_string(),
        _ => part.split_once('>').map_or(String::new(), |(_, after)| after.to_string()),
    };
    let name = text.split('<').enumerate().map(text_after_tag).collect::<Vec<_>>().join(" ");
    let name = name.replace("HYPERLINK", "").replace(|c: char| c.is_control() || "\"[]".contains(c), " ");
    name.trim_matches(|c| DELIMITERS.contains(&c) || "+-@_&".contains(c)).to_string()
}

/// Replaces the end of an overlong name by a checksum, so that names with the same beginning still differ.
fn abbreviate_name(name: String) -> String {
    let shown = cut(&name, MAX_NAME_CHARS);
    if shown == name { name } else { format!("{shown} {:08x}", crc32(0, name.as_bytes())) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stories::level::LEVELS;

    /// Returns the full URL of a solution to the first level. `moves` holds the solution's commands, one per line.
    fn solution_link(moves: &str) -> String {
        let level = LEVELS[0].text;
        format!("http://127.0.0.1:8080/#{}", link::encode_fragment(&format!("{level}{moves}")))
    }

    /// Returns the name and the result for each submission in `text`.
    fn names_and_results(text: &str) -> Vec<(String, String)> {
        find_submissions(text).into_iter().map(check_submission).map(|row| (row.name, row.result)).collect()
    }

    #[test]
    fn finds_links_in_all_formats() {
        let link = solution_link("timer 1\ntimer 2\ntimer 3");
        let (base_url, fragment) = link.split_once('#').unwrap();
        let wrap = |width: usize, line_suffix: &str| {
            let line = format!("s1 {link}");
            let parts: Vec<&str> = line.as_bytes().chunks(width).map(|part| str::from_utf8(part).unwrap()).collect();
            parts.join(&format!("{line_suffix}\r\n"))
        };
        for text in [
            format!("s1 {link}"),
            format!("s1,{link}"),
            format!("\"s1\";\"{link}\"\r\n"),
            format!("{link}\ts1"),
            format!("s1\n{link}."),
            format!("> s1: <{link}>"),
            format!("s1 <s1@uni.example>: {link}"),
            format!("<tr><td>s1</td><td><a href=\"{link}\">{link}</a></td></tr>"),
            format!("s1 <a href=\"{link}\">{}…</a>", &link[..50]),
            format!("s1;=HYPERLINK(\"{link}\")"),
            format!("s1 {}\u{200b}{}", &link[..70], &link[70..]),
            format!("s1 file:///home/me/play.html#{fragment}"),
            format!("s1 https://archive.example/2026/{link}"),
            format!(
                "s1 https://a.example/?url={}%23{fragment}&data=05%7C02",
                base_url.replace(':', "%3A").replace('/', "%2F")
            ),
            format!("s1 https://a.example/v3/__{base_url}*{fragment}__;Iw!!ABC$"),
            format!("s1 https://a.example/v2/___{link}___.YzJ1OnVuaQ"),
            format!("s1 https://a.example/?from=https%3A%2F%2Fb.example&url={}", link.replace('#', "%23")),
            wrap(76, ""),
            wrap(100, "="),
            wrap(70, "="),
        ] {
            let expected = "reached with 3 moves, the fewest".to_string();
            assert_eq!(names_and_results(&text), [("s1".to_string(), expected)], "{text}");
        }
    }

    #[test]
    fn handles_non_ascii_names_in_encoded_or_wrapped_lines() {
        let link = solution_link("timer 1\ntimer 2\ntimer 3");
        // Concatenates `parts`, breaking lines at `width`. `measure` returns the width of a part. `line_suffix` is
        // added before each line break.
        let wrap = |parts: Vec<String>, measure: fn(&str) -> usize, width: usize, line_suffix: &str| {
            let (mut text, mut column) = (String::new(), 0);
            for part in parts {
                if column + measure(&part) > width {
                    (text, column) = (format!("{text}{line_suffix}\r\n"), 0);
                }
                (text, column) = (text + &part, column + measure(&part));
            }
            text
        };
        // Encodes a byte as quoted-printable.
        let encode_byte =
            |byte: u8| if byte.is_ascii() && byte != b'=' { char::from(byte).into() } else { format!("={byte:02X}") };
        let width_measures: [fn(&str) -> usize; 3] = [str::len, |text| text.chars().count(), display_width];
        for name in ["Jürgen", "René", "Zoë Müller-Lüdenscheidt", "李小龙", "Александра Петрова"]
        {
            for link in mail::tests::redirect_variants(&link).into_iter().chain([link.clone()]) {
                let line = format!("{name} {link}");
                let mut texts = vec![
                    line.bytes().map(encode_byte).collect(),
                    wrap(line.bytes().map(encode_byte).collect(), str::len, 75, "="),
                ];
                if let Ok(latin1) = line.chars().map(u8::try_from).collect::<Result<Vec<u8>, _>>() {
                    texts.push(wrap(latin1.into_iter().map(encode_byte).collect(), str::len, 75, "="));
                }
                for (measure, width) in width_measures.into_iter().flat_map(|measure| [(measure, 72), (measure, 78)]) {
                    let wrapped =
                        |line_suffix| wrap(line.chars().map(String::from).collect(), measure, width, line_suffix);
                    texts.extend([wrapped(""), wrapped("=")]);
                }
                for text in texts {
                    let expected = "reached with 3 moves, the fewest".to_string();
                    assert_eq!(names_and_results(&text), [(name.to_string(), expected)], "{text}");
                }
            }
        }
    }

    #[test]
    fn keeps_names_that_resemble_quoted_printable() {
        let link = solution_link("timer 1\ntimer 2\ntimer 3");
        assert_eq!(names_and_results(&format!("s1 group=C1 id=41 {link}"))[0].0, "s1 group=C1 id=41");
        assert_eq!(mail::decode_name("s2 id=41", true), "s2 id=41");
    }

    #[test]
    fn skips_header_but_keeps_rows_without_link() {
        let link = solution_link("timer 1");
        // Each case holds the header lines, and a template for a student's row.
        for (header, row) in [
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
            let row = |name, link| row.replace("NAME", name).replace("LINK", link);
            let rows =
                names_and_results(&format!("{header}\n{}\n{}\n{}", row("s1", ""), row("s2", &link), row("s3", "")));
            let rows: Vec<String> = rows.iter().map(|(name, result)| format!("{name}: {result}")).collect();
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
        let (unsolved, solved) = (solution_link("timer 1"), solution_link("timer 1\ntimer 2\ntimer 3"));
        for (unsolved, solved) in
            mail::tests::redirect_variants(&unsolved).iter().zip(mail::tests::redirect_variants(&solved))
        {
            let rows = names_and_results(&format!("s1 {unsolved}\ns2 {solved}\ns3"));
            let rows: Vec<String> = rows.iter().map(|(name, result)| format!("{name}: {result}")).collect();
            let expected = ["s1: not reached; 1 move so far", "s2: reached with 3 moves, the fewest", "s3: no link"];
            assert_eq!(rows, expected, "{solved}");
        }
    }

    #[test]
    fn reports_one_result_row_per_student() {
        let (other_unsolved, unsolved) =
            (solution_link("timer 1\ndeliver\ntimer 2\ntimer 3"), solution_link("timer 1"));
        let text = format!(
            "s1 {other_unsolved}\ns2\ns3 {unsolved}\ns4 {}\ns5 http://127.0.0.1:8080/#figure8\ns6 {unsolved}_C3",
            &unsolved[..unsolved.len() - 3]
        );
        let actual = names_and_results(&text);
        let names: Vec<&str> = actual.iter().map(|(name, _)| &**name).collect();
        assert_eq!(names, ["s1", "s2", "s3", "s4", "s5", "s6"]);
        for ((_, result), expected) in actual.iter().zip([
            "not reached; ",
            "no link",
            "not reached; 1 move so far",
            "not reached: line 4, \"time\": ",
            "not a level: this is the story \"Figure 8\"",
            "the link is damaged",
        ]) {
            assert!(result.starts_with(expected), "{result}");
        }
        let table = format_table(&text, true);
        assert!(table.starts_with("name,level,moves,fewest,result\r\ns1,nobody-wins,,3,"), "{table}");
    }

    #[test]
    fn very_long_names_are_abbreviated_but_stay_distinct() {
        let (long, longest_kept) = ("Zoë 李".repeat(2000), "ü".repeat(256));
        let text = format!("{long}1 #story.a #story.b\n{long}2\n#story.a #story.b\n{longest_kept} #story.a");
        let names: Vec<String> = names_and_results(&text).into_iter().map(|(name, _)| name).collect();
        assert!(names[0].starts_with("Zoë 李Zoë") && names[0] == names[1] && names[1] != names[2]);
        assert_eq!(names[4], longest_kept);
        for as_csv in [false, true] {
            assert!(format_table(&text, as_csv).len() < long.len());
        }
    }

    #[test]
    fn numeric_name_is_not_joined_to_link_above_it() {
        let link = solution_link("timer 1");
        let text = format!("1042\n{link}\n1043\n{link}");
        assert_eq!(names_and_results(&text).iter().map(|(name, _)| &**name).collect::<Vec<_>>(), ["1042", "1043"]);
    }
}
