//! Casts that DataFusion computes wrongly, or removes from a comparison although they change the value.
//!
//! - It turns `CAST(price AS BIGINT) = 10` into `price = 10`, and likewise between the units of timestamps. As a function, the cast stays.
//! - A local time that is cast to `TIMESTAMP` shows the clock of UTC.
//! - A clock time that a zone skips or repeats cannot be cast to that zone.
//! - A float is scaled in binary, so 1.005 becomes the decimal 1.00.
//! - The text of a time with an offset becomes its date in UTC, not the date that is written.
//! - A column of texts cannot have the short forms of times.
//! - `'5'` as an interval is 5 months, and a duration as an interval has no days.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Decimal128Array, IntervalMonthDayNanoArray, ListArray,
    TimestampNanosecondArray,
};
use datafusion::arrow::compute::{CastOptions, can_cast_types, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Float32Type, Float64Type, TimestampNanosecondType};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue, exec_datafusion_err};
use datafusion::functions::core::arrow_cast::ArrowCastFunc;
use datafusion::logical_expr::interval_arithmetic::Interval;
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};
use tidewire_influxql::calendar::to_local;
use tidewire_table::Decimal;

use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::temporal::clock::{
    self, CLOCK_TIME, is_clock_time, is_local, is_timestamp, timestamp_type, zone_name,
};
use crate::sql::temporal::literals::{is_clock_text, parse_interval, text_of};
use crate::sql::temporal::span::{self, INTERVAL};
use crate::sql::temporal::time_text::{completed_times, date_of, dates_of};
use crate::sql::workarounds::inspect::calls;

const TAKES: &str = "a value, and a NULL of the type to cast it to";

pub(super) static CAST: Kernel =
    Kernel::new("exact_cast", TAKES, types, |arrays, to| convert(&arrays[0], to, OnFailure::Error))
        .with_preimage(instant_of_clock);

pub(super) static TRY_CAST: Kernel = Kernel::new("exact_try_cast", TAKES, types, |arrays, to| {
    convert(&arrays[0], to, OnFailure::Null)
});

#[derive(Clone, Copy, PartialEq)]
enum OnFailure {
    Error,
    Null,
}

pub(super) fn correct(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let (value, on_failure) = match &expr {
        Expr::Cast(cast) => (&*cast.expr, OnFailure::Error),
        Expr::TryCast(cast) => (&*cast.expr, OnFailure::Null),
        Expr::ScalarFunction(call) if calls::<ArrowCastFunc>(call) && !call.args.is_empty() => {
            (&call.args[0], OnFailure::Error)
        }
        _ => return Transformed::no(expr),
    };
    let (Ok(from), Ok(to)) = (value.get_type(schema), expr.get_type(schema)) else {
        return Transformed::no(expr);
    };
    if to == CLOCK_TIME && is_placed_clock_time(value, schema) {
        return Transformed::no(expr);
    }
    match replacement(value, &from, &to, on_failure) {
        Some(call) => Transformed::yes(call),
        None => Transformed::no(expr),
    }
}

/// A cast that has PostgreSQL's result.
pub(super) fn exact_cast(value: Expr, from: &DataType, to: &DataType) -> Expr {
    if from == to {
        return value;
    }
    replacement(&value, from, to, OnFailure::Error).unwrap_or_else(|| cast(value, to.clone()))
}

/// Whether an expression is `TIMESTAMP '…' AT TIME ZONE '…'`. We show it in that zone, but in PostgreSQL its clock is that of UTC.
pub(super) fn is_placed_clock_time(expr: &Expr, schema: &DFSchema) -> bool {
    let Some([value, _]) = CAST.arguments_of(expr) else { return false };
    let is_from_clock = matches!(value.get_type(schema), Ok(DataType::Timestamp(_, None)));
    is_from_clock && expr.get_type(schema).is_ok_and(|ty| is_local(&ty))
}

