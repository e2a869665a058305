//! Event tables, which keep every row.
//!
//! Their rows are identified by series, time and *arrival number*. That number is assigned once and stored in a hidden column, so
//! writing a stored row again changes nothing, as in any table. A row without one has the number 0.

use crate::batch::{Batch, Rows};
use crate::cells::{Cells, Kind, Value, Values};
use crate::name::TableName;
use crate::schema::{Column, shared_fields};

/// The name of the column of arrival numbers.
pub const ARRIVAL: &str = "\0arrival";

/// The field of that column in [`Schema::field_of_columns`](crate::Schema::field_of_columns).
pub(crate) const ARRIVAL_FIELD: u32 = u32::MAX;

impl Column {
    /// Whether it has the arrival numbers of an event table.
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

/// Among some columns, that of the arrival numbers. `fields` has the field of each column.
pub(crate) fn arrivals<'a>(columns: &'a [(u32, Cells)], fields: &[u32]) -> Option<&'a Cells> {
    let is_it = |number: u32| fields.get(number as usize) == Some(&ARRIVAL_FIELD);
    columns.iter().find(|(number, _)| is_it(*number)).map(|(_, cells)| cells)
}

impl Batch {
    /// Numbers the rows of event tables, and of the tables that `becomes_one` selects. `reserve` returns the first of so many numbers.
    ///
    /// ```
    /// use tidewire_table::{Batch, Kind, TableName, Value};
    ///
    /// let mut batch = Batch::new(Default::default());
    /// let rows = batch.rows(&TableName::new("trades"));
    /// let (series, size) = (rows.series([]), rows.column("size", Kind::Integer));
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
        becomes_one: &dyn Fn(&TableName) -> bool,
        reserve: &dyn Fn(usize) -> i64,
    ) {
        for at in 0..self.tables.len() {
            let rows = &self.tables[at];
            let count = rows.times.len();
            if count == 0 || rows.is_numbered() {
                continue;
            }
            let table = &rows.table;
            let is_declared = table.is_events() || becomes_one(&table.name);
            // Another recorder may have made it one.
            if !is_declared
                && self.has_remote_columns()
                && (table.is_first_lookup() || rows.has_ties())
            {
                self.fetch_columns(table, [ARRIVAL].into_iter());
            }
            if is_declared || table.is_events() {
                self.tables[at].set_arrivals((reserve(count)..).take(count).collect());
            }
        }
    }
}

impl Rows {
    /// Whether its rows have arrival numbers.
    pub fn is_numbered(&self) -> bool {
        self.columns
            .iter()
            .any(|pending| pending.column.is_arrival() && pending.cells.end() == self.times.len())
    }

    /// Sets the arrival number of each row, which makes the table an event table.
    pub fn set_arrivals(&mut self, numbers: Vec<i64>) {
        assert_eq!(numbers.len(), self.times.len(), "each row has a number");
        let place = self.column(ARRIVAL, Kind::Integer);
        *self.columns[place].cells.dense() =
            Cells { values: Values::Integer(numbers), valid: None };
    }

    /// The rows that overwrite a value of an earlier one, because they have its series and time.
    pub fn overwriting(&self) -> u64 {
        if self.is_numbered() || self.ascends() {
            return 0;
        }
        // Rows that share their series and time are one group.
        let mut group_of_row = vec![0; self.times.len()];
        let mut group_count = 0;
        for ties in self.sorted_places().chunk_by(|a, b| a.0 == b.0) {
            ties.iter().for_each(|(_, row)| group_of_row[*row] = group_count);
            group_count += 1;
        }
        if group_count == self.times.len() {
            return 0;
        }
        let mut last_field_of_group = vec![usize::MAX; group_count];
        let mut overwrites = vec![false; self.times.len()];
        let mut field = 0;
        self.for_rows_of_each_field(|rows| {
            for &row in rows {
                let last_field = &mut last_field_of_group[group_of_row[row]];
                overwrites[row] |= *last_field == field;
                *last_field = field;
            }
            field += 1;
        });
        overwrites.into_iter().filter(|does| *does).count() as u64
    }

    /// Passes the ended rows that have a value, ascending: for each column, and then for each field that has several columns.
    fn for_rows_of_each_field(&self, mut visit: impl FnMut(&[usize])) {
        let mut rows = Vec::new();
        for column in 0..self.columns.len() {
            rows.clear();
            rows.extend(self.ended_rows_with(column));
            visit(&rows);
        }
        let fields = self.table.schema.read().field_of_columns();
        for columns in shared_fields(self.columns.iter().map(|column| column.number), &fields) {
            rows.clear();
            rows.extend(columns.into_iter().flat_map(|column| self.ended_rows_with(column)));
            rows.sort_unstable();
            rows.dedup();
            visit(&rows);
        }
    }

    fn ended_rows_with(&self, column: usize) -> impl Iterator<Item = usize> {
        self.columns[column]
            .cells
            .entries()
            .map(|entry| entry.row)
            .filter(|row| *row < self.times.len())
    }

    fn has_ties(&self) -> bool {
        !self.ascends() && self.sorted_places().windows(2).any(|pair| pair[0].0 == pair[1].0)
    }

    fn sorted_places(&self) -> Vec<((u32, i64), usize)> {
        let mut order: Vec<_> = self.places().zip(0..).collect();
        order.sort_unstable();
        order
    }

    /// A quick test that times strictly ascend in each series. It may miss that they do.
    fn ascends(&self) -> bool {
        let (Some(least), Some(most)) = (self.series.iter().min(), self.series.iter().max()) else {
            return true;
        };
        let range = (most - least) as usize;
        if range > 16 * self.series.len() {
            return false;
        }
        let mut last = vec![i64::MIN; range + 1];
        self.places().all(|(series, time)| {
            std::mem::replace(&mut last[(series - least) as usize], time) < time
        })
    }
}
