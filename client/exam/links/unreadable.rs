//! Recognizes two forms of links that are not decoded. Read as plain text, such a link could count as no link, as a
//! shorter story, or as the link of another student.
//!
//! The raw source of an email is usually in the encoding *quoted-printable*. It writes a special byte as `=` and two
//! hexadecimal digits, and ends each line that it has wrapped with `=`, the *soft break*:
//!
//! ```text
//! J=C3=BCrgen http://127.0.0.1:8080/#story.lab.3..ti=
//! mer.1
//! ```
//!
//! The mail filter Proofpoint replaces each link by a [redirect](super::redirect) in a format of its own.

use super::lines::{Line, join_lines, non_empty_lines};
use super::redirect::MAX_NESTED_REDIRECTS;
use super::scan::first_fragment;
use super::wrapped::join_soft_breaks;
use crate::stories::link::{decode_escaped_bytes, decode_escapes};

/// Quoted-printable for the `#` before a story, and for the `=` before the target of a redirect.
const ENCODED_LINK_MARKERS: [&str; 5] = ["=23story", "=23lab+", "=23%23", "=3Dhttp", "=3Dfile"];
/// The start of the path in each version of Proofpoint's format.
const PROOFPOINT_MARKERS: [&str; 3] = ["/v1/url?u=", "/v2/url?", "/v3/__"];

const RAW_EMAIL_EXPLANATION: &str = "this looks like the raw source of an email (quoted-printable); \
                         open the email in a mail program, and copy the name and the link from there";
const PROOFPOINT_EXPLANATION: &str = "the mail filter Proofpoint has rewritten this link; \
                          open the link in a browser, and copy the address from there";

pub struct UnreadableLine {
    pub number: usize,
    /// The cause, and what to do about it.
    pub explanation: &'static str,
}

pub fn find_unreadable_lines(text: &str) -> Vec<UnreadableLine> {
    let lines = lines_to_check(text);

    let mut unreadable = Vec::new();
    let mut continues_reported_line = false;
    for (index, line) in lines.iter().enumerate() {
        let has_final_equals_sign = line.text.ends_with('=');
        if continues_reported_line {
            continues_reported_line = has_final_equals_sign;
            continue;
        }

        let next = lines.get(index + 1).map_or("", |next| &next.text);
        if is_raw_email(&line.text, next) {
            unreadable.push(UnreadableLine { number: line.number, explanation: RAW_EMAIL_EXPLANATION });
            continues_reported_line = has_final_equals_sign;
        } else if matches_in_line_or_across_break(has_proofpoint_link, &line.text, next) {
            unreadable.push(UnreadableLine { number: line.number, explanation: PROOFPOINT_EXPLANATION });
        }
    }
    unreadable
}

/// A story with soft breaks is readable, unless the list has a further `=`. Its names might then be encoded or cut too.
fn lines_to_check(text: &str) -> Vec<Line> {
    let joined = join_lines(non_empty_lines(text), join_soft_breaks);
    if joined.iter().any(|line| line.text.contains('=')) { non_empty_lines(text) } else { joined }
}

fn is_raw_email(line: &str, next: &str) -> bool {
    let Some(content) = line.strip_suffix('=') else { return has_encoded_text(line) };
    matches_in_line_or_across_break(has_encoded_text, line, next) || is_story_cut(content, next)
}

/// Returns true if `has_marker` finds something in `line`, or across the line break between `line` and `next`.
fn matches_in_line_or_across_break(has_marker: fn(&str) -> bool, line: &str, next: &str) -> bool {
    if has_marker(line) {
        return true;
    }

    let without_soft_break = line.trim_suffix('=');
    has_marker(&format!("{without_soft_break}{next}")) && !has_marker(next)
}

fn has_encoded_text(text: &str) -> bool {
    ENCODED_LINK_MARKERS.iter().any(|sign| text.contains(sign)) || text.split(' ').any(is_encoded_name)
}