fn replacement(
    value: &Expr,
    from: &DataType,
    to: &DataType,
    on_failure: OnFailure,
) -> Option<Expr> {
    let value = if is_local(to) && is_clock_text(value) {
        cast(value.clone(), CLOCK_TIME)
    } else if is_faulty(from, to, on_failure) || misreads_text(value, from, to) {
        value.clone()
    } else {
        return None;
    };
    let kernel = if on_failure == OnFailure::Null { &TRY_CAST } else { &CAST };
    Some(kernel.call([value, lit(ScalarValue::try_from(to).ok()?)]))
}

/// Whether Arrow may take the wrong day from a text, or not know its form. A literal that becomes a timestamp is completed already.
fn misreads_text(value: &Expr, from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::List(from), DataType::List(to)) => {
            from.data_type().is_string() && *to.data_type() == DataType::Date32
        }
        (_, DataType::Date32) if from.is_string() => {
            text_of(value).is_none_or(|text| date_of(text).is_some())
        }
        _ => from.is_string() && is_timestamp(to) && value.as_literal().is_none(),
    }
}

/// Whether an expression casts to a date, as coercion does with a text that stands beside one.
pub(super) fn is_cast_to_date(expr: &Expr) -> bool {
    matches!(expr, Expr::Cast(cast) if *cast.field.data_type() == DataType::Date32)
}

fn is_faulty(from: &DataType, to: &DataType, on_failure: OnFailure) -> bool {
    use DataType::{Decimal128, Duration, Float32, Float64, Timestamp};
    match (from, to) {
        _ if from == to => false,
        _ if is_clock_time(from) && is_local(to) => true,
        (Timestamp(..), Timestamp(_, None)) if is_local(from) => true,
        (Timestamp(from_unit, _), Timestamp(to_unit, _)) => from_unit != to_unit,
        (Float32 | Float64, Decimal128(_, 0..)) => true,
        (Decimal128(_, from_scale), Decimal128(_, to_scale)) if to_scale < from_scale => true,
        (Decimal128(..), _) if to.is_integer() || is_timestamp(to) => true,
        (Duration(_), _) => *to == INTERVAL,
        _ if from.is_string() => *to == INTERVAL,
        // Without the cast, a value that does not fit would be compared in place of NULL.
        _ => {
            on_failure == OnFailure::Null
                && from.is_numeric()
                && to.is_numeric()
                && !to.is_floating()
        }
    }
}

fn types(types: &[DataType]) -> Option<CallTypes> {
    let [from, to] = types else { return None };
    can_cast_types(from, to).then(|| CallTypes::new(types, to.clone()))
}

fn convert(values: &ArrayRef, to: &DataType, on_failure: OnFailure) -> Result<ArrayRef> {
    let options = CastOptions { safe: on_failure == OnFailure::Null, ..CastOptions::default() };
    let plain_cast = |values: &dyn Array, to: &DataType| cast_with_options(values, to, &options);
    let from = values.data_type();
    Ok(match (from, to) {
        _ if is_clock_time(from) && is_local(to) => {
            let zone = clock::zone_of(to)?;
            let clocks = plain_cast(values, &CLOCK_TIME)?;
            let clocks = clocks.as_primitive::<TimestampNanosecondType>();
            let instants: TimestampNanosecondArray =
                each(clocks, on_failure, |it| clock::instant(&zone, clock::civil(it)))?;
            plain_cast(&instants.with_timezone_opt(zone_name(to).cloned()), to)?
        }
        (_, DataType::Timestamp(_, None)) if is_local(from) => {
            let zone = clock::zone_of(from)?;
            let instants = plain_cast(values, &timestamp_type(zone_name(from)))?;
            let instants = instants.as_primitive::<TimestampNanosecondType>();
            plain_cast(&instants.unary::<_, TimestampNanosecondType>(|it| to_local(&zone, it)), to)?
        }
        (DataType::Float64, &DataType::Decimal128(precision, scale @ 0..)) => {
            let floats = values.as_primitive::<Float64Type>();
            let units: Decimal128Array =
                each(floats, on_failure, |it| decimal_units(it, precision, scale))?;
            Arc::new(units.with_data_type(to.clone()))
        }
        (DataType::Float32, DataType::Decimal128(_, 0..)) => {
            // Widening alone would add digits that the number was never shown with.
            let widen = |number: f32| number.to_string().parse().unwrap_or(f64::NAN);
            let widened = values.as_primitive::<Float32Type>().unary::<_, Float64Type>(widen);
            convert(&(Arc::new(widened) as ArrayRef), to, on_failure)?
        }
        (DataType::Duration(_), _) if *to == INTERVAL => Arc::new(span::intervals(values)?),
        _ if from.is_string() && *to == INTERVAL => {
            let texts = plain_cast(values, &DataType::Utf8)?;
            let intervals: IntervalMonthDayNanoArray =
                each(texts.as_string::<i32>(), on_failure, parse_interval)?;
            Arc::new(intervals)
        }
        _ if from.is_string() && *to == DataType::Date32 => {
            let texts = plain_cast(values, &DataType::Utf8)?;
            plain_cast(&(Arc::new(dates_of(texts.as_string())) as ArrayRef), to)?
        }
        _ if from.is_string() && is_timestamp(to) => {
            // Most columns have only complete times, which are then parsed once.
            let strict = CastOptions { safe: false, ..CastOptions::default() };
            if let Ok(times) = cast_with_options(values, to, &strict) {
                return Ok(times);
            }
            let texts = plain_cast(values, &DataType::Utf8)?;
            plain_cast(&(Arc::new(completed_times(texts.as_string())) as ArrayRef), to)?
        }
        (DataType::List(_), DataType::List(element)) => {
            let (_, offsets, elements, nulls) = values.as_list::<i32>().clone().into_parts();
            let elements = convert(&elements, element.data_type(), on_failure)?;
            Arc::new(ListArray::try_new(element.clone(), offsets, elements, nulls)?)
        }
        _ => plain_cast(values, to)?,
    })
}

