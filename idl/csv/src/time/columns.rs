//! The columns that hold the time of a row, and how their cells are joined into one text.
//!
//! However a file splits or spells its times, [`TimeColumns::text`] yields a single text in a
//! common spelling. The detection of the format and the parser see only that text.

use std::borrow::Cow;

use super::calendar::Calendar;
use super::informal::InformalColumns;
use super::interval;
use crate::epoch::SECOND;
use crate::layout::Layout;
use crate::number::has_digit;

/// The text of a time of which a part is missing.
const NO_TIME: Cow<'static, str> = Cow::Borrowed("");

/// The cells of a time, by their indices in a row. A boxed variant amends the text of another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TimeColumns {
    One(usize),
    /// A date and a time of day.
    DateAndClock {
        date: usize,
        clock: usize,
    },
    /// Seconds since 1970, and their fraction as a count with this many decimal `places`.
    SecondsAndFraction {
        seconds: usize,
        fraction: usize,
        places: usize,
    },
    /// A spelled-out time, and a `count` of `unit` nanoseconds that continues it.
    WithSmallerPart {
        time: Box<TimeColumns>,
        count: usize,
        unit: i64,
    },
    /// Year, month, day and the like.
    Calendar(Calendar),
    /// Cells with a space between them, for a pattern.
    Joined(Vec<usize>),
    /// A time of 12 hours, and a column with AM and PM.
    WithMeridiem {
        time: Box<TimeColumns>,
        meridiem: usize,
    },
    /// A date and a time of day in spellings such as `8h30`.
    Informal(InformalColumns),
    /// A time that ends as `08:00-08:15` does, in the end of an interval.
    IntervalStart(Box<TimeColumns>),
    /// A time that ends as `08:30:00:5` does, in milliseconds without leading zeros.
    UnpaddedMilliseconds(Box<TimeColumns>),
}

impl TimeColumns {
    /// The indices of all cells, the largest part first. There is at least one.
    pub fn indices(&self) -> Vec<usize> {
        match self {
            Self::One(index) => vec![*index],
            Self::DateAndClock { date, clock } => vec![*date, *clock],
            Self::SecondsAndFraction { seconds, fraction, .. } => vec![*seconds, *fraction],
            Self::Informal(columns) => vec![columns.date, columns.clock],
            Self::UnpaddedMilliseconds(time) | Self::IntervalStart(time) => time.indices(),
            Self::WithSmallerPart { time, count, .. } => time.indices_and(*count),
            Self::WithMeridiem { time, meridiem } => time.indices_and(*meridiem),
            Self::Calendar(calendar) => calendar.indices(),
            Self::Joined(indices) => indices.clone(),
        }
    }

    pub(super) fn indices_and(&self, further: usize) -> Vec<usize> {
        let mut indices = self.indices();
        indices.push(further);
        indices
    }

    pub fn first_index(&self) -> usize {
        self.indices()[0]
    }

    /// Whether a cell is the date or the time of day of a pair. Neither shows a decimal sign.
    pub fn is_date_or_clock(&self, cell: usize) -> bool {
        matches!(*self, Self::DateAndClock { date, clock } if cell == date || cell == clock)
    }

    pub(super) fn with_meridiem(self, meridiem: usize) -> Self {
        Self::WithMeridiem { time: Box::new(self), meridiem }
    }

