//! The range of time in `WHERE`, and the rows before and after it.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode};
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

pub(super) struct TimeRange {
    time: Expr,
    /// Each with the operator that is true for the times beyond it.
    lower: Vec<(Operator, Expr)>,
    upper: Vec<(Operator, Expr)>,
}

impl TimeRange {
    fn unbounded(time: &Expr) -> Self {
        Self { time: time.clone(), lower: Vec::new(), upper: Vec::new() }
    }

    /// The range of some rows, and those rows without its bounds.
    pub fn of(rows: &LogicalPlan, time: &Expr) -> Result<(Self, LogicalPlan)> {
        let mut range = Self::unbounded(time);
        let all = range.without_bounds(rows.clone(), in_any_zone(time))?;
        Ok((range, all))
    }

    /// Takes the bounds from among some conditions on rows.
    pub fn from_conditions(
        conditions: &mut Vec<Expr>,
        time: &Expr,
        rows: &LogicalPlan,
    ) -> Result<Self> {
        let mut range = Self::unbounded(time);
        for condition in std::mem::take(conditions) {
            if !range.take(&condition, time, rows)? {
                conditions.push(condition);
            }
        }
        Ok(range)
    }

    fn without_bounds(&mut self, mut plan: LogicalPlan, time: &Expr) -> Result<LogicalPlan> {
        if let LogicalPlan::Filter(filter) = &plan {
            let mut others = Vec::new();
            for condition in split_conjunction(&filter.predicate) {
                if !self.take(condition, time, &filter.input)? {
                    others.push(condition.clone());
                }
            }
            let input = self.without_bounds((*filter.input).clone(), time)?;
            return match conjunction(others) {
                Some(others) => Filter::try_new(others, input.into()).map(LogicalPlan::Filter),
                None => Ok(input),
            };
        }
        if let Some((below, _)) = one_level_down(time, &plan)? {
            let rewrite =
                |input| self.without_bounds(input, in_any_zone(&below)).map(Transformed::yes);
            plan = plan.map_children(rewrite)?.data;
        }
        Ok(plan)
    }

    /// Whether a condition is a constant bound of the time. If so, it is added.
    fn take(&mut self, condition: &Expr, time: &Expr, input: &LogicalPlan) -> Result<bool> {
        let (side, bounds) = match condition {
            Expr::Between(it) if !it.negated => {
                (&it.expr, vec![(Operator::GtEq, &*it.low), (Operator::LtEq, &*it.high)])
            }
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op.swap() {
                Some(op) if in_any_zone(right) == time => (right, vec![(op, &**left)]),
                _ => (left, vec![(*op, &**right)]),
            },
            _ => return Ok(false),
        };
        if let Expr::Cast(date) = &**side
            && *date.field.data_type() == DataType::Date32
            && in_any_zone(&date.expr) == time
        {
            return self.take_days(&date.expr, &bounds, input);
        }
        let is_bound = |(op, bound): &(Operator, &Expr)| is_order(*op) && is_constant(bound);
        if in_any_zone(side) != time || !bounds.iter().all(is_bound) {
            return Ok(false);
        }
        // A string is a time in the zone of what it is compared with.
        let ty = side.get_type(input.schema())?;
        for (op, bound) in bounds {
            let all = if matches!(op, Operator::Gt | Operator::GtEq) {
                &mut self.lower
            } else {
                &mut self.upper
            };
            all.extend(
                op.negate().map(|op| (op, cast(cast(bound.clone(), ty.clone()), time_type()))),
            );
        }
        Ok(true)
    }

    /// As [`Self::take`], for comparisons of a time's date with constants.
    fn take_days(
        &mut self,
        local: &Expr,
        bounds: &[(Operator, &Expr)],
        input: &LogicalPlan,
    ) -> Result<bool> {
        let is_date = |bound: &Expr| match bound.as_literal().and_then(|it| it.try_as_str()) {
            Some(text) => text.is_some_and(|text| text.len() == "2026-01-31".len()),
            None => {
                is_constant(bound) && matches!(bound.get_type(input.schema()), Ok(DataType::Date32))
            }
        };
        if !bounds
            .iter()
            .all(|(op, bound)| (is_order(*op) || *op == Operator::Eq) && is_date(bound))
        {
            return Ok(false);
        }
        let zoned = local.get_type(input.schema())?;
        for (op, date) in bounds {
            let [start, end] = [0, 1].map(|days| midnight(date, days, &zoned));
            match op {
                Operator::GtEq => self.lower.push((Operator::Lt, start)),
                Operator::Gt => self.lower.push((Operator::Lt, end)),
                Operator::Lt => self.upper.push((Operator::GtEq, start)),
                Operator::LtEq => self.upper.push((Operator::GtEq, end)),
                _ => {
                    self.lower.push((Operator::Lt, start));
                    self.upper.push((Operator::GtEq, end));
                }
            }
        }
        Ok(true)
    }

    /// The conditions that no bound is NULL, which would select nothing.
    pub fn known_bounds(&self) -> impl Iterator<Item = Expr> {
        self.lower.iter().chain(&self.upper).map(|(_, bound)| bound.clone().is_not_null())
    }

    pub fn includes_start(&self) -> bool {
        self.lower.iter().all(|(beyond, _)| *beyond == Operator::Lt)
    }

