//! RFC 3339 text of a time in nanoseconds.

use datafusion::arrow::array::temporal_conversions::as_datetime_with_timezone;
use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::datatypes::TimestampSecondType;

const SECOND_NS: i128 = 1_000_000_000;
const DAY_NS: i128 = 86_400 * SECOND_NS;

/// `2026-11-22T00:15:50.000000001Z`: always nine digits, so that strings sort as times do.
///
/// `ns` counts from the Unix epoch and may be negative. A time in another `zone` than UTC is that
/// of its clocks, with their offset; one without a zone has neither `Z` nor offset.
pub(crate) fn rfc3339(ns: i128, zone: Option<&str>) -> String {
    match zone {
        None => date_time(ns),
        Some("UTC" | "+00:00") => date_time(ns) + "Z",
        Some(zone) => in_zone(ns, zone).unwrap_or_else(|| date_time(ns) + "Z"),
    }
}

/// The date of a day since the epoch. As in ISO 8601, a year that has not four digits has a sign.
pub(super) fn date(days: i32) -> String {
    let (year, month, day) = civil_date(days.into());
    match year {
        0..=9999 => format!("{year:04}-{month:02}-{day:02}"),
        _ => format!("{year:+05}-{month:02}-{day:02}"),
    }
}

/// The local time with its offset. `None` for a zone or a time that the calendar does not know.
fn in_zone(ns: i128, zone: &str) -> Option<String> {
    let seconds = i64::try_from(ns.div_euclid(SECOND_NS)).ok()?;
    let zone: Tz = zone.parse().ok()?;
    let local = as_datetime_with_timezone::<TimestampSecondType>(seconds, zone)?;
    let offset_seconds = local.naive_local().signed_duration_since(local.naive_utc()).num_seconds();
    Some(format!("{}{}", date_time(ns + i128::from(offset_seconds) * SECOND_NS), local.offset()))
}

/// The date and the time of day, without a zone.
fn date_time(ns: i128) -> String {
    let days = ns.div_euclid(DAY_NS);
    let ns_of_day = ns.rem_euclid(DAY_NS);
    let (year, month, day) = civil_date(days as i64);
    let seconds = ns_of_day / SECOND_NS;
    format!(
        "{year:04}-{month:02}-{day:02}T{:02}:{:02}:{:02}.{:09}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60,
        ns_of_day % SECOND_NS
    )
}

/// The year, month and day of a day since the epoch. Arrow's times go beyond the year 9999, where
/// jiff ends. The calendar repeats after 400 years, so jiff gets the day within such a cycle.
fn civil_date(days: i64) -> (i64, i8, i8) {
    const CYCLE_DAYS: i64 = 146_097;
    let time = jiff::Timestamp::from_second(days.rem_euclid(CYCLE_DAYS) * 86_400);
    let date = jiff::tz::Offset::UTC.to_datetime(time.unwrap_or_default());
    (i64::from(date.year()) + 400 * days.div_euclid(CYCLE_DAYS), date.month(), date.day())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prints_known_times() {
        let utc = |ns| rfc3339(ns, Some("UTC"));
        assert_eq!(utc(0), "1970-01-01T00:00:00.000000000Z");
        assert_eq!(utc(253_402_300_800_000_000_000), "10000-01-01T00:00:00.000000000Z");
        assert_eq!(utc(-1), "1969-12-31T23:59:59.999999999Z");
        assert_eq!(utc(951_782_400_000_000_001), "2000-02-29T00:00:00.000000001Z");
        assert_eq!(utc(1_795_306_550_123_000_000), "2026-11-22T00:15:50.123000000Z");
    }

    #[test]
    fn every_day_has_a_date() {
        assert_eq!(date(0), "1970-01-01");
        assert_eq!(date(-719_529), "-0001-12-31");
        assert_eq!(date(i32::MAX), "+5881580-07-11");
    }

    #[test]
    fn clocks_of_other_zones_are_read_with_their_offset() {
        // The last nanosecond of summer time in Europe in 2026, and the next one.
        let change = 1_792_890_000_000_000_000;
        let berlin = |ns| rfc3339(ns, Some("Europe/Berlin"));
        assert_eq!(berlin(change - 1), "2026-10-25T02:59:59.999999999+02:00");
        assert_eq!(berlin(change), "2026-10-25T02:00:00.000000000+01:00");
        assert_eq!(rfc3339(-1, Some("-05:30")), "1969-12-31T18:29:59.999999999-05:30");
        assert_eq!(rfc3339(0, Some("Europe/London")), "1970-01-01T01:00:00.000000000+01:00");
        assert_eq!(rfc3339(0, None), "1970-01-01T00:00:00.000000000");
    }
}
