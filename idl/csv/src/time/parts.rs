//! Finds the columns that hold the parts of a time: year, month and day or day of the year, hour, minute and so on.

use super::calendar::{Calendar, Part};
use super::columns::TimeColumns;
use super::sample::{self, Content};
use super::{names, parse};
use crate::epoch::SECOND;
use crate::layout::Layout;
use crate::options::normal;

/// The part that a name stands for. `mm` is also the minute, and `day` the day of the year.
pub(super) fn part(name: &str) -> Option<Part> {
    let mut words = names::words(name.split(['(', '[']).next().unwrap_or_default());
    // Campbell's `Year_RTM`.
    words.retain(|word| !["rtm", "utc", "gmt", "local", "lst"].contains(&word.as_str()));
    Some(match words.concat().as_str() {
        "year" | "yr" | "yyyy" | "yy" | "jahr" => Part::Year,
        "month" | "mon" | "mo" | "mm" | "monat" => Part::Month,
        "day" | "dy" | "dd" | "dayofmonth" | "tag" => Part::Day,
        "doy" | "dayofyear" | "yday" | "yearday" | "jday" | "julianday" | "julian" | "ddd"
        | "decimaldoy" | "fractionaldoy" | "doyfrac" | "decimalday" => Part::DayOfYear,
        "hhmm" | "hourminute" | "hourmin" | "hrmin" | "hrmn" | "est" | "cst" | "mst" | "pst"
        | "hst" => Part::Hhmm,
        "hhmmss" => Part::Hhmmss,
        "hour" | "hr" | "hh" | "stunde" | "hourending" | "time" | "zeit" | "uhrzeit" => Part::Hour,
        "minute" | "min" | "mn" | "mi" => Part::Minute,
        "second" | "sec" | "ss" | "sekunde" | "seconds" => Part::Second,
        "millisecond" | "millitm" | "milli" => Part::Subsecond(1_000_000),
        "microsecond" => Part::Subsecond(1_000),
        "nanosecond" => Part::Subsecond(1),
        other => Part::Subsecond(names::unit_of(other).filter(|unit| *unit < SECOND)?),
    })
}

/// Whether a name speaks of a day.
pub(super) fn is_day(name: &str) -> bool {
    names::words(name).iter().any(|word| ["day", "doy", "date"].contains(&word.as_str()))
}

impl Calendar {
    /// Whether it makes valid times of nearly all the first rows.
    fn fits(&self, layout: &Layout) -> bool {
        let is_valid = |row: &&Vec<String>| {
            let text = self.text(&|at| row.get(at).map_or("", String::as_str));
            text.is_some_and(|text| parse::read(&text).is_some())
        };
        layout.rows.iter().filter(is_valid).count() * 4 >= layout.rows.len() * 3
    }

    /// Adds a part if the first rows stay valid with it.
    fn add(&mut self, layout: &Layout, at: usize, part: Part) -> bool {
        self.0.push((at, part));
        let fits = self.fits(layout);
        self.0.truncate(self.0.len() - usize::from(!fits));
        fits
    }

    /// Adds the time of day from the columns whose names say so.
    fn add_time(&mut self, layout: &Layout, contents: &[Content], notes: &mut Vec<String>) {
        let own = |at: usize| match (contents[at], part(&layout.names[at])) {
            (Content::TimeOfDay, _) => Some((at, Part::Clock)),
            (Content::Number, Some(Part::Hour)) => Some((at, hours(layout, at))),
            (Content::Number, Some(part @ (Part::Hhmm | Part::Hhmmss))) => Some((at, part)),
            _ => None,
        };
        let mut found = (0..contents.len()).filter_map(own);
        let Some((mut at, mut last)) = found.find(|(at, part)| self.add(layout, *at, *part)) else {
            return;
        };
        if part(&layout.names[at]) == Some(Part::Hour) && names::is_time(&layout.names[at]) {
            let form = match last {
                Part::Hour => Some("hours"),
                Part::Hhmm => Some("hhmm"),
                Part::Hhmmss => Some("hhmmss"),
                Part::SecondOfDay => Some("seconds"),
                _ => None,
            };
            notes.extend(form.map(|form| {
                format!(
                    "column `{}` is read as the time of day in {form}; `--time` with a pattern in `--time-format` \
                     overrides this",
                    layout.label(at)
                )
            }));
        }
        // Smaller parts follow directly. Elsewhere, or beside `max`, `min` is a minimum.
        let has_max = layout
            .names
            .iter()
            .any(|name| names::words(name).first().is_some_and(|it| it == "max"));
        while let Some(name) = layout.names.get(at + 1) {
            if has_max && names::words(name).first().is_some_and(|it| it == "min") {
                return;
            }
            last = match (last, part(name)) {
                (Part::Hour, Some(Part::Minute | Part::Month)) => Part::Minute,
                (Part::Minute | Part::Hhmm, Some(Part::Second)) => Part::Second,
                (Part::Second | Part::Hhmmss | Part::Clock, Some(part @ Part::Subsecond(_))) => {
                    part
                }
                _ => return,
            };
            at += 1;
            if !self.add(layout, at, last) {
                return;
            }
        }
    }
}

