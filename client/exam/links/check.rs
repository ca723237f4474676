//! Extracts solution links from emails, chats and spreadsheets, and scores each solution.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

use raft_lab::play::{self, Score};
use raft_lab::text::shorten;

use super::mail;
use crate::exam::csv;
use crate::stories::PAGE;
use crate::stories::level::{LEVELS, find};
use crate::stories::link::{self, INVISIBLE, STORY};
use crate::terminal::output::report;
use crate::terminal::width::columns_of;

/// The characters around a link, which belong neither to the link nor to the name of the student.
const AROUND: [char; 16] = [' ', '\t', ',', ';', ':', '"', '\'', '<', '>', '(', ')', '[', ']', '|', '=', '\u{a0}'];
/// The widest column of names. After a longer name the rest of the line is not aligned.
const NAME_COLUMNS: usize = 30;

/// A link that a student has sent.
struct HandedIn {
    /// The text beside the link, or in the line above it.
    name: String,
    /// `None`: this line has no link.
    address: Option<String>,
}

struct CheckedLink {
    name: String,
    level: &'static str,
    score: Option<Score>,
    words: String,
}

/// The table: as text, or for a spreadsheet.
pub fn table(text: &str, for_spreadsheet: bool) -> String {
    let rows: Vec<CheckedLink> = handed_in(text).into_iter().map(row).collect();
    if for_spreadsheet {
        let number = |number: Option<u64>| number.map_or(String::new(), |number| number.to_string());
        let head = csv::row(&["name", "level", "moves", "fewest", "result"]);
        let cells = rows.into_iter().map(|CheckedLink { name, level, score, words }| {
            let (moves, fewest) = score.map_or((None, None), |score| (score.reached, score.fewest));
            csv::row(&[name, level.to_string(), number(moves), number(fewest), words])
        });
        return head + &cells.collect::<String>();
    }
    let width = rows.iter().map(|row| columns_of(&row.name)).max().unwrap_or_default().min(NAME_COLUMNS);
    let line = |CheckedLink { name, level, words, .. }: &CheckedLink| {
        format!("{name}{}  {level:<12} {words}\n", " ".repeat(width.saturating_sub(columns_of(name))))
    };
    rows.iter().map(line).collect()
}

fn row(HandedIn { name, address }: HandedIn) -> CheckedLink {
    let none = |words: String| CheckedLink { name: name.clone(), level: "-", score: None, words };
    let Some(address) = address else { return none("no link".to_string()) };
    let Some(story) = story_of(&address) else { return none("the link is damaged".to_string()) };
    let (level, fewest) = match find(&story) {
        Ok(found) => found,
        Err(why) => return none(why),
    };
    let run = play::story(&story);
    let score = run.score.map(|score| Score { fewest, ..score });
    let words = match (score, run.wrong) {
        (Some(Score { reached: None, .. }) | None, Some(wrong)) => format!("not reached: {wrong}"),
        (Some(score), _) => score.to_string(),
        (None, None) => "not reached".to_string(),
    };
    CheckedLink { name, level, score, words }
}

