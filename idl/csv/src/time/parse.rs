//! Parses dates and times: ISO 8601 and common informal formats.

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;

/// Which of three numbers comes first, where the year does not stand out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    Day,
    Month,
    Year,
}

impl Order {
    pub const ALL: [Self; 3] = [Self::Day, Self::Month, Self::Year];
}

/// The date of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Day {
    Known(Date),
    /// Three numbers, and whether points separate them; the last has two digits or is a full year.
    Numbers([i16; 3], bool),
}

impl Day {
    /// The date if its numbers stand in this order.
    pub fn read(self, order: Order) -> Option<Date> {
        let Self::Numbers([a, b, c], _) = self else {
            let Self::Known(date) = self else { return None };
            return Some(date);
        };
        let (year, month, day) = match order {
            Order::Day => (c, b, a),
            Order::Month => (c, a, b),
            Order::Year if c >= 100 => return None,
            Order::Year => (a, b, c),
        };
        Date::new(full_year(year), i8::try_from(month).ok()?, i8::try_from(day).ok()?).ok()
    }
}

/// A year of two digits as POSIX has it.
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
    pub day: Option<Day>,
    pub time: Option<Time>,
    /// `24:00`: the time is of the next day.
    pub next_day: bool,
    pub offset: Option<Offset>,
}

impl DateTimeParts {
    /// The civil (wall-clock) time.
    pub fn civil(&self, order: Order) -> Option<DateTime> {
        let date = self.day?.read(order)?;
        let date = if self.next_day { date.tomorrow().ok()? } else { date };
        Some(date.to_datetime(self.time.unwrap_or_default()))
    }
}

/// Reads a cell that is a date, a time of day or both.
pub(crate) fn read(text: &str) -> Option<DateTimeParts> {
    let text = text.trim();
    // Most cells are numbers or words: a time has digits and something between them.
    if text.len() < 4 || !text.bytes().any(|b| b.is_ascii_digit()) {
        return None;
    }
    let mut rest = Cursor(text);
    let mut out = DateTimeParts::default();
    if let Some(time) = rest.attempt(|rest| rest.clock(false)) {
        (out.time, out.next_day) = (Some(time.0), time.1);
    } else {
        rest.date(&mut out)?;
        rest.skip(&[',', 'T', 't', '_', ':', '-', ' ', '\u{a0}', '\u{202f}']);
        if out.time.is_none()
            && let Some(time) = rest.attempt(|rest| rest.clock(true))
        {
            (out.time, out.next_day) = (Some(time.0), time.1);
        }
    }
    if out.time.is_some() {
        out.offset = rest.attempt(Cursor::offset);
        // The end of an interval; the time of a row is its start.
        if out.day.is_some() && rest.eat('/') {
            read(rest.0)?.day?;
            return Some(out);
        }
    }
    rest.0.is_empty().then_some(out)
}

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

const DAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

struct Cursor<'a>(&'a str);

