//! The columns that hold the time of a row.

use std::borrow::Cow;

use super::calendar::Calendar;
use super::informal::{self, DateAndClock};
use super::sample::{Content, content};
use super::{interval, parts};
use crate::epoch::SECOND;
use crate::layout::Layout;
use crate::options::normal;
use crate::{Options, number};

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

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TimeColumns {
    One(usize),
    /// A date and a time of day.
    Day(usize, usize),
    /// Seconds, and a fraction with this many decimal places.
    Parts(usize, usize, usize),
    /// A time in whole seconds, and a column that counts this many nanoseconds.
    Subseconds(Box<TimeColumns>, usize, i64),
    /// Year, month, day and the like.
    Calendar(Calendar),
    /// Cells with a space between them, for a pattern.
    Joined(Vec<usize>),
    /// A time of 12 hours, and a column with AM and PM.
    Meridiem(Box<TimeColumns>, usize),
    Informal(DateAndClock),
    /// A time that ends as `08:00-08:15` does, in the end of an interval.
    IntervalStart(Box<TimeColumns>),
    /// A time that ends as `08:30:00:5` does, in milliseconds without leading zeros.
    UnpaddedMilliseconds(Box<TimeColumns>),
}

impl TimeColumns {
    pub fn columns(&self) -> Vec<usize> {
        match self {
            Self::One(one) => vec![*one],
            Self::Day(one, two) | Self::Parts(one, two, _) => vec![*one, *two],
            Self::Informal(both) => vec![both.date, both.clock],
            Self::UnpaddedMilliseconds(time) | Self::IntervalStart(time) => time.columns(),
            Self::Subseconds(whole, part, _) | Self::Meridiem(whole, part) => {
                [whole.columns(), vec![*part]].concat()
            }
            Self::Calendar(calendar) => calendar.columns(),
            Self::Joined(all) => all.clone(),
        }
    }

    /// Whether a row has digits where its time belongs, and so is no footer.
    pub fn has_digits<'r>(&self, cell: &dyn Fn(usize) -> Option<&'r str>) -> bool {
        self.columns()
            .into_iter()
            .filter_map(cell)
            .any(|it| it.contains(|c: char| c.is_ascii_digit()))
    }

    /// The text of a row's time; empty if a part is missing. `cell` returns its cells by index.
    pub fn text<'r>(&self, cell: &dyn Fn(usize) -> Option<&'r str>) -> Cow<'r, str> {
        let trimmed = |at: usize| cell(at).unwrap_or_default().trim();
        let join = |between: &str| {
            let cells: Vec<&str> = self.columns().into_iter().map(trimmed).collect();
            if cells.contains(&"") { Cow::Borrowed("") } else { cells.join(between).into() }
        };
        // Parts that make no time are shown in a form that is none, either.
        let or_parts = |text: Option<String>| text.map_or_else(|| join(" | "), Cow::Owned);
        match self {
            Self::One(one) => Cow::Borrowed(trimmed(*one)),
            Self::Day(..) | Self::Joined(_) => join(" "),
            Self::Parts(one, two, places) => match (trimmed(*one), trimmed(*two)) {
                ("", _) | (_, "") => Cow::Borrowed(""),
                (_, part) if part.len() > *places => Cow::Borrowed(""),
                (whole, part) => format!("{whole}.{part:0>places$}").into(),
            },
            Self::Subseconds(whole, part, unit) => {
                or_parts(with_subseconds(&whole.text(cell), trimmed(*part), *unit))
            }
            Self::Calendar(calendar) => or_parts(calendar.text(&trimmed)),
            Self::Meridiem(time, at) => match (&*time.text(cell), trimmed(*at)) {
                ("", _) | (_, "") => Cow::Borrowed(""),
                (time, half) => format!("{time} {half}").into(),
            },
            Self::Informal(both) => or_parts(both.text(trimmed(both.date), trimmed(both.clock))),
            Self::IntervalStart(time) => {
                let text = time.text(cell);
                interval::start(&text).map(str::to_owned).map_or(text, Cow::Owned)
            }
            Self::UnpaddedMilliseconds(time) => {
                let text = time.text(cell);
                let padded =
                    split_milliseconds(&text).map(|(whole, part)| format!("{whole}:{part:0>3}"));
                padded.map_or(text, Cow::Owned)
            }
        }
    }

    /// The texts of the first rows' times.
    pub(super) fn texts<'l>(&self, layout: &'l Layout) -> Vec<Cow<'l, str>> {
        layout.rows.iter().map(|row| self.text(&|at| row.get(at).map(String::as_str))).collect()
    }

    /// Reads the digits after a third colon as a count if their number varies. A fraction would have a fixed width.
    pub fn with_unpadded_milliseconds(self, layout: &Layout) -> Self {
        let texts = self.texts(layout);
        let parts: Vec<&str> =
            texts.iter().filter_map(|text| Some(split_milliseconds(text)?.1)).collect();
        let is_count = parts.iter().map(|part| part.len()).max() == Some(3)
            && parts.iter().all(|part| part.len() == 1 || !part.starts_with('0'));
        if is_count { Self::UnpaddedMilliseconds(Box::new(self)) } else { self }
    }

    /// The option that selects these columns.
    pub(super) fn option(&self, layout: &Layout) -> String {
        let names: Vec<String> = self.columns().into_iter().map(|at| layout.label(at)).collect();
        format!("`--time '{}'`", names.join(","))
    }

    /// The note on a column that was added to these.
    pub(super) fn note_on_part(&self, layout: &Layout, at: usize) -> String {
        format!(
            "column `{}` is read as part of the time; {} keeps it as a value",
            layout.label(at),
            self.option(layout)
        )
    }

    /// The note on one of these columns that was left out of the time.
    pub(super) fn note_on_value(&self, layout: &Layout, at: usize) -> String {
        format!(
            "column `{}` is read as a value; {} adds it to the time",
            layout.label(at),
            self.option(layout)
        )
    }
}

