//! Aggregates that include the time between the borders of a bucket and its rows.
//!
//! The aggregate returns a summary of each bucket. Joins add the last row before the range in `WHERE` and the first one after it, to
//! each bucket of a series. After gap filling, a window function computes each result from the neighbouring summaries.

mod keys;
mod range;
mod window;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, NullEquality, Result, ScalarValue, plan_err};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions_aggregate::first_last::{first_value_udaf, last_value_udaf};
use datafusion::logical_expr::expr::{AggregateFunction, NullTreatment, WindowFunction};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Aggregate, Expr, JoinType, LogicalPlan, LogicalPlanBuilder, cast, lit, when,
};

use keys::{Bucket, Key};
use range::{TimeRange, in_any_zone, no_time};
use window::{AcrossBorders, Arguments};

use super::aggregate::SeriesAggregate;
use super::gapfill;
use super::measure::{Kind, Measure};
use crate::source::time_type;

/// An aggregate that has such functions.
pub(super) struct Borders<'a> {
    own: &'a Aggregate,
    calls: Vec<Call<'a>>,
    /// The index of its key.
    bucket: Option<(usize, Bucket)>,
    range: TimeRange,
}

struct Call<'a> {
    /// Among the aggregate's functions.
    index: usize,
    kind: Kind,
    call: &'a AggregateFunction,
}

fn function(expr: &Expr) -> Option<&AggregateFunction> {
    match expr {
        Expr::AggregateFunction(call) => Some(call),
        Expr::Alias(alias) => function(&alias.expr),
        _ => None,
    }
}

/// Whether an aggregate looks for the rows around a range. It has no bound on one side, but the user's range has.
pub(crate) fn looks_outside(aggregate: &Aggregate) -> bool {
    let is_ours =
        |name: &str| name.starts_with("value before ") || name.starts_with("value after ");
    aggregate.aggr_expr.iter().any(|expr| matches!(expr, Expr::Alias(it) if is_ours(&it.name)))
}

/// An intermediate column.
fn named(name: impl Into<String>) -> Expr {
    Column::new_unqualified(name).into()
}

