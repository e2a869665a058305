//! DataFusion refuses a window that is ordered by a duration or a time of day, since its default frame is a `RANGE`. And it reads the
//! number in `ORDER BY time RANGE 300 PRECEDING` as months, and accepts an offset for text.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue, plan_err};
use datafusion::config::ConfigOptions;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::expr_rewriter::FunctionRewrite;
use datafusion::logical_expr::{Expr, ExprSchemable, WindowFrameBound, WindowFrameUnits};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_function_rewrite(Arc::new(RangeKeys))
}

#[derive(Debug)]
struct RangeKeys;

impl FunctionRewrite for RangeKeys {
    fn name(&self) -> &str {
        "keys of RANGE frames"
    }

    fn rewrite(
        &self,
        mut expr: Expr,
        schema: &DFSchema,
        _: &ConfigOptions,
    ) -> Result<Transformed<Expr>> {
        let Expr::WindowFunction(call) = &mut expr else { return Ok(Transformed::no(expr)) };
        let frame = &mut call.params.window_frame;
        let (WindowFrameUnits::Range, Some(key)) = (frame.units, call.params.order_by.first())
        else {
            return Ok(Transformed::no(expr));
        };
        let ty = key.expr.get_type(schema)?;
        if matches!(ty, DataType::Timestamp(..) | DataType::Date32 | DataType::Date64) {
            if is_number(&frame.start_bound) || is_number(&frame.end_bound) {
                return plan_err!(
                    "RANGE over a time needs an interval with a unit, such as RANGE INTERVAL '5 minutes' PRECEDING"
                );
            }
            return Ok(Transformed::no(expr));
        }
        if ty.is_numeric() || matches!(ty, DataType::Dictionary(..)) {
            return Ok(Transformed::no(expr));
        }
        if !frame.can_accept_multi_orderby() {
            return plan_err!(
                "RANGE with an offset needs ORDER BY a number, a timestamp or a date: order by extract(epoch FROM …), or write ROWS or GROUPS"
            );
        }
        // Without an offset, both units mean the same frame.
        frame.units = WindowFrameUnits::Groups;
        Ok(Transformed::yes(expr))
    }
}

/// Offsets are text until their type is known.
fn is_number(bound: &WindowFrameBound) -> bool {
    use WindowFrameBound::{Following, Preceding};
    let (Preceding(ScalarValue::Utf8(Some(offset))) | Following(ScalarValue::Utf8(Some(offset)))) =
        bound
    else {
        return false;
    };
    offset.trim().parse::<f64>().is_ok_and(|number| number != 0.0)
}
