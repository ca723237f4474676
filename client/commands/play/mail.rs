//! Undoes what mail programs and mail filters do to a link: line breaks, and links that redirect through the filter.

use crate::stories::link::decoded;

/// Mail programs break a line at a width in this range. Quoted-printable allows 76 (RFC 2045 §6.7).
pub const WIDTHS: std::ops::RangeInclusive<usize> = 60..=80;
/// The most filters that a link may have passed.
const MOST_FILTERS: usize = 8;
/// The alphabet of base64url (RFC 4648 §5).
const BASE64: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
/// The characters that end a filter's link in a mail, a table or a web page.
const ENDS: [char; 8] = [' ', '\t', '"', '<', '>', ')', ']', ','];

/// The lines of the text that are not empty, with the original link in place of each filter's link.
pub fn lines(text: &str) -> Vec<String> {
    let lines = text.split(['\r', '\n']).map(|line| line.trim_start_matches(['>', ' ', '\t']).trim_end());
    let mut lines = lines.filter(|line| !line.is_empty()).peekable();
    let mut whole = Vec::new();
    while let Some(first) = lines.next() {
        let is_filtered = first.rsplit(' ').next().and_then(original).is_some();
        let (mut line, mut last) = (String::new(), first);
        while let Some(next) = lines.peek().filter(|_| WIDTHS.contains(&last.len())) {
            // If a link is broken without `=`, all its pieces but the last have the same length.
            let is_piece = is_filtered && last.len() == first.len() && !next.contains(' ') && !next.contains("://");
            match before_soft_break(last, next) {
                Some(piece) => line.push_str(piece),
                None if is_piece => line.push_str(last),
                None => break,
            }
            last = lines.next().unwrap_or_default();
        }
        whole.push((line + last).split_inclusive(ENDS).map(unfiltered).collect());
    }
    whole
}

/// The line without the `=` with which quoted-printable continues it. `None`: it has no such `=`. A filter's link may
/// end with one, too, like `&e=` or `&sdata=abc=`: quoted-printable would write that as `=3D`.
fn before_soft_break<'a>(line: &'a str, next: &str) -> Option<&'a str> {
    let piece = line.strip_suffix('=')?;
    let Some((_, parameter)) = piece.rsplit_once('&').filter(|(_, parameter)| !parameter.contains(ENDS)) else {
        return Some(piece);
    };
    let joined = format!("{parameter}{next}");
    let (name, value) = joined.split_once('=')?;
    (value.starts_with("3D") && !name.contains(ENDS)).then_some(piece)
}

/// The word with the original link, if it has a filter's link.
fn unfiltered(word: &str) -> String {
    let link = word.trim_end_matches(ENDS);
    let Some((begin, inner)) = link.find("http").and_then(|begin| Some((begin, original(&link[begin..])?))) else {
        return word.to_string();
    };
    let innermost = std::iter::successors(Some(inner), |link| original(link)).take(MOST_FILTERS).last();
    format!("{}{}{}", &link[..begin], innermost.unwrap_or_default(), &word[link.len()..])
}

/// The link to which a filter's link redirects. `None`: this is no filter's link.
fn original(link: &str) -> Option<String> {
    // A filter encodes the `#` before the story.
    let inner = link.find("://").filter(|_| !link.contains('#'))? + 1;
    let begin = inner
        + ["http", "file"]
            .into_iter()
            .flat_map(|scheme| link[inner..].match_indices(scheme))
            .map(|(at, _)| at)
            .filter(|at| ["=", "=3D", "/", "__"].iter().any(|before| link[inner..][..*at].ends_with(before)))
            .min()?;
    let (filter, value) = link.split_at(begin);
    if filter.ends_with("/v3/__") {
        return Some(proofpoint_3(value));
    }
    let value = value.split('&').next()?;
    // Proofpoint's version 2 writes `-` for `%`, and `_` for `/`.
    let value = if filter.contains("/v2/url?") { value.replace('-', "%").replace('_', "/") } else { value.to_string() };
    decoded(value.as_bytes(), b'%').filter(|link| link.contains("://"))
}

