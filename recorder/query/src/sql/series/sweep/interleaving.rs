//! Notices when a field that a total is grouped or filtered by names the source of each row.
//!
//! Such a field is normally a *state*, like `mode`, which holds until it changes. But it may be an
//! id, like `meter`, so that one stored series interleaves the rows of several *sources*. Nothing
//! in a table's schema tells the two apart, so this file looks for two signs in the rows:
//!
//! - The field changes between rows of the same instant, which a state does not keep doing.
//! - A counter falls, and later goes on where it was, which a single counter does not do.
//!
//! The *context* of a row is the values that the statement groups and filters it by.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::common::ScalarValue;

use crate::sql::series::arguments::Row;

/// A sign that shows this often is no chance.
const MIN_SIGNS: usize = 2;

/// A sign must also show in one of this many changes, and changes are suspicious in one of this
/// many rows.
const MAX_SPACING: usize = 3;

/// Only this many contexts are followed, since the first sources tell as much as all.
const MAX_SOURCES: usize = 64;

#[derive(PartialEq, Eq)]
pub(super) enum InterleavingVerdict {
    /// Nothing speaks against a state.
    State,
    /// The context changes suspiciously often, but shows neither sign.
    Doubtful,
    /// The rows come from several sources.
    Sources,
}

/// What one total's readings of one series show.
#[derive(Default)]
pub(super) struct Interleaving {
    readings: usize,
    latest: Option<Row>,
    /// How often the context changed in a row with a reading.
    changes: usize,
    /// How many of these changes had the same time as the reading before.
    simultaneous_changes: usize,
    /// How many of these changes came with a lower value, other than 0.
    falls: usize,
    sources: HashMap<Arc<[ScalarValue]>, SuspectedSource>,
}

/// What is known of one context, on the assumption that it is a source with its own counter.
#[derive(Default)]
struct SuspectedSource {
    /// The reading with which the context last ended.
    last_value: f64,
    /// The series' count of falls at that time.
    falls_when_left: usize,
    /// How often the context came back.
    resumed: usize,
    /// The context once came back below `last_value`, or without any fall in between.
    is_refuted: bool,
}

pub(super) struct ContextChange<'a> {
    pub old: &'a Arc<[ScalarValue]>,
    pub new: &'a Arc<[ScalarValue]>,
}

impl Interleaving {
    /// Takes the next reading, with the change of context in its row if there is one.
    pub fn read(&mut self, reading: Row, change: Option<ContextChange<'_>>) {
        self.readings += 1;
        let previous = self.latest.replace(reading);
        let Some((previous_time, previous_value)) = previous else { return };
        let Some(ContextChange { old, new }) = change else { return };
        let (time, value) = reading;

        if self.sources.len() < MAX_SOURCES || self.sources.contains_key(old) {
            let source = self.sources.entry(old.clone()).or_default();
            source.last_value = previous_value;
            source.falls_when_left = self.falls;
        }

        self.changes += 1;
        self.simultaneous_changes += usize::from(previous_time == time);
        // A counter that is reset for each batch falls to 0, which is no sign of another source.
        self.falls += usize::from(value < previous_value && value != 0.0);

        if let Some(source) = self.sources.get_mut(new) {
            source.resumed += 1;
            source.is_refuted |= value < source.last_value || self.falls == source.falls_when_left;
        }
    }

    pub fn verdict(&self, is_counter: bool) -> InterleavingVerdict {
        let share_times = self.simultaneous_changes >= MIN_SIGNS.max(self.changes / MAX_SPACING);
        let resuming = self
            .sources
            .values()
            .filter(|source| source.resumed >= MIN_SIGNS && !source.is_refuted);
        // At least half of the contexts must behave like counters of their own.
        let has_own_counters = is_counter && resuming.count() * 2 >= self.sources.len().max(1);

        if self.changes <= MIN_SIGNS {
            InterleavingVerdict::State
        } else if share_times || has_own_counters {
            InterleavingVerdict::Sources
        } else if self.changes * MAX_SPACING >= self.readings {
            InterleavingVerdict::Doubtful
        } else {
            InterleavingVerdict::State
        }
    }
}
