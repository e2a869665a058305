//! `last_before`: the last value of a group before its bucket, or before the range in `WHERE`.
//!
//! The aggregate finds the last value of each bucket, and a join adds the one before the range. After gap filling, a window function
//! passes each value on to the next bucket.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::common::{Column, Result, plan_err};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions_aggregate::first_last::last_value_udaf;
use datafusion::functions_window::nth_value::last_value_udwf;
use datafusion::logical_expr::expr::{AggregateFunction, NullTreatment, WindowFunction};
use datafusion::logical_expr::utils::disjunction;
use datafusion::logical_expr::{
    Aggregate, Expr, JoinType, LogicalPlan, LogicalPlanBuilder, WindowFrame, WindowFrameBound,
    WindowFrameUnits, cast, lit,
};

use super::keys::Key;
use super::measure::Kind;
use super::neighbours::Neighbours;
use super::plans::{aggregate, columns_of, filter, join_groups, named, project, union};
use super::range::{TimeRange, in_any_zone, selects_by_time};
use super::totals::{PlanContext, function, source_of};
use super::{gapfill, notes};
use crate::source::time_literal;

/// The prefixes of the columns with the values before the range, from rows and from rollups.
const BEFORE: &str = "value before";
const EXPIRED: &str = "expired value before";

/// Whether an aggregate looks for the rows around a range, which no rollup is to replace.
pub(crate) fn looks_outside(aggregate: &Aggregate) -> bool {
    let mut calls = aggregate.aggr_expr.iter().filter_map(function);
    has_column(aggregate, BEFORE) || calls.any(|call| call.func.inner().is::<Neighbours>())
}

/// Whether an aggregate looks for an expired value, in case that no row before a range has one.
pub(crate) fn looks_for_expired(aggregate: &Aggregate) -> bool {
    has_column(aggregate, EXPIRED)
}

fn has_column(aggregate: &Aggregate, prefix: &str) -> bool {
    aggregate.schema.fields().iter().any(|field| field.name().starts_with(prefix))
}

/// An aggregate that calls `last_before`.
pub(super) struct LastBefore<'a> {
    own: &'a Aggregate,
    /// Each call has its position among the aggregate's functions beside it.
    calls: Vec<(usize, &'a AggregateFunction)>,
    time: &'a Expr,
    /// The position and the type of the key that is a bucket.
    bucket: Option<(usize, DataType)>,
    range: TimeRange,
    /// The aggregate's rows, without the bounds of the range.
    all_rows: LogicalPlan,
}

impl<'a> LastBefore<'a> {
    pub fn of(own: &'a Aggregate, context: &PlanContext<'_>) -> Result<Option<Self>> {
        let name = Kind::LastBefore.name();
        let functions =
            own.aggr_expr.iter().enumerate().filter_map(|(at, it)| Some((at, function(it)?)));
        let calls: Vec<_> = functions.filter(|(_, call)| call.func.name() == name).collect();
        let Some(time) = calls.first().map(|(_, call)| &call.params.args[1]) else {
            return Ok(None);
        };
        for (_, call) in &calls {
            let [_, own_time] = &call.params.args[..] else {
                return plan_err!("{name} is written {name}(value, time)");
            };
            if in_any_zone(own_time) != in_any_zone(time) {
                return plan_err!("all calls of {name} in a SELECT must have the same time");
            }
        }
        let mut bucket = None;
        for (at, key) in own.group_expr.iter().enumerate() {
            if matches!(key, Expr::GroupingSet(_)) {
                return plan_err!("{name} takes no GROUPING SETS, ROLLUP or CUBE");
            }
            match Key::of(key, time, &own.input)? {
                Key::Series => {}
                Key::Bucket(data_type) if bucket.is_none() => bucket = Some((at, data_type)),
                _ => {
                    return plan_err!(
                        "{name} needs groups of one series and one bucket: group by tags and by date_bin(INTERVAL '1 hour', time)"
                    );
                }
            }
        }
        let (range, all_rows) = TimeRange::of(&own.input, time)?;
        if selects_by_time(&all_rows, time)? {
            context.diagnostics.warn(notes::selected_rows(name));
        }
        Ok(Some(Self { own, calls, time, bucket, range, all_rows }))
    }

    /// The aggregate with the last value of each bucket in place of each call.
    pub fn of_buckets(&self) -> Result<Aggregate> {
        let mut functions = self.own.aggr_expr.clone();
        for ((index, _), last) in self.calls.iter().zip(self.last_values("value of bucket")) {
            functions[*index] = last;
        }
        Aggregate::try_new(self.own.input.clone(), self.own.group_expr.clone(), functions)
    }

    fn last_values(&self, prefix: &str) -> Vec<Expr> {
        let calls = self.calls.iter().map(|(index, call)| {
            let last = last_value(
                call.params.args[0].clone(),
                self.time.clone(),
                call.params.filter.clone(),
            );
            last.alias(format!("{prefix} {index}"))
        });
        calls.collect()
    }

    fn series_keys(&self) -> impl Iterator<Item = usize> {
        (0..self.own.group_expr.len())
            .filter(|at| self.bucket.as_ref().is_none_or(|(own, _)| own != at))
    }

