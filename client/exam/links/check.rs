//! Extracts solution links from emails, chats and spreadsheets, and scores each solution.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

use raft_lab::play::{self, Score};
use raft_lab::text::shorten;

use super::mail;
use crate::exam::csv;
use crate::stories::PAGE_STORIES;
use crate::stories::level::{LEVELS, find};
use crate::stories::link::{self, INVISIBLE_CHARS, STORY_PREFIX};
use crate::terminal::output::report;
use crate::terminal::width::columns_of;

/// The characters around a link, which belong neither to the link nor to the name of the student.
const DELIMITERS: [char; 16] = [' ', '\t', ',', ';', ':', '"', '\'', '<', '>', '(', ')', '[', ']', '|', '=', '\u{a0}'];
/// The widest column of names. After a longer name the rest of the line is not aligned.
const MAX_NAME_WIDTH: usize = 30;

/// A link that a student has sent.
struct Submission {
    /// The text beside the link, or in the line above it.
    name: String,
    /// `None`: this line has no link.
    url: Option<String>,
}

struct CheckedLink {
    name: String,
    level: &'static str,
    score: Option<Score>,
    result: String,
}

/// The table: as text, or for a spreadsheet.
pub fn format_table(text: &str, for_spreadsheet: bool) -> String {
    let rows: Vec<CheckedLink> = find_submissions(text).into_iter().map(check_submission).collect();
    if for_spreadsheet {
        let number = |number: Option<u64>| number.map_or(String::new(), |number| number.to_string());
        let header = csv::format_row(&["name", "level", "moves", "fewest", "result"]);
        let cells = rows.into_iter().map(|CheckedLink { name, level, score, result: words }| {
            let (moves, fewest) = score.map_or((None, None), |score| (score.reached, score.fewest));
            csv::format_row(&[name, level.to_string(), number(moves), number(fewest), words])
        });
        return header + &cells.collect::<String>();
    }
    let width = rows.iter().map(|row| columns_of(&row.name)).max().unwrap_or_default().min(MAX_NAME_WIDTH);
    let line = |CheckedLink { name, level, result: words, .. }: &CheckedLink| {
        format!("{name}{}  {level:<12} {words}\n", " ".repeat(width.saturating_sub(columns_of(name))))
    };
    rows.iter().map(line).collect()
}