impl<'a> Borders<'a> {
    /// `notes` gets what the user should know about rows that do not count.
    pub fn of(own: &'a Aggregate, notes: &mut Vec<String>) -> Result<Option<Self>> {
        let calls = own.aggr_expr.iter().enumerate().filter_map(|(index, expr)| {
            let call = function(expr)?;
            let kind = Kind::named(call.func.name()).filter(|kind| kind.crosses_borders())?;
            Some(Call { index, kind, call })
        });
        let mut calls: Vec<Call<'a>> = calls.collect();
        let Some(time) = calls.first().map(Call::time) else { return Ok(None) };
        // An integral may be used in any way. Without buckets it is that of the group's own rows.
        let refuse = |why: &str| match calls.iter().find(|it| it.kind != Kind::Integral) {
            Some(call) => plan_err!("{} {why}", call.kind.name()),
            None => Ok(None),
        };
        if calls.iter().any(|it| in_any_zone(it.time()) != in_any_zone(time)) {
            return refuse(
                "and the other time-series aggregates of a SELECT must have the same time",
            );
        }
        let states = || calls.iter().filter(|it| it.kind == Kind::TimeInState);
        let filtered = if let LogicalPlan::Filter(it) = &*own.input {
            split_conjunction(&it.predicate)
        } else {
            Vec::new()
        };
        let hides_changes = |it: &Call<'_>| {
            let mut conditions = filtered.iter().filter(|it| !matches!(it, Expr::IsNotNull(_)));
            !it.value().any_column_refs()
                || conditions.any(|condition| condition.column_refs() == it.value().column_refs())
        };
        if states().any(hides_changes) {
            return plan_err!(
                "time_in_state needs the rows of all states, to see when one ends: name the state in the call, as in time_in_state(state = 'running'), and not in WHERE or GROUP BY"
            );
        }
        let range = TimeRange::of(&own.input, time)?;
        if let Some(call) = calls.iter().find(|it| it.kind != Kind::Integral)
            && range.has_other_conditions()?
        {
            notes.push(format!(
                "{} sees only the rows that a condition on the time selects, and not the value before them: write the range as time >= … AND time < … in its own WHERE",
                call.kind.name()
            ));
        }
        let mut bucket = None;
        for (at, key) in own.group_expr.iter().enumerate() {
            let is_measured =
                |it: &Call<'_>| !it.value().column_refs().is_disjoint(&key.column_refs());
            match Key::of(key, time, &own.input)? {
                _ if matches!(key, Expr::GroupingSet(_)) => {
                    return refuse("takes no GROUPING SETS, ROLLUP or CUBE");
                }
                _ if calls.iter().any(is_measured) => {
                    return refuse(
                        "follows a series through all its values: leave its column out of GROUP BY, and write one call for each state",
                    );
                }
                Key::Series => {}
                Key::Bucket(found) if bucket.is_none() => bucket = Some((at, *found)),
                Key::Window => return Ok(None),
                _ => {
                    return refuse(
                        "needs groups of one series and one bucket: group by tags and by date_bin(INTERVAL '1 hour', time)",
                    );
                }
            }
        }
        calls.retain(|it| bucket.is_some() || it.kind != Kind::Integral);
        Ok((!calls.is_empty()).then_some(Self { own, calls, bucket, range }))
    }

    /// The aggregate with summaries, and its rows with the rows outside the range as further columns.
    pub fn summaries(&self) -> Result<(Aggregate, LogicalPlan)> {
        let mut functions = self.own.aggr_expr.clone();
        for call in &self.calls {
            let summary = match call.kind {
                Kind::LastBefore => call.end(call.value().clone(), false),
                kind => Expr::AggregateFunction(AggregateFunction {
                    func: SeriesAggregate::summary(kind),
                    ..call.call.clone()
                }),
            };
            functions[call.index] = summary.alias(call.name("summary"));
        }
        let summaries =
            Aggregate::try_new(self.own.input.clone(), self.own.group_expr.clone(), functions)?;
        let rows = self.join_outside(LogicalPlan::Aggregate(summaries.clone()), true)?;
        Ok((summaries, self.join_outside(rows, false)?))
    }

    fn series_keys(&self) -> impl Iterator<Item = usize> {
        (0..self.own.group_expr.len())
            .filter(|at| self.bucket.as_ref().is_none_or(|(own, _)| own != at))
    }

    /// Adds the time and value of the nearest row before or after the range, for each call that needs it.
    fn join_outside(&self, rows: LogicalPlan, is_before: bool) -> Result<LogicalPlan> {
        let side = if is_before { "before" } else { "after" };
        let calls: Vec<&Call<'_>> =
            self.calls.iter().filter(|it| is_before || !it.holds_values()).collect();
        let Some(outside) = self.range.outside(is_before)?.filter(|_| !calls.is_empty()) else {
            return Ok(rows);
        };
        let key_name = |at: usize| format!("{side} key {at}");
        let (mut ends, mut names) = (Vec::new(), Vec::new());
        for call in &calls {
            let time = when(call.value().clone().is_not_null(), call.time().clone()).end()?;
            for (part, expr) in [("time", time), ("value", call.value().clone())] {
                names.push(call.name(&format!("{part} {side}")));
                ends.push(call.end(expr, !is_before).alias(&names[names.len() - 1]));
            }
        }
        let keys = self
            .series_keys()
            .map(|at| self.own.group_expr[at].clone().unalias().alias(key_name(at)));
        let found = names
            .iter()
            .map(|name| named(name).is_not_null())
            .reduce(Expr::or)
            .unwrap_or(lit(true));
        let outside = outside.aggregate(keys, ends)?.filter(found)?.build()?;

        // A series that has a value but no row in the range is in the result, if empty buckets are.
        let start = self.bucket.as_ref().map(|(at, it)| {
            gapfill::bucket_of(&self.own.group_expr[*at], cast(self.range.start(), it.ty.clone()))
        });
        let adds_series =
            is_before && calls.iter().any(|it| it.holds_values()) && !matches!(start, Some(None));
        let columns = rows.schema().columns();
        let on: (Vec<Column>, Vec<Column>) = self
            .series_keys()
            .map(|at| (columns[at].clone(), Column::new_unqualified(key_name(at))))
            .unzip();
        let (always, kind) = (
            on.0.is_empty().then(|| lit(true)),
            if adds_series { JoinType::Full } else { JoinType::Left },
        );
        let joined = LogicalPlanBuilder::from(rows).join_detailed(
            outside,
            kind,
            on,
            always,
            NullEquality::NullEqualsNull,
        )?;
        let columns = columns.into_iter().enumerate().map(|(at, column)| {
            let aggregate = at
                .checked_sub(self.own.group_expr.len())
                .map(|at| self.own.aggr_expr.get(at).and_then(function));
            let otherwise = match aggregate {
                _ if !adds_series => None,
                Some(call) => call
                    .filter(|it| it.func.name() == "count" && start.is_none())
                    .map(|_| lit(0_i64)),
                None if self.series_keys().any(|key| key == at) => Some(named(key_name(at))),
                None => start.clone().flatten(),
            };
            match otherwise {
                Some(otherwise) => coalesce(vec![column.clone().into(), otherwise])
                    .alias_qualified(column.relation, column.name),
                None => column.into(),
            }
        });
        joined.project(columns.chain(names.into_iter().map(named)).collect::<Vec<_>>())?.build()
    }

    /// The rows of the original aggregate, from those of [`Self::summaries`].
    pub fn results(&self, rows: LogicalPlan) -> Result<LogicalPlan> {
        let (schema, columns) = (rows.schema().clone(), rows.schema().columns());
        let key = |at: usize| Expr::from(columns[at].clone());
        let range = [
            ("start", self.range.start()),
            ("end", self.range.end()),
            ("hold", self.range.held_until()?),
        ];
        let range = range.map(|(name, time)| (format!("{name} of range"), time));
        // A bound may be a subquery, which a window function cannot have as its argument.
        let with_range = (0..columns.len())
            .map(key)
            .chain(range.iter().map(|(name, time)| time.clone().alias(name)));
        let plan = LogicalPlanBuilder::from(rows).project(with_range.collect::<Vec<_>>())?;

        let (mut windows, mut results) =
            (Vec::new(), Vec::from_iter((0..self.own.schema.fields().len()).map(key)));
        for call in &self.calls {
            let column =
                |name: String| schema.has_column_with_unqualified_name(&name).then(|| named(name));
            let outside = |side: &str| {
                let time = column(call.name(&format!("time {side}"))).unwrap_or_else(no_time);
                let value =
                    column(call.name(&format!("value {side}"))).unwrap_or(lit(ScalarValue::Null));
                [cast(time, time_type()), cast(value, DataType::Float64)]
            };
            let (summary, mut result) = (named(call.name("summary")), named(call.name("result")));
            let mut window = if call.kind == Kind::LastBefore {
                if let Some(before) = column(call.name("value before")) {
                    result = coalesce(vec![result, before]);
                }
                WindowFunction::new(AcrossBorders::udf(call.kind, None), vec![summary])
            } else {
                let arguments = Arguments {
                    summary,
                    bucket: self.bucket.as_ref().map_or_else(no_time, |(at, it)| it.time(key(*at))),
                    parameter: call
                        .call
                        .params
                        .args
                        .get(2)
                        .cloned()
                        .unwrap_or(lit(ScalarValue::Null)),
                    origin: self.bucket.as_ref().map_or_else(no_time, |(_, it)| it.origin()),
                    range: range.each_ref().map(|(name, _)| named(name)),
                    before: outside("before"),
                    after: outside("after"),
                };
                let stride = self.bucket.as_ref().map(|(_, it)| it.stride.clone());
                WindowFunction::new(AcrossBorders::udf(call.kind, stride), arguments.into_vec())
            };
            window.params.partition_by = self.series_keys().map(key).collect();
            window.params.order_by =
                Vec::from_iter(self.bucket.as_ref().map(|(at, _)| key(*at).sort(true, true)));
            windows.push(Expr::from(window).alias(call.name("result")));
            let at = self.own.group_expr.len() + call.index;
            let (table, field) = self.own.schema.qualified_field(at);
            results[at] = result.alias_qualified(table.cloned(), field.name());
        }
        plan.window(windows)?.project(results)?.build()
    }
}

impl<'a> Call<'a> {
    fn value(&self) -> &'a Expr {
        &self.call.params.args[0]
    }

    fn time(&self) -> &'a Expr {
        &self.call.params.args[1]
    }

    /// The name of one of its intermediate columns.
    fn name(&self, what: &str) -> String {
        format!("{what} {}", self.index)
    }

    /// Whether a value holds until the next row, so that later rows do not matter.
    fn holds_values(&self) -> bool {
        let parameter = self.call.params.args.get(2).and_then(Expr::as_literal).cloned();
        self.kind == Kind::LastBefore
            || self.kind == Kind::TimeInState
            || Measure::new(self.kind, parameter).is_ok_and(|it| it.is_step)
    }

    /// The first or last value of an expression, among the rows that pass the call's `FILTER`.
    fn end(&self, value: Expr, is_first: bool) -> Expr {
        let function = if is_first { first_value_udaf() } else { last_value_udaf() };
        let (filter, order) =
            (self.call.params.filter.clone(), vec![self.time().clone().sort(true, false)]);
        let nulls = Some(NullTreatment::IgnoreNulls);
        Expr::AggregateFunction(AggregateFunction::new_udf(
            function,
            vec![value],
            false,
            filter,
            order,
            nulls,
        ))
    }
}
