//! Detects rows of equal series and time, which make a table an event table.
//!
//! It does so by assigning each row the first free nanosecond from its own time on: a row that gets
//! another time has met an earlier one. Earlier releases really stored the assigned times. A file
//! that they have imported gets those times again, so that it doubles nothing.

use std::collections::HashMap;

/// This bounds the memory for a file whose times are unordered.
const MAX_TRACKED_ROWS: usize = 20_000_000;

/// The times that the series of a table have so far.
#[derive(Debug)]
pub struct UniqueTimes {
    used: UsedTimes,
    /// The number of rows that were assigned another time than their own.
    pub moved: u64,
}

#[derive(Debug)]
enum UsedTimes {
    /// While times ascend, the last row of each series is enough. The index is the series' number.
    Ascending(Vec<Option<LastRow>>),
    /// This leads from each used series and time to a later time that may be free.
    Unordered(HashMap<(u32, i64), i64>),
}

#[derive(Clone, Copy, Debug)]
struct LastRow {
    time_in_file: i64,
    assigned: i64,
}

/// Why a row cannot get a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeError {
    /// Time goes backwards, and earlier times are not tracked.
    WentBack,
    /// There are too many rows to track.
    TooMany,
}

impl UniqueTimes {
    /// If times are expected to `ascend` in each series, memory does not grow with the rows.
    pub fn new(ascend: bool) -> Self {
        let used = if ascend {
            UsedTimes::Ascending(Vec::new())
        } else {
            UsedTimes::Unordered(HashMap::new())
        };
        Self { used, moved: 0 }
    }

    /// Prepares for another table, which numbers its series anew.
    pub fn forget_series(&mut self) {
        match &mut self.used {
            UsedTimes::Ascending(last_rows) => last_rows.clear(),
            UsedTimes::Unordered(successors) => successors.clear(),
        }
    }

    /// Assigns a time that no other row of the series has.
    pub fn assign(&mut self, series: u32, time: i64) -> Result<i64, TimeError> {
        let assigned = match &mut self.used {
            UsedTimes::Ascending(last_rows) => assign_ascending(last_rows, series as usize, time)?,
            UsedTimes::Unordered(successors) => assign_unordered(successors, series, time)?,
        };
        self.moved += u64::from(assigned != time);
        Ok(assigned)
    }
}

fn assign_ascending(
    last_rows: &mut Vec<Option<LastRow>>,
    series: usize,
    time: i64,
) -> Result<i64, TimeError> {
    if last_rows.len() <= series {
        last_rows.resize(series + 1, None);
    }
    let assigned = match last_rows[series] {
        Some(last) if time < last.time_in_file => return Err(TimeError::WentBack),
        Some(last) => time.max(last.assigned.saturating_add(1)),
        None => time,
    };
    last_rows[series] = Some(LastRow { time_in_file: time, assigned });
    Ok(assigned)
}

fn assign_unordered(
    successors: &mut HashMap<(u32, i64), i64>,
    series: u32,
    time: i64,
) -> Result<i64, TimeError> {
    if successors.len() >= MAX_TRACKED_ROWS {
        return Err(TimeError::TooMany);
    }
    // The last possible time is its own successor.
    let mut assigned = time;
    while let Some(&next) = successors.get(&(series, assigned))
        && next != assigned
    {
        assigned = next;
    }

    let next_free = assigned.saturating_add(1);
    successors.insert((series, assigned), next_free);
    // This shortcut saves the next row of the same time from following the whole chain.
    successors.insert((series, time), next_free);
    Ok(assigned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_has_a_time_of_its_own_whether_they_are_remembered_or_not() {
        let ascending = [(1, 5), (1, 5), (2, 5), (1, 5), (1, 6), (1, 9), (1, 9)];
        let indices = |ascend| {
            let mut times = UniqueTimes::new(ascend);
            ascending.map(|(series, time)| times.assign(series, time).unwrap())
        };
        assert_eq!(indices(true), [5, 6, 5, 7, 8, 9, 10]);
        assert_eq!(indices(false), indices(true), "an import begins again without harm");

        let mut times = UniqueTimes::new(true);
        assert_eq!([times.assign(1, 5), times.assign(1, 4)], [Ok(5), Err(TimeError::WentBack)]);
        let mut times = UniqueTimes::new(false);
        assert_eq!([5, 4, 4, 5, 4].map(|time| times.assign(1, time).unwrap()), [5, 4, 6, 7, 8]);
        assert_eq!(times.moved, 3);
        assert_eq!([i64::MAX; 2].map(|time| times.assign(1, time).unwrap()), [i64::MAX; 2]);
    }
}
