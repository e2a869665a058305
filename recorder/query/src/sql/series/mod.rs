//! Time-series functions: rates, integrals, smoothing and gap filling.
//!
//! Each needs the time of its values, which a window function takes from `OVER (… ORDER BY time)`.

mod aggregate;
mod arguments;
mod bucket;
mod durations;
mod gapfill;
mod keys;
mod last_before;
mod measure;
mod neighbours;
mod notes;
mod option_names;
mod plans;
pub(crate) mod quality;
mod range;
mod reading;
mod sweep;
mod totals;
mod trace;
mod window;

use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawWindowExpr};
use datafusion::logical_expr::{Expr, WindowFrame, lit};

pub(crate) use aggregate::SeriesAggregate;
pub(crate) use arguments::FILL_FUNCTIONS;
use arguments::usage_error;
pub(crate) use bucket::{GAPFILL, WALL_CLOCK, buckets};
pub(crate) use counter::NEIGHBOURS;
pub(crate) use gapfill::fill;
pub(crate) use last_before::{looks_for_expired, looks_outside};
use measure::Kind;
pub(crate) use neighbours::Neighbours;
pub(crate) use option_names::{MAX_GAP, ROLLOVER, SERIES};
pub(crate) use reading::rows_with_value;
pub(crate) use sweep::OperatorPlanner;
use tidewire_trace::counter;
pub(crate) use totals::{
    ExpiredRows, PlanContext, RollupPart, Share, function, restore_key, source_of,
};
use window::SeriesWindow;

/// The functions that need OVER.
pub(crate) const OVER: [&str; 2] = ["moving_average", "ewma"];

pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    SeriesWindow::all().try_for_each(|step| registry.register_udwf(step).map(drop))?;
    SeriesAggregate::all().try_for_each(|total| registry.register_udaf(total).map(drop))?;
    registry.register_udaf(Neighbours::udf(true))?;
    registry.register_udaf(Neighbours::udf(false))?;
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
