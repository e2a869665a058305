//! A column whose rows are still being collected, as in a write batch.
//!
//! Unlike [`Cells`], it needs no cell for a row that has no value. It is *dense* while the index of
//! each cell is its row, and *sparse* once it lists the rows of its cells.

use std::ops::Range;

use smallvec::SmallVec;

use crate::cells::{Cells, Kind, Value, Values};

/// A sparse column starts with room for this many cells. Growing it would cost more than reading
/// its few values.
const FIRST_SPARSE_CAPACITY: usize = 8;

/// A column of a batch.
#[derive(Debug)]
pub(crate) struct PendingColumn {
    /// The column's number in the schema.
    pub number: u32,
    pub cells: PendingCells,
}

/// The values that some rows give to one column.
///
/// A wide row often arrives as many points, each with a few of its fields. A NULL for each field
/// that a point lacks would make the cost grow with the square of the columns. So a column becomes
/// *sparse* at its first gap: it then notes the row of each cell.
#[derive(Debug)]
pub(crate) struct PendingCells {
    cells: Cells,
    is_sparse: bool,
    /// The row of each cell, ascending. It is empty unless the column is sparse.
    rows: SmallVec<u32, FIRST_SPARSE_CAPACITY>,
}

/// Where a value of a pending column is.
#[derive(Clone, Copy)]
pub(crate) struct ValuePosition {
    pub row: usize,
    /// The value's index among the column's cells.
    pub cell: usize,
}

impl From<Cells> for PendingCells {
    fn from(cells: Cells) -> Self {
        Self { cells, is_sparse: false, rows: SmallVec::new() }
    }
}

impl PendingCells {
    pub fn new(kind: Kind) -> Self {
        Cells::new(kind).into()
    }

    /// Makes a sparse column from values and the row of each. The rows must ascend.
    pub fn at_rows(values: Values, rows: Vec<u32>) -> Self {
        Self { cells: Cells { values, valid: None }, is_sparse: true, rows: rows.into() }
    }

    pub fn value_count(&self) -> usize {
        self.cells.value_count(0..self.cells.len())
    }

    /// The cells that [`ValuePosition::cell`] is an index into.
    pub fn stored(&self) -> &Cells {
        &self.cells
    }

    pub fn is_empty(&self) -> bool {
        self.cells.is_empty()
    }

    /// The row after that of the last cell.
    pub fn end(&self) -> usize {
        self.rows.last().map_or(self.cells.len(), |last| *last as usize + 1)
    }

    /// The position of each value, ascending by row.
    pub fn positions(&self) -> impl Iterator<Item = ValuePosition> {
        let cells = (0..self.cells.len()).filter(|cell| self.cells.has(*cell));
        cells.map(|cell| {
            // A dense column lists no rows.
            let row = self.rows.get(cell).map_or(cell, |row| *row as usize);
            ValuePosition { row, cell }
        })
    }

    /// Whether both are sparse and have their values in the same rows. That is usual for neighbours,
    /// which come from the same points, so work on their rows need not be repeated.
    pub fn has_same_rows(&self, other: &Self) -> bool {
        let lists_its_values = |pending: &Self| pending.is_sparse && pending.cells.valid.is_none();
        lists_its_values(self) && lists_its_values(other) && self.rows.iter().eq(&other.rows)
    }

