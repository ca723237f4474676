//! Test helpers for the two properties of every line format: the parser accepts everything that the encoder produces,
//! and rejects all non-canonical spellings.

use super::random::Random;
use super::{QuoteScanner, is_hidden, quote};
use crate::test_util::case_count;

/// Returns a random string, biased towards characters that are part of the line syntax or need escaping.
pub fn random_text(random: &mut Random) -> String {
    let special = ['"', '\\', '\n', '\r', '\t', '\0', '\u{1f}', '\u{7f}', '\u{80}', '\u{9f}', '\u{a0}', 'é'];
    let unusual = ['\u{61c}', 'ا', '\u{200e}', '\u{2028}', '\u{202e}', '\u{2069}', '…', '→', '😀', 'u', '{', '}'];
    (0..random.below(12))
        .map(|_| match random.below(4) {
            0 => special[random.below(12) as usize],
            1 => unusual[random.below(12) as usize],
            2 => char::from_u32(random.below(0x11_0000) as u32).unwrap_or('x'),
            _ => char::from(b' ' + random.below(95) as u8),
        })
        .collect()
}

/// Asserts that each line round-trips, that is, `reencode` returns it unchanged. `reencode` parses a line and encodes
/// it again, or returns `None` if the line is rejected.
///
/// Also tests random variations. A line with longer strings must round-trip. A line with a different number must either
/// round-trip or be rejected.
#[track_caller]
pub fn assert_round_trip(lines: &[&str], reencode: impl Fn(&str) -> Option<String>) {
    let mut random = Random::from_seed(1);
    for line in lines {
        assert_eq!(reencode(line).as_deref(), Some(*line));
        for _ in 0..case_count(40) {
            let longer = with_longer_strings(line, &mut random);
            assert_eq!(reencode(&longer).as_ref(), Some(&longer));
            let renumbered = with_another_number(line, &mut random);
            assert!(reencode(&renumbered).is_none_or(|reencoded| reencoded == renumbered), "{renumbered}");
        }
    }
}

/// Asserts that a corrupted line is either rejected or the canonical encoding of another value, and causes no panic.
#[track_caller]
pub fn assert_canonical(lines: &[&str], reencode: impl Fn(&str) -> Option<String>) {
    let mut random = Random::from_seed(2);
    let mut accepted_count = 0;
    for line in lines.iter().cycle().take(case_count(100) as usize * lines.len()) {
        let mut corrupted = line.as_bytes().to_vec();
        match random.below(3) {
            0 => corrupted = with_misplaced_word(line, &mut random).into_bytes(),
            _ => corrupt(&mut corrupted, &mut random),
        }
        let Ok(corrupted) = String::from_utf8(corrupted) else { continue };
        // Skip lines with invisible characters. The parser accepts them unescaped, but the encoder escapes them, so
        // these lines do not round-trip.
        if corrupted.contains(|c: char| is_hidden(c) && !c.is_control()) {
            continue;
        }
        if let Some(reencoded) = reencode(&corrupted) {
            assert_eq!(reencoded, corrupted);
            accepted_count += 1;
        }
    }
    assert!(accepted_count > lines.len(), "only {accepted_count} corrupted lines were accepted");
}

fn with_longer_strings(line: &str, random: &mut Random) -> String {
    // `QuoteScanner` tracks whether a character is inside a quoted string.
    let (mut scanner, mut inside, mut longer) = (QuoteScanner::default(), false, String::new());
    for c in line.chars() {
        let was_inside = std::mem::replace(&mut inside, scanner.step(c));
        // Leave empty strings empty, because the format may require that.
        if was_inside && !inside && !longer.ends_with('"') {
            let suffix = quote(&random_text(random));
            longer.push_str(&suffix[1..suffix.len() - 1]);
        }
        longer.push(c);
    }
    longer
}

fn with_another_number(line: &str, random: &mut Random) -> String {
    let digit_offsets: Vec<usize> = line.match_indices(|c: char| c.is_ascii_digit()).map(|(at, _)| at).collect();
    let Some(at) = digit_offsets.get(random.below(digit_offsets.len() as u64) as usize) else { return line.to_owned() };
    let (before, number) = line.split_at(*at);
    let number_of_any_size = (random.next_u64() >> (11 + random.below(53))).max(1);
    format!("{before}{number_of_any_size}{}", number.trim_start_matches(|c: char| c.is_ascii_digit()))
}

/// Removes, duplicates or swaps a random word.
fn with_misplaced_word(line: &str, random: &mut Random) -> String {
    let mut words: Vec<&str> = line.split(' ').collect();
    let [i, j] = [(); 2].map(|()| random.below(words.len() as u64) as usize);
    match random.below(3) {
        0 => _ = words.remove(i),
        1 => words.insert(i, words[j]),
        _ => words.swap(i, j),
    }
    words.join(" ")
}

/// Randomly inserts, removes or replaces bytes, or truncates the input.
pub fn corrupt(bytes: &mut Vec<u8>, random: &mut Random) {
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
