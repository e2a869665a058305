//! Rows of one series and one time are one row in a recording. In a file they are several: a lidar has a thousand points at a
//! time. So each gets a time of its own, a nanosecond after the one before. The same file gives the same times again.

use std::collections::HashMap;

/// Rows whose times are remembered.
const MOST: usize = 20_000_000;

/// The times that the series of a table have so far.
#[derive(Debug)]
pub struct Times {
    /// What the file says of the last row of each series, and where that is.
    last: HashMap<u32, (i64, i64)>,
    /// Each time that is taken, and one behind it that may be free; only if they are in no order.
    taken: Option<HashMap<(u32, i64), i64>>,
    /// Rows that are not at the time that the file says.
    pub moved: u64,
}

/// Why a row has no place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Misplaced {
    /// Time goes back, and the times before are not remembered.
    Back,
    /// There are too many to remember.
    TooMany,
}

impl Times {
    /// Times that ascend in each series, or not.
    pub fn new(ascend: bool) -> Self {
        Self { last: HashMap::new(), taken: (!ascend).then(HashMap::new), moved: 0 }
    }

    /// Begins with another table.
    pub fn forget(&mut self) {
        self.last.clear();
        self.taken.iter_mut().for_each(HashMap::clear);
    }

    /// The time of a row that no other row of its series has.
    pub fn place(&mut self, series: u32, time: i64) -> Result<i64, Misplaced> {
        let own = match &mut self.taken {
            None => match self.last.get_mut(&series) {
                Some((said, _)) if time < *said => return Err(Misplaced::Back),
                Some((said, own)) => {
                    (*said, *own) = (time, time.max(own.saturating_add(1)));
                    *own
                }
                None => {
                    self.last.insert(series, (time, time));
                    time
                }
            },
            Some(taken) => {
                if taken.len() >= MOST {
                    return Err(Misplaced::TooMany);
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
        let places = |ascend| {
            let mut times = Times::new(ascend);
            ascending.map(|(series, time)| times.place(series, time).unwrap())
        };
        assert_eq!(places(true), [5, 6, 5, 7, 8, 9, 10]);
        assert_eq!(places(false), places(true), "an import begins again without harm");

        let mut times = Times::new(true);
        assert_eq!([times.place(1, 5), times.place(1, 4)], [Ok(5), Err(Misplaced::Back)]);
        let mut times = Times::new(false);
        assert_eq!([5, 4, 4, 5, 4].map(|time| times.place(1, time).unwrap()), [5, 4, 6, 7, 8]);
        assert_eq!(times.moved, 3);
        assert_eq!([i64::MAX; 2].map(|time| times.place(1, time).unwrap()), [i64::MAX; 2]);
    }
}
