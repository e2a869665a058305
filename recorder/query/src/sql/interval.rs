//! The lengths of intervals and time units, where they are constant.
//!
//! All lengths are in nanoseconds. A day counts as 24 hours, and a month has no constant length.

use datafusion::common::ScalarValue;
use datafusion::logical_expr::Expr;

use super::temporal::constant_interval;

pub(crate) const SECOND: i64 = 1_000_000_000;

/// The length of an interval that is written out, also below a cast, an alias or an integer factor.
pub(crate) fn interval(expr: &Expr) -> Option<i64> {
    match expr {
        Expr::Literal(value, _) => length(value),
        Expr::Cast(cast) => interval(&cast.expr),
        Expr::Alias(alias) => interval(&alias.expr),
        other => length(&ScalarValue::IntervalMonthDayNano(constant_interval(other))),
    }
}

/// The length of a value. `None` if it is no interval, has months, or does not fit 64 bits.
pub(crate) fn length(value: &ScalarValue) -> Option<i64> {
    let (days, nanoseconds) = match value {
        ScalarValue::IntervalMonthDayNano(Some(interval)) if interval.months == 0 => {
            (interval.days, interval.nanoseconds)
        }
        ScalarValue::IntervalDayTime(Some(interval)) => {
            (interval.days, i64::from(interval.milliseconds) * 1_000_000)
        }
        _ => return None,
    };
    i64::from(days).checked_mul(86_400 * SECOND)?.checked_add(nanoseconds)
}

/// The length in ns of a unit of `date_trunc`, if it is constant.
pub(crate) fn unit(expr: &Expr) -> Option<i64> {
    let Expr::Literal(value, _) = expr else { return None };
    let seconds = match value.try_as_str()??.to_lowercase().as_str() {
        "second" => 1,
        "minute" => 60,
        "hour" => 3600,
        "day" => 86_400,
        "week" => 7 * 86_400,
        _ => return None,
    };
    Some(seconds * SECOND)
}