/// Only a name that is not ASCII needs encoding. So `J=C3=BCrgen` counts, but neither `id=41` nor `group=C1` does.
fn is_encoded_name(word: &str) -> bool {
    word.is_ascii() && decode_escapes(word.as_bytes(), b'=').is_some_and(|decoded| !decoded.is_ascii())
}

fn has_proofpoint_link(text: &str) -> bool {
    // Each redirect around the link percent-encodes it once more.
    let mut bytes = text.as_bytes().to_vec();
    for _ in 0..MAX_NESTED_REDIRECTS {
        bytes = decode_escaped_bytes(&bytes, b'%');
    }

    let decoded = String::from_utf8_lossy(&bytes);
    PROOFPOINT_MARKERS.iter().any(|sign| decoded.contains(sign))
}

/// Returns true if the `=` after `content` may be a soft break in a story. The part before it can be a valid, shorter
/// story, so it is never graded.
fn is_story_cut(content: &str, next: &str) -> bool {
    let last_word = content.rsplit([' ', '\t', ',', '"']).next().unwrap_or_default();
    if let Some(after_story) = text_after_story(last_word) {
        return is_empty_or_cut_escape(&after_story);
    }

    // The break may fall before the story can be recognized, as in `#st=`.
    first_fragment(next).is_none() && text_after_story(&format!("{last_word}{next}")).is_some()
}

/// If the text has a link to a story, returns what follows the story.
fn text_after_story(text: &str) -> Option<String> {
    // The URL may have begun on an earlier line.
    let url = format!("://{text}");
    let (fragment, rest) = first_fragment(&url)?;

    // A stored link may lack the prefix, as in `#lab+3;timer+1`. In a redirect, its `+` is `%2B`.
    let is_story = fragment.starts_with("story") || fragment.contains('+') || fragment.contains("%2B");
    if is_story { Some(rest.to_string()) } else { None }
}

