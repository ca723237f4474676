//! Is there an order of the requests for one key that explains all answers to them?
//!
//! Linearizability (Herlihy & Wing 1990), decided as in Wing & Gong 1993 with the memory of Lowe 2017. This checker
//! knows only calls and returns, requests and answers, and nothing of terms, indexes or logs. It tries the orders that
//! respect real time, one operation after the other. It never tries the same set of operations with the same list
//! twice. Short histories only.

use std::collections::HashSet;
use std::sync::Arc;

/// Operations of one history at the most.
pub const MAX_OPERATIONS: usize = 64;
/// Attempts before the result is "undecided".
const MAX_ATTEMPTS: usize = 200_000;

pub type List = Vec<Arc<str>>;

/// An operation's request, and a read's answer. (All answers to a write say the same.)
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Put(List),
    Append(List),
    /// `None`: there is no such key.
    Read(Option<List>),
}

/// One operation: the times of its call and its answer, on one clock. Without an answer it may take effect at any time
/// after its call, or never.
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
    /// Too many orders to try.
    Undecided,
}

/// Tries to explain the history of a key that was missing at first. All writes bring different strings.
pub fn check(history: &[Operation]) -> Verdict {
    if history.len() > MAX_OPERATIONS {
        return Verdict::Undecided;
    }
    let mut order: Vec<usize> = (0..history.len()).collect();
    order.sort_by_key(|i| estimate_position(history, &history[*i]));
    let writers = history.iter().map(|operation| writers_of(history, operation)).collect();
    let mut search = Search { history, order, writers, visited: HashSet::new() };
    match search.can_linearize(0, Value::Missing) {
        true => Verdict::Linearizable,
        false if search.visited.len() > MAX_ATTEMPTS => Verdict::Undecided,
        false => Verdict::NotLinearizable,
    }
}

/// When the operation probably took effect: where a read shows it, or else before its answer. A good guess saves
/// attempts; a wrong one only costs some.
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

/// The writes whose strings a read returned, as a set of bits.
fn writers_of(history: &[Operation], read: &Operation) -> u64 {
    let Action::Read(Some(list)) = &read.action else { return 0 };
    let is_writer = |operation: &Operation| match &operation.action {
        Action::Put(values) | Action::Append(values) => values.iter().any(|text| list.contains(text)),
        Action::Read(_) => false,
    };
    history.iter().enumerate().filter(|(_, operation)| is_writer(operation)).map(|(i, _)| 1 << i).sum()
}

/// The value of the key.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Value {
    Missing,
    List(List),
    /// A list that no later read will see, nor any list that grows from it.
    Unobserved,
}

struct Search<'a> {
    history: &'a [Operation],
    /// The order in which the operations are tried.
    order: Vec<usize>,
    /// For each read, [`writers_of`] it.
    writers: Vec<u64>,
    /// The set of operations that are done, as bits, and the value after them.
    visited: HashSet<(u64, Value)>,
}

