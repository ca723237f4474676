//! Spelling suggestions for mistyped words, such as `status` for `stauts`.

/// Longer words are not compared, because that takes quadratic time.
const MAX_LEN: usize = 40;
/// The distance of words that are not compared. It is larger than any real distance.
const TOO_FAR: usize = usize::MAX;

/// Returns the candidate that is most similar to `word`, or `None` if none is close enough.
pub fn nearest<'a>(word: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let close_candidates = candidates.filter(|candidate| is_close(word, candidate));
    close_candidates.min_by_key(|candidate| edit_distance(word, candidate))
}

/// Returns whether `candidate` starts with `word`, or differs from it by at most one *edit* per three letters. An edit
/// substitutes, inserts or deletes a letter, or swaps two adjacent letters.
fn is_close(word: &str, candidate: &str) -> bool {
    let is_abbreviation = word.len() >= 2 && candidate.starts_with(word);
    let max_distance = word.len().div_ceil(3);
    is_abbreviation || edit_distance(word, candidate) <= max_distance
}

/// Returns the number of edits that turn `from` into `to`, or `TOO_FAR` if one of them is too long.
fn edit_distance(from: &str, to: &str) -> usize {
    if from.len() > MAX_LEN || to.len() > MAX_LEN {
        return TOO_FAR;
    }

    let from = from.as_bytes();
    let to = to.as_bytes();

    // `distance[i][j]` is the number of edits that turn the first `i` bytes of `from` into the first `j` bytes of `to`.
    let mut distance = vec![vec![0; to.len() + 1]; from.len() + 1];
    for i in 0..=from.len() {
        for j in 0..=to.len() {
            if i == 0 || j == 0 {
                // One prefix is empty, so each byte of the other costs one edit.
                distance[i][j] = i.max(j);
                continue;
            }

            // Take the cheapest way to deal with the last byte of each prefix.
            let substitution_cost = if from[i - 1] == to[j - 1] { 0 } else { 1 };
            let by_substitution = distance[i - 1][j - 1] + substitution_cost;
            let by_deletion = distance[i - 1][j] + 1;
            let by_insertion = distance[i][j - 1] + 1;
            let mut best = by_substitution.min(by_deletion).min(by_insertion);

            if ends_with_swapped_pair(&from[..i], &to[..j]) {
                let by_swap = distance[i - 2][j - 2] + 1;
                best = best.min(by_swap);
            }
            distance[i][j] = best;
        }
    }
    distance[from.len()][to.len()]
}

/// Returns whether `a` and `b` end with the same two bytes in opposite order.
fn ends_with_swapped_pair(a: &[u8], b: &[u8]) -> bool {
    if a.len() < 2 {
        return false;
    }

    let last = a[a.len() - 1];
    let second_last = a[a.len() - 2];
    b.ends_with(&[last, second_last])
}
