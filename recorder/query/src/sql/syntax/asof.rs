//! The forms of `ASOF JOIN`. Each becomes a join whose condition passes the comparison of the times
//! to the function [`ASOF`].
//!
//! | form | rows without a match |
//! |---|---|
//! | `ASOF JOIN b MATCH_CONDITION (a.time >= b.time) ON a.k = b.k`, as in Snowflake | kept |
//! | `ASOF JOIN b ON a.k = b.k AND a.time >= b.time` or `USING (k, time)`, as in DuckDB | dropped |
//! | `ASOF LEFT JOIN b` with any of these conditions | kept |
//!
//! That call *marks* the join, which `sql::asof` later replaces in the logical plan.

use datafusion::execution::SessionState;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr as logical;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Ident, Join, JoinConstraint, JoinOperator, ObjectName, Value,
};

use super::nodes::{binary, call, folded, literal, take};
use crate::sql::asof::{ASOF, USAGE};

/// The parser requires `MATCH_CONDITION`, so `tokens` gives DuckDB's forms one of these as a
/// placeholder. No statement can contain them.
pub(super) const INNER_MARK: &str = "$asof inner";
pub(super) const LEFT_MARK: &str = "$asof left";

#[derive(Debug, thiserror::Error)]
pub(in crate::sql) enum AsOfSyntaxError {
    #[error(
        "ASOF JOIN needs a comparison of the times: write ON a.pump = b.pump AND a.time >= b.time, or {}",
        USAGE.trim_start_matches("write ")
    )]
    NoTimes,
    #[error("USING needs the names of both tables in MATCH_CONDITION: (a.time >= b.time)")]
    UnqualifiedTimes,
    #[error("ASOF JOIN cannot be NATURAL")]
    Natural,
}

/// Translates a join if it is an as-of join. Fails if it has no valid condition.
pub(in crate::sql) fn translate(join: &mut Join) -> Result<(), AsOfSyntaxError> {
    remove_repeated_keys(&mut join.join_operator);
    let JoinOperator::AsOf { match_condition, constraint } = &mut join.join_operator else {
        return Ok(());
    };
    let constraint = std::mem::replace(constraint, JoinConstraint::None);
    join.join_operator = match literal(match_condition) {
        Some(Value::Placeholder(mark)) if mark == INNER_MARK => {
            JoinOperator::Inner(mark_times(constraint)?)
        }
        Some(Value::Placeholder(mark)) if mark == LEFT_MARK => {
            JoinOperator::LeftOuter(mark_times(constraint)?)
        }
        _ => JoinOperator::LeftOuter(with_keys(take(match_condition), constraint)?),
    };
    Ok(())
}

/// Marks the comparison of the times in DuckDB's forms.
fn mark_times(constraint: JoinConstraint) -> Result<JoinConstraint, AsOfSyntaxError> {
    match constraint {
        JoinConstraint::On(condition) => {
            let (keys, times): (Vec<Expr>, Vec<Expr>) =
                conjuncts(condition).into_iter().partition(is_equality);
            let times = times.into_iter().reduce(both).ok_or(AsOfSyntaxError::NoTimes)?;
            Ok(JoinConstraint::On(keys.into_iter().fold(marked(times), both)))
        }
        // Only the planner knows the tables of these columns. A repeated last one tells
        // `has_time_in_using` that it is the time.
        JoinConstraint::Using(mut columns) => {
            let time = columns.last().ok_or(AsOfSyntaxError::NoTimes)?.clone();
            columns.push(time);
            Ok(JoinConstraint::Using(columns))
        }
        JoinConstraint::Natural | JoinConstraint::None => Err(AsOfSyntaxError::NoTimes),
    }
}

