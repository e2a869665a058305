//! Orders intervals by their length. DataFusion compares months, then days, then the rest, so 1 day
//! is more than 25 hours.
//!
//! Where only the order matters, an interval is replaced by its length, the [`KEY`]. Where one of
//! the intervals is the result, as in `greatest`, they go through [`PACK`] and [`UNPACK`].

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, BinaryArray, Decimal128Array, IntervalMonthDayNanoArray,
};
use datafusion::arrow::compute::kernels::cmp::eq;
use datafusion::arrow::compute::nullif;
use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano, IntervalMonthDayNanoType};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, exec_datafusion_err};
use datafusion::functions::core::greatest::GreatestFunc;
use datafusion::functions::core::least::LeastFunc;
use datafusion::functions::core::nullif::NullIfFunc;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{
    Aggregate, Distinct, Expr, ExprSchemable, LogicalPlan, SortExpr, WindowFrame, WindowFrameBound,
    WindowFrameUnits, cast,
};

use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::temporal::span::{self, INTERVAL, WIDE};
use crate::sql::workarounds::inspect::{calls, columns_of};

/// The length of an interval in ns, with 30 days to a month and 24 hours to a day.
pub(super) static KEY: Kernel = Kernel::new(
    "interval_key",
    "an interval",
    |types| interval_call_types(types, 1, WIDE),
    |arrays, _| Ok(Arc::new(lengths_of(&arrays[0]))),
);

/// Bytes that are ordered by the length, and from which [`UNPACK`] restores the interval as it was
/// written.
pub(super) static PACK: Kernel = Kernel::new(
    "interval_pack",
    "an interval",
    |types| interval_call_types(types, 1, DataType::Binary),
    pack,
);

pub(super) static UNPACK: Kernel = Kernel::new("interval_unpack", "bytes", unpack_types, unpack);

/// `nullif`, for which intervals of the same length are equal.
pub(super) static NULL_IF: Kernel = Kernel::new(
    "interval_nullif",
    "two intervals",
    |types| interval_call_types(types, 2, INTERVAL),
    null_if,
);

pub(super) fn is_interval(expr: &Expr, schema: &DFSchema) -> bool {
    expr.get_type(schema).is_ok_and(|ty| ty == INTERVAL)
}

/// The replacement of `greatest`, `least` or `nullif` of intervals.
pub(super) fn choose_by_length(call: &ScalarFunction, schema: &DFSchema) -> Option<Expr> {
    let is_extreme = calls::<GreatestFunc>(call) || calls::<LeastFunc>(call);
    let compares = is_extreme || calls::<NullIfFunc>(call);
    if !compares || !call.args.iter().any(|arg| is_interval(arg, schema)) {
        return None;
    }
    let intervals = call.args.iter().map(|arg| cast(arg.clone(), INTERVAL));
    if !is_extreme {
        return Some(NULL_IF.call(intervals.collect::<Vec<_>>()));
    }
    let packed = intervals.map(|interval| PACK.call([interval]));
    Some(UNPACK.call([call.func.call(packed.collect())]))
}

/// Replaces the intervals that a node sorts by with their keys.
pub(super) fn order_by_length(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match node {
        LogicalPlan::Sort(mut sort) => {
            let has_changed = replace_by_keys(sort_keys(&mut sort.expr), sort.input.schema());
            Ok(Transformed::new_transformed(LogicalPlan::Sort(sort), has_changed))
        }
        LogicalPlan::Distinct(Distinct::On(mut distinct)) => {
            let order = distinct.sort_expr.iter_mut().flat_map(|order| sort_keys(order));
            let has_changed =
                replace_by_keys(distinct.on_expr.iter_mut().chain(order), distinct.input.schema());
            Ok(Transformed::new_transformed(
                LogicalPlan::Distinct(Distinct::On(distinct)),
                has_changed,
            ))
        }
        // `DISTINCT` becomes an aggregate, whose keys `span_aggregates` corrects next.
        LogicalPlan::Distinct(Distinct::All(input))
            if input.schema().fields().iter().any(|field| *field.data_type() == INTERVAL) =>
        {
            let columns = columns_of(&input);
            let groups = Aggregate::try_new(input, columns, Vec::new())?;
            Ok(Transformed::yes(LogicalPlan::Aggregate(groups)))
        }
        other => Ok(Transformed::no(other)),
    }
}

