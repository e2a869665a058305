//! What the first rows show about a column that may hold the time.
//!
//! Ids, prices and meter readings can be as large as seconds since 1970. A [`TimeSample`] reads a
//! column as times, and answers the questions by which the choice of the time tells them apart.

use jiff::civil::DateTime;
use jiff::tz::Offset;

use super::content::ColumnContent;
use super::count::Count;
use super::datetime::{self, DateOrder};
use super::format::parse_digits;
use crate::epoch::{DAY, SECOND, YEAR, is_sentinel, now};
use crate::layout::Layout;

const MINUTE: i128 = 60 * SECOND as i128;
const YEAR_1998: i128 = (1998 - 1970) * YEAR;

/// Smaller numbers are times only if their column's name says so. As seconds, this is July 1998.
pub(super) const MIN_ABSOLUTE_COUNT: i128 = 900_000_000;

/// The length of `20200309`, the shortest number that is taken as an absolute time.
const COMPACT_DATE_DIGITS: usize = 8;

/// Two times of one event, such as its date and its close, are no further apart than this.
const SAME_EVENT_DISTANCE: i128 = 2 * DAY;

/// Whether four in five steps go the same way. The others allow for series that follow each other,
/// each from the beginning.
pub(super) fn is_ordered(values: impl Iterator<Item = i128>) -> bool {
    let values: Vec<i128> = values.collect();
    let ups = values.windows(2).filter(|pair| pair[0] < pair[1]).count();
    let downs = values.windows(2).filter(|pair| pair[0] > pair[1]).count();
    ups.min(downs) * 5 <= ups + downs
}

/// A column whose cells are dates, or numbers that are plausible times.
#[derive(Debug)]
pub(super) struct TimeSample {
    /// The index of the column.
    pub index: usize,
    /// The times are written as numbers, not spelled out.
    pub is_number: bool,
    /// The cells are dates without a time of day.
    pub is_date_only: bool,
    /// The cells count a unit below the second, or are digits with a time of day (`202003091214`).
    /// Few other numbers are that large.
    pub is_long_number: bool,
    /// The unit in nanoseconds, if the cells count from 1970.
    unit: Option<i64>,
    /// The rough time of each row: zones are ignored.
    times: Vec<Option<i128>>,
}

impl TimeSample {
    /// Reads the column `index`, which holds `content`. `None` if it has no absolute times.
    pub fn new(layout: &Layout, index: usize, content: ColumnContent) -> Option<Self> {
        // Empty cells are kept, so that two samples can be compared row by row.
        let cells = layout.rows.iter().map(|row| row.get(index).map_or("", String::as_str));
        match content {
            ColumnContent::Date | ColumnContent::DateTime => Some(Self {
                index,
                is_number: false,
                is_date_only: content == ColumnContent::Date,
                is_long_number: false,
                unit: None,
                times: spelled_times(cells),
            }),
            // Most columns of numbers are too short, and are not parsed at all.
            ColumnContent::Number
                if cells.clone().any(|cell| cell.len() >= COMPACT_DATE_DIGITS) =>
            {
                Self::from_numbers(index, &cells.collect::<Vec<_>>())
            }
            _ => None,
        }
    }

    fn from_numbers(index: usize, cells: &[&str]) -> Option<Self> {
        // Zero and the limits of integer types stand for "no time", and are not held against it.
        let counts = || cells.iter().copied().filter_map(Count::parse_any);
        let numbers =
            counts().filter(|count| count.whole != 0 && !is_sentinel(count.whole)).count();
        if numbers == 0 {
            return None;
        }

        // They are digits such as `20200309` if more than three in four are valid dates.
        let times: Vec<_> = cells.iter().map(|cell| as_utc(parse_digits(cell)?)).collect();
        if times.iter().flatten().count() * 4 > numbers * 3 {
            let is_date_only = cells.iter().all(|cell| cell.len() <= COMPACT_DATE_DIGITS);
            let is_long_number = !is_date_only;
            return Some(Self {
                index,
                is_number: true,
                is_date_only,
                is_long_number,
                unit: None,
                times,
            });
        }

        // They count from 1970 if more than half are plausible.
        let times: Vec<_> = cells.iter().map(|cell| counted_time(cell)).collect();
        if times.iter().flatten().count() * 2 <= numbers {
            return None;
        }
        let unit = counts().filter_map(Count::plausible_unit).min();
        let is_long_number = unit.is_some_and(|unit| unit < SECOND);
        Some(Self { index, is_number: true, is_date_only: false, is_long_number, unit, times })
    }

