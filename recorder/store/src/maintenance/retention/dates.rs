//! *Dates*: the times from which retention counts ages.
//!
//! They are the data's own times, unless the clock of its source was wrong. Data that arrived late
//! counts from its reception: blocks of samples store that themselves, and for rows it is in
//! `late-rows.json`. Samples from the future count from when their file was written. What the
//! recorder's own clock has dated too early counts from when it was really written.

use std::collections::{HashMap, HashSet};
use std::time::UNIX_EPOCH;

use tidewire_table::TableName;
use tidewire_text::duration::saturating_nanos;

use crate::catalog::{Retention, cutoff};
use crate::engine::Shared;
use crate::files::replace;
use crate::index::{Entry, FileKind, late_rows};
use crate::rollups::expiry::Expiring;
use crate::rows::Parts;
use crate::samples::{BlockEntry, SampleFile};

/// The dates of a file, in ns since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileDates {
    /// The range of the dates of its blocks or rows, within which it can be trimmed.
    pub first: i64,
    pub last: i64,
    /// The age of the file as a whole counts from here.
    pub whole: i64,
}

impl FileDates {
    /// The dates of data that goes by its own times.
    pub fn between(first: i64, last: i64) -> Self {
        Self { first, last, whole: last }
    }
}

/// The dates of the blocks in each sample file, by its number. A file never changes, so it is
/// opened for them only once.
#[derive(Default)]
pub struct KnownDates(HashMap<u64, FileDates>);

impl KnownDates {
    /// Forgets the files that are gone.
    pub fn retain_listed(&mut self, listed: &[Entry]) {
        let numbers: HashSet<u64> = listed.iter().map(|entry| entry.number).collect();
        self.0.retain(|number, _| numbers.contains(number));
    }
}

/// Tells which blocks of one sample file are past their retention.
pub struct BlockAges {
    /// The oldest date that is kept, by series.
    cutoffs: HashMap<u32, i64>,
    /// The offsets of the blocks that were received within their retention, whatever their dates.
    late: HashSet<u64>,
}

impl BlockAges {
    pub fn has_expired(&self, block: &BlockEntry) -> bool {
        let is_old =
            self.cutoffs.get(&block.series).is_some_and(|kept_from| block.last_date() < *kept_from);
        is_old && !self.late.contains(&block.offset)
    }

    /// Whether a block goes if the file is trimmed of all that is dated `before` some time.
    pub fn is_trimmed(&self, block: &BlockEntry, before: i64) -> bool {
        block.last_date() < before || self.has_expired(block)
    }
}

impl Shared {
    pub(super) fn block_ages(
        &self,
        file: &SampleFile,
        retention: &Retention,
        expiry_time: i64,
    ) -> BlockAges {
        let mut ages = BlockAges { cutoffs: HashMap::new(), late: HashSet::new() };
        for series in &file.directory.series {
            let kept_from = cutoff(retention.age(&series.name), expiry_time);
            ages.cutoffs.insert(series.id, kept_from);

            let topic = TableName::new(&series.name);
            let late_rows = self.late_rows.lock();
            for position in file.directory.of(series.id) {
                let block = &file.directory.blocks[position];
                if block.last_date() >= kept_from {
                    continue;
                }
                let times = block.header.min_time..=block.header.max_time;
                let dates = block.first_date()..=block.last_date();
                let received = late_rows.received(&topic, &times, file.entry.seq);
                let corrected = late_rows.corrected(&dates, file.entry.seq);
                if received.max(corrected) >= Some(kept_from) {
                    ages.late.insert(block.offset);
                }
            }
        }
        ages
    }

