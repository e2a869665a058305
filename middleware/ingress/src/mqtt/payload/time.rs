//! Reads a JSON value as a time: ISO 8601, or a Unix time in s, ms, µs or ns.
//!
//! Only times from 1990 to 2100 count. That tells the unit of a number, and rules out a device's
//! uptime and a clock that was never set.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde_json::Value as Json;

use crate::Precision;
use crate::options::PLAUSIBLE_TIMES;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ParsedTime {
    /// The time in ns since the Unix epoch.
    pub nanos: i64,
    /// Whether neither the text nor the settings gave a zone, so that UTC was assumed.
    pub lacks_zone: bool,
}

impl ParsedTime {
    fn from_timestamp(timestamp: Timestamp) -> Option<Self> {
        let nanos = timestamp.as_nanosecond().try_into().ok()?;
        Some(Self { nanos, lacks_zone: false })
    }
}

/// Returns `None` unless the value is a plausible time. `zone` applies to a time that states none,
/// and `now` is when it has arrived.
pub(super) fn parse(value: &Json, zone: Option<&TimeZone>, now: i64) -> Option<ParsedTime> {
    let time = match value {
        Json::Number(number) => match number.as_i64() {
            Some(whole) => scale_unix_time(whole, "")?,
            // A float goes through its decimal digits, since multiplying it would round.
            None => parse_unix_time(&number.as_f64()?.to_string())?,
        },
        Json::String(text) => parse_unix_time(text).or_else(|| parse_iso_8601(text, zone, now))?,
        _ => return None,
    };
    PLAUSIBLE_TIMES.contains(&time.nanos).then_some(time)
}

fn parse_unix_time(text: &str) -> Option<ParsedTime> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    scale_unix_time(whole.parse().ok()?, fraction)
}

/// Reads a number in the unit in which it is plausible. `fraction` has the digits after its decimal
/// point.
fn scale_unix_time(whole: i64, fraction: &str) -> Option<ParsedTime> {
    let mut digit_nanos = Precision::guess(whole)?.nanos();
    let mut nanos = whole * digit_nanos;
    for digit in fraction.chars() {
        digit_nanos /= 10;
        nanos += i64::from(digit.to_digit(10)?) * digit_nanos;
    }
    Some(ParsedTime { nanos, lacks_zone: false })
}

fn parse_iso_8601(text: &str, zone: Option<&TimeZone>, now: i64) -> Option<ParsedTime> {
    if let Ok(with_offset) = text.parse::<Timestamp>() {
        return ParsedTime::from_timestamp(with_offset);
    }
    // A date alone would give all rows of a day one time.
    if !text.contains(['T', 't', ' ']) {
        return None;
    }
    if let Some(civil) = text.strip_suffix(" UTC") {
        return in_utc(civil.parse().ok()?);
    }

    let civil: DateTime = text.parse().ok()?;
    match zone {
        Some(zone) => ParsedTime::from_timestamp(in_zone(civil, zone, now)?),
        None => Some(ParsedTime { lacks_zone: true, ..in_utc(civil)? }),
    }
}

fn in_utc(civil: DateTime) -> Option<ParsedTime> {
    ParsedTime::from_timestamp(TimeZone::UTC.to_timestamp(civil).ok()?)
}

/// When summer time ends, an hour comes twice. The reading that is nearer to the arrival is meant.
fn in_zone(civil: DateTime, zone: &TimeZone, now: i64) -> Option<Timestamp> {
    let ambiguous = zone.to_ambiguous_timestamp(civil);
    let readings = [ambiguous.earlier().ok()?, ambiguous.later().ok()?];
    readings.into_iter().min_by_key(|time| time.as_nanosecond().abs_diff(now.into()))
}
