//! Tells which data a step of retention would remove, and whether some of it has to stay.
//!
//! The plan deals in files. Rollups and late rows are tracked by table and time, so each step is
//! translated into those terms, as a list of [`Expiring`]. Ages count back from `expiry_time`.

use std::ops::Range;
use std::sync::Arc;

use tidewire_table::TableName;

use super::candidates::ExpiryTarget;
use super::plan::{ExpiryAction, PlannedRemoval};
use crate::catalog::{Retention, cutoff};
use crate::engine::Shared;
use crate::index::{Entry, FileKind};
use crate::rollups::expiry::Expiring;
use crate::rows::{RowFile, Tables};
use crate::samples::SampleFile;

impl Shared {
    /// The data that a step removes. The result is empty for an unreadable file.
    pub(super) fn expiring_data(
        &self,
        retention: &Retention,
        removal: &PlannedRemoval,
        expiry_time: i64,
    ) -> Vec<Expiring> {
        // The step removes what lies before this, and what is past its retention.
        let before = match removal.action {
            ExpiryAction::Remove => i64::MAX,
            ExpiryAction::Trim(before) => before,
        };

        let candidate = &removal.candidate;
        let mut expiring = match &candidate.target {
            ExpiryTarget::Folder { topics, .. } => {
                let times = candidate.min..candidate.max.saturating_add(1);
                topics.iter().map(|topic| of_topic(topic, times.clone(), candidate.seq())).collect()
            }
            ExpiryTarget::File(entry) => match entry.kind {
                FileKind::Samples => self.expiring_samples(*entry, retention, before, expiry_time),
                FileKind::Tables => self.expiring_rows(*entry, retention, before, expiry_time),
            },
        };
        expiring.retain(|data| !data.times.is_empty());
        expiring
    }

    fn expiring_samples(
        &self,
        entry: Entry,
        retention: &Retention,
        before: i64,
        expiry_time: i64,
    ) -> Vec<Expiring> {
        let Ok(file) = SampleFile::open(&self.dir, entry, false) else { return Vec::new() };
        let ages = self.block_ages(&file, retention, expiry_time);
        let mut expiring = Vec::new();
        for series in &file.directory.series {
            // The range stays empty if no block of the series expires.
            let mut first = i64::MAX;
            let mut last = i64::MIN;
            for position in file.directory.of(series.id) {
                let block = &file.directory.blocks[position];
                if ages.is_trimmed(block, before) {
                    first = first.min(block.header.min_time);
                    last = last.max(block.header.max_time);
                }
            }
            expiring.push(of_topic(&series.name, first..last.saturating_add(1), entry.seq));
        }
        expiring
    }

    fn expiring_rows(
        &self,
        entry: Entry,
        retention: &Retention,
        before: i64,
        expiry_time: i64,
    ) -> Vec<Expiring> {
        let Some(file) = self.find_row_file(entry) else { return Vec::new() };
        let Ok(part) = self.open_row_file(&file) else { return Vec::new() };
        let mut expiring = Vec::new();
        for stored in part.tables() {
            let Some((first, last)) = stored.times() else { continue };
            let table = stored.table().name.clone();
            let kept_from = cutoff(self.table_max_age(retention, &table), expiry_time).max(before);
            let times = first..kept_from.min(last.saturating_add(1));
            expiring.push(Expiring { table, is_topic: false, times, seq: entry.seq });
        }
        expiring
    }

    /// Whether data has to stay although its times are past its retention: it was received within
    /// that, or removing it would bring back rows that it has overwritten.
    pub(crate) fn must_stay(&self, expiring: &[Expiring], expiry_time: i64) -> bool {
        if self.has_late_rows(expiring, expiry_time) {
            return true;
        }

        let tables = self.tables();
        let retention = self.retention();
        // Samples never overwrite each other.
        expiring.iter().filter(|data| !data.is_topic).any(|rows| {
            let kept_from = cutoff(self.table_max_age(&retention, &rows.table), expiry_time);
            self.may_hide_local_rows(&tables, rows)
                || may_hide_offloaded_rows(&tables, rows, kept_from)
        })
    }

    /// Whether a file that was written earlier has rows of the same table and times.
    fn may_hide_local_rows(&self, tables: &Tables, rows: &Expiring) -> bool {
        let table_id = self.registry().find(&rows.table).map(|table| table.id);
        let has_such_rows = |file: &Arc<RowFile>| {
            let Ok(part) = self.open_row_file(file) else { return false };
            let Some(table_id) = table_id else { return false };
            let mut extents = part.of_table(table_id).filter_map(|stored| stored.times());
            extents.any(|(first, last)| overlaps(&rows.times, first, last))
        };
        let files = tables.parts.within(rows.times.start, rows.times.end - 1);
        files.filter(|file| file.entry.seq < rows.seq).any(has_such_rows)
    }
}

/// Whether an earlier, offloaded volume covers the same times and has not expired as a whole.
fn may_hide_offloaded_rows(tables: &Tables, rows: &Expiring, kept_from: i64) -> bool {
    tables.volumes.away().any(|(volume, content)| {
        volume.seq < rows.seq
            && content.last >= kept_from
            && overlaps(&rows.times, content.first, content.last)
    })
}

fn overlaps(times: &Range<i64>, first: i64, last: i64) -> bool {
    first < times.end && last >= times.start
}

fn of_topic(topic: &str, times: Range<i64>, seq: u64) -> Expiring {
    Expiring { table: TableName::new(topic), is_topic: true, times, seq }
}
