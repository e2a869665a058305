//! DataFusion refuses a window that is ordered by a duration or a time of day, since its default frame is a `RANGE`. And it reads the
//! number in `ORDER BY time RANGE 300 PRECEDING` as months, accepts an offset for text, and rounds one to the decimal places
//! of the key.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, plan_err};
use datafusion::config::ConfigOptions;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::expr_rewriter::FunctionRewrite;
use datafusion::logical_expr::{Expr, ExprSchemable, WindowFrameBound, WindowFrameUnits, cast};
use tidewire_table::Decimal;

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
        if let DataType::Decimal128(_, scale) = ty {
            let places = decimal_places(&frame.start_bound).max(decimal_places(&frame.end_bound));
            if places <= scale {
                return Ok(Transformed::no(expr));
            }
            let key = &mut call.params.order_by[0].expr;
            *key =
                cast(std::mem::take(key), DataType::Decimal128(DECIMAL128_MAX_PRECISION, places));
            return Ok(Transformed::yes(expr));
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
fn offset_of(bound: &WindowFrameBound) -> Option<&str> {
    let (WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset)) = bound else {
        return None;
    };
    offset.try_as_str().flatten().map(str::trim)
}

fn is_number(bound: &WindowFrameBound) -> bool {
    let number = offset_of(bound).and_then(|offset| offset.parse::<f64>().ok());
    number.is_some_and(|number| number != 0.0)
}

fn decimal_places(bound: &WindowFrameBound) -> i8 {
    let offset = offset_of(bound).and_then(Decimal::parse);
    offset.map_or(0, |offset| offset.scale.cast_signed())
}
