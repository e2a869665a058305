//! Decides which series a detector watches: those of the chosen collection points, up to a limit on
//! the fields of all its topics together.

use std::collections::HashSet;

use crate::point;

/// Each field keeps a history, so this limits the memory.
pub(super) const MAX_FIELDS: usize = 5000;

#[derive(Debug)]
pub(crate) struct WatchScope {
    /// The chosen collection points. If there are none, all are watched.
    points: HashSet<String>,
    /// The number of fields in all series that are compared with their history.
    fields: usize,
}

impl WatchScope {
    pub fn new(points: &[String]) -> Self {
        Self { points: points.iter().cloned().collect(), fields: 0 }
    }

    pub fn includes(&self, point: &str, tags: &str) -> bool {
        self.points.is_empty() || point::is_chosen(point, tags, |name| self.points.contains(name))
    }

    /// Counts further fields if they are within the limit, and returns whether they are.
    pub(super) fn try_reserve(&mut self, fields: usize) -> bool {
        let fits = self.fields + fields <= MAX_FIELDS;
        if fits {
            self.fields += fields;
        }
        fits
    }

    /// Frees the room of fields that are no longer watched.
    pub(super) fn release(&mut self, fields: usize) {
        self.fields -= fields;
    }
}
