//! Converts UTF-16 input to UTF-8. Windows PowerShell writes UTF-16 when output is redirected to a file with `>`.
//!
//! UTF-16 consists of two-byte *code units*. A character is either one code unit, or a *surrogate pair*: a high
//! surrogate followed by a low surrogate.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read};
use std::ops::Range;

/// The code units that start a surrogate pair.
const HIGH_SURROGATES: Range<u16> = 0xd800..0xdc00;
/// A byte that never occurs in valid UTF-8.
const INVALID_BYTE: u8 = 0xff;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteOrder {
    Little,
    Big,
}

impl ByteOrder {
    /// Detects the *byte order mark*, the two bytes with which a UTF-16 file starts. Returns `None` if they are absent.
    pub fn of(head: &[u8]) -> Option<ByteOrder> {
        match head {
            [0xff, 0xfe, ..] => Some(ByteOrder::Little),
            [0xfe, 0xff, ..] => Some(ByteOrder::Big),
            _ => None,
        }
    }

    fn code_unit(self, bytes: [u8; 2]) -> u16 {
        match self {
            ByteOrder::Little => u16::from_le_bytes(bytes),
            ByteOrder::Big => u16::from_be_bytes(bytes),
        }
    }
}

/// Returns a reader that yields `input` in UTF-8. It converts only if `input` starts with a UTF-16 byte order mark. I/O
/// errors are passed on.
pub fn in_utf8<'a>(input: impl Read + 'a) -> Box<dyn BufRead + 'a> {
    let mut input = BufReader::new(input);

    // Look at the first bytes without consuming them. If that fails, assume UTF-8.
    let head = input.fill_buf().unwrap_or_default();
    match ByteOrder::of(head) {
        Some(order) => {
            let converted = Utf16Decoder::new(input, order);
            Box::new(BufReader::new(converted))
        }
        None => Box::new(input),
    }
}

/// An adapter that reads UTF-16 from `R`, and yields UTF-8. An incomplete character is converted to a byte that is
/// invalid in UTF-8, so that the caller notices the damage.
pub struct Utf16Decoder<R> {
    input: R,
    order: ByteOrder,
    /// Input that cannot be decoded yet: an incomplete code unit or surrogate pair.
    undecoded: Vec<u8>,
    /// UTF-8 output that the caller has not read yet.
    output: VecDeque<u8>,
}

impl<R: BufRead> Utf16Decoder<R> {
    pub fn new(input: R, order: ByteOrder) -> Utf16Decoder<R> {
        Utf16Decoder { input, order, undecoded: Vec::new(), output: VecDeque::new() }
    }

    /// Converts as much of `undecoded` as possible, and appends it to `output`.
    fn decode(&mut self, at_eof: bool) {
        // Take the bytes in pairs. An odd byte at the end stays in `undecoded`.
        let (byte_pairs, _) = self.undecoded.as_chunks::<2>();
        let mut units: Vec<u16> = byte_pairs.iter().map(|pair| self.order.code_unit(*pair)).collect();

        // Leave a trailing high surrogate in `undecoded` until its low surrogate arrives.
        let ends_inside_pair = units.last().is_some_and(|unit| HIGH_SURROGATES.contains(unit));
        if ends_inside_pair && !at_eof {
            units.pop();
        }
        self.undecoded.drain(..2 * units.len());

        for decoded in char::decode_utf16(units) {
            match decoded {
                Ok(c) => {
                    let mut buffer = [0; 4];
                    let utf8 = c.encode_utf8(&mut buffer);
                    self.output.extend(utf8.bytes());
                }
                Err(_) => self.output.push_back(INVALID_BYTE),
            }
        }

        // The input may end with half of a code unit.
        if at_eof && !self.undecoded.is_empty() {
            self.undecoded.clear();
            self.output.push_back(INVALID_BYTE);
        }
    }
}

impl<R: BufRead> Read for Utf16Decoder<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        // Returning 0 bytes would signal the end of the input, so keep reading until a character is complete.
        let mut at_eof = false;
        while self.output.is_empty() && !at_eof {
            let bytes = self.input.fill_buf()?;
            let count = bytes.len();
            self.undecoded.extend_from_slice(bytes);
            self.input.consume(count);

            at_eof = count == 0;
            self.decode(at_eof);
        }

        self.output.read(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::BufReader;

    #[test]
    fn decodes_with_any_buffer_size() {
        let text = "\u{feff}SET 5\r\n Ċ 🦀 ende\n";
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for (bytes, order) in [(little, ByteOrder::Little), (big, ByteOrder::Big)] {
            assert_eq!(ByteOrder::of(&bytes), Some(order));
            for size in [1, 2, 3, 7, 100] {
                let mut output = String::new();
                let mut input = Utf16Decoder::new(BufReader::with_capacity(size, &bytes[..]), order);
                assert_eq!(input.read_to_string(&mut output).ok(), Some(text.len()));
                assert_eq!(output, text, "{size} bytes at a time");
            }
        }
        assert_eq!(ByteOrder::of(text.as_bytes()), None);
    }

    #[test]
    fn incomplete_character_becomes_invalid_utf8() {
        for truncated in [&[b'a', 0, 0x3e, 0xd8][..], &[b'a', 0, b'b'], &[b'a', 0, 0x3e, 0xd8, b'b', 0]] {
            let mut output = Vec::new();
            assert!(Utf16Decoder::new(truncated, ByteOrder::Little).read_to_end(&mut output).is_ok());
            assert_eq!(&output[..2], [b'a', INVALID_BYTE]);
        }
    }
}
