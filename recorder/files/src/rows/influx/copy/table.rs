//! Copies and compares one measurement of InfluxDB, a time *window* at a time.
//!
//! The windows cover all of time without holes, so that surplus rows in the recording show, too.
//! For each, both sides give a *tally* of every field: the count and the sum of its values. Rows
//! are fetched only where these differ. The width of the windows adapts to the density of the data.

use tidewire_store::{Store, TableName};

use super::names::{self, RECODE_HINT, is_garbled};
use super::schema::RemoteField;
use super::select::{MAX_TIME, MIN_TIME, MeasurementQueries, TimeWindow};
use super::tally::{self, Tally};
use super::write::WindowWriter;
use super::{Compared, CopiedTable, CopyError};
use crate::rows::influx::DatabaseSetup;

/// The first window, and the first after a gap, is a day wide.
const FIRST_WIDTH: i64 = 86_400_000_000_000;
/// A query opens all shards of its window, so that InfluxDB's memory grows with their number.
const MAX_WIDTH: i64 = 365 * FIRST_WIDTH;
/// Widths adapt so that a window has about this many values. An interruption loses at most one
/// window.
const WINDOW_VALUES: u64 = 1 << 20;

/// A window with more values is narrowed instead of copied.
const MAX_WINDOW_VALUES: u64 = 4 * WINDOW_VALUES;
/// A window is at most so many times as wide as the one before it.
const MAX_GROWTH: f64 = 32.0;

const EVENT_TABLE: &str =
    "it is an event table here, so repeated rows would double: choose another database with `--db`";

pub struct TableCopy<'a, 'd> {
    pub remote: MeasurementQueries<'a>,
    pub store: &'a Store,
    pub table: &'a TableName,
    /// Windows are fetched even if their tallies are equal.
    pub replace: bool,
    pub databases: &'a mut DatabaseSetup<'d>,
    /// Receives the start of the window, and the rows fetched so far.
    pub progress: &'a mut dyn FnMut(i64, u64),
}

/// The position and the width of the next window.
struct WindowCursor {
    /// All before this time is done. It is `None` at the end.
    from: Option<i64>,
    width: i64,
    /// This is lowered when the server refuses a window as too large.
    max_width: i64,
    /// The next window reaches from `from` to one width beyond the next point.
    is_in_gap: bool,
}

impl WindowCursor {
    fn narrow(&mut self) {
        self.width = (self.width / 4).max(1);
    }

    /// Aims at [`WINDOW_VALUES`], given that the last window had so many `values`.
    fn adapt_width(&mut self, values: u64) {
        let width = if values == 0 {
            FIRST_WIDTH
        } else {
            let factor = (WINDOW_VALUES as f64 / values as f64).min(MAX_GROWTH);
            (self.width as f64 * factor) as i64
        };
        self.width = width.clamp(1, self.max_width);
    }
}

