//! Time formats, and how a single cell is read in each.

use jiff::civil::{Date, DateTime};
use jiff::fmt::strtime;

use super::parse::{self, DateTimeParts, Day, Order};
use crate::epoch::{self, SECOND};
use crate::number;

/// The format of a time column.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Format {
    /// A count since 1970, with its unit in nanoseconds.
    Since(i64),
    /// Days since 30 December 1899, as spreadsheets count.
    Serial,
    /// A count of 100 ns since the beginning of this year: 1 in .NET, 1601 in Windows.
    Ticks(i16),
    /// `20200309`, `2020030912`, `202003091214` or `20200309121436`.
    Digits,
    /// The year comes first and has four digits, or the month has a name.
    Iso,
    /// Numbers in this order.
    Numbers(Order),
    /// A `strptime` pattern given by the user.
    Pattern(String),
}

/// No zone is further from UTC. What looks like a larger offset is a mistake, or the end of an interval.
const MAX_OFFSET_SECONDS: i32 = 14 * 3600;

/// A parsed cell, before its zone is applied.
pub(super) enum Reading {
    Instant(i128),
    /// With its unit in nanoseconds.
    Count(Count, i64),
    Civil(DateTime),
}

impl Format {
    /// Its name in messages.
    pub fn name(&self) -> String {
        match self {
            Self::Since(1_000_000_000) => "seconds since 1970".into(),
            Self::Since(1_000_000) => "milliseconds since 1970".into(),
            Self::Since(1_000) => "microseconds since 1970".into(),
            Self::Since(_) => "nanoseconds since 1970".into(),
            Self::Serial => "days as Excel counts them".into(),
            Self::Ticks(year) => format!("ticks of 100 ns since the year {year}"),
            Self::Digits => "digits, year first".into(),
            Self::Iso => "year, month, day".into(),
            Self::Numbers(Order::Day) => "day first".into(),
            Self::Numbers(Order::Month) => "month first".into(),
            Self::Numbers(Order::Year) => "year first".into(),
            Self::Pattern(pattern) => pattern.clone(),
        }
    }

    pub(super) fn read(&self, cell: &str, decimal: char) -> Option<Reading> {
        let civil = |spelled: DateTimeParts, order| {
            let civil = spelled.civil(order)?;
            if spelled.offset.is_some_and(|it| it.seconds().abs() > MAX_OFFSET_SECONDS) {
                return None;
            }
            Some(match spelled.offset.map(|offset| offset.to_timestamp(civil)) {
                Some(instant) => Reading::Instant(instant.ok()?.as_nanosecond()),
                None => Reading::Civil(civil),
            })
        };
        match self {
            Self::Since(unit) => Count::parse(cell, decimal).map(|it| Reading::Count(it, *unit)),
            Self::Serial => {
                let days = number::value(cell, decimal)?;
                // Excel's days are exact to some microseconds.
                let milliseconds = (days * 86_400_000.0).round() as i64;
                let span = jiff::SignedDuration::from_millis(milliseconds);
                Date::constant(1899, 12, 30)
                    .at(0, 0, 0, 0)
                    .checked_add(span)
                    .ok()
                    .map(Reading::Civil)
            }
            Self::Ticks(year) => ticks(cell, *year).map(Reading::Civil),
            Self::Digits => digits(cell.trim()).map(Reading::Civil),
            Self::Iso => {
                if let Some(spelled) = parse::read(cell) {
                    let known = matches!(spelled.day, Some(Day::Known(_)));
                    return known.then(|| civil(spelled, Order::Day)).flatten();
                }
                iso(cell.trim())
            }
            Self::Numbers(order) => match parse::read(cell) {
                Some(spelled) => civil(spelled, *order),
                None => iso(cell.trim()).filter(|_| *order == Order::Year),
            },
            Self::Pattern(pattern) => {
                // `-*` stands for the end of an interval.
                let (pattern, cell) = match pattern.strip_suffix("-*") {
                    Some(start) => (start.trim_end(), cell.rsplit_once('-')?.0),
                    None => (pattern.as_str(), cell),
                };
                let parsed = strtime::parse(pattern, cell.trim()).ok()?;
                if let Ok(instant) = parsed.to_timestamp() {
                    return Some(Reading::Instant(instant.as_nanosecond()));
                }
                if parsed.iana_time_zone().is_some() {
                    return Some(Reading::Instant(
                        parsed.to_zoned().ok()?.timestamp().as_nanosecond(),
                    ));
                }
                // Minutes without an hour are an error, not midnight.
                parsed.to_datetime().ok().map(Reading::Civil)
            }
        }
    }
}

