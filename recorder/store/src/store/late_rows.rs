//! Tells writers of rows for a time whose earlier rows are left only in rollups.

use std::sync::atomic::{AtomicU64, Ordering};

use tidewire_table::Batch;

use super::Store;

impl Store {
    /// A warning, if a rollup may take some rows of a batch for repeats of expired ones.
    #[doc(hidden)]
    pub fn late_rows_warning(&self, batch: &Batch) -> Option<String> {
        let marks = self.shared.state.lock().tables.marks.clone();
        batch.tables().iter().find_map(|rows| {
            let table = &rows.table().name;
            let expired = marks.get(table)?.gone();
            let end = expired.hull()?.end;
            let times = rows.places().map(|(_, time)| time);
            let late = times.filter(|time| *time < end && expired.overlaps(&(*time..time + 1))).count();
            (late > 0).then(|| {
                format!(
                    "earlier rows have expired at the time of {late} of the rows for `{}`: its rollups add those that fill a hole, and ignore \
                     the others as repeats; to replace a window, DELETE its time and write all its rows",
                    table.name
                )
            })
        })
    }

    /// Writers on the bus read no reply. The log is not flooded, since the count of such writes must double for the next line.
    pub(super) fn log_late_rows(&self, batch: &Batch) {
        static WRITES: AtomicU64 = AtomicU64::new(1);
        if let Some(warning) = self.late_rows_warning(batch)
            && WRITES.fetch_add(1, Ordering::Relaxed).is_power_of_two()
        {
            tracing::warn!("{warning}");
        }
    }
}
