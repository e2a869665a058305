//! Notices when a field in the context names the source of each row, and is no state.
//!
//! Nothing in a table's schema tells the two apart. But a state does not change and change back at one instant, and one counter does not
//! fall and then go on where it was.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::common::ScalarValue;

use crate::sql::series::arguments::Row;

/// A sign that shows this often is no chance.
const MIN_SIGNS: usize = 2;

/// A sign must also show in one of this many changes, and changes are suspicious in one of this many rows.
const MAX_SPACING: usize = 3;

/// The first sources tell as much as all.
const MAX_SOURCES: usize = 64;

#[derive(PartialEq, Eq)]
pub(super) enum Verdict {
    State,
    Doubtful,
    Sources,
}

/// What one total's readings of one series show.
#[derive(Default)]
pub(super) struct Interleaving {
    readings: usize,
    latest: Option<Row>,
    /// These count the changes of the context in rows with a reading.
    changes: usize,
    simultaneous_changes: usize,
    falls: usize,
    sources: HashMap<Arc<[ScalarValue]>, Source>,
}

#[derive(Default)]
struct Source {
    /// The reading and the count of falls when its context last ended.
    left_at: (f64, usize),
    /// How often its counter went on from there although others had fallen in between, and whether it ever did not.
    resumed: usize,
    is_refuted: bool,
}

impl Interleaving {
    /// `change` has the old and the new context, if the reading's row has changed it.
    pub fn read(&mut self, reading: Row, change: Option<[&Arc<[ScalarValue]>; 2]>) {
        self.readings += 1;
        let (Some(before), Some([old, new])) = (self.latest.replace(reading), change) else {
            return;
        };
        if self.sources.len() < MAX_SOURCES || self.sources.contains_key(old) {
            self.sources.entry(old.clone()).or_default().left_at = (before.1, self.falls);
        }
        self.changes += 1;
        self.simultaneous_changes += usize::from(before.0 == reading.0);
        // A counter that is reset for each batch falls to 0.
        self.falls += usize::from(reading.1 < before.1 && reading.1 != 0.0);
        if let Some(source) = self.sources.get_mut(new) {
            let (value, falls) = source.left_at;
            source.resumed += 1;
            source.is_refuted |= reading.1 < value || self.falls == falls;
        }
    }

    pub fn verdict(&self, is_counter: bool) -> Verdict {
        let share_times = self.simultaneous_changes >= MIN_SIGNS.max(self.changes / MAX_SPACING);
        let resuming = self.sources.values().filter(|it| it.resumed >= MIN_SIGNS && !it.is_refuted);
        let has_own_counters = is_counter && resuming.count() * 2 >= self.sources.len().max(1);
        if self.changes <= MIN_SIGNS {
            Verdict::State
        } else if share_times || has_own_counters {
            Verdict::Sources
        } else if self.changes * MAX_SPACING >= self.readings {
            Verdict::Doubtful
        } else {
            Verdict::State
        }
    }
}
