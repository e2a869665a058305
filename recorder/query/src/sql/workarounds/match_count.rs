//! Makes `regexp_count` NULL if an argument is. DataFusion counts no match, which lowers an
//! average.

use datafusion::arrow::compute::{is_null, nullif};
use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::regex::regexp_count;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::corrected_scalar::{ScalarCorrection, corrected_scalar};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udf(corrected_scalar(regexp_count(), NullForNull))?;
    Ok(())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct NullForNull;

impl ScalarCorrection for NullForNull {
    fn invoke(builtin: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let rows = call.number_rows;
        let arguments = call.args.clone();
        let mut counts = builtin.invoke_with_args(call)?.into_array(rows)?;
        for argument in arguments {
            let is_missing = is_null(&argument.into_array(rows)?)?;
            counts = nullif(&counts, &is_missing)?;
        }
        Ok(ColumnarValue::Array(counts))
    }
}
