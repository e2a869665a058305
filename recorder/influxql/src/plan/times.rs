//! Splits `WHERE` into a time range, which limits the scan, and the rest, which filters its rows.
//!
//! Comparisons with `time` can only be joined by AND, so they always give a single range.

use crate::error::QueryError;
use crate::formula::ScalarFunction;
use crate::plan::constant::{QueryClock, fold_constants, parse_time};
use crate::statement::{Expr, Literal, Op};

/// An inclusive time range, in nanoseconds since the Unix epoch. A missing end is open.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TimeRange {
    pub first: Option<i64>,
    pub last: Option<i64>,
}

impl TimeRange {
    pub fn intersection(self, other: Self) -> Self {
        Self {
            first: tighter_bound(self.first, other.first, i64::max),
            last: tighter_bound(self.last, other.last, i64::min),
        }
    }

    pub fn is_unbounded(self) -> bool {
        self.first.is_none() && self.last.is_none()
    }

    /// The range with the limits of `i64` in place of open ends.
    pub fn range(self) -> std::ops::RangeInclusive<i64> {
        self.first.unwrap_or(i64::MIN)..=self.last.unwrap_or(i64::MAX)
    }
}

fn tighter_bound(a: Option<i64>, b: Option<i64>, choose: fn(i64, i64) -> i64) -> Option<i64> {
    match (a, b) {
        (Some(a), Some(b)) => Some(choose(a, b)),
        (a, b) => a.or(b),
    }
}

/// Removes the comparisons with `time` from a condition, and folds the constants of the rest.
pub(crate) fn split_time_range(
    condition: Option<&Expr>,
    clock: QueryClock<'_>,
) -> Result<(TimeRange, Option<Expr>), QueryError> {
    let Some(condition) = condition else { return Ok((TimeRange::default(), None)) };
    let (times, rest) = extract_times(condition, clock)?;
    let rest = rest.map(|rest| fold_constants(&rest, clock));
    Ok((times, rest.filter(|rest| *rest != Expr::Literal(Literal::Boolean(true)))))
}

/// Returns the time range of a condition, and what is left of the condition without it.
fn extract_times(
    expr: &Expr,
    clock: QueryClock<'_>,
) -> Result<(TimeRange, Option<Expr>), QueryError> {
    match expr {
        Expr::Binary(Op::And, left, right) => {
            let (left_times, left) = extract_times(left, clock)?;
            let (right_times, right) = extract_times(right, clock)?;
            let rest = match (left, right) {
                (Some(left), Some(right)) => {
                    Some(Expr::Binary(Op::And, Box::new(left), Box::new(right)))
                }
                (left, right) => left.or(right),
            };
            Ok((left_times.intersection(right_times), rest))
        }
        Expr::Binary(Op::Or, left, right) => {
            if expr.any(Expr::is_time) {
                return Err(QueryError::new(
                    format!("`{expr}` combines a time condition with OR"),
                    "times can only be joined by AND; send two queries for two ranges",
                ));
            }
            check_condition(left)?;
            check_condition(right)?;
            Ok((TimeRange::default(), Some(expr.clone())))
        }
        Expr::Binary(op, left, right) if left.is_time() => {
            Ok((compared_range(*op, right, clock)?, None))
        }
        Expr::Binary(op, left, right) if right.is_time() => {
            Ok((compared_range(op.swapped(), left, clock)?, None))
        }
        other => {
            check_condition(other)?;
            Ok((TimeRange::default(), Some(other.clone())))
        }
    }
}

/// The times for which `time <op> <bound>` holds.
fn compared_range(op: Op, bound: &Expr, clock: QueryClock<'_>) -> Result<TimeRange, QueryError> {
    let invalid = || {
        QueryError::new(
            format!("`time {} {bound}` compares a time with something else", op.symbol()),
            "write time > now() - 1h, time >= '2024-06-01 12:00:00' or time < 1717200000000ms",
        )
    };
    if is_unquoted_date(bound) {
        return Err(QueryError::new(
            format!("`{bound}` without quotes is a subtraction"),
            "put the date in quotes: time >= '2024-06-01'",
        ));
    }

    let ns = match fold_constants(bound, clock) {
        Expr::Literal(Literal::Time(ns) | Literal::Duration(ns) | Literal::Integer(ns)) => ns,
        Expr::Literal(Literal::Float(ns)) => ns as i64,
        Expr::Literal(Literal::Text(text)) => parse_time(&text, clock.zone).ok_or_else(invalid)?,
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
fn is_unquoted_date(expr: &Expr) -> bool {
    let is_integer = |expr: &Expr| matches!(expr, Expr::Literal(Literal::Integer(_)));
    let Expr::Binary(Op::Subtract, left, day) = expr else { return false };
    let Expr::Binary(Op::Subtract, year, month) = &**left else { return false };
    is_integer(year) && is_integer(month) && is_integer(day)
}

/// Rejects conditions that are not boolean, and functions of several rows.
fn check_condition(expr: &Expr) -> Result<(), QueryError> {
    match expr {
        Expr::Binary(Op::And | Op::Or, left, right) => {
            check_condition(left)?;
            return check_condition(right);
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

    let mut forbidden_call = None;
    expr.walk(&mut |expr| {
        if let Expr::Call(name, args) = expr
            && name != "now"
            && ScalarFunction::named(name).is_none_or(|function| function.arity() != args.len())
        {
            forbidden_call = Some(expr);
        }
    });
    match forbidden_call {
        Some(call) => Err(QueryError::new(
            format!("`{call}` is not allowed in WHERE"),
            "only scalar functions are allowed, such as abs(); for others select from a subquery",
        )),
        None => Ok(()),
    }
}
