//! The checksum CRC-32, as in IEEE 802.3 (Ethernet), gzip and PNG. It detects any damage within 32 consecutive bits,
//! but does not protect against tampering. Callers need only [`crc32`].
//!
//! A CRC is the remainder of dividing the input, read as a polynomial with one coefficient per bit, by a fixed
//! polynomial. In this variant, each byte starts with its lowest bit, and the initial and final values are inverted.
//!
//! The basic algorithm keeps a 32-bit *state*, and advances it over each byte with one table lookup. Two techniques
//! make it faster. Both work because the CRC is *linear*: the contribution of each part of the input can be computed
//! separately, and the contributions can then be combined with XOR.
//!
//! - A *block* of eight bytes is processed per step, using eight tables ("slicing-by-8": M. Kounavis and F. Berry, "A
//!   Systematic Approach to Building High Performance Software-based CRC Generators", ISCC 2005).
//! - A long input is first *folded* into its last 1,200 bytes, in a way that keeps the CRC. That takes only XORs, which
//!   the CPU does for many bytes at once (S. Russell, "Chorba: A novel CRC32 implementation", 2024).

/// The divisor, 0x04C11DB7, with its bits reversed.
const POLYNOMIAL: u32 = 0xedb8_8320;

const BYTES_PER_BLOCK: usize = 8;
const BYTES_PER_WORD: usize = 4;

/// The number of words that remain after folding.
const TAIL_WORDS: usize = 300;
/// Words are folded one *strip* of this many at a time, so that the [`Window`] stays small.
const STRIP_WORDS: usize = 1024;
/// A shorter input is faster without folding.
const MIN_FOLDED_BYTES: usize = 2048;

type Block = [u8; BYTES_PER_BLOCK];
type Word = [u8; BYTES_PER_WORD];
/// One entry for each value of a byte.
type Table = [u32; 256];
/// The last [`TAIL_WORDS`] words that were folded, followed by room for a strip.
type Window = [u32; TAIL_WORDS + STRIP_WORDS];

/// `TABLES[k][b]` is the contribution to the state of byte `b` followed by `k` zero bytes.
static TABLES: [Table; BYTES_PER_BLOCK] = build_tables();

/// Returns the CRC-32 of `bytes`, continuing from the checksum of the preceding bytes (initially 0).
/// `crc32(crc32(0, a), b)` is the checksum of `a` followed by `b`.
pub fn crc32(initial: u32, bytes: &[u8]) -> u32 {
    let state = !initial;
    if bytes.len() < MIN_FOLDED_BYTES {
        return !update(state, bytes);
    }

    // `as_chunks::<N>` views a slice as arrays of `N` items, and also returns the items that are left over.
    let (words, last_bytes) = bytes.as_chunks::<BYTES_PER_WORD>();
    let tail = fold(state, words);

    let state = update(0, tail.as_flattened());
    !update(state, last_bytes)
}

/// Shortens `words` to [`TAIL_WORDS`] words. Advancing state 0 over the result equals advancing `state` over `words`.
///
/// x^300 + x^155 + x^117 + x^89 + 1 is a multiple of the divisor. With XOR as addition, squaring a polynomial only
/// doubles its exponents. Squaring it five times therefore gives a multiple with the same distances between its terms,
/// but counted in 32-bit words.
///
/// Adding a multiple does not change the remainder. So a word can be replaced by zero, if it is XORed into the words
/// that come 300 − 155, 300 − 117, 300 − 89 and 300 places later. That is done to all words but the last 300. The zeros
/// can then be left out, because they do not change state 0.
fn fold(state: u32, words: &[Word]) -> [Word; TAIL_WORDS] {
    let (head, tail) = words.split_at(words.len() - TAIL_WORDS);

    // `window[0]` is XORed into the first word and no other. So this adds the state, as `update_block` does.
    let mut window: Window = [0; _];
    window[0] = state;

    for strip in head.chunks(STRIP_WORDS) {
        for at in 0..strip.len() {
            window[TAIL_WORDS + at] = add_earlier_words(strip[at], &window, at);
        }
        window.copy_within(strip.len()..strip.len() + TAIL_WORDS, 0);
    }

    // The words of the tail stay, so they are not XORed into later ones.
    window[TAIL_WORDS..].fill(0);
    std::array::from_fn(|at| add_earlier_words(tail[at], &window, at).to_le_bytes())
}

/// XORs the four earlier words into `word`. That belongs at `window[at + 300]`, so `window[at + 155]` is 300 − 155
/// places before it.
#[inline(always)]
fn add_earlier_words(word: Word, window: &Window, at: usize) -> u32 {
    u32::from_le_bytes(word) ^ window[at + 155] ^ window[at + 117] ^ window[at + 89] ^ window[at]
}

