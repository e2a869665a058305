//! Follows the readings of one total, series by series, and works out what accrues between them.
//!
//! For a counter that is its growth, and otherwise the area under the value. Each amount goes to
//! the [`Ledger`], which divides it among the rows of the result. An area is settled by the reading
//! that ends it. Growth is settled one reading later, since only that tells a reset from a
//! *dropout*: a wrong low reading, after which the counter is back on its course.

use std::collections::BTreeMap;

use datafusion::common::Result;

use super::SweptTotal;
use super::ledger::{Accrual, Ledger};
use crate::sql::series::arguments::Row;
use crate::sql::series::counter::{CounterStep, Doubt, has_recovered, is_jitter};
use crate::sql::series::measure::{Course, Measure};
use crate::sql::series::reading::Link;

/// Sums of the same numbers in another order differ by less than this share.
const ROUNDING_SHARE: f64 = 1e-9;

/// A reading of a total's value.
#[derive(Clone, Copy)]
pub(super) struct TrackPoint {
    pub time: i64,
    pub value: f64,
    /// What a rollup has left out between this reading and the next.
    pub link: Link,
    /// When the option `max_gap` makes the value unknown, or `i64::MAX`.
    pub known_until: i64,
}

impl TrackPoint {
    fn row(self) -> Row {
        (self.time, self.value)
    }
}

pub(super) struct Track {
    /// The index of the total in the ledger.
    total: usize,
    measure: Measure,
    /// Whether the summaries in a rollup give this total's exact result.
    trusts_summaries: bool,
    /// The latest readings, newest first. Only a counter needs more than one.
    recent: [Option<TrackPoint>; 3],
    /// What a counter read before its last reset, while it has not moved since.
    before_reset: Option<f64>,
    /// When a counter first leapt back to that reading, in any series.
    pub first_leap: Option<i64>,
    /// The earliest time of each kind of guess about a counter within the range, in any series.
    pub doubts: BTreeMap<Doubt, i64>,
    /// The time of the earliest reading from which a value changes into the range, in any series.
    pub reach: Option<i64>,
}

impl Track {
    pub fn new(index: usize, total: &SweptTotal) -> Self {
        Self {
            total: index,
            measure: total.measure,
            trusts_summaries: total.trusts_summaries,
            recent: [None; 3],
            before_reset: None,
            first_leap: None,
            doubts: BTreeMap::new(),
            reach: None,
        }
    }

    /// The earliest time for which this track may still add something to the ledger.
    pub fn unsettled_since(&self) -> Option<i64> {
        self.recent[1].or(self.recent[0]).map(|point| point.time)
    }

    /// The time from which a further reading would change the total. A value that holds has none.
    pub fn open_end(&self) -> Option<i64> {
        if self.measure.course == Course::Step {
            return None;
        }
        match self.recent {
            // The last reading may turn out to be a dropout.
            [Some(last), Some(before), _] if last.value < before.value => Some(before.time),
            [last, ..] => last.map(|point| point.time),
        }
    }

    /// Takes the next reading. Without a point, the value is unknown from this time on.
    pub fn read(
        &mut self,
        time: i64,
        point: Option<TrackPoint>,
        ledger: &mut Ledger,
    ) -> Result<()> {
        if self.measure.course != Course::Counter {
            self.add_area(time, point, ledger)?;
            self.recent[0] = point;
        } else if point.is_some() {
            // A meter counts on while nobody can read it, so only known readings matter.
            self.add_growth(point, ledger)?;
            self.recent = [point, self.recent[0], self.recent[1]];
        }
        Ok(())
    }

    /// Settles what is left of a series. A value that holds goes on to `held_until`, if given.
    pub fn end_series(&mut self, held_until: Option<i64>, ledger: &mut Ledger) -> Result<()> {
        match (self.measure.course, held_until) {
            (Course::Counter, _) => self.add_growth(None, ledger)?,
            (Course::Step, Some(end)) => self.add_area(end, None, ledger)?,
            _ => {}
        }
        self.recent = [None; 3];
        self.before_reset = None;
        Ok(())
    }

