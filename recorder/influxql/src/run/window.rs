//! The windows of `GROUP BY time(interval, offset)`: where they begin and end, and which rows of a
//! chunk are in one. Times and lengths are in nanoseconds.

use jiff::tz::TimeZone;

use crate::calendar::{Buckets, Length};
use crate::source::Windows;

/// Tumbling windows, aligned to the Unix epoch.
#[derive(Clone, Debug)]
pub(crate) struct WindowGrid {
    interval: i64,
    buckets: Buckets,
    windows: Windows,
}

impl WindowGrid {
    /// `interval` must be positive. With a zone, windows begin at round local times plus the
    /// offset.
    pub fn new(interval: i64, offset: i64, zone: Option<TimeZone>) -> Self {
        let windows = Windows::Every { length: interval, offset, zone: zone.clone() };
        Self {
            interval,
            windows,
            buckets: Buckets::new(Length::Nanoseconds(interval), offset, zone),
        }
    }

    /// The same windows in the form that a table takes, to decide which rows it may summarise.
    pub fn windows(&self) -> Windows {
        self.windows.clone()
    }

    /// The length of a window in nanoseconds.
    pub fn interval(&self) -> i64 {
        self.interval
    }

    /// The window that contains a time: its inclusive start and exclusive end.
    pub fn around(&self, time: i64) -> (i64, i64) {
        self.buckets.around(time)
    }

    /// The start of the window that contains a time.
    pub fn start_of(&self, time: i64) -> i64 {
        self.around(time).0
    }

    /// The exclusive end of the window that contains a time.
    pub fn end_of(&self, time: i64) -> i64 {
        self.around(time).1
    }
}

/// The index of the first of the ascending `times` that is not before `time`, or else their length.
///
/// The search begins at the index `from` and doubles its steps, so its cost depends on the number
/// of rows in the window and not in the chunk.
pub(crate) fn first_row_from(times: &[i64], from: usize, time: i64) -> usize {
    let mut step = 1;
    let mut low = from;
    while low + step < times.len() && times[low + step] < time {
        low += step;
        step *= 2;
    }
    let high = (low + step).min(times.len());
    low + times[low..high].partition_point(|row_time| *row_time < time)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000_000_000;

    #[test]
    fn windows_follow_each_other() {
        for (zone, interval, offset) in [
            (None, 7, 3),
            (Some("Europe/Berlin"), 24 * HOUR, 0),
            (Some("Europe/Berlin"), HOUR, 0),
            (Some("America/New_York"), 24 * HOUR, 6 * HOUR),
        ] {
            let zone = zone.map(|zone| TimeZone::get(zone).unwrap());
            let grid = WindowGrid::new(interval, offset, zone);
            // The last days of March 2024, and of October.
            for begin in [1_711_670_400_000_000_000, 1_729_900_800_000_000_000] {
                let (mut start, mut end) = grid.around(begin);
                for _ in 0..100 {
                    assert!(start < end && end - start <= interval + HOUR, "{start} {end}");
                    assert_eq!(grid.around(start), (start, end));
                    assert_eq!(grid.around(end - 1), (start, end));
                    (start, end) = (end, grid.around(end).1);
                }
            }
        }
    }

    #[test]
    fn rows_are_found_by_time() {
        let times: Vec<i64> = (0..100).map(|i| i * 10).collect();
        for from in [0, 1, 50, 99] {
            for time in [from as i64 * 10, 505, 990, 991, 5000] {
                let end = first_row_from(&times, from, time);
                assert_eq!(
                    end,
                    from + times[from..].iter().filter(|row_time| **row_time < time).count()
                );
            }
        }
    }
}