/// Converts the values that are not NULL.
fn each<From, To, Converted: FromIterator<Option<To>>>(
    values: impl IntoIterator<Item = Option<From>>,
    on_failure: OnFailure,
    convert: impl Fn(From) -> Result<To>,
) -> Result<Converted> {
    let converted = values.into_iter().map(|value| match value.map(&convert).transpose() {
        Err(_) if on_failure == OnFailure::Null => Ok(None),
        result => result,
    });
    converted.collect()
}

/// Rounds the digits that a float is shown with.
fn decimal_units(number: f64, precision: u8, scale: i8) -> Result<i128> {
    // Below this, the error of the product is far less than the distance that is kept from a tie.
    const MAX_QUICK_UNITS: f64 = 1e13;
    const MAX_QUICK_DISTANCE: f64 = 0.49;
    let scaled = number * 10_f64.powi(scale.into());
    let nearest = scaled.round();
    let scale = scale.unsigned_abs();
    let decimal =
        if nearest.abs() < MAX_QUICK_UNITS && (scaled - nearest).abs() < MAX_QUICK_DISTANCE {
            Some(Decimal { units: nearest as i128, scale })
        } else {
            Decimal::from_f64(number).and_then(|it| it.rounded(scale))
        };
    match decimal {
        Some(decimal) if decimal.fits(precision) => Ok(decimal.units),
        _ => Err(exec_datafusion_err!("{number} does not fit into DECIMAL({precision}, {scale})")),
    }
}

/// Turns a comparison of the local clock with a constant into one of the instant, which a scan can use.
fn instant_of_clock(
    args: &[Expr],
    result: &ScalarValue,
    context: &SimplifyContext,
) -> Result<PreimageResult> {
    let ScalarValue::TimestampNanosecond(Some(clock), None) = *result else {
        return Ok(PreimageResult::None);
    };
    let from = context.get_data_type(&args[0])?;
    let name = zone_name(&from);
    if !is_local(&from) || from != timestamp_type(name) {
        return Ok(PreimageResult::None);
    }
    let zone = clock::zone_of(&from)?;
    let instant = match clock::instant(&zone, clock::civil(clock)) {
        Ok(instant) if instant < i64::MAX && clock::is_unambiguous(&zone, clock) => instant,
        _ => return Ok(PreimageResult::None),
    };
    let bound = |instant| ScalarValue::TimestampNanosecond(Some(instant), name.cloned());
    let interval = Interval::try_new(bound(instant), bound(instant + 1))?.into();
    Ok(PreimageResult::Range { expr: args[0].clone(), interval })
}
