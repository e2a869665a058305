//! Takes from some functions the simplifications that change their results.
//!
//! - `power(x, 0)`, `log(x, 1)` and `log(x, x)` become constants, also for NULL. And `log` is taken to rise with its last argument,
//!   although it falls if its base is less than 1.
//! - A comparison of the year with a constant becomes one of the time. For a year that no time can have, such as 9999, it is NULL.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::datetime::date_part::DatePartFunc;
use datafusion::functions::math::{log, power};
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature,
};

use super::inspect::calls;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udf(unsimplified(power()))?;
    registry.register_udf(unsimplified(log())).map(drop)
}

/// The planner does not look `extract` up by name, so its calls are changed in the plan.
pub(super) fn guard_date_part(mut expr: Expr) -> Transformed<Expr> {
    match &mut expr {
        Expr::ScalarFunction(call) if calls::<DatePartFunc>(call) => {
            call.func = unsimplified(Arc::clone(&call.func));
            Transformed::yes(expr)
        }
        _ => Transformed::no(expr),
    }
}

fn unsimplified(builtin: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    Arc::new(Unsimplified { builtin }.into())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Unsimplified {
    builtin: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for Unsimplified {
    fn name(&self) -> &str {
        self.builtin.name()
    }

    fn aliases(&self) -> &[String] {
        self.builtin.aliases()
    }

    fn signature(&self) -> &Signature {
        self.builtin.signature()
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.builtin.return_type(types)
    }

    fn return_field_from_args(&self, call: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        self.builtin.return_field_from_args(call)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.builtin.invoke_with_args(call)
    }

    /// A range with two bounds is kept, since it lets a scan skip other years.
    fn preimage(
        &self,
        args: &[Expr],
        result: &Expr,
        context: &SimplifyContext,
    ) -> Result<PreimageResult> {
        Ok(match self.builtin.preimage(args, result, context)? {
            PreimageResult::Range { interval, .. } if interval.is_unbounded() => {
                PreimageResult::None
            }
            bounded => bounded,
        })
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.builtin.documentation()
    }
}
