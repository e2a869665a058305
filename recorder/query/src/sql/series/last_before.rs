//! Plans `last_before`: the last value of a series before its time bucket, or before the range in
//! `WHERE`. The keys of GROUP BY other than the bucket identify the series.
//!
//! The plan is built in three steps, so that the caller can fill gaps before the last one:
//!
//! 1. [`LastBefore::with_last_values`] makes the aggregate find the last value of each bucket.
//! 2. [`LastBefore::join_before`] adds the last value before the range.
//! 3. [`LastBefore::results`] passes each value on to the following buckets.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, Result, ScalarValue, plan_err};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions_aggregate::first_last::last_value_udaf;
use datafusion::functions_window::nth_value::last_value_udwf;
use datafusion::logical_expr::expr::{
    AggregateFunction, AggregateFunctionParams, NullTreatment, WindowFunction,
};
use datafusion::logical_expr::utils::disjunction;
use datafusion::logical_expr::{
    Aggregate, Expr, JoinType, LogicalPlan, LogicalPlanBuilder, WindowFrame, WindowFrameBound,
    WindowFrameUnits, cast, lit,
};

use super::keys::GroupKeyKind;
use super::measure::SeriesFunction;
use super::neighbours::Neighbours;
use super::plans::{aggregate, column_named, columns_of, filter, join_groups, project, union};
use super::range::{TimeRange, selects_by_time, without_zone};
use super::totals::{PlanContext, function, source_of};
use super::{gapfill, notes};
use crate::source::time_literal;

const NAME: &str = SeriesFunction::LastBefore.name();

/// The prefix of the columns with the values before the range.
const BEFORE: &str = "value before";
/// The prefix of the columns with such values from expired rows, which only rollups still have.
const EXPIRED: &str = "expired value before";
/// The column that orders the values of expired rows before those of remaining rows.
const RANK: &str = "rank before";

/// Whether an aggregate looks for the rows around a range, which no rollup is to replace.
pub(crate) fn looks_outside(aggregate: &Aggregate) -> bool {
    let mut calls = aggregate.aggr_expr.iter().filter_map(function);
    has_column(aggregate, BEFORE) || calls.any(|call| call.func.inner().is::<Neighbours>())
}

/// Whether an aggregate looks for an expired value, which counts if no remaining row before the
/// range has one.
pub(crate) fn looks_for_expired(aggregate: &Aggregate) -> bool {
    has_column(aggregate, EXPIRED)
}

fn has_column(aggregate: &Aggregate, prefix: &str) -> bool {
    aggregate.schema.fields().iter().any(|field| field.name().starts_with(prefix))
}

/// An aggregate that calls `last_before`.
pub(super) struct LastBefore<'a> {
    original: &'a Aggregate,
    /// There is at least one call, and all have the same `time`.
    calls: Vec<LastBeforeCall<'a>>,
    time: &'a Expr,
    bucket: Option<BucketKey>,
    range: TimeRange,
    /// The aggregate's rows, without the bounds of the range.
    all_rows: LogicalPlan,
}

struct LastBeforeCall<'a> {
    /// The position among the aggregate's functions.
    index: usize,
    params: &'a AggregateFunctionParams,
}

/// The key of GROUP BY that is a time bucket.
struct BucketKey {
    index: usize,
    data_type: DataType,
}

impl BucketKey {
    /// Fails if there are several buckets, or a key that is neither a bucket nor part of a series.
    fn find(aggregate: &Aggregate, time: &Expr) -> Result<Option<Self>> {
        let mut bucket = None;
        for (index, key) in aggregate.group_expr.iter().enumerate() {
            if matches!(key, Expr::GroupingSet(_)) {
                return plan_err!("{NAME} takes no GROUPING SETS, ROLLUP or CUBE");
            }
            match GroupKeyKind::of(key, time, &aggregate.input)? {
                GroupKeyKind::Series => {}
                GroupKeyKind::Bucket(data_type) if bucket.is_none() => {
                    bucket = Some(Self { index, data_type })
                }
                _ => {
                    return plan_err!(
                        "{NAME} needs groups of one series and one bucket: group by tags and by date_bin(INTERVAL '1 hour', time)"
                    );
                }
            }
        }
        Ok(bucket)
    }
}

