//! How a flush divides rows into files by time.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use tidewire_table::{Run, Table};

use crate::base::DAY;

/// Rows that justify a file of their own.
const DENSE_ROWS: usize = 1 << 18;

/// A table and its rows in the memtable.
pub type TableRuns<'a> = (Arc<Table>, Vec<&'a Run>);

/// The time ranges that get a file each: days for dense data, up to a year for sparse data, and never so long that one row keeps
/// others far past their retention.
pub fn windows(tables: &[TableRuns<'_>], age: Option<Duration>) -> Vec<RangeInclusive<i64>> {
    let mut days: BTreeMap<i64, usize> = BTreeMap::new();
    for run in tables.iter().flat_map(|(_, runs)| runs) {
        for rows in run.times.chunk_by(|a, b| a.div_euclid(DAY) == b.div_euclid(DAY)) {
            *days.entry(rows[0].div_euclid(DAY)).or_default() += rows.len();
        }
    }
    let max_days = max_days(age);
    let mut windows: Vec<(i64, i64, usize)> = Vec::new();
    for (day, rows) in days {
        match windows.last_mut() {
            Some((first, last, own))
                if *own + rows <= DENSE_ROWS && day - *first < max_days && day - *last <= 31 =>
            {
                (*last, *own) = (day, *own + rows);
            }
            // One more day does not justify another file.
            Some((first, last, own))
                if day == *first + 1 && *last == *first && *own + rows <= 16 * DENSE_ROWS =>
            {
                (*last, *own) = (day, *own + rows);
            }
            _ => windows.push((day, day, rows)),
        }
    }
    let start = |day: i64| day.saturating_mul(DAY);
    let end = |day: i64| (day + 1).checked_mul(DAY).map_or(i64::MAX, |end| end - 1);
    windows.into_iter().map(|(first, last, _)| start(first)..=end(last)).collect()
}

/// Splits time ranges at `ends`, which ascend.
pub fn cut(windows: Vec<RangeInclusive<i64>>, ends: &[i64]) -> Vec<RangeInclusive<i64>> {
    let mut cut = Vec::with_capacity(windows.len());
    for window in windows {
        let mut start = *window.start();
        for end in ends {
            if start < *end && end <= window.end() {
                cut.push(start..=end - 1);
                start = *end;
            }
        }
        cut.push(start..=*window.end());
    }
    cut
}

/// The most days that a file of sparse data may span.
pub fn max_days(age: Option<Duration>) -> i64 {
    let days = |age: Duration| (age.as_secs() / 86_400 / 8) as i64;
    age.map_or(366, days).clamp(1, 366)
}

#[cfg(test)]
mod tests {
    use tidewire_table::{Batch, TableName, Value};

    use super::*;

    fn spans(rows: &[(i64, usize)], age: Option<u64>) -> Vec<(i64, i64)> {
        let mut batch = Batch::new(Arc::default());
        let own = batch.rows(&TableName::new("t"));
        let (series, column) = (own.series([]), own.column("v", Value::Boolean(true).kind()));
        for (day, count) in rows {
            for row in 0..*count as i64 {
                own.set(column, Value::Boolean(true));
                own.end(series, day * DAY + row);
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
