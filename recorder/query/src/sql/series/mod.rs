//! Functions for values over time: how fast they change, what they add up to, what is smooth, and what fills gaps.
//!
//! Each needs the time of its values. Before `OVER (… ORDER BY time)` it is taken from there. `step` has what looks from
//! row to row, `total` what takes many rows together, `fill` buckets without rows.

mod aggregate;
mod gapfill;
mod sliding_sum;
mod window;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawWindowExpr};
use datafusion::logical_expr::{Expr, WindowFrame, lit};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Literal;

use aggregate::Total;
pub(crate) use gapfill::{GAPFILL, fill};
use window::Step;

use crate::source::time_type;
use crate::sql::length;

/// In ns.
const SECOND: i64 = 1_000_000_000;

/// Those that only stand before OVER.
pub(crate) const OVER: [&str; 2] = ["moving_average", "ewma"];

/// Those that also go along the buckets of a statement, without OVER.
pub(crate) const CARRIED: [&str; 2] = ["locf", "interpolate"];

/// Makes them known.
pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    Step::all().try_for_each(|step| registry.register_udwf(step).map(drop))?;
    Total::all().try_for_each(|total| registry.register_udaf(total).map(drop))?;
    gapfill::register(registry)?;
    registry.register_expr_planner(std::sync::Arc::new(Times))
}

/// Gives functions before OVER the time that it orders by.
#[derive(Debug)]
struct Times;

impl ExprPlanner for Times {
    fn plan_window(&self, mut call: RawWindowExpr) -> Result<PlannerResult<RawWindowExpr>> {
        let name = call.func_def.name().to_owned();
        let step = Step::named(&name);
        if step.is_none() && !Total::is_one(&name) {
            return Ok(PlannerResult::Original(call));
        }
        let Some(order) = call.order_by.first() else {
            // `fill` knows along what, where gaps are filled.
            if CARRIED.contains(&&*name) && call.partition_by.is_empty() && call.args.len() == 1 {
                call.args.push(lit(ScalarValue::Null));
                return Ok(PlannerResult::Original(call));
            }
            return how(&name);
        };
        if !order.asc {
            return plan_err!("{name} goes forward in time: write ORDER BY time, without DESC");
        }
        if call.args.is_empty() {
            return how(&name);
        }
        let is_given = |arg: &Expr| !arg.column_refs().is_empty();
        let time = match call.args.get(1) {
            Some(arg) if is_given(arg) => call.args.remove(1),
            _ => order.expr.clone(),
        };
        call.args.insert(1, time);
        // Without a frame it is meant from row to row.
        if let Some(step) = step
            && call.window_frame == WindowFrame::new(Some(false))
        {
            call.func_def = step.into();
        }
        Ok(PlannerResult::Original(call))
    }
}

/// How a function is written.
fn how<T>(name: &str) -> Result<T> {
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

/// The types that a function takes: a value, its time, and maybe one thing more.
fn coerce(name: &str, any: bool, types: &[DataType]) -> Result<Vec<DataType>> {
    let (value, more) = match types {
        [value, DataType::Timestamp(..) | DataType::Null, more @ ..] if more.len() < 2 => {
            (value, more)
        }
        _ => return how(name),
    };
    let value = match value {
        value if any => value.clone(),
        DataType::Null => DataType::Float64,
        value if value.is_numeric() => DataType::Float64,
        other => {
            return plan_err!(
                "{name} takes numbers, not {other}\n  hint: CAST(column AS DOUBLE) makes numbers of texts"
            );
        }
    };
    Ok([value, time_type()].into_iter().chain(more.iter().cloned()).collect())
}

/// What a function is told beside values and times.
fn parameter(args: &[std::sync::Arc<dyn PhysicalExpr>]) -> Result<Option<ScalarValue>> {
    match args.get(2).map(|arg| arg.downcast_ref::<Literal>()) {
        None => Ok(None),
        Some(Some(literal)) => Ok(Some(literal.value().clone())),
        Some(None) => {
            plan_err!("the last argument must be the same for all rows: a number or an interval")
        }
    }
}

/// Nanoseconds from one time to another. The times themselves are too large for an `f64` to have them exactly.
fn passed(from: i64, until: i64) -> f64 {
    until.checked_sub(from).map_or_else(|| until as f64 - from as f64, |ns| ns as f64)
}

/// The unit of time that a change is told for, in ns.
fn unit(name: &str, parameter: Option<ScalarValue>) -> Result<f64> {
    let Some(parameter) = parameter else { return Ok(SECOND as f64) };
    match length(&parameter).filter(|unit| *unit > 0) {
        Some(unit) => Ok(unit as f64),
        None => plan_err!(
            "{name} counts per second, or per interval that you name behind the value, such as INTERVAL '1 hour'"
        ),
    }
}
