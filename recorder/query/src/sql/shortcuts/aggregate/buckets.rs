//! The time ranges within which a group key is constant.
//!
//! For a key such as `date_bin(INTERVAL '1 minute', time)`, the aggregate cuts time-ordered rows at
//! the borders of these *buckets*, and evaluates the key only once for each piece.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::lit;
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_expr::expressions::{CastExpr, Literal};
use tidewire_influxql::calendar::{Buckets, Length};

use crate::source::time_type;
use crate::sql::series::{self, GAPFILL, WALL_CLOCK};
use crate::sql::shortcuts::pipeline::{Expr, Pipeline};
use crate::sql::{SECOND, length, unit};

const DAY: i64 = 86_400 * SECOND;

/// Buckets within each of which a key has one value. It may have the same value in several of them.
/// `None` if the key is no known function of the table's time.
pub(super) fn of_key(key: &Expr, input: &Pipeline<'_>) -> Option<Buckets> {
    let call = key.downcast_ref::<ScalarFunctionExpr>()?;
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

/// The last time at which each of these keys is still in the same bucket as at `time`.
pub(super) fn last_time(keys: &[Buckets], time: i64) -> i64 {
    let last_times = keys.iter().map(|buckets| {
        let (_, end) = buckets.around(time);
        end - 1
    });
    last_times.min().unwrap_or(i64::MAX)
}
