//! Finds *ties* in a batch: rows that have the same *key*, which is their series and time.
//!
//! Outside event tables such rows are merged, and the later value of each field wins. That loses
//! nothing if the rows have different fields, so only real overwrites are counted for the user.

use crate::batch::Rows;
use crate::schema::shared_fields;

/// The quick test for ties allocates a slot for each series number from the lowest to the highest.
/// It gives up if those are more than this for each row.
const MAX_SERIES_RANGE_PER_ROW: usize = 16;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct KeyedRow {
    key: (u32, i64),
    row: usize,
}

impl Rows {
    /// Counts the rows that overwrite a value of an earlier row with the same series and time.
    pub fn overwriting(&self) -> u64 {
        // Rows with arrival numbers are all kept.
        if self.is_numbered() || self.surely_has_no_ties() {
            return 0;
        }

        // The rows of one key form a group.
        let row_count = self.times.len();
        let mut group_of_row = vec![0; row_count];
        let mut group_count = 0;
        for group in self.sorted_by_key().chunk_by(|a, b| a.key == b.key) {
            for member in group {
                group_of_row[member.row] = group_count;
            }
            group_count += 1;
        }
        if group_count == row_count {
            return 0;
        }

        // A row overwrites a value if its group was seen before in the same pass. Each group notes
        // its last pass, so nothing has to be cleared between passes.
        let mut last_pass_of_group = vec![usize::MAX; group_count];
        let mut overwrites = vec![false; row_count];
        let mut pass = 0;
        self.for_rows_of_each_field(|rows| {
            for &row in rows {
                let last_pass = &mut last_pass_of_group[group_of_row[row]];
                overwrites[row] |= *last_pass == pass;
                *last_pass = pass;
            }
            pass += 1;
        });
        overwrites.into_iter().filter(|overwrites| *overwrites).count() as u64
    }

    /// Calls `visit` with the rows that have a value, ascending: once for each column, and then
    /// once for each field that is stored in several columns. It may skip repetitions of a list.
    fn for_rows_of_each_field(&self, mut visit: impl FnMut(&[usize])) {
        let mut rows = Vec::new();
        for (column, pending) in self.columns.iter().enumerate() {
            if column > 0 && pending.cells.has_same_rows(&self.columns[column - 1].cells) {
                continue;
            }
            rows.clear();
            rows.extend(self.ended_rows_with(column));
            visit(&rows);
        }

        let field_of_columns = self.table.schema.read().field_of_columns();
        let numbers = self.columns.iter().map(|column| column.number);
        for columns in shared_fields(numbers, &field_of_columns) {
            rows.clear();
            rows.extend(columns.into_iter().flat_map(|column| self.ended_rows_with(column)));
            rows.sort_unstable();
            rows.dedup();
            visit(&rows);
        }
    }

    /// The rows with a value in a column, without a row that is still being written.
    fn ended_rows_with(&self, column: usize) -> impl Iterator<Item = usize> {
        let rows = self.columns[column].cells.positions().map(|position| position.row);
        rows.filter(|row| *row < self.times.len())
    }

    pub(crate) fn has_ties(&self) -> bool {
        !self.surely_has_no_ties()
            && self.sorted_by_key().windows(2).any(|pair| pair[0].key == pair[1].key)
    }

    fn sorted_by_key(&self) -> Vec<KeyedRow> {
        let mut rows: Vec<KeyedRow> =
            self.places().enumerate().map(|(row, key)| KeyedRow { key, row }).collect();
        rows.sort_unstable();
        rows
    }

    /// Tests without sorting that the times strictly ascend in each series. `false` proves nothing.
    fn surely_has_no_ties(&self) -> bool {
        let Some(lowest) = self.series.iter().min() else { return true };
        let highest = self.series.iter().max().unwrap_or(lowest);
        let range = (highest - lowest) as usize;
        if range > MAX_SERIES_RANGE_PER_ROW * self.series.len() {
            return false;
        }

        let mut last_times = vec![i64::MIN; range + 1];
        for (series, time) in self.places() {
            let last_time = &mut last_times[(series - lowest) as usize];
            if time <= *last_time {
                return false;
            }
            *last_time = time;
        }
        true
    }
}