    /// Adds the area from the latest reading to `time`, at which the value becomes `next`.
    fn add_area(&mut self, time: i64, next: Option<TrackPoint>, ledger: &mut Ledger) -> Result<()> {
        let Some(from) = self.recent[0] else { return Ok(()) };
        let end = time.min(from.known_until);
        // A line needs a known value at both ends, and no gap between them. Otherwise the value
        // holds.
        let to = match next {
            Some(next) if self.measure.course == Course::Linear && end == time => next.value,
            _ => from.value,
        };
        if self.measure.course == Course::Linear {
            self.extend_reach(from.time, time, ledger);
        }
        self.add(from, end, Accrual::Area { from: from.value, to, unit: self.measure.unit }, ledger)
    }

    /// Settles the step between the last two readings, now that the one after them is known.
    fn add_growth(&mut self, after: Option<TrackPoint>, ledger: &mut Ledger) -> Result<()> {
        let [Some(to), Some(from), before] = self.recent else { return Ok(()) };
        self.extend_reach(before.unwrap_or(from).time, to.time, ledger);

        // This step leads from a summary's made-up end back to a true reading, and adds nothing.
        if from.link == Link::Rebase {
            // The rollup has judged the falls without knowing the size of the register.
            let has_fallen = (from.value - to.value).abs() > ROUNDING_SHARE * to.value.abs();
            let is_in_range = before.is_some_and(|point| ledger.overlaps(&(point.time..to.time)));
            ledger.has_estimates |= has_fallen && is_in_range && self.measure.rollover.is_some();
            return Ok(());
        }
        if to.time > from.known_until {
            return Ok(());
        }

        let growth = if from.link.is_exact() {
            let step = CounterStep {
                before: before.filter(|point| point.link.is_exact()).map(TrackPoint::row),
                from: from.row(),
                to: to.row(),
                after: if to.link.is_exact() { after.map(TrackPoint::row) } else { None },
            };
            let judgement = step.judge(self.measure.rollover);
            if let Some((doubt, time)) = judgement.doubt
                && ledger.overlaps(&(from.time..to.time))
            {
                let earliest = self.doubts.entry(doubt).or_insert(time);
                *earliest = time.min(*earliest);
            }
            judgement.growth
        } else {
            // A summary has accounted for resets already.
            to.value - from.value
        };
        self.watch_for_leap(from, to, growth, ledger);
        self.add(from, to.time, Accrual::Growth(growth), ledger)
    }

    /// Notes when a counter leaps back to where it was before a reset, so that the user is warned.
    /// Several low readings in a row count as a reset. If they were a dropout, the counter's whole
    /// life is added as growth.
    fn watch_for_leap(&mut self, from: TrackPoint, to: TrackPoint, growth: f64, ledger: &Ledger) {
        if to.value < from.value && !is_jitter(from.value, to.value) {
            self.before_reset = Some(from.value);
        } else if to.value > from.value {
            // Only the first rise after a reset can be a leap.
            let Some(before_reset) = self.before_reset.take() else { return };
            let counts_whole_rise = from.link.is_exact() && growth == to.value - from.value;
            if counts_whole_rise
                && has_recovered(before_reset, from.value, to.value)
                && ledger.overlaps(&(from.time..to.time))
            {
                self.first_leap.get_or_insert(to.time);
            }
        }
    }

    fn extend_reach(&mut self, from: i64, to: i64, ledger: &Ledger) {
        if to >= ledger.range.start && self.reach.is_none_or(|reach| from < reach) {
            self.reach = Some(from);
        }
    }

    /// Passes an accrual to the ledger, and notes there if a rollup makes it an estimate.
    fn add(&self, from: TrackPoint, end: i64, accrual: Accrual, ledger: &mut Ledger) -> Result<()> {
        let is_summary = !from.link.is_exact();
        let hides_gap = self.measure.max_gap.is_some_and(|max| from.link.longest_gap() > max);
        if hides_gap || (is_summary && !self.trusts_summaries) {
            ledger.has_estimates |= ledger.overlaps(&(from.time..end));
        }
        ledger.add(self.total, from.time..end, accrual, is_summary)
    }
}
