//! Timestamps of points: strings, and numbers whose unit is inferred from their magnitude.

use jiff::Timestamp;

use crate::number::Literal;
use crate::timestamp::Clock;

/// Infers the unit of a Unix timestamp from its magnitude, and returns it in nanoseconds. Until the
/// year 5138, seconds have at most 11 digits, and each finer unit has three more.
pub fn unit(timestamp: f64) -> i64 {
    match timestamp.abs() {
        timestamp if timestamp < 1e11 => 1_000_000_000,
        timestamp if timestamp < 1e14 => 1_000_000,
        timestamp if timestamp < 1e17 => 1_000,
        _ => 1,
    }
}

/// Nanoseconds since the Unix epoch, with the inferred [`unit`].
pub fn of_number(number: Literal) -> Option<i64> {
    match number {
        Literal::Whole(count) => of_integer(i64::try_from(count).ok()?),
        Literal::Negative(count) => of_integer(count),
        Literal::Float(count) => of_float(count),
    }
}

#[inline]
pub(crate) fn of_integer(count: i64) -> Option<i64> {
    count.checked_mul(unit(count as f64))
}

fn of_float(count: f64) -> Option<i64> {
    /// This is a little below `i64::MAX`, at which the cast would saturate silently.
    const MAX_COUNT: f64 = 9e18;

    if count.abs() >= MAX_COUNT {
        return None;
    }
    // The whole part is scaled as an integer, since a float is too coarse for nanoseconds.
    let unit = unit(count);
    let whole_ns = (count.trunc() as i64).checked_mul(unit)?;
    let fraction_ns = (count.fract() * unit as f64).round() as i64;
    whole_ns.checked_add(fraction_ns)
}

/// Nanoseconds since the Unix epoch of a string that has a zone.
pub fn of_text(clock: &mut Clock, text: &str) -> Option<i64> {
    if let Some((time, has_zone)) = clock.read(text.as_bytes())
        && has_zone
    {
        return Some(time);
    }
    // The library is slower, but knows more spellings.
    let timestamp: Timestamp = text.parse().ok()?;
    i64::try_from(timestamp.as_nanosecond()).ok()
}
