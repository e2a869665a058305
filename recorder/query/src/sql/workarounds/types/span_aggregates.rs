//! Aggregates of spans, computed from aggregates of numbers and bytes.
//!
//! DataFusion's `sum` and `avg` of durations wrap around at 292 years, which a billion pauses of ten seconds reach. Its `min`, `max`
//! and groups of intervals do not go by their length.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, DurationNanosecondArray, IntervalMonthDayNanoArray,
};
use datafusion::arrow::compute::binary;
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Int64Type, IntervalMonthDayNanoType};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::{
    Aggregate, AggregateUDF, Expr, ExprSchemable, LogicalPlan, Window, WindowFunctionDefinition,
    cast, lit,
};

use super::distinct_mean::MARK;
use super::interval_order::{KEY, PACK, UNPACK, is_interval};
use super::interval_sums::{aggregate_call, original_of};
use super::operands::project_as;
use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::temporal::span::{DURATION, Factor, INTERVAL, WIDE, span_type};

/// The months (0), days (1) or nanoseconds (2) of an interval.
pub(super) static FIELD: Kernel =
    Kernel::new("interval_field", "an interval and a position", field_types, field);

/// A span from a divisor and the sums of its parts: nanoseconds for a duration, and the three fields for an interval.
pub(super) static TOTAL: Kernel =
    Kernel::new("span_total", "a count, and one or three sums", total_types, total);

/// The session's functions.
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
struct Calls(Vec<Expr>);

impl Calls {
    /// Adds a call, and returns the column of its result.
    fn add(&mut self, call: Expr) -> Expr {
        let name = format!("span aggregate {}", self.0.len());
        self.0.push(call.alias(&name));
        Column::new_unqualified(name).into()
    }
}

/// The function of an aggregate over a group or a frame, its arguments, and whether it has `DISTINCT`.
pub(super) fn parts_of_call(call: &Expr) -> Option<(&Arc<AggregateUDF>, &[Expr], bool)> {
    match call {
        Expr::Alias(alias) => parts_of_call(&alias.expr),
        Expr::AggregateFunction(it) => Some((&it.func, &it.params.args, it.params.distinct)),
        Expr::WindowFunction(it) => match &it.fun {
            WindowFunctionDefinition::AggregateUDF(function) => {
                Some((function, &it.params.args, it.params.distinct))
            }
            WindowFunctionDefinition::WindowUDF(_) => None,
        },
        _ => None,
    }
}

/// A call of an aggregate function with one argument, over a group or a frame.
struct SpanCall<'e> {
    call: &'e Expr,
    function: &'e Arc<AggregateUDF>,
    has_stand_in: bool,
    argument: &'e Expr,
    ty: DataType,
    is_distinct: bool,
}

impl<'e> SpanCall<'e> {
    fn of(call: &'e Expr, schema: &DFSchema) -> Option<Self> {
        if let Expr::Alias(alias) = call {
            return Self::of(&alias.expr, schema);
        }
        let (function, [argument], is_distinct) = parts_of_call(call)? else { return None };
        let ty = argument.get_type(schema).ok()?;
        if span_type(&ty).is_none() && MARK.arguments_of(argument).is_none() {
            return None;
        }
        let original = original_of(function);
        Some(Self {
            call,
            function: original.unwrap_or(function),
            has_stand_in: original.is_some(),
            argument,
            ty,
            is_distinct,
        })
    }