impl<'a> LastBefore<'a> {
    /// Returns `None` if the aggregate does not call `last_before`.
    pub fn of(original: &'a Aggregate, context: &PlanContext<'_>) -> Result<Option<Self>> {
        let mut calls = Vec::new();
        for (index, expr) in original.aggr_expr.iter().enumerate() {
            if let Some(call) = function(expr)
                && call.func.name() == NAME
            {
                calls.push(LastBeforeCall { index, params: &call.params });
            }
        }
        let Some(first_call) = calls.first() else { return Ok(None) };

        let time = &first_call.params.args[1];
        for call in &calls {
            let [_, call_time] = &call.params.args[..] else {
                return plan_err!("{NAME} is written {NAME}(value, time)");
            };
            if without_zone(call_time) != without_zone(time) {
                return plan_err!("all calls of {NAME} in a SELECT must have the same time");
            }
        }

        let bucket = BucketKey::find(original, time)?;
        let (range, all_rows) = TimeRange::of(&original.input, time)?;
        if selects_by_time(&all_rows, time)? {
            context.diagnostics.warn(notes::selected_rows(NAME));
        }
        Ok(Some(Self { original, calls, time, bucket, range, all_rows }))
    }

    /// The aggregate with the last value of each bucket in place of each call.
    pub fn with_last_values(&self) -> Result<Aggregate> {
        let mut functions = self.original.aggr_expr.clone();
        for (call, last) in self.calls.iter().zip(self.last_values("value of bucket")) {
            functions[call.index] = last;
        }
        Aggregate::try_new(self.original.input.clone(), self.original.group_expr.clone(), functions)
    }

    /// An aggregate function for each call that finds its last value, named with `prefix`.
    fn last_values(&self, prefix: &str) -> Vec<Expr> {
        let calls = self.calls.iter().map(|call| {
            let last = last_value(
                call.params.args[0].clone(),
                self.time.clone(),
                call.params.filter.clone(),
            );
            last.alias(format!("{prefix} {}", call.index))
        });
        calls.collect()
    }

    /// The positions of all keys but the bucket.
    fn series_keys(&self) -> impl Iterator<Item = usize> {
        let bucket_index = self.bucket.as_ref().map(|bucket| bucket.index);
        (0..self.original.group_expr.len()).filter(move |index| Some(*index) != bucket_index)
    }

    /// The keys of each series, and its last values among some rows. Those that have expired come
    /// from rollups.
    fn values_before(&self, rows: LogicalPlan, context: &PlanContext<'_>) -> Result<LogicalPlan> {
        let keys: Vec<Expr> =
            self.series_keys().map(|index| self.original.group_expr[index].clone()).collect();
        let key_names: Vec<String> =
            self.series_keys().map(|index| format!("key before {index}")).collect();
        let value_names = self.calls.iter().map(|call| format!("{BEFORE} {}", call.index));
        let names: Vec<String> = key_names.iter().cloned().chain(value_names.clone()).collect();

        let remaining = aggregate(rows.clone(), keys.clone(), self.last_values(BEFORE))?;
        let Some(end) = expired_end(&rows, context)? else {
            return project(remaining.clone(), columns_of(&remaining), names);
        };

        // A later optimizer rule makes this aggregate read rollups.
        let expired_rows = filter(rows, [self.time.clone().lt(lit(time_literal(end)))])?;
        let expired = aggregate(expired_rows, keys, self.last_values(EXPIRED))?;

        // A value from the remaining rows wins over an expired one.
        let mut ranked = Vec::new();
        for (rank, plan) in [(0_i64, expired), (1, remaining)] {
            let columns = columns_of(&plan).into_iter().chain([lit(rank)]).collect();
            ranked.push(project(plan, columns, names.iter().cloned().chain([RANK.to_owned()]))?);
        }
        let latest = value_names
            .map(|name| last_value(column_named(&name), column_named(RANK), None).alias(name));
        aggregate(union(ranked)?, key_names.iter().map(column_named).collect(), latest.collect())
    }

