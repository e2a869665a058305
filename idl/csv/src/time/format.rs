//! Time formats, and how a single cell is parsed in each.
//!
//! Nothing here depends on other rows. The zone of the table and the check for outliers are applied
//! afterwards, by the [`TimeParser`](super::TimeParser).

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::strtime;

use super::count::Count;
use super::datetime::{self, DateOrder, DateTimeParts, WrittenDate, digit_pair};
use crate::epoch::{self, SECOND};
use crate::{CsvError, number};

/// No zone is further from UTC. What looks like a larger offset is a mistake, or the end of an
/// interval.
const MAX_OFFSET_SECONDS: i32 = 14 * 3600;

/// The numbers that are likely dates in a spreadsheet, from 1954 to 2119.
pub(super) const SPREADSHEET_DAYS: std::ops::Range<i128> = 20_000..80_000;

/// The years from which .NET and Windows count their ticks.
pub(super) const TICK_EPOCHS: [i16; 2] = [1, 1601];

/// The format of a time column.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TimeFormat {
    /// A count since 1970, with its unit in nanoseconds.
    Since1970(i64),
    /// Days since 30 December 1899, as spreadsheets count.
    SpreadsheetDays,
    /// A count of 100 ns since the beginning of this year: 1 in .NET, 1601 in Windows.
    Ticks(i16),
    /// `20200309`, `2020030912`, `202003091214` or `20200309121436`.
    Digits,
    /// The year comes first and has four digits, or the month has a name.
    Iso,
    /// Dates such as `05/06/22` have their numbers in this order.
    Ordered(DateOrder),
    /// A `strptime` pattern.
    Pattern(String),
}

/// A parsed cell, before the table's zone is applied.
pub(super) enum ParsedTime {
    /// The cell has named its own zone. These are nanoseconds since 1970.
    Instant(i128),
    /// The `unit` is in nanoseconds.
    Count { count: Count, unit: i64 },
    /// A local time, which still needs a zone.
    Civil(DateTime),
}

impl ParsedTime {
    pub fn civil(self) -> Option<DateTime> {
        match self {
            Self::Civil(civil) => Some(civil),
            Self::Instant(_) | Self::Count { .. } => None,
        }
    }
}

impl TimeFormat {
    /// The format that a user names with `--time-format`.
    pub(super) fn from_option(given: &str) -> Result<Self, CsvError> {
        Ok(match given.trim().to_lowercase().as_str() {
            "s" => Self::Since1970(SECOND),
            "ms" => Self::Since1970(1_000_000),
            "us" | "µs" | "μs" => Self::Since1970(1_000),
            "ns" => Self::Since1970(1),
            "excel" => Self::SpreadsheetDays,
            "day-first" => Self::Ordered(DateOrder::DayMonthYear),
            "month-first" => Self::Ordered(DateOrder::MonthDayYear),
            "year-first" => Self::Ordered(DateOrder::YearMonthDay),
            _ if given.contains('%') => Self::Pattern(given.to_owned()),
            _ => {
                let remedy = "give s, ms, us, ns, excel, day-first, month-first, year-first, or a \
                              pattern such as `%d/%m/%y %H:%M`"
                    .into();
                return Err(CsvError::Option {
                    option: "time_format",
                    value: given.into(),
                    remedy,
                });
            }
        })
    }

    /// What messages call this format.
    pub fn name(&self) -> String {
        match self {
            Self::Since1970(1_000_000_000) => "seconds since 1970".into(),
            Self::Since1970(1_000_000) => "milliseconds since 1970".into(),
            Self::Since1970(1_000) => "microseconds since 1970".into(),
            Self::Since1970(_) => "nanoseconds since 1970".into(),
            Self::SpreadsheetDays => "days as Excel counts them".into(),
            Self::Ticks(year) => format!("ticks of 100 ns since the year {year}"),
            Self::Digits => "digits, year first".into(),
            Self::Iso => "year, month, day".into(),
            Self::Ordered(DateOrder::DayMonthYear) => "day first".into(),
            Self::Ordered(DateOrder::MonthDayYear) => "month first".into(),
            Self::Ordered(DateOrder::YearMonthDay) => "year first".into(),
            Self::Pattern(pattern) => pattern.clone(),
        }
    }

