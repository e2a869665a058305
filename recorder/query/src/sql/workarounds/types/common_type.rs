//! The rules by which operands are *aligned*: converted to a common type that loses nothing, before
//! DataFusion's coercion would pick a worse one.
//!
//! Operands that are only compared may become anything with the right order. Those of which one is
//! chosen as the result, as in `coalesce`, must keep their meaning. Each `align_*` function
//! rewrites the operands in place, and returns whether it may have changed any.
//!
//! A *local* time is a timestamp in a zone other than UTC. A *clock time* is a date, a timestamp
//! without a zone, or the text of one. A *span* is a duration or an interval.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};
use tidewire_table::Decimal;

use super::casts::{exact_cast, is_placed_clock_time};
use super::interval_order;
use crate::source::time_type;
use crate::sql::decimals::decimal_literal;
use crate::sql::temporal::clock::{
    CLOCK_TIME, is_clock_time, is_date, is_local, is_timestamp, timestamp_type, zone_name,
};
use crate::sql::temporal::constant_interval;
use crate::sql::temporal::literals::{is_clock_text, text_of};
use crate::sql::temporal::span::{self, DURATION, INTERVAL, span_type};
use crate::sql::temporal::time_text::complete_literal;

pub(super) struct Operand<'e> {
    expr: &'e mut Expr,
    ty: DataType,
    /// Whether clock times beside it are in UTC, whichever zone it is shown in.
    has_utc_clock: bool,
}

impl<'e> Operand<'e> {
    pub fn new(expr: &'e mut Expr, schema: &DFSchema) -> Self {
        let ty = expr.get_type(schema).unwrap_or(DataType::Null);
        let has_utc_clock = is_placed_clock_time(expr, schema);
        Self { expr, ty, has_utc_clock }
    }

    pub fn all(exprs: impl IntoIterator<Item = &'e mut Expr>, schema: &DFSchema) -> Vec<Self> {
        exprs.into_iter().map(|expr| Self::new(expr, schema)).collect()
    }

    fn convert(&mut self, to: &DataType) {
        *self.expr = exact_cast(std::mem::take(self.expr), &self.ty, to);
        self.ty = to.clone();
    }

    fn is_clock_time(&self) -> bool {
        is_clock_time(&self.ty) || is_clock_text(self.expr)
    }
}

