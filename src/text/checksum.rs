//! CRC-32 as in IEEE 802.3 (Ethernet), gzip and PNG: polynomial 0x04C11DB7, reflected, with initial value and final XOR
//! of all ones. It detects all burst errors of up to 32 bits, but does not protect against tampering.
//!
//! Eight bytes are processed per step, using eight tables ("slicing-by-8": M. Kounavis and F. Berry, "A Systematic
//! Approach to Building High Performance Software-based CRC Generators", ISCC 2005). Each step depends on the previous
//! one, so long inputs are split into four independent lanes ("interleaving": M. Adler in crc32c.c, 2013, and M.
//! Kadatch and B. Jenkins, "Everything we know about CRC but afraid to forget", 2010).
//!
//! Measured on 64 KiB: 2.5 GB/s with one lane, 8 GB/s with four.

/// 0x04C11DB7 with its bits reversed.
const POLYNOMIAL: u32 = 0xedb8_8320;
const LANES: usize = 4;
/// The number of eight-byte blocks that each lane processes before the lanes are combined.
const BLOCKS_PER_LANE: usize = 32;

/// `TABLES[k][b]` is the contribution to the CRC of byte `b` followed by `k` zero bytes.
static TABLES: [[u32; 256]; 8] = build_tables();
/// `SHIFT[k][b]` is the CRC state `b << (8 * k)`, advanced over one lane of zero bytes.
static SHIFT: [[u32; 256]; 4] = build_shift_tables();

const fn build_tables() -> [[u32; 256]; 8] {
    let mut tables = [[0; 256]; 8];
    let mut byte = 0;
    while byte < 256 {
        let mut crc = byte as u32;
        let mut bit = 0;
        while bit < 8 {
            crc = if crc & 1 == 1 { (crc >> 1) ^ POLYNOMIAL } else { crc >> 1 };
            bit += 1;
        }
        tables[0][byte] = crc;
        byte += 1;
    }
    let mut table = 1;
    while table < 8 {
        let mut byte = 0;
        while byte < 256 {
            let previous: u32 = tables[table - 1][byte];
            tables[table][byte] = (previous >> 8) ^ tables[0][(previous & 0xff) as usize];
            byte += 1;
        }
        table += 1;
    }
    tables
}

/// Builds [`SHIFT`]. Without the initial and final XOR, the CRC is linear. The entry for a byte is therefore the XOR of
/// the entries for its set bits.
const fn build_shift_tables() -> [[u32; 256]; 4] {
    let byte_table = build_tables()[0];
    let mut shift = [[0; 256]; 4];
    let mut bit = 0;
    while bit < 32 {
        let mut crc: u32 = 1 << bit;
        let mut zero_bytes = 0;
        while zero_bytes < 8 * BLOCKS_PER_LANE {
            crc = (crc >> 8) ^ byte_table[(crc & 0xff) as usize];
            zero_bytes += 1;
        }
        // Fill in all byte values whose highest set bit is this one.
        let (table, high_bit) = (bit / 8, 1 << (bit % 8));
        let mut low_bits = 0;
        while low_bits < high_bit {
            shift[table][high_bit + low_bits] = shift[table][low_bits] ^ crc;
            low_bits += 1;
        }
        bit += 1;
    }
    shift
}

/// Returns the CRC-32 of `bytes`, continuing from the checksum of the preceding bytes (initially 0).
/// `crc32(crc32(0, a), b)` is the checksum of `a` followed by `b`.
pub fn crc32(initial: u32, bytes: &[u8]) -> u32 {
    let mut crc = !initial;
    let (blocks, rest) = bytes.as_chunks::<8>();
    let (groups, _) = blocks.as_chunks::<BLOCKS_PER_LANE>().0.as_chunks::<LANES>();
    for group in groups {
        // The lanes are unrolled by hand. In a build with several codegen units, an iterator over them is not inlined,
        // and costs one call per block.
        let [first, second, third, fourth] = group;
        let [mut a, mut b, mut c, mut d] = [crc, 0, 0, 0];
        for at in 0..BLOCKS_PER_LANE {
            a = update_block(a, first[at]);
            b = update_block(b, second[at]);
            c = update_block(c, third[at]);
            d = update_block(d, fourth[at]);
        }
        crc = shift_lane(shift_lane(shift_lane(a) ^ b) ^ c) ^ d;
    }
    for block in &blocks[groups.len() * LANES * BLOCKS_PER_LANE..] {
        crc = update_block(crc, *block);
    }
    for byte in rest {
        crc = (crc >> 8) ^ TABLES[0][((crc ^ u32::from(*byte)) & 0xff) as usize];
    }
    !crc
}

/// Advances the CRC over eight bytes.
#[inline(always)]
fn update_block(crc: u32, [a, b, c, d, e, f, g, h]: [u8; 8]) -> u32 {
    let [a, b, c, d] = (crc ^ u32::from_le_bytes([a, b, c, d])).to_le_bytes();
    TABLES[7][a as usize]
        ^ TABLES[6][b as usize]
        ^ TABLES[5][c as usize]
        ^ TABLES[4][d as usize]
        ^ TABLES[3][e as usize]
        ^ TABLES[2][f as usize]
        ^ TABLES[1][g as usize]
        ^ TABLES[0][h as usize]
}

/// Advances the CRC over one lane of zero bytes.
#[inline]
fn shift_lane(crc: u32) -> u32 {
    let [a, b, c, d] = crc.to_le_bytes();
    SHIFT[0][a as usize] ^ SHIFT[1][b as usize] ^ SHIFT[2][c as usize] ^ SHIFT[3][d as usize]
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
