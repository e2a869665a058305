//! Infers the unit of times that are written as numbers ("counts"): s, ms, µs or ns.
//!
//! A count is *plausible* in the one unit that puts it between 1973 and the near future, so its
//! size usually tells. A *small* count is plausible in none: it counts from a start, and only the
//! column's name can tell its unit. In a *mixed* column the unit changes from row to row.
//!
//! Units are given in nanoseconds. *Eras* are ranges of time by which outliers are rejected.

use super::count::Count;
use super::error::TimeError;
use super::format::{SPREADSHEET_DAYS, TimeFormat};
use super::names;
use super::spread::{EPOCH, EraSet, FUTURE, PRESENT, era_of};
use super::timeline::Timeline;
use crate::epoch::{EARLIEST, SECOND, UNITS, display_time, is_sentinel, latest};
use crate::error::{LineProblem, counted};

/// Counts below this are small: even as seconds they are not plausible.
const MIN_PLAUSIBLE_COUNT: i128 = EARLIEST / SECOND as i128;

const REMEDY: &str = "pass `--time-format s`, `ms`, `us` or `ns`";

/// A column of counts, read in one unit.
#[derive(Debug, Default)]
struct UnitEvidence {
    unit: i64,
    timeline: Timeline,
    plausible_rows: u64,
    first_plausible_cell: String,
}

/// A column of counts, read in every unit at once.
#[derive(Debug)]
pub(super) struct UnitDetector {
    by_unit: [UnitEvidence; UNITS.len()],
    /// Here each count is read in the unit that its size implies.
    mixed: Timeline,
    first_line: Option<u64>,
}

/// How a column of counts is read.
pub(super) struct UnitChoice<'a> {
    pub unit: i64,
    pub timeline: &'a Timeline,
    /// A count that falls in one of these eras is not accepted in `unit`.
    pub rejected: EraSet,
    /// This is set if the column is mixed.
    pub other_units: Option<OtherUnitRows>,
}

/// The rows of a mixed column that are read in another unit than the rest.
#[derive(Clone, Debug)]
pub(super) struct OtherUnitRows {
    pub rows: u64,
    pub example: String,
    pub example_unit: i64,
}

impl OtherUnitRows {
    pub fn note(&self) -> String {
        format!(
            "the times change their unit, which is inferred from the size of each: `{}` counts as \
             {} ({} in another unit than the rest); `--time-format` names one unit for all",
            self.example,
            TimeFormat::Since1970(self.example_unit).name(),
            counted(self.rows, "row")
        )
    }
}

impl UnitDetector {
    pub fn new() -> Self {
        let by_unit = UNITS.map(|unit| UnitEvidence { unit, ..UnitEvidence::default() });
        Self { by_unit, mixed: Timeline::default(), first_line: None }
    }

    pub fn add(&mut self, line: u64, cell: &str, decimal: char) -> Result<(), TimeError> {
        let count = Count::parse(cell, decimal).ok_or(TimeError::Invalid)?;
        if is_sentinel(count.whole) {
            return Err(TimeError::Sentinel);
        }
        self.first_line.get_or_insert(line);

        let plausible_unit = count.plausible_unit();
        for evidence in &mut self.by_unit {
            evidence.timeline.add(line, count.nanoseconds(evidence.unit));
            if plausible_unit == Some(evidence.unit) {
                if evidence.plausible_rows == 0 {
                    cell.clone_into(&mut evidence.first_plausible_cell);
                }
                evidence.plausible_rows += 1;
            }
        }
        self.mixed.add(line, count.nanoseconds(plausible_unit.unwrap_or(SECOND)));
        Ok(())
    }

    /// Chooses the unit of the column with this `name`, and adds any doubt to `guesses`.
    pub fn finish(
        &self,
        name: &str,
        guesses: &mut Vec<String>,
    ) -> Result<UnitChoice<'_>, LineProblem> {
        let named_unit = names::trailing_unit(name);
        let unit = self.likeliest_unit(named_unit);
        if let Some(mixed) = self.choose_mixed(unit) {
            return Ok(mixed);
        }

