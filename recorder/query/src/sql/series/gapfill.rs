//! Gap filling: `GROUP BY time_bucket_gapfill(…)` also returns empty buckets, and `locf` and `interpolate` give them values.
//!
//! The plan computes for each row the list of empty buckets up to its group's next row, and unnests it.

use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use datafusion::arrow::array::{Array, AsArray, ListBuilder, TimestampNanosecondBuilder};
use datafusion::arrow::datatypes::{DataType, Field, TimestampNanosecondType};
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::functions_window::lead_lag::{lag_udwf, lead_udwf};
use datafusion::logical_expr::expr::{ScalarFunction, WindowFunction};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, ColumnarValue, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder,
    Operator, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, Window,
    WindowFunctionDefinition, binary_expr, cast as cast_to, col, when,
};

use super::arguments::{FILL_FUNCTIONS, usage_error};
use super::bucket::{GAPFILL, MAX_EMPTY_BUCKETS, bucket_type, buckets, constant, no_length};
use super::last_before::LastBefore;
use super::totals::{self, PlanContext};
use crate::sql::temporal::clock::reads_local_clock;

/// The names of intermediate columns.
const NEXT: &str = "next bucket";
const BEFORE: &str = "bucket before";
const FIRST: &str = "first bucket";
const LAST: &str = "last bucket";
const BUCKETS: &str = "buckets";

/// The order and partitioning for `locf` and `interpolate`.
struct Filled {
    bucket: Expr,
    groups: Vec<Expr>,
}

/// Rewrites the aggregates of a plan that fill gaps, or look beyond the borders of their buckets.
pub(crate) fn fill(plan: LogicalPlan, context: &PlanContext<'_>) -> Result<LogicalPlan> {
    let (mut latest, mut is_new) = (None, false);
    let plan = plan.transform_up_with_subqueries(|node| {
        if let LogicalPlan::Aggregate(own) = &node
            && let Some(rows) = rewrite_aggregate(own, &mut latest, context)?
        {
            is_new = true;
            return Ok(Transformed::yes(rows));
        }
        let node = match node {
            LogicalPlan::Window(own) if own.window_expr.iter().any(is_open) => {
                is_new = true;
                return carry(own, latest.take()).map(Transformed::yes);
            }
            other => other,
        };
        let mut stray = false;
        node.apply_expressions(|expr| {
            stray |= expr.exists(|expr| Ok(call(expr).is_some()))?;
            Ok(TreeNodeRecursion::Continue)
        })?;
        if stray {
            return plan_err!("{GAPFILL} must also appear in GROUP BY");
        }
        // More columns are nullable now.
        if is_new {
            node.recompute_schema().map(Transformed::yes)
        } else {
            Ok(Transformed::no(node))
        }
    })?;
    Ok(plan.data)
}

/// `None` if it needs no rewrite. If it fills gaps, `latest` gets its buckets.
fn rewrite_aggregate(
    own: &Aggregate,
    latest: &mut Option<Filled>,
    context: &PlanContext<'_>,
) -> Result<Option<LogicalPlan>> {
    let last_before = LastBefore::of(own, context)?;
    let of_buckets = last_before.as_ref().map(LastBefore::of_buckets).transpose()?;
    let groups = of_buckets.as_ref().unwrap_or(own);
    let mut rows = match totals::rewrite(groups, has_gaps(own), context)? {
        Some(rows) => rows,
        None if last_before.is_none() && !has_gaps(own) => return Ok(None),
        None => LogicalPlan::Aggregate(groups.clone()),
    };
    if let Some(last_before) = &last_before {
        rows = last_before.join_before(rows, context)?;
    }
    if has_gaps(own) {
        let (all_buckets, filled) = gaps(groups, rows)?;
        rows = all_buckets;
        *latest = Some(filled);
    }
    match last_before {
        Some(last_before) => last_before.results(rows).map(Some),
        None => Ok(Some(rows)),
    }
}

fn has_gaps(own: &Aggregate) -> bool {
    own.group_expr.iter().any(|group| call(group).is_some())
}

/// The bucket of a time, if the key fills gaps over the range of `WHERE`.
pub(super) fn bucket_of(key: &Expr, time: Expr) -> Option<Expr> {
    let mut call = call(key).filter(|call| call.args.len() <= 3)?.clone();
    call.args[1] = time;
    Some(Expr::ScalarFunction(call))
}

fn call(expr: &Expr) -> Option<&ScalarFunction> {
    match expr {
        Expr::ScalarFunction(call) if call.func.name() == GAPFILL => Some(call),
        // A call by another name of the function.
        Expr::Alias(alias) => call(&alias.expr),
        _ => None,
    }
}

/// Whether it is `locf` or `interpolate` without an order of its own.
fn is_open(expr: &Expr) -> bool {
    let Expr::WindowFunction(call) = expr else { return false };
    FILL_FUNCTIONS.contains(&call.fun.name()) && call.params.order_by.is_empty()
}

