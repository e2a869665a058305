//! Converts the time cells of successive rows to timestamps.

use std::hash::{DefaultHasher, Hash, Hasher};

use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZone};

use super::columns::TimeColumns;
use super::counts::PLACEHOLDER;
use super::fold::{Folds, LocalTime};
use super::format::{Count, Format, Reading};
use super::spread::{Eras, MAX_GAP, PRESENT, Spread, era};
use super::zones;
use crate::epoch::is_sentinel;
use crate::error::counted;

const OUT_OF_RANGE: &str = "is outside the years 1677 to 2262; see `--time-format`";
pub(super) const SKIPPED_HOUR: &str =
    "does not exist in its zone, where summer time begins; see `--zone`";

/// How the time of a row is read.
#[derive(Clone, Debug)]
pub(crate) struct TimeSpec {
    pub place: TimeColumns,
    pub format: Format,
    pub decimal: char,
    pub zone: TimeZone,
    /// The cell that has the zone of each row, in place of `zone`.
    pub zone_cell: Option<usize>,
    /// The cells that name a row's series.
    pub series: Vec<usize>,
    /// The first rows are ordered newest first.
    pub is_descending: bool,
    /// The eras in which a time is an error, unless the row before it is near. `None` if the user has named the
    /// format.
    pub rejected: Option<Eras>,
}

impl TimeSpec {
    /// Whether a time is taken as it is, whatever the other rows are.
    pub fn accepts(&self, time: i128) -> bool {
        self.rejected.is_none_or(|rejected| {
            let is_placeholder = match self.format {
                // Of the placeholders, only this one can be in the present.
                Format::Since(unit) => time == i128::from(i32::MAX) * i128::from(unit),
                _ => false,
            };
            !rejected[era(time)] && !is_placeholder
        })
    }

    /// Why a row is rejected whose time is an outlier.
    pub fn outlier(&self) -> &'static str {
        match self.format {
            Format::Since(_) => {
                "lies decades from the other times; if it is right, name its unit: `--time-format s`, `ms`, `us` or `ns`"
            }
            Format::Serial => {
                "lies decades from the other times; if it is right, pass `--time-format excel`"
            }
            Format::Iso => {
                "lies decades from the other times; if it is right, pass `--time-format year-first`"
            }
            _ => "lies decades from the other times; if it is right, pass `--time-format`",
        }
    }

    fn series<'r>(&self, cell: &dyn Fn(usize) -> Option<&'r str>) -> Option<u64> {
        (!self.series.is_empty()).then(|| {
            let mut hasher = DefaultHasher::new();
            self.series.iter().for_each(|at| cell(*at).map(str::trim).hash(&mut hasher));
            hasher.finish()
        })
    }

    /// Whether the zone's offset ever changes.
    pub(super) fn has_folds(&self) -> bool {
        self.zone_cell.is_some() || self.zone.to_fixed_offset().is_err()
    }
}

/// The instants that a time without a zone can be.
fn local(zone: &TimeZone, civil: DateTime) -> Result<LocalTime, &'static str> {
    let (before, after) = match zone.to_ambiguous_timestamp(civil).offset() {
        AmbiguousOffset::Unambiguous { offset } => (offset, offset),
        AmbiguousOffset::Fold { before, after } => (before, after),
        AmbiguousOffset::Gap { .. } => return Err(SKIPPED_HOUR),
    };
    let first = before.to_timestamp(civil).map_err(|_| OUT_OF_RANGE)?.as_nanosecond();
    let repeat = i128::from(before.seconds() - after.seconds()) * 1_000_000_000;
    let wall = first + i128::from(before.seconds()) * 1_000_000_000;
    Ok(LocalTime { wall, first, repeat })
}

/// Converts rows in file order: earlier rows disambiguate later ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct TimeParser {
    last: Option<i128>,
    folds: Folds,
    spread: Spread,
    /// How many counts were read in another unit than that of the column, and the first of them.
    resized: Option<(u64, String, i64)>,
    /// The last cell with a zone, since the next row most likely has the same.
    row_zone: (String, Option<TimeZone>),
    /// Some time named no zone.
    pub zoneless: bool,
}

impl TimeParser {
    /// The timestamp of the next row, or why it has none. `text` is its time, and `cell` returns its cells by index.
    pub fn step<'r>(
        &mut self,
        spec: &TimeSpec,
        text: &str,
        cell: &dyn Fn(usize) -> Option<&'r str>,
    ) -> Result<i64, &'static str> {
        let time = match spec.format.read(text, spec.decimal).ok_or("is not a valid time")? {
            Reading::Instant(time) => self.check(spec, time)?,
            Reading::Count(count, unit) => self.count(spec, count, unit, text)?,
            Reading::Civil(civil) => {
                let local = local(self.zone(spec, cell)?, civil)?;
                self.check(spec, local.first)?;
                self.zoneless = true;
                match spec.has_folds() {
                    true => self.folds.resolve(local, spec.series(cell), spec.is_descending),
                    false => local.first,
                }
            }
        };
        let time_ns = i64::try_from(time).map_err(|_| OUT_OF_RANGE)?;
        self.last = Some(time);
        self.spread.take(time_ns);
        Ok(time_ns)
    }

    fn zone<'z, 'r>(
        &'z mut self,
        spec: &'z TimeSpec,
        cell: &dyn Fn(usize) -> Option<&'r str>,
    ) -> Result<&'z TimeZone, &'static str> {
        let Some(at) = spec.zone_cell else { return Ok(&spec.zone) };
        let name = cell(at).unwrap_or_default().trim();
        if self.row_zone.0 != name {
            self.row_zone = (name.to_owned(), zones::of_value(name));
        }
        self.row_zone
            .1
            .as_ref()
            .ok_or("has no known zone in its row; `--zone` names one for all rows")
    }

    fn check(&self, spec: &TimeSpec, time: i128) -> Result<i128, &'static str> {
        i64::try_from(time).map_err(|_| OUT_OF_RANGE)?;
        let is_near = || self.last.is_some_and(|last| (time - last).abs() <= MAX_GAP);
        if spec.accepts(time) || is_near() { Ok(time) } else { Err(spec.outlier()) }
    }

    /// A count in the unit of its column, or else in the one that makes it a time of the present.
    fn count(
        &mut self,
        spec: &TimeSpec,
        count: Count,
        unit: i64,
        text: &str,
    ) -> Result<i128, &'static str> {
        if spec.rejected.is_some() && is_sentinel(count.whole) {
            return Err(PLACEHOLDER);
        }
        self.check(spec, count.nanoseconds(unit)).or_else(|why| {
            let own = count.unit().filter(|_| spec.rejected.is_some());
            let own = own.filter(|own| era(count.nanoseconds(*own)) == PRESENT).ok_or(why)?;
            self.resized.get_or_insert_with(|| (0, text.to_owned(), own)).0 += 1;
            Ok(count.nanoseconds(own))
        })
    }

    /// What was in doubt in the rows so far.
    pub fn notes(&self) -> Vec<String> {
        let resized = self.resized.as_ref().map(|(rows, first, unit)| resized(*rows, first, *unit));
        [resized, self.spread.note(), self.folds.note()].into_iter().flatten().collect()
    }
}

/// The note on counts that are read in another unit than the rest.
pub(super) fn resized(rows: u64, first: &str, unit: i64) -> String {
    format!(
        "the times change their unit, which is inferred from the size of each: `{first}` counts as {} ({} in \
         another unit than the rest); `--time-format` names one unit for all",
        Format::Since(unit).name(),
        counted(rows, "row")
    )
}
