//! Finds the columns that hold the time of a row.

use std::borrow::Cow;

use super::parse::{self, DateTimeParts};
use crate::cell::{Appearance, look};
use crate::layout::Layout;
use crate::number;
use crate::options::normal;

/// Names that make a column of numbers the time, however small they are.
const NAMES: [&str; 5] = ["time", "timestamp", "datetime", "date", "t"];
/// Parts of names that do so where the numbers can be times of this century.
const PARTS: [&str; 8] = ["time", "stamp", "date", "utc", "epoch", "unix", "datum", "zeit"];
/// Seconds, and the parts of a second that another column may have.
const SECONDS: [&str; 5] = ["seconds", "secs", "sec", "s", ""];
const FRACTIONS: [(&str, usize); 10] = [
    ("nanoseconds", 9),
    ("nanosecs", 9),
    ("nanosec", 9),
    ("nanos", 9),
    ("nsecs", 9),
    ("nsec", 9),
    ("microseconds", 6),
    ("usecs", 6),
    ("usec", 6),
    ("millis", 3),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeColumns {
    One(usize),
    /// A date and a time of day.
    Day(usize, usize),
    /// Seconds, and a fraction with this many decimal places.
    Parts(usize, usize, usize),
}

impl TimeColumns {
    pub fn columns(self) -> Vec<usize> {
        match self {
            Self::One(one) => vec![one],
            Self::Day(one, two) | Self::Parts(one, two, _) => vec![one, two],
        }
    }

    /// The text of a row's time; empty if a part is missing. `cell` returns its cells by index.
    pub fn text<'r>(self, cell: impl Fn(usize) -> Option<&'r str>) -> Cow<'r, str> {
        let cell = |at: usize| cell(at).unwrap_or_default().trim();
        let join = |one: usize, between: &str, two: String| match (cell(one), two.as_str()) {
            ("", _) | (_, "") => Cow::Borrowed(""),
            (one, two) => Cow::Owned(format!("{one}{between}{two}")),
        };
        match self {
            Self::One(one) => Cow::Borrowed(cell(one)),
            Self::Day(one, two) => join(one, " ", cell(two).to_owned()),
            Self::Parts(one, two, places) => match cell(two) {
                part if part.is_empty() || part.len() > places => Cow::Borrowed(""),
                part => join(one, ".", format!("{part:0>places$}")),
            },
        }
    }
}

/// What most cells of a column are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CellKind {
    Number,
    /// A date, perhaps with a time of day.
    Date {
        only: bool,
    },
    TimeOfDay,
    Other,
}

fn sort(layout: &Layout, column: usize) -> CellKind {
    let (mut numbers, mut days, mut moments, mut hours, mut all) = (0, 0, 0, 0, 0);
    for cell in layout.rows.iter().filter_map(|row| row.get(column)) {
        match look(cell, &[]) {
            Appearance::Nothing => continue,
            Appearance::Number => numbers += 1,
            Appearance::Time => match parse::read(cell) {
                Some(DateTimeParts { day: None, .. }) => hours += 1,
                Some(DateTimeParts { time: None, .. }) => days += 1,
                _ => moments += 1,
            },
            Appearance::Words => {}
        }
        all += 1;
    }
    // Half is enough: a word below the table may stand beside its only row.
    let is_half = |count: usize| count > 0 && count * 2 >= all;
    if is_half(days + moments) {
        CellKind::Date { only: moments == 0 }
    } else if is_half(hours) {
        CellKind::TimeOfDay
    } else if is_half(numbers) {
        CellKind::Number
    } else {
        CellKind::Other
    }
}

/// The name without a unit in brackets or after an underscore, in lower case.
fn stem(name: &str) -> String {
    let name = name.split(['(', '[']).next().unwrap_or_default();
    let name = match name.rsplit_once(['_', ' ']) {
        Some((stem, unit)) if unit_of(unit).is_some() => stem,
        _ => name,
    };
    normal(name)
}

/// Whether a name means just "time": `_time`, `Zeit`, `Timestamp (UTC)`, but not `start time`.
fn is_time(name: &str) -> bool {
    let name = stem(name);
    let name = name.strip_suffix("utc").or(name.strip_prefix("utc")).unwrap_or(&name);
    NAMES.contains(&name) || ["ts", "zeit", "zeitstempel", "datum"].contains(&name)
}

/// The unit in nanoseconds, if the name of a column ends in a unit of time.
pub(crate) fn unit(name: &str) -> Option<i64> {
    let words: Vec<&str> =
        name.split(|c: char| !c.is_alphanumeric()).filter(|w| !w.is_empty()).collect();
    words.split_first().and_then(|(_, rest)| unit_of(rest.last()?))
}

fn unit_of(word: &str) -> Option<i64> {
    match word.to_lowercase().as_str() {
        "s" | "sec" | "secs" | "seconds" => Some(1_000_000_000),
        "ms" | "msec" | "msecs" | "millis" | "milliseconds" => Some(1_000_000),
        "us" | "µs" | "μs" | "usec" | "usecs" | "micros" | "microseconds" => Some(1_000),
        "ns" | "nsec" | "nsecs" | "nanos" | "nanoseconds" => Some(1),
        _ => None,
    }
}