    fn times(&self) -> impl Iterator<Item = i128> {
        self.times.iter().flatten().copied()
    }

    fn steps(&self) -> impl Iterator<Item = i128> {
        self.times().zip(self.times().skip(1)).map(|(before, time)| time - before)
    }

    /// How far the other column is from this one, in each row.
    fn distances(&self, other: &Self) -> impl Iterator<Item = i128> {
        let pairs =
            self.times.iter().zip(&other.times).filter_map(|(time, other)| time.zip(*other));
        pairs.map(|(time, other)| (time - other).abs())
    }

    pub fn is_ordered(&self) -> bool {
        is_ordered(self.times())
    }

    pub fn varies(&self) -> bool {
        self.steps().any(|step| step != 0)
    }

    /// Whether successive rows share a time.
    pub fn repeats(&self) -> bool {
        self.steps().any(|step| step == 0)
    }

    /// Whether its numbers go in steps of one, as a sequence number does. So does a time at 1 Hz or
    /// 1 kHz.
    pub fn is_counter(&self) -> bool {
        let Some(unit) = self.unit else { return false };
        self.varies() && self.steps().all(|step| step.abs() == unit.into())
    }

    /// Whether it advances as only times do.
    pub fn is_steady(&self) -> bool {
        self.is_ordered() && self.varies() && !self.is_counter()
    }

    /// Whether it mostly moves one way, even if some rows are late.
    pub fn drifts(&self) -> bool {
        let net_distance = self.steps().sum::<i128>().abs();
        let total_distance: i128 = self.steps().map(i128::abs).sum();
        self.varies() && net_distance * 2 >= total_distance
    }

    /// Whether most of its times lie between 1998 and next year.
    pub fn is_recent(&self) -> bool {
        let recent = self.times().filter(|time| (YEAR_1998..now() + YEAR).contains(time));
        recent.count() * 2 > self.times().count()
    }

    /// Whether both are times of the same events, such as the opening and the close of a day's bar.
    pub fn agrees_with(&self, other: &Self) -> bool {
        let near = self.distances(other).filter(|distance| *distance <= SAME_EVENT_DISTANCE);
        near.count() * 2 > self.distances(other).count()
    }

    /// Whether it stands still while the other moves away, as the start of a query or an expiry
    /// does.
    pub fn is_fixed_beside(&self, other: &Self) -> bool {
        let near = if self.is_date_only { SAME_EVENT_DISTANCE } else { MINUTE };
        !self.varies() && other.varies() && self.distances(other).any(|distance| distance > near)
    }
}

/// Reads dates in the first order of day, month and year that fits them all.
fn spelled_times<'c>(cells: impl Iterator<Item = &'c str>) -> Vec<Option<i128>> {
    let parsed: Vec<_> = cells.map(datetime::parse).collect();
    let fits =
        |order: &DateOrder| parsed.iter().flatten().all(|parts| parts.civil(*order).is_some());
    let order = DateOrder::ALL.into_iter().find(fits).unwrap_or(DateOrder::DayMonthYear);
    parsed.iter().map(|parts| as_utc(parts.as_ref()?.civil(order)?)).collect()
}

/// Reads a count since 1970 in the unit that its size implies.
fn counted_time(cell: &str) -> Option<i128> {
    let count = Count::parse_any(cell).filter(|count| count.whole >= MIN_ABSOLUTE_COUNT)?;
    Some(count.nanoseconds(count.plausible_unit()?))
}

fn as_utc(civil: DateTime) -> Option<i128> {
    Some(Offset::UTC.to_timestamp(civil).ok()?.as_nanosecond())
}
