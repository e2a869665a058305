//! Converts between nanoseconds and the durations of InfluxDB.

use std::time::Duration;

use tidewire_text::duration::{parse_duration, saturating_nanos, sum_terms};

/// Parses a duration as Go prints it, such as `168h0m0s`.
pub fn parse_go_duration(text: &str) -> Option<i64> {
    sum_terms(text, |sum: i64, count, unit| {
        let unit_nanos = saturating_nanos(parse_duration(&format!("1{unit}"))?);
        sum.checked_add(count.checked_mul(unit_nanos)?)
    })
}

/// Writes the duration of a retention policy as InfluxQL takes it, in the largest unit that divides
/// it.
pub fn format_retention(nanos: i64) -> String {
    if nanos == 0 {
        return "INF".to_owned();
    }
    let seconds = Duration::from_nanos(nanos.unsigned_abs()).as_secs();
    for (unit_seconds, symbol) in [(86_400, "d"), (3_600, "h"), (60, "m")] {
        if seconds.is_multiple_of(unit_seconds) {
            return format!("{}{symbol}", seconds / unit_seconds);
        }
    }
    format!("{seconds}s")
}