/// The columns that `wanted` names; `Err` has the one that is not there.
pub(crate) fn named(layout: &Layout, wanted: &[String]) -> Result<TimeColumns, String> {
    let at = |name: &String| column(&layout.names, name).ok_or_else(|| name.clone());
    match wanted {
        [one] => Ok(TimeColumns::One(at(one)?)),
        [one, two] => {
            let (one, two) = (at(one)?, at(two)?);
            if sort(layout, two) == CellKind::Number {
                Ok(fraction(layout, one, two).unwrap_or(TimeColumns::Day(one, two)))
            } else {
                Ok(TimeColumns::Day(one, two))
            }
        }
        _ => Err(wanted.join(",")),
    }
}

/// The column of this name, or of this number from 1.
pub(crate) fn column(names: &[String], wanted: &str) -> Option<usize> {
    let exact = names.iter().position(|name| name == wanted.trim());
    let alike =
        || names.iter().position(|name| normal(name) == normal(wanted) && !normal(name).is_empty());
    let number =
        || wanted.trim().parse::<usize>().ok()?.checked_sub(1).filter(|at| *at < names.len());
    exact.or_else(alike).or_else(number)
}

/// Seconds in one column and their fraction in the other, if the names say so.
fn fraction(layout: &Layout, one: usize, two: usize) -> Option<TimeColumns> {
    let (one_name, two_name) = (normal(&layout.names[one]), normal(&layout.names[two]));
    let (stem, places) =
        FRACTIONS.iter().find_map(|(end, places)| Some((two_name.strip_suffix(end)?, *places)))?;
    // A separate timestamp has more digits than a fraction of a second.
    let mut parts = layout.rows.iter().filter_map(|row| row.get(two));
    if parts.any(|part| part.len() > places) {
        return None;
    }
    let fits = SECONDS.iter().any(|end| one_name.strip_suffix(end) == Some(stem));
    (fits && one != two).then_some(TimeColumns::Parts(one, two, places))
}

/// A column of times of day.
pub(crate) fn hours(layout: &Layout) -> Option<usize> {
    (0..layout.names.len()).find(|at| sort(layout, *at) == CellKind::TimeOfDay)
}

/// Detects the time columns.
pub(crate) fn find(layout: &Layout) -> Option<TimeColumns> {
    let width = layout.names.len();
    let sorts: Vec<CellKind> = (0..width).map(|column| sort(layout, column)).collect();
    let numbers = || (0..width).filter(|at| sorts[*at] == CellKind::Number);
    let first = |column: usize| {
        let mut cells = layout.rows.iter().filter_map(|row| row.get(column));
        cells.find(|cell| !cell.is_empty()).map_or("", String::as_str)
    };
    let is_day =
        |column: usize| first(column).len() == 8 && parse::compact(first(column)).is_some();
    let is_of_this_century = |column: usize| {
        let value = |sign| number::value(first(column), sign);
        is_day(column) || value('.').or(value(',')).is_some_and(|value| value >= 9e8)
    };
    let is_named = |column: &usize| NAMES.contains(&normal(&layout.names[*column]).as_str());
    let with_fraction = |one: usize| {
        numbers().find_map(|two| fraction(layout, one, two)).unwrap_or(TimeColumns::One(one))
    };
    // Dates in words, and numbers that can only be times. If there are several, such as a start and
    // an end, their names decide.
    let is_spelled = |at: &usize| match sorts[*at] {
        CellKind::Date { .. } => true,
        CellKind::Number => is_named(at) && is_of_this_century(*at),
        _ => false,
    };
    let spelled = || (0..width).filter(is_spelled);
    if let Some(at) = spelled().find(|at| is_time(&layout.names[*at])).or_else(|| spelled().next())
    {
        if sorts[at] != (CellKind::Date { only: true }) && !is_day(at) {
            return Some(if sorts[at] == CellKind::Number {
                with_fraction(at)
            } else {
                TimeColumns::One(at)
            });
        }
        // A date alone: the time of day stands beside it, or elsewhere, or another column has both.
        let beside = [at + 1, at.wrapping_sub(1)];
        let hours = |at: &usize| sorts.get(*at) == Some(&CellKind::TimeOfDay);
        let hours = beside.into_iter().find(hours).or_else(|| (0..width).find(hours));
        let both = || sorts.iter().position(|sort| *sort == CellKind::Date { only: false });
        let place = hours.map(|hours| TimeColumns::Day(at, hours));
        return place.or_else(|| both().map(TimeColumns::One)).or(Some(TimeColumns::One(at)));
    }
    if let Some(at) = numbers().find(is_named) {
        return Some(with_fraction(at));
    }
    let is_named_time = |at: &usize| {
        let name = normal(&layout.names[*at]);
        name == "ts"
            || PARTS.iter().any(|part| name.contains(part))
            || with_fraction(*at) != TimeColumns::One(*at)
    };
    if let Some(at) = numbers().find(|at| is_named_time(at) && is_of_this_century(*at)) {
        return Some(with_fraction(at));
    }
    if let Some(at) = numbers().find(|at| NAMES.contains(&stem(&layout.names[*at]).as_str())) {
        return Some(TimeColumns::One(at));
    }
    // Without any names, a first column of times is one.
    (layout.header.is_none() && sorts.first() == Some(&CellKind::Number) && is_of_this_century(0))
        .then_some(TimeColumns::One(0))
}

/// The decimal sign of times that are numbers.
pub(crate) fn decimal(layout: &Layout, place: TimeColumns) -> char {
    use number::Shape;
    let column = place.columns()[0];
    let cells = layout.rows.iter().filter_map(|row| row.get(column));
    let comma = cells
        .filter_map(|cell| number::shape(cell))
        .any(|shape| matches!(shape, Shape::Comma | Shape::EitherComma));
    if comma { ',' } else { '.' }
}
