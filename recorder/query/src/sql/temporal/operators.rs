//! `*` and `/` for *spans*, which are durations and intervals, and text as an operand of `+` and
//! `-` beside a time.
//!
//! They are planned while the statement is read, since DataFusion rejects an operator as soon as it
//! needs its type.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Float64Array, PrimitiveArray};
use datafusion::arrow::compute::try_binary;
use datafusion::arrow::datatypes::{
    ArrowPrimitiveType, DataType, DurationNanosecondType, Float64Type, Int64Type,
    IntervalMonthDayNano, IntervalMonthDayNanoType,
};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{DFSchema, Result, ScalarValue, exec_datafusion_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use super::clock::is_timestamp;
use super::literals::{parse_interval, text_of};
use super::span::{self, Factor, INTERVAL, in_kernel, span_type};
use super::time_text::complete_literal;
use crate::sql::kernel::{CallTypes, Kernel};

static MULTIPLY: Kernel =
    Kernel::new("span_multiply", "a span and a number", product_types, multiply).written_as("*");

static DIVIDE: Kernel =
    Kernel::new("span_divide", "a span, and a number or span", quotient_types, divide)
        .written_as("/");

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udf(Arc::new(MULTIPLY.function()))?;
    registry.register_udf(Arc::new(DIVIDE.function()))?;
    registry.register_expr_planner(Arc::new(SpanOperators))
}

pub fn negated(span: Expr) -> Expr {
    MULTIPLY.call([span, lit(-1_i64)])
}

/// The value of an interval that is written out, or multiplied by an integer that is.
pub fn constant_interval(expr: &Expr) -> Option<IntervalMonthDayNano> {
    if let Expr::Literal(ScalarValue::IntervalMonthDayNano(interval), _) = expr {
        return *interval;
    }
    let ([Expr::Literal(ScalarValue::Int64(Some(times)), _), interval]
    | [interval, Expr::Literal(ScalarValue::Int64(Some(times)), _)]) =
        MULTIPLY.arguments_of(expr)?
    else {
        return None;
    };
    Factor::Integers { times: *times, by: 1 }.of_interval(constant_interval(interval)?).ok()
}

#[derive(Debug)]
struct SpanOperators;

impl ExprPlanner for SpanOperators {
    fn plan_binary_op(
        &self,
        mut expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let kernel = match expr.op {
            BinaryOperator::Multiply => &MULTIPLY,
            BinaryOperator::Divide => &DIVIDE,
            BinaryOperator::Plus | BinaryOperator::Minus => {
                cast_text_operand(&mut expr.right, &expr.left, schema);
                cast_text_operand(&mut expr.left, &expr.right, schema);
                return Ok(PlannerResult::Original(expr));
            }
            _ => return Ok(PlannerResult::Original(expr)),
        };
        // An operand without a type is reported later.
        let (Ok(left), Ok(right)) = (expr.left.get_type(schema), expr.right.get_type(schema))
        else {
            return Ok(PlannerResult::Original(expr));
        };
        Ok(if kernel.accepts(&[left, right]) {
            PlannerResult::Planned(kernel.call([expr.left, expr.right]))
        } else {
            PlannerResult::Original(expr)
        })
    }
}

/// Reads the text in `time + '1 hour'` as an interval, and that in `time - '2026-03-09'` as a time.
fn cast_text_operand(operand: &mut Expr, other: &Expr, schema: &DFSchema) {
    let Some(text) = text_of(operand) else { return };
    let Ok(other) = other.get_type(schema) else { return };
    let is_interval = parse_interval(text).is_ok();
    if is_interval && other.is_temporal() {
        *operand = cast(std::mem::take(operand), INTERVAL);
    } else if is_timestamp(&other) || other == DataType::Date32 {
        complete_literal(operand);
        *operand = cast(std::mem::take(operand), other);
    }
}

/// The type in which a number scales a span. Integers stay integers, which keeps every nanosecond.
fn factor_type(ty: &DataType) -> Option<DataType> {
    if ty.is_integer() || ty.is_null() {
        return Some(DataType::Int64);
    }
    ty.is_numeric().then_some(DataType::Float64)
}

fn product_types(types: &[DataType]) -> Option<CallTypes> {
    let [left, right] = types else { return None };
    if let Some(span) = span_type(left) {
        return Some(CallTypes::new([span.clone(), factor_type(right)?], span));
    }
    let span = span_type(right)?;
    Some(CallTypes::new([factor_type(left)?, span.clone()], span))
}

fn quotient_types(types: &[DataType]) -> Option<CallTypes> {
    let [left, right] = types else { return None };
    let dividend = span_type(left)?;
    Some(match span_type(right) {
        Some(divisor) => CallTypes::new([dividend, divisor], DataType::Float64),
        None => CallTypes::new([dividend.clone(), factor_type(right)?], dividend),
    })
}

fn multiply(arrays: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
    // The span may be either operand, and has the type of the result.
    let is_span_first = arrays[0].data_type() == result;
    let (spans, numbers) =
        if is_span_first { (&arrays[0], &arrays[1]) } else { (&arrays[1], &arrays[0]) };
    match numbers.as_primitive_opt::<Int64Type>() {
        Some(integers) => scale(spans, integers, |times| Factor::Integers { times, by: 1 }),
        None => scale(spans, numbers.as_primitive::<Float64Type>(), |times| Factor::Floats {
            times,
            by: 1.0,
        }),
    }
}

fn divide(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    if let Some(integers) = arrays[1].as_primitive_opt::<Int64Type>() {
        return scale(&arrays[0], integers, |by| Factor::Integers { times: 1, by });
    }
    if let Some(floats) = arrays[1].as_primitive_opt::<Float64Type>() {
        return scale(&arrays[0], floats, |by| Factor::Floats { times: 1.0, by });
    }
    let ratios: Float64Array =
        try_binary(&span::intervals(&arrays[0])?, &span::intervals(&arrays[1])?, ratio)?;
    Ok(Arc::new(ratios))
}

fn ratio(dividend: IntervalMonthDayNano, divisor: IntervalMonthDayNano) -> Result<f64, ArrowError> {
    match span::length(divisor) {
        0 => Err(in_kernel(exec_datafusion_err!("division by zero"))),
        divisor => Ok(span::length(dividend) as f64 / divisor as f64),
    }
}

/// Applies to each span the factor that `factor` makes of the number in its row.
fn scale<T: ArrowPrimitiveType>(
    spans: &ArrayRef,
    numbers: &PrimitiveArray<T>,
    factor: fn(T::Native) -> Factor,
) -> Result<ArrayRef> {
    if let Some(durations) = spans.as_primitive_opt::<DurationNanosecondType>() {
        let scaled =
            try_binary::<_, _, _, DurationNanosecondType>(durations, numbers, |ns, number| {
                factor(number).of_duration(ns.into()).map_err(in_kernel)
            });
        return Ok(Arc::new(scaled?));
    }
    let intervals = spans.as_primitive::<IntervalMonthDayNanoType>();
    let scaled =
        try_binary::<_, _, _, IntervalMonthDayNanoType>(intervals, numbers, |interval, number| {
            factor(number).of_interval(interval).map_err(in_kernel)
        });
    Ok(Arc::new(scaled?))
}