/// The greatest number in the first rows.
fn greatest(layout: &Layout, at: usize) -> i128 {
    layout.cells(at).filter_map(sample::count).map(|count| count.whole).max().unwrap_or_default()
}

/// How a column of numbers holds the time of day.
fn hours(layout: &Layout, at: usize) -> Part {
    let digits = |cell: &str| cell.bytes().take_while(u8::is_ascii_digit).count();
    let counts = || layout.cells(at).filter_map(sample::count);
    let invalid = counts().filter(|it| it.whole % 100 >= 60 || it.whole / 100 % 100 >= 60).count();
    let is_padded = layout.cells(at).any(|cell| digits(cell) > 1 && cell.starts_with('0'));
    let has_fraction = counts().any(|it| it.nanoseconds(SECOND) % i128::from(SECOND) != 0);
    let is_seconds = !is_padded && (has_fraction || invalid * 10 > counts().count());
    match (layout.cells(at).map(digits).max(), greatest(layout, at)) {
        (Some(5), ..86_400) if is_seconds => Part::SecondOfDay,
        (Some(5..), _) => Part::Hhmmss,
        (Some(3..), _) | (_, 25..) => Part::Hhmm,
        _ => Part::Hour,
    }
}

/// The time from columns that are called year, month, day and so on.
pub(super) fn calendar(
    layout: &Layout,
    contents: &[Content],
    notes: &mut Vec<String>,
) -> Option<Calendar> {
    let all = |wanted: Part| {
        (0..contents.len()).filter(move |at| part(&layout.names[*at]) == Some(wanted))
    };
    let number = |wanted| all(wanted).find(|at| contents[*at] == Content::Number);
    let year = (number(Part::Year)?, Part::Year);
    // `mm` after the hour is the minute.
    let month = all(Part::Month).find(|at| number(Part::Hour).is_none_or(|hour| *at != hour + 1));
    let mut calendar = Calendar(match (month, number(Part::Day), number(Part::DayOfYear)) {
        (Some(month), Some(day), _) if greatest(layout, day) <= 31 => {
            vec![year, (month, Part::Month), (day, Part::Day)]
        }
        (_, _, Some(day)) | (_, Some(day), _) => vec![year, (day, Part::DayOfYear)],
        (month, None, None) => {
            return Some(Calendar(vec![year, (month?, Part::Month)])).filter(|it| it.fits(layout));
        }
    });
    calendar.fits(layout).then(|| {
        calendar.add_time(layout, contents, notes);
        calendar
    })
}

/// A date with its time of day in columns of numbers. If no date repeats, an `hour` or a small `time` is rather a value.
pub(super) fn with_hours(
    layout: &Layout,
    contents: &[Content],
    date: usize,
    repeats: bool,
    notes: &mut Vec<String>,
) -> Option<Calendar> {
    let (mut calendar, mut own) = (Calendar(vec![(date, Part::Date)]), Vec::new());
    calendar.add_time(layout, contents, &mut own);
    let is_certain = |(at, own): &(usize, Part)| match own {
        _ if repeats || calendar.0.len() > 2 => true,
        Part::Hour => false,
        Part::Hhmm => part(&layout.names[*at]) == Some(Part::Hhmm) || greatest(layout, *at) >= 100,
        _ => true,
    };
    if calendar.0.get(1).is_some_and(is_certain) {
        notes.append(&mut own);
        return Some(calendar);
    }
    let is_time = |at: &usize| {
        *at != date && contents[*at] == Content::Number && names::is_time(&layout.names[*at])
    };
    notes.extend((0..contents.len()).find(is_time).map(|at| {
        let (date, time) = (layout.label(date), layout.label(at));
        format!("column `{time}` is read as a value; `--time '{date},{time}'` takes it as the time of day")
    }));
    None
}

/// Whether a column holds just AM and PM.
pub(super) fn is_meridiem(layout: &Layout, at: usize) -> bool {
    let is_word = |cell: &str| ["am", "pm"].contains(&normal(cell).as_str());
    layout.cells(at).next().is_some() && layout.cells(at).all(is_word)
}

