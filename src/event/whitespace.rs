//! Collapses the whitespace in a log line. A web page or a mail program may have changed it, so neither the mark nor
//! the lenient parser depends on it.

use crate::text::first_match;

/// Appends `text`, collapsing consecutive whitespace to one space.
pub(super) fn push_collapsed(out: &mut String, text: &str) {
    // `replace` is slow, so skip it if no byte can start whitespace other than a space.
    if first_match(text.as_bytes(), may_start_other_whitespace).is_some() {
        push_with_single_spaces(out, &text.replace(char::is_whitespace, " "));
    } else {
        push_with_single_spaces(out, text);
    }
}

/// Returns whether `byte` is a control character, or the first UTF-8 byte of U+0080…U+00BF or U+1000…U+3FFF. These
/// contain all whitespace other than the space.
fn may_start_other_whitespace(byte: u8) -> bool {
    (byte < 0x20) | (byte == 0xc2) | (byte == 0xe1) | (byte == 0xe2) | (byte == 0xe3)
}

fn push_with_single_spaces(out: &mut String, mut text: &str) {
    while let Some(at) = text.as_bytes().array_windows().position(|pair| pair == b"  ") {
        out.push_str(&text[..=at]);
        text = text[at..].trim_start_matches(' ');
    }
    out.push_str(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_whitespace_is_collapsed() {
        let all_whitespace = ('\0'..=char::MAX).filter(|c| c.is_whitespace());
        for c in all_whitespace {
            let mut collapsed = "kept  ".to_string();
            push_collapsed(&mut collapsed, &format!("{c}ü{c}…{c} {c}x{c}{c}"));
            assert_eq!(collapsed, "kept   ü … x ", "{c:?}");
        }
    }
}
