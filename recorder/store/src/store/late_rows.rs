//! Warns about *late rows*: those for a time whose earlier rows have expired and are left only in
//! rollups.
//!
//! Such a window cannot be built again from its rows, so a late row may not have the effect that
//! its writer expects.

use std::sync::atomic::{AtomicU64, Ordering};

use tidewire_table::{Batch, Rows};

use super::Store;
use crate::index::Ranges;

impl Store {
    /// A warning, if a rollup may take some rows of a batch for repeats of expired ones.
    #[doc(hidden)]
    pub fn late_rows_warning(&self, batch: &Batch) -> Option<String> {
        let marks = self.shared.state.lock().tables.marks.clone();
        for rows in batch.tables() {
            let table = &rows.table().name;
            let Some(rolled) = marks.get(table) else { continue };
            let late = count_within(rows, &rolled.gone());
            if late > 0 {
                return Some(format!(
                    "earlier rows have expired at the time of {late} of the rows for `{}`: its rollups add those that fill a hole, and ignore \
                     the others as repeats; to replace a window, DELETE its time and write all its rows",
                    table.name
                ));
            }
        }
        None
    }

    /// Logs the warning, since writers on the bus read no reply.
    pub(super) fn log_late_rows(&self, batch: &Batch) {
        static LATE_WRITES: AtomicU64 = AtomicU64::new(1);
        let Some(warning) = self.late_rows_warning(batch) else { return };
        // The count has to double for the next line, so that the log is not flooded.
        let count = LATE_WRITES.fetch_add(1, Ordering::Relaxed);
        if count.is_power_of_two() {
            tracing::warn!("{warning}");
        }
    }
}

fn count_within(rows: &Rows, expired: &Ranges) -> usize {
    let Some(hull) = expired.hull() else { return 0 };
    let times = rows.places().map(|(_, time)| time);
    // The first test spares recent rows the search.
    times.filter(|&time| time < hull.end && expired.overlaps(&(time..time + 1))).count()
}