/// Finds all links in the text, and the names beside them.
fn handed_in(text: &str) -> Vec<HandedIn> {
    let (mut all, mut above) = (Vec::new(), None::<String>);
    let (lines, from_a_mail) = (whole_lines(text), mail::is_encoded(text));
    let header = header(&lines);
    if let Some(at) = header {
        report(format_args!("client: skipping the header {}, and any lines above it\n", shorten(&lines[at])));
    }
    for line in &lines[header.map_or(0, |at| at + 1)..] {
        let (mut addresses, mut known) = (Vec::new(), BTreeSet::new());
        let (mut rest, mut beside) = (&**line, Vec::new());
        while let Some((before, address, after)) = next_link(rest) {
            beside.push(before);
            if known.insert(address.clone()) {
                addresses.push(address);
            }
            rest = after;
        }
        beside.push(rest);
        // A mail or a chat may have the same link twice, once shortened.
        let longer = |one: &str| known.range::<str, _>((Excluded(one), Unbounded)).next();
        addresses.retain(|one| longer(one).is_none_or(|longer| !longer.starts_with(&**one)));
        let name = beside
            .into_iter()
            .map(|text| name_in(&mail::decoded_name(text, from_a_mail)))
            .find(|name| !name.is_empty());
        if addresses.is_empty() {
            let before = name.and_then(|name| above.replace(name));
            all.extend(before.map(|name| HandedIn { name, address: None }));
            continue;
        }
        let before = above.take();
        if let (Some(_), Some(before)) = (&name, &before) {
            all.push(HandedIn { name: before.clone(), address: None });
        }
        let name = name.or(before).unwrap_or_default();
        all.extend(addresses.into_iter().map(|address| HandedIn { name: name.clone(), address: Some(address) }));
    }
    all.extend(above.map(|name| HandedIn { name, address: None }));
    all
}

/// The header of a table: a line above all links with several cells, one of which is a usual heading. Any other line
/// may be a student's, and must get its row.
fn header(lines: &[String]) -> Option<usize> {
    const HEADINGS: [&str; 8] = ["link", "url", "solution", "submission", "id", "email", "timestamp", "matrikelnummer"];
    lines.iter().take_while(|line| next_link(line).is_none()).position(|line| {
        let cells = line.split([',', ';', '\t', '|']).map(|cell| name_in(cell).to_lowercase());
        let cells: Vec<String> = cells.filter(|cell| !cell.is_empty()).collect();
        cells.len() > 1 && cells.iter().any(|cell| cell.ends_with("name") || HEADINGS.contains(&&**cell))
    })
}

/// The lines of the text. If a mail program has broken a link to a story, its pieces are joined.
fn whole_lines(text: &str) -> Vec<String> {
    let lines = mail::lines(text);
    let (mut whole, mut at) = (Vec::new(), 0);
    while let Some(first) = lines.get(at) {
        let pieces = &lines[at..lines.len().min(at + mail::MOST_PIECES)];
        let is_piece =
            |next: &usize| pieces[next - 1].len() >= *mail::WIDTHS.start() && pieces[*next].chars().all(is_sign);
        let most = match story_at_end(first) {
            Some(_) => (1..pieces.len()).take_while(is_piece).last().unwrap_or(0),
            None => 0,
        };
        // The last piece may instead be the name of the next student. Then a link without a name follows.
        let mut ends = [most, most.saturating_sub(1)];
        if pieces.get(most + 1).and_then(|next| next_link(next)).is_some_and(|(beside, ..)| name_in(beside).is_empty())
        {
            ends.reverse();
        }
        let end = ends.into_iter().find(|end| has_story(&pieces[..=*end].concat())).unwrap_or(0);
        whole.push(pieces[..=end].concat());
        at += 1 + end;
    }
    whole
}

/// The link to a story at the end of the line.
fn story_at_end(line: &str) -> Option<String> {
    let (_, address, after) = next_link(line)?;
    (after.is_empty() && address.starts_with(STORY)).then_some(address)
}

fn story_of(address: &str) -> Option<String> {
    link::find(address, &[PAGE, LEVELS])
}

/// Whether a link of this version can have this character.
fn is_sign(sign: char) -> bool {
    sign.is_ascii_alphanumeric() || "._-".contains(sign)
}

/// Does the line end with a story that can be read to its end?
fn has_story(line: &str) -> bool {
    let story = story_at_end(line).and_then(|address| story_of(&address));
    story.is_some_and(|story| play::Story::read(&story).wrong.is_none())
}

