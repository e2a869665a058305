//! Parses a cell that spells out a date, a time of day or both: ISO 8601 and common informal
//! formats. The tests at the end list the spellings.
//!
//! One cell cannot show whether `03/04/05` begins with the day, the month or the year. Such a date
//! is returned as its three numbers, and the caller applies the [`DateOrder`] of the column.

use std::ops::{Range, RangeInclusive};

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;

use crate::number::{has_digit, leading_digits};

/// No time is shorter than `8:30`.
const MIN_TIME_BYTES: usize = 4;

/// `20200309` and `2020-069` are dates only in these years, since they look like other numbers.
const PLAUSIBLE_YEARS: Range<i16> = 1900..2200;

/// What may stand around the name of a month or of a weekday.
const NAME_SEPARATORS: [char; 4] = [' ', '-', '/', ','];

/// What may stand between a date and its time of day. The last two are no-break spaces.
const DATE_TIME_SEPARATORS: [char; 9] = [',', 'T', 't', '_', ':', '-', ' ', '\u{a0}', '\u{202f}'];

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

const WEEKDAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// The order of the three numbers of a date, where the year does not stand out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DateOrder {
    DayMonthYear,
    MonthDayYear,
    YearMonthDay,
}

impl DateOrder {
    pub const ALL: [Self; 3] = [Self::DayMonthYear, Self::MonthDayYear, Self::YearMonthDay];
}

/// The date of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WrittenDate {
    Known(Date),
    /// The order of these numbers is open. The last has two digits or is a full year.
    Numbers {
        numbers: [i16; 3],
        has_points: bool,
    },
}

impl WrittenDate {
    /// The date if its numbers stand in this order.
    fn resolve(self, order: DateOrder) -> Option<Date> {
        let [first, second, third] = match self {
            Self::Known(date) => return Some(date),
            Self::Numbers { numbers, .. } => numbers,
        };
        match order {
            DateOrder::DayMonthYear => new_date(full_year(third), second, first),
            DateOrder::MonthDayYear => new_date(full_year(third), first, second),
            DateOrder::YearMonthDay => new_date(full_year(first), second, third),
        }
    }
}

fn new_date(year: i16, month: i16, day: i16) -> Option<Date> {
    Date::new(year, i8::try_from(month).ok()?, i8::try_from(day).ok()?).ok()
}

/// Expands a year of two digits as POSIX does.
pub(crate) fn full_year(year: i16) -> i16 {
    match year {
        0..69 => 2000 + year,
        69..100 => 1900 + year,
        year => year,
    }
}

/// The parsed parts of a date and time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct DateTimeParts {
    pub date: Option<WrittenDate>,
    pub time: Option<Time>,
    /// The cell says `24:00`, which is midnight of the next day.
    pub is_next_day: bool,
    pub offset: Option<Offset>,
}

impl DateTimeParts {
    /// The civil (wall-clock) time.
    pub fn civil(&self, order: DateOrder) -> Option<DateTime> {
        let date = self.date?.resolve(order)?;
        let date = if self.is_next_day { date.tomorrow().ok()? } else { date };
        Some(date.to_datetime(self.time.unwrap_or_default()))
    }

    fn set_clock(&mut self, clock: WrittenClock) {
        self.time = Some(clock.time);
        self.is_next_day = clock.is_next_day;
    }
}

/// A time of day, where `24:00` has become midnight of the next day.
struct WrittenClock {
    time: Time,
    is_next_day: bool,
}

/// Parses a cell that is a date, a time of day or both, and nothing else. For an interval,
/// `start/end`, the result is its start.
pub(crate) fn parse(text: &str) -> Option<DateTimeParts> {
    let (start, mut after_slash) = parse_up_to_slash(text)?;
    // A cell can hold more slashes than the stack has room for, so this must not recurse.
    while let Some(text) = after_slash {
        let (_end, rest) = parse_up_to_slash(text).filter(|(end, _)| end.date.is_some())?;
        after_slash = rest;
    }
    Some(start)
}

