//! Decimal and hexadecimal numbers. The parsers accept only the spelling that the encoders produce.

use super::value::{Word, impl_word};

/// The largest number in any format, and thus the largest term, index and sequence number: 2^53 - 1. Every JSON parser
/// represents it exactly. No real cluster counts this high, and adding to it is far from overflowing a `u64`.
pub const MAX_NUMBER: u64 = (1 << 53) - 1;

/// Parses a decimal number up to [`MAX_NUMBER`]. Rejects signs and leading zeros.
pub fn number(text: &str) -> Option<u64> {
    let bytes = text.as_bytes();
    if bytes.is_empty() || bytes.len() > 16 || (bytes[0] == b'0' && bytes.len() > 1) {
        return None;
    }
    let mut number = 0;
    for byte in bytes {
        if !byte.is_ascii_digit() {
            return None;
        }
        // 16 digits cannot overflow.
        number = number * 10 + u64::from(byte - b'0');
    }
    (number <= MAX_NUMBER).then_some(number)
}

/// Appends a number in decimal. Accepts any `u64`, although [`number`] parses only up to [`MAX_NUMBER`].
pub fn push_number(out: &mut String, mut number: u64) {
    let mut digits = [0; 20];
    let mut start = digits.len();
    loop {
        start -= 1;
        digits[start] = b'0' + (number % 10) as u8;
        number /= 10;
        if number == 0 {
            break;
        }
    }
    out.extend(digits[start..].iter().map(|digit| char::from(*digit)));
}

impl_word! {
    u64: "a whole number from 0 to 9007199254740991 without leading zeros",
        |out, value| push_number(out, *value), number;
    bool: "yes or no", |out, value| out.push_str(if *value { "yes" } else { "no" }),
        |word| if word == "yes" { Some(true) } else { (word == "no").then_some(false) };
}

// The description of `u64` above spells out this number.
const _: () = assert!(MAX_NUMBER == 9_007_199_254_740_991);

/// Parses exactly `digits` lowercase hexadecimal digits. `digits` must be at most 16.
pub fn hex(text: &str, digits: usize) -> Option<u64> {
    let is_valid = text.len() == digits && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if is_valid { u64::from_str_radix(text, 16).ok() } else { None }
}

/// Appends a number as `digits` hexadecimal digits with leading zeros.
pub fn push_hex(out: &mut String, number: u64, digits: u32) {
    for place in (0..digits).rev() {
        out.push(char::from(b"0123456789abcdef"[(number >> (4 * place)) as usize & 0xf]));
    }
}

#[cfg(test)]
mod tests {
    use super::super::random::Random;
    use super::*;
    use crate::test_util::case_count;

    #[test]
    fn numbers_are_strict() {
        for bad in ["", "-1", "+1", "1e9", "01", "00", " 1", "1 ", "0x1", "1.0", "1_000", "٣", "9007199254740992"] {
            assert_eq!(number(bad), None, "{bad}");
        }
        for bad in ["18446744073709551615", "18446744073709551616", "99999999999999999999999999"] {
            assert_eq!(number(bad), None, "{bad}");
        }
        assert_eq!((number("0"), number("9007199254740991")), (Some(0), Some(MAX_NUMBER)));
        let mut random = Random::from_seed(1);
        for _ in 0..case_count(1_000) {
            let value = random.next_u64() >> random.below(64);
            let mut text = String::new();
            push_number(&mut text, value);
            assert_eq!(text, value.to_string());
            assert_eq!(number(&text), (value <= MAX_NUMBER).then_some(value));
        }
    }

    #[test]
    fn hexadecimal_numbers_are_strict() {
        let mut text = String::new();
        push_hex(&mut text, 0x9f3a_01c2_d4e5_f607, 16);
        push_hex(&mut text, 0xf, 8);
        assert_eq!(text, "9f3a01c2d4e5f6070000000f");
        assert_eq!(hex(&text[..16], 16), Some(0x9f3a_01c2_d4e5_f607));
        for bad in ["", "f", "0000000F", "+000000f", "00000000f", "0000000g"] {
            assert_eq!(hex(bad, 8), None, "{bad}");
        }
    }
}
