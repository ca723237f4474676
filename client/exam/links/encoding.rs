//! Decodes a list whose lines may come from different programs. In Western locales, Excel's plain CSV is Windows-1252.

/// The characters for the bytes 0x80 to 0x9f, from the WHATWG Encoding Standard. Any other byte is its own code point.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}', '\u{90}', '‘', '’',
    '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Reads each line as UTF-8 if that is possible, and otherwise as Windows-1252.
pub fn decode_lines(bytes: &[u8]) -> String {
    let mut text = String::new();
    for line in bytes.split_inclusive(|byte| matches!(byte, b'\r' | b'\n')) {
        let line = line.trim_prefix(BYTE_ORDER_MARK);
        match str::from_utf8(line) {
            Ok(line) => text.push_str(line),
            Err(_) => text.extend(line.iter().copied().map(decode_windows_1252)),
        }
    }
    text
}

fn decode_windows_1252(byte: u8) -> char {
    match byte {
        0x80..=0x9f => WINDOWS_1252[usize::from(byte - 0x80)],
        _ => char::from(byte),
    }
}
