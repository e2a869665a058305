//! Extracts the time range from a condition.

use crate::error::QueryError;
use crate::formula::Math;
use crate::plan::constant::{Clock, fold, time};
use crate::statement::{Expr, Literal, Op};

/// An inclusive time range. A missing end is open.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TimeRange {
    pub first: Option<i64>,
    pub last: Option<i64>,
}

impl TimeRange {
    /// The intersection.
    pub fn and(self, other: Self) -> Self {
        let later = |a: i64, b: i64| a.max(b);
        let earlier = |a: i64, b: i64| a.min(b);
        Self {
            first: either(self.first, other.first, later),
            last: either(self.last, other.last, earlier),
        }
    }

    /// With the limits of `i64` for open ends.
    pub fn range(self) -> std::ops::RangeInclusive<i64> {
        self.first.unwrap_or(i64::MIN)..=self.last.unwrap_or(i64::MAX)
    }
}

fn either(a: Option<i64>, b: Option<i64>, choose: fn(i64, i64) -> i64) -> Option<i64> {
    match (a, b) {
        (Some(a), Some(b)) => Some(choose(a, b)),
        (a, b) => a.or(b),
    }
}

/// Removes the comparisons with `time` from a condition, and folds the constants of the rest.
pub(crate) fn split(
    condition: Option<&Expr>,
    clock: Clock<'_>,
) -> Result<(TimeRange, Option<Expr>), QueryError> {
    let Some(condition) = condition else { return Ok((TimeRange::default(), None)) };
    let (times, rest) = part(condition, clock)?;
    let rest = rest.map(|rest| fold(&rest, clock));
    Ok((times, rest.filter(|rest| *rest != Expr::Literal(Literal::Boolean(true)))))
}

fn part(expr: &Expr, clock: Clock<'_>) -> Result<(TimeRange, Option<Expr>), QueryError> {
    match expr {
        Expr::Binary(Op::And, left, right) => {
            let (left_times, left) = part(left, clock)?;
            let (right_times, right) = part(right, clock)?;
            let rest = match (left, right) {
                (Some(left), Some(right)) => {
                    Some(Expr::Binary(Op::And, Box::new(left), Box::new(right)))
                }
                (left, right) => left.or(right),
            };
            Ok((left_times.and(right_times), rest))
        }
        Expr::Binary(Op::Or, left, right) => {
            if expr.any(Expr::is_time) {
                return Err(QueryError::new(
                    format!("`{expr}` combines a time condition with OR"),
                    "times can only be joined by AND; send two queries for two ranges",
                ));
            }
            check(left)?;
            check(right)?;
            Ok((TimeRange::default(), Some(expr.clone())))
        }
        Expr::Binary(op, left, right) if left.is_time() => Ok((range(*op, right, clock)?, None)),
        Expr::Binary(op, left, right) if right.is_time() => {
            Ok((range(op.swapped(), left, clock)?, None))
        }
        other => {
            check(other)?;
            Ok((TimeRange::default(), Some(other.clone())))
        }
    }
}

/// A comparison with `time`.
fn range(op: Op, with: &Expr, clock: Clock<'_>) -> Result<TimeRange, QueryError> {
    let invalid = || {
        QueryError::new(
            format!("`time {} {with}` compares a time with something else", op.symbol()),
            "write time > now() - 1h, time >= '2024-06-01 12:00:00' or time < 1717200000000ms",
        )
    };
    if is_date(with) {
        return Err(QueryError::new(
            format!("`{with}` without quotes is a subtraction"),
            "put the date in quotes: time >= '2024-06-01'",
        ));
    }
    let ns = match fold(with, clock) {
        Expr::Literal(Literal::Time(ns) | Literal::Duration(ns) | Literal::Integer(ns)) => ns,
        Expr::Literal(Literal::Float(ns)) => ns as i64,
        Expr::Literal(Literal::Text(text)) => time(&text, clock.zone).ok_or_else(invalid)?,
        _ => return Err(invalid()),
    };
    Ok(match op {
        Op::Equal => TimeRange { first: Some(ns), last: Some(ns) },
        Op::Greater => TimeRange { first: Some(ns.saturating_add(1)), last: None },
        Op::GreaterEqual => TimeRange { first: Some(ns), last: None },
        Op::Less => TimeRange { first: None, last: Some(ns.saturating_sub(1)) },
        Op::LessEqual => TimeRange { first: None, last: Some(ns) },
        _ => return Err(invalid()),
    })
}

/// Whether this is an unquoted date such as `2024-06-01`.
fn is_date(expr: &Expr) -> bool {
    let number = |expr: &Expr| matches!(expr, Expr::Literal(Literal::Integer(_)));
    let Expr::Binary(Op::Subtract, left, day) = expr else { return false };
    let Expr::Binary(Op::Subtract, year, month) = &**left else { return false };
    number(year) && number(month) && number(day)
}

/// Rejects conditions that are not boolean, and functions of several rows.
fn check(expr: &Expr) -> Result<(), QueryError> {
    match expr {
        Expr::Binary(Op::And | Op::Or, left, right) => {
            check(left)?;
            return check(right);
        }
        Expr::Binary(op, ..) if op.is_condition() => {}
        Expr::Literal(Literal::Boolean(_)) => return Ok(()),
        _ => {
            return Err(QueryError::new(
                format!("`{expr}` is not a condition"),
                "compare it: field > 5, tag = 'text', flag = true",
            ));
        }
    }
    let mut unknown = None;
    expr.walk(&mut |expr| {
        if let Expr::Call(name, args) = expr
            && name != "now"
            && Math::named(name).is_none_or(|math| math.arity() != args.len())
        {
            unknown = Some(expr);
        }
    });
    match unknown {
        Some(call) => Err(QueryError::new(
            format!("`{call}` is not allowed in WHERE"),
            "only scalar functions are allowed, such as abs(); for others select from a subquery",
        )),
        None => Ok(()),
    }
}
