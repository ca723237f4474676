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
//! - Each step depends on the previous one. Long inputs are therefore split into *groups* of four consecutive *lanes*,
//!   which the CPU can process in parallel ("interleaving": M. Adler in crc32c.c, 2013, and M. Kadatch and B. Jenkins,
//!   "Everything we know about CRC but afraid to forget", 2010).
//!
//! Measured on 64 KiB: 2.5 GB/s with one lane, 8 GB/s with four.

/// The divisor, 0x04C11DB7, with its bits reversed.
const POLYNOMIAL: u32 = 0xedb8_8320;

const BYTES_PER_BLOCK: usize = 8;
const BLOCKS_PER_LANE: usize = 32;
const LANES_PER_GROUP: usize = 4;

type Block = [u8; BYTES_PER_BLOCK];
type Lane = [Block; BLOCKS_PER_LANE];
/// One entry for each value of a byte.
type Table = [u32; 256];

/// `TABLES[k][b]` is the contribution to the state of byte `b` followed by `k` zero bytes.
static TABLES: [Table; BYTES_PER_BLOCK] = build_tables();
/// `SHIFT[k][b]` is the result of advancing a state over one lane of zero bytes, if byte `k` of that state is `b` and
/// its other bytes are zero.
static SHIFT: [Table; 4] = build_shift_tables();

/// Returns the CRC-32 of `bytes`, continuing from the checksum of the preceding bytes (initially 0).
/// `crc32(crc32(0, a), b)` is the checksum of `a` followed by `b`.
pub fn crc32(initial: u32, bytes: &[u8]) -> u32 {
    // Split the input into whole groups, then the blocks that fill no group, then the bytes that fill no block.
    // `as_chunks::<N>` views a slice as arrays of `N` items, and also returns the items that are left over.
    let (blocks, last_bytes) = bytes.as_chunks::<BYTES_PER_BLOCK>();
    let (lanes, _) = blocks.as_chunks::<BLOCKS_PER_LANE>();
    let (groups, _) = lanes.as_chunks::<LANES_PER_GROUP>();
    let blocks_in_groups = groups.len() * LANES_PER_GROUP * BLOCKS_PER_LANE;
    let last_blocks = &blocks[blocks_in_groups..];

    let mut state = !initial;
    for group in groups {
        state = update_group(state, group);
    }
    for block in last_blocks {
        state = update_block(state, *block);
    }
    for byte in last_bytes {
        state = update_byte(state, *byte, &TABLES[0]);
    }
    !state
}

/// Advances the state over four lanes.
#[inline(always)]
fn update_group(state: u32, lanes: &[Lane; LANES_PER_GROUP]) -> u32 {
    // Each lane has its own state. Only the first lane continues from the preceding input.
    let mut first = state;
    let mut second = 0;
    let mut third = 0;
    let mut fourth = 0;

    // The lanes are unrolled by hand. In a build with several codegen units, an iterator over them is not inlined, and
    // costs one call per block.
    let [first_lane, second_lane, third_lane, fourth_lane] = lanes;
    for at in 0..BLOCKS_PER_LANE {
        first = update_block(first, first_lane[at]);
        second = update_block(second, second_lane[at]);
        third = update_block(third, third_lane[at]);
        fourth = update_block(fourth, fourth_lane[at]);
    }

    // To append a lane, advance over as many zero bytes, and then add the lane's own contribution.
    let after_second = shift_lane(first) ^ second;
    let after_third = shift_lane(after_second) ^ third;
    shift_lane(after_third) ^ fourth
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

/// Advances the state over one lane of zero bytes.
#[inline]
fn shift_lane(state: u32) -> u32 {
    let [a, b, c, d] = state.to_le_bytes();
    SHIFT[0][a as usize] ^ SHIFT[1][b as usize] ^ SHIFT[2][c as usize] ^ SHIFT[3][d as usize]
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

/// Builds [`SHIFT`]. Only the 32 states with a single set bit are advanced over the zero bytes. Because the CRC is
/// linear, the entry for any other byte is the XOR of the entries for its set bits.
const fn build_shift_tables() -> [Table; 4] {
    let byte_table = build_byte_table();
    let mut tables = [[0; 256]; 4];

    let mut bit = 0;
    while bit < 32 {
        // Advance the state in which only this bit is set.
        let mut state = 1 << bit;
        let mut zero_bytes = 0;
        while zero_bytes < BYTES_PER_BLOCK * BLOCKS_PER_LANE {
            state = update_byte(state, 0, &byte_table);
            zero_bytes += 1;
        }

        // Fill in the bytes whose highest set bit is this one. The entries for all smaller bytes are already known.
        // For example, the entry for 0b101 is `state` (the entry for 0b100) XOR the entry for 0b001.
        let table = &mut tables[bit / 8];
        let high_bit = 1 << (bit % 8);
        let mut low_bits = 0;
        while low_bits < high_bit {
            table[high_bit + low_bits] = state ^ table[low_bits];
            low_bits += 1;
        }

        bit += 1;
    }
    tables
}

#[cfg(test)]
mod tests {
    use super::super::random::Random;
    use super::*;

    /// A bit-by-bit reference implementation.
    fn reference_crc32(bytes: &[u8]) -> u32 {
        let mut crc = u32::MAX;
        for byte in bytes {
            crc ^= u32::from(*byte);
            for _ in 0..8 {
                crc = if crc & 1 == 1 { (crc >> 1) ^ POLYNOMIAL } else { crc >> 1 };
            }
        }
        !crc
    }

    /// The standard check value of CRC-32, as listed in CRC catalogues.
    #[test]
    fn matches_the_standard_check_value() {
        assert_eq!(crc32(0, b"123456789"), 0xcbf4_3926);
    }

    #[test]
    fn matches_the_reference_for_any_length_and_split() {
        let mut random = Random::from_seed(1);
        for len in (0..200).chain(1000..1060).chain(3050..3100) {
            let bytes: Vec<u8> = (0..len).map(|_| random.next_u64() as u8).collect();
            let (a, b) = bytes.split_at(random.below(len + 1) as usize);
            assert_eq!(crc32(0, &bytes), reference_crc32(&bytes));
            assert_eq!(crc32(crc32(0, a), b), reference_crc32(&bytes));
        }
    }
}
