//! Provides sample text, and selects the cases that a test runs. By default, a test runs a random sample. With the
//! environment variable `FULL=1`, it runs all cases.

use std::env;

use raft_lab::text::random::Random;

pub fn is_full_run() -> bool {
    env::var_os("FULL").is_some_and(|value| value == "1")
}

/// Returns the value of the environment variable `SEED`, or a random seed if it is unset. Prints the seed, so that a
/// failure can be reproduced.
pub fn test_seed() -> u64 {
    let seed = env::var("SEED").map_or_else(|_| Random::from_os().below(1_000_000), |seed| seed.parse().unwrap());
    println!("SEED={seed}");
    seed
}

/// Returns at most `count` randomly chosen items, in their original order.
pub fn random_subset<T>(items: impl IntoIterator<Item = T>, count: usize, seed: u64) -> Vec<T> {
    let (mut items, mut rng) = (Vec::from_iter(items), Random::from_seed(seed));
    while items.len() > count {
        items.remove(rng.below(items.len() as u64) as usize);
    }
    assert!(!items.is_empty(), "there is nothing to choose from");
    items
}

/// Like [`random_subset`], but returns all items if `FULL=1` is set.
pub fn sample_unless_full<T>(items: impl IntoIterator<Item = T>, count: usize, seed: u64) -> Vec<T> {
    random_subset(items, if is_full_run() { usize::MAX } else { count }, seed)
}

/// Returns a string of `bytes` bytes, or up to three less, whose characters have 3, 2, 4 and 1 bytes.
pub fn multibyte_text(bytes: usize) -> String {
    let text = "語я🙂x".repeat(bytes.div_ceil(10));
    text[..text.floor_char_boundary(bytes)].to_owned()
}
