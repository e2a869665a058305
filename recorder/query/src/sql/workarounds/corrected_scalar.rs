//! Wraps one of DataFusion's scalar functions under its own name.
//!
//! A workaround implements [`ScalarCorrection`] and registers the result of [`corrected_scalar`].
//! The wrapper deliberately does not pass on the built-in function's simplifications, or its claims
//! about the order of its results. For some functions, that alone is the correction.

use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature,
};

pub(super) trait ScalarCorrection: Debug + Eq + Hash + Send + Sync + 'static {
    /// Computes a call. A correction may change the arguments or the result, or bypass `builtin`.
    fn invoke(builtin: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        builtin.invoke_with_args(call)
    }
}

pub(super) fn corrected_scalar(
    builtin: Arc<ScalarUDF>,
    correction: impl ScalarCorrection,
) -> Arc<ScalarUDF> {
    Arc::new(CorrectedScalar { builtin, correction }.into())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct CorrectedScalar<C> {
    builtin: Arc<ScalarUDF>,
    correction: C,
}

impl<C: ScalarCorrection> ScalarUDFImpl for CorrectedScalar<C> {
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
        C::invoke(&self.builtin, call)
    }

    /// A preimage turns a comparison such as `date_part('year', time) = 2026` into a range of
    /// `time`. One with two bounds is kept, since it lets a scan skip other years. One that lacks a
    /// bound, as for the year 9999, would make the comparison NULL.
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