/// Forms that only a full ISO 8601 parser reads, such as `2020-03-09T12:14:36+01[Europe/Berlin]`.
fn iso(cell: &str) -> Option<Reading> {
    if let Ok(instant) = cell.parse::<jiff::Timestamp>() {
        return Some(Reading::Instant(instant.as_nanosecond()));
    }
    if let Ok(zoned) = cell.parse::<jiff::Zoned>() {
        return Some(Reading::Instant(zoned.timestamp().as_nanosecond()));
    }
    cell.parse::<DateTime>().ok().map(Reading::Civil)
}

/// A time of this century in ticks. As nanoseconds, it would lie in 1974 or 1990.
pub(super) fn ticks(cell: &str, year: i16) -> Option<DateTime> {
    let count = cell.trim().parse::<i64>().ok()?;
    let span = jiff::SignedDuration::new(count / 10_000_000, (count % 10_000_000) as i32 * 100);
    let time = Date::new(year, 1, 1).ok()?.at(0, 0, 0, 0).checked_add(span).ok()?;
    (2000..2050).contains(&time.year()).then_some(time)
}

/// `20200309`, with hours, minutes or seconds behind it.
pub(super) fn digits(cell: &str) -> Option<DateTime> {
    // Ten digits are seconds since 1970, unless that is in the future.
    let is_future = |seconds: i128| seconds * i128::from(SECOND) > epoch::now() + epoch::YEAR;
    let has_hour = cell.len() == 10 && cell.parse().is_ok_and(is_future);
    if !(has_hour || matches!(cell.len(), 8 | 12 | 14)) || !cell.bytes().all(|b| b.is_ascii_digit())
    {
        return None;
    }
    let part = |at: usize| cell.get(at..at + 2).map_or(Some(0), |part| part.parse::<i8>().ok());
    let time = jiff::civil::Time::new(part(8)?, part(10)?, part(12)?, 0).ok()?;
    Some(parse::compact(cell)?.to_datetime(time))
}

/// A number of units of time, exact where it has no exponent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Count {
    pub whole: i128,
    /// Its fraction, with the same sign.
    billionths: i64,
}

impl Count {
    pub fn parse(cell: &str, decimal: char) -> Option<Self> {
        let cell = cell.trim();
        if let Ok(whole) = cell.parse::<i64>() {
            return Some(Self { whole: whole.into(), billionths: 0 });
        }
        let (sign, body) = match cell.strip_prefix('-') {
            Some(body) => (-1, body),
            None => (1, cell),
        };
        let (whole, part) = body.split_once(decimal).unwrap_or((body, ""));
        let is_plain = |text: &str| text.len() <= 20 && text.bytes().all(|b| b.is_ascii_digit());
        if whole.len() + part.len() > 0 && is_plain(whole) && is_plain(part) {
            let whole: i128 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
            let part = &part[..part.len().min(9)];
            let billionths = part.parse::<i64>().unwrap_or(0) * 10_i64.pow(9 - part.len() as u32);
            return Some(Self { whole: i128::from(sign) * whole, billionths: sign * billionths });
        }
        let value = number::value(cell, decimal).filter(|value| value.abs() < 1e20)?;
        Some(Self { whole: value.trunc() as i128, billionths: (value.fract() * 1e9) as i64 })
    }

    /// Its value if it counts `unit` nanoseconds, a second at most.
    pub fn nanoseconds(self, unit: i64) -> i128 {
        self.whole * i128::from(unit) + i128::from(self.billionths * unit / SECOND)
    }

