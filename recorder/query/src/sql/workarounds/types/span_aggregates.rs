//! Computes aggregates of *spans* (durations and intervals) from aggregates of numbers and bytes.
//!
//! DataFusion's `sum` and `avg` of durations wrap around at 292 years, which a billion pauses of
//! ten seconds reach. Its `min`, `max` and groups of intervals do not go by their length.
//!
//! A node with such a call is *split*: a new node aggregates something that DataFusion gets right,
//! and a projection above it makes the original columns of that.
//!
//! - `sum` and `avg` add up each field of the spans as a 128-bit decimal.
//! - `min` and `max` work on bytes that are ordered by length ([`PACK`] and [`UNPACK`]).
//! - `count(DISTINCT …)` and `GROUP BY` work on the length ([`KEY`]).
//! - `avg(DISTINCT …)` of large integers, which carry a [`MARK`], is split like a mean of spans.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::{
    Aggregate, AggregateUDF, Expr, ExprSchemable, LogicalPlan, Window, cast, lit,
};

use super::aggregate_calls::{AggregateCall, unary_aggregate_mut};
use super::distinct_mean::MARK;
use super::interval_order::{KEY, PACK, UNPACK, is_interval};
use super::interval_sums::original_of;
use super::operands::project_as;
use super::span_kernels::{DAYS, FIELD, MONTHS, NANOSECONDS, TOTAL};
use crate::sql::temporal::span::{DURATION, INTERVAL, WIDE, span_type};

/// Splits nodes. It holds the session's aggregate functions, to recognize calls and to make new
/// ones.
#[derive(Debug)]
pub(super) struct SpanAggregates {
    sum: Arc<AggregateUDF>,
    avg: Arc<AggregateUDF>,
    count: Arc<AggregateUDF>,
    min: Arc<AggregateUDF>,
    max: Arc<AggregateUDF>,
    arg_extremes: [Arc<AggregateUDF>; 2],
}

/// The calls of a new node.
#[derive(Default)]
struct NewCalls {
    exprs: Vec<Expr>,
}

impl NewCalls {
    /// Adds a call, and returns the column of its result.
    fn add(&mut self, call: Expr) -> Expr {
        let name = format!("span aggregate {}", self.exprs.len());
        self.exprs.push(call.alias(&name));
        Column::new_unqualified(name).into()
    }
}

/// A call of an aggregate function whose only argument is a span or a marked integer.
struct SpanCall<'e> {
    call: &'e Expr,
    function: &'e Arc<AggregateUDF>,
    /// The plan calls a stand-in for `function`, which accepts intervals but cannot be computed.
    has_stand_in: bool,
    argument: &'e Expr,
    argument_type: DataType,
    is_distinct: bool,
}

impl<'e> SpanCall<'e> {
    fn of(call: &'e Expr, schema: &DFSchema) -> Option<Self> {
        if let Expr::Alias(alias) = call {
            return Self::of(&alias.expr, schema);
        }
        let AggregateCall { function, arguments, is_distinct } = AggregateCall::of(call)?;
        let [argument] = arguments else { return None };
        let argument_type = argument.get_type(schema).ok()?;
        if span_type(&argument_type).is_none() && MARK.arguments_of(argument).is_none() {
            return None;
        }
        let original = original_of(function);
        Some(Self {
            call,
            function: original.unwrap_or(function),
            has_stand_in: original.is_some(),
            argument,
            argument_type,
            is_distinct,
        })
    }

    /// A call of another function and argument, with the same `DISTINCT`, filter and window.
    fn with(&self, function: &Arc<AggregateUDF>, argument: Expr) -> Expr {
        let mut call = self.call.clone();
        if let Some((old_function, old_argument)) = unary_aggregate_mut(&mut call) {
            *old_function = function.clone();
            *old_argument = argument;
        }
        call
    }
}

impl SpanAggregates {
    pub fn new(registry: &dyn FunctionRegistry) -> Result<Self> {
        Ok(Self {
            sum: registry.udaf("sum")?,
            avg: registry.udaf("avg")?,
            count: registry.udaf("count")?,
            min: registry.udaf("min")?,
            max: registry.udaf("max")?,
            arg_extremes: [registry.udaf("arg_min")?, registry.udaf("arg_max")?],
        })
    }

    pub fn correct(&self, node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        let corrected = match &node {
            LogicalPlan::Aggregate(aggregate) => self.correct_aggregate(aggregate)?,
            LogicalPlan::Window(window) => self.correct_window(window)?,
            _ => None,
        };
        Ok(corrected.map_or(Transformed::no(node), Transformed::yes))
    }

    /// Refuses the functions that rank intervals themselves, since they would do so field by field.
    fn check_ranking(&self, calls: &[Expr], schema: &DFSchema) -> Result<()> {
        for AggregateCall { function, arguments, .. } in calls.iter().filter_map(AggregateCall::of)
        {
            let ranked = if function.supports_within_group_clause() {
                arguments.first()
            } else if self.arg_extremes.contains(function) {
                arguments.get(1)
            } else {
                None
            };
            if ranked.is_some_and(|key| is_interval(key, schema)) {
                return refuse_intervals(function);
            }
        }
        Ok(())
    }

