//! How a flush divides rows into files by time.
//!
//! A *window* is the time range of one file. Queries skip whole files and retention removes whole
//! files, which favours short windows. Sparse data would then make many tiny files, so its days
//! share one.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use tidewire_table::{Run, Table};

use crate::base::DAY;

/// This many rows justify a file of their own.
const DENSE_ROWS: usize = 1 << 18;

/// One more day does not justify another file, so two consecutive days share one up to this size.
const MAX_TWO_DAY_ROWS: usize = 16 * DENSE_ROWS;

/// Rows that are more than a month apart share no file, however few they are.
const MAX_GAP_DAYS: i64 = 31;

/// No file spans more than a year.
const MAX_WINDOW_DAYS: i64 = 366;

/// A file expires with its newest row, so it spans no more than this fraction of the retention.
const RETENTION_FRACTION: u64 = 8;

/// A table and its rows in the memtable.
pub type TableRuns<'a> = (Arc<Table>, Vec<&'a Run>);

/// Whole days that share a file, numbered from the Unix epoch.
struct DayWindow {
    first_day: i64,
    last_day: i64,
    rows: usize,
}

impl DayWindow {
    /// Whether the rows of a later day should go into the same file.
    fn has_room_for(&self, day: i64, rows: usize, max_days: i64) -> bool {
        let total = self.rows + rows;
        let is_second_day = day == self.first_day + 1;
        if is_second_day {
            return total <= MAX_TWO_DAY_ROWS;
        }
        total <= DENSE_ROWS
            && day - self.first_day < max_days
            && day - self.last_day <= MAX_GAP_DAYS
    }

    fn times(&self) -> RangeInclusive<i64> {
        let first = self.first_day.saturating_mul(DAY);
        let last = (self.last_day + 1).checked_mul(DAY).map_or(i64::MAX, |end| end - 1);
        first..=last
    }
}

/// The time ranges that get a file each: days for dense data, up to a year for sparse data, and
/// never so long that one row keeps others far past their retention, which is `age`.
pub fn windows(tables: &[TableRuns<'_>], age: Option<Duration>) -> Vec<RangeInclusive<i64>> {
    let max_days = max_days(age);
    let mut windows: Vec<DayWindow> = Vec::new();
    for (day, rows) in rows_by_day(tables) {
        match windows.last_mut() {
            Some(window) if window.has_room_for(day, rows, max_days) => {
                window.last_day = day;
                window.rows += rows;
            }
            _ => windows.push(DayWindow { first_day: day, last_day: day, rows }),
        }
    }
    windows.iter().map(DayWindow::times).collect()
}

fn rows_by_day(tables: &[TableRuns<'_>]) -> BTreeMap<i64, usize> {
    let mut days: BTreeMap<i64, usize> = BTreeMap::new();
    for run in tables.iter().flat_map(|(_, runs)| runs) {
        for rows in run.times.chunk_by(|a, b| a.div_euclid(DAY) == b.div_euclid(DAY)) {
            *days.entry(rows[0].div_euclid(DAY)).or_default() += rows.len();
        }
    }
    days
}

/// Splits time ranges just before each of `ends`, which ascend, so that no file spans two volumes.
pub fn cut(windows: Vec<RangeInclusive<i64>>, ends: &[i64]) -> Vec<RangeInclusive<i64>> {
    let mut pieces = Vec::with_capacity(windows.len());
    for window in windows {
        let mut start = *window.start();
        for end in ends {
            if start < *end && end <= window.end() {
                pieces.push(start..=end - 1);
                start = *end;
            }
        }
        pieces.push(start..=*window.end());
    }
    pieces
}

/// The most days that a file of sparse data may span under a retention of `age`.
pub fn max_days(age: Option<Duration>) -> i64 {
    let Some(age) = age else { return MAX_WINDOW_DAYS };
    let retention_days = age.as_secs() / 86_400;
    ((retention_days / RETENTION_FRACTION) as i64).clamp(1, MAX_WINDOW_DAYS)
}

#[cfg(test)]
mod tests {
    use tidewire_table::{Batch, TableName, Value};

    use super::*;

    fn spans(rows: &[(i64, usize)], age: Option<u64>) -> Vec<(i64, i64)> {
        let mut batch = Batch::new(Arc::default());
        let table = batch.rows(&TableName::new("t"));
        let series = table.series([]);
        let column = table.column("v", Value::Boolean(true).kind());
        for (day, count) in rows {
            for row in 0..*count as i64 {
                table.set(column, Value::Boolean(true));
                table.end(series, day * DAY + row);
            }
        }
        let runs = batch.into_runs();
        let tables = [(runs[0].0.clone(), vec![&runs[0].1])];
        let age = age.map(|days| Duration::from_secs(days * 86_400));
        let windows = windows(&tables, age).into_iter();
        windows.map(|times| (times.start().div_euclid(DAY), times.end().div_euclid(DAY))).collect()
    }

    #[test]
    fn files_end_where_volumes_do() {
        let cut = |ends: &[i64]| cut(vec![0..=9, 20..=29], ends);
        assert_eq!(cut(&[]), [0..=9, 20..=29]);
        assert_eq!(cut(&[0, 10, 15, 30]), [0..=9, 20..=29]);
        assert_eq!(cut(&[1, 9, 25]), [0..=0, 1..=8, 9..=9, 20..=24, 25..=29]);
    }

    #[test]
    fn few_rows_share_a_file_and_many_do_not() {
        let year: Vec<(i64, usize)> = (0..365).map(|day| (day, 48)).collect();
        assert_eq!(spans(&year, None), [(0, 364)]);
        assert_eq!(spans(&year, Some(80)).len(), 37);
        assert_eq!(spans(&[(-3, 5), (20_000, 5)], None), [(-3, -3), (20_000, 20_000)]);
        let dense: Vec<(i64, usize)> = (0..4).map(|day| (day, DENSE_ROWS)).collect();
        assert_eq!(spans(&dense, None), [(0, 1), (2, 3)]);
    }
}