/// Replaces the intervals that an aggregate or window function sorts or partitions by with their
/// keys.
pub(super) fn order_call(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let has_changed = match &mut expr {
        Expr::AggregateFunction(call)
            if !call.params.distinct && !call.func.supports_within_group_clause() =>
        {
            replace_by_keys(sort_keys(&mut call.params.order_by), schema)
        }
        Expr::WindowFunction(call) => {
            let params = &mut call.params;
            let has_new_order = !has_distance(&params.window_frame)
                && replace_by_keys(sort_keys(&mut params.order_by), schema);
            let has_new_partitions = replace_by_keys(params.partition_by.iter_mut(), schema);
            has_new_order || has_new_partitions
        }
        _ => false,
    };
    Transformed::new_transformed(expr, has_changed)
}

/// Whether a frame computes with the values that it is ordered by.
fn has_distance(frame: &WindowFrame) -> bool {
    let is_distance =
        |bound: &WindowFrameBound| !bound.is_unbounded() && *bound != WindowFrameBound::CurrentRow;
    frame.units == WindowFrameUnits::Range
        && (is_distance(&frame.start_bound) || is_distance(&frame.end_bound))
}

fn sort_keys(order: &mut [SortExpr]) -> impl Iterator<Item = &mut Expr> {
    order.iter_mut().map(|key| &mut key.expr)
}

/// Replaces each interval among the expressions by its [`KEY`]. Returns whether there was any.
fn replace_by_keys<'e>(exprs: impl Iterator<Item = &'e mut Expr>, schema: &DFSchema) -> bool {
    let mut has_changed = false;
    for expr in exprs.filter(|expr| is_interval(expr, schema)) {
        *expr = KEY.call([std::mem::take(expr).unalias()]);
        has_changed = true;
    }
    has_changed
}

/// The types of a function that takes `count` intervals.
fn interval_call_types(types: &[DataType], count: usize, result: DataType) -> Option<CallTypes> {
    let is_valid = types.len() == count && types.iter().all(|ty| *ty == INTERVAL);
    is_valid.then(|| CallTypes::new(types, result))
}

fn lengths_of(intervals: &ArrayRef) -> Decimal128Array {
    let lengths: Decimal128Array =
        intervals.as_primitive::<IntervalMonthDayNanoType>().unary(span::length);
    lengths.with_data_type(WIDE)
}

fn null_if(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let is_equal = eq(&lengths_of(&arrays[0]), &lengths_of(&arrays[1]))?;
    Ok(nullif(&arrays[0], &is_equal)?)
}

/// Writes the length (16 bytes), the months (4) and the days (4), each big-endian. The nanoseconds
/// follow from these.
fn pack(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let bytes = |interval: IntervalMonthDayNano| {
        // With the sign bit flipped, negative lengths come first.
        let length = (span::length(interval) ^ i128::MIN).to_be_bytes();
        [&length[..], &interval.months.to_be_bytes(), &interval.days.to_be_bytes()].concat()
    };
    let intervals = arrays[0].as_primitive::<IntervalMonthDayNanoType>();
    Ok(Arc::new(intervals.iter().map(|interval| interval.map(bytes)).collect::<BinaryArray>()))
}

fn unpack_types(types: &[DataType]) -> Option<CallTypes> {
    (types == [DataType::Binary]).then(|| CallTypes::new(types, INTERVAL))
}

fn unpack(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let interval =
        |bytes| unpack_one(bytes).ok_or_else(|| exec_datafusion_err!("the bytes are no interval"));
    let intervals =
        arrays[0].as_binary::<i32>().iter().map(|bytes| bytes.map(interval).transpose());
    Ok(Arc::new(intervals.collect::<Result<IntervalMonthDayNanoArray>>()?))
}

fn unpack_one(bytes: &[u8]) -> Option<IntervalMonthDayNano> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (months, days) = rest.split_first_chunk()?;
    let length = i128::from_be_bytes(*length) ^ i128::MIN;
    let calendar = IntervalMonthDayNano::new(
        i32::from_be_bytes(*months),
        i32::from_be_bytes(days.try_into().ok()?),
        0,
    );
    let nanoseconds = length.checked_sub(span::length(calendar))?.try_into().ok()?;
    Some(IntervalMonthDayNano { nanoseconds, ..calendar })
}
