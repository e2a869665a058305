//! The functions that stand in a plan for the casts which DataFusion gets wrong (see `casts`).
//!
//! They have PostgreSQL's results. For some types that is also Arrow's result, and the function
//! only keeps the optimiser from removing the cast.
//!
//! An *instant* is a timestamp with a zone, and is *local* if that is not UTC. A *clock time* is a
//! date or a timestamp without a zone.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Decimal128Array, IntervalMonthDayNanoArray, ListArray,
    TimestampNanosecondArray,
};
use datafusion::arrow::compute::{CastOptions, can_cast_types, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Float32Type, Float64Type, TimestampNanosecondType};
use datafusion::common::{Result, ScalarValue, exec_datafusion_err};
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::interval_arithmetic::Interval;
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::SimplifyContext;
use tidewire_influxql::calendar::to_local;
use tidewire_table::Decimal;

use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::temporal::clock::{
    self, CLOCK_TIME, is_clock_time, is_local, is_timestamp, timestamp_type, zone_name,
};
use crate::sql::temporal::literals::parse_interval;
use crate::sql::temporal::span::{self, INTERVAL};
use crate::sql::temporal::time_text::{completed_times, dates_of};

const TAKES: &str = "a value, and a NULL of the type to cast it to";

pub(super) static CAST: Kernel = Kernel::new("exact_cast", TAKES, call_types, |arrays, to| {
    convert(&arrays[0], to, OnFailure::Error)
})
.with_preimage(instant_of_clock);

pub(super) static TRY_CAST: Kernel =
    Kernel::new("exact_try_cast", TAKES, call_types, |arrays, to| {
        convert(&arrays[0], to, OnFailure::Null)
    });

/// What a value that cannot be converted gives: an error for `CAST`, and NULL for `TRY_CAST`.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum OnFailure {
    Error,
    Null,
}

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    let [from, to] = types else { return None };
    can_cast_types(from, to).then(|| CallTypes::new(types, to.clone()))
}

fn convert(values: &ArrayRef, to: &DataType, on_failure: OnFailure) -> Result<ArrayRef> {
    let from = values.data_type();
    Ok(match (from, to) {
        _ if is_clock_time(from) && is_local(to) => clocks_to_instants(values, to, on_failure)?,
        (_, DataType::Timestamp(_, None)) if is_local(from) => {
            instants_to_clocks(values, to, on_failure)?
        }
        (DataType::Float64, &DataType::Decimal128(precision, scale @ 0..)) => {
            let floats = values.as_primitive::<Float64Type>();
            let units: Decimal128Array =
                convert_each(floats, on_failure, |number| decimal_units(number, precision, scale))?;
            Arc::new(units.with_data_type(to.clone()))
        }
        (DataType::Float32, DataType::Decimal128(_, 0..)) => {
            // Widening alone would add digits that the number was never shown with.
            let widen = |number: f32| number.to_string().parse().unwrap_or(f64::NAN);
            let widened = values.as_primitive::<Float32Type>().unary::<_, Float64Type>(widen);
            convert(&(Arc::new(widened) as ArrayRef), to, on_failure)?
        }
        (DataType::Duration(_), _) if *to == INTERVAL => Arc::new(span::intervals(values)?),
        _ if from.is_string() => convert_texts(values, to, on_failure)?,
        (DataType::List(_), DataType::List(element)) => {
            let (_, offsets, elements, nulls) = values.as_list::<i32>().clone().into_parts();
            let elements = convert(&elements, element.data_type(), on_failure)?;
            Arc::new(ListArray::try_new(element.clone(), offsets, elements, nulls)?)
        }
        _ => arrow_cast(values, to, on_failure)?,
    })
}

fn arrow_cast(values: &dyn Array, to: &DataType, on_failure: OnFailure) -> Result<ArrayRef> {
    let options = CastOptions { safe: on_failure == OnFailure::Null, ..CastOptions::default() };
    Ok(cast_with_options(values, to, &options)?)
}

