//! Constant folding: computes the parts of an expression that need no row, such as `now() - 1h`.
//!
//! All arithmetic with times and durations happens here, because formulas have neither.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use crate::formula::{IntegerDivision, ScalarFunction, apply_operator, literal_value};
use crate::statement::{Expr, Literal, Op};
use crate::value::Value;

/// The time of `now()`, and the time zone.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueryClock<'a> {
    /// Nanoseconds since the Unix epoch.
    pub now: i64,
    /// The zone of times that are written without an offset. The default is UTC.
    pub zone: Option<&'a TimeZone>,
}

/// Folds all constant subexpressions.
pub(crate) fn fold_constants(expr: &Expr, clock: QueryClock<'_>) -> Expr {
    match expr {
        Expr::Call(name, args) if name == "now" && args.is_empty() => {
            Expr::Literal(Literal::Time(clock.now))
        }
        Expr::Call(name, args) => {
            let args: Vec<Expr> = args.iter().map(|arg| fold_constants(arg, clock)).collect();
            fold_call(name, &args).unwrap_or_else(|| Expr::Call(name.clone(), args))
        }
        Expr::Binary(op, left, right) => {
            let left = fold_constants(left, clock);
            let right = fold_constants(right, clock);
            let constant = match (&left, &right) {
                (Expr::Literal(a), Expr::Literal(b)) => fold_operator(*op, a, b, clock.zone),
                // A constant side of AND or OR either has no effect, or decides the result.
                (Expr::Literal(Literal::Boolean(value)), other)
                | (other, Expr::Literal(Literal::Boolean(value))) => match (op, value) {
                    (Op::And, true) | (Op::Or, false) => return other.clone(),
                    (Op::And, false) | (Op::Or, true) => Some(Literal::Boolean(*value)),
                    _ => None,
                },
                _ => None,
            };
            match constant {
                Some(literal) => Expr::Literal(literal),
                None => Expr::Binary(*op, Box::new(left), Box::new(right)),
            }
        }
        other => other.clone(),
    }
}

/// The value of a scalar function whose arguments are all literals.
fn fold_call(name: &str, args: &[Expr]) -> Option<Expr> {
    let function = ScalarFunction::named(name).filter(|function| function.arity() == args.len())?;
    let mut values = Vec::new();
    for arg in args {
        let Expr::Literal(literal) = arg else { return None };
        values.push(literal_value(literal));
    }
    Literal::of(&function.apply(&values[0], values.get(1))).map(Expr::Literal)
}

/// Applies an operator to two literals. Returns `None` if their types do not allow it.
fn fold_operator(op: Op, a: &Literal, b: &Literal, zone: Option<&TimeZone>) -> Option<Literal> {
    use Literal::{Boolean, Duration, Float, Integer, Text, Time};
    Some(match (op, a, b) {
        // A string beside a time or a duration is a time.
        (_, Text(text), Time(_) | Duration(_)) => {
            return fold_operator(op, &Time(parse_time(text, zone)?), b, zone);
        }
        (_, Time(_) | Duration(_), Text(text)) => {
            return fold_operator(op, a, &Time(parse_time(text, zone)?), zone);
        }

        (Op::Add, Duration(a), Duration(b)) => Duration(a.saturating_add(*b)),
        (Op::Subtract, Duration(a), Duration(b)) => Duration(a.saturating_sub(*b)),
        (Op::Multiply, Duration(ns), Integer(by)) | (Op::Multiply, Integer(by), Duration(ns)) => {
            Duration(ns.saturating_mul(*by))
        }
        (Op::Multiply, Duration(ns), Float(by)) | (Op::Multiply, Float(by), Duration(ns)) => {
            Duration((*ns as f64 * by) as i64)
        }
        (Op::Divide, Duration(ns), Integer(by)) if *by != 0 => Duration(ns.saturating_div(*by)),
        (Op::Divide, Duration(ns), Float(by)) if *by != 0.0 => Duration((*ns as f64 / by) as i64),

        // An integer counts nanoseconds: it is a time beside a duration, and the other way round.
        (Op::Add, Time(ns) | Integer(ns), Duration(by))
        | (Op::Add, Duration(by), Time(ns) | Integer(ns))
        | (Op::Add, Time(ns), Integer(by)) => Time(ns.saturating_add(*by)),
        (Op::Subtract, Time(ns) | Integer(ns), Duration(by))
        | (Op::Subtract, Time(ns), Integer(by)) => Time(ns.saturating_sub(*by)),
        (Op::Subtract, Time(a), Time(b)) => Duration(a.saturating_sub(*b)),
        (_, Time(a), Time(b)) | (_, Duration(a), Duration(b)) if op.is_condition() => {
            return fold_values(op, &Value::Integer(*a), &Value::Integer(*b));
        }
        (_, Time(_) | Duration(_), _) | (_, _, Time(_) | Duration(_)) => return None,

        (Op::Add, Text(a), Text(b)) => Text(format!("{a}{b}")),
        (Op::And, Boolean(a), Boolean(b)) => Boolean(*a && *b),
        _ => return fold_values(op, &literal_value(a), &literal_value(b)),
    })
}

fn fold_values(op: Op, a: &Value, b: &Value) -> Option<Literal> {
    Literal::of(&apply_operator(op, a, b, IntegerDivision::ToFloat))
}

/// Parses a time as nanoseconds since the Unix epoch: `2024-06-01`, `2024-06-01 00:10:00.5` or RFC
/// 3339.
pub(crate) fn parse_time(text: &str, zone: Option<&TimeZone>) -> Option<i64> {
    let stamp = match text.parse::<Timestamp>() {
        Ok(stamp) => stamp,
        Err(_) => {
            let local: DateTime = text.parse().ok()?;
            local.to_zoned(zone.cloned().unwrap_or(TimeZone::UTC)).ok()?.timestamp()
        }
    };
    i64::try_from(stamp.as_nanosecond()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_times() {
        let berlin = TimeZone::get("Europe/Berlin").unwrap();
        for (text, seconds) in [
            ("2024-06-01", 1_717_192_800),
            ("2024-06-01 00:10:00", 1_717_193_400),
            ("2024-06-01T00:10:00Z", 1_717_200_600),
            ("2024-06-01T00:10:00+01:00", 1_717_197_000),
        ] {
            assert_eq!(parse_time(text, Some(&berlin)), Some(seconds * 1_000_000_000), "{text}");
        }
        for invalid in ["", "2024", "now", "2024-13-01", "3024-01-01"] {
            assert_eq!(parse_time(invalid, None), None, "{invalid}");
        }
    }
}