fn any_type(operands: &[Operand<'_>], is_of_kind: impl Fn(&DataType) -> bool) -> bool {
    operands.iter().any(|operand| is_of_kind(&operand.ty))
}

/// Whether each operand is of a kind, or can be read as it. DataFusion reports the other
/// combinations.
fn all_fit(operands: &[Operand<'_>], is_of_kind: impl Fn(&DataType) -> bool) -> bool {
    operands.iter().all(|Operand { ty, .. }| is_of_kind(ty) || ty.is_string() || ty.is_null())
}

fn convert_all(operands: &mut [Operand<'_>], to: &DataType) {
    for operand in operands {
        operand.convert(to);
    }
}

/// Aligns operands of which the first is compared with the others.
pub(super) fn align_compared(mut operands: Vec<Operand<'_>>) -> bool {
    if any_type(&operands, is_timestamp) {
        let has_new_text = complete_texts(&mut operands);
        return align_compared_times(&mut operands) || has_new_text;
    }
    if any_type(&operands, |ty| span_type(ty).is_some()) {
        return align_compared_spans(&mut operands);
    }
    if any_type(&operands, DataType::is_decimal) {
        return align_compared_decimals(&mut operands);
    }
    any_type(&operands, |ty| *ty == DataType::Float32) && align_with_single_floats(&mut operands)
}

/// Beside a float of 32 bits, a constant means the value that is shown as it. DataFusion would
/// widen the float, and 0.8 would then be 0.800000012.
fn align_with_single_floats(operands: &mut [Operand<'_>]) -> bool {
    let is_double = |operand: &Operand<'_>| {
        operand.ty == DataType::Float64 && operand.expr.as_literal().is_none()
    };
    if operands.iter().any(is_double) {
        return false;
    }
    let mut has_changed = false;
    for operand in operands {
        if let Expr::Literal(ScalarValue::Float64(Some(constant)), _) = operand.expr {
            let single = *constant as f32;
            let is_shown_as_constant = single.to_string().parse() == Ok(*constant);
            if is_shown_as_constant && f64::from(single) != *constant {
                *constant = f64::from(single);
                has_changed = true;
            }
        }
    }
    has_changed
}

/// Writes out the short forms of times. Returns whether there were any.
fn complete_texts(operands: &mut [Operand<'_>]) -> bool {
    let mut has_changed = false;
    for operand in operands {
        has_changed |= complete_literal(operand.expr);
    }
    has_changed
}

/// Beside a float, decimals become floats. DataFusion would round the float to a decimal.
fn align_compared_decimals(operands: &mut [Operand<'_>]) -> bool {
    let has_floats = any_type(operands, DataType::is_floating);
    let mut has_changed = has_floats;
    for operand in operands {
        if has_floats && operand.ty.is_decimal() {
            operand.convert(&DataType::Float64);
        } else if let Some(number) = text_of(operand.expr).and_then(Decimal::parse) {
            // The text would be rounded to the scale of the other operand.
            *operand.expr = if has_floats { lit(number.to_f64()) } else { decimal_literal(number) };
            has_changed = true;
        }
    }
    has_changed
}

fn align_compared_times(operands: &mut [Operand<'_>]) -> bool {
    if !any_type(operands, is_local) || !operands.iter().any(Operand::is_clock_time) {
        return align_timestamps(operands);
    }
    for operand in operands.iter_mut().filter(|operand| operand.has_utc_clock) {
        operand.convert(&time_type());
    }

    // A clock time may stand for two instants or none, so the clocks are compared where all
    // operands have one.
    if operands
        .iter()
        .all(|operand| is_local(&operand.ty) || operand.is_clock_time() || operand.ty.is_null())
    {
        convert_all(operands, &CLOCK_TIME);
    } else {
        align_timestamps(operands);
    }
    true
}

fn align_compared_spans(operands: &mut [Operand<'_>]) -> bool {
    let is_duration = |ty: &DataType| matches!(ty, DataType::Duration(_));
    if !all_fit(operands, |ty| span_type(ty).is_some()) || !any_type(operands, |ty| *ty != DURATION)
    {
        return false;
    }

    // Beside constants, durations are compared as they are, which is fastest. Otherwise all
    // operands become intervals, and these their lengths.
    let fit_durations = operands
        .iter()
        .all(|operand| is_duration(&operand.ty) || constant_length(operand.expr).is_some());
    for operand in operands {
        if !fit_durations {
            operand.convert(&INTERVAL);
            *operand.expr = interval_order::KEY.call([std::mem::take(operand.expr)]);
        } else if let Some(length) = constant_length(operand.expr) {
            *operand.expr = lit(ScalarValue::DurationNanosecond(Some(length)));
        } else if operand.ty != DURATION {
            *operand.expr = cast(std::mem::take(operand.expr), DURATION);
        }
    }
    true
}

fn constant_length(expr: &Expr) -> Option<i64> {
    span::length(constant_interval(expr)?).try_into().ok()
}

/// Aligns operands of which one becomes the result.
pub(super) fn align_chosen(operands: &mut [Operand<'_>]) -> bool {
    if any_type(operands, is_timestamp) {
        let has_new_text = complete_texts(operands);
        return align_timestamps(operands) || has_new_text;
    }

    let has_both_kinds = any_type(operands, |ty| span_type(ty) == Some(DURATION))
        && any_type(operands, |ty| *ty == INTERVAL);
    if !has_both_kinds || !all_fit(operands, |ty| span_type(ty).is_some()) {
        return false;
    }
    convert_all(operands, &INTERVAL);
    true
}

/// Converts to nanoseconds in the first zone, unless DataFusion's choice is as good.
fn align_timestamps(operands: &mut [Operand<'_>]) -> bool {
    let is_coarse = |ty: &DataType| is_timestamp(ty) && *ty != timestamp_type(zone_name(ty));
    let is_mixed = any_type(operands, |ty| *ty != operands[0].ty && !ty.is_null());
    let loses_digits = any_type(operands, is_coarse);
    let loses_zone = any_type(operands, is_local) && operands.iter().any(Operand::is_clock_time);
    let loses_something = is_mixed && (loses_digits || loses_zone);
    if !loses_something || !all_fit(operands, |ty| is_timestamp(ty) || is_date(ty)) {
        return false;
    }

    let common = timestamp_type(operands.iter().find_map(|operand| zone_name(&operand.ty)));
    convert_all(operands, &common);
    true
}
