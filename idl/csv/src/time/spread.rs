//! Finds outliers among times, in constant memory.
//!
//! Time is divided into seven *eras*, and only the number and the range of the times in each are
//! kept. The eras are cut so that typical mistakes fall in eras of their own, the *suspect* ones.
//! The era with most rows is the *bulk*; those that a wide gap separates from it hold the outliers.
//! Outliers are reported, and the less believable of them are *rejected*: their rows are errors.

use crate::epoch::{SECOND, YEAR, display_time, latest};
use crate::error::counted;

/// Times are outliers if they lie further from the others than this, and than the others span.
pub(crate) const MAX_GAP: i128 = 20 * YEAR;

/// With fewer rows, no single time is reported just for standing alone.
const MIN_ROWS_FOR_LONE_TIME: u64 = 5;

/// Where the first five eras end, in seconds since 1970. [`PRESENT`] and [`FUTURE`] follow.
const ERA_ENDS: [i64; 5] = [
    -2_177_452_800, // 1901-01-01
    -172_800,       // 1969-12-30
    5_097_600,      // 1970-03-01
    946_684_800,    // 2000-01-01
    978_307_200,    // 2001-01-01
];
const ERA_COUNT: usize = ERA_ENDS.len() + 2;

/// This era holds day 0 of spreadsheets and databases.
const ANCIENT: usize = 0;
/// This era holds zero, unset clocks, and counts that are read in too small a unit.
pub(crate) const EPOCH: usize = 2;
/// This era lasts from 2001 to 20 years from now.
pub(crate) const PRESENT: usize = 5;
/// This era holds all later times, such as counts that are read in too large a unit.
pub(crate) const FUTURE: usize = 6;

/// The eras that wrong times typically fall in.
const SUSPECT: [usize; 3] = [ANCIENT, EPOCH, FUTURE];

/// The index of the era of a time in nanoseconds since 1970.
pub(crate) fn era_of(time: i128) -> usize {
    match ERA_ENDS.iter().rposition(|end| time >= i128::from(*end) * i128::from(SECOND)) {
        None => ANCIENT,
        Some(previous) if previous + 1 == PRESENT && time >= latest() => FUTURE,
        Some(previous) => previous + 1,
    }
}

/// A set of eras: a flag for each index.
pub(crate) type EraSet = [bool; ERA_COUNT];

pub(crate) const NO_ERAS: EraSet = [false; ERA_COUNT];

/// The times in one era. The other fields mean nothing while `rows` is 0.
#[derive(Clone, Copy, Debug, Default)]
struct EraSummary {
    rows: u64,
    min: i128,
    max: i128,
    first_line: u64,
}

/// The two earliest and the two latest times.
#[derive(Clone, Copy, Debug)]
struct ExtremeTimes {
    earliest: i128,
    second_earliest: i128,
    second_latest: i128,
    latest: i128,
}

impl Default for ExtremeTimes {
    /// Any time displaces these values.
    fn default() -> Self {
        Self {
            earliest: i128::MAX,
            second_earliest: i128::MAX,
            second_latest: i128::MIN,
            latest: i128::MIN,
        }
    }
}

impl ExtremeTimes {
    fn add(&mut self, time: i128) {
        // Whichever loses the first place competes for the second.
        self.second_earliest = self.second_earliest.min(self.earliest.max(time));
        self.earliest = self.earliest.min(time);
        self.second_latest = self.second_latest.max(self.latest.min(time));
        self.latest = self.latest.max(time);
    }
}

/// A summary of times, which shows whether some lie decades from the others.
#[derive(Clone, Debug, Default)]
pub struct Spread {
    eras: [EraSummary; ERA_COUNT],
    extremes: ExtremeTimes,
}

impl Spread {
    /// Adds a time, in ns since 1970.
    pub fn take(&mut self, time_ns: i64) {
        self.add(0, time_ns.into());
    }

    /// Describes the outliers, if there are any.
    pub fn note(&self) -> Option<String> {
        let outliers = self.outliers();
        let (rows, example) = match self.summaries(outliers).next() {
            Some(first) => (self.summaries(outliers).map(|era| era.rows).sum(), first.min),
            None => (1, self.lone_time()?),
        };
        Some(format!(
            "the time of {} lies years from that of the others, such as {}; it is read as written",
            counted(rows, "row"),
            display_time(example)
        ))
    }

