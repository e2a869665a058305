//! Takes the range of time out of `WHERE`, so that a plan can also read the rows around it.
//!
//! Totals and `last_before` need those rows: the value at the start of a range comes from a row
//! before it. The bounds stay expressions, since they may contain `now()` or a subquery.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, Result, ScalarValue};
use datafusion::functions::core::expr_fn::{greatest, least};
use datafusion::functions::datetime::expr_fn::now;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, Filter, LogicalPlan, Operator, Volatility, binary_expr, cast,
    lit,
};

use crate::source::time_type;
use crate::sql::asof::mark::is_mark;
use crate::sql::temporal::clock::reads_local_clock;
use crate::sql::walk::WalkDyn;

/// Inlining stops at expressions of this size: definitions that use a column several times could
/// grow exponentially.
const MAX_INLINED_NODES: usize = 100;

/// The constant bounds on a time. Each side may have several, or none.
pub(super) struct TimeRange {
    time: Expr,
    lower: Vec<TimeBound>,
    upper: Vec<TimeBound>,
}

struct TimeBound {
    /// The operator that is true for the times *outside* the range: `<` for `time >= limit`.
    beyond: Operator,
    limit: Expr,
}

impl TimeRange {
    fn unbounded(time: &Expr) -> Self {
        Self { time: time.clone(), lower: Vec::new(), upper: Vec::new() }
    }

    /// The range of some rows, and those rows without its bounds.
    pub fn of(rows: &LogicalPlan, time: &Expr) -> Result<(Self, LogicalPlan)> {
        let mut range = Self::unbounded(time);
        let unbounded_rows = range.without_bounds(rows.clone(), without_zone(time))?;
        Ok((range, unbounded_rows))
    }

    /// Removes the bounds on `time` from `conditions`, and returns them as a range.
    pub fn from_conditions(
        conditions: &mut Vec<Expr>,
        time: &Expr,
        rows: &LogicalPlan,
    ) -> Result<Self> {
        let mut range = Self::unbounded(time);
        for condition in std::mem::take(conditions) {
            if !range.try_add_condition(&condition, time, rows)? {
                conditions.push(condition);
            }
        }
        Ok(range)
    }

    /// Moves the bounds from the filters of a plan into this range, also from below projections.
    fn without_bounds(&mut self, mut plan: LogicalPlan, time: &Expr) -> Result<LogicalPlan> {
        if let LogicalPlan::Filter(filter) = &plan {
            let mut others = Vec::new();
            for condition in split_conjunction(&filter.predicate) {
                if !self.try_add_condition(condition, time, &filter.input)? {
                    others.push(condition.clone());
                }
            }
            let input = self.without_bounds((*filter.input).clone(), time)?;
            return match conjunction(others) {
                Some(others) => Filter::try_new(others, input.into()).map(LogicalPlan::Filter),
                None => Ok(input),
            };
        }

        if let Some((time_below, _)) = one_level_down(time, &plan)? {
            let rewrite =
                |input| self.without_bounds(input, without_zone(&time_below)).map(Transformed::yes);
            plan = plan.map_children_dyn(rewrite)?.data;
        }
        Ok(plan)
    }

    /// Adds a condition to the range if it is a constant bound of the time. Returns whether it is.
    fn try_add_condition(
        &mut self,
        condition: &Expr,
        time: &Expr,
        input: &LogicalPlan,
    ) -> Result<bool> {
        // Restate the condition as one or two comparisons `operand op bound`.
        let (operand, bounds) = match condition {
            Expr::Between(between) if !between.negated => (
                &between.expr,
                vec![(Operator::GtEq, &*between.low), (Operator::LtEq, &*between.high)],
            ),
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op.swap() {
                Some(op) if without_zone(right) == time => (right, vec![(op, &**left)]),
                _ => (left, vec![(*op, &**right)]),
            },
            _ => return Ok(false),
        };

        if let Expr::Cast(date) = &**operand
            && *date.field.data_type() == DataType::Date32
            && without_zone(&date.expr) == time
        {
            return self.try_add_dates(&date.expr, &bounds, input);
        }
        let is_bound = |(op, bound): &(Operator, &Expr)| is_inequality(*op) && is_constant(bound);
        if without_zone(operand) != time || !bounds.iter().all(is_bound) {
            return Ok(false);
        }

        // A string is a time in the zone of what it is compared with.
        let operand_type = operand.get_type(input.schema())?;
        for (op, bound) in bounds {
            self.add_bound(op, cast(cast(bound.clone(), operand_type.clone()), time_type()));
        }
        Ok(true)
    }

