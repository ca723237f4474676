//! A linearizability checker (Herlihy & Wing 1990) for the history of one key, whose value is a list of strings.
//!
//! The input is only the clients' requests and replies with their times; the checker uses no terms, indexes or logs. It
//! searches for a valid sequential order of the operations (Wing & Gong 1993). Each step of the search *places* one
//! more operation at the end of the order. Visited states are memoised (Lowe 2017). The search is fast enough only for
//! short histories.
//!
//! An order is valid if each read returns the result of the writes before it, and if an operation that returned before
//! another was invoked comes first. Operations are referred to by their index in the history.

use std::collections::HashSet;
use std::sync::Arc;

/// The maximum length of a history. An [`OperationSet`] holds no more.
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

    if search.can_linearize(OperationSet::default(), Value::Missing) {
        Verdict::Linearizable
    } else if search.visited.len() > MAX_VISITED_STATES {
        Verdict::Undecided
    } else {
        Verdict::NotLinearizable
    }
}

/// Returns a sort key that estimates when `operation` took effect. The estimate affects only the speed of the search.
///
/// A read sorts by its invocation time. A write sorts by the earliest reply that contains its first string, and then by
/// the position of the string in that reply. A write that no read has seen sorts by its own reply time.
fn estimate_position(history: &[Operation], operation: &Operation) -> (u64, usize) {
    let (Action::Put(values) | Action::Append(values)) = &operation.action else { return (operation.invoked_at, 0) };
    let reply_time = |operation: &Operation| operation.returned_at.unwrap_or(u64::MAX);

    let observations = history.iter().filter_map(|read| {
        let Action::Read(Some(list)) = &read.action else { return None };
        let position_in_reply = list.iter().position(|text| values.first() == Some(text))?;
        Some((reply_time(read), position_in_reply))
    });
    observations.min().unwrap_or((reply_time(operation), 0))
}

/// Returns the writes that have a string in the result of `read`.
fn writes_seen_by(history: &[Operation], read: &Operation) -> OperationSet {
    let mut seen = OperationSet::default();
    let Action::Read(Some(list)) = &read.action else { return seen };

    for (i, operation) in history.iter().enumerate() {
        if let Action::Put(values) | Action::Append(values) = &operation.action
            && values.iter().any(|text| list.contains(text))
        {
            seen = seen.with(i);
        }
    }
    seen
}

/// A set of operations. Bit `i` stands for `history[i]`.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct OperationSet(u64);

impl OperationSet {
    fn with(self, i: usize) -> OperationSet {
        OperationSet(self.0 | (1 << i))
    }

    fn contains(self, i: usize) -> bool {
        self.0 & (1 << i) != 0
    }

    fn overlaps(self, other: OperationSet) -> bool {
        self.0 & other.0 != 0
    }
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
    seen_writes: Vec<OperationSet>,
    /// The visited states: the placed operations, and the value after them.
    visited: HashSet<(OperationSet, Value)>,
}

