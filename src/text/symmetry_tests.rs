//! Test helpers for the two properties of every line format: the parser accepts everything that the encoder produces,
//! and rejects all non-canonical spellings.

use super::random::Random;
use super::{Strings, is_hidden, quote};
use crate::effort::cases;

/// Returns a random string, biased towards characters that are part of the line syntax or need escaping.
pub fn any_text(random: &mut Random) -> String {
    let special = ['"', '\\', '\n', '\r', '\t', '\0', '\u{1f}', '\u{7f}', '\u{80}', '\u{9f}', '\u{a0}', 'é'];
    let more = ['\u{61c}', 'ا', '\u{200e}', '\u{2028}', '\u{202e}', '\u{2069}', '…', '→', '😀', 'u', '{', '}'];
    (0..random.below(12))
        .map(|_| match random.below(4) {
            0 => special[random.below(12) as usize],
            1 => more[random.below(12) as usize],
            2 => char::from_u32(random.below(0x11_0000) as u32).unwrap_or('x'),
            _ => char::from(b' ' + random.below(95) as u8),
        })
        .collect()
}

/// Asserts that each line round-trips, also with longer strings, and with other numbers if the parser accepts them.
/// `reencode` parses a line and encodes it again, or returns `None` if the line is rejected.
#[track_caller]
pub fn lines_come_back(lines: &[&str], again: impl Fn(&str) -> Option<String>) {
    let mut random = Random::from_seed(1);
    for line in lines {
        assert_eq!(again(line).as_deref(), Some(*line));
        for _ in 0..cases(40) {
            let longer = with_longer_strings(line, &mut random);
            assert_eq!(again(&longer).as_ref(), Some(&longer));
            let other = with_another_number(line, &mut random);
            assert!(again(&other).is_none_or(|written| written == other), "{other}");
        }
    }
}

/// Asserts that a corrupted line is either rejected or the canonical encoding of another value, and causes no panic.
#[track_caller]
pub fn nothing_else_reads(lines: &[&str], again: impl Fn(&str) -> Option<String>) {
    let mut random = Random::from_seed(2);
    let mut read = 0;
    for line in lines.iter().cycle().take(cases(100) as usize * lines.len()) {
        let mut damaged = line.as_bytes().to_vec();
        match random.below(3) {
            0 => damaged = misplaced(line, &mut random).into_bytes(),
            _ => damage(&mut damaged, &mut random),
        }
        let Ok(damaged) = String::from_utf8(damaged) else { continue };
        // The parser accepts unescaped hidden characters, but the encoder escapes them.
        if damaged.contains(|c: char| is_hidden(c) && !c.is_control()) {
            continue;
        }
        if let Some(written) = again(&damaged) {
            assert_eq!(written, damaged);
            read += 1;
        }
    }
    assert!(read > lines.len(), "only {read} were other lines");
}

fn with_longer_strings(line: &str, random: &mut Random) -> String {
    let (mut strings, mut inside, mut longer) = (Strings::default(), false, String::new());
    for letter in line.chars() {
        let was_inside = std::mem::replace(&mut inside, strings.step(letter));
        // Leave empty strings empty, because the format may require that.
        if was_inside && !inside && !longer.ends_with('"') {
            let more = quote(&any_text(random));
            longer.push_str(&more[1..more.len() - 1]);
        }
        longer.push(letter);
    }
    longer
}

fn with_another_number(line: &str, random: &mut Random) -> String {
    let digits: Vec<usize> = line.match_indices(|c: char| c.is_ascii_digit()).map(|(at, _)| at).collect();
    let Some(at) = digits.get(random.below(digits.len() as u64) as usize) else { return line.to_owned() };
    let (before, number) = line.split_at(*at);
    let number_of_any_size = (random.next_u64() >> (11 + random.below(53))).max(1);
    format!("{before}{number_of_any_size}{}", number.trim_start_matches(|c: char| c.is_ascii_digit()))
}

/// Removes, duplicates or swaps a random word.
fn misplaced(line: &str, random: &mut Random) -> String {
    let mut words: Vec<&str> = line.split(' ').collect();
    let [one, other] = [(); 2].map(|()| random.below(words.len() as u64) as usize);
    match random.below(3) {
        0 => _ = words.remove(one),
        1 => words.insert(one, words[other]),
        _ => words.swap(one, other),
    }
    words.join(" ")
}

/// Randomly inserts, removes or replaces bytes, or truncates the input.
pub fn damage(bytes: &mut Vec<u8>, random: &mut Random) {
    for _ in 0..=random.below(2) {
        let at = random.below(bytes.len() as u64 + 1) as usize;
        let byte = match random.below(3) {
            0 => random.next_u64() as u8,
            1 => b" =@\"\\0159-+_ou.:,"[random.below(16) as usize],
            _ => bytes.get(random.below(bytes.len() as u64) as usize).copied().unwrap_or(b' '),
        };
        match random.below(4) {
            0 => bytes.insert(at, byte),
            1 if at < bytes.len() => _ = bytes.remove(at),
            2 => bytes.truncate(at),
            _ if at < bytes.len() => bytes[at] = byte,
            _ => {}
        }
    }
}
