//! A linearizability checker (Herlihy & Wing 1990) for the history of one key, whose value is a list of strings.
//!
//! The input is only the clients' requests and replies with their times; the checker uses no terms, indexes or logs. It
//! searches for a valid sequential order of the operations (Wing & Gong 1993). Each step of the search *places* one
//! more operation at the end of the order. Visited states are memoised (Lowe 2017). The search is fast enough only for
//! short histories.

use std::collections::HashSet;
use std::sync::Arc;

/// The maximum length of a history. Sets of operations are stored as the bits of a `u64`.
pub const MAX_OPERATIONS: usize = 64;
/// The search gives up with `Verdict::Undecided` after visiting this many states.
const MAX_VISITED_STATES: usize = 200_000;

pub type List = Vec<Arc<str>>;

/// The kind of an operation, with the strings that it wrote or read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Put(List),
    Append(List),
    /// The result is `None` if the key does not exist.
    Read(Option<List>),
}

/// An operation with the times of its request and its reply, on a global clock. An operation without a reply may take
/// effect at any time after its request, or never.
#[derive(Clone, Debug)]
pub struct Operation {
    pub invoked_at: u64,
    pub returned_at: Option<u64>,
    pub action: Action,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Linearizable,
    NotLinearizable,
    /// The history is too long, or the search has reached its limit.
    Undecided,
}

/// Checks that `history` is linearizable. The key must be missing at the start, and all written strings must be unique.
pub fn check(history: &[Operation]) -> Verdict {
    if history.len() > MAX_OPERATIONS {
        return Verdict::Undecided;
    }
    let mut search_order: Vec<usize> = (0..history.len()).collect();
    search_order.sort_by_key(|i| estimate_position(history, &history[*i]));
    let seen_writes = history.iter().map(|operation| writes_seen_by(history, operation)).collect();
    let mut search = Search { history, search_order, seen_writes, visited: HashSet::new() };
    match search.can_linearize(0, Value::Missing) {
        true => Verdict::Linearizable,
        false if search.visited.len() > MAX_VISITED_STATES => Verdict::Undecided,
        false => Verdict::NotLinearizable,
    }
}

/// Returns a sort key that estimates when `operation` took effect. The estimate affects only the speed of the search.
///
/// A read sorts by its invocation time. A write sorts by the earliest reply that contains its first string, and then by
/// the position of the string in that reply. A write that no read has seen sorts by its own reply time.
fn estimate_position(history: &[Operation], operation: &Operation) -> (u64, usize) {
    let (Action::Put(values) | Action::Append(values)) = &operation.action else { return (operation.invoked_at, 0) };
    let observations = history.iter().filter_map(|other| match &other.action {
        Action::Read(Some(list)) => {
            let i = list.iter().position(|text| values.first() == Some(text))?;
            Some((other.returned_at.unwrap_or(u64::MAX), i))
        }
        _ => None,
    });
    observations.min().unwrap_or((operation.returned_at.unwrap_or(u64::MAX), 0))
}

/// Returns the set of writes that have a string in the result of `read`. Bit `i` stands for `history[i]`.
fn writes_seen_by(history: &[Operation], read: &Operation) -> u64 {
    let Action::Read(Some(list)) = &read.action else { return 0 };
    let is_seen_write = |operation: &Operation| match &operation.action {
        Action::Put(values) | Action::Append(values) => values.iter().any(|text| list.contains(text)),
        Action::Read(_) => false,
    };
    history.iter().enumerate().filter(|(_, operation)| is_seen_write(operation)).map(|(i, _)| 1 << i).sum()
}

/// The value of the key.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Value {
    Missing,
    List(List),
    /// Stands for any list that is not a prefix of an unplaced read's result. The contents of these lists no longer
    /// matter, so merging them into one value reduces the number of states.
    Unobserved,
}

struct Search<'a> {
    history: &'a [Operation],
    /// The order in which the operations are tried.
    search_order: Vec<usize>,
    /// The result of [`writes_seen_by`] for each operation.
    seen_writes: Vec<u64>,
    /// The visited states: a bit set of the placed operations, and the value after them.
    visited: HashSet<(u64, Value)>,
}