    pub fn includes_end(&self) -> bool {
        self.upper.iter().all(|(beyond, _)| *beyond == Operator::Gt)
    }

    pub fn start(&self) -> Expr {
        tightest(&self.lower, greatest)
    }

    pub fn end(&self) -> Expr {
        tightest(&self.upper, least)
    }

    /// Until when the last value holds: the end of the range, but not in the future. NULL if it ends with its row.
    pub fn held_until(&self) -> Result<Expr> {
        let is_clock = |expr: &Expr| {
            Ok(
                matches!(expr, Expr::ScalarFunction(it) if it.func.signature().volatility == Volatility::Stable),
            )
        };
        let now = cast(now(), time_type());
        Ok(match self.upper[..] {
            [] if self.start().exists(is_clock)? => now,
            [] => no_time(),
            _ => least(vec![self.end(), now]),
        })
    }

    /// The conditions for the rows in the range.
    pub fn inside(&self) -> Vec<Expr> {
        let bounds = self.lower.iter().chain(&self.upper);
        bounds
            .filter_map(|(op, bound)| {
                Some(binary_expr(self.time.clone(), op.negate()?, bound.clone()))
            })
            .collect()
    }

    /// The condition for the rows before the range, or after it. `None` if it has no such bound.
    pub fn outside(&self, is_before: bool) -> Option<Expr> {
        let bounds = if is_before { &self.lower } else { &self.upper };
        let beyond =
            bounds.iter().map(|(op, bound)| binary_expr(self.time.clone(), *op, bound.clone()));
        beyond.reduce(Expr::or)
    }
}

fn is_order(op: Operator) -> bool {
    matches!(op, Operator::Gt | Operator::GtEq | Operator::Lt | Operator::LtEq)
}

fn is_constant(bound: &Expr) -> bool {
    !bound.any_column_refs() && !bound.contains_outer()
}

/// The start of the day that is some days after a date, in the zone of a type.
fn midnight(date: &Expr, days: i32, zoned: &DataType) -> Expr {
    let day = cast(cast(date.clone(), DataType::Date32), DataType::Int32) + lit(days);
    let text = cast(cast(day, DataType::Date32), DataType::Utf8);
    cast(cast(text, zoned.clone()), time_type())
}

/// Whether a condition, in a filter or join, selects rows by their time.
pub(super) fn selects_by_time(rows: &LogicalPlan, time: &Expr) -> Result<bool> {
    let names: Vec<&String> = time.column_refs().into_iter().map(|it| &it.name).collect();
    let is_on_time = |condition: &&Expr| match condition {
        // These pair rows, and select none by a range.
        _ if is_mark(condition) => false,
        Expr::BinaryExpr(it)
            if it.op == Operator::Eq && it.left.any_column_refs() && it.right.any_column_refs() =>
        {
            false
        }
        _ => condition.column_refs().iter().any(|column| names.contains(&&column.name)),
    };
    rows.exists(|node| {
        let condition = match node {
            LogicalPlan::Filter(filter) => Some(&filter.predicate),
            LogicalPlan::Join(join) => join.filter.as_ref(),
            _ => None,
        };
        Ok(condition.is_some_and(|it| split_conjunction(it).iter().any(is_on_time)))
    })
}

pub(super) fn no_time() -> Expr {
    lit(ScalarValue::TimestampNanosecond(None, Some("UTC".into())))
}

fn tightest(bounds: &[(Operator, Expr)], of: fn(Vec<Expr>) -> Expr) -> Expr {
    match bounds {
        [] => no_time(),
        [(_, only)] => only.clone(),
        _ => of(bounds.iter().map(|(_, bound)| bound.clone()).collect()),
    }
}

/// A time without its `AT TIME ZONE`.
pub(super) fn in_any_zone(mut time: &Expr) -> &Expr {
    while let Expr::Cast(cast) = time
        && matches!(cast.field.data_type(), DataType::Timestamp(..))
        && !reads_local_clock(cast)
    {
        time = &cast.expr;
    }
    time
}

/// An expression in terms of the input of a plan that passes its rows on, and that input.
pub(super) fn one_level_down<'p>(
    expr: &Expr,
    plan: &'p LogicalPlan,
) -> Result<Option<(Expr, &'p LogicalPlan)>> {
    let (input, columns): (&LogicalPlan, Vec<Expr>) = match plan {
        LogicalPlan::Filter(filter) => return Ok(Some((expr.clone(), &filter.input))),
        LogicalPlan::SubqueryAlias(it) => {
            (&it.input, it.input.schema().columns().into_iter().map(Expr::from).collect())
        }
        LogicalPlan::Projection(it) => (&it.input, it.expr.clone()),
        _ => return Ok(None),
    };
    let defined =
        |column: &Column| Ok(columns[plan.schema().index_of_column(column)?].clone().unalias());
    let below = expr.clone().transform_up(|expr| match &expr {
        Expr::Column(column) => defined(column).map(Transformed::yes),
        _ => Ok(Transformed::no(expr)),
    })?;
    // Definitions that use a column several times could grow exponentially.
    const MAX_NODES: usize = 100;
    let mut nodes = 0;
    let is_large = below.data.exists(|_| {
        nodes += 1;
        Ok(nodes > MAX_NODES)
    })?;
    Ok((!is_large).then_some((below.data, input)))
}
