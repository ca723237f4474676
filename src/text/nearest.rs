//! Spelling suggestions for mistyped words.

/// Returns the candidate that is most similar to `word`, or `None` if none is close enough.
pub fn nearest<'a>(word: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    // Allow one edit per three letters, or a prefix of a candidate.
    let most = word.len().div_ceil(3);
    let near = known.filter(|name| (word.len() >= 2 && name.starts_with(word)) || distance(word, name) <= most);
    near.min_by_key(|name| distance(word, name))
}

/// Returns the number of substitutions, insertions, deletions and adjacent swaps that turn `a` into `b`.
fn distance(one: &str, other: &str) -> usize {
    const MOST: usize = 40;
    let (one, other) = (one.as_bytes(), other.as_bytes());
    if one.len().max(other.len()) > MOST {
        return usize::MAX;
    }
    let mut rows = vec![(0..=other.len()).collect::<Vec<usize>>()];
    for i in 1..=one.len() {
        let mut row = vec![i];
        for j in 1..=other.len() {
            let change = rows[i - 1][j - 1] + usize::from(one[i - 1] != other[j - 1]);
            let mut least = change.min(rows[i - 1][j] + 1).min(row[j - 1] + 1);
            if i > 1 && j > 1 && one[i - 1] == other[j - 2] && one[i - 2] == other[j - 1] {
                least = least.min(rows[i - 2][j - 2] + 1);
            }
            row.push(least);
        }
        rows.push(row);
    }
    rows[one.len()][other.len()]
}
