//! Time-series functions: rates, integrals, smoothing and gap filling.
//!
//! Each needs the time of its values, which a window function takes from `OVER (… ORDER BY time)`.
//!
//! | modules | what they do |
//! |---|---|
//! | `aggregate`, `window`, `bucket`, `durations` | define the SQL functions |
//! | `arguments`, `measure`, `option_names` | check and parse their arguments |
//! | `rewrite` | finds the aggregates that need more than the rows of each group |
//! | `gapfill`, `last_before`, `totals` | build the plans that replace those aggregates |
//! | `keys`, `range`, `plans`, `quality`, `notes` | help these planners |
//! | `sweep`, `neighbours`, `reading`, `trace`, `bucket_list` | run within those plans |

mod aggregate;
mod arguments;
mod bucket;
mod bucket_list;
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
mod rewrite;
mod sweep;
mod totals;
mod trace;
mod window;

use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawWindowExpr};
use datafusion::logical_expr::{WindowFrame, lit};

pub(crate) use aggregate::SeriesAggregate;
pub(crate) use arguments::FILL_FUNCTIONS;
use arguments::usage_error;
pub(crate) use bucket::{GAPFILL, WALL_CLOCK, buckets};
pub(crate) use counter::NEIGHBOURS;
pub(crate) use last_before::{looks_for_expired, looks_outside};
use measure::SeriesFunction;
pub(crate) use neighbours::Neighbours;
use neighbours::RangeSide;
pub(crate) use option_names::{MAX_GAP, ROLLOVER, SERIES};
pub(crate) use reading::rows_with_value;
pub(crate) use rewrite::expand_aggregates;
pub(crate) use sweep::OperatorPlanner;
use tidewire_trace::counter;
pub(crate) use totals::{
    ExpiredRows, PlanContext, RollupPart, Share, function, restore_key, source_of,
};
use window::SeriesWindow;

/// The functions that need OVER.
pub(crate) const WINDOW_FUNCTIONS: [&str; 2] = ["moving_average", "ewma"];

pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for function in SeriesWindow::all() {
        registry.register_udwf(function)?;
    }
    for function in SeriesAggregate::all() {
        registry.register_udaf(function)?;
    }
    registry.register_udaf(Neighbours::udf(RangeSide::Before))?;
    registry.register_udaf(Neighbours::udf(RangeSide::After))?;
    bucket::register(registry)?;
    durations::register(registry)?;
    registry.register_expr_planner(std::sync::Arc::new(PassWindowTime))
}

/// Passes the ORDER BY time of a window to a time-series function, as its second argument.
#[derive(Debug)]
struct PassWindowTime;

impl ExprPlanner for PassWindowTime {
    fn plan_window(&self, mut call: RawWindowExpr) -> Result<PlannerResult<RawWindowExpr>> {
        let name = call.func_def.name().to_owned();
        let row_function = SeriesWindow::named(&name);
        if row_function.is_none() && SeriesFunction::named(&name).is_none() {
            return Ok(PlannerResult::Original(call));
        }

        let Some(order) = call.order_by.first() else {
            // `expand_aggregates` later adds the order, and puts the time bucket in place of this
            // NULL.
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

        // Options are constants, so a second argument with a column is an explicit time.
        let has_time = call.args.get(1).is_some_and(|arg| !arg.column_refs().is_empty());
        if !has_time {
            call.args.insert(1, order.expr.clone());
        }

        // `rate` and `derivative` are also aggregates. Without a frame, they work from row to row.
        if let Some(row_function) = row_function
            && call.window_frame == WindowFrame::new(Some(false))
        {
            call.func_def = row_function.into();
        }
        Ok(PlannerResult::Original(call))
    }
}
