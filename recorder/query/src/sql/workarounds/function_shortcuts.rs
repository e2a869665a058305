//! Takes from some functions the simplifications that change their results.
//!
//! - `power(x, 0)`, `log(x, 1)` and `log(x, x)` become constants, also for NULL. And `log` is taken
//!   to rise with its last argument, although it falls if its base is less than 1. `logarithm`
//!   wraps that function.
//! - A comparison of the year with a constant becomes one of the time. For a year that no time can
//!   have, such as 9999, it is NULL.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::datetime::date_part::DatePartFunc;
use datafusion::functions::math::power;
use datafusion::logical_expr::Expr;

use super::corrected_scalar::{ScalarCorrection, corrected_scalar};
use super::inspect::calls;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udf(corrected_scalar(power(), Unsimplified))?;
    Ok(())
}

/// The planner does not look `extract` up by name, so its calls are changed in the plan.
pub(super) fn guard_date_part(mut expr: Expr) -> Transformed<Expr> {
    match &mut expr {
        Expr::ScalarFunction(call) if calls::<DatePartFunc>(call) => {
            call.func = corrected_scalar(Arc::clone(&call.func), Unsimplified);
            Transformed::yes(expr)
        }
        _ => Transformed::no(expr),
    }
}

/// The wrapper alone hides the simplifications, so the computation stays DataFusion's.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Unsimplified;

impl ScalarCorrection for Unsimplified {}
