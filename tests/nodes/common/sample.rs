//! Keeps the tests fast: a test with many cases runs only a random sample of them, unless the environment variable
//! `FULL` is 1. Also generates non-ASCII text.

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

/// Returns a string of `max_len` bytes, or up to three less. It mixes characters of every UTF-8 length.
pub fn multibyte_text(max_len: usize) -> String {
    // These four characters have 10 bytes in total.
    let text = "語я🙂x".repeat(max_len.div_ceil(10));
    text[..text.floor_char_boundary(max_len)].to_owned()
}
