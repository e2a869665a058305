//! Infers the unit of times that are counts.

use super::format::{Count, Format};
use super::parser::{TimeSpec, resized};
use super::spread::{EPOCH, Eras, FUTURE, PRESENT, Spread, era};
use crate::epoch::{EARLIEST, SECOND, UNITS, is_sentinel, latest, shown};

pub(super) const PLACEHOLDER: &str =
    "stands for a missing time, as the end of an integer type; `--time-format` reads it as a time";

/// The times of all rows, read in one way.
#[derive(Clone, Debug, Default)]
pub(super) struct Timeline {
    pub spread: Spread,
    last: Option<i128>,
    /// The first line that is out of time order.
    pub back: Option<u64>,
}

impl Timeline {
    /// How far a time is after that of the last row.
    pub fn step_to(&self, time: i128) -> Option<i128> {
        self.last.map(|last| time - last)
    }

    pub fn add(&mut self, line: u64, time: i128) {
        if self.last.replace(time).is_some_and(|last| time < last) {
            self.back = self.back.or(Some(line));
        }
        self.spread.add(line, time);
    }
}

/// A column of counts, read in each unit.
#[derive(Debug, Default)]
pub(super) struct Counts {
    in_unit: [Timeline; 4],
    /// Each count in the unit that its size implies.
    mixed: Timeline,
    /// For each unit, how many counts are plausible in it.
    plausible: [u64; 4],
    /// The first count that is plausible in each.
    examples: [String; 4],
    first_line: Option<u64>,
}

/// How counts are read.
pub(super) struct Counted<'a> {
    pub unit: i64,
    pub timeline: &'a Timeline,
    pub rejected: Eras,
}

impl Counts {
    pub fn take(&mut self, line: u64, cell: &str, decimal: char) -> Result<(), &'static str> {
        let count = Count::parse(cell, decimal).ok_or("is not a valid time")?;
        if is_sentinel(count.whole) {
            return Err(PLACEHOLDER);
        }
        self.first_line.get_or_insert(line);
        let own = count.unit();
        for (at, unit) in UNITS.into_iter().enumerate() {
            self.in_unit[at].add(line, count.nanoseconds(unit));
            if own == Some(unit) {
                self.plausible[at] += 1;
                if self.plausible[at] == 1 {
                    cell.clone_into(&mut self.examples[at]);
                }
            }
        }
        self.mixed.add(line, count.nanoseconds(own.unwrap_or(SECOND)));
        Ok(())
    }

    fn timeline(&self, unit: i64) -> &Timeline {
        &self.in_unit[UNITS.iter().position(|known| *known == unit).unwrap_or_default()]
    }

    /// What is in doubt if the counts are read as `timeline`.
    pub fn notes(&self, timeline: &Timeline, clock: &TimeSpec) -> Vec<String> {
        let is_other =
            |at: &usize| clock.format != Format::Since(UNITS[*at]) && self.plausible[*at] > 0;
        let others = || (0..UNITS.len()).filter(is_other);
        let rows = others().map(|at| self.plausible[at]).sum();
        let first = others().next().filter(|_| std::ptr::eq(timeline, &self.mixed));
        let resized = first.map(|at| resized(rows, &self.examples[at], UNITS[at]));
        resized.into_iter().chain(timeline.spread.note()).collect()
    }

    /// Chooses the unit. `named` is the one in the column's name. `Err` has a line and the remedy.
    pub fn finish(
        &self,
        name: &str,
        named: Option<i64>,
        guesses: &mut Vec<String>,
    ) -> Result<Counted<'_>, (u64, String)> {
        const OPTIONS: &str = "pass `--time-format s`, `ms`, `us` or `ns`";
        let refuse = |what: String| Err((self.first_line.unwrap_or(1), what));
        let most = (0..UNITS.len()).filter(|at| self.plausible[*at] > 0);
        let by_size = most.max_by_key(|at| self.plausible[*at]).map(|at| UNITS[at]);
        // Times since a start pass through the sizes of several units.
        let (least, greatest) = self.timeline(1).spread.span(&Eras::default());
        let since_start = named.filter(|unit| {
            least < EARLIEST / i128::from(SECOND) && greatest * i128::from(*unit) < EARLIEST
        });
        let unit = since_start.or(by_size).or(named).unwrap_or(SECOND);
        let timeline = self.timeline(unit);
        let outliers = timeline.spread.outliers();
        if outliers.contains(&true) && self.plausible.iter().filter(|rows| **rows > 0).count() > 1 {
            let mut rejected = self.mixed.spread.rejected(true);
            let (first, last) = self.mixed.spread.span(&rejected);
            if era(first) == PRESENT && era(last) == PRESENT {
                (rejected[EPOCH], rejected[FUTURE]) = (true, true);
                return Ok(Counted { unit, timeline: &self.mixed, rejected });
            }
        }
        let rejected = timeline.spread.rejected(true);
        let (first, last) = timeline.spread.span(&rejected);
        let [from, to] = [first, last].map(|time| time / i128::from(unit));
        let format = Format::Since(unit).name();
        let is_small = from < EARLIEST / i128::from(SECOND);
        if !is_small && let Some(named) = named.filter(|named| *named != unit) {
            let named = Format::Since(named).name();
            return refuse(format!(
                "column `{name}` holds {from}, which can be {named} or {format}; {OPTIONS}"
            ));
        }
        if !is_small && last >= latest() {
            return refuse(format!(
                "column `{name}` holds {to}, which as {format} is {}; name the column that holds the time with \
                 `--time`, or if it is this one, {OPTIONS}",
                shown(last)
            ));
        }
        let is_known = named.map_or(unit == SECOND, |named| named == unit);
        if is_small
            && (!is_known || first < i64::MIN.into() || last >= latest() || outliers[PRESENT])
        {
            return refuse(format!(
                "column `{name}` holds times from {from} to {to}, whose unit cannot be inferred; {OPTIONS}"
            ));
        }
        if first < EARLIEST {
            let excel = if (20_000..80_000).contains(&from) { " (`excel` for days)" } else { "" };
            guesses.push(format!(
                "column `{name}` starts at {from}: it counts as {format}, so the rows fall in 1970; `--time-format` \
                 overrides this{excel}"
            ));
        } else if named.is_none() && era(last) < PRESENT {
            guesses.push(format!(
                "column `{name}` counts as {format}, so its times end at {}; if they count from a start, \
                 `--time-format` names their unit",
                shown(last)
            ));
        }
        Ok(Counted { unit, timeline, rejected })
    }
}
