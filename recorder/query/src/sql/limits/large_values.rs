//! The limit on the bytes that one expression makes for a batch of rows.
//!
//! Functions that can exceed it call [`check_size`] themselves. Other such expressions are wrapped
//! in the function `checked` by the optimiser rule [`LargeValues`].

use std::sync::{Arc, LazyLock};

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result, ScalarValue, exec_err};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, Operator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, Volatility,
};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

use super::Cancellation;
use super::growth::total_bytes;
use crate::sql::walk::{WalkDyn, map_expressions};

const MIB: f64 = 1_048_576.0;

/// Bytes that one call may return for one batch of rows.
const MAX_RESULT_BYTES: f64 = 128.0 * MIB;

/// Smaller constants fit into [`MAX_RESULT_BYTES`] when they are repeated for each row of a batch.
const MAX_UNCHECKED_LITERAL_BYTES: usize = 8 << 10;

const CHECKED: &str = "checked";

/// Fails if the result of `name` is too large, or if the query was cancelled.
pub(super) fn check_size(name: &str, bytes: f64) -> Result<()> {
    Cancellation::check()?;
    if bytes > MAX_RESULT_BYTES {
        return exec_err!(
            "{name} would make {:.0} MiB at once, and the limit is {:.0} MiB: make shorter values",
            bytes / MIB,
            MAX_RESULT_BYTES / MIB
        );
    }
    Ok(())
}

/// Returns its argument, unless that is too large or the statement was cancelled.
#[derive(Debug, PartialEq, Eq, Hash)]
struct CheckedValue(Signature);

pub(super) fn checked() -> Arc<ScalarUDF> {
    // The function is volatile, so that it is not folded into a constant.
    static FUNCTION: LazyLock<Arc<ScalarUDF>> =
        LazyLock::new(|| Arc::new(CheckedValue(Signature::any(1, Volatility::Volatile)).into()));
    FUNCTION.clone()
}

impl ScalarUDFImpl for CheckedValue {
    fn name(&self) -> &str {
        CHECKED
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types.first().cloned().unwrap_or(DataType::Null))
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        match arguments.arg_fields.first() {
            Some(field) => Ok(field.clone()),
            None => exec_err!("{CHECKED} takes one argument"),
        }
    }

    fn invoke_with_args(&self, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let value = call.args.pop().unwrap_or(ColumnarValue::Scalar(ScalarValue::Null));
        check_size("an expression", total_bytes(&value, call.number_rows))?;
        Ok(value)
    }
}

/// Checks what grows without a function: `||`, and large constants and scalar subqueries, which are
/// repeated for each row.
#[derive(Debug)]
pub(crate) struct LargeValues;

impl OptimizerRule for LargeValues {
    fn name(&self) -> &str {
        "large_values"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let repeats_constants = match plan {
            LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_) | LogicalPlan::Sort(_) => true,
            // A constant that is only compared is not repeated for each row.
            LogicalPlan::Filter(_) => false,
            _ => return Ok(Transformed::no(plan)),
        };
        let names = NamePreserver::new(&plan);
        map_expressions(plan, |expr| {
            let name = names.save(&expr);
            Ok(add_checks(expr, repeats_constants)?.update_data(|expr| name.restore(expr)))
        })
    }
}

/// Wraps the parts of an expression that can grow in [`checked`], unless an earlier pass has.
fn add_checks(expr: Expr, repeats_constants: bool) -> Result<Transformed<Expr>> {
    let grows = match &expr {
        Expr::ScalarFunction(call) if call.func.inner().is::<CheckedValue>() => {
            return Ok(Transformed::no(expr));
        }
        Expr::BinaryExpr(binary) => binary.op == Operator::StringConcat,
        Expr::ScalarSubquery(query) => {
            repeats_constants && !query.subquery.schema().field(0).data_type().is_primitive()
        }
        Expr::Literal(value, _) => repeats_constants && value.size() > MAX_UNCHECKED_LITERAL_BYTES,
        _ => false,
    };
    let inner = expr.map_children_dyn(|child| add_checks(child, repeats_constants))?;
    Ok(if grows { Transformed::yes(checked().call(vec![inner.data])) } else { inner })
}
