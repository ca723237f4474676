//! Fast byte search, for the parsers. Scans 32 bytes at a time, in a loop that the compiler *vectorizes*: it tests many
//! bytes with one instruction.
//!
//! Measured on 64 KiB: 6.6 GB/s. A byte-by-byte search reaches 1.3 GB/s. A predicate that uses `matches!` and returns
//! `bool` reaches only 0.6 GB/s, because it compiles to branches.

const SCAN_WIDTH: usize = 32;

/// Returns the index of the first occurrence of `needle`.
pub fn find_byte(bytes: &[u8], needle: u8) -> Option<usize> {
    first_match(bytes, |byte| u8::from(byte == needle))
}

/// Returns the index of the first byte for which `predicate` is nonzero. The predicate returns a number to avoid
/// branches.
pub(super) fn first_match(bytes: &[u8], predicate: impl Fn(u8) -> u8) -> Option<usize> {
    // This loop tests every byte of the chunk, even after a match. Without an early exit it has no branch, so the
    // compiler can vectorize it. `chunk` is a double reference, because `take_while` passes a reference to each item.
    let has_no_match = |chunk: &&[u8; SCAN_WIDTH]| {
        let mut any_match = 0;
        for byte in *chunk {
            any_match |= predicate(*byte);
        }
        any_match == 0
    };

    // Skip whole chunks up to the first one with a match. `as_chunks` views the bytes as arrays of a fixed length.
    let (chunks, _) = bytes.as_chunks::<SCAN_WIDTH>();
    let skipped_chunks = chunks.iter().take_while(has_no_match).count();
    let skipped_len = skipped_chunks * SCAN_WIDTH;

    // Continue byte by byte, either in that chunk or in the bytes after the last whole chunk.
    let rest = &bytes[skipped_len..];
    let index_in_rest = rest.iter().position(|byte| predicate(*byte) != 0)?;
    Some(skipped_len + index_in_rest)
}