/// Parses one time. If it starts an interval, the text after the `/` is returned too.
#[inline]
fn parse_up_to_slash(text: &str) -> Option<(DateTimeParts, Option<&str>)> {
    let text = text.trim();
    // Most cells are numbers or words, and many of them can be turned away cheaply.
    if text.len() < MIN_TIME_BYTES || !has_digit(text) {
        return None;
    }

    let mut cursor = TimeCursor { rest: text };
    let mut parts = DateTimeParts::default();
    if let Some(clock) = cursor.attempt(TimeCursor::clock) {
        parts.set_clock(clock);
    } else {
        parts.date = Some(cursor.date(&mut parts)?);
        cursor.skip(&DATE_TIME_SEPARATORS);
        if parts.time.is_none()
            && let Some(clock) = cursor.attempt(TimeCursor::clock_after_date)
        {
            parts.set_clock(clock);
        }
    }

    if parts.time.is_some() {
        parts.offset = cursor.attempt(TimeCursor::offset);
        if parts.date.is_some() && cursor.eat('/') {
            return Some((parts, Some(cursor.rest)));
        }
    }
    cursor.rest.is_empty().then_some((parts, None))
}

/// The date of a cell that [`parse`] accepts.
pub(crate) fn date_of(text: &str) -> Option<WrittenDate> {
    parse(text)?.date
}

/// Parses the first eight digits of a text such as `20200309`.
pub(crate) fn compact_date(digits: &str) -> Option<Date> {
    let part = |from: usize, to: usize| digits.get(from..to)?.parse::<i16>().ok();
    let year = part(0, 4).filter(|year| PLAUSIBLE_YEARS.contains(year))?;
    new_date(year, part(4, 6)?, part(6, 8)?)
}

/// The two digits from `start` on as a number, or 0 if the text ends before them.
pub(crate) fn digit_pair(digits: &str, start: usize) -> Option<i8> {
    digits.get(start..start + 2).map_or(Some(0), |pair| pair.parse().ok())
}

/// Whether a cell has the form of `2026-123`: a year, any mark, and the day of the year.
pub(crate) fn is_ordinal_date(cell: &str) -> bool {
    let are_digits = cell.bytes().map(|byte| byte.is_ascii_digit());
    are_digits.eq("2026-123".bytes().map(|byte| byte.is_ascii_digit()))
}

/// The number of a month that is given by its name.
pub(crate) fn month_by_name(cell: &str) -> Option<i8> {
    let mut cursor = TimeCursor { rest: cell };
    let month = cursor.month()?;
    cursor.rest.is_empty().then_some(month)
}

/// Parses a text that is just an offset, such as `+01:00`, `Z` or `UTC-5`.
pub(crate) fn parse_offset(text: &str) -> Option<Offset> {
    let mut cursor = TimeCursor { rest: text.trim() };
    let offset = cursor.offset()?;
    cursor.rest.is_empty().then_some(offset)
}

/// Consumes a text from its front. A method that returns `None` may have consumed some of it, so
/// optional elements are read through [`Self::attempt`].
struct TimeCursor<'a> {
    rest: &'a str,
}

/// Characters, numbers and names.
impl<'a> TimeCursor<'a> {
    /// Backtracks if `read` finds nothing.
    fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let before = self.rest;
        let found = read(self);
        if found.is_none() {
            self.rest = before;
        }
        found
    }

    /// Consumes a character if it comes next, and says whether it did.
    fn eat(&mut self, wanted: char) -> bool {
        self.eat_any(&[wanted]).is_some()
    }

    /// Consumes the next character if it is one of these.
    fn eat_any(&mut self, wanted: &[char]) -> Option<char> {
        let mut chars = self.rest.chars();
        let next = chars.next().filter(|next| wanted.contains(next))?;
        self.rest = chars.as_str();
        Some(next)
    }

    fn skip(&mut self, any: &[char]) {
        self.rest = self.rest.trim_start_matches(any);
    }

    fn take_while(&mut self, wanted: impl Fn(char) -> bool) -> &'a str {
        let end = self.rest.find(|c| !wanted(c)).unwrap_or(self.rest.len());
        let (taken, rest) = self.rest.split_at(end);
        self.rest = rest;
        taken
    }

    fn digits(&mut self) -> &'a str {
        let (digits, rest) = self.rest.split_at(leading_digits(self.rest));
        self.rest = rest;
        digits
    }

    /// A number with a digit count in `lengths`, which are at most 4.
    fn number(&mut self, lengths: RangeInclusive<usize>) -> Option<i16> {
        let digits = self.digits();
        let append = |number: i16, digit: u8| 10 * number + i16::from(digit - b'0');
        lengths.contains(&digits.len()).then(|| digits.bytes().fold(0, append))
    }

    /// One of `names`, or at least its first three letters and perhaps a point. Returns its index.
    fn name(&mut self, names: &[&str]) -> Option<usize> {
        let word = self.take_while(char::is_alphabetic);
        if word.len() < 3 {
            return None;
        }
        let begins_with_word = |name: &&str| {
            name.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word))
        };
        let index = names.iter().position(begins_with_word)?;
        self.eat('.');
        Some(index)
    }

    fn month(&mut self) -> Option<i8> {
        i8::try_from(self.name(&MONTHS)? + 1).ok()
    }
}