    /// Adds comparisons of a time's date with constant dates, as bounds at local midnight. Returns
    /// false and adds nothing if there is any other comparison.
    fn try_add_dates(
        &mut self,
        local_time: &Expr,
        bounds: &[(Operator, &Expr)],
        input: &LogicalPlan,
    ) -> Result<bool> {
        let is_bound = |(op, bound): &(Operator, &Expr)| {
            (is_inequality(*op) || *op == Operator::Eq) && is_constant_date(bound, input)
        };
        if !bounds.iter().all(is_bound) {
            return Ok(false);
        }

        let zoned_type = local_time.get_type(input.schema())?;
        for (op, date) in bounds {
            let day_start = midnight(date, 0, &zoned_type);
            let day_end = midnight(date, 1, &zoned_type);
            match op {
                Operator::GtEq => self.add_bound(Operator::GtEq, day_start),
                Operator::Gt => self.add_bound(Operator::GtEq, day_end),
                Operator::Lt => self.add_bound(Operator::Lt, day_start),
                Operator::LtEq => self.add_bound(Operator::Lt, day_end),
                // Only equality is left, which selects the whole day.
                _ => {
                    self.add_bound(Operator::GtEq, day_start);
                    self.add_bound(Operator::Lt, day_end);
                }
            }
        }
        Ok(true)
    }

    /// Narrows the range by `time op limit`, where `op` is `<`, `<=`, `>` or `>=`.
    fn add_bound(&mut self, op: Operator, limit: Expr) {
        let Some(beyond) = op.negate() else { return };
        let bound = TimeBound { beyond, limit };
        if matches!(op, Operator::Gt | Operator::GtEq) {
            self.lower.push(bound);
        } else {
            self.upper.push(bound);
        }
    }

    /// The conditions that no bound is NULL, which would select nothing.
    pub fn known_bounds(&self) -> impl Iterator<Item = Expr> {
        self.lower.iter().chain(&self.upper).map(|bound| bound.limit.clone().is_not_null())
    }

    pub fn includes_start(&self) -> bool {
        self.lower.iter().all(|bound| bound.beyond == Operator::Lt)
    }

    pub fn includes_end(&self) -> bool {
        self.upper.iter().all(|bound| bound.beyond == Operator::Gt)
    }

    /// The greatest lower bound, or NULL if there is none.
    pub fn start(&self) -> Expr {
        tightest(&self.lower, greatest)
    }

    /// The least upper bound, or NULL if there is none.
    pub fn end(&self) -> Expr {
        tightest(&self.upper, least)
    }

    /// The time until which the last value holds: the end of the range, but not in the future. NULL
    /// if it ends with its row.
    pub fn held_until(&self) -> Result<Expr> {
        let now = cast(now(), time_type());
        Ok(match self.upper[..] {
            // A range such as `time > now() - INTERVAL '1 hour'` reaches up to the present.
            [] if depends_on_clock(&self.start())? => now,
            [] => null_time(),
            _ => least(vec![self.end(), now]),
        })
    }

    /// The conditions for the rows in the range.
    pub fn inside(&self) -> Vec<Expr> {
        let bounds = self.lower.iter().chain(&self.upper);
        bounds
            .filter_map(|bound| {
                Some(binary_expr(self.time.clone(), bound.beyond.negate()?, bound.limit.clone()))
            })
            .collect()
    }

    /// The condition for the rows before the range. `None` if it has no lower bound.
    pub fn before(&self) -> Option<Expr> {
        self.beyond_any(&self.lower)
    }

    /// The condition for the rows after the range. `None` if it has no upper bound.
    pub fn after(&self) -> Option<Expr> {
        self.beyond_any(&self.upper)
    }

    fn beyond_any(&self, bounds: &[TimeBound]) -> Option<Expr> {
        bounds
            .iter()
            .map(|bound| binary_expr(self.time.clone(), bound.beyond, bound.limit.clone()))
            .reduce(Expr::or)
    }
}

fn is_inequality(op: Operator) -> bool {
    matches!(op, Operator::Gt | Operator::GtEq | Operator::Lt | Operator::LtEq)
}

fn is_constant(bound: &Expr) -> bool {
    !bound.any_column_refs() && !bound.contains_outer()
}