fn carry(own: Window, filled: Option<Filled>) -> Result<LogicalPlan> {
    let (open, others): (Vec<Expr>, Vec<Expr>) = own.window_expr.into_iter().partition(is_open);
    let knows = |filled: &Filled| {
        let mut columns = filled.bucket.column_refs().into_iter();
        columns.all(|column| own.input.schema().has_column(column))
    };
    let Some(Filled { bucket, groups }) = filled.filter(knows) else {
        return usage_error(if open[0].to_string().starts_with("locf") {
            "locf"
        } else {
            "interpolate"
        });
    };
    let complete = |expr: Expr| {
        let name = expr.schema_name().to_string();
        match expr {
            Expr::WindowFunction(mut call) => {
                call.params.args.truncate(1);
                call.params.args.push(bucket.clone());
                call.params.partition_by.clone_from(&groups);
                call.params.order_by = vec![bucket.clone().sort(true, true)];
                Expr::WindowFunction(call).alias(name)
            }
            other => other,
        }
    };
    let plan = LogicalPlanBuilder::from(own.input);
    let plan = if others.is_empty() { plan } else { plan.window(others)? };
    plan.window(open.into_iter().map(complete))?.build()
}

/// Adds the empty buckets to the rows of an aggregate. Further columns of these rows are repeated like the keys.
fn gaps(own: &Aggregate, rows: LogicalPlan) -> Result<(LogicalPlan, Filled)> {
    let is_bucket = |expr: &Expr| call(expr).is_some();
    let at = own.group_expr.iter().position(is_bucket).unwrap_or_default();
    let Some(ScalarFunction { args, .. }) = call(&own.group_expr[at]) else {
        return plan_err!("{GAPFILL} must not be inside an expression in GROUP BY");
    };
    let Some(Expr::Literal(stride, _)) = args.first() else { return no_length(GAPFILL) };
    let ty = bucket_type(&args[1].get_type(own.input.schema())?);
    buckets(GAPFILL, stride, &ty, None)?;
    let origin = (args.len() == 3).then(|| args[2].clone());
    if origin.as_ref().is_some_and(Expr::any_column_refs) {
        return plan_err!("the origin of {GAPFILL} must be a constant time");
    }
    let (mut from, mut until) = bounds(&own.input, &args[1]);
    // WHERE may also bound the time before `AT TIME ZONE`. Then its constants are in that time's zone.
    if let Expr::Cast(local) = &args[1]
        && !reads_local_clock(local)
        && let plain @ DataType::Timestamp(_, Some(_)) = local.expr.get_type(own.input.schema())?
    {
        let (more_from, more_until) = bounds(&own.input, &local.expr);
        let typed = |time| cast_to(time, bucket_type(&plain));
        from.extend(more_from.into_iter().map(typed));
        until.extend(more_until.into_iter().map(|(time, open)| (typed(time), open)));
    }
    if let [_, _, first, last] = &args[..] {
        (from, until) = (vec![first.clone()], vec![(last.clone(), true)]);
    }

    let columns: Vec<Expr> = rows.schema().columns().into_iter().map(Expr::Column).collect();
    let bucket = columns[at].clone();
    let mut groups = columns[..own.group_expr.len()].to_vec();
    groups.remove(at);
    let beside = |fun: WindowFunctionDefinition, name: &str| {
        let mut call = WindowFunction::new(fun, vec![bucket.clone()]);
        call.params.partition_by.clone_from(&groups);
        call.params.order_by = vec![bucket.clone().sort(true, true)];
        Expr::from(call).alias(name)
    };
    let ends = |fun: WindowFunctionDefinition, name: &str| {
        Expr::from(WindowFunction::new(fun, vec![bucket.clone()])).alias(name)
    };
    let mut plan = LogicalPlanBuilder::from(rows)
        .window([beside(lead_udwf().into(), NEXT), beside(lag_udwf().into(), BEFORE)])?;
    if from.is_empty() || until.is_empty() {
        plan = plan.window([ends(min_udaf().into(), FIRST), ends(max_udaf().into(), LAST)])?;
    }
    if from.is_empty() {
        from.push(col(FIRST));
    }
    if until.is_empty() {
        until.push((col(LAST), false));
    }

    let open = until.iter().map(|(_, open)| *open).collect();
    let added = Added::default();
    let signature = Signature::variadic_any(Volatility::Immutable);
    let list = ScalarUDF::from(Buckets {
        signature,
        stride: stride.clone(),
        has_origin: origin.is_some(),
        open,
        added,
    });
    let times = [bucket.clone(), col(NEXT), col(BEFORE)].into_iter();
    let times = times.chain(from).chain(until.into_iter().map(|(time, _)| time)).chain(origin);
    let list = list.call(times.map(|it| cast_to(it, ty.clone())).collect()).alias(BUCKETS);
    let plan = plan.project(columns.iter().cloned().chain([list]))?.unnest_column(BUCKETS)?;

    let is_own = binary_expr(col(BUCKETS), Operator::IsNotDistinctFrom, bucket.clone());
    let columns = columns.into_iter().enumerate().map(|(place, column)| {
        if place >= own.schema.fields().len() {
            return Ok(column);
        }
        let (table, name) = own.schema.qualified_field(place);
        Ok(match place {
            _ if place == at => col(BUCKETS).alias_qualified(table.cloned(), name.name()),
            _ if place < own.group_expr.len() => column,
            _ => when(is_own.clone(), column).end()?.alias_qualified(table.cloned(), name.name()),
        })
    });
    let plan = plan.project(columns.collect::<Result<Vec<_>>>()?)?.build()?;
    Ok((plan, Filled { bucket, groups }))
}