    /// Adds the values before the range to the groups, as further columns.
    pub fn join_before(
        &self,
        groups: LogicalPlan,
        context: &PlanContext<'_>,
    ) -> Result<LogicalPlan> {
        let Some(is_before) = self.range.before() else { return Ok(groups) };
        let before = self.values_before(filter(self.all_rows.clone(), [is_before])?, context)?;
        let mut keys = before.schema().columns();
        let values = keys.split_off(self.series_keys().count()).into_iter().map(Expr::from);
        let before = filter(before, disjunction(values.clone().map(Expr::is_not_null)))?;

        // A series that has a value but no row in the range is in the result, if empty buckets are.
        // The join leaves its columns NULL, so `defaults` has what they show instead, by position.
        let mut defaults: Vec<(usize, Expr)> =
            self.series_keys().zip(keys.iter().cloned().map(Expr::from)).collect();
        let mut join_type = JoinType::Full;
        if let Some(bucket) = &self.bucket {
            let start = cast(self.range.start(), bucket.data_type.clone());
            match gapfill::bucket_of(&self.original.group_expr[bucket.index], start) {
                Some(first_bucket) => defaults.push((bucket.index, first_bucket)),
                None => join_type = JoinType::Left,
            }
        } else {
            defaults.extend(self.count_columns().map(|index| (index, lit(0_i64))));
        }

        let group_columns = groups.schema().columns();
        let mut columns = columns_of(&groups);
        for (index, default) in defaults {
            let Column { relation, name, .. } = group_columns[index].clone();
            columns[index] =
                coalesce(vec![columns[index].clone(), default]).alias_qualified(relation, name);
        }
        columns.extend(values);

        let group_keys = self.series_keys().map(|index| group_columns[index].clone()).collect();
        let joined = join_groups(groups, before, join_type, (group_keys, keys))?;
        LogicalPlanBuilder::from(joined).project(columns)?.build()
    }

    /// The positions of the aggregate's columns that are results of `count`.
    fn count_columns(&self) -> impl Iterator<Item = usize> {
        let functions = (self.original.group_expr.len()..).zip(&self.original.aggr_expr);
        functions
            .filter(|(_, expr)| function(expr).is_some_and(|call| call.func.name() == "count"))
            .map(|(index, _)| index)
    }

    /// The rows of the original aggregate, from those of [`Self::join_before`].
    pub fn results(&self, rows: LogicalPlan) -> Result<LogicalPlan> {
        let mut columns = columns_of(&rows);
        let before = columns.split_off(self.original.schema.fields().len());
        let mut windows = Vec::new();
        for (nth, call) in self.calls.iter().enumerate() {
            let index = self.original.group_expr.len() + call.index;
            let name = format!("value of earlier bucket {}", call.index);
            windows.push(self.last_in_earlier_buckets(index, &columns).alias(&name));

            // There are no values before the range if it has no lower bound.
            let result = coalesce(
                [column_named(name)].into_iter().chain(before.get(nth).cloned()).collect(),
            );
            let (table, field) = self.original.schema.qualified_field(index);
            columns[index] = result.alias_qualified(table.cloned(), field.name());
        }
        LogicalPlanBuilder::from(rows).window(windows)?.project(columns)?.build()
    }

    /// The window function that finds a column's last value in the earlier buckets of a series.
    fn last_in_earlier_buckets(&self, value_index: usize, columns: &[Expr]) -> Expr {
        let mut last = WindowFunction::new(last_value_udwf(), vec![columns[value_index].clone()]);
        last.params.partition_by = self.series_keys().map(|index| columns[index].clone()).collect();
        if let Some(bucket) = &self.bucket {
            last.params.order_by.push(columns[bucket.index].clone().sort(true, true));
        }
        last.params.null_treatment = Some(NullTreatment::IgnoreNulls);
        last.params.window_frame = WindowFrame::new_bounds(
            WindowFrameUnits::Rows,
            WindowFrameBound::Preceding(ScalarValue::UInt64(None)),
            WindowFrameBound::Preceding(ScalarValue::UInt64(Some(1))),
        );
        last.into()
    }
}

/// `last_value(value ORDER BY order) IGNORE NULLS FILTER (WHERE filter)`.
fn last_value(value: Expr, order: Expr, filter: Option<Box<Expr>>) -> Expr {
    let order = vec![order.sort(true, false)];
    let nulls = Some(NullTreatment::IgnoreNulls);
    Expr::AggregateFunction(AggregateFunction::new_udf(
        last_value_udaf(),
        vec![value],
        false,
        filter,
        order,
        nulls,
    ))
}

/// The end of the expired rows of the one table that a plan reads.
fn expired_end(mut rows: &LogicalPlan, context: &PlanContext<'_>) -> Result<Option<i64>> {
    while let [input] = rows.inputs()[..] {
        rows = input;
    }
    match rows {
        LogicalPlan::TableScan(scan) if let Some(table) = source_of(scan) => {
            context.expired.end(&table, &[], &(i64::MIN..=i64::MAX))
        }
        _ => Ok(None),
    }
}
