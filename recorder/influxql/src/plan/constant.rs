//! Constant folding.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use crate::formula::{Math, binary, literal};
use crate::statement::{Expr, Literal, Op};
use crate::value::Value;

/// The time of `now()`, and the time zone.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock<'a> {
    /// Nanoseconds since the Unix epoch.
    pub now: i64,
    /// Of times without a zone.
    pub zone: Option<&'a TimeZone>,
}

/// Folds all constant subexpressions.
pub(crate) fn fold(expr: &Expr, clock: Clock<'_>) -> Expr {
    match expr {
        Expr::Call(name, args) if name == "now" && args.is_empty() => {
            Expr::Literal(Literal::Time(clock.now))
        }
        Expr::Call(name, args) => {
            let args: Vec<Expr> = args.iter().map(|arg| fold(arg, clock)).collect();
            call(name, &args).unwrap_or_else(|| Expr::Call(name.clone(), args))
        }
        Expr::Binary(op, left, right) => {
            let (left, right) = (fold(left, clock), fold(right, clock));
            let known = match (&left, &right) {
                (Expr::Literal(a), Expr::Literal(b)) => literals(*op, a, b, clock.zone),
                (Expr::Literal(Literal::Boolean(value)), other)
                | (other, Expr::Literal(Literal::Boolean(value))) => match (op, value) {
                    (Op::And, true) | (Op::Or, false) => return other.clone(),
                    (Op::And, false) | (Op::Or, true) => Some(Literal::Boolean(*value)),
                    _ => None,
                },
                _ => None,
            };
            match known {
                Some(literal) => Expr::Literal(literal),
                None => Expr::Binary(*op, Box::new(left), Box::new(right)),
            }
        }
        other => other.clone(),
    }
}

fn call(name: &str, args: &[Expr]) -> Option<Expr> {
    let math = Math::named(name).filter(|math| math.arity() == args.len())?;
    let values: Option<Vec<Value>> = args
        .iter()
        .map(|arg| match arg {
            Expr::Literal(value) => Some(literal(value)),
            _ => None,
        })
        .collect();
    let values = values?;
    Literal::of(&math.value(&values[0], values.get(1))).map(Expr::Literal)
}

fn literals(op: Op, a: &Literal, b: &Literal, zone: Option<&TimeZone>) -> Option<Literal> {
    use Literal::{Boolean, Duration, Float, Integer, Text, Time};
    Some(match (op, a, b) {
        // A string beside a time or a duration is a time.
        (_, Text(text), Time(_) | Duration(_)) => {
            return literals(op, &Time(time(text, zone)?), b, zone);
        }
        (_, Time(_) | Duration(_), Text(text)) => {
            return literals(op, a, &Time(time(text, zone)?), zone);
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
        (Op::Add, Time(ns) | Integer(ns), Duration(by))
        | (Op::Add, Duration(by), Time(ns) | Integer(ns))
        | (Op::Add, Time(ns), Integer(by)) => Time(ns.saturating_add(*by)),
        (Op::Subtract, Time(ns) | Integer(ns), Duration(by))
        | (Op::Subtract, Time(ns), Integer(by)) => Time(ns.saturating_sub(*by)),
        (Op::Subtract, Time(a), Time(b)) => Duration(a.saturating_sub(*b)),
        (_, Time(a), Time(b)) | (_, Duration(a), Duration(b)) => match op.is_condition() {
            true => {
                return Literal::of(&binary(op, &Value::Integer(*a), &Value::Integer(*b), false));
            }
            false => return None,
        },
        (_, Time(_) | Duration(_), _) | (_, _, Time(_) | Duration(_)) => return None,
        (Op::Add, Text(a), Text(b)) => Text(format!("{a}{b}")),
        (Op::And, Boolean(a), Boolean(b)) => Boolean(*a && *b),
        _ => return Literal::of(&binary(op, &literal(a), &literal(b), false)),
    })
}

/// Parses a time as nanoseconds since the Unix epoch: `2024-06-01`, `2024-06-01 00:10:00.5` or RFC 3339.
pub(crate) fn time(text: &str, zone: Option<&TimeZone>) -> Option<i64> {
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
            assert_eq!(time(text, Some(&berlin)), Some(seconds * 1_000_000_000), "{text}");
        }
        for invalid in ["", "2024", "now", "2024-13-01", "3024-01-01"] {
            assert_eq!(time(invalid, None), None, "{invalid}");
        }
    }
}