    /// The dates of a file. `None` if it cannot be read now.
    pub(super) fn dates_of(
        &self,
        entry: Entry,
        parts: &Parts,
        known: &mut KnownDates,
    ) -> Option<FileDates> {
        let mut dates = match entry.kind {
            FileKind::Samples => self.dates_of_samples(entry, known),
            FileKind::Tables => self.dates_of_rows(entry, parts),
        }?;
        let corrected = self.late_rows.lock().corrected(&(dates.first..=dates.last), entry.seq);
        dates.whole = dates.whole.max(corrected.unwrap_or(i64::MIN));
        Some(dates)
    }

    fn dates_of_samples(&self, entry: Entry, known: &mut KnownDates) -> Option<FileDates> {
        let mut dates = match known.0.get(&entry.number) {
            Some(dates) => *dates,
            None => {
                let file = SampleFile::open(&self.dir, entry, false).ok()?;
                let first = file.directory.blocks.iter().map(BlockEntry::first_date).min()?;
                let last = file.directory.blocks.iter().map(BlockEntry::last_date).max()?;
                *known.0.entry(entry.number).or_insert(FileDates::between(first, last))
            }
        };

        // Samples from the future would never expire. Their reception times may be simulated, but
        // none arrived after its file was written. That holds only of the system's clock.
        if entry.max > self.now() && self.simulated_clock.is_none() {
            dates.whole = self.written_at(entry).unwrap_or(dates.whole);
        }
        Some(dates)
    }

    fn written_at(&self, entry: Entry) -> Option<i64> {
        let modified = std::fs::metadata(entry.path(&self.dir)).ok()?.modified().ok()?;
        modified.duration_since(UNIX_EPOCH).ok().map(saturating_nanos)
    }

    fn dates_of_rows(&self, entry: Entry, parts: &Parts) -> Option<FileDates> {
        let mut dates = FileDates::between(entry.min, entry.max);
        if !self.late_rows.lock().overlaps(&(entry.min..=entry.max)) {
            return Some(dates);
        }

        let file = parts.files.iter().find(|file| file.entry == entry)?;
        let part = self.open_row_file(file).ok()?;
        for stored in part.tables() {
            let Some((first, last)) = stored.times() else { continue };
            let table = &stored.table().name;
            let received = self.late_rows.lock().received(table, &(first..=last), entry.seq);
            dates.whole = dates.whole.max(received.unwrap_or(i64::MIN));
        }
        Some(dates)
    }

    /// Whether some of these rows or samples may have been received within their retention.
    pub(super) fn has_late_rows(&self, expiring: &[Expiring], now: i64) -> bool {
        let retention = self.retention();
        expiring.iter().any(|data| {
            let kept_from = cutoff(self.table_max_age(&retention, &data.table), now);
            self.last_reception(data).is_some_and(|received| received >= kept_from)
        })
    }

    /// The latest time at which some of the data may have been received, if its dates do not tell.
    fn last_reception(&self, data: &Expiring) -> Option<i64> {
        let late_rows = self.late_rows.lock();
        let times = data.times.start..=data.times.end.saturating_sub(1);
        let late = late_rows.received(&data.table, &times, data.seq);
        late.max(late_rows.corrected(&times, data.seq))
    }

    /// Writes `late-rows.json` if it is outdated. A failure is logged, and the next call tries
    /// again.
    pub fn save_late_rows(&self) {
        let is_unsaved = std::mem::take(&mut self.late_rows.lock().is_unsaved);
        if !is_unsaved {
            return;
        }

        // `late_rows` is locked for each step alone, since no other lock may be taken under it.
        let now = self.expiry_time();
        let retention = self.retention();
        let tables = self.late_rows.lock().tables();
        for table in tables {
            let expired_before = cutoff(self.table_max_age(&retention, &table), now);
            self.late_rows.lock().forget_before(&table, expired_before);
        }

        let bytes = self.late_rows.lock().encode();
        let path = self.dir.join(late_rows::FILE);
        if let Err(error) = replace(&*self.options.files, &path, &bytes) {
            tracing::error!(%error, "{} cannot be written and will be retried", path.display());
            self.late_rows.lock().is_unsaved = true;
        }
    }
}
