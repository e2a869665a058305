//! Event tables, which keep every row.
//!
//! Their rows are identified by series, time and *arrival number*. That number is assigned once and
//! stored in a hidden column, so writing a stored row again changes nothing, as in any table. A row
//! without one has the number 0.

use crate::batch::{Batch, Rows};
use crate::cells::{Cells, Kind, Value, Values};
use crate::name::TableName;
use crate::schema::Column;

/// The name of the column of arrival numbers. A table with this column is an event table.
pub const ARRIVAL: &str = "\0arrival";

/// Marks that column in [`Schema::field_of_columns`](crate::Schema::field_of_columns), since it
/// belongs to no field.
pub(crate) const ARRIVAL_FIELD: u32 = u32::MAX;

impl Column {
    /// Whether this column holds the arrival numbers of an event table.
    pub fn is_arrival(&self) -> bool {
        self.kind == Kind::Integer && *self.name == *ARRIVAL
    }
}

/// The arrival number of a row, given the column of them.
#[inline]
pub fn arrival(numbers: Option<&Cells>, row: usize) -> i64 {
    match numbers.and_then(|numbers| numbers.get(row)) {
        Some(Value::Integer(number)) => number,
        _ => 0,
    }
}

/// Whether the column with this number holds the arrival numbers.
pub(crate) fn is_arrival_column(number: u32, field_of_columns: &[u32]) -> bool {
    field_of_columns.get(number as usize) == Some(&ARRIVAL_FIELD)
}

/// Finds the arrival numbers among the numbered columns of a run.
pub(crate) fn find_arrivals<'a>(
    columns: &'a [(u32, Cells)],
    field_of_columns: &[u32],
) -> Option<&'a Cells> {
    let (_, cells) =
        columns.iter().find(|(number, _)| is_arrival_column(*number, field_of_columns))?;
    Some(cells)
}

impl Batch {
    /// Gives arrival numbers to the rows of event tables, and of the tables that
    /// `becomes_event_table` selects. `reserve(count)` returns the first of `count` consecutive
    /// numbers.
    ///
    /// ```
    /// use tidewire_table::{Batch, Kind, TableName, Value};
    ///
    /// let mut batch = Batch::new(Default::default());
    /// let rows = batch.rows(&TableName::new("trades"));
    /// let series = rows.series([]);
    /// let size = rows.column("size", Kind::Integer);
    /// for value in [100, 200] {
    ///     rows.set(size, Value::Integer(value));
    ///     rows.end(series, 7);
    /// }
    /// assert_eq!(batch.tables()[0].overwriting(), 1);
    /// batch.number_events(&|_| true, &|_| 1);
    /// assert_eq!(batch.into_runs()[0].1.times, [7, 7]);
    /// ```
    pub fn number_events(
        &mut self,
        becomes_event_table: &dyn Fn(&TableName) -> bool,
        reserve: &dyn Fn(usize) -> i64,
    ) {
        for index in 0..self.tables.len() {
            let rows = &self.tables[index];
            let count = rows.times.len();
            if count == 0 || rows.is_numbered() {
                continue;
            }

            let table = &rows.table;
            let is_declared = table.is_events() || becomes_event_table(&table.name);
            // Another recorder may have made it an event table. The others are asked the first
            // time, and whenever rows share their series and time, and so would be merged.
            if !is_declared
                && self.has_remote_columns()
                && (table.claim_first_lookup() || rows.has_ties())
            {
                self.fetch_columns(table, [ARRIVAL].into_iter());
            }
            // Their answer may just have added the column of arrival numbers.
            if is_declared || table.is_events() {
                let first = reserve(count);
                self.tables[index].set_arrivals((first..).take(count).collect());
            }
        }
    }
}

impl Rows {
    /// Whether the rows have arrival numbers.
    pub fn is_numbered(&self) -> bool {
        let arrivals = self.schema.arrival_index().map(|index| &self.columns[index]);
        arrivals.is_some_and(|arrivals| arrivals.cells.end() == self.times.len())
    }

    /// Sets the arrival number of each row, which makes the table an event table.
    pub fn set_arrivals(&mut self, numbers: Vec<i64>) {
        assert_eq!(numbers.len(), self.times.len(), "each row has a number");
        let index = self.column(ARRIVAL, Kind::Integer);
        *self.columns[index].cells.make_dense() =
            Cells { values: Values::Integer(numbers), valid: None };
    }
}
