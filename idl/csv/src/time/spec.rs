//! How the times of a table are read: the result of detection, which the parser applies to each
//! row.

use std::hash::{DefaultHasher, Hash, Hasher};

use jiff::tz::TimeZone;

use super::columns::TimeColumns;
use super::error::TimeError;
use super::format::TimeFormat;
use super::spread::{EraSet, era_of};

#[derive(Clone, Debug)]
pub(crate) struct TimeSpec {
    pub columns: TimeColumns,
    pub format: TimeFormat,
    /// The decimal sign of times that are numbers.
    pub decimal: char,
    /// The zone of times that name none.
    pub zone: TimeZone,
    /// The cell that has the zone of each row, in place of `zone`.
    pub zone_cell: Option<usize>,
    /// The cells that name a row's series. The hour that comes twice is resolved for each series.
    pub series_cells: Vec<usize>,
    /// The first rows are ordered newest first.
    pub is_descending: bool,
    /// The eras (ranges of time) in which a time is an outlier, unless the row before it is near.
    /// `None` if the user has named the format: then no time is checked for plausibility.
    pub rejected_eras: Option<EraSet>,
}

impl TimeSpec {
    /// Whether a time is taken as it is, whatever the other rows are.
    pub fn accepts(&self, time: i128) -> bool {
        let Some(rejected) = &self.rejected_eras else { return true };
        let is_sentinel = match self.format {
            // Of the integer limits that stand for "no time", only this one can be in the present.
            TimeFormat::Since1970(unit) => time == i128::from(i32::MAX) * i128::from(unit),
            _ => false,
        };
        !rejected[era_of(time)] && !is_sentinel
    }

    /// The error for an outlier. Naming the format turns the check off, so that is the remedy.
    pub fn outlier_error(&self) -> TimeError {
        let remedy = match self.format {
            TimeFormat::Since1970(_) => "name its unit: `--time-format s`, `ms`, `us` or `ns`",
            TimeFormat::SpreadsheetDays => "pass `--time-format excel`",
            TimeFormat::Iso => "pass `--time-format year-first`",
            _ => "pass `--time-format`",
        };
        TimeError::Outlier { remedy }
    }

    /// A hash that identifies the series of a row, if the table has series.
    pub(super) fn series_key<'r>(&self, cell_at: &dyn Fn(usize) -> Option<&'r str>) -> Option<u64> {
        if self.series_cells.is_empty() {
            return None;
        }
        let mut hasher = DefaultHasher::new();
        for index in &self.series_cells {
            cell_at(*index).map(str::trim).hash(&mut hasher);
        }
        Some(hasher.finish())
    }

    /// Whether the offset from UTC can change, so that an hour may come twice.
    pub(super) fn may_change_offset(&self) -> bool {
        self.zone_cell.is_some() || self.zone.to_fixed_offset().is_err()
    }
}
