//! Detects rows of equal series and time, which make a table an event table.
//!
//! Earlier releases moved each such row to a nanosecond after the previous one. A file that they have imported gets those times
//! again, so that it doubles nothing.

use std::collections::HashMap;

const MAX_TRACKED_ROWS: usize = 20_000_000;

/// The times that the series of a table have so far.
#[derive(Debug)]
pub struct Times {
    /// By the number of a series: the time of its last row in the file, and its assigned time.
    last: Vec<Option<(i64, i64)>>,
    /// Each used time, and a later one that may be free; only for unordered times.
    taken: Option<HashMap<(u32, i64), i64>>,
    /// Rows whose time was moved.
    pub moved: u64,
}

/// Why a row cannot get a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeError {
    /// Time goes backwards, and earlier times are not tracked.
    Back,
    /// There are too many rows to track.
    TooMany,
}

impl Times {
    /// `ascend`: whether times ascend in each series.
    pub fn new(ascend: bool) -> Self {
        Self { last: Vec::new(), taken: (!ascend).then(HashMap::new), moved: 0 }
    }

    /// Begins with another table.
    pub fn forget(&mut self) {
        self.last.clear();
        self.taken.iter_mut().for_each(HashMap::clear);
    }

    /// Assigns a time that no other row of the series has.
    pub fn place(&mut self, series: u32, time: i64) -> Result<i64, TimeError> {
        if self.last.len() <= series as usize {
            self.last.resize(series as usize + 1, None);
        }
        let own = match &mut self.taken {
            None => match &mut self.last[series as usize] {
                Some((declared, _)) if time < *declared => return Err(TimeError::Back),
                Some((declared, own)) => {
                    (*declared, *own) = (time, time.max(own.saturating_add(1)));
                    *own
                }
                first @ None => {
                    *first = Some((time, time));
                    time
                }
            },
            Some(taken) => {
                if taken.len() >= MAX_TRACKED_ROWS {
                    return Err(TimeError::TooMany);
                }
                let mut own = time;
                while let Some(next) = taken.get(&(series, own)).filter(|next| **next != own) {
                    own = *next;
                }
                taken.insert((series, own), own.saturating_add(1));
                taken.insert((series, time), own.saturating_add(1));
                own
            }
        };
        self.moved += u64::from(own != time);
        Ok(own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_has_a_time_of_its_own_whether_they_are_remembered_or_not() {
        let ascending = [(1, 5), (1, 5), (2, 5), (1, 5), (1, 6), (1, 9), (1, 9)];
        let indices = |ascend| {
            let mut times = Times::new(ascend);
            ascending.map(|(series, time)| times.place(series, time).unwrap())
        };
        assert_eq!(indices(true), [5, 6, 5, 7, 8, 9, 10]);
        assert_eq!(indices(false), indices(true), "an import begins again without harm");

        let mut times = Times::new(true);
        assert_eq!([times.place(1, 5), times.place(1, 4)], [Ok(5), Err(TimeError::Back)]);
        let mut times = Times::new(false);
        assert_eq!([5, 4, 4, 5, 4].map(|time| times.place(1, time).unwrap()), [5, 4, 6, 7, 8]);
        assert_eq!(times.moved, 3);
        assert_eq!([i64::MAX; 2].map(|time| times.place(1, time).unwrap()), [i64::MAX; 2]);
    }
}