impl Search<'_> {
    /// Returns true if the order can be completed. `placed` is the set of the operations that are already in the
    /// order, and `value` is the key's value after them.
    fn can_linearize(&mut self, mut placed: OperationSet, value: Value) -> bool {
        // First place the candidate reads that return `value`. This needs no backtracking: a read does not change the
        // value, and placing it can only add candidates.
        while let Some(i) = self.candidates(placed).find(|i| self.is_matching_read(*i, &value)) {
            placed = placed.with(i);
        }
        let Some(value) = self.prune_or_simplify(placed, value) else { return false };

        // An operation without a reply need not take effect, so it may stay unplaced.
        if self.unplaced(placed).all(|i| self.history[i].returned_at.is_none()) {
            return true;
        }

        if self.visited.len() > MAX_VISITED_STATES {
            return false;
        }
        let is_new_state = self.visited.insert((placed, value.clone()));
        if !is_new_state {
            return false;
        }

        // Try each candidate write as the next operation.
        let candidates: Vec<usize> = self.candidates(placed).collect();
        for i in candidates {
            let next_value = match (&self.history[i].action, &value) {
                (Action::Read(_), _) => continue,
                (Action::Put(values), _) | (Action::Append(values), Value::Missing) => Value::List(values.clone()),
                (Action::Append(values), Value::List(list)) => Value::List([&list[..], values].concat()),
                (Action::Append(_), Value::Unobserved) => Value::Unobserved,
            };
            if self.can_linearize(placed.with(i), next_value) {
                return true;
            }
        }
        false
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
    fn prune_or_simplify(&self, placed: OperationSet, value: Value) -> Option<Value> {
        let mut is_observed = false;
        for i in self.unplaced(placed) {
            match (&self.history[i].action, &value) {
                (Action::Read(None), Value::Missing) => is_observed = true,
                // No operation deletes the key, so it cannot become missing again.
                (Action::Read(None), _) => return None,
                (Action::Read(Some(read)), Value::List(list)) if read.starts_with(list) => is_observed = true,
                // The read has seen a placed write, but its result does not start with the current list. Strings are
                // unique, so no later write can produce that result.
                (Action::Read(Some(_)), _) if self.seen_writes[i].overlaps(placed) => return None,
                _ => {}
            }
        }

        Some(if is_observed || value == Value::Missing { value } else { Value::Unobserved })
    }

    /// Returns the operations that may be placed next. An operation qualifies if no unplaced operation returned before
    /// it was invoked.
    fn candidates(&self, placed: OperationSet) -> impl Iterator<Item = usize> {
        let first_return = self.unplaced(placed).filter_map(|i| self.history[i].returned_at).min();
        self.unplaced(placed).filter(move |i| first_return.is_none_or(|first| self.history[*i].invoked_at < first))
    }

    /// Returns the operations that are not in `placed`, in search order.
    fn unplaced(&self, placed: OperationSet) -> impl Iterator<Item = usize> {
        self.search_order.iter().copied().filter(move |i| !placed.contains(*i))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The return time of an operation without a reply.
    const NEVER: u64 = 0;

    fn list(words: &str) -> List {
        words.split_whitespace().map(Arc::from).collect()
    }

    /// Checks a history of `(invoked_at, returned_at, text)` tuples. The text is `put`, `append` or `read`, followed by
    /// the strings. The text `missing` is a read that finds no key.
    fn parse_and_check(history: &[(u64, u64, &str)]) -> Verdict {
        let mut operations = Vec::new();
        for &(invoked_at, returned_at, text) in history {
            let (kind, words) = text.split_once(' ').unwrap_or((text, ""));
            let action = match kind {
                "put" => Action::Put(list(words)),
                "append" => Action::Append(list(words)),
                "missing" => Action::Read(None),
                _ => Action::Read(Some(list(words))),
            };
            let returned_at = if returned_at == NEVER { None } else { Some(returned_at) };
            operations.push(Operation { invoked_at, returned_at, action });
        }
        check(&operations)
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
            &[(1, NEVER, "put a"), (2, 3, "missing"), (4, 5, "put b"), (6, 7, "read a")],
            &[(1, NEVER, "put a"), (2, 3, "put b"), (4, 5, "read b")],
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
            &[(1, NEVER, "append a"), (2, 3, "read a"), (4, 5, "missing")],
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
        let concurrent_appends: Vec<_> = appends.iter().map(|text| (1, 50, text.as_str())).collect();

        let mut history = concurrent_appends.clone();
        history.push((60, 61, "read 13 12 11 10 9 8 7 6 5 4 3 2 1 0"));
        assert_eq!(parse_and_check(&history), Verdict::Linearizable);
        history.push((62, 63, "read 0"));
        assert_eq!(parse_and_check(&history), Verdict::NotLinearizable);

        // A concurrent put can overwrite all the appends.
        let mut history = concurrent_appends;
        history.push((1, 50, "put x"));
        history.push((60, 61, "read x"));
        assert_eq!(parse_and_check(&history), Verdict::Linearizable);
        history.push((62, 63, "read x 7"));
        assert_eq!(parse_and_check(&history), Verdict::NotLinearizable);
    }
}