/// Reads clock times in the zone of `to`, also those that it skips or repeats.
fn clocks_to_instants(values: &ArrayRef, to: &DataType, on_failure: OnFailure) -> Result<ArrayRef> {
    let zone = clock::zone_of(to)?;
    let clocks = arrow_cast(values, &CLOCK_TIME, on_failure)?;
    let clocks = clocks.as_primitive::<TimestampNanosecondType>();
    let instants: TimestampNanosecondArray =
        convert_each(clocks, on_failure, |time| clock::instant(&zone, clock::civil(time)))?;
    arrow_cast(&instants.with_timezone_opt(zone_name(to).cloned()), to, on_failure)
}

/// What the clock of their own zone shows at some instants.
fn instants_to_clocks(values: &ArrayRef, to: &DataType, on_failure: OnFailure) -> Result<ArrayRef> {
    let from = values.data_type();
    let zone = clock::zone_of(from)?;
    let instants = arrow_cast(values, &timestamp_type(zone_name(from)), on_failure)?;
    let instants = instants.as_primitive::<TimestampNanosecondType>();
    let clocks: TimestampNanosecondArray = instants.unary(|instant| to_local(&zone, instant));
    arrow_cast(&clocks, to, on_failure)
}

fn convert_texts(values: &ArrayRef, to: &DataType, on_failure: OnFailure) -> Result<ArrayRef> {
    if *to == INTERVAL {
        let texts = arrow_cast(values, &DataType::Utf8, on_failure)?;
        let intervals: IntervalMonthDayNanoArray =
            convert_each(texts.as_string::<i32>(), on_failure, parse_interval)?;
        return Ok(Arc::new(intervals));
    }
    if *to == DataType::Date32 {
        let texts = arrow_cast(values, &DataType::Utf8, on_failure)?;
        return arrow_cast(&dates_of(texts.as_string()), to, on_failure);
    }
    if is_timestamp(to) {
        // Most columns have only complete times, which are then parsed once.
        if let Ok(times) = arrow_cast(values, to, OnFailure::Error) {
            return Ok(times);
        }
        let texts = arrow_cast(values, &DataType::Utf8, on_failure)?;
        return arrow_cast(&completed_times(texts.as_string()), to, on_failure);
    }
    arrow_cast(values, to, on_failure)
}

/// Converts the values that are not NULL.
fn convert_each<From, To, Converted: FromIterator<Option<To>>>(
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

/// Rounds the digits that a float is shown with to `scale` places. The result is in units of the
/// last place.
fn decimal_units(number: f64, precision: u8, scale: i8) -> Result<i128> {
    // Scaling in binary is quick, and is right unless the product is near a tie. Below this many
    // units, its error is far less than the distance that is kept from a tie.
    const MAX_QUICK_UNITS: f64 = 1e13;
    const MAX_QUICK_DISTANCE: f64 = 0.49;

    let scaled = number * 10_f64.powi(scale.into());
    let nearest = scaled.round();
    let scale = scale.unsigned_abs();
    let decimal =
        if nearest.abs() < MAX_QUICK_UNITS && (scaled - nearest).abs() < MAX_QUICK_DISTANCE {
            Some(Decimal { units: nearest as i128, scale })
        } else {
            Decimal::from_f64(number).and_then(|shown| shown.rounded(scale))
        };
    match decimal {
        Some(decimal) if decimal.fits(precision) => Ok(decimal.units),
        _ => Err(exec_datafusion_err!("{number} does not fit into DECIMAL({precision}, {scale})")),
    }
}

/// Turns a comparison of the local clock with a constant into one of the instant, which a scan can
/// use.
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

    // The range excludes its end, so it has just this instant.
    let bound = |instant| ScalarValue::TimestampNanosecond(Some(instant), name.cloned());
    let interval = Interval::try_new(bound(instant), bound(instant + 1))?.into();
    Ok(PreimageResult::Range { expr: args[0].clone(), interval })
}
