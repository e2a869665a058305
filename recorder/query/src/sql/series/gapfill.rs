//! Gap filling: `GROUP BY time_bucket_gapfill(…)` also returns empty buckets, and `locf` and
//! `interpolate` give them values.
//!
//! The plan computes for each row of the aggregate a list of its own bucket and the empty ones up
//! to its group's next row, and unnests that list. A *group* here is the rows that agree in all
//! keys but the bucket. For rows at 10:00 and 13:00, hourly buckets from 9:00 to 14:00 give:
//!
//! ```text
//! 10:00 → [9:00, 10:00, 11:00, 12:00]
//! 13:00 → [13:00, 14:00]
//! ```

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::functions_window::lead_lag::{lag_udwf, lead_udwf};
use datafusion::logical_expr::expr::{ScalarFunction, WindowFunction};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Operator,
    ScalarUDF, Window, binary_expr, cast, col, when,
};

use super::arguments::{FILL_FUNCTIONS, usage_error};
use super::bucket::{GAPFILL, bucket_type, buckets, stride_error};
use super::bucket_list::{BUCKETS, BucketList};
use super::plans::columns_of;
use crate::sql::temporal::clock::reads_local_clock;

// These intermediate columns have the neighbouring buckets with rows in the same group.
const NEXT: &str = "next bucket";
const PREVIOUS: &str = "bucket before";

// These have the outermost buckets with rows in any group.
const FIRST: &str = "first bucket";
const LAST: &str = "last bucket";

/// The key columns of an aggregate that fills gaps.
pub(super) struct FilledKeys {
    bucket: Expr,
    groups: Vec<Expr>,
}

impl FilledKeys {
    /// Makes a window function go through the buckets of each group in time order.
    fn along_buckets(&self, mut call: WindowFunction) -> Expr {
        call.params.partition_by.clone_from(&self.groups);
        call.params.order_by = vec![self.bucket.clone().sort(true, true)];
        call.into()
    }

    /// Gives a call of `locf` or `interpolate` the bucket as its time and order.
    fn complete_fill_call(&self, expr: Expr) -> Expr {
        // The plan above refers to the call by its old name.
        let name = expr.schema_name().to_string();
        let Expr::WindowFunction(mut call) = expr else { return expr };
        call.params.args.truncate(1);
        call.params.args.push(self.bucket.clone());
        self.along_buckets(*call).alias(name)
    }
}

pub(super) fn is_gapfill_call(expr: &Expr) -> bool {
    as_gapfill_call(expr).is_some()
}

fn as_gapfill_call(expr: &Expr) -> Option<&ScalarFunction> {
    match expr {
        Expr::ScalarFunction(call) if call.func.name() == GAPFILL => Some(call),
        // A call by another name of the function has an alias.
        Expr::Alias(alias) => as_gapfill_call(&alias.expr),
        _ => None,
    }
}

/// The bucket of `time`, if `key` fills gaps over the range of `WHERE`.
pub(super) fn bucket_of(key: &Expr, time: Expr) -> Option<Expr> {
    // With four arguments, the call names a range of its own.
    let mut call = as_gapfill_call(key).filter(|call| call.args.len() <= 3)?.clone();
    call.args[1] = time;
    Some(Expr::ScalarFunction(call))
}

/// Whether an expression is `locf` or `interpolate` without an order of its own.
pub(super) fn is_unordered_fill(expr: &Expr) -> bool {
    let Expr::WindowFunction(call) = expr else { return false };
    FILL_FUNCTIONS.contains(&call.fun.name()) && call.params.order_by.is_empty()
}

/// Makes the unordered calls of `locf` and `interpolate` follow the buckets. The window must have
/// such a call. Fails unless its input has the bucket of an aggregate that fills gaps.
pub(super) fn order_fill_calls(window: Window, keys: Option<FilledKeys>) -> Result<LogicalPlan> {
    let (fill_calls, others): (Vec<Expr>, Vec<Expr>) =
        window.window_expr.into_iter().partition(is_unordered_fill);
    let is_in_input = |keys: &FilledKeys| {
        let mut columns = keys.bucket.column_refs().into_iter();
        columns.all(|column| window.input.schema().has_column(column))
    };
    let Some(keys) = keys.filter(is_in_input) else {
        let is_locf = fill_calls[0].to_string().starts_with("locf");
        return usage_error(if is_locf { "locf" } else { "interpolate" });
    };

    let mut plan = LogicalPlanBuilder::from(window.input);
    if !others.is_empty() {
        plan = plan.window(others)?;
    }
    plan.window(fill_calls.into_iter().map(|call| keys.complete_fill_call(call)))?.build()
}

