//! Time-series functions: rates, integrals, smoothing and gap filling.
//!
//! Each needs the time of its values, which a window function takes from `OVER (… ORDER BY time)`.

mod aggregate;
mod borders;
mod bucket;
mod durations;
mod gapfill;
mod measure;
mod window;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawWindowExpr};
use datafusion::logical_expr::{Expr, WindowFrame, lit};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Literal;

pub(crate) use aggregate::SeriesAggregate;
pub(crate) use borders::looks_outside;
pub(crate) use bucket::{GAPFILL, WALL_CLOCK, buckets};
pub(crate) use gapfill::fill;
use measure::Kind;
use window::SeriesWindow;

use crate::source::time_type;
use crate::sql::{SECOND, length};

/// The functions that need OVER.
pub(crate) const OVER: [&str; 2] = ["moving_average", "ewma"];

/// The functions that also fill a query's buckets, without OVER.
pub(crate) const FILL_FUNCTIONS: [&str; 2] = ["locf", "interpolate"];

pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    SeriesWindow::all().try_for_each(|step| registry.register_udwf(step).map(drop))?;
    SeriesAggregate::all().try_for_each(|total| registry.register_udaf(total).map(drop))?;
    bucket::register(registry)?;
    durations::register(registry)?;
    registry.register_expr_planner(std::sync::Arc::new(Times))
}

/// Passes the ORDER BY time of a window to these functions as an argument.
#[derive(Debug)]
struct Times;

impl ExprPlanner for Times {
    fn plan_window(&self, mut call: RawWindowExpr) -> Result<PlannerResult<RawWindowExpr>> {
        let name = call.func_def.name().to_owned();
        let step = SeriesWindow::named(&name);
        if step.is_none() && Kind::named(&name).is_none() {
            return Ok(PlannerResult::Original(call));
        }
        let Some(order) = call.order_by.first() else {
            // `fill` adds the order.
            if FILL_FUNCTIONS.contains(&&*name)
                && call.partition_by.is_empty()
                && call.args.len() == 1
            {
                call.args.push(lit(ScalarValue::Null));
                return Ok(PlannerResult::Original(call));
            }
            return usage_error(&name);
        };
        if !order.asc {
            return plan_err!("{name} goes forward in time: write ORDER BY time, without DESC");
        }
        if call.args.is_empty() {
            return usage_error(&name);
        }
        let is_given = |arg: &Expr| !arg.column_refs().is_empty();
        let time = match call.args.get(1) {
            Some(arg) if is_given(arg) => call.args.remove(1),
            _ => order.expr.clone(),
        };
        call.args.insert(1, time);
        // Without a frame, the function works from row to row.
        if let Some(step) = step
            && call.window_frame == WindowFrame::new(Some(false))
        {
            call.func_def = step.into();
        }
        Ok(PlannerResult::Original(call))
    }
}

/// An error that shows a function's usage.
fn usage_error<T>(name: &str) -> Result<T> {
    let over = "OVER (PARTITION BY point ORDER BY time)";
    let way = match name {
        "moving_average" => format!("moving_average(value, 5) {over}"),
        "ewma" => format!("ewma(value, 0.2) {over}"),
        "locf" | "interpolate" => {
            format!(
                "{name}(value) {over}, or group by time_bucket_gapfill(INTERVAL '5 minutes', time)"
            )
        }
        _ => format!("{name}(value, time) with GROUP BY, or {name}(value) {over}"),
    };
    plan_err!("{name} needs the time of each value: write {way}")
}

/// The argument types: a value, its time, and an optional parameter.
fn coerce(name: &str, any: bool, types: &[DataType]) -> Result<Vec<DataType>> {
    let (value, more) = match types {
        [value, DataType::Timestamp(..) | DataType::Null, more @ ..] if more.len() < 2 => {
            (value, more)
        }
        _ => return usage_error(name),
    };
    let value = match value {
        value if any => value.clone(),
        DataType::Null => DataType::Float64,
        value if value.is_numeric() => DataType::Float64,
        other => {
            return plan_err!(
                "{name} takes numbers, not {other}\n  hint: CAST(column AS DOUBLE) converts strings to numbers"
            );
        }
    };
    Ok([value, time_type()].into_iter().chain(more.iter().cloned()).collect())
}

/// The constant parameter after the value and the time.
fn parameter(args: &[std::sync::Arc<dyn PhysicalExpr>]) -> Result<Option<ScalarValue>> {
    match args.get(2).map(|arg| arg.downcast_ref::<Literal>()) {
        None => Ok(None),
        Some(Some(literal)) => Ok(Some(literal.value().clone())),
        Some(None) => {
            plan_err!("the last argument must be the same for all rows: a number or an interval")
        }
    }
}

/// The ns between two times. The times themselves are too large to be exact as `f64`.
fn passed(from: i64, until: i64) -> f64 {
    until.checked_sub(from).map_or_else(|| until as f64 - from as f64, |ns| ns as f64)
}

/// The time unit of a rate or integral, in ns.
fn unit(name: &str, parameter: Option<ScalarValue>) -> Result<f64> {
    let Some(parameter) = parameter else { return Ok(SECOND as f64) };
    match length(&parameter).filter(|unit| *unit > 0) {
        Some(unit) => Ok(unit as f64),
        None => plan_err!(
            "{name} counts per second, or per interval that you name after the value, such as INTERVAL '1 hour'"
        ),
    }
}
