//! Corrects windows with a `RANGE` frame, depending on the type of their `ORDER BY` key.
//!
//! - For a time, DataFusion reads the number in `RANGE 300 PRECEDING` as months. We refuse it.
//! - For a decimal, it rounds the offset to the places of the key. We widen the key.
//! - For text, it accepts an offset. We refuse it.
//! - For a duration or a time of day, it refuses even the default frame, which is a `RANGE`. We use
//!   the equivalent `GROUPS` frame.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, plan_err};
use datafusion::config::ConfigOptions;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::expr_rewriter::FunctionRewrite;
use datafusion::logical_expr::{
    Expr, ExprSchemable, WindowFrame, WindowFrameBound, WindowFrameUnits, cast,
};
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
        if frame.units != WindowFrameUnits::Range {
            return Ok(Transformed::no(expr));
        }
        let Some(key) = call.params.order_by.first_mut() else { return Ok(Transformed::no(expr)) };

        let has_changed = match key.expr.get_type(schema)? {
            DataType::Timestamp(..) | DataType::Date32 | DataType::Date64 => {
                check_offsets_have_units(frame)?;
                false
            }
            DataType::Decimal128(_, scale) => widen_decimal_key(&mut key.expr, scale, frame),
            DataType::Dictionary(..) => false,
            key_type if key_type.is_numeric() => false,
            _ => {
                convert_to_groups(frame)?;
                true
            }
        };
        Ok(Transformed::new_transformed(expr, has_changed))
    }
}

fn check_offsets_have_units(frame: &WindowFrame) -> Result<()> {
    if is_nonzero_number(&frame.start_bound) || is_nonzero_number(&frame.end_bound) {
        return plan_err!(
            "RANGE over a time needs an interval with a unit, such as RANGE INTERVAL '5 minutes' PRECEDING"
        );
    }
    Ok(())
}

/// Gives a key as many decimal places as the offsets have. Returns whether it had fewer.
fn widen_decimal_key(key: &mut Expr, scale: i8, frame: &WindowFrame) -> bool {
    let places = decimal_places(&frame.start_bound).max(decimal_places(&frame.end_bound));
    if places <= scale {
        return false;
    }
    *key = cast(std::mem::take(key), DataType::Decimal128(DECIMAL128_MAX_PRECISION, places));
    true
}

/// Without an offset, `RANGE` and `GROUPS` mean the same frame.
fn convert_to_groups(frame: &mut WindowFrame) -> Result<()> {
    // A `RANGE` accepts several keys exactly if it has no offset.
    if !frame.can_accept_multi_orderby() {
        return plan_err!(
            "RANGE with an offset needs ORDER BY a number, a timestamp or a date: order by extract(epoch FROM …), or write ROWS or GROUPS"
        );
    }
    frame.units = WindowFrameUnits::Groups;
    Ok(())
}

/// Offsets are text until their type is known.
fn offset_of(bound: &WindowFrameBound) -> Option<&str> {
    let (WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset)) = bound else {
        return None;
    };
    offset.try_as_str().flatten().map(str::trim)
}

fn is_nonzero_number(bound: &WindowFrameBound) -> bool {
    let number = offset_of(bound).and_then(|offset| offset.parse::<f64>().ok());
    number.is_some_and(|number| number != 0.0)
}

fn decimal_places(bound: &WindowFrameBound) -> i8 {
    let offset = offset_of(bound).and_then(Decimal::parse);
    offset.map_or(0, |offset| offset.scale.cast_signed())
}
