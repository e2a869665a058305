//! The system clock, and times in file names. Times are ns since the Unix epoch.

use std::time::{SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

/// One day in ns.
pub const DAY: i64 = 86_400_000_000_000;

pub fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |d| i64::try_from(d.as_nanos()).unwrap_or(i64::MAX))
}

const PERIOD_FORMAT: &str = "%Y%m%dT%H%M%SZ";

/// `20261122T150000Z`; every second that an i64 of nanoseconds can name has a four-digit year.
pub fn format_utc(seconds: i64) -> String {
    Timestamp::from_second(seconds).unwrap_or_default().strftime(PERIOD_FORMAT).to_string()
}

pub(crate) fn parse_utc(text: &str) -> Option<i64> {
    let time = DateTime::strptime(PERIOD_FORMAT, text).ok()?;
    let seconds = Offset::UTC.to_timestamp(time).ok()?.as_second();
    (text.len() == 16).then_some(seconds)
}