    /// A call with the same filter and window.
    fn with(&self, function: &Arc<AggregateUDF>, argument: Expr) -> Expr {
        let mut call = self.call.clone();
        if let Some((old_function, old_argument)) = aggregate_call(&mut call) {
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
        for (function, arguments, _) in calls.iter().filter_map(parts_of_call) {
            let ranked = if function.supports_within_group_clause() {
                arguments.first()
            } else if self.arg_extremes.contains(function) {
                arguments.get(1)
            } else {
                None
            };
            if ranked.is_some_and(|key| is_interval(key, schema)) {
                return no_intervals(function);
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
            && !old.aggr_expr.iter().any(|call| self.faulty(call, schema).is_some())
        {
            return Ok(None);
        }
        let mut columns: Vec<Expr> = old.schema.columns().into_iter().map(Expr::from).collect();
        let mut calls = Calls::default();
        let mut keys = old.group_expr.clone();
        for (at, key) in keys.iter_mut().enumerate().filter(|(_, key)| is_interval(key, schema)) {
            // A group shows one of its intervals as it was written, not the key.
            let interval = std::mem::take(key).unalias();
            columns[at] =
                UNPACK.call([calls.add(self.min.call(vec![PACK.call([interval.clone()])]))]);
            *key = KEY.call([interval]).alias(format!("span key {at}"));
        }
        self.split_all(&old.aggr_expr, schema, &mut columns, &mut calls)?;
        let new = Aggregate::try_new(old.input.clone(), keys, calls.0)?;
        project_as(columns, &old.schema, LogicalPlan::Aggregate(new).into()).map(Some)
    }

    fn correct_window(&self, old: &Window) -> Result<Option<LogicalPlan>> {
        let schema = old.input.schema();
        self.check_ranking(&old.window_expr, schema)?;
        if !old.window_expr.iter().any(|call| self.faulty(call, schema).is_some()) {
            return Ok(None);
        }
        let mut columns: Vec<Expr> = old.schema.columns().into_iter().map(Expr::from).collect();
        let mut calls = Calls::default();
        self.split_all(&old.window_expr, schema, &mut columns, &mut calls)?;
        let new = Window::try_new(calls.0, old.input.clone())?;
        project_as(columns, &old.schema, LogicalPlan::Window(new).into()).map(Some)
    }

    fn faulty<'e>(&self, call: &'e Expr, schema: &DFSchema) -> Option<SpanCall<'e>> {
        let call = SpanCall::of(call, schema)?;
        let is_one_of = |functions: [&Arc<AggregateUDF>; 2]| functions.contains(&call.function);
        let counts_distinct = *call.function == self.count && call.is_distinct;
        let compares_intervals =
            call.ty == INTERVAL && (is_one_of([&self.min, &self.max]) || counts_distinct);
        (is_one_of([&self.sum, &self.avg]) || compares_intervals || call.has_stand_in)
            .then_some(call)
    }

    /// Adds what the old calls need to `calls`. Their results are the last of `columns`, and are replaced there.
    fn split_all(
        &self,
        old: &[Expr],
        schema: &DFSchema,
        columns: &mut [Expr],
        calls: &mut Calls,
    ) -> Result<()> {
        let first = columns.len() - old.len();
        for (call, column) in old.iter().zip(&mut columns[first..]) {
            match self.faulty(call, schema) {
                Some(call) => *column = self.split(&call, calls)?,
                None => calls.0.push(call.clone()),
            }
        }
        Ok(())
    }

    fn split(&self, call: &SpanCall<'_>, calls: &mut Calls) -> Result<Expr> {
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
            return Ok(UNPACK.call([calls.add(call.with(call.function, PACK.call([argument()])))]));
        }
        if *call.function != self.sum && *call.function != self.avg {
            return no_intervals(call.function);
        }
        let parts = match call.ty {
            DataType::Duration(_) => vec![cast(cast(argument(), DURATION), DataType::Int64)],
            _ if call.is_distinct => {
                return plan_err!(
                    "{}(DISTINCT …) does not take intervals\n  hint: use SELECT DISTINCT in a subquery",
                    call.function.name()
                );
            }
            _ => (0..3_i64).map(|at| FIELD.call([argument(), lit(at)])).collect(),
        };
        let is_mean = *call.function == self.avg;
        let divisor =
            if is_mean { calls.add(call.with(&self.count, argument())) } else { lit(1_i64) };
        let sums = parts.into_iter().map(|part| calls.add(call.with(&self.sum, cast(part, WIDE))));
        let total = TOTAL.call([divisor].into_iter().chain(sums).collect::<Vec<_>>());
        Ok(cast(total, call.ty.clone()))
    }
}

fn no_intervals<T>(function: &AggregateUDF) -> Result<T> {
    plan_err!(
        "{} does not take intervals\n  hint: extract(epoch FROM …) converts one to seconds",
        function.name()
    )
}

fn field_types(types: &[DataType]) -> Option<CallTypes> {
    (types == [INTERVAL, DataType::Int64]).then(|| CallTypes::new(types, DataType::Int64))
}

fn field(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let intervals = arrays[0].as_primitive::<IntervalMonthDayNanoType>();
    let positions = arrays[1].as_primitive::<Int64Type>();
    let fields = binary::<_, _, _, Int64Type>(intervals, positions, |interval, at| match at {
        0 => interval.months.into(),
        1 => interval.days.into(),
        _ => interval.nanoseconds,
    });
    Ok(Arc::new(fields?))
}

fn total_types(types: &[DataType]) -> Option<CallTypes> {
    if types == [DataType::Int64, WIDE] {
        return Some(CallTypes::new(types, DURATION));
    }
    (types == [DataType::Int64, WIDE, WIDE, WIDE]).then(|| CallTypes::new(types, INTERVAL))
}

fn total(arrays: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
    let sum = |at: usize, row: usize| arrays[at].as_primitive::<Decimal128Type>().value(row);
    // The sums of a row are all NULL or none.
    let divisors = arrays[0].as_primitive::<Int64Type>().iter().enumerate();
    let rows = divisors.map(|(row, by)| {
        let factor = Factor::Integers { times: 1, by: by? };
        arrays[1].is_valid(row).then_some((row, factor))
    });
    if *result == DURATION {
        let totals =
            rows.map(|it| it.map(|(row, factor)| factor.of_duration(sum(1, row))).transpose());
        return Ok(Arc::new(totals.collect::<Result<DurationNanosecondArray>>()?));
    }
    let totals = rows.map(|it| {
        it.map(|(row, factor)| factor.of_parts(sum(1, row), sum(2, row), sum(3, row))).transpose()
    });
    Ok(Arc::new(totals.collect::<Result<IntervalMonthDayNanoArray>>()?))
}
