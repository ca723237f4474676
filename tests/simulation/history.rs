//! A linearizability checker (Herlihy & Wing 1990) for the history of one key, whose value is a list of strings.
//!
//! The input is only the clients' requests and replies with their times; the checker uses no terms, indexes or logs.
//! The history is linearizable if its operations can be put in an order such that:
//!
//! - Each read returns the result of the writes before it.
//! - If an operation returned before another was invoked, it comes first.
//!
//! The checker searches for such an order by backtracking (Wing & Gong 1993; Lowe 2017). Each step *places* one more
//! operation at the end of the order. The search is fast enough only for short histories. Operations are referred to by
//! their index in the history.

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

    // `search_order` and `seen_writes` only speed up the search.
    let mut search_order: Vec<usize> = (0..history.len()).collect();
    search_order.sort_by_key(|i| estimate_position(history, &history[*i]));
    let seen_writes = history.iter().map(|operation| writes_seen_by(history, operation)).collect();
    let mut search = Search { history, search_order, seen_writes, visited: HashSet::new() };

    if search.finds_order(OperationSet::default(), Value::Missing) {
        Verdict::Linearizable
    } else if search.has_reached_limit() {
        Verdict::Undecided
    } else {
        Verdict::NotLinearizable
    }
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
    /// Stands for any list that no unplaced read can see, even after more appends. Treating all such lists as one value
    /// reduces the number of states. For example, [a, b] is unobserved if no unplaced read starts with a, b.
    Unobserved,
}

impl Value {
    fn after_append(&self, values: &List) -> Value {
        match self {
            Value::Missing => Value::List(values.clone()),
            Value::List(list) => Value::List(list.iter().chain(values).cloned().collect()),
            Value::Unobserved => Value::Unobserved,
        }
    }

    /// Returns true if appends could turn this list into `result`, or if it already equals `result`.
    fn is_prefix_of(&self, result: &List) -> bool {
        matches!(self, Value::List(list) if result.starts_with(list))
    }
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
    /// Searches for a way to complete the order. `placed` is the set of the operations that are already in the order,
    /// and `value` is the key's value after them. Finding none proves nothing if the search has reached its limit.
    fn finds_order(&mut self, mut placed: OperationSet, value: Value) -> bool {
        // First place the reads that may come next and return `value`. This needs no backtracking: a read does not
        // change the value, and placing it can only allow more operations to come next.
        while let Some(i) = self.placeable(placed).find(|i| self.is_matching_read(*i, &value)) {
            placed = placed.with(i);
        }

        // Two optimizations: detect a dead end early, and forget a list whose contents no longer matter.
        if self.unplaced(placed).any(|i| self.is_impossible_read(i, placed, &value)) {
            return false;
        }
        let value = self.simplify(placed, value);

        // An operation without a reply need not take effect, so it may stay unplaced.
        if self.unplaced(placed).all(|i| self.history[i].returned_at.is_none()) {
            return true;
        }

        if self.has_reached_limit() {
            return false;
        }
        let is_new_state = self.visited.insert((placed, value.clone()));
        if !is_new_state {
            // The search has already failed from this state.
            return false;
        }

        self.finds_order_after_any_write(placed, &value)
    }

    fn has_reached_limit(&self) -> bool {
        self.visited.len() > MAX_VISITED_STATES
    }