/// Advances the state over `bytes`.
fn update(mut state: u32, bytes: &[u8]) -> u32 {
    let (blocks, last_bytes) = bytes.as_chunks::<BYTES_PER_BLOCK>();
    for block in blocks {
        state = update_block(state, *block);
    }
    for byte in last_bytes {
        state = update_byte(state, *byte, &TABLES[0]);
    }
    state
}

/// Advances the state over eight bytes.
#[inline(always)]
fn update_block(state: u32, block: Block) -> u32 {
    let [a, b, c, d, e, f, g, h] = block;

    // The old state enters the result by being XORed into the first four bytes.
    let first_half = state ^ u32::from_le_bytes([a, b, c, d]);
    let [a, b, c, d] = first_half.to_le_bytes();

    // A byte that is followed by `k` more bytes of the block uses table `k`.
    TABLES[7][a as usize]
        ^ TABLES[6][b as usize]
        ^ TABLES[5][c as usize]
        ^ TABLES[4][d as usize]
        ^ TABLES[3][e as usize]
        ^ TABLES[2][f as usize]
        ^ TABLES[1][g as usize]
        ^ TABLES[0][h as usize]
}

/// Advances the state over one byte. `byte_table` is `TABLES[0]`. It is a parameter because this function also serves
/// to build the tables.
#[inline(always)]
const fn update_byte(state: u32, byte: u8, byte_table: &Table) -> u32 {
    let low_byte = state as u8;
    (state >> 8) ^ byte_table[(low_byte ^ byte) as usize]
}

// The functions below run at compile time. They use `while`, because a `const fn` cannot use `for`.

/// Builds `TABLES[0]` from the definition of the CRC: a division by the polynomial, one bit at a time.
const fn build_byte_table() -> Table {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        let mut state = byte as u32;
        let mut bit = 0;
        while bit < 8 {
            let is_low_bit_set = state & 1 == 1;
            state >>= 1;
            if is_low_bit_set {
                state ^= POLYNOMIAL;
            }
            bit += 1;
        }

        table[byte] = state;
        byte += 1;
    }
    table
}

/// Builds [`TABLES`]. Each table is the previous one, advanced over one more zero byte.
const fn build_tables() -> [Table; BYTES_PER_BLOCK] {
    let mut tables = [[0; 256]; BYTES_PER_BLOCK];
    tables[0] = build_byte_table();

    let mut k = 1;
    while k < BYTES_PER_BLOCK {
        let mut byte = 0;
        while byte < 256 {
            let previous = tables[k - 1][byte];
            tables[k][byte] = update_byte(previous, 0, &tables[0]);
            byte += 1;
        }
        k += 1;
    }
    tables
}

#[cfg(test)]
mod tests {
    use super::super::random::Random;
    use super::*;

    /// A bit-by-bit reference implementation.
    fn reference_crc32(initial: u32, bytes: &[u8]) -> u32 {
        let mut crc = !initial;
        for byte in bytes {
            crc ^= u32::from(*byte);
            for _ in 0..8 {
                crc = if crc & 1 == 1 { (crc >> 1) ^ POLYNOMIAL } else { crc >> 1 };
            }
        }
        !crc
    }

    fn random_bytes(random: &mut Random, len: usize) -> Vec<u8> {
        (0..len).map(|_| random.next_u64() as u8).collect()
    }

    /// The standard check value of CRC-32, as listed in CRC catalogues.
    #[test]
    fn matches_the_standard_check_value() {
        assert_eq!(crc32(0, b"123456789"), 0xcbf4_3926);
    }

    /// 10,000 bytes are more than two strips and the tail.
    #[test]
    fn matches_the_reference_for_every_length() {
        let mut random = Random::from_seed(1);
        let bytes = random_bytes(&mut random, 10_000);
        let initial = random.next_u64() as u32;

        let mut expected = initial;
        assert_eq!(crc32(initial, &[]), expected);
        for len in 1..=bytes.len() {
            expected = reference_crc32(expected, &bytes[len - 1..len]);
            assert_eq!(crc32(initial, &bytes[..len]), expected, "{len} bytes");
        }
    }

    #[test]
    fn matches_the_reference_for_any_split() {
        let mut random = Random::from_seed(1);
        for len in (0..200).chain(1000..1060).chain(3050..3100).chain([65_536, 300_001]) {
            let bytes = random_bytes(&mut random, len);
            let (a, b) = bytes.split_at(random.below(len as u64 + 1) as usize);

            let expected = reference_crc32(0, &bytes);
            assert_eq!(crc32(0, &bytes), expected, "{len} bytes");
            assert_eq!(crc32(crc32(0, a), b), expected, "{len} bytes, split at {}", a.len());
        }
    }
}
