//! Expressions over decimal columns. DataFusion reads `10.01` as a float, and rounds floats when it
//! compares them with decimals.
//!
//! Here a number beside a decimal is exact. As in DuckDB, quotients, statistics and whatever
//! involves a float are floats.
//!
//! Three steps achieve this: [`prepare`] on the syntax tree, [`coerce`] on the logical plan, and
//! [`check_digits`] on the result.

use std::ops::ControlFlow;

use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Decimal128Type};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, DataFusionError, Result, ScalarValue};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, Operator, cast, lit};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::sql::sqlparser::ast;
use futures::StreamExt;
use tidewire_table::Decimal;

use super::hidden::rewrite_expressions;
use super::syntax::nodes;
use super::walk::{transform_up_with_subqueries, visit_expressions, visit_expressions_mut};
use super::workarounds::with_current_schema;

/// Aggregates and window functions whose result is exact.
const EXACT_AGGREGATES: [&str; 18] = [
    "sum",
    "min",
    "max",
    "count",
    "first_value",
    "last_value",
    "nth_value",
    "arg_min",
    "arg_max",
    "percentile_disc",
    "mode",
    "array_agg",
    "approx_distinct",
    "grouping",
    "lag",
    "lead",
    "locf",
    "last_before",
];

/// Functions that return one of their arguments.
const CHOOSING_FUNCTIONS: [&str; 5] = ["coalesce", "nvl", "nullif", "greatest", "least"];

/// Functions whose versions for decimals round.
const ROUNDING_FUNCTIONS: [&str; 2] = ["power", "log"];

/// The remedy for an overflow.
pub(super) const CAST_HINT: &str =
    "cast the operands to DOUBLE, or to a DECIMAL with a smaller scale";

pub(super) fn overflow() -> DataFusionError {
    DataFusionError::Execution(format!("a decimal result has more than 38 digits: {CAST_HINT}"))
}

/// Fails on decimals of 39 digits. Arrow's arithmetic lets them pass, and its formatter then drops
/// a digit.
pub(crate) fn check_digits(stream: SendableRecordBatchStream) -> SendableRecordBatchStream {
    let schema = stream.schema();
    if !schema.fields().iter().any(|field| field.data_type().is_decimal()) {
        return stream;
    }
    let checked = stream.map(|batch| {
        let batch = batch?;
        if decimals_fit(&batch) { Ok(batch) } else { Err(overflow()) }
    });
    Box::pin(RecordBatchStreamAdapter::new(schema, checked))
}

fn decimals_fit(batch: &RecordBatch) -> bool {
    let columns =
        batch.columns().iter().filter_map(|column| column.as_primitive_opt::<Decimal128Type>());
    let mut values = columns.flat_map(|column| column.iter().flatten());
    values.all(|units| Decimal { units, scale: 0 }.fits(Decimal::MAX_DIGITS))
}

/// Where the decimals of a statement come from.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum DecimalOrigin {
    /// A table that the statement reads has a decimal column.
    Columns,
    /// Decimals come only from casts. Their quotients and statistics stay decimals, since the
    /// statement asks for that type.
    Casts,
}

/// Keeps the digits of a statement's numbers, if it has decimals. The result is for [`coerce`].
pub(crate) fn prepare(
    statement: &mut ast::Statement,
    has_decimal_columns: bool,
) -> Option<DecimalOrigin> {
    let origin = if has_decimal_columns {
        DecimalOrigin::Columns
    } else if has_decimal_cast(statement) {
        DecimalOrigin::Casts
    } else {
        return None;
    };
    keep_digits(statement);
    Some(origin)
}

fn has_decimal_cast(statement: &ast::Statement) -> bool {
    let found = visit_expressions(statement, |expr| match expr {
        ast::Expr::Cast { data_type, .. }
        | ast::Expr::TypedString(ast::TypedString { data_type, .. })
            if matches!(data_type, ast::DataType::Decimal(_) | ast::DataType::Numeric(_)) =>
        {
            ControlFlow::Break(())
        }
        _ => ControlFlow::Continue(()),
    });
    found.is_break()
}

/// Turns numbers with more digits than a float has into decimals.
fn keep_digits(statement: &mut ast::Statement) {
    let _: ControlFlow<()> = visit_expressions_mut(statement, |expr| {
        if let ast::Expr::Value(value) = expr
            && let ast::Value::Number(text, _) = &value.value
            && text.parse::<u64>().is_err()
            && let Some(number) = Decimal::parse(text).map(Decimal::trimmed)
            && Decimal::from_f64(number.to_f64()) != Some(number)
        {
            let ty = ast::ExactNumberInfo::PrecisionAndScale(
                number.digits().max(1).into(),
                number.scale.into(),
            );
            *expr = nodes::cast(nodes::string(&number.to_string()), ast::DataType::Decimal(ty));
        }
        ControlFlow::Continue(())
    });
}

/// Gives the operands of each expression the types in which it is computed.
pub(crate) fn coerce(plan: LogicalPlan, origin: DecimalOrigin) -> Result<LogicalPlan> {
    let coerced = transform_up_with_subqueries(plan, |node| {
        let schema = merge_schema(&node.inputs());
        let node = rewrite_expressions(node, |mut expr| {
            align_operands(&mut expr, &schema);
            if origin == DecimalOrigin::Columns || is_inexact_call(&expr) {
                compute_in_floats(&mut expr, &schema);
            }
            Ok(Transformed::yes(expr))
        })?;
        with_current_schema(node.data).map(Transformed::yes)
    });
    coerced.data()
}

