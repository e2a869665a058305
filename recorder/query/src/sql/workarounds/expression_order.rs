//! Keeps expressions from inheriting an order that they do not have.
//!
//! DataFusion assumes that rows in order of `time` are also in order of `CAST(time AS TIME)` or
//! `time + INTERVAL '1 month'`, and removes a sort by those. Such an expression is passed through a
//! function about which it knows nothing.

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue, internal_err};
use datafusion::datasource::source_as_provider;
use datafusion::functions_table::generate_series::GenerateSeriesTable;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    BinaryExpr, ColumnarValue, Expr, ExprSchemable, LogicalPlan, Operator, ReturnFieldArgs,
    ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use crate::sql::walk::{WalkDyn, map_expressions};

/// Wraps such expressions of a node in `unordered(…)`, if its input may have an order at all.
pub(super) fn hide_false_orders(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let input = match &node {
        LogicalPlan::Projection(projection) => projection.input.clone(),
        LogicalPlan::Sort(sort) => sort.input.clone(),
        LogicalPlan::Window(window) => window.input.clone(),
        LogicalPlan::Aggregate(aggregate) => aggregate.input.clone(),
        _ => return Ok(Transformed::no(node)),
    };
    // IMPORTANT: other recorders do not know the function. They get only plans without an order.
    if !input.exists_dyn(|below| Ok(creates_order(below)))? {
        return Ok(Transformed::no(node));
    }

    let names = NamePreserver::new(&node);
    map_expressions(node, |expr| {
        // A column has nothing to hide. A grouping set cannot have the alias that would keep its
        // name, and DataFusion does not use the order of its input.
        if matches!(expr, Expr::GroupingSet(_) | Expr::Column(_)) {
            return Ok(Transformed::no(expr));
        }
        let name = names.save(&expr);
        Ok(hide_in(expr, input.schema())?.update_data(|expr| name.restore(expr)))
    })
}

/// Whether DataFusion knows the rows of a node to be sorted, whatever its input is.
fn creates_order(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Sort(_) | LogicalPlan::Window(_) => true,
        LogicalPlan::TableScan(scan) => {
            source_as_provider(&scan.source).is_ok_and(|table| table.is::<GenerateSeriesTable>())
        }
        _ => false,
    }
}

fn hide_in(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if rounds_integers(&expr, schema) {
        return Ok(Transformed::yes(unordered(expr.unalias())));
    }
    expr.transform_up_dyn(|part| {
        if breaks_order(&part, schema) {
            Ok(Transformed::yes(unordered(part)))
        } else {
            Ok(Transformed::no(part))
        }
    })
}

/// DataFusion takes rows in order of `(a, b)` to be in order of `(CAST(a AS DOUBLE), b)`, although
/// large integers become equal.
fn rounds_integers(expr: &Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::Alias(alias) => rounds_integers(&alias.expr, schema),
        Expr::Cast(cast) => {
            let is_integer = cast.expr.get_type(schema).is_ok_and(|source| source.is_integer());
            is_integer && cast.field.data_type().is_floating()
        }
        _ => false,
    }
}

/// Whether DataFusion wrongly takes an expression to rise or fall with its operand.
fn breaks_order(expr: &Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::Cast(cast) => {
            matches!(cast.field.data_type(), DataType::Time32(_) | DataType::Time64(_))
        }
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: op @ (Operator::Plus | Operator::Minus),
            right,
        }) => {
            // NaN stays the greatest value when it is subtracted.
            let subtracts_floats = *op == Operator::Minus
                && right.any_column_refs()
                && right.get_type(schema).is_ok_and(|operand| operand.is_floating());
            subtracts_floats
                || is_calendar_interval(left, schema)
                || is_calendar_interval(right, schema)
        }
        _ => false,
    }
}

/// Months and days differ in length: a month after 23:00 on 30 January is later than a month after
/// 01:00 on 31 January.
fn is_calendar_interval(expr: &Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::Literal(ScalarValue::IntervalMonthDayNano(Some(interval)), _) => {
            interval.months != 0 || interval.days != 0
        }
        other => matches!(other.get_type(schema), Ok(DataType::Interval(_))),
    }
}

fn unordered(expr: Expr) -> Expr {
    let signature = Signature::any(1, Volatility::Immutable);
    ScalarUDF::from(Unordered { signature }).call(vec![expr])
}

/// Returns its argument.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Unordered {
    signature: Signature,
}

impl ScalarUDFImpl for Unordered {
    fn name(&self) -> &str {
        "unordered"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn return_field_from_args(&self, call: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        Ok(call.arg_fields[0].clone())
    }

    fn invoke_with_args(&self, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        match call.args.pop() {
            Some(value) => Ok(value),
            None => internal_err!("unordered takes one argument"),
        }
    }
}
