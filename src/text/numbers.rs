//! Decimal and hexadecimal numbers. The parsers accept only the spelling that the encoders produce.

use core::fmt::NumBuffer;

use super::value::Word;

/// The largest number in any format, and thus the largest term, index and sequence number: 2^53 - 1. Every JSON parser
/// represents it exactly. No real cluster counts this high, and adding to it is far from overflowing a `u64`.
pub const MAX_NUMBER: u64 = (1 << 53) - 1;

/// The number of decimal digits in [`MAX_NUMBER`].
const MAX_NUMBER_DIGITS: usize = 16;

/// Parses a decimal number up to [`MAX_NUMBER`]. Rejects signs and leading zeros.
pub fn number(text: &str) -> Option<u64> {
    if text.is_empty() || text.len() > MAX_NUMBER_DIGITS {
        return None;
    }

    let has_leading_zero = text.len() > 1 && text.starts_with('0');
    if has_leading_zero {
        return None;
    }

    let mut number = 0;
    for byte in text.as_bytes() {
        if !byte.is_ascii_digit() {
            return None;
        }
        // This cannot overflow, because the number of digits is limited.
        number = number * 10 + u64::from(byte - b'0');
    }

    if number <= MAX_NUMBER { Some(number) } else { None }
}

/// Appends a number in decimal. Accepts any `u64`, although [`number`] parses only up to [`MAX_NUMBER`].
pub fn push_number(out: &mut String, number: u64) {
    out.push_str(number.format_into(&mut NumBuffer::new()));
}

/// [`Word`] is the trait for values that a line holds as one word, such as the 5 in `term=5`.
impl Word for u64 {
    /// What a valid word looks like, for error messages. The number is [`MAX_NUMBER`].
    const EXPECTED: &'static str = "a whole number from 0 to 9007199254740991 without leading zeros";

    fn push_value(&self, out: &mut String) {
        push_number(out, *self);
    }

    fn read(word: &str) -> Option<u64> {
        number(word)
    }
}

/// Parses exactly `digits` lowercase hexadecimal digits. `digits` must be at most 16.
pub fn hex(text: &str, digits: usize) -> Option<u64> {
    if text.len() != digits {
        return None;
    }

    // `from_str_radix` alone would also accept upper case and a sign.
    let is_lowercase_hex = text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if !is_lowercase_hex {
        return None;
    }

    u64::from_str_radix(text, 16).ok()
}

/// Appends a number as `digits` hexadecimal digits with leading zeros.
pub fn push_hex(out: &mut String, number: u64, digits: u32) {
    const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";

    // Each digit stands for four bits. The highest four come first.
    for place in (0..digits).rev() {
        let four_bits = (number >> (4 * place)) & 0xf;
        let digit = HEX_DIGITS[four_bits as usize];
        out.push(char::from(digit));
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
        assert!(u64::EXPECTED.contains(&format!(" {MAX_NUMBER} ")));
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
