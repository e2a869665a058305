//! A cell of a worksheet, and Excel's way of counting time.
//!
//! Dates, times of day and durations are all numbers of days, which only their format tells from
//! other numbers. Dates count from 1900 or, in some workbooks, from 1904.

use std::fmt;

use calamine::{DataRef, ExcelDateTime};
use jiff::SignedDuration;
use jiff::civil::{DateTime, date};

pub const DAY_MILLIS: i64 = 86_400_000;

/// Both numbers count from 0. A position is displayed as in Excel, such as `AB12`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CellPosition {
    pub row: u32,
    pub column: u32,
}

impl fmt::Display for CellPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The letters are digits of base 26 without a zero: `AA` follows `Z`.
        let mut letters = String::new();
        let mut remaining = Some(self.column);
        while let Some(column) = remaining {
            letters.insert(0, char::from(b'A' + (column % 26) as u8));
            remaining = (column / 26).checked_sub(1);
        }
        write!(f, "{letters}{}", u64::from(self.row) + 1)
    }
}

pub struct SheetCell<'a> {
    pub position: CellPosition,
    pub value: &'a DataRef<'a>,
    /// It is a formula that no spreadsheet has calculated. The program that wrote it may have
    /// supplied the result.
    pub is_uncalculated: bool,
}

impl SheetCell<'_> {
    pub fn is_zero(&self) -> bool {
        match self.value {
            DataRef::Int(number) => *number == 0,
            DataRef::Float(number) => *number == 0.0,
            DataRef::DateTime(time) => millis(time) == 0,
            _ => false,
        }
    }
}

/// Excel counts days in a double, and shows at most milliseconds.
pub fn millis(time: &ExcelDateTime) -> i64 {
    (time.as_f64() * DAY_MILLIS as f64).round() as i64
}

pub fn civil_time(millis: i64, counts_from_1904: bool) -> Option<DateTime> {
    let epoch = if counts_from_1904 {
        date(1904, 1, 1)
    } else if millis < 60 * DAY_MILLIS {
        date(1899, 12, 31)
    } else {
        // Excel counts 29 February 1900 as day 60, although it did not exist.
        date(1899, 12, 30)
    };
    DateTime::from(epoch).checked_add(SignedDuration::from_millis(millis)).ok()
}