/// Dates.
impl TimeCursor<'_> {
    /// A date in any spelling. A time of day in the middle of it is stored in `parts`.
    fn date(&mut self, parts: &mut DateTimeParts) -> Option<WrittenDate> {
        // A day of the week says nothing new.
        if self.attempt(|cursor| cursor.name(&WEEKDAYS)).is_some() {
            self.skip(&NAME_SEPARATORS);
        }
        if self.rest.starts_with(char::is_alphabetic) {
            return self.date_from_month_name(parts).map(WrittenDate::Known);
        }

        let first_digits = leading_digits(self.rest);
        if first_digits == 8 {
            return compact_date(self.digits()).map(WrittenDate::Known);
        }
        let first = self.number(1..=4)?;

        // The month has a name in `2021-Apr-07` and `7. Apr. 21`.
        if let Some(month) = self.attempt(Self::month_after_number) {
            self.skip(&NAME_SEPARATORS);
            let last = self.number(1..=4)?;
            let date = match first_digits {
                4 => new_date(first, month.into(), last),
                _ => new_date(full_year(last), month.into(), first),
            };
            return date.map(WrittenDate::Known);
        }
        if let Some(date) = self.attempt(|cursor| cursor.rest_of_ordinal_date(first)) {
            return Some(WrittenDate::Known(date));
        }
        self.rest_of_numeric_date(first, first_digits)
    }

    /// Reads `April 7, 2021`, or `Mar  9 12:14:36 2020` as C's `ctime` has it.
    fn date_from_month_name(&mut self, parts: &mut DateTimeParts) -> Option<Date> {
        let month = self.month()?;
        self.skip(&NAME_SEPARATORS);
        let day = self.number(1..=2)?;
        self.skip(&NAME_SEPARATORS);
        if let Some(clock) = self.attempt(Self::clock) {
            parts.set_clock(clock);
            self.skip(&[' ']);
        }
        let year = self.number(4..=4)?;
        new_date(year, month.into(), day)
    }

    fn month_after_number(&mut self) -> Option<i8> {
        self.skip(&[' ', '-', '/', '.']);
        self.month()
    }

    /// Reads the `-123` of `2026-123`.
    fn rest_of_ordinal_date(&mut self, year: i16) -> Option<Date> {
        if !PLAUSIBLE_YEARS.contains(&year) {
            return None;
        }
        self.eat_any(&['-', '/', ':'])?;
        let day = self.number(3..=3)?;
        Date::new(year, 1, 1).ok()?.with().day_of_year(day).build().ok()
    }

    /// Reads the second and third number of a date, each behind the same mark.
    fn rest_of_numeric_date(&mut self, first: i16, first_digits: usize) -> Option<WrittenDate> {
        let mark = self.eat_any(&['-', '/', '.'])?;
        let second = self.number(1..=2)?;
        if !self.eat(mark) {
            return None;
        }
        let third_digits = leading_digits(self.rest);
        let third = self.number(1..=4)?;

        let has_points = mark == '.';
        match (first_digits, third_digits) {
            (4, 1..=2) => new_date(first, second, third).map(WrittenDate::Known),
            // `1.2.34` is a version rather than a date.
            (1, 2) if has_points => None,
            (1..=2, 2 | 4) => {
                let date = WrittenDate::Numbers { numbers: [first, second, third], has_points };
                let is_possible = DateOrder::ALL.iter().any(|order| date.resolve(*order).is_some());
                is_possible.then_some(date)
            }
            _ => None,
        }
    }
}

