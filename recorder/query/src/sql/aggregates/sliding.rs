//! The aggregate of a sliding window, without ever subtracting a row.
//!
//! The window is a queue made of two stacks. Items enter on `newer`, which has a running total.
//! They leave from `older`, where each entry holds the total of itself and the entries below it.
//! When `older` runs empty, `newer` is turned over to refill it.

use super::summary::Summary;

/// A queue that knows the summary of its items. Each item is merged twice, however long the queue
/// is.
#[derive(Debug, Default)]
pub struct Sliding<S> {
    /// For each of the older items, the summary from it to the newest of them. The oldest is last.
    older: Vec<S>,
    /// The items that have entered since the last turn, oldest first.
    newer: Vec<S>,
    newer_total: S,
}

impl<S: Summary> Sliding<S> {
    pub fn push(&mut self, item: S) {
        self.newer.push(item);
        self.newer_total = self.newer_total.merge(item);
    }

    /// Removes the oldest item, if there is one.
    #[inline]
    pub fn pop(&mut self) {
        if self.older.is_empty() {
            self.turn_over();
        }
        self.older.pop();
    }

    /// Moves all items to the empty `older`, and replaces them by their running totals.
    fn turn_over(&mut self) {
        std::mem::swap(&mut self.older, &mut self.newer);
        self.older.reverse();
        let mut total = S::default();
        for item in &mut self.older {
            total = item.merge(total);
            *item = total;
        }
        self.newer_total = S::default();
    }

    pub fn clear(&mut self) {
        self.older.clear();
        self.newer.clear();
        self.newer_total = S::default();
    }

    pub fn len(&self) -> usize {
        self.older.len() + self.newer.len()
    }

    pub fn total(&self) -> S {
        self.older.last().map_or(self.newer_total, |older| older.merge(self.newer_total))
    }

    /// The bytes that it has allocated.
    pub fn size(&self) -> usize {
        (self.older.capacity() + self.newer.capacity()) * size_of::<S>()
    }
}
