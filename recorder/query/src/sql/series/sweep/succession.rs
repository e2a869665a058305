//! Checks that the stored series which make up one machine follow each other.
//!
//! Unless a table declares its machines, the planner joins the series that differ only in a version
//! or a process. If two of them report side by side, they are two machines after all.

use std::collections::HashSet;

use datafusion::common::ScalarValue;

/// What the rows of one machine show of its stored series, which are its *sources*.
#[derive(Default)]
pub(super) struct Succession {
    current: Option<Vec<ScalarValue>>,
    earlier: HashSet<Vec<ScalarValue>>,
    /// How often an earlier source has come back.
    returns: usize,
    has_shared_instant: bool,
}

impl Succession {
    /// Takes the source of a row, and returns whether it replaces another one. `is_simultaneous`
    /// says that the row before it had the same time.
    pub fn read(&mut self, source: Vec<ScalarValue>, is_simultaneous: bool) -> bool {
        if self.current.as_ref() == Some(&source) {
            return false;
        }
        self.returns += usize::from(self.earlier.remove(&source));
        let Some(replaced) = self.current.replace(source) else { return false };
        self.earlier.insert(replaced);
        self.has_shared_instant |= is_simultaneous;
        true
    }

    pub fn is_side_by_side(&self, max_returns: usize) -> bool {
        self.has_shared_instant || self.returns > max_returns
    }
}