    /// Tries each write that may come next.
    fn finds_order_after_any_write(&mut self, placed: OperationSet, value: &Value) -> bool {
        let next_operations: Vec<usize> = self.placeable(placed).collect();
        for i in next_operations {
            let next_value = match &self.history[i].action {
                Action::Read(_) => continue,
                Action::Put(values) => Value::List(values.clone()),
                Action::Append(values) => value.after_append(values),
            };
            if self.finds_order(placed.with(i), next_value) {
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

    /// Returns true if operation `i` is a read whose result no further writes can produce.
    fn is_impossible_read(&self, i: usize, placed: OperationSet, value: &Value) -> bool {
        match &self.history[i].action {
            // No operation deletes the key, so it cannot become missing again.
            Action::Read(None) => *value != Value::Missing,
            Action::Read(Some(result)) => {
                // A put would remove the strings of the placed writes for good, because strings are unique. So if the
                // read has seen such a string, only appends can lead to its result.
                let has_seen_placed_write = self.seen_writes[i].overlaps(placed);
                let can_grow_into_result = value.is_prefix_of(result);
                has_seen_placed_write && !can_grow_into_result
            }
            Action::Put(_) | Action::Append(_) => false,
        }
    }

    /// Replaces a list with `Unobserved` if no unplaced read depends on it.
    fn simplify(&self, placed: OperationSet, value: Value) -> Value {
        if value == Value::Missing {
            return value;
        }

        for i in self.unplaced(placed) {
            if let Action::Read(Some(result)) = &self.history[i].action
                && value.is_prefix_of(result)
            {
                return value;
            }
        }
        Value::Unobserved
    }

    /// Returns the operations that may be placed next. An operation qualifies if no unplaced operation returned before
    /// it was invoked, or at the same time.
    fn placeable(&self, placed: OperationSet) -> impl Iterator<Item = usize> {
        let first_return = self.unplaced(placed).filter_map(|i| self.history[i].returned_at).min();
        self.unplaced(placed).filter(move |&i| match first_return {
            Some(returned_at) => self.history[i].invoked_at < returned_at,
            None => true,
        })
    }

    /// Returns the operations that are not in `placed`, in search order.
    fn unplaced(&self, placed: OperationSet) -> impl Iterator<Item = usize> {
        self.search_order.iter().copied().filter(move |i| !placed.contains(*i))
    }
}

/// Returns the writes that have a string in the result of `operation`. The set is empty unless `operation` is a read.
fn writes_seen_by(history: &[Operation], operation: &Operation) -> OperationSet {
    let mut seen = OperationSet::default();
    let Action::Read(Some(list)) = &operation.action else { return seen };

    for (i, other) in history.iter().enumerate() {
        if let Action::Put(values) | Action::Append(values) = &other.action
            && values.iter().any(|text| list.contains(text))
        {
            seen = seen.with(i);
        }
    }
    seen
}

/// Returns a sort key that estimates when `operation` took effect. The estimate affects only the speed of the search.
///
/// A read sorts by its invocation time. A write sorts by the earliest reply that contains its first string, and then by
/// the position of the string in that reply. A write that no read has seen sorts by its own reply time.
fn estimate_position(history: &[Operation], operation: &Operation) -> (u64, usize) {
    let written = match &operation.action {
        Action::Read(_) => return (operation.invoked_at, 0),
        Action::Put(values) | Action::Append(values) => values,
    };

    let mut observations = Vec::new();
    for other in history {
        let Action::Read(Some(result)) = &other.action else { continue };
        if let Some(position) = result.iter().position(|text| Some(text) == written.first()) {
            observations.push((reply_time(other), position));
        }
    }
    observations.into_iter().min().unwrap_or((reply_time(operation), 0))
}

fn reply_time(operation: &Operation) -> u64 {
    operation.returned_at.unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The return time of an operation without a reply.
    const NEVER: u64 = u64::MAX;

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
                "read" => Action::Read(Some(list(words))),
                _ => panic!("unknown kind of operation: {text}"),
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
        // 14 appends have 87 billion orders, so the search reaches a verdict only with its optimizations.
        let appends: Vec<String> = (0..14).map(|n| format!("append {n}")).collect();
        let concurrent_appends: Vec<_> = appends.iter().map(|text| (1, 50, text.as_str())).collect();

        let mut history = concurrent_appends.clone();
        history.push((60, 61, "read 13 12 11 10 9 8 7 6 5 4 3 2 1 0"));
        assert_eq!(parse_and_check(&history), Verdict::Linearizable);
        // All writes have returned, so a second read cannot see a different list.
        history.push((62, 63, "read 0"));
        assert_eq!(parse_and_check(&history), Verdict::NotLinearizable);

        // A concurrent put can overwrite all the appends.
        let mut history = concurrent_appends;
        history.push((1, 50, "put x"));
        history.push((60, 61, "read x"));
        assert_eq!(parse_and_check(&history), Verdict::Linearizable);
        // The append of 7 had returned before the first read, so it cannot take effect after that read.
        history.push((62, 63, "read x 7"));
        assert_eq!(parse_and_check(&history), Verdict::NotLinearizable);
    }
}
