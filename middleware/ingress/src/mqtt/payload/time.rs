//! The time member of a JSON object.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde_json::Value as Json;

use crate::Precision;
use crate::options::PLAUSIBLE_TIMES;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Time {
    /// Since the Unix epoch.
    pub nanos: i64,
    /// It has no zone, and was read as UTC.
    pub lacks_zone: bool,
}

/// `None` unless it is a time from 1990 to 2100. A device's uptime is not, nor is the time of a clock that was never set.
/// `zone` applies to a time that states none, and `now` is when it has arrived.
pub(super) fn parse(value: &Json, zone: Option<&TimeZone>, now: i64) -> Option<Time> {
    let (nanos, lacks_zone) = match value {
        Json::Number(number) => match number.as_i64() {
            Some(whole) => (scaled(whole, "")?, false),
            None => (count(&number.as_f64()?.to_string())?, false),
        },
        Json::String(text) => {
            count(text).map(|nanos| (nanos, false)).or_else(|| date(text, zone, now))?
        }
        _ => return None,
    };
    PLAUSIBLE_TIMES.contains(&nanos).then_some(Time { nanos, lacks_zone })
}

fn count(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    scaled(whole.parse().ok()?, fraction)
}

/// A count in the unit in which it is plausible, with the digits after its decimal point.
fn scaled(whole: i64, fraction: &str) -> Option<i64> {
    let mut unit = Precision::of(whole)?.nanos();
    fraction.chars().try_fold(whole * unit, |nanos, digit| {
        unit /= 10;
        Some(nanos + i64::from(digit.to_digit(10)?) * unit)
    })
}

/// ISO 8601, and whether it lacks a zone.
fn date(text: &str, zone: Option<&TimeZone>, now: i64) -> Option<(i64, bool)> {
    let (time, lacks_zone) = match text.parse::<Timestamp>() {
        Ok(time) => (time, false),
        // A date alone would give all rows of a day one time.
        Err(_) if !text.contains(['T', 't', ' ']) => return None,
        Err(_) => {
            let stated = text.strip_suffix(" UTC");
            let civil: DateTime = stated.unwrap_or(text).parse().ok()?;
            match zone {
                Some(zone) if stated.is_none() => (in_zone(civil, zone, now)?, false),
                _ => (TimeZone::UTC.to_timestamp(civil).ok()?, stated.is_none()),
            }
        }
    };
    Some((time.as_nanosecond().try_into().ok()?, lacks_zone))
}

/// When summer time ends, an hour comes twice. The reading that is nearer to the arrival is meant.
fn in_zone(civil: DateTime, zone: &TimeZone, now: i64) -> Option<Timestamp> {
    let ambiguous = zone.to_ambiguous_timestamp(civil);
    let readings = [ambiguous.earlier().ok()?, ambiguous.later().ok()?];
    readings.into_iter().min_by_key(|time| time.as_nanosecond().abs_diff(now.into()))
}