/// The lower and upper time bounds in WHERE. Each upper bound has whether it is exclusive.
fn bounds(mut plan: &LogicalPlan, time: &Expr) -> (Vec<Expr>, Vec<(Expr, bool)>) {
    let (mut from, mut until) = (Vec::new(), Vec::new());
    while let LogicalPlan::Filter(filter) = plan {
        for condition in split_conjunction(&filter.predicate) {
            let (one, op, other) = match condition {
                Expr::Between(it) if !it.negated && *it.expr == *time => {
                    from.push((*it.low).clone());
                    until.push(((*it.high).clone(), false));
                    continue;
                }
                Expr::BinaryExpr(BinaryExpr { left, op, right }) => (left, *op, right),
                _ => continue,
            };
            let (op, bound) = match op.swap() {
                _ if **one == *time => (op, other),
                Some(op) if **other == *time => (op, one),
                _ => continue,
            };
            // A bound that depends on rows or on an outer query is not known here.
            if !bound.column_refs().is_empty() || bound.contains_outer() {
                continue;
            }
            match op {
                Operator::Gt | Operator::GtEq => from.push((**bound).clone()),
                Operator::Lt | Operator::LtEq => {
                    until.push(((**bound).clone(), op == Operator::Lt));
                }
                _ => {}
            }
        }
        plan = &filter.input;
    }
    (from, until)
}

#[derive(Debug, Default)]
struct Added(AtomicI64);

/// Each query has a counter of its own.
impl PartialEq for Added {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Added {}

impl Hash for Added {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// Lists a bucket with the empty ones after it, and for a group's first bucket those before it. The arguments are the bucket, the next
/// one, the previous one, the lower bounds, the upper bounds and the origin.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Buckets {
    signature: Signature,
    stride: ScalarValue,
    has_origin: bool,
    /// Whether each upper bound is exclusive.
    open: Vec<bool>,
    added: Added,
}

impl ScalarUDFImpl for Buckets {
    fn name(&self) -> &str {
        BUCKETS
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(DataType::List(Field::new("item", types[0].clone(), true).into()))
    }

    fn invoke_with_args(&self, own: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (args, origin) = own.args.split_at(own.args.len() - usize::from(self.has_origin));
        let ty = args[0].data_type();
        let buckets = buckets(GAPFILL, &self.stride, &ty, origin.first().map(constant))?;
        let all = args.iter().map(|arg| arg.to_array(own.number_rows));
        let all = all.collect::<Result<Vec<_>>>()?;
        let at = |place: usize, row: usize| {
            let times = all[place].as_primitive::<TimestampNanosecondType>();
            times.is_valid(row).then(|| times.value(row))
        };
        let ends = all.len() - self.open.len();
        let mut lists = ListBuilder::new(TimestampNanosecondBuilder::new().with_data_type(ty));
        for row in 0..own.number_rows {
            let Some(bucket) = at(0, row) else {
                lists.values().append_null();
                lists.append(true);
                continue;
            };
            let first = (3..ends).filter_map(|place| at(place, row)).max().unwrap_or(bucket);
            let last = self.open.iter().enumerate().filter_map(|(nth, open)| {
                Some(at(ends + nth, row)?.saturating_sub(i64::from(*open)))
            });
            let from = if at(2, row).is_none() { first.min(bucket) } else { bucket };
            let until =
                at(1, row).map_or(last.min().unwrap_or(bucket).max(bucket), |next| next - 1);
            let mut current = buckets.around(from);
            lists.values().append_value(current.0);
            while current.1 <= until && current.1 < i64::MAX {
                if self.added.0.fetch_add(1, Ordering::Relaxed) >= MAX_EMPTY_BUCKETS {
                    return plan_err!(
                        "more than {MAX_EMPTY_BUCKETS} buckets would have no rows\n  hint: use longer buckets, or a shorter time in WHERE"
                    );
                }
                current = buckets.around(current.1);
                lists.values().append_value(current.0);
            }
            lists.append(true);
        }
        Ok(ColumnarValue::Array(Arc::new(lists.finish())))
    }
}