/// Proofpoint's version 3 is `LINK__;CHARACTERS!!…`, with the characters in base64url. In the link, `*` stands for the
/// next one of them, `**A` for the next two, `**B` for three, and so on.
fn proofpoint_3(value: &str) -> String {
    let Some((link, rest)) = value.rsplit_once("__;") else { return value.to_string() };
    let digits: Vec<usize> = rest.chars().map_while(|digit| BASE64.find(digit)).collect();
    let bit = |at: usize| (digits[at / 6] >> (5 - at % 6)) as u8 & 1;
    let mut replaced =
        (0..digits.len() * 6 / 8).map(|at| (0..8).fold(0, |byte, place| byte << 1 | bit(8 * at + place)));
    let (mut bytes, mut rest) = (Vec::new(), link.as_bytes());
    loop {
        rest = match rest {
            [] => return String::from_utf8_lossy(&bytes).into_owned(),
            [b'*', b'*', count, rest @ ..] => {
                bytes.extend(replaced.by_ref().take(2 + BASE64.find(char::from(*count)).unwrap_or(0)));
                rest
            }
            [byte, rest @ ..] => {
                bytes.push(if *byte == b'*' { replaced.next().unwrap_or(*byte) } else { *byte });
                rest
            }
        };
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// The link with `sign` and two hexadecimal digits for each byte that is no letter, no digit, and not in `kept`.
    fn encoded(link: &str, sign: char, kept: &str) -> String {
        let is_kept = |byte: char| byte.is_ascii_alphanumeric() || kept.contains(byte);
        link.chars().map(|byte| if is_kept(byte) { byte.into() } else { format!("{sign}{:02X}", byte as u8) }).collect()
    }

    fn outlook(link: &str) -> String {
        format!("https://eur03.filter.example/?url={}&data=05%7C02&sdata=abc=", encoded(link, '%', "._-"))
    }

    fn version_2(link: &str) -> String {
        format!("https://filter.example/v2/url?u={}&d=DwMFaQ&s=jkl&e=", encoded(link, '-', "./").replace('/', "_"))
    }

    fn version_3(link: &str) -> String {
        let bits: String = link.matches(['#', '%']).map(|sign| format!("{:08b}", sign.as_bytes()[0])).collect();
        let digit = |bits: &[u8]| usize::from_str_radix(&format!("{:0<6}", str::from_utf8(bits).unwrap()), 2).unwrap();
        let digits: String = bits.as_bytes().chunks(6).map(|bits| &BASE64[digit(bits)..][..1]).collect();
        format!("https://filter.example/v3/__{}__;{digits}!!ABC$", link.replace(['#', '%'], "*"))
    }

    /// The link after each filter, and after each pair of filters.
    pub fn filtered(link: &str) -> Vec<String> {
        let filters = [outlook, version_2, version_3];
        let once = filters.map(|filter| filter(link));
        let twice = once.iter().flat_map(|link| filters.map(|filter| filter(link)));
        twice.chain(once.clone()).collect()
    }

    fn broken(line: &str, width: usize, end: &str) -> String {
        let pieces: Vec<&str> = line.as_bytes().chunks(width).map(|piece| str::from_utf8(piece).unwrap()).collect();
        pieces.join(&format!("{end}\r\n"))
    }

    #[test]
    fn a_line_is_never_joined_with_that_of_the_next_student() {
        // With these lengths, each piece of the filter's link is the last one of a line at some time.
        for length in 0..80 {
            let link = format!("http://127.0.0.1:8080/#story._23.{}..deliver.1-to-2", "x".repeat(length));
            for line in filtered(&link).into_iter().map(|link| format!("s1 {link}")) {
                let quoted = broken(&line.replace('=', "=3D"), 75, "=");
                for text in [quoted, broken(&line, 76, ""), line] {
                    let next = format!("s2 {link}");
                    assert_eq!(lines(&format!("{text}\n{next}")), [format!("s1 {link}"), next], "{text}");
                }
            }
        }
        assert_eq!(lines("s1 =\ns2"), ["s1 =", "s2"]);
    }

    #[test]
    fn one_code_of_proofpoint_may_stand_for_several_characters() {
        assert_eq!(proofpoint_3("http://a/*x**Ay__;IyUl!!ABC$"), "http://a/#x%%y");
    }
}