    /// Parses a cell. `decimal` is the decimal sign of times that are numbers.
    pub(super) fn parse(&self, cell: &str, decimal: char) -> Option<ParsedTime> {
        match self {
            Self::Since1970(unit) => {
                Count::parse(cell, decimal).map(|count| ParsedTime::Count { count, unit: *unit })
            }
            Self::SpreadsheetDays => parse_spreadsheet_days(cell, decimal).map(ParsedTime::Civil),
            Self::Ticks(year) => parse_ticks(cell, *year).map(ParsedTime::Civil),
            Self::Digits => parse_digits(cell.trim()).map(ParsedTime::Civil),
            Self::Iso => match datetime::parse(cell) {
                // A known date is the same in any order.
                Some(parts) if matches!(parts.date, Some(WrittenDate::Known(_))) => {
                    from_parts(parts, DateOrder::DayMonthYear)
                }
                Some(_) => None,
                None => parse_full_iso(cell.trim()),
            },
            Self::Ordered(order) => match datetime::parse(cell) {
                Some(parts) => from_parts(parts, *order),
                None if *order == DateOrder::YearMonthDay => parse_full_iso(cell.trim()),
                None => None,
            },
            Self::Pattern(pattern) => parse_with_pattern(cell, pattern),
        }
    }
}

fn from_parts(parts: DateTimeParts, order: DateOrder) -> Option<ParsedTime> {
    let civil = parts.civil(order)?;
    let Some(offset) = parts.offset else { return Some(ParsedTime::Civil(civil)) };
    if offset.seconds().abs() > MAX_OFFSET_SECONDS {
        return None;
    }
    Some(ParsedTime::Instant(offset.to_timestamp(civil).ok()?.as_nanosecond()))
}

fn parse_with_pattern(mut cell: &str, mut pattern: &str) -> Option<ParsedTime> {
    // `-*` stands for the end of an interval, which is ignored.
    if let Some(start_pattern) = pattern.strip_suffix("-*") {
        pattern = start_pattern.trim_end();
        cell = &cell[..cell.rfind('-')?];
    }

    let parsed = strtime::parse(pattern, cell.trim()).ok()?;
    if let Ok(instant) = parsed.to_timestamp() {
        return Some(ParsedTime::Instant(instant.as_nanosecond()));
    }
    if parsed.iana_time_zone().is_some() {
        return Some(ParsedTime::Instant(parsed.to_zoned().ok()?.timestamp().as_nanosecond()));
    }
    // Minutes without an hour are an error, not midnight.
    parsed.to_datetime().ok().map(ParsedTime::Civil)
}

/// Forms that only a full ISO 8601 parser reads, such as `2020-03-09T12:14:36+01[Europe/Berlin]`.
fn parse_full_iso(cell: &str) -> Option<ParsedTime> {
    if let Ok(instant) = cell.parse::<jiff::Timestamp>() {
        return Some(ParsedTime::Instant(instant.as_nanosecond()));
    }
    if let Ok(zoned) = cell.parse::<jiff::Zoned>() {
        return Some(ParsedTime::Instant(zoned.timestamp().as_nanosecond()));
    }
    cell.parse::<DateTime>().ok().map(ParsedTime::Civil)
}

pub(super) fn parse_spreadsheet_days(cell: &str, decimal: char) -> Option<DateTime> {
    const DAY_ZERO: DateTime = Date::constant(1899, 12, 30).at(0, 0, 0, 0);
    let days = number::value(cell, decimal)?;
    // Excel's days are exact only to some microseconds.
    let milliseconds = (days * 86_400_000.0).round() as i64;
    DAY_ZERO.checked_add(SignedDuration::from_millis(milliseconds)).ok()
}