/// Adds the empty buckets to `rows`, which begin with the columns of `aggregate`. Further columns
/// are repeated like the keys.
pub(super) fn add_empty_buckets(
    aggregate: &Aggregate,
    rows: LogicalPlan,
) -> Result<(LogicalPlan, FilledKeys)> {
    let bucket_index = aggregate.group_expr.iter().position(is_gapfill_call).unwrap_or_default();
    let mut call = GapfillCall::parse(&aggregate.group_expr[bucket_index], &aggregate.input)?;

    let columns = columns_of(&rows);
    let mut groups = columns[..aggregate.group_expr.len()].to_vec();
    let bucket = groups.remove(bucket_index);
    let keys = FilledKeys { bucket, groups };

    let next = keys.along_buckets(WindowFunction::new(lead_udwf(), vec![keys.bucket.clone()]));
    let previous = keys.along_buckets(WindowFunction::new(lag_udwf(), vec![keys.bucket.clone()]));
    let plan =
        LogicalPlanBuilder::from(rows).window([next.alias(NEXT), previous.alias(PREVIOUS)])?;
    let plan = call.bounds.default_to_outermost_buckets(plan, &keys.bucket)?;

    let list = call.into_bucket_list(&keys.bucket).alias(BUCKETS);
    let plan = plan.project(columns.iter().cloned().chain([list]))?.unnest_column(BUCKETS)?;
    let plan = plan.project(unnested_columns(aggregate, columns, bucket_index)?)?.build()?;
    Ok((plan, keys))
}

/// Unnesting copies a row for each bucket in its list. These columns give each copy its bucket, and
/// make the results of the aggregate's functions NULL in the empty ones.
fn unnested_columns(
    aggregate: &Aggregate,
    mut columns: Vec<Expr>,
    bucket_index: usize,
) -> Result<Vec<Expr>> {
    let has_rows =
        binary_expr(col(BUCKETS), Operator::IsNotDistinctFrom, columns[bucket_index].clone());
    for (index, (column, (table, field))) in
        columns.iter_mut().zip(aggregate.schema.iter()).enumerate()
    {
        if index == bucket_index {
            *column = col(BUCKETS).alias_qualified(table.cloned(), field.name());
        } else if index >= aggregate.group_expr.len() {
            let result = when(has_rows.clone(), column.clone()).end()?;
            *column = result.alias_qualified(table.cloned(), field.name());
        }
    }
    Ok(columns)
}

/// `time_bucket_gapfill(stride, time [, origin])` or
/// `time_bucket_gapfill(stride, time, first, last)`.
struct GapfillCall {
    stride: ScalarValue,
    bucket_type: DataType,
    origin: Option<Expr>,
    bounds: FillBounds,
}

impl GapfillCall {
    fn parse(key: &Expr, input: &LogicalPlan) -> Result<Self> {
        let Some(ScalarFunction { args, .. }) = as_gapfill_call(key) else {
            return plan_err!("{GAPFILL} must not be inside an expression in GROUP BY");
        };
        let Some(Expr::Literal(stride, _)) = args.first() else { return stride_error(GAPFILL) };
        let time = &args[1];
        let bucket_type = bucket_type(&time.get_type(input.schema())?);
        // This refuses a bad stride or zone before any row is read.
        buckets(GAPFILL, stride, &bucket_type, None)?;

        let origin = (args.len() == 3).then(|| args[2].clone());
        if origin.as_ref().is_some_and(Expr::any_column_refs) {
            return plan_err!("the origin of {GAPFILL} must be a constant time");
        }

        let mut bounds = FillBounds::from_where(input, time)?;
        if let [_, _, first, last] = &args[..] {
            bounds.lower = vec![first.clone()];
            bounds.upper = vec![UpperBound { time: last.clone(), is_exclusive: true }];
        }
        Ok(Self { stride: stride.clone(), bucket_type, origin, bounds })
    }