    /// The keys of each series, and its last values among some rows. Those that have expired come from rollups.
    fn values_before(&self, rows: LogicalPlan, context: &PlanContext<'_>) -> Result<LogicalPlan> {
        const RANK: &str = "rank before";
        let keys: Vec<Expr> =
            self.series_keys().map(|at| self.own.group_expr[at].clone()).collect();
        let key_names: Vec<String> =
            self.series_keys().map(|at| format!("key before {at}")).collect();
        let value_names = self.calls.iter().map(|(index, _)| format!("{BEFORE} {index}"));
        let names: Vec<String> = key_names.iter().cloned().chain(value_names.clone()).collect();
        let remaining = aggregate(rows.clone(), keys.clone(), self.last_values(BEFORE))?;
        let Some(end) = expired_end(&rows, context)? else {
            return project(remaining.clone(), columns_of(&remaining), names);
        };
        let expired = filter(rows, [self.time.clone().lt(lit(time_literal(end)))])?;
        let mut ranked = Vec::new();
        for (rank, plan) in
            (0_i64..).zip([aggregate(expired, keys, self.last_values(EXPIRED))?, remaining])
        {
            let columns = columns_of(&plan).into_iter().chain([lit(rank)]).collect();
            ranked.push(project(plan, columns, names.iter().cloned().chain([RANK.to_owned()]))?);
        }
        let latest =
            value_names.map(|name| last_value(named(&name), named(RANK), None).alias(name));
        aggregate(union(ranked)?, key_names.iter().map(named).collect(), latest.collect())
    }

    /// Adds the values before the range to the groups, as further columns.
    pub fn join_before(
        &self,
        groups: LogicalPlan,
        context: &PlanContext<'_>,
    ) -> Result<LogicalPlan> {
        let Some(is_before) = self.range.outside(true) else { return Ok(groups) };
        let before = self.values_before(filter(self.all_rows.clone(), [is_before])?, context)?;
        let mut keys = before.schema().columns();
        let values = keys.split_off(self.series_keys().count()).into_iter().map(Expr::from);
        let before = filter(before, disjunction(values.clone().map(Expr::is_not_null)))?;

        // A series that has a value but no row in the range is in the result, if empty buckets are.
        let own = groups.schema().columns();
        let mut defaults: Vec<(usize, Expr)> =
            self.series_keys().zip(keys.iter().cloned().map(Expr::from)).collect();
        let mut kind = JoinType::Full;
        if let Some((at, data_type)) = &self.bucket {
            match gapfill::bucket_of(
                &self.own.group_expr[*at],
                cast(self.range.start(), data_type.clone()),
            ) {
                Some(first_bucket) => defaults.push((*at, first_bucket)),
                None => kind = JoinType::Left,
            }
        } else {
            let functions = (self.own.group_expr.len()..).zip(&self.own.aggr_expr);
            let counts = functions
                .filter(|(_, it)| function(it).is_some_and(|it| it.func.name() == "count"));
            defaults.extend(counts.map(|(at, _)| (at, lit(0_i64))));
        }
        let mut columns = columns_of(&groups);
        for (at, default) in defaults {
            let Column { relation, name, .. } = own[at].clone();
            columns[at] =
                coalesce(vec![columns[at].clone(), default]).alias_qualified(relation, name);
        }
        columns.extend(values);
        let on = (self.series_keys().map(|at| own[at].clone()).collect(), keys);
        LogicalPlanBuilder::from(join_groups(groups, before, kind, on)?).project(columns)?.build()
    }

    /// The rows of the original aggregate, from those of [`Self::join_before`].
    pub fn results(&self, rows: LogicalPlan) -> Result<LogicalPlan> {
        let mut columns = columns_of(&rows);
        let before = columns.split_off(self.own.schema.fields().len());
        let mut windows = Vec::new();
        for (nth, (index, _)) in self.calls.iter().enumerate() {
            let at = self.own.group_expr.len() + index;
            let name = format!("value of earlier bucket {index}");
            windows.push(self.of_earlier_buckets(at, &columns).alias(&name));
            let result =
                coalesce([named(name)].into_iter().chain(before.get(nth).cloned()).collect());
            let (table, field) = self.own.schema.qualified_field(at);
            columns[at] = result.alias_qualified(table.cloned(), field.name());
        }
        LogicalPlanBuilder::from(rows).window(windows)?.project(columns)?.build()
    }

    fn of_earlier_buckets(&self, value: usize, columns: &[Expr]) -> Expr {
        let mut last = WindowFunction::new(last_value_udwf(), vec![columns[value].clone()]);
        last.params.partition_by = self.series_keys().map(|at| columns[at].clone()).collect();
        last.params
            .order_by
            .extend(self.bucket.as_ref().map(|(at, _)| columns[*at].clone().sort(true, true)));
        last.params.null_treatment = Some(NullTreatment::IgnoreNulls);
        last.params.window_frame = WindowFrame::new_bounds(
            WindowFrameUnits::Rows,
            WindowFrameBound::Preceding(ScalarValue::UInt64(None)),
            WindowFrameBound::Preceding(ScalarValue::UInt64(Some(1))),
        );
        last.into()
    }
}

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