/// Parses ticks since `year`, if they make a time from 2000 to 2049. As nanoseconds since 1970,
/// such a number would lie in 1974 or 1990.
pub(super) fn parse_ticks(cell: &str, year: i16) -> Option<DateTime> {
    const TICKS_PER_SECOND: i64 = 10_000_000;
    const NANOSECONDS_PER_TICK: i32 = 100;
    let ticks = cell.trim().parse::<i64>().ok()?;
    let nanoseconds = (ticks % TICKS_PER_SECOND) as i32 * NANOSECONDS_PER_TICK;
    let span = SignedDuration::new(ticks / TICKS_PER_SECOND, nanoseconds);
    let time = Date::new(year, 1, 1).ok()?.at(0, 0, 0, 0).checked_add(span).ok()?;
    (2000..2050).contains(&time.year()).then_some(time)
}

/// Parses `20200309`, perhaps with hours, minutes and seconds behind it.
pub(super) fn parse_digits(cell: &str) -> Option<DateTime> {
    let is_future = |seconds: i128| seconds * i128::from(SECOND) > epoch::now() + epoch::YEAR;
    let has_date_length = match cell.len() {
        8 | 12 | 14 => true,
        // Ten digits are seconds since 1970, unless that is in the future.
        10 => cell.parse().is_ok_and(is_future),
        _ => false,
    };
    if !has_date_length || !number::all_digits(cell) {
        return None;
    }

    let time =
        Time::new(digit_pair(cell, 8)?, digit_pair(cell, 10)?, digit_pair(cell, 12)?, 0).ok()?;
    Some(datetime::compact_date(cell)?.to_datetime(time))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::{TimeColumns, TimeParser, TimeSpec};

    fn spec(format: &TimeFormat, zone: &str) -> TimeSpec {
        TimeSpec {
            columns: TimeColumns::One(0),
            format: format.clone(),
            decimal: '.',
            zone: jiff::tz::TimeZone::get(zone).unwrap(),
            zone_cell: None,
            series_cells: Vec::new(),
            is_descending: false,
            rejected_eras: None,
        }
    }

    fn parse_seconds(cells: &[&str], format: &TimeFormat, zone: &str) -> Vec<i64> {
        let spec = spec(format, zone);
        let mut parser = TimeParser::default();
        cells
            .iter()
            .map(|cell| parser.parse_next(&spec, cell, &|_| None).unwrap() / SECOND)
            .collect()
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
        let seconds = parse_seconds(&quarters, &TimeFormat::Iso, "Europe/Vienna");
        assert!(seconds.windows(2).all(|pair| pair[1] - pair[0] == 1800), "{seconds:?}");
        let hours =
            ["2022-10-30 01:00", "2022-10-30 02:00", "2022-10-30 02:00", "2022-10-30 03:00"];
        let seconds = parse_seconds(&hours, &TimeFormat::Iso, "Europe/Vienna");
        assert!(seconds.windows(2).all(|pair| pair[1] - pair[0] == 3600), "{seconds:?}");
        // Where rows share times anyway, the same time twice is no other hour.
        let pairs =
            ["2022-10-30 01:00", "2022-10-30 01:00", "2022-10-30 02:00", "2022-10-30 02:00"];
        let seconds = parse_seconds(&pairs, &TimeFormat::Iso, "Europe/Vienna");
        assert_eq!(seconds[2], seconds[3]);
    }

    #[test]
    fn a_time_that_its_zone_skips_is_refused() {
        let spec = spec(&TimeFormat::Iso, "Europe/Vienna");
        let wrong =
            TimeParser::default().parse_next(&spec, "2022-03-27 02:30", &|_| None).unwrap_err();
        let wrong = wrong.to_string();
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
        let seconds =
            parse_seconds(&["44658.5", "44658.5000115741"], &TimeFormat::SpreadsheetDays, "UTC");
        assert_eq!(seconds, [1_649_332_800, 1_649_332_801]);
    }

    #[test]
    fn patterns_and_standards_with_names_of_zones() {
        let format = TimeFormat::Pattern("%d|%m|%Y %Hh%M".into());
        assert_eq!(parse_seconds(&["07|04|2022 12h00"], &format, "UTC"), [1_649_332_800]);
        let zoned = ["2022-04-07T14:00:00+02:00[Europe/Vienna]"];
        assert_eq!(parse_seconds(&zoned, &TimeFormat::Iso, "UTC"), [1_649_332_800]);
    }
}