    /// A single time that the eras do not show as an outlier, but that is a year from the others
    /// and ten times as far as they span.
    fn lone_time(&self) -> Option<i128> {
        if self.total_rows() < MIN_ROWS_FOR_LONE_TIME {
            return None;
        }
        let ExtremeTimes { earliest, second_earliest, second_latest, latest } = self.extremes;
        let max_distance = YEAR.max(10 * (second_latest - second_earliest));
        if second_earliest - earliest > max_distance {
            Some(earliest)
        } else if latest - second_latest > max_distance {
            Some(latest)
        } else {
            None
        }
    }

    pub(crate) fn add(&mut self, line: u64, time: i128) {
        self.extremes.add(time);

        let era = &mut self.eras[era_of(time)];
        if era.rows == 0 {
            *era = EraSummary { rows: 0, min: time, max: time, first_line: line };
        }
        era.rows += 1;
        era.min = era.min.min(time);
        era.max = era.max.max(time);
    }

    /// The indices of the eras that have rows, the earliest first.
    fn filled_eras(&self) -> impl Iterator<Item = usize> {
        (0..ERA_COUNT).filter(|index| self.eras[*index].rows > 0)
    }

    /// The summaries of those of these eras that have rows, the earliest first.
    fn summaries(&self, eras: EraSet) -> impl Iterator<Item = &EraSummary> {
        self.filled_eras().filter(move |index| eras[*index]).map(|index| &self.eras[index])
    }

    fn total_rows(&self) -> u64 {
        self.eras.iter().map(|era| era.rows).sum()
    }

    /// The earliest and the latest time, or zeros if there is none.
    pub(crate) fn span(&self) -> (i128, i128) {
        self.span_without(&NO_ERAS)
    }

    /// The earliest and the latest time outside the `rejected` eras.
    pub(crate) fn span_without(&self, rejected: &EraSet) -> (i128, i128) {
        let kept = rejected.map(|is_rejected| !is_rejected);
        let earliest = self.summaries(kept).next().map_or(0, |era| era.min);
        let latest = self.summaries(kept).last().map_or(0, |era| era.max);
        (earliest, latest)
    }

    /// The first line in one of these eras, and a time of that era.
    pub(crate) fn first_in(&self, eras: &EraSet) -> Option<(u64, i128)> {
        self.summaries(*eras).map(|era| (era.first_line, era.min)).min()
    }

    /// The era with most rows. The present wins a tie, and the future loses it.
    fn bulk_era(&self) -> Option<usize> {
        self.filled_eras().max_by_key(|&index| {
            // One suspect time that merely repeats is a placeholder, however many rows have it.
            let era = &self.eras[index];
            let is_placeholder = SUSPECT.contains(&index) && era.min == era.max;
            let rows = if is_placeholder { 0 } else { era.rows };
            (rows, index == PRESENT, index != FUTURE)
        })
    }

    /// The eras that a gap separates from the bulk.
    pub(crate) fn outliers(&self) -> EraSet {
        let mut outliers = self.eras.map(|era| era.rows > 0);
        let Some(bulk) = self.bulk_era() else { return outliers };

        // The range of the bulk grows by each era that is near enough: first into the past, and
        // then into the future.
        let EraSummary { mut min, mut max, .. } = self.eras[bulk];
        for index in (0..=bulk).rev().chain(bulk..ERA_COUNT) {
            let era = &self.eras[index];
            let gap = (min - era.max).max(era.min - max);
            if era.rows > 0 && gap <= MAX_GAP.max(max - min) {
                outliers[index] = false;
                min = min.min(era.min);
                max = max.max(era.max);
            }
        }
        outliers
    }

    /// The eras to reject if the times are written as counts: the suspect outliers, and the rare
    /// ones outside the present.
    pub(crate) fn rejected_counts(&self) -> EraSet {
        let outliers = self.outliers();
        let total = self.total_rows();
        std::array::from_fn(|index| {
            let rows = self.eras[index].rows;
            let is_rare = (rows == 1 && total > 2) || rows * 100 <= total;
            outliers[index] && index != PRESENT && (SUSPECT.contains(&index) || is_rare)
        })
    }

    /// The eras to reject if the times are written as dates, which are believed more readily: only
    /// the suspect outliers with at most a third of the rows.
    pub(crate) fn rejected_dates(&self) -> EraSet {
        let outliers = self.outliers();
        let total = self.total_rows();
        std::array::from_fn(|index| {
            outliers[index] && SUSPECT.contains(&index) && self.eras[index].rows * 3 <= total
        })
    }

    /// Adds the suspect eras that are empty so far, to reject them in rows that are still to come.
    pub(crate) fn with_unseen_suspects(&self, mut rejected: EraSet) -> EraSet {
        for index in SUSPECT {
            rejected[index] |= self.eras[index].rows == 0;
        }
        rejected
    }
}
