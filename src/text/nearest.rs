//! Spelling suggestions for mistyped words.

/// Returns the candidate that is most similar to `word`, or `None` if none is close enough.
pub fn nearest<'a>(word: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    // A candidate is close enough if it needs at most one edit per three letters, or if it starts with `word`.
    let max_distance = word.len().div_ceil(3);
    let similar = candidates
        .filter(|name| (word.len() >= 2 && name.starts_with(word)) || edit_distance(word, name) <= max_distance);
    similar.min_by_key(|name| edit_distance(word, name))
}

/// Returns the number of substitutions, insertions, deletions and adjacent swaps that turn `a` into `b`.
fn edit_distance(a: &str, b: &str) -> usize {
    const MAX_LEN: usize = 40;
    let (a, b) = (a.as_bytes(), b.as_bytes());
    if a.len().max(b.len()) > MAX_LEN {
        return usize::MAX;
    }
    let mut rows = vec![(0..=b.len()).collect::<Vec<usize>>()];
    for i in 1..=a.len() {
        let mut row = vec![i];
        for j in 1..=b.len() {
            let substitution = rows[i - 1][j - 1] + usize::from(a[i - 1] != b[j - 1]);
            let mut best = substitution.min(rows[i - 1][j] + 1).min(row[j - 1] + 1);
            if i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] {
                best = best.min(rows[i - 2][j - 2] + 1);
            }
            row.push(best);
        }
        rows.push(row);
    }
    rows[a.len()][b.len()]
}
