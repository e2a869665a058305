//! Notices when the system's clock is set ahead, which shows that it was behind until then.
//!
//! A *stretch* is the time between two jumps of the clock. A [`ClockStep`] tells how much too early
//! the data of a stretch is dated, so that retention does not take the skipped time for age. A
//! *seq* is the sequence number of a write. Times are in ns since the Unix epoch.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::steady_clock::TOLERANCE_NS;
use super::time::DAY;

/// No recorder has run before 2020, so a clock that shows an earlier time has not been set.
const EARLIEST_PLAUSIBLE_TIME: i64 = 18_262 * DAY;

/// A stretch may have gone on for this long after its last save, until a crash.
const MAX_UNSAVED_NS: i64 = DAY / 12;

/// The clock went from `first` to `last`, and was then found to be behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockStep {
    first: i64,
    last: i64,
    /// Files up to this seq are older, even if a clock has shown the same times then.
    after_seq: u64,
    /// The clock was behind by at most this much.
    skipped: i64,
    /// The time that it was set to.
    set_to: i64,
}

impl ClockStep {
    /// The latest true time of what the clock has dated within `dates`, in a file that ends at
    /// `seq`. Returns `None` if the step does not concern that data.
    pub fn correct(&self, dates: &RangeInclusive<i64>, seq: u64) -> Option<i64> {
        let overlaps = self.first <= *dates.end() && self.last >= *dates.start();
        if !overlaps || seq <= self.after_seq {
            return None;
        }
        Some(dates.end().saturating_add(self.skipped).min(self.set_to))
    }
}

/// One reading of the system's clock.
#[derive(Clone, Copy, Debug)]
pub struct ClockReading {
    pub time: i64,
    /// All later writes get a higher seq.
    pub seq: u64,
    /// The ns since the reading before, unless the recorder was stopped in between.
    pub elapsed: Option<i64>,
    /// The time that the recorder has counted, which does not follow a jump at once.
    pub counted: i64,
}

/// The stretch since the last jump, which is saved across restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stretch {
    first: i64,
    last: i64,
    after_seq: u64,
    /// The time and the seq of the latest reading. The clock may have been set back since `last`.
    read_at: i64,
    read_seq: u64,
    /// The true time is known to be no earlier than this.
    at_least: i64,
}

impl Stretch {
    /// Begins at some moment since the reading before, at which `after_seq` was the last seq.
    pub fn begin(reading: ClockReading, after_seq: u64) -> Self {
        Self {
            first: reading.time.saturating_sub(reading.elapsed.unwrap_or(0)),
            last: reading.time,
            after_seq,
            read_at: reading.time,
            read_seq: reading.seq,
            at_least: reading.counted.max(EARLIEST_PLAUSIBLE_TIME),
        }
    }

    /// Whether the clock is known to be behind. Then a jump between two runs is no ordinary pause.
    pub fn is_behind(&self) -> bool {
        self.at_least.saturating_sub(self.read_at) > TOLERANCE_NS
    }

    /// Takes the next reading, and returns the step if the clock has been set ahead.
    pub fn advance(&mut self, reading: ClockReading) -> Option<ClockStep> {
        let expected = self.read_at.saturating_add(reading.elapsed.unwrap_or(0));
        let jump = reading.time.saturating_sub(expected);
        let next = Self::begin(reading, self.read_seq);
        self.last = self.last.max(expected);

        let has_jumped = jump.saturating_abs() > TOLERANCE_NS;
        let is_still_behind = self.is_behind() && (next.is_behind() || jump < 0);
        if !has_jumped || is_still_behind {
            self.extend(next, has_jumped);
            return None;
        }

        let ended = std::mem::replace(self, next);
        let was_running = reading.elapsed.is_some();
        let is_set_ahead = jump > 0 && (was_running || ended.is_behind());
        is_set_ahead.then(|| ended.step_to(reading.time, jump))
    }

    fn extend(&mut self, next: Self, has_jumped: bool) {
        if has_jumped {
            self.first = self.first.min(next.first);
        }
        self.last = self.last.max(next.last);
        self.read_at = next.read_at;
        self.read_seq = next.read_seq;
    }

    fn step_to(self, set_to: i64, jump: i64) -> ClockStep {
        // The clock may have gone back a little without a jump.
        let first = self.first.saturating_sub(TOLERANCE_NS);
        let last = self.last.saturating_add(MAX_UNSAVED_NS);
        // A clock that is behind may have shown the same time in several runs.
        let skipped = if self.is_behind() { set_to.saturating_sub(first) } else { jump };
        ClockStep { first, last, after_seq: self.after_seq, skipped, set_to }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = DAY / 24;
    const TODAY: i64 = 20_000 * DAY;

    fn at_start(time: i64, seq: u64) -> ClockReading {
        ClockReading { time, seq, elapsed: None, counted: time }
    }

    fn an_hour_later(time: i64, seq: u64) -> ClockReading {
        ClockReading { elapsed: Some(HOUR), ..at_start(time, seq) }
    }

    #[test]
    fn a_step_while_running_shifts_the_dates_of_its_stretch() {
        let mut stretch = Stretch::begin(at_start(TODAY, 10), 10);
        assert_eq!(stretch.advance(an_hour_later(TODAY + HOUR, 20)), None);
        let step = stretch.advance(an_hour_later(TODAY + 2 * HOUR + 9 * DAY, 30)).unwrap();

        let correct = |date, seq| step.correct(&(date..=date), seq);
        assert_eq!(correct(TODAY + HOUR, 20), Some(TODAY + HOUR + 9 * DAY));
        assert_eq!(correct(TODAY + HOUR, 10), None);
        assert_eq!(correct(TODAY - HOUR, 20), None);
        assert_eq!(correct(TODAY + 9 * DAY, 40), None);
    }

    #[test]
    fn a_pause_between_two_runs_is_age() {
        let mut stretch = Stretch::begin(at_start(TODAY, 0), 0);
        assert_eq!(stretch.advance(at_start(TODAY + 9 * DAY, 10)), None);
    }

    #[test]
    fn a_clock_that_was_set_back_is_right_once_it_has_caught_up() {
        let mut stretch = Stretch::begin(at_start(TODAY, 0), 0);
        stretch.advance(ClockReading { counted: TODAY + HOUR, ..an_hour_later(TODAY, 10) });
        assert!(stretch.is_behind());
        stretch.advance(an_hour_later(TODAY + HOUR, 20));
        assert_eq!(stretch.advance(at_start(TODAY + DAY, 30)), None);
    }

    #[test]
    fn runs_with_a_clock_that_is_behind_count_from_when_it_is_set() {
        let factory_date = TODAY - 300 * DAY;
        for (boot_time, counted) in [(HOUR, HOUR), (factory_date, TODAY)] {
            let mut stretch = Stretch::begin(at_start(TODAY, 0), 0);
            for seq in [10, 20] {
                let boot = ClockReading { counted, ..at_start(boot_time, seq) };
                let later = ClockReading { counted, ..an_hour_later(boot_time + HOUR, seq + 5) };
                assert_eq!((stretch.advance(boot), stretch.advance(later)), (None, None));
            }

            let step = stretch.advance(at_start(TODAY + DAY, 30)).unwrap();
            assert_eq!(step.correct(&(boot_time..=boot_time), 15), Some(TODAY + DAY));
            assert_eq!(step.correct(&(TODAY..=TODAY), 5), None);
        }
    }
}
