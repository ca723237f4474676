//! Fast byte search, for the parsers. Scans a *chunk* of bytes at a time, in a loop that the compiler *vectorizes*: it
//! tests many bytes with one instruction.
//!
//! That works only if the loop has no branch. A predicate must therefore use `|` in place of `||` and `matches!`.

/// The chunk size of [`match_bits`], whose result has one bit for each byte.
pub(super) const CHUNK_BYTES: usize = u64::BITS as usize;
/// The chunk size of [`first_match`]. It is smaller, because the match is often near, such as the space after a word.
const SHORT_CHUNK_BYTES: usize = 32;

/// Returns the index of the first occurrence of `needle`.
pub fn find_byte(bytes: &[u8], needle: u8) -> Option<usize> {
    first_match(bytes, |byte| byte == needle)
}

/// Returns the index of the first byte that matches.
pub fn first_match(bytes: &[u8], is_match: impl Fn(u8) -> bool + Copy) -> Option<usize> {
    let skipped_len = skip_chunks::<SHORT_CHUNK_BYTES>(bytes, is_match);

    // Continue byte by byte, either in the chunk with the match or in the bytes after the last whole chunk.
    let index_in_rest = bytes[skipped_len..].iter().position(|byte| is_match(*byte))?;
    Some(skipped_len + index_in_rest)
}

/// Returns the total length of the leading whole chunks, of `N` bytes each, in which no byte matches.
pub(super) fn skip_chunks<const N: usize>(bytes: &[u8], is_match: impl Fn(u8) -> bool) -> usize {
    // `as_chunks` views the bytes as arrays of a fixed length.
    let (chunks, _) = bytes.as_chunks::<N>();

    let mut skipped_len = 0;
    for chunk in chunks {
        // Test every byte, even after a match, and collect the results in a number. That needs no branch.
        let mut has_match = 0;
        for byte in chunk {
            has_match |= is_match(*byte) as u8;
        }

        if has_match != 0 {
            break;
        }
        skipped_len += N;
    }
    skipped_len
}

/// Tests the first chunk of `bytes`, which may be incomplete. Bit `i` of the result is set if `bytes[i]` matches.
pub(super) fn match_bits(bytes: &[u8], is_match: impl Fn(u8) -> bool) -> u64 {
    let mut flags = [0; CHUNK_BYTES];
    for (flag, byte) in flags.iter_mut().zip(bytes) {
        *flag = is_match(*byte) as u8;
    }

    // A shortcut for short strings, most of which have no match.
    if flags == [0; CHUNK_BYTES] {
        return 0;
    }

    let (groups, _) = flags.as_chunks::<8>();
    let packed_groups = std::array::from_fn(|number| pack_flags(groups[number]));
    u64::from_le_bytes(packed_groups)
}

/// Turns eight flags, each 0 or 1, into the bits of one byte.
///
/// Flag `i` is bit `8 * i` of the number. The multiplication adds eight shifted copies of the number, and one of them
/// has that flag at bit `56 + i`. No two flags land on the same bit, so there is no carry.
fn pack_flags(flags: [u8; 8]) -> u8 {
    let product = u64::from_le_bytes(flags).wrapping_mul(0x0102_0408_1020_4080);
    (product >> 56) as u8
}
