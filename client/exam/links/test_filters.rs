//! For tests: rewrites a link as mail filters do. A filter replaces the link by a *redirect*, a link to its own server
//! that contains the original one. `redirect.rs` describes the formats, and undoes them.

use super::redirect::BASE64URL;

/// Replaces each character by `escape_char` and two hexadecimal digits, except for letters, digits and
/// `safe_chars`.
fn escape(link: &str, escape_char: char, safe_chars: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || safe_chars.contains(c);
    link.chars().map(|c| if is_safe(c) { c.into() } else { format!("{escape_char}{:02X}", c as u8) }).collect()
}

pub fn outlook_redirect(link: &str) -> String {
    format!("https://eur03.filter.example/?url={}&data=05,02&sdata=abc=", escape(link, '%', "._-"))
}

fn proofpoint_v2_redirect(link: &str) -> String {
    format!("https://filter.example/v2/url?u={}&d=DwMFaQ&s=jkl&e=", escape(link, '-', "./").replace('/', "_"))
}

fn proofpoint_v3_redirect(link: &str) -> String {
    let special_chars: String = link.matches(['#', '%']).collect();
    let digits = encode_base64url(&special_chars);
    format!("https://filter.example/v3/__{}__;{digits}!!ABC$", link.replace(['#', '%'], "*"))
}

fn encode_base64url(text: &str) -> String {
    // Each digit holds 6 bits. The last one is padded with zeros.
    let mut bits: String = text.bytes().map(|byte| format!("{byte:08b}")).collect();
    while !bits.len().is_multiple_of(6) {
        bits.push('0');
    }

    let mut digits = String::new();
    for start in (0..bits.len()).step_by(6) {
        let value = usize::from_str_radix(&bits[start..start + 6], 2).unwrap();
        digits.push(char::from(BASE64URL.as_bytes()[value]));
    }
    digits
}

/// Returns the link as rewritten by each mail filter, and by each pair of filters.
pub fn redirect_variants(link: &str) -> Vec<String> {
    let filters = [outlook_redirect, proofpoint_v2_redirect, proofpoint_v3_redirect];
    let rewritten_once = filters.map(|filter| filter(link));
    let rewritten_twice = rewritten_once.iter().flat_map(|link| filters.map(|filter| filter(link)));
    rewritten_twice.chain(rewritten_once.clone()).collect()
}
