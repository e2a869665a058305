//! Collects single rows in the sink's batch, and writes the batch when it is full.
//!
//! This also watches for *ties*, rows of equal series and time. They would overwrite each other, so
//! the first tie turns the table into an event table, which keeps every row.

use std::borrow::Cow;

use smallvec::SmallVec;
use tidewire_store::{Batch, Value};
use tidewire_table::Table;

use super::{FileColumn, RowSink, value_text};
use crate::PROGRESS_INTERVAL;
use crate::rows::RowsError;
use crate::rows::error::ReadAbort;
use crate::rows::times::TimeError;

/// A batch is written when it reaches one of these sizes. IMPORTANT: the import log compares the
/// batches of two imports one by one, so it relies on the same sizes in both.
const BATCH_CELLS: usize = 1 << 20;
const BATCH_STRING_BYTES: usize = 16 << 20;

const TOO_MANY_UNORDERED: &str = "its rows are not in time order, and too many to check for equal \
    times: sort the file by time first, or add `--events`";

/// A batch has a separate column for each kind of value that a field holds. These are their
/// indices, in the order of [`tidewire_store::Kind`].
pub type ColumnsByKind = [Option<usize>; 5];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TiePolicy {
    /// There has been no tie yet. The first one changes this to `KeepAsEvents`.
    Watch,
    KeepAsEvents,
    /// Ties are moved 1 ns apart, as by the earlier release that has imported this file.
    MoveApart,
}

impl RowSink<'_> {
    /// Adds a row with a cell for each column. Later rows may have further columns, but a column
    /// must keep its index.
    pub fn add_row(
        &mut self,
        mut time: i64,
        columns: &[FileColumn],
        cells: &[Option<Value<'_>>],
    ) -> Result<(), ReadAbort> {
        if let Some(survey) = &mut self.survey {
            let wants_more = survey.push(time, columns, cells);
            return if wants_more { Ok(()) } else { Err(ReadAbort::Surveyed) };
        }
        if self.batch_columns.len() < columns.len() {
            self.prepare_columns(columns)?;
        }

        let rows = self.batch.rows(&self.table);
        let mut tags: SmallVec<(&str, Cow<'_, str>), 8> = SmallVec::new();
        for (index, (column, cell)) in columns.iter().zip(cells).enumerate() {
            let Some(value) = cell else { continue };
            let value = &self.units.convert(index, *value);
            if let Value::Text(text) = value {
                self.batch_string_bytes += text.len();
            }

            if column.is_tag {
                tags.push((&column.name, value_text(value)));
            } else if let Some((target, stored)) = self.typed.convert(index, column, *value, time) {
                rows.set(target, stored);
            } else if let Some(target) = self.batch_decimal_columns[index]
                && let Some(number) = value.to_decimal()
            {
                rows.set_decimal(target, number)
                    .map_err(|error| RowsError::file(self.path, error))?;
            } else {
                // This includes what does not fit a declared type, such as NaN in a decimal field.
                let cached = &mut self.batch_columns[index][value.kind() as usize];
                let target = *cached.get_or_insert_with(|| rows.column(&column.name, value.kind()));
                rows.set(target, *value);
            }
        }

        let tags = tags.iter().map(|(name, tag)| (*name, &**tag));
        if let Err(refusal) = rows.table().admit(tags.clone()) {
            rows.cancel();
            return Err(RowsError::file(self.path, refusal).into());
        }
        let series = rows.series(tags);
        if self.ties != Some(TiePolicy::KeepAsEvents) {
            let unique_time =
                self.unique_times.assign(series, time).map_err(|error| match error {
                    TimeError::WentBack => ReadAbort::TimeWentBack,
                    TimeError::TooMany => RowsError::file(self.path, TOO_MANY_UNORDERED).into(),
                })?;
            if self.ties == Some(TiePolicy::MoveApart) {
                time = unique_time;
            } else if unique_time != time {
                self.ties = Some(TiePolicy::KeepAsEvents);
                // The row keeps its time, so it must not count as moved.
                self.unique_times.moved = 0;
            }
        }
        rows.end(series, time);

        self.rows_read += 1;
        if self.rows_read.is_multiple_of(PROGRESS_INTERVAL) {
            (self.progress)(self.rows_read);
        }
        self.batch_cells += cells.len().max(1);
        if self.batch_cells >= BATCH_CELLS || self.batch_string_bytes >= BATCH_STRING_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    /// Maps the file's columns to those of the batch. This runs at the first row of a batch, and
    /// again when there are new columns or declarations.
    fn prepare_columns(&mut self, columns: &[FileColumn]) -> Result<(), RowsError> {
        self.check_access(&self.table)?;
        self.check_roles(columns)?;
        self.units.prepare(columns);
        self.batch_columns.resize(columns.len(), ColumnsByKind::default());

        let stored = self.store.tables().table(&self.table);
        let rows = self.batch.rows(&self.table);
        self.batch_decimal_columns.clear();
        for column in columns {
            let stored_type =
                stored.as_ref().and_then(|table| table.schema.read().decimal(&column.name));
            let declared_type = self.declared_decimals.get(&column.name).copied();
            self.batch_decimal_columns.push(match declared_type.or(stored_type) {
                Some(ty) if !column.is_tag => Some(rows.decimal_column(&column.name, ty)),
                _ => None,
            });
        }
        self.typed.prepare(columns, stored.as_deref(), rows);

        if self.ties.is_none() {
            self.ties = Some(self.choose_tie_policy(stored.as_deref())?);
        }
        Ok(())
    }

    fn choose_tie_policy(&mut self, stored: Option<&Table>) -> Result<TiePolicy, RowsError> {
        if stored.is_some() {
            // The releases that moved ties logged no arrival number.
            let table = self.table.clone();
            if self.import_log()?.find(&table).is_some_and(|entry| entry.first_arrival.is_none()) {
                return Ok(TiePolicy::MoveApart);
            }
        }
        let is_events = self.forces_events || stored.is_some_and(Table::is_events);
        Ok(if is_events { TiePolicy::KeepAsEvents } else { TiePolicy::Watch })
    }

    pub(super) fn flush(&mut self) -> Result<(), RowsError> {
        let batch = self.take_batch();
        self.write_batch(batch)
    }

    /// Returns the current batch, and begins an empty one.
    pub(super) fn take_batch(&mut self) -> Batch {
        self.batch_columns.clear();
        self.batch_cells = 0;
        self.batch_string_bytes = 0;
        let empty = self.new_batch();
        std::mem::replace(&mut self.batch, empty)
    }
}
