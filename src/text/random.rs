//! A seedable pseudorandom number generator for timeouts, ids and simulations. It is not cryptographically secure.
//!
//! The algorithm is xoshiro256** 1.0 (D. Blackman and S. Vigna, "Scrambled Linear Pseudorandom Number Generators",
//! 2021). As its authors recommend, it is seeded with SplitMix64 (G. Steele, D. Lea and C. Flood, "Fast Splittable
//! Pseudorandom Number Generators", OOPSLA 2014).

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::time::Duration;

#[derive(Clone, Debug)]
pub struct Random {
    state: [u64; 4],
}

/// Advances a SplitMix64 state, and returns the next number. The constants are those of the published algorithm.
fn split_mix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);

    // Scramble a copy of the state, so that each of its bits affects all bits of the result.
    let mut z = *state;
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

impl Random {
    /// Creates a deterministic generator: equal seeds produce equal sequences.
    pub fn from_seed(mut seed: u64) -> Random {
        let mut state = [0; 4];
        for word in &mut state {
            *word = split_mix(&mut seed);
        }
        Random { state }
    }

    /// Creates a generator seeded by the operating system. The only source of entropy in std is the random key of its
    /// hash maps. A thread draws that key only once, and increments it for each later use. To add variation, the
    /// process id and the time are mixed in.
    pub fn from_os() -> Random {
        let mut hasher = RandomState::new().build_hasher();
        hasher.write_u32(std::process::id());
        if let Ok(time) = std::time::UNIX_EPOCH.elapsed() {
            hasher.write_u128(time.as_nanos());
        }
        Random::from_seed(hasher.finish())
    }

    /// Returns 64 random bits. This is one step of xoshiro256**, with the names and constants of its authors.
    pub fn next_u64(&mut self) -> u64 {
        let s = &mut self.state;
        let result = s[1].wrapping_mul(5).rotate_left(7).wrapping_mul(9);

        // Advance the state with the operations that give the algorithm its name: XOR, shift, rotate.
        let t = s[1] << 17;
        s[2] ^= s[0];
        s[3] ^= s[1];
        s[1] ^= s[2];
        s[0] ^= s[3];
        s[2] ^= t;
        s[3] = s[3].rotate_left(45);

        result
    }

    /// Returns a uniformly distributed number in `0..n`, or 0 if `n` is 0.
    ///
    /// The method is from D. Lemire, "Fast Random Integer Generation in an Interval", 2019.
    pub fn below(&mut self, n: u64) -> u64 {
        loop {
            // The product is less than `n * 2^64`, so its high half is less than `n`.
            let product = u128::from(self.next_u64()) * u128::from(n);
            let high_half = (product >> 64) as u64;
            let low_half = product as u64;

            // The 2^64 possible draws do not divide evenly among `n` results, so `2^64 % n` surplus draws are retried:
            // those whose low half is less than that number. For example, with 3-bit draws and `n = 3`, the draws 0 to
            // 7 would give 0, 0, 0, 1, 1, 1, 2, 2. Rejecting the draws 0 and 3 leaves two for each result.
            //
            // 2^64 does not fit in a `u64`, but `n.wrapping_neg()` is `2^64 - n`, which has the same remainder. The
            // first comparison only avoids the division, which is slow, and impossible if `n` is 0.
            let is_surplus = low_half < n && low_half < n.wrapping_neg() % n;
            if !is_surplus {
                return high_half;
            }
        }
    }

    /// Returns a duration in `min..=max` with nanosecond resolution, or `min` if `max <= min`.
    pub fn duration(&mut self, min: Duration, max: Duration) -> Duration {
        let width = max.saturating_sub(min);
        let width_nanos = u64::try_from(width.as_nanos()).unwrap_or(u64::MAX);

        // Add 1, so that `max` itself is a possible result.
        let offset_nanos = self.below(width_nanos.saturating_add(1));
        min + Duration::from_nanos(offset_nanos)
    }

    /// Returns true with probability `1 / n`, and never if `n` is 0.
    pub fn one_in(&mut self, n: u64) -> bool {
        n > 0 && self.below(n) == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn split_mix_matches_test_vectors() {
        let mut state = 1_234_567;
        let numbers: [u64; 3] = std::array::from_fn(|_| split_mix(&mut state));
        assert_eq!(numbers, [6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423]);
    }

    #[test]
    fn xoshiro_matches_test_vectors() {
        let mut random = Random { state: [1, 2, 3, 4] };
        let numbers: [u64; 5] = std::array::from_fn(|_| random.next_u64());
        assert_eq!(numbers, [11520, 0, 1_509_978_240, 1_215_971_899_390_074_240, 1_216_172_134_540_287_360]);
    }

    #[test]
    fn below_is_bounded_and_uniform() {
        let mut random = Random::from_seed(7);
        let mut counts = [0; 6];
        for _ in 0..60_000 {
            counts[random.below(6) as usize] += 1;
        }
        assert!(counts.iter().all(|count| (9_500..10_500).contains(count)), "{counts:?}");
        assert_eq!((random.below(0), random.below(1)), (0, 0));
    }

    #[test]
    fn durations_stay_in_their_range() {
        let mut random = Random::from_seed(8);
        let (min, max) = (Duration::from_nanos(6), Duration::from_nanos(10));
        let samples: std::collections::BTreeSet<Duration> = (0..1000).map(|_| random.duration(min, max)).collect();
        assert_eq!(samples.len(), 5);
        assert_eq!((samples.first(), samples.last()), (Some(&min), Some(&max)));
        assert_eq!(random.duration(max, min), max);
    }

    #[test]
    fn os_seeds_differ() {
        assert_ne!(Random::from_os().next_u64(), Random::from_os().next_u64());
        assert_eq!(Random::from_seed(5).next_u64(), Random::from_seed(5).next_u64());
    }
}