impl Search<'_> {
    /// Returns true if the order can be completed. `placed` is the bit set of the operations that are already in the
    /// order, and `value` is the key's value after them.
    fn can_linearize(&mut self, mut placed: u64, value: Value) -> bool {
        // First place the candidate reads that return `value`. This needs no backtracking: a read does not change the
        // value, and placing it can only add candidates.
        while let Some(i) = self.candidates(placed).find(|i| self.is_matching_read(*i, &value)) {
            placed |= 1 << i;
        }
        let Some(value) = self.prune_or_simplify(placed, value) else { return false };
        let must_be_placed =
            |(i, operation): (usize, &Operation)| operation.returned_at.is_some() && placed & (1 << i) == 0;
        if !self.history.iter().enumerate().any(must_be_placed) {
            return true;
        }
        if self.visited.len() > MAX_VISITED_STATES || !self.visited.insert((placed, value.clone())) {
            return false;
        }
        let candidates: Vec<usize> = self.candidates(placed).collect();
        candidates.into_iter().any(|i| {
            let value = match (&self.history[i].action, &value) {
                (Action::Read(_), _) => return false,
                (Action::Append(_), Value::Unobserved) => Value::Unobserved,
                (Action::Append(values), Value::List(list)) => Value::List([&list[..], values].concat()),
                (Action::Put(values) | Action::Append(values), _) => Value::List(values.clone()),
            };
            self.can_linearize(placed | 1 << i, value)
        })
    }

    fn is_matching_read(&self, i: usize, value: &Value) -> bool {
        match (&self.history[i].action, value) {
            (Action::Read(None), Value::Missing) => true,
            (Action::Read(Some(read)), Value::List(list)) => read == list,
            _ => false,
        }
    }

    /// Returns `None` if an unplaced read has become impossible, so that the search can backtrack. Otherwise returns
    /// `value`, simplified to `Unobserved` if no unplaced read depends on it.
    fn prune_or_simplify(&self, placed: u64, value: Value) -> Option<Value> {
        let mut is_observed = false;
        for (i, operation) in self.history.iter().enumerate().filter(|(i, _)| placed & (1 << i) == 0) {
            match (&operation.action, &value) {
                (Action::Read(None), Value::Missing) => is_observed = true,
                (Action::Read(None), _) => return None,
                (Action::Read(Some(read)), Value::List(list)) if read.starts_with(list) => is_observed = true,
                // The read has seen a placed write, but its result does not start with the current list. Strings are
                // unique, so no later write can produce that result.
                (Action::Read(Some(_)), _) if self.seen_writes[i] & placed != 0 => return None,
                _ => {}
            }
        }
        Some(if is_observed || value == Value::Missing { value } else { Value::Unobserved })
    }

    /// Returns the operations that may be placed next. An operation qualifies if no unplaced operation returned before
    /// it was invoked.
    fn candidates(&self, placed: u64) -> impl Iterator<Item = usize> {
        let is_unplaced = move |i: &usize| placed & (1 << i) == 0;
        let indexes = self.search_order.iter().copied();
        let first_return = indexes.clone().filter(is_unplaced).filter_map(|i| self.history[i].returned_at).min();
        indexes
            .filter(is_unplaced)
            .filter(move |i| first_return.is_none_or(|first| self.history[*i].invoked_at < first))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(words: &str) -> List {
        words.split_whitespace().map(Arc::from).collect()
    }

    /// Checks a history of `(invoked_at, returned_at, text)` tuples. A return time of 0 means no reply. The text is
    /// `put`, `append` or `read`, followed by the strings. The text `missing` is a read that finds no key.
    fn parse_and_check(history: &[(u64, u64, &str)]) -> Verdict {
        let operation = |(invoked_at, returned_at, text): &(u64, u64, &str)| {
            let (kind, words) = text.split_once(' ').unwrap_or((text, ""));
            let action = match kind {
                "put" => Action::Put(list(words)),
                "append" => Action::Append(list(words)),
                "missing" => Action::Read(None),
                _ => Action::Read(Some(list(words))),
            };
            Operation { invoked_at: *invoked_at, returned_at: (*returned_at > 0).then_some(*returned_at), action }
        };
        check(&history.iter().map(operation).collect::<Vec<_>>())
    }

    #[test]
    fn accepts_linearizable_histories() {
        let histories: &[&[(u64, u64, &str)]] = &[
            &[],
            &[(1, 2, "missing"), (3, 4, "put a"), (5, 6, "read a")],
            &[(1, 2, "append a"), (3, 4, "append b"), (5, 6, "read a b")],
            // Concurrent writes may take effect in either order.
            &[(1, 9, "append a"), (2, 8, "append b"), (10, 11, "read b a")],
            &[(1, 9, "append a"), (2, 8, "put b"), (10, 11, "read b")],
            // A read that overlaps a write may return the old or the new value.
            &[(1, 9, "put a"), (2, 3, "missing"), (4, 5, "read a"), (6, 7, "read a")],
            // A write without a reply may take effect late, or never.
            &[(1, 0, "put a"), (2, 3, "missing"), (4, 5, "put b"), (6, 7, "read a")],
            &[(1, 0, "put a"), (2, 3, "put b"), (4, 5, "read b")],
            // A key can hold an empty list.
            &[(1, 2, "put a"), (3, 4, "put"), (5, 6, "read"), (7, 8, "append b"), (9, 10, "read b")],
        ];
        for history in histories {
            assert_eq!(parse_and_check(history), Verdict::Linearizable, "{history:?}");
        }
    }

    #[test]
    fn rejects_non_linearizable_histories() {
        let histories: &[&[(u64, u64, &str)]] = &[
            // A stale read misses an acknowledged write.
            &[(1, 2, "put a"), (3, 4, "missing")],
            &[(1, 2, "put a"), (3, 4, "put b"), (5, 6, "read a")],
            // A later read returns an older value than an earlier read.
            &[(1, 9, "put a"), (2, 3, "read a"), (4, 5, "missing")],
            &[(1, 0, "append a"), (2, 3, "read a"), (4, 5, "missing")],
            // A read returns a write that was invoked after the read had returned.
            &[(1, 2, "read a"), (3, 4, "put a")],
            // A read returns a value that was never written.
            &[(1, 2, "put a"), (3, 4, "read z")],
            // An append is lost, duplicated or reordered.
            &[(1, 2, "append a"), (3, 4, "append b"), (5, 6, "read b")],
            &[(1, 2, "append a"), (3, 4, "read a a")],
            &[(1, 2, "append a"), (3, 4, "append b"), (5, 6, "read b a")],
            // Two reads imply different orders of the same writes.
            &[(1, 9, "put a"), (1, 9, "put b"), (10, 11, "read a"), (12, 13, "read b")],
            // A key with an empty list is reported as missing.
            &[(1, 2, "put"), (3, 4, "missing")],
        ];
        for history in histories {
            assert_eq!(parse_and_check(history), Verdict::NotLinearizable, "{history:?}");
        }
    }

    #[test]
    fn search_reaches_verdict_for_many_concurrent_appends() {
        let appends: Vec<String> = (0..14).map(|n| format!("append {n}")).collect();
        let mut history: Vec<(u64, u64, &str)> = appends.iter().map(|text| (1, 50, text.as_str())).collect();
        history.push((60, 61, "read 13 12 11 10 9 8 7 6 5 4 3 2 1 0"));
        assert_eq!(parse_and_check(&history), Verdict::Linearizable);
        history.push((62, 63, "read 0"));
        assert_eq!(parse_and_check(&history), Verdict::NotLinearizable);
        let mut history: Vec<(u64, u64, &str)> = appends.iter().map(|text| (1, 50, text.as_str())).collect();
        history.push((1, 50, "put x"));
        history.push((60, 61, "read x"));
        assert_eq!(parse_and_check(&history), Verdict::Linearizable);
        history.push((62, 63, "read x 7"));
        assert_eq!(parse_and_check(&history), Verdict::NotLinearizable);
    }
}