    pub fn get(&self, row: usize) -> Option<Value<'_>> {
        if row >= self.end() {
            return None;
        }
        let cell = if self.is_sparse { self.rows.binary_search(&(row as u32)).ok()? } else { row };
        self.cells.get(cell)
    }

    /// Sets the value of the newest row.
    #[inline(always)]
    pub fn set(&mut self, row: usize, value: Value<'_>) {
        if self.is_sparse || !self.cells.try_append(row, value) {
            self.set_slowly(row, value);
        }
    }

    /// Handles all that the inlined path does not: gaps, replaced values, and kinds other than
    /// floats and integers.
    #[inline(never)]
    fn set_slowly(&mut self, row: usize, value: Value<'_>) {
        self.truncate(row);
        if self.is_sparse {
            self.rows.push(row as u32);
        } else if self.cells.len() < row {
            // This is the first gap.
            self.is_sparse = true;
            self.cells.reserve(FIRST_SPARSE_CAPACITY);
            self.rows.extend(0..self.cells.len() as u32);
            self.rows.push(row as u32);
        }
        self.cells.push(value);
    }

    /// Appends the values in some rows of a column, as the rows from `first_row` on.
    pub fn append(&mut self, first_row: usize, other: &Cells, rows: Range<usize>) {
        for (row, other_row) in (first_row..).zip(rows) {
            if let Some(value) = other.get(other_row) {
                self.set(row, value);
            }
        }
    }

    /// Removes the value of one row.
    pub fn remove(&mut self, row: usize) {
        let all = self.make_dense();
        let mut rest = Self::new(all.kind());
        rest.append(0, all, 0..row);
        rest.append(row + 1, all, row + 1..all.len());
        *self = rest;
    }

    /// Removes the values of all but the first `row_count` rows.
    #[inline]
    pub fn truncate(&mut self, row_count: usize) {
        if row_count < self.end() {
            self.cut_at(row_count);
        }
    }

    #[cold]
    fn cut_at(&mut self, row_count: usize) {
        let mut kept = row_count;
        if self.is_sparse {
            kept = self.rows.partition_point(|row| (*row as usize) < row_count);
            self.rows.truncate(kept);
        }
        self.cells.truncate(kept);
    }

    /// Fills each gap with a NULL, so that the index of a cell is its row.
    pub fn make_dense(&mut self) -> &mut Cells {
        if self.is_sparse {
            let mut cell_of_row = vec![None; self.end()];
            for position in self.positions() {
                cell_of_row[position.row] = Some(position.cell as u32);
            }
            self.cells = self.cells.pick(&cell_of_row);
            self.rows.clear();
            self.is_sparse = false;
        }
        &mut self.cells
    }

    /// Whether these are all of its cells, in their order.
    pub fn are_all_cells(&self, cells: &[Option<u32>]) -> bool {
        (0..self.cells.len() as u32).map(Some).eq(cells.iter().copied())
    }

    pub fn into_stored(self) -> Cells {
        self.cells
    }

    /// Returns one cell for each of `row_count` rows.
    pub fn into_dense(mut self, row_count: usize) -> Cells {
        self.make_dense().fill_to(row_count);
        self.cells
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::{Rng, SeedableRng, rngs::StdRng};

    use crate::{Batch, Kind, Rows, Run, Table, TableName, Value};

    type Point = BTreeMap<String, Value<'static>>;

    #[test]
    fn the_parts_of_wide_rows_take_one_cell_for_each_value() {
        let mut batch = Batch::new(Default::default());
        let rows = batch.rows(&TableName::new("scans"));
        let series = rows.series([]);
        for time in 0..3 {
            for field in 0..200 {
                let column = rows.column(&format!("v{field}"), Kind::Integer);
                rows.set(column, Value::Integer(time + field));
                rows.end(series, time);
            }
        }
        assert_eq!(rows.overwriting(), 0);
        assert!(rows.columns.iter().all(|column| column.cells.stored().len() == 3));

        let (_, run) = batch.into_runs().remove(0);
        assert_eq!(run.times, [0, 1, 2]);
        assert!(run.columns.iter().all(|(_, cells)| cells.valid.is_none()));
        assert_eq!(run.column(199).unwrap().get(2), Some(Value::Integer(201)));
    }

    /// Sets, replaces and clears values of the current row, and returns those that are left.
    fn fill_row(rows: &mut Rows, rng: &mut StdRng) -> Point {
        let mut point = Point::new();
        let has_float_level = rng.random();
        for _ in 0..rng.random_range(0..5) {
            let (name, value) = match rng.random_range(0..4) {
                0 if has_float_level => ("level", Value::Float(rng.random())),
                0 => ("level", Value::Integer(rng.random())),
                1 => ("count", Value::Integer(rng.random())),
                2 => ("open", Value::Boolean(rng.random())),
                _ => ("state", Value::Text(["", "idle", "läuft"][rng.random_range(0..3)])),
            };
            let column = rows.column(name, value.kind());
            if rng.random_ratio(1, 5) {
                rows.unset(column);
                point.remove(name);
            } else {
                rows.set(column, value);
                point.insert(name.to_owned(), value);
            }
            assert_eq!(rows.get(column, rows.times.len()), point.get(name).copied());
        }
        point
    }

    fn assert_row(table: &Table, run: &Run, row: usize, expected: &Point) {
        let schema = table.schema.read();
        let mut value_count = 0;
        for (number, cells) in &run.columns {
            let column = &schema.columns()[*number as usize];
            if cells.has(row) && !column.is_arrival() {
                assert_eq!(cells.get(row), expected.get(&*column.name).copied());
                value_count += 1;
            }
        }
        assert_eq!(value_count, expected.len());
    }

    #[test]
    fn rows_with_gaps_are_merged_like_maps_unless_they_are_events() {
        let mut rng = StdRng::seed_from_u64(3);
        for round in 0..1000 {
            let is_events = round % 3 == 0;
            let mut batch = Batch::new(Default::default());
            let rows = batch.rows(&TableName::new("valves"));
            let mut model: BTreeMap<(u32, i64, usize), Point> = BTreeMap::new();
            let mut overwriting = 0;
            for arrival in 0..rng.random_range(1..12) {
                if rng.random_ratio(1, 4) {
                    fill_row(rows, &mut rng);
                    rows.cancel();
                }
                let point = fill_row(rows, &mut rng);
                let series = rows.series([("valve", ["a", "b"][rng.random_range(0..2)])]);
                let time = rng.random_range(0..4);
                rows.end(series, time);
                let row =
                    model.entry((series, time, if is_events { arrival } else { 0 })).or_default();
                overwriting += u64::from(point.keys().any(|name| row.contains_key(name)));
                row.extend(point);
            }
            batch.number_events(&|_| is_events, &|_| 1);
            assert_eq!(batch.tables()[0].overwriting(), overwriting, "round {round}");

            let (table, run) = batch.into_runs().remove(0);
            assert_eq!(run.len(), model.len(), "round {round}");
            for (row, ((series, time, _), point)) in model.iter().enumerate() {
                assert!(run.rows(*series, &(*time..=*time)).contains(&row), "round {round}");
                assert_row(&table, &run, row, point);
            }
        }
    }
}