        let timeline = self.timeline(unit);
        let rejected = timeline.spread.rejected_counts();
        let choice = UnitChoice { unit, timeline, rejected, other_units: None };
        if let Some(what) = choice.objection(name, named_unit) {
            return Err(LineProblem { line: self.first_line.unwrap_or(1), what });
        }
        guesses.extend(choice.doubt(name, named_unit));
        Ok(choice)
    }

    fn likeliest_unit(&self, named_unit: Option<i64>) -> i64 {
        // Times since a start pass through the sizes of several units, so there the name decides.
        let (least_count, greatest_count) = self.timeline(1).spread.span();
        if let Some(unit) = named_unit
            && least_count < MIN_PLAUSIBLE_COUNT
            && greatest_count * i128::from(unit) < EARLIEST
        {
            return unit;
        }

        match self.plausible_units().max_by_key(|evidence| evidence.plausible_rows) {
            Some(commonest) => commonest.unit,
            None => named_unit.unwrap_or(SECOND),
        }
    }

    /// The column is mixed if `unit` leaves outliers, while a unit for each count puts the times
    /// in the present.
    fn choose_mixed(&self, unit: i64) -> Option<UnitChoice<'_>> {
        let has_outliers = self.timeline(unit).spread.outliers().contains(&true);
        if !has_outliers || self.plausible_units().count() < 2 {
            return None;
        }
        let mut rejected = self.mixed.spread.rejected_counts();
        let (first, last) = self.mixed.spread.span_without(&rejected);
        if era_of(first) != PRESENT || era_of(last) != PRESENT {
            return None;
        }

        // A count in another unit falls in one of these. The rejection makes the parser try the
        // count's own unit.
        rejected[EPOCH] = true;
        rejected[FUTURE] = true;

        let others = || self.plausible_units().filter(|evidence| evidence.unit != unit);
        let other_units = others().next().map(|example| OtherUnitRows {
            rows: others().map(|evidence| evidence.plausible_rows).sum(),
            example: example.first_plausible_cell.clone(),
            example_unit: example.unit,
        });
        Some(UnitChoice { unit, timeline: &self.mixed, rejected, other_units })
    }

    fn plausible_units(&self) -> impl Iterator<Item = &UnitEvidence> {
        self.by_unit.iter().filter(|evidence| evidence.plausible_rows > 0)
    }

    fn timeline(&self, unit: i64) -> &Timeline {
        let index = UNITS.iter().position(|known| *known == unit).unwrap_or_default();
        &self.by_unit[index].timeline
    }
}

impl UnitChoice<'_> {
    /// The message that refuses the file, if the unit is too uncertain.
    fn objection(&self, name: &str, named_unit: Option<i64>) -> Option<String> {
        let (first, last) = self.timeline.spread.span_without(&self.rejected);
        let first_count = first / i128::from(self.unit);
        let last_count = last / i128::from(self.unit);

        if first_count < MIN_PLAUSIBLE_COUNT {
            let is_expected_unit = self.unit == named_unit.unwrap_or(SECOND);
            let is_in_range = first >= i64::MIN.into() && last < latest();
            let has_stray_present_times = self.timeline.spread.outliers()[PRESENT];
            if is_expected_unit && is_in_range && !has_stray_present_times {
                return None;
            }
            return Some(format!(
                "column `{name}` holds times from {first_count} to {last_count}, whose unit cannot \
                 be inferred; {REMEDY}"
            ));
        }

        let format = TimeFormat::Since1970(self.unit).name();
        if let Some(named_unit) = named_unit
            && named_unit != self.unit
        {
            let named = TimeFormat::Since1970(named_unit).name();
            return Some(format!(
                "column `{name}` holds {first_count}, which can be {named} or {format}; {REMEDY}"
            ));
        }
        if last >= latest() {
            return Some(format!(
                "column `{name}` holds {last_count}, which as {format} is {}; name the column that \
                 holds the time with `--time`, or if it is this one, {REMEDY}",
                display_time(last)
            ));
        }
        None
    }

    /// A warning if the times are so early that they may not count from 1970.
    fn doubt(&self, name: &str, named_unit: Option<i64>) -> Option<String> {
        let (first, last) = self.timeline.spread.span_without(&self.rejected);
        let format = TimeFormat::Since1970(self.unit).name();
        if first < EARLIEST {
            let first_count = first / i128::from(self.unit);
            let hint =
                if SPREADSHEET_DAYS.contains(&first_count) { " (`excel` for days)" } else { "" };
            Some(format!(
                "column `{name}` starts at {first_count}: it counts as {format}, so the rows fall \
                 in 1970; `--time-format` overrides this{hint}"
            ))
        } else if named_unit.is_none() && era_of(last) < PRESENT {
            Some(format!(
                "column `{name}` counts as {format}, so its times end at {}; if they count from a \
                 start, `--time-format` names their unit",
                display_time(last)
            ))
        } else {
            None
        }
    }
}
