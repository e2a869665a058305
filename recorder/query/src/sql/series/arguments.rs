//! Checks the arguments that all time-series functions have in common: a value, its time, and then
//! constant options.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Literal;
pub(super) use tidewire_trace::counter::{Row, passed};

use crate::source::time_type;
use crate::sql::{SECOND, length};

/// The functions that also fill a query's buckets, without OVER.
pub(crate) const FILL_FUNCTIONS: [&str; 2] = ["locf", "interpolate"];

/// The error for a call without a time. It shows how the function `name` is written.
pub(super) fn usage_error<T>(name: &str) -> Result<T> {
    let over = "OVER (PARTITION BY point ORDER BY time)";
    let usage = match name {
        "moving_average" => format!("moving_average(value, 5) {over}"),
        "ewma" => format!("ewma(value, 0.2) {over}"),
        "locf" | "interpolate" => {
            format!(
                "{name}(value) {over}, or group by time_bucket_gapfill(INTERVAL '5 minutes', time)"
            )
        }
        _ => format!("{name}(value, time) with GROUP BY, or {name}(value) {over}"),
    };
    plan_err!("{name} needs the time of each value: write {usage}")
}

/// What a function accepts as its value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueType {
    /// The value keeps its type.
    Any,
    /// The value must be numeric, and is cast to `Float64`.
    Number,
}

/// The types to which the arguments of the function `name` are cast. Options keep theirs.
pub(super) fn coerce(name: &str, accepted: ValueType, types: &[DataType]) -> Result<Vec<DataType>> {
    let [value, DataType::Timestamp(..) | DataType::Null, option_types @ ..] = types else {
        return usage_error(name);
    };
    let value = match value {
        value if accepted == ValueType::Any => value.clone(),
        DataType::Null => DataType::Float64,
        value if value.is_numeric() => DataType::Float64,
        other => {
            return plan_err!(
                "{name} takes numbers, not {other}\n  hint: CAST(column AS DOUBLE) converts strings to numbers"
            );
        }
    };
    Ok([value, time_type()].into_iter().chain(option_types.iter().cloned()).collect())
}

/// The constants after the value and the time.
pub(super) fn options(args: &[Arc<dyn PhysicalExpr>]) -> Result<Vec<ScalarValue>> {
    let constants = args.iter().skip(2).map(|arg| match arg.downcast_ref::<Literal>() {
        Some(literal) => Ok(literal.value().clone()),
        None => {
            plan_err!("the last argument must be the same for all rows: a number or an interval")
        }
    });
    constants.collect()
}

/// The time unit of a rate or integral, in ns. The default is a second.
pub(super) fn unit(name: &str, parameter: Option<ScalarValue>) -> Result<f64> {
    let Some(parameter) = parameter else { return Ok(SECOND as f64) };
    match length(&parameter).filter(|unit| *unit > 0) {
        Some(unit) => Ok(unit as f64),
        None => plan_err!(
            "{name} counts per second, or per interval that you name after the value, such as INTERVAL '1 hour'"
        ),
    }
}