/// Times of day and offsets.
impl TimeCursor<'_> {
    /// A time of day with colons.
    fn clock(&mut self) -> Option<WrittenClock> {
        let (hour, minute) = self.hour_and_minute()?;
        let second = self.optional_second()?;
        self.finish_clock(hour, minute, second)
    }

    /// After a date, a time of day may also be `hhmm` or `hhmmss`.
    fn clock_after_date(&mut self) -> Option<WrittenClock> {
        if matches!(leading_digits(self.rest), 4 | 6) {
            let digits = self.digits();
            let hour = digit_pair(digits, 0)?;
            let minute = digit_pair(digits, 2)?;
            return self.finish_clock(hour, minute, digit_pair(digits, 4)?);
        }

        let (hour, minute) = self.hour_and_minute()?;
        // `08:30.5` may have a fraction of a minute, or be minutes and seconds whose hour a
        // spreadsheet has cut off.
        if self.rest.starts_with(['.', ',']) {
            return None;
        }
        let second = self.optional_second()?;
        self.finish_clock(hour, minute, second)
    }

    fn hour_and_minute(&mut self) -> Option<(i8, i8)> {
        let hour = self.number(1..=2)?;
        if !self.eat(':') {
            return None;
        }
        let minute = self.number(2..=2)?;
        Some((hour as i8, minute as i8))
    }

    fn optional_second(&mut self) -> Option<i8> {
        if self.eat(':') { Some(self.number(2..=2)? as i8) } else { Some(0) }
    }

    /// Reads the fraction and the AM or PM that may follow, and validates the whole.
    fn finish_clock(&mut self, mut hour: i8, minute: i8, second: i8) -> Option<WrittenClock> {
        let nanoseconds = self.attempt(Self::fraction).unwrap_or(0);
        if let Some(half_day_start) = self.attempt(Self::meridiem) {
            if !(1..=12).contains(&hour) {
                return None;
            }
            hour = half_day_start + hour % 12;
        }

        if (hour, minute, second, nanoseconds) == (24, 0, 0, 0) {
            return Some(WrittenClock { time: Time::midnight(), is_next_day: true });
        }
        // Unix time has no leap seconds.
        let second = if second == 60 { 59 } else { second };
        let time = Time::new(hour, minute, second, nanoseconds).ok()?;
        Some(WrittenClock { time, is_next_day: false })
    }

    /// A fraction of a second, in nanoseconds. Further digits are dropped.
    fn fraction(&mut self) -> Option<i32> {
        self.eat_any(&['.', ',', ':'])?;
        let digits = self.digits();
        let digits = &digits[..digits.len().min(9)];
        Some(digits.parse::<i32>().ok()? * 10_i32.pow(9 - digits.len() as u32))
    }

    /// Reads AM or PM, and returns the hour at which that half of the day starts.
    fn meridiem(&mut self) -> Option<i8> {
        self.skip(&[' ', '\u{a0}', '\u{202f}']);
        let word = self.take_while(|c| c.is_alphabetic() || c == '.');
        match word.as_bytes() {
            [b'a' | b'A', b'm' | b'M'] | [b'a' | b'A', b'.', b'm' | b'M', b'.'] => Some(0),
            [b'p' | b'P', b'm' | b'M'] | [b'p' | b'P', b'.', b'm' | b'M', b'.'] => Some(12),
            _ => None,
        }
    }

    fn offset(&mut self) -> Option<Offset> {
        self.skip(&[' ']);
        let word = self.take_while(char::is_alphabetic);
        if !matches!(word, "" | "Z" | "z" | "UTC" | "GMT") {
            return None;
        }
        let sign = match self.eat_any(&['+', '-', '−']) {
            Some('+') => 1,
            Some(_) => -1,
            None if word.is_empty() => return None,
            None => return Some(Offset::UTC),
        };

        let digits = self.digits();
        let (hours, minutes) = match digits.len() {
            1 | 2 if self.eat(':') => (digits, self.digits()),
            1 | 2 => (digits, "0"),
            4 => digits.split_at(2),
            _ => return None,
        };
        let hours: i32 = hours.parse().ok()?;
        let minutes: i32 = minutes.parse().ok()?;
        if minutes >= 60 {
            return None;
        }
        Offset::from_seconds(sign * (hours * 3600 + minutes * 60)).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utc(text: &str, order: DateOrder) -> Option<String> {
        let spelled = parse(text)?;
        let civil = spelled.civil(order)?;
        let offset = spelled.offset.map_or(String::new(), |offset| format!(" {offset}"));
        Some(format!("{civil}{offset}"))
    }

    #[test]
    fn one_moment_in_many_spellings() {
        for text in [
            "2021-04-07 18:05:09",
            "2021-04-07T18:05:09",
            "2021-4-7 18:05:09",
            "2021/04/07 18:05:09",
            "2021.04.07 18:05:09",
            "20210407 18:05:09",
            "20210407T180509",
            "2021-097T18:05:09",
            "2021:097:18:05:09",
            "2021-Apr-07 18:05:09",
            "07-Apr-2021 18:05:09",
            "7 April 2021 18:05:09",
            "7. Apr. 2021 18:05:09",
            "April 7, 2021 6:05:09 PM",
            "Wed, 07 Apr 2021 18:05:09",
            "Wed Apr  7 18:05:09 2021",
            "07.04.2021 18:05:09",
            "07.04.21 18:05:09",
            "07.04.2021, 18:05:09",
            "7/4/2021 6:05:09 p.m.",
            "7/4/21 6:05:09\u{202f}PM",
            "2021-04-07T18:05:09/2021-04-07T18:06:09",
        ] {
            let right = "2021-04-07T18:05:09";
            assert_eq!(utc(text, DateOrder::DayMonthYear).as_deref(), Some(right), "{text}");
        }
    }

    #[test]
    fn zones_parts_of_seconds_and_midnights() {
        for (text, right) in [
            ("2021-04-07 18:05", "2021-04-07T18:05:00"),
            ("2021-04-07", "2021-04-07T00:00:00"),
            ("20210407:1805", "2021-04-07T18:05:00"),
            ("2021-04-07 18:05:09,25", "2021-04-07T18:05:09.25"),
            ("2021-04-07 18:05:09.123456789012Z", "2021-04-07T18:05:09.123456789 +00"),
            ("2021-04-07 18:05 UTC", "2021-04-07T18:05:00 +00"),
            ("2021-04-07T18:05:09+0530", "2021-04-07T18:05:09 +05:30"),
            ("2021-04-07 18:05:09 -03", "2021-04-07T18:05:09 -03"),
            ("2021-04-07 24:00", "2021-04-08T00:00:00"),
            ("4/7/2021 12:30 AM", "2021-07-04T00:30:00"),
        ] {
            assert_eq!(utc(text, DateOrder::DayMonthYear).as_deref(), Some(right), "{text}");
        }
    }

    #[test]
    fn the_order_of_numbers_is_the_callers() {
        let in_order = |order| utc("03/04/05", order);
        assert_eq!(in_order(DateOrder::DayMonthYear).as_deref(), Some("2005-04-03T00:00:00"));
        assert_eq!(in_order(DateOrder::MonthDayYear).as_deref(), Some("2005-03-04T00:00:00"));
        assert_eq!(in_order(DateOrder::YearMonthDay).as_deref(), Some("2003-04-05T00:00:00"));
        assert_eq!(utc("25/04/2005", DateOrder::MonthDayYear), None);
        assert_eq!(utc("25/04/2005", DateOrder::YearMonthDay), None);
    }

    #[test]
    fn a_long_chain_of_intervals_does_not_overflow_the_stack() {
        let chain = "2021-04-07 18:05/".repeat(100_000);
        assert_eq!(parse(&chain), None);
        assert_eq!(parse(&(chain + "2021-04-08")), parse("2021-04-07 18:05"));
    }

    #[test]
    fn what_is_no_time_stays_none() {
        for text in [
            "",
            "12",
            "5.25",
            "1.2.34",
            "10.0.0.1",
            "2021-13-01",
            "2021-02-30",
            "25:00",
            "12:60",
            "pump 7",
            "2021-04-07 18:05 CST",
            "2021-04-07 noon",
            "18:05 - pump 7",
            "may 5",
            "7/4/2021 13:05 PM",
            "€ 12:30",
            "a1b2c3d4",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
        assert!(parse("18:05").unwrap().date.is_none());
    }
}
