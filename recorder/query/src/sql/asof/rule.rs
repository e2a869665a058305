//! Reads from the conditions of an as-of join which rows match.
//!
//! There are three kinds of condition: *keys* (`a.pump = b.pump`), one *comparison* of the times
//! (`a.time >= b.time`), and *tolerances* (`a.time - b.time <= INTERVAL '1 minute'`). The last two
//! kinds arrive within the call that marks the join.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, Join, LogicalPlan, Operator, cast, lit,
};

use super::mark::{USAGE, marked};
use super::merge::MatchCondition;
use crate::source::time_type;
use crate::sql::interval;

/// The corresponding expressions of a join's two sides.
#[derive(Debug)]
pub(super) struct ExprPair {
    pub left: Expr,
    pub right: Expr,
}

/// The conditions of an as-of join, by kind.
pub(super) struct MatchRule {
    pub keys: Vec<ExprPair>,
    pub times: ExprPair,
    pub condition: MatchCondition,
    /// Tolerances that the merge cannot apply. If the nearest row fails one, so do all that are
    /// further away.
    pub checks: Vec<Expr>,
}

impl MatchRule {
    pub fn of(join: &Join) -> Result<Self> {
        let (keys, time_conditions) = keys_and_time_conditions(join)?;

        // A condition that is neither a tolerance nor a comparison is kept as `None`, and refused.
        let mut comparisons = Vec::new();
        let mut tolerances = Vec::new();
        for condition in time_conditions {
            if let Some(tolerance) = Tolerance::of(condition, join) {
                tolerances.push(tolerance);
            } else {
                comparisons
                    .push(JoinOperands::of(condition, join).filter(JoinOperands::is_inequality));
            }
        }
        let [Some(comparison)] = &comparisons[..] else {
            return plan_err!(
                "an ASOF JOIN takes one comparison of the two times, and a tolerance with <= and an interval without months: {USAGE}"
            );
        };
        comparison.require_times(join)?;

        let condition = MatchCondition {
            is_forward: matches!(comparison.op_from_left(), Operator::Lt | Operator::LtEq),
            is_strict: matches!(comparison.op, Operator::Lt | Operator::Gt),
            ..MatchCondition::default()
        };
        let times = ExprPair { left: comparison.left.clone(), right: comparison.right.clone() };
        let mut rule = Self { keys, times, condition, checks: Vec::new() };
        for tolerance in tolerances {
            tolerance.difference.require_times(join)?;
            rule.add_tolerance(tolerance)?;
        }
        Ok(rule)
    }

    /// Leaves a tolerance on the matched times to the merge, and turns any other into a check.
    fn add_tolerance(&mut self, tolerance: Tolerance) -> Result<()> {
        let Tolerance { difference, max } = tolerance;
        let is_of_matched_times =
            difference.left == self.times.left && difference.right == self.times.right;
        let grows_with_distance = difference.is_left_first != self.condition.is_forward;
        // The manual has always given `a.time - b.time` as the distance of the two times, for both
        // directions.
        if is_of_matched_times && (grows_with_distance || difference.is_left_first) {
            let tightest = self.condition.max_gap.map_or(max, |other| other.min(max));
            self.condition.max_gap = Some(tightest);
            return Ok(());
        }

        if !grows_with_distance {
            return plan_err!(
                "the tolerance of an ASOF JOIN subtracts the earlier time from the later one: swap {} and {}",
                difference.left,
                difference.right
            );
        }
        if difference.right.column_refs() != self.times.right.column_refs() {
            return plan_err!(
                "the tolerance of an ASOF JOIN must be on the time that it matches, {}: test {} in WHERE or CASE",
                self.times.right,
                difference.right
            );
        }

        let left = cast(difference.left, time_type());
        let right = cast(difference.right, time_type());
        let max = lit(ScalarValue::new_interval_mdn(0, 0, max));
        let check = if difference.is_left_first {
            left.lt_eq(right + max)
        } else {
            right.lt_eq(left + max)
        };
        self.checks.push(check);
        Ok(())
    }
}

fn keys_and_time_conditions(join: &Join) -> Result<(Vec<ExprPair>, Vec<&Expr>)> {
    let mut keys: Vec<_> =
        join.on.iter().cloned().map(|(left, right)| ExprPair { left, right }).collect();
    let mut time_conditions = Vec::new();
    for condition in join.filter.iter().flat_map(split_conjunction) {
        if let Some(marked) = marked(condition) {
            time_conditions.extend(split_conjunction(marked));
        } else if let Some(equal) = JoinOperands::of(condition, join)
            && equal.op == Operator::Eq
        {
            keys.push(ExprPair { left: equal.left, right: equal.right });
        } else {
            return plan_err!("ON of an ASOF JOIN takes equal columns only, not {condition}");
        }
    }
    Ok((keys, time_conditions))
}

/// An operator with one operand from each side of the join.
struct JoinOperands {
    left: Expr,
    right: Expr,
    op: Operator,
    /// The operand of the left side is written before the operator.
    is_left_first: bool,
}

impl JoinOperands {
    fn of(expr: &Expr, join: &Join) -> Option<Self> {
        let Expr::BinaryExpr(BinaryExpr { left: first, op, right: second }) = expr else {
            return None;
        };
        let is_left_first = reads_only(first, &join.left);
        let (left, right) = if is_left_first { (first, second) } else { (second, first) };
        if !reads_only(left, &join.left) || !reads_only(right, &join.right) {
            return None;
        }
        Some(Self { left: Expr::clone(left), right: Expr::clone(right), op: *op, is_left_first })
    }

    fn is_inequality(&self) -> bool {
        matches!(self.op, Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq)
    }

    /// The comparison as it would be written with the left side first.
    fn op_from_left(&self) -> Operator {
        if self.is_left_first { self.op } else { self.op.swap().unwrap_or(self.op) }
    }

    fn require_times(&self, join: &Join) -> Result<()> {
        for (time, side) in [(&self.left, &join.left), (&self.right, &join.right)] {
            if !matches!(time.get_type(side.schema())?, DataType::Timestamp(..)) {
                return plan_err!("{time} is not a time: {USAGE}");
            }
        }
        Ok(())
    }
}

/// An upper bound on the difference of two times.
struct Tolerance {
    difference: JoinOperands,
    /// The largest difference that is allowed, in ns.
    max: i64,
}

impl Tolerance {
    fn of(condition: &Expr, join: &Join) -> Option<Self> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return None };
        let (difference, bound) = match op {
            Operator::Lt | Operator::LtEq => (left, right),
            Operator::Gt | Operator::GtEq => (right, left),
            _ => return None,
        };
        let difference =
            JoinOperands::of(difference, join).filter(|operands| operands.op == Operator::Minus)?;
        // Times are whole nanoseconds, so `< max` is `<= max - 1`.
        let is_strict = matches!(op, Operator::Lt | Operator::Gt);
        Some(Self { difference, max: interval(bound)?.checked_sub(i64::from(is_strict))? })
    }
}

/// Whether an expression refers to the columns of this plan alone.
fn reads_only(expr: &Expr, plan: &LogicalPlan) -> bool {
    let columns = expr.column_refs();
    !columns.is_empty() && columns.into_iter().all(|column| plan.schema().has_column(column))
}