impl<'a> TableCopy<'a, '_> {
    /// What concerns only this table is not an `Err`, but the `error` of the result.
    pub fn run(mut self) -> Result<CopiedTable, CopyError> {
        let mut copied = CopiedTable {
            name: self.store.catalog().title(self.table),
            fields: self.fields().iter().map(Compared::empty).collect(),
            ..CopiedTable::default()
        };
        if self.store.tables().table(self.table).is_some_and(|table| table.is_events()) {
            copied.error = Some(EVENT_TABLE.to_owned());
            return Ok(copied);
        }

        copied.error = match self.copy_windows(&mut copied) {
            Ok(()) => names::unreachable_name_error(&self.remote.measurement.name, &copied.fields),
            Err(CopyError::Refused(why)) => Some(why),
            Err(error) => return Err(error),
        };
        self.note_names(&mut copied)?;
        Ok(copied)
    }

    fn fields(&self) -> &'a [RemoteField] {
        &self.remote.measurement.fields
    }

    /// Goes through all windows, and tries again with a narrower one where that may help.
    fn copy_windows(&mut self, copied: &mut CopiedTable) -> Result<(), CopyError> {
        let mut cursor = WindowCursor {
            from: Some(MIN_TIME),
            width: FIRST_WIDTH,
            max_width: MAX_WIDTH,
            is_in_gap: true,
        };
        let mut failures = 0;
        while let Some(from) = cursor.from {
            match self.try_window(from, &mut cursor, copied) {
                Ok(()) => failures = 0,
                Err(CopyError::Unreachable(why)) => {
                    failures += 1;
                    if !self.remote.source.retry(failures, &why) {
                        return Err(CopyError::Unreachable(why));
                    }
                    // A link may break again before a whole window is through.
                    cursor.narrow();
                }
                Err(CopyError::Refused(why)) if is_query_limit(&why) && cursor.width > 1 => {
                    cursor.narrow();
                    cursor.max_width = cursor.width;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Copies the next window and advances the cursor, or only narrows a window that is too full.
    fn try_window(
        &mut self,
        mut from: i64,
        cursor: &mut WindowCursor,
        copied: &mut CopiedTable,
    ) -> Result<(), CopyError> {
        // This is `None` if InfluxDB has no further point.
        let data_start = if cursor.is_in_gap { self.remote.first_time(from)? } else { Some(from) };
        let retention = self.remote.measurement.retention;
        if from == MIN_TIME && retention > 0 {
            // The recording may still have what InfluxDB has expired, which is not compared.
            let kept_since = self.store.now().saturating_sub(retention);
            from = data_start.unwrap_or(MAX_TIME).min(kept_since).max(MIN_TIME);
        }
        let end = match data_start {
            Some(start) => start.saturating_add(cursor.width - 1).min(MAX_TIME),
            None => MAX_TIME,
        };
        let window = from..=end;
        (self.progress)(data_start.unwrap_or(from), copied.rows);

        let expected = self.remote.tallies(&window)?;
        let values = expected.iter().map(|tally| tally.count).fold(0, u64::saturating_add);
        let can_narrow = cursor.width > 1 && data_start.is_some();
        if values <= MAX_WINDOW_VALUES || !can_narrow {
            self.reconcile(&window, expected, copied)?;
            cursor.from = (end < MAX_TIME).then(|| end + 1);
            cursor.is_in_gap = values == 0;
        }
        cursor.adapt_width(values);
        Ok(())
    }

    /// Copies a window unless the recording has it, and adds its comparison.
    fn reconcile(
        &mut self,
        window: &TimeWindow,
        mut expected: Vec<Tally>,
        copied: &mut CopiedTable,
    ) -> Result<(), CopyError> {
        let mut stored = tally::read_stored(self.store, self.table, self.fields(), window)?;
        let has_values = expected.iter().any(|tally| tally.count > 0);
        let is_fetched = has_values && (self.replace || !self.are_equal(&expected, &stored));
        if is_fetched {
            let received = self.fetch(window, copied)?;
            stored = tally::read_stored(self.store, self.table, self.fields(), window)?;
            if !self.are_equal(&expected, &stored) {
                expected = self.ask_again(window, &expected, received, &stored, &copied.name)?;
            }
        }

        for (index, field) in copied.fields.iter_mut().enumerate() {
            field.add_window(window, &expected[index], &stored[index], is_fetched);
        }
        Ok(())
    }

    /// Returns the tallies to compare with, for a window that still differs from those `before` its
    /// rows were fetched. InfluxDB may have been written to meanwhile.
    fn ask_again(
        &mut self,
        window: &TimeWindow,
        before: &[Tally],
        received: Vec<Tally>,
        stored: &[Tally],
        title: &str,
    ) -> Result<Vec<Tally>, CopyError> {
        let after = self.remote.tallies(window)?;
        let is_explained_by_writes = !self.are_equal(before, &after)
            && (0..received.len())
                .all(|index| received[index].count_is_between(&before[index], &after[index]));
        if !is_explained_by_writes || self.are_equal(&after, stored) {
            return Ok(after);
        }

        // No count of the server is of the same moment as its rows, so the rows themselves count.
        self.databases.note(format!(
            "`{title}` was written to during the copy: repeat the command for the newest points"
        ));
        Ok(received)
    }

    fn are_equal(&self, one: &[Tally], other: &[Tally]) -> bool {
        let mut fields = self.fields().iter().enumerate();
        fields.all(|(index, field)| one[index].matches(&other[index], field.kind))
    }

    /// Writes the rows of a window, and returns their tallies once they are on disk.
    fn fetch(
        &mut self,
        window: &TimeWindow,
        copied: &mut CopiedTable,
    ) -> Result<Vec<Tally>, CopyError> {
        let mut writer = WindowWriter::new(self.store, self.table, self.fields());
        self.remote.rows(window, &mut |series| {
            copied.has_garbled_text |= names::has_garbled_strings(series);
            writer.add(series)?;
            copied.rows += series.values.len() as u64;
            (self.progress)(*window.start(), copied.rows);
            writer.flush_if_full(self.databases)
        })?;
        writer.finish(self.databases)
    }

    /// Reports the names and texts that read differently here.
    fn note_names(&mut self, copied: &mut CopiedTable) -> Result<(), CopyError> {
        let times = MIN_TIME..=MAX_TIME;
        let view = self.store.tables().view_past_damage(self.table, &times, &mut |_| {})?;
        let Some(view) = view else { return Ok(()) };

        let measurement = &self.remote.measurement.name;
        copied.has_garbled_text |= is_garbled(measurement)
            || copied.fields.iter().any(|field| is_garbled(&field.name))
            || names::has_garbled_tags(&view);
        if copied.has_garbled_text {
            self.databases.note(format!(
                "`{measurement}` has names, tags or strings that are not UTF-8. InfluxDB sends \
                 U+FFFD for such bytes, so they are not compared, and those that differ only in \
                 them become one. To keep them, {RECODE_HINT}"
            ));
        }
        for note in names::renamed_fields(&view, &copied.name) {
            self.databases.note(note);
        }
        Ok(())
    }
}

impl Compared {
    fn empty(field: &RemoteField) -> Self {
        Self {
            name: field.name.clone(),
            kind: field.kind,
            source: Tally::default(),
            recording: Tally::default(),
            differs: None,
            is_only_counted: false,
        }
    }

    fn add_window(
        &mut self,
        window: &TimeWindow,
        expected: &Tally,
        stored: &Tally,
        is_fetched: bool,
    ) {
        self.source.merge(expected);
        self.recording.merge(stored);

        let has_sums = expected.sum(self.kind).is_some() && stored.sum(self.kind).is_some();
        self.is_only_counted |= !is_fetched && !has_sums && expected.count > 0;
        if !expected.matches(stored, self.kind) {
            self.differs.get_or_insert((*window.start(), *window.end()));
        }
    }
}

/// Whether a narrower window may avoid an error of the server, which sends only a text.
fn is_query_limit(error: &str) -> bool {
    ["max-select-point", "query-timeout"].iter().any(|limit| error.contains(limit))
}
