//! The time ranges within which a group key is constant.
//!
//! For a key such as `date_bin(INTERVAL '1 minute', time)`, the aggregate cuts time-ordered rows at
//! the borders of these *buckets*, and evaluates the key only once for each piece.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::lit;
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_expr::expressions::{CastExpr, Column, Literal};
use tidewire_influxql::calendar::{Buckets, Length};

use crate::source::{ColumnRole, time_type};
use crate::sql::series::{self, GAPFILL, WALL_CLOCK};
use crate::sql::shortcuts::pipeline::{Expr, Pipeline};
use crate::sql::{SECOND, length, unit};

const DAY: i64 = 86_400 * SECOND;

/// Since 2012, each named zone is whole quarters of an hour from UTC, and changes its offset at the
/// end of such a quarter.
const QUARTER_HOUR: i64 = 900 * SECOND;
const YEAR_2012: i64 = 1_325_376_000 * SECOND;

/// The parts of a time that last at least an hour.
const LONG_PARTS: [&str; 10] =
    ["hour", "day", "dow", "isodow", "doy", "week", "month", "quarter", "year", "isoyear"];

/// The buckets of the functions of time in a key. `None` if it also depends on anything else that
/// changes within a run.
pub(super) fn of_key(key: &Expr, input: &Pipeline<'_>) -> Option<Vec<Buckets>> {
    if let Some(buckets) = of_call(key, input) {
        return Some(vec![buckets]);
    }
    if key.is::<Column>() {
        return input.depends_only_on(key, &[ColumnRole::Tag, ColumnRole::Key]).then(Vec::new);
    }
    let of_operands = key.children().into_iter().map(|operand| of_key(operand, input));
    Some(of_operands.collect::<Option<Vec<_>>>()?.concat())
}

/// Buckets within each of which a call has one value. It may have the same value in several of
/// them. `None` if it is no known function of the table's time.
pub(super) fn of_call(call: &Expr, input: &Pipeline<'_>) -> Option<Buckets> {
    let call = call.downcast_ref::<ScalarFunctionExpr>()?;
    let [size, time, rest @ ..] = call.args() else { return None };
    let constant = |arg: &Expr| Some(arg.downcast_ref::<Literal>()?.value().clone());
    let origin = if let [origin] = rest { Some(constant(origin)?) } else { None };
    let size = constant(size)?;

    // `time AT TIME ZONE …` is a cast in the plan.
    let cast = time.downcast_ref::<CastExpr>();
    let ty = cast.map_or(time_type(), |cast| cast.cast_type().clone());
    if !input.is_time(cast.map_or(time, CastExpr::expr))
        || !matches!(ty, DataType::Timestamp(TimeUnit::Nanosecond, Some(_)))
    {
        return None;
    }

    let fixed = |length| Some(Buckets::new(Length::Nanoseconds(length), 0, None));
    match (call.name(), origin) {
        (name @ (GAPFILL | WALL_CLOCK), origin) => {
            series::buckets(name, &size, &ty, origin.as_ref()).ok()
        }
        ("date_part", None) => {
            let is_long = LONG_PARTS.contains(&&*size.try_as_str()??.to_lowercase());
            if is_long && keeps_quarter_hours(&ty, input) { fixed(QUARTER_HOUR) } else { None }
        }
        // The others are DataFusion's functions, of which only the simple cases are known to agree.
        _ if cast.is_some() => None,
        ("date_bin", origin) if length(&size).is_some() => {
            series::buckets("date_bin", &size, &ty, origin.as_ref()).ok()
        }
        // Months differ in length, but begin at midnight, as do the longer units of `date_trunc`.
        ("date_bin", None) if matches!(size, ScalarValue::IntervalMonthDayNano(_)) => fixed(DAY),
        ("date_trunc", None) => match &*size.try_as_str()??.to_lowercase() {
            "week" | "month" | "quarter" | "year" => fixed(DAY),
            _ => fixed(unit(&lit(size))?),
        },
        _ => None,
    }
}

/// Whether the hours of a type's zone begin at quarters of an hour in UTC, for all rows of a scan.
fn keeps_quarter_hours(ty: &DataType, input: &Pipeline<'_>) -> bool {
    match ty {
        _ if *ty == time_type() => true,
        DataType::Timestamp(_, Some(offset)) if offset.starts_with(['+', '-']) => {
            [":00", ":15", ":30", ":45"].iter().any(|minutes| offset.ends_with(minutes))
        }
        _ => input.scan.scan.estimate().iter().all(|(first, ..)| *first >= YEAR_2012),
    }
}

/// The last time at which each of these keys is still in the same bucket as at `time`.
pub(super) fn last_time(keys: &[Buckets], time: i64) -> i64 {
    let last_times = keys.iter().map(|buckets| {
        let (_, end) = buckets.around(time);
        end - 1
    });
    last_times.min().unwrap_or(i64::MAX)
}