    fn correct_aggregate(&self, old: &Aggregate) -> Result<Option<LogicalPlan>> {
        let schema = old.input.schema();
        self.check_ranking(&old.aggr_expr, schema)?;
        if let [Expr::GroupingSet(sets)] = &old.group_expr[..]
            && sets.distinct_expr().into_iter().any(|key| is_interval(key, schema))
        {
            return plan_err!(
                "ROLLUP, CUBE and GROUPING SETS cannot group by intervals\n  hint: group by extract(epoch FROM …)"
            );
        }
        let has_interval_key = old.group_expr.iter().any(|key| is_interval(key, schema));
        if !has_interval_key
            && !old.aggr_expr.iter().any(|call| self.as_faulty_call(call, schema).is_some())
        {
            return Ok(None);
        }

        let mut columns: Vec<Expr> = old.schema.columns().into_iter().map(Expr::from).collect();
        let mut calls = NewCalls::default();
        let mut keys = old.group_expr.clone();
        for (index, key) in keys.iter_mut().enumerate().filter(|(_, key)| is_interval(key, schema))
        {
            // A group shows one of its intervals as it was written, not the key.
            let interval = std::mem::take(key).unalias();
            let packed = PACK.call([interval.clone()]);
            let representative = calls.add(self.min.call(vec![packed]));
            columns[index] = UNPACK.call([representative]);
            *key = KEY.call([interval]).alias(format!("span key {index}"));
        }
        self.split_all(&old.aggr_expr, schema, &mut columns, &mut calls)?;
        let new = Aggregate::try_new(old.input.clone(), keys, calls.exprs)?;
        project_as(columns, &old.schema, LogicalPlan::Aggregate(new).into()).map(Some)
    }

    fn correct_window(&self, old: &Window) -> Result<Option<LogicalPlan>> {
        let schema = old.input.schema();
        self.check_ranking(&old.window_expr, schema)?;
        if !old.window_expr.iter().any(|call| self.as_faulty_call(call, schema).is_some()) {
            return Ok(None);
        }

        let mut columns: Vec<Expr> = old.schema.columns().into_iter().map(Expr::from).collect();
        let mut calls = NewCalls::default();
        self.split_all(&old.window_expr, schema, &mut columns, &mut calls)?;
        let new = Window::try_new(calls.exprs, old.input.clone())?;
        project_as(columns, &old.schema, LogicalPlan::Window(new).into()).map(Some)
    }

    /// Returns a call if DataFusion would compute it wrongly or not at all.
    fn as_faulty_call<'e>(&self, call: &'e Expr, schema: &DFSchema) -> Option<SpanCall<'e>> {
        let call = SpanCall::of(call, schema)?;
        let is_one_of = |functions: [&Arc<AggregateUDF>; 2]| functions.contains(&call.function);
        let counts_distinct = *call.function == self.count && call.is_distinct;
        let compares_intervals = call.argument_type == INTERVAL
            && (is_one_of([&self.min, &self.max]) || counts_distinct);
        let adds_up = is_one_of([&self.sum, &self.avg]);
        (adds_up || compares_intervals || call.has_stand_in).then_some(call)
    }

    /// Adds what the old calls need to `calls`. Their results are the last of `columns`, and are
    /// replaced there.
    fn split_all(
        &self,
        old: &[Expr],
        schema: &DFSchema,
        columns: &mut [Expr],
        calls: &mut NewCalls,
    ) -> Result<()> {
        let first = columns.len() - old.len();
        for (call, column) in old.iter().zip(&mut columns[first..]) {
            match self.as_faulty_call(call, schema) {
                Some(call) => *column = self.split(&call, calls)?,
                None => calls.exprs.push(call.clone()),
            }
        }
        Ok(())
    }

    /// Adds the calls that replace a faulty one, and returns the expression for its result.
    fn split(&self, call: &SpanCall<'_>, calls: &mut NewCalls) -> Result<Expr> {
        let argument = || call.argument.clone();
        if let Some([integer]) = MARK.arguments_of(call.argument) {
            let sum = calls.add(call.with(&self.sum, cast(integer.clone(), WIDE)));
            let count = calls.add(call.with(&self.count, integer.clone()));
            return Ok(cast(sum, DataType::Float64) / cast(count, DataType::Float64));
        }
        if *call.function == self.count {
            return Ok(calls.add(call.with(call.function, KEY.call([argument()]))));
        }
        if *call.function == self.min || *call.function == self.max {
            let packed = calls.add(call.with(call.function, PACK.call([argument()])));
            return Ok(UNPACK.call([packed]));
        }
        if *call.function != self.sum && *call.function != self.avg {
            return refuse_intervals(call.function);
        }
        self.split_sum_or_mean(call, calls)
    }

    fn split_sum_or_mean(&self, call: &SpanCall<'_>, calls: &mut NewCalls) -> Result<Expr> {
        let argument = || call.argument.clone();
        let parts = match call.argument_type {
            DataType::Duration(_) => vec![cast(cast(argument(), DURATION), DataType::Int64)],
            _ if call.is_distinct => {
                return plan_err!(
                    "{}(DISTINCT …) does not take intervals\n  hint: use SELECT DISTINCT in a subquery",
                    call.function.name()
                );
            }
            _ => Vec::from(
                [MONTHS, DAYS, NANOSECONDS].map(|field| FIELD.call([argument(), lit(field)])),
            ),
        };

        let is_mean = *call.function == self.avg;
        let divisor =
            if is_mean { calls.add(call.with(&self.count, argument())) } else { lit(1_i64) };
        let mut arguments = vec![divisor];
        for part in parts {
            arguments.push(calls.add(call.with(&self.sum, cast(part, WIDE))));
        }
        let total = TOTAL.call(arguments);
        Ok(cast(total, call.argument_type.clone()))
    }
}

fn refuse_intervals<T>(function: &AggregateUDF) -> Result<T> {
    plan_err!(
        "{} does not take intervals\n  hint: extract(epoch FROM …) converts one to seconds",
        function.name()
    )
}