/// Splits a time such as `08:30:00:5` at its third colon.
fn split_milliseconds(text: &str) -> Option<(&str, &str)> {
    let clock = text.rsplit([' ', 'T']).next()?;
    let is_plain = clock.bytes().all(|byte| byte.is_ascii_digit() || byte == b':');
    if is_plain && clock.matches(':').count() == 3 { text.rsplit_once(':') } else { None }
}

/// Inserts a count of `unit` nanoseconds behind the seconds of a time, or whole seconds behind its minutes.
fn with_subseconds(time: &str, count: &str, unit: i64) -> Option<String> {
    let nanoseconds = count.parse::<i64>().ok()?.checked_mul(unit)?;
    let minutes = time.find(':')? + 3;
    let (before, seconds) = match time.get(minutes..)?.starts_with(':') {
        true => (minutes + 3, ""),
        false => (minutes, ":00"),
    };
    let (whole, rest) = time.split_at_checked(before)?;
    if unit == SECOND {
        let (whole, own_seconds) = whole.split_at(minutes);
        return matches!(own_seconds, "" | ":00").then(|| format!("{whole}:{count:0>2}{rest}"));
    }
    let is_valid = (0..1_000_000_000).contains(&nanoseconds);
    is_valid.then(|| format!("{whole}{seconds}.{nanoseconds:09}{rest}"))
}

/// The columns that `--time` names; `Err` has the one that is not there, or all if they make no time.
pub(crate) fn named(layout: &Layout, options: &Options) -> Result<TimeColumns, String> {
    let at = |name: &String| column(&layout.names, name).ok_or_else(|| name.clone());
    let all = options.time.iter().map(at).collect::<Result<Vec<_>, _>>()?;
    of(layout, &all, options.time_format.contains('%')).ok_or_else(|| options.time.join(","))
}

/// The time in these columns, largest part first. `has_pattern` if the user says how their cells are spelled.
pub(super) fn of(layout: &Layout, all: &[usize], has_pattern: bool) -> Option<TimeColumns> {
    let parts = || if has_pattern { None } else { parts::named(layout, all) };
    match *all {
        [one] => Some(TimeColumns::One(one)),
        [ref time @ .., last] if parts::is_meridiem(layout, last) => {
            let time =
                of(layout, time, has_pattern).unwrap_or_else(|| TimeColumns::Joined(time.to_vec()));
            Some(TimeColumns::Meridiem(Box::new(time), last))
        }
        [one, two] if !has_pattern && let Some(place) = informal::of(layout, one, two) => {
            Some(place)
        }
        [one, two] if content(layout, two) == Content::Number => {
            Some(fraction(layout, one, two).or_else(parts).unwrap_or(TimeColumns::Day(one, two)))
        }
        [one, two] => Some(TimeColumns::Day(one, two)),
        _ if has_pattern => Some(TimeColumns::Joined(all.to_vec())),
        _ => parts(),
    }
}

/// The column of this name, or of this number from 1.
pub(crate) fn column(names: &[String], wanted: &str) -> Option<usize> {
    let exact = names.iter().position(|name| name == wanted.trim());
    let alike =
        || names.iter().position(|name| normal(name) == normal(wanted) && !normal(name).is_empty());
    let digits = wanted.trim().trim_start_matches("column ");
    let number = || digits.parse::<usize>().ok()?.checked_sub(1).filter(|at| *at < names.len());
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

/// A column of numbers, with the one among `numbers` that holds the fractions of its seconds.
pub(super) fn with_fraction(
    layout: &Layout,
    one: usize,
    mut numbers: impl Iterator<Item = usize>,
) -> TimeColumns {
    numbers.find_map(|two| fraction(layout, one, two)).unwrap_or(TimeColumns::One(one))
}

/// The decimal sign of times that are numbers.
pub(crate) fn decimal(layout: &Layout, place: &TimeColumns) -> char {
    use number::Shape;
    let column = place.columns()[0];
    let cells = layout.rows.iter().filter_map(|row| row.get(column));
    let comma = cells
        .filter_map(|cell| number::shape(cell))
        .any(|shape| matches!(shape, Shape::Comma | Shape::EitherComma));
    if comma { ',' } else { '.' }
}
