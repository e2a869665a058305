//! Converts the times of successive rows to timestamps, in nanoseconds since 1970.
//!
//! The format parses each cell by itself. This adds what depends on the table and on earlier rows:
//! the zone, the hour that comes twice when summer time ends (a "fold"), outliers, and counts whose
//! unit changes within the file.

use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZone};

use super::count::Count;
use super::count_unit::OtherUnitRows;
use super::error::TimeError;
use super::fold::{FoldResolver, LocalTime};
use super::format::ParsedTime;
use super::same_day::SameDay;
use super::spec::TimeSpec;
use super::spread::{MAX_GAP, PRESENT, Spread, era_of};
use super::zones;
use crate::epoch::{SECOND, is_sentinel};

/// Converts rows in file order: earlier rows disambiguate later ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct TimeParser {
    previous_time: Option<i128>,
    same_day: SameDay,
    folds: FoldResolver,
    /// The accepted times, for the note on those that lie far from the others.
    spread: Spread,
    other_units: Option<OtherUnitRows>,
    row_zone: ZoneCache,
    /// Some time has named no zone.
    pub has_local_times: bool,
}

impl TimeParser {
    /// The timestamp of the next row. `text` is its time, and `cell_at` returns its cells by index.
    pub fn parse_next<'r>(
        &mut self,
        spec: &TimeSpec,
        text: &str,
        cell_at: &dyn Fn(usize) -> Option<&'r str>,
    ) -> Result<i64, TimeError> {
        let time = match self.same_day.parse(spec, text).ok_or(TimeError::Invalid)? {
            ParsedTime::Instant(time) => self.check_plausible(spec, time)?,
            ParsedTime::Count { count, unit } => self.resolve_count(spec, count, unit, text)?,
            ParsedTime::Civil(civil) => self.resolve_civil(spec, civil, cell_at)?,
        };

        let time_ns = i64::try_from(time).map_err(|_| TimeError::OutOfRange)?;
        self.previous_time = Some(time);
        self.spread.take(time_ns);
        Ok(time_ns)
    }

    /// Returns the time unless it is out of range or an outlier. A time near that of the previous
    /// row is no outlier, so a long history may run into an era that the spec rejects.
    fn check_plausible(&self, spec: &TimeSpec, time: i128) -> Result<i128, TimeError> {
        if i64::try_from(time).is_err() {
            return Err(TimeError::OutOfRange);
        }
        let is_plausible = spec.accepts(time)
            || self.previous_time.is_some_and(|previous| (time - previous).abs() <= MAX_GAP);
        if is_plausible { Ok(time) } else { Err(spec.outlier_error()) }
    }

    /// A count in the unit of its column, or else in the one that makes it a time of the present.
    fn resolve_count(
        &mut self,
        spec: &TimeSpec,
        count: Count,
        unit: i64,
        text: &str,
    ) -> Result<i128, TimeError> {
        // A unit that the user has named applies to every count.
        let is_unit_inferred = spec.rejected_eras.is_some();
        if is_unit_inferred && is_sentinel(count.whole) {
            return Err(TimeError::Sentinel);
        }

        let in_column_unit = self.check_plausible(spec, count.nanoseconds(unit));
        if in_column_unit.is_err()
            && is_unit_inferred
            && let Some(other_unit) = count.plausible_unit()
            && era_of(count.nanoseconds(other_unit)) == PRESENT
        {
            let other_units = self.other_units.get_or_insert_with(|| OtherUnitRows {
                rows: 0,
                example: text.to_owned(),
                example_unit: other_unit,
            });
            other_units.rows += 1;
            return Ok(count.nanoseconds(other_unit));
        }
        in_column_unit
    }

    /// Applies the zone of the row or of the table to a local time.
    fn resolve_civil<'r>(
        &mut self,
        spec: &TimeSpec,
        civil: DateTime,
        cell_at: &dyn Fn(usize) -> Option<&'r str>,
    ) -> Result<i128, TimeError> {
        let zone = match spec.zone_cell {
            Some(index) => self.row_zone.look_up(cell_at(index).unwrap_or_default().trim())?,
            None => &spec.zone,
        };
        let local = local_time(zone, civil)?;
        // The check comes first, so that a rejected row leaves no trace in the order of the rows.
        self.check_plausible(spec, local.earliest)?;
        self.has_local_times = true;

        if !spec.may_change_offset() {
            return Ok(local.earliest);
        }
        Ok(self.folds.resolve(local, spec.series_key(cell_at), spec.is_descending))
    }

    /// What was in doubt in the rows so far.
    pub fn notes(&self) -> Vec<String> {
        let unit_note = self.other_units.as_ref().map(OtherUnitRows::note);
        [unit_note, self.spread.note(), self.folds.note()].into_iter().flatten().collect()
    }
}

/// The last cell with a zone, since the next row most likely has the same.
#[derive(Clone, Debug, Default)]
struct ZoneCache {
    cell: String,
    zone: Option<TimeZone>,
}

impl ZoneCache {
    fn look_up(&mut self, cell: &str) -> Result<&TimeZone, TimeError> {
        if self.cell != cell {
            *self = Self { cell: cell.to_owned(), zone: zones::of_cell(cell) };
        }
        self.zone.as_ref().ok_or(TimeError::UnknownZone)
    }
}

/// The instants that a time without a zone can be.
fn local_time(zone: &TimeZone, civil: DateTime) -> Result<LocalTime, TimeError> {
    let (before, after) = match zone.to_ambiguous_timestamp(civil).offset() {
        AmbiguousOffset::Unambiguous { offset } => (offset, offset),
        AmbiguousOffset::Fold { before, after } => (before, after),
        AmbiguousOffset::Gap { .. } => return Err(TimeError::SkippedHour),
    };
    let earliest = before.to_timestamp(civil).map_err(|_| TimeError::OutOfRange)?.as_nanosecond();
    let fold_length = i128::from(before.seconds() - after.seconds()) * i128::from(SECOND);
    let wall = earliest + i128::from(before.seconds()) * i128::from(SECOND);
    Ok(LocalTime { wall, earliest, fold_length })
}
