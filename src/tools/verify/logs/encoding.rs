//! Detects from a file's first bytes whether it is UTF-8, UTF-16 or a format that is not log output.

use crate::text::utf16::ByteOrder;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    Utf8,
    /// Written by `>` in Windows PowerShell.
    Utf16(ByteOrder),
    /// Another format, with a description for the error message.
    Other(&'static str),
}

/// The signatures of common formats that are not log output, each with its description for the error message.
const MAGIC_NUMBERS: [(&[u8], &str); 11] = [
    (b"\x1f\x8b", "compressed by gzip: unpack it first (gunzip)"),
    (b"\x28\xb5\x2f\xfd", "compressed by zstd: unpack it first (unzstd)"),
    (b"\xfd7zXZ", "compressed by xz: unpack it first (unxz)"),
    (b"BZh", "compressed by bzip2: unpack it first (bunzip2)"),
    (b"PK\x03\x04", "a zip archive: unpack it first (unzip)"),
    (b"\x89PNG", "an image: save the log output as text"),
    (b"\xff\xd8\xff", "an image: save the log output as text"),
    (b"GIF8", "an image: save the log output as text"),
    (b"RIFF", "an image or audio: save the log output as text"),
    (b"%PDF", "a PDF: save the log output as text"),
    (b"\x7fELF", "an executable: pass its log output instead"),
];

/// `head` is the beginning of the file.
pub fn detect(head: &[u8]) -> FileKind {
    for (magic_number, description) in MAGIC_NUMBERS {
        if head.starts_with(magic_number) {
            return FileKind::Other(description);
        }
    }

    let is_own_web_page = head.starts_with(b"<!") && String::from_utf8_lossy(head).contains("<title>raft-lab");
    if is_own_web_page {
        return FileKind::Other("a saved web page: open it, click \"Save the log output\", and pass that file");
    }

    match utf16_byte_order(head) {
        Some(byte_order) => FileKind::Utf16(byte_order),
        None => FileKind::Utf8,
    }
}

/// Returns `None` if the file does not look like UTF-16.
fn utf16_byte_order(head: &[u8]) -> Option<ByteOrder> {
    match head {
        // In UTF-16, each ASCII character has one zero byte. Look at the first two characters.
        [first, 0, second, 0, ..] if *first > 0 && *second > 0 => Some(ByteOrder::Little),
        [0, first, 0, second, ..] if *first > 0 && *second > 0 => Some(ByteOrder::Big),
        // Otherwise, look for a byte order mark.
        _ => ByteOrder::of(head),
    }
}