/// A soft break may also fall inside an escape such as `%3B`.
fn is_empty_or_cut_escape(text: &str) -> bool {
    let Some(digits) = text.strip_prefix('%') else { return text.is_empty() };
    digits.chars().all(|c| c.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::exam::links::test_links::{BEST_MOVES, outlook_redirect, solution_link, wrap};

    fn problems(text: &str) -> Vec<(usize, &'static str)> {
        find_unreadable_lines(text).iter().map(|line| (line.number, line.explanation)).collect()
    }

    /// Returns the problems of a text that has the header of an email at its end.
    fn problems_in_email(text: &str) -> Vec<(usize, &'static str)> {
        problems(&format!("{text}\nContent-Type: text/plain; charset=utf-8"))
    }

    #[test]
    fn soft_break_is_found_at_any_place_in_a_link() {
        let link = solution_link(BEST_MOVES);
        let stored_link = "http://127.0.0.1:8080/#%23+Zo%C3%AB;lab+3;timer+1;deliver+1~2;timer+2;deliver+2~3;timer+3";

        for link in [&link, &outlook_redirect(&link), stored_link] {
            for name_length in 1..80 {
                let line = format!("{} {link}", "ë".repeat(name_length));
                let text = wrap(&line, |text| text.chars().count(), 75, "=");
                assert_matches!(problems_in_email(&text)[..], [(_, RAW_EMAIL_EXPLANATION)], "{text}");
            }
        }
    }

    #[test]
    fn soft_break_after_a_valid_shorter_story_is_found() {
        let link = solution_link("timer 1");
        for rest in ["..timer.2 Thanks", "..timer.2..typo", "..timer.2=", "Bob", "1042", ""] {
            assert_eq!(problems(&format!("Zoë {link}=\n{rest}")), [(1, RAW_EMAIL_EXPLANATION)], "{rest}");
        }
    }

    #[test]
    fn valid_story_with_soft_breaks_is_readable_unless_more_is_encoded() {
        let link = solution_link(BEST_MOVES).replace("timer.3", "t=\nim=\ner.3");

        assert_eq!(problems(&format!("Zoë {link}\nBob")), []);
        assert_eq!(problems(&format!("Zo=EB {link}")), [(1, RAW_EMAIL_EXPLANATION)]);
        assert_eq!(problems(&format!("Zoë Mül=\nler {link}")), [(2, RAW_EMAIL_EXPLANATION)]);
    }

    #[test]
    fn soft_break_is_found_in_a_stored_link_with_a_long_address() {
        let link = format!("file:///{}/play.html#lab+3{}", "ë".repeat(160), ";timer+1".repeat(20));
        let text = wrap(&format!("Zoë {link}"), str::len, 75, "=");
        assert_matches!(problems(&text)[..], [(_, RAW_EMAIL_EXPLANATION)], "{text}");
    }

    #[test]
    fn first_line_of_a_link_is_found_without_the_rest() {
        let first_line = &solution_link(BEST_MOVES)[..75];
        assert_eq!(problems(&format!("Zoë Müller {first_line}=")), [(1, RAW_EMAIL_EXPLANATION)]);
    }

    #[test]
    fn escapes_are_found_without_soft_breaks() {
        let link = solution_link(BEST_MOVES);
        for line in [
            format!("Zo=C3=AB {link}"),
            format!("Zoë {}", link.replace('#', "=23")),
            format!("Zoë {}", outlook_redirect(&link).replace('=', "=3D")),
        ] {
            assert_eq!(problems(&line), [(1, RAW_EMAIL_EXPLANATION)], "{line}");
        }
    }

    #[test]
    fn proofpoint_link_is_found_even_if_nested_or_wrapped() {
        for link in [
            "https://urldefense.proofpoint.com/v1/url?u=http://a/%23story.lab.3&k=abc",
            "https://urldefense.proofpoint.com/v2/url?u=http-3A__a_-23story.lab.3&d=DwMFaQ&e=",
            "https://urldefense.proofpoint.com/v2/url?d=DwMFaQ&u=http-3A__a_-23story.lab.3",
            "https://urldefense.com/v3/__http://a/*story.lab.3__;Iw!!ABC$",
            "https://urldefense.com/v3/__127.0.0.1:8080/*story.lab.3__;Iw!!ABC$",
            "https://urldefense.com/v3/__https://filter.example/?url=http*3A*2F*2Fa*2F*23story.lab.3__;JSUlJSU!!ABC$",
        ] {
            for link in [link, &outlook_redirect(link), &outlook_redirect(&outlook_redirect(link))] {
                assert_eq!(
                    problems(&format!("Zoë {link}\n\nŽák,{link}")),
                    [(1, PROOFPOINT_EXPLANATION), (3, PROOFPOINT_EXPLANATION)]
                );

                for name_length in 1..40 {
                    let text = wrap(&format!("{} {link}", "ë".repeat(name_length)), str::len, 76, "");
                    assert_matches!(problems(&text)[..], [(_, PROOFPOINT_EXPLANATION)], "{text}");
                }
            }
        }
    }

    #[test]
    fn other_equals_signs_are_readable() {
        let link = solution_link(BEST_MOVES);
        for first_line in [
            "Zoë =".to_string(),
            "=".repeat(72),
            "Zoë group=C1 id=41".to_string(),
            "Zoë https://files.example/?key=MA=".to_string(),
            "Zoë https://files.example/?view=3D".to_string(),
            "Zoë https://files.example/v1/url?user=3".to_string(),
            "Zoë https://files.example/#key=".to_string(),
            format!("Zoë {}", outlook_redirect(&link)),
        ] {
            for rest in [format!("Bob {link}"), format!("Bob\n{link}"), link.clone(), outlook_redirect(&link)] {
                assert_eq!(problems(&format!("{first_line}\n{rest}")), [], "{first_line}\n{rest}");
            }
        }
    }
}
