//! The lengths of intervals and time units, where they are constant.

use datafusion::common::ScalarValue;
use datafusion::logical_expr::Expr;

use super::temporal::constant_interval;

pub(crate) const SECOND: i64 = 1_000_000_000;

/// The length of a literal interval in ns. Months have no constant length.
pub(crate) fn interval(expr: &Expr) -> Option<i64> {
    match expr {
        Expr::Literal(value, _) => length(value),
        Expr::Cast(cast) => interval(&cast.expr),
        Expr::Alias(alias) => interval(&alias.expr),
        other => length(&ScalarValue::IntervalMonthDayNano(constant_interval(other))),
    }
}

pub(crate) fn length(value: &ScalarValue) -> Option<i64> {
    match value {
        ScalarValue::IntervalMonthDayNano(Some(it)) if it.months == 0 => {
            i64::from(it.days).checked_mul(86_400 * SECOND)?.checked_add(it.nanoseconds)
        }
        ScalarValue::IntervalDayTime(Some(it)) => i64::from(it.days)
            .checked_mul(86_400 * SECOND)?
            .checked_add(i64::from(it.milliseconds) * 1_000_000),
        _ => None,
    }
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
