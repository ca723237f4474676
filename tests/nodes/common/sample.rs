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
    let seed = match env::var("SEED") {
        Ok(seed) => seed.parse().unwrap(),
        Err(_) => Random::from_os().below(1_000_000),
    };
    println!("SEED={seed}");
    seed
}

/// Returns at most `count` randomly chosen items, in their original order.
pub fn random_subset<T>(items: impl IntoIterator<Item = T>, count: usize, seed: u64) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    let mut rng = Random::from_seed(seed);
    while items.len() > count {
        let index = rng.below(items.len() as u64) as usize;
        items.remove(index);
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
    // These four characters have 10 bytes in total.
    let text = "語я🙂x".repeat(bytes.div_ceil(10));
    text[..text.floor_char_boundary(bytes)].to_owned()
}
