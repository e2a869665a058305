//! Time buckets that follow the wall clock of a time zone, or calendar months.
//!
//! This file defines the SQL functions that map a time to the start of its bucket, and puts one of
//! them in place of `date_bin` for times outside UTC. The *stride* is the length of a bucket, and
//! the *origin* is a time at which one begins.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::{Array, AsArray, TimestampNanosecondArray};
use datafusion::arrow::datatypes::{DataType, IntervalUnit, TimeUnit, TimestampNanosecondType};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue, plan_datafusion_err, plan_err};
use datafusion::config::ConfigOptions;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::expr_rewriter::FunctionRewrite;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility, lit,
};
use jiff::tz::TimeZone;
use tidewire_influxql::calendar::{Buckets, Length, to_local};

use crate::sql::temporal::literals::{parse_interval, text_of};
use crate::sql::temporal::span::DAY;
use crate::sql::{interval, length, zone};

/// The bucket function that, as a key of GROUP BY, also asks for the empty buckets.
pub(crate) const GAPFILL: &str = "time_bucket_gapfill";

/// What `date_bin` becomes for times that are not in UTC. InfluxDB 3 has it under this name.
pub(crate) const WALL_CLOCK: &str = "date_bin_wallclock";

/// The most empty buckets that a query may add.
pub(super) const MAX_EMPTY_BUCKETS: i64 = 1_000_000;

/// 1970 began on a Thursday.
const FIRST_MONDAY: i64 = 4 * DAY;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let bin = datafusion::functions::datetime::date_bin();
    registry.register_udf(Arc::new(bin.as_ref().clone().with_aliases(["time_bucket"])))?;
    registry.register_udf(BucketFunction::named(GAPFILL))?;
    registry.register_udf(BucketFunction::named(WALL_CLOCK))?;
    registry.register_function_rewrite(Arc::new(UseWallClock))
}

/// The buckets that a call of the function `name` describes, in the zone of `time_type`. Without an
/// origin, one begins at local midnight of 1970-01-01, or of the Monday after it if they are weeks.
pub(crate) fn buckets(
    name: &str,
    stride: &ScalarValue,
    time_type: &DataType,
    origin: Option<&ScalarValue>,
) -> Result<Buckets> {
    let zone = match time_type {
        DataType::Timestamp(_, Some(name)) => zone::named(name)
            .ok_or_else(|| plan_datafusion_err!("there is no time zone '{name}'"))?,
        _ => TimeZone::UTC,
    };
    let origin = match origin {
        None if length(stride).is_some_and(is_whole_weeks) => FIRST_MONDAY,
        None => 0,
        Some(ScalarValue::TimestampNanosecond(Some(origin), _)) => to_local(&zone, *origin),
        Some(_) => return plan_err!("the origin of {name} must be a constant time"),
    };
    match bucket_length(stride) {
        Some(length) => Ok(Buckets::new(length, origin, Some(zone))),
        None => stride_error(name),
    }
}

fn is_whole_weeks(length: i64) -> bool {
    length % (7 * DAY) == 0
}

/// The origin that a call of `date_bin` needs so that its weeks begin on Monday.
fn missing_origin(args: &[Expr], schema: &DFSchema) -> Option<Expr> {
    let [stride, time] = args else { return None };
    let length = match text_of(stride) {
        Some(text) => length(&ScalarValue::IntervalMonthDayNano(parse_interval(text).ok())),
        None => interval(stride),
    };
    if !length.is_some_and(is_whole_weeks) {
        return None;
    }
    let zone = match time.get_type(schema).ok()? {
        DataType::Timestamp(_, zone) => zone,
        _ => None,
    };
    Some(lit(ScalarValue::TimestampNanosecond(Some(FIRST_MONDAY), zone)))
}

/// Returns `None` unless the stride is a positive interval, in either months or shorter units.
fn bucket_length(stride: &ScalarValue) -> Option<Length> {
    match stride.cast_to(&DataType::Interval(IntervalUnit::MonthDayNano)).ok()? {
        ScalarValue::IntervalMonthDayNano(Some(interval)) if interval.months > 0 => {
            let has_only_months = interval.days == 0 && interval.nanoseconds == 0;
            has_only_months.then_some(Length::Months(interval.months))
        }
        interval => length(&interval).filter(|ns| *ns > 0).map(Length::Nanoseconds),
    }
}

pub(super) fn stride_error<T>(name: &str) -> Result<T> {
    // Users mostly reach that function by writing `date_bin`.
    let name = if name == WALL_CLOCK { "date_bin" } else { name };
    plan_err!(
        "{name} needs the length of a bucket first, in months or in shorter units: {name}(INTERVAL '5 minutes', time)"
    )
}

