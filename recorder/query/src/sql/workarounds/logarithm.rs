//! Makes `log` exact for the powers of 10 and of 2.
//!
//! DataFusion divides two natural logarithms, so `floor(log(1000))` is 2.

use datafusion::common::{Result, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::math::{log, log2, log10};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::corrected_scalar::{ScalarCorrection, corrected_scalar};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udf(corrected_scalar(log(), ExactPowers))?;
    Ok(())
}

/// Calls `log10` or `log2` if the base is that constant. Without a base, `log` means base 10.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ExactPowers;

impl ScalarCorrection for ExactPowers {
    fn invoke(builtin: &ScalarUDF, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (exact, number) = match &call.args[..] {
            [number] => (log10(), number),
            [base, number] if is_constant(base, 10.0) => (log10(), number),
            [base, number] if is_constant(base, 2.0) => (log2(), number),
            _ => return builtin.invoke_with_args(call),
        };
        call.args = vec![number.cast_to(call.return_type(), None)?];
        call.arg_fields = vec![call.return_field.clone()];
        exact.invoke_with_args(call)
    }
}

fn is_constant(value: &ColumnarValue, number: f32) -> bool {
    let ColumnarValue::Scalar(value) = value else { return false };
    *value == ScalarValue::from(number) || *value == ScalarValue::from(f64::from(number))
}