impl Search<'_> {
    /// Is there an explanation for the rest, if the operations in `placed` have left `value`?
    fn can_linearize(&mut self, mut placed: u64, value: Value) -> bool {
        // A read that fits here can be placed here: it changes nothing, and makes room for others.
        while let Some(i) = self.candidates(placed).find(|i| self.is_matching_read(*i, &value)) {
            placed |= 1 << i;
        }
        let Some(value) = self.prune(placed, value) else { return false };
        let must_be_placed =
            |(i, operation): (usize, &Operation)| operation.returned_at.is_some() && placed & (1 << i) == 0;
        if !self.history.iter().enumerate().any(must_be_placed) {
            return true;
        }
        if self.visited.len() > MAX_ATTEMPTS || !self.visited.insert((placed, value.clone())) {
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

    /// The value for the reads that still have to come: `None` if one of them can no longer fit. A read with a string
    /// that is already there must have grown from this list, because no string is written twice.
    fn prune(&self, placed: u64, value: Value) -> Option<Value> {
        let mut is_observed = false;
        for (i, operation) in self.history.iter().enumerate().filter(|(i, _)| placed & (1 << i) == 0) {
            match (&operation.action, &value) {
                (Action::Read(None), Value::Missing) => is_observed = true,
                (Action::Read(None), _) => return None,
                (Action::Read(Some(read)), Value::List(list)) if read.starts_with(list) => is_observed = true,
                (Action::Read(Some(_)), _) if self.writers[i] & placed != 0 => return None,
                _ => {}
            }
        }
        Some(if is_observed || value == Value::Missing { value } else { Value::Unobserved })
    }

    /// The operations that may come next: those that were called before any waiting one was answered.
    fn candidates(&self, placed: u64) -> impl Iterator<Item = usize> {
        let is_unplaced = move |i: &usize| placed & (1 << i) == 0;
        let all = self.order.iter().copied();
        let first_return = all.clone().filter(is_unplaced).filter_map(|i| self.history[i].returned_at).min();
        all.filter(is_unplaced).filter(move |i| first_return.is_none_or(|first| self.history[*i].invoked_at < first))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(words: &str) -> List {
        words.split_whitespace().map(Arc::from).collect()
    }

    /// One operation in a line: `put`, `append` or `read` with its strings, from its call to its return.
    fn check_lines(lines: &[(u64, u64, &str)]) -> Verdict {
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
        check(&lines.iter().map(operation).collect::<Vec<_>>())
    }

    #[test]
    fn accepts_linearizable_histories() {
        let histories: &[&[(u64, u64, &str)]] = &[
            &[],
            &[(1, 2, "missing"), (3, 4, "put a"), (5, 6, "read a")],
            &[(1, 2, "append a"), (3, 4, "append b"), (5, 6, "read a b")],
            // Concurrent writes in either order; a read shows which.
            &[(1, 9, "append a"), (2, 8, "append b"), (10, 11, "read b a")],
            &[(1, 9, "append a"), (2, 8, "put b"), (10, 11, "read b")],
            // A read during a write may see it or not.
            &[(1, 9, "put a"), (2, 3, "missing"), (4, 5, "read a"), (6, 7, "read a")],
            // Without an answer: done late, or never.
            &[(1, 0, "put a"), (2, 3, "missing"), (4, 5, "put b"), (6, 7, "read a")],
            &[(1, 0, "put a"), (2, 3, "put b"), (4, 5, "read b")],
            // An empty list is a list.
            &[(1, 2, "put a"), (3, 4, "put"), (5, 6, "read"), (7, 8, "append b"), (9, 10, "read b")],
        ];
        for lines in histories {
            assert_eq!(check_lines(lines), Verdict::Linearizable, "{lines:?}");
        }
    }

    #[test]
    fn rejects_non_linearizable_histories() {
        let histories: &[&[(u64, u64, &str)]] = &[
            // Stale: a read misses an acknowledged write.
            &[(1, 2, "put a"), (3, 4, "missing")],
            &[(1, 2, "put a"), (3, 4, "put b"), (5, 6, "read a")],
            // Back in time: the later read sees less.
            &[(1, 9, "put a"), (2, 3, "read a"), (4, 5, "missing")],
            &[(1, 0, "append a"), (2, 3, "read a"), (4, 5, "missing")],
            // From the future: the write was called after the read had returned.
            &[(1, 2, "read a"), (3, 4, "put a")],
            // Out of thin air.
            &[(1, 2, "put a"), (3, 4, "read z")],
            // Lost, doubled, turned round.
            &[(1, 2, "append a"), (3, 4, "append b"), (5, 6, "read b")],
            &[(1, 2, "append a"), (3, 4, "read a a")],
            &[(1, 2, "append a"), (3, 4, "append b"), (5, 6, "read b a")],
            // Two readers that saw two orders.
            &[(1, 9, "put a"), (1, 9, "put b"), (10, 11, "read a"), (12, 13, "read b")],
            // An empty list is not a missing one.
            &[(1, 2, "put"), (3, 4, "missing")],
        ];
        for lines in histories {
            assert_eq!(check_lines(lines), Verdict::NotLinearizable, "{lines:?}");
        }
    }

    #[test]
    fn decides_many_concurrent_appends() {
        let appends: Vec<String> = (0..14).map(|n| format!("append {n}")).collect();
        let mut lines: Vec<(u64, u64, &str)> = appends.iter().map(|text| (1, 50, text.as_str())).collect();
        lines.push((60, 61, "read 13 12 11 10 9 8 7 6 5 4 3 2 1 0"));
        assert_eq!(check_lines(&lines), Verdict::Linearizable);
        lines.push((62, 63, "read 0"));
        assert_eq!(check_lines(&lines), Verdict::NotLinearizable);
        let mut lines: Vec<(u64, u64, &str)> = appends.iter().map(|text| (1, 50, text.as_str())).collect();
        lines.push((1, 50, "put x"));
        lines.push((60, 61, "read x"));
        assert_eq!(check_lines(&lines), Verdict::Linearizable);
        lines.push((62, 63, "read x 7"));
        assert_eq!(check_lines(&lines), Verdict::NotLinearizable);
    }
}