/// A column that the statement itself repeats in `USING` changes nothing, and must not be taken for
/// the mark.
fn remove_repeated_keys(operator: &mut JoinOperator) {
    let (JoinOperator::Join(constraint)
    | JoinOperator::Inner(constraint)
    | JoinOperator::Left(constraint)
    | JoinOperator::LeftOuter(constraint)) = operator
    else {
        return;
    };
    if let JoinConstraint::Using(columns) = constraint {
        columns.dedup_by_key(|column| column.0.last().and_then(|part| part.as_ident()).map(folded));
    }
}

/// Whether a planned join is that of `ASOF JOIN … USING`.
pub(super) fn has_time_in_using(join: &logical::Join) -> bool {
    join.join_constraint == logical::JoinConstraint::Using
        && matches!(join.join_type, logical::JoinType::Inner | logical::JoinType::Left)
        && matches!(&join.on[..], [.., before, last] if before == last)
}

/// Replaces the equality of the last column of `USING` by the marked `>=`.
pub(super) fn compare_last_key(
    mut join: logical::Join,
    state: &SessionState,
) -> datafusion::error::Result<logical::Join> {
    let repeated = join.on.split_off(join.on.len() - 2);
    let (left_time, right_time) = repeated[0].clone();
    let times = state.udf(ASOF)?.call(vec![left_time.gt_eq(right_time)]);
    join.filter = Some(match join.filter.take() {
        Some(filter) => times.and(filter),
        None => times,
    });
    Ok(join)
}

/// The whole condition of the form with `MATCH_CONDITION`.
fn with_keys(times: Expr, constraint: JoinConstraint) -> Result<JoinConstraint, AsOfSyntaxError> {
    let keys = match constraint {
        JoinConstraint::On(keys) => keys,
        JoinConstraint::Using(columns) => {
            equal_columns(&times, &columns).ok_or(AsOfSyntaxError::UnqualifiedTimes)?
        }
        JoinConstraint::None => return Ok(JoinConstraint::On(marked(times))),
        JoinConstraint::Natural => return Err(AsOfSyntaxError::Natural),
    };
    Ok(JoinConstraint::On(both(marked(times), keys)))
}

fn marked(times: Expr) -> Expr {
    Expr::Function(call(ASOF, [times]))
}

fn both(one: Expr, other: Expr) -> Expr {
    binary(one, BinaryOperator::And, other)
}

fn is_equality(condition: &Expr) -> bool {
    matches!(condition, Expr::BinaryOp { op: BinaryOperator::Eq, .. })
}

/// The conditions that `AND` joins, without their brackets.
fn conjuncts(condition: Expr) -> Vec<Expr> {
    let mut found = Vec::new();
    let mut unvisited = vec![condition];
    while let Some(next) = unvisited.pop() {
        match next {
            Expr::Nested(inner) => unvisited.push(*inner),
            Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
                unvisited.extend([*right, *left])
            }
            other => found.push(other),
        }
    }
    found
}

/// `a.pump = b.pump` for USING (pump), with the tables of the condition.
fn equal_columns(condition: &Expr, columns: &[ObjectName]) -> Option<Expr> {
    let (one, other) = match condition {
        Expr::Nested(inner) => return equal_columns(inner, columns),
        Expr::BinaryOp { left, op: BinaryOperator::And, .. } => {
            return equal_columns(left, columns);
        }
        Expr::BinaryOp { left, right, .. } => (table_of(left)?, table_of(right)?),
        _ => return None,
    };
    let equalities = columns.iter().map(|column| Expr::BinaryOp {
        left: qualified(one, column),
        op: BinaryOperator::Eq,
        right: qualified(other, column),
    });
    equalities.reduce(both)
}

fn qualified(table: &[Ident], column: &ObjectName) -> Box<Expr> {
    let column = column.0.iter().filter_map(|part| part.as_ident());
    Box::new(Expr::CompoundIdentifier(table.iter().chain(column).cloned().collect()))
}

fn table_of(column: &Expr) -> Option<&[Ident]> {
    let Expr::CompoundIdentifier(parts) = column else { return None };
    parts.split_last().map(|(_, table)| table)
}