impl<'a> Cursor<'a> {
    /// Backtracks if `read` finds nothing.
    fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let before = self.0;
        let found = read(self);
        if found.is_none() {
            self.0 = before;
        }
        found
    }

    fn eat(&mut self, c: char) -> bool {
        let mut rest = self.0.chars();
        let is_there = rest.next() == Some(c);
        self.0 = if is_there { rest.as_str() } else { self.0 };
        is_there
    }

    fn skip(&mut self, any: &[char]) {
        self.0 = self.0.trim_start_matches(any);
    }

    fn take(&mut self, wanted: impl Fn(char) -> bool) -> &'a str {
        let end = self.0.find(|c| !wanted(c)).unwrap_or(self.0.len());
        let (taken, rest) = self.0.split_at(end);
        self.0 = rest;
        taken
    }

    fn digits(&mut self) -> &'a str {
        let (digits, rest) = self.0.split_at(self.0.bytes().take_while(u8::is_ascii_digit).count());
        self.0 = rest;
        digits
    }

    /// A number with a digit count in `lengths`.
    fn number(&mut self, lengths: std::ops::RangeInclusive<usize>) -> Option<i16> {
        let digits = self.digits();
        lengths.contains(&digits.len()).then(|| digits.parse().ok()).flatten()
    }

    /// A name of at least three letters; returns its index in `names`.
    fn name(&mut self, names: &[&str]) -> Option<usize> {
        let word =
            Some(self.take(char::is_alphabetic)).filter(|word| word.len() >= 3)?.to_lowercase();
        let at = names.iter().position(|name| name.starts_with(&word))?;
        self.eat('.');
        Some(at)
    }

    fn month(&mut self) -> Option<i8> {
        i8::try_from(self.name(&MONTHS)? + 1).ok()
    }

    fn date(&mut self, out: &mut DateTimeParts) -> Option<()> {
        const BETWEEN: [char; 4] = [' ', '-', '/', ','];
        // A day of the week says nothing new.
        if self.attempt(|rest| rest.name(&DAYS)).is_some() {
            self.skip(&BETWEEN);
        }
        if self.0.starts_with(char::is_alphabetic) {
            let month = self.month()?;
            self.skip(&BETWEEN);
            let day = self.number(1..=2)?;
            self.skip(&BETWEEN);
            // `Mar  9 12:14:36 2020`, as C's `ctime` has it.
            if let Some(time) = self.attempt(|rest| rest.clock(false)) {
                (out.time, out.next_day) = (Some(time.0), time.1);
                self.skip(&[' ']);
            }
            let year = self.number(4..=4)?;
            out.day = Some(Day::Known(Date::new(year, month, i8::try_from(day).ok()?).ok()?));
            return Some(());
        }
        let digits = self.0.bytes().take_while(u8::is_ascii_digit).count();
        if digits == 8 {
            let (date, rest) = self.0.split_at(8);
            self.0 = rest;
            out.day = Some(Day::Known(compact(date)?));
            return Some(());
        }
        let first = self.number(1..=4)?;
        if let Some(month) = self.attempt(|rest| {
            rest.skip(&[' ', '-', '/', '.']);
            rest.month()
        }) {
            self.skip(&BETWEEN);
            let last = self.number(1..=4)?;
            let day = match digits {
                4 => Date::new(first, month, i8::try_from(last).ok()?).ok()?,
                _ => Day::Numbers([first, i16::from(month), last], true).read(Order::Day)?,
            };
            out.day = Some(Day::Known(day));
            return Some(());
        }
        if let Some(day) = self.attempt(|rest| rest.day_of_year(first)) {
            out.day = Some(Day::Known(day));
            return Some(());
        }
        let mark = ['-', '/', '.'].into_iter().find(|mark| self.eat(*mark))?;
        let second = self.number(1..=2)?;
        if !self.eat(mark) {
            return None;
        }
        let year = self.0.bytes().take_while(u8::is_ascii_digit).count();
        let third = self.number(1..=4)?;
        out.day = Some(match (digits, year) {
            (4, 1..=2) => Day::Known(
                Date::new(first, i8::try_from(second).ok()?, i8::try_from(third).ok()?).ok()?,
            ),
            // `1.2.34` is a version rather than a date.
            (1, 2) if mark == '.' => return None,
            (1..=2, 2 | 4) => Day::Numbers([first, second, third], mark == '.'),
            _ => return None,
        });
        Order::ALL
            .iter()
            .any(|order| out.day.and_then(|day| day.read(*order)).is_some())
            .then_some(())
    }

    /// The rest of `2026-123`, an ordinal date.
    fn day_of_year(&mut self, year: i16) -> Option<Date> {
        if !(1900..2200).contains(&year) || !['-', '/', ':'].into_iter().any(|mark| self.eat(mark))
        {
            return None;
        }
        Date::new(year, 1, 1).ok()?.with().day_of_year(self.number(3..=3)?).build().ok()
    }

    /// A time of day, and whether it is the end of the day. `after_date` allows one without colons.
    fn clock(&mut self, after_date: bool) -> Option<(Time, bool)> {
        let digits = self.0.bytes().take_while(u8::is_ascii_digit).count();
        let (mut hour, minute, mut second) = if after_date && matches!(digits, 4 | 6) {
            let text = self.digits();
            let part =
                |at: usize| text.get(at..at + 2).map_or(Some(0), |part| part.parse::<i8>().ok());
            (part(0)?, part(2)?, part(4)?)
        } else {
            let hour = self.number(1..=2)?;
            if !self.eat(':') {
                return None;
            }
            let minute = self.number(2..=2)?;
            // `08:30.5` may have a fraction of a minute, or be minutes and seconds whose hour a spreadsheet has cut off.
            if after_date && self.0.starts_with(['.', ',']) {
                return None;
            }
            let second = if self.eat(':') { self.number(2..=2)? } else { 0 };
            (hour as i8, minute as i8, second as i8)
        };
        let mut nanoseconds = 0;
        if self.0.starts_with(['.', ',', ':'])
            && self.0[1..].starts_with(|c: char| c.is_ascii_digit())
        {
            self.0 = &self.0[1..];
            let digits = self.digits();
            let digits = &digits[..digits.len().min(9)];
            nanoseconds = digits.parse::<i32>().ok()? * 10_i32.pow(9 - digits.len() as u32);
        }
        let noon = self.attempt(|rest| {
            rest.skip(&[' ', '\u{a0}', '\u{202f}']);
            let word = rest.take(|c| c.is_alphabetic() || c == '.').to_lowercase();
            match word.as_str() {
                "am" | "a.m." => Some(false),
                "pm" | "p.m." => Some(true),
                _ => None,
            }
        });
        if let Some(afternoon) = noon {
            if !(1..=12).contains(&hour) {
                return None;
            }
            hour = hour % 12 + if afternoon { 12 } else { 0 };
        }
        if (hour, minute, second, nanoseconds) == (24, 0, 0, 0) {
            return Some((Time::midnight(), true));
        }
        // Unix time has no leap seconds.
        second = if second == 60 { 59 } else { second };
        Some((Time::new(hour, minute, second, nanoseconds).ok()?, false))
    }

    fn offset(&mut self) -> Option<Offset> {
        self.skip(&[' ']);
        let word = self.take(char::is_alphabetic);
        if !matches!(word, "" | "Z" | "z" | "UTC" | "GMT") {
            return None;
        }
        let sign = if self.eat('+') {
            1
        } else if self.eat('-') || self.eat('−') {
            -1
        } else {
            return (!word.is_empty()).then_some(Offset::UTC);
        };
        let digits = self.digits();
        let (hours, minutes) = match digits.len() {
            1 | 2 if self.eat(':') => (digits, self.digits()),
            1 | 2 => (digits, "0"),
            4 => digits.split_at(2),
            _ => return None,
        };
        let (hours, minutes): (i32, i32) = (hours.parse().ok()?, minutes.parse().ok()?);
        (minutes < 60)
            .then(|| Offset::from_seconds(sign * (hours * 3600 + minutes * 60)).ok())
            .flatten()
    }
}