    /// The unit in which it is a plausible time.
    pub fn unit(self) -> Option<i64> {
        epoch::unit_of(i64::try_from(self.whole).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::{TimeColumns, TimeParser, TimeSpec};

    fn spec(format: &Format, zone: &str) -> TimeSpec {
        TimeSpec {
            place: TimeColumns::One(0),
            format: format.clone(),
            decimal: '.',
            zone: jiff::tz::TimeZone::get(zone).unwrap(),
            zone_cell: None,
            series: Vec::new(),
            is_descending: false,
            rejected: None,
        }
    }

    fn time_parser(cells: &[&str], format: &Format, zone: &str) -> Vec<i64> {
        let (spec, mut parser) = (spec(format, zone), TimeParser::default());
        cells.iter().map(|cell| parser.step(&spec, cell, &|_| None).unwrap() / SECOND).collect()
    }

    fn count(cell: &str, unit: i64, decimal: char) -> Option<i128> {
        Count::parse(cell, decimal).map(|count| count.nanoseconds(unit))
    }

    #[test]
    fn an_hour_that_comes_twice_is_passed_twice() {
        // Summer time ends in Vienna at 2022-10-30T01:00Z.
        let quarters =
            ["02:00", "02:30", "02:00", "02:30", "03:00"].map(|t| format!("2022-10-30 {t}"));
        let quarters: Vec<&str> = quarters.iter().map(String::as_str).collect();
        let seconds = time_parser(&quarters, &Format::Iso, "Europe/Vienna");
        assert!(seconds.windows(2).all(|pair| pair[1] - pair[0] == 1800), "{seconds:?}");
        let hours =
            ["2022-10-30 01:00", "2022-10-30 02:00", "2022-10-30 02:00", "2022-10-30 03:00"];
        let seconds = time_parser(&hours, &Format::Iso, "Europe/Vienna");
        assert!(seconds.windows(2).all(|pair| pair[1] - pair[0] == 3600), "{seconds:?}");
        // Where rows share times anyway, the same time twice is no other hour.
        let pairs =
            ["2022-10-30 01:00", "2022-10-30 01:00", "2022-10-30 02:00", "2022-10-30 02:00"];
        let seconds = time_parser(&pairs, &Format::Iso, "Europe/Vienna");
        assert_eq!(seconds[2], seconds[3]);
    }

    #[test]
    fn a_time_that_its_zone_skips_is_refused() {
        let spec = spec(&Format::Iso, "Europe/Vienna");
        let wrong = TimeParser::default().step(&spec, "2022-03-27 02:30", &|_| None).unwrap_err();
        assert!(wrong.contains("--zone"), "{wrong}");
    }

    #[test]
    fn counts_keep_every_nanosecond() {
        assert_eq!(
            count("1650000000.123456789", 1_000_000_000, '.'),
            Some(1_650_000_000_123_456_789)
        );
        assert_eq!(count("1650000000123,5", 1_000_000, ','), Some(1_650_000_000_123_500_000));
        assert_eq!(count("-1.5", 1_000_000_000, '.'), Some(-1_500_000_000));
        assert_eq!(count("1.65e9", 1_000_000_000, '.'), Some(1_650_000_000_000_000_000));
        assert_eq!(count("1,617,530,424,153", 1_000_000, '.'), Some(1_617_530_424_153_000_000));
        assert_eq!(count("", 1, '.'), None);
        assert_eq!(count(".", 1, '.'), None);
    }

    #[test]
    fn days_of_a_spreadsheet_come_out_in_whole_seconds() {
        // 44658.5 is noon of 7 April 2022.
        let at = time_parser(&["44658.5", "44658.5000115741"], &Format::Serial, "UTC");
        assert_eq!(at, [1_649_332_800, 1_649_332_801]);
    }

    #[test]
    fn patterns_and_standards_with_names_of_zones() {
        let format = Format::Pattern("%d|%m|%Y %Hh%M".into());
        assert_eq!(time_parser(&["07|04|2022 12h00"], &format, "UTC"), [1_649_332_800]);
        let zoned = ["2022-04-07T14:00:00+02:00[Europe/Vienna]"];
        assert_eq!(time_parser(&zoned, &Format::Iso, "UTC"), [1_649_332_800]);
    }
}
