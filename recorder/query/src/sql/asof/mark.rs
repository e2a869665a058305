//! The function that marks a join as an as-of join until it is planned.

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

pub(crate) const USAGE: &str = "write ASOF JOIN b MATCH_CONDITION (a.time >= b.time) ON a.pump = b.pump; rows that are too old are left out \
                   with AND a.time - b.time <= INTERVAL '10 minutes' in MATCH_CONDITION";

pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let signature = Signature::any(1, Volatility::Immutable);
    registry.register_udf(Arc::new(Mark { signature }.into())).map(drop)
}

/// Wraps the time condition until the join is planned.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Mark {
    signature: Signature,
}

impl ScalarUDFImpl for Mark {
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

pub(super) fn marked(condition: &Expr) -> Option<&Expr> {
    match condition {
        Expr::ScalarFunction(call) if call.func.inner().is::<Mark>() => call.args.first(),
        _ => None,
    }
}