fn is_inexact_call(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if ROUNDING_FUNCTIONS.contains(&call.name()))
}

/// Applies [`to_one_type`] to the operands that an expression combines, compares or chooses from.
fn align_operands(expr: &mut Expr, schema: &DFSchema) {
    match expr {
        Expr::BinaryExpr(binary)
            if binary.op != Operator::Divide && !binary.op.is_logic_operator() =>
        {
            to_one_type(vec![&mut binary.left, &mut binary.right], schema)
        }
        Expr::Between(between) => {
            to_one_type(vec![&mut between.expr, &mut between.low, &mut between.high], schema)
        }
        Expr::InList(in_list) => {
            let mut operands = vec![&mut *in_list.expr];
            operands.extend(&mut in_list.list);
            to_one_type(operands, schema)
        }
        Expr::Case(case) => {
            let mut compared: Vec<&mut Expr> = Vec::new();
            let mut results: Vec<&mut Expr> = Vec::new();
            for (when, then) in &mut case.when_then_expr {
                compared.push(when);
                results.push(then);
            }
            compared.extend(case.expr.as_deref_mut());
            results.extend(case.else_expr.as_deref_mut());
            to_one_type(compared, schema);
            to_one_type(results, schema);
        }
        Expr::ScalarFunction(call) if CHOOSING_FUNCTIONS.contains(&call.name()) => {
            to_one_type(call.args.iter_mut().collect(), schema)
        }
        _ => {}
    }
}

/// Casts the decimal operands of an expression to floats if its result cannot be exact.
fn compute_in_floats(expr: &mut Expr, schema: &DFSchema) {
    match expr {
        Expr::BinaryExpr(binary) if binary.op == Operator::Divide => {
            to_floats(vec![&mut binary.left, &mut binary.right], schema)
        }
        Expr::ScalarFunction(call) if ROUNDING_FUNCTIONS.contains(&call.name()) => {
            to_floats(call.args.iter_mut().collect(), schema)
        }
        Expr::AggregateFunction(call) if !EXACT_AGGREGATES.contains(&call.func.name()) => {
            let mut operands: Vec<&mut Expr> = call.params.args.iter_mut().collect();
            // `WITHIN GROUP (ORDER BY …)` names the value twice.
            if call.func.supports_within_group_clause() {
                operands.extend(call.params.order_by.iter_mut().map(|key| &mut key.expr));
            }
            to_floats(operands, schema);
        }
        Expr::WindowFunction(call) if !EXACT_AGGREGATES.contains(&call.fun.name()) => {
            to_floats(call.params.args.iter_mut().collect(), schema)
        }
        _ => {}
    }
}

/// Whether the type of an expression passes a test. One without a valid type fails it, and
/// DataFusion's analyser reports the error later.
fn has_type(expr: &Expr, schema: &DFSchema, test: fn(&DataType) -> bool) -> bool {
    expr.get_type(schema).is_ok_and(|ty| test(&ty))
}

fn to_floats(operands: Vec<&mut Expr>, schema: &DFSchema) {
    for operand in operands {
        if has_type(operand, schema, DataType::is_decimal) {
            *operand = cast(std::mem::take(operand), DataType::Float64);
        }
    }
}

/// Beside a decimal, numbers that are written out become decimals. Other floats make all operands
/// floats.
fn to_one_type(operands: Vec<&mut Expr>, schema: &DFSchema) {
    if !operands.iter().any(|operand| has_type(operand, schema, DataType::is_decimal)) {
        return;
    }
    if !operands.iter().all(|operand| can_be_exact(operand, schema)) {
        return to_floats(operands, schema);
    }
    operands.into_iter().for_each(make_exact);
}

fn keeps_decimals_exact(operator: Operator) -> bool {
    matches!(operator, Operator::Plus | Operator::Minus | Operator::Multiply | Operator::Modulo)
}

/// Whether the only floats in the value of an expression are numbers that are written out, as in
/// `9.8 + 0.3` or `lots * 0.1`.
fn can_be_exact(expr: &Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::Literal(ScalarValue::Float64(Some(number)), _) => {
            Decimal::from_f64(*number).is_some()
        }
        Expr::Negative(inner) => can_be_exact(inner, schema),
        Expr::BinaryExpr(binary) if keeps_decimals_exact(binary.op) => {
            can_be_exact(&binary.left, schema) && can_be_exact(&binary.right, schema)
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, result)| result);
            results.chain(&case.else_expr).all(|result| can_be_exact(result, schema))
        }
        _ => !has_type(expr, schema, DataType::is_floating),
    }
}

/// Turns the numbers that [`can_be_exact`] has found into decimals.
fn make_exact(expr: &mut Expr) {
    match expr {
        Expr::Literal(ScalarValue::Float64(Some(number)), _) => {
            if let Some(exact) = Decimal::from_f64(*number) {
                *expr = decimal_literal(exact);
            }
        }
        Expr::Negative(inner) => make_exact(inner),
        Expr::BinaryExpr(binary) if keeps_decimals_exact(binary.op) => {
            make_exact(&mut binary.left);
            make_exact(&mut binary.right);
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter_mut().map(|(_, result)| result);
            results.chain(&mut case.else_expr).for_each(|result| make_exact(result));
        }
        _ => {}
    }
}

pub(super) fn decimal_literal(number: Decimal) -> Expr {
    lit(ScalarValue::Decimal128(Some(number.units), number.digits().max(1), number.scale as i8))
}
