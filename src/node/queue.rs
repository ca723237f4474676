//! A queue from many writer threads to one reader thread. It limits both the number of items and their approximate
//! total memory usage.
//!
//! `std::sync::mpsc` limits only the number, but items here range from a byte to 512 KiB. It also yields one item at a
//! time, whereas the readers in this node process all queued items at once. The items that arrive during one disk sync
//! thus form the raft loop's next batch.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::Instant;

use crate::text::unpoisoned;

pub struct Queue<T> {
    state: Mutex<QueueState<T>>,
    not_empty: Condvar,
    not_full: Condvar,
    max_items: usize,
    max_bytes: usize,
    /// Returns an item's approximate memory usage in bytes.
    memory_size_of: fn(&T) -> usize,
}

struct QueueState<T> {
    items: VecDeque<T>,
    /// The total memory size of `items`.
    memory_bytes: usize,
    blocked_writers: usize,
    /// Whether the reader is blocked waiting for an item.
    reader_idle: bool,
}

impl<T> Queue<T> {
    /// Creates a queue with the given limits. An empty queue accepts any item, however large.
    pub fn new(max_items: usize, max_bytes: usize, memory_size_of: fn(&T) -> usize) -> Queue<T> {
        let state = QueueState { items: VecDeque::new(), memory_bytes: 0, blocked_writers: 0, reader_idle: false };
        Queue {
            state: Mutex::new(state),
            not_empty: Condvar::new(),
            not_full: Condvar::new(),
            max_items,
            max_bytes,
            memory_size_of,
        }
    }

    /// Locks the state. `unpoisoned` unwraps the result of a lock or a wait. That result is an error only after another
    /// thread has panicked, and a panic exits the process anyway.
    fn lock(&self) -> MutexGuard<'_, QueueState<T>> {
        unpoisoned(self.state.lock())
    }

    /// Adds an item, blocking while the queue is full.
    pub fn push(&self, item: T) {
        let item_bytes = (self.memory_size_of)(&item);
        let mut state = self.lock();
        while self.is_full(&state, item_bytes) {
            state.blocked_writers += 1;
            state = unpoisoned(self.not_full.wait(state));
            state.blocked_writers -= 1;
        }

        self.add(state, item, item_bytes);
    }

    /// Adds an item without blocking. Returns `false` if the queue is full.
    pub fn try_push(&self, item: T) -> bool {
        let item_bytes = (self.memory_size_of)(&item);
        let state = self.lock();
        if self.is_full(&state, item_bytes) {
            return false;
        }

        self.add(state, item, item_bytes);
        true
    }

    /// Adds an item even if the queue is full. Use this for items that must not be lost and are bounded elsewhere.
    pub fn force_push(&self, item: T) {
        let item_bytes = (self.memory_size_of)(&item);
        let state = self.lock();
        self.add(state, item, item_bytes);
    }

    /// Moves all items into `out` and wakes blocked writers. Blocks until there is an item, and returns `false` if
    /// `deadline` passes first.
    pub fn take_all(&self, out: &mut Vec<T>, deadline: Option<Instant>) -> bool {
        let mut state = self.wait_for_item(deadline);
        if state.items.is_empty() {
            return false;
        }

        out.extend(state.items.drain(..));
        state.memory_bytes = 0;

        if state.blocked_writers > 0 {
            self.not_full.notify_all();
        }
        true
    }

    /// Blocks until there is an item or `deadline` passes, and returns the locked state.
    fn wait_for_item(&self, deadline: Option<Instant>) -> MutexGuard<'_, QueueState<T>> {
        let mut state = self.lock();
        state.reader_idle = true;

        while state.items.is_empty() {
            if let Some(deadline) = deadline {
                let time_left = deadline.saturating_duration_since(Instant::now());
                if time_left.is_zero() {
                    break;
                }
                (state, _) = unpoisoned(self.not_empty.wait_timeout(state, time_left));
            } else {
                state = unpoisoned(self.not_empty.wait(state));
            }
        }

        state.reader_idle = false;
        state
    }

    /// Returns whether the reader is waiting on an empty queue, and so has processed all earlier items.
    pub fn is_idle(&self) -> bool {
        let state = self.lock();
        state.reader_idle && state.items.is_empty()
    }

    /// Removes all items that match `predicate`.
    pub fn discard(&self, predicate: impl Fn(&T) -> bool) {
        let mut state = self.lock();
        state.items.retain(|item| !predicate(item));
        state.memory_bytes = state.items.iter().map(self.memory_size_of).sum();

        if state.blocked_writers > 0 {
            self.not_full.notify_all();
        }
    }

    /// Returns whether the queue has no space for an item of `item_bytes` bytes.
    fn is_full(&self, state: &QueueState<T>, item_bytes: usize) -> bool {
        if state.items.is_empty() {
            return false;
        }

        let new_bytes = state.memory_bytes.saturating_add(item_bytes);
        state.items.len() >= self.max_items || new_bytes > self.max_bytes
    }

    /// Adds an item, releases the lock, and then wakes the reader.
    fn add(&self, mut state: MutexGuard<QueueState<T>>, item: T, item_bytes: usize) {
        // A notification costs a system call. If the queue has items, the first of them has already woken the reader.
        let must_wake = state.reader_idle && state.items.is_empty();

        state.items.push_back(item);
        state.memory_bytes = state.memory_bytes.saturating_add(item_bytes);

        drop(state);
        if must_wake {
            self.not_empty.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::thread;
    use std::time::Duration;

    fn drain(queue: &Queue<u32>) -> Vec<u32> {
        let mut out = Vec::new();
        queue.take_all(&mut out, Some(Instant::now()));
        out
    }

    #[test]
    fn take_all_returns_items_in_order() {
        let queue = Queue::new(3, 100, |_| 0);
        assert!(queue.try_push(1) && queue.try_push(2) && queue.try_push(3));
        assert!(!queue.try_push(4), "three items are the limit");
        queue.force_push(5);
        assert_eq!(drain(&queue), [1, 2, 3, 5]);
        assert_eq!(drain(&queue), []);
    }

    #[test]
    fn weight_limit_does_not_apply_to_an_empty_queue() {
        let queue = Queue::new(100, 10, |item| *item as usize);
        assert!(queue.try_push(1000));
        assert!(!queue.try_push(1));
        assert_eq!(drain(&queue), [1000]);
        assert!(queue.try_push(6) && queue.try_push(4) && !queue.try_push(1));
        queue.discard(|item| *item == 6);
        assert!(queue.try_push(1));
        assert_eq!(drain(&queue), [4, 1]);
    }

    #[test]
    fn a_full_queue_makes_the_writer_wait() {
        let queue = Arc::new(Queue::new(1, 100, |_| 0));
        queue.push(1);
        let other = queue.clone();
        let writer = thread::spawn(move || other.push(2));
        while queue.lock().blocked_writers == 0 {
            assert!(!writer.is_finished(), "the writer did not wait");
            thread::yield_now();
        }
        let mut out = Vec::new();
        while out.len() < 2 {
            assert!(queue.take_all(&mut out, Some(Instant::now() + Duration::from_secs(10))));
        }
        assert_eq!(out, [1, 2]);
        assert!(writer.join().is_ok());
    }
}
