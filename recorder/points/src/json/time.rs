//! Timestamps of points: strings, and numbers whose unit is inferred from their magnitude.

use jiff::Timestamp;

use crate::number::Literal;
use crate::timestamp::Clock;

/// The unit of a Unix timestamp in ns, from its magnitude: until the year 5138, seconds have at most 11 digits.
pub fn unit(size: f64) -> i64 {
    match size.abs() {
        size if size < 1e11 => 1_000_000_000,
        size if size < 1e14 => 1_000_000,
        size if size < 1e17 => 1_000,
        _ => 1,
    }
}

/// Nanoseconds since the Unix epoch, with the inferred [`unit`].
pub fn of_number(number: Literal) -> Option<i64> {
    let whole = match number {
        Literal::Whole(number) => i64::try_from(number).ok()?,
        Literal::Negative(number) => number,
        Literal::Float(number) => {
            if number.abs() >= 9e18 {
                return None;
            }
            let unit = unit(number);
            let part = (number.fract() * unit as f64).round() as i64;
            return (number.trunc() as i64).checked_mul(unit)?.checked_add(part);
        }
    };
    whole.checked_mul(unit(whole as f64))
}

/// Nanoseconds since the Unix epoch of a string that has a zone.
pub fn of_text(clock: &mut Clock, text: &str) -> Option<i64> {
    match clock.read(text.as_bytes()) {
        Some((time, true)) => Some(time),
        _ => i64::try_from(text.parse::<Timestamp>().ok()?.as_nanosecond()).ok(),
    }
}