/// The next link: the text before it, its part after `#`, and the text after it.
fn next_link(text: &str) -> Option<(&str, String, &str)> {
    // Mail filters replace links by their own ones, in which `#` is a code or `*`.
    let mut in_url = false;
    let begin = text.match_indices([' ', ':', '#', '%', '=', '*']).find_map(|(at, sign)| {
        let rest = &text[at..];
        in_url = sign != " " && (in_url || rest.starts_with("://") || rest.starts_with("%3A%2F%2F"));
        let mark = ["#", "%23", "%2523", "=23", "*"].into_iter().find(|mark| rest.starts_with(mark))?;
        let is_link = rest[mark.len()..].starts_with(STORY) || in_url && ["#", "%23"].contains(&mark);
        is_link.then_some(at + mark.len())
    })?;
    let (mut address, mut rest) = (String::new(), &text[begin..]);
    while let Some(sign) = rest.chars().next() {
        let code =
            rest.get(1..3).filter(|code| "%=".contains(sign) && code.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let is_old = !address.starts_with(STORY) && "+;~':!*()".contains(sign);
        match code {
            // No story has this. Some filters write it after the link.
            None if rest.starts_with("__") => break,
            Some(code) => address.push_str(&format!("%{code}")),
            None if INVISIBLE.contains(&sign) => {}
            None if is_sign(sign) || is_old => address.push(sign),
            None => break,
        }
        rest = &rest[code.map_or(sign.len_utf8(), |code| 1 + code.len())..];
    }
    let before = &text[..begin];
    if !before.ends_with('#') || rest.starts_with(['_', '/']) {
        // The link of a mail filter goes on with the filter's own parameters.
        rest = rest.trim_start_matches(|sign: char| !sign.is_whitespace() && !"\"<>)]".contains(sign));
    }
    let from = ["http", "file:"].into_iter().filter_map(|scheme| before.find(scheme)).min();
    let from = from.unwrap_or_else(|| before.len() - before.rsplit(AROUND).next().map_or(0, str::len));
    Some((&text[..from], address, rest))
}

/// The name of the student in the text beside a link, without the signs of a mail, a table or a web page.
fn name_in(beside: &str) -> String {
    let after_tag = |(at, part): (usize, &str)| match at {
        0 => part.to_string(),
        _ => part.split_once('>').map_or(String::new(), |(_, after)| after.to_string()),
    };
    let plain = beside.split('<').enumerate().map(after_tag).collect::<Vec<_>>().join(" ");
    let plain = plain.replace("HYPERLINK", "").replace(|sign: char| sign.is_control() || "\"[]".contains(sign), " ");
    plain.trim_matches(|sign| AROUND.contains(&sign) || "+-@_&".contains(sign)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stories::level::LEVELS;

    /// The link to the first level with these moves, as a browser shows it.
    fn solution(moves: &str) -> String {
        let (_, level) = LEVELS[0];
        format!("http://127.0.0.1:8080/#{}", link::address(&format!("{level}{moves}")))
    }

    fn results(text: &str) -> Vec<(String, String)> {
        handed_in(text).into_iter().map(row).map(|row| (row.name, row.words)).collect()
    }

    #[test]
    fn a_link_is_found_however_it_was_sent() {
        let link = solution("timer 1\ntimer 2\ntimer 3");
        let (page, story) = link.split_once('#').unwrap();
        let broken = |width: usize, end: &str| {
            let line = format!("s1 {link}");
            let pieces: Vec<&str> = line.as_bytes().chunks(width).map(|piece| str::from_utf8(piece).unwrap()).collect();
            pieces.join(&format!("{end}\r\n"))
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
            broken(76, ""),
            broken(100, "="),
            broken(70, "="),
        ] {
            let reached = "reached with 3 moves, the fewest".to_string();
            assert_eq!(results(&text), [("s1".to_string(), reached)], "{text}");
        }
    }

    #[test]
    fn a_name_with_other_letters_is_decoded_and_its_link_is_joined() {
        let link = solution("timer 1\ntimer 2\ntimer 3");
        // Breaks the line where the sizes of its parts would exceed the width.
        let broken = |parts: Vec<String>, size: fn(&str) -> usize, width: usize, end: &str| {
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
            for link in mail::tests::filtered(&link).into_iter().chain([link.clone()]) {
                let line = format!("{name} {link}");
                let mut texts =
                    vec![line.bytes().map(code).collect(), broken(line.bytes().map(code).collect(), str::len, 75, "=")];
                if let Ok(latin) = line.chars().map(u8::try_from).collect::<Result<Vec<u8>, _>>() {
                    texts.push(broken(latin.into_iter().map(code).collect(), str::len, 75, "="));
                }
                for (size, width) in sizes.into_iter().flat_map(|size| [(size, 72), (size, 78)]) {
                    let wrapped = |end| broken(line.chars().map(String::from).collect(), size, width, end);
                    texts.extend([wrapped(""), wrapped("=")]);
                }
                for text in texts {
                    let reached = "reached with 3 moves, the fewest".to_string();
                    assert_eq!(results(&text), [(name.to_string(), reached)], "{text}");
                }
            }
        }
        assert_eq!(results(&format!("s1 group=C1 id=41 {link}"))[0].0, "s1 group=C1 id=41");
        assert_eq!(mail::decoded_name("s2 id=41", true), "s2 id=41");
    }

    #[test]
    fn the_header_of_a_table_is_no_student_but_an_empty_cell_is_one() {
        let link = solution("timer 1");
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
            let rows: Vec<String> = rows.iter().map(|(name, words)| format!("{name}: {words}")).collect();
            assert_eq!(rows, ["s1: no link", "s2: not reached; 1 move so far", "s3: no link"], "{above}");
        }
        for text in ["Müller, Anna\nMeier, Carl\nSchmidt, Bob ", "s1,\ns2,no link yet\ns3,"] {
            assert_eq!(results(&format!("{text}{link}")).len(), 3, "{text}");
        }
    }

    #[test]
    fn a_student_never_gets_the_solution_in_the_next_line() {
        let (unsolved, solved) = (solution("timer 1"), solution("timer 1\ntimer 2\ntimer 3"));
        for (unsolved, solved) in mail::tests::filtered(&unsolved).iter().zip(mail::tests::filtered(&solved)) {
            let rows = results(&format!("s1 {unsolved}\ns2 {solved}\ns3"));
            let rows: Vec<String> = rows.iter().map(|(name, words)| format!("{name}: {words}")).collect();
            let expected = ["s1: not reached; 1 move so far", "s2: reached with 3 moves, the fewest", "s3: no link"];
            assert_eq!(rows, expected, "{solved}");
        }
    }

    #[test]
    fn each_student_has_a_row_that_says_what_is_there() {
        let (slow, part) = (solution("timer 1\ndeliver\ntimer 2\ntimer 3"), solution("timer 1"));
        let text = format!(
            "s1 {slow}\ns2\ns3 {part}\ns4 {}\ns5 http://127.0.0.1:8080/#figure8\ns6 {part}_C3",
            &part[..part.len() - 3]
        );
        let said = results(&text);
        let names: Vec<&str> = said.iter().map(|(name, _)| &**name).collect();
        assert_eq!(names, ["s1", "s2", "s3", "s4", "s5", "s6"]);
        for ((_, words), expected) in said.iter().zip([
            "not reached; ",
            "no link",
            "not reached; 1 move so far",
            "not reached: line 4, \"time\": ",
            "not a level, but the story \"Figure 8\"",
            "the link is damaged",
        ]) {
            assert!(words.starts_with(expected), "{words}");
        }
        // If the name of a student is a number, it could also be the end of the link above it.
        let rows = format!("1042\n{part}\n1043\n{part}");
        assert_eq!(results(&rows).iter().map(|(name, _)| &**name).collect::<Vec<_>>(), ["1042", "1043"]);
        let table = table(&text, true);
        assert!(table.starts_with("name,level,moves,fewest,result\r\ns1,nobody-wins,,3,"), "{table}");
    }
}