    /// Whether a row has digits where its time belongs, and so is no footer.
    pub fn has_digits<'r>(&self, cell_at: &dyn Fn(usize) -> Option<&'r str>) -> bool {
        self.indices().into_iter().filter_map(cell_at).any(has_digit)
    }

    /// The text of a row's time; empty if a part is missing. `cell_at` returns its cells by index.
    pub fn text<'r>(&self, cell_at: &dyn Fn(usize) -> Option<&'r str>) -> Cow<'r, str> {
        let trimmed = |index: usize| cell_at(index).unwrap_or_default().trim();
        // Parts that make no time are joined in a form that a message can quote, and that cannot
        // be mistaken for a time.
        let or_raw_parts = |text: Option<String>| match text {
            Some(text) => Cow::Owned(text),
            None => self.join(trimmed, " | "),
        };

        match self {
            Self::One(index) => Cow::Borrowed(trimmed(*index)),
            Self::DateAndClock { date, clock } => {
                join_parts(&[trimmed(*date), trimmed(*clock)], " ")
            }
            Self::Joined(_) => self.join(trimmed, " "),
            Self::SecondsAndFraction { seconds, fraction, places } => {
                decimal_seconds(trimmed(*seconds), trimmed(*fraction), *places)
            }
            Self::WithSmallerPart { time, count, unit } => {
                or_raw_parts(insert_smaller_part(&time.text(cell_at), trimmed(*count), *unit))
            }
            Self::Calendar(calendar) => or_raw_parts(calendar.text(&trimmed)),
            Self::WithMeridiem { time, meridiem } => {
                append_meridiem(&time.text(cell_at), trimmed(*meridiem))
            }
            Self::Informal(columns) => {
                or_raw_parts(columns.text(trimmed(columns.date), trimmed(columns.clock)))
            }
            Self::IntervalStart(time) => cut_interval_end(time.text(cell_at)),
            Self::UnpaddedMilliseconds(time) => pad_milliseconds(time.text(cell_at)),
        }
    }

    fn join<'r>(&self, cell_at: impl Fn(usize) -> &'r str, separator: &str) -> Cow<'r, str> {
        let cells: Vec<&str> = self.indices().into_iter().map(cell_at).collect();
        join_parts(&cells, separator)
    }

    /// The texts of the first rows' times.
    pub(super) fn texts<'l>(&self, layout: &'l Layout) -> Vec<Cow<'l, str>> {
        layout
            .rows
            .iter()
            .map(|row| self.text(&|index| row.get(index).map(String::as_str)))
            .collect()
    }

    /// Reads the digits after a third colon as a count of milliseconds, if the first rows have up
    /// to three and no leading zeros. A fraction would have a fixed width.
    pub fn with_unpadded_milliseconds(self, layout: &Layout) -> Self {
        let texts = self.texts(layout);
        let endings = texts.iter().filter_map(|text| split_milliseconds(text));
        let endings: Vec<&str> = endings.map(|(_, digits)| digits).collect();
        let is_count = endings.iter().map(|digits| digits.len()).max() == Some(3)
            && endings.iter().all(|digits| digits.len() == 1 || !digits.starts_with('0'));
        if is_count { Self::UnpaddedMilliseconds(Box::new(self)) } else { self }
    }

    /// The option that selects these columns.
    pub(super) fn option(&self, layout: &Layout) -> String {
        let names: Vec<String> =
            self.indices().into_iter().map(|index| layout.label(index)).collect();
        format!("`--time '{}'`", names.join(","))
    }

    /// The note on a further column that becomes part of the time. `self` is the time without it.
    pub(super) fn note_on_part(&self, layout: &Layout, index: usize) -> String {
        format!(
            "column `{}` is read as part of the time; {} keeps it as a value",
            layout.label(index),
            self.option(layout)
        )
    }

    /// The note on a column that is left out of the time. `self` is the time with it.
    pub(super) fn note_on_value(&self, layout: &Layout, index: usize) -> String {
        format!(
            "column `{}` is read as a value; {} adds it to the time",
            layout.label(index),
            self.option(layout)
        )
    }
}

fn join_parts(parts: &[&str], separator: &str) -> Cow<'static, str> {
    if parts.contains(&"") { NO_TIME } else { parts.join(separator).into() }
}

/// Joins `12` and `7` with three places to `12.007`.
fn decimal_seconds(seconds: &str, fraction: &str, places: usize) -> Cow<'static, str> {
    if seconds.is_empty() || fraction.is_empty() || fraction.len() > places {
        return NO_TIME;
    }
    format!("{seconds}.{fraction:0>places$}").into()
}

fn append_meridiem(time: &str, meridiem: &str) -> Cow<'static, str> {
    if time.is_empty() || meridiem.is_empty() {
        return NO_TIME;
    }
    format!("{time} {meridiem}").into()
}

fn cut_interval_end(text: Cow<'_, str>) -> Cow<'_, str> {
    match interval::start(&text) {
        Some(start) => start.to_owned().into(),
        None => text,
    }
}

/// Turns `08:30:00:5` into `08:30:00:005`.
fn pad_milliseconds(text: Cow<'_, str>) -> Cow<'_, str> {
    match split_milliseconds(&text) {
        Some((time, milliseconds)) => format!("{time}:{milliseconds:0>3}").into(),
        None => text,
    }
}

/// Splits a time such as `08:30:00:5` at its third colon.
fn split_milliseconds(text: &str) -> Option<(&str, &str)> {
    let clock = text.rsplit([' ', 'T']).next()?;
    let is_plain = clock.bytes().all(|byte| byte.is_ascii_digit() || byte == b':');
    if is_plain && clock.matches(':').count() == 3 { text.rsplit_once(':') } else { None }
}

/// Inserts a count of `unit` nanoseconds behind the seconds of a time, or whole seconds behind its
/// minutes. A suffix such as `PM` or an offset stays at the end.
fn insert_smaller_part(time: &str, count: &str, unit: i64) -> Option<String> {
    const FIELD_BYTES: usize = ":00".len();
    let nanoseconds = count.parse::<i64>().ok()?.checked_mul(unit)?;

    let (up_to_minutes, rest) = time.split_at_checked(time.find(':')? + FIELD_BYTES)?;
    let (seconds, suffix) =
        if rest.starts_with(':') { rest.split_at_checked(FIELD_BYTES)? } else { (":00", rest) };

    if unit == SECOND {
        // Seconds of the time's own would contradict the count.
        return (seconds == ":00").then(|| format!("{up_to_minutes}:{count:0>2}{suffix}"));
    }
    let is_fraction = (0..SECOND).contains(&nanoseconds);
    is_fraction.then(|| format!("{up_to_minutes}{seconds}.{nanoseconds:09}{suffix}"))
}
