//! Recovers the original link from a *redirect*. A mail filter replaces each link in an email by a link to its own
//! server, which contains the original link, the *target*. The filters write the target `http://a/#b` like this:
//!
//! ```text
//! Outlook        https://filter.example/?url=http%3A%2F%2Fa%2F%23b&data=…
//! Proofpoint v2  https://filter.example/v2/url?u=http-3A__a_-23b&d=…
//! Proofpoint v3  https://filter.example/v3/__http://a/*b__;Iw!!…
//! ```

use super::table::CELL_SEPARATORS;
use crate::stories::link::decode_escapes;

/// The maximum number of nested redirects that are unwrapped. An email may pass through several filters.
pub const MAX_NESTED_REDIRECTS: usize = 8;
/// The characters that end a redirect in an email, a table or a web page.
const LINK_TERMINATORS: [char; 7] = [' ', '\t', '"', '<', '>', ')', ']'];
/// In a redirect, the target directly follows one of these. `=3D` is a `=` in the mail encoding quoted-printable.
const SEPARATORS_BEFORE_TARGET: [&str; 4] = ["=", "=3D", "/", "__"];
const PROOFPOINT_V2_MARKER: &str = "/v2/url?";
const PROOFPOINT_V3_MARKER: &str = "/v3/__";
/// The alphabet of base64url (RFC 4648 §5).
pub const BASE64URL: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// Replaces each redirect in the line by the original link.
pub fn unwrap_redirects(line: &str) -> String {
    line.split_inclusive(LINK_TERMINATORS).map(unwrap_word).collect()
}

/// Replaces a redirect in `word` by its target, and keeps the text around it, such as the brackets in `(LINK)`.
fn unwrap_word(word: &str) -> String {
    let Some(link_start) = word.find("http") else { return word.to_string() };
    let link_end = link_start + link_length(&word[link_start..]);

    let mut link = word[link_start..link_end].to_string();
    for _ in 0..MAX_NESTED_REDIRECTS {
        let Some(target) = redirect_target(&link) else { break };
        link = target;
    }
    format!("{}{link}{}", &word[..link_start], &word[link_end..])
}

/// Returns the length of the link at the start of `word`, without the further cells of a row such as `LINK,Ada`. A
/// redirect may contain commas and semicolons itself, so a cell starts only after its last `=` or `!`.
fn link_length(word: &str) -> usize {
    let word = word.trim_end_matches(LINK_TERMINATORS);
    let last_part = word.rfind(['=', '!']).unwrap_or(word.len());
    word[last_part..].find(CELL_SEPARATORS).map_or(word.len(), |offset| last_part + offset)
}

/// Returns the target of a redirect, or `None` if `link` is not a redirect.
pub fn redirect_target(link: &str) -> Option<String> {
    // Filters escape the `#` of the target, so a link with a literal `#` is not a redirect.
    if link.contains('#') {
        return None;
    }

    let (before_target, rest) = link.split_at(find_target_start(link)?);
    if before_target.ends_with(PROOFPOINT_V3_MARKER) {
        return Some(decode_proofpoint_v3(rest));
    }

    // The target is a URL parameter, so it ends at the next `&`.
    let mut encoded_target = rest.split('&').next()?.to_string();
    if before_target.contains(PROOFPOINT_V2_MARKER) {
        // This format writes `-` for `%`, and `_` for `/`.
        encoded_target = encoded_target.replace('-', "%").replace('_', "/");
    }
    decode_escapes(encoded_target.as_bytes(), b'%').filter(|target| target.contains("://"))
}

/// Returns the offset of the first link that is embedded in `link`, and that may lead to a student's solution.
fn find_target_start(link: &str) -> Option<usize> {
    // Start behind the `http` of the redirect itself.
    let mut search_start = link.find("://")? + 1;
    if let Some(parameter_start) = find_solution_parameter(link) {
        search_start = search_start.max(parameter_start);
    }

    for (offset, _) in link.char_indices().skip_while(|(offset, _)| *offset < search_start) {
        let (before, after) = link.split_at(offset);
        let starts_link = after.starts_with("http") || after.starts_with("file");
        if starts_link && SEPARATORS_BEFORE_TARGET.iter().any(|separator| before.ends_with(separator)) {
            return Some(offset);
        }
    }
    None
}

/// A redirect may have links in several parameters, as in `?from=http…&url=http…%23story.…`. A link to a solution
/// contains the word `story`. Returns the offset of the last `&` before that word.
fn find_solution_parameter(link: &str) -> Option<usize> {
    // In this format the target is part of the path, and not a parameter.
    if link.contains(PROOFPOINT_V3_MARKER) {
        return None;
    }

    let story_offset = link.find("story")?;
    link[..story_offset].rfind('&')
}

/// Decodes version 3 of the Proofpoint filter's format: `LINK__;CHARACTERS!!…`. The filter moves special characters
/// from LINK to CHARACTERS, which it encodes in base64url. In LINK, `*` stands for the next character from CHARACTERS,
/// `**A` for the next two, `**B` for the next three, and so on.
///
/// For example, `Iw` is `#` in base64url, so `http://a/*b__;Iw!!…` becomes `http://a/#b`.
pub fn decode_proofpoint_v3(encoded: &str) -> String {
    let Some((link, characters)) = encoded.rsplit_once("__;") else { return encoded.to_string() };
    let mut moved_bytes = decode_base64url(characters).into_iter();

    let mut decoded = Vec::new();
    let mut rest = link.as_bytes();
    loop {
        match rest {
            [] => return String::from_utf8_lossy(&decoded).into_owned(),
            [b'*', b'*', count_digit, tail @ ..] => {
                let digit_value = BASE64URL.find(char::from(*count_digit)).unwrap_or(0);
                let count = digit_value + 2;
                decoded.extend(moved_bytes.by_ref().take(count));
                rest = tail;
            }
            [b'*', tail @ ..] => {
                let byte = moved_bytes.next().unwrap_or(b'*');
                decoded.push(byte);
                rest = tail;
            }
            [byte, tail @ ..] => {
                decoded.push(*byte);
                rest = tail;
            }
        }
    }
}

/// Decodes the text up to the first character that is not a base64url digit. Each digit holds 6 bits.
fn decode_base64url(text: &str) -> Vec<u8> {
    let mut bits: Vec<u8> = Vec::new();
    for digit in text.chars().map_while(|c| BASE64URL.find(c)) {
        for position in (0..6).rev() {
            bits.push(((digit >> position) & 1) as u8);
        }
    }

    // Bits that do not fill a last byte are padding.
    bits.chunks_exact(8).map(|byte_bits| byte_bits.iter().fold(0, |byte, bit| (byte << 1) | bit)).collect()
}