fn check_submission(Submission { name, url }: Submission) -> CheckedLink {
    let error_row = |result: String| CheckedLink { name: name.clone(), level: "-", score: None, result };
    let Some(url) = url else { return error_row("no link".to_string()) };
    let Some(story) = decode_story(&url) else { return error_row("the link is damaged".to_string()) };
    let (level, fewest) = match find(&story) {
        Ok(found) => found,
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

/// Finds all links in the text, and the names beside them.
fn find_submissions(text: &str) -> Vec<Submission> {
    let (mut submissions, mut pending_name) = (Vec::new(), None::<String>);
    let (lines, is_mail) = (join_wrapped_links(text), mail::has_soft_breaks(text));
    let header = find_header(&lines);
    if let Some(at) = header {
        report(format_args!("client: skipping the header {}, and any lines above it\n", shorten(&lines[at])));
    }
    for line in &lines[header.map_or(0, |at| at + 1)..] {
        let (mut addresses, mut seen) = (Vec::new(), BTreeSet::new());
        let (mut rest, mut surrounding) = (&**line, Vec::new());
        while let Some((before, url, after)) = next_link(rest) {
            surrounding.push(before);
            if seen.insert(url.clone()) {
                addresses.push(url);
            }
            rest = after;
        }
        surrounding.push(rest);
        // A mail or a chat may have the same link twice, once shortened.
        let successor = |link: &str| seen.range::<str, _>((Excluded(link), Unbounded)).next();
        addresses.retain(|link| successor(link).is_none_or(|successor| !successor.starts_with(&**link)));
        let name = surrounding
            .into_iter()
            .map(|text| extract_name(&mail::decode_name(text, is_mail)))
            .find(|name| !name.is_empty());
        if addresses.is_empty() {
            let before = name.and_then(|name| pending_name.replace(name));
            submissions.extend(before.map(|name| Submission { name, url: None }));
            continue;
        }
        let before = pending_name.take();
        if let (Some(_), Some(before)) = (&name, &before) {
            submissions.push(Submission { name: before.clone(), url: None });
        }
        let name = name.or(before).unwrap_or_default();
        submissions.extend(addresses.into_iter().map(|url| Submission { name: name.clone(), url: Some(url) }));
    }
    submissions.extend(pending_name.map(|name| Submission { name, url: None }));
    submissions
}

/// The header of a table: a line above all links with several cells, one of which is a usual heading. Any other line
/// may be a student's, and must get its row.
fn find_header(lines: &[String]) -> Option<usize> {
    const HEADINGS: [&str; 8] = ["link", "url", "solution", "submission", "id", "email", "timestamp", "matrikelnummer"];
    lines.iter().take_while(|line| next_link(line).is_none()).position(|line| {
        let cells = line.split([',', ';', '\t', '|']).map(|cell| extract_name(cell).to_lowercase());
        let cells: Vec<String> = cells.filter(|cell| !cell.is_empty()).collect();
        cells.len() > 1 && cells.iter().any(|cell| cell.ends_with("name") || HEADINGS.contains(&&**cell))
    })
}

/// The lines of the text. If a mail program has broken a link to a story, its pieces are joined.
fn join_wrapped_links(text: &str) -> Vec<String> {
    let lines = mail::lines(text);
    let (mut joined, mut at) = (Vec::new(), 0);
    while let Some(first) = lines.get(at) {
        let parts = &lines[at..lines.len().min(at + mail::MAX_WRAPPED_LINES)];
        let is_continuation = |next: &usize| {
            parts[next - 1].len() >= *mail::WRAP_WIDTHS.start() && parts[*next].chars().all(is_link_char)
        };
        let max_continuations = match story_at_end(first) {
            Some(_) => (1..parts.len()).take_while(is_continuation).last().unwrap_or(0),
            None => 0,
        };
        // The last piece may instead be the name of the next student. Then a link without a name follows.
        let mut ends = [max_continuations, max_continuations.saturating_sub(1)];
        if parts
            .get(max_continuations + 1)
            .and_then(|next| next_link(next))
            .is_some_and(|(beside, ..)| extract_name(beside).is_empty())
        {
            ends.reverse();
        }
        let end = ends.into_iter().find(|end| ends_with_valid_story(&parts[..=*end].concat())).unwrap_or(0);
        joined.push(parts[..=end].concat());
        at += 1 + end;
    }
    joined
}

/// The link to a story at the end of the line.
fn story_at_end(line: &str) -> Option<String> {
    let (_, address, after) = next_link(line)?;
    (after.is_empty() && address.starts_with(STORY_PREFIX)).then_some(address)
}

fn decode_story(address: &str) -> Option<String> {
    link::resolve(address, &[PAGE_STORIES, LEVELS])
}

/// Whether a link of this version can have this character.
fn is_link_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._-".contains(c)
}

/// Does the line end with a story that can be read to its end?
fn ends_with_valid_story(line: &str) -> bool {
    let story = story_at_end(line).and_then(|address| decode_story(&address));
    story.is_some_and(|story| play::Story::read(&story).wrong.is_none())
}

/// The next link: the text before it, its part after `#`, and the text after it.
fn next_link(text: &str) -> Option<(&str, String, &str)> {
    // Mail filters replace links by their own ones, in which `#` is a code or `*`.
    let mut in_url = false;
    let fragment_start = text.match_indices([' ', ':', '#', '%', '=', '*']).find_map(|(at, c)| {
        let rest = &text[at..];
        in_url = c != " " && (in_url || rest.starts_with("://") || rest.starts_with("%3A%2F%2F"));
        let mark = ["#", "%23", "%2523", "=23", "*"].into_iter().find(|mark| rest.starts_with(mark))?;
        let is_link = rest[mark.len()..].starts_with(STORY_PREFIX) || in_url && ["#", "%23"].contains(&mark);
        is_link.then_some(at + mark.len())
    })?;
    let (mut address, mut rest) = (String::new(), &text[fragment_start..]);
    while let Some(c) = rest.chars().next() {
        let code = rest.get(1..3).filter(|code| "%=".contains(c) && code.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let is_legacy_char = !address.starts_with(STORY_PREFIX) && "+;~':!*()".contains(c);
        match code {
            // No story has this. Some filters write it after the link.
            None if rest.starts_with("__") => break,
            Some(code) => address.push_str(&format!("%{code}")),
            None if INVISIBLE_CHARS.contains(&c) => {}
            None if is_link_char(c) || is_legacy_char => address.push(c),
            None => break,
        }
        rest = &rest[code.map_or(c.len_utf8(), |code| 1 + code.len())..];
    }
    let before = &text[..fragment_start];
    if !before.ends_with('#') || rest.starts_with(['_', '/']) {
        // The link of a mail filter goes on with the filter's own parameters.
        rest = rest.trim_start_matches(|c: char| !c.is_whitespace() && !"\"<>)]".contains(c));
    }
    let link_start = ["http", "file:"].into_iter().filter_map(|scheme| before.find(scheme)).min();
    let link_start = link_start.unwrap_or_else(|| before.len() - before.rsplit(DELIMITERS).next().map_or(0, str::len));
    Some((&text[..link_start], address, rest))
}

/// The name of the student in the text beside a link, without the signs of a mail, a table or a web page.
fn extract_name(text: &str) -> String {
    let after_tag = |(at, part): (usize, &str)| match at {
        0 => part.to_string(),
        _ => part.split_once('>').map_or(String::new(), |(_, after)| after.to_string()),
    };
    let plain = text.split('<').enumerate().map(after_tag).collect::<Vec<_>>().join(" ");
    let plain = plain.replace("HYPERLINK", "").replace(|c: char| c.is_control() || "\"[]".contains(c), " ");
    plain.trim_matches(|c| DELIMITERS.contains(&c) || "+-@_&".contains(c)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stories::level::LEVELS;

    /// The link to the first level with these moves, as a browser shows it.
    fn solution_link(moves: &str) -> String {
        let (_, level) = LEVELS[0];
        format!("http://127.0.0.1:8080/#{}", link::address(&format!("{level}{moves}")))
    }

    fn results(text: &str) -> Vec<(String, String)> {
        find_submissions(text).into_iter().map(check_submission).map(|row| (row.name, row.result)).collect()
    }

    #[test]
    fn finds_links_in_all_formats() {
        let link = solution_link("timer 1\ntimer 2\ntimer 3");
        let (page, story) = link.split_once('#').unwrap();
        let wrap = |width: usize, end: &str| {
            let line = format!("s1 {link}");
            let parts: Vec<&str> = line.as_bytes().chunks(width).map(|part| str::from_utf8(part).unwrap()).collect();
            parts.join(&format!("{end}\r\n"))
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
            format!("s1 file:///home/me/play.html#{story}"),
            format!("s1 https://archive.example/2026/{link}"),
            format!(
                "s1 https://a.example/?url={}%23{story}&data=05%7C02",
                page.replace(':', "%3A").replace('/', "%2F")
            ),
            format!("s1 https://a.example/v3/__{page}*{story}__;Iw!!ABC$"),
            format!("s1 https://a.example/v2/___{link}___.YzJ1OnVuaQ"),
            format!("s1 https://a.example/?from=https%3A%2F%2Fb.example&url={}", link.replace('#', "%23")),
            wrap(76, ""),
            wrap(100, "="),
            wrap(70, "="),
        ] {
            let reached = "reached with 3 moves, the fewest".to_string();
            assert_eq!(results(&text), [("s1".to_string(), reached)], "{text}");
        }
    }

    #[test]
    fn decodes_non_ascii_names_and_joins_their_links() {
        let link = solution_link("timer 1\ntimer 2\ntimer 3");
        // Breaks the line where the sizes of its parts would exceed the width.
        let wrap = |parts: Vec<String>, size: fn(&str) -> usize, width: usize, end: &str| {
            let (mut text, mut column) = (String::new(), 0);
            for part in parts {
                if column + size(&part) > width {
                    (text, column) = (format!("{text}{end}\r\n"), 0);
                }
                (text, column) = (text + &part, column + size(&part));
            }
            text
        };
        let code =
            |byte: u8| if byte.is_ascii() && byte != b'=' { char::from(byte).into() } else { format!("={byte:02X}") };
        let sizes: [fn(&str) -> usize; 3] = [str::len, |text| text.chars().count(), columns_of];
        for name in ["Jürgen", "René", "Zoë Müller-Lüdenscheidt", "李小龙", "Александра Петрова"]
        {
            for link in mail::tests::filtered_variants(&link).into_iter().chain([link.clone()]) {
                let line = format!("{name} {link}");
                let mut texts =
                    vec![line.bytes().map(code).collect(), wrap(line.bytes().map(code).collect(), str::len, 75, "=")];
                if let Ok(latin) = line.chars().map(u8::try_from).collect::<Result<Vec<u8>, _>>() {
                    texts.push(wrap(latin.into_iter().map(code).collect(), str::len, 75, "="));
                }
                for (size, width) in sizes.into_iter().flat_map(|size| [(size, 72), (size, 78)]) {
                    let wrapped = |end| wrap(line.chars().map(String::from).collect(), size, width, end);
                    texts.extend([wrapped(""), wrapped("=")]);
                }
                for text in texts {
                    let reached = "reached with 3 moves, the fewest".to_string();
                    assert_eq!(results(&text), [(name.to_string(), reached)], "{text}");
                }
            }
        }
        assert_eq!(results(&format!("s1 group=C1 id=41 {link}"))[0].0, "s1 group=C1 id=41");
        assert_eq!(mail::decode_name("s2 id=41", true), "s2 id=41");
    }

    #[test]
    fn skips_header_but_keeps_rows_without_link() {
        let link = solution_link("timer 1");
        for (above, row) in [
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
            let rows = results(&format!("{above}\n{}\n{}\n{}", row("s1", ""), row("s2", &link), row("s3", "")));
            let rows: Vec<String> = rows.iter().map(|(name, result)| format!("{name}: {result}")).collect();
            assert_eq!(rows, ["s1: no link", "s2: not reached; 1 move so far", "s3: no link"], "{above}");
        }
        for text in ["Müller, Anna\nMeier, Carl\nSchmidt, Bob ", "s1,\ns2,no link yet\ns3,"] {
            assert_eq!(results(&format!("{text}{link}")).len(), 3, "{text}");
        }
    }

    #[test]
    fn a_student_never_gets_the_solution_in_the_next_line() {
        let (unsolved, solved) = (solution_link("timer 1"), solution_link("timer 1\ntimer 2\ntimer 3"));
        for (unsolved, solved) in
            mail::tests::filtered_variants(&unsolved).iter().zip(mail::tests::filtered_variants(&solved))
        {
            let rows = results(&format!("s1 {unsolved}\ns2 {solved}\ns3"));
            let rows: Vec<String> = rows.iter().map(|(name, result)| format!("{name}: {result}")).collect();
            let expected = ["s1: not reached; 1 move so far", "s2: reached with 3 moves, the fewest", "s3: no link"];
            assert_eq!(rows, expected, "{solved}");
        }
    }

    #[test]
    fn reports_one_result_row_per_student() {
        let (slow, part) = (solution_link("timer 1\ndeliver\ntimer 2\ntimer 3"), solution_link("timer 1"));
        let text = format!(
            "s1 {slow}\ns2\ns3 {part}\ns4 {}\ns5 http://127.0.0.1:8080/#figure8\ns6 {part}_C3",
            &part[..part.len() - 3]
        );
        let actual = results(&text);
        let names: Vec<&str> = actual.iter().map(|(name, _)| &**name).collect();
        assert_eq!(names, ["s1", "s2", "s3", "s4", "s5", "s6"]);
        for ((_, result), expected) in actual.iter().zip([
            "not reached; ",
            "no link",
            "not reached; 1 move so far",
            "not reached: line 4, \"time\": ",
            "not a level, but the story \"Figure 8\"",
            "the link is damaged",
        ]) {
            assert!(result.starts_with(expected), "{result}");
        }
        // If the name of a student is a number, it could also be the end of the link above it.
        let rows = format!("1042\n{part}\n1043\n{part}");
        assert_eq!(results(&rows).iter().map(|(name, _)| &**name).collect::<Vec<_>>(), ["1042", "1043"]);
        let table = format_table(&text, true);
        assert!(table.starts_with("name,level,moves,fewest,result\r\ns1,nobody-wins,,3,"), "{table}");
    }
}
