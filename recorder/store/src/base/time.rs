//! The system clock, and times in file names. Times are ns since the Unix epoch.

use std::time::{SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

/// One day in ns.
pub const DAY: i64 = 86_400_000_000_000;

/// The system's time, limited to the range from 0 to `i64::MAX`.
pub fn now_ns() -> i64 {
    let Ok(since_epoch) = SystemTime::now().duration_since(UNIX_EPOCH) else { return 0 };
    i64::try_from(since_epoch.as_nanos()).unwrap_or(i64::MAX)
}

const NAME_FORMAT: &str = "%Y%m%dT%H%M%SZ";

/// All names are equally long, since every time that fits into an i64 of ns has a four-digit year.
const NAME_BYTES: usize = "20261122T150000Z".len();

/// Formats seconds since the Unix epoch for a file name, as in `20261122T150000Z`.
pub fn format_utc(seconds: i64) -> String {
    Timestamp::from_second(seconds).unwrap_or_default().strftime(NAME_FORMAT).to_string()
}

/// The inverse of [`format_utc`].
pub(crate) fn parse_utc(text: &str) -> Option<i64> {
    let time = DateTime::strptime(NAME_FORMAT, text).ok()?;
    let seconds = Offset::UTC.to_timestamp(time).ok()?.as_second();
    (text.len() == NAME_BYTES).then_some(seconds)
}
