//! Bounds the scalar functions whose result can be far larger than their input, such as `repeat`.
//!
//! DataFusion's memory pool does not see what they allocate. So each is wrapped in a
//! [`BoundedFunction`], which estimates the result before the call and measures it afterwards.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, exec_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature,
};

use super::Cancellation;
use super::growth::{Growth, total_bytes};
use super::large_values::{check_size, checked};

/// Pairs of bytes that one call may compare for one batch of rows. It cannot be cancelled
/// meanwhile.
const MAX_COMPARISONS: f64 = 5e8;

const FUNCTIONS: [(&str, Growth); 22] = [
    ("levenshtein", Growth::Compare),
    ("concat", Growth::Sum),
    ("make_array", Growth::Sum),
    ("array_concat", Growth::Sum),
    ("array_append", Growth::Sum),
    ("array_prepend", Growth::Sum),
    ("array_union", Growth::Sum),
    ("overlay", Growth::Sum),
    ("to_char", Growth::Sum),
    ("repeat", Growth::Repeat),
    ("array_repeat", Growth::Repeat),
    ("lpad", Growth::Resize),
    ("rpad", Growth::Resize),
    ("array_resize", Growth::Resize),
    ("range", Growth::Range),
    ("generate_series", Growth::Range),
    ("replace", Growth::Replace),
    ("regexp_replace", Growth::Replace),
    ("array_replace_all", Growth::Replace),
    ("array_replace_n", Growth::Replace),
    ("concat_ws", Growth::Separate(0)),
    ("array_to_string", Growth::Separate(1)),
];

/// Puts bounded versions in the place of DataFusion's functions.
pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for (name, growth) in FUNCTIONS {
        if let Ok(inner) = registry.udf(name) {
            registry.register_udf(Arc::new(BoundedFunction { inner, growth }.into()))?;
        }
    }
    registry.register_udf(checked()).map(drop)
}

/// DataFusion's own function, if a bounded version has taken its place.
pub(crate) fn unbounded(function: &ScalarUDF) -> &ScalarUDF {
    match function.inner().downcast_ref::<BoundedFunction>() {
        Some(bounded) => bounded.inner.as_ref(),
        None => function,
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct BoundedFunction {
    inner: Arc<ScalarUDF>,
    growth: Growth,
}

impl ScalarUDFImpl for BoundedFunction {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn aliases(&self) -> &[String] {
        self.inner.aliases()
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.inner.documentation()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.inner.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(types)
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        self.inner.return_field_from_args(arguments)
    }

    /// DataFusion's own simplifications would call its unbounded function.
    fn simplify(&self, arguments: Vec<Expr>, _: &SimplifyContext) -> Result<ExprSimplifyResult> {
        Ok(ExprSimplifyResult::Original(arguments))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let estimate = self.growth.estimate(self.name(), &call.args, call.number_rows);
        match self.growth {
            Growth::Compare if estimate > MAX_COMPARISONS => {
                return exec_err!(
                    "{} would compare more than {MAX_COMPARISONS} pairs of bytes at once: use shorter values",
                    self.name()
                );
            }
            Growth::Compare => Cancellation::check()?,
            _ => check_size(self.name(), estimate)?,
        }

        let rows = call.number_rows;
        let result = self.inner.invoke_with_args(call)?;
        check_size(self.name(), total_bytes(&result, rows))?;
        Ok(result)
    }
}