/// A time in whole seconds, in the column `clock` and perhaps a `date`, with the milliseconds or the AM and PM that follow it.
pub(super) fn with_subseconds(
    layout: &Layout,
    date: Option<usize>,
    clock: usize,
    notes: &mut Vec<String>,
) -> TimeColumns {
    let plain = date.map_or(TimeColumns::One(clock), |date| TimeColumns::Day(date, clock));
    let at = clock.max(date.unwrap_or_default()) + 1;
    if is_meridiem(layout, at) {
        return TimeColumns::Meridiem(Box::new(plain), at);
    }
    let Some(Part::Subsecond(unit)) = layout.names.get(at).and_then(|name| part(name)) else {
        return plain;
    };
    let has_fraction = |cell: &str| {
        parse::read(cell).and_then(|it| it.time).is_some_and(|it| it.subsec_nanosecond() > 0)
    };
    let is_count =
        |cell: &str| cell.parse().is_ok_and(|count: i64| (0..SECOND / unit).contains(&count));
    if layout.cells(clock).any(has_fraction) || !layout.cells(at).all(is_count) {
        return plain;
    }
    let precise = TimeColumns::Subseconds(Box::new(plain.clone()), at, unit);
    // A latency is called `ms`, too.
    let is_padded = layout.cells(at).any(|cell| cell.len() > 1 && cell.starts_with('0'));
    let rows = || layout.cells(clock).zip(layout.cells(at).map(|cell| cell.parse::<i64>().ok()));
    let in_one_second = || rows().zip(rows().skip(1)).filter(|(a, b)| a.0 == b.0);
    let ascends = in_one_second().count() >= 3 && in_one_second().all(|(a, b)| a.1 <= b.1);
    let name = layout.label(at);
    if is_padded || ascends || date.is_some() && normal(&name).starts_with("milli") {
        notes.push(plain.note_on_part(layout, at));
        return precise;
    }
    notes.push(precise.note_on_value(layout, at));
    plain
}

/// The time from columns that the user names, largest part first. `None` if they are not its parts.
pub(super) fn named(layout: &Layout, columns: &[usize]) -> Option<TimeColumns> {
    let content = |at: &usize| sample::content(layout, *at);
    let unit = |at: usize| match part(&layout.names[at]) {
        Some(Part::Subsecond(unit)) => unit,
        Some(Part::Second) => SECOND,
        _ if greatest(layout, at) >= 1_000_000 => 1,
        _ if greatest(layout, at) >= 1_000 => 1_000,
        _ => 1_000_000,
    };
    let subseconds = |whole, at: usize| match part(&layout.names[at]) {
        Some(Part::Hour | Part::Hhmm | Part::Hhmmss | Part::Minute) => None,
        _ => Some(TimeColumns::Subseconds(Box::new(whole), at, unit(at))),
    };
    match (&columns.iter().map(content).collect::<Vec<_>>()[..], columns) {
        ([Content::Date { only: false }, Content::Number], &[time, part]) => {
            return subseconds(TimeColumns::One(time), part);
        }
        ([Content::Date { .. }, Content::TimeOfDay, Content::Number], &[date, clock, part]) => {
            return subseconds(TimeColumns::Day(date, clock), part);
        }
        ([Content::Number, Content::Number], &[seconds, fraction])
            if matches!(part(&layout.names[fraction]), Some(Part::Subsecond(_))) =>
        {
            let limit = SECOND / unit(fraction);
            let fits = greatest(layout, fraction) < limit.into();
            return fits.then_some(TimeColumns::Parts(seconds, fraction, limit.ilog10() as usize));
        }
        _ => {}
    }
    // Columns with names may come in any order.
    let mut columns = columns.to_vec();
    let rank = |at: &usize| {
        [Part::Year, Part::Month, Part::Day]
            .iter()
            .position(|it| part(&layout.names[*at]) == Some(*it))
    };
    if let Some(date) = columns.get_mut(..3).filter(|date| date.iter().all(|at| rank(at).is_some()))
    {
        date.sort_by_key(rank);
    }
    let mut parts: Vec<(usize, Part)> = Vec::new();
    for (index, &at) in columns.iter().enumerate() {
        let own = part(&layout.names[at]);
        let is_month = || {
            let day = columns.get(index + 1).filter(|day| content(day) == Content::Number);
            let has_day = day.is_some_and(|day| greatest(layout, *day) <= 31);
            own == Some(Part::Month) || own.is_none() && greatest(layout, at) <= 12 && has_day
        };
        let next = match parts.last().map(|(_, part)| *part) {
            None if content(&at) == Content::Number && greatest(layout, at) <= 9999 => Part::Year,
            None => Part::Date,
            Some(Part::Year) if is_month() => Part::Month,
            Some(Part::Year) => Part::DayOfYear,
            Some(Part::Month) => Part::Day,
            Some(Part::Date | Part::Day | Part::DayOfYear) => match own {
                _ if content(&at) == Content::TimeOfDay => Part::Clock,
                Some(part @ (Part::Hhmm | Part::Hhmmss)) => part,
                Some(Part::Minute) => return None,
                Some(Part::Second) => Part::SecondOfDay,
                _ => hours(layout, at),
            },
            Some(Part::Hour) => Part::Minute,
            Some(Part::Minute | Part::Hhmm) => Part::Second,
            Some(Part::Second | Part::SecondOfDay | Part::Hhmmss | Part::Clock) => {
                Part::Subsecond(unit(at))
            }
            Some(Part::Subsecond(_)) => return None,
        };
        // Milliseconds do not take the place of a larger part that is missing.
        if matches!(own, Some(Part::Subsecond(_))) && !matches!(next, Part::Subsecond(_)) {
            return None;
        }
        parts.push((at, next));
    }
    if let [(date, Part::Date), (clock, Part::Clock)] = parts[..] {
        return Some(TimeColumns::Day(date, clock));
    }
    Some(Calendar(parts)).filter(|it| it.fits(layout)).map(TimeColumns::Calendar)
}
