//! The boundaries of time windows.

use jiff::Timestamp;
use jiff::tz::TimeZone;

/// Tumbling windows, aligned to the Unix epoch.
#[derive(Clone, Debug)]
pub(crate) struct Grid {
    every: i64,
    offset: i64,
    /// If given, windows begin at round local times.
    zone: Option<TimeZone>,
}

impl Grid {
    /// `every` is more than 0.
    pub fn new(every: i64, offset: i64, zone: Option<TimeZone>) -> Self {
        Self { every, offset: offset % every, zone: zone.filter(|zone| *zone != TimeZone::UTC) }
    }

    /// The length of a window in nanoseconds.
    pub fn every(&self) -> i64 {
        self.every
    }

    /// The window that contains a time: its inclusive start and exclusive end.
    pub fn around(&self, time: i64) -> (i64, i64) {
        let time = time.saturating_sub(self.offset);
        let Some(zone) = &self.zone else {
            let into = time.rem_euclid(self.every);
            let start = time.saturating_sub(into).saturating_add(self.offset);
            return (start, start.saturating_add(self.every));
        };
        let ahead = utc_offset(zone, time);
        let into = time.saturating_add(ahead).rem_euclid(self.every);
        // If the UTC offset changes between the time and a boundary, the boundary moves by as much, unless the window
        // is shorter than the change.
        let moved = |at: i64| {
            let by = ahead - self::utc_offset(zone, at);
            if by.abs() < self.every { by } else { 0 }
        };
        let mut start = time.saturating_sub(into);
        start = start.saturating_add(moved(start));
        let mut end = time.saturating_add(self.every - into);
        let by = moved(end);
        if by > 0 || self::utc_offset(zone, end.saturating_add(by)) == ahead - by {
            end = end.saturating_add(by);
        }
        (start.saturating_add(self.offset), end.saturating_add(self.offset))
    }
}

/// In nanoseconds.
fn utc_offset(zone: &TimeZone, time: i64) -> i64 {
    Timestamp::from_nanosecond(i128::from(time))
        .map_or(0, |time| i64::from(zone.to_offset(time).seconds()) * 1_000_000_000)
}

/// The end of the rows that begin at `from` and are before `time`, by exponential search.
pub(crate) fn until(times: &[i64], from: usize, time: i64) -> usize {
    let mut step = 1;
    let mut low = from;
    while low + step < times.len() && times[low + step] < time {
        low += step;
        step *= 2;
    }
    let high = (low + step).min(times.len());
    low + times[low..high].partition_point(|at| *at < time)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000_000_000;

    #[test]
    fn windows_follow_each_other() {
        for (zone, every, offset) in [
            (None, 7, 3),
            (Some("Europe/Berlin"), 24 * HOUR, 0),
            (Some("Europe/Berlin"), HOUR, 0),
            (Some("America/New_York"), 24 * HOUR, 6 * HOUR),
        ] {
            let zone = zone.map(|zone| TimeZone::get(zone).unwrap());
            let grid = Grid::new(every, offset, zone);
            // The last days of March 2024, and of October.
            for begin in [1_711_670_400_000_000_000, 1_729_900_800_000_000_000] {
                let (mut start, mut end) = grid.around(begin);
                for _ in 0..100 {
                    assert!(start < end && end - start <= every + HOUR, "{start} {end}");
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
                let end = until(&times, from, time);
                assert_eq!(end, from + times[from..].iter().filter(|at| **at < time).count());
            }
        }
    }
}