/// The type of a bucket's start: nanoseconds, in the zone of the time or else in UTC.
pub(super) fn bucket_type(time: &DataType) -> DataType {
    let zone = match time {
        DataType::Timestamp(_, Some(zone)) => zone.clone(),
        _ => "UTC".into(),
    };
    DataType::Timestamp(TimeUnit::Nanosecond, Some(zone))
}

/// The value of an argument that must be the same for all rows. NULL if it is not.
pub(super) fn constant(arg: &ColumnarValue) -> &ScalarValue {
    match arg {
        ColumnarValue::Scalar(value) => value,
        ColumnarValue::Array(_) => &ScalarValue::Null,
    }
}

/// Replaces `date_bin` by [`WALL_CLOCK`] for times outside UTC. DataFusion's function ignores the
/// zone: its days begin at midnight in UTC. In UTC, it only needs an origin for weeks.
#[derive(Debug)]
struct UseWallClock;

impl FunctionRewrite for UseWallClock {
    fn name(&self) -> &str {
        WALL_CLOCK
    }

    fn rewrite(
        &self,
        expr: Expr,
        schema: &DFSchema,
        _: &ConfigOptions,
    ) -> Result<Transformed<Expr>> {
        let is_local = |time: &Expr| match time.get_type(schema) {
            Ok(DataType::Timestamp(_, Some(name))) => zone::named(&name) != Some(TimeZone::UTC),
            _ => false,
        };
        Ok(match expr {
            Expr::ScalarFunction(call)
                if call.name() == "date_bin" && call.args.get(1).is_some_and(is_local) =>
            {
                Transformed::yes(BucketFunction::named(WALL_CLOCK).call(call.args))
            }
            Expr::ScalarFunction(mut call)
                if call.name() == "date_bin"
                    && let Some(origin) = missing_origin(&call.args, schema) =>
            {
                call.args.push(origin);
                Transformed::yes(Expr::ScalarFunction(call))
            }
            other => Transformed::no(other),
        })
    }
}

/// `NAME(stride, time [, origin])`: the start of a time's bucket. [`GAPFILL`] may have a first and
/// a last time in place of the origin.
#[derive(Debug, PartialEq, Eq, Hash)]
struct BucketFunction {
    name: &'static str,
    signature: Signature,
}

impl BucketFunction {
    fn named(name: &'static str) -> Arc<ScalarUDF> {
        Arc::new(Self { name, signature: Signature::user_defined(Volatility::Immutable) }.into())
    }
}

impl ScalarUDFImpl for BucketFunction {
    fn name(&self) -> &str {
        self.name
    }

    fn aliases(&self) -> &[String] {
        static ALIASES: LazyLock<[String; 1]> = LazyLock::new(|| ["date_bin_gapfill".into()]);
        if self.name == GAPFILL { &*ALIASES } else { &[] }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let name = self.name;
        let max_optional = if name == GAPFILL { 2 } else { 1 };
        match types {
            [_, time @ DataType::Timestamp(..), optional @ ..]
                if optional.len() <= max_optional =>
            {
                let times = types[1..].iter().map(|_| bucket_type(time));
                Ok(std::iter::once(DataType::Interval(IntervalUnit::MonthDayNano))
                    .chain(times)
                    .collect())
            }
            _ if name == GAPFILL => plan_err!(
                "{name} is written {name}(INTERVAL '5 minutes', time); an origin, or the first and the last time, may follow"
            ),
            _ => {
                plan_err!("{name} is written {name}(INTERVAL '1 day', time); an origin may follow")
            }
        }
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(bucket_type(&types[1]))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let origin = (call.args.len() == 3).then(|| constant(&call.args[2]));
        let buckets = buckets(self.name, constant(&call.args[0]), call.return_type(), origin)?;
        let times = call.args[1].to_array(call.number_rows)?;
        let times = times.as_primitive::<TimestampNanosecondType>();

        // Consecutive rows mostly share a bucket, which then needs to be computed only once.
        let mut bucket = 0..0;
        let starts = times.values().iter().map(|time| {
            if !bucket.contains(time) {
                let (start, end) = buckets.around(*time);
                bucket = start..end;
            }
            bucket.start
        });
        let starts = TimestampNanosecondArray::new(starts.collect(), times.nulls().cloned());
        Ok(ColumnarValue::Array(Arc::new(starts.with_data_type(call.return_type().clone()))))
    }
}