/// `20200309`.
pub(crate) fn compact(digits: &str) -> Option<Date> {
    let part = |from: usize, to: usize| digits.get(from..to)?.parse::<i16>().ok();
    let (year, month, day) = (part(0, 4)?, part(4, 6)?, part(6, 8)?);
    let plausible = (1900..2200).contains(&year);
    plausible.then(|| Date::new(year, month as i8, day as i8).ok()).flatten()
}

/// Whether a cell has the form of `2026-123`.
pub(crate) fn is_ordinal(cell: &str) -> bool {
    cell.len() == 8 && cell.bytes().enumerate().all(|(at, byte)| byte.is_ascii_digit() != (at == 4))
}

/// The number of a month that is given by its name.
pub(crate) fn month(cell: &str) -> Option<i8> {
    let mut rest = Cursor(cell);
    rest.month().filter(|_| rest.0.is_empty())
}

/// An offset such as `+01:00`.
pub(crate) fn offset(text: &str) -> Option<Offset> {
    let mut rest = Cursor(text.trim());
    rest.offset().filter(|_| rest.0.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utc(text: &str, order: Order) -> Option<String> {
        let spelled = read(text)?;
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
            assert_eq!(utc(text, Order::Day).as_deref(), Some(right), "{text}");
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
            assert_eq!(utc(text, Order::Day).as_deref(), Some(right), "{text}");
        }
    }

    #[test]
    fn the_order_of_numbers_is_the_callers() {
        let at = |order| utc("03/04/05", order);
        assert_eq!(at(Order::Day).as_deref(), Some("2005-04-03T00:00:00"));
        assert_eq!(at(Order::Month).as_deref(), Some("2005-03-04T00:00:00"));
        assert_eq!(at(Order::Year).as_deref(), Some("2003-04-05T00:00:00"));
        assert_eq!(utc("25/04/2005", Order::Month), None);
        assert_eq!(utc("25/04/2005", Order::Year), None);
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
            assert_eq!(read(text), None, "{text}");
        }
        assert!(read("18:05").unwrap().day.is_none());
    }
}