/// Whether a bound is a constant date, or a string that has just the length of one.
fn is_constant_date(bound: &Expr, input: &LogicalPlan) -> bool {
    match bound.as_literal().and_then(ScalarValue::try_as_str) {
        Some(text) => text.is_some_and(|text| text.len() == "2026-01-31".len()),
        None => {
            is_constant(bound) && matches!(bound.get_type(input.schema()), Ok(DataType::Date32))
        }
    }
}

/// Whether an expression calls a function like `now()`, which is constant only within a statement.
fn depends_on_clock(expr: &Expr) -> Result<bool> {
    expr.exists_dyn(|part| {
        let Expr::ScalarFunction(call) = part else { return Ok(false) };
        Ok(call.func.signature().volatility == Volatility::Stable)
    })
}

/// The start of the day that is some days after a date, in the zone of a type.
fn midnight(date: &Expr, days: i32, zoned_type: &DataType) -> Expr {
    let day = cast(cast(date.clone(), DataType::Date32), DataType::Int32) + lit(days);
    // A string is read as a time in the zone of the type that it is cast to.
    let text = cast(cast(day, DataType::Date32), DataType::Utf8);
    cast(cast(text, zoned_type.clone()), time_type())
}

/// Whether a condition, in a filter or join, selects rows by their time.
pub(super) fn selects_by_time(rows: &LogicalPlan, time: &Expr) -> Result<bool> {
    let names: Vec<&String> = time.column_refs().into_iter().map(|column| &column.name).collect();
    let is_on_time = |condition: &Expr| {
        !pairs_rows(condition)
            && condition.column_refs().iter().any(|column| names.contains(&&column.name))
    };
    rows.exists_dyn(|node| {
        let condition = match node {
            LogicalPlan::Filter(filter) => Some(&filter.predicate),
            LogicalPlan::Join(join) => join.filter.as_ref(),
            _ => None,
        };
        Ok(condition
            .is_some_and(|condition| split_conjunction(condition).into_iter().any(is_on_time)))
    })
}

/// Whether a condition is that of an as-of join or an equality of columns. These select no range.
fn pairs_rows(condition: &Expr) -> bool {
    match condition {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
            left.any_column_refs() && right.any_column_refs()
        }
        _ => is_mark(condition),
    }
}

pub(super) fn null_time() -> Expr {
    lit(ScalarValue::TimestampNanosecond(None, Some("UTC".into())))
}

fn tightest(bounds: &[TimeBound], choose: fn(Vec<Expr>) -> Expr) -> Expr {
    match bounds {
        [] => null_time(),
        [only] => only.limit.clone(),
        _ => choose(bounds.iter().map(|bound| bound.limit.clone()).collect()),
    }
}

/// A time without its `AT TIME ZONE`.
pub(super) fn without_zone(mut time: &Expr) -> &Expr {
    while let Expr::Cast(cast) = time
        && matches!(cast.field.data_type(), DataType::Timestamp(..))
        && !reads_local_clock(cast)
    {
        time = &cast.expr;
    }
    time
}

/// Restates an expression on the columns of `plan` in terms of its input, and returns that input
/// too. `None` unless the plan is a filter, alias or projection, and the result is small enough.
pub(super) fn one_level_down<'p>(
    expr: &Expr,
    plan: &'p LogicalPlan,
) -> Result<Option<(Expr, &'p LogicalPlan)>> {
    let (input, columns): (&LogicalPlan, Vec<Expr>) = match plan {
        LogicalPlan::Filter(filter) => return Ok(Some((expr.clone(), &filter.input))),
        LogicalPlan::SubqueryAlias(alias) => {
            (&alias.input, alias.input.schema().columns().into_iter().map(Expr::from).collect())
        }
        LogicalPlan::Projection(projection) => (&projection.input, projection.expr.clone()),
        _ => return Ok(None),
    };
    let definition_of =
        |column: &Column| Ok(columns[plan.schema().index_of_column(column)?].clone().unalias());
    let below = expr.clone().transform_up_dyn(|expr| match &expr {
        Expr::Column(column) => definition_of(column).map(Transformed::yes),
        _ => Ok(Transformed::no(expr)),
    })?;

    let mut nodes = 0;
    let is_large = below.data.exists_dyn(|_| {
        nodes += 1;
        Ok(nodes > MAX_INLINED_NODES)
    })?;
    Ok((!is_large).then_some((below.data, input)))
}