    /// The expression that lists a row's `bucket` and the empty ones that the row adds.
    fn into_bucket_list(self, bucket: &Expr) -> Expr {
        let is_exclusive = self.bounds.upper.iter().map(|bound| bound.is_exclusive).collect();
        let function = BucketList::new(self.stride, self.origin.is_some(), is_exclusive);

        let mut times = vec![bucket.clone(), col(NEXT), col(PREVIOUS)];
        times.extend(self.bounds.lower);
        times.extend(self.bounds.upper.into_iter().map(|bound| bound.time));
        times.extend(self.origin);
        let args = times.into_iter().map(|time| cast(time, self.bucket_type.clone()));
        ScalarUDF::from(function).call(args.collect())
    }
}

/// The range of time to fill. The tightest bound on each side is chosen when the plan runs.
#[derive(Default)]
struct FillBounds {
    lower: Vec<Expr>,
    upper: Vec<UpperBound>,
}

struct UpperBound {
    time: Expr,
    is_exclusive: bool,
}

impl FillBounds {
    fn from_where(input: &LogicalPlan, time: &Expr) -> Result<Self> {
        let mut bounds = Self::from_filters(input, time);

        // WHERE may also bound the time before `AT TIME ZONE`. Then its constants are in that
        // time's zone.
        if let Expr::Cast(local) = time
            && !reads_local_clock(local)
            && let inner_type @ DataType::Timestamp(_, Some(_)) =
                local.expr.get_type(input.schema())?
        {
            let inner = Self::from_filters(input, &local.expr);
            let in_inner_zone = |time| cast(time, bucket_type(&inner_type));
            bounds.lower.extend(inner.lower.into_iter().map(in_inner_zone));
            for bound in inner.upper {
                bounds.upper.push(UpperBound { time: in_inner_zone(bound.time), ..bound });
            }
        }
        Ok(bounds)
    }

    /// The bounds that the filters at the top of a plan put on exactly the expression `time`.
    fn from_filters(mut plan: &LogicalPlan, time: &Expr) -> Self {
        let mut bounds = Self::default();
        while let LogicalPlan::Filter(filter) = plan {
            for condition in split_conjunction(&filter.predicate) {
                bounds.add_condition(condition, time);
            }
            plan = &filter.input;
        }
        bounds
    }

    fn add_condition(&mut self, condition: &Expr, time: &Expr) {
        match condition {
            Expr::Between(between) if !between.negated && *between.expr == *time => {
                self.lower.push((*between.low).clone());
                self.upper.push(UpperBound { time: (*between.high).clone(), is_exclusive: false });
            }
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                if **left == *time {
                    self.add_comparison(*op, right);
                } else if **right == *time
                    && let Some(swapped) = op.swap()
                {
                    self.add_comparison(swapped, left);
                }
            }
            _ => {}
        }
    }

    /// Adds the condition `time op bound`.
    fn add_comparison(&mut self, op: Operator, bound: &Expr) {
        // A bound that depends on rows or on an outer query is not known here.
        if !bound.column_refs().is_empty() || bound.contains_outer() {
            return;
        }
        match op {
            Operator::Gt | Operator::GtEq => self.lower.push(bound.clone()),
            Operator::Lt | Operator::LtEq => {
                self.upper
                    .push(UpperBound { time: bound.clone(), is_exclusive: op == Operator::Lt });
            }
            _ => {}
        }
    }

    /// Ends a side that has no bound at the outermost bucket with rows. Returns the plan with the
    /// columns that this needs.
    fn default_to_outermost_buckets(
        &mut self,
        plan: LogicalPlanBuilder,
        bucket: &Expr,
    ) -> Result<LogicalPlanBuilder> {
        if !self.lower.is_empty() && !self.upper.is_empty() {
            return Ok(plan);
        }
        if self.lower.is_empty() {
            self.lower.push(col(FIRST));
        }
        if self.upper.is_empty() {
            self.upper.push(UpperBound { time: col(LAST), is_exclusive: false });
        }

        let first = Expr::from(WindowFunction::new(min_udaf(), vec![bucket.clone()]));
        let last = Expr::from(WindowFunction::new(max_udaf(), vec![bucket.clone()]));
        plan.window([first.alias(FIRST), last.alias(LAST)])
    }
}
