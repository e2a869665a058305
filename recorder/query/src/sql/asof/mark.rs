//! The function that marks a join as an as-of join until it is planned.
//!
//! `ASOF JOIN` reaches DataFusion's planner as an ordinary join with `ON asof(a.time >= b.time)`.
//! The call is never evaluated: `asof::join` finds it in the logical plan, and replaces the join.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDFImpl, Signature, Volatility,
};

/// The function that marks the condition on times.
pub(crate) const ASOF: &str = "asof";

/// The hint in errors about a malformed as-of join.
pub(crate) const USAGE: &str = "write ASOF JOIN b MATCH_CONDITION (a.time >= b.time) ON a.pump = b.pump; rows that are too old are left out \
                   with AND a.time - b.time <= INTERVAL '10 minutes' in MATCH_CONDITION";

pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let signature = Signature::any(1, Volatility::Immutable);
    registry.register_udf(Arc::new(AsOfMark { signature }.into())).map(drop)
}

/// Wraps the time condition until the join is planned.
#[derive(Debug, PartialEq, Eq, Hash)]
struct AsOfMark {
    signature: Signature,
}

impl ScalarUDFImpl for AsOfMark {
    fn name(&self) -> &str {
        ASOF
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        plan_err!("{ASOF} is not a callable function: {USAGE}")
    }
}

pub(super) fn has_mark(filter: &Expr) -> bool {
    split_conjunction(filter).into_iter().any(is_mark)
}

/// Whether a condition of a join is the time condition of an as-of join.
pub(crate) fn is_mark(condition: &Expr) -> bool {
    marked(condition).is_some()
}

/// The time condition within the mark, if `condition` is a call of [`ASOF`].
pub(super) fn marked(condition: &Expr) -> Option<&Expr> {
    match condition {
        Expr::ScalarFunction(call) if call.func.inner().is::<AsOfMark>() => call.args.first(),
        _ => None,
    }
}
